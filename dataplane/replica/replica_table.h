// SPDX-License-Identifier: Apache-2.0
// replica_table.h - all Raft groups of a node: turns, timers, messages, support, and the batches
// that cross shards.
// Invariants: one submit to the log, one end() of the state machine and one batch per peer and
//             turn, whatever the number of shards touched;
//             an idle shard is touched by no timer.
// Ownership:  the table owns its replicas; ports are borrowed and outlive it.
// Thread:     confined to the shard loop.
// See:        dataplane/replica/README.md; docs/internals/architecture.md "Threads";
//             tests/unit/dataplane/replica
#pragma once

#include "dataplane/replica/replica.h"
#include "dataplane/replica/replica_budget.h"

enum replica_fitness {
    REPLICA_FIT,
    REPLICA_UNFIT_TO_LEAD,  // for example, its clock is wrong
    REPLICA_IMPAIRED,       // nor does it add to a safety margin: its disk is full, slow or failing
};

struct shard_split;
enum replica_split_outcome {
    REPLICA_SPLIT_UNKNOWN,
    REPLICA_SPLIT_COMMITTED,
    REPLICA_SPLIT_OBSOLETE,  // the range has changed, and no right half came from this entry
};

struct replica_table_config {
    struct node_id self;
    const struct env *env;
    const struct log_store *log;
    struct support *support;  // shared with nobody else; the table drives it
    struct hlc_clock *hlc;
    // Which state machine serves a shard (catalogue or data). `opening` describes the replica
    // that is being opened, and is NULL otherwise.
    const struct state_machine *(*machine_for)(void *ctx, struct shard_id shard,
                                               const struct shard_descriptor *opening);
    // Leadership of a shard changed or became known (may be NULL): for routing.
    void (*leader_changed)(void *ctx, struct shard_id shard, struct node_id leader, uint64_t term);
    // The membership that a shard uses here is another (may be NULL). Not to be answered by opening
    // or closing replicas.
    void (*members_changed)(void *ctx, struct shard_id shard);
    void *ctx;
    uint64_t election_ns_min;
    uint64_t resend_ns;
    uint64_t ceiling_window_us;     // 400 000
    uint64_t frontier_interval_ns;  // side channel: 20 ms
    uint32_t pending_max;           // proposals in flight per shard
    uint64_t pending_size_max;      // bytes of proposals in flight per shard
    // Tests use this to cause snapshots: the log keeps only so many entries for a peer. 0 = all.
    uint64_t trim_lag_max;
    struct replica_budgets budgets;
    uint64_t snapshot_bytes_per_s;  // of all outgoing snapshots together; 0 = no bound
    uint32_t snapshot_chunk_size;   // 0 = REPLICA_CHUNK_SIZE
    uint64_t append_size_max;       // bytes of one append message; 0 = 1 MiB
    // How often a leader has the replicas of a shard that was written to compare their state;
    // 0 = never.
    uint64_t digest_interval_ns;
    // A leader asks for digests of no more state than this, over its shards. 0 = no bound.
    uint64_t digest_bytes_per_s;
    uint32_t digest_slice_size;  // what is digested at one go; 0 = REPLICA_DIGEST_SLICE_SIZE
    // A digest is given up when the node has applied so much more than the digest has walked.
    uint64_t digest_lag_size;  // 0 = REPLICA_DIGEST_LAG_SIZE
    // About how many bytes of state a shard has (may be NULL: unknown before its first digest).
    uint64_t (*state_size)(void *ctx, struct shard_id shard);
    // Returns what a node has last reported of itself (may be NULL: all are fit).
    enum replica_fitness (*fitness)(void *ctx, struct node_id node);
    // A peer speaks to a replica that is not open here, or to a later incarnation than the one that
    // is. Returns the descriptor by which to open it, borrowed for the call, or NULL when the shard
    // is not placed here (as far as is known). NULL = such messages are dropped.
    const struct shard_descriptor *(*wanted)(void *ctx, struct shard_id shard,
                                             uint64_t incarnation);
    // A SPLIT was applied here, perhaps again (may be NULL). The right half is open if it lives
    // here. Not to be answered by opening or closing replicas.
    void (*split)(void *ctx, const struct shard_descriptor *left,
                  const struct shard_descriptor *right);
    // Likewise: a shard is known to have ceded; a replica has absorbed `right`.
    void (*ceded)(void *ctx, struct shard_id shard);
    void (*absorbed)(void *ctx, const struct shard_descriptor *left, struct shard_id right);
    // Returns what the catalog knows about a SPLIT entry (may be NULL: nothing).
    enum replica_split_outcome (*split_outcome)(void *ctx, const struct shard_split *split,
                                                const struct log_entry *entry);
};

