// SPDX-License-Identifier: Apache-2.0
// One request on this node's replica, for a call of this gateway or for another gateway: both get
// the same answer in the same form, so that routing has one set of rules.
//
// What goes through the log is in participant_propose.c, reads are in participant_read.c. Either
// may find that it has to wait (participant_park.c), and then begins anew.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_turns.h"
#include "dataplane/shard/shard_home.h"
#include "txn/participant/participant_internal.h"

#define AGAIN_NS UINT64_C(1000000)   // the leader cannot serve yet: look again after this
#define READY_NS UINT64_C(50000000)  // for so long and a round trip; then the gateway backs off

enum { STALE_DESCRIPTORS_MAX = 65 };  // 64 splits by one command
enum { MERGE_ROUND_TRIPS = 3 };

void participant__refuse(struct command_response *out, enum status status, const char *detail) {
    out->status = status;
    out->detail = slice_from_string(detail);
}

// --- Answers about the route ---

static void answer_not_leader(const struct replica *replica, struct command_response *out) {
    out->status = STATUS_NOT_LEADER;
    out->leader = replica_leader(replica, &out->leader_term);
}

// Answers with a delta of the shard and of what has been split off it since the request's epoch.
// The delta carries no version of the map: it says nothing about other shards.
static void answer_stale(const struct participant_exec *exec,
                         const struct shard_descriptor *descriptor, struct command_response *out) {
    struct participant *self = exec->participant;
    const struct shard_descriptor *told[STALE_DESCRIPTORS_MAX] = {descriptor};
    uint32_t count = 1;
    for (; count < STALE_DESCRIPTORS_MAX && descriptor->epoch > exec->epoch; count++) {
        told[count] = shard_map_find(self->config.map, bytes_slice(told[count - 1]->end));
        if (told[count] == NULL || !told[count]->split_off) { break; }
    }
    out->status = STATUS_STALE_SHARD_MAP;
    struct codec_writer w = codec_rewrite(&self->descriptors);
    codec_put_varint(&w, 0);
    codec_put_varint(&w, count);
    for (uint32_t i = 0; i < count; i++) {
        shard_descriptor_encode(&w, told[i]);
    }
    if (w.status == STATUS_OK) { out->descriptors = buf_slice(&self->descriptors); }
}

// This node holds no replica of the shard. What its map knows may help: a newer descriptor, or who
// leads.
static void answer_elsewhere(const struct participant_exec *self, struct command_response *out) {
    struct participant *participant = self->participant;
    const struct shard_descriptor *known = shard_map_by_id(participant->config.map, self->shard);
    if (known == NULL) { known = participant__union_of(participant, self->shard); }
    if (self->kind != COMMAND_CATALOG && known != NULL && known->epoch > self->epoch) {
        answer_stale(self, known, out);
        return;
    }
    out->status = STATUS_NOT_LEADER;
    if (known != NULL && !node_id_equal(known->leader, participant->config.self)) {
        out->leader = known->leader;
        out->leader_term = known->term;
    }
}

void participant__answer_route(struct participant_exec *self, enum status status,
                               struct command_response *out) {
    const struct replica *replica = participant__replica(self);
    out->status = status;
    if (replica == NULL) { return; }
    if (status == STATUS_NOT_LEADER) { answer_not_leader(replica, out); }
    if (status == STATUS_STALE_SHARD_MAP) { answer_stale(self, replica_descriptor(replica), out); }
    const char *why = status == STATUS_NO_SPACE ? replica_space_refusal(replica) : NULL;
    if (status == STATUS_OVERLOADED) {
        why = "too many writes are waiting for replication; retry, or send fewer at once";
    }
    if (why != NULL) { out->detail = slice_from_string(why); }
}

// --- Execution ---

struct replica *participant__replica(const struct participant_exec *self) {
    return replica_table_find(self->participant->config.table, self->shard);
}

const struct lock_table *participant__locks(const struct participant_exec *self) {
    ASSERT(!shard_id_equal(self->shard, SHARD_CATALOG));
    return apply_locks(self->participant->config.apply, self->shard);
}

uint64_t participant__ready_until_ns(const struct participant_exec *self) {
    const struct replica *replica = participant__replica(self);
    // The ABSORB wakes the request, which is sooner than a gateway's backoff would end.
    const uint64_t rounds = replica != NULL && replica_is_ceded(replica) ? MERGE_ROUND_TRIPS : 1;
    return self->arrived_ns +
           rounds * (READY_NS + participant__farthest_ns(self->participant, self->shard));
}

// A leader takes no write before a majority has its first entry, or its SPLIT: a round trip away.
static bool awaits_first_entry(struct participant_exec *self, const struct replica *replica) {
    return !command_only_reads(self->kind) && !replica_is_ready(replica) &&
           participant__park_for(self, AGAIN_NS, participant__ready_until_ns(self));
}

bool participant__wait_for_read(struct participant_exec *self, struct command_response *out) {
    MARK("participant.waits_for_read");
    participant_recycle(self->participant, &self->rows);
    *out = (struct command_response){0};
    const bool ended =
        participant__wait_a_moment(self, "the node is reading from its disk; retry shortly", out);
    if (!ended) { story_blame(self->story, COMMAND_WAIT_DISK); }
    return ended;
}

