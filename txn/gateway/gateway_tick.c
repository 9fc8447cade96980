// SPDX-License-Identifier: Apache-2.0
// Gathers the waits of a turn into one COMMAND_TICK per keyspace. Requests are numbered, and each
// carries the highest timestamp to publish so far. So a response serves every wait that began
// before its request was sent, and a later request makes up for a lost one.
//
// Responses may arrive where the router must not be called, so a timer that is due at once reports
// them. It fires within the same turn.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "txn/command/command_tick.h"
#include "txn/gateway/gateway_internal.h"

#include <inttypes.h>
#include <stdio.h>

// A request outlives short waits, so that the router still finds a new or distant leader.
#define REQUEST_NS UINT64_C(5000000000)
// A new leader's clock can be far ahead. This node follows it once a majority has confirmed it.
#define CLOCK_WAIT_NS UINT64_C(1000000000)
#define CLOCK_POLL_NS UINT64_C(10000000)
// Even with a long retention period, because that may have been shorter until now.
#define MARK_AGE_US_MAX UINT64_C(60000000)

enum { REQUESTS_MAX = 64, TXNS_PER_REQUEST = 8, CAUSE_SIZE = 200 };

struct request {
    struct router_call call;  // first
    struct gateway_ticker *ticker;
    uint64_t sequence;
    uint8_t payload[COMMAND_TICK_SIZE];
    struct request *prev;
    struct request *next;
};

// The waits of one keyspace that are confirmed in the same way.
struct gateway_ticker {
    struct gateway *gateway;
    struct gateway_keyspace *keyspace;
    struct timer timer;
    struct gateway_tick *waiters;  // in order of arrival
    struct gateway_tick *parked;   // until this node's clock accepts their timestamps
    struct request *requests;
    uint32_t request_count;
    bool read_index;
    bool privileged;    // the next request is
    bool has_news;      // a timestamp is to be published, though nobody may wait for that
    uint64_t sent;      // the sequence of the latest request
    uint64_t answered;  // the highest that has returned a watermark
    uint64_t failed;    // the highest that has not
    uint64_t retry_ns;
    uint32_t failure_count;  // since the last watermark
    enum status refusal;     // which the floors up to `failed` have yet to hear of
    char cause[CAUSE_SIZE];
};

struct gateway_keyspace {
    uint32_t id;
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    struct hlc_ts mark;
    struct hlc_ts wanted;
    struct gateway_ticker by_lease;
    struct gateway_ticker by_quorum;
    struct table_handle hh;
};

static struct slice start_of(const struct gateway_keyspace *keyspace) {
    return slice_make(keyspace->start, sizeof(keyspace->start));
}

static void wake(struct gateway_ticker *ticker, uint64_t at_ns) {
    timer_by(&ticker->gateway->strict.timers, &ticker->timer, at_ns);
}

// --- Waits ---

struct story_place gateway__tick_place(const struct gateway_tick *tick) {
    const struct shard_descriptor *first =
        shard_map_find(tick->ticker->gateway->config.map, start_of(tick->ticker->keyspace));
    return first != NULL ? (struct story_place){first->id, first->leader} : (struct story_place){0};
}

void gateway_tick_cancel(struct gateway_tick *tick) {
    if (tick->ticker == NULL) { return; }
    struct gateway_tick **list =
        tick->parked_until_ns != 0 ? &tick->ticker->parked : &tick->ticker->waiters;
    DL_DELETE(*list, tick);
    timer_stop(&tick->ticker->gateway->strict.timers, &tick->timer);
    tick->ticker = NULL;
}

static void end_wait(struct gateway_tick *tick, enum status status, const char *text) {
    tick->mark = status == STATUS_OK ? tick->ticker->keyspace->mark : HLC_ZERO;
    gateway_tick_cancel(tick);
    tick->done(tick, &(struct router_result){.status = status, .detail = slice_from_string(text)});
}

void gateway__blame_first_shard(struct shard_id shard, const char *cause,
                                char out[GATEWAY_TEXT_SIZE]) {
    (void)snprintf(out, GATEWAY_TEXT_SIZE,
                   "a strict keyspace needs its first shard, shard %" PRIu64
                   ": %s; see `lightcone shard show %" PRIu64 "`",
                   shard.v, cause, shard.v);
}

static void fail_wait(struct gateway_tick *tick, enum status status, const char *cause) {
    char text[GATEWAY_TEXT_SIZE] = "the first shard of the strict keyspace is unknown; the "
                                   "keyspace may have been deleted";
    const struct shard_id shard = gateway__tick_place(tick).shard;
    if (shard.v != 0) { gateway__blame_first_shard(shard, cause, text); }
    end_wait(tick, status, text);
}

