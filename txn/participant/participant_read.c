// SPDX-License-Identifier: Apache-2.0
// Reads, scans and questions for outcomes.
//
// At the leader: a snapshot is picked, prepared writes at or below it that are in the way are
// waited for, the read runs, and its rows wait, if they must, for the proof that leadership still
// held after it ran. A read over several shards names its snapshot, `at`, and remembers this
// leader's clock when it first asked, `contact`: what was prepared here up to then may have been
// acknowledged before the read began, so a lock up to there is waited for, and a version above `at`
// that was prepared by then makes the snapshot uncertain
// (docs/internals/protocols/snapshot-reads.md).
//
// At any replica: at or below closed nothing more commits and nothing is prepared; the rows are the
// answer. A replica that is behind sends the call to the leader, which serves it by its own rules:
// a bounded read as a strong one. Only far from the leader does it first wait for closed to move.
//
// Rows that a job has read keep their snapshot and its certificate. They count if the replica is
// still the one that the job began with; otherwise the read begins anew.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_freshness.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/command/command_tick.h"
#include "txn/participant/participant_internal.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define CLOSED_NS     UINT64_C(20000000)  // a follower waits for its closed timestamp
#define CLOSED_US_MAX UINT64_C(50000)     // if it lags by no more
#define NEAR_NS       UINT64_C(10000000)  // a round trip below the average wait for a heartbeat
#define NEAR_KEPT_NS  UINT64_C(10000000000)

static struct participant_exec *exec_of_read(struct replica_read *read) {
    return (struct participant_exec *)(void *)((char *)read -
                                               offsetof(struct participant_exec, read));
}

// --- The snapshot ---

// A timestamp from the future of every clock must not drag this one along, nor be waited for.
static bool refuses_clock(struct participant_exec *self, struct hlc_ts ts, const char *detail,
                          struct command_response *out) {
    struct participant *participant = self->participant;
    if (!hlc_before(participant->config.hlc->last, ts)) { return false; }  // spares a clock read
    const enum status st = hlc_observe(participant->config.hlc, ts, participant__wall(participant));
    if (st == STATUS_OK) { return false; }
    participant__refuse(out, st, detail);
    return true;
}

// The oldest snapshot that a bounded read may be served at.
static struct hlc_ts bounded_floor(const struct participant_exec *self) {
    uint64_t wall = participant__wall(self->participant);
    if (!MUTANT(BOUNDED_LAGS)) { wall += self->participant->config.hlc->lag_us; }
    const uint64_t staleness = self->snapshot.staleness_us;
    return hlc_from_wall(wall > staleness ? wall - staleness : 0);
}

// What the request says of its snapshot, into self->read. True when it is refused.
static bool take_snapshot(struct participant_exec *self, struct command_response *out) {
    self->snapshot = (struct command_snapshot){0};
    if (self->kind == COMMAND_TXN_STATUS) {
        if (self->payload.size >= sizeof(struct txn_id)) { return false; }
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "the transaction id must be 16 bytes");
        return true;
    }
    if (command_snapshot_peek(self->payload, &self->snapshot) != STATUS_OK) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the read");
        return true;
    }
    const struct command_snapshot *snapshot = &self->snapshot;
    if (refuses_clock(self, snapshot->at_least,
                      "at_least: the timestamp is too far ahead of the replica's clock", out) ||
        refuses_clock(self, snapshot->at,
                      "at: the timestamp is too far ahead of the replica's clock", out)) {
        return true;
    }
    self->read.at_least = snapshot->at_least;
    self->read.at = snapshot->at;
    self->read.read_index = snapshot->consistency == COMMAND_STRONG_READ_INDEX;
    if (snapshot->consistency == COMMAND_BOUNDED && snapshot->at.v == 0) {
        self->read.at_least = hlc_larger(snapshot->at_least, bounded_floor(self));
    }
    return false;
}

