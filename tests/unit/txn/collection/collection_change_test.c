// SPDX-License-Identifier: Apache-2.0
// IndexChange and IndexVerify.
#include "tests/unit/txn/collection/collection_pages.h"

#include <string.h>

enum { COUNT = 3000, SHORT_TIMEOUT_MS = 400 };

TEST_FIXTURE(collection_setup, collection_teardown);

static struct collection_call email(void) {
    return create_call("email", "string", true);
}

static struct collection_call drop_call(const char *name, uint64_t index_id) {
    return (struct collection_call){
        COLLECTION_CALL_CHANGE,
        .change = {true, .definition.name = slice_from_string(name), .index_id = index_id}};
}

// A slow log, and a timeout that leaves room for only a batch or two.
static const struct page *run_briefly(uint32_t node, struct collection_call call) {
    for (uint32_t i = 1; i <= 3; i++) {
        fleet->nodes[i].delay_ms = 10;
    }
    call.deadline_ns = fleet->now_ns + SHORT_TIMEOUT_MS * MS;
    const struct page *page = run_page(node, call);
    expect_failure(page, STATUS_OK, "", "");
    return page;
}

static void plant_incomplete_index(void) {
    plant_put(SCHEMA_KEY, json("{'format':1,'next':2,'indexes':[{'id':1,'name':'email','fields':"
                               "[['email','string']],'unique':true,'ready':false}],'dropped':[]}"));
}

static bool schema_has(const char *text) {
    const struct slice schema = stored(SCHEMA_KEY).value;
    const struct slice copy = printed("%.*s", (int)schema.size, (const char *)schema.data);
    return strstr((const char *)copy.data, (const char *)json(text).data) != NULL;
}

static void expect_complete(uint64_t count) {
    assert_int_equal(index_key_count(), count);
    assert_true(schema_has("'ready':true"));
    assert_string_equal(verify(false), "");
}

TEST(test_a_backfill_takes_one_commit_per_thousand_documents) {
    plant_many(COUNT, numbered_document);
    const uint64_t before = commit_count();
    const struct page *page = run_page(1, email());
    assert_true(page->result.is_done && page->result.has_changed);
    assert_int_equal(page->result.count, COUNT);
    assert_int_equal(commit_count() - before, 1 + (COUNT / 1000));
    expect_complete(COUNT);
}

TEST(test_creating_a_ready_index_costs_one_read) {
    create_index("email", "email", "string", true);
    const uint64_t before = request_count(3);
    const struct page *page = run_page(3, email());
    assert_int_equal(request_count(3) - before, 1);
    assert_true(page->result.is_done && !page->result.has_changed);
    expect_failure(run_page(3, create_call("email", "string", false)), STATUS_FAILED_PRECONDITION,
                   "", "another definition");
}

TEST(test_the_position_is_that_of_the_previous_release) {
    plant_many(COUNT, numbered_document);
    plant_incomplete_index();
    plant_put(entry_key(1, "e0"), primary_of("00000"));
    plant_put(entry_key(1, NULL), shard_user_key(doc_key("00000")));
    expect_failure(run_page(1, find_call("email", "'e0'")), STATUS_FAILED_PRECONDITION,
                   "INDEX_INCOMPLETE", "\"email\"");
    const struct page *first = run_briefly(1, email());
    assert_false(first->result.is_done || first->result.has_changed);
    const struct slice last = doc_key(numbered_name((uint32_t)first->result.count));
    assert_true(slice_equal(stored(entry_key(1, NULL)).value, shard_user_key(last)));
    assert_int_equal(run_page(2, email())->result.count, COUNT - 1 - first->result.count);
    expect_complete(COUNT);
}

TEST(test_concurrent_callers_divide_the_work) {
    plant_many(COUNT, numbered_document);
    const struct page *first = start_page(1, email());
    const struct page *second = run_page(2, email());
    AWAIT(first->has_ended)
    assert_true(first->result.is_done && second->result.is_done);
    assert_int_equal(first->result.has_changed + second->result.has_changed, 1);
    assert_int_equal(first->result.count + second->result.count, COUNT);
    expect_complete(COUNT);
}

