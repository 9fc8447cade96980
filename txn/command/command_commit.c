// SPDX-License-Identifier: Apache-2.0
// Encoding of a commit:
//   u8 format | 16 bytes transaction id | [varint reads | u64 snapshot] | varint conditions |
//   varint mutations | [reads: slice start, slice end] |
//   conditions: u8 kind, slice key [, slice value | u64 timestamp] | mutations: u8 kind, slice key
//   [, slice value] [, expiry of a put: command_expiry.c] [, u8 META_MARK, slice metadata]
// What stands in brackets about reads is there in format 2, which has at least one.
// The format byte is there because these bytes lie in logs that outlive a release.
// The commit of a restore begins with u8 format | u32 restore | u64 run.
// A trace (command_trace.c), a stamp (command_stamp.c), a registration (command_id.c) and a
// completion (command_completion.c) may precede it. Readers skip them.
//
// Disjointness of the mutations is checked by sorting pointers: 10^4 operations are some 10^5
// comparisons. A hash would find equal keys as fast, but not a key inside a range.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_cost.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_context.h"
#include "txn/command/command_effect.h"
#include "txn/command/command_internal.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_reach.h"

#include <stdlib.h>
#include <string.h>

enum {
    COMMIT_FORMAT = 1,
    COMMIT_FORMAT_READS = 2,
    RESTORE_FORMAT = 0x31,
    RESTORE_SIZE = 13,
    META_MARK = 0x50,  // no mutation or expiry begins with it
    SORT_ON_STACK_MAX = 32,
    // kind and an empty key: less than any operation takes, so the bytes present bound the counts.
    OP_SIZE_MIN = 2,
    VARINT_BITS = 7,
};

static const char field_read[] = "read";
static const char field_condition[] = "condition";
static const char field_mutation[] = "mutation";

static size_t varint_size(uint64_t v) {
    size_t size = 1;
    for (; v >= (1U << VARINT_BITS); v >>= VARINT_BITS) {
        size++;
    }
    return size;
}

static size_t slice_size(struct slice s) {
    return varint_size(s.size) + s.size;
}

static bool condition_has_value(enum command_condition_kind kind) {
    return kind == COMMAND_VALUE_EQUALS;
}

static bool condition_has_timestamp(enum command_condition_kind kind) {
    return kind == COMMAND_VERSION_EQUALS || kind == COMMAND_TIMESTAMP_AT_MOST ||
           kind == COMMAND_COMMIT_BEFORE;
}

enum status command__condition_check(const struct command_condition *self, uint32_t position,
                                     struct err *err) {
    if (self->kind < COMMAND_EXISTS || self->kind >= COMMAND_CONDITION_KIND_COUNT) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "condition %u: unknown kind %u", position,
                       (unsigned)self->kind);
    }
    const enum status st =
        command__at(command_key_check(self->key, err), field_condition, position, err);
    if (st != STATUS_OK) { return st; }
    if (condition_has_value(self->kind) && self->value.size > command_value_size_max(self->key)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "condition %u: value has %zu bytes; the limit is %zu", position,
                       self->value.size, command_value_size_max(self->key));
    }
    return STATUS_OK;
}

static enum status read_check(const struct command_span *self, uint32_t position, struct err *err) {
    if (self->end.size == 0) {
        return command__at(command_key_check(self->start, err), field_read, position, err);
    }
    return command__at(command__range_check(self->start, self->end, err), field_read, position,
                       err);
}

static bool operation_decodes(const struct command_mutation *self) {
    struct command_merge merge;
    struct command_emit emit;
    struct command_consume consume;
    if (self->kind == COMMAND_MERGE) {
        return command_merge_decode(self->value, &merge) == STATUS_OK;
    }
    if (self->kind == COMMAND_EMIT) { return command_emit_decode(self->value, &emit) == STATUS_OK; }
    return command_consume_decode(self->value, &consume) == STATUS_OK;
}

// Replicas check this too when they decode a commit, so they store nothing but records.
static enum status record_check(const struct command_mutation *self, struct err *err) {
    if (self->kind == COMMAND_MERGE) {
        return err_set(err, STATUS_INVALID_ARGUMENT, COMMAND_RECORD_MERGE_TEXT);
    }
    if (self->expiry.kind != COMMAND_EXPIRES_NEVER) {
        return err_set(err, STATUS_INVALID_ARGUMENT, COMMAND_RECORD_TTL_TEXT);
    }
    if (!command_meta_is_valid(&self->meta)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "a record's create revision and version must both be positive, or both 0");
    }
    return STATUS_OK;
}