static bool is_uncertain_kind(const struct participant_exec *self) {
    return self->snapshot.at.v != 0 && command_consistency_is_strong(self->snapshot.consistency);
}

// --- Execution ---

static enum status txn_status_rows(struct participant_exec *self) {
    struct txn_id txn;
    ASSERT(self->payload.size >= sizeof(txn.v));
    memcpy(txn.v, self->payload.data, sizeof(txn.v));
    const struct slice key =
        slice_make(self->payload.data + sizeof(txn.v), self->payload.size - sizeof(txn.v));
    struct codec_writer w;
    codec_writer_init(&w, &self->rows);
    struct command_outcome outcome;
    struct apply *apply = self->participant->config.apply;
    apply_lookups_begin(apply);
    enum status st = apply_outcome(apply, self->shard, txn, &outcome);
    // Whoever may read a key may learn of its commits, as after a change of a service's user.
    if (st == STATUS_OK && key.size > 0 && apply_commit_covers(apply, self->shard, txn, key)) {
        outcome.user = 0;
    }
    struct apply_txn_view record;
    apply_txn_look(apply, self->shard, txn, &record);
    if (!apply_lookups_end(apply)) { return STATUS_NOT_CACHED; }
    if (st == STATUS_NOT_FOUND && record.state == COMMAND_TXN_COMMITTED) {
        // Its outcome is kept where its first key is.
        MARK("participant.outcome_of_a_participant");
        outcome = (struct command_outcome){.status = STATUS_OK, .timestamp = record.commit};
        st = STATUS_OK;
    }
    if (st == STATUS_OK) {
        command_outcome_encode(&w, &outcome);
        return w.status;
    }
    self->read_status = st;
    if (st != STATUS_NOT_FOUND) { return st; }
    const struct lock_table *locks = participant__locks(self);
    if (locks != NULL && lock_table_find(locks, txn) != NULL) { codec_put_u8(&w, 1); }
    return w.status;
}

// A snapshot that may be raised is uncertain below the frontier: a version above it may be gone.
static enum status check_frontier(struct participant_exec *self, const char **out_detail) {
    const enum command_subject subject = command_traits(self->kind).subject;
    self->gc = apply_gc(self->participant->config.apply, self->shard);
    const struct hlc_ts gap_end =
        self->snapshot.ignores_fence
            ? HLC_ZERO
            : command_fence_gap_end(participant__fence(self), self->read.timestamp);
    const struct hlc_ts lowest = hlc_larger(self->gc, gap_end);
    if (!hlc_before(self->read.timestamp, lowest) || subject == COMMAND_OF_OUTCOME ||
        subject == COMMAND_OF_EFFECTS || MUTANT(SNAPSHOT_OLD)) {
        return STATUS_OK;
    }
    if (self->contact.v != 0 && !hlc_equal(self->contact, COMMAND_CONTACT_EXACT)) {
        MARK("participant.raised_to_frontier");
        self->uncertain = hlc_larger(lowest, self->read.closed);
        return STATUS_OK;
    }
    MARK("participant.too_old");
    *out_detail =
        gap_end.v != 0
            ? "the timestamp falls within a restore, or before the keyspace was created"
            : "the timestamp is older than the retention period of the keyspace; see `shard show`";
    return STATUS_SNAPSHOT_TOO_OLD;
}

// The gateway publishes the newest version among keys, which their writers have nearly always done.
// Publishing the snapshot instead would make reads on other shards miss their floors.
static struct hlc_ts to_publish(const struct participant_exec *self,
                                const struct shard_descriptor *shard) {
    return self->kind != COMMAND_READ || shard_descriptor_is_whole_keyspace(shard)
               ? self->read.timestamp
               : HLC_ZERO;
}

