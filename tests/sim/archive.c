// SPDX-License-Identifier: Apache-2.0
// Versions at or below a frontier are final, so the archive copies them from whichever replica
// comes first. It tells what counts by its own reading of the rule.
#include "tests/sim/archive.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/damage.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/world.h"

#include <inttypes.h>

#define MS UINT64_C(1000000)

enum { PAUSE_MS_MAX = 300, VALUE_SIZE_MAX = 1 << 21 };

// --- Walks ---

// The versions of a shard in one store.
struct walk {
    struct engine_cursor *cursor;
    uint8_t high[MVCC_KEY_SIZE_MAX];
    struct slice end;
    bool begun;
    struct slice stored;  // key with timestamp
    struct slice value;
    uint64_t row;  // a hash of the key
    bool is_progress;
    struct mvcc_version version;
};

static void walk_open(struct walk *self, struct engine *store,
                      const struct shard_descriptor *shard) {
    uint8_t low[MVCC_KEY_SIZE_MAX];
    self->cursor = engine_cursor_create(store, ENGINE_VERSION);
    self->end =
        slice_make(self->high, mvcc_key_encode(bytes_slice(shard->end), HLC_MAX, self->high));
    self->begun = false;
    engine_cursor_seek(self->cursor,
                       slice_make(low, mvcc_key_encode(bytes_slice(shard->start), HLC_MAX, low)));
}

// Ends the walk when it returns false.
static bool walk_next(struct walk *self) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    size_t size = 0;
    struct hlc_ts ts = HLC_ZERO;
    if (self->begun) { engine_cursor_next(self->cursor); }
    self->begun = true;
    if (!engine_cursor_valid(self->cursor) ||
        slice_compare(engine_cursor_key(self->cursor), self->end) >= 0) {
        engine_cursor_destroy(self->cursor);
        return false;
    }
    self->stored = engine_cursor_key(self->cursor);
    self->value = engine_cursor_value(self->cursor);
    const bool decodes = mvcc_key_decode(self->stored, key, &size, &ts) == STATUS_OK &&
                         mvcc_version_decode(self->value, ts, &self->version) == STATUS_OK;
    ASSERT(decodes);
    self->row = hash64(slice_make(key, size), 0);
    self->is_progress = shard_key_is_progress(slice_make(key, size));
    return true;
}

struct past {
    uint64_t sum;       // of the rows that a read at the frontier shows
    uint64_t rest;      // how many other versions lie at or below it
    uint64_t retained;  // deletes among the rows
};

static struct past past_of(struct engine *store, const struct shard_descriptor *shard,
                           struct hlc_ts gc) {
    struct past past = {0};
    uint64_t row = 0;
    struct walk walk;
    for (walk_open(&walk, store, shard); walk_next(&walk);) {
        if (hlc_before(gc, walk.version.ts)) { continue; }
        const bool ended = walk.version.expires.v != 0 && walk.version.expires.v <= gc.v;
        if (walk.row != row && (walk.version.kind != MVCC_DELETE || walk.version.retained) &&
            !ended) {
            past.sum += hash64(walk.value, hash64(walk.stored, 0));
            past.retained += walk.version.retained && !walk.is_progress;
        } else if (!walk.is_progress) {  // which even an idle home keeps writing
            past.rest++;
        }
        row = walk.row;
    }
    return past;
}

// Copies the versions up to `last` that the target lacks. Returns the oldest of them.
static struct hlc_ts copy(struct engine *from, struct engine *to,
                          const struct shard_descriptor *shard, struct hlc_ts last) {
    struct engine_batch *batch = engine_batch_create(to);
    struct hlc_ts oldest = HLC_MAX;
    struct buf value;
    struct walk walk;
    buf_init(&value, VALUE_SIZE_MAX);
    for (walk_open(&walk, from, shard); walk_next(&walk);) {
        if (hlc_before(last, walk.version.ts) ||
            engine_get(to, ENGINE_VERSION, walk.stored, &value) == STATUS_OK) {
            continue;
        }
        engine_put(batch, ENGINE_VERSION, walk.stored, walk.value);
        oldest = hlc_smaller(oldest, walk.version.ts);
    }
    const enum status st = engine_write(to, batch, true);
    ASSERT(st == STATUS_OK);
    buf_deinit(&value);
    engine_batch_destroy(batch);
    return oldest;
}

// --- The judge ---

