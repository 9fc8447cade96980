// SPDX-License-Identifier: Apache-2.0
// Each record has its own key, so that a save writes only that one.
//
//   0x2A | be64 shard | be64 id -> u8 format | follower
#include "txn/apply/apply_follower.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/apply/apply_internal.h"

enum {
    KEY_SIZE = APPLY_SHARD_KEY_SIZE + sizeof(uint64_t),
    VALUE_SIZE_MAX = 4 * SHARD_KEY_SIZE_MAX,
    JOURNAL_STEP_US = 10000000,
};

// --- Storage

static struct slice key_of(const struct apply_shard *shard, uint64_t id, uint8_t room[KEY_SIZE]) {
    (void)apply__shard_key(APPLY_LOCAL_FOLLOWER, shard->id, room);
    codec_store_be64(room + APPLY_SHARD_KEY_SIZE, id);
    return slice_make(room, KEY_SIZE);
}

static void store(struct apply *self, const struct apply_shard *shard,
                  const struct command_followers_item *item) {
    uint8_t key[KEY_SIZE];
    struct buf value;
    struct codec_writer w;
    buf_init(&value, VALUE_SIZE_MAX);
    codec_writer_init(&w, &value);
    codec_put_u8(&w, APPLY_LOCAL_FORMAT);
    codec_put_raw(&w, bytes_slice(item->encoded));
    if (w.status != STATUS_OK) { FATAL("out of memory for the record of a follower"); }
    engine_put(self->batch, ENGINE_LOCAL, key_of(shard, item->follower.id, key), buf_slice(&value));
    buf_deinit(&value);
}

static void erase(struct apply *self, struct apply_shard *shard, uint32_t position) {
    uint8_t key[KEY_SIZE];
    const uint64_t id = shard->held.followers.items[position].follower.id;
    engine_remove(self->batch, ENGINE_LOCAL, key_of(shard, id, key));
    command_followers_remove(&shard->held.followers, position);
}

void apply__followers_store(struct apply *self, const struct apply_shard *shard) {
    for (uint32_t i = 0; i < shard->held.followers.count; i++) {
        store(self, shard, &shard->held.followers.items[i]);
    }
}

void apply__followers_erase(struct apply *self, struct apply_shard *shard) {
    while (shard->held.followers.count > 0) {
        erase(self, shard, shard->held.followers.count - 1);
    }
}

void apply__followers_load(struct apply *self, struct apply_shard *shard) {
    if (!shard->held.hold.is_exact) { return; }
    uint8_t bounds[2][APPLY_SHARD_KEY_SIZE];
    const struct slice end =
        apply__shard_key(APPLY_LOCAL_FOLLOWER, (struct shard_id){shard->id.v + 1}, bounds[1]);
    struct engine_cursor *cursor = engine_cursor_create_below(self->engine, ENGINE_LOCAL, end);
    enum status st = STATUS_OK;
    engine_cursor_seek(cursor, apply__shard_key(APPLY_LOCAL_FOLLOWER, shard->id, bounds[0]));
    for (; st == STATUS_OK && engine_cursor_valid(cursor) &&
           slice_compare(engine_cursor_key(cursor), end) < 0;
         engine_cursor_next(cursor)) {
        struct command_follower follower;
        struct codec_reader r;
        codec_reader_init(&r, engine_cursor_value(cursor));
        if (codec_get_u8(&r) != APPLY_LOCAL_FORMAT) { codec_fail(&r); }
        command_follower_decode(&r, &follower);
        st = codec_finish(&r);
        if (st == STATUS_OK) { (void)command_followers_put(&shard->held.followers, &follower); }
    }
    if (st == STATUS_OK) { st = engine_cursor_status(cursor); }
    if (st != STATUS_OK) {
        FATAL("shard %llu: cannot read its followers: %s", (unsigned long long)shard->id.v,
              status_text(st));
    }
    engine_cursor_destroy(cursor);
}

// --- The records

static void lower(struct command_hold *hold, const struct command_hold *other) {
    *hold = (struct command_hold){
        hlc_larger(hold->as_of, other->as_of),
        hlc_smaller(command_hold_at(hold), command_hold_at(other)),
        hlc_smaller(command_hold_journal(hold), command_hold_journal(other)), hold->is_exact};
}

