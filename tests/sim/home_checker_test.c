// SPDX-License-Identifier: Apache-2.0
// The checker accepts the right view of a small history, and names each wrong one.
#include "tests/sim/home_checker.h"

#include "tests/lib/test.h"

#include <stddef.h>

// Home 0 adds to everything twice. Home 1 sees only the first, and clears everything.
static struct home_history concurrent_clear(bool validates) {
    struct home_history history = {0};
    const struct home_txn add = {.adds = {true, true, true}, .stock = 1};
    const struct home_txn clear = {
        .clears = {true, true, true}, .validates = validates, .stock = -1};
    (void)home_history_add(&history, add, &(struct home_view){0});
    (void)home_history_add(&history, add, &(struct home_view){.receipts = 1, .items = {1, 1, 1}});
    (void)home_history_add(&history, clear,
                           &(struct home_view){.home = 1, .receipts = 1, .items = {1, 1, 1}});
    return history;
}

static const char *verdict(struct home_history *history, struct home_view view) {
    const char *violation = home_history_check(history, &view);
    return violation != NULL ? violation : "ok";
}

TEST(test_views_must_be_exact) {
    static const struct {
        struct home_view view;
        const char *verdict;
    } cases[] = {
        {{.receipts = 7, .items = {2, 2, 1}, .stock = 1}, "ok"},
        {{.receipts = 5}, "ok"},
        {{.receipts = 7, .items = {0, 2, 1}, .stock = 1}, "a value is lost"},
        {{.receipts = 7, .items = {3, 2, 1}, .stock = 1}, "a value should not be there"},
        {{.receipts = 7, .items = {2, 0, 1}, .stock = 1}, "an increment is lost"},
        {{.receipts = 7, .items = {2, 3, 1}, .stock = 1}, "an increment should not be there"},
        {{.receipts = 7, .items = {2, 2, 0}, .stock = 1}, "an element is lost"},
        {{.receipts = 5, .items = {0, 0, 1}}, "an element should not be there"},
        {{.receipts = 5, .stock = 1}, "the stock is not the sum of its changes"},
        {{.partial_homes = 3, .stock = -1}, "the stock is oversold"},
        {{.partial_homes = 3, .stock = -1, .may_discard = true}, "the stock is oversold"},
        {{.receipts = 5, .stock = 1, .may_discard = true, .may_oversell = true},
         "the stock is not the sum of its changes"},
        {{.receipts = 4}, "an effect precedes its cause"},
        {{.receipts = 8}, "nobody issued a transaction"},
        {{.required = 1}, "a committed transaction is missing"},
        {{.items = {1}}, "a value should not be there"},
        {{.partial_homes = 1, .items = {1}}, "ok"},
        {{.partial_homes = 1, .receipts = 5, .items = {1}}, "a value should not be there"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct home_history history = concurrent_clear(true);
        assert_string_equal(verdict(&history, cases[i].view), cases[i].verdict);
    }
}

TEST(test_a_blind_write_undoes_only_what_arrived_before_it) {
    struct home_history history = concurrent_clear(false);
    const struct home_view all_cleared = {.receipts = 7, .stock = 1};
    assert_string_equal(verdict(&history, all_cleared), "ok");
    assert_string_equal(verdict(&history, (struct home_view){.receipts = 5}), "ok");
    assert_string_equal(verdict(&history, all_cleared), "a value is lost");
}

TEST(test_a_refused_transaction_must_not_appear) {
    struct home_history history = concurrent_clear(true);
    history.refused = 4;
    assert_string_equal(verdict(&history, (struct home_view){.receipts = 5}),
                        "a refused transaction committed");
}

// Regression: after a forced removal, any delete turned off all checks of the stock's sum.
TEST(test_a_delete_discards_only_the_changes_that_it_saw) {
    static const char wrong[] = "the stock is not the sum of its changes";
    struct home_history history = {0};
    struct home_view view = {.may_discard = true, .may_oversell = true};
    (void)home_history_add(&history, (struct home_txn){.stock = 5}, &view);
    view.receipts = 1;
    (void)home_history_add(&history, (struct home_txn){.deletes_stock = true}, &view);
    view.receipts = 3;
    assert_string_equal(verdict(&history, view), "ok");
    (void)home_history_add(&history, (struct home_txn){.stock = 2}, &view);
    view.receipts = 7;
    for (view.stock = -1; view.stock <= 7; view.stock++) {
        assert_string_equal(verdict(&history, view), view.stock == 2 ? "ok" : wrong);
    }
}
