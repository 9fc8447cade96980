// SPDX-License-Identifier: Apache-2.0
// One watcher has all shards from the beginning of time; the other begins now, inside the first
// shard. Both take their changes late at times, and resume from what is resolved.
#include "tests/sim/clients_watches.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/world.h"
#include "txn/apply/apply_index.h"

enum { MS = 1000000, IDLE_US = 2000000 };

static uint64_t hash_row(const struct command_row *row, uint64_t seed) {
    return hash64(row->value, hash64_u64(seed + row->found + row->expires.v) + row->version.v);
}

// A delete that has been collected has no timestamp any more.
static uint64_t hash_change(const struct sim_world *world, struct command_change change) {
    if (sim_plan_collects(&world->plan) && !change.old.found) { change.old.version = HLC_ZERO; }
    const uint64_t seed = hash64(change.now.writers, hash64(change.key, change.expired));
    return hash_row(&change.old, hash_row(&change.now, seed));
}

static struct command_row row_at(struct apply *state, struct slice key, struct hlc_ts ts) {
    struct mvcc_version version = {0};
    const bool found = mvcc_read(apply_reader(state), key, ts, &version) == STATUS_OK;
    return (struct command_row){found, .value = version.value, .version = version.ts,
                                .expires = version.expires, .writers = version.writers};
}

// Returns when a version expires; zero if it never does, or is overwritten by then.
static struct hlc_ts expiry_of(struct apply *state, struct slice key, struct hlc_ts ts) {
    const struct hlc_ts expires = row_at(state, key, ts).expires;
    struct mvcc_version last;
    const bool stays = expires.v != 0 &&
                       mvcc_read_stored(apply_reader(state), key, expires, &last) == STATUS_OK &&
                       hlc_equal(last.ts, ts);
    return stays ? expires : HLC_ZERO;
}

// --- The change index ---

static bool has_entry(struct engine *store, struct apply_index_entry entry) {
    uint8_t key[APPLY_INDEX_KEY_SIZE_MAX];
    struct buf value;
    buf_init(&value, 1);
    const enum status st = engine_get(store, ENGINE_LOCAL, apply_index_key(&entry, key), &value);
    buf_deinit(&value);
    return st != STATUS_NOT_FOUND;
}

// An expiry that a later version has canceled needs no entry.
static void check_index(struct sim_node *node, struct shard_id id) {
    struct apply *state = node_core_apply(node->core);
    const struct apply_coverage coverage = apply_coverage(state, id);
    const struct shard_range range = apply_range(state, id);
    const struct hlc_ts gc = apply_gc(state, id);
    uint8_t space[MVCC_KEY_SIZE_MAX];
    struct engine_cursor *cursor = engine_cursor_create(node->data, ENGINE_VERSION);
    engine_cursor_seek(cursor, slice_make(space, mvcc_key_encode(range.start, HLC_MAX, space)));
    for (; engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        struct apply_index_entry entry = {(uint32_t)coverage.keyspace, .place.key.data = space};
        struct command_place *place = &entry.place;
        const enum status st =
            mvcc_key_decode(engine_cursor_key(cursor), space, &place->key.size, &place->ts);
        ASSERT(st == STATUS_OK);
        if (slice_compare(place->key, range.end) >= 0) { break; }
        bool complete = !hlc_before(hlc_larger(coverage.writes_after, gc), place->ts) ||
                        has_entry(node->data, entry);
        struct mvcc_version version;
        if (mvcc_version_decode(engine_cursor_value(cursor), place->ts, &version) == STATUS_OK &&
            hlc_before(hlc_larger(coverage.expiries_after, gc), version.expires) &&
            !hlc_before(coverage.expiries_until, version.expires)) {
            place->ts = expiry_of(state, place->key, place->ts);
            entry.expires = true;
            complete = complete && (place->ts.v == 0 || has_entry(node->data, entry));
        }
        if (!complete) { sim_fail(node->world, "watch: the index lacks a change that it covers"); }
    }
    engine_cursor_destroy(cursor);
}

// Most replicas never serve a watcher from their index, so it is checked directly.
static void check_indexes(struct sim_world *world) {
    ENGINE_MAY_BLOCK("a checker");
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[i];
        for (struct shard_id id = {0};
             node->up && (id = apply_next_indexed(node_core_apply(node->core), id)).v != 0;) {
            check_index(node, id);
        }
    }
}