// The leader looks up an id only to spare a retry its refusal. After a miss it may therefore
// propose or wait, but not answer.
static bool exec_of_txn(struct participant_exec *self, struct replica *replica,
                        struct command_response *out) {
    struct apply *apply = self->participant->config.apply;
    apply_lookups_begin(apply);
    const bool ended = self->kind == COMMAND_COMMIT ? participant__exec_commit(self, replica, out)
                       : self->kind == COMMAND_PREPARE
                           ? participant__exec_prepare(self, replica, out)
                           : participant__exec_resolve(self, replica, out);
    const bool missed = !apply_lookups_end(apply) || out->status == STATUS_NOT_CACHED;
    return ended && missed ? participant__wait_for_read(self, out) : ended;
}

bool participant__exec_again(struct participant_exec *self, struct command_response *out) {
    ASSERT(!self->pending && self->waiter.room == NULL && self->rows.data == NULL);
    *out = (struct command_response){0};
    struct replica *replica = participant__replica(self);
    if (replica == NULL) {
        answer_elsewhere(self, out);
        return true;
    }
    if (!replica_is_leader(replica) && !command_only_reads(self->kind)) {
        answer_not_leader(replica, out);
        return true;
    }
    if (self->kind == COMMAND_CATALOG) { return participant__propose(self, replica, out); }
    if (self->epoch != replica_descriptor(replica)->epoch) {
        answer_stale(self, replica_descriptor(replica), out);
        return true;
    }
    if (self->kind == COMMAND_CEDE) { return participant__exec_cede(self, replica, out); }
    if (self->kind == COMMAND_TICK) { return participant__exec_tick(self, replica, out); }
    bool ended = false;
    if (participant__awaits_floor(self, replica, out, &ended)) { return ended; }
    if (awaits_first_entry(self, replica)) { return false; }
    if (self->kind == COMMAND_COMMIT || self->kind == COMMAND_PREPARE ||
        self->kind == COMMAND_RESOLVE) {
        return exec_of_txn(self, replica, out);
    }
    if (self->kind == COMMAND_ACTS) { return participant__exec_acts(self, replica, out); }
    if (self->kind == COMMAND_IMPORT) { return participant__exec_import(self, replica, out); }
    if (self->kind == COMMAND_CLAIM) { return participant__exec_claim(self, replica, out); }
    if (self->kind == COMMAND_SPLIT) { return participant__exec_split(self, replica, out); }
    if (self->kind == COMMAND_RETAIN) { return participant__exec_retain(self, replica, out); }
    if (self->kind == COMMAND_RENEW) {  // as a strong read does
        participant__answer_route(self, replica_read_begin(replica, &(struct replica_read){0}),
                                  out);
        return true;
    }
    if ((self->kind == COMMAND_READ || self->kind == COMMAND_SCAN) && !self->is_background) {
        replica_note_foreground(replica);
    }
    return participant__exec_read(self, replica, out);
}

// A prepare timestamp is this node's clock: when that leads the gateway's by more than clocks may
// differ, the transaction would commit at a time which the others refuse to follow.
// The request's timestamp has aged on its way. This node's wall clock stands in for the gateway's
// if they were measured to agree.
static bool clock_leads(const struct participant_exec *self,
                        const struct command_request *request) {
    if (self->kind != COMMAND_PREPARE) { return false; }
    const struct participant *participant = self->participant;
    const struct hlc_clock *hlc = participant->config.hlc;
    const uint64_t wall_us = participant__wall(participant);
    const bool agrees =
        participant->peers.wall_agrees(participant->peers.ctx, participant__gateway(self));
    const struct hlc_ts theirs =
        agrees ? hlc_larger(request->hlc, hlc_from_wall(wall_us)) : request->hlc;
    return hlc_before(hlc_add_us(theirs, hlc->lead_us_max), hlc_peek(hlc, wall_us));
}

// TTLs, outcomes and pins count from their entry's timestamp. If that lags, they expire early.
// Homes have no TTLs, and protect the rest (docs/internals/protocols/isolated-regions.md).
static bool needs_confirmed_time(const struct participant_exec *self) {
    if (!self->participant->config.hlc->in_doubt || MUTANT(COMMITS_IN_DOUBT)) { return false; }
    const struct replica *replica = participant__replica(self);
    if (replica == NULL || !replica_is_leader(replica)) { return false; }
    const struct slice start = bytes_slice(replica_descriptor(replica)->start);
    if (shard_key_is_in_home(start)) { return false; }
    struct command_retain retain;
    const bool pins =
        self->kind == COMMAND_RETAIN &&
        command_retain_decode(self->payload, &retain) == STATUS_OK &&
        (retain.action == COMMAND_RETAIN_PIN || command_retain_sets_follower(&retain));
    return pins || self->kind == COMMAND_COMMIT || self->kind == COMMAND_PREPARE;
}

