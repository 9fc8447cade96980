// SPDX-License-Identifier: Apache-2.0
// Answers requests that meet a fence. The log decides what a fence refuses; the leader checks first
// only to keep retries out of it. A rejection is not logged, so it carries no commit
// certificate.
#include "dataplane/shard/shard_keyspace.h"
#include "txn/apply/apply_cutoff.h"
#include "txn/participant/participant_internal.h"

#include <inttypes.h>
#include <stdio.h>

const struct command_fence *participant__fence(const struct participant_exec *self) {
    return apply_fence(self->participant->config.apply, self->shard);
}

// `cluster status` omits a keyspace that is fenced under its own id.
static bool may_be_import(const struct participant_exec *self) {
    const struct replica *replica = participant__replica(self);
    if (replica == NULL) { return false; }
    const struct slice start = bytes_slice(replica_descriptor(replica)->start);
    return shard_key_has_record(start) &&
           shard_restore_id(shard_keyspace_of(start)) == participant__fence(self)->restore.id;
}

static void answer_fenced(const struct participant_exec *self, struct command_response *out) {
    static const uint8_t seal = COMMAND_BARRIER_SEAL;
    static const uint8_t restore = COMMAND_BARRIER_RESTORE;
    const struct command_fence *fence = participant__fence(self);
    struct participant *participant = self->participant;
    (void)snprintf(participant->fence_text, sizeof(participant->fence_text),
                   "the keyspace is fenced by restore %" PRIu32 "; see `lightcone cluster status`",
                   fence->restore.id);
    const char *text = participant->fence_text;
    if (fence->sealed) {
        text = "the keyspace is being replaced or deleted";
    } else if (may_be_import(self)) {
        text =
            "the keyspace has an unfinished import or restore; if that has stopped, run it again";
    }
    participant__refuse(out, STATUS_UNAVAILABLE, text);
    out->payload = slice_make(fence->sealed ? &seal : &restore, 1);
}

bool participant__fence_refused(const struct participant_exec *self, enum status applied,
                                struct command_response *out) {
    if (self->kind != COMMAND_COMMIT && self->kind != COMMAND_PREPARE &&
        self->kind != COMMAND_RETAIN) {
        return false;
    }
    if (applied == STATUS_UNAVAILABLE) {
        answer_fenced(self, out);
    } else if (applied == STATUS_PERMISSION_DENIED) {
        participant__refuse(out, STATUS_FAILED_PRECONDITION,
                            "this run of the restore has ended, or another run has taken over");
    } else if (applied == STATUS_ABORTED_RETRY && self->kind == COMMAND_RETAIN) {
        participant__answer_later(self, WAITROOM_NOT_IN_LINE, out);
    } else {
        return false;
    }
    return true;
}

bool participant__fence_stops_write(const struct participant_exec *self, struct txn_id txn,
                                    struct slice commit, struct command_response *out) {
    const struct command_fence *fence = participant__fence(self);
    if ((!fence->raised && !fence->sealed) ||
        command_fence_admit(fence, command_commit_restore(commit)) != STATUS_UNAVAILABLE) {
        return false;
    }
    // A repeat gets its first answer.
    struct command_outcome outcome;
    if (lock_table_find(participant__locks(self), txn) != NULL ||
        apply_outcome(self->participant->config.apply, self->shard, txn, &outcome) !=
            STATUS_NOT_FOUND) {
        return false;
    }
    answer_fenced(self, out);
    return true;
}

// The gateway may take `contact` as the snapshot, so it counts too.
bool participant__fence_stops_read(struct participant_exec *self, const struct replica *replica,
                                   struct command_response *out) {
    const struct command_fence *fence = participant__fence(self);
    const struct hlc_ts latest = hlc_larger(self->read.timestamp, self->contact);
    const bool stopped =
        hlc_before(command_fence_read_limit(fence), latest) ||
        (fence->sealed && command_consistency_is_strong(self->snapshot.consistency));
    if (!stopped || self->snapshot.ignores_fence) { return false; }
    if (replica_is_leader(replica)) {
        answer_fenced(self, out);
    } else {  // the leader may have lifted it already
        participant__answer_route(self, STATUS_NOT_LEADER, out);
    }
    return true;
}

// A cutoff lies in the future, so the clock does not follow it.
static bool exec_cutoff(struct participant_exec *self, struct replica *replica,
                        struct hlc_ts cutoff, struct command_response *out) {
    enum { LEADS_MAX = 6 };
    const struct participant *participant = self->participant;
    const struct hlc_ts now = hlc_peek(participant->config.hlc, participant__wall(participant));
    const struct hlc_ts current = participant__fence(self)->cutoff;
    self->retain.action = COMMAND_RETAIN_LOOK_AT_HOLD;  // its answer needs no size estimates
    if (hlc_before(hlc_add_us(now, LEADS_MAX * COMMAND_CUTOFF_LEAD_US), cutoff)) {
        participant__refuse(out, STATUS_FAILED_PRECONDITION,
                            "the clock of the node that changes the schema is too far ahead");
        return true;
    }
    if (current.v != 0 && !hlc_before(current, cutoff) &&
        apply_cutoff_waits(participant__locks(self), cutoff)) {
        participant__answer_later(self, WAITROOM_NOT_IN_LINE, out);
        return true;
    }
    return participant__propose(self, replica, out);
}

bool participant__exec_fence(struct participant_exec *self, struct replica *replica,
                             struct command_response *out) {
    struct participant *participant = self->participant;
    const struct command_fence *fence = participant__fence(self);
    struct command_fence_order order;
    if (command_fence_order_decode(self->payload, &order) != STATUS_OK) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the fence request");
        return true;
    }
    if (order.action == COMMAND_FENCE_CUTOFF) { return exec_cutoff(self, replica, order.at, out); }
    // So the emits that are proposed behind this entry, before it is applied, are checked too.
    if (order.action == COMMAND_FENCE_TOPICS &&
        !dispatch_has_catalog(participant->config.dispatch, order.version)) {
        participant__refuse(out, STATUS_UNAVAILABLE, "the catalog of a leader is out of date");
        return true;
    }
    if (order.action == COMMAND_FENCE_RAISE && fence->raised &&
        order.restore.run == fence->restore.run && lock_table_count(participant__locks(self)) > 0) {
        participant__answer_later(self, WAITROOM_NOT_IN_LINE, out);
        return true;
    }
    out->status = hlc_observe(participant->config.hlc, order.at, participant__wall(participant));
    return out->status != STATUS_OK || participant__propose(self, replica, out);
}
