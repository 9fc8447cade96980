// SPDX-License-Identifier: Apache-2.0
// Faults are sampled from the simulation's state. The trace has neither the end of most faults nor
// the flaps of a link, and adding events to it would change every run's hash.
#include "tests/sim/recording.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_events.h"
#include "tests/sim/world.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

struct sim_recording *sim_recording_create(uint64_t messages_until_ns) {
    struct sim_recording *self =
        mmap(NULL, sizeof(*self), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (self == MAP_FAILED) { FATAL("cannot map the recording: %s", strerror(errno)); }
    self->messages_until_ns = messages_until_ns;
    return self;
}

void sim_recording_destroy(struct sim_recording *self) {
    (void)munmap(self, sizeof(*self));
}

void sim_record_start(struct sim_world *world, struct sim_recording *recording) {
    if (recording == NULL) { return; }
    world->recording = recording;
    recording->from_ns = recording->to_ns = world->now_ns;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        recording->nodes[i].initial_offset_us = world->nodes[i].wall_offset_us;
    }
}

void sim_record_stop(struct sim_world *world, const char *failure) {
    if (world->recording == NULL) { return; }
    sim_record_faults(world);
    (void)snprintf(world->recording->failure, sizeof(world->recording->failure), "%s", failure);
    world->recording = NULL;
}

// Returns NULL if the recording is full.
static struct sim_span *open_span(const struct sim_world *world, const struct sim_node *node,
                                  struct sim_span span) {
    struct sim_recording *self = world->recording;
    if (self->span_count == SIM_RECORDED_SPANS_MAX) {
        if (self->full_ns == 0) { self->full_ns = world->now_ns; }
        return NULL;
    }
    span.position = node == NULL ? SIM_NODES_MAX : node->position;
    span.from_ns = world->now_ns;
    span.to_ns = UINT64_MAX;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (world->nodes[i].id.v != 0) { self->nodes[i].id = world->nodes[i].id; }
        span.ids[i] = self->nodes[i].id;
    }
    self->spans[self->span_count] = span;
    return &self->spans[self->span_count++];
}

// --- Faults ---

// The fault is active if `value` is nonzero and `until_ns` is in the future.
static void sample(const struct sim_node *node, enum sim_span_kind kind, uint64_t value,
                   uint64_t until_ns) {
    const struct sim_world *world = node->world;
    struct sim_span **open = &world->recording->nodes[node->position].faults[kind];
    if (until_ns <= world->now_ns) { value = 0; }
    if (*open != NULL && ((*open)->value != value || (*open)->to_ns < world->now_ns)) {
        (*open)->to_ns = min_u64((*open)->to_ns, world->now_ns);
        *open = NULL;
    }
    if (*open == NULL && value != 0) {
        *open = open_span(world, node, (struct sim_span){.kind = kind, .value = value});
    }
    if (*open != NULL) { (*open)->to_ns = until_ns; }
}

static void sample_links(const struct sim_world *world, const struct sim_node *node) {
    const struct sim_net *net = &world->net;
    const uint32_t here = node->position;
    uint64_t blocked = 0;
    uint64_t slow = 0;
    uint64_t slow_until_ns = UINT64_MAX;
    for (uint32_t peer = 0; peer < world->plan.node_count; peer++) {
        if (peer == here) { continue; }
        blocked |= (uint64_t)(net->blocked[here][peer] > 0) << peer;
        blocked |= (uint64_t)(net->blocked[peer][here] > 0) << (SIM_NODES_MAX + peer);
        if (!net->calm && net->slower_until_ns[here][peer] > world->now_ns) {
            slow |= UINT64_C(1) << peer;
            slow_until_ns = min_u64(slow_until_ns, net->slower_until_ns[here][peer]);
        }
    }
    sample(node, SIM_SPAN_PARTITION, blocked, UINT64_MAX);
    sample(node, SIM_SPAN_SLOW_LINK, slow, slow_until_ns);
}

static void sample_disk(const struct sim_world *world, const struct sim_node *node) {
    const struct heap_node *sync = &node->sync_done.heap;
    const bool hangs =
        heap_has(sync) && sync->key - node->sync_begun_ns >= world->plan.disk_slow_ns;
    // A pause also postpones the completion.
    sample(node, SIM_SPAN_HUNG_SYNC, hangs && sync->key != node->paused_until_ns, sync->key);
    sample(node, SIM_SPAN_SLOW_DISK, true, node->slow_disk_until_ns);
    sample(node, SIM_SPAN_BACKLOG, world->debts.until_ns[node->position] != 0, UINT64_MAX);
    sample(node, SIM_SPAN_DAMAGED, node->damaged, UINT64_MAX);
}

static void sample_clock(const struct sim_world *world, const struct sim_node *node) {
    const bool strobes = heap_has(&world->faults.strobes[node->position].next.heap);
    const int64_t offset_us = node->wall_offset_us;
    const bool stepped = offset_us != world->recording->nodes[node->position].initial_offset_us;
    sample(node, SIM_SPAN_STROBE, strobes, UINT64_MAX);
    sample(node, SIM_SPAN_CLOCK, stepped && !strobes ? (uint64_t)offset_us : 0, UINT64_MAX);
}

