// SPDX-License-Identifier: Apache-2.0
// State machines under input that nobody checked before: entries of a log, commands and deltas of
// the catalogue, chunks of a snapshot. Input is a row of pieces, each with its size in front, so
// that one may build on another.
#include "controlplane/catalog/catalog.h"
#include "controlplane/catalog/catalog_access.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_recover.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/command/command_act.h"
#include "txn/command/command_merge.h"

enum { BUF_MAX = 64 << 20, PIECES_MAX = 64, CATALOG_NODES = 4 };

static bool next_piece(struct codec_reader *r, struct slice *out) {
    if (codec_remaining(r) == 0) { return false; }
    *out = codec_get_slice(r, BUF_MAX);
    return r->status == STATUS_OK;
}

static void put_piece(struct buf *out, struct slice piece) {
    struct codec_writer w;
    codec_writer_init(&w, out);
    codec_put_slice(&w, piece);
    ASSERT(w.status == STATUS_OK);
}

// --- Entries of a data shard ---

static void open_fixture(struct fixture *self) {
    fixture_open(self, sim_engine_create(&(struct sim_engine_options){0}));
    apply_set_range(self->apply, (struct shard_id){1}, SLICE_LITERAL("\0\0\0\1"),
                    SLICE_LITERAL("\0\0\0\2"));
}

static void close_fixture(struct fixture *self) {
    struct engine *engine = self->engine;
    fixture_close(self);
    engine_close(engine);
}

// A commit that creates an expiring counter and returns its value.
static struct slice increment(struct fixture *fixture, uint64_t id) {
    struct buf merge;
    buf_init(&merge, BUF_MAX);
    struct codec_writer w = codec_rewrite(&merge);
    command_merge_encode(
        &w, &(struct command_merge){COMMAND_MERGE_COUNTER, .amount = 3, .returns = true,
                                    .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 9}});
    const struct command_mutation add = {COMMAND_MERGE, SLICE_LITERAL("\0\0\0\1p"),
                                         .value = buf_slice(&merge)};
    w = codec_rewrite(&fixture->payload);
    command_commit_encode(
        &w, &(struct command_commit){fixture_id(id), .mutation_count = 1, .mutations = &add});
    buf_deinit(&merge);
    return buf_slice(&fixture->payload);
}

// An entry that stores retry state for the message of key "a".
static struct slice retry(struct fixture *fixture, uint64_t emitted) {
    struct codec_writer w = codec_rewrite(&fixture->payload);
    const struct command_effect effect = {SLICE_LITERAL("\0\0\0\1a"), 1, {{emitted}, 0}};
    command_act_encode(
        &w, &(struct command_act){COMMAND_RETRY, effect, .retry = {{4, 3, 2, 1}, 1, 500, 9000}});
    return buf_slice(&fixture->payload);
}

static void store_counter_and_retry(struct fixture *fixture) {
    const uint64_t id = ++fixture->next_id;
    ASSERT(fixture_apply(fixture, 1, increment(fixture, id)).status == STATUS_OK);
    const uint64_t emitted = fixture_run(fixture, 1, OPS(EMIT("a", "1", 0))).timestamp.v;
    ASSERT(fixture_apply(fixture, 1, retry(fixture, emitted)).status == STATUS_OK);
}

// Decisions contradict each other only when atomicity is lost, and then replicas stop
// (decisions/0015): a fuzzer would find nothing else.
static bool decides_commit(struct slice command) {
    struct command_resolve_reader r;
    struct command_resolution item;
    if (command_resolve_open(&r, command) != STATUS_OK) { return false; }
    for (uint32_t i = 0; i < r.count && command_resolve_next(&r, &item) == STATUS_OK; i++) {
        if (item.decision == COMMAND_DECIDE_COMMIT) { return true; }
    }
    return false;
}

static void run_apply(struct slice in) {
    struct fixture fixture;
    struct codec_reader r;
    struct slice piece;
    uint64_t digest = 0;
    open_fixture(&fixture);
    codec_reader_init(&r, in);
    for (int i = 0; i < PIECES_MAX && next_piece(&r, &piece); i++) {
        if (!decides_commit(piece)) { (void)fixture_apply(&fixture, 1, piece); }
        if (i % 3 == 2) { fixture.machine->end(fixture.machine->ctx); }
    }
    fixture.machine->end(fixture.machine->ctx);
    ASSERT(fixture_digest_shard(&fixture, (struct shard_id){1}, &digest) == STATUS_OK);
    close_fixture(&fixture);
}

