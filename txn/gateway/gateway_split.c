// SPDX-License-Identifier: Apache-2.0
// Two walks over the encoding: the first counts what lies on each shard, the second puts the
// operations where the counts say, so that each part is one run of the arrays and can be encoded
// without being gathered again.
//
// A span is cut at each border it crosses. Its pieces begin at borders, which may lie anywhere, and
// need not be keys that a client could name.
#include "txn/gateway/gateway_split.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_context.h"

_Static_assert(COMMAND_PARTICIPANTS_MAX <= UINT8_MAX + 1, "condition_parts holds places in a byte");

// One walk. While counting, arrays are not written.
struct walk {
    struct gateway_split *split;
    const struct shard_map *map;
    struct err *err;
    bool placing;
    uint64_t pieces;
};

void gateway_split_init(struct gateway_split *self) {
    *self = (struct gateway_split){0};
}

void gateway_split_deinit(struct gateway_split *self) {
    mem_free(self->reads);
    mem_free(self->conditions);
    mem_free(self->mutations);
    mem_free(self->condition_parts);
    *self = (struct gateway_split){0};
}

// --- Parts ---

static enum status too_many(struct err *err) {
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the transaction touches more than %d shards, or shard boundaries split it into "
                   "more than %d operations",
                   COMMAND_PARTICIPANTS_MAX, GATEWAY_OPS_MAX);
}

static enum status nowhere(struct err *err) {
    return err_set(err, STATUS_UNAVAILABLE, "no known shard holds one of the keys");
}

// The part of a shard, made when it is the first operation there.
static struct gateway_part *part_of(struct walk *walk, struct shard_id shard) {
    struct gateway_split *self = walk->split;
    if (self->last < self->part_count && shard_id_equal(self->parts[self->last].shard, shard)) {
        return &self->parts[self->last];
    }
    for (uint32_t i = 0; i < self->part_count; i++) {
        if (shard_id_equal(self->parts[i].shard, shard)) {
            self->last = i;
            return &self->parts[i];
        }
    }
    ASSERT(!walk->placing);
    if (self->part_count == COMMAND_PARTICIPANTS_MAX) { return NULL; }
    self->last = self->part_count;
    struct gateway_part *part = &self->parts[self->part_count++];
    *part = (struct gateway_part){.shard = shard};
    return part;
}

static enum status take(struct walk *walk, const struct shard_descriptor *descriptor,
                        struct slice key, struct gateway_part **out) {
    struct gateway_part *part = part_of(walk, descriptor->id);
    if (part == NULL || ++walk->pieces > GATEWAY_OPS_MAX) { return too_many(walk->err); }
    part->epoch = descriptor->epoch;
    if (part->anchor.size == 0 || slice_compare(key, part->anchor) < 0) { part->anchor = key; }
    *out = part;
    return STATUS_OK;
}

// --- Operations ---

static void put_read(struct walk *walk, struct gateway_part *part, struct slice start,
                     struct slice end) {
    if (walk->placing) {
        walk->split->reads[part->read_at + part->read_count] =
            (struct command_span){.start = start, .end = end};
    }
    part->read_count++;
}

static void put_mutation(struct walk *walk, struct gateway_part *part,
                         const struct command_mutation *mutation) {
    if (walk->placing) {
        walk->split->mutations[part->mutation_at + part->mutation_count] = *mutation;
    }
    part->mutation_count++;
}

// A piece of a range: of a read when mutation is NULL, else of that mutation.
static void put_piece(struct walk *walk, struct gateway_part *part, struct slice start,
                      struct slice end, const struct command_mutation *mutation) {
    if (mutation == NULL) {
        put_read(walk, part, start, end);
        return;
    }
    struct command_mutation piece = *mutation;
    piece.key = start;
    piece.value = end;
    put_mutation(walk, part, &piece);
}

static enum status cut(struct walk *walk, struct slice start, struct slice end,
                       const struct command_mutation *mutation) {
    for (;;) {
        const struct shard_descriptor *descriptor = shard_map_find(walk->map, start);
        if (descriptor == NULL) { return nowhere(walk->err); }
        struct gateway_part *part = NULL;
        const enum status st = take(walk, descriptor, start, &part);
        if (st != STATUS_OK) { return st; }
        const struct slice border = bytes_slice(descriptor->end);
        if (border.size == 0 || slice_compare(end, border) <= 0) {
            put_piece(walk, part, start, end, mutation);
            return STATUS_OK;
        }
        put_piece(walk, part, start, border, mutation);
        start = border;
    }
}

