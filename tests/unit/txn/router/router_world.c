// SPDX-License-Identifier: Apache-2.0
// The table of replicas and the state machine are the real ones: what is tested is that the router
// and they fit together. Only the log, the disk, the network and time are the test's.
#include "tests/unit/txn/router/router_world.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_split.h"
#include "txn/command/command_versions.h"

#include <stdio.h>
#include <string.h>

enum { PENDING_MAX = 64, DEADLINE_MS = 3000, WORLD_WAITS_MAX = 8 };

struct dispatch_limits world_dispatch_limits = {4096, 1 << 20, 4096, 256, 1000000000};
uint32_t world_read_offload_min;
uint64_t world_memory_mb;
bool world_within_keyspace;

// --- The outside world of a node ---

static uint64_t env_mono(void *ctx) {
    return ((struct world_node *)ctx)->world->now_ns;
}

static uint64_t env_wall(void *ctx) {
    const struct world_node *node = ctx;
    const uint64_t base = 1700000000000000 + node->world->now_ns / 1000;
    return (uint64_t)((int64_t)base + node->wall_offset_us);
}

static uint64_t env_bits(void *ctx) {
    return prng_next(&((struct world_node *)ctx)->world->prng);
}

static void env_post(void *ctx, struct node_id peer, enum peer_message_type type,
                     struct slice body) {
    const struct world_node *node = ctx;
    struct world *world = node->world;
    ASSERT(peer.v >= 1 && peer.v <= WORLD_NODES && (peer.v != node->id.v || type >= PEER_TAKE));
    ASSERT(world->tail - world->head < WORLD_QUEUE_MAX);
    world->queue[world->tail++ % WORLD_QUEUE_MAX] =
        (struct world_letter){node->id, peer, type, bytes_copy(body)};
    if (type == PEER_REQUEST) {
        bytes_unref(world->kept_request);
        world->kept_request = bytes_copy(body);
    }
}

// --- A catalogue that needs no control plane ---

static uint64_t catalog_applied(void *ctx, struct shard_id shard) {
    ASSERT(shard_id_equal(shard, SHARD_CATALOG));
    return ((struct world_node *)ctx)->catalog_applied;
}

static void catalog_apply(void *ctx, struct shard_id shard, const struct log_entry *entry,
                          struct apply_result *out) {
    ASSERT(shard_id_equal(shard, SHARD_CATALOG));
    struct world_node *node = ctx;
    node->catalog_applied = entry->index;
    const bool again = slice_equal(entry->payload, SLICE_LITERAL("again"));
    *out =
        (struct apply_result){again ? STATUS_ALREADY_EXISTS : STATUS_OK, .payload = entry->payload};
}

static void catalog_end(void *ctx) {
    (void)ctx;
}

static void catalog_remove(void *ctx, struct shard_id shard) {
    (void)ctx;
    (void)shard;
}
static void catalog_base(void *ctx, struct shard_id shard, struct buf *out) {
    (void)ctx;
    (void)shard;
    (void)out;
}
static bool catalog_hollow(void *ctx, struct shard_id shard) {
    (void)ctx;
    (void)shard;
    return false;
}

static const struct state_machine *machine_for(void *ctx, struct shard_id shard,
                                               const struct shard_descriptor *opening) {
    (void)opening;
    const struct world_node *node = ctx;
    return shard_id_equal(shard, SHARD_CATALOG) ? &node->catalog : apply_machine(node->apply);
}

static void leader_changed(void *ctx, struct shard_id shard, struct node_id leader, uint64_t term) {
    struct world_node *node = ctx;
    if (node->router != NULL) {
        participant_on_leader(node->participant, shard, leader);
        router_on_leader(node->router, shard, leader, term);
    }
}

static void on_split(void *ctx, const struct shard_descriptor *left,
                     const struct shard_descriptor *right) {
    const struct world_node *node = ctx;
    (void)shard_map_put(node->map, left);
    (void)shard_map_put(node->map, right);
    participant_on_split(node->participant, left->id);
}