static bool has_meta(const struct command_mutation *self) {
    return !command_meta_is_zero(&self->meta) && self->kind == COMMAND_PUT &&
           shard_key_has_record(self->key);
}

enum status command_mutation_check(const struct command_mutation *self, struct err *err) {
    if (self->kind < COMMAND_PUT || self->kind >= COMMAND_MUTATION_KIND_COUNT) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "unknown kind %u", (unsigned)self->kind);
    }
    if (self->kind != COMMAND_PUT && self->expiry.kind != COMMAND_EXPIRES_NEVER) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "only a put can expire");
    }
    if (self->kind == COMMAND_DELETE_RANGE) {
        return command__range_check(self->key, self->value, err);
    }
    const enum status st = command_key_check(self->key, err);
    if (st != STATUS_OK) { return st; }
    if (self->kind >= COMMAND_MERGE && !operation_decodes(self)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "cannot decode its operation");
    }
    if (self->kind == COMMAND_PUT && self->value.size > command_value_size_max(self->key)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "value has %zu bytes; the limit is %zu",
                       self->value.size, command_value_size_max(self->key));
    }
    if (shard_key_has_record(self->key)) { return record_check(self, err); }
    return command_expiry_check(self->expiry, err);
}

static size_t expiry_size(struct command_expiry self) {
    return self.kind == COMMAND_EXPIRES_NEVER ? 0 : 1 + varint_size(self.ttl_ms);
}

static size_t condition_size(const struct command_condition *self) {
    const size_t rest = condition_has_value(self->kind)       ? slice_size(self->value)
                        : condition_has_timestamp(self->kind) ? sizeof(uint64_t)
                                                              : 0;
    return 1 + slice_size(self->key) + rest;
}

static size_t mutation_size(const struct command_mutation *self) {
    const size_t rest = self->kind == COMMAND_DELETE ? 0 : slice_size(self->value);
    uint8_t meta[COMMAND_META_SIZE_MAX];
    return 1 + slice_size(self->key) + rest + expiry_size(self->expiry) +
           (has_meta(self) ? 1 + slice_size(command_meta_store(&self->meta, meta)) : 0);
}

// Sorts writes first, by key; then emits and consumes, equal ones side by side.
static int compare_mutations(const void *left, const void *right) {
    const struct command_mutation *a = *(const struct command_mutation *const *)left;
    const struct command_mutation *b = *(const struct command_mutation *const *)right;
    const bool of_effect = command_is_of_effect(a->kind) || command_is_of_effect(b->kind);
    int order = of_effect ? (int)a->kind - (int)b->kind : 0;
    if (order == 0) { order = slice_compare(a->key, b->key); }
    if (order == 0 && of_effect) { order = slice_compare(a->value, b->value); }
    // Equal keys keep the order of the request, so that the message names the later one.
    return order != 0 ? order : (a > b) - (a < b);
}

bool command_mutation_equal(const struct command_mutation *a, const struct command_mutation *b) {
    return a->kind == b->kind && slice_equal(a->key, b->key) && slice_equal(a->value, b->value) &&
           a->expiry.kind == b->expiry.kind && a->expiry.ttl_ms == b->expiry.ttl_ms &&
           a->meta.create_revision == b->meta.create_revision &&
           a->meta.version == b->meta.version && a->meta.lease == b->meta.lease &&
           a->meta.mod_revision == b->meta.mod_revision;
}

static bool is_addition(const struct command_mutation *mutation) {
    struct command_merge merge;
    return command_merge_of(mutation, &merge) && command_merge_is_counter(&merge) &&
           !command_merge_replaces(&merge);
}

