// SPDX-License-Identifier: Apache-2.0
// The audit goes both ways: from each version to an attempt, and from each acknowledgment to its
// versions.
#include "tests/sim/writers.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "tests/sim/world.h"
#include "txn/collection/collection_key.h"
#include "txn/command/command_context.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

struct sim_attempt {
    struct buf payload;
    struct txn_id txn;
    struct hlc_ts acknowledged;  // zero = it was not
    struct hlc_ts applied;       // of the versions that name it
};

static struct slice user_of(uint32_t attempt) {
    return slice_from_string((const char *[]){"", "shop", "billing"}[attempt % 3]);
}

void sim_writers_deinit(struct sim_writers *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        buf_deinit(&self->attempts[i].payload);
    }
    mem_free(self->attempts);
}

void sim_writers_begin(struct sim_call *call) {
    struct sim_writers *self = &call->world->scenarios.writers;
    if (!call->world->plan.stamps || call->call.kind != COMMAND_COMMIT) { return; }
    const struct slice commit = call->call.payload;
    const struct slice untraced = command_trace_skip(commit);
    ARRAY_RESERVE(self->attempts, self->count, self->capacity, 256);
    call->attempt = self->count++;
    uint8_t note[sizeof(uint32_t)];
    codec_store_u32(note, call->attempt);
    struct command_stamp stamp = {0};
    command_stamp_init(&stamp, user_of(call->attempt), slice_make(note, sizeof(note)));
    struct sim_attempt *attempt = &self->attempts[call->attempt];
    *attempt = (struct sim_attempt){.txn = command_commit_mutations(commit).txn};
    buf_init(&attempt->payload, commit.size + stamp.size);
    struct codec_writer w = codec_rewrite(&attempt->payload);
    codec_put_raw(&w, slice_make(commit.data, commit.size - untraced.size));
    command_stamp_encode(&w, &stamp);
    codec_put_raw(&w, untraced);
    ASSERT(w.status == STATUS_OK);
    call->call.payload = buf_slice(&attempt->payload);
}

void sim_writers_end(const struct sim_call *call, const struct router_result *result) {
    if (!call->world->plan.stamps || call->call.kind != COMMAND_COMMIT ||
        result->status != STATUS_OK) {
        return;
    }
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, result->payload);
    const enum status st = command_outcome_decode(&r, &outcome);
    ASSERT(st == STATUS_OK);
    call->world->scenarios.writers.attempts[call->attempt].acknowledged = outcome.timestamp;
}

// --- From versions to attempts ---

static bool explains(const struct sim_attempt *self, struct slice key,
                     const struct mvcc_version *version) {
    if (self->acknowledged.v != 0 && !hlc_equal(self->acknowledged, version->ts)) { return false; }
    struct command_commit_reader reader = command_commit_mutations(buf_slice(&self->payload));
    for (struct command_mutation it; command_commit_each(&reader, &it);) {
        const bool covers = it.kind == COMMAND_DELETE_RANGE ? slice_compare(it.key, key) <= 0 &&
                                                                  slice_compare(key, it.value) < 0
                                                            : slice_equal(it.key, key);
        if (!covers || command_is_of_effect(it.kind)) { continue; }
        return version->kind != MVCC_PUT || shard_key_is_in_home(key) ||
               slice_equal(it.value, version->value);
    }
    return false;
}

static const char *version_violation(struct sim_writers *self, struct slice key,
                                     const struct mvcc_version *version) {
    struct codec_reader r;
    codec_reader_init(&r, version->writers);
    bool has_unknown = version->writers.size == 0 && !shard_key_is_in_home(key);
    for (struct command_writer writer; command_writers_next(&r, &writer);) {
        if (txn_id_is_zero(writer.txn)) {
            has_unknown = !shard_key_is_in_home(key);
            continue;
        }
        const uint32_t index =
            writer.note.size == sizeof(uint32_t) ? codec_load_u32(writer.note.data) : UINT32_MAX;
        if (index >= self->count) { return "has a note that nobody sent"; }
        struct sim_attempt *attempt = &self->attempts[index];
        if (!txn_id_equal(attempt->txn, writer.txn) || !slice_equal(writer.user, user_of(index)) ||
            !explains(attempt, key, version)) {
            return "names a commit that did not write it";
        }
        attempt->applied = version->ts;
    }
    return has_unknown || r.status != STATUS_OK ? "lacks a writer" : NULL;
}

