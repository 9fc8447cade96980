// SPDX-License-Identifier: Apache-2.0
// The commit queue: commits of this gateway that use the same keys take turns, instead of aborting
// each other on the shards (docs/internals/protocols/commit-queue.md). Each has a ticket:
//
//   WAITING --> READY --> RUNNING --> answered: freed
//                | ^         |
//                v |         +------> stale read: AWAITING_RETRY, until the retry replaces it
//             LOOKING_UP
//
// Answers arrive in callbacks of the router, which must not start calls. So releasing keys only
// sets timers, and every waiter is started by its own timer.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/metrics.h"
#include "txn/gateway/gateway_internal.h"

#include <stddef.h>

#define TURN_NS      UINT64_C(1000000000)  // the longest turn, including retries
#define WAIT_NS      UINT64_C(1000000000)  // the longest wait
#define OVERTAKE_NS  UINT64_C(200000000)   // for this long, later commits may overtake a waiter
#define RETRY_NS_MIN UINT64_C(50000000)    // how long keys stay reserved for a retry
#define RETRY_NS_MAX UINT64_C(200000000)

enum {
    OPS_MAX = 100,
    // A missed retry adds to the penalty, and a timely one subtracts 1.
    PENALTY_PER_MISS = 2,
    PENALTY_LIMIT = 8,
    PENALTY_MAX = 16,
};

enum ticket_state {
    TICKET_WAITING,
    TICKET_READY,
    TICKET_LOOKING_UP,
    TICKET_RUNNING,
    TICKET_AWAITING_RETRY,
};

struct gateway_ticket {
    struct gateway *gateway;
    enum ticket_state state;
    bool is_one_phase;
    struct router_call *call;  // NULL while AWAITING_RETRY
    void (*done)(struct router_call *call, const struct router_result *result);  // the caller's
    struct timer timer;
    struct hlc_ts begin;  // when the first commit with this ID arrived
    uint64_t started_ns;  // after any wait
    uint64_t turn_end_ns;
    struct gateway_key_conflict conflict;  // WAITING
    struct gateway_ticket *prev;           // WAITING
    struct gateway_ticket *next;
    struct gateway_ticket **bucket;  // by ID
    struct gateway_ticket *bucket_next;
    struct router_call lookup;  // LOOKING_UP
    bool is_uncommitted;        // no copy of the commit has committed
    struct gateway_key_set set;
    struct gateway_key keys[];
};

// --- Tickets ---

static struct gateway_ticket **bucket_of(struct gateway_queue *queue, struct txn_id txn) {
    return &queue->by_id[hash64(slice_make(txn.v, sizeof(txn.v)), 0) % GATEWAY_BUCKETS];
}

static struct gateway_ticket *find(struct gateway_ticket *first, struct txn_id txn) {
    while (first != NULL && !txn_id_equal(first->set.txn, txn)) {
        first = first->bucket_next;
    }
    return first;
}

static void set_timer(struct gateway_ticket *ticket, uint64_t at_ns) {
    heap_put(&ticket->gateway->queue.timers, &ticket->timer.node, at_ns);
}

static void release_keys(struct gateway_ticket *ticket) {
    struct gateway_queue *queue = &ticket->gateway->queue;
    if (gateway__keys_move(&queue->keys, &ticket->set, GATEWAY_KEYS_IDLE)) {
        timer_by(&queue->timers, &queue->wake, TIMER_AT_ONCE);
    }
}

static void take_keys(struct gateway_ticket *ticket, uint64_t until_ns) {
    (void)gateway__keys_move(&ticket->gateway->queue.keys, &ticket->set, GATEWAY_KEYS_HELD);
    ticket->turn_end_ns = until_ns;
}

static void detach_call(struct gateway_ticket *ticket) {
    ticket->call->done = ticket->done;
    ticket->call->ticket = NULL;
    ticket->call = NULL;
}

static void destroy(struct gateway_ticket *ticket) {
    struct gateway_queue *queue = &ticket->gateway->queue;
    ASSERT(ticket->state != TICKET_WAITING && ticket->call == NULL);
    release_keys(ticket);
    timer_stop(&queue->timers, &ticket->timer);
    LL_DELETE2(*ticket->bucket, ticket, bucket_next);
    queue->ticket_count--;
    mem_free(ticket);
}

// --- Retries ---

// A waiter's reads are usually stale by its turn, so the turn is wasted unless its client retries
// promptly, here and with the same ID. While clients do not, commits with reads bypass the queue.
static bool bypasses(const struct gateway_ticket *ticket) {
    return ticket->set.snapshot.v != 0 && ticket->gateway->queue.penalty >= PENALTY_LIMIT;
}

