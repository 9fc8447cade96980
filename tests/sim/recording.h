// SPDX-License-Identifier: Apache-2.0
// recording.h - records a run's messages, roles and faults for `sim --html`.
// Invariants: recording only reads the simulation. It is kept in shared memory, so the parent
//             process can read it however the run ends.
// Ownership:  the parent creates it before the fork; names are string literals.
// Thread:     the child writes; the parent reads after the child has exited.
// See:        tests/sim/README.md "Viewing a run"; tests/cluster/timeline/page_data_test.py
#pragma once

#include "dataplane/port/env.h"
#include "dataplane/raft/raft.h"
#include "dataplane/raft/raft_reason.h"
#include "tests/sim/plan.h"
#include "tests/sim/trace.h"

struct sim_world;
struct sim_node;

enum { SIM_RECORDED_MESSAGES_MAX = 30000, SIM_RECORDED_SPANS_MAX = 50000 };

// Each class has a ring of its own, so that heartbeats do not evict votes.
enum sim_traffic {
    SIM_TRAFFIC_ELECTION,
    SIM_TRAFFIC_REPLICATION,
    SIM_TRAFFIC_REQUEST,
    SIM_TRAFFIC_LIVENESS,
    SIM_TRAFFIC_BACKGROUND,
    SIM_TRAFFIC_COUNT
};

enum sim_transit {
    SIM_TRANSIT_DELIVERED,
    SIM_TRANSIT_IN_FLIGHT,
    SIM_TRANSIT_DROPPED,
    SIM_TRANSIT_PARTITIONED,
    SIM_TRANSIT_RECEIVER_DOWN,
    SIM_TRANSIT_COUNT
};

// Nodes are identified by position, because a wiped node gets a new ID.
struct sim_recorded_message {
    uint64_t sent_ns;
    uint64_t ended_ns;  // while it is in flight, when it is due
    uint32_t from;
    uint32_t to;
    enum peer_message_type type;
    enum sim_transit outcome;
    // Raft messages only:
    struct shard_id shard;
    enum raft_message_type raft_type;
    bool reject;
    uint32_t entry_count;
    uint64_t term;
    uint64_t index;
    uint64_t commit;
};

struct sim_message_ring {
    uint64_t count;  // including those that were overwritten
    struct sim_recorded_message items[SIM_RECORDED_MESSAGES_MAX];
};

struct sim_message_ticket {
    struct sim_message_ring *ring;  // NULL if the message was not recorded
    uint64_t number;
};

// The comments describe `value`.
enum sim_span_kind {
    SIM_SPAN_DOWN,
    SIM_SPAN_PAUSED,
    SIM_SPAN_PARTITION,  // bit per unreachable peer; above SIM_NODES_MAX, per unheard peer
    SIM_SPAN_SLOW_LINK,  // bit per receiver
    SIM_SPAN_SLOW_DISK,
    SIM_SPAN_HUNG_SYNC,
    SIM_SPAN_BACKLOG,
    SIM_SPAN_DAMAGED,
    SIM_SPAN_STROBE,
    SIM_SPAN_CLOCK,  // the signed offset in microseconds
    SIM_SPAN_FAULT_COUNT,
    SIM_SPAN_ROLE = SIM_SPAN_FAULT_COUNT,  // the term
    SIM_SPAN_NOTE,                         // an instant
};

// A period in which something about a node stays the same.
struct sim_span {
    enum sim_span_kind kind;
    uint32_t position;  // SIM_NODES_MAX for the cluster
    uint64_t from_ns;
    uint64_t to_ns;  // UINT64_MAX until the end is known
    uint64_t value;
    struct node_id ids[SIM_NODES_MAX];  // at its start
    struct shard_id shard;
    enum raft_role role;
    enum raft_reason reason;  // why a leader campaigned
    struct sim_trace_line note;
};

struct sim_recorded_node {
    struct node_id id;  // a wiped node keeps its last one here until it rejoins
    int64_t initial_offset_us;
    struct sim_span *faults[SIM_SPAN_FAULT_COUNT];
    struct sim_span *roles[SIM_ALL_SHARDS_MAX];
    uint32_t role_count;
};

struct sim_recording {
    uint64_t messages_until_ns;
    uint64_t from_ns;
    uint64_t to_ns;
    char failure[512];
    uint64_t unaddressed;  // messages to IDs that no node had
    struct sim_message_ring traffic[SIM_TRAFFIC_COUNT];
    uint64_t full_ns;  // when `spans` overflowed, or 0
    uint32_t span_count;
    struct sim_span spans[SIM_RECORDED_SPANS_MAX];  // by start time
    struct sim_recorded_node nodes[SIM_NODES_MAX];  // the open spans
};

// Messages sent after `messages_until_ns` are not recorded.
struct sim_recording *sim_recording_create(uint64_t messages_until_ns);
void sim_recording_destroy(struct sim_recording *self);

// Attaches the recording, which may be NULL, to an initialized world.
void sim_record_start(struct sim_world *world, struct sim_recording *recording);
// These three do nothing without a recording. Call sim_record_faults before time advances.
void sim_record_faults(const struct sim_world *world);
void sim_record_note(const struct sim_world *world, const struct sim_node *node,
                     const struct sim_trace_line *line);
void sim_record_stop(struct sim_world *world, const char *failure);

struct sim_message_ticket sim_record_send(struct sim_recording *self,
                                          const struct sim_recorded_message *message);
void sim_record_arrival(struct sim_message_ticket ticket, enum sim_transit outcome,
                        uint64_t now_ns);
