// SPDX-License-Identifier: Apache-2.0
// participant_internal.h - the state of a participant, shared by its files.
// Invariants: an execution is pending, or waits in the room, or has a job, or none of these.
// Ownership:  the participant owns the requests that it serves for other nodes; they never move,
//             because the table of replicas holds pointers into them.
// Thread:     the shard loop.
// See:        txn/participant/participant.h; txn/participant/README.md "Merges";
//             tests/unit/txn/participant/participant_merge_test.c; txn/participant/README.md;
//             tests/unit/txn/participant/participant_job_test.c; docs/internals/protocols/reads.md;
//             docs/internals/protocols/splits.md; docs/how-to/quotas.md;
//             tests/cluster/admin/quota_test.py
#pragma once

#include "dataplane/base/checksum.h"
#include "dataplane/replica/replica_room.h"
#include "storage/engine/engine_view.h"
#include "storage/mvcc/mvcc.h"
#include "txn/command/command.h"
#include "txn/command/command_txn.h"
#include "txn/lock/lock_escrow.h"
#include "txn/participant/participant.h"
#include "txn/participant/participant_claims.h"
#include "txn/participant/participant_latch.h"
#include "txn/participant/participant_transit.h"
#include "txn/participant/participant_window.h"

// --- In-flight writes ---
// The writes that this node has proposed and not yet seen applied, by key.
// Invariants: a lookup finds every such write of its key. It may also find others: keys are known
//             by their hashes, and the range deletes of one proposal by a span that covers them.
// Ownership:  by value in the participant, zeroed; a proposal is the caller's until it is removed.

enum { PARTICIPANT_INFLIGHT_BUCKETS = 4096 };

enum participant_write_kind {
    PARTICIPANT_MERGE_OF_PREPARE,
    PARTICIPANT_MERGE_OF_COMMIT,
    PARTICIPANT_OVERWRITE  // any write that shares no lock
};

struct participant_write {
    const struct participant_proposed *proposed;
    struct lock_escrow_share share;  // of a merge
    // private
    uint64_t hash;
    struct participant_write *next;
    struct participant_write **link;
};

struct participant_proposed {
    struct txn_id txn;
    struct hlc_ts begin;  // of a prepare
    uint32_t set_count;   // see lock_set_count
    // private
    struct bytes *range_start;  // NULL = no range delete
    struct bytes *range_end;
    uint32_t count;
    struct participant_write writes[];
};

struct participant_inflight {
    struct participant_write *buckets[PARTICIPANT_INFLIGHT_BUCKETS];
    struct participant_write *ranges;
};

// Adds a verified commit. It is the part of `prepare`, unless that is NULL.
struct participant_proposed *participant_inflight_add(struct participant_inflight *self,
                                                      struct slice commit,
                                                      const struct command_prepare_view *prepare);
// Removes and frees it. Accepts NULL.
void participant_inflight_remove(struct participant_proposed *proposed);

// Iterate over the writes of one kind to a key, in no order. NULL follows the last.
const struct participant_write *participant_inflight_first(const struct participant_inflight *self,
                                                           enum participant_write_kind kind,
                                                           struct slice key);
const struct participant_write *participant_inflight_next(const struct participant_write *write);
// Returns whether an overwrite or a range delete may replace the key's value.
bool participant_inflight_overwrites(const struct participant_inflight *self, struct slice key);
// Returns whether a write of any kind may change the key's value.
bool participant_inflight_writes(const struct participant_inflight *self, struct slice key);

// --- Scans ---
// The part of a read that looks at versions: from a request and its snapshot to encoded rows.
// Invariants: a walk uses nothing but its own fields, so it gives the same rows on any thread.
// Ownership:  the caller owns the rows, and lends all else.
// Thread:     any, one at a time.

// The keys of a shard; an empty end is unbounded.
struct participant_range {
    struct bytes *start;
    struct bytes *end;
};

