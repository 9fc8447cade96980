// SPDX-License-Identifier: Apache-2.0
// Requests of another node at the leader of a shard, with a sound envelope and any payload, and
// answers with a known id and any rest. Input: a row of pieces with their sizes in front; the first
// byte of a request is its kind, the second its shard.
#include "tests/fuzz/fuzz.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/command/command_claim.h"
#include "txn/command/command_txn.h"
#include "txn/command/command_versions.h"

enum { BUF_MAX = 64 << 20, PIECES_MAX = 16, SENDER = 2, LEADER = 1, FAR_MS = 100 };

static bool next_piece(struct codec_reader *r, struct slice *out) {
    if (codec_remaining(r) == 0) { return false; }
    *out = codec_get_slice(r, BUF_MAX);
    return r->status == STATUS_OK;
}

// See decisions/0015.
static bool decides_commit(struct slice command) {
    struct command_resolve_reader r;
    struct command_resolution item;
    if (command_resolve_open(&r, command) != STATUS_OK) { return false; }
    for (uint32_t i = 0; i < r.count && command_resolve_next(&r, &item) == STATUS_OK; i++) {
        if (item.decision == COMMAND_DECIDE_COMMIT) { return true; }
    }
    return false;
}

static void send_request(struct world *world, uint64_t sequence, struct slice piece) {
    static const struct shard_id shards[] = {{16}, {17}, {1}, {99}};
    if (piece.size < 2) { return; }
    const struct slice payload = slice_make(piece.data + 2, piece.size - 2);
    if (decides_commit(payload)) { return; }
    const uint32_t kinds = COMMAND_KIND_COUNT - COMMAND_COMMIT;
    const struct world_node *sender = world_node(world, SENDER);
    const struct command_request request = {
        .id = sequence,
        .boot = 77,
        .sequence = sequence,
        .kind = (enum command_kind)(COMMAND_COMMIT + piece.data[0] % kinds),
        .shard = shards[piece.data[1] % 4],
        .epoch = WORLD_EPOCH,
        .hlc = hlc_peek(&sender->hlc, env_wall_us(&sender->env)),
        .budget_us = 20000,
        .payload = payload};
    struct buf body;
    struct codec_writer w;
    buf_init(&body, BUF_MAX);
    codec_writer_init(&w, &body);
    command_request_encode(&w, &request);
    ASSERT(w.status == STATUS_OK);
    struct world_node *leader = world_node(world, LEADER);
    (void)!participant_on_request(leader->participant, (struct node_id){SENDER}, buf_slice(&body));
    world_turn(leader);
    buf_deinit(&body);
}

static void run_request(struct slice in) {
    struct world *world = world_create_led();
    struct codec_reader r;
    struct slice piece;
    codec_reader_init(&r, in);
    for (uint64_t i = 1; i <= PIECES_MAX && next_piece(&r, &piece); i++) {
        send_request(world, i, piece);
        world_run(world, i % 2);
    }
    world_run(world, FAR_MS);
    world_destroy(world);
}

static void put_request(struct buf *out, uint8_t kind, const struct world_call *call) {
    struct codec_writer w;
    codec_writer_init(&w, out);
    codec_put_varint(&w, call->payload.size + 2);
    codec_put_u8(&w, (uint8_t)(kind - COMMAND_COMMIT));
    codec_put_u8(&w, 0);
    codec_put_raw(&w, buf_slice(&call->payload));
}

static void put_emit(struct world_node *node, struct world_call *call) {
    const struct command_mutation emit = {COMMAND_EMIT, KEY("a"),
                                          .value = SLICE_LITERAL("\0\0\1\0\0\0\0\1v")};
    world_commit(node, call, 9, FAR_MS,
                 &(struct command_commit){.mutation_count = 1, .mutations = &emit});
}

