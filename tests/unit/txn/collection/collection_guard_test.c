// SPDX-License-Identifier: Apache-2.0
// Raw commits, including those that the clients of release 0.5 send.
#include "tests/unit/txn/collection/collection_fixture.h"

#define GUARDED "INDEXED_COLLECTION"
#define SCHEMA(next, indexes, dropped)                                     \
    SLICE_LITERAL("{\"format\":1,\"next\":" #next ",\"indexes\":[" indexes \
                  "],\"dropped\":[" dropped "]}")
#define EMAIL(ready) "{\"id\":1,\"name\":\"email\"," FIELDS ",\"ready\":" #ready "}"
#define FIELDS       "\"fields\":[[\"email\",\"string\"]],\"unique\":true"

static int setup_indexed(void **state) {
    (void)collection_setup(state);
    create_index("email", "email", "string", true);
    insert("ann", json("{'email':'a'}"));
    return 0;
}

TEST_FIXTURE(setup_indexed, collection_teardown);

static struct command_mutation put(struct slice key, struct slice value) {
    return (struct command_mutation){COMMAND_PUT, key, .value = value};
}

static struct command_mutation delete_key(struct slice key) {
    return (struct command_mutation){COMMAND_DELETE, .key = key};
}

static struct command_mutation delete_range(struct slice start, struct slice end) {
    return (struct command_mutation){COMMAND_DELETE_RANGE, start, .value = end};
}

static struct command_mutation increment(struct slice key, int64_t max) {
    struct codec_writer w = fleet_writer(fleet);
    command_merge_encode(&w, &(struct command_merge){COMMAND_MERGE_COUNTER, .amount = 1,
                                                     .has_max = true, .max = max});
    uint8_t *value = keep(fleet->payload.size);
    for (size_t i = 0; i < fleet->payload.size; i++) {
        value[i] = fleet->payload.data[i];
    }
    return (struct command_mutation){COMMAND_MERGE, key,
                                     .value = slice_make(value, fleet->payload.size)};
}

static struct request *run_all(const struct command_mutation *mutations, uint32_t count) {
    return wait_for(start_commit(
        1, 0, (struct command_commit){.mutation_count = count, .mutations = mutations}));
}

static struct hlc_ts now(void) {
    assert_int_equal(fleet_put(fleet, 1, LOW, 1), STATUS_OK);
    return stored(LOW).version;
}

// Commits as a transaction that has read the schema and one more key.
static struct request *transact(struct hlc_ts snapshot, struct slice key,
                                const struct command_mutation *mutations, uint32_t count) {
    const struct command_span reads[] = {{.start = SCHEMA_KEY}, {.start = key}};
    return wait_for(start_commit(2, 0,
                                 (struct command_commit){.snapshot = snapshot,
                                                         .read_count = 2,
                                                         .reads = reads,
                                                         .mutation_count = count,
                                                         .mutations = mutations}));
}

static struct request *put_schema(struct slice text) {
    const struct command_mutation mutation = put(SCHEMA_KEY, text);
    return transact(now(), entry_key(1, NULL), &mutation, 1);
}

// --- Documents

TEST(test_a_raw_put_or_delete_is_completed) {
    struct command_mutation bob = put(doc_key("bob"), json("{'email':'b'}"));
    bob.expiry = (struct command_expiry){COMMAND_EXPIRES_AFTER, .ttl_ms = 60000};
    // This gateway has never seen the schema.
    expect_end(wait_for(start_commit(
                   3, 0, (struct command_commit){.mutation_count = 1, .mutations = &bob})),
               STATUS_OK, "");
    assert_int_not_equal(stored(bob.key).expires.v, 0);
    assert_int_equal(stored(entry_key(1, "b")).expires.v, stored(bob.key).expires.v);
    expect_end(run_mutation(put(doc_key("ann"), json("{'email':'c'}"))), STATUS_OK, "");
    assert_string_equal(entries(), "1 \"b\" -> \"bob\"; 1 \"c\" -> \"ann\"");
    expect_end(run_mutation(delete_key(bob.key)), STATUS_OK, "");
    assert_string_equal(entries(), "1 \"c\" -> \"ann\"");
}

