// SPDX-License-Identifier: Apache-2.0
// The state machine of replica_world: some values, each a digest of what was written to it, so that
// a state tells which entries made it.

#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "tests/unit/dataplane/replica/replica_world.h"

#include <string.h>

// cmocka wants these before it.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

uint64_t world_digest(const struct world_state *state) {
    return hash64(slice_make(state->values, sizeof(state->values)), 7) | 1;
}

static void check_history(struct world_node *node) {
    struct world *world = node->world;
    assert_true(node->state.applied < WORLD_HISTORY_MAX);
    uint64_t digest = world_digest(&node->state);
    uint64_t *known = &world->history[node->state.applied];
    if (*known == 0 && !world->diverged) { *known = digest; }
    if (!world->diverged) { assert_int_equal(*known, digest); }
}

static uint64_t machine_applied(void *ctx, struct shard_id shard) {
    (void)shard;
    const struct world_node *node = ctx;
    return node->state.hollow ? 0 : node->state.applied;
}

static void machine_apply(void *ctx, struct shard_id shard, const struct log_entry *entry,
                          struct apply_result *out) {
    (void)shard;
    struct world_node *node = ctx;
    assert_false(node->state.hollow);
    assert_int_equal(entry->index, node->state.applied + 1);
    node->state.applied = entry->index;
    node->ended = false;
    if (entry->kind == LOG_ENTRY_COMMAND) {
        uint64_t word = codec_load_u64(entry->payload.data);
        uint64_t *value = &node->state.values[word % WORLD_KEYS];
        *value = hash64_u64(*value ^ word ^ entry->index);
    }
    check_history(node);
    out->status = STATUS_OK;
    out->payload = entry->payload;
}

static void machine_end(void *ctx) {
    ((struct world_node *)ctx)->ended = true;
}

static void machine_remove(void *ctx, struct shard_id shard) {
    (void)shard;
    struct world_node *node = ctx;
    assert_int_equal(node->digests_open, 0);
    node->state = (struct world_state){0};
    node->removed++;
}

struct state_export {
    uint64_t values[WORLD_KEYS];
    uint32_t next;
};

static struct state_export *machine_export_open(void *ctx, struct shard_id shard) {
    (void)shard;
    struct world_node *node = ctx;
    assert_true(node->ended);
    assert_false(node->state.hollow);
    struct state_export *state = mem_alloc(sizeof(*state));
    memcpy(state->values, node->state.values, sizeof(state->values));
    node->exports_open++;
    return state;
}

static enum status machine_export_next(void *ctx, struct state_export *state, uint32_t size_max,
                                       struct buf *out, bool *out_last) {
    const struct world_node *node = ctx;
    (void)size_max;
    for (uint32_t i = 0; i < WORLD_RECORDS_PER_CHUNK && state->next < WORLD_KEYS; i++) {
        uint8_t record[16];
        codec_store_u64(record, state->next);
        codec_store_u64(record + 8, state->values[state->next++]);
        assert_int_equal(buf_append(out, slice_make(record, sizeof(record))), STATUS_OK);
    }
    for (uint32_t i = 0; i < node->world->chunk_pad / 16; i++) {
        uint8_t pad[16] = {0xff};
        assert_int_equal(buf_append(out, slice_make(pad, sizeof(pad))), STATUS_OK);
    }
    *out_last = state->next == WORLD_KEYS;
    return STATUS_OK;
}

static uint64_t sum_of(const uint64_t *values, uint64_t from, uint64_t to) {
    return hash64(slice_make(&values[from], (size_t)(to - from) * sizeof(values[0])), from);
}

static enum status machine_export_brief(void *ctx, const struct state_export *state,
                                        struct buf *out) {
    (void)ctx;
    uint8_t brief[24];
    const uint64_t from = (state->next - 1) / WORLD_RECORDS_PER_CHUNK * WORLD_RECORDS_PER_CHUNK;
    codec_store_u64(brief, from);
    codec_store_u64(brief + 8, state->next);
    codec_store_u64(brief + 16, sum_of(state->values, from, state->next));
    return buf_append(out, slice_make(brief, sizeof(brief)));
}

