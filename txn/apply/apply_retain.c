// SPDX-License-Identifier: Apache-2.0
// A shard's GC threshold, and the pins that hold it back. The log alone moves them.
//
//   0x19 | be64 shard -> u8 format | u64 timestamp | u64 newest write | gc and pins
//
// The first two are local: while the shard still stands at that timestamp, a restart knows that
// nothing has been written since, and the shard stays silent.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_internal.h"
#include "txn/command/command_retain.h"

#include <string.h>

enum {
    RECORD_SIZE_MAX = 2 * SNAPSHOT_META_SIZE_MAX,
    STEPS = 50,  // GC advances per retention period, unless too short or too long
    STEP_US_MIN = 5000000,
    STEP_US_MAX = 600000000,
    AGED_US = 1000000,
};

// --- The record ---

void apply__held_store(struct apply *self, const struct apply_shard *shard,
                       struct hlc_ts timestamp) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct buf value;
    struct codec_writer w;
    buf_init(&value, RECORD_SIZE_MAX);
    codec_writer_init(&w, &value);
    codec_put_u8(&w, APPLY_LOCAL_FORMAT);
    codec_put_u64(&w, timestamp.v);
    codec_put_u64(&w, shard->garbage.newest.v);
    command_held_encode(&w, &shard->held);
    if (w.status != STATUS_OK) { FATAL("out of memory for the pins of a shard"); }
    engine_put(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_HELD, shard->id, key),
               buf_slice(&value));
    buf_deinit(&value);
}

void apply__held_put(struct apply *self, const struct apply_shard *shard) {
    if (command_held_is_used(&shard->held)) { apply__held_store(self, shard, HLC_ZERO); }
}

void apply__held_load(struct apply *self, struct apply_shard *shard) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct hlc_ts newest = shard->timestamp;
    struct buf value;
    buf_init(&value, RECORD_SIZE_MAX);
    enum status st = engine_get(self->engine, ENGINE_LOCAL,
                                apply__shard_key(APPLY_LOCAL_HELD, shard->id, key), &value);
    if (st == STATUS_OK) {
        struct codec_reader r;
        codec_reader_init(&r, buf_slice(&value));
        if (codec_get_u8(&r) != APPLY_LOCAL_FORMAT) { codec_fail(&r); }
        const bool silent = codec_get_u64(&r) == shard->timestamp.v;
        const struct hlc_ts recorded = {codec_get_u64(&r)};
        if (silent) { newest = recorded; }
        command_held_decode(&r, &shard->held);
        st = codec_finish(&r);
    }
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        FATAL("shard %llu: cannot read its GC threshold: %s", (unsigned long long)shard->id.v,
              status_text(st));
    }
    buf_deinit(&value);
    apply__followers_load(self, shard);
    if (!shard->hollow) { apply__note_writes(shard, (struct hlc_ts){1}, newest); }
}

void apply__held_split(struct apply *self, const struct apply_shard *left,
                       struct apply_shard *right) {
    command_held_deinit(&right->held);
    right->held.fence = left->held.fence;
    right->held.gc = left->held.gc;
    right->held.merged = left->held.merged;
    right->held.gaps = left->held.gaps;
    right->held.receipts = left->held.receipts;
    right->held.journal = left->held.journal;
    right->held.journal.moved = left->held.merged;
    apply__hold_absorb(&right->held.hold, &left->held.hold);
    right->held.checks = left->held.checks;
    right->held.checks.completed = HLC_ZERO;
    if (left->held.pin_count > 0 && !MUTANT(PINS_NOT_SPLIT)) {
        right->held.pin_count = left->held.pin_count;
        right->held.pins = mem_alloc_array(left->held.pin_count, sizeof(*left->held.pins));
        memcpy(right->held.pins, left->held.pins, left->held.pin_count * sizeof(*left->held.pins));
    }
    // A crash before the next flush gives the keys back to the left half, as far as it had got.
    right->garbage = left->garbage;
    apply__held_put(self, right);
}

