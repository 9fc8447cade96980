// SPDX-License-Identifier: Apache-2.0
// merge_fixture.h - a fleet of three nodes with two neighboring shards, for cmocka cases.
// Invariants: after setup, node 1 leads LEFT and the catalog, and node 2 leads RIGHT.
// Ownership:  setup creates the fleet, and teardown destroys it.
// Thread:     one.
// See:        tests/sim/README.md "Fleets"
#pragma once

#include "controlplane/node/node_core.h"
#include "tests/sim/fleet.h"

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define LOW       KEY("a")
#define MIDDLE    KEY("m")
#define BOUNDARY  KEY("\x80\0")
#define HIGH      KEY("\xf0")
#define MS        UINT64_C(1000000)
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 20 * SECOND);                             \
        fleet_run(fleet, FLEET_STEP_MS);                               \
    }
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, THIRD, SECOND = 1000 };

extern struct fleet *fleet;

struct replica_frontiers frontiers(uint32_t node, uint64_t shard);
uint64_t left_epoch(uint32_t node);
bool has_ceded(uint32_t node);
bool is_reported(uint32_t node);
void lead(uint64_t shard, uint32_t node);
void put_both(uint32_t through, uint64_t value);
void expect_both(uint32_t through, uint64_t value);
void plan_merge(void);
void merge(void);
void on_proposed(struct replica_proposal *proposal, const struct replica_proposal_result *result);
// Skips the checks, like a CEDE that has passed them and is then delayed.
void propose_cede(void);
void on_split(struct node_split_call *call, enum status status, const struct command_split *answer,
              struct slice text);
void start_split(struct slice key, bool may_time_out);
void split_again(void);
void set_flushes(bool flushes);
void crash_all(void);
// A node that falls behind in LEFT then needs a snapshot.
void trim_eagerly(void);
// Each node serves both keys from its own store, and keeps nothing of the right shard.
void expect_merged(uint64_t epoch, uint64_t value);
int setup(void **state);
int teardown(void **state);
