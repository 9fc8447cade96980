// SPDX-License-Identifier: Apache-2.0
// DocWrite, outside transactions and within them.
#include "tests/unit/txn/collection/collection_fixture.h"
#include "txn/collection/collection_entries.h"

#include <string.h>

static void create_indexes(void) {
    create_index("email", "email", "string", true);
    create_index("age", "age", "integer", false);
}

static int setup_split(void **state) {
    (void)collection_setup(state);
    create_indexes();
    return 0;
}

static int setup_whole(void **state) {
    (void)collection_setup_whole(state);
    create_indexes();
    return 0;
}

TEST_FIXTURE(setup_split, collection_teardown);

static struct collection_write write_of(enum collection_action action, const char *name,
                                        struct slice text) {
    return (struct collection_write){action, doc_key(name), .json = text};
}

static struct collection_write addition(const char *name, struct slice amount) {
    struct collection_operand *add = keep(sizeof(*add));
    *add = (struct collection_operand){SLICE_LITERAL("n"), amount};
    return (struct collection_write){COLLECTION_UPDATE, doc_key(name), .adds = add, .add_count = 1};
}

static struct request *run_all(const struct collection_write *items, uint32_t count) {
    return wait_for(start_writes(1, 0, (struct collection_writes){items, .count = count}));
}

static void expect_rejection(struct collection_write write, const char *reason, const char *index) {
    const struct request *request = run_write(write);
    expect_end(request, STATUS_CONDITION_FAILED, reason);
    assert_string_equal(request->why.index, index);
}

// --- Entries

TEST(test_each_action_maintains_the_entries) {
    insert("ann", json("{'email':'a','age':1}"));
    assert_string_equal(entries(), "1 \"a\" -> \"ann\"; 2 [1, \"ann\"] -> \"ann\"");
    expect_end(run_write(write_of(COLLECTION_UPDATE, "ann", json("{'email':'b'}"))), STATUS_OK, "");
    assert_string_equal(entries(), "1 \"b\" -> \"ann\"; 2 [1, \"ann\"] -> \"ann\"");
    expect_end(run_write(write_of(COLLECTION_PUT, "ann", json("{'age':2}"))), STATUS_OK, "");
    assert_string_equal(entries(), "1 [null, \"ann\"] -> \"ann\"; 2 [2, \"ann\"] -> \"ann\"");
    expect_end(run_write(write_of(COLLECTION_DELETE, "ann", SLICE_EMPTY)), STATUS_OK, "");
    assert_string_equal(entries(), "");
    assert_false(stored(doc_key("ann")).found);
}
TEST_AGAIN(test_each_action_maintains_the_entries, whole, setup_whole, collection_teardown);

TEST(test_an_insert_and_an_update_each_take_one_commit) {
    warm_up(1);
    const uint64_t before = commit_count();
    insert("ann", json("{'email':'a'}"));
    assert_int_equal(commit_count(), before + 1);
    expect_end(run_write(write_of(COLLECTION_UPDATE, "ann", json("{'email':'b'}"))), STATUS_OK, "");
    assert_int_equal(commit_count(), before + 2);
}
TEST_AGAIN(test_an_insert_and_an_update_each_take_one_commit, whole, setup_whole,
           collection_teardown);

TEST_WITH(test_an_update_returns_its_document_without_reading_it_again, setup_whole,
          collection_teardown) {
    insert("ann", json("{'n':0}"));
    struct collection_write write = addition("ann", json("1"));
    write.returns_document = true;
    for (uint32_t node = 1; node <= 2; node++) {
        const struct router *router = node_core_router(fleet->nodes[node].core);
        const uint64_t before = router_stats(router).calls;
        const struct request *request = wait_for(start_write(node, 0, write));
        expect_end(request, STATUS_OK, "");
        assert_true(slice_equal(request->documents[0].json, printed("{\"n\":%u}", node)));
        assert_int_equal(router_stats(router).calls, before + 2);
    }
}

TEST(test_an_update_leaves_unchanged_entries_alone_and_a_put_repairs_them) {
    insert("ann", json("{'email':'a'}"));
    const struct hlc_ts version = stored(entry_key(1, "a")).version;
    expect_end(run_write(addition("ann", json("5"))), STATUS_OK, "");
    assert_int_equal(stored(entry_key(1, "a")).version.v, version.v);
    plant((struct command_mutation){COMMAND_DELETE, .key = entry_key(1, "a")});
    expect_end(run_write(write_of(COLLECTION_PUT, "ann", json("{'email':'a'}"))), STATUS_OK, "");
    assert_true(stored(entry_key(1, "a")).found);
}

