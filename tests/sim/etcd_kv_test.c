// SPDX-License-Identifier: Apache-2.0
// The KV service under races, faults and large ranges. tests/cluster/etcd/differential_test.py
// covers what each field means.
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/etcd_fixture.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define OPS(...)     ((Etcdpb__RequestOp *[]){__VA_ARGS__, NULL})
#define TARGET(name) ETCDPB__COMPARE__COMPARE_TARGET__##name

enum { RACE_STEPS = 12, FILL_BATCH = 500 };

// --- Requests ---

static Etcdpb__RequestOp *op_range(const char *key, const char *end) {
    Etcdpb__RangeRequest range = ETCDPB__RANGE_REQUEST__INIT;
    Etcdpb__RequestOp op = ETCDPB__REQUEST_OP__INIT;
    range.key = binary(key);
    range.range_end = binary(end);
    op.request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op.request_range = &range;
    return keep_message(&op.base);
}

static Etcdpb__RequestOp *op_put(const char *key) {
    Etcdpb__PutRequest message = ETCDPB__PUT_REQUEST__INIT;
    Etcdpb__RequestOp op = ETCDPB__REQUEST_OP__INIT;
    message.key = binary(key);
    op.request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &message;
    return keep_message(&op.base);
}

static Etcdpb__RequestOp *op_delete(const char *key, const char *end) {
    Etcdpb__DeleteRangeRequest erase = ETCDPB__DELETE_RANGE_REQUEST__INIT;
    Etcdpb__RequestOp op = ETCDPB__REQUEST_OP__INIT;
    erase.key = binary(key);
    erase.range_end = binary(end);
    op.request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    op.request_delete_range = &erase;
    return keep_message(&op.base);
}

static Etcdpb__Compare *equals(const char *key, const char *end,
                               Etcdpb__Compare__CompareTarget target, int64_t number) {
    Etcdpb__Compare compare = ETCDPB__COMPARE__INIT;
    compare.key = binary(key);
    compare.range_end = binary(end);
    compare.target = target;
    compare.target_union_case = ETCDPB__COMPARE__TARGET_UNION_VERSION + (unsigned)target;
    compare.version = number;
    return keep_message(&compare.base);
}

// The comparison and the failure may be NULL.
static ProtobufCMessage *txn_of(Etcdpb__Compare *compare, Etcdpb__RequestOp **success,
                                Etcdpb__RequestOp *failure) {
    Etcdpb__TxnRequest txn = ETCDPB__TXN_REQUEST__INIT;
    txn.n_compare = compare != NULL;
    txn.compare = &compare;
    txn.success = success;
    while (success[txn.n_success] != NULL) {
        txn.n_success++;
    }
    txn.n_failure = failure != NULL;
    txn.failure = &failure;
    return keep_message(&txn.base);
}

static Etcdpb__TxnResponse *run_txn(const ProtobufCMessage *txn) {
    return request_succeeds(1, etcd_kv_txn, txn);
}

static Etcdpb__RangeResponse *list(uint32_t node, const Etcdpb__RangeRequest *range) {
    return request_succeeds(node, etcd_kv_range, &range->base);
}

static Etcdpb__DeleteRangeResponse *erase(const char *key, const char *end) {
    return request_succeeds(1, etcd_kv_delete_range,
                            &op_delete(key, end)->request_delete_range->base);
}

static ProtobufCMessage *compaction(int64_t revision) {
    Etcdpb__CompactionRequest message = ETCDPB__COMPACTION_REQUEST__INIT;
    message.revision = revision;
    return keep_message(&message.base);
}

static void expect_refusal(etcd_method_fn method, const ProtobufCMessage *message,
                           const char *text) {
    struct request request;
    request_start(&request, 1, method, message);
    assert_null(request_wait(&request));
    assert_non_null(strstr(request.text, text));
}

