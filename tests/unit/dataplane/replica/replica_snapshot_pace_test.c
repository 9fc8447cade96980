// SPDX-License-Identifier: Apache-2.0
// The share of the loop that chunks get beside other work.
#include "dataplane/replica/replica_snapshot_internal.h"
#include "tests/lib/test.h"

enum { CHUNK_NS = 600000, MS = 1000000 };

static uint64_t now_ns;

static uint64_t read_clock(void *ctx) {
    (void)ctx;
    return now_ns;
}

// Runs a loop whose turns have other work for `busy_ns`, and then idle for `idle_ns`. Returns the
// percentage of the time that went to the chunks of all transfers.
static uint64_t share_of(uint64_t busy_ns, uint64_t idle_ns, uint32_t transfer_count) {
    struct replica_outgoing outgoing[REPLICA_SNAPSHOTS_MAX] = {0};
    struct replica_incoming incoming[REPLICA_SNAPSHOTS_MAX] = {0};
    const struct env env = {.monotonic_ns = read_clock};
    struct replica_table table = {.config.env = &env, .outgoing = outgoing, .incoming = incoming};
    uint64_t chunks_ns = 0;
    for (uint32_t i = 0; i < transfer_count; i++) {
        incoming[i].state = REPLICA_INCOMING_INGESTING;
    }
    for (now_ns = 0; now_ns < UINT64_C(20000) * MS; now_ns += idle_ns) {
        const uint64_t turn_ns = now_ns;
        for (uint32_t i = 0; i < transfer_count; i++) {
            for (; incoming[i].take_at_ns <= now_ns; chunks_ns += CHUNK_NS) {
                now_ns += CHUNK_NS;
                incoming[i].take_at_ns =
                    replica__chunk_due(&table, incoming[i].take_at_ns, now_ns - CHUNK_NS);
            }
        }
        assert_in_range(now_ns - turn_ns, 0, 10 * MS);
        now_ns += busy_ns;
        replica_table_note_busy(&table, now_ns, now_ns - turn_ns);
    }
    return 100 * chunks_ns / now_ns;
}

TEST(test_chunks_get_half_of_an_idle_loop) {
    assert_in_range(share_of(0, MS, 1), 48, 51);
    assert_in_range(share_of(0, MS, 2), 48, 51);
}

TEST(test_chunks_get_a_seventh_of_a_saturated_loop) {
    for (uint64_t turn_ns = MS / 10; turn_ns <= UINT64_C(10) * MS; turn_ns *= 10) {
        assert_in_range(share_of(turn_ns, 0, 1), 13, 16);
        assert_in_range(share_of(turn_ns, 0, 2), 13, 16);
    }
}

TEST(test_a_turn_stays_short_after_a_long_one) {
    assert_in_range(share_of(UINT64_C(200) * MS, 0, 1), 1, 4);
}

TEST(test_a_stall_during_a_chunk_delays_the_next_one_by_a_second_at_most) {
    struct replica_outgoing outgoing[REPLICA_SNAPSHOTS_MAX] = {0};
    struct replica_incoming incoming[REPLICA_SNAPSHOTS_MAX] = {0};
    const struct env env = {.monotonic_ns = read_clock};
    struct replica_table table = {.config.env = &env, .outgoing = outgoing, .incoming = incoming};
    const uint64_t begun_ns = UINT64_C(5000) * MS;
    replica_table_note_busy(&table, begun_ns, begun_ns);
    now_ns = begun_ns + UINT64_C(70) * MS;
    assert_int_equal(replica__chunk_due(&table, begun_ns, begun_ns), begun_ns + UINT64_C(500) * MS);
    for (uint64_t stall_ms = 200; stall_ms < 30000; stall_ms *= 2) {
        now_ns = begun_ns + stall_ms * MS;
        assert_in_range(replica__chunk_due(&table, begun_ns, begun_ns), begun_ns,
                        now_ns + UINT64_C(1000) * MS);
    }
}