// Where commits are slow, because of distance or load, so are the reads of a retry.
static void await_retry(struct gateway_ticket *ticket) {
    const uint64_t now_ns = gateway__now(ticket->gateway);
    const uint64_t took_ns = now_ns - ticket->started_ns;
    const uint64_t until_ns = now_ns + min_u64(max_u64(2 * took_ns, RETRY_NS_MIN), RETRY_NS_MAX);
    if (until_ns > ticket->turn_end_ns || bypasses(ticket)) { release_keys(ticket); }
    ticket->state = TICKET_AWAITING_RETRY;
    set_timer(ticket, until_ns);
}

static void miss_retry(struct gateway_ticket *ticket) {
    struct gateway_queue *queue = &ticket->gateway->queue;
    queue->penalty = min_u64(queue->penalty + PENALTY_PER_MISS, PENALTY_MAX);
    if (queue->waiters != NULL) { timer_by(&queue->timers, &queue->wake, TIMER_AT_ONCE); }
    destroy(ticket);
}

// Returns the end of the turn that the retry inherits; 0 = none.
static uint64_t accept_retry(struct gateway_ticket *ticket) {
    struct gateway_queue *queue = &ticket->gateway->queue;
    const uint64_t turn_end_ns = ticket->set.state == GATEWAY_KEYS_HELD ? ticket->turn_end_ns : 0;
    if (queue->penalty > 0) { queue->penalty--; }
    destroy(ticket);
    return turn_end_ns;
}

void gateway__queue_forfeit(struct gateway *self, struct txn_id txn) {
    struct gateway_ticket *ticket = find(*bucket_of(&self->queue, txn), txn);
    if (ticket != NULL && ticket->state == TICKET_AWAITING_RETRY) { miss_retry(ticket); }
}

// --- Waiting ---

static struct shard_id contended_shard(const struct gateway_ticket *ticket) {
    const struct shard_descriptor *shard =
        shard_map_find(ticket->gateway->config.map, ticket->conflict.key);
    return shard != NULL ? shard->id : (struct shard_id){0};
}

static bool is_blocked(struct gateway_ticket *ticket, uint64_t now_ns, bool has_turn) {
    const bool overtakes_all = has_turn || now_ns < OVERTAKE_NS;
    return gateway__keys_conflict(&ticket->gateway->queue.keys, &ticket->set,
                                  overtakes_all ? 0 : now_ns - OVERTAKE_NS, &ticket->conflict);
}

static uint64_t wait_end_ns(const struct router_call *call, uint64_t now_ns) {
    const uint64_t left_ns = call->deadline_ns > now_ns ? call->deadline_ns - now_ns : 0;
    return now_ns + min_u64(WAIT_NS, left_ns / 2);
}

static void begin_wait(struct gateway_ticket *ticket, uint64_t now_ns) {
    struct gateway_queue *queue = &ticket->gateway->queue;
    struct router_call *call = ticket->call;
    ticket->state = TICKET_WAITING;
    call->id = GATEWAY_ID_QUEUE;
    (void)gateway__keys_move(&queue->keys, &ticket->set, GATEWAY_KEYS_WAITING);
    DL_APPEND(queue->waiters, ticket);
    ticket->gateway->stats.queued++;
    set_timer(ticket, wait_end_ns(call, now_ns));
    story_turn(call->story, now_ns, COMMAND_WAIT_LOCK);
    trace_note(ticket->gateway->config.trace, &ticket->set.txn,
               (struct trace_event){.kind = TRACE_WAITS,
                                    .what = ticket->is_one_phase ? TRACE_ONE_PHASE : TRACE_PREPARE,
                                    .shard = contended_shard(ticket).v,
                                    .value = trace_holder(ticket->conflict.txn)});
}

static void end_wait(struct gateway_ticket *ticket, uint64_t now_ns) {
    struct story *breakdown = ticket->call->story;
    DL_DELETE(ticket->gateway->queue.waiters, ticket);
    ticket->gateway->stats.queued--;
    if (ticket->set.state == GATEWAY_KEYS_WAITING) { release_keys(ticket); }
    ticket->state = TICKET_READY;
    ticket->started_ns = now_ns;
    set_timer(ticket, TIMER_AT_ONCE);
    metrics_observe(METRIC_lock_wait_duration_seconds, NULL, now_ns - ticket->set.arrived_ns);
    if (breakdown != NULL) {
        breakdown->place = (struct story_place){.shard = contended_shard(ticket)};
    }
    story_holder(breakdown, ticket->conflict.txn);
    story_turn(breakdown, now_ns, COMMAND_WAIT_NODE);
}

