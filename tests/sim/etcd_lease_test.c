// SPDX-License-Identifier: Apache-2.0
// Leases on a fleet. Node 1 is the keeper, and node 3 leads the reserved keys.
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/etcd_lease_fixture.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define RESERVED "\xff\xff"
enum { MANY_KEYS = 4900 };

static bool never(void *ctx, uint32_t id) {
    (void)ctx, (void)id;
    return false;
}

static void stop_keeper(void) {
    etcds[1]->config.is_in_use = never;
    fleet_run(fleet, 300);
}

static void pause_keeper(void) {
    create_paused(1);
    stop_keeper();
}

static Etcdpb__LeaseLeasesResponse *leases(void) {
    return request_succeeds(3, etcd_lease_leases, &((Etcdpb__Empty)ETCDPB__EMPTY__INIT).base);
}

// Puts k0000, k0001 and so on, padded with spaces.
static void put_padded(int64_t lease, uint32_t count, int padding) {
    enum { BATCH = 100 };
    char keys[BATCH][1024];
    Etcdpb__PutRequest puts[BATCH];
    Etcdpb__RequestOp ops[BATCH];
    Etcdpb__RequestOp *list[BATCH];
    for (uint32_t done = 0; done < count; done += BATCH) {
        for (uint32_t i = 0; i < BATCH; i++) {
            (void)snprintf(keys[i], sizeof(keys[i]), "k%04u%*s", done + i, padding, "");
            etcdpb__put_request__init(&puts[i]);
            puts[i].key = binary(keys[i]);
            puts[i].lease = lease;
            etcdpb__request_op__init(&ops[i]);
            ops[i].request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_PUT;
            ops[i].request_put = &puts[i];
            list[i] = &ops[i];
        }
        (void)request_succeeds(
            2, etcd_kv_txn, MESSAGE(TxnRequest, txn_request, .n_success = BATCH, .success = list));
    }
}

static void put_many(int64_t lease, uint32_t count) {
    put_padded(lease, count, 0);
}

// --- Time ---

TEST_FIXTURE(etcd_setup, lease_teardown);

TEST(test_a_lease_lasts_for_its_ttl_after_each_renewal) {
    for (uint32_t phase = 0; phase < 4; phase++) {
        grant(1, 2);
        (void)put(1, "a", "", 1);
        fleet_run(fleet, 900 + phase * 250);
        const uint64_t begun_ns = fleet->now_ns;
        assert_int_equal(keep_alive(2, 1), 2);
        AWAIT(get(1, "a") == NULL)
        assert_in_range((fleet->now_ns - begun_ns) / MS, 2000, 3500);
        assert_int_equal(keep_alive(2, 1), 0);
    }
    // Without leases, the keeper writes nothing.
    fleet_run(fleet, 2 * SECOND);
    const uint64_t commits = gateway_stats(etcds[1]->config.gateway).one_phase;
    fleet_run(fleet, 15 * SECOND);
    assert_int_equal(gateway_stats(etcds[1]->config.gateway).one_phase, commits);
}

TEST(test_a_clock_jump_and_a_restart_end_no_lease) {
    grant(1, 600);
    for (uint32_t node = 1; node <= 3; node++) {
        stop_node(node);
        fleet->nodes[node].wall_offset_us = INT64_C(1000000) * HOUR;
        start_node(node);
    }
    fleet_run(fleet, 100 * SECOND);
    assert_in_range(time_to_live(1)->ttl, 498, 510);
}

TEST(test_a_stalled_keeper_does_not_catch_up) {
    pause_keeper();
    grant(1, 3);
    run_paused(SECOND);
    fleet_run(fleet, 10 * SECOND);
    assert_int_equal(keep_alive(2, 1), 3);
    run_paused(2800);
    assert_int_equal(time_to_live(1)->grantedttl, 3);
}