static uint32_t catalog_nodes(void *ctx, struct node_id *out_nodes) {
    const struct world_node *node = ctx;
    const uint32_t count = node->world->only_member ? 1 : WORLD_REPLICAS;
    for (uint32_t i = 0; i < count; i++) {
        out_nodes[i] = (struct node_id){i + 1};
    }
    return count;
}

// As the comparison of clocks finds out within a round trip.
static enum router_wall wall_of(void *ctx, struct node_id id) {
    const struct world_node *node = ctx;
    if (node->world->unmeasured) { return ROUTER_WALL_UNKNOWN; }
    const int64_t apart_us = world_node(node->world, id.v)->wall_offset_us - node->wall_offset_us;
    return apart_us > 250000 || apart_us < -250000 ? ROUTER_WALL_OFF : ROUTER_WALL_NEAR;
}

static uint64_t distance(void *ctx, struct node_id id) {
    const struct world_node *node = ctx;
    return node_id_equal(id, node->id) ? 0 : node->world->far_ns;
}

// --- Nodes ---

void world_descriptor(struct shard_id shard, struct shard_descriptor *out) {
    const bool left = shard_id_equal(shard, WORLD_LEFT);
    const bool right = shard_id_equal(shard, WORLD_RIGHT);
    *out = (struct shard_descriptor){.id = shard,
                                     .start = bytes_copy(right ? KEY("m") : SLICE_EMPTY),
                                     .end = bytes_copy(left ? KEY("m") : SLICE_EMPTY),
                                     .epoch = WORLD_EPOCH,
                                     .config_epoch = 1,
                                     .map_version = 1,
                                     .replica_count = WORLD_REPLICAS};
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        out->replicas[i] =
            (struct shard_replica){.node = {i + 1}, .role = SHARD_VOTER, .incarnation = 1};
    }
}

static void open_replicas(struct world_node *node, bool first_leaders) {
    const struct shard_id shards[] = {SHARD_CATALOG, WORLD_LEFT, WORLD_RIGHT};
    const uint32_t leaders[] = {1, 1, 2};
    for (uint32_t i = 0; i < 3; i++) {
        struct shard_descriptor descriptor;
        world_descriptor(shards[i], &descriptor);
        if (i > 0) { (void)shard_map_put(node->map, &descriptor); }
        if (node->id.v <= WORLD_REPLICAS) {
            if (i > 0) {
                apply_set_epoch(node->apply, shards[i], WORLD_EPOCH);
                apply_set_range(node->apply, shards[i], bytes_slice(descriptor.start),
                                bytes_slice(descriptor.end));
            }
            if (i > 0 && world_within_keyspace) {
                const struct slice bounds[] = {KEY(""), KEY("m"), SLICE_LITERAL("\0\0\0\2")};
                apply_set_range(node->apply, shards[i], bounds[i - 1], bounds[i]);
            }
            const bool first = first_leaders && node->id.v == leaders[i];
            const enum status st = replica_table_open(node->table, &descriptor, first);
            ASSERT(st == STATUS_OK);
        }
        shard_descriptor_deinit(&descriptor);
    }
}

static void create_table(struct world_node *node) {
    const struct support_config support = {.self = node->id,
                                           .boot = 1,
                                           .duration_ns = 1000000000,
                                           .interval_ns = 100000000,
                                           .now_ns = node->world->now_ns};
    support_init(&node->support, &support);
    const struct replica_table_config config = {
        .self = node->id,
        .env = &node->env,
        .log = &node->log->port,
        .support = &node->support,
        .hlc = &node->hlc,
        .machine_for = machine_for,
        .leader_changed = leader_changed,
        .split = on_split,
        .ctx = node,
        .election_ns_min = 150000000,
        .resend_ns = 100000000,
        .ceiling_window_us = 400000,
        .frontier_interval_ns = 20000000,
        .pending_max = PENDING_MAX,
        .pending_size_max = 1 << 20,
    };
    node->table = replica_table_create(&config);
}

static void on_recover(void *ctx, struct shard_id shard, const struct lock_holder *holder) {
    struct world_node *node = ctx;
    (void)shard;
    node->recoveries++;
    node->recovered = holder->txn;
}

