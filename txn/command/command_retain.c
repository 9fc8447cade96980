// SPDX-License-Identifier: Apache-2.0
//   order: u8 format | u8 action | varint at | varint id | varint ttl_us | slice owner
//          | for CLAIM and SAVE: follower | varint lease_us | u8 resumes
//          | for HOLD and MOVE: hold
//          | [u64 until_min]
//   held:  u64 gc | [fence] | varint count | (u64 id | u64 at | u64 until | slice owner)*
//          | if the count has HAS_JOURNAL: u64 mask of `effects` | u64 after | u64 imported
//          | if it has MERGED: u64 merged
//          | if it has HAS_BACKUPS: varint count | (u64 id | u64 saved | u64 due)*
//          | if it has HAS_RECEIPTS: u64 watermark | u64 awaited | u64 due
//          | if it has RECEIPT_KEYS: u64 coarse | u64 widened | u64 purged
//          | if it has HAS_HOLD: hold
//          | if it has HAS_CHECKS: u64 seen | varint completed | varint missed
#include "txn/command/command_retain.h"

#include "dataplane/base/mem.h"
#include "txn/command/command_internal.h"

#include <string.h>

enum { RETAIN_FORMAT = 0x28 };
enum { RETAIN_FORMAT_EFFECTS = 0x2D, HAS_JOURNAL = 0x1000, CEDED = 0x2000, MERGED = 0x4000 };
enum { HAS_GAPS = 0x8000, HAS_BACKUPS = 0x800, HAS_RECEIPTS = 0x400, RECEIPT_KEYS = 0x200 };
enum { HAS_HOLD = 0x100, HAS_CHECKS = 0x80 };

static bool has_hold(const struct command_retain *self) {
    return self->action == COMMAND_RETAIN_HOLD || self->action == COMMAND_RETAIN_MOVE;
}

static void get_owner(struct codec_reader *r, char out[COMMAND_PIN_OWNER_SIZE]) {
    const struct slice text = codec_get_slice(r, COMMAND_PIN_OWNER_SIZE - 1);
    memset(out, 0, COMMAND_PIN_OWNER_SIZE);
    if (text.size > 0) { memcpy(out, text.data, text.size); }
    if (strlen(out) != text.size) { codec_fail(r); }
}

bool command_is_retain(struct slice encoded) {
    return encoded.size > 0 &&
           (encoded.data[0] == RETAIN_FORMAT || encoded.data[0] == RETAIN_FORMAT_EFFECTS);
}

void command_retain_encode(struct codec_writer *w, const struct command_retain *self) {
    codec_put_u8(w, self->effects ? RETAIN_FORMAT_EFFECTS : RETAIN_FORMAT);
    codec_put_u8(w, (uint8_t)self->action);
    codec_put_varint(w, self->at.v);
    codec_put_varint(w, self->id);
    codec_put_varint(w, self->ttl_us);
    codec_put_slice(w, slice_from_string(self->owner));
    if (command_retain_sets_follower(self)) {
        command_follower_encode(w, &self->follower);
        codec_put_varint(w, self->lease_us);
        codec_put_u8(w, self->resumes);
    }
    if (has_hold(self)) { command_hold_encode(w, &self->hold); }
    if (self->until_min.v != 0) { codec_put_u64(w, self->until_min.v); }
}

static void get_follower(struct codec_reader *r, struct command_retain *out) {
    command_follower_decode(r, &out->follower);
    out->lease_us = codec_get_varint(r);
    out->resumes = command__get_bool(r);
    if (out->follower.id != out->id || !hlc_equal(out->follower.at, out->at) ||
        out->lease_us > COMMAND_PIN_TTL_US_MAX) {
        codec_fail(r);
    }
}

enum status command_retain_decode(struct slice encoded, struct command_retain *out) {
    struct codec_reader r;
    *out = (struct command_retain){0};
    codec_reader_init(&r, encoded);
    if (!command_is_retain(encoded)) { codec_fail(&r); }
    out->effects = codec_get_u8(&r) == RETAIN_FORMAT_EFFECTS;
    out->action = command__get_enum(&r, COMMAND_RETAIN_LOOK, COMMAND_RETAIN_ACTION_COUNT);
    out->at.v = codec_get_varint(&r);
    out->id = codec_get_varint(&r);
    out->ttl_us = codec_get_varint(&r);
    get_owner(&r, out->owner);
    if (command_retain_sets_follower(out)) { get_follower(&r, out); }
    if (has_hold(out)) { command_hold_decode(&r, &out->hold); }
    out->until_min.v = codec_remaining(&r) > 0 ? codec_get_u64(&r) : 0;
    const bool is_backup = out->action == COMMAND_RETAIN_BACKUP;
    const bool needs_id =
        is_backup || out->action == COMMAND_RETAIN_PIN || out->action == COMMAND_RETAIN_UNPIN;
    if (out->ttl_us > (is_backup ? COMMAND_BACKUP_AGE_US_MAX : COMMAND_PIN_TTL_US_MAX) ||
        (needs_id && out->id == 0)) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}