static void wake_waiters(void *ctx) {
    struct gateway *self = ctx;
    const uint64_t now_ns = gateway__now(self);
    struct gateway_ticket *next = NULL;
    for (struct gateway_ticket *ticket = self->queue.waiters; ticket != NULL; ticket = next) {
        next = ticket->next;
        if (bypasses(ticket)) {
            end_wait(ticket, now_ns);
        } else if (!is_blocked(ticket, now_ns, false)) {
            take_keys(ticket, now_ns + TURN_NS);
            end_wait(ticket, now_ns);
        }
    }
}

// --- Early rejection ---

// A payload with NOT_FOUND means that the ID is prepared.
static void on_looked_up(struct router_call *lookup, const struct router_result *result) {
    struct gateway_ticket *ticket =
        (struct gateway_ticket *)(void *)((char *)lookup - offsetof(struct gateway_ticket, lookup));
    ticket->is_uncommitted = result->status == STATUS_NOT_FOUND &&
                             result->certificate.method != COMMAND_METHOD_NONE &&
                             (result->payload.size == 0 || MUTANT(PREPARED_REFUSED_EARLY));
    if (!ticket->is_uncommitted) { ticket->set.stale = NULL; }
    ticket->state = TICKET_READY;
    set_timer(ticket, TIMER_AT_ONCE);
}

// Another copy of a commit may have committed before its reads went stale, but none can afterward.
// So one read at the home shard replaces a prepare and an abort in the log of every participant.
static void look_up(struct gateway_ticket *ticket) {
    ticket->state = TICKET_LOOKING_UP;
    ticket->lookup = (struct router_call){
        .kind = COMMAND_TXN_STATUS,
        .key = ticket->set.home,
        .payload = slice_make(ticket->set.txn.v, sizeof(ticket->set.txn.v)),
        .deadline_ns = wait_end_ns(ticket->call, gateway__now(ticket->gateway)),
        .privileged = ticket->call->privileged,
        .done = on_looked_up};
    router_start(ticket->gateway->config.router, &ticket->lookup);
}

// --- Running ---

static void set_running(struct gateway_ticket *ticket) {
    ticket->state = TICKET_RUNNING;
    if (ticket->set.state == GATEWAY_KEYS_HELD) { set_timer(ticket, ticket->turn_end_ns); }
}

static void resume(struct gateway_ticket *ticket) {
    struct router_call *call = ticket->call;
    if (ticket->set.stale != NULL && !ticket->is_uncommitted && ticket->set.home.size > 0) {
        look_up(ticket);
        return;
    }
    set_running(ticket);
    call->id = 0;
    if (ticket->set.stale != NULL && ticket->is_uncommitted) {
        gateway__tell_stale(ticket->gateway, call, &ticket->set, ticket->is_one_phase);
    } else {
        gateway__start(ticket->gateway, call);
    }
}

static void on_timer(void *ctx) {
    struct gateway_ticket *ticket = ctx;
    switch (ticket->state) {
    case TICKET_WAITING:
        end_wait(ticket, gateway__now(ticket->gateway));
        break;
    case TICKET_READY:
        resume(ticket);
        break;
    case TICKET_LOOKING_UP:
        ASSERT(false);  // the router enforces the deadline
        break;
    case TICKET_RUNNING:
        release_keys(ticket);
        break;
    case TICKET_AWAITING_RETRY:
        miss_retry(ticket);
        break;
    }
}

static bool is_stale_read(const struct router_result *result) {
    struct codec_reader r;
    struct command_txn_answer answer;
    if (result->status != STATUS_ABORTED_RETRY) { return false; }
    codec_reader_init(&r, result->payload);
    return command_txn_answer_decode(&r, &answer) == STATUS_OK &&
           answer.reason == COMMAND_REASON_READ &&
           (answer.timestamp.v != 0 ||
            !shard_key_is_in_home(answer.key));  // else it lacks stock rights
}

static void mark_stale(const struct gateway_ticket *ticket, const struct router_result *result) {
    const struct gateway_queue *queue = &ticket->gateway->queue;
    struct codec_reader r;
    struct command_outcome outcome;
    if (result->status != STATUS_OK || queue->waiters == NULL) { return; }
    codec_reader_init(&r, result->payload);
    if (command_outcome_decode(&r, &outcome) == STATUS_OK) {
        gateway__keys_mark_stale(&queue->keys, &ticket->set, outcome.timestamp);
    }
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct gateway_ticket *ticket = call->ticket;
    if (ticket->state == TICKET_WAITING) { end_wait(ticket, gateway__now(ticket->gateway)); }
    if (ticket->state == TICKET_LOOKING_UP) {
        router_cancel(ticket->gateway->config.router, &ticket->lookup);
    }
    detach_call(ticket);
    if (is_stale_read(result)) {
        await_retry(ticket);
    } else {
        mark_stale(ticket, result);
        destroy(ticket);
    }
    call->done(call, result);
}

