// SPDX-License-Identifier: Apache-2.0
// A merge at the right shard's leader: it drains as for a split, and then proposes the CEDE. The
// request runs again every millisecond, with all its checks.
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_range.h"
#include "txn/participant/participant_internal.h"

#include <stddef.h>

#define DRAIN_NS_MAX UINT64_C(5000000000)
enum { DOUBLINGS_MAX = 16 };

static bool refuse(struct participant_exec *self, const struct err *err,
                   struct command_response *out) {
    metrics_count(METRIC_range_merges_total, "refused");
    participant__end_pause(self->participant, self->shard);
    return participant__refuse_with(self, err, out);
}

// A pause that ends in a CEDE stays, to be measured at the ABSORB.
static void on_proposed(struct replica_proposal *proposal,
                        const struct replica_proposal_result *result) {
    struct participant_exec *self =
        (struct participant_exec *)(void *)((char *)proposal -
                                            offsetof(struct participant_exec, proposal));
    if (!participant__reported(self)) { return; }
    const enum status st = result->status == STATUS_OK ? result->applied.status : result->status;
    struct command_response response = {0};
    if (st == STATUS_ABORTED_RETRY) {  // the router retries, and the checks name the cause
        participant__refuse(&response, STATUS_UNAVAILABLE, "the shard changed during the merge");
        response.leader = self->participant->config.self;
    } else if (st == STATUS_RESOURCE_EXHAUSTED) {
        struct err err;
        (void)err_set(
            &err, STATUS_FAILED_PRECONDITION,
            "`backup follow` has over 4 MiB of the shard's messages and outcomes left to save");
        (void)refuse(self, &err, &response);
    } else if (st != STATUS_OK) {
        participant__end_pause(self->participant, self->shard);
        participant__answer_route(self, st, &response);
    }
    participant__exec_answer(self, &response);
}

static bool propose(struct participant_exec *self, struct replica *replica, struct hlc_ts left_gc,
                    struct command_response *out) {
    self->proposal = (struct replica_proposal){.done = on_proposed};
    const enum status st = replica_propose_cede(replica, left_gc, &self->proposal);
    if (st == STATUS_OK) {
        participant__note_proposed(self);
        return false;
    }
    participant__end_pause(self->participant, self->shard);
    participant__answer_route(self, st, out);
    return true;
}

static uint64_t drain_ns(uint64_t first_ns, uint8_t timeouts) {
    return max_u64(first_ns, min_u64(first_ns << min_u64(timeouts, DOUBLINGS_MAX), DRAIN_NS_MAX));
}

static bool drain(struct participant_exec *self, struct replica *replica,
                  const struct participant_cede *terms, struct command_response *out) {
    struct participant *participant = self->participant;
    const struct participant_pause *pause = participant__pause(participant, self->shard);
    if (pause == NULL) {
        pause = participant__begin_pause(participant, self->shard,
                                         drain_ns(terms->pause_ns, self->payload.data[0]));
    }
    if (!participant__has_prepared(self) || MUTANT(CEDE_PREPARED)) {
        return propose(self, replica, terms->left_gc, out);
    }
    if (participant__now(participant) < pause->until_ns) {
        return participant__wait_a_moment(self, "blocked by a prepared transaction", out);
    }
    struct err err;
    participant__pause_timed_out(participant, pause, &err);
    return refuse(self, &err, out);
}

bool participant__exec_cede(struct participant_exec *self, struct replica *replica,
                            struct command_response *out) {
    struct participant *participant = self->participant;
    if (self->payload.size != 1 || participant->config.may_cede == NULL) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the merge request");
        return true;
    }
    if (replica_is_ceded(replica)) { return true; }
    if (!replica_is_ready(replica)) {
        return participant__wait_a_moment(self, "the leader is not ready", out);
    }
    const struct participant_pause *pause = participant__pause(participant, self->shard);
    if (pause != NULL && pause->key != NULL) {
        if (participant__now(participant) < pause->until_ns) {
            return participant__wait_a_moment(self, "a split is in progress", out);
        }
        participant__end_pause(participant, self->shard);
    }
    struct participant_cede terms = {0};
    struct err err = {0};
    enum status st = participant->config.may_cede(participant->config.ctx, replica, &terms, &err);
    if (st == STATUS_UNAVAILABLE) {
        return participant__wait_a_moment(self, "the left shard is not ready", out);
    }
    // ABORTED_RETRY would tell the controller that a drain has timed out.
    if (st == STATUS_OK && replica_may_split(replica, &err) != STATUS_OK) {
        st = err.status = STATUS_FAILED_PRECONDITION;
    }
    return st == STATUS_OK ? drain(self, replica, &terms, out) : refuse(self, &err, out);
}

void participant_on_absorbed(struct participant *self, struct shard_id left,
                             struct shard_id right) {
    const struct participant_pause *pause = participant__pause(self, right);
    if (pause != NULL && pause->key == NULL) {
        metrics_observe(METRIC_range_pause_seconds, NULL, participant__now(self) - pause->since_ns);
    }
    self->unions[self->union_count++ % PARTICIPANT_UNIONS_MAX] =
        (struct participant_union){left, right};
    participant_on_split(self, left);
    participant_on_split(self, right);
}

const struct shard_descriptor *participant__union_of(const struct participant *self,
                                                     struct shard_id right) {
    for (uint32_t i = 0; i < PARTICIPANT_UNIONS_MAX; i++) {
        if (shard_id_equal(self->unions[i].right, right)) {
            return shard_map_by_id(self->config.map, self->unions[i].left);
        }
    }
    return NULL;
}