static struct command_topic topic_settings(void *ctx, uint32_t keyspace, uint32_t topic) {
    (void)keyspace;
    (void)topic;
    return ((struct world *)ctx)->topic;
}

static void create_router(struct world_node *node) {
    heap_init(&node->timers);
    node->dispatch = dispatch_create(&(struct dispatch_config){
        &node->env, &node->timers, node->table, node->apply, node->map, topic_settings, node->world,
        world_dispatch_limits, .support = &node->support});
    node->participant = participant_create(&(struct participant_config){
        .self = node->id,
        .env = &node->env,
        .hlc = &node->hlc,
        .table = node->table,
        .apply = node->apply,
        .dispatch = node->dispatch,
        .map = node->map,
        .served_max = node->world->served_max,
        .attempt_ns = 500000000,
        .round_trip_ns = distance,
        .recover = on_recover,
        .ctx = node,
        .waits_max = WORLD_WAITS_MAX,
        .read_offload_min = world_read_offload_min,
        .memory_mb = world_memory_mb,
        .tells_waits = true,
    });
    const struct router_config config = {
        .self = node->id,
        .env = &node->env,
        .hlc = &node->hlc,
        .table = node->table,
        .participant = node->participant,
        .map = node->map,
        .calls_max = node->world->calls_max,
        .attempt_ns = 500000000,
        .catalog_nodes = catalog_nodes,
        .ctx = node,
        .wall_of = wall_of,
        .distance = distance,
    };
    node->router = router_create(&config);
    node->subscriptions =
        (struct subscriptions){&node->env, &node->timers,  node->router, node->map,
                               node->id,   topic_settings, node->world,  .gateway = NULL};
    node->changes = changes_create(&(struct changes_config){&node->env,
                                                            &node->timers,
                                                            node->table,
                                                            node->apply,
                                                            {8000, 4, 1000, 30000000, 600000000},
                                                            &node->hlc});
    node->watches = (struct watches){node->id,
                                     &node->env,
                                     &node->timers,
                                     &node->hlc,
                                     node->router,
                                     node->map,
                                     .prefetched.capacity = 64 << 20,
                                     .urgent.capacity = 1 << 20};
}

static void destroy_router(struct world_node *node) {
    watches_deinit(&node->watches);
    changes_destroy(node->changes);
    subscriptions_deinit(&node->subscriptions);
    router_destroy(node->router);
    node->router = NULL;
    participant_destroy(node->participant);
    dispatch_destroy(node->dispatch);
    heap_deinit(&node->timers);
}

void world_forget_map(struct world_node *node) {
    destroy_router(node);
    shard_map_destroy(node->map);
    node->map = shard_map_create();
    create_router(node);
}

static void node_create(struct world *self, uint32_t id, bool first_leaders) {
    struct world_node *node = &self->nodes[id - 1];
    node->world = self;
    node->id = (struct node_id){id};
    node->env = (struct env){node, env_mono, env_wall, env_bits, env_post, NULL, NULL, NULL};
    node->catalog = (struct state_machine){.ctx = node,
                                           .applied = catalog_applied,
                                           .apply = catalog_apply,
                                           .end = catalog_end,
                                           .remove = catalog_remove,
                                           .base = catalog_base,
                                           .hollow = catalog_hollow};
    const struct sim_engine_options options = {0};
    node->engine = sim_engine_create(&options);
    node->apply = apply_create(node->engine);
    node->map = shard_map_create();
    hlc_init(&node->hlc, 1000000);
    node->log = mem_alloc(sizeof(*node->log));
    fake_log_init(node->log);
    create_table(node);
    create_router(node);
    open_replicas(node, first_leaders);
}

struct world *world_create(uint32_t calls_max, uint32_t served_max, bool first_leaders) {
    struct world *self = mem_alloc(sizeof(*self));
    self->now_ns = 1000000000;
    self->calls_max = calls_max;
    self->served_max = served_max;
    self->topic = COMMAND_TOPIC_DEFAULT;
    prng_init(&self->prng, 42);
    for (uint32_t id = 1; id <= WORLD_NODES; id++) {
        node_create(self, id, first_leaders);
    }
    return self;
}

