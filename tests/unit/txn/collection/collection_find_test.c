// SPDX-License-Identifier: Apache-2.0
// DocGet, DocFind and IndexList.
#include "tests/unit/txn/collection/collection_pages.h"

#include <string.h>

TEST_FIXTURE(collection_setup, collection_teardown);

static void add_users(void) {
    create_index("email", "email", "string", true);
    create_index("group", "group", "integer", false);
    insert("a", json("{'email':'x','group':2}"));
    insert("b", json("{'email':'y','group':1}"));
    insert("c", json("{'email':'z','group':2}"));
    insert("d", json("{}"));
    insert("e", json("{'group':3}"));
}

static struct collection_call paged(struct collection_call call, uint32_t limit, bool is_reverse) {
    call.find.limit = limit;
    call.find.query.is_reverse = is_reverse;
    return call;
}

static struct collection_call counted(struct collection_call call) {
    call.find.is_count_only = true;
    return call;
}

static struct collection_call get_call(const struct slice *primaries, uint32_t count) {
    return (struct collection_call){COLLECTION_CALL_GET, .get = {primaries, count}};
}

static struct slice large_document(size_t size) {
    char *text = keep(size);
    const struct slice head = json("{'group':1}");
    memset(text, ' ', size);
    memcpy(text, head.data, head.size);
    return slice_make(text, size);
}

TEST(test_a_get_returns_documents_in_request_order) {
    add_users();
    const struct slice primaries[] = {primary_of("c"), primary_of("none"), primary_of("a")};
    const struct page *page = run_page(2, get_call(primaries, 3));
    assert_string_equal(page->text, "c a");
    assert_int_equal(page->result.document_count, 3);
    plant_put(doc_key("a"), SLICE_LITERAL("{\"email\":\"\xff\"}"));
    expect_failure(run_page(2, get_call(primaries, 3)), STATUS_INVALID_ARGUMENT,
                   "UNREADABLE_DOCUMENT", "document \"a\"");
}

TEST_WITH(test_a_find_takes_two_reads, collection_setup_whole, collection_teardown) {
    add_users();
    const struct collection_call calls[] = {find_call("email", "'y'"), find_call("group", NULL),
                                            paged(find_call("group", "2"), 1, false)};
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
        const uint64_t before = request_count(1);
        assert_int_not_equal(run_page(1, calls[i])->result.count, 0);
        assert_int_equal(request_count(1) - before, 2);
    }
}

TEST(test_pages_follow_the_index_in_both_directions) {
    add_users();
    struct collection_call call = find_call("group", NULL);
    assert_string_equal(all_pages(2, call), "d b a c e");
    assert_string_equal(all_pages(2, paged(call, 5, false)), "d b a c e");
    assert_string_equal(all_pages(2, paged(call, 2, false)), "d b|a c|e");
    assert_string_equal(all_pages(2, paged(call, 2, true)), "e c|a b|d");
    call.find.query.upper = (struct collection_bound){json("3"), .is_exclusive = true};
    assert_string_equal(all_pages(2, call), "b a c");
    call.find.query.lower = (struct collection_bound){.value = json("3")};
    assert_string_equal(all_pages(2, call), "");
    assert_int_not_equal(run_page(2, call)->result.timestamp.v, 0);
}

TEST(test_key_order_takes_bounds_and_counts) {
    add_users();
    struct collection_call call = find_call("", NULL);
    assert_string_equal(all_pages(3, paged(call, 3, true)), "e d c|b a");
    call.find.query.lower = (struct collection_bound){primary_of("a"), .is_exclusive = true};
    call.find.query.upper = (struct collection_bound){.value = primary_of("d")};
    assert_string_equal(all_pages(3, call), "b c d");
    const struct page *page = run_page(3, counted(call));
    assert_int_equal(page->result.count, 3);
    assert_int_equal(page->result.document_count + page->result.resume.size, 0);
    call.find.query.upper.value = primary_of("a");
    page = run_page(3, call);
    assert_int_equal(page->result.count, 0);
    assert_int_not_equal(page->result.timestamp.v, 0);
}

TEST(test_an_array_index_yields_each_document_once) {
    create_index("tags", "tags", "integer[]", false);
    insert("a", json("{'tags':[1,4,6]}"));
    insert("b", json("{'tags':[2,3]}"));
    insert("c", json("{'tags':[5,6,5]}"));
    struct collection_call call = find_call("tags", NULL);
    assert_string_equal(all_pages(1, paged(call, 1, false)), "a|b|c|");
    assert_string_equal(all_pages(1, paged(call, 1, true)), "c|b|a");
    assert_int_equal(run_page(1, counted(call))->result.count, 3);
    call.find.query.lower.value = json("3");
    assert_string_equal(all_pages(1, paged(call, 2, false)), "b a|c");
    assert_string_equal(all_pages(1, find_call("tags", "6")), "a c");
}