TEST(test_later_writes_see_earlier_ones) {
    insert("ann", json("{'email':'a'}"));
    const struct collection_write items[] = {
        write_of(COLLECTION_UPDATE, "ann", json("{'email':'b'}")),
        write_of(COLLECTION_INSERT, "bob", json("{'email':'a'}")), addition("bob", json("2")),
        addition("bob", json("3"))};
    expect_end(run_all(items, 4), STATUS_OK, "");
    expect_document("bob", json("{'email':'a','n':5}"));
    assert_true(slice_equal(stored(entry_key(1, "a")).value, primary_of("bob")));
    assert_true(slice_equal(stored(entry_key(1, "b")).value, primary_of("ann")));
}

// --- Rejections

TEST(test_a_rejection_names_its_cause_and_writes_nothing) {
    insert("ann", json("{'email':'a','n':9223372036854775807}"));
    const char *before = entries();
    expect_rejection(write_of(COLLECTION_INSERT, "ann", json("{}")), "ALREADY_EXISTS", "");
    expect_rejection(write_of(COLLECTION_INSERT, "bob", json("{'email':'a'}")), "DUPLICATE",
                     "email");
    expect_rejection(write_of(COLLECTION_PUT, "bob", json("{'age':'x'}")), "WRONG_TYPE", "age");
    expect_rejection(write_of(COLLECTION_UPDATE, "bob", json("{}")), "NOT_FOUND", "");
    expect_rejection(write_of(COLLECTION_DELETE, "bob", SLICE_EMPTY), "NOT_FOUND", "");
    expect_rejection(addition("ann", json("1")), "OVERFLOW", "");

    const struct collection_write items[] = {
        write_of(COLLECTION_INSERT, "bob", json("{'email':'b'}")),
        write_of(COLLECTION_INSERT, "cy", json("{'email':'b'}"))};
    const struct request *request = run_all(items, 2);
    expect_end(request, STATUS_CONDITION_FAILED, "DUPLICATE");
    assert_int_equal(request->position, 1);
    assert_string_equal(entries(), before);
    assert_false(stored(doc_key("bob")).found);
}

TEST(test_conditions_compare_the_version_and_fields) {
    insert("ann", json("{'n':1}"));
    struct collection_write write = addition("ann", json("1"));
    write.if_version = stored(write.key).version;
    expect_end(run_write(write), STATUS_OK, "");
    expect_rejection(write, "CONDITION_FAILED", "");

    const struct collection_operand field = {SLICE_LITERAL("n"), json("2.0")};
    write.if_version = HLC_ZERO;
    write.if_fields = &field;
    write.if_field_count = 1;
    expect_end(run_write(write), STATUS_OK, "");
    expect_rejection(write, "CONDITION_FAILED", "");
    expect_document("ann", json("{'n':3}"));
}

TEST(test_an_unreadable_document_keeps_its_unique_value_until_it_is_replaced) {
    insert("ann", json("{'email':'a'}"));
    plant((struct command_mutation){COMMAND_PUT, doc_key("ann"), .value = SLICE_LITERAL("{oops")});
    const struct collection_write bob = write_of(COLLECTION_INSERT, "bob", json("{'email':'a'}"));
    expect_rejection(bob, "UNREADABLE_DOCUMENT", "email");
    expect_rejection(addition("ann", json("1")), "UNREADABLE_DOCUMENT", "");
    expect_end(run_write(write_of(COLLECTION_PUT, "ann", json("{}"))), STATUS_OK, "");
    expect_end(run_write(bob), STATUS_OK, "");
    assert_true(slice_equal(stored(entry_key(1, "a")).value, primary_of("bob")));
}

TEST(test_a_document_never_deletes_the_unique_entry_of_another) {
    insert("ann", json("{'email':'a'}"));
    plant((struct command_mutation){COMMAND_PUT, doc_key("bob"), .value = json("{'email':'a'}")});
    expect_end(run_write(write_of(COLLECTION_DELETE, "bob", SLICE_EMPTY)), STATUS_OK, "");
    assert_true(slice_equal(stored(entry_key(1, "a")).value, primary_of("ann")));
}

