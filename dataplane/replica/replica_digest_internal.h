// SPDX-License-Identifier: Apache-2.0
// replica_digest_internal.h - what the other files of a replica ask of the consistency checks.
// Invariants: a replica has at most one walk.
// Ownership:  the table owns the walks.
// Thread:     confined to the shard loop.
// See:        dataplane/replica/README.md
#pragma once

#include "dataplane/replica/replica_table.h"

struct replica_digest_walk;

// replica_digest.c
void replica__digest_on_time(struct replica_table *table, uint64_t now_ns);
// The entry at self->applied asks for a digest.
void replica__digest_applied(struct replica *self, const struct log_entry *entry);
// The state as of the walk's index was digested.
void replica__digest_done(struct replica *self, const struct replica_digest_walk *walk,
                          const struct state_digest_slice *last);
// The state is about to go: so do its digests.
void replica__digest_forget(struct replica *self);
enum status replica__on_digest(struct replica_table *table, struct node_id from, struct slice body);
// Gives up a state that a majority contradicts, and the leadership with it.
void replica__fence(struct replica *self);
void replica__digest_free(struct replica *self);

// replica_digest_walk.c: views of states that are being digested, a slice at a time.
struct replica_digest_walk {
    struct replica_digest_walk *next;
    struct replica *replica;
    struct state_digest *state;
    uint64_t index;
    uint64_t opened_ns;
    uint64_t opened_at_size;  // total_size of the table's debt
    uint64_t size;            // walked so far
};
// Takes the view, as of self->applied. False when there is none to take, or no place for it.
bool replica__walk_open(struct replica *self);
void replica__walk_drop(struct replica *self);
bool replica__walks_full(const struct replica_table *table);
void replica__walks_on_time(struct replica_table *table, uint64_t now_ns);
uint64_t replica__walks_deadline(const struct replica_table *table);
