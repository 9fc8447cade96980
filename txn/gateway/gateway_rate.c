// SPDX-License-Identifier: Apache-2.0
// Token buckets that may go into debt, so that a request larger than the rate still passes.
//
// The cost of a result is known too late to stop the reads that start with it. So each pays a
// deposit, the average of recent results, and the difference afterward.
#include "txn/gateway/gateway_rate.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/metrics.h"
#include "txn/gateway/gateway_internal.h"

#include <inttypes.h>
#include <stdio.h>

#define MS_NS       UINT64_C(1000000)
#define SECOND_NS   (1000 * MS_NS)
#define WAIT_NS_MAX SECOND_NS
#define RESERVE_NS  (2 * SECOND_NS)  // of its timeout, which ongoing work never spends waiting
#define RETRY_NS    (250 * MS_NS)    // the shortest delay after a refusal

enum {
    DEBT_S_MAX = 60,
    PAGES_PER_SECOND = 4,
    PAGE_ROWS_MIN = 2,  // a resumed scan may read its last row again
    ROW_SIZE_GUESS = 16 << 10,
};

struct balance {
    uint64_t rate;  // per second; 0 = no limit
    double tokens;
    uint64_t deposit;
};

struct gateway_bucket {
    uint32_t keyspace;
    struct gateway *gateway;
    struct balance ops;
    struct balance bytes;
    uint64_t refilled_ns;
    uint64_t row_size;  // in the latest result with rows
    bool is_set;        // since the last sweep
    uint64_t name_hash;
    struct metric *refusals;
    struct gateway_toll *waiters;  // in order of arrival
    struct timer timer;
    struct table_handle hh;
};

// --- Balances ---

static void add(struct balance *self, double tokens) {
    const double most = (double)self->rate;
    const double least = -DEBT_S_MAX * most;
    self->tokens += tokens;
    if (self->tokens > most) { self->tokens = most; }
    if (self->tokens < least) { self->tokens = least; }
}

// Returns the time until the balance is positive.
static uint64_t debt_ns(const struct balance *self) {
    if (self->rate == 0 || self->tokens > 0) { return 0; }
    return (uint64_t)(-self->tokens / (double)self->rate * (double)SECOND_NS) + MS_NS;
}

static void settle(struct balance *self, uint64_t deposit, uint64_t cost) {
    add(self, (double)deposit - (double)cost);
    self->deposit = (3 * self->deposit + min_u64(cost, self->rate)) / 4;
}

// Returns the time until both balances are positive.
static uint64_t refill(struct gateway_bucket *bucket) {
    const uint64_t now_ns = gateway__now(bucket->gateway);
    const double seconds = (double)(now_ns - bucket->refilled_ns) / (double)SECOND_NS;
    bucket->refilled_ns = now_ns;
    add(&bucket->ops, seconds * (double)bucket->ops.rate);
    add(&bucket->bytes, seconds * (double)bucket->bytes.rate);
    return max_u64(debt_ns(&bucket->ops), debt_ns(&bucket->bytes));
}

static struct gateway_bucket *find(const struct gateway *self, uint32_t keyspace) {
    struct gateway_bucket *bucket = NULL;
    HASH_FIND(hh, self->rate.buckets, &keyspace, sizeof(keyspace), bucket);
    return bucket;
}

static void schedule(struct gateway_bucket *bucket) {
    if (bucket->waiters == NULL) { return; }
    const uint64_t wait_ns = refill(bucket);
    timer_by(&bucket->gateway->rate.timers, &bucket->timer, bucket->refilled_ns + wait_ns);
}

// --- Tolls ---

static uint64_t left_ns(const struct gateway_toll *toll, uint64_t now_ns) {
    return max_u64(toll->deadline_ns, now_ns) - now_ns;
}

static void admit(struct gateway_bucket *bucket, struct gateway_toll *toll) {
    if (toll->has_result) {
        toll->deposit = (struct gateway_cost){bucket->ops.deposit, bucket->bytes.deposit};
    }
    add(&bucket->ops, -(double)(toll->cost.ops + toll->deposit.ops));
    add(&bucket->bytes, -(double)(toll->cost.size + toll->deposit.size));
    toll->decided(toll->ctx, NULL);
}