// --- Watchers ---

static void resolve(struct sim_watcher *self) {
    const struct hlc_ts resolved = watch_resolved(self->watch);
    if (hlc_before(resolved, self->resolved)) {
        sim_fail(self->stream.world, "watch: resolved runs back");
    }
    self->resolved = resolved;
    if (hlc_before(resolved, self->latest)) { return; }
    self->sum += self->open_sum;
    self->open_sum = 0;
}

static struct sim_watch_spell current_spell(const struct sim_watcher *self) {
    return (struct sim_watch_spell){self->origin, self->resolved, self->sum,
                                    self->expirations_after};
}

static void begin_anew(struct sim_watcher *self) {
    ASSERT(self->spell_count < SIM_WATCH_SPELLS_MAX);
    self->spells[self->spell_count++] = current_spell(self);
    self->origin = self->resolved = self->latest = HLC_ZERO;
    self->sum = 0;
    self->expirations_after = HLC_MAX;
    self->stream.close(&self->stream);
    self->stream.open(&self->stream);
}

// Tiny pools drop pages, and then allow one change per round trip. Over a distance, that is less
// than the clients write, so the pool grows once they stop.
static void resize_pools(const struct sim_stream *stream) {
    const struct sim_plan *plan = &stream->world->plan;
    if (plan->seed % 4 != 1) { return; }
    struct watches *table = node_core_watches(stream->node->core);
    table->prefetched.capacity =
        stream->world->clients_stop ? UINT32_MAX : UINT64_C(1) << (hash64_u64(plan->seed) % 10);
    table->urgent.capacity = 1;
}

static void take_origin(struct sim_watcher *self) {
    self->origin = watch_origin(self->watch);
    if (self->origin.v != 0 && hlc_before(self->origin, self->origin_min)) {
        sim_fail(self->stream.world,
                 "real time: a watch from now starts before a commit that was seen");
    }
}

static void on_take(struct sim_world *world, struct sim_event *event) {
    struct sim_watcher *self =
        (struct sim_watcher *)(void *)((char *)event - offsetof(struct sim_watcher, take));
    if (!sim_stream_is_open(&self->stream)) { return; }
    resize_pools(&self->stream);
    if (watch_is_too_old(self->watch)) { begin_anew(self); }
    if (self->origin.v == 0) { take_origin(self); }
    resolve(self);
    for (struct command_change change; watch_next(self->watch, &change); resolve(self)) {
        if (change.now.version.v != self->resolved.v + 1) {
            sim_fail(world, "watch: a change is out of order");
        }
        world->seen.features[SIM_FEATURE_WATCHES] |= !world->clients_stop;
        self->latest = change.now.version;
        real_time_saw(&world->scenarios.real_time, self->latest);
        self->open_sum += hash_change(world, change);
    }
    sim_node_touch(self->stream.node);
}

static void wake(void *ctx) {
    struct sim_watcher *self = ctx;
    struct sim_world *world = self->stream.world;
    const uint64_t most =
        !world->clients_stop && prng_chance(&self->stream.prng, 1, 40) ? 500 * MS : MS;
    if (heap_has(&self->take.heap)) { return; }
    sim_world_put(world, &self->take, world->now_ns + prng_between(&self->stream.prng, 1, most));
}

static void open_watch(struct sim_stream *stream) {
    struct sim_watcher *self = (struct sim_watcher *)stream;
    self->open_sum = 0;
    check_indexes(stream->world);
    if (stream->world->plan.strict && self->origin.v == 0 && self->resolved.v == 0) {
        self->origin_min = stream->world->scenarios.real_time.seen;
    }
    if (self->wants_expirations) {
        self->expirations_after = hlc_smaller(self->expirations_after, self->resolved);
    }
    const bool expirations = !hlc_equal(self->expirations_after, HLC_MAX);
    self->watch = watch_open(node_core_watches(stream->node->core),
                             &(struct watch_config){self->start, self->end, self->resolved, true,
                                                    stream->world->plan.watch_interval_ns, wake,
                                                    self, .expirations = expirations});
}

static void close_watch(struct sim_stream *stream) {
    watch_close(((struct sim_watcher *)stream)->watch);
}

