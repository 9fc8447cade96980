// SPDX-License-Identifier: Apache-2.0
// Effects come and go in the batch that holds their transaction's versions.
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_internal.h"
#include "txn/outbox/outbox.h"

enum { SPACE_EFFECT = 4 };

static struct slice consumed_key(const struct command_mutation *mutation,
                                 uint8_t out[OUTBOX_KEY_SIZE_MAX]) {
    struct command_consume consume;
    const enum status st = command_consume_decode(mutation->value, &consume);
    ASSERT(st == STATUS_OK);  // the commit was verified
    return outbox_key_encode(&(struct outbox_name){mutation->key, consume.topic, consume.position},
                             out);
}

bool apply__has_effect(struct apply *self, const struct command_mutation *consume) {
    uint8_t space[OUTBOX_KEY_SIZE_MAX];
    const struct slice key = consumed_key(consume, space);
    if (apply_touched_has(&self->touched, SPACE_EFFECT, key) && !MUTANT(CONSUME_IN_TURN)) {
        (void)apply_reader(self);  // writes the batch, and shows it to the merges of this commit
    }
    const enum status st = engine_get(self->engine, ENGINE_EFFECT, key, &self->scratch);
    const bool there = st == STATUS_OK || st == STATUS_RESOURCE_EXHAUSTED;  // too large to copy
    if (!there && st != STATUS_NOT_FOUND) {
        FATAL("the data store cannot be read: %s", status_text(st));
    }
    return there || MUTANT(CONSUME_BLIND);
}

void apply__change_effects(struct apply *self, const struct apply_shard *shard,
                           const struct command_mutation *mutation, struct txn_id txn,
                           struct hlc_ts ts) {
    uint8_t space[OUTBOX_KEY_SIZE_MAX];
    struct slice key;
    if (mutation->kind == COMMAND_CONSUME) {
        key = consumed_key(mutation, space);
        if (MUTANT(CONSUME_APART)) { return; }
        engine_remove(self->batch, ENGINE_EFFECT, key);
    } else {
        struct command_emit emit;
        const enum status st = command_emit_decode(mutation->value, &emit);
        ASSERT(st == STATUS_OK);
        key = outbox_key_encode(
            &(struct outbox_name){mutation->key, emit.topic, {ts, emit.ordinal}}, space);
        engine_put_parts(self->batch, ENGINE_EFFECT, key, slice_make(txn.v, sizeof(txn.v)),
                         mutation->value);
    }
    if (shard->effects != NULL) {
        outbox_index_note(shard->effects, key, mutation->kind == COMMAND_EMIT);
    }
    apply_touched_add(&self->touched, SPACE_EFFECT, key);
}

void apply__forget_effects(struct apply_shard *shard) {
    outbox_index_destroy(shard->effects);
    shard->effects = NULL;
}

enum status apply_outbox_page(struct apply *self, struct shard_id id,
                              const struct command_outbox *request, struct hlc_ts now,
                              struct codec_writer *w) {
    struct apply__spans spans;
    apply__write(self);
    struct apply_shard *shard = apply__shard(self, id);
    apply__spans(shard, &spans);
    if (shard->hollow || spans.count < APPLY_SPAN_COUNT) { return STATUS_UNAVAILABLE; }
    if (shard->effects == NULL) {
        const struct snapshot_span *span = &spans.items[APPLY_SPAN_EFFECTS];
        shard->effects = outbox_index_create(self->engine, span->start, span->end);
    }
    return outbox_page(shard->effects, request, bytes_slice(shard->range_end), now, w);
}
