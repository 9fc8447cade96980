// SPDX-License-Identifier: Apache-2.0
//   follower: u64 id | u64 at | u64 until | varint fence | varint process | varint leased_until
//             | varint started | u8 effects | slice owner | slice start | slice end | slice state
//   list:     varint count | follower*
//   hold:     u64 as_of | u64 at | u64 journal | u8 is_exact
#include "txn/command/command_follower.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard.h"
#include "txn/command/command_internal.h"

#include <string.h>

enum { ENCODED_SIZE_MAX = 3 * SHARD_KEY_SIZE_MAX };

void command_follower_encode(struct codec_writer *w, const struct command_follower *self) {
    codec_put_u64(w, self->id);
    codec_put_u64(w, self->at.v);
    codec_put_u64(w, self->until.v);
    codec_put_varint(w, self->fence);
    codec_put_varint(w, self->process);
    codec_put_varint(w, self->leased_until.v);
    codec_put_varint(w, self->started.v);
    codec_put_u8(w, self->effects);
    codec_put_slice(w, self->owner);
    codec_put_slice(w, self->start);
    codec_put_slice(w, self->end);
    codec_put_slice(w, self->state);
}

void command_follower_decode(struct codec_reader *r, struct command_follower *out) {
    out->id = codec_get_u64(r);
    out->at.v = codec_get_u64(r);
    out->until.v = codec_get_u64(r);
    out->fence = codec_get_varint(r);
    out->process = codec_get_varint(r);
    out->leased_until.v = codec_get_varint(r);
    out->started.v = codec_get_varint(r);
    out->effects = command__get_bool(r);
    out->owner = codec_get_slice(r, COMMAND_FOLLOWER_OWNER_SIZE_MAX);
    out->start = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    out->end = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    out->state = codec_get_slice(r, COMMAND_FOLLOWER_STATE_SIZE_MAX);
    if (out->id == 0 || !hlc_before(out->at, HLC_MAX)) { codec_fail(r); }
}

// --- The list

// Returns where the follower with that ID is or belongs.
static uint32_t position_of(const struct command_followers *self, uint64_t id) {
    uint32_t at = self->count;
    while (at > 0 && self->items[at - 1].follower.id >= id) {
        at--;
    }
    return at;
}

const struct command_followers_item *command_followers_find(const struct command_followers *self,
                                                            uint64_t id) {
    const uint32_t at = position_of(self, id);
    return at < self->count && self->items[at].follower.id == id ? &self->items[at] : NULL;
}

static struct command_followers_item copy_of(const struct command_follower *follower) {
    struct buf encoded;
    struct codec_writer w;
    struct codec_reader r;
    buf_init(&encoded, ENCODED_SIZE_MAX);
    codec_writer_init(&w, &encoded);
    command_follower_encode(&w, follower);
    if (w.status != STATUS_OK) { FATAL("out of memory for the record of a follower"); }
    struct command_followers_item item = {.encoded = bytes_copy(buf_slice(&encoded))};
    buf_deinit(&encoded);
    codec_reader_init(&r, bytes_slice(item.encoded));
    command_follower_decode(&r, &item.follower);
    ASSERT(codec_finish(&r) == STATUS_OK);
    return item;
}

const struct command_followers_item *command_followers_put(
    struct command_followers *self, const struct command_follower *follower) {
    const struct command_followers_item item = copy_of(follower);
    const uint32_t at = position_of(self, follower->id);
    if (at < self->count && self->items[at].follower.id == follower->id) {
        bytes_unref(self->items[at].encoded);
    } else {
        self->items = mem_realloc(self->items, (self->count + 1) * sizeof(item));
        memmove(self->items + at + 1, self->items + at, (self->count++ - at) * sizeof(item));
    }
    self->items[at] = item;
    return &self->items[at];
}

void command_followers_remove(struct command_followers *self, uint32_t position) {
    ASSERT(position < self->count);
    bytes_unref(self->items[position].encoded);
    memmove(self->items + position, self->items + position + 1,
            (--self->count - position) * sizeof(*self->items));
}

void command_followers_encode(struct codec_writer *w, const struct command_followers *self) {
    codec_put_varint(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        command_follower_encode(w, &self->items[i].follower);
    }
}

void command_followers_decode(struct codec_reader *r, struct command_followers *out) {
    const uint64_t count = codec_get_varint(r);
    if (count == 0 || count > COMMAND_FOLLOWERS_MAX) { codec_fail(r); }
    for (uint64_t i = 0; i < count && r->status == STATUS_OK; i++) {
        struct command_follower follower;
        command_follower_decode(r, &follower);
        if (position_of(out, follower.id) != out->count) { codec_fail(r); }
        if (r->status == STATUS_OK) { (void)command_followers_put(out, &follower); }
    }
}

void command_followers_deinit(struct command_followers *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        bytes_unref(self->items[i].encoded);
    }
    mem_free(self->items);
    *self = (struct command_followers){0};
}

// --- The hold

void command_hold_encode(struct codec_writer *w, const struct command_hold *self) {
    codec_put_u64(w, self->as_of.v);
    codec_put_u64(w, self->at.v);
    codec_put_u64(w, self->journal.v);
    codec_put_u8(w, self->is_exact);
}

void command_hold_decode(struct codec_reader *r, struct command_hold *out) {
    out->as_of.v = codec_get_u64(r);
    out->at.v = codec_get_u64(r);
    out->journal.v = codec_get_u64(r);
    out->is_exact = command__get_bool(r);
    if (out->as_of.v == 0) { codec_fail(r); }
}