// In key order each mutation must lie beyond the one before it, and beyond the end of every range
// begun before it (they are disjoint up to here, so the last range's end is the largest).
static enum status sorted_check(const struct command_commit *self,
                                const struct command_mutation *const *sorted, bool joined,
                                struct err *err) {
    struct slice range_end = SLICE_EMPTY;
    uint32_t range_position = 0;
    for (uint32_t i = 0; i < self->mutation_count; i++) {
        const uint32_t position = (uint32_t)(sorted[i] - self->mutations);
        if (command_is_of_effect(sorted[i]->kind)) {
            if (i == 0 || !command_mutation_equal(sorted[i], sorted[i - 1])) { continue; }
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "mutation %u: same outbox message as mutation %u; a commit can only "
                           "consume it once",
                           position, (uint32_t)(sorted[i - 1] - self->mutations));
        }
        if (i > 0 && slice_equal(sorted[i]->key, sorted[i - 1]->key)) {
            if (!joined && is_addition(sorted[i]) && is_addition(sorted[i - 1])) { continue; }
            return err_set(
                err, STATUS_INVALID_ARGUMENT,
                "mutation %u: same key as mutation %u; a commit can only change a key once",
                position, (uint32_t)(sorted[i - 1] - self->mutations));
        }
        if (range_end.size > 0 && slice_compare(sorted[i]->key, range_end) < 0) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "mutation %u: its key is within the delete_range of mutation %u",
                           position, range_position);
        }
        if (sorted[i]->kind == COMMAND_DELETE_RANGE) {
            range_end = sorted[i]->value;
            range_position = position;
        }
    }
    return STATUS_OK;
}

static enum status disjoint_check(const struct command_commit *self, bool joined, struct err *err) {
    if (self->mutation_count < 2) { return STATUS_OK; }
    const struct command_mutation *on_stack[SORT_ON_STACK_MAX];
    const struct command_mutation **allocated = NULL;
    const struct command_mutation **sorted = on_stack;
    if (self->mutation_count > SORT_ON_STACK_MAX) {
        allocated = (const struct command_mutation **)mem_try_alloc(self->mutation_count *
                                                                    sizeof(sorted[0]));
        if (allocated == NULL) {
            return err_set(err, STATUS_RESOURCE_EXHAUSTED, "out of memory checking the mutations");
        }
        sorted = allocated;
    }
    for (uint32_t i = 0; i < self->mutation_count; i++) {
        sorted[i] = &self->mutations[i];
    }
    qsort(sorted, self->mutation_count, sizeof(sorted[0]), compare_mutations);
    const enum status st = sorted_check(self, sorted, joined, err);
    mem_free(allocated);
    return st;
}

// Each operation by itself; adds up the encoded size.
static enum status operations_check(const struct command_commit *self, size_t *out_size,
                                    struct err *err) {
    size_t size = 1 + sizeof(self->txn.v) + varint_size(self->condition_count) +
                  varint_size(self->mutation_count);
    if (self->restore.id != 0) { size += RESTORE_SIZE; }
    if (self->read_count > 0) { size += varint_size(self->read_count) + sizeof(uint64_t); }
    for (uint32_t i = 0; i < self->read_count; i++) {
        const enum status st = read_check(&self->reads[i], i, err);
        if (st != STATUS_OK) { return st; }
        size += slice_size(self->reads[i].start) + slice_size(self->reads[i].end);
    }
    for (uint32_t i = 0; i < self->condition_count; i++) {
        const enum status st = command__condition_check(&self->conditions[i], i, err);
        if (st != STATUS_OK) { return st; }
        size += condition_size(&self->conditions[i]);
    }
    for (uint32_t i = 0; i < self->mutation_count; i++) {
        const enum status st =
            command__at(command_mutation_check(&self->mutations[i], err), field_mutation, i, err);
        if (st != STATUS_OK) { return st; }
        size += mutation_size(&self->mutations[i]);
    }
    *out_size = size;
    return STATUS_OK;
}

static enum status commit_check(const struct command_commit *self, bool joined, struct err *err) {
    ASSERT_IF(self->read_count > 0, self->reads != NULL);
    ASSERT_IF(self->condition_count > 0, self->conditions != NULL);
    ASSERT_IF(self->mutation_count > 0, self->mutations != NULL);
    if (txn_id_is_zero(self->txn)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "transaction id: must not be all zeros");
    }
    const uint64_t count =
        (uint64_t)self->read_count + self->condition_count + self->mutation_count;
    if (count == 0 || count > COMMAND_OPS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "commit has %llu reads, conditions and mutations; expected 1 to %d",
                       (unsigned long long)count, COMMAND_OPS_MAX);
    }
    if ((self->read_count > 0) != (self->snapshot.v != 0)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "snapshot: must be set if and only if the commit has reads");
    }
    size_t size = 0;
    enum status st = operations_check(self, &size, err);
    if (st != STATUS_OK) { return st; }
    if (size > SHARD_COMMIT_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "commit has %zu bytes; the limit is %d", size,
                       SHARD_COMMIT_SIZE_MAX);
    }
    return disjoint_check(self, joined, err);
}