static struct command_bounds bounds_of(const struct participant_exec *self,
                                       const struct replica *replica) {
    const struct participant_config *config = &self->participant->config;
    struct command_bounds bounds = {0};
    if (self->order.publishes) {
        bounds.watermark =
            participant__publish(self, replica, to_publish(self, replica_descriptor(replica)));
        bounds.unchanged_until = self->unchanged_until;
    }
    if (self->kind == COMMAND_SCAN && !command_consistency_is_strong(self->snapshot.consistency) &&
        env_has_version(config->env, CLUSTER_VERSION_EXPIRY_BOUNDS)) {
        bounds.expiry = apply_expiry_bound(config->apply, self->shard);
    }
    return bounds;
}

static void answer_read(const struct participant_exec *self, struct command_response *out) {
    const struct replica *replica = participant__replica(self);
    ASSERT(replica != NULL);
    const bool by_lease = self->read.by_lease;
    out->status = self->read_status;
    out->payload = buf_slice(&self->rows);
    out->contact = self->contact;
    out->uncertain = self->uncertain;
    out->bounds = bounds_of(self, replica);
    out->certificate = (struct command_certificate){
        .method = self->method != COMMAND_METHOD_NONE ? self->method
                  : by_lease                          ? COMMAND_METHOD_LEASE
                                                      : COMMAND_METHOD_READ_INDEX,
        .shard = self->shard,
        .config_epoch = replica_descriptor(replica)->config_epoch,
        .term = self->read.term,
        .index = self->read.index,
        .timestamp = self->read.timestamp,
        .closed = self->read.closed,
    };
}

static void on_confirmed(struct replica_read *read, enum status status) {
    struct participant_exec *self = exec_of_read(read);
    if (!participant__reported(self)) { return; }
    struct command_response response = {0};
    if (status == STATUS_OK) {
        answer_read(self, &response);
    } else {
        participant__answer_route(self, status, &response);
    }
    participant__exec_answer(self, &response);
}

static bool needs_quorum(const struct participant_exec *self, const struct replica *replica) {
    return self->read.read_index || !participant__has_lease(replica);
}

// Executed first, confirmed after (docs/internals/protocols/time.md, "The read").
static bool read_confirm(struct participant_exec *self, struct replica *replica,
                         struct command_response *out) {
    struct fair_pool *pool = &self->participant->waiting;
    if (!participant_may_wait(pool, self->owner, self->rows.size) && needs_quorum(self, replica)) {
        participant__refuse(out, STATUS_OVERLOADED,
                            "calls that wait on the leader are using too much memory "
                            "(limits.memory_mb); retry later");
        return true;
    }
    const enum status st = replica_read_confirm(replica, &self->read);
    if (st == STATUS_OK) {
        answer_read(self, out);
        return true;
    }
    if (st != STATUS_UNAVAILABLE) {
        participant__answer_route(self, st, out);
        return true;
    }
    self->pending = true;
    self->participant->pending++;
    self->rows_charged = self->rows.size;
    fair_pool_charge(pool, self->owner, self->rows_charged);
    story_blame(self->story, COMMAND_WAIT_REPLICATION);
    return false;
}

// The read has run, on the loop or off it.
static bool read_ended(struct participant_exec *self, struct replica *replica,
                       struct command_response *out) {
    if (self->uncertain.v != 0) { buf_reset(&self->rows); }
    if (self->method == COMMAND_METHOD_NONE) { return read_confirm(self, replica, out); }
    answer_read(self, out);
    return true;
}

static void refuse_read(const struct participant_exec *self, enum status status, const char *detail,
                        struct command_response *out) {
    struct participant *participant = self->participant;
    if (status == STATUS_CORRUPT || status == STATUS_IO) {
        struct replica *replica = participant__replica(self);
        if (replica != NULL) { replica_note_unreadable(replica); }
        (void)snprintf(participant->store_text, sizeof(participant->store_text),
                       "node %u cannot read shard %llu from its disk; retry, and see "
                       "docs/how-to/corruption.md to repair the node",
                       participant->config.self.v, (unsigned long long)self->shard.v);
        detail = participant->store_text;
    }
    participant__refuse(out, status, detail);
}