// The input is an import, a request for an export, or a page. What is imported must export again.
static void run_records(struct slice in) {
    struct fixture fixture;
    struct command_export request;
    struct codec_writer w;
    open_fixture(&fixture);
    codec_writer_init(&w, &fixture.payload);
    command_retain_encode(
        &w, &(struct command_retain){COMMAND_RETAIN_PIN, .id = 1, .ttl_us = 9, .effects = true});
    (void)fixture_apply(&fixture, 1, buf_slice(&fixture.payload));
    (void)fixture_run(&fixture, 1, OPS(EMIT("a", "1", 0)));
    if (command_is_import(in)) { (void)fixture_apply(&fixture, 1, in); }
    (void)!command_export_page_decode(in, &(struct command_export_page){0});
    if (command_export_decode(in, &request) != STATUS_OK) {
        request = (struct command_export){.at = {1001}};
    }
    for (request.place.pass = 0; request.place.pass < COMMAND_PASS_COUNT; request.place.pass++) {
        buf_reset(&fixture.payload);
        ASSERT(apply_records_page(fixture.apply, (struct shard_id){1}, &request, &w) !=
               STATUS_CORRUPT);
    }
    fixture.machine->end(fixture.machine->ctx);
    close_fixture(&fixture);
}

static void seed_records(const struct fuzz_seeds *seeds) {
    struct fixture fixture;
    struct buf buf;
    open_fixture(&fixture);
    buf_init(&buf, BUF_MAX);
    store_counter_and_retry(&fixture);
    struct command_export request = {
        .at = fixture_run(&fixture, 1, OPS(EMIT("b", "1", 0))).timestamp};
    for (; request.place.pass < COMMAND_PASS_COUNT; request.place.pass++) {
        struct command_export_page page;
        struct codec_writer w;
        buf_reset(&fixture.payload);
        codec_writer_init(&w, &fixture.payload);
        ASSERT(apply_records_page(fixture.apply, (struct shard_id){1}, &request, &w) == STATUS_OK);
        ASSERT(command_export_page_decode(buf_slice(&fixture.payload), &page) == STATUS_OK);
        codec_writer_init(&w, &buf);
        command_import_encode(&w, &(struct command_import){request.at, .records = page.records});
        fuzz_seed_buf(seeds, &buf);
        command_export_encode(&w, &request);
        fuzz_seed_buf(seeds, &buf);
    }
    buf_deinit(&buf);
    close_fixture(&fixture);
}

static void put_prepare(struct buf *out, uint64_t id, struct slice part) {
    struct buf prepare;
    struct codec_writer w;
    const struct slice anchors[] = {SLICE_LITERAL("\0\0\0\1p"), SLICE_LITERAL("\0\0\0\1z")};
    buf_init(&prepare, BUF_MAX);
    codec_writer_init(&w, &prepare);
    command_prepare_encode(&w, &(struct command_prepare){.txn = fixture_id(id),
                                                         .attempt = {900, 3},
                                                         .begin = {900},
                                                         .participant_count = 2,
                                                         .participants = anchors,
                                                         .part = part});
    put_piece(out, buf_slice(&prepare));
    for (int decision = COMMAND_DECIDE_ABORT; decision < COMMAND_DECISION_COUNT; decision++) {
        buf_reset(&prepare);
        command_resolve_begin(&w, 1);
        command_resolution_encode(
            &w, &(struct command_resolution){.txn = fixture_id(id),
                                             .attempt = {900, 3},
                                             .begin = {900},
                                             .decision = (enum command_decision)decision});
        put_piece(out, buf_slice(&prepare));
    }
    buf_deinit(&prepare);
}

// Every kind of order, each followed by a commit of the restore.
static void put_restore(struct fixture *fixture, struct buf *out) {
    const struct command_mutation put = {COMMAND_PUT, .key = SLICE_LITERAL("\0\0\0\1a")};
    struct command_fence_order order = {
        .restore = {2, 1}, .at = fixture->clock, .decision = COMMAND_FENCE_FINISH, .version = 1};
    struct codec_writer w;
    codec_writer_init(&w, &fixture->payload);
    for (; order.action < COMMAND_FENCE_ACTION_COUNT; order.action++) {
        buf_reset(&fixture->payload);
        command_fence_order_encode(&w, &order);
        put_piece(out, buf_slice(&fixture->payload));
        buf_reset(&fixture->payload);
        command_commit_encode(&w, &(struct command_commit){fixture_id(order.action + 1U),
                                                           .mutation_count = 1, .mutations = &put,
                                                           .restore = order.restore});
        put_piece(out, buf_slice(&fixture->payload));
    }
}

