// SPDX-License-Identifier: Apache-2.0
// survivors.h - a fleet of seven nodes with two shards, for tests of unsafe recovery.
// Invariants: the catalog is on nodes 1 to 3, and node 2 leads it. Both shards begin on nodes 1, 4
//             and 5, and node 4 leads them.
// Ownership:  begin() creates the fleet, and teardown() destroys it.
// Thread:     one.
// See:        tests/sim/README.md "Fleets"
#pragma once

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_core.h"
#include "tests/sim/fleet_recovery.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define GONE(...)                                                                             \
    (&(struct catalog_gone){sizeof((struct node_id[]){__VA_ARGS__}) / sizeof(struct node_id), \
                            {__VA_ARGS__}})
#define OK(call) assert_int_equal(call, STATUS_OK)
#define CALL_NS  UINT64_C(3000000000)
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 30 * SECOND);                             \
        fleet_run(fleet, FLEET_STEP_MS);                               \
    }
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, NODES = 7, SECOND = 1000, KEY_COUNT = 4 };

static struct fleet *fleet;
static struct fleet_plan plan;

// Key 3 is in RIGHT, the others are in LEFT. Those from KEY_COUNT on are only boundaries.
static inline struct slice key(uint32_t index) {
    const struct slice keys[] = {KEY("a"), KEY("k"), KEY("t"), KEY("\xf0"), KEY("u"), KEY("w")};
    return keys[index];
}

static inline const struct shard_descriptor *holder(uint32_t node, uint32_t index) {
    return catalog_shard_holding(fleet_catalog(fleet, node), key(index));
}

static inline void lead(uint64_t shard, uint32_t node) {
    for (uint32_t id = 1; id <= NODES; id++) {
        struct replica *replica = fleet_replica(fleet, id, shard);
        if (id == node || replica == NULL || !replica_is_leader(replica)) { continue; }
        OK(replica_transfer(replica, (struct node_id){node}));
    }
    AWAIT(replica_is_ready(fleet_replica(fleet, node, shard)))
}

// Orders a move of the shard of the key. `learner` may be 0.
static inline void start_move(uint32_t index, const uint32_t voters[3], uint32_t learner) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &(struct catalog_place_shard){holder(2, index)->id,
                                                                 holder(2, index)->config_epoch,
                                                                 learner != 0 ? 4 : 3,
                                                                 {{{voters[0]}, SHARD_VOTER},
                                                                  {{voters[1]}, SHARD_VOTER},
                                                                  {{voters[2]}, SHARD_VOTER},
                                                                  {{learner}, SHARD_LEARNER}}});
    OK(fleet_order(fleet, 2));
}

static inline void place(uint32_t index, const uint32_t voters[3], uint32_t learner) {
    start_move(index, voters, learner);
    AWAIT(holder(2, index)->target_count == 0)
}

static inline void put_all(uint32_t through, uint64_t value) {
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        OK(fleet_put(fleet, through, key(i), value));
    }
}

static inline int teardown(void **state) {
    (void)state;
    fleet_plan_deinit(&plan);
    if (fleet != NULL) { fleet_destroy(fleet); }
    fleet = NULL;
    return 0;
}

static inline void set(uint32_t through, enum catalog_key setting, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{setting, value}}});
    OK(fleet_order(fleet, through));
}

static inline void begin(void) {
    (void)teardown(NULL);
    fleet = fleet_create(3);
    set(1, CATALOG_KEY_LEADERS, 0);
    set(1, CATALOG_KEY_BALANCE, 0);
    set(1, CATALOG_KEY_CATALOG_VOTERS_MAX, 3);
    OK(fleet_keyspace(fleet, "some", 2));
    while (fleet->count < NODES) {
        assert_int_not_equal(fleet_join(fleet, 1), 0);
    }
    fleet_run(fleet, SECOND);
    lead(SHARD_CATALOG.v, 2);
    place(0, (uint32_t[]){1, 4, 5}, 0);
    place(3, (uint32_t[]){1, 4, 5}, 0);
    put_all(1, 1);
    lead(LEFT, 4);
    lead(RIGHT, 4);
    fleet_run(fleet, SECOND);
}

static inline void on_split(struct node_split_call *call, enum status status,
                            const struct command_split *answer, struct slice text) {
    (void)call, (void)status, (void)answer, (void)text;
}

