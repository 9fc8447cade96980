// SPDX-License-Identifier: Apache-2.0
// node_survey.h - what is wrong with each shard, as far as this node sees; and the gauges that sum
// it up.
// Invariants: a step looks at 1000 shards at most; no protocol depends on what it finds.
// Ownership:  reads the core; the caller owns the structs, which begin zeroed.
// Thread:     the shard loop, between turns of the core.
// See:        docs/reference/metrics.md "Metrics"; tests/cluster/monitoring/metrics_test.py
#pragma once

#include "controlplane/node/node_health.h"
#include "controlplane/operations/operations_explain.h"

enum { NODE_SURVEY_STEP = 1000, NODE_SURVEY_NAMED = 5 };

// Zeros stand for all that is well, or that only another node can see.
struct node_trouble {
    bool leaderless;
    uint32_t voters_short;     // leader: voters that are not heard, or lack a whole copy
    uint64_t replication_lag;  // leader: entries that the slowest member that is heard lacks
    uint64_t apply_lag;        // committed entries that the replica here has not applied
    uint64_t closed_age_us;    // of a closed timestamp that is behind its ceiling
};

void node_survey_shard(struct node_core *core, const struct node_hearing *hearing,
                       const struct shard_descriptor *shard, struct node_trouble *out);

struct node_shards {
    uint32_t count;
    struct shard_id first[NODE_SURVEY_NAMED];
};

// A pass over all shards of the catalogue.
struct node_survey {
    uint64_t due_ns;
    uint32_t position;
    uint32_t leaders, followers, short_of_voters;
    struct node_shards electing;          // without a leader for a moment
    struct node_shards leaderless;        // for longer, or without a majority
    struct node_shards in_doubt;          // led here, while this node's clock is in doubt
    struct node_shards deleted;           // without a leader, but their keyspace is deleted
    struct node_shards unabsorbed;        // ceded here a while ago, so their keys are unavailable
    struct node_shards unwritable;        // no quorum is left once full disks are discounted
    struct node_shards under_replicated;  // fewer voters are heard and able than are wanted
    struct node_shards incomplete;        // led here, with a replica that awaits a snapshot
    uint32_t fenced_keyspace;  // one that a restore has fenced, going by the shards led here
    uint32_t fenced_by;
    uint32_t sealed_keyspace;  // likewise, one that waits to be replaced
    struct operations_audit placement;
    struct node_trouble worst;
    uint64_t backup_lag_us;      // of the shards led here
    uint64_t backup_overdue_us;  // likewise
};

// Goes on with the pass, and sets the gauges at its end. One begins each second, or less often
// beyond 2500 shards. Returns true at the end; the result stays until the next pass begins.
bool node_survey_step(struct node_survey *self, struct node_core *core, uint64_t now_ns);
// Makes a whole pass at once, and sets no gauge.
void node_survey_all(struct node_core *core, struct node_survey *out);

// In a cluster of several regions, returns one without which the catalog has no quorum, or NULL.
const char *node_survey_catalog_region(const struct catalog *catalog);
