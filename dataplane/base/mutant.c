// SPDX-License-Identifier: Apache-2.0
//
// Design note. One build with every bug in it, of which one is switched on, rather than one build a
// bug: thirty builds of the tree would cost more than all the worlds that look for the bugs.
#include "dataplane/base/mutant.h"

#ifdef LIGHTCONE_MUTANTS
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define X(name, text) bool mutant_##name;
#include "dataplane/base/mutant_list.inc"
#undef X

static const struct {
    const char *name;
    bool *on;
} mutants[] = {
#define X(name, text) {#name, &mutant_##name},
#include "dataplane/base/mutant_list.inc"
#undef X
};

bool mutant_choose(const char *name) {
    bool found = strcmp(name, "none") == 0;
    for (size_t i = 0; i < sizeof(mutants) / sizeof(mutants[0]); i++) {
        *mutants[i].on = strcmp(name, mutants[i].name) == 0;
        found = found || *mutants[i].on;
    }
    return found;
}

// Tests know nothing of mutants: LIGHTCONE_MUTANT chooses one before main.
__attribute__((constructor)) static void mutant_choose_by_environment(void) {
    const char *text = getenv("LIGHTCONE_MUTANT");
    if (text == NULL || mutant_choose(text)) { return; }
    (void)fprintf(stderr, "LIGHTCONE_MUTANT=%s: no such mutant\n", text);
    abort();
}
#else
bool mutant_choose(const char *name) {
    (void)name;
    return false;
}
#endif
