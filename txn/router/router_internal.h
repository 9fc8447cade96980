// SPDX-License-Identifier: Apache-2.0
// router_internal.h - the table of calls, shared by the files of the router.
// Invariants: a slot is in the free list, or has a call, or waits for its execution (exec.pending);
//             a slot is in a list of waiters exactly when its state is WAITING; its timer is in the
//             heap exactly when it has a call.
// Ownership:  the router owns everything; slots never move, because the table of replicas holds
//             pointers into them.
// Thread:     the shard loop.
// See:        txn/router/router.h
#pragma once

#include "dataplane/base/heap.h"
#include "txn/participant/participant_transit.h"
#include "txn/router/router.h"
#include "txn/router/router_clock.h"
#include "txn/router/router_route.h"
#include "txn/router/router_silence.h"

enum router_slot_state {
    ROUTER_SLOT_FREE,
    ROUTER_SLOT_LOCAL,
    ROUTER_SLOT_REMOTE,
    ROUTER_SLOT_WAITING,
    ROUTER_SLOT_ENDED
};

// No node holds such a shard: whoever is asked for it says so, and what its clock is.
#define ROUTER_NO_SHARD ((struct shard_id){UINT64_MAX})

// What a call knows about its timed-out requests. The masks have a bit for each node.
struct router_probes {
    uint64_t unanswered;    // the request or its result may still be in transit
    uint64_t rounds;        // flips when the request times out, which voids earlier probes
    struct node_id leader;  // the latest node that seemed to lead
    bool seeks_leader;      // the request is too large to try on followers
    bool is_probing;        // the latest remote attempt is a probe
};

struct router_slot {
    struct participant_exec exec;  // first
    struct router *router;
    struct heap_node timer;
    struct router_call *call;  // NULL when FREE or ENDED
    enum router_slot_state state;
    uint64_t generation;    // changes with each call: late answers to an earlier one do not match
    struct shard_id shard;  // of the last route; 0 = none found
    uint64_t epoch;
    struct node_id target;  // of the last attempt
    struct node_id avoid;
    struct node_id silent;  // the first whose attempt timed out since a leader answered
    uint64_t retry_at_ns;
    uint64_t started_ns;  // of a commit
    uint64_t asked_ns;    // when the attempt under way was sent
    uint64_t attempt_until_ns;
    struct participant_transit transit;  // of its request
    struct router_probes probes;
    uint64_t patient_ns;  // TXN_STATUS: the caller hears by then that there is no outcome
    uint32_t attempts;
    uint32_t hops;
    uint32_t waits;
    bool maybe_applied;
    bool anywhere;            // any replica may serve it, and none has refused yet
    enum status last_status;  // of the last answer, for the text at the deadline
    bool leader_in_doubt;     // the latest answer of a leader was about its clock
    bool too_stale;  // a follower refused because of the maximum read age, and no leader answered
    struct router_slot *next;   // free list, or list of waiters
    struct router_slot **link;  // what points to this waiter
};

enum { ROUTER_WAITER_BUCKETS = 1024 };

struct router {
    struct router_config config;
    struct router_slot *slots;
    struct router_slot *slots_free;
    uint32_t slot_count;  // that were ever used; the rest is untouched memory
    uint32_t slot_count_max;
    uint64_t first_generation;
    struct fair_pool calls;  // slots that are not free
    struct heap timers;
    struct router_slot *waiters[ROUTER_WAITER_BUCKETS];  // by shard
    struct router_silences silences;
    struct router_clocks clocks;
    struct buf message;  // being encoded for sending
    uint32_t ended;      // slots that are ENDED
    bool closing;
    uint64_t boot;
    uint64_t sequence;
    uint32_t rotor;
    struct node_id catalog_leader;  // freshest hint
    uint64_t catalog_term;
    struct router_stats stats;
};

// Returns whether the call is a read that needs no leader.
bool router__may_go_anywhere(const struct router_call *call);
// Frees the router once it is closing and the participant holds none of its slots.
void router__free_if_closed(struct router *self);

static inline uint64_t router__now(const struct router *self) {
    return env_now(self->config.env);
}
static inline uint64_t router__wall(const struct router *self) {
    return env_wall_us(self->config.env);
}

// --- router_target.c: whom to ask ---

// Chooses shard and target of the next attempt; target 0 = nobody to ask now. False when the call
// ended here.
NODISCARD bool router__route(struct router_slot *slot);
// The longest round trip from here to a replica of the shard.
uint64_t router__farthest_ns(const struct router *self, struct shard_id shard);
// The key by which the call is routed. False when its payload makes no sense.
NODISCARD bool router__routing_key(const struct router_call *call, uint8_t out[SHARD_KEY_SIZE_MAX],
                                   struct slice *out_key);

// --- router_probe.c: when a request may be resent ---

// The attempt at slot->target has timed out.
void router__probe_note_timeout(struct router_slot *slot);
// Turns the request into a probe, unless slot->target may get it.
void router__probe_if_needed(struct router_slot *slot, struct command_request *request);
// Returns false if the probe was sent before the latest request that timed out on that node.
NODISCARD bool router__probe_note_response(struct router_slot *slot, struct node_id from,
                                           const struct command_response *response);

// --- router_clock.c: clocks that lead this one ---

// Names the answers to a question that no call asked: the last place of the table, in no use.
#define ROUTER_CLOCK_QUESTION UINT64_MAX

// Moves this node's clock to the peer's, if that is to be followed.
NODISCARD enum participant_belief router__follow(struct router *self, struct node_id from,
                                                 struct hlc_ts hlc);
bool router__wall_agrees(void *router, struct node_id node);
// The answer to that question.
void router__clock_said(struct router *self, struct node_id from, struct hlc_ts hlc);

// --- router_call.c ---

struct router_slot *router__slot_of_call(const struct router *self, const struct router_call *call);
// Notes an event of a commit of one shard; of other calls, nothing.
void router__trace_commit(const struct router_slot *slot, struct trace_event event);
// One attempt after the other until the call ended, waits, or is under way.
void router__drive(struct router_slot *slot);
// Ends the call; the slot is free, or ENDED while its execution is pending.
void router__finish(struct router_slot *slot, const struct router_result *result);
// Ends a call whose keys lie in several shards, or gives it back to its caller.
void router__give_back(struct router_slot *slot);
// Ends the call without anything that a shard said.
void router__finish_text(struct router_slot *slot, enum status status, const char *detail);
// The deadline passed or the caller went away: `otherwise`, or UNKNOWN_OUTCOME.
void router__give_up(struct router_slot *slot, enum status otherwise);
// Waiting for a retry at that time.
void router__wait_until(struct router_slot *slot, uint64_t at_ns);
// The head of the list of waiters in which those of the shard are.
struct router_slot **router__waiters(struct router *self, struct shard_id shard);
void router__timer_fired(struct router_slot *slot);
// An execution for a call ended.
void router__exec_done(struct participant_exec *exec, const struct command_response *response);

// --- router_waits.c: the story of a call ---

// The route is chosen: slot->target is asked now, if there is one.
void router__note_attempt(struct router_slot *slot, uint64_t now_ns);
// An answer came, to the present attempt or to an earlier one.
void router__note_answer(struct router_slot *slot, struct node_id from,
                         const struct command_response *response);
// Returns what the back-off after that answer waits for.
enum command_wait router__pause_cause(const struct command_response *response, bool locked);
