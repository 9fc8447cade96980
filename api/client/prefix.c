// SPDX-License-Identifier: Apache-2.0
// A prefix is cleared key by key, since a range deletion has a limit per shard. Each step scans on
// from the last key, so it does not walk over the tombstones of earlier steps.
#include "api/client/client_internal.h"
#include "api/client/lightcone_prefix.h"
#include "api/client/lightcone_warning.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { STEP_KEYS = 1000 };

struct slice lc_prefix_end(struct slice prefix, uint8_t *memory) {
    size_t size = prefix.size;
    while (size > 0 && prefix.data[size - 1] == UINT8_MAX) {
        size--;
    }
    if (size == 0) { return SLICE_EMPTY; }
    memmove(memory, prefix.data, size);
    memory[size - 1]++;
    return slice_make(memory, size);
}

struct slice lc__key_end(struct slice key, uint8_t memory[SHARD_USER_KEY_SIZE_MAX]) {
    ASSERT(key.size <= SHARD_USER_KEY_SIZE_MAX);
    if (key.size == SHARD_USER_KEY_SIZE_MAX) { return lc_prefix_end(key, memory); }
    if (key.size > 0) { memcpy(memory, key.data, key.size); }
    memory[key.size] = 0;
    return slice_make(memory, key.size + 1);
}

enum status lc_scan_open_prefix(struct lc_client *self, struct slice prefix,
                                const struct lc_scan_options *options, struct lc_scan **out_scan,
                                struct err *err) {
    uint8_t memory[SHARD_USER_KEY_SIZE_MAX];
    if (prefix.size > sizeof(memory)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a prefix must be at most %zu bytes",
                       sizeof(memory));
    }
    const struct slice end = lc_prefix_end(prefix, memory);
    struct lc_scan_options within = *options;
    if (within.start.size == 0) { within.start = prefix; }
    if (within.end.size == 0) { within.end = end; }
    const bool starts_inside = slice_has_prefix(within.start, prefix);
    if (!starts_inside || !(slice_has_prefix(within.end, prefix) || slice_equal(within.end, end))) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s is outside the prefix: a bound is a whole key, including the prefix",
                       starts_inside ? "end" : "start");
    }
    return lc_scan_open(self, &within, out_scan, err);
}

struct step {
    struct bytes *keys[STEP_KEYS];
    struct lc_mutation deletes[STEP_KEYS];
    uint32_t count;
    uint32_t commit_count_max;
};

static void step_reset(struct step *self) {
    while (self->count > 0) {
        bytes_unref(self->keys[--self->count]);
    }
}

// Replaces the step's keys with those that follow them.
static enum status step_advance(struct step *self, struct lc_client *client, uint32_t keyspace,
                                struct slice prefix, struct err *err) {
    const struct lc_scan_options options = {
        .keyspace = keyspace,
        .start = self->count > 0 ? bytes_slice(self->keys[self->count - 1]) : prefix,
        .limit = STEP_KEYS,
        .keys_only = true,
        .timeout_ms = client->timeout_ms};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    enum status st = lc_scan_open_prefix(client, prefix, &options, &scan, err);
    step_reset(self);
    while (st == STATUS_OK && self->count < STEP_KEYS &&
           (st = lc_scan_next(scan, &row, err)) == STATUS_OK && row != NULL) {
        struct bytes *key = bytes_copy(row->key);
        self->deletes[self->count] = (struct lc_mutation){LC_DELETE, .key = bytes_slice(key)};
        self->keys[self->count++] = key;
    }
    lc_scan_close(scan);
    return st;
}

// The node also deletes the index entries of documents, which may not fit in the same commit.
static enum status step_commit(struct step *self, struct lc_client *client, uint32_t keyspace,
                               uint64_t *deleted, struct err *err) {
    for (uint32_t done = 0; done < self->count;) {
        const uint32_t count = (uint32_t)min_u64(self->count - done, self->commit_count_max);
        const struct lc_commit commit = {
            .keyspace = keyspace, .mutations = self->deletes + done, .mutation_count = count};
        struct lc_reply reply;
        (void)!lc_commit_wait(client, &commit, 0, &reply);
        if (count > 1 && reply.result.outcome == LC_ABORTED &&
            slice_equal(lc_result_reason(&reply.result),
                        SLICE_LITERAL(PROTO_REASON_TOO_MANY_ENTRIES))) {
            lc_reply_free(&reply);
            self->commit_count_max = count / 2;
            continue;
        }
        const enum status st = lc__reply_to_err(&reply, err);
        if (st != STATUS_OK) { return st; }
        done += count;
        *deleted += count;
    }
    return STATUS_OK;
}

enum status lc_clear_prefix(struct lc_client *self, uint32_t keyspace, struct slice prefix,
                            uint64_t *out_deleted, struct err *err) {
    *out_deleted = 0;
    if (prefix.size == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the prefix is empty, which would delete every key of the keyspace");
    }
    struct step *step = mem_alloc(sizeof(*step));
    step->commit_count_max = STEP_KEYS;
    enum status st = STATUS_OK;
    do {
        st = step_advance(step, self, keyspace, prefix, err);
        if (st == STATUS_OK) { st = step_commit(step, self, keyspace, out_deleted, err); }
    } while (st == STATUS_OK && step->count == STEP_KEYS);
    step_reset(step);
    mem_free(step);
    return st;
}
