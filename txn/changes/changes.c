// SPDX-License-Identifier: Apache-2.0
// Keeps notes of the shards that were asked for recently, and wakes their readers.
#include "txn/changes/changes.h"

#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_progress.h"
#include "txn/changes/changes_internal.h"

enum {
    RECENT_SIZE_MAX = 256 << 10,
    BATCH_NS = 2000000,     // how long changes accumulate once the budget is spent
    RECHECK_NS = 20000000,  // while a reader waits for the replica's progress
    // What tending a shard's readers takes from the budget.
    SHARD_COST_NS = 5000,
    READER_COST_NS = 500,
    PAGE_COST_NS = 25000,
    VERSION_COST_NS = 50000,
};

static void reader_destroy(struct changes_reader *reader) {
    changes__release_tasks(reader);
    HASH_DEL(reader->shard->readers, reader);
    bytes_unref(reader->asked);
    mem_free(reader);
}

static void shard_destroy(struct changes *self, struct changes_shard *shard) {
    while (shard->readers != NULL) {
        reader_destroy(shard->readers);
    }
    changes__task_release(shard->backfill);
    changes_set_clear(&shard->notes);
    timer_stop(self->config.timers, &shard->timer);
    timer_stop(self->config.timers, &shard->next_turn);
    timer_stop(self->config.timers, &shard->share_timer);
    HASH_DEL(self->shards, shard);
    mem_free(shard);
}

static struct changes_shard *find_shard(const struct changes *self, struct shard_id id) {
    struct changes_shard *shard;
    HASH_FIND(hh, self->shards, &id, sizeof(id), shard);
    return shard;
}

// NULL = this node has no whole copy.
static struct replica *replica_of(const struct changes *self, struct shard_id id) {
    struct replica *replica = replica_table_find(self->config.table, id);
    return replica != NULL && replica_health(replica) == RAFT_WHOLE ? replica : NULL;
}

// --- Notes ---

// Spares waiting feeds their time-out: after a split they ask both halves.
static void refuse_readers(struct changes *self, const struct changes_shard *shard) {
    for (const struct changes_reader *it = shard->readers; it != NULL; it = it->hh.next) {
        if (!it->waits) { continue; }
        changes__send(self, (struct node_id){(uint32_t)it->name[0]},
                      &(struct command_changes){it->request.feed, it->request.number,
                                                .state = COMMAND_CHANGES_REFUSED});
    }
}

static void trim_notes(struct changes_shard *shard) {
    const struct changes *self = shard->changes;
    struct changes_set *notes = &shard->notes;
    const size_t share =
        changes__share(self, self->notes_size - notes->size, HASH_COUNT(self->shards));
    while (notes->size > share || notes->size > self->config.limits.shard_size_max) {
        shard->floor = changes_set_first(notes).ts;
        changes_set_drop_first(notes);
    }
}

static void on_reset(void *ctx, struct shard_id id) {
    struct changes *self = ctx;
    struct changes_shard *shard = find_shard(self, id);
    changes__recent_add(self, id, (struct command_place){0});
    if (shard == NULL) { return; }
    refuse_readers(self, shard);
    shard_destroy(self, shard);
}

static void wake_readers(struct changes_shard *shard) {
    const struct changes *self = shard->changes;
    if (shard->is_woken) { return; }
    shard->is_woken = shard->urgent = true;
    const bool is_prompt = shard->on_demand || changes__has_budget(self);
    timer_by(self->config.timers, &shard->timer,
             is_prompt ? TIMER_AT_ONCE : env_now(self->config.env) + BATCH_NS);
}

static void on_progress(void *ctx, struct shard_id id) {
    struct changes_shard *shard = find_shard(ctx, id);
    if (shard == NULL) { return; }
    if (shard->urgent) { wake_readers(shard); }
    changes__share_soon(shard);
}

