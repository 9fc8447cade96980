// SPDX-License-Identifier: Apache-2.0
// A keyspace delays others through its work in flight, which fills the turns, logs and links that
// they share. A lane limits that work for one keyspace and leader. Each commit has a pass:
//
//   WAITING --> IN_WINDOW --> OVERDUE      a call can end in any state
//
// Latency indicates overload. A busy loop would not: it misses a saturated disk, and is half idle
// as soon as the windows work.
//
// Answers arrive in callbacks of the router, which must not start calls, so a timer starts waiters.
#include "txn/gateway/gateway_share.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/metrics.h"
#include "txn/gateway/gateway_internal.h"

#define ACTIVE_NS   UINT64_C(10000000000)  // how long a keyspace stays active after a call
#define TARGET_NS   UINT64_C(20000000)     // latency that a window aims at, without round trips
#define GRACE_NS    UINT64_C(30000000)     // after the target, until a commit is overdue
#define BYTE_NS     UINT64_C(1000)         // more grace for each byte
#define BYTE_NS_MAX UINT64_C(1000000000)
#define SILENCE_NS  UINT64_C(500000000)   // after the target, until a lane counts as blocked
#define IDLE_NS     UINT64_C(1000000000)  // until an unused lane is freed

struct lane_key {
    uint32_t keyspace;
    uint32_t leader;
    uint32_t is_large;        // a blocked large commit can fill its window for a second
    uint32_t is_conditional;  // so that lock renewals do not wait behind bulk writes
};

struct gateway_lane {
    struct lane_key key;
    struct gateway *gateway;
    uint64_t target_ns;
    uint64_t used_size;
    uint64_t extra_size;  // by which the window has grown
    uint64_t moved_ns;    // when it last made progress, or the first waiter came
    uint32_t pass_count;
    struct gateway_pass *waiters;  // in order of arrival
    struct gateway_pass *started;  // the other passes, oldest first
    struct timer timer;
    UT_hash_handle hh;
};

enum pass_state { PASS_WAITING, PASS_IN_WINDOW, PASS_OVERDUE };

struct gateway_pass {
    struct router_call *call;
    void (*done)(struct router_call *call, const struct router_result *result);  // the caller's
    struct gateway_lane *lane;
    enum pass_state state;
    uint64_t cost;
    uint64_t since_ns;  // when it began to wait, or started
    struct timer timer;
    struct gateway_pass *prev;
    struct gateway_pass *next;
    UT_hash_handle hh;
};

// --- Active keyspaces ---

static void note(struct gateway_share *self, uint32_t keyspace, uint64_t now_ns) {
    const uint32_t serial = shard_keyspace_serial(keyspace);
    if (serial != self->latest) { self->others_until_ns = self->latest_until_ns; }
    self->latest = serial;
    self->latest_until_ns = now_ns + ACTIVE_NS;
}

static bool is_shared(const struct gateway_share *self, uint64_t now_ns) {
    return now_ns < self->others_until_ns;
}

// --- Windows ---

// The smallest window grows with distance, so that it allows the same rate everywhere.
static bool fits(const struct gateway_pass *pass) {
    const struct gateway_lane *lane = pass->lane;
    const uint64_t size = lane->gateway->share.config.window_size * (lane->target_ns / TARGET_NS);
    return lane->used_size == 0 || lane->used_size + pass->cost <= size + lane->extra_size;
}

// The pass may be gone when this returns.
static void enter_window(struct gateway_pass *pass, uint64_t now_ns) {
    struct gateway *gateway = pass->lane->gateway;
    const uint64_t bytes_ns = min_u64(pass->call->payload.size * BYTE_NS, BYTE_NS_MAX);
    pass->state = PASS_IN_WINDOW;
    pass->since_ns = now_ns;
    pass->lane->used_size += pass->cost;
    DL_APPEND(pass->lane->started, pass);
    heap_put(&gateway->share.timers, &pass->timer.node,
             now_ns + pass->lane->target_ns + GRACE_NS + bytes_ns);
    gateway_start(gateway, pass->call);
}

// A full window settles where half of its commits meet the target.
static void leave_window(struct gateway_pass *pass, bool is_served, uint64_t now_ns) {
    struct gateway_lane *lane = pass->lane;
    ASSERT(pass->state == PASS_IN_WINDOW);
    ASSERT(lane->used_size >= pass->cost);
    lane->used_size -= pass->cost;
    if (now_ns - pass->since_ns > lane->target_ns) {
        lane->extra_size -= min_u64(lane->extra_size, pass->cost / 2);
    } else if (is_served && lane->waiters != NULL) {
        lane->extra_size += pass->cost / 2;
    }
}

// --- Waiting ---

// An overloaded leader keeps serving commits. Silence means that they wait for a lock or another
// shard, which those behind them may not need.
static uint64_t blocked_at_ns(const struct gateway_lane *lane) {
    return lane->moved_ns + lane->target_ns + SILENCE_NS;
}