static void machine_export_close(void *ctx, struct state_export *state) {
    struct world_node *node = ctx;
    assert_true(node->exports_open > 0);
    node->exports_open--;
    mem_free(state);
}

static void machine_ingest_begin(void *ctx, struct shard_id shard) {
    (void)shard;
    struct world_node *node = ctx;
    assert_int_equal(node->digests_open, 0);
    struct world_state material = {.hollow = true};  // any mixture of states
    memcpy(material.values, node->state.values, sizeof(material.values));
    node->state = material;
    node->ingests_begun++;
}

static bool machine_ingest_ready(void *ctx) {
    return !((const struct world_node *)ctx)->world->crowded;
}

static uint64_t *material_of(struct world_node *node) {
    assert_true(node->state.hollow != node->state.staged);
    return node->state.staged ? node->state.stage : node->state.values;
}

static enum status machine_ingest(void *ctx, struct shard_id shard, struct slice chunk) {
    (void)shard;
    struct world_node *node = ctx;
    uint64_t *values = material_of(node);
    assert_false(node->world->crowded);
    node->ingested = node->ingested_ns == node->world->now_ns ? node->ingested + 1 : 1;
    assert_true(node->ingested <= WORLD_CHUNKS_A_TURN);
    node->ingested_ns = node->world->now_ns;
    if (node->world->refuse_chunks > 0) {
        node->world->refuse_chunks--;
        return STATUS_CORRUPT;
    }
    if (chunk.size % 16 != 0) { return STATUS_CORRUPT; }
    for (size_t i = 0; i < chunk.size; i += 16) {
        uint64_t key = codec_load_u64(chunk.data + i);
        if (chunk.data[i] == 0xff) { continue; }
        if (key >= WORLD_KEYS) { return STATUS_CORRUPT; }
        values[key] = codec_load_u64(chunk.data + i + 8);
    }
    node->ended = false;
    return STATUS_OK;
}

static enum status machine_ingest_brief(void *ctx, struct shard_id shard, struct slice brief,
                                        enum state_brief *out) {
    (void)shard;
    struct world_node *node = ctx;
    assert_int_equal(brief.size, 24);
    const uint64_t from = codec_load_u64(brief.data);
    const uint64_t to = codec_load_u64(brief.data + 8);
    assert_true(from < to && to <= WORLD_KEYS);
    const bool same = sum_of(material_of(node), from, to) == codec_load_u64(brief.data + 16);
    *out = same ? STATE_SAME : STATE_DIFFERS;
    if (node->world->no_briefs) { *out = STATE_ABSENT; }
    return STATUS_OK;
}

static void machine_ingest_end(void *ctx, struct shard_id shard, uint64_t index,
                               struct slice base) {
    (void)shard;
    struct world_node *node = ctx;
    assert_true(node->state.hollow);
    assert_true(base.size <= sizeof(node->state.base));
    node->state.hollow = false;
    node->state.applied = index;
    memcpy(node->state.base, base.data, base.size);
    node->state.base_size = base.size;
    node->ingests_ended++;
    check_history(node);
}

static bool machine_stage_begin(void *ctx, struct shard_id shard, const struct shard_range *range) {
    (void)shard, (void)range;
    struct world_node *node = ctx;
    assert_false(node->state.hollow);
    node->state.staged = node->world->stages;
    return node->state.staged;
}

static bool machine_stage_seal(void *ctx, struct shard_id shard, const struct shard_range *range,
                               uint64_t index, struct slice base) {
    (void)shard, (void)range;
    struct world_node *node = ctx;
    assert_true(node->state.staged);
    assert_int_equal(node->digests_open, 0);
    node->state.hollow = true;
    node->state.sealed = index;
    memcpy(node->state.base, base.data, base.size);
    node->state.base_size = base.size;
    return true;
}