static void on_version(void *ctx, struct shard_id id, struct slice key, struct hlc_ts ts) {
    struct changes *self = ctx;
    struct changes_shard *shard = find_shard(self, id);
    changes__recent_add(self, id, (struct command_place){ts, key});
    if (shard == NULL) { return; }
    if (hlc_before(shard->floor, ts)) {
        changes_set_add(&shard->notes, (struct command_place){ts, key});
        trim_notes(shard);
    }
    if (shard->awaited) {
        shard->cost_ns += VERSION_COST_NS;
        wake_readers(shard);
    }
    changes__share_soon(shard);
}

// Follows the replica's closed timestamp. Returns what holds that back.
static enum replica_hold follow(struct changes_shard *shard, struct replica *replica) {
    struct replica_frontiers frontiers;
    const struct hlc_ts latest = shard->on_demand ? changes__latest(shard) : HLC_ZERO;
    if (hlc_before(shard->closed, hlc_larger(shard->demanded, latest))) {
        (void)!replica_read_begin(replica, &(struct replica_read){0});  // renews the ceiling
        shard->urgent = true;
    }
    // Has a leader close what it can, which also keeps the shard from going idle.
    if (shard->urgent) { (void)!replica_read_closed(replica, &(struct replica_read){0}); }
    replica_frontiers(replica, &frontiers);
    shard->closed = hlc_larger(shard->closed, frontiers.closed);
    return frontiers.closed_hold;
}

// --- Readers ---

// A slow client keeps a window that took a long scan, and a floor that it has yet to pass.
static uint64_t lifetime_ns(const struct changes_reader *reader) {
    if (changes__precedes(reader->request.after, reader->floor)) { return CHANGES_KEPT_NS; }
    if (reader->request.mode != COMMAND_WATCH_FETCH) { return CHANGES_STANDBY_KEPT_NS; }
    const struct changes_window *window = reader->window;
    const bool costly = window != NULL && window->state == CHANGES_LOADED && window->slices > 1;
    return costly ? CHANGES_KEPT_NS : CHANGES_GONE_NS;
}

// An idle feed waits for no timestamp, so only this tells it that its replica is stuck.
static enum command_changes_state state_for(const struct changes_reader *reader,
                                            enum replica_hold hold) {
    const bool lags =
        hold == REPLICA_HELD_BY_APPLYING && reader->request.mode == COMMAND_WATCH_FETCH;
    return lags || hold == REPLICA_HELD_BY_SILENCE ? COMMAND_CHANGES_UNLED : COMMAND_CHANGES_SERVED;
}

// Returns when the reader is to be looked at again.
static uint64_t tend(struct changes_reader *reader, const struct replica *replica,
                     enum replica_hold hold, uint64_t now_ns) {
    struct changes_shard *shard = reader->shard;
    const uint64_t due_ns = reader->asked_ns + COMMAND_WATCH_HOLD_NS;
    if (reader->waits && !reader->has_yielded) {
        changes__serve(reader, state_for(reader, hold), now_ns >= due_ns);
        if (!reader->waits) { shard->cost_ns += PAGE_COST_NS; }
    }
    shard->cost_ns += READER_COST_NS;
    changes__window_shrink(reader->window);
    if (reader->has_yielded) {
        timer_by(shard->changes->config.timers, &shard->next_turn, now_ns + 1);
    }
    if (reader->waits) {
        shard->awaited = true;
        changes__relay_need(reader, replica);
        const struct hlc_ts latest = changes__latest(shard);
        shard->urgent =
            shard->urgent || hlc_before(shard->closed, hlc_larger(latest, reader->request.need));
        return shard->urgent ? now_ns + RECHECK_NS : due_ns;
    }
    const uint64_t end_ns = reader->asked_ns + lifetime_ns(reader);
    if (now_ns < end_ns) { return end_ns; }
    reader_destroy(reader);
    return UINT64_MAX;
}