// Takes over what a walk has found. True when the read is refused.
static bool take_walk(struct participant_exec *self, struct participant_walk *walk,
                      struct command_response *out) {
    self->rows = walk->rows;
    walk->rows = (struct buf){0};
    self->uncertain = walk->uncertain;
    if (walk->status != STATUS_OK) { refuse_read(self, walk->status, walk->detail, out); }
    return walk->status != STATUS_OK;
}

// The leader's own snapshot may stand at an old ceiling, below an expiry that its clock has passed
// (docs/internals/protocols/expiry.md, "Strong reads").
static bool shows_expired(const struct participant_exec *self, struct hlc_ts soonest) {
    return self->method == COMMAND_METHOD_NONE && self->read.at.v == 0 && soonest.v != 0 &&
           !hlc_before(self->begin, soonest) && !MUTANT(IDLE_PAST_EXPIRY);
}

// An idle shard's closed timestamp stands still, so only a strong read can pass an expiry. A
// replica without a leader cannot do better, and serves what it has.
static bool shows_long_expired(const struct participant_exec *self, const struct replica *replica,
                               struct hlc_ts soonest) {
    uint64_t term = 0;
    return self->method != COMMAND_METHOD_NONE && self->read.at.v == 0 && soonest.v != 0 &&
           hlc_before(hlc_add_us(soonest, participant_expiry_grace_us(&self->snapshot)),
                      self->begin) &&
           replica_leader(replica, &term).v != 0;
}

static bool walk_ended(struct participant_exec *self, struct replica *replica,
                       struct participant_walk *walk, struct command_response *out) {
    if (take_walk(self, walk, out)) { return true; }
    if (!shows_expired(self, walk->soonest) && !shows_long_expired(self, replica, walk->soonest)) {
        return read_ended(self, replica, out);
    }
    MARK("participant.met_expired");
    self->met_expired = true;
    participant_recycle(self->participant, &self->rows);
    return participant__exec_again(self, out);
}

static bool read_versions(struct participant_exec *self, struct replica *replica,
                          struct command_response *out) {
    struct participant_walk walk = {.kind = self->kind,
                                    .payload = self->payload,
                                    .range = participant__range(replica_descriptor(replica)),
                                    .timestamp = self->read.timestamp,
                                    .contact = self->contact,
                                    .gc = self->gc,
                                    .rows = participant__buf_take(self->participant)};
    if (participant__has_many_keys(self)) {
        return participant__job_start(self, &walk, false, out);
    }
    if (participant__batch_add(self, &walk)) { return false; }
    walk.reader = participant__loop_reader(self->participant);
    if (participant__continues_long_scan(self)) {
        return participant__job_start(self, &walk, true, out);
    }
    participant__walk(&walk);
    if (walk.status == STATUS_NOT_CACHED) {
        return participant__job_start(self, &walk, self->participant->cache.spent, out);
    }
    return walk_ended(self, replica, &walk, out);
}

static bool read_execute(struct participant_exec *self, struct replica *replica,
                         struct command_response *out) {
    const enum command_subject subject = command_traits(self->kind).subject;
    ASSERT(subject != COMMAND_NO_READ);
    if (subject != COMMAND_OF_EFFECTS && subject != COMMAND_OF_OUTCOME &&
        participant__fence_stops_read(self, replica, out)) {
        return true;
    }
    self->read_status = STATUS_OK;
    self->uncertain = HLC_ZERO;
    const char *detail = "";
    enum status st = check_frontier(self, &detail);
    if (subject == COMMAND_OF_EFFECTS || subject == COMMAND_OF_OUTCOME) {
        self->rows = participant__buf_take(self->participant);
        st = subject == COMMAND_OF_OUTCOME
                 ? txn_status_rows(self)
                 : participant__effect_rows(self, replica_descriptor(replica), &detail);
    } else if (st == STATUS_OK && self->uncertain.v == 0) {
        return read_versions(self, replica, out);
    }
    if (st == STATUS_OK) { return read_ended(self, replica, out); }
    if (st == STATUS_NOT_CACHED) { return participant__wait_for_read(self, out); }
    refuse_read(self, st, detail, out);
    return true;
}

