// SPDX-License-Identifier: Apache-2.0
// mutant.h - bugs put in on purpose, to see that the tests would find them.
// Invariants: in an ordinary build MUTANT() is the constant false and the bug is not compiled in;
//             in a build with --config=mutants at most one is on, chosen before anything runs.
// Ownership:  static.
// Thread:     mutant_choose before the first thread starts; reading is free.
// See:        tests/sim/README.md "Mutants"; dataplane/base/README.md
#pragma once

#include <stdbool.h>

enum mutant {
    MUTANT_NONE,
#define X(name, number, text) MUTANT_##name,
#include "dataplane/base/mutant_list.inc"
#undef X
    MUTANT_COUNT
};

// As written in the table, and as `--mutant` of the simulator takes it.
const char *mutant_name(enum mutant mutant);

#ifdef LIGHTCONE_MUTANTS
extern enum mutant mutant_chosen;
// The node whose code runs is of the release before (the simulator says so).
extern bool mutant_old_release;
#define MUTANT(name) (mutant_chosen == MUTANT_##name)
static inline void mutant_choose(enum mutant mutant) {
    mutant_chosen = mutant;
}
#else
#define MUTANT(name)       false
#define mutant_old_release false
#endif
