// SPDX-License-Identifier: Apache-2.0
// Effects at the leader: pages, acts, and the bound on emits.
//
// A commit over several shards is acknowledged while it is still
// prepared, so a page waits for those that were prepared when it was asked for. A page of ready
// effects waits for none: a hanging transaction must not hold up the keys of others.
#include "dataplane/base/mutant.h"
#include "txn/command/command_act.h"
#include "txn/participant/participant_internal.h"

enum status participant__effect_rows(struct participant_exec *self,
                                     const struct shard_descriptor *descriptor,
                                     const char **out_detail) {
    if (self->kind == COMMAND_EXPORT) { return participant__export_rows(self, out_detail); }
    struct command_outbox request;
    *out_detail = "the outbox request is malformed or belongs to another shard";
    if (command_outbox_decode(self->payload, &request) != STATUS_OK ||
        !shard_descriptor_contains(descriptor, request.from.key)) {
        return STATUS_INVALID_ARGUMENT;
    }
    struct codec_writer w;
    codec_writer_init(&w, &self->rows);
    *out_detail = "cannot read the outbox messages";
    if (self->kind == COMMAND_TALLY) {
        return dispatch_tally(self->participant->config.dispatch, descriptor, &request, &w);
    }
    return apply_outbox_page(self->participant->config.apply, self->shard, &request,
                             hlc_from_wall(participant__wall(self->participant)), &w);
}

bool participant__effects_blocked(struct participant_exec *self, const struct lock_table *locks,
                                  struct hlc_ts limit, struct lock_conflict *out) {
    if (self->kind == COMMAND_EXPORT) { return participant__export_blocked(self, locks, out); }
    struct command_outbox request;
    if (self->contact.v == 0) { self->contact = limit; }
    return command_outbox_decode(self->payload, &request) == STATUS_OK && !request.ready &&
           !MUTANT(SHOW_IGNORES_LOCKS) &&
           lock_table_blocks_effects(locks, request.from.key, request.end, self->contact, out);
}

static bool acts_fit(struct slice acts, const struct shard_descriptor *descriptor) {
    struct codec_reader r = command_acts_open(acts);
    for (struct command_act act; command_acts_next(&r, &act);) {
        if (!shard_descriptor_contains(descriptor, act.effect.key)) { return false; }
    }
    return command_acts_verify(acts) == STATUS_OK;
}

static void refuse_message(enum status st, struct command_response *out) {
    static const uint8_t barrier = COMMAND_BARRIER_TOPIC;
    if (st == STATUS_UNAVAILABLE) {
        participant__refuse(out, st, "a topic deletion is in progress; retry shortly");
        out->payload = slice_make(&barrier, 1);
    } else if (st == STATUS_NOT_FOUND) {
        participant__refuse(out, st, "no such topic: the topic was deleted or never created");
    } else {
        participant__refuse(out, st,
                            "the shard's outbox exceeds the topic's bytes_max; see "
                            "`lightcone outbox topics list` for the backlog");
    }
}

bool participant__refuses_topic(const struct participant_exec *self, uint32_t topic,
                                struct command_response *out) {
    const struct slice start = bytes_slice(replica_descriptor(participant__replica(self))->start);
    if (start.size < SHARD_KEYSPACE_PREFIX_SIZE) { return false; }
    const enum status st = dispatch_check_topic(self->participant->config.dispatch, self->shard,
                                                shard_keyspace_of(start), topic);
    if (st != STATUS_OK) { refuse_message(st, out); }
    return st != STATUS_OK;
}

// A requeued dead letter moves backward in the store, so a count in pages could miss it.
static bool refuses_requeue(const struct participant_exec *self, struct command_response *out) {
    struct codec_reader r = command_acts_open(self->payload);
    for (struct command_act act; command_acts_next(&r, &act);) {
        if (act.kind == COMMAND_BACK && !MUTANT(REQUEUE_TO_CLOSED) &&
            participant__refuses_topic(self, act.effect.topic, out)) {
            return true;
        }
    }
    return false;
}

bool participant__exec_acts(struct participant_exec *self, struct replica *replica,
                            struct command_response *out) {
    struct dispatch *dispatch = self->participant->config.dispatch;
    const struct slice acts = self->payload;
    if (!acts_fit(acts, replica_descriptor(replica))) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT,
                            "the acknowledgments are malformed or belong to another shard");
        return true;
    }
    if (refuses_requeue(self, out)) { return true; }
    struct buf entry = participant__buf_take(self->participant);
    struct codec_writer w;
    codec_writer_init(&w, &entry);
    dispatch_entry(dispatch, self->shard, acts, &w);
    out->status = w.status;
    self->entry = buf_slice(&entry);
    const bool ended =
        w.status != STATUS_OK || entry.size == 0 || participant__propose(self, replica, out);
    self->entry = SLICE_EMPTY;
    participant_recycle(self->participant, &entry);
    if (w.status == STATUS_NOT_CACHED) { return participant__wait_for_read(self, out); }
    if (out->status == STATUS_OK) { dispatch_note(dispatch, self->shard, acts); }
    return ended;
}

bool participant__refuses_emits(const struct participant_exec *self, struct txn_id txn,
                                struct slice commit, bool relays, struct command_response *out) {
    const struct participant_config *config = &self->participant->config;
    const enum status st = dispatch_check_emits(config->dispatch, self->shard, commit);
    const bool full = st == STATUS_RESOURCE_EXHAUSTED;
    if (st == STATUS_OK || (full && (relays || command_commit_relays(commit)))) { return false; }
    // A repeat is told its first outcome.
    struct command_outcome outcome;
    if (apply_outcome(config->apply, self->shard, txn, &outcome) != STATUS_NOT_FOUND) {
        return false;
    }
    // Another attempt is prepared. It may commit, so no refusal is final yet. It may also abort
    // just before this one is applied, which would then add a message to a closed topic.
    const bool undecided = lock_table_find(participant__locks(self), txn) != NULL;
    if (undecided && (full || MUTANT(NEW_ATTEMPT_EMITS))) { return false; }
    refuse_message(undecided ? STATUS_UNAVAILABLE : st, out);
    return true;
}