// Tells whether the store has held all that counts at the snapshot for as long as the job had it.
// A history ends at the frontier, so any move of that may have left a gap in it.
static bool still_holds(const struct participant_exec *self, const struct replica *replica) {
    struct apply *apply = self->participant->config.apply;
    if (replica == NULL || replica_descriptor(replica)->epoch != self->epoch) { return false; }
    const bool emptied =
        replica_health(replica) != RAFT_WHOLE || apply_life(apply, self->shard) != self->life;
    if (emptied && !MUTANT(EMPTIED_MEANWHILE)) { return false; }
    const struct hlc_ts gc = apply_gc(apply, self->shard);
    return MUTANT(CHECKED_BEFORE) || hlc_equal(gc, self->gc) ||
           (command_traits(self->kind).subject != COMMAND_OF_HISTORY &&
            !hlc_before(self->read.timestamp, gc));
}

bool participant__read_returned(struct participant_exec *self, struct participant_walk *walk,
                                struct command_response *out) {
    struct replica *replica = participant__replica(self);
    if (!still_holds(self, replica)) {
        MARK("participant.job_outdated");
        return participant__exec_again(self, out);
    }
    if (MUTANT(CONFIRMED_BEFORE) && self->method == COMMAND_METHOD_NONE && !self->read.read_index) {
        self->method = COMMAND_METHOD_LEASE;
    }
    return walk_ended(self, replica, walk, out);
}

// --- At the leader ---

// A question for the outcome of a transaction that is prepared here: it has none yet. Whoever
// recovers it is told, and the question waits.
static bool asks_for_holder(struct participant_exec *self, struct txn_id *out_holder) {
    const struct lock_table *locks = participant__locks(self);
    if (self->kind != COMMAND_TXN_STATUS || self->hasty || locks == NULL) { return false; }
    memcpy(out_holder->v, self->payload.data, sizeof(out_holder->v));
    if (lock_table_find(locks, *out_holder) == NULL) { return false; }
    waitroom_hurry(self->participant->room, self->shard, *out_holder);
    return true;
}

// Somebody prepared what may commit at or below the snapshot, or was acknowledged before the read
// began.
static bool is_blocked(struct participant_exec *self, const struct replica *replica,
                       struct txn_id *out_holder) {
    if (self->kind == COMMAND_TXN_STATUS) { return asks_for_holder(self, out_holder); }
    struct lock_conflict conflict;
    const struct hlc_ts limit = hlc_larger(self->contact, self->read.timestamp);
    if (MUTANT(READ_IGNORES_LOCKS) ||
        !participant__read_blocked(self, replica_descriptor(replica), limit, &conflict)) {
        return false;
    }
    *out_holder = conflict.holder->txn;
    return true;
}

// Handles a read that could not begin. Returns false if it waits.
static bool wait_or_refuse(struct participant_exec *self, struct replica *replica,
                           enum status status, struct command_response *out) {
    if (status == STATUS_UNAVAILABLE &&
        participant__await_progress(self, replica, participant__ready_until_ns(self))) {
        return false;
    }
    participant__answer_route(self, status, out);
    return true;
}

// Waits for the writes below the floor. Returns false if the read waits.
static bool wait_for_floor(struct participant_exec *self, struct replica *replica,
                           struct command_response *out) {
    if (participant__await_progress(self, replica, UINT64_MAX)) { return false; }
    participant__hand_back_floor(self, out);
    return true;
}

