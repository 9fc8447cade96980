// SPDX-License-Identifier: Apache-2.0
// Fair sharing on whole nodes: a gateway learns from heartbeats that another keyspace is active.
#include "controlplane/node/node_limits.h"
#include "dataplane/obs/log.h"
#include "tests/sim/fleet.h"
#include "txn/gateway/gateway_share.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define GREEDY_KEY SLICE_LITERAL("\0\0\0\1k")
#define QUIET_KEY  SLICE_LITERAL("\0\0\0\2k")
#define TIMEOUT_NS UINT64_C(1000000000)
enum { NODES = 3, BURST = 20 };

struct client {
    struct router_call call;  // first
    struct buf payload;
    bool has_committed;
};

static void on_done(struct router_call *call, const struct router_result *result) {
    ((struct client *)call)->has_committed = result->status == STATUS_OK;
}

// Commits a burst through node 1, and returns how many of its puts started at once.
static uint64_t burst(struct fleet *fleet) {
    struct gateway *gateway = node_core_gateway(fleet->nodes[1].core);
    const uint64_t before = gateway_stats(gateway).one_phase;
    const struct command_mutation put = {COMMAND_PUT, .key = GREEDY_KEY};
    struct client clients[BURST] = {0};
    for (struct client *at = clients; at < clients + BURST; at++) {
        struct command_commit commit = {.mutation_count = 1, .mutations = &put};
        codec_store_u64(commit.txn.v, ++fleet->txn_count);
        buf_init(&at->payload, COMMAND_PAYLOAD_SIZE_MAX);
        struct codec_writer w = codec_rewrite(&at->payload);
        command_commit_encode(&w, &commit);
        at->call = (struct router_call){COMMAND_COMMIT, put.key, .payload = buf_slice(&at->payload),
                                        .deadline_ns = fleet->now_ns + TIMEOUT_NS, .done = on_done};
        gateway_share_start(gateway, &at->call);
    }
    const uint64_t started = gateway_stats(gateway).one_phase - before;
    fleet->nodes[1].touched = true;
    fleet_run(fleet, 1000);
    for (struct client *at = clients; at < clients + BURST; at++) {
        assert_true(at->has_committed);
        buf_deinit(&at->payload);
    }
    return started;
}

static void test_sharing_follows_a_keyspace_on_another_gateway(void **state) {
    (void)state;
    struct fleet *fleet = fleet_create(NODES);
    assert_int_equal(fleet_keyspace(fleet, "greedy", 1), STATUS_OK);
    assert_int_equal(fleet_keyspace(fleet, "quiet", 1), STATUS_OK);
    node_core_share_fairly(fleet->nodes[1].core, GATEWAY_SHARE_COST_MIN);
    fleet_run(fleet, 5000);
    assert_int_equal(burst(fleet), BURST);
    for (uint32_t i = 1; i <= 40; i++) {
        assert_int_equal(fleet_put(fleet, 2, QUIET_KEY, i), STATUS_OK);
        fleet_run(fleet, 100);
    }
    assert_int_equal(burst(fleet), 2);  // a round trip of 10 ms doubles the window
    fleet_run(fleet, 30000);
    assert_int_equal(burst(fleet), BURST);
    fleet_destroy(fleet);
}

int main(void) {
    log_set_level(LOG_LEVEL_ERROR);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sharing_follows_a_keyspace_on_another_gateway),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