static uint64_t effect_pins(const struct command_held *self) {
    uint64_t bits = 0;
    for (uint32_t i = 0; i < self->pin_count; i++) {
        bits |= (uint64_t)self->pins[i].effects << i;
    }
    return bits;
}

static bool has_journal(const struct command_held *self) {
    return (effect_pins(self) | self->journal.after.v | self->journal.imported.v) != 0;
}

static void put_journal(struct codec_writer *w, const struct command_held *self) {
    codec_put_u64(w, effect_pins(self));
    codec_put_u64(w, self->journal.after.v);
    codec_put_u64(w, self->journal.imported.v);
}

static void get_journal(struct codec_reader *r, struct command_held *out) {
    const uint64_t bits = codec_get_u64(r);
    for (uint32_t i = 0; i < out->pin_count; i++) {
        out->pins[i].effects = (bits >> i & 1) != 0;
    }
    out->journal.after.v = codec_get_u64(r);
    out->journal.imported.v = codec_get_u64(r);
}

static void put_backups(struct codec_writer *w, const struct command_held *self) {
    codec_put_varint(w, self->backup_count);
    for (uint32_t i = 0; i < self->backup_count; i++) {
        codec_put_u64(w, self->backups[i].id);
        codec_put_u64(w, self->backups[i].saved.v);
        codec_put_u64(w, self->backups[i].due.v);
    }
}

static void get_backups(struct codec_reader *r, struct command_held *out) {
    const uint64_t count = codec_get_varint(r);
    if (count == 0 || count > COMMAND_BACKUPS_MAX) { codec_fail(r); }
    while (r->status == STATUS_OK && out->backup_count < count) {
        struct command_backup *backup = &out->backups[out->backup_count++];
        backup->id = codec_get_u64(r);
        backup->saved.v = codec_get_u64(r);
        backup->due.v = codec_get_u64(r);
    }
}

bool command_pin_follows(const struct command_pin *self) {
    return slice_has_prefix(slice_from_string(self->owner), SLICE_LITERAL(SHARD_FOLLOW_PIN_OWNER));
}

static bool has_checks(const struct command_held *self) {
    return (self->checks.seen.v | self->checks.completed.v | self->checks.missed.v) != 0;
}

bool command_held_is_used(const struct command_held *self) {
    return self->gc.v != 0 || self->pin_count > 0 || self->journal.imported.v != 0 || self->ceded ||
           self->merged.v != 0 || self->gaps.older_us != 0 || self->backup_count > 0 ||
           self->receipts.are_used || self->hold.as_of.v != 0 || has_checks(self) ||
           command_fence_is_used(&self->fence);
}

void command_held_encode(struct codec_writer *w, const struct command_held *self) {
    codec_put_u64(w, self->gc.v);
    command_fence_encode(w, &self->fence);
    codec_put_varint(
        w, self->pin_count | (has_journal(self) ? HAS_JOURNAL : 0) | (self->ceded ? CEDED : 0) |
               (self->merged.v != 0 ? MERGED : 0) | (self->gaps.older_us != 0 ? HAS_GAPS : 0) |
               (self->backup_count > 0 ? HAS_BACKUPS : 0) |
               (self->receipts.are_used ? HAS_RECEIPTS : 0) |
               (self->receipts.have_keys ? RECEIPT_KEYS : 0) |
               (self->hold.as_of.v != 0 ? HAS_HOLD : 0) | (has_checks(self) ? HAS_CHECKS : 0));
    for (uint32_t i = 0; i < self->pin_count; i++) {
        codec_put_u64(w, self->pins[i].id);
        codec_put_u64(w, self->pins[i].at.v);
        codec_put_u64(w, self->pins[i].until.v);
        codec_put_slice(w, slice_from_string(self->pins[i].owner));
    }
    if (has_journal(self)) { put_journal(w, self); }
    if (self->merged.v != 0) {
        codec_put_u64(w, self->merged.v);
        codec_put_varint(w, self->journal.moved.v);
    }
    if (self->gaps.older_us != 0) {
        codec_put_varint(w, self->gaps.older_us);
        codec_put_varint(w, self->gaps.newer_us);
        codec_put_u64(w, self->gaps.due.v);
    }
    if (self->backup_count > 0) { put_backups(w, self); }
    if (self->receipts.are_used) {
        codec_put_u64(w, self->receipts.watermark.v);
        codec_put_u64(w, self->receipts.awaited.v);
        codec_put_u64(w, self->receipts.due.v);
    }
    if (self->receipts.have_keys) {
        codec_put_u64(w, self->receipts.coarse.v);
        codec_put_u64(w, self->receipts.widened.v);
        codec_put_u64(w, self->receipts.purged.v);
    }
    if (self->hold.as_of.v != 0) { command_hold_encode(w, &self->hold); }
    if (has_checks(self)) {
        codec_put_u64(w, self->checks.seen.v);
        codec_put_varint(w, self->checks.completed.v);
        codec_put_varint(w, self->checks.missed.v);
    }
}