// A write in flight may rely on a key that expires after it. Whoever has seen that key gone must
// also see the write.
static bool may_see_expiry(const struct participant_exec *self) {
    struct apply *apply = self->participant->config.apply;
    return hlc_before(apply_latest(apply, self->shard), apply_expiry_bound(apply, self->shard)) &&
           !MUTANT(READ_PASSES_EXPIRY);
}

// Resolutions in flight need no lookup: their transactions still hold locks, or are in flight too.
static bool avoids_writes_in_flight(const struct participant_exec *self) {
    struct command_read_reader reader;
    if (self->kind != COMMAND_READ || may_see_expiry(self) ||
        command_read_open(&reader, self->payload) != STATUS_OK) {
        return false;
    }
    for (uint32_t i = 0; i < reader.key_count; i++) {
        struct slice key;
        if (command_read_next(&reader, &key) != STATUS_OK ||
            participant_inflight_writes(&self->participant->inflight, key)) {
            return false;
        }
    }
    return true;
}

// Returns the latest snapshot at which a read that has just begun finds the same rows. Beyond its
// first contact, it neither waits for locks nor looks for uncertain versions.
static struct hlc_ts unchanged_until(const struct participant_exec *self) {
    if (self->kind != COMMAND_READ || (self->read.at.v != 0 && self->contact.v == 0)) {
        return self->read.timestamp;
    }
    const struct replica_read *read = &self->read;
    const bool passes =
        hlc_before(read->settled, read->tracked_until) && avoids_writes_in_flight(self);
    const struct hlc_ts until = passes ? read->tracked_until : read->settled;
    return self->contact.v != 0 ? hlc_smaller(until, self->contact) : until;
}

static bool exec_strong(struct participant_exec *self, struct replica *replica,
                        struct command_response *out) {
    struct participant *participant = self->participant;
    self->method = COMMAND_METHOD_NONE;
    if (self->met_expired) { self->read.at_least = hlc_larger(self->read.at_least, self->begin); }
    enum status st = replica_read_begin(replica, &self->read);
    if (st == STATUS_UNAVAILABLE && (self->read.at.v != 0 || MUTANT(READ_PASSES_UNASKED)) &&
        avoids_writes_in_flight(self)) {
        self->read.passes_tracked = true;
        st = replica_read_begin(replica, &self->read);
        if (st == STATUS_OK) { MARK("participant.read_passes_writes"); }
    }
    if (st != STATUS_OK) { return wait_or_refuse(self, replica, st, out); }
    if (is_uncertain_kind(self) && self->contact.v == 0) {
        const struct hlc_ts given = self->snapshot.contact;
        self->contact =
            given.v != 0 ? given : hlc_now(participant->config.hlc, participant__wall(participant));
    }
    if (self->order.publishes || self->order.takes_floor) {
        self->unchanged_until = unchanged_until(self);
    }
    if (hlc_before(self->read.timestamp, self->floor)) {
        if (hlc_before(self->unchanged_until, self->floor)) {
            return wait_for_floor(self, replica, out);
        }
        self->read.timestamp = self->floor;
    }
    struct txn_id holder;
    if (is_blocked(self, replica, &holder)) { return participant__park(self, holder, out); }
    return read_execute(self, replica, out);
}