// Writes the keys a00000, a00001 and so on.
static void fill(char letter, uint32_t count) {
    static uint8_t keys[FILL_BATCH][16];
    static struct command_mutation puts[FILL_BATCH];
    for (uint32_t first = 0; first < count; first += FILL_BATCH) {
        for (uint32_t i = 0; i < FILL_BATCH; i++) {
            char name[12];
            (void)snprintf(name, sizeof(name), "%c%05u", letter, first + i);
            puts[i] = (struct command_mutation){
                COMMAND_PUT, .key = shard_full_key(keyspace, slice_from_string(name), keys[i])};
        }
        struct codec_writer w = fleet_writer(fleet);
        command_commit_encode(&w, &(struct command_commit){etcd_txn_id(etcds[1]),
                                                           .mutation_count = FILL_BATCH,
                                                           .mutations = puts});
        assert_int_equal(fleet_call(fleet, 1, COMMAND_COMMIT, puts[0].key), STATUS_OK);
    }
}

static uint64_t router_calls(uint32_t node) {
    return router_stats(node_core_router(fleet->nodes[node].core)).calls;
}

// --- Transactions ---

TEST_FIXTURE(etcd_setup, etcd_teardown);

TEST(test_compare_and_swap) {
    const int64_t first = put(2, "a", "1", 0);
    const ProtobufCMessage *swap =
        txn_of(equals("a", "", TARGET(MOD), first), OPS(op_put("a")), op_range("a", ""));
    const uint64_t calls = router_calls(3);
    const Etcdpb__TxnResponse *won = request_succeeds(3, etcd_kv_txn, swap);
    assert_true(won->succeeded);
    assert_int_equal(router_calls(3) - calls, 2);  // the floor and the commit
    const Etcdpb__TxnResponse *lost = run_txn(swap);
    assert_false(lost->succeeded);
    assert_int_equal(lost->responses[0]->response_range->kvs[0]->mod_revision,
                     won->header->revision);

    const int64_t deleted = erase("a", "")->header->revision;
    assert_false(
        run_txn(txn_of(equals("a", "", TARGET(MOD), deleted), OPS(op_put("a")), op_put("b")))
            ->succeeded);
    assert_null(get(2, "a"));
    assert_non_null(get(2, "b"));
}

TEST(test_a_range_sees_only_earlier_writes) {
    put(1, "a", "", 0);
    put(1, "q", "", 0);
    const Etcdpb__TxnResponse *txn =
        run_txn(txn_of(NULL,
                       OPS(op_put("i"), op_delete("a", "c"), op_range("a", "z"), op_delete("q", ""),
                           op_delete("a", "d"), op_put("j")),
                       NULL));
    const Etcdpb__RangeResponse *seen = txn->responses[2]->response_range;
    assert_int_equal(seen->n_kvs, 2);
    assert_int_equal(seen->kvs[0]->create_revision, txn->header->revision);
    assert_memory_equal(seen->kvs[1]->key.data, "q", 1);
    assert_int_equal(txn->responses[1]->response_delete_range->deleted, 1);
    assert_int_equal(txn->responses[4]->response_delete_range->deleted, 0);
}

// Runs the Txn against a put of "j", which starts `delay` steps later. Returns whether the put came
// first.
static bool race(const ProtobufCMessage *txn, uint32_t delay, Etcdpb__TxnResponse **out) {
    struct request request;
    (void)erase("a", "z");
    request_start(&request, 3, etcd_kv_txn, txn);
    fleet_run(fleet, delay * FLEET_STEP_MS);
    const int64_t revision = put(2, "j", "", 0);
    *out = request_wait(&request);
    assert_non_null(*out);
    return revision <= (*out)->header->revision;
}

TEST(test_a_txn_acts_at_its_revision) {
    uint32_t late_count = 0;
    fleet->nodes[3].delay_ms = 2 * FLEET_STEP_MS;
    for (uint32_t delay = 0; delay < RACE_STEPS; delay++) {
        Etcdpb__TxnResponse *txn = NULL;
        bool is_late =
            race(txn_of(equals("i", "k", TARGET(VERSION), 0), OPS(op_put("l")), NULL), delay, &txn);
        assert_int_equal(txn->succeeded, !is_late);
        is_late = race(txn_of(NULL, OPS(op_delete("i", "k"), op_put("l")), NULL), delay, &txn);
        assert_int_equal(txn->responses[0]->response_delete_range->deleted, is_late);
        assert_int_equal(get(1, "j") == NULL, is_late);
        late_count += is_late;
    }
    assert_in_range(late_count, 1, RACE_STEPS - 1);
}

