// SPDX-License-Identifier: Apache-2.0
// Counters, sets and registers.
//   u8 type | u8 flags | u64 amount | [u64 min] | [u64 max] | slice element | [expiry] |
//   [u8 home operation | u16 homes | u16 inherited]
//
// Operations are few bytes and values are whole: a read costs what any read costs, and nothing is
// folded later. Rejected: deltas that readers fold, whose number has no bound on a hot key.
#include "txn/command/command_merge.h"

#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_internal.h"

#include <stdio.h>

enum {
    FLAG_REMOVES = 1,
    FLAG_MIN = 2,
    FLAG_MAX = 4,
    FLAG_ASSIGNS = 8,
    FLAG_RETURNS = 16,
    FLAG_RESETS = 32,
    FLAG_EXPIRES = 64,
    FLAG_HOME_OP = 128,
    NUMBER_SIZE_MAX = 24,
    DECIMAL = 10,
};

static bool is_counter(enum command_merge_type type) {
    return type == COMMAND_MERGE_COUNTER || type == COMMAND_MERGE_GROW_COUNTER;
}

static bool is_set(enum command_merge_type type) {
    return type == COMMAND_MERGE_GROW_SET || type == COMMAND_MERGE_SET;
}

static enum status counter_check(const struct command_merge *self, struct err *err) {
    if (self->type == COMMAND_MERGE_GROW_COUNTER && self->amount < 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a grow-only counter cannot be decremented");
    }
    if (self->has_min && self->has_max && self->min > self->max) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "min is greater than max");
    }
    if (self->element.size > 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a counter does not take an element");
    }
    return STATUS_OK;
}

// Returns whether operations of the type could have made the value.
static bool is_of_type(enum command_merge_type type, struct slice value) {
    if (is_counter(type)) {
        int64_t number = 0;
        if (command_merge_number(value, true, &number) != STATUS_OK) { return false; }
        const bool shortest = (size_t)snprintf(NULL, 0, "%lld", (long long)number) == value.size;
        return shortest && (number >= 0 || type == COMMAND_MERGE_COUNTER);
    }
    struct codec_reader r;
    codec_reader_init(&r, value);
    for (struct slice last = SLICE_EMPTY; is_set(type) && codec_remaining(&r) > 0;) {
        const struct slice element = codec_get_slice(&r, COMMAND_MERGE_ELEMENT_SIZE_MAX);
        if (r.status != STATUS_OK || slice_compare(last, element) >= 0) { return false; }
        last = element;
    }
    return true;
}

static enum status assignment_check(const struct command_merge *self, struct err *err) {
    if (self->element.size > SHARD_VALUE_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "value has %zu bytes; the limit is %d",
                       self->element.size, SHARD_VALUE_SIZE_MAX);
    }
    const bool bare = self->amount == 0 && !self->has_min && !self->has_max && !self->removes;
    if (bare && is_of_type(self->type, self->element)) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "the value is not valid for its type");
}

static bool is_increment(const struct command_merge *self) {
    return self->returns || self->resets || self->expiry.kind != COMMAND_EXPIRES_NEVER;
}

static enum status increment_check(const struct command_merge *self, struct err *err) {
    if (!is_counter(self->type)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "sets and registers cannot have a TTL");
    }
    if (self->expiry.kind == COMMAND_EXPIRES_BY_DEFAULT ||
        (self->assigns ? self->returns || self->resets : self->expiry.kind == COMMAND_EXPIRES_AT)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "invalid combination of counter options");
    }
    return command_expiry_check(self->expiry, err);
}

static enum status merge_check(const struct command_merge *self, struct err *err) {
    if (self->type < COMMAND_MERGE_COUNTER || self->type >= COMMAND_MERGE_TYPE_COUNT) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "unknown type %u", (unsigned)self->type);
    }
    const enum status st = is_increment(self) ? increment_check(self, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    if (self->assigns) { return assignment_check(self, err); }
    if (is_counter(self->type)) { return counter_check(self, err); }
    if (self->amount != 0 || self->has_min || self->has_max) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "only counters have an amount and bounds");
    }
    if (self->removes && self->type != COMMAND_MERGE_SET) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "this type does not support removal");
    }
    const size_t most = is_set(self->type) ? COMMAND_MERGE_ELEMENT_SIZE_MAX : SHARD_VALUE_SIZE_MAX;
    if (self->element.size > most || (is_set(self->type) && self->element.size == 0)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "element has %zu bytes; the limit is %zu",
                       self->element.size, most);
    }
    return STATUS_OK;
}