void apply__note_writes(struct apply_shard *shard, struct hlc_ts first, struct hlc_ts last) {
    struct apply_garbage *garbage = &shard->garbage;
    if (last.v == 0) { return; }
    garbage->newest = last;
    if (garbage->oldest.v == 0 && hlc_before(shard->held.gc, last)) { garbage->oldest = first; }
    if (garbage->versions_due.v == 0) { garbage->versions_due = first; }
    if (garbage->outcomes_due.v == 0) { garbage->outcomes_due = first; }
}

// --- Entries ---

static void remove_pin(struct command_held *held, uint32_t at) {
    ASSERT(at < held->pin_count);
    held->pin_count--;
    memmove(held->pins + at, held->pins + at + 1, (held->pin_count - at) * sizeof(*held->pins));
}

// Lowers the GC threshold to the pins that live at `now`, to the hold, and to a raised fence.
static struct hlc_ts below_pins(const struct command_held *held, struct hlc_ts frontier,
                                struct hlc_ts now) {
    for (uint32_t i = 0; i < held->pin_count; i++) {
        if (!hlc_before(held->pins[i].until, now)) {
            frontier = hlc_smaller(frontier, held->pins[i].at);
        }
    }
    if (held->fence.raised) { frontier = hlc_smaller(frontier, held->fence.since); }
    return hlc_smaller(frontier, command_hold_at(&held->hold));
}

// A swap's order names the owner whose pins give way. They go in the entry that moves the GC
// threshold, so the owner cannot pin again in between. Its backup status stays, and with it the
// alert.
static void override_pins(struct command_held *held, const struct command_retain *order) {
    const struct slice owner = slice_from_string(order->owner);
    for (uint32_t i = held->pin_count; i > 0 && owner.size > 0; i--) {
        const struct command_pin *pin = &held->pins[i - 1];
        if (hlc_before(pin->at, order->at) &&
            slice_has_prefix(slice_from_string(pin->owner), owner)) {
            remove_pin(held, i - 1);
        }
    }
}

static void advance_gc(struct apply_shard *shard, const struct log_entry *entry,
                       struct hlc_ts want) {
    const struct hlc_ts limit = MUTANT(ABOVE_CLOSED) ? want : hlc_smaller(want, entry->closed);
    const struct hlc_ts gc = below_pins(&shard->held, limit, entry->timestamp);
    if (hlc_before(gc, want)) { MARK("apply.frontier_held"); }
    if (hlc_before(command_hold_at(&shard->held.hold), want)) { shard->gc_wanted = want; }
    shard->held.gc = hlc_larger(shard->held.gc, gc);
    apply__fence_trim(&shard->held);
    if (!hlc_before(shard->held.gc, shard->garbage.newest)) { shard->garbage.oldest = HLC_ZERO; }
}

static uint32_t find_pin(const struct command_held *held, uint64_t id) {
    uint32_t at = 0;
    while (at < held->pin_count && held->pins[at].id != id) {
        at++;
    }
    return at;
}

enum status apply__pin_check(const struct command_held *held, const struct command_retain *order,
                             struct hlc_ts now) {
    const uint32_t at = find_pin(held, order->id);
    const struct hlc_ts until = at < held->pin_count ? held->pins[at].until : HLC_ZERO;
    if (hlc_before(until, order->until_min)) { return STATUS_SNAPSHOT_TOO_OLD; }
    if (order->at.v != 0 && hlc_before(order->at, held->gc)) {
        MARK("apply.pin_too_late");
        return STATUS_SNAPSHOT_TOO_OLD;
    }
    if (at == held->pin_count) {
        // A backup that names no time takes that of this entry.
        const struct hlc_ts wanted = order->at.v != 0 ? order->at : now;
        if (hlc_before(command_fence_read_limit(&held->fence), wanted)) {
            return STATUS_UNAVAILABLE;
        }
        if (command_fence_gap_end(&held->fence, wanted).v != 0) { return STATUS_SNAPSHOT_TOO_OLD; }
    }
    return STATUS_OK;
}

