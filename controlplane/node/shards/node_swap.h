// SPDX-License-Identifier: Apache-2.0
// node_swap.h - the sequence of requests by which a keyspace takes the name of another.
// Invariants: when the name moves, the old keyspace is sealed unless a warning says otherwise, and
//             the new one has its topics, its backup alert and no history. The caller may stop
//             after any request, and run the swap again.
// Ownership:  the caller owns the struct, and does not move it.
// Thread:     pure.
// See:        docs/internals/protocols/restore.md; tests/sim/swap_test.c; tests/sim/swaps.h
#pragma once

#include "controlplane/catalog/catalog_orders.h"
#include "txn/command/command_outbox.h"
#include "txn/fence/fence.h"

enum node_swap_phase {
    NODE_SWAP_COUNT,  // so that a keyspace with a backlog is never sealed
    NODE_SWAP_TOPICS,
    NODE_SWAP_SEAL,
    NODE_SWAP_RECOUNT,  // final, because it waits for the emits that were prepared before the seal
    NODE_SWAP_START_HISTORY,
    NODE_SWAP_MARK,   // records that the history starts there, and was not cut by retention
    NODE_SWAP_ALERT,  // the new keyspace inherits the old one's backup alert
    NODE_SWAP_RENAME,
    NODE_SWAP_UNDO,  // after a failure
    NODE_SWAP_DONE,
};

enum node_swap_request {
    NODE_SWAP_NO_REQUEST,  // the swap is done
    NODE_SWAP_PROPOSAL,    // for the catalog; pass the result to node_swap_on_proposal
    NODE_SWAP_JOB,         // of txn/fence; pass the result to node_swap_on_job
    NODE_SWAP_TALLY,       // at node_swap_tally_key; pass the result to node_swap_on_tally
};

struct node_swap_alert {
    uint32_t keyspace;  // the old one, or one of its homes
    struct command_backup status;
};

struct node_swap {
    // The caller may set these after init: the homes that the old keyspace must still have.
    const uint32_t *expected;  // borrowed
    size_t expected_count;     // 0 = any
    // Read-only.
    enum node_swap_phase phase;
    struct catalog_alter_keyspace command;
    struct err err;     // when done
    uint64_t version;   // of the catalog, with the latest change of settings and finally the rename
    uint32_t unsealed;  // shards of the old keyspace that did not respond
    uint32_t unmarked;  // shards of the new one that refuse a watch from the beginning
    bool counts;        // the old keyspace must have no outbox messages
    bool followed;      // START_HISTORY has released the pin of a continuous backup
    bool lacks_alert;   // perhaps: a backup status could not be read or copied
    bool stays_sealed;  // perhaps: the undo failed too
    // Private.
    char new_topic[CATALOG_NAME_SIZE_MAX];  // that the last proposal created, or empty
    struct command_outbox next;             // page of the count
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    struct hlc_ts history_start;
    uint32_t home;         // the place of the home that the phase is working on
    bool has_next_home;    // after that one
    uint32_t sealing;      // the id of the home that is being sealed
    uint32_t alert_count;  // left to copy
    struct node_swap_alert alerts[(COMMAND_BACKUPS_MAX + 1) * SHARD_HOMES_MAX];
};

// Takes a checked rename. If it replaces no keyspace, the swap begins at START_HISTORY.
void node_swap_init(struct node_swap *self, const struct catalog_alter_keyspace *command);
// Call it right after init, if an ordinary keyspace is replaced. The swap then fails with
// FAILED_PRECONDITION rather than leave outbox messages behind in that keyspace, and with
// UNAVAILABLE rather than leave one of its shards unsealed.
void node_swap_require_empty_outbox(struct node_swap *self);
// Returns whether the node's catalog shows the last proposal. Wait for that before each request,
// for a limited time: a request that comes earlier fails the swap.
bool node_swap_is_ready(const struct node_swap *self, const struct catalog *catalog);
// Writes the payload of a proposal or a tally, or sets the keyspace, goal and order of a job.
enum node_swap_request node_swap_request(struct node_swap *self, const struct catalog *catalog,
                                         struct codec_writer *w, struct fence_config *out_job);
void node_swap_on_proposal(struct node_swap *self, const struct router_result *result);
struct slice node_swap_tally_key(const struct node_swap *self);
void node_swap_on_tally(struct node_swap *self, const struct catalog *catalog,
                        const struct router_result *result);
void node_swap_on_job(struct node_swap *self, const struct fence_result *result);