TEST(test_a_second_keeper_does_not_set_the_clock_back) {
    grant(1, HOUR);
    create_paused(1);
    pause_after(COMMAND_SCAN, RESERVED "q");
    fleet_run(fleet, 4 * SECOND);
    stop_keeper();
    const int64_t ttl = time_to_live(1)->ttl;
    run_paused(100);
    assert_true(time_to_live(1)->ttl <= ttl);
}

TEST(test_short_lived_keepers_end_a_lease) {
    grant(1, 2);
    for (uint32_t i = 1; i < 20; i++) {
        lead(LEFT, 1 + i % 3);
        fleet_run(fleet, 650);
    }
    assert_int_equal(time_to_live(1)->ttl, -1);
}

TEST(test_an_unfinished_keyspace_keeps_its_leases) {
    stop_keeper();
    grant(1, 2);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(time_to_live(1)->ttl, 1);
    etcds[1]->config.is_in_use = NULL;
    AWAIT(time_to_live(1)->ttl == -1)
}

TEST(test_a_delayed_renewal_keeps_the_later_deadline) {
    struct test_stream stream;
    grant(1, 60);
    fleet_run(fleet, 2 * SECOND);
    create_paused(2);
    stream_open(&stream, PAUSED, &etcd_lease_keep_alive, KEEP_ALIVE(1));
    pause_after(COMMAND_READ, RESERVED);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(keep_alive(3, 1), 60);
    run_paused(200);
    stream_close(&stream);
    assert_int_equal(stream.count, 1);
    assert_in_range(time_to_live(1)->ttl, 58, 59);
}

TEST(test_a_renewal_stops_an_expiry) {
    pause_keeper();
    grant(1, 2);
    (void)put(1, "a", "", 1);
    pause_after(COMMAND_READ, "a");
    assert_int_equal(keep_alive(2, 1), 2);
    run_paused(SECOND);
    assert_non_null(get(1, "a"));
}

TEST(test_renewals_follow_each_other_without_a_pause) {
    enum { COUNT = 10 };
    for (int64_t id = 1; id <= COUNT; id++) {
        grant(id, 60);
    }
    fleet_run(fleet, 2 * SECOND);
    stop_keeper();
    uint64_t first_ns = 0;
    for (int64_t id = 1; id <= COUNT; id++) {
        const uint64_t start_ns = fleet->now_ns;
        assert_int_equal(keep_alive(3, id), 60);
        if (id == 1) { first_ns = fleet->now_ns - start_ns; }
        // The first can be a round trip faster. That is far less than any useful pause.
        assert_true(fleet->now_ns - start_ns <= first_ns + 2 * MS * FLEET_STEP_MS);
    }
}

static struct txn_id sent_txn;
static uint32_t sent_copies;

// Loses all responses from the first copy of a commit until the second.
static bool forces_a_second_copy(enum peer_message_type type, struct slice body) {
    struct command_request request;
    if (type == PEER_REQUEST && command_request_decode(body, &request) == STATUS_OK &&
        request.kind == COMMAND_COMMIT) {
        sent_txn = command_commit_mutations(request.payload).txn;
        sent_copies++;
    }
    return type == PEER_RESPONSE && sent_copies == 1;
}

static enum status stored_outcome(void) {
    struct command_outcome outcome;
    return apply_outcome(etcds[3]->config.apply, (struct shard_id){THIRD}, sent_txn, &outcome);
}

TEST(test_a_renewal_stores_no_outcome_and_may_be_resent) {
    grant(1, 60);
    fleet_run(fleet, 4 * SECOND);
    stop_keeper();
    fleet->drops = forces_a_second_copy;
    assert_int_equal(keep_alive(2, 1), 60);
    assert_true(sent_copies >= 2);
    assert_int_equal(stored_outcome(), STATUS_NOT_FOUND);
    assert_in_range(time_to_live(1)->ttl, 59, 60);
    assert_int_equal(reserved_count(ETCD_KEY_QUEUE), 1);
    // A second copy of a grant would report that the lease exists.
    sent_copies = 0;
    (void)request_succeeds(2, etcd_lease_grant, GRANT(2, 60));
    assert_true(sent_copies >= 2);
    assert_int_equal(stored_outcome(), STATUS_OK);
}