TEST(test_hot_documents_and_inserts_do_not_hold_up_a_backfill) {
    plant_many(COUNT, numbered_document);
    struct collection_call call = email();
    const struct page *page = start_page(2, call);
    const struct collection_operand one = {SLICE_LITERAL("n"), SLICE_LITERAL("1")};
    const struct collection_write update = {COLLECTION_UPDATE, doc_key("01500"), .adds = &one,
                                            .add_count = 1};
    uint32_t count = COUNT;
    uint64_t indexed = 0;
    for (const struct request *hot = NULL; !page->result.is_done; fleet_run(fleet, FLEET_STEP_MS)) {
        assert_in_range(count, 0, COUNT + 700);
        if (hot == NULL || hot->has_ended) { hot = start_write(1, 0, update); }
        const struct command_mutation next = numbered_document(count++);
        (void)start_write(
            1, 0, (struct collection_write){COLLECTION_INSERT, next.key, .json = next.value});
        if (!page->has_ended) { continue; }
        expect_failure(page, STATUS_OK, "", "");
        indexed += page->result.count;
        call.change.index_id = page->result.index_id;
        page = start_page(2, call);
    }
    assert_in_range(indexed + page->result.count, COUNT, count - 10);
    fleet_run(fleet, 2 * SECOND);
    expect_complete(count);
}

TEST(test_a_backfill_goes_on_once_the_schemas_version_is_no_longer_retained) {
    plant_many(10, numbered_document);
    plant_incomplete_index();
    forget_history(doc_key("a"));
    plant_put(doc_key("restored"), json("{'email':'r'}"));
    assert_true(run_page(1, email())->result.is_done);
    expect_complete(11);
}

TEST(test_an_index_that_a_document_does_not_fit_is_dropped_with_its_entries) {
    const struct {
        const char *json, *reason, *text;
    } cases[] = {{"{'email':7}", "WRONG_TYPE", "document \"last\""},
                 {"[]", "WRONG_TYPE", "document \"last\""},
                 {"{'email':'e1'}", "DUPLICATE", "\"00001\" and \"last\""},
                 {"{'email':'e1199'}", "DUPLICATE", "\"01199\" and \"last\""}};
    plant_many(1200, numbered_document);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        plant_put(doc_key("last"), json(cases[i].json));
        const struct page *page = run_page(1, email());
        expect_failure(page, STATUS_INVALID_ARGUMENT, cases[i].reason, cases[i].text);
        assert_string_equal(page->why.index, "email");
        assert_int_equal(index_key_count(), 0);
        assert_true(schema_has("'indexes':[]") && schema_has("'dropped':[]"));
    }
}

TEST(test_a_backfill_copies_expiry_times_and_raises_the_format_for_a_loose_time) {
    plant((struct command_mutation){COMMAND_PUT, doc_key("a"),
                                    json("{'at':'2026-01-02T03:04:05Z'}"),
                                    .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 3000}});
    create_index("strict", "at", "time", false);
    assert_true(schema_has("'format':1"));
    assert_int_equal(index_key_count(), 1);
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(index_key_count(), 0);
    insert("b", json("{'loose':'2026-01-02 04:04:05+01'}"));
    create_index("loose", "loose", "time", false);
    assert_true(schema_has("'format':2"));
    assert_string_equal(all_pages(1, find_call("loose", "'2026-01-02T03:04:05Z'")), "b");
}

static struct command_mutation tagged_document(uint32_t number) {
    enum { TAGS = 900 };
    const char *tags = "0";
    for (uint32_t i = 1; i < TAGS; i++) {
        tags = (const char *)printed("%s,%u", tags, i).data;
    }
    return (struct command_mutation){COMMAND_PUT, doc_key(numbered_name(number)),
                                     .value = printed("{\"tags\":[%s]}", tags)};
}