static inline struct participant_range participant__range(const struct shard_descriptor *shard) {
    return (struct participant_range){shard->start, shard->end};
}
static inline bool participant__in_range(struct participant_range range, struct slice key) {
    return slice_compare(bytes_slice(range.start), key) <= 0 &&
           shard_before_end(key, bytes_slice(range.end));
}

struct participant_walk {
    enum command_kind kind;
    struct slice payload;
    struct participant_range range;
    struct mvcc_reader *reader;
    struct hlc_ts timestamp;  // the snapshot
    struct hlc_ts contact;    // see participant_exec
    struct hlc_ts gc;
    // What the walk has found.
    struct buf rows;
    struct hlc_ts uncertain;
    struct hlc_ts soonest;  // the first expiry among the rows; zero = none
    uint64_t resume;        // where a scan resumes; 0 = it has ended
    enum status status;     // not OK: the request is refused with `detail`
    const char *detail;
};

// Returns a number for a key at which a page begins; never 0.
static inline uint64_t participant__place(struct slice key) {
    return hash64(key, 0) | UINT64_C(1) << 63;
}
// Walks from the beginning, whatever an earlier walk has found.
void participant__walk(struct participant_walk *self);
// participant_versions.c
NODISCARD enum status participant__version_rows(struct participant_walk *self,
                                                const char **out_detail);

// --- Executions ---

struct participant_served {
    struct participant_exec exec;
    struct node_id from;
    uint64_t id;
    struct story story;
    struct participant_served *next;  // in `running` or `served_free`
};

enum {
    PARTICIPANT_RESUMES = 256,
    PARTICIPANT_SPARES_MAX = 64,
    PARTICIPANT_SPARE_SIZE_MAX = 1 << 16,
};

// A recent merge. Gateways learn of older ones from the catalog.
struct participant_union {
    struct shard_id left;
    struct shard_id right;
};
enum { PARTICIPANT_UNIONS_MAX = 32 };

enum { PARTICIPANT_TIMED_WAITS = 256 };

// A commit that waits for locks. Another one may take its slot after `until_ns`.
struct participant_wait {
    struct txn_id txn;
    uint64_t since_ns;
    uint64_t until_ns;
};

enum { PARTICIPANT_HANDOFFS = 1024 };

// A client's lock that has been contended. A collision in the table only makes a race unfair.
struct participant_handoff {
    uint64_t lock_hash;       // 0 = the slot is free
    struct node_id previous;  // the gateway that had the last turn
    struct node_id next;      // 0 = none has lost a race since
    uint64_t forfeit_ns;      // after this, `next` loses a turn that it misses
    uint64_t held_until_ns;   // the lock is known to be held until then
    uint64_t free_ns;         // and is free then, unless it is renewed
    struct node_id owner;     // the gateway of the latest acquisition
    uint64_t taken_ns;        // when that was applied
    // The latest release or attempt on the free lock, while it is pending. It is only compared.
    const struct participant_exec *pending;
};

// A large result that was sent. A collision in the table costs only a copy.
struct participant_sent {
    struct node_id to;
    uint64_t call;  // the request ID without its attempt
    struct participant_transit transit;
};
enum { PARTICIPANT_SENT_MAX = 1024, PARTICIPANT_RUNNING_BUCKETS = 4096 };

// A node to which the round trip was recently short. A collision in the table forgets that.
struct participant_neighbor {
    struct node_id node;
    uint64_t until_ns;
};
enum { PARTICIPANT_NEIGHBORS = 128 };

