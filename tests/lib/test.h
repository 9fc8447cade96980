// SPDX-License-Identifier: Apache-2.0
// test.h - cmocka cases that register themselves. They run in source order, from a shared main.
//
//     TEST_FIXTURE(setup, teardown);
//
//     TEST(test_a_put_is_visible) {
//         struct fixture *fixture = *state;
//         ...
//     }
//
// Invariants: A program without a case fails. One with both a case and its own main does not link.
// See:        tests/unit/README.md
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

// Defines a case with the file's fixture, if it has one. The body receives cmocka's `void **state`.
#define TEST(name) TEST_WITH(name, test__fixture.setup, test__fixture.teardown)

// Defines a case with a fixture of its own. Either function may be NULL.
#define TEST_WITH(name, setup, teardown)                    \
    static void name(void **state);                         \
    TEST__REGISTER(#name, name, setup, teardown, __LINE__); \
    static void name(void **state __attribute__((unused)))

// Runs a case that is already defined once more, as `name_variant`, with another fixture.
#define TEST_AGAIN(name, variant, setup, teardown) \
    TEST__REGISTER(#name "_" #variant, name, setup, teardown, __LINE__)

// Sets the fixture of every TEST in the file. Either function may be NULL.
#define TEST_FIXTURE(setup, teardown) static struct test__fixture test__fixture = {setup, teardown}

// A program may define this function, which runs once before the first case.
void test_program_setup(void);

// The rest is private to the macros.

struct test__fixture {
    CMFixtureFunction setup;
    CMFixtureFunction teardown;
};

struct test__case {
    struct CMUnitTest test;
    int line;
    struct test__case *next;
};

// A tentative definition, which stays empty unless TEST_FIXTURE completes it.
static struct test__fixture test__fixture __attribute__((unused));

void test__register(struct test__case *item, struct CMUnitTest test, int line);

#define TEST__JOIN(prefix, line) prefix##line
#define TEST__REGISTER(label, name, setup, teardown, line)                             \
    static struct test__case TEST__JOIN(test__case_, line);                            \
    __attribute__((constructor)) static void TEST__JOIN(test__register_, line)(void) { \
        test__register(&TEST__JOIN(test__case_, line),                                 \
                       (struct CMUnitTest){label, name, setup, teardown, NULL}, line); \
    }                                                                                  \
    struct test__case
