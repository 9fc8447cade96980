// SPDX-License-Identifier: Apache-2.0
// operations_heartbeat.h - what a node reports to all others each second (PEER_BEAT).
// Invariants: nothing of it is replicated; a heartbeat may be lost, late or repeated.
// Thread:     pure.
#pragma once

#include "controlplane/catalog/catalog.h"
#include "txn/heat/heat.h"

// Why a node is unhealthy.
enum operations_fault {
    OPERATIONS_HEALTHY,
    OPERATIONS_FAULT_DISK,
    OPERATIONS_FAULT_LOOP,
    OPERATIONS_FAULT_CLOCK,
    OPERATIONS_FAULT_CORRUPT,
    OPERATIONS_FAULT_BALLAST,  // full, with no space for deletes
    OPERATIONS_FAULT_COUNT
};

struct operations_health {
    uint32_t boot;
    uint32_t free_percent;  // of the fuller of its disks
    enum operations_fault fault;
    uint32_t leads;         // shards of keyspaces
    uint32_t movable;       // groups that it leads and that have another voter, the catalog's too
    uint32_t replicas;      // that are open there, and its remnants
    uint32_t is_encrypted;  // 0 or 1; a bool would add padding, and memcmp compares the struct
};

// A node below its disk reserve reports that it is unhealthy and has no space.
static inline bool operations_is_full(const struct operations_health *health) {
    return health->fault != OPERATIONS_HEALTHY && health->free_percent == 0;
}

// Returns whether the node cannot be relied on to store entries.
static inline bool operations_is_impaired(const struct operations_health *health) {
    return health->fault == OPERATIONS_FAULT_DISK || health->fault == OPERATIONS_FAULT_CORRUPT ||
           operations_is_full(health);
}

// Why the members of a shard are to change; a larger one goes first.
enum operations_cause {
    OPERATIONS_CAUSE_NONE,
    OPERATIONS_CAUSE_BALANCE,
    OPERATIONS_CAUSE_LOAD,
    OPERATIONS_CAUSE_SPLIT,  // cancels a move for one of the above
    OPERATIONS_CAUSE_MERGE,
    OPERATIONS_CAUSE_POLICY,
    OPERATIONS_CAUSE_LEAVING,
    OPERATIONS_CAUSE_DISK,
    OPERATIONS_CAUSE_DEAD,
    OPERATIONS_CAUSE_COUNT
};
const char *operations_cause_name(enum operations_cause cause);

// Why a hot shard has not split; see HotShard in lightcone.proto.
enum operations_obstacle {
    OPERATIONS_NOT_HOT,
    OPERATIONS_OBSERVING,
    OPERATIONS_CHANGING,
    // These last until the load or the cluster changes.
    OPERATIONS_HOT_KEY,
    OPERATIONS_SEQUENTIAL,
    OPERATIONS_SPANNING,
    OPERATIONS_NO_SPARE_NODE,
    OPERATIONS_DISABLED,
    OPERATIONS_SHARD_LIMIT,
    OPERATIONS_OBSTACLE_COUNT
};
const char *operations_obstacle_name(enum operations_obstacle obstacle);

// An order of the controller. If it changes several members, it names one of each kind.
struct operations_move {
    struct shard_id shard;
    uint64_t config_epoch;  // of the shard when it was given
    enum operations_cause cause;
    struct node_id from;    // 0 = none goes
    struct node_id to;      // 0 = none comes
    uint32_t from_percent;  // how busy their loops were
    uint32_t to_percent;
};

enum {
    OPERATIONS_SIZES_MAX = 64,
    OPERATIONS_STEPS_MAX = 8,
    OPERATIONS_STEP_SIZE = 160,
    OPERATIONS_MOVES_MAX = 64,
};

// Averages per second.
struct operations_load {
    uint32_t busy;      // microseconds of shard loop time
    uint32_t requests;  // served by all its replicas
    uint32_t led_rate;  // sum of the rates of the shards that it leads
};

struct operations_heartbeat {
    struct operations_health health;
    uint32_t heard_count;
    struct operations_heard {
        struct node_id node;
        uint32_t ago_ms;
    } heard[CATALOG_NODES_MAX];  // the nodes that it has heard since its start
    uint32_t size_count;
    struct operations_size {
        struct shard_id shard;
        uint32_t mib;  // with the receipts of transactions
        // The rest is sent only with `has_load`.
        uint32_t rate;
        uint64_t size;                   // in bytes, without receipts
        uint64_t epoch;                  // in which both were measured; 0 = not measured yet
        double rates[HEAT_CLASS_COUNT];  // the parts of `rate`, to a hundredth
        struct shard_id partner;         // 0 = cross-shard commits are a minor cost
        // These are sent only with `has_moves`.
        enum operations_obstacle obstacle;
        bool awaits_split;          // by load
    } sizes[OPERATIONS_SIZES_MAX];  // of shards that it leads, in turn
    uint32_t step_count;
    struct operations_step {
        struct shard_id shard;
        char text[OPERATIONS_STEP_SIZE];
    } steps[OPERATIONS_STEPS_MAX];  // of shards that it leads and whose members are changing
    bool has_load;                  // false in the extra heartbeat that reports a change of health
    struct operations_load load;
    struct shard_id load_split;  // the right half of its latest split by load; 0 = none
    bool has_moves;              // needs `has_load`, and cluster version 14
    uint32_t move_count;
    struct operations_move moves[OPERATIONS_MOVES_MAX];  // its controller's latest orders
    // The reads of its latest second that are in no shard's `rate`. Sent only with `has_moves`.
    uint32_t follower_read_count;
    struct operations_follower_reads {
        struct shard_id shard;
        uint32_t requests;
    } follower_reads[HEAT_SAMPLES_A_SECOND];
};

void operations_heartbeat_encode(struct codec_writer *w, const struct operations_heartbeat *self);
NODISCARD enum status operations_heartbeat_decode(struct slice body,
                                                  struct operations_heartbeat *out);