static void seed_apply(const struct fuzz_seeds *seeds) {
    struct fixture fixture;
    struct buf buf;
    open_fixture(&fixture);
    buf_init(&buf, BUF_MAX);
    put_piece(&buf, fixture_commit(&fixture, fixture_id(1), OPS(PUT("a", "1"), PUT("b", "2"))));
    put_piece(&buf, fixture_commit(&fixture, fixture_id(2), OPS(EXISTS("a"), DELETE("a"))));
    put_piece(&buf, fixture_commit(&fixture, fixture_id(3), OPS(DELETE_RANGE("a", "c"))));
    fuzz_seed_buf(seeds, &buf);
    put_piece(&buf, fixture_commit(&fixture, fixture_id(1), OPS(EMIT("a", "1", 0))));
    put_piece(&buf,
              fixture_commit(&fixture, fixture_id(2), OPS(CONSUME("a", fixture.clock.v + 1))));
    fuzz_seed_buf(seeds, &buf);
    put_piece(&buf, fixture_commit(&fixture, fixture_id(1), OPS(EMIT("a", "1", 0))));
    put_piece(&buf, retry(&fixture, fixture.clock.v + 1));
    for (enum command_act_kind kind = COMMAND_LATER; kind < COMMAND_ACT_KIND_COUNT; kind++) {
        struct codec_writer w;
        buf_reset(&fixture.payload);
        codec_writer_init(&w, &fixture.payload);
        command_act_encode(
            &w, &(struct command_act){
                    kind, .effect = {SLICE_LITERAL("\0\0\0\1a"), 1, {{fixture.clock.v + 1}, 0}}});
        put_piece(&buf, buf_slice(&fixture.payload));
    }
    fuzz_seed_buf(seeds, &buf);
    put_restore(&fixture, &buf);
    fuzz_seed_buf(seeds, &buf);
    put_prepare(
        &buf, 4,
        fixture_commit(&fixture, fixture_id(4), OPS(BEFORE("p", 2000), PUT("p", "prepared"))));
    fuzz_seed_buf(seeds, &buf);
    put_piece(&buf, increment(&fixture, 1));
    put_piece(&buf, increment(&fixture, 1));
    put_prepare(&buf, 2, increment(&fixture, 2));
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
    close_fixture(&fixture);
}

// --- Chunks of a snapshot: version, kind, payload; the envelope is made here ---

static void run_snapshot(struct slice in) {
    struct fixture fixture;
    struct codec_reader r;
    struct slice piece;
    struct buf chunk;
    const struct shard_id shard = {1};
    enum status st = STATUS_OK;
    open_fixture(&fixture);
    buf_init(&chunk, BUF_MAX);
    codec_reader_init(&r, in);
    const struct state_machine *machine = fixture.machine;
    machine->ingest_begin(machine->ctx, shard);
    while (st == STATUS_OK && next_piece(&r, &piece) && piece.size >= 2) {
        buf_reset(&chunk);
        ASSERT(codec_seal(&chunk, piece.data[0], piece.data[1],
                          slice_make(piece.data + 2, piece.size - 2)) == STATUS_OK);
        st = machine->ingest(machine->ctx, shard, buf_slice(&chunk));
    }
    machine->ingest_end(machine->ctx, shard, 5, SLICE_LITERAL("base"));
    if (!machine->hollow(machine->ctx, shard)) {
        uint64_t digest = 0;
        (void)!fixture_digest_shard(&fixture, shard, &digest);
    }
    buf_deinit(&chunk);
    close_fixture(&fixture);
}

static void seed_export(const struct fuzz_seeds *seeds, bool compresses) {
    struct fixture fixture;
    struct buf buf;
    struct buf chunk;
    bool last = false;
    open_fixture(&fixture);
    buf_init(&buf, BUF_MAX);
    buf_init(&chunk, BUF_MAX);
    (void)fixture_run(&fixture, 1, OPS(PUT("a", "1"), PUT("b", "2"), EMIT("a", "1", 0)));
    store_counter_and_retry(&fixture);
    const struct state_machine *machine = fixture.machine;
    machine->end(machine->ctx);
    struct state_export *view = machine->export_open(machine->ctx, (struct shard_id){1});
    if (compresses) { machine->export_compress(machine->ctx, view); }
    while (!last) {
        buf_reset(&chunk);
        ASSERT(machine->export_next(machine->ctx, view, compresses ? 1024 : 64, &chunk, &last) ==
               STATUS_OK);
        uint8_t version = 0;
        uint8_t kind = 0;
        struct slice payload;
        ASSERT(codec_open(buf_slice(&chunk), UINT8_MAX, &version, &kind, &payload) == STATUS_OK);
        ASSERT(buf.size > 0 || version == 1 + compresses);
        struct codec_writer w;
        codec_writer_init(&w, &buf);
        codec_put_varint(&w, payload.size + 2);
        codec_put_u8(&w, version);
        codec_put_u8(&w, kind);
        codec_put_raw(&w, payload);
    }
    machine->export_close(machine->ctx, view);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&chunk);
    buf_deinit(&buf);
    close_fixture(&fixture);
}