static enum status counters_check(const struct command_commit *self, struct err *err) {
    struct command_counters returned = {0};
    for (uint32_t i = 0; i < self->mutation_count; i++) {
        struct command_merge merge;
        if (!command_merge_of(&self->mutations[i], &merge) || !merge.returns) { continue; }
        const struct command_counter counter = {.id = command_counter_id(self->mutations[i].key)};
        if (!command_counters_add(&returned, counter)) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "a commit can return the values of at most %d distinct counters",
                           COMMAND_COUNTERS_MAX);
        }
    }
    return STATUS_OK;
}

enum status command_commit_check(const struct command_commit *self, struct err *err) {
    const enum status st = commit_check(self, true, err);
    return st == STATUS_OK ? counters_check(self, err) : st;
}

enum status command_commit_check_unjoined(const struct command_commit *self, struct err *err) {
    return commit_check(self, false, err);
}

static void condition_encode(struct codec_writer *w, const struct command_condition *self) {
    codec_put_u8(w, (uint8_t)self->kind);
    codec_put_slice(w, self->key);
    if (condition_has_value(self->kind)) { codec_put_slice(w, self->value); }
    if (condition_has_timestamp(self->kind)) { codec_put_u64(w, self->ts.v); }
}

static void mutation_encode(struct codec_writer *w, const struct command_mutation *self) {
    codec_put_u8(w, (uint8_t)self->kind);
    codec_put_slice(w, self->key);
    if (self->kind != COMMAND_DELETE) { codec_put_slice(w, self->value); }
    command__expiry_encode(w, self->expiry);
    if (has_meta(self)) {
        codec_put_u8(w, META_MARK);
        codec_put_slice(w, command_meta_store(&self->meta, (uint8_t[COMMAND_META_SIZE_MAX]){0}));
    }
}

void command__head_encode(struct codec_writer *w, const struct command_commit *self) {
    ASSERT(!txn_id_is_zero(self->txn));
    if (self->restore.id != 0) {
        codec_put_u8(w, RESTORE_FORMAT);
        codec_put_u32(w, self->restore.id);
        codec_put_u64(w, self->restore.run);
    }
    codec_put_u8(w, self->read_count > 0 ? COMMIT_FORMAT_READS : COMMIT_FORMAT);
    codec_put_raw(w, slice_make(self->txn.v, sizeof(self->txn.v)));
    if (self->read_count > 0) {
        codec_put_varint(w, self->read_count);
        codec_put_u64(w, self->snapshot.v);
    }
    codec_put_varint(w, self->condition_count);
    codec_put_varint(w, self->mutation_count);
}

void command__checks_encode(struct codec_writer *w, const struct command_commit *self) {
    for (uint32_t i = 0; i < self->read_count; i++) {
        codec_put_slice(w, self->reads[i].start);
        codec_put_slice(w, self->reads[i].end);
    }
    for (uint32_t i = 0; i < self->condition_count; i++) {
        condition_encode(w, &self->conditions[i]);
    }
}

void command__mutations_encode(struct codec_writer *w, const struct command_commit *self) {
    for (uint32_t i = 0; i < self->mutation_count; i++) {
        mutation_encode(w, &self->mutations[i]);
    }
}

void command_commit_encode(struct codec_writer *w, const struct command_commit *self) {
    command__head_encode(w, self);
    command__checks_encode(w, self);
    command__mutations_encode(w, self);
}

bool command_commit_has_reads(struct slice encoded) {
    const struct slice commit = command_commit_bare(encoded);
    return commit.size > 0 && commit.data[0] == COMMIT_FORMAT_READS;
}