static void seed_effects(struct world_node *node, struct world_call calls[3], struct buf *out) {
    struct codec_writer w;
    put_emit(node, &calls[0]);
    put_request(out, COMMAND_COMMIT, &calls[0]);
    world_act(node, &calls[1],
              &(struct command_act){COMMAND_SKIP, .effect = {KEY("a"), 1, {{5}, 0}}});
    put_request(out, COMMAND_ACTS, &calls[1]);
    calls[2] = (struct world_call){0};
    buf_init(&calls[2].payload, BUF_MAX);
    codec_writer_init(&w, &calls[2].payload);
    command_outbox_encode(&w, &(struct command_outbox){1, {.key = KEY("")}, KEY("z"), 5, false});
    put_request(out, COMMAND_OUTBOX, &calls[2]);
    put_request(out, COMMAND_TALLY, &calls[2]);
}

static void seed_request(const struct fuzz_seeds *seeds) {
    struct world *world = world_create_led();
    struct world_node *node = world_node(world, SENDER);
    struct world_call calls[11];
    struct buf buf;
    buf_init(&buf, BUF_MAX);
    const struct world_part part = {.id = 5,
                                    .attempt = 1000,
                                    .begin = {1000},
                                    .key = KEY("a"),
                                    .value = SLICE_LITERAL("v"),
                                    .home = true};
    const struct command_scan scan = {.start = KEY("a"), .end = KEY("c"), .row_limit = 5};
    const struct command_claim hold = {.kind = COMMAND_CLAIM_TAKE,
                                       .txn = world_txn_id(7),
                                       .begin = {1000},
                                       .lease_ms = 10,
                                       .key = KEY("a")};
    world_put(node, &calls[0], 1, KEY("a"), SLICE_LITERAL("v"));
    put_request(&buf, COMMAND_COMMIT, &calls[0]);
    world_read(node, &calls[1], KEY("a"), NULL);
    put_request(&buf, COMMAND_READ, &calls[1]);
    world_scan(node, &calls[2], &scan);
    put_request(&buf, COMMAND_SCAN, &calls[2]);
    world_versions(node, &calls[3], KEY("a"), 3);
    put_request(&buf, COMMAND_VERSIONS, &calls[3]);
    fuzz_seed_buf(seeds, &buf);
    world_prepare(node, &calls[4], &part, FAR_MS);
    put_request(&buf, COMMAND_PREPARE, &calls[4]);
    world_txn_status(node, &calls[5], 5, KEY("a"));
    put_request(&buf, COMMAND_TXN_STATUS, &calls[5]);
    world_resolve(node, &calls[6], &part, COMMAND_DECIDE_ABORT, HLC_ZERO);
    put_request(&buf, COMMAND_RESOLVE, &calls[6]);
    world_claim(node, &calls[7], &hold, FAR_MS);
    put_request(&buf, COMMAND_CLAIM, &calls[7]);
    fuzz_seed_buf(seeds, &buf);
    seed_effects(node, calls + 8, &buf);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
    world_run(world, 4000);
    for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
        world_call_deinit(&calls[i]);
    }
    world_destroy(world);
}

// First byte: of the answer's envelope; the sender is the node that was asked.
static void run_response(struct slice in) {
    struct world *world = world_create_led();
    struct world_node *node = world_node(world, SENDER);
    struct world_call calls[2];
    struct command_request asked;
    struct buf body;
    struct codec_writer w;
    world_read_within(node, &calls[0], KEY("a"), NULL, FAR_MS);
    world_run(world, 1);
    world->cut = LEADER;
    world_read_within(node, &calls[1], KEY("b"), NULL, FAR_MS);
    buf_init(&body, BUF_MAX);
    codec_writer_init(&w, &body);
    if (world->kept_request != NULL &&
        command_request_decode(bytes_slice(world->kept_request), &asked) == STATUS_OK) {
        codec_put_u64(&w, asked.id);
        codec_put_raw(&w, in);
        (void)!router_on_response(node->router, (struct node_id){LEADER}, buf_slice(&body));
        world_turn(node);
    }
    world->cut = 0;
    world_run(world, 2 * FAR_MS);
    world_call_deinit(&calls[0]);
    world_call_deinit(&calls[1]);
    buf_deinit(&body);
    world_destroy(world);
}