static void on_timer(void *ctx) {
    struct changes_shard *shard = ctx;
    struct changes *self = shard->changes;
    struct replica *replica = replica_of(self, shard->id);
    const uint64_t now_ns = env_now(self->config.env);
    if (replica == NULL || now_ns >= shard->asked_ns + CHANGES_KEPT_NS) {
        shard_destroy(self, shard);
        return;
    }
    // Following may close more, which must not wake the shard again within this turn.
    shard->is_woken = true;
    const enum replica_hold hold = follow(shard, replica);
    shard->urgent = shard->awaited = shard->is_woken = false;
    timer_by(self->config.timers, &shard->timer, shard->asked_ns + CHANGES_KEPT_NS);
    for (struct changes_reader *next, *reader = shard->readers; reader != NULL; reader = next) {
        next = reader->hh.next;
        timer_by(self->config.timers, &shard->timer, tend(reader, replica, hold, now_ns));
    }
    changes__spend(self, SHARD_COST_NS + shard->cost_ns);
    shard->cost_ns = 0;
    if (shard->urgent) { replica_await_progress(replica, REPLICA_LISTENER_WATCHES); }
    trim_notes(shard);
    mvcc_reader_destroy(self->cache_reader);  // it would keep its files on the disk
    self->cache_reader = NULL;
}

static void on_next_turn(void *ctx) {
    struct changes_shard *shard = ctx;
    for (struct changes_reader *it = shard->readers; it != NULL; it = it->hh.next) {
        it->has_yielded = false;
    }
    timer_by(shard->changes->config.timers, &shard->timer, TIMER_AT_ONCE);
}

static struct changes_shard *shard_for(struct changes *self, struct shard_id id) {
    struct changes_shard *shard = find_shard(self, id);
    if (shard == NULL) {
        const struct hlc_ts floor = apply_latest(self->config.apply, id);
        shard = mem_alloc(sizeof(*shard));
        *shard =
            (struct changes_shard){self,
                                   id,
                                   .notes = {.total = &self->notes_size},
                                   .floor = floor,
                                   .first_floor = floor,
                                   .timer = {.fire = on_timer, .ctx = shard},
                                   .next_turn = {.fire = on_next_turn, .ctx = shard},
                                   .share_timer = {.fire = changes__share_closed, .ctx = shard}};
        HASH_ADD(hh, self->shards, id, sizeof(id), shard);
        changes__recent_recall(shard);
    }
    shard->asked_ns = env_now(self->config.env);
    timer_by(self->config.timers, &shard->timer, TIMER_AT_ONCE);
    return shard;
}

static void on_split(void *ctx, struct shard_id id, struct slice key, struct shard_id right_id) {
    struct changes *self = ctx;
    struct changes_shard *left = find_shard(self, id);
    on_reset(self, right_id);
    if (left == NULL) { return; }
    refuse_readers(self, left);
    while (left->readers != NULL) {
        reader_destroy(left->readers);
    }
    changes__task_release(left->backfill);
    left->backfill = NULL;
    struct changes_shard *right = shard_for(self, right_id);
    right->asked_ns = left->asked_ns;
    right->floor = left->floor;
    right->first_floor = left->first_floor;
    changes_set_split(&left->notes, key, &right->notes);
}

static struct changes_reader *reader_for(struct changes_shard *shard, struct node_id from,
                                         uint64_t feed) {
    const uint64_t name[] = {from.v, feed};
    struct changes_reader *reader;
    HASH_FIND(hh, shard->readers, name, sizeof(name), reader);
    if (reader == NULL) {
        reader = mem_alloc(sizeof(*reader));
        *reader = (struct changes_reader){{from.v, feed}, .shard = shard};
        HASH_ADD(hh, shard->readers, name, sizeof(name), reader);
    }
    return reader;
}

static bool is_one_key(const struct command_watch *request) {
    return request->end.size == request->start.size + 1 &&
           request->end.data[request->start.size] == 0 &&
           slice_has_prefix(request->end, request->start);
}

