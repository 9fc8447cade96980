// SPDX-License-Identifier: Apache-2.0
// The pools are fair_pools behind one mutex, under which no other is taken.
#include "api/rpc/admission.h"

#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"

#define BORROWER         (UINT64_C(1) << 63)  // an owner that no call has
#define WARN_INTERVAL_NS UINT64_C(10000000000)

static const struct {
    const char *name;
    const char *refusal;
} POOLS[RPC_POOL_COUNT] = {
    [RPC_POOL_CALLS] = {"calls", "too many calls are open on this node (limits.max_inflight_calls, "
                                 "limits.memory_mb); close idle streams or retry later"},
    [RPC_POOL_HEALTH_CHECKS] = {"health_checks", "too many health checks at once; retry later"},
    [RPC_POOL_HEALTH_WATCHES] = {"health_watches", "too many health watches; close unused ones"},
    [RPC_POOL_STREAMS] = {"streams", "this node has too many watches, consumers and lock waiters; "
                                     "close unused ones or use another node"},
    [RPC_POOL_BATCH_ITEMS] = {"batch_items", "too many requests in flight; retry later"},
    [RPC_POOL_REQUESTS] = {"request_bytes", "requests on this node are using too much memory "
                                            "(limits.memory_mb); send fewer at once"},
    [RPC_POOL_UPLOADS] = {"upload_bytes", "too many large requests are arriving at this node "
                                          "(limits.memory_mb); send fewer at once"},
    [RPC_POOL_REPLIES] = {"reply_bytes", "unread responses on this node are using too much memory "
                                         "(limits.memory_mb); read them or request less at once"},
    [RPC_POOL_TRANSACTIONS] = {"transaction_bytes",
                               "open transactions on this node are using too much memory "
                               "(limits.memory_mb); commit or roll back some"},
};

struct rpc_admission {
    pthread_mutex_t mu;  // guards the rest, and `held` of all calls
    struct fair_pool pools[RPC_POOL_COUNT];
    uint64_t refused[RPC_POOL_COUNT];
    uint64_t warn_ns[RPC_POOL_COUNT];
};

struct rpc_admission *rpc__admission_create(void) {
    struct rpc_admission *self = mem_alloc(sizeof(*self));
    const int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    return self;
}