// --- Revocation ---

// Leaves a revocation of lease 1 just before its first commit.
static void begin_revoke(struct request *request) {
    grant(1, HOUR);
    (void)put(1, "a", "", 1);
    create_paused(2);
    request_start(request, PAUSED, etcd_lease_revoke, REVOKE(1));
    pause_after(COMMAND_READ, "a");
}

TEST(test_revocation_spares_a_detached_key) {
    struct request request;
    begin_revoke(&request);
    (void)put(1, "a", "", 0);
    run_paused(SECOND);
    assert_non_null(request.response);
    assert_non_null(get(1, "a"));
    assert_int_equal(reserved_count(ETCD_KEY_INDEX), 0);
}

static void seal_by_conflicts(struct request *request) {
    begin_revoke(request);
    for (uint32_t i = 0; i < 2; i++) {
        (void)put(1, "z", "", 1);
        pause_after(COMMAND_COMMIT, "");
        pause_after(COMMAND_READ, "a");
    }
}

TEST(test_revocation_overcomes_constant_puts) {
    struct request request;
    seal_by_conflicts(&request);
    request_fails(1, etcd_kv_put, MESSAGE(PutRequest, put_request, .key = binary("z"), .lease = 1),
                  &etcd_error_lease_not_found);
    run_paused(SECOND);
    assert_non_null(request.response);
    assert_null(get(1, "z"));
}

static void seal_large_lease(struct request *request) {
    stop_keeper();
    grant(-1, HOUR);
    put_many(-1, MANY_KEYS);
    create_paused(2);
    request_start(request, PAUSED, etcd_lease_revoke, REVOKE(-1));
    pause_after(COMMAND_COMMIT, "");
    assert_int_equal(keep_alive(1, -1), 0);
}

static struct mvcc_version deletion_of(const char *key) {
    uint8_t full[SHARD_KEY_SIZE_MAX];
    struct mvcc_version version;
    fleet_run(fleet, SECOND);
    assert_int_equal(mvcc_read_stored(apply_reader(etcds[2]->config.apply),
                                      shard_full_key(keyspace, slice_from_string(key), full),
                                      HLC_MAX, &version),
                     STATUS_NOT_FOUND);
    return version;
}

static bool was_deleted_by_ann(const char *key) {
    struct codec_reader r;
    struct command_writer writer;
    codec_reader_init(&r, deletion_of(key).writers);
    return command_writers_next(&r, &writer) && slice_equal(writer.user, SLICE_LITERAL("ann"));
}

TEST(test_the_keeper_finishes_a_revocation) {
    struct request request;
    command_stamp_init(&request_caller.stamp, SLICE_LITERAL("ann"), SLICE_EMPTY);
    seal_large_lease(&request);
    request.call.cancel(&request.call);
    assert_int_equal(time_to_live(-1)->ttl, 0);
    etcds[1]->config.is_in_use = NULL;
    AWAIT(time_to_live(-1)->ttl == -1)
    assert_null(get(1, "k4899"));
    assert_true(was_deleted_by_ann("k4899"));
}

TEST(test_a_reused_id_names_a_new_lease) {
    struct request request;
    command_stamp_init(&request_caller.stamp, SLICE_LITERAL("ann"), SLICE_EMPTY);
    seal_large_lease(&request);
    command_stamp_init(&request_caller.stamp, SLICE_LITERAL("bob"), SLICE_EMPTY);
    grant(-1, HOUR);
    run_paused(SECOND);
    assert_non_null(request.response);
    assert_null(get(1, "k4899"));
    assert_int_equal(time_to_live(-1)->grantedttl, HOUR);
    assert_true(was_deleted_by_ann("k0000"));
    assert_true(was_deleted_by_ann("k4899"));  // the grant only finished the revocation
}