static void on_wait_timer(void *ctx) {
    struct gateway_tick *tick = ctx;
    const struct gateway_ticker *ticker = tick->ticker;
    struct gateway *gateway = ticker->gateway;
    const uint64_t now_ns = gateway__now(gateway);
    if (tick->ahead.v == 0) {
        fail_wait(tick, STATUS_DEADLINE_EXCEEDED,
                  ticker->failure_count > 0 ? ticker->cause : "no leader responded in time");
    } else if (now_ns >= tick->parked_until_ns) {
        end_wait(tick, STATUS_CLOCK_AHEAD,
                 "the timestamp to publish is too far ahead of this node's clock; see `node skew`");
    } else if (gateway__publish_later(gateway, tick->keyspace, tick->ahead)) {
        gateway_tick_cancel(tick);
        gateway_publish(gateway, tick, tick->ahead);
    } else {
        timer_by(&gateway->strict.timers, &tick->timer,
                 min_u64(now_ns + CLOCK_POLL_NS, tick->parked_until_ns));
    }
}

static void park(struct gateway_tick *tick) {
    struct gateway_ticker *ticker = tick->ticker;
    DL_DELETE(ticker->waiters, tick);
    DL_APPEND(ticker->parked, tick);
    tick->parked_until_ns =
        max_u64(min_u64(gateway__now(ticker->gateway) + CLOCK_WAIT_NS, tick->deadline_ns), 1);
    timer_by(&ticker->gateway->strict.timers, &tick->timer, TIMER_AT_ONCE);
}

// --- Requests ---

static void note_failure(struct gateway_ticker *ticker, const struct router_result *result) {
    const struct slice cause =
        result->detail.size > 0 ? result->detail : slice_from_string(status_text(result->status));
    (void)snprintf(ticker->cause, sizeof(ticker->cause), "%.*s", (int)cause.size,
                   (const char *)cause.data);
    ticker->refusal = result->status == STATUS_DEADLINE_EXCEEDED ? STATUS_OK : result->status;
    ticker->retry_ns = gateway__now(ticker->gateway) +
                       gateway__backoff_ns(ticker->gateway, ticker->failure_count++);
}

static void on_response(struct router_call *call, const struct router_result *result) {
    struct request *request = (struct request *)(void *)call;
    struct gateway_ticker *ticker = request->ticker;
    const struct hlc_ts mark = result->certificate.timestamp;
    if (result->status == STATUS_OK && hlc_before(mark, HLC_MAX)) {
        hlc_adopt(ticker->gateway->config.hlc, mark);
        ticker->keyspace->mark = hlc_larger(ticker->keyspace->mark, mark);
        ticker->answered = max_u64(ticker->answered, request->sequence);
        ticker->failure_count = 0;
        ticker->retry_ns = 0;
    } else if (request->sequence > max_u64(ticker->failed, ticker->answered)) {
        ticker->failed = request->sequence;
        ticker->privileged |= call->privileged;
        note_failure(ticker, result);
    }
    DL_DELETE(ticker->requests, request);
    ticker->request_count--;
    mem_free(request);
    wake(ticker, TIMER_AT_ONCE);
}

// The watermark stands still while nobody writes, but it must stay readable. This also publishes an
// abandoned delete before garbage collection hides its timestamp from readers.
static struct hlc_ts oldest_mark(const struct gateway_ticker *ticker) {
    const struct gateway_config *config = &ticker->gateway->config;
    const uint64_t half_us = config->retention_us != NULL
                                 ? config->retention_us(config->ctx, start_of(ticker->keyspace)) / 2
                                 : 0;
    const uint64_t age_us = half_us != 0 ? min_u64(half_us, MARK_AGE_US_MAX) : MARK_AGE_US_MAX;
    const uint64_t now_us = hlc_wall_us(hlc_peek(config->hlc, env_wall_us(config->env)));
    return age_us < now_us ? hlc_from_wall(now_us - age_us) : HLC_ZERO;
}