enum {
    REPLICA_DIGEST_SLICE_SIZE = 64 << 10,
    REPLICA_DIGEST_LAG_SIZE = 64 << 20,
    REPLICA_DIGEST_BYTES_PER_S = 1 << 20,
};

struct replica_table *replica_table_create(const struct replica_table_config *config);
void replica_table_destroy(struct replica_table *self);
// Exchanges support, and with it the time of day, with a node whether they share a shard or not.
void replica_table_add_peer(struct replica_table *self, struct node_id node);
// Forgets a node that has left the cluster for good, and the support between the two.
void replica_table_remove_peer(struct replica_table *self, struct node_id node);

// Creates or recovers the replica that the descriptor places here. first_leader: campaign at once
// when the shard is new. A replica that was added to a shard later than at its creation comes to
// life as a follower of nobody, which knows no membership but by what leaders send it.
// STATUS_ALREADY_EXISTS, STATUS_CORRUPT (its log), STATUS_INVALID_ARGUMENT (this node is not in the
// descriptor), STATUS_FAILED_PRECONDITION (this incarnation was removed, or an older one than lives
// here).
NODISCARD enum status replica_table_open(struct replica_table *self,
                                         const struct shard_descriptor *descriptor,
                                         bool first_leader);
// The same for a known incarnation, whether the descriptor names this node or not. What an older
// incarnation left here is removed first; that one must not be open.
NODISCARD enum status replica_table_open_as(struct replica_table *self,
                                            const struct shard_descriptor *descriptor,
                                            uint64_t incarnation, bool first_leader);
// Closes a replica for good: pending proposals and reads end, snapshots are broken off, its data
// and its log go, and its incarnation never comes back. STATUS_NOT_FOUND when none is open;
// STATUS_UNAVAILABLE until a flush has covered its latest SPLIT. Never
// from a callback of that replica, nor while replica_table_each runs.
NODISCARD enum status replica_table_remove(struct replica_table *self, struct shard_id shard);
struct replica *replica_table_find(const struct replica_table *self, struct shard_id shard);
uint32_t replica_table_count(const struct replica_table *self);
// In no order; position counts from 0.
struct replica *replica_table_at(const struct replica_table *self, uint32_t position);
// Visits every replica; visit must not open or close any.
void replica_table_each(struct replica_table *self,
                        void (*visit)(void *ctx, struct replica *replica), void *ctx);

// A message of kind SUPPORT_*, LEADS, RAFT, FRONTIER, SNAPSHOT, SNAPSHOT_REPLY or DIGEST from a
// peer. owner holds body's bytes (entries may keep references).
// STATUS_CORRUPT for what does not decode (the caller counts it and may drop the connection).
NODISCARD enum status replica_table_on_message(struct replica_table *self, struct node_id from,
                                               enum peer_message_type type, struct bytes *owner,
                                               struct slice body);
// Notes a new connection to a peer: leaders ask at once what the former one has lost.
void replica_table_on_connected(struct replica_table *self, struct node_id node);
// Log writes became durable.
void replica_table_on_durable(struct replica_table *self, const struct log_completion *items,
                              uint32_t count);
// End of a loop turn: drives everything dirty until nothing is left to do at this instant.
void replica_table_turn(struct replica_table *self);
// Notes time that the loop spent working, which paces snapshots and bulk jobs.
void replica_table_note_busy(struct replica_table *self, uint64_t now_ns, uint64_t busy_ns);
// When on_time is wanted next (monotonic).
uint64_t replica_table_deadline_ns(const struct replica_table *self);
void replica_table_on_time(struct replica_table *self);

// Flushes of the state machines' store. begin notes what a flush that starts now will cover; done
// tells that it finished (or failed): logs are trimmed, and snapshots that were ingested before it
// began become the state of their replicas. begin is false when nothing changed since the last one.
bool replica_table_flush_begin(struct replica_table *self);
void replica_table_flush_done(struct replica_table *self, bool flushed);
// An ingested snapshot waits for a flush: one soon is better than one in time.
bool replica_table_flush_wanted(const struct replica_table *self);
// The trim certificate of one shard: a finished flush covered everything applied up to `flushed`
// (captured before the flush began).
// Drops what no replica needs any more. The last entry stays, because it carries the ceiling.
void replica_table_trim(struct replica_table *self, struct shard_id shard, uint64_t flushed);
// Gives every leadership away (sick disk, shutdown) and, when sick, asks for no support and never
// campaigns, until replica_table_set_sick says otherwise.
void replica_table_resign(struct replica_table *self, bool sick);
// Asserts the invariants of every replica (simulator, tests).
void replica_table_check(const struct replica_table *self);