// A follower of release 0.5 cannot see the record that replaced its pin, and would start over.
static enum status set_pin(struct command_held *held, const struct command_retain *order,
                           struct hlc_ts now) {
    if (command_followers_find(&held->followers, order->id) != NULL) {
        return STATUS_FAILED_PRECONDITION;
    }
    const enum status st = apply__pin_check(held, order, now);
    if (st != STATUS_OK) { return st; }
    const uint32_t at = find_pin(held, order->id);
    if (at == COMMAND_PINS_MAX) { return STATUS_RESOURCE_EXHAUSTED; }
    if (at == held->pin_count) {
        held->pins = mem_realloc(held->pins, ++held->pin_count * sizeof(*held->pins));
    }
    held->pins[at] =
        (struct command_pin){order->id, order->at.v != 0 ? order->at : held->gc,
                             .until = hlc_add_us(now, order->ttl_us), .effects = order->effects};
    memcpy(held->pins[at].owner, order->owner, sizeof(order->owner));
    ASSERT(held->pin_count <= COMMAND_PINS_MAX);  // or the record would not decode
    ASSERT(!hlc_before(held->pins[at].at, held->gc));
    return STATUS_OK;
}

// The pins of a shard that cedes are renewed all the time, so the owner of one that finds no room
// gets an error at once.
void apply__pins_absorb(struct command_held *held, const struct command_held *right) {
    for (uint32_t i = 0; i < right->pin_count && !MUTANT(RIGHT_PINS_LOST); i++) {
        const struct command_pin *pin = &right->pins[i];
        const uint32_t at = find_pin(held, pin->id);
        if (at == COMMAND_PINS_MAX || !command_pin_follows(pin)) { continue; }
        if (at == held->pin_count) {
            held->pins = mem_realloc(held->pins, ++held->pin_count * sizeof(*held->pins));
            held->pins[at] = *pin;
        }
        held->pins[at].at = hlc_smaller(held->pins[at].at, pin->at);
        held->pins[at].until = hlc_larger(held->pins[at].until, pin->until);
    }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        held->pins[i].at = hlc_larger(held->pins[i].at, held->gc);
    }
}

static uint32_t find_backup(const struct command_held *held, uint64_t id) {
    uint32_t at = 0;
    while (at < held->backup_count && held->backups[at].id != id) {
        at++;
    }
    return at;
}

// A run that has saved nothing yet starts the clock, but must not postpone the deadline.
static enum status set_backup(struct command_held *held, const struct command_retain *order,
                              struct hlc_ts now) {
    const uint32_t at = find_backup(held, order->id);
    if (at == COMMAND_BACKUPS_MAX) { return STATUS_RESOURCE_EXHAUSTED; }
    if (at < held->backup_count && order->at.v == 0) { return STATUS_OK; }
    const struct hlc_ts since = order->at.v != 0 ? hlc_smaller(order->at, now) : now;
    held->backup_count += at == held->backup_count;
    held->backups[at] = (struct command_backup){
        order->id, order->at, order->ttl_us != 0 ? hlc_add_us(since, order->ttl_us) : HLC_ZERO};
    return STATUS_OK;
}

static void remove_backup(struct command_held *held, uint64_t id) {
    const uint32_t at = find_backup(held, id);
    if (at < held->backup_count) { held->backups[at] = held->backups[--held->backup_count]; }
}

// A follower of release 0.3 would never release this status.
static void drop_inherited_if_followed(struct command_held *held) {
    struct command_held own = *held;
    struct command_backup worst = {0};
    for (uint32_t i = 0; i < held->backup_count; i++) {
        const uint64_t id = held->backups[i].id;
        if (command_backup_is_inherited(id)) { remove_backup(&own, id); }
    }
    command_backup_add(&worst, &own);
    if (worst.saved.v != 0) { remove_backup(held, COMMAND_BACKUP_INHERITED); }
}