TEST(test_a_document_that_does_not_fit_is_refused) {
    const struct request *request = run_mutation(put(doc_key("bob"), json("{'email':'a'}")));
    expect_end(request, STATUS_INVALID_ARGUMENT, "DUPLICATE");
    assert_string_equal(request->why.index, "email");
    expect_end(run_mutation(put(doc_key("bob"), json("{'email':1}"))), STATUS_INVALID_ARGUMENT,
               "WRONG_TYPE");
    expect_end(run_mutation(put(doc_key("bob"), json("[]"))), STATUS_INVALID_ARGUMENT,
               "WRONG_TYPE");
    expect_end(run_mutation(increment(doc_key("bob"), 9)), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(run_mutation(put(KEY("\2c\0\2doc\0\xfe"), json("{}"))), STATUS_FAILED_PRECONDITION,
               GUARDED);
    assert_false(stored(doc_key("bob")).found);
}

TEST(test_one_commit_can_swap_unique_values) {
    insert("bob", json("{'email':'b'}"));
    const struct command_mutation swap[] = {put(doc_key("ann"), json("{'email':'b'}")),
                                            put(doc_key("bob"), json("{'email':'a'}"))};
    expect_end(run_all(swap, 2), STATUS_OK, "");
    assert_string_equal(entries(), "1 \"a\" -> \"bob\"; 1 \"b\" -> \"ann\"");
}

TEST(test_a_failed_bound_keeps_its_position) {
    const struct command_mutation both[] = {put(doc_key("bob"), json("{'email':'b'}")),
                                            increment(KEY("count"), 0)};
    const struct request *request = run_all(both, 2);
    expect_end(request, STATUS_CONDITION_FAILED, "");
    assert_int_equal(request->position, 1);
}

TEST(test_a_retry_gets_its_outcome_even_if_it_would_now_be_refused) {
    const struct command_mutation bob = put(doc_key("bob"), json("{'email':'b'}"));
    const struct command_commit commit = {.mutation_count = 1, .mutations = &bob};
    const struct request *first = wait_for(start_commit(1, 7, commit));
    expect_end(run_mutation(delete_key(bob.key)), STATUS_OK, "");
    assert_int_equal(wait_for(start_commit(2, 7, commit))->timestamp.v, first->timestamp.v);
    insert("cy", json("{'email':'b'}"));
    const struct request *again = wait_for(start_commit(3, 7, commit));
    expect_end(again, STATUS_OK, "");
    assert_int_equal(again->timestamp.v, first->timestamp.v);
    assert_false(stored(bob.key).found);
}

TEST(test_a_restore_without_a_run_is_guarded) {
    const struct command_mutation bob = put(doc_key("bob"), json("{'email':'a'}"));
    const struct command_commit commit = {.mutation_count = 1, .mutations = &bob, .restore.id = 5};
    expect_end(wait_for(start_commit(1, 0, commit)), STATUS_INVALID_ARGUMENT, "DUPLICATE");
}

TEST(test_a_guarded_commit_can_be_withdrawn) {
    const struct command_mutation ann = put(doc_key("ann"), json("{}"));
    struct request *request =
        start_commit(2, 0, (struct command_commit){.mutation_count = 1, .mutations = &ann});
    collection_withdraw(node_core_collections(fleet->nodes[2].core), &request->raw);
    assert_true(request->has_ended);
    assert_int_not_equal(request->status, STATUS_OK);
}

// --- Limits

enum { WIDE_COUNT = 11, WIDE_ELEMENTS = 1000 };

// Inserts documents that together have more entries than a commit can hold. Returns their deletes.
static struct command_mutation *insert_wide_documents(void) {
    create_index("tags", "tags", "integer[]", false);
    const char *text = "0";
    for (int i = 1; i < WIDE_ELEMENTS; i++) {
        text = (const char *)printed("%s,%d", text, i).data;
    }
    struct command_mutation *deletes = keep(WIDE_COUNT * sizeof(deletes[0]));
    for (int i = 0; i < WIDE_COUNT; i++) {
        const char *name = (const char *)printed("%d", i).data;
        insert(name, printed("{\"email\":\"%d\",\"tags\":[%s]}", i, text));
        deletes[i] = delete_key(doc_key(name));
    }
    return deletes;
}

TEST(test_deletes_whose_entries_do_not_fit_are_refused_until_they_are_halved) {
    const struct command_mutation *deletes = insert_wide_documents();
    expect_end(run_all(deletes, WIDE_COUNT), STATUS_INVALID_ARGUMENT, "TOO_MANY_ENTRIES");
    assert_true(stored(doc_key("0")).found);
    expect_end(run_all(deletes, WIDE_COUNT / 2), STATUS_OK, "");
    expect_end(run_all(deletes + (WIDE_COUNT / 2), WIDE_COUNT - (WIDE_COUNT / 2)), STATUS_OK, "");
    assert_string_equal(entries(), "1 \"a\" -> \"ann\"; 2 [null, \"ann\"] -> \"ann\"");
}

TEST(test_a_full_transaction_is_not_refused_for_the_guesses_of_the_guard) {
    enum { COUNT = 2 * (COMMAND_OPS_MAX / 4 - 1) };
    struct command_span *reads = keep(COUNT * sizeof(reads[0]));
    struct command_mutation *puts = keep(COUNT * sizeof(puts[0]));
    for (int i = 0; i < COUNT; i += 2) {
        const char *name = (const char *)printed("%d", i).data;
        puts[i] = put(doc_key(name), printed("{\"email\":\"%d\"}", i));
        puts[i + 1] = put(entry_key(1, name), primary_of(name));
        reads[i].start = puts[i].key;
        reads[i + 1].start = puts[i + 1].key;
    }
    const struct command_commit commit = {.snapshot = now(),
                                          .read_count = COUNT,
                                          .reads = reads,
                                          .mutation_count = COUNT,
                                          .mutations = puts};
    expect_end(wait_for(start_commit(1, 0, commit)), STATUS_OK, "");
}

TEST(test_the_memory_of_a_commit_is_counted_until_it_ends) {
    const struct collection_service *service = node_core_collections(fleet->nodes[2].core);
    const struct command_mutation ann = put(doc_key("ann"), json("{}"));
    struct request *request =
        start_commit(2, 0, (struct command_commit){.mutation_count = 1, .mutations = &ann});
    assert_int_not_equal(collection_memory_size(service), 0);
    expect_end(wait_for(request), STATUS_OK, "");
    fleet_run(fleet, SECOND);
    assert_int_equal(collection_memory_size(service), 0);
}

static void with_little_memory(struct node_core_config *config) {
    config->memory_mb = 512;
}

enum { LARGE_COUNT = 72, LARGE_SIZE = 512 << 10 };

static struct slice large_key(int number) {
    return doc_key((const char *)printed("%d", number).data);
}

// Stores more documents than one call on that node can hold.
static void exceed_the_memory_of_node_3(void) {
    const struct slice large = slice_make(keep(LARGE_SIZE), LARGE_SIZE);
    for (int i = 0; i < LARGE_COUNT; i++) {
        plant(put(large_key(i), large));
    }
    fleet->configure = with_little_memory;
    fleet_stop(fleet, 3);
    fleet_start(fleet, 3);
    fleet_run(fleet, 3000);
}

TEST(test_a_commit_that_can_never_fit_into_memory_is_refused_for_good) {
    struct command_mutation deletes[LARGE_COUNT];
    for (int i = 0; i < LARGE_COUNT; i++) {
        deletes[i] = delete_key(large_key(i));
    }
    exceed_the_memory_of_node_3();
    struct command_commit commit = {.mutation_count = LARGE_COUNT, .mutations = deletes};
    expect_end(wait_for(start_commit(3, 0, commit)), STATUS_INVALID_ARGUMENT, "TOO_MANY_ENTRIES");
    commit.mutation_count = 2;
    expect_end(wait_for(start_commit(3, 0, commit)), STATUS_OK, "");
}

// Regression: the refusal did not look for an earlier attempt, and so denied that it had committed.
TEST(test_a_retry_gets_its_outcome_even_if_it_no_longer_fits_into_memory) {
    struct command_mutation *deletes = keep(LARGE_COUNT * sizeof(deletes[0]));
    struct collection_write *puts = keep(LARGE_COUNT * sizeof(puts[0]));
    for (int i = 0; i < LARGE_COUNT; i++) {
        deletes[i] = delete_key(large_key(i));
        puts[i] = (struct collection_write){COLLECTION_PUT, large_key(i), .returns_document = true,
                                            .json = printed("{\"email\":\"%d\"}", i)};
    }
    const struct command_commit commit = {.mutation_count = LARGE_COUNT, .mutations = deletes};
    const struct collection_writes writes = {.count = LARGE_COUNT, .items = puts};
    expect_end(wait_for(start_writes(1, 7, writes)), STATUS_OK, "");
    expect_end(wait_for(start_commit(1, 8, commit)), STATUS_OK, "");
    exceed_the_memory_of_node_3();
    const struct request *again = wait_for(start_writes(3, 7, writes));
    expect_end(again, STATUS_OK, "");
    assert_int_equal(again->document_count, LARGE_COUNT);
    assert_true(slice_equal(again->documents[1].json, puts[1].json));
    expect_end(wait_for(start_commit(3, 8, commit)), STATUS_OK, "");
    assert_int_equal(stored(large_key(1)).value.size, LARGE_SIZE);
}

// --- Entries and ranges

// A transaction has buffered the entries of one version of a document, and then another version.
TEST(test_the_last_version_of_a_document_overrides_the_entries_of_earlier_ones) {
    insert("bob", json("{'email':'taken'}"));
    const struct {
        struct command_mutation last;
        const char *entries;
    } cases[] = {
        {put(doc_key("ann"), json("{'email':'a'}")), "1 \"a\" -> \"ann\"; 1 \"taken\" -> \"bob\""},
        {put(doc_key("ann"), json("{'email':'c'}")), "1 \"c\" -> \"ann\"; 1 \"taken\" -> \"bob\""},
        {delete_key(doc_key("ann")), "1 \"taken\" -> \"bob\""}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct command_mutation all[] = {cases[i].last, delete_key(entry_key(1, "a")),
                                               put(entry_key(1, "b"), primary_of("ann")),
                                               put(entry_key(1, "taken"), primary_of("ann"))};
        expect_end(transact(now(), doc_key("ann"), all, 4), STATUS_OK, "");
        assert_string_equal(entries(), cases[i].entries);
    }
}

TEST(test_an_entry_must_agree_with_its_document) {
    const struct command_mutation refused[] = {put(entry_key(1, "b"), primary_of("ann")),
                                               put(entry_key(1, "a"), primary_of("bob")),
                                               put(entry_key(2, "a"), primary_of("ann")),
                                               put(entry_key(1, NULL), doc_key("ann")),
                                               delete_key(entry_key(1, "a")),
                                               increment(entry_key(1, "z"), 9)};
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        expect_end(run_mutation(refused[i]), STATUS_FAILED_PRECONDITION, GUARDED);
    }
    struct command_mutation correct = put(entry_key(1, "a"), primary_of("ann"));
    correct.expiry = (struct command_expiry){COMMAND_EXPIRES_AFTER, .ttl_ms = 1};
    expect_end(run_mutation(correct), STATUS_OK, "");
    plant(put(entry_key(1, "stale"), primary_of("ann")));
    expect_end(run_mutation(delete_key(entry_key(1, "stale"))), STATUS_OK, "");
    assert_string_equal(entries(), "1 \"a\" -> \"ann\"");
}