TEST(test_a_stale_cache_affects_neither_results_nor_errors) {
    add_users();
    assert_string_equal(all_pages(2, find_call("email", "'x'")), "a");
    assert_string_equal(all_pages(3, find_call("group", "1")), "b");
    drop_index("email");
    drop_index("group");
    create_index("group", "missing", "integer", false);
    expect_failure(run_page(2, find_call("email", "'x'")), STATUS_NOT_FOUND, "", "\"email\"");
    assert_string_equal(all_pages(3, find_call("group", "null")), "a b c d e");
    drop_index("group");
    create_index("group", "email", "string", false);
    create_index("email", "group", "integer", false);
    assert_string_equal(all_pages(2, find_call("email", "3")), "e");
    assert_string_equal(all_pages(3, find_call("group", "'z'")), "c");
    expect_failure(run_page(3, find_call("group", "1")), STATUS_INVALID_ARGUMENT, "WRONG_TYPE", "");
}

TEST(test_a_find_in_the_past_uses_the_schema_of_that_time) {
    add_users();
    struct collection_call call = find_call("group", "2");
    const struct page *listing =
        run_page(1, (struct collection_call){.kind = COLLECTION_CALL_LIST});
    call.level = (struct command_snapshot){COMMAND_AT, .at = listing->result.timestamp};
    drop_index("group");
    create_index("group", "other", "integer", false);
    assert_string_equal(all_pages(1, call), "a c");
    assert_string_equal(all_pages(1, find_call("group", "2")), "");
}

TEST(test_stale_entries_are_skipped_and_unreadable_documents_named) {
    add_users();
    plant_put(doc_key("a"), json("{'group':7}"));
    plant((struct command_mutation){COMMAND_DELETE, .key = doc_key("b")});
    plant_put(entry_key(1, "long"), large_document(5000));
    assert_string_equal(all_pages(1, find_call("group", NULL)), "d c e");
    assert_int_equal(run_page(1, counted(find_call("group", NULL)))->result.count, 3);
    assert_string_equal(all_pages(1, find_call("email", "'long'")), "");
    plant_put(doc_key("c"), json("{'email':'z'"));
    const struct collection_call calls[] = {find_call("email", "'z'"), find_call("", NULL),
                                            counted(find_call("group", "2"))};
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
        expect_failure(run_page(1, calls[i]), STATUS_INVALID_ARGUMENT, "UNREADABLE_DOCUMENT",
                       "document \"c\"");
    }
}

static struct command_mutation stale_entry(uint32_t number) {
    return (struct command_mutation){COMMAND_PUT, entry_key(1, numbered_name(number)),
                                     .value = primary_of("gone")};
}

TEST(test_a_page_examines_a_bounded_number_of_entries) {
    add_users();
    plant_many(10500, stale_entry);
    struct collection_call call = paged(find_call("email", NULL), 1, false);
    call.find.query.lower.value = json("'0'");
    const uint64_t before = request_count(1);
    assert_string_equal(all_pages(1, call), "|a|b|c");
    assert_in_range(request_count(1) - before, 1, 200);
}

TEST(test_large_documents_fill_pages_by_size) {
    enum { COUNT = 18 };
    create_index("group", "group", "integer", false);
    const struct slice text = large_document(SHARD_VALUE_SIZE_MAX);
    struct slice primaries[COUNT];
    for (uint32_t i = 0; i < COUNT; i++) {
        const char name[] = {(char)('a' + i), 0};
        insert(name, text);
        primaries[i] = primary_of(name);
    }
    const char *expected = "a b c|d e f|g h i|j k l|m n o|p q r";
    assert_string_equal(all_pages(1, find_call("group", "1")), expected);
    assert_string_equal(all_pages(1, find_call("", NULL)), expected);
    assert_int_equal(run_page(1, counted(find_call("group", "1")))->result.count, COUNT);
    assert_int_equal(run_page(1, get_call(primaries, 15))->size, 15 * text.size);
    expect_failure(run_page(1, get_call(primaries, COUNT)), STATUS_RESOURCE_EXHAUSTED, "",
                   "16 MiB");
}

TEST(test_an_idle_shard_does_not_keep_an_expired_document) {
    create_index("group", "group", "integer", false);
    const struct collection_write write = {COLLECTION_PUT, doc_key("a"), json("{'group':1}"),
                                           .has_expiry = true,
                                           .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 2000}};
    expect_end(run_write(write), STATUS_OK, "");
    fleet_run(fleet, 4 * SECOND);
    assert_string_equal(all_pages(2, find_call("group", "1")), "");
}
TEST_AGAIN(test_an_idle_shard_does_not_keep_an_expired_document, whole, collection_setup_whole,
           collection_teardown);

// Node 2 leads the entries, and does not hear of the update, whose timestamp is above its clock.
static void update_ahead_of_node_2(const char *name) {
    fleet->nodes[2].deaf_to_shard = LEFT;
    fleet->nodes[1].wall_offset_us = 200000;
    plant_put(doc_key(name), json("{'email':'z','group':2,'n':1}"));
}

