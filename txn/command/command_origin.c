// SPDX-License-Identifier: Apache-2.0
//   u32 keyspace | slice topics, without trailing zeros
//
// A retry is encoded again as the original keyspace would have received it, so that every kind of
// request hash, including those in the backups of older releases, can be computed as usual.
#include "txn/command/command_origin.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_context.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_reach.h"
#include "txn/command/command_topic.h"

#include <assert.h>
#include <string.h>

static_assert((int)COMMAND_ORIGIN_TOPICS == (int)COMMAND_TOPICS_MAX, "a byte for each slot");
enum { STOCK_CHANGE_SIZE_MAX = 64 };

struct slice command_origin_store(const struct command_origin *self,
                                  uint8_t out[COMMAND_ORIGIN_SIZE_MAX]) {
    if (self->keyspace == 0) { return SLICE_EMPTY; }
    uint8_t count = COMMAND_TOPICS_MAX;
    while (count > 0 && self->topics[count - 1] == 0) {
        count--;
    }
    codec_store_u32(out, self->keyspace);
    out[sizeof(uint32_t)] = count;
    memcpy(out + sizeof(uint32_t) + 1, self->topics, count);
    return slice_make(out, sizeof(uint32_t) + 1 + count);
}

void command_origin_decode(struct codec_reader *r, struct command_origin *out) {
    *out = (struct command_origin){.keyspace = codec_get_u32(r)};
    const struct slice topics = codec_get_slice(r, COMMAND_TOPICS_MAX);
    if (out->keyspace == 0) { codec_fail(r); }
    for (size_t i = 0; i < topics.size; i++) {
        if (topics.data[i] > COMMAND_TOPICS_MAX) { codec_fail(r); }
        out->topics[i] = topics.data[i];
    }
}

static uint32_t original_slot(const struct command_origin *self, uint32_t slot) {
    return self->topics[slot] != 0 ? self->topics[slot] - 1U : slot;
}

struct command_origin command_origin_after(const struct command_origin *self, uint32_t keyspace,
                                           const uint32_t topics[COMMAND_TOPICS_MAX]) {
    const bool is_first = self->keyspace == 0;
    struct command_origin after = {.keyspace = is_first ? keyspace : self->keyspace};
    for (uint32_t before = 0; before < COMMAND_TOPICS_MAX; before++) {
        if (topics[before] == 0) { continue; }
        const uint32_t slot = command_topic_slot(topics[before]);
        const uint32_t original = original_slot(self, before);
        after.topics[slot] = (uint8_t)(original != slot ? 1 + original : 0);
    }
    return after;
}

// --- A commit at its origin

struct moving {
    const struct command_origin *origin;
    uint32_t keyspace;  // that the commit was sent to; 0 until its first key
    struct buf stocks;  // changes that were encoded again; never reallocated
};

// The key is a view into a private copy. The end of a range may be in the following keyspace.
static void move_key(struct moving *self, struct slice key) {
    if (key.size < SHARD_KEYSPACE_PREFIX_SIZE) { return; }
    if (self->keyspace == 0) { self->keyspace = shard_keyspace_of(key); }
    shard_keyspace_prefix(shard_keyspace_of(key) - self->keyspace + self->origin->keyspace,
                          (uint8_t *)key.data);
}

// Only the gateway of a home adds an operation to a bounded counter. The hash covers its flag.
static void move_stock_change(struct moving *self, struct command_mutation *mutation) {
    struct command_merge merge;
    if (!command_merge_of(mutation, &merge) || merge.type != COMMAND_MERGE_COUNTER ||
        !merge.has_min) {
        return;
    }
    const size_t start = self->stocks.size;
    struct codec_writer w;
    merge.home_op = shard_is_home(self->origin->keyspace) ? COMMAND_HOME_STOCK : COMMAND_HOME_NONE;
    codec_writer_init(&w, &self->stocks);
    command_merge_encode(&w, &merge);
    ASSERT(w.status == STATUS_OK);
    mutation->value = slice_make(self->stocks.data + start, self->stocks.size - start);
}