enum status command_commit_open(struct command_commit_reader *self, struct slice encoded) {
    *self = (struct command_commit_reader){0};
    struct codec_reader *r = &self->reader;
    uint32_t assumptions = 0;
    codec_reader_init(r, command__may_have_prefix(encoded)
                             ? command__skip_prefix(encoded, &assumptions)
                             : encoded);
    uint8_t format = codec_get_u8(r);
    if (format == RESTORE_FORMAT) {
        self->restore.id = codec_get_u32(r);
        self->restore.run = codec_get_u64(r);
        if (self->restore.id == 0) { codec_fail(r); }
        format = codec_get_u8(r);
    }
    const bool reads_too = format == COMMIT_FORMAT_READS;
    if (command_commit_is_too_large(encoded) || (format != COMMIT_FORMAT && !reads_too)) {
        codec_fail(r);
        return r->status;
    }
    const struct slice id = codec_get_raw(r, sizeof(self->txn.v));
    if (id.size == sizeof(self->txn.v)) { memcpy(self->txn.v, id.data, id.size); }
    const uint64_t reads = reads_too ? codec_get_varint(r) : 0;
    if (reads_too) { self->snapshot.v = codec_get_u64(r); }
    const uint64_t conditions = codec_get_varint(r);
    const uint64_t mutations = codec_get_varint(r);
    const bool each_ok =
        reads <= COMMAND_OPS_MAX && conditions <= COMMAND_OPS_MAX && mutations <= COMMAND_OPS_MAX;
    const uint64_t count = each_ok ? reads + conditions + mutations : 0;
    const bool counts_ok = count > 0 && count <= COMMAND_OPS_MAX &&
                           count <= codec_remaining(r) / OP_SIZE_MIN && reads_too == (reads > 0) &&
                           reads_too == (self->snapshot.v != 0) && assumptions <= conditions;
    if (r->status != STATUS_OK || !counts_ok || txn_id_is_zero(self->txn)) {
        codec_fail(r);
        return r->status;
    }
    self->read_count = (uint32_t)reads;
    self->reads_left = self->read_count;
    self->condition_count = (uint32_t)conditions;
    self->mutation_count = (uint32_t)mutations;
    self->conditions_left = self->condition_count;
    self->mutations_left = self->mutation_count;
    return STATUS_OK;
}

uint64_t command_commit_cost(struct slice encoded) {
    struct command_commit_reader reader;
    return command_commit_open(&reader, encoded) == STATUS_OK
               ? shard_commit_cost(encoded.size, reader.mutation_count)
               : 0;
}

struct command_restore command_commit_restore(struct slice encoded) {
    const struct slice bytes = command_commit_bare(encoded);
    if (bytes.size == 0 || bytes.data[0] != RESTORE_FORMAT) { return (struct command_restore){0}; }
    struct command_commit_reader reader;
    return command_commit_open(&reader, encoded) == STATUS_OK ? reader.restore
                                                              : (struct command_restore){0};
}

// After the last operation nothing may follow.
static enum status operation_end(const struct command_commit_reader *self) {
    const bool last =
        self->reads_left == 0 && self->conditions_left == 0 && self->mutations_left == 0;
    return last ? codec_finish(&self->reader) : self->reader.status;
}

enum status command_commit_next_read(struct command_commit_reader *self, struct command_span *out) {
    ASSERT(self->reads_left > 0);
    ASSERT(self->reader.status == STATUS_OK);
    struct codec_reader *r = &self->reader;
    struct command_span span = {0};
    span.start = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    span.end = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    if (r->status == STATUS_OK && read_check(&span, 0, NULL) != STATUS_OK) { codec_fail(r); }
    self->reads_left--;
    const enum status st = operation_end(self);
    if (st == STATUS_OK) { *out = span; }
    return st;
}

enum status command_commit_next_condition(struct command_commit_reader *self,
                                          struct command_condition *out) {
    ASSERT(self->reads_left == 0 && self->conditions_left > 0);
    ASSERT(self->reader.status == STATUS_OK);
    struct codec_reader *r = &self->reader;
    struct command_condition condition = {0};
    condition.kind = (enum command_condition_kind)command__get_enum(r, COMMAND_EXISTS,
                                                                    COMMAND_CONDITION_KIND_COUNT);
    condition.key = command__get_key(r);
    if (condition_has_value(condition.kind)) {
        condition.value = codec_get_slice(r, command_value_size_max(condition.key));
    }
    if (condition_has_timestamp(condition.kind)) { condition.ts.v = codec_get_u64(r); }
    self->conditions_left--;
    const enum status st = operation_end(self);
    if (st != STATUS_OK) { return st; }
    ASSERT_SLOW(command__condition_check(&condition, 0, NULL) == STATUS_OK);
    *out = condition;
    return STATUS_OK;
}