static inline void split(uint32_t index) {
    static struct node_split_call call;
    call = (struct node_split_call){key(index), .deadline_ns = fleet->now_ns + CALL_NS,
                                    .done = on_split};
    node_core_split(fleet->nodes[2].core, &call);
    AWAIT(slice_equal(bytes_slice(holder(2, index)->start), key(index)))
    fleet_run(fleet, SECOND);
}

static inline void merge(uint32_t through, uint32_t index) {
    const struct shard_id right = holder(through, index)->id;
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, right, holder(through, index)->epoch);
    OK(fleet_order(fleet, through));
    AWAIT(catalog_shard(fleet_catalog(fleet, through), right) == NULL)
}

static inline void stop_node(uint32_t node) {
    fleet_stop(fleet, node);
    fleet_run(fleet, 3 * SECOND);
}

// Stops the nodes, and starts all others that are down.
static inline void lose(const struct catalog_gone *gone) {
    bool lost[NODES + 1] = {false};
    for (uint32_t i = 0; i < gone->count; i++) {
        lost[gone->nodes[i].v] = true;
        if (fleet->nodes[gone->nodes[i].v].core != NULL) { fleet_stop(fleet, gone->nodes[i].v); }
    }
    for (uint32_t id = 1; id <= NODES; id++) {
        if (!lost[id] && fleet->nodes[id].core == NULL) { fleet_start(fleet, id); }
    }
    fleet_run(fleet, 5 * SECOND);
    fleet->nodes[1].deaf_to_shard = 0;
}

static inline void order(uint32_t through, uint64_t shard, const struct catalog_gone *gone) {
    if (fleet_plan(fleet, through, (struct shard_id){shard}, gone, &plan) != STATUS_OK) {
        fail_msg("%s", plan.result.message);
    }
    OK(fleet_confirm(fleet, &plan));
}

static inline void recover(uint32_t through, uint64_t shard, const struct catalog_gone *gone) {
    order(through, shard, gone);
    fleet_run(fleet, SECOND / 2);
    AWAIT(fleet_is_recovered(fleet, through))
}

// Every node reads the values, and the shards regain three voters and accept writes.
static inline void expect_values(const uint64_t values[KEY_COUNT]) {
    uint32_t last = 0;
    fleet_run(fleet, SECOND);
    for (uint32_t id = 1; id <= NODES; id++) {
        for (uint32_t i = 0; i < KEY_COUNT && fleet->nodes[id].core != NULL; i++) {
            assert_int_equal(fleet_get(fleet, id, key(i)), values[i]);
            last = id;
        }
    }
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        AWAIT(holder(last, i)->replica_count >= 3 && holder(last, i)->target_count == 0)
    }
    put_all(last, 9);
}

// The node restarts without what it has not flushed, and hears nobody at first.
static inline void crash_in_isolation(uint32_t node) {
    fleet_stop(fleet, node);
    fleet->nodes[node].side = 1;
    fleet_start(fleet, node);
    fleet_run(fleet, 4 * SECOND);
    fleet->nodes[node].side = 0;
    fleet->nodes[node].flushes = true;
}

static inline void on_commit(struct router_call *call, const struct router_result *result) {
    (void)call, (void)result;
}

// Starts a commit of keys 2 and 3, and returns once LEFT has prepared it.
static inline void prepare(void) {
    static struct router_call call;
    const uint64_t value = 2;
    const struct command_mutation puts[] = {
        {.kind = COMMAND_PUT, .key = key(2), .value = slice_make(&value, sizeof(value))},
        {.kind = COMMAND_PUT, .key = key(3), .value = slice_make(&value, sizeof(value))}};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){.txn = {{[15] = 1}}, .mutation_count = 2, .mutations = puts});
    call = (struct router_call){COMMAND_COMMIT,
                                key(2),
                                key(3),
                                .payload = buf_slice(&fleet->payload),
                                .deadline_ns = fleet->now_ns + CALL_NS,
                                .done = on_commit};
    gateway_start(node_core_gateway(fleet->nodes[2].core), &call);
    fleet->nodes[2].touched = true;
    AWAIT(lock_table_count(
              apply_locks(node_core_apply(fleet->nodes[4].core), (struct shard_id){LEFT})) > 0)
}
