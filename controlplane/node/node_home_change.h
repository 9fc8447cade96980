// SPDX-License-Identifier: Apache-2.0
// node_home_change.h - the sequence of waits and requests that changes the homes of a keyspace.
// Invariants: unless the change is forced, a home is removed only when another has all its commits
//             and its outbox is empty. The caller may stop at any point, but that can leave a home
//             sealed until the next change.
// Ownership:  the caller owns the struct, and does not move it. The core is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md; tests/sim/home_operator.c
#pragma once

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/node_core.h"

// The phases from CATCH_UP to RECOUNT repeat for each home to be removed. Force skips them.
enum node_home_phase {
    NODE_HOME_SURVEY,    // waits for the status of all homes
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