static struct command_meta get_meta(struct codec_reader *r) {
    struct codec_reader ahead = *r;
    if (codec_get_u8(&ahead) != META_MARK) { return (struct command_meta){0}; }
    *r = ahead;
    const struct command_meta meta = command_meta_of(codec_get_slice(r, COMMAND_META_SIZE_MAX));
    if (command_meta_is_zero(&meta)) { codec_fail(r); }
    return meta;
}

// A node walks each commit about a dozen times, and most mutations are puts and deletes of a short
// key, without an expiry or metadata. Returns false and takes nothing for any other bytes.
static bool next_plain_mutation(struct command_commit_reader *self, struct command_mutation *out) {
    enum { HEAD_SIZE = 2 };  // the kind, and a key size of one byte
    struct codec_reader r = self->reader;
    if (r.end - r.at < HEAD_SIZE) { return false; }
    const uint8_t kind = r.at[0];
    const struct slice key = slice_make(r.at + HEAD_SIZE, r.at[1]);
    if ((kind != COMMAND_PUT && kind != COMMAND_DELETE) || key.size >> VARINT_BITS != 0 ||
        key.size > (size_t)(r.end - key.data) || command_key_check(key, NULL) != STATUS_OK ||
        shard_key_has_record(key)) {
        return false;
    }
    r.at = key.data + key.size;
    const struct slice value =
        kind == COMMAND_PUT ? codec_get_slice(&r, command_value_size_max(key)) : SLICE_EMPTY;
    const bool ends_here = self->mutations_left == 1
                               ? r.at == r.end
                               : r.at < r.end && *r.at < COMMAND_MUTATION_KIND_COUNT;
    if (r.status != STATUS_OK || !ends_here) { return false; }
    self->reader.at = r.at;
    self->mutations_left--;
    *out = (struct command_mutation){
        .kind = (enum command_mutation_kind)kind, .key = key, .value = value};
    ASSERT_SLOW(command_mutation_check(out, NULL) == STATUS_OK);
    return true;
}

enum status command_commit_next_mutation(struct command_commit_reader *self,
                                         struct command_mutation *out) {
    ASSERT(self->reads_left == 0 && self->conditions_left == 0 && self->mutations_left > 0);
    ASSERT(self->reader.status == STATUS_OK);
    if (next_plain_mutation(self, out)) { return STATUS_OK; }
    struct codec_reader *r = &self->reader;
    struct command_mutation mutation = {0};
    mutation.kind =
        (enum command_mutation_kind)command__get_enum(r, COMMAND_PUT, COMMAND_MUTATION_KIND_COUNT);
    mutation.key = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    if (mutation.kind != COMMAND_DELETE) {
        mutation.value = codec_get_slice(r, COMMAND_RECORD_VALUE_SIZE_MAX);
    }
    if (mutation.kind == COMMAND_PUT && codec_remaining(r) > 0) {
        mutation.expiry = command__get_expiry(r);
        if (shard_key_has_record(mutation.key)) { mutation.meta = get_meta(r); }
    }
    if (r->status == STATUS_OK && command_mutation_check(&mutation, NULL) != STATUS_OK) {
        codec_fail(r);
    }
    self->mutations_left--;
    const enum status st = operation_end(self);
    if (st == STATUS_OK) { *out = mutation; }
    return st;
}

struct command_commit_reader command_commit_mutations(struct slice encoded) {
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, encoded);
    struct command_span read;
    struct command_condition condition;
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        st = command_commit_next_read(&reader, &read);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        st = command_commit_next_condition(&reader, &condition);
    }
    ASSERT(st == STATUS_OK);
    return reader;
}

bool command_commit_each(struct command_commit_reader *self, struct command_mutation *out) {
    if (self->mutations_left == 0) { return false; }
    const enum status st = command_commit_next_mutation(self, out);
    ASSERT(st == STATUS_OK);
    return true;
}