// Overload delays all commits alike, so one that was overtaken by this much is blocked.
static bool overtakes_blocked(const struct gateway_pass *pass) {
    return pass->since_ns > pass->lane->started->since_ns + SILENCE_NS;
}

// A window may be too small, as on a slow disk, so a waiter starts anyway while it has time.
static void begin_wait(struct gateway_pass *pass, uint64_t now_ns) {
    struct gateway *gateway = pass->lane->gateway;
    struct router_call *call = pass->call;
    const uint64_t left_ns = max_u64(call->deadline_ns, now_ns) - now_ns;
    const uint64_t reserved_ns = left_ns / 2;
    pass->state = PASS_WAITING;
    pass->since_ns = now_ns;
    call->id = GATEWAY_ID_QUEUE;
    call->recut_ctx = gateway;
    call->maybe_applied = false;
    if (pass->lane->waiters == NULL) {
        pass->lane->moved_ns = now_ns;
        timer_by(&gateway->share.timers, &pass->lane->timer, blocked_at_ns(pass->lane));
    }
    DL_APPEND(pass->lane->waiters, pass);
    heap_put(&gateway->share.timers, &pass->timer.node, now_ns + left_ns - reserved_ns);
    story_turn(call->story, now_ns, COMMAND_WAIT_OVERLOAD);
}

static void end_wait(struct gateway_pass *pass, uint64_t now_ns) {
    ASSERT(pass->state == PASS_WAITING);
    DL_DELETE(pass->lane->waiters, pass);
    pass->call->id = 0;
    metrics_observe(METRIC_gateway_share_wait_duration_seconds, NULL, now_ns - pass->since_ns);
    story_turn(pass->call->story, now_ns, COMMAND_WAIT_NODE);
}

// --- Lanes ---

static void destroy_lane(struct gateway_share *self, struct gateway_lane *lane) {
    ASSERT(lane->pass_count == 0);
    ASSERT(lane->used_size == 0);
    ASSERT(lane->started == NULL);
    timer_stop(&self->timers, &lane->timer);
    HASH_DEL(self->lanes, lane);
    mem_free(lane);
}

static void on_lane_timer(void *ctx) {
    struct gateway_lane *lane = ctx;
    struct gateway_share *share = &lane->gateway->share;
    const uint64_t now_ns = gateway__now(lane->gateway);
    if (lane->pass_count == 0) {
        destroy_lane(share, lane);
        return;
    }
    const bool starts_all = !is_shared(share, now_ns) || now_ns >= blocked_at_ns(lane);
    while (lane->waiters != NULL && (starts_all || fits(lane->waiters))) {
        struct gateway_pass *first = lane->waiters;
        end_wait(first, now_ns);
        enter_window(first, now_ns);
    }
    if (lane->waiters != NULL) { timer_by(&share->timers, &lane->timer, blocked_at_ns(lane)); }
}

static void schedule_lane(struct gateway_lane *lane, uint64_t now_ns) {
    struct heap *timers = &lane->gateway->share.timers;
    if (lane->waiters != NULL) {
        timer_by(timers, &lane->timer, TIMER_AT_ONCE);
    } else if (lane->pass_count == 0) {
        heap_put(timers, &lane->timer.node, now_ns + IDLE_NS);
    }
}

static struct gateway_lane *lane_of(struct gateway *self, const struct lane_key *key) {
    struct gateway_lane *lane = NULL;
    HASH_FIND(hh, self->share.lanes, key, sizeof(*key), lane);
    if (lane != NULL) { return lane; }
    lane = mem_alloc(sizeof(*lane));
    *lane = (struct gateway_lane){*key, self, .timer = {.fire = on_lane_timer, .ctx = lane}};
    HASH_ADD(hh, self->share.lanes, key, sizeof(*key), lane);
    return lane;
}

// --- Passes ---

static void destroy_pass(struct gateway *self, struct gateway_pass *pass, bool is_served) {
    const uint64_t now_ns = gateway__now(self);
    if (pass->state == PASS_IN_WINDOW) { leave_window(pass, is_served, now_ns); }
    if (pass->state == PASS_WAITING) {
        end_wait(pass, now_ns);
    } else {
        if (is_served && !overtakes_blocked(pass)) { pass->lane->moved_ns = now_ns; }
        DL_DELETE(pass->lane->started, pass);
    }
    pass->call->done = pass->done;
    pass->lane->pass_count--;
    schedule_lane(pass->lane, now_ns);
    timer_stop(&self->share.timers, &pass->timer);
    HASH_DEL(self->share.passes, pass);
    mem_free(pass);
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct gateway *self = call->recut_ctx;
    struct gateway_pass *pass = NULL;
    HASH_FIND_PTR(self->share.passes, &call, pass);
    ASSERT(pass != NULL);
    destroy_pass(self, pass, result->certificate.method != COMMAND_METHOD_NONE);
    call->done(call, result);
}