static enum status walk_read(struct walk *walk, const struct command_span *span) {
    if (span->end.size > 0) { return cut(walk, span->start, span->end, NULL); }
    const struct shard_descriptor *descriptor = shard_map_find(walk->map, span->start);
    if (descriptor == NULL) { return nowhere(walk->err); }
    struct gateway_part *part = NULL;
    const enum status st = take(walk, descriptor, span->start, &part);
    if (st == STATUS_OK) { put_read(walk, part, span->start, SLICE_EMPTY); }
    return st;
}

static enum status walk_condition(struct walk *walk, uint32_t position,
                                  const struct command_condition *condition) {
    struct gateway_split *self = walk->split;
    const struct shard_descriptor *descriptor = shard_map_find(walk->map, condition->key);
    if (descriptor == NULL) { return nowhere(walk->err); }
    struct gateway_part *part = NULL;
    const enum status st = take(walk, descriptor, condition->key, &part);
    if (st != STATUS_OK) { return st; }
    if (walk->placing) {
        self->conditions[part->condition_at + part->condition_count] = *condition;
        self->condition_parts[position] = (uint8_t)(part - self->parts);
        part->assumption_count +=
            position + self->completion.assumption_count >= self->condition_total;
    }
    part->condition_count++;
    return STATUS_OK;
}

static enum status walk_mutation(struct walk *walk, const struct command_mutation *mutation) {
    if (mutation->kind == COMMAND_DELETE_RANGE) {
        return cut(walk, mutation->key, mutation->value, mutation);
    }
    const struct shard_descriptor *descriptor = shard_map_find(walk->map, mutation->key);
    if (descriptor == NULL) { return nowhere(walk->err); }
    struct gateway_part *part = NULL;
    const enum status st = take(walk, descriptor, mutation->key, &part);
    if (st == STATUS_OK) { put_mutation(walk, part, mutation); }
    return st;
}

static enum status walk_id_key(struct walk *walk) {
    struct gateway_split *self = walk->split;
    const struct slice key = self->registration.key;
    if (key.size == 0) { return STATUS_OK; }
    const struct shard_descriptor *descriptor = shard_map_find(walk->map, key);
    if (descriptor == NULL) { return nowhere(walk->err); }
    struct gateway_part *part = NULL;
    self->id_shard = descriptor->id;
    return take(walk, descriptor, key, &part);
}

// The home is the first part that the counting walk makes of writes, else of emits and consumes,
// else of conditions, else of reads; it is put first afterwards.
struct homes {
    struct slice moved;
    struct slice read;
    struct slice condition;
    struct slice effect;
    struct slice mutation;
};

static struct slice home_key(const struct homes *homes) {
    return homes->moved.size > 0       ? homes->moved
           : homes->mutation.size > 0  ? homes->mutation
           : homes->effect.size > 0    ? homes->effect
           : homes->condition.size > 0 ? homes->condition
                                       : homes->read;
}

static enum status walk_all(struct walk *walk, struct slice encoded, struct homes *homes) {
    struct gateway_split *self = walk->split;
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, encoded);
    if (st != STATUS_OK) { return st; }
    self->txn = reader.txn;
    self->snapshot = reader.snapshot;
    self->condition_total = reader.condition_count;
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        struct command_span span = {0};
        st = command_commit_next_read(&reader, &span);
        if (i == 0) { homes->read = span.start; }
        if (st == STATUS_OK) { st = walk_read(walk, &span); }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        struct command_condition condition = {0};
        st = command_commit_next_condition(&reader, &condition);
        if (st == STATUS_OK) { st = walk_condition(walk, i, &condition); }
        if (i == 0) { homes->condition = condition.key; }
        if (self->completion.moves_home) { homes->moved = condition.key; }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.mutation_count; i++) {
        struct command_mutation mutation = {0};
        st = command_commit_next_mutation(&reader, &mutation);
        struct slice *home =
            command_is_of_effect(mutation.kind) ? &homes->effect : &homes->mutation;
        if (home->size == 0) { *home = mutation.key; }
        if (st == STATUS_OK) { st = walk_mutation(walk, &mutation); }
    }
    return st == STATUS_OK ? walk_id_key(walk) : st;
}

// --- Between the walks ---

static void home_first(struct gateway_split *self, struct shard_id home) {
    for (uint32_t i = 0; i < self->part_count; i++) {
        if (!shard_id_equal(self->parts[i].shard, home)) { continue; }
        const struct gateway_part part = self->parts[i];
        self->parts[i] = self->parts[0];
        self->parts[0] = part;
        return;
    }
    ASSERT(false);
}

