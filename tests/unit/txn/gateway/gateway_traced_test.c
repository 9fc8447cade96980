// SPDX-License-Identifier: Apache-2.0
// What a gateway does with the trace and the stamp in front of a commit.
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"
#include "txn/command/command_context.h"

TEST(test_gateway_forwards_the_trace) {
    struct world *world = world_create(4, 4);
    struct client client;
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
    client.call.key = emit.key;
    client.call.key_high = SLICE_EMPTY;
    client.call.payload = buf_slice(&client.payload);
    client.ended = 0;
    gateway_start(world->gateway, &client.call);
    struct router_call *sent = world_find(world, COMMAND_COMMIT, WORLD_A);
    assert_int_equal(command_commit_verify(sent->payload), STATUS_OK);
    assert_true(command_trace_of(sent->payload).present);
    world_silence(world, sent, STATUS_UNKNOWN_OUTCOME);
    world_destroy(world);
    client_deinit(&client);
}

TEST(test_gateway_stamps_each_part) {
    struct world *world = world_create(4, 4);
    struct client client;
    struct command_stamp stamp;
    client_init(&client);
    command_stamp_init(&stamp, SLICE_LITERAL("ann"), SLICE_LITERAL("why"));
    const struct command_mutation writes[] = {
        {COMMAND_EMIT, KEY("a"), .value = SLICE_LITERAL("\0\0\1\0\0\0\0\0")},
        {COMMAND_DELETE, .key = KEY("h")}};
    struct command_commit commit = {.txn = {{1}}, .mutation_count = 1, .mutations = writes};
    client_commit(world, &client, 1, 100, &commit);
    world_silence(world, &client.call, STATUS_UNKNOWN_OUTCOME);
    commit.mutation_count = 2;
    struct codec_writer w = codec_rewrite(&client.payload);
    command_trace_encode(&w, &(struct command_trace){true, .id = {1}, .parent = {2}}, &commit);
    command_stamp_encode(&w, &stamp);
    command_commit_encode(&w, &commit);
    client.call.key = writes[0].key;
    client.call.key_high = writes[1].key;
    client.call.payload = buf_slice(&client.payload);
    client.ended = 0;
    gateway_start(world->gateway, &client.call);
    for (int i = 0; i < 2; i++) {
        struct command_prepare_view prepare;
        assert_non_null(world_prepare(world, i == 0 ? WORLD_A : WORLD_B, &prepare));
        assert_true(
            slice_equal(command_stamp_of(prepare.part), slice_make(stamp.bytes, stamp.size)));
        assert_int_equal(command_trace_of(prepare.part).present, i == 0);
    }
    world_destroy(world);
    client_deinit(&client);
}
