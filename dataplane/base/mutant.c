// SPDX-License-Identifier: Apache-2.0
//
// Design note. One build with every bug in it, of which one is switched on, rather than one build a
// bug: thirty builds of the tree would cost more than all the worlds that look for the bugs.
#include "dataplane/base/mutant.h"

#include "dataplane/base/assert.h"

#ifdef LIGHTCONE_MUTANTS
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#endif

static const char *const mutant_names[MUTANT_COUNT] = {
    [MUTANT_NONE] = "none",
#define X(name, number, text) [MUTANT_##name] = #name,
#include "dataplane/base/mutant_list.inc"
#undef X
};

#ifdef LIGHTCONE_MUTANTS
enum mutant mutant_chosen = MUTANT_NONE;
bool mutant_old_release = false;

// Tests know nothing of mutants: LIGHTCONE_MUTANT chooses one before main.
__attribute__((constructor)) static void mutant_choose_by_environment(void) {
    const char *text = getenv("LIGHTCONE_MUTANT");
    if (text == NULL) { return; }
    for (unsigned i = 0; i < MUTANT_COUNT; i++) {
        if (strcmp(text, mutant_names[i]) != 0) { continue; }
        mutant_chosen = (enum mutant)i;
        return;
    }
    (void)fprintf(stderr, "LIGHTCONE_MUTANT=%s: no such mutant\n", text);
    abort();
}
#endif

const char *mutant_name(enum mutant mutant) {
    ASSERT((unsigned)mutant < MUTANT_COUNT);
    return mutant_names[mutant];
}