void sim_watches_start(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_WATCHERS; i++) {
        struct sim_watcher *self = &world->watches.watchers[i];
        *self = (struct sim_watcher){
            {.open = open_watch, .close = close_watch}, {.fire = on_take}, .resolved = {i == 0}};
        self->wants_expirations = world->plan.seed % 3 != i;
        self->expirations_after = HLC_MAX;
        self->start = i == 0 ? sim_shard_start(world, 0, self->bounds[0])
                             : sim_load_key(world, 0, 'K', 0, self->bounds[0]);
        self->end = sim_shard_start(world, world->plan.shard_count, self->bounds[1]);
        sim_stream_start(&self->stream, world, "watcher", i);
    }
}

void sim_watches_deinit(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_WATCHERS; i++) {
        sim_world_cancel(world, &world->watches.watchers[i].stream.step);
        sim_world_cancel(world, &world->watches.watchers[i].take);
    }
}

// --- The judge ---

// Returns the hash of the change at a timestamp, or 0 if that is outside the spell.
static uint64_t hash_at(const struct sim_world *world, const struct sim_watch_spell *spell,
                        struct apply *state, struct command_place at, bool expired) {
    if (!hlc_before(spell->origin, at.ts) || hlc_before(spell->resolved, at.ts)) { return 0; }
    // The store in memory keeps both values where they are.
    return hash_change(world, (struct command_change){
                                  at.key, row_at(state, at.key, at.ts),
                                  row_at(state, at.key, (struct hlc_ts){at.ts.v - 1}), expired});
}

// Returns the sum that a shard's versions add to the watcher's, and raises the goal to the latest.
static uint64_t history_of(struct sim_world *world, const struct sim_watch_spell *self,
                           struct slice start, struct slice end) {
    uint8_t space[MVCC_KEY_SIZE_MAX];
    struct shard_id id;
    struct apply *state = sim_state_of(world, start, &id);
    struct engine_cursor *cursor =
        engine_cursor_create(sim_checks_holder(&world->checks, id)->data, ENGINE_VERSION);
    uint64_t sum = 0;
    engine_cursor_seek(cursor, slice_make(space, mvcc_key_encode(start, HLC_MAX, space)));
    for (; engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        struct slice key = {space, 0};
        struct hlc_ts ts;
        const enum status st = mvcc_key_decode(engine_cursor_key(cursor), space, &key.size, &ts);
        ASSERT(st == STATUS_OK);
        if (slice_compare(key, end) >= 0) { break; }
        world->watches.goal = hlc_larger(world->watches.goal, ts);
        sum += hash_at(world, self, state, (struct command_place){ts, key}, false);
        const struct hlc_ts expires = expiry_of(state, key, ts);
        if (hlc_before(self->expirations_after, expires)) {
            sum += hash_at(world, self, state, (struct command_place){expires, key}, true);
        }
    }
    engine_cursor_destroy(cursor);
    return sum;
}

static bool is_true(struct sim_world *world, const struct sim_watcher *self,
                    const struct sim_watch_spell *spell) {
    uint64_t sum = 0;
    for (struct slice start = self->start; slice_compare(start, self->end) < 0;) {
        const struct slice border = sim_piece_end(world, start, self->end);
        sum += history_of(world, spell, start, border);
        start = border;
    }
    return sum == spell->sum;
}

static void judge(struct sim_world *world) {
    sim_archive_give_back(&world->archive);
    for (uint32_t i = 0; i < SIM_WATCHERS && !world->failed; i++) {
        const struct sim_watcher *self = &world->watches.watchers[i];
        const struct sim_watch_spell current = current_spell(self);
        bool same = is_true(world, self, &current);
        for (uint32_t k = 0; k < self->spell_count && same; k++) {
            same = is_true(world, self, &self->spells[k]);
        }
        if (!same) { sim_fail(world, "watch: stream %u differs from the versions", i); }
    }
}

static bool have_all(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_WATCHERS; i++) {
        if (hlc_before(world->watches.watchers[i].resolved, world->watches.goal)) { return false; }
    }
    return true;
}

void sim_watches_finish(struct sim_world *world) {
    check_indexes(world);
    judge(world);
    // Idle shards have to close more than their last entries allow.
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct hlc_ts wall = hlc_from_wall(node_core_wall_us(world->nodes[i].core));
        world->watches.goal = hlc_larger(world->watches.goal, hlc_add_us(wall, IDLE_US));
    }
    (void)sim_await(world, have_all, "watches caught up");
    judge(world);
}