TEST(test_too_many_entries_are_refused) {
    enum { COUNT = 11, ELEMENTS = 1000 };
    create_index("tags", "tags", "integer[]", false);
    const char *text = "0";
    for (int i = 1; i < ELEMENTS; i++) {
        text = (const char *)printed("%s,%d", text, i).data;
    }
    struct collection_write items[COUNT];
    for (int i = 0; i < COUNT; i++) {
        items[i] = write_of(COLLECTION_INSERT, (const char *)printed("%d", i).data,
                            printed("{\"tags\":[%s]}", text));
    }
    expect_end(run_all(items, COUNT), STATUS_INVALID_ARGUMENT, "TOO_MANY_ENTRIES");
    assert_string_equal(entries(), "");
}

static struct slice zeros(size_t count) {
    const struct slice head = json("{'tags':[");
    uint8_t *text = memcpy(keep(head.size + 2 * count + 1), head.data, head.size);
    for (size_t i = 0; i < count; i++) {
        text[head.size + 2 * i] = '0';
        text[head.size + 2 * i + 1] = i + 1 < count ? ',' : ']';
    }
    text[head.size + 2 * count] = '}';
    return slice_make(text, head.size + 2 * count + 1);
}

TEST(test_repeated_elements_count_toward_the_limit_of_an_array) {
    create_index("tags", "tags", "integer[]", false);
    insert("ann", zeros(COLLECTION_VISITS_MAX));
    expect_rejection(write_of(COLLECTION_PUT, "ann", zeros(COLLECTION_VISITS_MAX + 1)), "TOO_LONG",
                     "tags");
}

TEST(test_documents_that_exceed_one_read_are_deleted_together) {
    enum { COUNT = 20 };
    uint8_t *text = memset(keep(SHARD_VALUE_SIZE_MAX), ' ', SHARD_VALUE_SIZE_MAX);
    text[0] = '{';
    text[SHARD_VALUE_SIZE_MAX - 1] = '}';
    struct collection_write items[COUNT];
    for (int i = 0; i < COUNT; i++) {
        const char *name = (const char *)printed("%d", i).data;
        insert(name, slice_make(text, SHARD_VALUE_SIZE_MAX));
        items[i] = write_of(COLLECTION_DELETE, name, SLICE_EMPTY);
    }
    expect_end(run_all(items, COUNT), STATUS_OK, "");
    assert_string_equal(entries(), "");
}

TEST(test_the_work_and_the_result_of_a_call_are_limited) {
    enum { COUNT = 40, SIZE = SHARD_VALUE_SIZE_MAX - 100 };
    uint8_t *text = memset(keep(SIZE), 'x', SIZE);
    memcpy(text, (const uint8_t[]){'{', '"', 's', '"', ':', '"'}, 6);
    text[SIZE - 2] = '"';
    text[SIZE - 1] = '}';
    insert("ann", slice_make(text, SIZE));
    struct collection_operand adds[COUNT];
    struct collection_write items[COUNT];
    for (int i = 0; i < COUNT; i++) {
        adds[i] = (struct collection_operand){printed("n%d", i), json("1")};
        items[i] = addition("ann", json("1"));
        items[i].returns_document = true;
    }
    expect_end(run_all(items, COUNT / 2), STATUS_INVALID_ARGUMENT, "");
    items[0].adds = adds;
    items[0].add_count = COUNT;
    expect_rejection(items[0], "TOO_LONG", "");
    expect_rejection(write_of(COLLECTION_UPDATE, "ann", printed("{\"more\":\"%0100d\"}", 0)),
                     "TOO_LONG", "");
    assert_int_equal(stored(doc_key("ann")).value.size, SIZE);
}

// --- Expiry and formats

