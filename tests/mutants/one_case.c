// SPDX-License-Identifier: Apache-2.0
// Preloaded into a cmocka program, makes it run only the case that LIGHTCONE_CASE names.
// cmocka 1.1.5 has a filter, but no option or environment variable that sets it.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

__attribute__((constructor)) static void select_case(void) {
    cmocka_set_test_filter(getenv("LIGHTCONE_CASE"));
}