static bool permits_k(void *ctx, enum etcd_access access, struct slice start, struct slice end) {
    (void)ctx, (void)access;
    return end.size == 0 && slice_has_prefix(shard_user_key(start), SLICE_LITERAL("k"));
}

TEST(test_revocation_needs_permission_for_every_key) {
    grant(1, HOUR);
    put_many(1, MANY_KEYS);
    (void)put(1, "z", "", 1);
    request_caller.permits = permits_k;
    request_fails(2, etcd_lease_revoke, REVOKE(1), &etcd_error_permission_denied);
    request_fails(2, etcd_lease_time_to_live, TIME_TO_LIVE(1), &etcd_error_permission_denied);
    request_caller.permits = NULL;
    (void)put(1, "z", "", 0);
    request_caller.permits = permits_k;
    assert_int_equal(time_to_live(1)->n_keys, MANY_KEYS);
    command_stamp_init(&request_caller.stamp, SLICE_LITERAL("ann"), SLICE_EMPTY);
    stop_keeper();
    revoke_lease(1);
    assert_null(get(1, "k0000"));
    assert_null(get(1, "k4899"));
    assert_true(was_deleted_by_ann("k4899"));
}

// Puts kA, kB and so on.
static void put_large_values(uint8_t last) {
    static uint8_t value[1 << 20];
    for (uint8_t key[] = "kA"; key[1] <= last; key[1]++) {
        (void)request_succeeds(1, etcd_kv_put,
                               MESSAGE(PutRequest, put_request, .key = {2, key},
                                       .value = {sizeof(value), value}, .lease = 1));
    }
}

TEST(test_values_larger_than_a_read_are_revoked) {
    grant(1, HOUR);
    put_large_values('c');
    revoke_lease(1);
    assert_null(get(1, "kA"));
    assert_null(get(1, "kc"));
}

static void expect_atomic_revocation(void) {
    (void)put(1, "a", "", 1);
    (void)put(1, "z", "", 1);
    revoke_lease(1);
    assert_int_not_equal(deletion_of("a").ts.v, 0);
    assert_int_equal(deletion_of("a").ts.v, deletion_of("z").ts.v);
    assert_int_equal(reserved_count(ETCD_KEY_INDEX), 0);
}

TEST(test_former_keys_do_not_divide_a_revocation) {
    stop_keeper();
    grant(1, HOUR);
    put_many(1, MANY_KEYS);
    put_many(0, MANY_KEYS);
    expect_atomic_revocation();
    assert_non_null(get(1, "k0000"));
}

TEST(test_a_split_index_does_not_divide_a_revocation) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    grant(1, HOUR);
    start_split(etcd_index_key(keyspace, 1, SLICE_LITERAL("k"), key), false);
    AWAIT(catalog_shard(fleet_catalog(fleet, 1), (struct shard_id){THIRD + 1}) != NULL)
    expect_atomic_revocation();
}

TEST(test_the_largest_atomic_lease_has_former_keys) {
    stop_keeper();
    grant(1, HOUR);
    put_many(1, 4800);
    put_many(0, 800);
    (void)put(1, "k4798", "", 0);
    (void)put(1, "k4799", "", 0);
    expect_atomic_revocation();
}

// The keys have just under 3.5 MiB, so their index rows take two scans.
TEST(test_long_keys_do_not_divide_a_revocation) {
    grant(1, HOUR);
    put_padded(1, 3900, 936);
    expect_atomic_revocation();
}

TEST(test_keys_larger_than_a_page_are_revoked) {
    grant(1, HOUR);
    put_padded(1, 3800, 1000);
    assert_int_equal(time_to_live(1)->n_keys, 3800);
    revoke_lease(1);
    const Etcdpb__RangeResponse *left = request_succeeds(
        1, etcd_kv_range,
        MESSAGE(RangeRequest, range_request, .key = binary("k"), .range_end = binary("l")));
    assert_int_equal(left->count, 0);
}