static void refuse(struct gateway_bucket *bucket, struct gateway_toll *toll) {
    const struct balance *ops = &bucket->ops;
    const struct balance *bytes = &bucket->bytes;
    const bool lacks_ops =
        bytes->rate == 0 ||
        (ops->rate != 0 && ops->tokens / (double)ops->rate < bytes->tokens / (double)bytes->rate);
    const struct balance *lower = lacks_ops ? ops : bytes;
    char text[GATEWAY_TEXT_SIZE];
    (void)snprintf(text, sizeof(text),
                   GATEWAY_RATE_TEXT
                   ": the keyspace allows %" PRIu64 " %s per second on each "
                   "node; slow down, or raise the limit with `lightcone keyspace alter --max-%s`",
                   lower->rate, lacks_ops ? "operations" : "bytes",
                   lacks_ops ? "ops" : "bandwidth");
    uint64_t delay_ns = min_u64(max_u64(debt_ns(lower), RETRY_NS), SECOND_NS);
    // A retry just before the deadline could time out, which would hide the cause.
    const uint64_t rest_ns = left_ns(toll, bucket->refilled_ns);
    if (rest_ns < delay_ns + 2 * RETRY_NS) { delay_ns = max_u64(delay_ns, 2 * rest_ns); }
    metric_add(bucket->refusals, 1);
    toll->decided(toll->ctx,
                  &(struct router_result){STATUS_OVERLOADED, .detail = slice_from_string(text),
                                          .retry_after_ms = (uint32_t)(delay_ns / MS_NS)});
}

static bool is_lifted(const struct gateway_bucket *bucket) {
    return bucket->ops.rate == 0 && bucket->bytes.rate == 0;
}

// Decides a toll that cannot wait any longer.
static void decide(struct gateway_bucket *bucket, struct gateway_toll *toll) {
    if (!is_lifted(bucket) && toll->mode == GATEWAY_RATE_NEW) {
        refuse(bucket, toll);
    } else {
        admit(bucket, toll);
    }
}

static uint64_t waiter_size(const struct gateway_toll *toll) {
    return max_u64(toll->cost.size, GATEWAY_RATE_WAITER_SIZE_MIN);
}

void gateway_rate_withdraw(struct gateway_toll *toll) {
    ASSERT(toll->bucket != NULL);
    struct gateway *gateway = toll->bucket->gateway;
    DL_DELETE(toll->bucket->waiters, toll);
    toll->bucket = NULL;
    timer_stop(&gateway->rate.timers, &toll->timer);
    fair_pool_release(&gateway->rate.queue, toll->keyspace, waiter_size(toll));
    metrics_observe(METRIC_gateway_limit_wait_duration_seconds, NULL,
                    gateway__now(gateway) - toll->since_ns);
}

static void on_toll_timer(void *ctx) {
    struct gateway_toll *toll = ctx;
    struct gateway_bucket *bucket = toll->bucket;
    gateway_rate_withdraw(toll);
    (void)refill(bucket);
    decide(bucket, toll);
}

static uint64_t wait_ns_max(const struct gateway_toll *toll, uint64_t now_ns) {
    uint64_t rest_ns = left_ns(toll, now_ns);
    if (toll->mode == GATEWAY_RATE_ONGOING) { rest_ns -= min_u64(rest_ns, RESERVE_NS); }
    return min_u64(rest_ns / 2, WAIT_NS_MAX);
}

void gateway_rate_enter(struct gateway *self, struct gateway_toll *toll) {
    struct fair_pool *queue = &self->rate.queue;
    struct gateway_bucket *bucket = find(self, toll->keyspace);
    ASSERT(bucket != NULL);
    const uint64_t owed_ns = refill(bucket);
    const uint64_t wait_ns = wait_ns_max(toll, bucket->refilled_ns);
    // Ongoing work goes first, because a transaction that waits is more likely to conflict.
    if (toll->mode == GATEWAY_RATE_URGENT ||
        (toll->mode == GATEWAY_RATE_ONGOING && owed_ns < WAIT_NS_MAX / 2) ||
        (owed_ns == 0 && bucket->waiters == NULL)) {
        admit(bucket, toll);
        return;
    }
    // All ask for the same room, or small requests would keep a large one out.
    if (wait_ns == 0 || !fair_pool_admits(queue, toll->keyspace, GATEWAY_RATE_WAITER_SIZE_MIN)) {
        decide(bucket, toll);
        return;
    }
    fair_pool_charge(queue, toll->keyspace, waiter_size(toll));
    toll->bucket = bucket;
    toll->since_ns = bucket->refilled_ns;
    toll->timer = (struct timer){.fire = on_toll_timer, .ctx = toll};
    DL_APPEND(bucket->waiters, toll);
    schedule(bucket);
    timer_by(&self->rate.timers, &toll->timer, toll->since_ns + wait_ns);
}

