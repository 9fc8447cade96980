// SPDX-License-Identifier: Apache-2.0
// A leader's part in the order of a strict keyspace (docs/internals/protocols/strict-keyspaces.md):
// it takes the floor for a gateway, and publishes a write while that is being replicated.
//
// Both are free on the node that leads the first shard. Any other node sends ticks through its own
// gateway, and is usually nearer to that leader than the caller's gateway is.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_freshness.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/participant/participant_internal.h"

static struct slice start_of(const struct replica *replica) {
    return bytes_slice(replica_descriptor(replica)->start);
}

static uint32_t keyspace_of(const struct replica *replica) {
    const struct slice start = start_of(replica);
    return start.size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(start) : 0;
}

static bool is_first(const struct replica *replica) {
    return shard_descriptor_is_first(replica_descriptor(replica));
}

// Returns the first shard of the replica's keyspace, or NULL unless this node leads it.
static struct replica *first_led_here(const struct participant *self,
                                      const struct replica *replica) {
    const struct shard_descriptor *shard =
        is_first(replica) ? replica_descriptor(replica)
                          : shard_map_next_of(self->config.map, keyspace_of(replica), NULL);
    struct replica *first =
        shard != NULL ? replica_table_find(self->config.table, shard->id) : NULL;
    return first != NULL && replica_is_leader(first) && is_first(first) ? first : NULL;
}

// --- Floors ---

void participant_set_ticks(struct participant *self, const struct participant_ticks *ticks) {
    self->ticks = *ticks;
}

static bool has_ticks(const struct participant_exec *self, const struct replica *replica) {
    return self->participant->ticks.ctx != NULL && shard_key_is_strict(start_of(replica));
}

// A write to an etcd keyspace trusts no lease, because its revision must follow real time.
static bool needs_read_index(const struct participant_exec *self, const struct replica *replica) {
    if (!command_only_reads(self->kind)) { return shard_key_has_record(start_of(replica)); }
    struct command_snapshot snapshot;
    return command_has_snapshot(self->kind) &&
           command_snapshot_peek(self->payload, &snapshot) == STATUS_OK &&
           snapshot.consistency == COMMAND_STRONG_READ_INDEX;
}

// Returns a floor under this node's lease of the first shard, or zero.
static struct hlc_ts local_floor(const struct participant_exec *self,
                                 const struct replica *replica) {
    struct replica *first = first_led_here(self->participant, replica);
    struct replica_read tick = {0};
    const bool is_taken = first != NULL && replica_tick(first, &tick, HLC_ZERO) == STATUS_OK &&
                          participant__has_lease(first);
    return is_taken ? tick.timestamp : HLC_ZERO;
}

bool participant__awaits_floor(struct participant_exec *self, struct replica *replica,
                               struct command_response *out, bool *out_ended) {
    if (!self->order.takes_floor || !replica_is_leader(replica)) { return false; }
    // The request's own log entry or read confirms this floor, which holds only for this term. A
    // read that took a new one after each wait would never get past the writes in flight.
    if (is_first(replica)) {
        if (self->floor.v == 0 || self->floor_term != replica_term(replica)) {
            self->floor = replica_publish(replica, HLC_ZERO);
            self->floor_term = replica_term(replica);
        }
        return false;
    }
    if (self->floor.v != 0) { return false; }
    const bool read_index = needs_read_index(self, replica);
    if (!read_index) { self->floor = local_floor(self, replica); }
    if (self->floor.v != 0) { return false; }
    *out_ended = !has_ticks(self, replica) || !participant__keep(self);
    if (*out_ended) {
        participant__refuse(out, STATUS_OVERLOADED,
                            "calls that wait for the keyspace's first shard are using too much "
                            "memory (limits.memory_mb); retry later");
        return true;
    }
    const struct participant_ticks *ticks = &self->participant->ticks;
    story_turn(self->story, participant__now(self->participant), COMMAND_WAIT_PEER);
    self->floor_wait = ticks->await_floor(ticks->ctx, self, keyspace_of(replica), read_index);
    return true;
}

void participant__hand_back_floor(const struct participant_exec *self,
                                  struct command_response *out) {
    static const uint8_t barrier = COMMAND_BARRIER_FLOOR;
    participant__refuse(out, STATUS_UNAVAILABLE, "the leader could not order the request in time");
    out->payload = slice_make(&barrier, 1);
    out->leader = self->participant->config.self;
}

void participant_on_floor(struct participant_exec *self, enum status status, struct hlc_ts floor,
                          struct slice detail) {
    ASSERT(self->floor_wait != NULL);
    ASSERT_IF(status == STATUS_OK, floor.v != 0);
    struct participant *participant = self->participant;
    self->floor_wait = NULL;
    self->floor = floor;
    story_turn(self->story, participant__now(participant), COMMAND_WAIT_NODE);
    struct command_response response = {.status = status, .detail = detail};
    response.detail.size = min_u64(detail.size, ERR_MESSAGE_SIZE);
    if (status == STATUS_DEADLINE_EXCEEDED || status == STATUS_CANCELLED) {
        participant__hand_back_floor(self, &response);
    }
    if (status != STATUS_OK || participant__exec_again(self, &response)) {
        participant__exec_answer(self, &response);
    }
}

void participant__floor_end(struct participant_exec *self) {
    if (self->floor_wait == NULL) { return; }
    self->participant->ticks.cancel_floor(self->floor_wait);
    self->floor_wait = NULL;
}

// --- Publication ---

// The etcd API reads at the watermark, and would wait for every write that is published early.
void participant__publish_proposal(const struct participant_exec *self, struct replica *replica) {
    if (!self->order.publishes || is_first(replica) || !has_ticks(self, replica)) { return; }
    const struct participant *participant = self->participant;
    struct replica *first = first_led_here(participant, replica);
    if (first != NULL) {
        // Renews the ceiling, which must cover the write once that is applied.
        (void)!replica_tick(first, &(struct replica_read){0}, HLC_ZERO);
    } else if (!shard_key_has_record(start_of(replica))) {
        participant->ticks.publish(participant->ticks.ctx, keyspace_of(replica),
                                   participant->config.hlc->last);
    }
}

struct hlc_ts participant__publish(const struct participant_exec *self,
                                   const struct replica *replica, struct hlc_ts timestamp) {
    if (!self->order.publishes || !has_ticks(self, replica)) { return HLC_ZERO; }
    const struct participant *participant = self->participant;
    struct replica *first = first_led_here(participant, replica);
    return first != NULL
               ? replica_publish(first, timestamp)
               : participant->ticks.watermark(participant->ticks.ctx, keyspace_of(replica));
}