static void seed_snapshot(const struct fuzz_seeds *seeds) {
    seed_export(seeds, false);
    seed_export(seeds, true);
}

// --- The catalogue: commands of its log, and that its delta makes an equal one ---

static void run_catalog(struct slice in) {
    struct codec_reader r;
    struct slice piece;
    struct buf delta;
    struct catalog *catalog = kit_cluster(CATALOG_NODES);
    struct catalog *follower = catalog_create();
    codec_reader_init(&r, in);
    for (int i = 0; i < PIECES_MAX && next_piece(&r, &piece); i++) {
        (void)kit_apply(catalog, piece);
    }
    struct codec_writer w;
    buf_init(&delta, BUF_MAX);
    codec_writer_init(&w, &delta);
    catalog_encode_delta(catalog, 0, &w);
    ASSERT(w.status == STATUS_OK);
    ASSERT(catalog_apply_delta(follower, buf_slice(&delta)) == STATUS_OK);
    ASSERT(catalog_version(follower) == catalog_version(catalog));
    catalog_check(follower);
    buf_deinit(&delta);
    catalog_destroy(follower);
    catalog_destroy(catalog);
}

static void put_command(struct buf *out, struct buf *command) {
    put_piece(out, buf_slice(command));
    buf_reset(command);
}

static void encode_rebuild(struct codec_writer *w) {
    const struct catalog_rebuild order = {1, CATALOG_REBUILD_NODE_LEAP,
                                          .recovery = {{1}, 1, .epoch = SHARD_RECOVERY_LEAP}};
    struct shard_descriptor shard = {{99},
                                     bytes_copy(SLICE_LITERAL("\0\0\0\1k")),
                                     bytes_copy(SLICE_LITERAL("\0\0\0\1m")),
                                     .epoch = 3,
                                     .split_off = true};
    struct shard_map *kept = shard_map_create();
    catalog_rebuild_keep(kept, &shard, &order.recovery);
    kit_encode_rebuild(w, &order, kept);
    shard_map_destroy(kept);
    shard_descriptor_deinit(&shard);
}

// Leaves a topic with a delivery limit in a slot of the second generation.
static void put_topics(struct buf *out, struct buf *command) {
    const struct catalog_create_topic create = {1, SLICE_LITERAL("mail")};
    struct codec_writer w = codec_rewrite(command);
    catalog_create_topic_encode(&w, &create);
    put_command(out, command);
    catalog_alter_topic_encode(
        &w, &(struct catalog_alter_topic){1, 1, UINT8_MAX, {true, 1, 100, .bytes_max = 1}});
    put_command(out, command);
    catalog_delete_topic_encode(&w, &(struct catalog_delete_topic){.keyspace = 1, .topic = 1});
    put_command(out, command);
    catalog_create_topic_encode(&w, &create);
    put_command(out, command);
    struct catalog_alter_topic limit = {1, 1 + COMMAND_TOPICS_MAX, CATALOG_SET_DELIVERIES_MAX,
                                        COMMAND_TOPIC_DEFAULT};
    limit.settings.deliveries_max = 5;
    catalog_alter_topic_encode(&w, &limit);
    put_command(out, command);
}