static void seed_response(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w;
    buf_init(&buf, BUF_MAX);
    codec_writer_init(&w, &buf);
    for (int st = 0; st < STATUS_COUNT; st += 7) {
        command_response_encode(&w, &(struct command_response){.status = (enum status)st,
                                                               .leader = {3},
                                                               .leader_term = 5,
                                                               .detail = SLICE_LITERAL("why"),
                                                               .payload = SLICE_LITERAL("\0\0")});
        fuzz_seed(seeds, slice_make(buf.data + 8, buf.size - 8));
        buf_reset(&buf);
    }
    buf_deinit(&buf);
}

// --- Messages of streams: the first byte of a piece is the type ---

enum { STREAM_TYPES = PEER_CHANGES - PEER_TAKE + 1 };

static struct buf *recorded;

static bool record(struct world *world, const struct world_letter *letter) {
    (void)world;
    if (recorded == NULL || letter->type < PEER_TAKE ||
        (letter->to.v != LEADER && letter->from.v != LEADER)) {
        return false;
    }
    struct codec_writer w;
    codec_writer_init(&w, recorded);
    codec_put_varint(&w, letter->body->size + 1);
    codec_put_u8(&w, (uint8_t)(letter->type - PEER_TAKE));
    codec_put_raw(&w, bytes_slice(letter->body));
    return false;
}

static void answer_later(void *subscription, const struct command_outbox_row *row, uint32_t tries) {
    subscription_answer(
        *(struct subscription **)subscription,
        &(struct command_act){COMMAND_LATER, {row->key, 1, row->position}, .later_ms = tries});
}

static void ignore(void *ctx) {
    (void)ctx;
}

// The ids of subscription and feeds are the same in each run, so recorded messages fit them.
static void run_stream(struct slice in) {
    struct world *world = world_create_led();
    struct world_node *node = world_node(world, LEADER);
    struct world_call calls[2];
    struct codec_reader r;
    struct slice piece;
    put_emit(node, &calls[0]);
    world_put(node, &calls[1], 1, KEY("a"), SLICE_LITERAL("v"));
    world_run(world, 1);
    world->lose = record;
    struct subscription *subscription = subscription_open(
        &node->subscriptions,
        &(struct subscription_config){1, 1, 8, 100, answer_later, .ctx = &subscription});
    struct watch *watch = watch_open(&node->watches, &(struct watch_config){KEY(""),
                                                                            KEY("z"),
                                                                            {in.size % 4 != 3},
                                                                            true,
                                                                            UINT32_MAX,
                                                                            ignore,
                                                                            NULL,
                                                                            .expirations = true});
    world_turn(node);
    codec_reader_init(&r, in);
    for (int i = 0; i < PIECES_MAX; i++) {
        if (next_piece(&r, &piece) && piece.size > 0) {
            const struct world_letter letter = {
                {LEADER},
                {LEADER},
                PEER_TAKE + piece.data[0] % STREAM_TYPES,
                bytes_copy(slice_make(piece.data + 1, piece.size - 1))};
            (void)!world_receive(node, &letter);
            bytes_unref(letter.body);
        }
        world_run(world, 1);
        for (struct command_change change; watch_next(watch, &change);) {}
    }
    world_destroy(world);
    world_call_deinit(&calls[0]);
    world_call_deinit(&calls[1]);
}

static void seed_stream(const struct fuzz_seeds *seeds) {
    struct buf all;
    struct codec_reader r;
    buf_init(&all, BUF_MAX);
    recorded = &all;
    run_stream(SLICE_EMPTY);
    recorded = NULL;
    codec_reader_init(&r, buf_slice(&all));
    const uint8_t *begin = all.data;
    for (struct slice piece; next_piece(&r, &piece); begin = piece.data + piece.size) {
        fuzz_seed(seeds, slice_make(begin, (size_t)(piece.data + piece.size - begin)));
    }
    buf_deinit(&all);
}

const struct fuzz_target fuzz_router_targets[] = {
    {"request", run_request, seed_request, true},
    {"response", run_response, seed_response, true},
    {"stream", run_stream, seed_stream, true},
    {NULL, NULL, NULL, false},
};