static void derive_hold(struct command_held *held, struct hlc_ts now) {
    held->hold = (struct command_hold){now, HLC_MAX, HLC_MAX, true};
    for (uint32_t i = 0; i < held->followers.count; i++) {
        const struct command_hold own = command_hold_for(&held->followers.items[i].follower, now);
        lower(&held->hold, &own);
    }
}

// A swap's FRONTIER names an owner, and then all followers give way.
static bool is_overridden(const struct command_retain *order, struct hlc_ts at) {
    return order->action == COMMAND_RETAIN_FRONTIER && order->owner[0] != '\0' &&
           hlc_before(at, order->at);
}

void apply__followers_drop(struct apply *self, struct apply_shard *shard,
                           const struct command_retain *order, struct hlc_ts now) {
    struct command_held *held = &shard->held;
    for (uint32_t i = held->followers.count; i > 0; i--) {
        const struct command_follower *it = &held->followers.items[i - 1].follower;
        if (hlc_before(it->until, now) || is_overridden(order, it->at) ||
            (order->action == COMMAND_RETAIN_UNPIN && it->id == order->id)) {
            erase(self, shard, i - 1);
        }
    }
    if (held->hold.is_exact) {
        derive_hold(held, now);
    } else if (is_overridden(order, command_hold_at(&held->hold))) {
        held->hold.at = order->at;
        held->hold.journal = hlc_larger(held->hold.journal, order->at);
    }
}

static bool has_room(const struct command_followers *list, const struct command_follower *added) {
    size_t size = added->start.size + added->end.size;
    for (uint32_t i = 0; i < list->count; i++) {
        size += list->items[i].follower.start.size + list->items[i].follower.end.size;
    }
    return list->count < COMMAND_FOLLOWERS_MAX && size <= COMMAND_FOLLOWER_RANGES_SIZE_MAX;
}

// A follower cannot continue from a position whose history it has already released.
static bool moves_back(const struct command_retain *order, struct hlc_ts stored) {
    const bool continues = order->action == COMMAND_RETAIN_SAVE || order->until_min.v != 0;
    return continues && !order->resumes && hlc_before(order->at, stored);
}

// A pin with the follower's ID is its record from before CLUSTER_VERSION_FOLLOWERS.
static enum status check_new(const struct command_held *held, const struct command_retain *order,
                             struct hlc_ts now) {
    if (order->action == COMMAND_RETAIN_SAVE) { return STATUS_SNAPSHOT_TOO_OLD; }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        if (held->pins[i].id == order->id && moves_back(order, held->pins[i].at)) {
            return STATUS_SNAPSHOT_TOO_OLD;
        }
    }
    const enum status st = apply__pin_check(held, order, now);
    return st != STATUS_OK || has_room(&held->followers, &order->follower)
               ? st
               : STATUS_RESOURCE_EXHAUSTED;
}

static enum status check_known(const struct command_follower *stored,
                               const struct command_retain *order, struct hlc_ts now) {
    const struct command_follower *next = &order->follower;
    const bool is_other_process = next->process != 0 && next->process != stored->process;
    if (!slice_equal(next->start, stored->start) || !slice_equal(next->end, stored->end) ||
        next->effects != stored->effects) {
        return STATUS_INVALID_ARGUMENT;
    }
    if ((next->fence != 0 && next->fence < stored->fence) ||
        (is_other_process && order->action == COMMAND_RETAIN_SAVE)) {
        return STATUS_FAILED_PRECONDITION;
    }
    if (is_other_process && next->fence <= stored->fence && hlc_before(now, stored->leased_until)) {
        return STATUS_ALREADY_EXISTS;
    }
    const bool has_started_over = order->until_min.v != 0 && stored->at.v == 0;
    return has_started_over || hlc_before(stored->until, order->until_min) ||
                   moves_back(order, stored->at)
               ? STATUS_SNAPSHOT_TOO_OLD
               : STATUS_OK;
}