struct world *world_create_led(void) {
    mark_reset_all();
    struct world *self = world_create(64, 64, true);
    world_run(self, 300);
    ASSERT(world_leader(self, WORLD_LEFT) == 1);
    return self;
}

static void node_destroy(struct world_node *node) {
    destroy_router(node);
    replica_table_destroy(node->table);
    apply_destroy(node->apply);
    engine_close(node->engine);
    shard_map_destroy(node->map);
    fake_log_deinit(node->log);
    mem_free(node->log);
}

enum { COLD_STEPS = 1000 };

void world_make_cold(struct world *self) {
    self->is_cold = true;
    fake_jobs_init(&self->jobs);
    for (struct world_node *node = self->nodes; node < self->nodes + WORLD_NODES; node++) {
        sim_engine_set_misses(node->engine, 1);
        apply_set_jobs(node->apply, &self->jobs.port);
        apply_begin_turn(node->apply, COLD_STEPS);
    }
}

static void run_jobs(struct world *self) {
    for (uint32_t count = self->jobs.count; count > 0; count--) {
        fake_jobs_run(&self->jobs);
        fake_jobs_done(&self->jobs);
    }
    for (struct world_node *node = self->nodes; node < self->nodes + WORLD_NODES; node++) {
        apply_begin_turn(node->apply, COLD_STEPS);
        if (self->now_ns / 1000000 % 100 == 0) { (void)apply_collect(node->apply, 1); }
    }
}

void world_destroy(struct world *self) {
    fake_jobs_finish(&self->jobs);
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        node_destroy(&self->nodes[i]);
    }
    while (self->head < self->tail) {
        bytes_unref(self->queue[self->head++ % WORLD_QUEUE_MAX].body);
    }
    bytes_unref(self->kept_request);
    mem_free(self);
}

struct world_node *world_node(struct world *self, uint32_t id) {
    return &self->nodes[id - 1];
}

uint32_t world_leader(struct world *self, struct shard_id shard) {
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        const struct replica *replica = replica_table_find(self->nodes[i].table, shard);
        if (replica_is_leader(replica) && self->cut != i + 1) { return i + 1; }
    }
    return 0;
}

// --- Time and messages ---

void world_turn(struct world_node *node) {
    participant_turn(node->participant);
    replica_table_turn(node->table);
    struct log_completion done[FAKE_LOG_SHARDS_MAX];
    const uint32_t count = node->disk_hangs ? 0 : fake_log_sync(node->log, done);
    replica_table_on_durable(node->table, done, count);
    replica_table_turn(node->table);
    if (timers_fire(&node->timers, node->world->now_ns)) { world_turn(node); }
    replica_table_check(node->table);
    router_check(node->router);
    participant_check(node->participant);
}

enum status world_receive(struct world_node *to, const struct world_letter *letter) {
    const struct slice body = bytes_slice(letter->body);
    switch ((int)letter->type) {
    case PEER_REQUEST:
        return participant_on_request(to->participant, letter->from, body);
    case PEER_RESPONSE:
        return router_on_response(to->router, letter->from, body);
    case PEER_TAKE:
        return dispatch_on_take(to->dispatch, letter->from, body);
    case PEER_EFFECTS:
        return subscriptions_on_page(&to->subscriptions, letter->from, body);
    case PEER_WATCH:
        return changes_on_watch(to->changes, letter->from, body);
    case PEER_CHANGES:
    case PEER_BEAT:
    case PEER_RECOVER:
    case PEER_DEBT:
    case PEER_HOMES:
    case PEER_HOME_STATUS:
        return watches_on_page(&to->watches, letter->from, body);
    default:
        return replica_table_on_message(to->table, letter->from, letter->type, letter->body, body);
    }
}

static void deliver(struct world *self, const struct world_letter *letter) {
    struct world_node *to = world_node(self, letter->to.v);
    const enum status st = world_receive(to, letter);
    ASSERT(st == STATUS_OK);
    world_turn(to);
}