static bool grow(void **array, uint32_t *capacity, uint32_t count, size_t size) {
    if (count <= *capacity) { return true; }
    void *grown = mem_try_realloc(*array, (size_t)count * size);
    if (grown == NULL) { return false; }
    *array = grown;
    *capacity = count;
    return true;
}

static bool grow_all(struct gateway_split *self, uint32_t reads, uint32_t conditions,
                     uint32_t mutations) {
    // One capacity for both arrays of conditions: the bytes first.
    if (conditions > self->condition_capacity) {
        uint32_t bytes = self->condition_capacity;
        void *parts = self->condition_parts;
        if (!grow(&parts, &bytes, conditions, 1)) { return false; }
        self->condition_parts = parts;
    }
    void *arrays[] = {self->reads, self->conditions, self->mutations};
    const bool ok =
        grow(&arrays[0], &self->read_capacity, reads, sizeof(self->reads[0])) &&
        grow(&arrays[1], &self->condition_capacity, conditions, sizeof(self->conditions[0])) &&
        grow(&arrays[2], &self->mutation_capacity, mutations, sizeof(self->mutations[0]));
    self->reads = arrays[0];
    self->conditions = arrays[1];
    self->mutations = arrays[2];
    return ok;
}

// Counts become places; counting begins anew.
static bool lay_out(struct gateway_split *self) {
    uint32_t reads = 0;
    uint32_t conditions = 0;
    uint32_t mutations = 0;
    for (uint32_t i = 0; i < self->part_count; i++) {
        struct gateway_part *part = &self->parts[i];
        part->read_at = reads;
        part->condition_at = conditions;
        part->mutation_at = mutations;
        reads += part->read_count;
        conditions += part->condition_count;
        mutations += part->mutation_count;
        part->read_count = 0;
        part->condition_count = 0;
        part->mutation_count = 0;
    }
    return grow_all(self, reads, conditions, mutations);
}

enum status gateway_split_commit(struct gateway_split *self, const struct shard_map *map,
                                 struct slice encoded, struct err *err) {
    self->part_count = 0;
    self->last = 0;
    self->registration = command_registration_of(encoded);
    self->completion = command_completion_of(encoded);
    struct homes homes = {0};
    struct walk walk = {.split = self, .map = map, .err = err};
    enum status st = walk_all(&walk, encoded, &homes);
    if (st != STATUS_OK) { return st; }
    ASSERT(self->part_count > 0);
    home_first(self, shard_map_find(map, home_key(&homes))->id);
    if (self->part_count == 1) { return STATUS_OK; }
    self->trace = command_trace_of(encoded);
    self->stamp = command_stamp_of(encoded);
    self->restore = command_commit_restore(encoded);
    if (!lay_out(self)) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "out of memory splitting the commit");
    }
    walk.placing = true;
    walk.pieces = 0;
    self->last = 0;
    st = walk_all(&walk, encoded, &homes);
    ASSERT(st == STATUS_OK);
    self->parts[0].anchor = home_key(&homes);
    return st;
}

void gateway_split_encode(const struct gateway_split *self, uint32_t i, struct codec_writer *w) {
    ASSERT(self->part_count > 1 && i < self->part_count);
    const struct gateway_part *part = &self->parts[i];
    struct command_commit commit = {
        .txn = self->txn,
        .snapshot = part->read_count > 0 ? self->snapshot : HLC_ZERO,
        .read_count = part->read_count,
        .condition_count = part->condition_count,
        .mutation_count = part->mutation_count,
        .reads = part->read_count > 0 ? self->reads + part->read_at : NULL,
        .conditions = part->condition_count > 0 ? self->conditions + part->condition_at : NULL,
        .mutations = part->mutation_count > 0 ? self->mutations + part->mutation_at : NULL,
        .restore = self->restore,
    };
    struct command_registration registration = self->registration;
    if (!shard_id_equal(part->shard, self->id_shard)) { registration.key = SLICE_EMPTY; }
    // A part needs an operation, and this condition always holds.
    const struct command_condition always = {COMMAND_TIMESTAMP_AT_MOST, registration.key,
                                             .ts = HLC_MAX};
    if (part->read_count + part->condition_count + part->mutation_count == 0) {
        commit.condition_count = 1;
        commit.conditions = &always;
    }
    command_trace_encode(w, &self->trace, &commit);
    codec_put_raw(w, self->stamp);
    command_registration_encode(w, &registration);
    // The prepare has the hashes. A part that writes nothing cannot leave an index wrong.
    command_completion_encode(
        w, &(struct command_completion){
               .schema_at = part->mutation_count > 0 ? self->completion.schema_at : HLC_ZERO,
               .assumption_count = part->assumption_count});
    command_commit_encode(w, &commit);
}
