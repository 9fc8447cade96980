// SPDX-License-Identifier: Apache-2.0
// What a gateway does with the trace in front of a commit.
#include "tests/unit/txn/gateway/gateway_world.h"
#include "txn/command/command_trace.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

// Goal: replicas of a release before version 5 never meet a trace.
static void test_gateway_leaves_the_trace_out_before_version_5(void **state) {
    struct world *world = world_create(4, 4);
    struct client client;
    (void)state;
    client_init(&client);
    const struct command_trace trace = {.present = true, .id = {1}, .parent = {2}};
    const struct command_mutation emit = {COMMAND_EMIT, KEY("a"),
                                          .value = SLICE_LITERAL("\0\0\1\0\0\0\0\0")};
    const struct command_commit commit = {.txn = {{1}}, .mutation_count = 1, .mutations = &emit};
    struct codec_writer w;
    client_commit(world, &client, 1, 100, &commit);
    world_silence(world, &client.call, STATUS_UNKNOWN_OUTCOME);
    buf_reset(&client.payload);
    codec_writer_init(&w, &client.payload);
    command_trace_encode(&w, &trace, &commit);
    command_commit_encode(&w, &commit);
    for (uint32_t version = CLUSTER_VERSION_4; version <= CLUSTER_VERSION_5; version++) {
        world->env.cluster_version = &version;
        client.call.key = emit.key;
        client.call.key_high = SLICE_EMPTY;
        client.call.payload = buf_slice(&client.payload);
        client.ended = 0;
        gateway_start(world->gateway, &client.call);
        struct router_call *sent = world_find(world, COMMAND_COMMIT, WORLD_A);
        assert_int_equal(command_commit_verify(sent->payload), STATUS_OK);
        assert_int_equal(command_trace_of(sent->payload).present, version == CLUSTER_VERSION_5);
        world_silence(world, sent, STATUS_UNKNOWN_OUTCOME);
    }
    world->env.cluster_version = NULL;
    world_destroy(world);
    client_deinit(&client);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_gateway_leaves_the_trace_out_before_version_5),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