// --- Entry points ---

static bool is_eligible(const struct router_call *call, struct command_commit_reader *out_reader) {
    if (call->ticket != NULL || call->maybe_applied) { return false; }
    if (call->holds_claims) { return false; }
    const struct command_completion completion = command_completion_of(call->payload);
    return command_commit_open(out_reader, call->payload) == STATUS_OK &&
           out_reader->restore.id == 0 && !completion.moves_home &&
           out_reader->condition_count == completion.assumption_count &&
           out_reader->read_count + out_reader->mutation_count <= OPS_MAX;
}

static struct gateway_ticket *create(struct gateway *self, struct router_call *call,
                                     struct gateway_ticket **bucket, uint32_t op_count) {
    struct gateway_ticket *ticket = mem_alloc(sizeof(*ticket) + op_count * sizeof(ticket->keys[0]));
    ticket->gateway = self;
    ticket->call = call;
    ticket->done = call->done;
    ticket->timer = (struct timer){.fire = on_timer, .ctx = ticket};
    ticket->bucket = bucket;
    ticket->is_uncommitted = call->is_only_copy || MUTANT(REPEAT_REFUSED_EARLY);
    ticket->set.keys = ticket->keys;
    ticket->started_ns = ticket->set.arrived_ns = gateway__now(self);
    LL_PREPEND2(*bucket, ticket, bucket_next);
    self->queue.ticket_count++;
    call->ticket = ticket;
    call->done = on_done;
    return ticket;
}

bool gateway__queue_enter(struct gateway *self, struct router_call *call, bool is_one_phase) {
    struct command_commit_reader reader;
    if (!is_eligible(call, &reader)) { return false; }
    struct gateway_ticket **bucket = bucket_of(&self->queue, reader.txn);
    struct gateway_ticket *earlier = find(*bucket, reader.txn);
    if (earlier != NULL && earlier->state != TICKET_AWAITING_RETRY) { return false; }
    const struct hlc_ts begin = earlier != NULL ? earlier->begin : gateway__clock(self);
    const uint64_t turn_end_ns = earlier != NULL ? accept_retry(earlier) : 0;
    if (self->queue.ticket_count == self->config.queue_max) { return false; }

    struct gateway_ticket *ticket =
        create(self, call, bucket, reader.read_count + reader.mutation_count);
    const uint64_t now_ns = ticket->set.arrived_ns;
    ticket->begin = begin;
    ticket->is_one_phase = is_one_phase;
    gateway__keys_collect(&ticket->set, &reader, is_one_phase);
    if (!bypasses(ticket)) {
        if (is_blocked(ticket, now_ns, turn_end_ns != 0)) {
            begin_wait(ticket, now_ns);
            return true;
        }
        take_keys(ticket, turn_end_ns != 0 ? turn_end_ns : now_ns + TURN_NS);
    }
    set_running(ticket);
    return false;
}

// A commit that got its age only at its turn would be the youngest on every shard, and wait-die
// would abort it at any lock.
struct hlc_ts gateway__queue_begin(const struct router_call *call) {
    if (call->begin.v != 0 || call->ticket == NULL) { return call->begin; }
    return call->ticket->begin;
}

void gateway__queue_init(struct gateway *self) {
    heap_init(&self->queue.timers);
    self->queue.wake = (struct timer){.fire = wake_waiters, .ctx = self};
}

static void close_ticket(struct gateway_ticket *ticket) {
    if (ticket->call != NULL && ticket->state != TICKET_RUNNING) {
        gateway__end_call(ticket->call, STATUS_CANCELLED, "the node is stopping");
        return;
    }
    // A call that the router has outlives the gateway.
    if (ticket->call != NULL) { detach_call(ticket); }
    destroy(ticket);
}

void gateway__queue_close(struct gateway *self) {
    for (uint32_t i = 0; i < GATEWAY_BUCKETS; i++) {
        while (self->queue.by_id[i] != NULL) {
            close_ticket(self->queue.by_id[i]);
        }
    }
    ASSERT(self->queue.ticket_count == 0 && self->queue.waiters == NULL);
    timer_stop(&self->queue.timers, &self->queue.wake);
    heap_deinit(&self->queue.timers);
}

void gateway_each_queued(const struct gateway *self,
                         bool (*visit)(void *ctx, const struct gateway_queued *queued), void *ctx) {
    for (const struct gateway_ticket *at = self->queue.waiters; at != NULL; at = at->next) {
        const struct gateway_queued queued = {.txn = at->set.txn,
                                              .holder = at->conflict.txn,
                                              .key = at->conflict.key,
                                              .shard = contended_shard(at),
                                              .since_ns = at->set.arrived_ns};
        if (!visit(ctx, &queued)) { return; }
    }
}
