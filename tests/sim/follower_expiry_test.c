// SPDX-License-Identifier: Apache-2.0
// Follower reads of a key that has expired on an idle shard, whose closed timestamp stands still.
// Node 3 leads neither shard.
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/merge_fixture.h"
#include "txn/command/command_expiry.h"
#include "txn/router/router.h"

#include <stddef.h>

static const enum command_consistency LEVELS[] = {COMMAND_ANY, COMMAND_SESSION};

static struct router_call call;
static struct {
    bool has_ended;
    enum command_method method;
    struct hlc_ts timestamp;
    uint32_t found;
} answer;

static void on_answer(struct router_call *ended, const struct router_result *result) {
    assert_int_equal(result->status, STATUS_OK);
    answer.has_ended = true;
    answer.method = result->certificate.method;
    answer.timestamp = result->certificate.timestamp;
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    answer.found = ended->kind == COMMAND_COUNT_ROWS ? (uint32_t)codec_get_varint(&r) : 0;
    for (struct command_row row;
         ended->kind == COMMAND_READ && command_read_row_decode(&r, &row) == STATUS_OK;) {
        answer.found += row.found;
    }
}

static void ask(enum command_kind kind, struct slice key, struct slice key_high) {
    answer.has_ended = false;
    call = (struct router_call){.kind = kind,
                                .key = key,
                                .key_high = key_high,
                                .payload = buf_slice(&fleet->payload),
                                .deadline_ns = fleet->now_ns + 3 * MS * SECOND,
                                .done = on_answer};
    fleet->nodes[3].touched = true;
    gateway_start(node_core_gateway(fleet->nodes[3].core), &call);
    AWAIT(answer.has_ended)
}

// Returns the snapshot of a client that has written a key with this TTL, and waited for 5 s.
static struct command_snapshot write_and_wait(enum command_consistency level, uint64_t ttl_ms) {
    const struct command_mutation put = {COMMAND_PUT, .key = HIGH,
                                         .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = ttl_ms}};
    struct command_commit commit = {.mutation_count = 1, .mutations = &put};
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    assert_int_equal(fleet_put(fleet, 1, LOW, 1), STATUS_OK);
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(&w, &commit);
    ask(COMMAND_COMMIT, HIGH, SLICE_EMPTY);
    fleet_run(fleet, 5 * SECOND);
    return (struct command_snapshot){level, .at_least = level == COMMAND_SESSION ? answer.timestamp
                                                                                 : HLC_ZERO};
}

// Reads the expiring key, or both keys.
static uint32_t get(struct command_snapshot snapshot, uint32_t count) {
    const struct slice keys[] = {HIGH, LOW};
    struct codec_writer w = fleet_writer(fleet);
    command_read_encode(&w, &(struct command_read){snapshot, count, keys});
    ask(COMMAND_READ, keys[count - 1], HIGH);
    return answer.found;
}

static void ask_range(enum command_kind kind, struct command_snapshot snapshot) {
    struct codec_writer w = fleet_writer(fleet);
    command_scan_encode(&w, &(struct command_scan){snapshot, LOW, .row_limit = 1});
    ask(kind, LOW, SLICE_EMPTY);
}

TEST_FIXTURE(setup, teardown);

TEST(test_no_follower_read_shows_a_long_expired_key) {
    for (size_t i = 0; i < sizeof(LEVELS) / sizeof(LEVELS[0]); i++) {
        assert_int_equal(get(write_and_wait(LEVELS[i], SECOND), 1), 0);
        assert_int_equal(get(write_and_wait(LEVELS[i], SECOND), 2), 1);
        ask_range(COMMAND_COUNT_ROWS, write_and_wait(LEVELS[i], SECOND));
        assert_int_equal(answer.found, 1);
        ask_range(COMMAND_PIN, write_and_wait(LEVELS[i], SECOND));
        assert_int_equal(get((struct command_snapshot){COMMAND_AT, .at = answer.timestamp}, 1), 0);
    }
}

TEST(test_a_live_key_is_still_read_from_the_follower) {
    assert_int_equal(get(write_and_wait(COMMAND_ANY, UINT64_C(60) * SECOND), 1), 1);
    assert_int_equal(answer.method, COMMAND_METHOD_APPLIED);
}

TEST(test_a_replica_without_a_leader_serves_what_it_has) {
    const struct command_snapshot snapshot = write_and_wait(COMMAND_ANY, SECOND);
    fleet->nodes[3].side = 1;
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(get(snapshot, 1), 1);
    ask_range(COMMAND_PIN, snapshot);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
