// SPDX-License-Identifier: Apache-2.0
// mutant.h - bugs put in on purpose, to see that the tests would find them.
// Invariants: in an ordinary build MUTANT() is the constant false and the bug is not compiled in;
//             in a build with --config=mutants at most one is on, chosen before anything runs.
// Ownership:  static.
// Thread:     mutant_choose before the first thread starts; reading is free.
// See:        tests/mutants/README.md; dataplane/base/README.md
#pragma once

#include <stdbool.h>

// Turns on the named mutant of mutant_list.inc, or "none". False if this build has no such mutant.
bool mutant_choose(const char *name);

#ifdef LIGHTCONE_MUTANTS
// Each use declares its own flag, so adding a mutant recompiles only mutant.c.
#define MUTANT(name)               \
    __extension__({                \
        extern bool mutant_##name; \
        mutant_##name;             \
    })
#else
#define MUTANT(name) false
#endif