void rpc__admission_destroy(struct rpc_admission *self) {
    for (enum rpc_pool pool = 0; pool < RPC_POOL_COUNT; pool++) {
        ASSERT(self->pools[pool].used == 0);
        fair_pool_deinit(&self->pools[pool]);
    }
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

static struct rpc_admission *lock(const struct rpc_server *server) {
    (void)pthread_mutex_lock(&server->admission->mu);
    return server->admission;
}

static void unlock(struct rpc_admission *self) {
    (void)pthread_mutex_unlock(&self->mu);
}

void rpc_pool_set_capacity(struct rpc_server *server, enum rpc_pool pool, uint64_t capacity) {
    ASSERT(!server->started);
    server->admission->pools[pool].capacity = capacity;
}

struct rpc_pool_stats rpc_pool_stats(const struct rpc_server *server, enum rpc_pool pool) {
    struct rpc_admission *self = lock(server);
    const struct rpc_pool_stats stats = {POOLS[pool].name, self->pools[pool].capacity,
                                         self->pools[pool].used, self->refused[pool]};
    unlock(self);
    return stats;
}

uint64_t rpc_pool_lend(struct rpc_server *server, enum rpc_pool pool, uint64_t amount) {
    struct rpc_admission *self = lock(server);
    struct fair_pool *it = &self->pools[pool];
    fair_pool_release(it, BORROWER, fair_pool_held(it, BORROWER));
    const uint64_t others = it->used;
    fair_pool_charge(it, BORROWER, amount);
    unlock(self);
    return others;
}

// --- Owners ---

void rpc__identify(struct rpc_call *call) {
    const struct rpc_gate *gate = call->slot->gate;
    struct rpc_caller caller = {0};
    if (gate != NULL) { caller = gate->identify(gate->ctx, call, call->slot->rule); }
    call->user = caller.user;
    call->owner = caller.reserve;
    if (call->owner != 0) { return; }
    char remote[RPC_REMOTE_SIZE];
    const char *name = caller.user != NULL ? caller.user : rpc_call_remote(call, remote);
    call->owner = hash64(slice_from_string(name), 0) >> 1;  // never a privileged one
}

uint64_t rpc_call_owner(const struct rpc_call *call) {
    return call->owner;
}

bool rpc_call_is_privileged(const struct rpc_call *call) {
    return fair_owner_is_privileged(call->owner);
}

bool rpc_call_is_background(const struct rpc_call *call) {
    return rpc_call_metadata_count(call, SLICE_LITERAL(PROTO_BACKGROUND_KEY)) > 0;
}

// --- Refusals ---

// Only the largest owner is logged: it is the cause, and the others are its victims.
void rpc__count_refusal(struct rpc_call *call, enum rpc_pool pool) {
    const uint64_t now_ns = loop_monotonic_ns();
    struct rpc_admission *self = lock(call->server);
    const uint64_t held = fair_pool_held(&self->pools[pool], call->owner);
    const bool warns =
        now_ns >= self->warn_ns[pool] && held == fair_pool_held_max(&self->pools[pool]);
    if (warns) { self->warn_ns[pool] = now_ns + WARN_INTERVAL_NS; }
    self->refused[pool]++;
    unlock(self);
    if (!warns) { return; }
    char remote[RPC_REMOTE_SIZE];
    LOG_WARN("rpc.pool_full", LOG_STR("pool", POOLS[pool].name),
             LOG_STR("user", call->user != NULL ? call->user : ""),
             LOG_STR("remote", rpc_call_remote(call, remote)), LOG_U64("held", held),
             LOG_U64("capacity", self->pools[pool].capacity));
}

struct rpc_error rpc_pool_error(const struct rpc_call *call, enum rpc_pool pool) {
    return (struct rpc_error){.status = STATUS_OVERLOADED,
                              .limit = call->server->admission->pools[pool].capacity,
                              .retry_after_ms = call->server->config.retry_after_ms,
                              .message = slice_from_string(POOLS[pool].refusal)};
}

bool rpc_refuse_reply(struct rpc_call *call, uint64_t size) {
    if (size <= RPC_SMALL_SIZE || rpc_pool_admits(call, RPC_POOL_REPLIES, size)) { return false; }
    const struct rpc_error error = rpc_pool_error(call, RPC_POOL_REPLIES);
    rpc__count_refusal(call, RPC_POOL_REPLIES);
    rpc_fail(call, &error);
    return true;
}

// --- Charges ---

// The replies of nested calls outlive them, so the pool of calls does not bound their number. They
// count in the parent's `held` too, and share its allowance of RPC_SMALL_SIZE.
static bool counts_in_parent(const struct rpc_call *call, enum rpc_pool pool) {
    return pool == RPC_POOL_REPLIES && call->nesting.parent != NULL;
}

static bool admits(const struct rpc_call *call, enum rpc_pool pool, uint64_t amount) {
    const struct rpc_call *holder = counts_in_parent(call, pool) ? call->nesting.parent : call;
    return (pool >= RPC_POOL_REQUESTS && holder->held[pool] + amount <= RPC_SMALL_SIZE) ||
           fair_pool_admits(&call->server->admission->pools[pool], call->owner, amount);
}

static void charge(struct rpc_call *call, enum rpc_pool pool, uint64_t amount) {
    fair_pool_charge(&call->server->admission->pools[pool], call->owner, amount);
    call->held[pool] += amount;
    if (counts_in_parent(call, pool)) { call->nesting.parent->held[pool] += amount; }
}

static void release(struct rpc_call *call, enum rpc_pool pool, uint64_t amount) {
    ASSERT(call->held[pool] >= amount);
    fair_pool_release(&call->server->admission->pools[pool], call->owner, amount);
    call->held[pool] -= amount;
    if (!counts_in_parent(call, pool)) { return; }
    ASSERT(call->nesting.parent->held[pool] >= amount);
    call->nesting.parent->held[pool] -= amount;
}

bool rpc_pool_admits(struct rpc_call *call, enum rpc_pool pool, uint64_t amount) {
    struct rpc_admission *self = lock(call->server);
    const bool admitted = admits(call, pool, amount);
    unlock(self);
    return admitted;
}

bool rpc_pool_take(struct rpc_call *call, enum rpc_pool pool, uint64_t amount) {
    struct rpc_admission *self = lock(call->server);
    const bool admitted = admits(call, pool, amount);
    if (admitted) { charge(call, pool, amount); }
    unlock(self);
    if (!admitted) { rpc__count_refusal(call, pool); }
    return admitted;
}

void rpc_pool_release(struct rpc_call *call, enum rpc_pool pool, uint64_t amount) {
    rpc_pool_resize(call, pool, &amount, 0);
}

void rpc_pool_resize(struct rpc_call *call, enum rpc_pool pool, uint64_t *charged,
                     uint64_t amount) {
    if (amount == *charged) { return; }
    struct rpc_admission *self = lock(call->server);
    if (amount > *charged) {
        charge(call, pool, amount - *charged);
    } else {
        release(call, pool, *charged - amount);
    }
    unlock(self);
    *charged = amount;
}

bool rpc_pool_try_resize(struct rpc_call *call, enum rpc_pool pool, uint64_t *charged,
                         uint64_t amount) {
    if (amount <= *charged) {
        rpc_pool_release(call, pool, *charged - amount);
    } else if (!rpc_pool_take(call, pool, amount - *charged)) {
        return false;
    }
    *charged = amount;
    return true;
}

void rpc__release_pools(struct rpc_call *call) {
    struct rpc_admission *self = lock(call->server);
    for (enum rpc_pool pool = 0; pool < RPC_POOL_COUNT; pool++) {
        release(call, pool, call->held[pool]);
    }
    unlock(self);
    call->unsent_size = 0;
}