static void on_pass_timer(void *ctx) {
    struct gateway_pass *pass = ctx;
    const uint64_t now_ns = gateway__now(pass->lane->gateway);
    if (pass->state == PASS_WAITING) {
        end_wait(pass, now_ns);
        enter_window(pass, now_ns);
    } else {
        // It may be waiting for a lock whose holder needs the window.
        leave_window(pass, false, now_ns);
        pass->state = PASS_OVERDUE;
        schedule_lane(pass->lane, now_ns);
    }
}

// Allows one round trip to the leader, and one to replicate. A full window lengthens round trips,
// which must not widen it further.
static void update_target(struct gateway_lane *lane, const struct shard_descriptor *shard) {
    const struct gateway_share *self = &lane->gateway->share;
    uint64_t farthest_ns = 0;
    for (uint32_t i = 0; shard != NULL && i < shard->replica_count; i++) {
        if (shard->replicas[i].role == SHARD_LEARNER) { continue; }
        const struct node_id node = shard->replicas[i].node;
        farthest_ns = max_u64(farthest_ns, self->config.round_trip_ns(self->config.ctx, node));
    }
    // A strict keyspace adds the floor and the publication.
    const uint64_t trips = shard != NULL && shard_key_is_strict(bytes_slice(shard->start)) ? 4 : 2;
    const uint64_t target_ns = TARGET_NS + trips * farthest_ns;
    if (lane->waiters == NULL || target_ns < lane->target_ns) { lane->target_ns = target_ns; }
}

static struct gateway_pass *create_pass(struct gateway *self, struct router_call *call,
                                        bool has_conditions) {
    const struct shard_descriptor *shard = shard_map_find(self->config.map, call->key);
    const uint64_t cost = max_u64(call->payload.size, GATEWAY_SHARE_COST_MIN);
    const struct lane_key key = {.keyspace = shard_keyspace_of(call->key),
                                 .leader = shard == NULL ? 0 : shard->leader.v,
                                 .is_large = cost > GATEWAY_SHARE_COST_MIN,
                                 .is_conditional =
                                     has_conditions && cost == GATEWAY_SHARE_COST_MIN};
    struct gateway_pass *pass = mem_alloc(sizeof(*pass));
    *pass = (struct gateway_pass){.call = call,
                                  .done = call->done,
                                  .lane = lane_of(self, &key),
                                  .cost = cost,
                                  .timer = {.fire = on_pass_timer, .ctx = pass}};
    HASH_ADD_PTR(self->share.passes, call, pass);
    update_target(pass->lane, shard);
    pass->lane->pass_count++;
    call->done = on_done;
    return pass;
}

// --- Entry points ---

// The reads of a lone keyspace do not even look at the clock.
static bool is_ignored(const struct gateway *self, const struct router_call *call) {
    return self->share.config.window_size == 0 || self->closing ||
           call->key.size < SHARD_KEYSPACE_PREFIX_SIZE ||
           (call->kind != COMMAND_COMMIT && shard_keyspace_of(call->key) == self->share.latest);
}

// Others wait for the holder of a claim, and a restore paces itself.
static bool is_limited(const struct router_call *call, struct command_commit_reader *out_reader) {
    return call->kind == COMMAND_COMMIT && !call->holds_claims &&
           command_commit_open(out_reader, call->payload) == STATUS_OK &&
           out_reader->restore.id == 0;
}

void gateway_share_start(struct gateway *self, struct router_call *call) {
    if (is_ignored(self, call)) {
        gateway_start(self, call);
        return;
    }
    const uint64_t now_ns = gateway__now(self);
    struct command_commit_reader reader;
    note(&self->share, shard_keyspace_of(call->key), now_ns);
    if (!is_shared(&self->share, now_ns) || !is_limited(call, &reader)) {
        gateway_start(self, call);
        return;
    }
    struct gateway_pass *pass = create_pass(self, call, reader.condition_count > 0);
    if (pass->lane->waiters == NULL && fits(pass)) {
        enter_window(pass, now_ns);
    } else {
        begin_wait(pass, now_ns);
    }
}

void gateway_share_note(struct gateway *self, uint32_t keyspace) {
    note(&self->share, keyspace, gateway__now(self));
}

void gateway_share_configure(struct gateway *self, const struct gateway_share_config *config) {
    ASSERT(config->round_trip_ns != NULL);
    self->share.config = *config;
}

void gateway__share_close(struct gateway *self) {
    ASSERT(self->closing);
    while (self->share.passes != NULL) {
        struct gateway_pass *pass = self->share.passes;
        if (pass->state == PASS_WAITING) {
            gateway__end_call(pass->call, STATUS_CANCELLED, "the node is stopping");
        } else {
            destroy_pass(self, pass, false);  // a call that the router has outlives the gateway
        }
    }
    while (self->share.lanes != NULL) {
        destroy_lane(&self->share, self->share.lanes);
    }
    heap_deinit(&self->share.timers);
}