static void send_request(struct gateway_ticker *ticker, uint64_t now_ns) {
    const struct gateway_keyspace *keyspace = ticker->keyspace;
    struct request *request = mem_alloc(sizeof(*request));
    // The known watermark is ahead of the leader's only after an unsafe recovery.
    const struct command_tick tick = {.publish = hlc_larger(keyspace->wanted, keyspace->mark),
                                      .oldest = oldest_mark(ticker),
                                      .read_index = ticker->read_index};
    command_tick_encode(&tick, request->payload);
    request->call = (struct router_call){.kind = COMMAND_TICK,
                                         .key = start_of(keyspace),
                                         .payload = slice_make(request->payload, COMMAND_TICK_SIZE),
                                         .deadline_ns = now_ns + REQUEST_NS,
                                         .privileged = ticker->privileged,
                                         .done = on_response};
    request->ticker = ticker;
    request->sequence = ++ticker->sent;
    ticker->privileged = false;
    ticker->has_news = false;
    ticker->request_count++;
    DL_APPEND(ticker->requests, request);
    router_start(ticker->gateway->config.router, &request->call);
}

// Floors fail, so that clients back off. Publications wait for the next request.
static void report_refusal(struct gateway_ticker *ticker) {
    const enum status status = ticker->refusal;
    ticker->refusal = STATUS_OK;
    while (ticker->waiters != NULL && ticker->waiters->sequence <= ticker->failed) {
        struct gateway_tick *tick = ticker->waiters;
        if (tick->is_floor) {
            fail_wait(tick, status, ticker->cause);
        } else {
            DL_DELETE(ticker->waiters, tick);
            DL_APPEND(ticker->waiters, tick);
            tick->sequence = ticker->sent + 1;
        }
    }
}

static bool needs_request(const struct gateway_ticker *ticker) {
    const uint32_t count_max = ticker->gateway->config.txns_max / TXNS_PER_REQUEST + 1;
    if (ticker->request_count >= min_u64(count_max, REQUESTS_MAX)) { return false; }
    if (ticker->has_news && ticker->failure_count == 0) { return true; }
    return ticker->waiters != NULL &&
           (ticker->waiters->prev->sequence > ticker->sent || ticker->failed == ticker->sent);
}

static void on_ticker_timer(void *ctx) {
    struct gateway_ticker *ticker = ctx;
    while (ticker->waiters != NULL && ticker->waiters->sequence <= ticker->answered) {
        if (ticker->waiters->ahead.v != 0) {
            park(ticker->waiters);
        } else {
            end_wait(ticker->waiters, STATUS_OK, "");
        }
    }
    if (ticker->refusal != STATUS_OK) { report_refusal(ticker); }
    if (!needs_request(ticker)) { return; }
    const uint64_t now_ns = gateway__now(ticker->gateway);
    if (now_ns < ticker->retry_ns) {
        wake(ticker, ticker->retry_ns);
    } else {
        send_request(ticker, now_ns);
    }
}

// --- Keyspaces ---

static struct gateway_keyspace *find(const struct gateway *self, uint32_t id) {
    struct gateway_keyspace *keyspace;
    HASH_FIND(hh, self->strict.keyspaces, &id, sizeof(id), keyspace);
    return keyspace;
}

static bool is_idle(const struct gateway_ticker *ticker) {
    return ticker->waiters == NULL && ticker->parked == NULL && ticker->requests == NULL;
}

static void destroy(struct gateway *self, struct gateway_keyspace *keyspace) {
    ASSERT(is_idle(&keyspace->by_lease));
    ASSERT(is_idle(&keyspace->by_quorum));
    timer_stop(&self->strict.timers, &keyspace->by_lease.timer);
    timer_stop(&self->strict.timers, &keyspace->by_quorum.timer);
    HASH_DEL(self->strict.keyspaces, keyspace);
    mem_free(keyspace);
}

static void forget_deleted(void *ctx) {
    struct gateway *self = ctx;
    for (struct gateway_keyspace *next, *it = self->strict.keyspaces; it != NULL; it = next) {
        next = it->hh.next;
        if (is_idle(&it->by_lease) && is_idle(&it->by_quorum) &&
            shard_map_next_of(self->config.map, it->id, NULL) == NULL) {
            destroy(self, it);
        }
    }
}

static struct gateway_keyspace *find_or_add(struct gateway *self, uint32_t id) {
    ASSERT(shard_is_strict(id));
    struct gateway_keyspace *keyspace = find(self, id);
    if (keyspace != NULL) { return keyspace; }
    keyspace = mem_alloc(sizeof(*keyspace));
    keyspace->id = id;
    shard_keyspace_prefix(id, keyspace->start);
    keyspace->by_lease = keyspace->by_quorum = (struct gateway_ticker){
        .gateway = self, .keyspace = keyspace, .timer.fire = on_ticker_timer};
    keyspace->by_lease.timer.ctx = &keyspace->by_lease;
    keyspace->by_quorum.timer.ctx = &keyspace->by_quorum;
    keyspace->by_quorum.read_index = true;
    HASH_ADD(hh, self->strict.keyspaces, id, sizeof(id), keyspace);
    timer_by(&self->strict.timers, &self->strict.sweep, TIMER_AT_ONCE);
    return keyspace;
}

