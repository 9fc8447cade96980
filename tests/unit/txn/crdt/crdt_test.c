// SPDX-License-Identifier: Apache-2.0
// One key in several homes. Every step goes through the stored and the transmitted encoding.
#include "txn/crdt/crdt.h"

#include "dataplane/base/prng.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

enum { A, B, C };

static struct home {
    struct command_row row;
    struct bytes *value;
    struct bytes *meta;
    struct crdt_vector vector;
} homes[SHARD_HOME_NUMBERS];
static struct hlc_ts now;
static struct buf scratch;
static struct buf wire;
static enum command_rejection why;
static char text[256];

static int setup(void **state) {
    (void)state;
    memset(homes, 0, sizeof(homes));
    now.v = 100;
    buf_init(&scratch, (size_t)2 * SHARD_VALUE_SIZE_MAX);
    buf_init(&wire, SHARD_VALUE_SIZE_MAX);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        bytes_unref(homes[i].value);
        bytes_unref(homes[i].meta);
    }
    buf_deinit(&scratch);
    buf_deinit(&wire);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct crdt load(uint32_t home) {
    struct crdt state;
    assert_int_equal(crdt_from_row(&homes[home].row, home, &state), STATUS_OK);
    return state;
}

static void store(uint32_t home, const struct crdt *state) {
    struct home *self = &homes[home];
    const struct home old = *self;
    self->row = crdt_to_row(state, home, now, &scratch);
    self->value = bytes_copy(self->row.value);
    self->meta = bytes_copy(self->row.meta);
    self->row.value = bytes_slice(self->value);
    self->row.meta = bytes_slice(self->meta);
    self->vector.of[home] = now;
    bytes_unref(old.value);
    bytes_unref(old.meta);
}

static enum status run(struct crdt_write write) {
    struct crdt state = load(write.home);
    write.ts.v = ++now.v;
    const enum status st = crdt_check(&state, &write, &(struct crdt_pending){0}, &why);
    if (st == STATUS_OK) {
        crdt_apply(&state, &write);
        store(write.home, &state);
    }
    crdt_deinit(&state);
    return st;
}

#define MERGE(home, ...) \
    run((struct crdt_write){home, .kind = COMMAND_MERGE, .merge = {__VA_ARGS__}})
#define OK(status) assert_int_equal(status, STATUS_OK)

static enum status put(uint32_t home, const char *value) {
    return run((struct crdt_write){home, .kind = COMMAND_PUT, .value = slice_from_string(value)});
}

static enum status erase(uint32_t home) {
    return run((struct crdt_write){home, .kind = COMMAND_DELETE});
}

static enum status add(uint32_t home, int64_t amount) {
    return MERGE(home, COMMAND_MERGE_COUNTER, .amount = amount);
}

static enum status stock(uint32_t home, int64_t amount) {
    return MERGE(home, COMMAND_MERGE_COUNTER, .has_min = true, .amount = amount,
                 .home_op = COMMAND_HOME_STOCK, .homes = 7);
}

static enum status lend(uint32_t from, uint32_t to, int64_t needed) {
    struct crdt known = load(to);
    const int64_t received = crdt_given(&known, from, to);
    crdt_deinit(&known);
    return MERGE(from, COMMAND_MERGE_COUNTER, .has_min = true, .amount = needed, .min = received,
                 .home_op = COMMAND_HOME_LOAN, .homes = (uint16_t)to);
}

static enum status element(uint32_t home, const char *name, bool removes) {
    return MERGE(home, COMMAND_MERGE_SET, .removes = removes, .element = slice_from_string(name));
}

static void deliver(uint32_t from, uint32_t to) {
    struct crdt theirs = load(from);
    struct crdt ours = load(to);
    struct codec_writer w = codec_rewrite(&wire);
    crdt_join_encode(
        &w, &(struct crdt_join){homes[to].vector, homes[from].vector, .news = homes[from].vector});
    crdt_encode(&w, &theirs);
    OK(w.status);
    now.v++;
    OK(crdt_apply_join(&ours, buf_slice(&wire), to, now));
    store(to, &ours);
    crdt_vector_raise(&homes[to].vector, &homes[from].vector);
    crdt_deinit(&ours);
    crdt_deinit(&theirs);
}