struct participant {
    struct participant_config config;
    uint8_t retry_after[sizeof(uint32_t)];  // payload of the latest OVERLOADED
    char fence_text[96];                    // detail of the latest refusal by a fence
    char store_text[160];                   // detail of the latest failed read of the store
    char sets_text[128];                    // detail of the latest refusal of large sets
    struct participant_peers peers;
    struct participant_ticks ticks;
    struct participant_served *served;
    struct participant_served *served_free;
    uint32_t served_count;  // slots that were ever used; the rest is untouched memory
    struct fair_pool serving;
    struct participant_windows windows;
    struct participant_sent sent[PARTICIPANT_SENT_MAX];
    // The requests being served, hashed by gateway and call.
    struct participant_served *running[PARTICIPANT_RUNNING_BUCKETS];
    struct buf message;      // being encoded for sending
    struct buf descriptors;  // delta of an answer being made
    struct buf spares[PARTICIPANT_SPARES_MAX];
    uint32_t spare_count;
    uint32_t pending;  // executions that the table of replicas holds
    struct waitroom *room;
    struct participant_claims claims;
    struct participant_reservation *reservations;            // by shard
    struct participant_wait waits[PARTICIPANT_TIMED_WAITS];  // by a hash of shard and id
    struct participant_handoff handoffs[PARTICIPANT_HANDOFFS];
    struct participant_neighbor neighbors[PARTICIPANT_NEIGHBORS];
    struct participant_latches latches;
    struct participant_inflight inflight;
    struct participant_pause *pauses;  // of shards that are about to split or merge
    struct participant_union unions[PARTICIPANT_UNIONS_MAX];
    uint32_t union_count;
    size_t kept_size;                   // payloads of requests that wait
    struct fair_pool waiting;           // see participant_waiting_pool
    struct participant_job *jobs;       // that are not abandoned
    struct participant_batch *batches;  // the point reads of this turn, oldest first
    uint32_t busy_batches;              // how many more may be offloaded although they are small
    struct engine_view cache;           // of the store, for reads on the loop
    struct mvcc_reader *cache_reader;   // NULL until a read needs it
    uint64_t resumes[PARTICIPANT_RESUMES];  // of long jobs, each at its remainder
    uint64_t chores_due_ns;
    uint64_t aborts_paid_ns;  // when the rate limit will have covered all abort records so far
    bool limits_aborts;
    bool closing;
    struct participant_stats stats;
};

static inline uint64_t participant__now(const struct participant *self) {
    return env_now(self->config.env);
}
static inline uint64_t participant__wall(const struct participant *self) {
    return env_wall_us(self->config.env);
}
static inline uint64_t participant__farthest_ns(const struct participant *self,
                                                struct shard_id shard) {
    return self->peers.farthest_ns(self->peers.ctx, shard);
}
static inline struct node_id participant__gateway(const struct participant_exec *self) {
    return self->lasting ? self->participant->config.self
                         : ((const struct participant_served *)self)->from;
}
static inline bool participant__has_lease(const struct replica *replica) {
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    return frontiers.lease_remaining_us > 0;
}

// --- participant_order.c ---

// Takes a floor if the request asks for one. Returns whether that holds the request up: it then
// waits, or *out_ended says that `out` is its response.
bool participant__awaits_floor(struct participant_exec *self, struct replica *replica,
                               struct command_response *out, bool *out_ended);
// Refuses a request that cannot reach its floor within one attempt. Another attempt would begin
// with a new floor and get no further, so this asks the gateway to take one that lasts.
void participant__hand_back_floor(const struct participant_exec *self,
                                  struct command_response *out);
void participant__floor_end(struct participant_exec *self);
// Begins to publish the timestamp of the commit or prepare that has just been proposed.
void participant__publish_proposal(const struct participant_exec *self, struct replica *replica);
// Publishes the timestamp if that takes no message. Returns the watermark for the response.
struct hlc_ts participant__publish(const struct participant_exec *self,
                                   const struct replica *replica, struct hlc_ts timestamp);

// --- participant_exec.c ---

// Executes a request that waited, from the beginning.
NODISCARD bool participant__exec_again(struct participant_exec *self, struct command_response *out);
// Calls `done` of an execution that did not end at once.
void participant__exec_answer(struct participant_exec *self,
                              const struct command_response *response);