bool participant__exec_tick(struct participant_exec *self, struct replica *replica,
                            struct command_response *out) {
    const struct slice start = bytes_slice(replica_descriptor(replica)->start);
    struct command_tick tick;
    if (command_tick_decode(self->payload, &tick) != STATUS_OK || !shard_key_is_strict(start) ||
        start.size != SHARD_KEYSPACE_PREFIX_SIZE) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "the tick is invalid for this shard");
        return true;
    }
    if (refuses_clock(self, hlc_larger(tick.publish, tick.oldest),
                      "the timestamp to publish is too far ahead of the leader's clock", out)) {
        return true;
    }
    // Timestamps within a restore cannot be read, so the mark skips them.
    const struct hlc_ts restored = command_fence_last_gap_end(participant__fence(self));
    hlc_adopt(self->participant->config.hlc, restored);
    self->read = (struct replica_read){.at_least = hlc_larger(tick.publish, restored),
                                       .read_index = tick.read_index,
                                       .confirmed = on_confirmed};
    const bool is_unconfirmed =
        MUTANT(FLOOR_WITHOUT_LEASE) || (MUTANT(TICK_BEFORE_OWN_TERM) && !replica_is_ready(replica));
    self->method = is_unconfirmed ? COMMAND_METHOD_LEASE : COMMAND_METHOD_NONE;
    self->read_status = STATUS_OK;
    self->uncertain = HLC_ZERO;
    const enum status st = replica_tick(replica, &self->read, tick.oldest);
    return st == STATUS_OK ? read_ended(self, replica, out)
                           : wait_or_refuse(self, replica, st, out);
}

// --- At any replica ---

static void check_closed(const struct participant_exec *self) {
    const struct lock_table *locks = participant__locks(self);
    if (locks == NULL || MUTANT(FOLLOWER_READS_EARLY)) { return; }
    ASSERT(hlc_before(self->read.timestamp, lock_table_min_prepared(locks)));
}

// Load also delays replies, so a node counts as distant only after a while without a short round
// trip. One that has not been measured, such as this one, is near.
static bool is_near(struct participant *self, struct node_id node) {
    const uint64_t now_ns = participant__now(self);
    const uint64_t trip_ns = self->config.round_trip_ns(self->config.ctx, node);
    struct participant_neighbor *seen = &self->neighbors[node.v % PARTICIPANT_NEIGHBORS];
    if (trip_ns != 0 && trip_ns < NEAR_NS) {
        *seen = (struct participant_neighbor){node, now_ns + NEAR_KEPT_NS};
    }
    return trip_ns == 0 || (node_id_equal(seen->node, node) && now_ns < seen->until_ns);
}

// Lags by so little, and is so far away, that waiting is shorter than asking the leader.
static bool may_close_soon(const struct participant_exec *self, const struct replica *replica) {
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    const struct hlc_ts wanted = hlc_larger(self->read.at, self->read.at_least);
    return frontiers.closed.v != 0 && frontiers.health == RAFT_WHOLE &&
           !hlc_before(hlc_add_us(frontiers.closed, CLOSED_US_MAX), wanted) &&
           !(is_near(self->participant, frontiers.leader) &&
             is_near(self->participant, participant__gateway(self)));
}

// The closed timestamp is not stored, and without a leader nothing raises it after a restart. But
// later entries lie above the last applied one, so the state below the oldest prepare is final.
static bool read_without_leader(struct participant_exec *self, const struct replica *replica) {
    if (self->snapshot.consistency != COMMAND_ANY && self->read.at.v == 0) { return false; }
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    if (f.leader.v != 0 || f.health != RAFT_WHOLE) { return false; }
    struct apply *apply = self->participant->config.apply;
    const struct hlc_ts prepared = MUTANT(ALONE_PASSES_PREPARED)
                                       ? HLC_MAX
                                       : lock_table_min_prepared(apply_locks(apply, self->shard));
    const struct hlc_ts final =
        hlc_smaller(apply_latest(apply, self->shard), (struct hlc_ts){prepared.v - 1});
    // A shard that has applied no command is empty at the first timestamp.
    const struct hlc_ts closed = hlc_larger(final, (struct hlc_ts){f.applied > 0});
    const struct hlc_ts at = self->read.at.v != 0 ? self->read.at : closed;
    if (!hlc_before(f.closed, at) || hlc_before(closed, at) ||
        hlc_before(at, self->read.at_least)) {
        return false;
    }
    self->read.timestamp = at;
    self->read.closed = closed;
    self->read.term = f.term;
    self->read.index = f.applied;
    return true;
}