enum status command_commit_verify(struct slice encoded) {
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, encoded);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        struct command_span read;
        st = command_commit_next_read(&reader, &read);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        struct command_condition condition;
        st = command_commit_next_condition(&reader, &condition);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        st = command_commit_next_mutation(&reader, &mutation);
    }
    return st;
}

static uint64_t operation_hash(uint64_t kind, struct slice key, struct slice value) {
    return hash64_u64(hash64(value, hash64(key, kind) + key.size));
}

// Puts that never end keep the names that they had before expiry.
static uint64_t mutation_kind_hash(const struct command_mutation *self) {
    if (has_meta(self)) {
        return hash64(command_meta_store(&self->meta, (uint8_t[COMMAND_META_SIZE_MAX]){0}), 0);
    }
    const struct command_expiry expiry = self->expiry;
    if (expiry.kind == COMMAND_EXPIRES_NEVER || expiry.kind == COMMAND_EXPIRES_BY_DEFAULT) {
        return (uint64_t)self->kind;
    }
    return hash64_u64(hash64_u64(expiry.ttl_ms) + (uint64_t)expiry.kind);
}

struct slice command__without_default(struct slice encoded) {
    if (!command__may_end_with_default(encoded)) { return encoded; }
    struct command_commit_reader reader;
    struct command_mutation put;
    const bool has_default = command_commit_open(&reader, encoded) == STATUS_OK &&
                             reader.read_count + reader.condition_count == 0 &&
                             reader.mutation_count == 1 &&
                             command_commit_next_mutation(&reader, &put) == STATUS_OK &&
                             put.expiry.kind == COMMAND_EXPIRES_BY_DEFAULT;
    return has_default ? slice_make(encoded.data, encoded.size - expiry_size(put.expiry)) : encoded;
}

uint64_t command_commit_plain_hash(struct slice commit) {
    const struct slice bytes = command_commit_bare(commit);
    struct command_commit_reader reader = command_commit_mutations(bytes);
    struct command_mutation put;
    struct buf plain;
    buf_init(&plain, bytes.size);
    size_t start = 0;  // of what is not copied yet
    enum status st = STATUS_OK;
    while (st == STATUS_OK && command_commit_each(&reader, &put)) {
        if (command_topic_of(&put) > COMMAND_TOPICS_MAX) {
            // Omit the generation.
            const size_t end = (size_t)(put.value.data - bytes.data) + sizeof(uint32_t) +
                               (put.kind == COMMAND_EMIT ? COMMAND_ORDINAL_SIZE : 0);
            st = buf_append(&plain, slice_make(bytes.data + start, end - start));
            if (st != STATUS_OK) { break; }
            codec_store_u32(plain.data + plain.size - sizeof(uint32_t),
                            1 + command_topic_slot(command_topic_of(&put)));
            start = end;
        }
        if (put.expiry.kind != COMMAND_EXPIRES_BY_DEFAULT) { continue; }
        const size_t end = bytes.size - codec_remaining(&reader.reader);
        st = buf_append(&plain,
                        slice_make(bytes.data + start, end - expiry_size(put.expiry) - start));
        start = end;
    }
    const bool copied =
        st == STATUS_OK && start > 0 &&
        buf_append(&plain, slice_make(bytes.data + start, bytes.size - start)) == STATUS_OK;
    const uint64_t hash = hash64(copied ? buf_slice(&plain) : bytes, 0);
    buf_deinit(&plain);
    return hash;
}

// Omits the generation of a topic, which may be deleted before the commit is resent.
static uint64_t mutation_hash(const struct command_mutation *self) {
    const uint64_t kind = mutation_kind_hash(self);
    const uint32_t topic = command_topic_of(self);
    struct slice value = self->value;
    struct command_merge merge;
    if (command_is_delete(self)) { return operation_hash(COMMAND_DELETE, self->key, SLICE_EMPTY); }
    // The gateway's part of a stock change differs between attempts.
    if (shard_key_is_in_home(self->key) && command_merge_of(self, &merge) &&
        merge.home_op != COMMAND_HOME_NONE) {
        value.size -= COMMAND_HOME_OP_SIZE;
    }
    if (self->kind == COMMAND_EMIT) {  // its ordinal tells the order
        value.data += COMMAND_ORDINAL_SIZE;
        value.size -= COMMAND_ORDINAL_SIZE;
    }
    if (topic <= COMMAND_TOPICS_MAX) { return operation_hash(kind, self->key, value); }
    uint8_t *copy = memcpy(mem_alloc(value.size), value.data, value.size);
    codec_store_u32(copy, 1 + command_topic_slot(topic));
    const uint64_t hash = operation_hash(kind, self->key, slice_make(copy, value.size));
    mem_free(copy);
    return hash;
}