// --- Entry points ---

static void begin_wait(struct gateway *self, struct gateway_tick *tick, bool is_floor) {
    ASSERT(tick->ticker == NULL);
    ASSERT(tick->done != NULL);
    struct gateway_keyspace *keyspace = find_or_add(self, tick->keyspace);
    struct gateway_ticker *ticker = tick->read_index ? &keyspace->by_quorum : &keyspace->by_lease;
    const bool joins = MUTANT(JOINS_TICK_IN_FLIGHT) && is_floor && ticker->requests != NULL;
    tick->ticker = ticker;
    tick->is_floor = is_floor;
    tick->ahead = HLC_ZERO;
    tick->parked_until_ns = 0;
    tick->sequence = joins ? ticker->sent : ticker->sent + 1;
    tick->timer = (struct timer){.fire = on_wait_timer, .ctx = tick};
    ticker->privileged |= tick->privileged;
    DL_APPEND(ticker->waiters, tick);
    timer_by(&self->strict.timers, &tick->timer, tick->deadline_ns);
    wake(ticker, TIMER_AT_ONCE);
}

void gateway_floor(struct gateway *self, struct gateway_tick *tick) {
    begin_wait(self, tick, true);
}

bool gateway__publish_later(struct gateway *self, uint32_t id, struct hlc_ts timestamp) {
    if (hlc_observe_peer(self->config.hlc, timestamp, env_wall_us(self->config.env)) != STATUS_OK) {
        return false;
    }
    struct gateway_keyspace *keyspace = find_or_add(self, id);
    keyspace->wanted = hlc_larger(keyspace->wanted, timestamp);
    return true;
}

void gateway__publish_soon(struct gateway *self, uint32_t id, struct hlc_ts timestamp) {
    if (!gateway__publish_later(self, id, timestamp)) { return; }
    struct gateway_ticker *ticker = &find(self, id)->by_lease;
    ticker->has_news = true;
    wake(ticker, TIMER_AT_ONCE);
}

// A watermark beyond this node's clock comes from a leader whose clock the router has refused.
void gateway__note_watermark(struct gateway *self, uint32_t id,
                             const struct router_result *result) {
    const struct hlc_ts mark = result->bounds.watermark;
    if (mark.v == 0 || !shard_is_strict(id) || hlc_before(self->config.hlc->last, mark)) { return; }
    struct gateway_keyspace *keyspace = find_or_add(self, id);
    keyspace->mark = hlc_larger(keyspace->mark, mark);
}

void gateway_publish(struct gateway *self, struct gateway_tick *tick, struct hlc_ts timestamp) {
    begin_wait(self, tick, false);
    if (!gateway__publish_later(self, tick->keyspace, timestamp)) { tick->ahead = timestamp; }
}

struct hlc_ts gateway_mark(const struct gateway *self, uint32_t keyspace) {
    const struct gateway_keyspace *known = find(self, keyspace);
    return known != NULL ? known->mark : HLC_ZERO;
}

void gateway__ticks_init(struct gateway *self) {
    heap_init(&self->strict.timers);
    self->strict.sweep = (struct timer){.fire = forget_deleted, .ctx = self};
    gateway__serve_leaders(self);
}

void gateway__ticks_close(struct gateway *self) {
    gateway__leave_leaders(self);
    while (self->strict.keyspaces != NULL) {
        struct gateway_keyspace *keyspace = self->strict.keyspaces;
        struct gateway_ticker *ticker =
            is_idle(&keyspace->by_lease) ? &keyspace->by_quorum : &keyspace->by_lease;
        struct gateway_tick *tick = ticker->waiters != NULL ? ticker->waiters : ticker->parked;
        if (tick != NULL) {
            end_wait(tick, STATUS_CANCELLED, "the node is stopping");
        } else if (ticker->requests != NULL) {
            router_cancel(self->config.router, &ticker->requests->call);
        } else {
            destroy(self, keyspace);
        }
    }
    timer_stop(&self->strict.timers, &self->strict.sweep);
    heap_deinit(&self->strict.timers);
}