TEST(test_pruning_spares_a_reattached_key) {
    pause_keeper();
    grant(1, HOUR);
    grant(2, HOUR);
    put_many(1, 600);
    put_many(2, 600);
    pause_after(COMMAND_READ, "k");
    (void)put(1, "k0007", "", 1);
    run_paused(3 * SECOND);
    assert_int_equal(reserved_count(ETCD_KEY_INDEX), 600);
    revoke_lease(1);
    assert_null(get(1, "k0007"));
}

// --- Many leases ---

TEST(test_many_leases_are_renewed_together_and_expire) {
    enum { COUNT = 600, AT_ONCE = 100 };
    static struct request requests[AT_ONCE];
    for (int64_t id = 1; id <= COUNT;) {
        for (uint32_t i = 0; i < AT_ONCE; i++) {
            request_start(&requests[i], 2, etcd_lease_grant, GRANT(id++, 5));
        }
        for (uint32_t i = 0; i < AT_ONCE; i++) {
            assert_non_null(request_wait(&requests[i]));
        }
    }
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(leases()->n_leases, COUNT);
    // A client that does not read is throttled.
    struct test_stream stream;
    uint32_t sent = 1;
    stream_open(&stream, 2, &etcd_lease_keep_alive, KEEP_ALIVE(2));
    stream.is_full = true;
    while (stream.wants_request) {
        assert_true(sent++ < 2000);
        stream_send(&stream, KEEP_ALIVE(INT64_C(2) * sent));
    }
    const uint64_t commits = gateway_stats(etcds[2]->config.gateway).one_phase;
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(gateway_stats(etcds[2]->config.gateway).one_phase, commits + 1);
    assert_int_equal(stream.count, 0);
    stream.is_full = false;
    etcd_lease_keep_alive.writable(&stream.stream);
    assert_int_equal(stream.count, sent);
    stream_close(&stream);
    assert_int_equal(leases()->n_leases, COUNT / 2);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(leases()->n_leases, 0);
}

static void make_deaf_to(uint64_t shard) {
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].deaf_to_shard = shard;
    }
}

TEST(test_an_unavailable_shard_does_not_stop_other_expiries) {
    for (int64_t id = 1; id <= 200; id++) {
        grant(id, 60);
        (void)put(1, (char[]){'k', (char)id, 0}, "", id);
    }
    grant(201, 60);
    make_deaf_to(RIGHT);
    fleet_run(fleet, 68 * SECOND);
    assert_int_equal(time_to_live(201)->ttl, -1);
    assert_int_equal(leases()->n_leases, 200);
    make_deaf_to(0);
    AWAIT(leases()->n_leases == 0)
}

// Regression: a probe that had to read in smaller batches was refused in favor of itself.
TEST(test_large_values_expire_after_an_outage) {
    grant(1, 20);
    put_large_values('Q');
    make_deaf_to(RIGHT);
    fleet_run(fleet, 30 * SECOND);
    assert_int_equal(leases()->n_leases, 1);
    make_deaf_to(0);
    fleet_run(fleet, 30 * SECOND);
    assert_int_equal(leases()->n_leases, 0);
}

// Regression: every attempt had the same deadline, and started over. The keeper's own replica of
// the keys is behind, so each batch takes a round trip.
TEST(test_a_large_lease_expires_over_slow_links) {
    grant(1, 10);
    put_many(1, 4000);
    fleet->nodes[1].deaf_to_shard = RIGHT;
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].delay_ms = 250;
    }
    fleet_run(fleet, 90 * SECOND);
    assert_int_equal(leases()->n_leases, 0);
    assert_int_equal(deletion_of("k0000").ts.v, deletion_of("k3999").ts.v);
}

// --- Repair ---

static void expect_ok(struct etcd_op *op) {
    assert_int_equal(op->status, STATUS_OK);
}