static void seed_catalog(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct buf command;
    struct codec_writer w;
    buf_init(&buf, BUF_MAX);
    buf_init(&command, BUF_MAX);
    codec_writer_init(&w, &command);
    const struct catalog_register_node node = kit_node(0, 9);
    const struct catalog_create_keyspace even = kit_keyspace("even", 3);
    struct catalog_create_keyspace split = kit_keyspace("split", 0);
    const struct slice splits[] = {SLICE_LITERAL("b"), SLICE_LITERAL("c")};
    const struct shard_id shard = {CATALOG_FIRST_DATA_SHARD};
    split.split_count = 2;
    split.splits = splits;
    catalog_register_node_encode(&w, &node);
    put_command(&buf, &command);
    catalog_create_keyspace_encode(&w, &even);
    put_command(&buf, &command);
    catalog_create_keyspace_encode(&w, &split);
    put_command(&buf, &command);
    catalog_raise_version_encode(
        &w, &(struct catalog_raise_version){
                CLUSTER_VERSION_MAX, 8, {{1}, {2}, {3}, {4}, {5}, {6}, {7}, {8}}});
    put_command(&buf, &command);
    for (uint32_t step = 0; step < CATALOG_ACCESS_STEP_COUNT; step++) {
        const struct catalog_access_change change = {
            (enum catalog_access_step)step, step, .grant = {.user = "a", CATALOG_ROLE_READER, 1},
            .token = {1, .user = "b"}, .revocation = {1, .rule.subject = "user/a"}};
        catalog_access_change_encode(&w, &change);
        put_command(&buf, &command);
    }
    catalog_create_keyspace_encode(&w, &(struct catalog_create_keyspace){"ttl", 1, 1, .ttl_ms = 9});
    put_command(&buf, &command);
    catalog_alter_keyspace_encode(
        &w, &(struct catalog_alter_keyspace){1, CATALOG_ALTER_TTL, .ttl_ms = 9});
    put_command(&buf, &command);
    put_topics(&buf, &command);
    catalog_place_shard_encode(&w, &(struct catalog_place_shard){.shard = shard,
                                                                 .config_epoch = 1,
                                                                 .target_count = 1,
                                                                 .targets = {{{4}, SHARD_VOTER}}});
    put_command(&buf, &command);
    catalog_report_shard_encode(
        &w, &(struct catalog_report_shard){.shard = shard,
                                           .config_epoch = 2,
                                           .leader = {4},
                                           .replica_count = 1,
                                           .replicas = {{{4}, SHARD_VOTER, 2, false}}});
    put_command(&buf, &command);
    catalog_cancel_shard_encode(&w, &(struct catalog_cancel_shard){.shard = shard});
    put_command(&buf, &command);
    encode_rebuild(&w);
    put_command(&buf, &command);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&command);
    buf_deinit(&buf);
}

// A catalogue that follows by deltas: an empty one, and one that holds something.
static void run_delta(struct slice in) {
    struct catalog *catalogs[] = {catalog_create(), kit_cluster(2)};
    for (int i = 0; i < 2; i++) {
        const uint64_t before = catalog_version(catalogs[i]);
        const enum status st = catalog_apply_delta(catalogs[i], in);
        ASSERT_IF(st != STATUS_OK, catalog_version(catalogs[i]) == before);
        catalog_check(catalogs[i]);
        catalog_destroy(catalogs[i]);
    }
}

// Turns a seed of the catalog target into the delta of its result.
static void add_delta_of(void *seeds, struct slice commands) {
    struct catalog *catalog = kit_cluster(CATALOG_NODES);
    struct codec_reader r;
    struct buf buf;
    codec_reader_init(&r, commands);
    for (struct slice piece; next_piece(&r, &piece);) {
        (void)kit_apply(catalog, piece);
    }
    buf_init(&buf, BUF_MAX);
    struct codec_writer w = codec_rewrite(&buf);
    catalog_encode_delta(catalog, 0, &w);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
    catalog_destroy(catalog);
}

static void seed_delta(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w;
    struct catalog *catalog = kit_cluster(CATALOG_NODES);
    const struct catalog_create_keyspace even = kit_keyspace("even", 3);
    buf_init(&buf, BUF_MAX);
    codec_writer_init(&w, &buf);
    for (uint64_t since = 0; since < 3; since++) {
        catalog_encode_delta(catalog, since, &w);
        fuzz_seed_buf(seeds, &buf);
        if (since == 1) { (void)kit_create(catalog, &even); }
    }
    struct fuzz_seeds deltas = *seeds;
    seed_catalog(&(struct fuzz_seeds){add_delta_of, &deltas});
    buf_deinit(&buf);
    catalog_destroy(catalog);
}

const struct fuzz_target fuzz_state_targets[] = {
    {"apply", run_apply, seed_apply, false},          {"records", run_records, seed_records, false},
    {"snapshot", run_snapshot, seed_snapshot, false}, {"catalog", run_catalog, seed_catalog, false},
    {"delta", run_delta, seed_delta, false},          {NULL, NULL, NULL, false},
};