// Blind writes arrive in every step, so only a claim lets the comparison stay valid.
TEST(test_a_txn_passes_a_stream_of_writes) {
    enum { WRITES_MAX = 400 };
    static struct request writes[WRITES_MAX];
    const char *const ends[] = {"", "k"};
    for (size_t i = 0; i < 2; i++) {
        struct request txn;
        uint32_t count = 0;
        put(2, "j", "", 0);
        request_start(&txn, 3, etcd_kv_txn,
                      txn_of(equals("j", ends[i], TARGET(LEASE), 0), OPS(op_put("a")), NULL));
        for (; !txn.has_ended && count < WRITES_MAX; fleet_run(fleet, FLEET_STEP_MS)) {
            request_start(&writes[count++], 2, etcd_kv_put, &op_put("j")->request_put->base);
        }
        const bool has_passed = txn.has_ended;
        while (count > 0) {
            assert_non_null(request_wait(&writes[--count]));
        }
        assert_non_null(request_wait(&txn));
        assert_true(has_passed);
    }
}

TEST(test_contenders_each_apply_once) {
    enum { COUNT = 60 };
    static struct request requests[COUNT];
    Etcdpb__RequestOp *touch = op_put("j");
    touch->request_put->ignore_value = true;
    put(1, "j", "kept", 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        request_start(&requests[i], 1 + i % 3, etcd_kv_txn,
                      txn_of(NULL, OPS(touch, op_put("q")), NULL));
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_non_null(request_wait(&requests[i]));
    }
    assert_int_equal(get(1, "j")->version, 1 + COUNT);
    assert_int_equal(get(1, "j")->value.len, 4);
}

static bool has_row(struct slice key) {
    struct codec_writer w = fleet_writer(fleet);
    command_read_encode(&w, &(struct command_read){.key_count = 1, .keys = &key});
    assert_int_equal(fleet_call(fleet, 1, COMMAND_READ, key), STATUS_OK);
    return fleet->answer.data[0] != 0;
}

TEST(test_a_put_needs_and_indexes_its_lease) {
    uint8_t bytes[ETCD_LEASE_KEY_SIZE + 1];
    Etcdpb__PutRequest *message = op_put("a")->request_put;
    message->lease = 7;
    request_fails(1, etcd_kv_put, &message->base, &etcd_error_lease_not_found);
    assert_int_equal(fleet_put(fleet, 1, etcd_lease_key(keyspace, ETCD_KEY_LEASE, 7, bytes), 1),
                     STATUS_OK);
    put(1, "a", "", 7);
    const struct slice index = etcd_index_key(keyspace, 7, SLICE_LITERAL("a"), bytes);
    assert_true(has_row(index));
    assert_int_equal(erase("b", "\xff\xff\xff")->deleted, 0);
    request_fails(1, etcd_kv_put, &op_put("\xff\xffm")->request_put->base,
                  &etcd_error_key_reserved);
    assert_int_equal(erase("a", "")->deleted, 1);
    assert_false(has_row(index));
}

static bool permits_only_a(void *ctx, enum etcd_access access, struct slice start,
                           struct slice end) {
    (void)ctx;
    return access == ETCD_WRITE && end.size == 0 &&
           slice_equal(shard_user_key(start), SLICE_LITERAL("a"));
}

TEST(test_every_step_needs_permission) {
    const struct etcd_error *denied = &etcd_error_permission_denied;
    request_caller.permits = permits_only_a;
    const int64_t revision = put(1, "a", "", 0);
    Etcdpb__RequestOp *op = op_put("a");
    request_fails(1, etcd_kv_txn, txn_of(equals("b", "", TARGET(MOD), 0), OPS(op), NULL), denied);
    request_fails(1, etcd_kv_txn, txn_of(NULL, OPS(op), op_delete("a", "b")), denied);
    request_fails(1, etcd_kv_txn, txn_of(NULL, OPS(op, op_range("a", "")), NULL), denied);
    request_fails(1, etcd_kv_compact, compaction(revision), denied);
    op->request_put->prev_kv = true;
    request_fails(1, etcd_kv_put, &op->request_put->base, denied);
}