// Until when a request waits for a leader that cannot serve yet; then the gateway backs off.
uint64_t participant__ready_until_ns(const struct participant_exec *self);
void participant__refuse(struct command_response *out, enum status status, const char *detail);
// Completes what a status of the replica leaves out.
void participant__answer_route(struct participant_exec *self, enum status status,
                               struct command_response *out);
struct replica *participant__replica(const struct participant_exec *self);
// Locks of the shard on this node, whoever leads it; NULL = none.
const struct lock_table *participant__locks(const struct participant_exec *self);
struct buf participant__buf_take(struct participant *self);
// Takes the report of the table of replicas. Returns false when the participant is closing: the
// execution has ended then, and may be freed.
NODISCARD bool participant__reported(struct participant_exec *self);
// Records why a pending execution waits, for the latency breakdown.
void participant__note_pending(const struct participant_exec *self);

// --- participant_abort_limit.c ---

bool participant__aborts_exhausted(const struct participant *self);
// Charges verified resolutions to the rate limit. Returns true if *out refuses them instead.
NODISCARD bool participant__refuses_aborts(struct participant_exec *self,
                                           const struct replica *replica,
                                           struct command_response *out);

// --- participant_propose.c: what goes through the log ---

// Notes that the table of replicas holds the proposal.
void participant__note_proposed(struct participant_exec *self);
// Returns whether an earlier request with this id may still commit.
bool participant__is_undecided(const struct participant_exec *self, const struct replica *replica,
                               struct txn_id txn);
// Proposes `entry`, or without one the payload.
NODISCARD bool participant__propose(struct participant_exec *self, struct replica *replica,
                                    struct command_response *out);
NODISCARD bool participant__exec_commit(struct participant_exec *self, struct replica *replica,
                                        struct command_response *out);
NODISCARD bool participant__exec_prepare(struct participant_exec *self, struct replica *replica,
                                         struct command_response *out);
NODISCARD bool participant__exec_resolve(struct participant_exec *self, struct replica *replica,
                                         struct command_response *out);

// --- participant_entry_size.c: the memory that applying an entry takes ---

// Refuses a verified commit whose sets would exceed the memory limit. Returns whether it did.
NODISCARD bool participant__refuses_sets(struct participant_exec *self,
                                         const struct replica *replica, struct slice commit,
                                         struct command_response *out);
// Proposes as many of the verified resolutions as fit. The gateway resends those without an answer.
NODISCARD bool participant__propose_resolutions(struct participant_exec *self,
                                                struct replica *replica,
                                                struct command_response *out);

// --- participant_merge.c: merges beside undecided transactions ---

enum participant_merges {
    PARTICIPANT_MERGES_UNSHARED,   // no undecided transaction merges the same keys
    PARTICIPANT_MERGES_SAFE,       // some do, but how they end changes no result
    PARTICIPANT_MERGES_NO_EFFECT,  // the entry writes nothing, however they end
    PARTICIPANT_MERGES_DEPEND      // it must not be proposed yet
};

// A transaction in the way of a request, and the key of the request where it is.
struct participant_blocker {
    struct txn_id txn;
    struct hlc_ts begin;
    struct slice key;
};

// Checks the merges of a verified commit; sets *out for DEPEND. SAFE and NO_EFFECT hold only if no
// lock conflicts with the commit.
enum participant_merges participant__check_merges(const struct participant_exec *self,
                                                  struct slice commit,
                                                  struct participant_blocker *out);

// --- participant_claim.c: keys claimed for interactive transactions ---

NODISCARD bool participant__exec_claim(struct participant_exec *self, struct replica *replica,
                                       struct command_response *out);
// A commit (verified) that writes what another transaction holds waits a while and is then executed
// again. False when it does not.
// *out_ended: it was answered instead, to come again.
NODISCARD bool participant__waits_for_claim(struct participant_exec *self, struct txn_id txn,
                                            struct slice commit, struct command_response *out,
                                            bool *out_ended);