static void append(void *ctx, const struct crdt_value *value) {
    const size_t at = strlen(text);
    (void)snprintf(text + at, sizeof(text) - at, "%s%.*s", (const char *)ctx,
                   (int)value->value.size,
                   value->value.size > 0 ? (const char *)value->value.data : "");
}

// Returns the value and the others, separated by bars; "-" for none.
static const char *shown(uint32_t home) {
    static char separator[] = "|";
    const struct command_row *row = &homes[home].row;
    text[0] = '\0';
    append(separator + 1,
           &(struct crdt_value){.value = row->found ? row->value : SLICE_LITERAL("-")});
    OK(crdt_each_other(row, append, separator));
    return text;
}

// Returns what all homes show afterwards.
static const char *converge(void) {
    char first[sizeof(text)];
    for (uint32_t i = 0; i < 9; i++) {
        deliver(i % 3, (i + 1) % 3);
    }
    memcpy(first, shown(A), sizeof(first));
    assert_string_equal(shown(B), first);
    assert_string_equal(shown(C), first);
    return text;
}

static int64_t rights(uint32_t home) {
    struct crdt state = load(home);
    const int64_t result = crdt_rights(&state, home, 0);
    crdt_deinit(&state);
    return result;
}

TEST(test_concurrent_values_stay_until_a_writer_has_seen_them) {
    OK(put(A, "a"));
    assert_int_equal(homes[A].row.meta.size, 0);
    OK(add(C, 7));
    OK(put(B, "b"));
    assert_string_equal(converge(), "b|7|a");
    assert_int_equal(add(A, 1), STATUS_FAILED_PRECONDITION);
    OK(put(A, "merged"));
    OK(erase(B));
    assert_string_equal(converge(), "merged");
}

TEST(test_an_add_wins_over_a_concurrent_remove) {
    OK(element(A, "x", false));
    OK(element(B, "y", false));
    assert_string_equal(converge(), "\1x\1y");
    OK(element(A, "x", false));
    OK(element(C, "x", true));
    OK(element(C, "y", true));
    assert_string_equal(shown(C), "");
    assert_string_equal(converge(), "\1x");
}

TEST(test_a_delete_removes_only_the_increments_that_it_saw) {
    OK(add(A, 5));
    OK(add(B, 30));
    assert_string_equal(converge(), "35");
    OK(erase(B));
    OK(add(A, 200));
    deliver(A, C);
    OK(erase(C));
    OK(add(A, 1));
    assert_string_equal(converge(), "1");
}

TEST(test_a_deleted_counter_leaves_nothing) {
    OK(add(A, 5));
    OK(add(C, 5));
    assert_string_equal(converge(), "10");
    OK(erase(B));
    assert_string_equal(converge(), "-");
    for (uint32_t home = A; home <= C; home++) {
        const struct crdt left = load(home);
        assert_true(crdt_is_empty(&left));
    }
}