static bool exec_closed(struct participant_exec *self, struct replica *replica,
                        struct command_response *out) {
    // After a restart, closed begins below the frontier.
    if (self->read.at.v == 0) {
        self->read.at_least =
            hlc_larger(self->read.at_least, apply_gc(self->participant->config.apply, self->shard));
        self->read.at_least =
            hlc_larger(self->read.at_least, command_fence_last_gap_end(participant__fence(self)));
    }
    if (read_without_leader(self, replica) ||
        replica_read_closed(replica, &self->read) == STATUS_OK) {
        check_closed(self);
        self->method = self->snapshot.consistency == COMMAND_ANY ? COMMAND_METHOD_APPLIED
                                                                 : COMMAND_METHOD_CLOSED;
        return read_execute(self, replica, out);
    }
    if (replica_is_leader(replica)) {
        // What is proved to be the present is not too old, whatever its timestamp: no need to wait
        // until a majority has a later ceiling. Gateways that want a late timestamp say so.
        self->read.at_least = self->snapshot.at_least;
        return exec_strong(self, replica, out);
    }
    if (may_close_soon(self, replica) &&
        participant__await_progress(self, replica, self->arrived_ns + CLOSED_NS)) {
        MARK("participant.waits_for_closed");
        return false;
    }
    participant__answer_route(self, STATUS_NOT_LEADER, out);
    return true;
}

// A follower uses three quarters of the keyspace's maximum read age. The rest is a margin for clock
// skew and message delay (docs/internals/protocols/follower-reads.md).
static bool exec_within_age(struct participant_exec *self, struct replica *replica,
                            struct participant_read_age age, struct command_response *out) {
    const uint64_t usable_us = age.max_us / 4 * 3;
    const uint64_t wall_us = participant__wall(self->participant);
    const struct hlc_ts floor = hlc_from_wall(wall_us > usable_us ? wall_us - usable_us : 0);
    if (replica_is_leader(replica)) {
        // The present is never too old, but other shards may be read at its timestamp.
        self->read.at_least = hlc_larger(self->snapshot.at_least, floor);
        return exec_strong(self, replica, out);
    }
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    // Reading the clock above may have revealed a step, such as after a suspension.
    const bool is_measurable = age.is_measurable && self->participant->config.hlc->lag_us == 0;
    const bool heard = replica_age_sample(replica) <= usable_us * 1000 || MUTANT(AGE_BY_WALL_ONLY);
    const bool recent = !hlc_before(frontiers.closed, floor) || MUTANT(AGE_BY_SILENCE_ONLY);
    if (is_measurable && heard && recent) { return exec_closed(self, replica, out); }
    participant__answer_route(self, STATUS_NOT_LEADER, out);
    out->detail = SLICE_LITERAL(PARTICIPANT_TOO_STALE_TEXT);
    return true;
}

bool participant__exec_read(struct participant_exec *self, struct replica *replica,
                            struct command_response *out) {
    self->read = (struct replica_read){.confirmed = on_confirmed};
    self->unchanged_until = HLC_ZERO;
    const bool strong = self->kind == COMMAND_TXN_STATUS || self->met_expired;
    if (take_snapshot(self, out)) { return true; }
    if (strong || command_consistency_is_strong(self->snapshot.consistency)) {
        if (replica_is_leader(replica)) { return exec_strong(self, replica, out); }
        participant__answer_route(self, STATUS_NOT_LEADER, out);
        return true;
    }
    const struct participant_config *config = &self->participant->config;
    if (self->read.at.v == 0 && config->read_age != NULL) {
        const struct participant_read_age age =
            config->read_age(config->ctx, bytes_slice(replica_descriptor(replica)->start));
        if (age.max_us != 0) { return exec_within_age(self, replica, age, out); }
    }
    return exec_closed(self, replica, out);
}