// A prepare does not pass the claim of an older transaction that is starving. It waits if it holds
// no locks elsewhere. Otherwise the caller must abort it, and `out` describes the claim.
enum participant_yield { PARTICIPANT_PROCEEDS, PARTICIPANT_WAITS, PARTICIPANT_ABORTS };
struct participant_blocker;
enum participant_yield participant__yield_to_starving(struct participant_exec *self,
                                                      const struct command_prepare_view *prepare,
                                                      struct participant_blocker *out);

// --- participant_reserve.c: keys that a join or a starving commit waits for ---

// Call it before a request waits for a lock. `depends`: it waits for other merges of its keys.
void participant__reserve(struct participant_exec *self, struct slice commit, bool depends);
void participant__unreserve(struct participant_exec *self, struct txn_id txn);
void participant__expire_reservations(struct participant *self, uint64_t now_ns);
// As participant__yield_to_starving, for the keys that an older commit has reserved.
enum participant_yield participant__yield_to_reservation(struct participant_exec *self,
                                                         const struct command_prepare_view *prepare,
                                                         struct participant_blocker *out);

// --- participant_handoff.c: gateways take turns at the locks of clients ---

// Takes a verified commit that has just been opened. Returns true if it now waits.
NODISCARD bool participant__awaits_turn(struct participant_exec *self,
                                        const struct command_commit_reader *commit);
// Call the first once a commit is pending, and the second with its result, even a failure.
void participant__note_lock_proposal(const struct participant_exec *self);
void participant__note_lock_use(const struct participant_exec *self, enum status applied);

// --- participant_read.c ---

// READ, SCAN and TXN_STATUS; replica may lead or not.
NODISCARD bool participant__exec_read(struct participant_exec *self, struct replica *replica,
                                      struct command_response *out);
NODISCARD bool participant__exec_tick(struct participant_exec *self, struct replica *replica,
                                      struct command_response *out);

// Resumes a read whose job has finished scanning, and may take its rows. Returns as above.
NODISCARD bool participant__read_returned(struct participant_exec *self,
                                          struct participant_walk *walk,
                                          struct command_response *out);

// --- participant_job.c: walks off the loop ---

// Returns the reader for one walk on the loop, which shows everything applied. Where there are
// jobs, it says STATUS_NOT_CACHED before it waits for the disk or walks far.
struct mvcc_reader *participant__loop_reader(struct participant *self);
void participant__loop_reader_end(struct participant *self);
// Returns whether a scan starts where a long job's page recently ended, and forgets that position.
bool participant__continues_long_scan(struct participant_exec *self);
// Returns whether a read has more keys than the loop, or a batch, would look up.
bool participant__has_many_keys(const struct participant_exec *self);
// Has a job make the walk, and gives it the walk's rows. True when there is no room for one: *out
// says so.
NODISCARD bool participant__job_start(struct participant_exec *self,
                                      const struct participant_walk *walk, bool is_long,
                                      struct command_response *out);
// Abandons the job of an execution, if it has one.
void participant__job_end(struct participant_exec *self);
void participant__jobs_on_time(struct participant *self, uint64_t now_ns);

// --- participant_batch.c: the point reads of a turn as one job ---

// Queues the walk for participant_turn and takes its rows. False if it is not to be batched.
NODISCARD bool participant__batch_add(struct participant_exec *self,
                                      const struct participant_walk *walk);
// Frees the queued reads, which must all be abandoned.
void participant__batch_drop(struct participant *self);

// --- participant_park.c: requests that wait for their turn ---

void participant__park_create(struct participant *self);
void participant__park_destroy(struct participant *self);
// The request waits until `holder` is resolved on its shard, and is then executed again. True when
// it cannot wait: *out says so.
NODISCARD bool participant__park(struct participant_exec *self, struct txn_id holder,
                                 struct command_response *out);