TEST(test_many_entries_are_built_and_deleted_in_bounded_commits) {
    plant_many(14, tagged_document);
    create_index("tags", "tags", "integer[]", false);
    assert_int_equal(index_key_count(), 12600);
    const struct page *page = run_briefly(1, drop_call("tags", 0));
    assert_true(page->result.has_changed && !page->result.is_done);
    assert_true(schema_has("'dropped':[1]"));

    // The rest of the drop spares a later index of the same name.
    create_index("tags", "other", "string", false);
    page = run_page(2, drop_call("tags", page->result.index_id));
    assert_true(!page->result.has_changed && page->result.is_done);
    assert_true(schema_has("'dropped':[]"));
    expect_complete(14);
}

// Regression: each call began at the index's first shard, and had no time for the second.
TEST(test_a_drop_resumes_where_its_last_call_ended) {
    create_index("email", "email", "string", true);
    insert("ann", json("{'email':'z'}"));
    start_split(entry_key(1, "m"), false);
    fleet_run(fleet, 2 * SECOND);
    for (uint32_t i = 1; i <= 3; i++) {
        fleet->nodes[i].delay_ms = 150;
    }
    const struct page *page = run_page(1, drop_call("email", 0));
    for (int i = 0; i < 2; i++) {
        assert_false(page->result.is_done);
        page = run_page(1, drop_call("email", page->result.index_id));
        expect_failure(page, STATUS_OK, "", "");
    }
    assert_true(page->result.is_done);
    assert_int_equal(index_key_count(), 0);
}

// A position would make the backfill skip documents.
TEST(test_an_index_is_not_added_over_other_keys) {
    plant_many(3, numbered_document);
    plant_put(entry_key(1, NULL), shard_user_key(doc_key("z")));
    expect_failure(run_page(1, email()), STATUS_FAILED_PRECONDITION, "", "other keys");
    plant((struct command_mutation){COMMAND_DELETE, .key = entry_key(1, NULL)});
    create_index("email", "email", "string", true);
    expect_complete(3);
}

static struct command_mutation long_document(uint32_t number) {
    return (struct command_mutation){COMMAND_PUT, doc_key(numbered_name(number)),
                                     .value = printed("{\"email\":\"%04000u\"}", number)};
}

TEST(test_long_entries_make_smaller_batches) {
    enum { LONG_COUNT = 600 };
    plant_many(LONG_COUNT, long_document);
    uint64_t before = commit_count();
    create_index("email", "email", "string", true);
    assert_int_equal(commit_count() - before, 1 + 3);
    assert_int_equal(index_key_count(), LONG_COUNT);
    before = commit_count();
    drop_index("email");
    assert_int_equal(commit_count() - before, 1 + 2);
    assert_int_equal(index_key_count(), 0);
}

TEST(test_a_build_does_not_go_on_with_a_later_index) {
    plant_many(COUNT, numbered_document);
    struct collection_call call = email();
    call.change.index_id = run_briefly(1, call)->result.index_id;
    drop_index("email");
    assert_int_equal(index_key_count(), 0);
    expect_failure(run_page(1, call), STATUS_FAILED_PRECONDITION, "", "was dropped");
    create_index("email", "email", "string", true);
    expect_failure(run_page(1, call), STATUS_FAILED_PRECONDITION, "", "was dropped");
}

// --- Verification