static void deliver_all(struct world *self) {
    while (self->head < self->tail) {
        const struct world_letter letter = self->queue[self->head++ % WORLD_QUEUE_MAX];
        bool lost = self->cut != 0 && (self->cut == letter.to.v || self->cut == letter.from.v);
        lost = lost || (self->lose != NULL && self->lose(self, &letter));
        self->lost += lost ? 1 : 0;
        if (!lost) { deliver(self, &letter); }
        bytes_unref(letter.body);
    }
}

void world_run(struct world *self, uint64_t ms) {
    for (uint64_t i = 0; i < ms; i++) {
        const bool forbade = engine_forbid_blocking(self->is_cold);
        if (self->is_cold) { run_jobs(self); }
        for (uint32_t n = 0; n < WORLD_NODES; n++) {
            struct world_node *node = &self->nodes[n];
            replica_table_on_time(node->table);
            if (participant_deadline_ns(node->participant) <= self->now_ns ||
                router_deadline_ns(node->router) <= self->now_ns) {
                participant_on_time(node->participant);
                const bool was_idle = participant_deadline_ns(node->participant) > self->now_ns;
                router_on_time(node->router);
                // A local retry may ask for a recovery, which node_core_turn would start.
                if (was_idle && participant_deadline_ns(node->participant) <= self->now_ns) {
                    participant_on_time(node->participant);
                }
            }
            participant_turn(node->participant);
            ASSERT(participant_deadline_ns(node->participant) > self->now_ns);
            ASSERT(router_deadline_ns(node->router) > self->now_ns);
            world_turn(node);
        }
        deliver_all(self);
        (void)engine_forbid_blocking(forbade);
        self->now_ns += 1000000;
    }
}

// --- Calls ---

static void on_done(struct router_call *call, const struct router_result *result) {
    struct world_call *self = (struct world_call *)(void *)call;
    self->ended++;
    self->status = result->status;
    self->certificate = result->certificate;
    self->contact = result->contact;
    self->uncertain = result->uncertain;
    buf_reset(&self->result);
    ASSERT(buf_append(&self->result, result->payload) == STATUS_OK);
    (void)snprintf(self->detail, sizeof(self->detail), "%.*s", (int)result->detail.size,
                   (const char *)result->detail.data);
}

static struct codec_writer prepare(struct world_node *node, struct world_call *call,
                                   enum command_kind kind, uint64_t ms) {
    *call = (struct world_call){.status = STATUS_COUNT};
    buf_init(&call->payload, 32 << 20);
    buf_init(&call->result, 32 << 20);
    call->call.kind = kind;
    call->call.done = on_done;
    call->call.deadline_ns = node->world->now_ns + ms * 1000000;
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    return w;
}

static void start(struct world_node *node, struct world_call *call) {
    call->call.payload = buf_slice(&call->payload);
    call->call.privileged = node->world->privileged;
    call->call.story = node->world->next_story;
    node->world->next_story = NULL;
    router_start(node->router, &call->call);
    world_turn(node);
}

struct txn_id world_txn_id(uint64_t id) {
    struct txn_id txn = {{0xAB}};
    codec_store_u64(txn.v + 1, id);
    return txn;
}

void world_commit(struct world_node *node, struct world_call *call, uint64_t id, uint64_t ms,
                  const struct command_commit *commit) {
    struct codec_writer w = prepare(node, call, COMMAND_COMMIT, ms);
    struct command_commit with_id = *commit;
    with_id.txn = world_txn_id(id);
    struct err err = {0};
    ASSERT(command_commit_check(&with_id, &err) == STATUS_OK);
    command_commit_encode(&w, &with_id);
    const enum status st =
        command_commit_span(buf_slice(&call->payload), &call->call.key, &call->call.key_high);
    ASSERT(st == STATUS_OK);
    start(node, call);
}

void world_put(struct world_node *node, struct world_call *call, uint64_t id, struct slice key,
               struct slice value) {
    const struct command_mutation put = {COMMAND_PUT, key, .value = value};
    const struct command_commit commit = {.mutations = &put, .mutation_count = 1};
    world_commit(node, call, id, DEADLINE_MS, &commit);
}