TEST(test_each_home_sells_its_part_of_a_stock) {
    OK(stock(A, 31));
    assert_string_equal(converge(), "31");
    OK(stock(B, -10));
    assert_int_equal(stock(B, -1), STATUS_ABORTED_RETRY);
    assert_int_equal(stock(B, -22), STATUS_CONDITION_FAILED);
    assert_int_equal(add(B, -1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(why, COMMAND_REJECTED_IS_STOCK);
    assert_int_equal(erase(B), STATUS_FAILED_PRECONDITION);
    assert_int_equal(why, COMMAND_REJECTED_STOCK_LEFT);
    OK(stock(A, -11));
    OK(stock(C, -10));
    assert_string_equal(converge(), "0");
    OK(erase(B));
    OK(stock(A, 3));
    assert_string_equal(converge(), "3");
    assert_int_equal(rights(B), 1);
}

TEST(test_a_loan_is_given_once_and_within_the_rights) {
    OK(stock(A, 30));
    (void)converge();
    OK(lend(A, B, 1));
    assert_int_equal(lend(A, B, 1), STATUS_CONDITION_FAILED);
    OK(lend(C, B, 12));
    assert_string_equal(converge(), "30");
    assert_int_equal(rights(B), 25);
}

TEST(test_a_stock_behind_a_concurrent_put_can_be_emptied) {
    OK(stock(A, 2));
    OK(put(B, "b"));
    assert_string_equal(converge(), "b|2");
    OK(stock(A, -2));
    OK(erase(A));
    assert_string_equal(converge(), "-");
}

TEST(test_the_largest_values_of_all_homes_can_be_joined) {
    static char name[COMMAND_MERGE_ELEMENT_SIZE_MAX];
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS; home++) {
        for (int width = 4000, i = 0; width > 0; i++) {
            const int length = snprintf(name, sizeof(name), "%x%0*d", home, width, i);
            if (length >= (int)sizeof(name)) { fail(); }
            if (element(home, name, false) != STATUS_OK) { width /= 2; }
        }
        assert_int_equal(why, COMMAND_REJECTED_HOME_LIMIT);
        deliver(home, A);
    }
    deliver(A, B);
    assert_in_range(homes[B].row.value.size, 1000000, SHARD_VALUE_SIZE_MAX);
    assert_in_range(homes[B].row.meta.size, 1000000, SHARD_VALUE_SIZE_MAX);
}

TEST(test_the_largest_shares_of_all_homes_add_up) {
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS; home++) {
        assert_int_equal(add(home, INT64_MIN), STATUS_FAILED_PRECONDITION);
        OK(add(home, CRDT_AMOUNT_MAX));
        assert_int_equal(add(home, 1), STATUS_FAILED_PRECONDITION);
        deliver(home, A);
    }
    assert_string_equal(shown(A), "1600000000000000000");
}

// Joins the homes from left to right, and returns the encoded result.
static struct bytes *joined(const char *order) {
    struct crdt result = {0};
    struct crdt_vector vector = {0};
    for (; *order != '\0'; order++) {
        const uint32_t home = (uint32_t)(*order - 'A');
        struct crdt next = load(home);
        (void)crdt_join_states(&result, &vector, &next, &homes[home].vector);
        crdt_vector_raise(&vector, &homes[home].vector);
        crdt_deinit(&next);
    }
    struct codec_writer w = codec_rewrite(&wire);
    crdt_encode(&w, &result);
    crdt_deinit(&result);
    return bytes_copy(buf_slice(&wire));
}

static void assert_same_join(const char *one, const char *other) {
    struct bytes *a = joined(one);
    struct bytes *b = joined(other);
    assert_true(slice_equal(bytes_slice(a), bytes_slice(b)));
    bytes_unref(a);
    bytes_unref(b);
}

static void random_step(struct prng *prng) {
    const uint32_t home = (uint32_t)prng_below(prng, 3);
    const uint32_t other = (home + 1 + (uint32_t)prng_below(prng, 2)) % 3;
    const char name[] = {(char)('a' + prng_below(prng, 3)), '\0'};
    const uint64_t kind = prng_below(prng, 14);
    if (kind == 0) { (void)put(home, name); }
    if (kind == 1 || kind == 2) { (void)erase(home); }
    if (kind == 3) { (void)add(home, (int64_t)prng_below(prng, 9) - 4); }
    if (kind == 4) { (void)element(home, name, prng_chance(prng, 1, 3)); }
    if (kind == 5 && prng_chance(prng, 1, 4)) { (void)stock(home, 4); }
    if (kind == 6 || kind == 7) { (void)stock(home, -1); }
    if (kind == 8) { (void)lend(home, other, 1); }
    if (kind > 8) { deliver(other, home); }
    assert_true(rights(home) >= 0);
}

TEST(test_joins_are_commutative_associative_and_idempotent) {
    struct prng prng;
    prng_init(&prng, 36);
    for (int step = 1; step <= 20000; step++) {
        random_step(&prng);
        assert_same_join("AB", "BA");
        assert_same_join("ABC", "BCA");
        assert_same_join("ABC", "ACB");
        assert_same_join("A", "AA");
        assert_same_join("AB", "ABAB");
        if (step % 100 == 0) { (void)converge(); }
    }
}