uint64_t command_commit_name(struct slice encoded) {
    enum { READS = 1 << 8, CONDITIONS = 1 << 16 };
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, encoded);
    uint64_t sum = hash64_u64(reader.snapshot.v);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        struct command_span read = {0};
        st = command_commit_next_read(&reader, &read);
        sum += operation_hash(READS, read.start, read.end);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        struct command_condition condition = {0};
        st = command_commit_next_condition(&reader, &condition);
        const uint64_t kind = (uint64_t)condition.kind + CONDITIONS + ((uint64_t)i << 32);
        sum += operation_hash(kind ^ hash64_u64(condition.ts.v), condition.key, condition.value);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.mutation_count; i++) {
        struct command_mutation mutation = {0};
        st = command_commit_next_mutation(&reader, &mutation);
        if (st == STATUS_OK) { sum += mutation_hash(&mutation); }
    }
    ASSERT(st == STATUS_OK);
    return hash64_u64(sum);
}

static void span_extend(struct slice key, struct slice *low, struct slice *high) {
    if (low->data == NULL || slice_compare(key, *low) < 0) { *low = key; }
    if (high->data == NULL || slice_compare(key, *high) > 0) { *high = key; }
}

enum status command_commit_span(struct slice encoded, struct slice *out_low,
                                struct slice *out_high) {
    struct slice low = SLICE_EMPTY;
    struct slice high = SLICE_EMPTY;
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, encoded);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        struct command_span read;
        st = command_commit_next_read(&reader, &read);
        if (st != STATUS_OK) { break; }
        span_extend(read.start, &low, &high);
        if (read.end.size > 0) { span_extend(read.end, &low, &high); }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        struct command_condition condition;
        st = command_commit_next_condition(&reader, &condition);
        if (st == STATUS_OK) { span_extend(condition.key, &low, &high); }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        st = command_commit_next_mutation(&reader, &mutation);
        if (st != STATUS_OK) { break; }
        span_extend(mutation.key, &low, &high);
        if (mutation.kind == COMMAND_DELETE_RANGE) { span_extend(mutation.value, &low, &high); }
    }
    if (st != STATUS_OK) { return st; }
    ASSERT(slice_compare(low, high) <= 0);
    *out_low = low;
    *out_high = high;
    return STATUS_OK;
}

void command_outcome_encode(struct codec_writer *w, const struct command_outcome *self) {
    command__put_user(w, self->user);
    if (self->origin.keyspace != 0) {
        codec_put_u8(w, COMMAND_WITH_ORIGIN);
        codec_put_raw(w,
                      command_origin_store(&self->origin, (uint8_t[COMMAND_ORIGIN_SIZE_MAX]){0}));
    }
    command__put_status(w, self->status, &self->counters);
    codec_put_u64(w, self->timestamp.v);
    codec_put_varint(w, self->failed_condition);
    codec_put_u64(w, self->request_hash);
}

enum status command_outcome_decode(struct codec_reader *r, struct command_outcome *out) {
    struct command_outcome outcome = {.user = command__get_user(r)};
    struct codec_reader ahead = *r;
    if (codec_get_u8(&ahead) == COMMAND_WITH_ORIGIN) {
        *r = ahead;
        command_origin_decode(r, &outcome.origin);
    }
    outcome.status = command__get_status(r, &outcome.counters);
    outcome.timestamp.v = codec_get_u64(r);
    const uint64_t failed = codec_get_varint(r);
    if (!command_is_valid_failure(failed)) { codec_fail(r); }
    outcome.failed_condition = (uint32_t)failed;
    outcome.request_hash = codec_get_u64(r);
    if (r->status == STATUS_OK) { *out = outcome; }
    return r->status;
}