// --- Faults ---

TEST(test_a_write_survives_a_crash_once) {
    for (uint32_t delay = 0; delay < RACE_STEPS; delay++) {
        struct request request;
        lead(RIGHT, 2);
        request_start(
            &request, 3, etcd_kv_txn,
            txn_of(equals("j", "", TARGET(VERSION), delay), OPS(op_put("j"), op_put("a")), NULL));
        fleet_run(fleet, delay * FLEET_STEP_MS);
        stop_node(2);
        const Etcdpb__TxnResponse *txn = request_wait(&request);
        assert_true(txn != NULL && txn->succeeded);
        assert_int_equal(get(1, "j")->mod_revision, txn->header->revision);
        start_node(2);
        fleet_run(fleet, 5 * SECOND);
    }
}

TEST(test_an_unknown_outcome_is_a_timeout) {
    uint32_t applied_count = 0;
    request_caller.needs_leader = true;
    for (uint32_t delay = 0; delay < RACE_STEPS; delay++) {
        struct request request;
        (void)erase("j", "");
        request_start(&request, 3, etcd_kv_put, &op_put("j")->request_put->base);
        fleet_run(fleet, delay * FLEET_STEP_MS);
        fleet->nodes[3].side = 1;
        const bool has_failed = request_wait(&request) == NULL;
        fleet->nodes[3].side = 0;
        fleet_run(fleet, 3 * SECOND);
        if (has_failed && get(1, "j") != NULL) {
            assert_string_equal(request.text, etcd_error_timeout.text);
            applied_count++;
        }
    }
    assert_true(applied_count > 0);
}

static void allow_few_calls(struct node_core_config *config) {
    config->calls_max = 16;
}

TEST(test_writes_wait_out_an_overload) {
    enum { COUNT = 100 };
    static struct request requests[COUNT];
    fleet->configure = allow_few_calls;
    stop_node(3);
    start_node(3);
    fleet_run(fleet, 3 * SECOND);
    for (uint32_t i = 0; i < COUNT; i++) {
        request_start(&requests[i], 3, etcd_kv_put, &op_put("j")->request_put->base);
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_non_null(request_wait(&requests[i]));
    }
    const struct router *router = node_core_router(fleet->nodes[3].core);
    assert_true(
        gateway_stats(etcds[3]->config.gateway).overloaded + router_stats(router).overloaded > 0);
    assert_int_equal(get(1, "j")->version, COUNT);
}

static void ignore_result(struct etcd_op *op) {
    (void)op;
}

TEST(test_an_interrupted_commit_applies_once) {
    uint8_t key[16];
    const struct command_mutation write = {
        COMMAND_PUT, .key = shard_full_key(keyspace, SLICE_LITERAL("j"), key)};
    int64_t version = 1;
    uint32_t resent_count = 0;
    put(1, "j", "", 0);
    for (uint32_t delay = 0; delay < RACE_STEPS; delay++) {
        struct etcd_op op;
        etcd_op_init(&op, etcds[3], &request_caller, NULL);
        op.deadline_ns = fleet->now_ns + request_timeout_ms * MS;
        etcd_op_commit(&op, &(struct command_commit){.mutation_count = 1, .mutations = &write},
                       ignore_result);
        fleet_run(fleet, delay * FLEET_STEP_MS);
        if (op.is_calling) { gateway_cancel(etcds[3]->config.gateway, &op.call); }
        AWAIT(op.done == NULL)
        etcd_op_deinit(&op);
        resent_count += op.attempts > 1;
        version += op.status == STATUS_OK;
        assert_int_equal(get(1, "j")->version, version);
    }
    assert_true(resent_count > 0);
}