enum status apply__follower_set(struct apply *self, struct apply_shard *shard,
                                const struct command_retain *order, struct hlc_ts now) {
    struct command_held *held = &shard->held;
    const struct command_followers_item *item = command_followers_find(&held->followers, order->id);
    struct command_follower next = order->follower;
    const enum status st =
        item != NULL ? check_known(&item->follower, order, now) : check_new(held, order, now);
    if (st != STATUS_OK) { return st; }
    next.started = now;
    next.until = hlc_add_us(now, order->ttl_us);
    next.leased_until = order->lease_us != 0 ? hlc_add_us(now, order->lease_us) : HLC_ZERO;
    if (item != NULL) {
        const struct command_follower *stored = &item->follower;
        next.fence = max_u64(next.fence, stored->fence);
        if (next.process == 0) {
            next.process = stored->process;
            next.leased_until = stored->leased_until;
        }
        if (order->resumes) {
            next.at = stored->at;
            next.state = stored->state;
        }
        if (next.at.v != 0) { next.started = stored->started; }
    }
    if (command_follower_is_undone(&next, &held->checks) ||
        (next.at.v != 0 && hlc_before(next.at, held->gc))) {
        return STATUS_SNAPSHOT_TOO_OLD;
    }
    store(self, shard, command_followers_put(&held->followers, &next));
    derive_hold(held, now);
    return STATUS_OK;
}

// --- The hold of the other shards

enum status apply__hold_lower(struct command_held *held, const struct command_hold *wanted) {
    if (wanted->at.v != 0 && hlc_before(wanted->at, held->gc)) { return STATUS_SNAPSHOT_TOO_OLD; }
    apply__hold_absorb(&held->hold, wanted);
    return STATUS_OK;
}

// A copy from before the latest claim that has reached this shard may lack that follower.
void apply__hold_move(struct command_held *held, const struct command_hold *first) {
    if (held->hold.is_exact || hlc_before(first->as_of, held->hold.as_of)) { return; }
    held->hold = command_hold_is_active(first) ? *first : (struct command_hold){0};
    held->hold.is_exact = false;
}

void apply__hold_absorb(struct command_hold *hold, const struct command_hold *other) {
    if (!hold->is_exact && command_hold_is_active(other)) { lower(hold, other); }
}

// --- Checks

void apply__check_note(struct command_checks *checks, const struct command_retain *order) {
    if (hlc_before(checks->seen, order->until_min)) {
        checks->missed = hlc_larger(checks->missed, order->until_min);
    }
    checks->seen = hlc_larger(checks->seen, order->at);
}

enum status apply__check_complete(struct command_held *held, const struct command_retain *order) {
    const struct command_followers_item *item = command_followers_find(&held->followers, order->id);
    held->checks.completed = hlc_larger(held->checks.completed, order->at);
    held->checks.missed = hlc_larger(held->checks.missed, order->until_min);
    return item != NULL && command_follower_is_undone(&item->follower, &held->checks)
               ? STATUS_SNAPSHOT_TOO_OLD
               : STATUS_OK;
}

// --- Looking

const struct command_held *apply_held(struct apply *self, struct shard_id id) {
    return &apply__shard(self, id)->held;
}

bool apply_follower_has_expired(struct apply *self, struct shard_id id, struct hlc_ts now) {
    const struct command_followers *list = &apply_held(self, id)->followers;
    for (uint32_t i = 0; i < list->count; i++) {
        if (hlc_before(list->items[i].follower.until, now)) { return true; }
    }
    return false;
}

static bool passes(struct hlc_ts from, struct hlc_ts to, struct hlc_ts point) {
    return hlc_before(from, point) && !hlc_before(to, point);
}

// Only a shard that has been written since has anything to gain.
static bool gains(const struct apply_shard *shard, struct hlc_ts from, struct hlc_ts to,
                  uint64_t step_us) {
    return hlc_before(from, to) &&
           (hlc_equal(to, HLC_MAX) || (hlc_before(from, shard->garbage.newest) &&
                                       !hlc_before(to, hlc_add_us(from, step_us))));
}

bool apply_hold_is_due(struct apply *self, struct shard_id id, const struct command_hold *first,
                       uint64_t retention_us) {
    const struct apply_shard *shard = apply__shard(self, id);
    const struct command_hold *hold = &shard->held.hold;
    const struct hlc_ts from = command_hold_at(hold);
    const struct hlc_ts to = command_hold_at(first);
    const uint64_t step_us = apply__gc_step_us(retention_us != 0 ? retention_us : UINT64_MAX);
    if (hold->is_exact || hlc_before(first->as_of, hold->as_of)) { return false; }
    return gains(shard, from, to, step_us) ||
           gains(shard, command_hold_journal(hold), command_hold_journal(first),
                 min_u64(step_us, JOURNAL_STEP_US)) ||
           passes(from, to, shard->gc_wanted) || passes(from, to, shard->garbage.expiry_due);
}