void world_create_key(struct world_node *node, struct world_call *call, uint64_t id,
                      struct slice key, uint64_t ms) {
    const struct command_condition absent = {.kind = COMMAND_ABSENT, .key = key};
    const struct command_mutation put = {COMMAND_PUT, key, .value = SLICE_LITERAL("created")};
    const struct command_commit commit = {
        .conditions = &absent, .condition_count = 1, .mutations = &put, .mutation_count = 1};
    world_commit(node, call, id, ms, &commit);
}

void world_read_within(struct world_node *node, struct world_call *call, struct slice key,
                       const struct command_read *options, uint64_t ms) {
    struct codec_writer w = prepare(node, call, COMMAND_READ, ms);
    struct command_read read = options != NULL ? *options : (struct command_read){0};
    if (read.key_count == 0) {
        read.key_count = 1;
        read.keys = &key;
    }
    command_read_encode(&w, &read);
    call->call.key = key;
    start(node, call);
}

void world_read(struct world_node *node, struct world_call *call, struct slice key,
                const struct command_read *options) {
    world_read_within(node, call, key, options, DEADLINE_MS);
}

void world_versions(struct world_node *node, struct world_call *call, struct slice key,
                    uint32_t limit) {
    const struct command_versions versions = {.key = key, .limit = limit, .value_size_max = 5};
    world_history(node, call, &versions);
}

void world_history(struct world_node *node, struct world_call *call,
                   const struct command_versions *versions) {
    struct codec_writer w = prepare(node, call, COMMAND_VERSIONS, DEADLINE_MS);
    command_versions_encode(&w, versions);
    call->call.key = versions->key;
    start(node, call);
}

void world_scan(struct world_node *node, struct world_call *call, const struct command_scan *scan) {
    struct codec_writer w = prepare(node, call, COMMAND_SCAN, DEADLINE_MS);
    struct err err = {0};
    ASSERT(command_scan_check(scan, &err) == STATUS_OK);
    command_scan_encode(&w, scan);
    start(node, call);
}

void world_export(struct world_node *node, struct world_call *call,
                  const struct command_export *request, struct slice key) {
    struct codec_writer w = prepare(node, call, COMMAND_EXPORT, DEADLINE_MS);
    command_export_encode(&w, request);
    call->call.key = key;
    start(node, call);
}

void world_outbox(struct world_node *node, struct world_call *call,
                  const struct command_outbox *request) {
    struct codec_writer w = prepare(node, call, COMMAND_OUTBOX, DEADLINE_MS);
    command_outbox_encode(&w, request);
    call->call.key = request->from.key;
    start(node, call);
}

void world_prepare(struct world_node *node, struct world_call *call, const struct world_part *part,
                   uint64_t ms) {
    struct codec_writer w =
        prepare(node, call, part->alone ? COMMAND_PREPARE_ALONE : COMMAND_PREPARE, ms);
    struct command_mutation put = {COMMAND_PUT, part->key, .value = part->value};
    if (part->emits) { put.kind = COMMAND_EMIT; }
    if (part->merges) { put.kind = COMMAND_MERGE; }
    const struct command_span read = {.start = part->key};
    const struct command_commit commit = {.txn = world_txn_id(part->id),
                                          .snapshot = part->snapshot,
                                          .reads = &read,
                                          .read_count = part->reads || part->updates ? 1 : 0,
                                          .mutations = &put,
                                          .mutation_count = part->reads ? 0 : 1};
    struct buf encoded;
    struct codec_writer part_writer;
    buf_init(&encoded, 1 << 20);
    codec_writer_init(&part_writer, &encoded);
    command_commit_encode(&part_writer, &commit);
    const struct slice other = KEY("other");
    const struct slice participants[2] = {part->home ? part->key : other,
                                          part->home ? other : part->key};
    const struct command_prepare whole = {.txn = commit.txn,
                                          .attempt = {part->attempt, 0},
                                          .begin = part->begin,
                                          .request_hash = part->id,
                                          .self = part->home ? 0 : 1,
                                          .participant_count = 2,
                                          .participants = participants,
                                          .part = buf_slice(&encoded)};
    command_prepare_encode(&w, &whole);
    buf_deinit(&encoded);
    call->call.key = part->key;
    start(node, call);
}

