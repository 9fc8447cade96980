// SPDX-License-Identifier: Apache-2.0
// Each check has a lower and an upper bound. They coincide unless a write was blind or a home is
// catching up.
#include "tests/sim/home_checker.h"

#include <stddef.h>

// The transactions that have reached every key of a view, and those that may have reached some.
struct arrived {
    uint32_t surely;
    uint32_t possibly;
};

static bool has(uint32_t set, uint32_t member) {
    return (set >> member & 1) != 0;
}

static struct arrived arrived_in(const struct home_history *self, const struct home_view *view) {
    uint32_t partial = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (has(view->partial_homes, self->txns[i].home)) { partial |= 1U << i; }
    }
    return (struct arrived){view->receipts & ~partial, view->receipts | (partial & ~self->refused)};
}

uint32_t home_history_add(struct home_history *self, struct home_txn txn,
                          const struct home_view *view) {
    const struct arrived arrived = arrived_in(self, view);
    txn.home = view->home;
    txn.causes = view->receipts;
    txn.seen = arrived.surely;
    txn.may_have_seen = UINT32_MAX;
    for (uint32_t item = 0; item < HOME_ITEM_COUNT; item++) {
        if (!txn.clears[item]) { continue; }
        const bool is_element = item >= HOME_ELEMENT_A;
        txn.undoes[item] = arrived.surely | (is_element ? 0 : view->items[item]);
        txn.may_undo[item] = is_element ? arrived.possibly : txn.undoes[item];
        if (!txn.validates) { txn.may_undo[item] = ~(1U << self->count); }
    }
    self->txns[self->count] = txn;
    return self->count++;
}

static const char *check_item(const struct home_history *self, struct arrived arrived,
                              uint32_t item, uint32_t shown) {
    static const char *const lost[] = {"a value is lost", "an increment is lost"};
    static const char *const extra[] = {"a value should not be there",
                                        "an increment should not be there"};
    uint32_t least = arrived.surely;
    uint32_t most = arrived.possibly;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct home_txn *txn = &self->txns[i];
        if (!txn->adds[item]) { most &= ~(1U << i); }
        if (has(arrived.surely, i)) { most &= ~txn->undoes[item]; }
        if (has(arrived.possibly, i)) { least &= ~txn->may_undo[item]; }
    }
    least &= most;
    if (item >= HOME_ELEMENT_A) {
        if (shown == 0) { return least != 0 ? "an element is lost" : NULL; }
        return most == 0 ? "an element should not be there" : NULL;
    }
    if ((least & ~shown) != 0) { return lost[item]; }
    return (shown & ~most) != 0 ? extra[item] : NULL;
}

struct range {
    int64_t least;
    int64_t most;
};

static struct range sum_of(const struct home_history *self, struct arrived changes) {
    struct range sum = {0};
    for (uint32_t i = 0; i < self->count; i++) {
        const int64_t amount = self->txns[i].stock;
        if (has(amount < 0 ? changes.possibly : changes.surely, i)) { sum.least += amount; }
        if (has(amount < 0 ? changes.surely : changes.possibly, i)) { sum.most += amount; }
    }
    return sum;
}

uint32_t home_history_discards(const struct home_history *self) {
    uint32_t deletes = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->txns[i].deletes_stock) { deletes |= 1U << i; }
    }
    return deletes & ~self->refused & ~self->before_force;
}

// A stock is always the sum of the changes that no delete has seen. Unless a delete has discarded
// a frozen share, those that were seen add up to 0.
static const char *check_stock(const struct home_history *self, struct arrived arrived,
                               const struct home_view *view) {
    struct arrived kept = arrived;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct home_txn *txn = &self->txns[i];
        if (!txn->deletes_stock) { continue; }
        if (has(arrived.surely, i)) { kept.possibly &= ~txn->seen; }
        if (has(arrived.possibly, i)) { kept.surely &= ~txn->may_have_seen; }
    }
    kept.surely &= kept.possibly;
    const struct range all = sum_of(self, arrived);
    const struct range left = sum_of(self, kept);
    const int64_t shown = view->stock;
    const bool discards =
        view->may_discard && (home_history_discards(self) & arrived.possibly) != 0;
    if (!view->may_oversell && (all.most < 0 || (shown < 0 && !discards))) {
        return "the stock is oversold";
    }
    const bool is_low = shown < left.least || (shown < all.least && !discards);
    const bool is_high =
        shown > left.most || (shown > all.most && !(discards && view->may_oversell));
    return is_low || is_high ? "the stock is not the sum of its changes" : NULL;
}

const char *home_history_check(struct home_history *self, const struct home_view *view) {
    if ((uint64_t)view->receipts >> self->count != 0) { return "nobody issued a transaction"; }
    if ((view->receipts & self->refused) != 0) { return "a refused transaction committed"; }
    if ((view->required & ~view->receipts) != 0) { return "a committed transaction is missing"; }
    const struct arrived arrived = arrived_in(self, view);
    for (uint32_t i = 0; i < self->count; i++) {
        if (!has(arrived.surely, i)) { continue; }
        struct home_txn *txn = &self->txns[i];
        if ((txn->causes & ~arrived.possibly) != 0) { return "an effect precedes its cause"; }
        txn->may_have_seen &= arrived.possibly;
        for (uint32_t item = 0; item < HOME_ITEM_COUNT; item++) {
            txn->may_undo[item] &= arrived.possibly;
        }
    }
    if (!view->may_discard) { self->before_force |= view->receipts; }
    const char *violation = check_stock(self, arrived, view);
    for (uint32_t item = 0; item < HOME_ITEM_COUNT && violation == NULL; item++) {
        violation = check_item(self, arrived, item, view->items[item]);
    }
    return violation;
}
