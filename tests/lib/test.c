// SPDX-License-Identifier: Apache-2.0
// The linker takes this file only for a program that registers a case or lacks a main.
#include "tests/lib/test.h"

#include <stdio.h>

enum { CASES_MAX = 512 };

#pragma weak test_program_setup

static struct test__case *cases;

// Constructors run in no defined order, so the list is sorted by line.
void test__register(struct test__case *item, struct CMUnitTest test, int line) {
    struct test__case **link = &cases;
    while (*link != NULL && (*link)->line <= line) {
        link = &(*link)->next;
    }
    *item = (struct test__case){.test = test, .line = line, .next = *link};
    *link = item;
}

int main(void) {
    static struct CMUnitTest tests[CASES_MAX];
    size_t count = 0;
    const struct test__case *item = cases;
    for (; item != NULL && count < CASES_MAX; item = item->next) {
        tests[count++] = item->test;
    }
    if (count == 0 || item != NULL) {
        fprintf(stderr, "a test program must have 1 to %d cases\n", CASES_MAX);
        return 1;
    }
    if (test_program_setup != NULL) { test_program_setup(); }
    return _cmocka_run_group_tests("tests", tests, count, NULL, NULL) != 0;
}