TEST(test_cancellation_at_every_step) {
    const ProtobufCMessage *txn =
        txn_of(equals("j", "", TARGET(LEASE), 0), OPS(op_put("j"), op_range("a", "z")), NULL);
    for (uint32_t delay = 0; delay < 3 * RACE_STEPS; delay++) {
        struct request requests[6];
        for (uint32_t i = 0; i < 6; i++) {
            request_start(&requests[i], 2 + i % 2, etcd_kv_txn, txn);
        }
        fleet_run(fleet, delay * FLEET_STEP_MS);
        for (uint32_t i = 0; i < 6; i++) {
            if (!requests[i].has_ended) { requests[i].call.cancel(&requests[i].call); }
            assert_true(requests[i].has_ended);
        }
        assert_int_equal(etcds[2]->memory.used + etcds[3]->memory.used, 0);
        fleet_run(fleet, 100);
    }
}

TEST(test_only_serializable_reads_work_without_a_quorum) {
    put(1, "a", "", 0);
    put(1, "j", "", 0);
    fleet_run(fleet, SECOND);
    put(1, "q", "", 0);
    fleet_run(fleet, 3 * SECOND);
    stop_node(1);
    stop_node(2);
    fleet_run(fleet, 5 * SECOND);
    Etcdpb__RangeRequest *range = op_range("a", "z")->request_range;
    request_caller.needs_leader = true;
    request_fails(3, etcd_kv_range, &range->base, &etcd_error_no_leader);
    range->serializable = true;
    assert_in_range(list(3, range)->count, 1, 3);  // as of the shard that has closed the least
    range = op_range("q", "")->request_range;
    range->serializable = true;
    assert_int_equal(list(3, range)->count, 1);
}

static Etcdpb__RangeRequest *serializable(const char *key, const char *end) {
    Etcdpb__RangeRequest *range = op_range(key, end)->request_range;
    range->serializable = true;
    return range;
}

// Leaves the other shards idle, so that their replicas have not closed this write.
static void put_after_a_pause(uint32_t node, const char *key) {
    put(1, "j", "", 0);
    put(1, "q", "", 0);
    fleet_run(fleet, 10 * SECOND);
    put(node, key, "", 0);
}

// The nodes are busy for longer than a floor may take.
static Etcdpb__RangeResponse *list_slowly(uint32_t node, const Etcdpb__RangeRequest *range) {
    struct request request;
    request_start(&request, node, etcd_kv_range, &range->base);
    fleet_run(fleet, FLEET_STEP_MS);
    assert_false(request.has_ended);
    fleet->now_ns += 600 * MS;
    (void)request_wait(&request);
    assert_string_equal(request.text, "");
    return request.response;
}

TEST(test_a_slow_serializable_read_keeps_its_snapshot) {
    fill('a', 10500);
    put_after_a_pause(1, "b");
    Etcdpb__RangeRequest *range = serializable("a", "z");
    range->count_only = true;
    assert_int_equal(list_slowly(1, range)->count, 10503);
}

TEST(test_an_acknowledged_revision_is_not_in_the_future) {
    Etcdpb__RangeRequest *range = serializable("a", "z");
    put_after_a_pause(2, "a");
    fleet->nodes[2].deaf_to_shard = THIRD;
    fleet_run(fleet, 3 * SECOND);
    range->revision = put(2, "b", "", 0);
    assert_int_equal(list_slowly(2, range)->count, 4);
    assert_true(etcds[2]->isolated_until_ns > fleet->now_ns);
    range->revision = INT64_MAX;
    request_fails(2, etcd_kv_range, &range->base, &etcd_error_future_revision);
}

TEST(test_a_serializable_read_survives_losing_the_quorum_after_its_floor) {
    struct request request;
    put(1, "a", "", 0);
    fleet_run(fleet, 3 * SECOND);
    fleet->nodes[3].deaf_to_shard = LEFT;
    put(1, "b", "", 0);
    fleet->nodes[3].delay_ms = 100;
    request_start(&request, 3, etcd_kv_range, &serializable("a", "")->base);
    AWAIT(etcds[3]->mark_fresh_until_ns != 0)
    stop_node(1);
    stop_node(2);
    const uint64_t lost_ns = fleet->now_ns;
    const Etcdpb__RangeResponse *response = request_wait(&request);
    assert_non_null(response);
    assert_int_equal(response->count, 1);
    assert_in_range((fleet->now_ns - lost_ns) / MS, 100, 4 * SECOND);
}

// --- Revisions ---