static void machine_stage_drop(void *ctx, struct shard_id shard) {
    (void)shard;
    struct world_state *state = &((struct world_node *)ctx)->state;
    state->staged = false;
    state->sealed = 0;
    memset(state->stage, 0, sizeof(state->stage));
}

// Moves one value a call.
static enum status machine_stage_move(void *ctx, struct shard_id shard, uint32_t size_max) {
    (void)size_max;
    struct world_state *state = &((struct world_node *)ctx)->state;
    if (state->sealed == 0) { return STATUS_NOT_FOUND; }
    for (uint32_t i = 0; i < WORLD_KEYS; i++) {
        if (state->values[i] == state->stage[i]) { continue; }
        state->values[i] = state->stage[i];
        return STATUS_OK;
    }
    const struct world_state sealed = *state;
    machine_stage_drop(ctx, shard);
    machine_ingest_end(ctx, shard, sealed.sealed, slice_make(sealed.base, sealed.base_size));
    return STATUS_OK;
}

static void machine_base(void *ctx, struct shard_id shard, struct buf *out) {
    (void)shard;
    const struct world_node *node = ctx;
    assert_int_equal(buf_append(out, slice_make(node->state.base, node->state.base_size)),
                     STATUS_OK);
}

static bool machine_hollow(void *ctx, struct shard_id shard) {
    (void)shard;
    return ((struct world_node *)ctx)->state.hollow;
}

struct state_digest {
    struct world_state state;
    uint32_t next;
};

static struct state_digest *machine_digest_open(void *ctx, struct shard_id shard) {
    (void)shard;
    struct world_node *node = ctx;
    assert_true(node->ended);
    assert_int_equal(node->digests_open, 0);  // one shard, one view
    if (node->state.hollow) { return NULL; }
    struct state_digest *state = mem_alloc(sizeof(*state));
    state->state = node->state;
    node->digests_open++;
    return state;
}

static enum status machine_digest_next(void *ctx, struct state_digest *state, uint32_t size_max,
                                       struct state_digest_slice *out) {
    struct world_node *node = ctx;
    *out = (struct state_digest_slice){0};
    if (node->world->spoil_views) { return STATUS_CORRUPT; }
    for (bool first = true; state->next < WORLD_KEYS && (first || out->size < size_max);) {
        first = false;
        state->next++;
        out->size += WORLD_RECORD_SIZE;
        node->digest_records++;
    }
    out->last = state->next == WORLD_KEYS;
    out->digest = out->spans.of[STATE_SPAN_ROWS] = world_digest(&state->state);
    out->spans.of[STATE_SPAN_METADATA] = 1;
    return STATUS_OK;
}

static void machine_digest_close(void *ctx, struct state_digest *state) {
    struct world_node *node = ctx;
    assert_int_equal(node->digests_open, 1);
    node->digests_open--;
    mem_free(state);
}

const struct state_machine *world_machine_for(void *ctx, struct shard_id shard,
                                              const struct shard_descriptor *opening) {
    (void)opening;
    (void)shard;
    return &((struct world_node *)ctx)->machine;
}

void world_machine_init(struct world_node *node) {
    node->machine = (struct state_machine){.ctx = node,
                                           .applied = machine_applied,
                                           .apply = machine_apply,
                                           .end = machine_end,
                                           .remove = machine_remove,
                                           .export_open = machine_export_open,
                                           .export_next = machine_export_next,
                                           .export_brief = machine_export_brief,
                                           .export_close = machine_export_close,
                                           .ingest_begin = machine_ingest_begin,
                                           .ingest_ready = machine_ingest_ready,
                                           .ingest = machine_ingest,
                                           .ingest_brief = machine_ingest_brief,
                                           .ingest_end = machine_ingest_end,
                                           .stage_begin = machine_stage_begin,
                                           .stage_seal = machine_stage_seal,
                                           .stage_move = machine_stage_move,
                                           .stage_drop = machine_stage_drop,
                                           .base = machine_base,
                                           .hollow = machine_hollow,
                                           .digest_open = machine_digest_open,
                                           .digest_next = machine_digest_next,
                                           .digest_close = machine_digest_close};
}