void world_send(struct world_node *node, struct world_call *call, enum command_kind kind,
                struct slice key, struct slice payload) {
    struct codec_writer w = prepare(node, call, kind, DEADLINE_MS);
    codec_put_raw(&w, payload);
    call->call.key = key;
    start(node, call);
}

void world_resolve(struct world_node *node, struct world_call *call, const struct world_part *part,
                   enum command_decision decision, struct hlc_ts commit) {
    struct codec_writer w = prepare(node, call, COMMAND_RESOLVE, DEADLINE_MS);
    const struct command_resolution resolution = {.txn = world_txn_id(part->id),
                                                  .attempt = {part->attempt, 0},
                                                  .begin = part->begin,
                                                  .decision = decision,
                                                  .commit = commit,
                                                  .request_hash = part->id};
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &resolution);
    call->call.key = part->key;
    start(node, call);
}

void world_claim(struct world_node *node, struct world_call *call, const struct command_claim *hold,
                 uint64_t ms) {
    struct codec_writer w = prepare(node, call, COMMAND_CLAIM, ms);
    command_claim_encode(&w, hold);
    call->call.key = hold->key;
    start(node, call);
}

struct command_txn_answer world_answer(const struct world_call *call) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, buf_slice(&call->result));
    ASSERT(command_txn_answer_decode(&r, &answer) == STATUS_OK && codec_finish(&r) == STATUS_OK);
    return answer;
}

void world_txn_status(struct world_node *node, struct world_call *call, uint64_t id,
                      struct slice key) {
    struct codec_writer w = prepare(node, call, COMMAND_TXN_STATUS, DEADLINE_MS);
    const struct txn_id txn = world_txn_id(id);
    codec_put_raw(&w, slice_make(txn.v, sizeof(txn.v)));
    call->call.key = key;
    start(node, call);
}

void world_split(struct world_node *node, struct world_call *call, struct slice key) {
    struct codec_writer w = prepare(node, call, COMMAND_SPLIT, DEADLINE_MS);
    command_split_encode(&w, &(struct command_split){WORLD_HALF, .key = key});
    call->call.key = key;
    start(node, call);
}

static void frontier_done(struct replica_proposal *proposal,
                          const struct replica_proposal_result *result) {
    (void)proposal;
    ASSERT(result->status == STATUS_OK);
}

void world_frontier(struct world *self, struct shard_id shard, struct hlc_ts want) {
    struct world_node *leader = world_node(self, world_leader(self, shard));
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, 64);
    codec_writer_init(&w, &payload);
    command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_FRONTIER, .at = want});
    struct replica_proposal proposal = {buf_slice(&payload), .shard_epoch = WORLD_EPOCH,
                                        .done = frontier_done};
    const enum status st = replica_propose(replica_table_find(leader->table, shard), &proposal);
    ASSERT(st == STATUS_OK);
    world_run(self, 100);
    ASSERT(hlc_equal(apply_gc(leader->apply, shard), want));
    buf_deinit(&payload);
}

void world_catalog(struct world_node *node, struct world_call *call, struct slice payload) {
    struct codec_writer w = prepare(node, call, COMMAND_CATALOG, DEADLINE_MS);
    codec_put_raw(&w, payload);
    start(node, call);
}

void world_act(struct world_node *node, struct world_call *call, const struct command_act *act) {
    struct codec_writer w = prepare(node, call, COMMAND_ACTS, DEADLINE_MS);
    command_act_encode(&w, act);
    call->call.key = act->effect.key;
    start(node, call);
}

void world_call_deinit(struct world_call *call) {
    buf_deinit(&call->payload);
    buf_deinit(&call->result);
}

struct command_outcome world_outcome(const struct world_call *call) {
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&call->result));
    struct command_outcome outcome = {0};
    ASSERT(command_outcome_decode(&r, &outcome) == STATUS_OK && codec_finish(&r) == STATUS_OK);
    return outcome;
}

struct slice world_row(const struct world_call *call, bool *found) {
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&call->result));
    struct command_row row = {0};
    ASSERT(command_read_row_decode(&r, &row) == STATUS_OK && codec_finish(&r) == STATUS_OK);
    *found = row.found;
    return row.value;
}