enum status command_merge_check(const struct command_merge *self, uint32_t position,
                                struct err *err) {
    return command__at(merge_check(self, err), "mutation", position, err);
}

void command_merge_encode(struct codec_writer *w, const struct command_merge *self) {
    codec_put_u8(w, (uint8_t)self->type);
    codec_put_u8(w,
                 (uint8_t)((self->removes ? FLAG_REMOVES : 0) | (self->has_min ? FLAG_MIN : 0) |
                           (self->has_max ? FLAG_MAX : 0) | (self->assigns ? FLAG_ASSIGNS : 0) |
                           (self->returns ? FLAG_RETURNS : 0) | (self->resets ? FLAG_RESETS : 0) |
                           (self->expiry.kind != COMMAND_EXPIRES_NEVER ? FLAG_EXPIRES : 0) |
                           (self->home_op != COMMAND_HOME_NONE ? FLAG_HOME_OP : 0)));
    codec_put_u64(w, (uint64_t)self->amount);
    if (self->has_min) { codec_put_u64(w, (uint64_t)self->min); }
    if (self->has_max) { codec_put_u64(w, (uint64_t)self->max); }
    codec_put_slice(w, self->element);
    command__expiry_encode(w, self->expiry);
    if (self->home_op != COMMAND_HOME_NONE) {
        codec_put_u8(w, (uint8_t)self->home_op);
        codec_put_u32(w, self->homes | (uint32_t)self->inherited << SHARD_HOME_NUMBERS);
    }
}

static void get_home_op(struct codec_reader *r, struct command_merge *merge) {
    merge->home_op = command__get_enum(r, COMMAND_HOME_JOIN, COMMAND_HOME_OP_COUNT);
    const uint32_t homes = codec_get_u32(r);
    merge->homes = (uint16_t)homes;
    merge->inherited = (uint16_t)(homes >> SHARD_HOME_NUMBERS);
    const bool fits = merge->home_op == COMMAND_HOME_JOIN || merge->home_op == COMMAND_HOME_DELETE
                          ? merge->type == COMMAND_MERGE_REGISTER
                          : merge->type == COMMAND_MERGE_COUNTER && merge->has_min;
    if (!fits || (merge->home_op == COMMAND_HOME_LOAN && merge->homes >= SHARD_HOME_NUMBERS)) {
        codec_fail(r);
    }
}

enum status command_merge_decode(struct slice encoded, struct command_merge *out) {
    struct codec_reader r;
    struct command_merge merge = {0};
    codec_reader_init(&r, encoded);
    merge.type = (enum command_merge_type)codec_get_u8(&r);
    const uint8_t flags = codec_get_u8(&r);
    merge.removes = (flags & FLAG_REMOVES) != 0;
    merge.has_min = (flags & FLAG_MIN) != 0;
    merge.has_max = (flags & FLAG_MAX) != 0;
    merge.assigns = (flags & FLAG_ASSIGNS) != 0;
    merge.returns = (flags & FLAG_RETURNS) != 0;
    merge.resets = (flags & FLAG_RESETS) != 0;
    merge.amount = (int64_t)codec_get_u64(&r);
    if (merge.has_min) { merge.min = (int64_t)codec_get_u64(&r); }
    if (merge.has_max) { merge.max = (int64_t)codec_get_u64(&r); }
    merge.element = codec_get_slice(&r, SHARD_VALUE_SIZE_MAX);
    if ((flags & FLAG_EXPIRES) != 0) {
        merge.expiry = command__get_expiry(&r);
        if (merge.expiry.kind == COMMAND_EXPIRES_NEVER) { codec_fail(&r); }
    }
    if ((flags & FLAG_HOME_OP) != 0) { get_home_op(&r, &merge); }
    if (codec_finish(&r) != STATUS_OK || merge_check(&merge, NULL) != STATUS_OK) {
        return STATUS_CORRUPT;
    }
    *out = merge;
    return STATUS_OK;
}

bool command_merge_of(const struct command_mutation *mutation, struct command_merge *out) {
    return mutation->kind == COMMAND_MERGE &&
           command_merge_decode(mutation->value, out) == STATUS_OK;
}