// An entry never lowers the GC threshold, nor raises it past its closed timestamp or a pin.
static void check_gc(const struct command_held *held, struct hlc_ts before,
                     const struct log_entry *entry) {
    if (hlc_equal(held->gc, before)) { return; }
    ASSERT(hlc_before(before, held->gc));
    ASSERT(!hlc_before(entry->closed, held->gc) || MUTANT(ABOVE_CLOSED));
    for (uint32_t i = 0; i < held->pin_count; i++) {
        ASSERT(!hlc_before(held->pins[i].at, held->gc));
    }
}

// The record or the hold replaces the follower's pin in one entry, so its history is never free.
static enum status follow(struct apply *self, struct apply_shard *shard,
                          const struct command_retain *order, struct hlc_ts now) {
    struct command_held *held = &shard->held;
    const enum status st = order->action == COMMAND_RETAIN_HOLD
                               ? apply__hold_lower(held, &order->hold)
                               : apply__follower_set(self, shard, order, now);
    const uint32_t at = find_pin(held, order->id);
    if (st == STATUS_OK && at < held->pin_count) { remove_pin(held, at); }
    return st;
}

void apply__retain(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                   struct apply_result *out) {
    struct command_held *held = &shard->held;
    const struct hlc_ts before = held->gc;
    struct command_retain order;
    if (command_retain_decode(entry->payload, &order) != STATUS_OK) {
        out->status = STATUS_INVALID_ARGUMENT;
        return;
    }
    for (uint32_t i = held->pin_count; i > 0; i--) {
        const struct command_pin *pin = &held->pins[i - 1];
        const bool ended = hlc_before(pin->until, entry->timestamp);
        if (ended) { MARK("apply.pin_ended"); }
        if (ended || (order.action == COMMAND_RETAIN_UNPIN && pin->id == order.id)) {
            remove_pin(held, i - 1);
        }
    }
    apply__followers_drop(self, shard, &order, entry->timestamp);
    if (command_retain_sets_follower(&order) || order.action == COMMAND_RETAIN_HOLD) {
        out->status = follow(self, shard, &order, entry->timestamp);
    }
    if (order.action == COMMAND_RETAIN_HOLD || order.action == COMMAND_RETAIN_CHECK) {
        apply__check_note(&held->checks, &order);
    }
    if (order.action == COMMAND_RETAIN_CHECKED) {
        out->status = apply__check_complete(held, &order);
    }
    if (order.action == COMMAND_RETAIN_MOVE) { apply__hold_move(held, &order.hold); }
    if (order.action == COMMAND_RETAIN_FRONTIER) {
        override_pins(held, &order);
        advance_gc(shard, entry, order.at);
    }
    if (order.action == COMMAND_RETAIN_PIN) {
        out->status = set_pin(held, &order, entry->timestamp);
    }
    if (order.action == COMMAND_RETAIN_BACKUP) {
        out->status = set_backup(held, &order, entry->timestamp);
    }
    if (order.action == COMMAND_RETAIN_UNPIN) { remove_backup(held, order.id); }
    if (order.action == COMMAND_RETAIN_WIDEN) {
        apply__receipts_widen(self, shard, order.at, entry->timestamp);
    }
    drop_inherited_if_followed(held);
    check_gc(held, before, entry);
    apply__journal_follow_pins(self, shard, entry->timestamp);
    apply__held_store(self, shard, entry->timestamp);
}

// --- Looking ---

struct hlc_ts apply_gc(struct apply *self, struct shard_id id) {
    return apply__shard(self, id)->held.gc;
}

struct command_backup apply_backup_status(struct apply *self, struct shard_id id) {
    struct command_backup worst = {0};
    command_backup_add(&worst, &apply__shard(self, id)->held);
    return worst;
}

struct hlc_ts apply_followed_until(struct apply *self, struct shard_id id) {
    const struct command_held *held = &apply__shard(self, id)->held;
    struct hlc_ts oldest = HLC_ZERO;
    for (uint32_t i = 0; i < held->followers.count; i++) {
        const struct hlc_ts at = held->followers.items[i].follower.at;
        if (at.v != 0) { oldest = oldest.v != 0 ? hlc_smaller(oldest, at) : at; }
    }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        if (pin->at.v == 0 || !command_pin_follows(pin)) { continue; }
        oldest = oldest.v != 0 ? hlc_smaller(oldest, pin->at) : pin->at;
    }
    return oldest;
}