TEST(test_entries_expire_with_their_document_and_an_update_keeps_the_time) {
    struct collection_write write = write_of(COLLECTION_INSERT, "ann", json("{'email':'a'}"));
    const struct collection_writes writes = {&write, 1, .default_ttl_ms = 60000};
    expect_end(wait_for(start_writes(1, 0, writes)), STATUS_OK, "");
    const struct hlc_ts expires = stored(write.key).expires;
    assert_int_not_equal(expires.v, 0);
    assert_int_equal(stored(entry_key(1, "a")).expires.v, expires.v);

    write = write_of(COLLECTION_UPDATE, "ann", json("{'email':'b'}"));
    expect_end(wait_for(start_writes(1, 0, writes)), STATUS_OK, "");
    assert_int_equal(stored(write.key).expires.v, expires.v);
    assert_int_equal(stored(entry_key(1, "b")).expires.v, expires.v);

    write.has_expiry = true;
    expect_end(wait_for(start_writes(1, 0, writes)), STATUS_OK, "");
    assert_int_equal(stored(write.key).expires.v, 0);
    assert_int_equal(stored(entry_key(1, "b")).expires.v, 0);
}

TEST(test_a_loose_time_raises_the_format_in_its_own_commit) {
    create_index("at", "at", "time", false);
    insert("ann", json("{'at':'2026-01-02T03:04:05Z'}"));
    assert_true(slice_has_prefix(stored(SCHEMA_KEY).value, SLICE_LITERAL("{\"format\":1")));
    insert("bob", json("{'at':'2026-01-02 03:04:05+01'}"));
    assert_true(slice_has_prefix(stored(SCHEMA_KEY).value, SLICE_LITERAL("{\"format\":2")));
    assert_int_equal(stored(SCHEMA_KEY).version.v, stored(doc_key("bob")).version.v);
}

// --- Retries

TEST(test_a_retry_returns_the_first_result_and_applies_nothing) {
    insert("ann", json("{'n':0}"));
    struct collection_write write = addition("ann", json("1"));
    write.returns_document = true;
    const struct request *first = wait_for(start_write(1, 7, write));
    expect_end(run_write(addition("ann", json("10"))), STATUS_OK, "");
    const struct request *again = wait_for(start_write(2, 7, write));
    expect_document("ann", json("{'n':11}"));

    expect_end(run_write(write_of(COLLECTION_DELETE, "ann", SLICE_EMPTY)), STATUS_OK, "");
    const struct request *late = wait_for(start_write(3, 7, write));
    const struct router_result outcome = {STATUS_OK, .payload = first->outcome};
    const struct request *settled =
        wait_for(start_writes(2, 7, (struct collection_writes){&write, 1, .settled = &outcome}));
    const struct request *all[] = {first, again, late, settled};
    for (size_t i = 0; i < 4; i++) {
        expect_end(all[i], STATUS_OK, "");
        assert_int_equal(all[i]->timestamp.v, first->timestamp.v);
        assert_int_equal(all[i]->document_count, 1);
        assert_true(slice_equal(all[i]->documents[0].json, json("{'n':1}")));
    }
    expect_end(wait_for(start_write(1, 7, addition("ann", json("2")))), STATUS_INVALID_ARGUMENT,
               "");
}
TEST_AGAIN(test_a_retry_returns_the_first_result_and_applies_nothing, whole, setup_whole,
           collection_teardown);

// Regression: it failed with FAILED_PRECONDITION, which tells a client that nothing was written.
TEST(test_a_retry_beyond_the_retention_period_is_not_reported_as_aborted) {
    insert("ann", json("{'n':0}"));
    struct collection_write write = addition("ann", json("1"));
    write.returns_document = true;
    expect_end(wait_for(start_write(1, 7, write)), STATUS_OK, "");
    forget_history(write.key);
    const struct request *late = wait_for(start_write(2, 7, write));
    expect_end(late, STATUS_UNKNOWN_OUTCOME, "OUTCOME_EXPIRED");
    assert_non_null(strstr(late->why.message, "have committed"));
    write.returns_document = false;
    expect_end(wait_for(start_write(2, 7, write)), STATUS_OK, "");
    expect_document("ann", json("{'n':1}"));
}

TEST(test_a_retried_rejection_stays_a_rejection) {
    insert("ann", json("{'email':'a'}"));
    const struct collection_write bob = write_of(COLLECTION_INSERT, "bob", json("{'email':'a'}"));
    expect_end(wait_for(start_write(1, 7, bob)), STATUS_CONDITION_FAILED, "DUPLICATE");
    expect_end(run_write(write_of(COLLECTION_DELETE, "ann", SLICE_EMPTY)), STATUS_OK, "");
    const struct request *again = wait_for(start_write(2, 7, bob));
    expect_end(again, STATUS_CONDITION_FAILED, "DUPLICATE");
    assert_string_equal(again->why.index, "email");
    assert_false(stored(bob.key).found);
}

