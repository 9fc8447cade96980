// SPDX-License-Identifier: Apache-2.0
// node_homes.h - a node's part in active-active keyspaces.
// Thread:     the shard loop.
#pragma once

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/host/node_host.h"
#include "txn/homes/homes.h"

// --- Status
// The replication lag of homes, for any node that can reach them.
// Invariants: only the leader of a home's first shard reports it. No catalog quorum is needed.
// Ownership:  reports are copied.
// See:        docs/internals/protocols/active-active.md; tests/cluster/regions/homes_admin_test.py

struct node_home_report {
    struct homes_status status;
    // By source: the age of its position, or how long the home has been waiting for a first one.
    uint64_t lag_us[SHARD_HOMES_MAX];
};

// Returns NULL if the catalog has none.
const struct shard_descriptor *node_home_first_shard(const struct node_core *core,
                                                     uint32_t keyspace);
// Returns false unless this node leads the home's first shard.
bool node_home_status_local(struct node_core *core, uint32_t keyspace,
                            struct node_home_report *out);
// Returns the latest report if it was requested at or after `since_ns`, and requests another at
// most every 100 ms. Call it in each turn while waiting.
bool node_home_status_poll(struct node_core *core, uint32_t keyspace, uint64_t since_ns,
                           struct node_home_report *out);
// Handles a request or a report. STATUS_CORRUPT.
NODISCARD enum status node_home_status_receive(struct node_core *core, struct node_id from,
                                               struct slice body);
// Returns whether this node hears no quorum of the home's first shard.
bool node_home_is_unreachable(struct node_core *core, uint32_t keyspace);
// Returns whether the home refuses clients because it lacks data, by this node's catalog.
bool node_home_is_initializing(const struct node_core *core, uint32_t keyspace);
// For an initializing home that this node reports, returns a source that has not named its goal for
// 10 s; 0 = there is none.
uint32_t node_home_silent_source(const struct node_core *core, uint32_t keyspace);
// Sets the metrics of the homes that this node reports, and removes those of other homes.
void node_home_status_publish(struct node_core *core);

// --- Adding and removing homes
// The sequence of waits and requests that changes the homes of a keyspace.
// Invariants: unless the change is forced, a home is removed only when another has all its commits
//             and its outbox is empty. The caller may stop at any point, but that can leave a home
//             sealed until the next change.
// Ownership:  the caller owns the struct, and does not move it. The core is borrowed.
// See:        docs/internals/protocols/active-active.md; tests/sim/home_operator.c

// The phases from CATCH_UP to RECOUNT repeat for each home to be removed. Force skips them.
enum node_home_phase {
    NODE_HOME_QUERY,     // waits for the status of all homes
    NODE_HOME_CATCH_UP,  // waits for little lag; this and the count only avoid needless downtime
    NODE_HOME_COUNT,
    NODE_HOME_SEAL,
    NODE_HOME_DRAIN,  // waits until a remaining home has passed the seal
    NODE_HOME_RECOUNT,
    NODE_HOME_COMMIT,
    NODE_HOME_REOPEN,  // after a failure
    NODE_HOME_DONE,
};

struct node_home_order {
    // The change fills in `version`, `heirs`, `opened`, `removes_only_copy` and `since`.
    struct catalog_set_homes command;
    bool force;
    uint64_t deadline_ns;  // each wait leaves half of the remaining time
};

struct node_home_change {
    // Read-only.
    enum node_home_phase phase;
    struct err err;    // when done
    uint64_t version;  // of the catalog, after a success
    struct node_home_order order;
    struct catalog_keyspace before;  // any of the homes
    struct shard_homes removed;
    uint16_t thawed;  // a bit for each home whose frozen stock goes to the named heir
    // Private.
    struct node_core *core;
    uint64_t asked_ns;
    uint64_t responsive_until_ns;  // by the latest answer from a shard
    uint64_t wait_end_ns;
    uint32_t drained;      // how many of `removed` are ready
    struct hlc_ts sealed;  // at or after the last commit of the next one
    bool may_have_seals;   // from this change, or from an interrupted one
    struct command_outbox next;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
};

void node_home_change_init(struct node_home_change *self, struct node_core *core,
                           const struct node_home_order *order);
// Call it in each turn until it returns true. The change is then done, or has a request.
bool node_home_change_poll(struct node_home_change *self);
// Writes the payload of the next request, and returns a call with its kind, key and deadline.
struct router_call node_home_change_request(struct node_home_change *self, struct codec_writer *w);
void node_home_change_on_result(struct node_home_change *self, const struct router_result *result);

// Logs `home.erased` if the keyspace was a removed home, and its record is gone.
void node_home_log_erased(const struct node_core *core, uint32_t keyspace, const char *by);

// --- For the core

struct node_homes *node_homes_create(void);
void node_homes_destroy(struct node_homes *self);
void node_core__homes_init(struct node_core *self, struct watches *watches,
                           struct homes_limits limits);
void node_core__homes_deinit(struct node_core *self);
void node_core__home_status_deinit(struct node_core *self);
void node_core__homes_turn(struct node_core *self);
struct shard_homes node_core__homes_of(void *ctx, uint32_t keyspace);
uint64_t node_core__borrow(void *ctx, const struct gateway_loan *loan);
NODISCARD enum status node_core__on_home_status(struct node_core *self, struct node_id from,
                                                struct slice body);
struct homes *node_homes_replication(struct node_core *self);