static uint64_t span_size(const struct apply *self, const struct apply__spans *spans, uint32_t at) {
    ENGINE_MAY_BLOCK("index blocks only, for `shard show` and pins");
    const struct snapshot_span *span = &spans->items[at];
    return at < spans->count
               ? engine_approximate_size(self->engine, span->family, span->start, span->end)
               : 0;
}

void apply_space(struct apply *self, struct shard_id id, struct command_space *out) {
    struct apply__spans spans;
    const struct apply_shard *shard = apply__ranged_shard(self, id, &spans);
    *out = (struct command_space){.held = shard->held,
                                  .end = bytes_slice(shard->range_end),
                                  .versions_size = span_size(self, &spans, APPLY_SPAN_VERSIONS),
                                  .effects_size = span_size(self, &spans, APPLY_SPAN_EFFECTS),
                                  .outcomes_size = apply__space_size(self, shard->space),
                                  .census = shard->garbage.census};
    out->effects_size += span_size(self, &spans, APPLY_SPAN_JOURNAL);
    out->outcomes_size += apply__receipts_size(self, shard);
    for (uint32_t i = 0; i < shard->closed_count; i++) {
        out->outcomes_size += apply__space_size(self, shard->closed[i].name);
    }
}

uint64_t apply__gc_step_us(uint64_t retention_us) {
    const uint64_t least = retention_us / 2 < STEP_US_MIN ? retention_us / 2 : STEP_US_MIN;
    const uint64_t step = retention_us / STEPS;
    return step < least ? least : step > STEP_US_MAX ? STEP_US_MAX : step;
}

// Returns how far the GC threshold must advance to pass the expired keys; zero while none are due.
static struct hlc_ts expiry_wanted(const struct apply_shard *shard, struct hlc_ts horizon,
                                   struct hlc_ts now) {
    const struct apply_garbage *garbage = &shard->garbage;
    const struct hlc_ts want = hlc_smaller(horizon, garbage->expiry_last);
    const bool due = hlc_before(shard->held.gc, garbage->expiry_due) &&
                     !hlc_before(below_pins(&shard->held, want, now), garbage->expiry_due);
    return due ? want : HLC_ZERO;
}

// The GC threshold never has to pass the newest write or the last expiry. So a silent shard still
// answers at the old timestamp at which it stands.
bool apply_frontier_due(struct apply *self, struct shard_id id, uint64_t wall_us,
                        uint64_t retention_us, struct hlc_ts *out_want) {
    const struct apply_shard *shard = apply__shard(self, id);
    const struct apply_garbage *garbage = &shard->garbage;
    const struct hlc_ts now = hlc_from_wall(wall_us);
    const bool keeps_all = retention_us == 0 || retention_us > wall_us;
    const struct hlc_ts horizon = keeps_all ? HLC_ZERO : hlc_from_wall(wall_us - retention_us);
    *out_want = expiry_wanted(shard, horizon, now);
    if (out_want->v != 0) { return true; }
    *out_want = hlc_smaller(horizon, garbage->newest);
    const bool silent = hlc_equal(*out_want, garbage->newest);
    if (garbage->newest.v == 0) { return false; }
    const struct hlc_ts reach = below_pins(&shard->held, *out_want, now);
    if (garbage->oldest.v != 0 && hlc_before(shard->held.gc, reach) &&
        !hlc_before(reach, garbage->oldest) &&
        (silent ||
         !hlc_before(reach, hlc_add_us(shard->held.gc, apply__gc_step_us(retention_us))))) {
        return true;
    }
    return !apply__is_old(self->kept_us, garbage->newest, shard->timestamp) &&
           apply__is_old(self->kept_us + AGED_US, garbage->newest, now);
}