enum status changes_on_watch(struct changes *self, struct node_id from, struct slice body) {
    struct command_watch request;
    if (command_watch_decode(body, &request) != STATUS_OK) { return STATUS_CORRUPT; }
    const struct replica *replica = replica_of(self, request.shard);
    if (replica == NULL ||
        !shard_descriptor_covers(replica_descriptor(replica), request.start, request.end)) {
        changes__send(self, from,
                      &(struct command_changes){request.feed, request.number,
                                                .state = COMMAND_CHANGES_REFUSED});
        return STATUS_OK;
    }
    struct changes_shard *shard = shard_for(self, request.shard);
    if (!is_one_key(&request)) { (void)changes__index_use(shard); }
    if (hlc_equal(request.after.ts, HLC_MAX)) {
        const struct hlc_ts floor = hlc_larger(shard->floor, shard->first_floor);
        changes__send(
            self, from,
            &(struct command_changes){request.feed, request.number, .next = {.ts = floor}});
        return STATUS_OK;
    }
    changes__note_need(shard, replica, &request);
    struct changes_reader *reader = reader_for(shard, from, request.feed);
    if (request.number <= reader->request.number) {
        reader->request.need = hlc_larger(reader->request.need, request.need);
        return STATUS_OK;
    }
    // The gateway may learn of a split first. The other options of a feed never change.
    if (!slice_equal(request.start, reader->request.start) ||
        !slice_equal(request.end, reader->request.end)) {
        changes__release_tasks(reader);
        reader->slices = 0;
        reader->is_one_key = is_one_key(&request);
    }
    bytes_unref(reader->asked);
    reader->asked = bytes_copy(body);
    reader->asked_ns = shard->asked_ns;
    reader->asked_after = request.after.ts;
    reader->waits = true;
    const enum status st = command_watch_decode(bytes_slice(reader->asked), &reader->request);
    changes__window_pass(reader->window, request.after);
    return st;
}

// --- Life ---

struct changes *changes_create(const struct changes_config *config) {
    struct changes *self = mem_alloc(sizeof(*self));
    *self = (struct changes){*config, .task_timer = {.fire = changes__tasks_run, .ctx = self},
                             .upkeep_timer = {.fire = changes__index_tend, .ctx = self}};
    timer_by(config->timers, &self->upkeep_timer,
             env_now(config->env) + config->limits.upkeep_us * 1000);
    engine_view_init(&self->cache, apply_store(config->apply), ENGINE_REACH_CACHE);
    apply_set_observer(config->apply, &(struct apply_observer){on_version, on_reset, on_split,
                                                               changes__index_cancel_trim, self});
    replica_table_listen(config->table, REPLICA_LISTENER_WATCHES, on_progress, self);
    for (int i = 0; i < 2; i++) {
        buf_init(&self->recent[i].records, min_u64(config->limits.size_max / 16, RECENT_SIZE_MAX));
    }
    buf_init(&self->message, COMMAND_PAYLOAD_SIZE_MAX);
    return self;
}

void changes_destroy(struct changes *self) {
    if (self == NULL) { return; }
    while (self->shards != NULL) {
        shard_destroy(self, self->shards);
    }
    changes__task_release(self->trim);
    timer_stop(self->config.timers, &self->task_timer);
    timer_stop(self->config.timers, &self->upkeep_timer);
    apply_set_observer(self->config.apply, &(struct apply_observer){0});
    replica_table_listen(self->config.table, REPLICA_LISTENER_WATCHES, NULL, NULL);
    buf_deinit(&self->recent[0].records);
    buf_deinit(&self->recent[1].records);
    buf_deinit(&self->message);
    mem_free(self);
}

size_t changes_memory_size(const struct changes *self) {
    return self->notes_size + self->tasks_size + self->recent[0].records.size +
           self->recent[1].records.size;
}