// The same for time alone: it is executed again after `after_ns`, unless `until_ns` has passed.
// False when it does not wait: the caller answers.
NODISCARD bool participant__park_for(struct participant_exec *self, uint64_t after_ns,
                                     uint64_t until_ns);
// Likewise, but a read is executed again as soon as the replica applies or closes more.
NODISCARD bool participant__await_progress(struct participant_exec *self, struct replica *replica,
                                           uint64_t until_ns);
// The request waits in line under a name, until again_ns at the latest. False when it does not
// wait.
NODISCARD bool participant__park_in_line(struct participant_exec *self, enum waitroom_line line,
                                         struct txn_id name, uint64_t again_ns);
// Nothing happened, and this node still leads: the gateway comes again. `line` identifies what
// blocked it.
void participant__answer_later(const struct participant_exec *self, enum waitroom_line line,
                               struct command_response *out);
// Ends a wait and releases what it held.
void participant__park_end(struct participant_exec *self);
// Copies a payload that would go with this turn. False when there is no room for it.
NODISCARD bool participant__keep(struct participant_exec *self);
// The room was left, but what is kept is still wanted.
void participant__unkeep(struct participant_exec *self);

// --- participant_rows.c ---

// participant_versions.c
bool participant__versions_blocked(const struct participant_exec *self,
                                   const struct lock_table *locks, struct hlc_ts limit,
                                   struct lock_conflict *out);
// True when a prepared write at or below `limit` lies on what the read or scan wants.
bool participant__read_blocked(struct participant_exec *self,
                               const struct shard_descriptor *descriptor, struct hlc_ts limit,
                               struct lock_conflict *out);

// --- participant_stale.c ---

// Returns true, and the answer, if the commit has read a key that has changed since. For the part
// of a prepare, only contended keys count.
bool participant__is_stale(const struct participant_exec *self, struct txn_id txn,
                           struct slice commit, struct command_txn_answer *out);

// --- participant_outbox.c ---

NODISCARD bool participant__exec_acts(struct participant_exec *self, struct replica *replica,
                                      struct command_response *out);
// Refuses a request that adds a message to a closed or deleted topic. Returns whether it did.
NODISCARD bool participant__refuses_topic(const struct participant_exec *self, uint32_t topic,
                                          struct command_response *out);
// Likewise for a verified commit, also if it adds to a full outbox.
NODISCARD bool participant__refuses_emits(const struct participant_exec *self, struct txn_id txn,
                                          struct slice commit, bool relays,
                                          struct command_response *out);
// The rows of COMMAND_EXPORT, the locks that it waits for, and COMMAND_IMPORT.
NODISCARD enum status participant__export_rows(struct participant_exec *self,
                                               const char **out_detail);
bool participant__export_blocked(const struct participant_exec *self,
                                 const struct lock_table *locks, struct lock_conflict *out);
bool participant__exec_import(struct participant_exec *self, struct replica *replica,
                              struct command_response *out);
// The rows of COMMAND_OUTBOX and COMMAND_TALLY, and the locks that they wait for.
NODISCARD enum status participant__effect_rows(struct participant_exec *self,
                                               const struct shard_descriptor *descriptor,
                                               const char **out_detail);
bool participant__effects_blocked(struct participant_exec *self, const struct lock_table *locks,
                                  struct hlc_ts limit, struct lock_conflict *out);

// --- participant_retain.c ---

NODISCARD bool participant__exec_retain(struct participant_exec *self, struct replica *replica,
                                        struct command_response *out);
// Completes the answer to a COMMAND_RETAIN whose status is set.
void participant__answer_space(struct participant_exec *self, struct command_response *out);

// --- participant_fence.c: each function returns true when *out is the answer ---

const struct command_fence *participant__fence(const struct participant_exec *self);
NODISCARD bool participant__exec_fence(struct participant_exec *self, struct replica *replica,
                                       struct command_response *out);