bool command_is_delete(const struct command_mutation *mutation) {
    struct command_merge merge;
    return mutation->kind == COMMAND_DELETE ||
           (shard_key_is_in_home(mutation->key) && command_merge_of(mutation, &merge) &&
            merge.home_op == COMMAND_HOME_DELETE);
}

bool command_merge_is_counter(const struct command_merge *self) {
    return is_counter(self->type);
}

bool command_merge_replaces(const struct command_merge *self) {
    return self->assigns || self->resets;
}

bool command_merge_shares(const struct command_merge *self) {
    return !self->removes && !self->assigns && self->home_op == COMMAND_HOME_NONE &&
           !is_increment(self);
}

const char *command_rejection_text(uint32_t rejection) {
    switch (rejection) {
    case COMMAND_REJECTED_IS_STOCK:
        return "the key holds a stock, so every change needs a minimum of 0";
    case COMMAND_REJECTED_NO_STOCK:
        return "the key holds a counter without a minimum; in an active-active keyspace, a "
               "counter needs a minimum of 0 from its first write on to be a stock";
    case COMMAND_REJECTED_STOCK_LEFT:
        return "the key holds a stock that other homes may be selling; take what is left before "
               "deleting or overwriting it (only a delete discards the frozen share of a removed "
               "home)";
    case COMMAND_REJECTED_HOME_LIMIT:
        return "in an active-active keyspace, each home can write at most 64000 bytes to a key "
               "(counting 12 more per set element), and add or subtract at most 10^17 in total";
    case COMMAND_REJECTED_WRONG_TYPE:
        return "merge: the key holds a value of another type; delete the key first, or replace the "
               "value with a counter by using set_counter (Assign)";
    case COMMAND_REJECTED_OVERFLOW:
        return "merge: the counter would overflow 64 bits; use a smaller amount, or reset it with "
               "set_counter (Assign)";
    case COMMAND_REJECTED_SET_FULL:
        return "merge: the set would exceed 1 MiB; remove elements, or spread them over more keys";
    default:
        return COMMAND_TYPE_TEXT;
    }
}

enum command_rejection command_merge_rejection(const struct command_merge *self, enum status st) {
    ASSERT(st != STATUS_OK);
    if (st == STATUS_CORRUPT) { return COMMAND_REJECTED_WRONG_TYPE; }
    return is_counter(self->type) ? COMMAND_REJECTED_OVERFLOW : COMMAND_REJECTED_SET_FULL;
}

// --- Counters ---

static int64_t add_saturating(int64_t a, int64_t b) {
    int64_t sum = 0;
    if (!__builtin_add_overflow(a, b, &sum)) { return sum; }
    return a < 0 ? INT64_MIN : INT64_MAX;
}

// The joined bounds hold exactly when both hold in turn: v + a is in [min, max] when v + a + b is
// in [min + b, max + b].
static bool join_bounds(struct command_merge *self, const struct command_merge *next) {
    self->min = add_saturating(self->min, next->amount);
    self->max = add_saturating(self->max, next->amount);
    if (next->has_min && (!self->has_min || next->min > self->min)) { self->min = next->min; }
    if (next->has_max && (!self->has_max || next->max < self->max)) { self->max = next->max; }
    self->has_min |= next->has_min;
    self->has_max |= next->has_max;
    return !self->has_min || !self->has_max || self->min <= self->max;
}

const char *command_merge_join(struct command_merge *self, const struct command_merge *next,
                               struct slice key) {
    ASSERT(is_counter(next->type) && !command_merge_replaces(next));
    if (self->type != next->type) {
        return "the transaction already has a merge of another type for the key";
    }
    if (self->expiry.kind == COMMAND_EXPIRES_AT) {
        return "the transaction has already assigned the key with an expiry time";
    }
    const bool in_home = shard_key_is_in_home(key);
    if (in_home && self->assigns) {
        return "an active-active keyspace does not support assigning a counter";
    }
    // A stock's only bound is a minimum of 0 after the whole commit. A deposit cannot violate it.
    if (in_home && self->has_min && self->min == 0 && next->has_min && next->amount > 0) {
        if (self->amount < 0) { return "a commit must add to a stock before it takes from it"; }
        self->has_min = false;
    }
    if (self->assigns) {
        const enum status st = command_merge_number(self->element, true, &self->amount);
        ASSERT(st == STATUS_OK);
        self->element = SLICE_EMPTY;
        self->assigns = false;
        self->resets = true;
    }
    if (self->expiry.kind == COMMAND_EXPIRES_NEVER) { self->expiry = next->expiry; }
    if (next->expiry.kind != COMMAND_EXPIRES_NEVER && next->expiry.ttl_ms != self->expiry.ttl_ms) {
        return "two increments of the same key have different TTLs";
    }
    if (__builtin_add_overflow(self->amount, next->amount, &self->amount)) {
        return "the combined amounts for one key overflow 64 bits";
    }
    self->returns |= next->returns;
    return join_bounds(self, next) ? NULL : "two merges on the same key have incompatible bounds";
}