TEST(test_cancelling_ends_both_a_running_write_and_a_waiting_one) {
    insert("ann", json("{'n':0}"));
    struct request *running = start_write(2, 0, addition("ann", json("1")));
    struct request *waiting = start_write(2, 0, addition("ann", json("10")));
    struct request *last = start_write(2, 0, addition("ann", json("100")));
    collection_cancel(node_core_collections(fleet->nodes[2].core), &waiting->call);
    collection_cancel(node_core_collections(fleet->nodes[2].core), &running->call);
    expect_end(waiting, STATUS_CANCELLED, "");
    expect_end(running, STATUS_CANCELLED, "");
    expect_end(wait_for(last), STATUS_OK, "");
    expect_document("ann", json("{'n':100}"));
}

TEST(test_a_stopping_node_ends_its_calls) {
    insert("ann", json("{'n':0}"));
    const struct request *running = start_write(2, 0, addition("ann", json("1")));
    const struct request *waiting = start_write(2, 0, addition("ann", json("1")));
    const struct request *sent = start_write(2, 0, write_of(COLLECTION_PUT, "bob", json("{}")));
    fleet_stop(fleet, 2);
    assert_true(running->has_ended && waiting->has_ended && sent->has_ended);
}

// --- Contention

TEST(test_updates_of_a_hot_document_take_turns) {
    enum { COUNT = 90 };
    insert("ann", json("{'n':0}"));
    const uint64_t before = commit_count();
    struct request *requests[COUNT];
    for (uint32_t i = 0; i < COUNT; i++) {
        requests[i] = start_write(1 + i % 3, 0, addition("ann", json("1")));
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        expect_end(wait_for(requests[i]), STATUS_OK, "");
    }
    expect_document("ann", json("{'n':90}"));
    assert_in_range(commit_count() - before, COUNT, 3 * COUNT);
}
TEST_AGAIN(test_updates_of_a_hot_document_take_turns, whole, setup_whole, collection_teardown);

// The leader's own gateway always has the shorter way from a read to its commit.
TEST_WITH(test_a_busy_leader_does_not_starve_another_gateway, setup_whole, collection_teardown) {
    enum { COUNT = 100 };
    insert("ann", json("{'n':0}"));
    struct request *last = NULL;
    for (uint32_t i = 0; i < COUNT; i++) {
        last = start_write(1, 0, addition("ann", json("1")));
    }
    expect_end(wait_for(start_write(2, 0, addition("ann", json("1")))), STATUS_OK, "");
    assert_false(last->has_ended);
    expect_end(wait_for(last), STATUS_OK, "");
    expect_document("ann", json("{'n':101}"));
}

TEST(test_a_write_that_waits_for_another_shard_gives_up_its_turn) {
    insert("ann", json("{'n':0}"));
    warm_up(1);
    fleet->nodes[1].deaf_to_shard = fleet->nodes[2].deaf_to_shard = THIRD;
    const struct collection_write items[] = {
        addition("ann", json("1")),
        {COLLECTION_UPDATE, KEY("\2c2\0\2doc\0\2bob\0"), .json = json("{}")}};
    fleet_run(fleet, 3 * SECOND);
    const struct request *stuck = start_writes(1, 0, (struct collection_writes){items, .count = 2});
    expect_end(run_write(addition("ann", json("10"))), STATUS_OK, "");
    assert_false(stuck->has_ended);
    expect_document("ann", json("{'n':10}"));
}

TEST(test_one_of_several_concurrent_claims_to_a_value_wins) {
    enum { COUNT = 9 };
    struct request *requests[COUNT];
    for (uint32_t i = 0; i < COUNT; i++) {
        const char *name = (const char *)printed("%u", i).data;
        requests[i] =
            start_write(1 + i % 3, 0, write_of(COLLECTION_INSERT, name, json("{'email':'a'}")));
    }
    uint32_t winners = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        if (wait_for(requests[i])->status == STATUS_OK) {
            winners++;
        } else {
            expect_end(requests[i], STATUS_CONDITION_FAILED, "DUPLICATE");
        }
    }
    assert_int_equal(winners, 1);
}

// --- Transactions