// Deletes the reserved rows of some kinds. The repair marker, if not among them, becomes outdated.
static void lose(const char *kinds) {
    enum { KINDS_MAX = 5 };
    uint8_t keys[1 + KINDS_MAX][2][ETCD_RESERVED_KEY_SIZE];
    struct command_mutation writes[1 + KINDS_MAX] = {
        {COMMAND_PUT, etcd_reserved_key(keyspace, ETCD_KEY_REPAIRED, keys[0][0]),
         .value = SLICE_LITERAL("outdated")}};
    uint32_t count = strchr(kinds, ETCD_KEY_REPAIRED) == NULL ? 1 : 0;
    for (; *kinds != 0; kinds++, count++) {
        writes[count] = (struct command_mutation){
            COMMAND_DELETE_RANGE, etcd_reserved_key(keyspace, (uint8_t)*kinds, keys[count][0]),
            .value = etcd_reserved_key(keyspace, (uint8_t)(*kinds + 1), keys[count][1])};
    }
    stop_keeper();
    struct etcd_op op;
    etcd_op_init(&op, etcds[3], &request_caller, NULL);
    op.deadline_ns = fleet->now_ns + request_timeout_ms * MS;
    etcd_op_commit(&op, &(struct command_commit){.mutation_count = count, .mutations = writes},
                   expect_ok);
    AWAIT(op.done == NULL)
    etcd_op_deinit(&op);
    etcds[1]->config.is_in_use = NULL;
}

static void note_loss(void *ctx, enum log_level level, const char *line, size_t size) {
    (void)level;
    static const char event[] = "etcd.lease.missing";
    *(bool *)ctx |= memmem(line, size, event, sizeof(event) - 1) != NULL;
}

TEST(test_damaged_leases_are_repaired) {
    const char *const losses[] = {"", "q", "n", "x", "t", "m", "mn", "mnqtx"};
    put_many(0, 600);
    for (size_t i = 0; i < sizeof(losses) / sizeof(losses[0]); i++) {
        grant(1, 12);
        grant(2, 12);
        (void)put(1, "z", "", 1);
        lose(losses[i]);
        bool was_logged = false;
        log_set_sink(note_loss, &was_logged);
        log_set_level(LOG_LEVEL_WARN);
        fleet_run(fleet, 10 * SECOND);
        log_set_level(LOG_LEVEL_ERROR);
        log_set_sink(NULL, NULL);
        assert_int_equal(was_logged, losses[i][0] == ETCD_KEY_LEASE);
        assert_int_equal(get(1, "z") == NULL, losses[i][0] == ETCD_KEY_LEASE);
        fleet_run(fleet, 12 * SECOND);
        assert_null(get(1, "z"));
        for (const char *kind = "mnqx"; *kind != 0; kind++) {
            assert_int_equal(reserved_count((uint8_t)*kind), 0);
        }
    }
    assert_non_null(get(1, "k0599"));
}

TEST(test_a_repair_keeps_the_revoker) {
    struct request request;
    command_stamp_init(&request_caller.stamp, SLICE_LITERAL("ann"), SLICE_EMPTY);
    stop_keeper();
    seal_by_conflicts(&request);
    request.call.cancel(&request.call);
    lose("q");
    fleet_run(fleet, 10 * SECOND);
    assert_true(was_deleted_by_ann("z"));
}

// Regression: a backup from before the first repair has no marker, and its copy has no recovery.
TEST(test_restored_leases_are_repaired) {
    grant(1, 12);
    (void)put(1, "z", "", 1);
    lose("mnqr");
    const struct hlc_ts now = hlc_from_wall(fleet_true_time_us(fleet));
    struct codec_writer w = fleet_writer(fleet);
    command_fence_order_encode(&w, &(struct command_fence_order){COMMAND_FENCE_CREATED, .at = now});
    uint8_t key[SHARD_KEYSPACE_PREFIX_SIZE];
    assert_int_equal(
        fleet_call(fleet, 1, COMMAND_RETAIN, shard_full_key(keyspace, SLICE_EMPTY, key)),
        STATUS_OK);
    fleet_run(fleet, 10 * SECOND);
    assert_null(get(1, "z"));
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