static void audit_store(struct sim_world *world, struct engine *store) {
    uint8_t space[SHARD_KEY_SIZE_MAX];
    struct engine_cursor *cursor = engine_cursor_create(store, ENGINE_VERSION);
    for (engine_cursor_seek(cursor, SLICE_EMPTY); engine_cursor_valid(cursor) && !world->failed;
         engine_cursor_next(cursor)) {
        struct slice key = {space, 0};
        struct hlc_ts ts;
        struct mvcc_version version;
        const bool decodes =
            mvcc_key_decode(engine_cursor_key(cursor), space, &key.size, &ts) == STATUS_OK &&
            mvcc_version_decode(engine_cursor_value(cursor), ts, &version) == STATUS_OK;
        ASSERT(decodes);
        if (collection_key_is_candidate(key)) { continue; }  // its commits have no stamps
        const char *violation = version_violation(&world->scenarios.writers, key, &version);
        if (violation != NULL) {
            sim_fail(world, "writers: the version at %" PRIu64 " %s", ts.v, violation);
        }
    }
    engine_cursor_destroy(cursor);
}

// --- From acknowledgments to versions ---

static bool is_named(struct sim_world *world, const struct sim_attempt *attempt, struct slice key) {
    struct shard_id shard;
    struct mvcc_version version;
    struct codec_reader r;
    const enum status st = mvcc_read_stored(apply_reader(sim_state_of(world, key, &shard)), key,
                                            attempt->acknowledged, &version);
    ASSERT(st == STATUS_OK || st == STATUS_NOT_FOUND);
    codec_reader_init(&r, version.writers);
    for (struct command_writer writer; command_writers_next(&r, &writer);) {
        if (txn_id_equal(writer.txn, attempt->txn)) { return true; }
    }
    return false;
}

// Takes all attempts with one id.
static void audit_attempts(struct sim_world *world, const struct sim_attempt *first,
                           const struct sim_attempt *end) {
    for (const struct sim_attempt *it = first; it < end; it++) {
        if (it > first && it->applied.v != 0 && hlc_equal(it->applied, it[-1].applied) &&
            command_commit_name(buf_slice(&it->payload)) ==
                command_commit_name(buf_slice(&it[-1].payload))) {
            sim_fail(world, "writers: the commit at %" PRIu64 " has two stamps", it->applied.v);
        }
    }
    for (const struct sim_attempt *it = first; it < end; it++) {
        struct command_commit_reader reader = command_commit_mutations(buf_slice(&it->payload));
        for (struct command_mutation write;
             it->acknowledged.v != 0 && command_commit_each(&reader, &write);) {
            if (write.kind != COMMAND_DELETE_RANGE && !command_is_of_effect(write.kind) &&
                shard_keyspace_of(write.key) == world->keyspace &&
                !is_named(world, it, write.key)) {
                sim_fail(world, "writers: a version omits the commit at %" PRIu64,
                         it->acknowledged.v);
            }
        }
    }
}

static int compare_attempts(const void *left, const void *right) {
    const struct sim_attempt *a = left;
    const struct sim_attempt *b = right;
    const int order = memcmp(a->txn.v, b->txn.v, sizeof(a->txn.v));
    return order != 0 ? order : (a->applied.v > b->applied.v) - (a->applied.v < b->applied.v);
}

void sim_writers_audit(struct sim_world *world) {
    const struct sim_writers *self = &world->scenarios.writers;
    if (self->count == 0) { return; }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (world->nodes[i].up) { audit_store(world, world->nodes[i].data); }
    }
    struct sim_attempt *sorted = mem_alloc_array(self->count, sizeof(*sorted));
    memcpy(sorted, self->attempts, self->count * sizeof(*sorted));
    qsort(sorted, self->count, sizeof(*sorted), compare_attempts);
    for (uint32_t first = 0, i = 1; i <= self->count; i++) {
        if (i < self->count && txn_id_equal(sorted[i].txn, sorted[first].txn)) { continue; }
        audit_attempts(world, sorted + first, sorted + i);
        first = i;
    }
    mem_free(sorted);
}