TEST(test_a_repair_fixes_what_it_can) {
    plant_many(9, numbered_document);
    create_index("email", "email", "string", true);
    plant((struct command_mutation){COMMAND_DELETE, .key = entry_key(1, "e1")});
    plant((struct command_mutation){COMMAND_PUT, entry_key(1, "e2"), primary_of("00002"),
                                    .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 100000}});
    plant_put(doc_key("00003"), json("{'email':'e0'}"));
    plant_put(entry_key(1, "e4"), primary_of("gone"));
    plant_put(doc_key("00005"), json("{'email':'e5'"));
    plant_put(doc_key("00006"), json("{'email':'e5'}"));
    plant_put(doc_key("00007"), json("{'email':7}"));
    assert_string_equal(verify(false), "invalid  00005;missing email 00001;expiry email 00002;"
                                       "duplicate email 00003;duplicate email 00004;"
                                       "duplicate email 00006;invalid email 00007;"
                                       "stale email 00003;stale email gone;stale email 00005;"
                                       "stale email 00006;stale email 00007;");
    assert_string_equal(verify(true),
                        "invalid  00005;missing email 00001 repaired;expiry email 00002 repaired;"
                        "duplicate email 00003;duplicate email 00004 repaired;"
                        "duplicate email 00006;invalid email 00007;stale email 00003 repaired;"
                        "stale email 00005;stale email 00006 repaired;stale email 00007 repaired;");
    assert_string_equal(verify(false), "invalid  00005;duplicate email 00003;duplicate email 00006;"
                                       "invalid email 00007;stale email 00005;");
}

// A pin, the schema, a scan for each pass, and a read for each of the index's two.
TEST(test_a_verification_reads_the_schema_once) {
    plant_many(9, numbered_document);
    create_index("email", "email", "string", true);
    uint64_t before = request_count(3);
    (void)run_page(3, (struct collection_call){.kind = COLLECTION_CALL_LIST});
    const uint64_t opening = request_count(3) - before;
    before = request_count(3);
    const struct page *page = run_page(3, (struct collection_call){.kind = COLLECTION_CALL_VERIFY});
    assert_int_equal(page->result.resume.size, 0);
    enum { CUTOFF_ORDERS = 3 };  // one for each shard
    assert_in_range(request_count(3) - before - CUTOFF_ORDERS, 5, opening + 5);
}

TEST(test_a_repair_gives_a_unique_value_to_one_document) {
    create_index("email", "email", "string", true);
    plant_put(doc_key("a"), json("{'email':'x'}"));
    plant_put(doc_key("b"), json("{'email':'x'}"));
    assert_string_equal(verify(true), "missing email a repaired;duplicate email b;");
}

TEST(test_a_verification_resumes_until_it_has_reported_everything) {
    create_index("email", "email", "string", true);
    create_index("group", "group", "integer", false);
    plant_many(1200, numbered_document);
    struct collection_call call = {COLLECTION_CALL_VERIFY, .verify.repairs = true};
    uint32_t problem_count = 0;
    for (uint32_t node = 1; problem_count == 0 || call.verify.after.size > 0; node++) {
        const struct page *page = run_page(1 + (node % 3), call);
        assert_in_range(page->result.problem_count, 0, 1000);
        expect_failure(page, STATUS_OK, "", "");
        problem_count += page->result.problem_count;
        call.verify.after = page->result.resume;
    }
    assert_int_equal(problem_count, 2400);
    expect_complete(2400);

    const char *cursors[] = {"x", "1", "1-", "1-02", "0-026300", "1-02630002696e646578001502"};
    for (size_t i = 0; i < sizeof(cursors) / sizeof(cursors[0]); i++) {
        call.verify.after = slice_from_string(cursors[i]);
        expect_failure(run_page(1, call), STATUS_INVALID_ARGUMENT, "", "after is not");
    }
}

TEST(test_a_repair_does_not_undo_a_concurrent_write) {
    create_index("email", "email", "string", true);
    for (uint32_t delay_ms = 0; delay_ms < 200; delay_ms += 10) {
        plant_put(doc_key("a"), printed("{\"email\":\"old%u\"}", delay_ms));
        plant_put(entry_key(1, "new"), primary_of("a"));
        const struct page *repair =
            start_page(2, (struct collection_call){COLLECTION_CALL_VERIFY, .verify.repairs = true});
        fleet_run(fleet, delay_ms);
        const struct collection_write put = {COLLECTION_PUT, doc_key("a"),
                                             .json = json("{'email':'new'}")};
        expect_end(run_write(put), STATUS_OK, "");
        AWAIT(repair->has_ended)
        assert_string_equal(entries(), "1 \"new\" -> \"a\"");
    }
}