enum status command_merge_number(struct slice value, bool exists, int64_t *out) {
    uint64_t magnitude = 0;
    if (!exists) {
        *out = 0;
        return STATUS_OK;
    }
    const bool negative = value.size > 0 && value.data[0] == '-';
    const size_t first = negative ? 1 : 0;
    if (value.size == first || value.size > NUMBER_SIZE_MAX) { return STATUS_CORRUPT; }
    for (size_t i = first; i < value.size; i++) {
        const uint8_t digit = (uint8_t)(value.data[i] - '0');
        if (digit >= DECIMAL || __builtin_mul_overflow(magnitude, DECIMAL, &magnitude) ||
            __builtin_add_overflow(magnitude, digit, &magnitude)) {
            return STATUS_CORRUPT;
        }
    }
    const uint64_t most = (uint64_t)INT64_MAX + (negative ? 1 : 0);
    if (magnitude > most) { return STATUS_CORRUPT; }
    *out = (int64_t)(negative ? 0 - magnitude : magnitude);
    return STATUS_OK;
}

static enum status counter_apply(const struct command_merge *self, struct slice before, bool exists,
                                 struct buf *out) {
    int64_t number = 0;
    const enum status st = command_merge_number(before, exists && !self->resets, &number);
    if (st != STATUS_OK) { return st; }
    if (__builtin_add_overflow(number, self->amount, &number)) { return STATUS_RESOURCE_EXHAUSTED; }
    char text[NUMBER_SIZE_MAX + 1];
    const int size = snprintf(text, sizeof(text), "%lld", (long long)number);
    ASSERT(size > 0 && size <= NUMBER_SIZE_MAX);
    return buf_append(out, slice_make((const uint8_t *)text, (size_t)size));
}

// --- Sets ---

static enum status put_element(struct buf *out, struct slice element) {
    struct codec_writer w;
    codec_writer_init(&w, out);
    codec_put_slice(&w, element);
    return w.status;
}

// One walk over the elements in order; the new one falls into its place, or the old one out of it.
static enum status set_apply(const struct command_merge *self, struct slice before,
                             struct buf *out) {
    struct codec_reader r;
    struct slice last = SLICE_EMPTY;
    bool placed = false;
    const size_t from = out->size;
    enum status st = STATUS_OK;
    codec_reader_init(&r, before);
    while (st == STATUS_OK && codec_remaining(&r) > 0) {
        const struct slice element = codec_get_slice(&r, COMMAND_MERGE_ELEMENT_SIZE_MAX);
        if (r.status != STATUS_OK || slice_compare(last, element) >= 0) { return STATUS_CORRUPT; }
        last = element;
        const int order = slice_compare(self->element, element);
        if (order < 0 && !placed && !self->removes) { st = put_element(out, self->element); }
        placed = placed || order <= 0;
        const bool drops = order == 0 && self->removes;
        if (st == STATUS_OK && !drops) { st = put_element(out, element); }
    }
    if (st == STATUS_OK && !placed && !self->removes) { st = put_element(out, self->element); }
    return out->size - from > SHARD_VALUE_SIZE_MAX ? STATUS_RESOURCE_EXHAUSTED : st;
}

enum status command_merge_apply(const struct command_merge *self, struct slice before, bool exists,
                                struct buf *out) {
    ASSERT_IF(!exists, before.size == 0);
    if (self->assigns) { return buf_append(out, self->element); }
    if (is_counter(self->type)) { return counter_apply(self, before, exists, out); }
    if (is_set(self->type)) { return set_apply(self, before, out); }
    ASSERT(self->type == COMMAND_MERGE_REGISTER);
    return buf_append(out, self->element);
}