// When a request gives up waiting. Who asks for an outcome shall hear in time that there is none.
static uint64_t patience(const struct participant_exec *self, uint64_t budget_us) {
    uint64_t budget_ns = budget_us < UINT64_MAX / 1000 ? budget_us * 1000 : UINT64_MAX / 2;
    if (self->kind == COMMAND_TXN_STATUS) { budget_ns = participant_outcome_patience(budget_ns); }
    const struct participant *participant = self->participant;
    const uint64_t half =
        participant->config.attempt_ns / 2 + participant__farthest_ns(participant, self->shard);
    if (!self->lasting && budget_ns > half) { budget_ns = half; }
    return budget_ns < UINT64_MAX - self->arrived_ns ? self->arrived_ns + budget_ns : UINT64_MAX;
}

static bool is_for_another(const struct command_response *response) {
    return response->status == STATUS_NOT_LEADER || response->status == STATUS_STALE_SHARD_MAP;
}

bool participant_execute(struct participant_exec *self, const struct command_request *request,
                         struct command_response *out) {
    struct participant *participant = self->participant;
    self->alone = request->kind == COMMAND_PREPARE_ALONE;
    self->kind = self->alone ? COMMAND_PREPARE : request->kind;
    self->shard = request->shard;
    self->epoch = request->epoch;
    self->payload = request->payload;
    // The local router has just read the same clock.
    self->begin = self->lasting ? request->hlc
                                : hlc_peek(participant->config.hlc, participant__wall(participant));
    self->arrived_ns = participant__now(participant);
    if (!self->lasting && self->story != NULL) {
        *self->story = (struct story){.since_ns = self->arrived_ns};
    }
    self->patient_ns = patience(self, request->budget_us);
    self->deadline_ns = request->budget_us < (UINT64_MAX - self->arrived_ns) / 1000
                            ? self->arrived_ns + request->budget_us * 1000
                            : UINT64_MAX;
    self->order = request->order;
    self->is_background = request->is_background;
    self->floor = HLC_ZERO;
    self->hasty = false;
    self->sized_count = 0;
    self->sized_size = 0;
    self->latched = false;
    self->lock.kind = PARTICIPANT_NO_LOCK;
    self->contact = HLC_ZERO;
    self->met_expired = false;
    self->waiter.txn = self->waiter.holder = (struct txn_id){{0}};
    self->waiter.attempt = (struct txn_attempt){0};
    if (needs_confirmed_time(self)) {
        static const uint8_t barrier = COMMAND_BARRIER_CLOCK;
        *out = (struct command_response){.payload = slice_make(&barrier, 1)};
        participant__refuse(out, STATUS_UNAVAILABLE, PARTICIPANT_IN_DOUBT_TEXT);
        return true;
    }
    if (clock_leads(self, request)) {
        *out = (struct command_response){0};
        participant__refuse(
            out, STATUS_CLOCK_AHEAD,
            "the leader's clock is more than clock.max_lead_ms ahead of the gateway's; "
            "see `node skew`");
        return true;
    }
    const bool ended = participant__exec_again(self, out);
    if (participant->config.heat != NULL && !(ended && is_for_another(out))) {
        heat_note(participant->config.heat, self->arrived_ns, self->shard, self->kind,
                  request->payload);
    }
    return ended;
}

void participant__exec_answer(struct participant_exec *self,
                              const struct command_response *response) {
    struct heat *heat = self->participant->config.heat;
    if (heat != NULL) {
        const uint64_t now_ns = participant__now(self->participant);
        heat_note_time(heat, now_ns, self->shard, now_ns - self->arrived_ns);
    }
    self->done(self, response);
}

void participant__note_pending(const struct participant_exec *self) {
    if (self->story == NULL || command_only_reads(self->kind) || self->kind == COMMAND_TICK) {
        return;
    }
    const struct replica *replica = participant__replica(self);
    if (replica != NULL && replica_waits_for_disk(replica, &self->proposal)) {
        story_blame(self->story, COMMAND_WAIT_DISK);
    }
}

struct buf participant_release(struct participant_exec *self) {
    if (self->pending) { participant__note_pending(self); }
    self->story = NULL;
    participant__park_end(self);
    self->payload = SLICE_EMPTY;
    if (self->pending) { return (struct buf){0}; }
    const struct buf rows = self->rows;
    self->rows = (struct buf){0};
    return rows;
}

void participant_finish(struct participant_exec *self) {
    ASSERT(!self->pending);
    participant__park_end(self);
    participant_recycle(self->participant, &self->rows);
}

struct buf participant__buf_take(struct participant *self) {
    struct buf buf;
    buf_init(&buf, COMMAND_PAYLOAD_SIZE_MAX);
    return self->spare_count > 0 ? self->spares[--self->spare_count] : buf;
}

// Small buffers are kept for the next read; the memory of a large answer goes back at once.
void participant_recycle(struct participant *self, struct buf *rows) {
    if (rows->capacity > 0 && rows->capacity <= PARTICIPANT_SPARE_SIZE_MAX &&
        self->spare_count < PARTICIPANT_SPARES_MAX) {
        buf_reset(rows);
        self->spares[self->spare_count++] = *rows;
    } else {
        buf_deinit(rows);
    }
    *rows = (struct buf){0};
}