static void add_users_and_cache(void) {
    add_users();
    assert_string_equal(all_pages(2, find_call("group", "2")), "a c");
    fleet_run(fleet, SECOND);
}

static void expect_update(struct collection_call call) {
    assert_true(slice_equal(run_page(2, call)->first_json, json("{'email':'z','group':2,'n':1}")));
}

TEST(test_a_strong_find_sees_an_update_that_leaves_entries_alone) {
    add_users_and_cache();
    update_ahead_of_node_2("c");
    expect_update(paged(find_call("group", "2"), 0, true));
}

TEST(test_a_later_page_sees_an_update_that_the_first_did_not_read) {
    add_users_and_cache();
    update_ahead_of_node_2("c");
    struct collection_call call = paged(find_call("group", "2"), 1, false);
    const struct page *first = run_page(2, call);
    call.find.query.after = first->result.resume;
    call.level = (struct command_snapshot){COMMAND_AT, .at = first->result.timestamp};
    expect_update(call);
}

TEST(test_the_snapshot_of_a_listing_covers_the_documents) {
    add_users_and_cache();
    update_ahead_of_node_2("c");
    const struct page *listing =
        run_page(2, (struct collection_call){.kind = COLLECTION_CALL_LIST});
    struct collection_call call = find_call("email", "'z'");
    call.level = (struct command_snapshot){COMMAND_AT, .at = listing->result.timestamp};
    expect_update(call);
}

TEST(test_a_node_that_is_cut_off_serves_any_find) {
    add_users_and_cache();
    fleet->nodes[3].side = 1;
    struct collection_call call = find_call("group", "2");
    call.level.consistency = COMMAND_ANY;
    fleet_run(fleet, 10 * SECOND);
    assert_string_equal(all_pages(3, call), "a c");
}

// --- Transactions

static struct collection_call within(struct collection_txn *txn, struct collection_call call) {
    call.txn = txn;
    return call;
}

static enum status commit(struct collection_txn *txn) {
    struct command_commit request;
    assert_int_equal(interactive_commit(txn->buffer, &request), STATUS_OK);
    request.snapshot = txn->snapshot;
    const enum status st = wait_for(start_commit(1, 0, request))->status;
    interactive_deinit(txn->buffer);
    return st;
}

static void buffer_put(struct collection_txn *txn, struct slice key, const char *text) {
    struct interactive_refusal why;
    const struct command_mutation put = {COMMAND_PUT, key, .value = json(text)};
    assert_int_equal(interactive_write(txn->buffer, &put, &why), STATUS_OK);
    txn->has_raw_writes = true;
}

static enum status commit_find_after(void (*meanwhile)(void)) {
    struct interactive buffer;
    interactive_init(&buffer, SHARD_COMMIT_SIZE_MAX);
    struct collection_txn txn = {.buffer = &buffer};
    const struct page *page = run_page(1, within(&txn, paged(find_call("group", "2"), 1, false)));
    assert_int_equal(page->result.count, 1);
    assert_int_equal(buffer.scan_count, 0);
    meanwhile();
    buffer_put(&txn, LOW, "1");
    return commit(&txn);
}

static void insert_beyond_the_page(void) {
    insert("b2", json("{'group':2}"));
}

static void insert_before_the_page(void) {
    insert("0", json("{'group':2}"));
}

static void update_the_document(void) {
    plant_put(doc_key("0"), json("{'group':2,'n':1}"));
}

static void change_the_schema(void) {
    drop_index("email");
}

TEST(test_a_transaction_depends_only_on_its_page_and_the_schema) {
    add_users();
    assert_int_equal(commit_find_after(insert_beyond_the_page), STATUS_OK);
    assert_int_equal(commit_find_after(insert_before_the_page), STATUS_ABORTED_RETRY);
    assert_int_equal(commit_find_after(update_the_document), STATUS_ABORTED_RETRY);
    assert_int_equal(commit_find_after(change_the_schema), STATUS_ABORTED_RETRY);
}

TEST(test_a_transaction_finds_its_raw_writes) {
    add_users();
    struct interactive buffer;
    interactive_init(&buffer, SHARD_COMMIT_SIZE_MAX);
    struct collection_txn txn = {.buffer = &buffer};
    buffer_put(&txn, doc_key("a"), "{'email':'y','group':9}");
    buffer_put(&txn, doc_key("b"), "{'email':'x','group':1}");
    buffer_put(&txn, doc_key("f"), "{'email':'new','group':2}");
    const struct collection_call call = within(&txn, find_call("group", NULL));
    assert_string_equal(all_pages(1, call), "d b c f e a");
    assert_string_equal(all_pages(1, paged(call, 4, true)), "a e f c|b d");
    assert_string_equal(all_pages(1, within(&txn, find_call("email", "'y'"))), "a");
    assert_string_equal(all_pages(1, within(&txn, find_call("email", "'new'"))), "f");
    assert_int_equal(commit(&txn), STATUS_OK);
    assert_string_equal(all_pages(1, find_call("group", NULL)), "d b c f e a");
}