static void move_mutation(struct moving *self, struct command_mutation *mutation) {
    const uint32_t topic = command_topic_of(mutation);
    if (command_is_delete(mutation)) {  // as the client sent it
        *mutation = (struct command_mutation){COMMAND_DELETE, .key = mutation->key};
    }
    move_key(self, mutation->key);
    if (mutation->kind == COMMAND_DELETE_RANGE) { move_key(self, mutation->value); }
    if (topic != 0) {
        ASSERT(mutation->value.data != NULL);
        const size_t at = mutation->kind == COMMAND_EMIT ? COMMAND_ORDINAL_SIZE : 0;
        codec_store_u32((uint8_t *)mutation->value.data + at,
                        1 + original_slot(self->origin, command_topic_slot(topic)));
    }
    move_stock_change(self, mutation);
}

static enum status move_commit(struct moving *self, struct command_commit_reader *reader,
                               struct buf *out) {
    struct command_span *reads = mem_alloc_array(reader->read_count + 1, sizeof(*reads));
    struct command_condition *conditions =
        mem_alloc_array(reader->condition_count + 1, sizeof(*conditions));
    struct command_mutation *mutations =
        mem_alloc_array(reader->mutation_count + 1, sizeof(*mutations));
    for (uint32_t i = 0; i < reader->read_count; i++) {
        const enum status st = command_commit_next_read(reader, &reads[i]);
        ASSERT(st == STATUS_OK);
        move_key(self, reads[i].start);
        move_key(self, reads[i].end);
    }
    for (uint32_t i = 0; i < reader->condition_count; i++) {
        const enum status st = command_commit_next_condition(reader, &conditions[i]);
        ASSERT(st == STATUS_OK);
        move_key(self, conditions[i].key);
    }
    for (uint32_t i = 0; command_commit_each(reader, &mutations[i]); i++) {
        move_mutation(self, &mutations[i]);
    }
    struct codec_writer w;
    codec_writer_init(&w, out);
    command_commit_encode(&w, &(struct command_commit){reader->txn, reader->snapshot,
                                                       reader->read_count, reader->condition_count,
                                                       reader->mutation_count, reads, conditions,
                                                       mutations, reader->restore});
    mem_free(reads);
    mem_free(conditions);
    mem_free(mutations);
    return w.status;
}

bool command_origin_matches(const struct command_origin *self, struct slice commit, uint64_t hash) {
    ASSERT(self->keyspace != 0);
    struct moving moving = {.origin = self};
    struct command_commit_reader reader;
    struct buf moved;
    uint8_t *copy = memcpy(mem_alloc(commit.size), commit.data, commit.size);
    enum status st = command_commit_open(&reader, slice_make(copy, commit.size));
    ASSERT(st == STATUS_OK);
    const size_t stocks_size = ((size_t)reader.mutation_count + 1) * STOCK_CHANGE_SIZE_MAX;
    buf_init(&moving.stocks, stocks_size);
    buf_init(&moved, commit.size + stocks_size);
    // Replicas must agree on the result, so a lack of memory cannot count as a mismatch.
    st = buf_reserve(&moving.stocks, stocks_size);
    if (st == STATUS_OK) { st = move_commit(&moving, &reader, &moved); }
    if (st != STATUS_OK) { FATAL("cannot compare a retried commit: %s", status_text(st)); }
    const struct slice original = buf_slice(&moved);
    const bool matches =
        command_commit_verify(original) == STATUS_OK &&
        (hash == command_commit_name(original) || hash == command_commit_sent_hash(original) ||
         hash == command_commit_plain_hash(original));
    buf_deinit(&moved);
    buf_deinit(&moving.stocks);
    mem_free(copy);
    return matches;
}