TEST(test_a_range_delete_may_not_cut_a_collection) {
    const struct command_mutation refused[] = {
        delete_range(KEY("\2c\0\2doc\0"), KEY("\2c\0\2doc\0\xff")),
        delete_range(KEY("\1"), KEY("\2c\0\2e")),
        delete_range(entry_key(1, NULL), entry_key(2, NULL)), delete_range(SCHEMA_KEY, KEY("\3"))};
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        expect_end(run_mutation(refused[i]), STATUS_FAILED_PRECONDITION, GUARDED);
    }
    expect_end(run_mutation(delete_range(entry_key(2, NULL), entry_key(9, NULL))), STATUS_OK, "");
    expect_end(run_mutation(delete_range(ROOT, KEY("\2c\0\xff"))), STATUS_OK, "");
    expect_end(run_mutation(put(doc_key("bob"), SLICE_LITERAL("free"))), STATUS_OK, "");
    assert_string_equal(entries(), "");
}

// A transaction's buffer splits a range delete around the keys that are written later.
TEST(test_a_commit_can_delete_a_whole_collection_and_write_to_it) {
    const struct slice bob = doc_key("bob");
    const struct slice after_bob = KEY("\2c\0\2doc\0\2bob\0\0");
    struct command_mutation all[] = {delete_range(after_bob, KEY("\2c\0\xff")),
                                     delete_range(ROOT, bob), put(bob, json("{'email':1}"))};
    expect_end(run_all(all, 2), STATUS_FAILED_PRECONDITION, GUARDED);
    all[0].value = SCHEMA_KEY;
    expect_end(run_all(all, 3), STATUS_FAILED_PRECONDITION, GUARDED);
    all[0].value = KEY("\2c\0\xff");
    expect_end(run_all(all, 3), STATUS_OK, "");
    expect_document("bob", json("{'email':1}"));
    assert_false(stored(doc_key("ann")).found || stored(SCHEMA_KEY).found);
    assert_string_equal(entries(), "");
}