static struct request *run_within(struct collection_txn *txn, struct collection_write write) {
    return wait_for(start_call(1, &(struct collection_call){COLLECTION_CALL_WRITE, .txn = txn,
                                                            .writes = {&write, .count = 1}}));
}

static struct request *commit(struct collection_txn *txn) {
    struct command_commit buffered;
    assert_int_equal(interactive_commit(txn->buffer, &buffered), STATUS_OK);
    buffered.snapshot = buffered.read_count > 0 ? txn->snapshot : HLC_ZERO;
    struct request *request = wait_for(start_commit(1, 0, buffered));
    interactive_deinit(txn->buffer);
    return request;
}

static struct collection_txn begin(void) {
    struct collection_txn txn = {.buffer = keep(sizeof(*txn.buffer))};
    interactive_init(txn.buffer, SHARD_COMMIT_SIZE_MAX);
    return txn;
}

TEST(test_a_transaction_sees_its_writes_and_survives_a_rejection) {
    struct collection_txn txn = begin();
    struct collection_write ann = write_of(COLLECTION_INSERT, "ann", json("{'email':'a'}"));
    ann.has_expiry = true;
    ann.expiry = (struct command_expiry){COMMAND_EXPIRES_AFTER, .ttl_ms = 60000};
    expect_end(run_within(&txn, ann), STATUS_OK, "");
    expect_end(run_within(&txn, write_of(COLLECTION_INSERT, "bob", json("{'email':'a'}"))),
               STATUS_CONDITION_FAILED, "DUPLICATE");
    expect_end(run_within(&txn, write_of(COLLECTION_UPDATE, "ann", json("{'email':'b'}"))),
               STATUS_OK, "");
    assert_string_equal(entries(), "");
    const struct request *request = commit(&txn);
    expect_end(request, STATUS_OK, "");
    assert_string_equal(entries(), "1 \"b\" -> \"ann\"; 2 [null, \"ann\"] -> \"ann\"");
    const struct hlc_ts expires = command_expiry_time(ann.expiry, request->timestamp);
    assert_int_equal(stored(ann.key).expires.v, expires.v);
    assert_int_equal(stored(entry_key(1, "b")).expires.v, expires.v);
}

TEST(test_a_transaction_aborts_if_its_unique_value_is_taken_meanwhile) {
    struct collection_txn txn = begin();
    expect_end(run_within(&txn, write_of(COLLECTION_PUT, "ann", json("{'email':'a'}"))), STATUS_OK,
               "");
    insert("bob", json("{'email':'a'}"));
    expect_end(commit(&txn), STATUS_ABORTED_RETRY, "");
    assert_false(stored(doc_key("ann")).found);
}

TEST(test_a_commit_maintains_an_index_that_is_newer_than_its_transaction) {
    struct collection_txn txn = begin();
    expect_end(run_within(&txn, write_of(COLLECTION_PUT, "ann", json("{'city':'x'}"))), STATUS_OK,
               "");
    create_index("city", "city", "string", true);
    expect_end(commit(&txn), STATUS_OK, "");
    assert_true(slice_equal(stored(entry_key(3, "x")).value, primary_of("ann")));
}

TEST(test_a_transaction_leaves_no_entry_in_an_index_that_is_dropped_meanwhile) {
    const char *names[] = {"email", "age"};
    for (size_t i = 0; i < 2; i++) {
        struct collection_txn txn = begin();
        expect_end(run_within(&txn, write_of(COLLECTION_PUT, "ann", json("{}"))), STATUS_OK, "");
        drop_index(names[i]);
        expect_end(commit(&txn), STATUS_ABORTED_RETRY, "");
    }
    assert_string_equal(entries(), "");
}

TEST(test_a_transaction_without_reads_leaves_no_entry_in_a_dropped_index) {
    struct collection_txn txn = begin();
    struct interactive_refusal why;
    const struct command_mutation deletion = {COMMAND_DELETE, .key = doc_key("ann")};
    assert_int_equal(interactive_write(txn.buffer, &deletion, &why), STATUS_OK);
    expect_end(run_within(&txn, write_of(COLLECTION_INSERT, "ann", json("{}"))), STATUS_OK, "");
    drop_index("age");
    expect_end(commit(&txn), STATUS_ABORTED_RETRY, "");
    assert_string_equal(entries(), "");
}