NODISCARD bool participant__fence_stops_write(const struct participant_exec *self,
                                              struct txn_id txn, struct slice commit,
                                              struct command_response *out);
// Call it once the read has its timestamp.
NODISCARD bool participant__fence_stops_read(struct participant_exec *self,
                                             const struct replica *replica,
                                             struct command_response *out);
// Takes the status of the request's applied entry.
NODISCARD bool participant__fence_refused(const struct participant_exec *self, enum status applied,
                                          struct command_response *out);

// --- participant_cede.c, participant_split.c, participant_pause.c ---

NODISCARD bool participant__exec_cede(struct participant_exec *self, struct replica *replica,
                                      struct command_response *out);
// Returns the shard that has recently absorbed `right`, or NULL.
const struct shard_descriptor *participant__union_of(const struct participant *self,
                                                     struct shard_id right);
NODISCARD bool participant__exec_split(struct participant_exec *self, struct replica *replica,
                                       struct command_response *out);
// Holds a new prepare back while its shard is about to split, and returns whether it did.
// *out_ended: it was answered instead, to come again.
NODISCARD bool participant__waits_for_split(struct participant_exec *self, struct txn_id txn,
                                            struct command_response *out, bool *out_ended);
void participant__end_pause(struct participant *self, struct shard_id shard);
void participant__end_pauses(struct participant *self);

// --- Read jobs ---
// One read that runs off the shard loop, alone or in a batch.
// Invariants: a job that is not abandoned is attached to its execution.
// Ownership:  a job owns all that it reads except the store; `job.done` frees or resubmits it.
// Thread:     the shard loop; `walk` belongs to the thread that runs the job.

struct participant_job {
    struct job job;                 // first
    struct participant_exec *exec;  // unless it is abandoned
    struct participant_job *next;   // of the participant
    struct participant_job **link;
    struct engine *store;
    struct participant_walk walk;
    uint8_t payload[];
};

// Returns an attached job that has not been submitted. It takes the walk's rows.
struct participant_job *participant__job_create(struct participant_exec *exec,
                                                const struct participant_walk *walk,
                                                enum job_rank rank);
// Resets the view's allowance to that of one short read.
void participant__allow_little(struct engine_view *view);

// --- Draining ---
// Holds back new prepares while a shard drains for a split or a merge.
// Invariants: a shard has at most one pause. It ends by its time if its request goes away.
// Ownership:  the participant owns the pauses.

struct participant_pause {
    struct participant_pause *next;
    struct shard_id shard;
    struct shard_id right;  // of a split; 0 for a merge
    struct bytes *key;      // of a split
    uint64_t since_ns;
    uint64_t until_ns;
};

// Returns the shard's pause, which may have timed out, or NULL.
struct participant_pause *participant__pause(struct participant *self, struct shard_id shard);
struct participant_pause *participant__begin_pause(struct participant *self, struct shard_id shard,
                                                   uint64_t duration_ns);
// Ends the pause, and describes the failure.
void participant__pause_timed_out(struct participant *self, const struct participant_pause *pause,
                                  struct err *err);
// Whether a transaction is prepared in the request's shard, or on its way through the log.
bool participant__has_prepared(const struct participant_exec *self);

// Both return whether the request has been answered. One that cannot wait is told to retry.
bool participant__wait_a_moment(struct participant_exec *self, const char *why,
                                struct command_response *out);
// The same after STATUS_NOT_CACHED. It discards the rows and *out first.
bool participant__wait_for_read(struct participant_exec *self, struct command_response *out);
bool participant__refuse_with(struct participant_exec *self, const struct err *err,
                              struct command_response *out);

// --- Quotas ---
// The writes that a keyspace over its storage quota still accepts.
// Invariants: they free space, or belong to work that must finish.
// Ownership:  borrows the commit, which has been verified.

// Takes a commit or a part of one, which the shard's fence has admitted.
bool participant__is_exempt_from_quota(const struct participant_exec *self, struct slice commit);