void command_held_decode(struct codec_reader *r, struct command_held *out) {
    *out = (struct command_held){.gc = {codec_get_u64(r)}};
    command_fence_decode(r, &out->fence);
    const uint64_t head = codec_get_varint(r);
    const uint64_t count =
        head & ~(uint64_t)(HAS_JOURNAL | CEDED | MERGED | HAS_GAPS | HAS_BACKUPS | HAS_RECEIPTS |
                           RECEIPT_KEYS | HAS_HOLD | HAS_CHECKS);
    out->ceded = (head & CEDED) != 0;
    if (count > COMMAND_PINS_MAX) { codec_fail(r); }
    if (r->status != STATUS_OK) { return; }
    if (count > 0) { out->pins = mem_alloc_array(count, sizeof(*out->pins)); }
    for (; out->pin_count < count; out->pin_count++) {
        struct command_pin *pin = &out->pins[out->pin_count];
        pin->id = codec_get_u64(r);
        pin->at.v = codec_get_u64(r);
        pin->until.v = codec_get_u64(r);
        get_owner(r, pin->owner);
    }
    if ((head & HAS_JOURNAL) != 0) { get_journal(r, out); }
    if ((head & MERGED) != 0) {
        out->merged.v = codec_get_u64(r);
        out->journal.moved.v = codec_get_varint(r);
    }
    if ((head & HAS_GAPS) != 0) {
        out->gaps.older_us = codec_get_varint(r);
        out->gaps.newer_us = codec_get_varint(r);
        out->gaps.due.v = codec_get_u64(r);
        if (out->gaps.older_us == 0) { codec_fail(r); }
    }
    if ((head & HAS_BACKUPS) != 0) { get_backups(r, out); }
    if ((head & HAS_RECEIPTS) != 0) {
        out->receipts.are_used = true;
        out->receipts.watermark.v = codec_get_u64(r);
        out->receipts.awaited.v = codec_get_u64(r);
        out->receipts.due.v = codec_get_u64(r);
    }
    if ((head & RECEIPT_KEYS) != 0) {
        out->receipts.have_keys = true;
        out->receipts.coarse.v = codec_get_u64(r);
        out->receipts.widened.v = codec_get_u64(r);
        out->receipts.purged.v = codec_get_u64(r);
    }
    if ((head & HAS_HOLD) != 0) { command_hold_decode(r, &out->hold); }
    if ((head & HAS_CHECKS) != 0) {
        out->checks.seen.v = codec_get_u64(r);
        out->checks.completed.v = codec_get_varint(r);
        out->checks.missed.v = codec_get_varint(r);
    }
}

void command_held_deinit(struct command_held *self) {
    mem_free(self->pins);
    command_followers_deinit(&self->followers);
    *self = (struct command_held){0};
}

void command_held_encode_followers(struct codec_writer *w, const struct command_held *self) {
    if (self->followers.count > 0) { command_followers_encode(w, &self->followers); }
}

void command_held_decode_followers(struct codec_reader *r, struct command_held *out) {
    if (out->hold.is_exact && codec_remaining(r) > 0) {
        command_followers_decode(r, &out->followers);
    }
}

void command_space_encode(struct codec_writer *w, const struct command_space *self) {
    command_held_encode(w, &self->held);
    codec_put_slice(w, self->end);
    codec_put_varint(w, self->versions_size);
    codec_put_varint(w, self->effects_size);
    codec_put_varint(w, self->outcomes_size);
    codec_put_varint(w, self->census.gc.v);
    codec_put_varint(w, self->census.alive);
    codec_put_varint(w, self->census.history);
    codec_put_varint(w, self->census.dead);
    command_held_encode_followers(w, &self->held);
}

enum status command_space_decode(struct slice encoded, struct command_space *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    command_held_decode(&r, &out->held);
    out->end = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->versions_size = codec_get_varint(&r);
    out->effects_size = codec_get_varint(&r);
    out->outcomes_size = codec_get_varint(&r);
    out->census.gc.v = codec_get_varint(&r);
    out->census.alive = codec_get_varint(&r);
    out->census.history = codec_get_varint(&r);
    out->census.dead = codec_get_varint(&r);
    command_held_decode_followers(&r, &out->held);
    return codec_finish(&r);
}