TEST(test_compaction_only_advances) {
    Etcdpb__RangeRequest *range = op_range("a", "")->request_range;
    range->revision = put(1, "a", "1", 0);
    const int64_t second = put(1, "a", "2", 0);
    assert_int_equal(list(2, range)->kvs[0]->version, 1);
    struct request higher;
    request_start(&higher, 1, etcd_kv_compact, compaction(second));
    request_fails(1, etcd_kv_compact, compaction(range->revision), &etcd_error_compacted);
    assert_non_null(request_wait(&higher));
    request_fails(2, etcd_kv_range, &range->base, &etcd_error_compacted);
    range->revision = second;
    assert_int_equal(list(2, range)->kvs[0]->version, 2);
    range->revision = INT64_MAX;
    request_fails(2, etcd_kv_range, &range->base, &etcd_error_future_revision);
}

TEST(test_a_rename_compacts) {
    Etcdpb__RangeRequest *range = op_range("a", "")->request_range;
    range->revision = put(1, "a", "", 0);
    fleet_run(fleet, SECOND);
    etcds[2]->named_at = hlc_from_wall(fleet_true_time_us(fleet));
    request_fails(2, etcd_kv_range, &range->base, &etcd_error_compacted);
    range->revision = 0;
    range->revision = list(2, range)->header->revision;
    assert_int_equal(list(2, range)->count, 1);
}

// The restore ends after the call's floor, while its read is on the way to the leader.
TEST(test_a_read_outlasts_a_restore) {
    struct request request;
    uint8_t key[16];
    fleet->nodes[3].deaf_to_shard = LEFT;
    const int64_t revision = put(1, "a", "", 0);
    fleet->nodes[3].delay_ms = 100;
    request_start(&request, 3, etcd_kv_range, &op_range("a", "")->request_range->base);
    AWAIT(etcd_revision(gateway_mark(etcds[3]->config.gateway, keyspace)) >= revision)
    const struct hlc_ts end = hlc_from_wall(fleet_true_time_us(fleet));
    struct codec_writer w = fleet_writer(fleet);
    command_fence_order_encode(&w, &(struct command_fence_order){COMMAND_FENCE_CREATED, .at = end});
    assert_int_equal(
        fleet_call(fleet, 1, COMMAND_RETAIN, shard_full_key(keyspace, SLICE_EMPTY, key)),
        STATUS_OK);
    const Etcdpb__RangeResponse *response = request_wait(&request);
    assert_non_null(response);
    assert_true(response->header->revision >= etcd_revision(end));
}

// --- Size ---

static Etcdpb__RangeResponse *page_after(uint32_t node, const Etcdpb__RangeResponse *page,
                                         Etcdpb__RangeRequest range) {
    const ProtobufCBinaryData last = page->kvs[page->n_kvs - 1]->key;
    uint8_t next[16] = {0};
    if (range.sort_order == ETCDPB__RANGE_REQUEST__SORT_ORDER__DESCEND) {
        range.range_end = last;
    } else {
        range.key = (ProtobufCBinaryData){last.len + 1, memcpy(next, last.data, last.len)};
    }
    return list(node, &range);
}

// Returns how many counts node 2 has made.
static uint64_t page_through(Etcdpb__RangeRequest range, uint32_t gateway_count) {
    const struct gateway *gateway = etcds[2]->config.gateway;
    const uint64_t before = gateway_stats(gateway).reads_many;
    const Etcdpb__RangeResponse *page = list(2, &range);
    range.revision = page->header->revision;
    for (uint32_t i = 1; page->more; i++) {
        page = page_after(2 + i % gateway_count, page, range);
        assert_int_equal(page->count, 1500 - range.limit * i);
    }
    assert_int_equal(page->n_kvs, page->count);
    return gateway_stats(gateway).reads_many - before;
}

TEST(test_pages_are_counted_once) {
    fill('a', 500);
    fill('i', 500);
    fill('q', 500);
    Etcdpb__RangeRequest range = *op_range("a", "z")->request_range;
    range.limit = 70;
    assert_int_equal(page_through(range, 1), 1);
    (void)page_through(range, 2);
    range.sort_order = ETCDPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    assert_int_equal(page_through(range, 1), 1);
    (void)page_through(range, 2);
    const Etcdpb__RangeResponse *first = list(2, &range);
    put(1, "b", "", 0);
    assert_int_equal(page_after(2, first, range)->count, 1501 - range.limit);
}