void sim_record_faults(const struct sim_world *world) {
    if (world->recording == NULL) { return; }
    world->recording->to_ns = world->now_ns;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        sample(node, SIM_SPAN_DOWN, !node->up && node->started_ns != 0, UINT64_MAX);
        sample(node, SIM_SPAN_PAUSED, true, node->paused_until_ns);
        sample_disk(world, node);
        sample_links(world, node);
        sample_clock(world, node);
    }
}

// --- Roles ---

// Removes the span that still describes the replica from the node's open spans, or opens one.
static struct sim_span *take_role(const struct sim_node *node, const struct replica *replica) {
    struct sim_recorded_node *open = &node->world->recording->nodes[node->position];
    const struct shard_id shard = replica_shard(replica);
    const struct raft_core *raft = replica_raft(replica);
    for (uint32_t i = 0; i < open->role_count; i++) {
        struct sim_span *span = open->roles[i];
        if (shard_id_equal(span->shard, shard) && span->role == raft_role(raft) &&
            span->value == raft_term(raft)) {
            open->roles[i] = open->roles[--open->role_count];
            return span;
        }
    }
    const struct sim_span span = {.kind = SIM_SPAN_ROLE,
                                  .shard = shard,
                                  .role = raft_role(raft),
                                  .reason = raft_reasons(raft)->campaign,
                                  .value = raft_term(raft)};
    return open_span(node->world, node, span);
}

static void close_roles(const struct sim_node *node) {
    struct sim_recorded_node *open = &node->world->recording->nodes[node->position];
    while (open->role_count > 0) {
        open->roles[--open->role_count]->to_ns = node->world->now_ns;
    }
}

static void sample_roles(const struct sim_node *node) {
    struct sim_recorded_node *open = &node->world->recording->nodes[node->position];
    const struct replica_table *table = node_core_table(node->core);
    const uint32_t count = replica_table_count(table);
    struct sim_span *current[SIM_ALL_SHARDS_MAX];
    ASSERT(count <= SIM_ALL_SHARDS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        current[i] = take_role(node, replica_table_at(table, i));
    }
    close_roles(node);
    for (uint32_t i = 0; i < count; i++) {
        if (current[i] != NULL) { open->roles[open->role_count++] = current[i]; }
    }
}

void sim_record_note(const struct sim_world *world, const struct sim_node *node,
                     const struct sim_trace_line *line) {
    if (world->recording == NULL) { return; }
    world->recording->to_ns = world->now_ns;
    // Workloads also trace their progress as phases, but from inside the event loop.
    const bool is_phase = line->kind == SIM_TRACE_PHASE && !world->armed;
    if (line->kind == SIM_TRACE_TURN) {
        sample_roles(node);
    } else if (line->kind == SIM_TRACE_CRASH) {
        close_roles(node);
        sample(node, SIM_SPAN_DOWN, true, UINT64_MAX);  // it may restart in this instant
    } else if (line->kind == SIM_TRACE_FAULT || is_phase) {
        (void)open_span(world, node, (struct sim_span){.kind = SIM_SPAN_NOTE, .note = *line});
    }
}

// --- Messages ---

static enum sim_traffic classify(const struct sim_recorded_message *message) {
    const enum peer_message_type type = message->type;
    if (type == PEER_RAFT) {
        const bool elects =
            message->raft_type <= RAFT_VOTE_REPLY || message->raft_type == RAFT_TIMEOUT_NOW;
        return elects ? SIM_TRAFFIC_ELECTION : SIM_TRAFFIC_REPLICATION;
    }
    if (type == PEER_SNAPSHOT || type == PEER_SNAPSHOT_REPLY) { return SIM_TRAFFIC_REPLICATION; }
    if (type == PEER_REQUEST || type == PEER_RESPONSE) { return SIM_TRAFFIC_REQUEST; }
    if (type == PEER_SUPPORT_REQUEST || type == PEER_SUPPORT_REPLY || type == PEER_DETOUR_URGENT) {
        return SIM_TRAFFIC_LIVENESS;
    }
    return SIM_TRAFFIC_BACKGROUND;
}

struct sim_message_ticket sim_record_send(struct sim_recording *self,
                                          const struct sim_recorded_message *message) {
    if (message->sent_ns > self->messages_until_ns) { return (struct sim_message_ticket){0}; }
    struct sim_message_ring *ring = &self->traffic[classify(message)];
    ring->items[ring->count % SIM_RECORDED_MESSAGES_MAX] = *message;
    return (struct sim_message_ticket){ring, ring->count++};
}

void sim_record_arrival(struct sim_message_ticket ticket, enum sim_transit outcome,
                        uint64_t now_ns) {
    struct sim_message_ring *ring = ticket.ring;
    if (ring == NULL || ring->count - ticket.number > SIM_RECORDED_MESSAGES_MAX) { return; }
    struct sim_recorded_message *message = &ring->items[ticket.number % SIM_RECORDED_MESSAGES_MAX];
    message->outcome = outcome;
    message->ended_ns = now_ns;
}
