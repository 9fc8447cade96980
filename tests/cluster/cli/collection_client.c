// SPDX-License-Identifier: Apache-2.0
// The collection calls of liblightcone, on the cluster that collection_client_test.py provides.
// $ADDRESS is a node, and $KEYSPACE is empty. Each case uses a collection of its own.
#include "api/client/lightcone_collection.h"
#include "api/client/lightcone_prefix.h"
#include "api/client/lightcone_warning.h"
#include "tests/lib/test.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define JSON(text)    SLICE_LITERAL(text)
#define OK(call)      assert_int_equal(call, STATUS_OK)
#define SAME(a, text) assert_true(slice_equal(a, slice_from_string(text)))

static struct lc_client *client;
static struct lc_collection collection;
static struct lc_doc_reply reply;

static int connect_in(enum lc_mode mode) {
    static char name[16];
    static int count;
    const char *address = getenv("ADDRESS");
    (void)snprintf(name, sizeof(name), "c%d", count++);
    collection = (struct lc_collection){.name = name};
    const struct lc_config config = {&address, 1, mode, .via_gateway = true, .timeout_ms = 60000};
    return lc_connect(&config, &client, NULL) != STATUS_OK ||
           lc_keyspace(client, getenv("KEYSPACE"), &collection.keyspace, NULL) != STATUS_OK;
}

static int setup(void **state) {
    (void)state;
    (void)setenv("LIGHTCONE_BATCH", "always", 1);
    return connect_in(LC_BATCH);
}

static int setup_unary(void **state) {
    (void)state;
    (void)unsetenv("LIGHTCONE_BATCH");
    return connect_in(LC_UNARY);
}

