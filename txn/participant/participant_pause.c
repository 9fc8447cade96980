// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "txn/participant/participant_internal.h"

#define AGAIN_NS UINT64_C(1000000)

static struct participant_pause **find_pause(struct participant *self, struct shard_id shard) {
    struct participant_pause **link = &self->pauses;
    while (*link != NULL && !shard_id_equal((*link)->shard, shard)) {
        link = &(*link)->next;
    }
    return link;
}

struct participant_pause *participant__pause(struct participant *self, struct shard_id shard) {
    return *find_pause(self, shard);
}

struct participant_pause *participant__begin_pause(struct participant *self, struct shard_id shard,
                                                   uint64_t duration_ns) {
    ASSERT(participant__pause(self, shard) == NULL);
    const uint64_t now_ns = participant__now(self);
    struct participant_pause *pause = mem_alloc(sizeof(*pause));
    *pause = (struct participant_pause){self->pauses, shard, .since_ns = now_ns,
                                        .until_ns = now_ns + duration_ns};
    self->pauses = pause;
    return pause;
}

void participant__end_pause(struct participant *self, struct shard_id shard) {
    struct participant_pause **link = find_pause(self, shard);
    struct participant_pause *pause = *link;
    if (pause == NULL) { return; }
    *link = pause->next;
    bytes_unref(pause->key);
    mem_free(pause);
}

void participant__end_pauses(struct participant *self) {
    while (self->pauses != NULL) {
        participant__end_pause(self, self->pauses->shard);
    }
}

bool participant__wait_a_moment(struct participant_exec *self, const char *why,
                                struct command_response *out) {
    if (participant__park_for(self, AGAIN_NS, UINT64_MAX)) { return false; }
    participant__refuse(out, STATUS_UNAVAILABLE, why);
    out->leader = self->participant->config.self;
    return true;
}

bool participant__waits_for_split(struct participant_exec *self, struct txn_id txn,
                                  struct command_response *out, bool *out_ended) {
    const struct participant_pause *pause = *find_pause(self->participant, self->shard);
    if (pause == NULL || participant__now(self->participant) >= pause->until_ns ||
        lock_table_find(participant__locks(self), txn) != NULL) {
        return false;
    }
    MARK("participant.prepare_held_back");
    *out_ended = participant__wait_a_moment(self, "the shard is about to split or merge", out);
    return true;
}

void participant__pause_timed_out(struct participant *self, const struct participant_pause *pause,
                                  struct err *err) {
    (void)err_set(
        err, STATUS_ABORTED_RETRY,
        "a transaction was prepared for over %llu ms (ranges.pause_max_ms plus round trips)",
        (unsigned long long)((pause->until_ns - pause->since_ns) / 1000000));
    participant__end_pause(self, pause->shard);
}

bool participant__has_prepared(const struct participant_exec *self) {
    return lock_table_count(participant__locks(self)) > 0 ||
           participant_latches_have_prepare(&self->participant->latches, self->shard);
}

bool participant__refuse_with(struct participant_exec *self, const struct err *err,
                              struct command_response *out) {
    self->rows = participant__buf_take(self->participant);
    (void)!buf_append(&self->rows, slice_from_string(err->message));
    out->status = err->status;
    out->detail = buf_slice(&self->rows);
    return true;
}
