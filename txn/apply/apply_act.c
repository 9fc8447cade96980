// SPDX-License-Identifier: Apache-2.0
// An entry of acts removes effects, buries them, and sends dead letters back. Each act sees the
// store as it was before the entry, and its result is one byte: OK, NOT_FOUND, or ABORTED_RETRY for
// a lock.
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_internal.h"
#include "txn/command/command_act.h"
#include "txn/outbox/outbox.h"

struct acting {
    struct apply *apply;
    const struct apply_shard *shard;
    struct command_position position;  // of a dead letter that the present act sends back
    struct slice record;
    struct buf head;
};

static void remove_effect(const struct acting *self, const struct command_effect *effect) {
    apply__set_effect(self->apply, self->shard, effect, SLICE_EMPTY, SLICE_EMPTY);
}

static struct command_effect dead_of(struct command_effect effect) {
    effect.topic |= COMMAND_TOPIC_DEAD;
    return effect;
}

static struct command_effect subject_of(const struct command_act *act) {
    return act->kind == COMMAND_BACK || act->kind == COMMAND_DROP ? dead_of(act->effect)
                                                                  : act->effect;
}

// Reads the message that the act is about.
static enum status load(struct acting *self, const struct command_act *act) {
    const struct command_effect effect = subject_of(act);
    const bool is_copied = act->kind != COMMAND_DROP || apply__has_journal(self->shard);
    const struct apply_walk *walk = apply__read_effect(self->apply, &effect, is_copied ? 0 : 1);
    self->record = buf_slice(&walk->rows);
    return walk->count > 0 ? STATUS_OK : STATUS_NOT_FOUND;
}

static bool read_ahead(struct acting *self, struct slice acts) {
    struct codec_reader r = command_acts_open(acts);
    for (struct command_act act; command_acts_next(&r, &act);) {
        const bool reads = act.kind == COMMAND_DONE
                               ? apply__has_journal(self->shard)
                               : act.kind == COMMAND_RETRY || command_act_removes(act.kind);
        if (reads) { (void)load(self, &act); }
    }
    return apply__reads_end(self->apply);
}

static bool is_locked(const struct acting *self, const struct command_act *act) {
    struct lock_conflict conflict;
    if (act->kind == COMMAND_REFUSED && MUTANT(BURY_UNLOCKED)) { return false; }
    if (act->kind == COMMAND_BACK && MUTANT(BACK_UNLOCKED)) { return false; }
    return act->kind != COMMAND_DROP &&
           lock_table_blocks_effects(self->shard->locks, act->effect.key, SLICE_EMPTY, HLC_MAX,
                                     &conflict);
}

static void decode(const struct acting *self, struct command_outbox_row *out) {
    if (command_outbox_record_decode(self->record, false, out) != STATUS_OK) {
        FATAL("cannot decode an outbox message");
    }
}

// The message stays the same one, so neither the index nor the journal is told.
static void store_retries(struct acting *self, struct slice acts) {
    struct codec_reader r = command_acts_open(acts);
    for (struct command_act act; command_acts_next(&r, &act);) {
        if (act.kind != COMMAND_RETRY || load(self, &act) != STATUS_OK) { continue; }
        uint8_t key[OUTBOX_KEY_SIZE_MAX];
        struct command_outbox_row row;
        decode(self, &row);
        struct codec_writer w = codec_rewrite(&self->head);
        command_outbox_retry_encode(&w, row.txn, &act.retry);
        if (w.status != STATUS_OK) { FATAL("out of memory for an outbox message"); }
        engine_put_parts(self->apply->batch, ENGINE_EFFECT, outbox_key_encode(&act.effect, key),
                         buf_slice(&self->head), row.tail);
    }
}