// --- Schemas

TEST(test_a_schema_changes_only_by_a_step_from_a_commit_that_read_it) {
    const struct slice dropped = SCHEMA(2, "", "1");
    expect_end(run_mutation(put(SCHEMA_KEY, dropped)), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(put_schema(SLICE_LITERAL("junk")), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(put_schema(SCHEMA(1, "", "")), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(run_mutation(delete_key(SCHEMA_KEY)), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(put_schema(dropped), STATUS_OK, "");
    expect_end(run_mutation(delete_key(entry_key(1, "a"))), STATUS_OK, "");
}

TEST(test_a_collection_can_be_cleared_key_by_key) {
    const struct command_mutation all[] = {delete_key(doc_key("ann")),
                                           delete_key(entry_key(1, "a")), delete_key(SCHEMA_KEY)};
    expect_end(run_all(all, 3), STATUS_OK, "");
    assert_false(stored(SCHEMA_KEY).found);
    assert_string_equal(entries(), "");
}

// Regression: the IDs started again, so the next index inherited the dropped one's entries.
TEST(test_the_schema_outlives_the_entries_of_a_dropped_index) {
    expect_end(put_schema(SCHEMA(2, "", "1")), STATUS_OK, "");
    expect_end(run_mutation(delete_key(SCHEMA_KEY)), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(run_mutation(put(SCHEMA_KEY, json("1"))), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(run_mutation(delete_range(SCHEMA_KEY, KEY("\2d"))), STATUS_FAILED_PRECONDITION,
               GUARDED);
    const struct command_mutation all[] = {delete_key(doc_key("ann")),
                                           delete_key(entry_key(1, "a")), delete_key(SCHEMA_KEY)};
    expect_end(run_all(all, 3), STATUS_OK, "");
    assert_false(stored(SCHEMA_KEY).found);
    assert_string_equal(entries(), "");
}

TEST_WITH(test_an_old_client_builds_an_index, collection_setup, collection_teardown) {
    expect_end(run_mutation(put(doc_key("ann"), json("{'email':'a'}"))), STATUS_OK, "");
    expect_end(run_mutation(put(entry_key(1, "x"), SLICE_LITERAL("x"))), STATUS_OK, "");
    expect_end(put_schema(SCHEMA(2, EMAIL(false), "")), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(run_mutation(delete_key(entry_key(1, "x"))), STATUS_OK, "");
    expect_end(put_schema(SCHEMA(2, EMAIL(true), "")), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(put_schema(SCHEMA(2, EMAIL(false), "")), STATUS_OK, "");

    expect_end(run_mutation(put(doc_key("bob"), json("{'email':'b'}"))), STATUS_OK, "");
    const struct command_mutation backfill[] = {put(entry_key(1, "a"), primary_of("ann")),
                                                put(entry_key(1, NULL), doc_key("ann"))};
    expect_end(transact(now(), entry_key(1, NULL), backfill, 2), STATUS_OK, "");
    const struct command_mutation ready[] = {put(SCHEMA_KEY, SCHEMA(2, EMAIL(true), "")),
                                             delete_key(entry_key(1, NULL))};
    expect_end(transact(now(), entry_key(1, NULL), ready, 2), STATUS_OK, "");
    assert_string_equal(entries(), "1 \"a\" -> \"ann\"; 1 \"b\" -> \"bob\"");
}

// The schema can still be read at the old snapshot, but the index's range cannot.
TEST_WITH(test_a_retried_schema_change_gets_its_outcome_beyond_the_retention_period,
          collection_setup, collection_teardown) {
    const struct command_mutation add = put(SCHEMA_KEY, SCHEMA(2, EMAIL(false), ""));
    const struct command_commit commit = {.snapshot = now(),
                                          .read_count = 1,
                                          .reads = &(struct command_span){.start = SCHEMA_KEY},
                                          .mutation_count = 1,
                                          .mutations = &add};
    expect_end(wait_for(start_commit(1, 7, commit)), STATUS_OK, "");
    forget_history(entry_key(1, NULL));
    expect_end(wait_for(start_commit(2, 7, commit)), STATUS_OK, "");
    expect_end(wait_for(start_commit(2, 8, commit)), STATUS_SNAPSHOT_TOO_OLD, "");
}

static void add_index_over(const char *ann, const char *bob) {
    plant(put(doc_key("ann"), json(ann)));
    plant(put(doc_key("bob"), json(bob)));
    expect_end(put_schema(SCHEMA(2, EMAIL(false), "")), STATUS_OK, "");
}

static struct request *put_position(const char *name) {
    const struct command_mutation mutation = put(entry_key(1, NULL), shard_user_key(doc_key(name)));
    return transact(now(), mutation.key, &mutation, 1);
}

TEST_WITH(test_a_raw_backfill_cannot_skip_documents, collection_setup, collection_teardown) {
    add_index_over("{'email':'a'}", "{'email':'b'}");
    expect_end(put_position("ann"), STATUS_OK, "");
    assert_true(stored(entry_key(1, "a")).found);
    assert_false(stored(entry_key(1, "b")).found);
    expect_end(put_schema(SCHEMA(2, EMAIL(true), "")), STATUS_OK, "");
    assert_true(slice_equal(stored(entry_key(1, "b")).value, primary_of("bob")));
}

TEST_WITH(test_a_raw_backfill_cannot_pass_a_duplicate, collection_setup, collection_teardown) {
    add_index_over("{'email':'a'}", "{'email':'a'}");
    expect_end(put_schema(SCHEMA(2, EMAIL(true), "")), STATUS_INVALID_ARGUMENT, "DUPLICATE");
    expect_end(put_position("ann"), STATUS_OK, "");
    expect_end(put_position("bob"), STATUS_INVALID_ARGUMENT, "DUPLICATE");
}

// Puts so many documents without an email.
static void put_many(const char *prefix, uint32_t count) {
    struct command_mutation *puts = keep(count * sizeof(puts[0]));
    for (uint32_t i = 0; i < count; i++) {
        puts[i] = put(doc_key((const char *)printed("%s%04u", prefix, i).data), json("{}"));
    }
    expect_end(run_all(puts, count), STATUS_OK, "");
}

TEST_WITH(test_a_large_index_is_not_ready_before_its_backfill, collection_setup,
          collection_teardown) {
    put_many("a", 2100);
    expect_end(put_schema(SCHEMA(2, EMAIL(false), "")), STATUS_OK, "");
    expect_end(put_schema(SCHEMA(2, EMAIL(true), "")), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(put_position("b"), STATUS_FAILED_PRECONDITION, GUARDED);
    expect_end(put_position("a1999"), STATUS_OK, "");
    // Later documents have their entries, so any number of them may follow the position.
    put_many("b", 2100);
    expect_end(put_schema(SCHEMA(2, EMAIL(true), "")), STATUS_OK, "");
}

TEST(test_forgetting_an_index_deletes_the_position_of_its_drop) {
    expect_end(put_schema(SCHEMA(2, "", "1")), STATUS_OK, "");
    expect_end(run_mutation(delete_key(entry_key(1, "a"))), STATUS_OK, "");
    plant(put(entry_key(1, NULL), shard_user_key(entry_key(1, "b"))));
    expect_end(put_schema(SCHEMA(2, "", "")), STATUS_OK, "");
    assert_false(stored(entry_key(1, NULL)).found);
}

static struct request *insert_as_old_client(const char *name, const char *email) {
    const struct command_condition conditions[] = {
        {COMMAND_ABSENT, .key = doc_key(name)},
        {COMMAND_ABSENT, .key = entry_key(1, email)},
        {COMMAND_VALUE_EQUALS, SCHEMA_KEY, .value = stored(SCHEMA_KEY).value}};
    const struct command_mutation puts[] = {
        put(doc_key(name), printed("{\"email\":\"%s\"}", email)),
        put(entry_key(1, email), primary_of(name))};
    return wait_for(start_commit(1, 0,
                                 (struct command_commit){.condition_count = 3,
                                                         .conditions = conditions,
                                                         .mutation_count = 2,
                                                         .mutations = puts}));
}

TEST(test_an_old_client_inserts_with_conditions) {
    warm_up(1);
    const uint64_t before = commit_count();
    expect_end(insert_as_old_client("bob", "b"), STATUS_OK, "");
    assert_int_equal(commit_count(), before + 1);
    const struct request *duplicate = insert_as_old_client("cy", "a");
    expect_end(duplicate, STATUS_CONDITION_FAILED, "");
    assert_int_equal(duplicate->position, 1);
    assert_string_equal(entries(), "1 \"a\" -> \"ann\"; 1 \"b\" -> \"bob\"");
}

TEST(test_a_false_condition_comes_before_a_refusal) {
    const struct command_condition conditions[] = {{COMMAND_EXISTS, .key = LOW},
                                                   {COMMAND_EXISTS, .key = HIGH}};
    const struct command_mutation bob = put(doc_key("bob"), json("{'email':1}"));
    const struct request *request =
        wait_for(start_commit(1, 0,
                              (struct command_commit){.condition_count = 2,
                                                      .conditions = conditions,
                                                      .mutation_count = 1,
                                                      .mutations = &bob}));
    expect_end(request, STATUS_CONDITION_FAILED, "");
    assert_int_equal(request->position, 1);
}

TEST(test_a_stale_transaction_is_aborted_instead_of_refused) {
    const struct hlc_ts snapshot = now();
    expect_end(run_mutation(put(doc_key("ann"), json("{'email':'c'}"))), STATUS_OK, "");
    insert("bob", json("{'email':'a'}"));
    const struct command_mutation change[] = {put(doc_key("ann"), json("{'email':'d'}")),
                                              put(entry_key(1, "d"), primary_of("ann")),
                                              delete_key(entry_key(1, "a"))};
    expect_end(transact(snapshot, doc_key("ann"), change, 3), STATUS_ABORTED_RETRY, "");
    assert_string_equal(entries(), "1 \"a\" -> \"bob\"; 1 \"c\" -> \"ann\"");
}

// --- Keys that only resemble a collection's

TEST_WITH(test_lookalikes_pass_unchanged, collection_setup, collection_teardown) {
    const struct command_mutation mutations[] = {put(SCHEMA_KEY, SLICE_LITERAL("v3")),
                                                 put(doc_key("ann"), SLICE_LITERAL("text")),
                                                 increment(doc_key("count"), 9),
                                                 put(entry_key(1, "a"), SLICE_LITERAL("x")),
                                                 delete_range(doc_key("a"), doc_key("b")),
                                                 delete_key(SCHEMA_KEY),
                                                 increment(SCHEMA_KEY, 9)};
    for (size_t i = 0; i < sizeof(mutations) / sizeof(mutations[0]); i++) {
        expect_end(run_mutation(mutations[i]), STATUS_OK, "");
    }
    expect_end(
        run_write((struct collection_write){COLLECTION_PUT, doc_key("x"), .json = json("{}")}),
        STATUS_NOT_SUPPORTED, "");
}

TEST_WITH(test_a_retry_gets_its_outcome_after_the_schema_key_was_taken, collection_setup,
          collection_teardown) {
    const struct collection_write write = {COLLECTION_PUT, doc_key("x"), .json = json("{}")};
    expect_end(wait_for(start_write(1, 7, write)), STATUS_OK, "");
    expect_end(run_mutation(put(SCHEMA_KEY, SLICE_LITERAL("v3"))), STATUS_OK, "");
    expect_end(wait_for(start_write(2, 7, write)), STATUS_OK, "");
    expect_end(wait_for(start_write(2, 8, write)), STATUS_NOT_SUPPORTED, "");
}

// Their schema keys cannot all be assumed within the limit on operations.
TEST_WITH(test_a_full_commit_of_distinct_lookalikes_passes, collection_setup_whole,
          collection_teardown) {
    struct command_mutation *mutations = keep(COMMAND_OPS_MAX * sizeof(mutations[0]));
    for (int i = 0; i < COMMAND_OPS_MAX; i++) {
        mutations[i] = put(printed("%c%c%c\1\2%d%c\2doc%c\x14", 0, 0, 0, i, 0, 0), LOW);
    }
    expect_end(run_all(mutations, COMMAND_OPS_MAX), STATUS_OK, "");
    assert_true(stored(mutations[COMMAND_OPS_MAX - 1].key).found);
}