TEST(test_a_long_scan_yields) {
    struct request request;
    fill('a', 5000);
    request_start(&request, 1, etcd_kv_range, &op_range("a", "b")->request_range->base);
    fleet_run(fleet, 2 * FLEET_STEP_MS);
    assert_false(request.has_ended);
    assert_int_equal(((Etcdpb__RangeResponse *)request_wait(&request))->n_kvs, 5000);
}

static uint32_t steps_of(struct request *request, const Etcdpb__RangeRequest *range) {
    uint32_t steps = 0;
    for (request_start(request, 1, etcd_kv_range, &range->base); !request->has_ended; steps++) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    return steps;
}

TEST(test_a_long_sort_yields) {
    struct request request;
    fill('a', 5000);
    Etcdpb__RangeRequest range = *op_range("a", "b")->request_range;
    const uint32_t unsorted = steps_of(&request, &range);
    range.sort_order = ETCDPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    range.sort_target = ETCDPB__RANGE_REQUEST__SORT_TARGET__MOD;
    assert_true(steps_of(&request, &range) > unsorted + 2);
    const Etcdpb__RangeResponse *all = request.response;
    assert_int_equal(all->n_kvs, 5000);
    for (size_t i = 1; i < all->n_kvs; i++) {
        const int64_t drop = all->kvs[i - 1]->mod_revision - all->kvs[i]->mod_revision;
        const int by_key =
            slice_compare(etcd_slice(all->kvs[i - 1]->key), etcd_slice(all->kvs[i]->key));
        assert_true(drop > 0 || (drop == 0 && by_key < 0));
    }
    range.limit = 1234;
    const Etcdpb__RangeResponse *best = list(1, &range);
    assert_int_equal(best->n_kvs, range.limit);
    for (size_t i = 0; i < best->n_kvs; i++) {
        assert_true(slice_equal(etcd_slice(best->kvs[i]->key), etcd_slice(all->kvs[i]->key)));
    }
}

TEST(test_a_large_delete_has_one_revision) {
    fill('a', 10500);
    fill('q', 500);
    put(1, "z", "", 0);
    Etcdpb__RequestOp *op = op_delete("a", "z");
    op->request_delete_range->prev_kv = true;
    const Etcdpb__DeleteRangeResponse *response =
        request_succeeds(2, etcd_kv_delete_range, &op->request_delete_range->base);
    assert_int_equal(response->deleted, 11000);
    assert_int_equal(response->n_prev_kvs, 11000);
    Etcdpb__RangeRequest *range = op_range("a", "z")->request_range;
    range->count_only = true;
    range->revision = response->header->revision;
    assert_int_equal(list(3, range)->count, 0);
    range->revision--;
    assert_int_equal(list(3, range)->count, 11000);
}

// Node 1 leads the first shard, and its lease outlasts the start of the partition. After a pause of
// its machine, it would be wrong about that.
TEST(test_only_serializable_reads_trust_a_lease) {
    struct request linearizable;
    struct request txn;
    struct request serializable;
    put(1, "a", "", 0);
    assert_non_null(get(1, "a"));
    Etcdpb__RequestOp *op = op_range("a", "");
    fleet->nodes[1].side = 1;
    request_start(&linearizable, 1, etcd_kv_range, &op->request_range->base);
    request_start(&txn, 1, etcd_kv_txn, txn_of(NULL, OPS(op), NULL));
    op->request_range->serializable = true;
    request_start(&serializable, 1, etcd_kv_range, &op->request_range->base);
    fleet_run(fleet, 50);
    assert_non_null(serializable.response);
    assert_null(request_wait(&linearizable));
    assert_null(request_wait(&txn));
    fleet->nodes[1].side = 0;
}

