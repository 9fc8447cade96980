// SPDX-License-Identifier: Apache-2.0
// node_recovery_internal.h - what the files of unsafe recovery share with the rest of the core.
// Invariants: see node_plan.h and node_rebuild.h.
// Ownership:  see node_core.h.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/recovery.md
#pragma once

#include "controlplane/node/node_core.h"

struct node_plan;

// node_plan_query.c
enum { NODE_PLAN_QUESTION = 2, NODE_PLAN_ANSWER };  // the first byte of PEER_RECOVER
void node_plan__ask(struct node_plan *self);
// Returns whether the node has neither answered nor been given up.
bool node_plan__is_missing(const struct node_plan *self, const struct catalog *catalog,
                           struct node_id node);
enum status node_core__on_plan(struct node_core *self, struct node_id from, struct slice body);
void node_core__plans_end(struct node_core *self);

// node_plan.c
enum status node_plan__decide(struct node_plan *self, struct err *err);
// Refuses if a recovery of the shard may have finished since that version of the catalog.
enum status node_plan__check_fresh(const struct shard_descriptor *shard, uint64_t asked_version,
                                   struct err *err);

// node_takeover.c
// Calls node_core__place_again after at most this delay.
void node_core__place_within(struct node_core *self, uint64_t delay_ns);
// Has the replica here continue alone, if the catalog orders that.
void node_core__recover_here(struct node_core *self, const struct shard_descriptor *at);
// Returns whether the epoch or incarnation stems from a recovery that `at` does not reflect yet.
bool node_core__predates_recovery(const struct shard_descriptor *at, uint64_t config_epoch);
// Returns whether a replica here may have yet to donate keys. No replica is removed meanwhile.
bool node_core__owes_donation(const struct node_core *self);
// Returns whether the shard is about to get its state from a remnant here.
bool node_core__awaits_remnant(const struct node_core *self, const struct shard_descriptor *at);
// Lets replicas without a leader apply what their logs show to be committed.
void node_core__infer_commits(struct node_core *self);

// node_rebuild.c
// Continues config.rebuild, if that is this node's order and unfinished.
void node_core__rebuild_resume(struct node_core *self);
bool node_core__may_order_rebuild(const struct node_core *self);
bool node_core__rebuild_ignores(const struct node_core *self, struct node_id peer);
// Returns false for an entry that is truncated or unreadable. The caller unrefs it.
bool node_core__read_entry(const struct node_core *self, struct shard_id shard, uint64_t index,
                           struct log_entry *out);