static bool holds_rows(const struct replica *replica) {
    return !shard_descriptor_is_empty(replica_descriptor(replica)) &&
           replica_health(replica) == RAFT_WHOLE;
}

static struct hlc_ts gc_of(const struct sim_archive *self, const struct replica *replica) {
    return apply_gc(node_core_apply(self->node->core), replica_shard(replica));
}

static void compare(void *ctx, struct replica *replica) {
    struct sim_archive *self = ctx;
    const struct shard_descriptor *shard = replica_descriptor(replica);
    if (holds_rows(replica) && past_of(self->node->data, shard, gc_of(self, replica)).sum !=
                                   past_of(self->store, shard, gc_of(self, replica)).sum) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": node %u has other rows at its frontier than the archive",
                 shard->id.v, self->node->id.v);
    }
}

static void look(void *ctx, struct replica *replica) {
    struct sim_archive *self = ctx;
    const struct shard_descriptor *shard = replica_descriptor(replica);
    ASSERT(shard->id.v < SIM_ARCHIVE_SHARDS_MAX);
    struct hlc_ts *seen = &self->seen[self->node->position][shard->id.v];
    struct hlc_ts *archived = &self->archived[shard->id.v];
    const struct hlc_ts gc = holds_rows(replica) ? gc_of(self, replica) : HLC_ZERO;
    uint64_t *epoch = &self->seen_epoch[self->node->position][shard->id.v];
    if (hlc_equal(gc, *seen) && *epoch == shard->epoch) { return; }
    *seen = gc;
    *epoch = shard->epoch;
    if (gc.v == 0) { return; }
    // A merge brings keys that were archived only up to the other shard's frontier.
    struct command_space space;
    apply_space(node_core_apply(self->node->core), shard->id, &space);
    if (hlc_before(self->merged[shard->id.v], space.held.merged)) {
        self->merged[shard->id.v] = space.held.merged;
        *archived = HLC_ZERO;
    }
    if (!hlc_before(*archived, copy(self->node->data, self->store, shard, gc))) {
        sim_fail(self->world, "shard %" PRIu64 ": a version came below the frontier", shard->id.v);
    }
    *archived = hlc_larger(*archived, gc);
    compare(self, replica);
    sim_past_check_pins(&self->world->past, shard, gc,
                        apply_latest(node_core_apply(self->node->core), shard->id));
}

void sim_archive_turn(struct sim_archive *self, struct sim_node *node) {
    if (self->store == NULL) { return; }
    self->node = node;
    replica_table_each(node_core_table(node->core), look, self);
}

// --- Compactions ---

// Sweeps tell a shard of its expiries. One of them stays under way until the next time.
static void sweep(struct sim_archive *self) {
    struct apply *apply = node_core_apply(self->node->core);
    struct apply_sweep **it = &self->sweeps[self->node->position];
    do {
        while (*it != NULL && !apply_sweep_is_over(*it)) {
            (void)apply_sweep_step(*it);
        }
        if (*it != NULL) { apply_sweep_end(apply, *it); }
        *it = apply_sweep_begin(apply);
        if (*it != NULL) { (void)apply_sweep_step(*it); }
    } while (*it != NULL && prng_chance(&self->prng, 7, 8));
    sim_node_touch(self->node);
}

void sim_archive_lost(struct sim_archive *self, struct sim_node *node, bool fell) {
    struct apply_sweep **it = &self->sweeps[node->position];
    if (*it != NULL && !fell) { apply_sweep_end(node_core_apply(node->core), *it); }
    *it = NULL;
}

static void on_compaction(struct sim_world *world, struct sim_event *event) {
    struct sim_archive *self = (struct sim_archive *)event;
    self->node = &world->nodes[prng_below(&self->prng, world->plan.node_count)];
    // Nodes that sleep through an hour would cost as many events as it has pauses.
    const uint64_t from_ns =
        world->plan.sleeper && self->node->paused_until_ns > world->now_ns + 60000 * MS
            ? world->now_ns + 10000 * MS
            : world->now_ns;
    sim_world_put(world, event, from_ns + prng_between(&self->prng, 1, PAUSE_MS_MAX * MS));
    if (!self->node->up) { return; }
    const uint64_t dropped = sim_engine_compaction_end(self->node->data_engine);
    self->dropped += dropped;
    SIM_NOTE(world, self->node, SIM_TRACE_FLUSH, "compacted", dropped, 0, 0);
    if (dropped > 0) {
        sim_archive_turn(self, self->node);  // a message may have moved a frontier since the turn
        replica_table_each(node_core_table(self->node->core), compare, self);
    }
    if (world->plan.sweeps && !sim_node_is_paused(self->node)) { sweep(self); }
    sim_engine_compaction_begin(self->node->data_engine, &self->prng);
}

