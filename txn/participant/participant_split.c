// SPDX-License-Identifier: Apache-2.0
// A split at its leader: prepares are held back until nothing is prepared, then the SPLIT is
// proposed. The request is retried from the start every millisecond; the pause keeps
// what has to last.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_range.h"
#include "txn/command/command_split.h"
#include "txn/participant/participant_internal.h"

#include <stddef.h>

// --- Answers ---

static void answer(struct participant_exec *self, const struct command_split *split,
                   struct command_response *out) {
    struct codec_writer w;
    self->rows = participant__buf_take(self->participant);
    codec_writer_init(&w, &self->rows);
    command_split_encode(&w, split);
    out->status = w.status;
    out->payload = buf_slice(&self->rows);
}

static bool refuse(struct participant_exec *self, const struct err *err,
                   struct command_response *out) {
    metrics_count(METRIC_range_splits_total, "refused");
    return participant__refuse_with(self, err, out);
}

static void on_proposed(struct replica_proposal *proposal,
                        const struct replica_proposal_result *result) {
    struct participant_exec *self =
        (struct participant_exec *)(void *)((char *)proposal -
                                            offsetof(struct participant_exec, proposal));
    struct participant *participant = self->participant;
    if (!participant__reported(self)) { return; }
    const struct participant_pause *pause = participant__pause(participant, self->shard);
    const enum status st = result->status == STATUS_OK ? result->applied.status : result->status;
    struct command_response response = {0};
    if (st == STATUS_OK && pause != NULL) {
        const uint64_t paused_ns = participant__now(participant) - pause->since_ns;
        metrics_count(METRIC_range_splits_total, "done");
        metrics_observe(METRIC_range_pause_seconds, NULL, paused_ns);
        answer(self,
               &(struct command_split){pause->right, bytes_slice(pause->key), paused_ns / 1000 + 1},
               &response);
    } else if (st == STATUS_OK || st == STATUS_ABORTED_RETRY) {
        // A prepare was on its way through the log. The router asks again, within the same pause.
        participant__refuse(&response, STATUS_UNAVAILABLE,
                            "a transaction was prepared during the split");
        response.leader = participant->config.self;
    } else {
        participant__answer_route(self, st, &response);
    }
    if (st != STATUS_ABORTED_RETRY) { participant__end_pause(participant, self->shard); }
    participant__exec_answer(self, &response);
}

// --- The request ---

// UNAVAILABLE: it may begin in a moment. NOT_CACHED: a job is looking for the midpoint.
static enum status begin_pause(struct participant_exec *self, const struct replica *replica,
                               const struct command_split *request, struct err *err) {
    struct participant *participant = self->participant;
    const struct participant_config *config = &participant->config;
    const struct shard_descriptor *shard = replica_descriptor(replica);
    uint64_t pause_ns = PARTICIPANT_PAUSE_NS;
    enum status st = config->may_split == NULL
                         ? STATUS_OK
                         : config->may_split(config->ctx, shard, request->right, &pause_ns, err);
    if (st == STATUS_OK) { st = replica_may_split(replica, err); }
    if (st != STATUS_OK) { return st; }
    struct bytes *key = request->key.size > 0 ? bytes_copy(request->key) : NULL;
    if (key == NULL && !apply_middle_poll(config->apply, self->shard, &key)) {
        return STATUS_NOT_CACHED;
    }
    if (key == NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the shard has fewer than two keys");
    }
    const struct shard_range range = shard_range_of(shard);
    if (!shard_range_splits_at(&range, bytes_slice(key))) {
        bytes_unref(key);
        return err_set(err, STATUS_INVALID_ARGUMENT, "the key is outside the shard");
    }
    struct participant_pause *pause = participant__begin_pause(participant, self->shard, pause_ns);
    pause->right = request->right;
    pause->key = key;
    return STATUS_OK;
}

static bool is_prepared(const struct participant_exec *self) {
    return !MUTANT(SPLIT_PREPARED) && participant__has_prepared(self);
}

// A move may have begun during the pause. The right half would inherit its learners but not its
// targets, and keep them forever.
static bool catalog_forbids(const struct participant_config *config, const struct replica *replica,
                            struct shard_id right, struct err *err) {
    uint64_t pause_ns = 0;
    return config->may_split != NULL && !MUTANT(SPLIT_IN_MOVE) &&
           config->may_split(config->ctx, replica_descriptor(replica), right, &pause_ns, err) ==
               STATUS_FAILED_PRECONDITION;
}

static bool propose(struct participant_exec *self, struct replica *replica,
                    const struct participant_pause *pause, struct command_response *out) {
    ASSERT(shard_id_equal(pause->shard, replica_shard(replica)));
    ASSERT(!is_prepared(self));
    struct err err;
    if (replica_may_split(replica, &err) != STATUS_OK ||
        catalog_forbids(&self->participant->config, replica, pause->right, &err)) {
        participant__end_pause(self->participant, self->shard);
        return refuse(self, &err, out);
    }
    self->proposal = (struct replica_proposal){.shard_epoch = self->epoch, .done = on_proposed};
    const enum status st =
        replica_propose_split(replica, pause->right, bytes_slice(pause->key), &self->proposal);
    if (st == STATUS_OK) {
        participant__note_proposed(self);
        return false;
    }
    participant__end_pause(self->participant, self->shard);
    participant__answer_route(self, st, out);
    return true;
}

bool participant__exec_split(struct participant_exec *self, struct replica *replica,
                             struct command_response *out) {
    struct participant *participant = self->participant;
    struct command_split request;
    struct err err = {0};
    if (command_split_decode(self->payload, &request) != STATUS_OK) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the split request");
        return true;
    }
    if (!replica_is_ready(replica)) {
        return participant__wait_a_moment(self, "the leader is not ready", out);
    }
    if (slice_equal(request.key, bytes_slice(replica_descriptor(replica)->start))) {
        answer(self, &(struct command_split){self->shard, request.key, 0}, out);
        return true;
    }
    const uint64_t now_ns = participant__now(participant);
    const struct participant_pause *pause = participant__pause(participant, self->shard);
    if (pause != NULL && !shard_id_equal(pause->right, request.right)) {
        if (now_ns < pause->until_ns) {
            return participant__wait_a_moment(self, "another split or a merge is in progress", out);
        }
        participant__end_pause(participant, self->shard);
        pause = NULL;
    }
    if (pause == NULL) {
        const enum status st = begin_pause(self, replica, &request, &err);
        if (st == STATUS_NOT_CACHED) {
            return participant__wait_a_moment(self, "the search for the midpoint is still running",
                                              out);
        }
        if (st == STATUS_UNAVAILABLE) {
            return participant__wait_a_moment(
                self, "the previous split has not reached the catalog yet", out);
        }
        if (st != STATUS_OK) { return refuse(self, &err, out); }
        pause = participant->pauses;
    }
    if (!is_prepared(self)) { return propose(self, replica, pause, out); }
    if (now_ns < pause->until_ns) {
        return participant__wait_a_moment(self, "blocked by a prepared transaction", out);
    }
    MARK("participant.split_given_up");
    participant__pause_timed_out(participant, pause, &err);
    return refuse(self, &err, out);
}