// The first shard's leader keeps its lease for a while, but no quorum confirms it.
TEST(test_a_write_to_another_shard_trusts_no_lease) {
    struct request request;
    put(1, "a", "", 0);
    put(2, "j", "", 0);
    fleet->nodes[1].deaf_to_shard = LEFT;
    request_start(&request, 2, etcd_kv_put, &op_put("j")->request_put->base);
    fleet_run(fleet, 50);
    assert_false(request.has_ended);
    fleet->nodes[1].deaf_to_shard = 0;
    assert_non_null(request_wait(&request));
}

TEST(test_responses_fit_in_memory) {
    fill('a', 5000);
    etcds[1]->memory.capacity = 400 << 10;
    Etcdpb__RequestOp *op = op_range("a", "b");
    expect_refusal(etcd_kv_range, &op->request_range->base, "with a limit");
    expect_refusal(etcd_kv_txn, txn_of(NULL, OPS(op_put("aa"), op), NULL), "the write was applied");
    op->request_range->limit = 1;
    op->request_range->sort_order = ETCDPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    op->request_range->sort_target = ETCDPB__RANGE_REQUEST__SORT_TARGET__MOD;
    assert_memory_equal(list(1, op->request_range)->kvs[0]->key.data, "aa", 2);
}

// Kubernetes asks for 10,000 objects at a time, whatever their size.
TEST(test_a_page_ends_where_memory_does) {
    fill('a', 5000);
    etcds[1]->memory.capacity = 400 << 10;
    Etcdpb__RangeRequest range = *op_range("a", "b")->request_range;
    range.limit = 10000;
    for (int pass = 0; pass < 2; pass++) {
        const Etcdpb__RangeResponse *page = list(1, &range);
        size_t left = 5000;
        assert_true(page->more);
        for (; page->more; page = page_after(1, page, range)) {
            assert_int_equal(page->count, left);
            left -= page->n_kvs;
        }
        assert_int_equal(page->n_kvs, left);
        range.sort_order = ETCDPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    }
}

TEST(test_large_lists_take_turns) {
    enum { COUNT = 12, OTHER_OWNER = 7 };
    static struct request requests[COUNT];
    struct fair_pool *pool = &etcds[2]->memory;
    Etcdpb__RangeRequest range = *op_range("a", "b")->request_range;
    fill('a', 5000);
    pool->capacity = 1 << 20;
    for (uint32_t i = 0; i < COUNT; i++) {
        range.serializable = i % 2 == 0;
        request_start(&requests[i], 2, etcd_kv_range, &range.base);
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        const Etcdpb__RangeResponse *response = request_wait(&requests[i]);
        assert_non_null(response);
        assert_int_equal(response->n_kvs, 5000);
        assert_int_equal(response->count, 5000);
    }
    // A wait also ends with a cancellation, or at the deadline.
    fair_pool_charge(pool, OTHER_OWNER, pool->capacity);
    request_start(&requests[0], 2, etcd_kv_range, &range.base);
    AWAIT(etcds[2]->waiting_size > 0)
    requests[0].call.cancel(&requests[0].call);
    request_fails(2, etcd_kv_range, &range.base, &etcd_error_too_many_requests);
    fair_pool_release(pool, OTHER_OWNER, pool->capacity);
    assert_int_equal(etcds[2]->waiting_size, 0);
}

TEST(test_a_reservation_does_not_block_its_own_read) {
    enum { OTHER_OWNER = 7 };
    static char value[124 << 10];
    static struct request request;
    struct fair_pool *pool = &etcds[2]->memory;
    memset(value, 'v', sizeof(value) - 1);
    put(1, "c", value, 0);
    put(1, "d", value + 1024, 0);  // so that the buffer of rows doubles only once
    fill('a', 1500);
    pool->capacity = 720 << 10;
    fair_pool_charge(pool, OTHER_OWNER, pool->capacity / 2);
    Etcdpb__RequestOp **reads = OPS(op_range("c", ""), op_range("d", ""), op_range("a", "b"));
    request_start(&request, 2, etcd_kv_txn, txn_of(NULL, reads, NULL));
    AWAIT(etcds[2]->waiting_size > 0)
    fair_pool_release(pool, OTHER_OWNER, pool->capacity / 2);
    (void)request_wait(&request);
    assert_string_equal(request.text, "");
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
