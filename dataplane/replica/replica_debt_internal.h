// SPDX-License-Identifier: Apache-2.0
// replica_debt_internal.h - what the table keeps of the debt of its stores, and where it asks.
// Invariants: while a replica is held back, the table has a deadline.
// Ownership:  a part of the table.
// Thread:     confined to the shard loop.
// See:        dataplane/replica/replica_debt.h
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/replica/replica_debt.h"

struct replica_debt {
    struct replica_debt_config config;
    struct replica_brake brake;
    uint32_t own;
    bool stalled;
    bool backlogged;  // stalled by debt, and not just by a full write buffer
    bool disk_lags;
    bool resigned;      // for this stall
    bool held_back;     // a replica has committed entries that it was not allowed to apply
    bool contended;     // a turn has reached its limit during this backlog
    uint32_t position;  // in the table, of the replica that was woken last
    uint64_t stalled_ns;
    uint64_t look_ns;
    uint64_t tell_ns;
    uint64_t calm_ns;        // when the log says that writes are free again; 0 = it has
    uint64_t unseen_size;    // applied since the latest look
    uint64_t turn_size;      // and in this turn
    uint64_t total_size;     // and since the start
    uint64_t followed_size;  // applied by followers, and not yet told to the brake
    char text[96];
};

// False sets the proposal's time to try again.
bool replica__admits(struct replica *self, struct replica_proposal *proposal);
// Returns whether that node has lately told of slowed writes or slow syncs.
bool replica__is_burdened(struct replica_table *table, struct node_id node);
// Ask before each entry. After false the replica is made dirty when it may go on.
bool replica__may_apply(struct replica *self);
void replica__note_applied(struct replica *self, uint64_t size, uint64_t merged_size);
// At the start of a turn.
void replica__debt_turn(struct replica_table *table);
uint64_t replica__debt_deadline(const struct replica_table *table);
enum status replica__on_debt(struct replica_table *table, struct node_id from,
                             struct codec_reader *r);
