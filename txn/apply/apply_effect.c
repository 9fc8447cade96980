// SPDX-License-Identifier: Apache-2.0
// Effects come and go in the batch that holds their transaction's versions.
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_internal.h"
#include "txn/outbox/outbox.h"

static struct command_effect consumed_by(const struct command_mutation *mutation) {
    struct command_consume consume;
    const enum status st = command_consume_decode(mutation->value, &consume);
    ASSERT(st == STATUS_OK);  // the commit was verified
    return (struct command_effect){mutation->key, consume.topic, consume.position};
}

bool apply__has_effect(struct apply *self, const struct apply_shard *shard,
                       const struct command_mutation *consume) {
    const struct command_effect effect = consumed_by(consume);
    const uint32_t size_max = apply__has_journal(shard) ? 0 : 1;  // the journal needs the value
    return apply__read_effect(self, &effect, size_max)->count > 0 || MUTANT(CONSUME_BLIND);
}

void apply__prefetch_consume(struct apply *self, const struct command_mutation *consume) {
    uint8_t key[OUTBOX_KEY_SIZE_MAX];
    struct command_consume decoded;
    if (command_consume_decode(consume->value, &decoded) != STATUS_OK) { return; }
    const struct command_effect effect = {consume->key, decoded.topic, decoded.position};
    miss_cache_prefetch(self->budget.misses, ENGINE_EFFECT, outbox_key_encode(&effect, key));
}

void apply__set_effect(struct apply *self, const struct apply_shard *shard,
                       const struct command_effect *effect, struct slice head, struct slice tail) {
    uint8_t space[OUTBOX_KEY_SIZE_MAX];
    const struct slice key = outbox_key_encode(effect, space);
    const bool there = tail.size > 0;
    apply__journal_effect(self, shard, effect, head, tail);
    if (shard->garbage.effects_swept) {
        struct apply_garbage *garbage = &apply__shard(self, shard->id)->garbage;
        garbage->effects_swept = garbage->effects_compacted = false;
    }
    if (there) {
        engine_put_parts(self->batch, ENGINE_EFFECT, key, head, tail);
    } else {
        engine_remove(self->batch, ENGINE_EFFECT, key);
    }
    if (shard->effects != NULL && !(there && MUTANT(STALE_CURSOR))) {
        outbox_index_note(shard->effects, key, there);
    }
    if (self->on_effect != NULL && effect->topic < COMMAND_TOPIC_DEAD) {
        self->on_effect(self->on_effect_ctx, shard->id, effect, there);
    }
}

// Stores an effect, with the trace of its commit as one more header where that applies.
static void emit(struct apply *self, const struct apply_shard *shard,
                 const struct command_mutation *mutation, const struct apply__source *source,
                 struct hlc_ts ts) {
    struct command_emit decoded;
    const enum status st = command_emit_decode(mutation->value, &decoded);
    ASSERT(st == STATUS_OK);
    const struct command_effect effect = {mutation->key, decoded.topic, {ts, decoded.ordinal}};
    const struct slice txn = slice_make(source->txn.v, sizeof(source->txn.v));
    char text[COMMAND_TRACE_TEXT_SIZE];
    if (!command_emit_set_trace(&decoded, &source->trace, text)) {
        apply__set_effect(self, shard, &effect, txn, mutation->value);
        return;
    }
    struct buf traced;
    struct codec_writer w;
    buf_init(&traced, COMMAND_PAYLOAD_SIZE_MAX);
    codec_writer_init(&w, &traced);
    command_emit_encode(&w, &decoded);
    // Without the header this replica would differ from the others.
    if (w.status != STATUS_OK) { FATAL("out of memory applying an outbox message"); }
    apply__set_effect(self, shard, &effect, txn, buf_slice(&traced));
    buf_deinit(&traced);
}

void apply__change_effects(struct apply *self, const struct apply_shard *shard,
                           const struct command_mutation *mutation,
                           const struct apply__source *source, struct hlc_ts ts) {
    self->effects_at = ts;
    if (mutation->kind == COMMAND_EMIT) {
        emit(self, shard, mutation, source, ts);
    } else if (!MUTANT(CONSUME_APART)) {
        const struct command_effect effect = consumed_by(mutation);
        apply__set_effect(self, shard, &effect, SLICE_EMPTY, SLICE_EMPTY);
    }
}

void apply_on_effect(struct apply *self, apply_effect_fn changed, void *ctx) {
    self->on_effect = changed;
    self->on_effect_ctx = ctx;
}

struct outbox_index *apply_effects(struct apply *self, struct shard_id id) {
    struct apply_shard *shard = apply__shard(self, id);
    if (shard->effects == NULL && !shard->hollow) {
        struct apply__spans spans;
        apply__spans(shard, &spans);
        if (spans.count < APPLY_SPAN_COUNT) { return NULL; }
        const struct snapshot_span *span = &spans.items[APPLY_SPAN_EFFECTS];
        shard->effects = outbox_index_create(apply_loop_store(self), span->start, span->end);
    }
    return shard->effects;
}

enum status apply_effect_record(struct apply *self, const struct command_effect *effect,
                                struct buf *out) {
    uint8_t key[OUTBOX_KEY_SIZE_MAX];
    return engine_get(apply_loop_store(self), ENGINE_EFFECT, outbox_key_encode(effect, key), out);
}

enum status apply_outbox_page(struct apply *self, struct shard_id id,
                              const struct command_outbox *request, struct hlc_ts now,
                              struct codec_writer *w) {
    const struct slice border = bytes_slice(apply__shard(self, id)->range_end);
    return outbox_page(apply_effects(self, id), request, border, now, w);
}