static int teardown(void **state) {
    (void)state;
    lc_doc_reply_free(&reply);
    lc_close(client);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct lc_doc_mutation mutation(enum lc_doc_action action, int64_t key, const char *json) {
    return (struct lc_doc_mutation){action, collection.name, lc_doc_key_integer(key),
                                    .json = slice_from_string(json)};
}

static enum status write_one(struct lc_doc_mutation one) {
    lc_doc_reply_free(&reply);
    const struct lc_doc_write write = {collection.keyspace, &one, .mutation_count = 1};
    return lc_doc_write_wait(client, &write, 0, &reply);
}

static struct lc_document get_one(int64_t number, struct lc_snapshot snapshot) {
    const struct lc_doc_key key = lc_doc_key_integer(number);
    const struct lc_doc_get get = {collection.keyspace, collection.name, &key, 1, snapshot};
    lc_doc_reply_free(&reply);
    OK(lc_doc_get_wait(client, &get, 0, &reply));
    assert_int_equal(reply.doc.document_count, 1);
    return reply.doc.documents[0];
}

static void create_index(const char *type, bool unique) {
    const struct lc_index index = {"by_n", &(struct lc_index_field){"n", type}, 1,
                                   .unique = unique};
    struct lc_reply created;
    OK(lc_index_create(client, &collection, &index, NULL, &created));
    lc_reply_free(&created);
}

// Writes the documents {"n": VALUE} under the keys from 0. A NULL value stands for the key.
static void fill(uint32_t count, const char *value) {
    enum { STEP = 100 };
    for (uint32_t first = 0; first < count; first += STEP) {
        char texts[STEP][256];
        struct lc_doc_mutation puts[STEP];
        for (uint32_t i = 0; i < STEP; i++) {
            (void)(value != NULL ? snprintf(texts[i], sizeof(texts[i]), "{\"n\":%s}", value)
                                 : snprintf(texts[i], sizeof(texts[i]), "{\"n\":%u}", first + i));
            puts[i] = mutation(LC_DOC_PUT, first + i, texts[i]);
        }
        const struct lc_doc_write write = {collection.keyspace, puts, .mutation_count = STEP};
        lc_doc_reply_free(&reply);
        OK(lc_doc_write_wait(client, &write, 0, &reply));
    }
}

TEST(test_a_rejection_names_its_write_and_changes_nothing) {
    create_index("integer", true);
    OK(write_one(mutation(LC_DOC_INSERT, -1, "{\"n\":1}")));
    const uint64_t version = reply.doc.result.timestamp;
    const struct lc_doc_mutation both[] = {mutation(LC_DOC_UPDATE, -1, "{\"a\":1}"),
                                           mutation(LC_DOC_PUT, 2, "{\"n\":1}")};
    const struct lc_doc_write write = {collection.keyspace, both, .mutation_count = 2};
    lc_doc_reply_free(&reply);
    assert_int_equal(lc_doc_write_wait(client, &write, 0, &reply), STATUS_CONDITION_FAILED);
    assert_int_equal(reply.doc.result.outcome, LC_ABORTED);
    assert_int_equal(reply.doc.result.failed_condition, 1);
    SAME(lc_result_reason(&reply.doc.result), "DUPLICATE");
    SAME(reply.doc.result.field, "by_n");
    const struct lc_document kept = get_one(-1, (struct lc_snapshot){.consistency = LC_SESSION});
    SAME(kept.json, "{\"n\":1}");
    assert_int_equal(kept.key.integer, -1);
    assert_int_equal(kept.version, version);
    assert_int_equal(get_one(-1, (struct lc_snapshot){LC_AT, .at = version - 1}).json.size, 0);
    assert_int_equal(write_one(mutation(LC_DOC_PUT, 3, "{")), STATUS_INVALID_ARGUMENT);
    SAME(lc_result_reason(&reply.doc.result), "INVALID_JSON");
}
TEST_AGAIN(test_a_rejection_names_its_write_and_changes_nothing, unary, setup_unary, teardown);

TEST(test_an_id_applies_once_or_is_settled) {
    OK(write_one(mutation(LC_DOC_PUT, 1, "{}")));
    struct lc_doc_mutation add = mutation(LC_DOC_UPDATE, 1, "");
    add.adds = &(struct lc_doc_field){"n", JSON("5")};
    add.add_count = 1;
    add.returns_document = true;
    uint8_t txn[LC_TXN_ID_SIZE];
    lc_txn_id_make(txn);
    struct lc_doc_write write = {collection.keyspace, &add, 1, .txn = txn};
    for (int i = 0; i < 3; i++) {
        write.settle = i == 2;
        lc_doc_reply_free(&reply);
        OK(lc_doc_write_wait(client, &write, 0, &reply));
        assert_int_equal(reply.doc.document_count, 1);
        SAME(reply.doc.documents[0].json, "{\"n\":5}");
    }
    lc_txn_id_make(txn);
    for (int i = 0; i < 2; i++) {
        write.settle = i == 0;
        lc_doc_reply_free(&reply);
        assert_int_equal(lc_doc_write_wait(client, &write, 0, &reply), STATUS_CANCELLED);
        assert_int_equal(reply.doc.result.outcome, LC_ABORTED);
    }
    SAME(get_one(1, (struct lc_snapshot){0}).json, "{\"n\":5}");
}

struct tally {
    sem_t done;
    atomic_int committed;
};

static void count_commit(void *ctx, const struct lc_doc_result *result) {
    struct tally *tally = ctx;
    tally->committed += result->result.outcome == LC_COMMITTED && result->document_count == 1;
    (void)sem_post(&tally->done);
}

// Behind a proxy that drops responses, each of these is sent more than once.
TEST(test_concurrent_adds_each_apply_once) {
    enum { COUNT = 20 };
    OK(write_one(mutation(LC_DOC_INSERT, 1, "{}")));
    struct lc_doc_mutation add = mutation(LC_DOC_UPDATE, 1, "");
    add.adds = &(struct lc_doc_field){"n", JSON("1")};
    add.add_count = 1;
    add.returns_document = true;
    const struct lc_doc_write write = {collection.keyspace, &add, .mutation_count = 1};
    struct tally tally = {0};
    assert_int_equal(sem_init(&tally.done, 0, 0), 0);
    for (int i = 0; i < COUNT; i++) {
        OK(lc_doc_write(client, &write, &(struct lc_doc_call){0, count_commit, &tally}));
    }
    for (int i = 0; i < COUNT; i++) {
        assert_int_equal(sem_wait(&tally.done), 0);
    }
    (void)sem_destroy(&tally.done);
    assert_int_equal(tally.committed, COUNT);
    SAME(get_one(1, (struct lc_snapshot){0}).json, "{\"n\":20}");
}
TEST_AGAIN(test_concurrent_adds_each_apply_once, unary, setup_unary, teardown);

// Deletes the last document after the first page, which must not hide it from the later ones.
static bool check_page(void *ctx, const struct lc_doc_result *page) {
    int64_t *next = ctx;
    if (*next == 5) { OK(write_one(mutation(LC_DOC_DELETE, 1104, ""))); }
    for (uint32_t i = 0; i < page->document_count; i++) {
        assert_int_equal(page->documents[i].key.integer, (*next)++);
    }
    return true;
}

static bool cancel(void *ctx, const struct lc_index_progress *progress) {
    (void)ctx;
    (void)progress;
    return false;
}

static bool fail_on_problem(void *ctx, const struct lc_index_problem *problem) {
    (void)ctx;
    fail_msg("%s", problem->kind);
    return false;
}

TEST(test_a_stopped_backfill_resumes_and_pages_share_a_snapshot) {
    fill(1200, NULL);
    const struct lc_index index = {"by_n", &(struct lc_index_field){"n", "int64"},
                                   .field_count = 1};
    struct lc_index_progress progress = {.continues = cancel};
    struct lc_reply changed;
    enum status st = STATUS_CANCELLED;
    while (st == STATUS_CANCELLED) {
        st = lc_index_create(client, &collection, &index, &progress, &changed);
        lc_reply_free(&changed);
    }
    OK(st);
    assert_true(progress.changed);
    assert_int_equal(progress.indexed, 1200);
    struct lc_indexes list;
    OK(lc_index_list(client, &collection, NULL, &list, NULL));
    assert_true(list.count == 1 && list.items[0].ready);
    assert_string_equal(list.items[0].fields[0].type, "int64");
    lc_indexes_free(&list);

    struct lc_doc_find find = {collection.keyspace, collection.name, "by_n",
                               .lower = {JSON("4"), .exclusive = true}, .limit = 1100};
    int64_t next = 5;
    OK(lc_doc_find_all(client, &find, &(struct lc_doc_pages){0, check_page, &next}, NULL));
    assert_int_equal(next, 1105);
    uint64_t count = 0;
    find.limit = 0;
    OK(lc_doc_count(client, &find, 0, &count, NULL));
    assert_int_equal(count, 1194);
    OK(lc_index_verify(client, &collection, &(struct lc_index_verify){.visit = fail_on_problem},
                       NULL));
    OK(lc_index_drop(client, &collection, "by_n", NULL, &changed));
    lc_reply_free(&changed);
    assert_int_equal(lc_doc_count(client, &find, 0, &count, NULL), STATUS_NOT_FOUND);
}

static enum status move_value(struct lc_txn *txn, void *ctx) {
    (void)ctx;
    const struct lc_doc_mutation put = mutation(LC_DOC_PUT, 2, "{\"n\":1}");
    const struct lc_doc_mutation clear = mutation(LC_DOC_UPDATE, 1, "{\"n\":null}");
    assert_int_equal(write_one(put), STATUS_FAILED_PRECONDITION);  // beside the transaction
    lc_doc_reply_free(&reply);
    assert_int_equal(lc_txn_doc_write(txn, &put, 1, &reply), STATUS_CONDITION_FAILED);
    lc_doc_reply_free(&reply);
    OK(lc_txn_doc_write(txn, (const struct lc_doc_mutation[]){clear, put}, 2, &reply));
    OK(lc_txn_put(txn, JSON("raw"), JSON("too")));
    const struct lc_doc_find find = {.collection = collection.name, "by_n", &JSON("1"), 1};
    lc_doc_reply_free(&reply);
    OK(lc_txn_doc_find(txn, &find, &reply));
    assert_true(reply.doc.count == 1 && reply.doc.documents[0].key.integer == 2);
    const struct lc_doc_get get = {.collection = collection.name, &clear.key, 1};
    lc_doc_reply_free(&reply);
    OK(lc_txn_doc_get(txn, &get, &reply));
    SAME(reply.doc.documents[0].json, "{}");
    return STATUS_OK;
}

TEST(test_a_transaction_sees_its_writes_and_survives_a_rejection) {
    create_index("integer", true);
    OK(write_one(mutation(LC_DOC_PUT, 1, "{\"n\":1}")));
    struct lc_reply ran;
    const struct lc_txn_options options = {.keyspace = collection.keyspace};
    OK(lc_txn_run(client, &options, move_value, NULL, &ran));
    // The outcome is where the client would look for it after a lost response.
    struct lc_reply asked;
    OK(lc_txn_status_wait(client, collection.keyspace, ran.result.txn, ran.result.home, &asked));
    assert_true(asked.result.known);
    assert_int_equal(get_one(2, (struct lc_snapshot){0}).version, asked.result.timestamp);
    lc_reply_free(&asked);
    lc_reply_free(&ran);
}
TEST_AGAIN(test_a_transaction_sees_its_writes_and_survives_a_rejection, unary, setup_unary,
           teardown);

static enum status write_in_vain(struct lc_txn *txn, void *ctx) {
    lc_doc_reply_free(&reply);
    OK(lc_txn_doc_write(txn, ctx, 1, &reply));
    return lc_txn_put(txn, JSON("raw"), JSON("in another shard"));
}

// If the node skipped such a write, a lost commit would be settled in the wrong shard.
TEST(test_a_write_that_changes_nothing_is_still_the_home) {
    OK(write_one(mutation(LC_DOC_PUT, 1, "{}")));
    struct lc_doc_mutation writes[] = {mutation(LC_DOC_UPDATE, 1, "{}"),
                                       mutation(LC_DOC_DELETE, 2, "")};
    writes[1].missing_ok = true;
    for (size_t i = 0; i < 2; i++) {
        struct lc_reply ran;
        struct lc_reply asked;
        const struct lc_txn_options options = {.keyspace = collection.keyspace};
        OK(lc_txn_run(client, &options, write_in_vain, &writes[i], &ran));
        OK(lc_txn_settle_wait(client, options.keyspace, ran.result.txn, ran.result.home, &asked));
        assert_int_equal(asked.result.timestamp, ran.result.timestamp);
        lc_reply_free(&asked);
        lc_reply_free(&ran);
    }
}

TEST(test_clearing_a_prefix_makes_room_for_the_entries) {
    create_index("integer[]", false);
    // Up to 40,000 keys, the node would delete the entries in further commits.
    fill(600, "[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,"
              "29,30,31,32,33,34,35,36,37,38,39,40,41,42,43,44,45,46,47,48,49,50,51,52,53,54,"
              "55,56,57,58,59,60,61,62,63,64,65,66,67,68,69,70]");
    struct lc_tuple prefix = {0};
    lc_tuple_add_string(&prefix, slice_from_string(collection.name));
    for (uint64_t round = 0, deleted = 0; round < 2; round++) {
        OK(lc_clear_prefix(client, collection.keyspace, slice_make(prefix.data, prefix.size),
                           &deleted, NULL));
        assert_true(round == 0 ? deleted > 600 : deleted == 0);
    }
}