void gateway_rate_settle(struct gateway *self, const struct gateway_toll *toll,
                         struct gateway_cost result) {
    ASSERT(toll->has_result);
    ASSERT(toll->bucket == NULL);
    struct gateway_bucket *bucket = find(self, toll->keyspace);
    if (bucket == NULL) { return; }
    (void)refill(bucket);
    settle(&bucket->ops, toll->deposit.ops, result.ops);
    settle(&bucket->bytes, toll->deposit.size, result.size);
    // A count has no rows.
    if (result.ops > 0 && result.size > result.ops) {
        bucket->row_size = result.size / (toll->cost.ops + result.ops);
    }
    schedule(bucket);
}

// --- Buckets ---

static void destroy(struct gateway *self, struct gateway_bucket *bucket) {
    ASSERT(bucket->waiters == NULL);
    timer_stop(&self->rate.timers, &bucket->timer);
    metric_release(bucket->refusals);
    HASH_DEL(self->rate.buckets, bucket);
    mem_free(bucket);
}

static void on_bucket_timer(void *ctx) {
    struct gateway_bucket *bucket = ctx;
    while (bucket->waiters != NULL && refill(bucket) == 0) {
        struct gateway_toll *first = bucket->waiters;
        gateway_rate_withdraw(first);
        admit(bucket, first);
    }
    schedule(bucket);
    if (is_lifted(bucket)) { destroy(bucket->gateway, bucket); }
}

// The catalog can change in the middle of a turn, so a timer starts the waiters.
static void set_rate(struct gateway_bucket *bucket, struct balance *balance, uint64_t rate) {
    if (balance->rate == rate) { return; }
    *balance = (struct balance){rate, .tokens = (double)rate};
    timer_by(&bucket->gateway->rate.timers, &bucket->timer, TIMER_AT_ONCE);
}

void gateway_rate_set(struct gateway *self, uint32_t keyspace, const char *name,
                      const struct shard_options *options) {
    ASSERT(options->max_ops != 0 || options->max_bandwidth != 0);
    struct gateway_bucket *bucket = find(self, keyspace);
    const uint64_t name_hash = hash64(slice_from_string(name), 0);
    if (bucket == NULL) {
        bucket = mem_alloc(sizeof(*bucket));
        *bucket = (struct gateway_bucket){keyspace, self, .refilled_ns = gateway__now(self),
                                          .row_size = ROW_SIZE_GUESS,
                                          .timer = {.fire = on_bucket_timer, .ctx = bucket}};
        HASH_ADD(hh, self->rate.buckets, keyspace, sizeof(keyspace), bucket);
    }
    // The lookup walks all names that have a limit, so it must not run on each catalog change.
    if (bucket->refusals == NULL || bucket->name_hash != name_hash) {
        metric_release(bucket->refusals);
        bucket->refusals = metric_acquire(METRIC_gateway_limit_refused_total, name, NULL);
        bucket->name_hash = name_hash;
    }
    bucket->is_set = true;
    set_rate(bucket, &bucket->ops, options->max_ops);
    set_rate(bucket, &bucket->bytes, options->max_bandwidth);
}

void gateway_rate_sweep(struct gateway *self) {
    for (struct gateway_bucket *it = self->rate.buckets; it != NULL; it = it->hh.next) {
        if (!it->is_set) {
            set_rate(it, &it->ops, 0);
            set_rate(it, &it->bytes, 0);
        }
        it->is_set = false;
    }
}

bool gateway_rate_is_limited(const struct gateway *self, uint32_t keyspace) {
    return find(self, keyspace) != NULL && !self->closing;
}

uint32_t gateway_rate_page_rows(const struct gateway *self, uint32_t keyspace) {
    const struct gateway_bucket *bucket = find(self, keyspace);
    if (bucket == NULL) { return UINT32_MAX; }
    uint64_t rows = bucket->ops.rate != 0 ? bucket->ops.rate : UINT64_MAX;
    if (bucket->bytes.rate != 0) {
        rows = min_u64(rows, bucket->bytes.rate / max_u64(bucket->row_size, 1));
    }
    return (uint32_t)min_u64(max_u64(rows / PAGES_PER_SECOND, PAGE_ROWS_MIN), UINT32_MAX);
}

void gateway__rate_close(struct gateway *self) {
    ASSERT(self->closing);
    gateway__rate_cancel_calls(self);
    while (self->rate.buckets != NULL) {
        destroy(self, self->rate.buckets);
    }
    ASSERT(self->rate.queue.used == 0);
    fair_pool_deinit(&self->rate.queue);
    heap_deinit(&self->rate.timers);
}