// Drops the retry state, so that a requeued message starts over.
static void bury(struct acting *self, const struct command_act *act) {
    struct command_outbox_row row;
    decode(self, &row);
    const struct command_effect dead = dead_of(act->effect);
    struct codec_writer w = codec_rewrite(&self->head);
    codec_put_u64(&w, self->position.commit.v);
    codec_put_slice(&w, act->reason);
    codec_put_raw(&w, slice_make(row.txn.v, sizeof(row.txn.v)));
    if (w.status != STATUS_OK) { FATAL("out of memory for a dead letter"); }
    apply__set_effect(self->apply, self->shard, &dead, buf_slice(&self->head), row.tail);
}

// The new position hides when the message was committed, which a restore has to know.
static struct slice add_period(struct acting *self, struct hlc_ts since, struct slice *head) {
    struct command_outbox_row row;
    if (command_outbox_record_decode(self->record, true, &row) != STATUS_OK) {
        FATAL("cannot decode a dead letter");
    }
    struct codec_writer w = codec_rewrite(&self->head);
    codec_put_raw(&w, slice_make(row.txn.v, sizeof(row.txn.v)));
    command_outbox_periods_encode(&w, &row, since);
    if (w.status != STATUS_OK) { FATAL("out of memory for an outbox message"); }
    *head = buf_slice(&self->head);
    return row.encoded_emit;
}

// Older releases copy all that follows the reason, even the retry state of an imported dead letter.
static void send_back(struct acting *self, struct command_effect effect) {
    struct codec_reader r;
    codec_reader_init(&r, self->record);
    (void)codec_get_u64(&r);
    (void)codec_get_slice(&r, COMMAND_REASON_SIZE_MAX);
    if (r.status != STATUS_OK) { FATAL("cannot decode a dead letter"); }
    struct slice head = SLICE_EMPTY;
    const struct slice tail = self->apply->entry_version >= CLUSTER_VERSION_REQUEUES
                                  ? add_period(self, effect.position.commit, &head)
                                  : codec_get_raw(&r, codec_remaining(&r));
    if (!MUTANT(BACK_IN_PLACE)) { effect.position = self->position; }
    apply__set_effect(self->apply, self->shard, &effect, head, tail);
}

static enum status act_on(struct acting *self, const struct command_act *act) {
    const struct command_effect dead = dead_of(act->effect);
    if (!command_act_removes(act->kind)) { return STATUS_OK; }
    if (act->kind == COMMAND_DONE) {
        remove_effect(self, &act->effect);
        if (MUTANT(ANSWER_DIGS)) { remove_effect(self, &dead); }
        return STATUS_OK;
    }
    const struct command_effect effect = subject_of(act);
    if (load(self, act) != STATUS_OK) { return STATUS_NOT_FOUND; }
    if (is_locked(self, act)) { return STATUS_ABORTED_RETRY; }
    if (act->kind == COMMAND_REFUSED) { bury(self, act); }
    if (act->kind == COMMAND_BACK) { send_back(self, act->effect); }
    if (act->kind != COMMAND_REFUSED || !MUTANT(BURY_APART)) { remove_effect(self, &effect); }
    return STATUS_OK;
}

void apply__acts(struct apply *self, const struct apply_shard *shard, const struct log_entry *entry,
                 struct apply_result *out) {
    if (command_acts_verify(entry->payload) != STATUS_OK) {
        out->status = STATUS_INVALID_ARGUMENT;
        return;
    }
    struct acting acting = {self, shard, .position = {.commit = entry->timestamp}};
    struct codec_reader r = command_acts_open(entry->payload);
    if (!read_ahead(&acting, entry->payload)) { return; }
    buf_init(&acting.head, COMMAND_OUTBOX_PAGE_SIZE);
    store_retries(&acting, entry->payload);  // first, so that a removal in this entry wins
    struct codec_writer w = codec_rewrite(&self->result);
    for (struct command_act act; command_acts_next(&r, &act); acting.position.ordinal++) {
        codec_put_u8(&w, (uint8_t)act_on(&acting, &act));
    }
    if (MUTANT(RETRY_REVIVES)) { store_retries(&acting, entry->payload); }
    buf_deinit(&acting.head);
    out->payload = buf_slice(&self->result);
}