void sim_archive_init(struct sim_archive *self, struct sim_world *world) {
    *self = (struct sim_archive){{.fire = on_compaction}, .world = world};
    if (!sim_plan_collects(&world->plan) && world->plan.swap_every_ms == 0) { return; }
    prng_init(&self->prng, hash64(SLICE_LITERAL("archive"), world->plan.seed));
    self->store = sim_engine_create(&(struct sim_engine_options){0});
}

void sim_archive_deinit(struct sim_archive *self) {
    sim_world_cancel(self->world, &self->compaction);
    if (self->store != NULL) { engine_close(self->store); }
    self->store = NULL;
}

void sim_archive_start(struct sim_archive *self) {
    if (self->store != NULL) { sim_world_put(self->world, &self->compaction, self->world->now_ns); }
}

// --- The end ---

struct counting {
    struct sim_node *node;
    uint64_t rest;
};

// A learner whose membership change never committed gets no frontier (controlplane/node/README.md).
static bool is_left_behind(const struct sim_node *node, const struct replica *replica) {
    const struct shard_descriptor *at =
        catalog_shard(sim_newest_catalog(node->world), replica_shard(replica));
    return at != NULL && replica_incarnation(replica) > at->config_epoch;
}

static void count_rest(void *ctx, struct replica *replica) {
    struct counting *self = ctx;
    // The keyspaces of swaps have the default retention.
    if (holds_rows(replica) && !is_left_behind(self->node, replica) &&
        !sim_swaps_own(self->node->world, sim_shard_keyspace(replica_descriptor(replica)))) {
        const struct past past = past_of(self->node->data, replica_descriptor(replica), HLC_MAX);
        // Only the dead shares of a removed home stay.
        self->rest += past.rest + (self->node->world->homes.removed == 0 ? past.retained : 0);
    }
}

static bool is_clean(struct sim_world *world) {
    struct sim_archive *self = &world->archive;
    struct counting counting = {0};
    for (uint32_t i = 0; i < self->world->plan.node_count; i++) {
        counting.node = &self->world->nodes[i];
        if (!counting.node->up) { continue; }
        sim_engine_compaction_begin(counting.node->data_engine, NULL);
        self->dropped += sim_engine_compaction_end(counting.node->data_engine);
        replica_table_each(node_core_table(counting.node->core), count_rest, &counting);
    }
    self->garbage = counting.rest;
    return self->garbage == 0;
}

static uint64_t collection_progress(struct sim_world *world) {
    return UINT64_MAX - world->archive.garbage;
}

static void give_back(void *ctx, struct replica *replica) {
    struct sim_archive *self = ctx;
    look(self, replica);
    compare(self, replica);
    if (holds_rows(replica)) {
        struct engine *data = apply_store(node_core_apply(self->node->core));
        (void)copy(self->store, data, replica_descriptor(replica), HLC_MAX);
    }
}

static bool never(struct sim_world *world) {
    (void)world;
    return false;
}

// is_clean compacts every store, which is too slow to do more often.
static void run_a_second(struct sim_world *world) {
    (void)sim_world_until(world, 1000 * MS, never);
}

void sim_archive_finish(struct sim_archive *self) {
    struct sim_world *world = self->world;
    if (self->store == NULL) { return; }
    if (world->past.has_retention) {
        (void)sim_await_with(
            world, (struct sim_wait){"old versions collected", is_clean, .under_load = true,
                                     .progress = collection_progress, .step = run_a_second});
    }
    sim_world_cancel(world, &self->compaction);
    self->ended = true;
}

void sim_archive_give_back(struct sim_archive *self) {
    struct sim_world *world = self->world;
    if (!self->ended) { return; }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        self->node = &world->nodes[i];
        if (!self->node->up) { continue; }
        (void)sim_engine_compaction_end(self->node->data_engine);
        replica_table_each(node_core_table(self->node->core), give_back, self);
        mvcc_reader_renew(apply_reader(node_core_apply(self->node->core)));
    }
}
