// SPDX-License-Identifier: Apache-2.0
// The life of one call at its gateway.
//
//            +------------------- RETRY_NOW (from a replica: by timer) -------------------+
//            v                                                                            |
//   start -> route --> LOCAL (this node's replica) ----------- answer ----> judge --------+
//            ^ |  |                                              ^          |   |
//            | |  +--> REMOTE (PEER_REQUEST) --- answer/silence -+          |   +-- FINISH: done
//            | +-----> WAITING (nobody to ask)                              |
//            +-------- WAITING (back-off, or until a leader is heard of) <--+ RETRY_LATER
//
//   Any state: deadline or cancel -> done. When the table of replicas still holds the execution the
//   slot is ENDED until it reports, then free.
//
// Every request carries the name of its call (slot and generation) and of the attempt. An answer to
// an earlier attempt may still bring the result, if a shard certifies it; what it says about the
// route only updates the map.
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_text.h"
#include "txn/router/router_count.h"
#include "txn/router/router_internal.h"

#include <stdio.h>

// id = generation (36 bits) | attempt (8 bits) | place in the table (20 bits)
enum { ID_GENERATION_BITS = 36, DETAIL_SIZE = 200 };

static uint64_t low_bits(uint64_t v, unsigned bits) {
    return v & ((UINT64_C(1) << bits) - 1);
}

static uint64_t request_id(const struct router_slot *slot) {
    const struct router *self = slot->router;
    return low_bits(slot->generation, ID_GENERATION_BITS)
               << (PARTICIPANT_ID_ATTEMPT_BITS + PARTICIPANT_ID_PLACE_BITS) |
           low_bits(slot->attempts, PARTICIPANT_ID_ATTEMPT_BITS) << PARTICIPANT_ID_PLACE_BITS |
           (uint64_t)(slot - self->slots);
}

// The slot whose call the id names, whichever attempt; NULL when that call is over.
static struct router_slot *slot_of_id(const struct router *self, uint64_t id) {
    const uint64_t place = low_bits(id, PARTICIPANT_ID_PLACE_BITS);
    if (place >= self->slot_count) { return NULL; }
    struct router_slot *slot = &self->slots[place];
    const uint64_t generation = id >> (PARTICIPANT_ID_ATTEMPT_BITS + PARTICIPANT_ID_PLACE_BITS);
    const bool same = low_bits(slot->generation, ID_GENERATION_BITS) == generation;
    return same && slot->call != NULL ? slot : NULL;
}

struct router_slot *router__slot_of_call(const struct router *self,
                                         const struct router_call *call) {
    if (call->id == 0 || call->id > self->slot_count) { return NULL; }
    struct router_slot *slot = &self->slots[call->id - 1];
    return slot->call == call ? slot : NULL;
}

// --- Waiting ---

struct router_slot **router__waiters(struct router *self, struct shard_id shard) {
    return &self->waiters[shard.v % ROUTER_WAITER_BUCKETS];
}

// The slot hears of the shard's next leader, router_on_leader.
static void enter_waiters(struct router_slot *slot) {
    ASSERT(slot->call != NULL && slot->link == NULL);
    struct router_slot **head = router__waiters(slot->router, slot->shard);
    slot->next = *head;
    slot->link = head;
    if (slot->next != NULL) { slot->next->link = &slot->next; }
    *head = slot;
}

static void leave_waiters(struct router_slot *slot) {
    if (slot->link == NULL) { return; }
    *slot->link = slot->next;
    if (slot->next != NULL) { slot->next->link = slot->link; }
    slot->link = NULL;
    slot->next = NULL;
}

static void set_timer(struct router_slot *slot, uint64_t at_ns) {
    const uint64_t deadline = slot->call->deadline_ns;
    heap_put(&slot->router->timers, &slot->timer, at_ns < deadline ? at_ns : deadline);
}

void router__wait_until(struct router_slot *slot, uint64_t at_ns) {
    slot->state = ROUTER_SLOT_WAITING;
    slot->retry_at_ns = at_ns;
    enter_waiters(slot);
    set_timer(slot, at_ns);
}

static void back_off(struct router_slot *slot, enum command_wait cause, uint32_t after_ms) {
    struct router *self = slot->router;
    const uint64_t delay = router_route_backoff_ns(slot->waits, env_random(self->config.env));
    slot->waits++;
    slot->hops = 0;
    const uint64_t now = router__now(self);
    story_turn(slot->call->story, now, cause);
    router__wait_until(slot, now + after_ms * UINT64_C(1000000) + delay);
}

// --- The end ---

// Of a commit on one shard, as its gateway.
void router__trace_commit(const struct router_slot *slot, struct trace_event event) {
    struct trace *trace = slot->router->config.trace;
    struct command_commit_reader reader;
    if (trace == NULL || slot->call->kind != COMMAND_COMMIT ||
        command_commit_open(&reader, slot->call->payload) != STATUS_OK) {
        return;
    }
    event.what = TRACE_ONE_PHASE;
    trace_note(trace, &reader.txn, event);
}

static void free_slot(struct router_slot *slot) {
    struct router *self = slot->router;
    fair_pool_release(&self->calls, slot->exec.owner, 1);
    slot->state = ROUTER_SLOT_FREE;
    slot->next = self->slots_free;
    self->slots_free = slot;
}

// Parts the slot from its call. Returns the rows, in which a result may lie while the slot already
// serves the next call.
static struct buf release(struct router_slot *slot) {
    struct router *self = slot->router;
    leave_waiters(slot);
    heap_remove(&self->timers, &slot->timer);
    slot->call->id = 0;
    slot->call = NULL;
    slot->maybe_applied = false;
    slot->state = ROUTER_SLOT_ENDED;
    ASSERT(self->stats.in_flight > 0);
    self->stats.in_flight--;
    const struct buf rows = participant_release(&slot->exec);
    if (slot->exec.pending) {
        self->ended++;
    } else {
        free_slot(slot);
    }
    return rows;
}

void router__finish(struct router_slot *slot, const struct router_result *result) {
    struct router *self = slot->router;
    struct router_call *call = slot->call;
    ASSERT(call != NULL);
    router__trace_commit(slot, (struct trace_event){.kind = TRACE_TOLD,
                                                    .state = (uint8_t)result->status,
                                                    .shard = result->certificate.shard.v,
                                                    .value = result->certificate.timestamp.v});
    if (call->kind == COMMAND_COMMIT) {
        router_count_commit("one", result->status, router__now(self) - slot->started_ns);
    }
    struct buf rows = release(slot);
    struct router_result told = *result;
    told.rows = rows.size > 0 && rows.data == result->payload.data ? &rows : NULL;
    call->done(call, &told);
    participant_recycle(self->config.participant, &rows);
}

void router__give_back(struct router_slot *slot) {
    struct router_call *call = slot->call;
    struct participant *participant = slot->router->config.participant;
    if (call->recut == NULL) {
        router__finish_text(
            slot, router_route_give_up(call->kind, slot->maybe_applied, STATUS_STALE_SHARD_MAP),
            "the keys of the request span several shards");
        return;
    }
    MARK("router.given_back");
    call->maybe_applied = slot->maybe_applied;
    struct buf rows = release(slot);
    participant_recycle(participant, &rows);
    call->recut(call->recut_ctx, call);
}

void router__finish_text(struct router_slot *slot, enum status status, const char *detail) {
    const struct router_result result = {.status = status, .detail = slice_from_string(detail)};
    router__finish(slot, &result);
}

void router__give_up(struct router_slot *slot, enum status otherwise) {
    const enum command_kind kind = slot->call->kind;
    const bool under_way = slot->state == ROUTER_SLOT_REMOTE || slot->exec.pending;
    const bool maybe = command_traits(kind).mutates && (slot->maybe_applied || under_way);
    const enum status status = router_route_give_up(kind, maybe, otherwise);
    char detail[DETAIL_SIZE];
    if (slot->attempts == 0 && slot->shard.v == 0) {
        (void)snprintf(detail, sizeof(detail), "no known shard holds the key");
    } else if (slot->attempts == 0) {
        (void)snprintf(detail, sizeof(detail),
                       slot->anywhere ? "the nodes of shard %llu have stopped responding"
                                      : "shard %llu has no known leader",
                       (unsigned long long)slot->shard.v);
    } else if (slot->leader_in_doubt) {
        (void)snprintf(detail, sizeof(detail), PARTICIPANT_IN_DOUBT_TEXT);
    } else if (slot->too_stale) {
        (void)snprintf(detail, sizeof(detail), PARTICIPANT_TOO_STALE_TEXT);
    } else {
        (void)snprintf(detail, sizeof(detail),
                       "%u attempts on shard %llu; last tried node %u; last status: %s",
                       slot->attempts, (unsigned long long)slot->shard.v, slot->target.v,
                       slot->last_status == STATUS_OK ? "none" : status_name(slot->last_status));
    }
    router__finish_text(slot, status, detail);
}

// --- Answers ---

// True when the map now sends the call elsewhere than to where it was sent.
static bool take_descriptors(struct router_slot *slot, struct slice delta) {
    struct router *self = slot->router;
    if (delta.size == 0) { return false; }
    struct codec_reader r;
    codec_reader_init(&r, delta);
    // Each descriptor is independent: what came before damage is taken, the rest is as if not sent.
    (void)!shard_map_apply_delta(self->config.map, &r);
    uint8_t scan_key[SHARD_KEY_SIZE_MAX];
    struct slice key;
    if (slot->call->kind == COMMAND_CATALOG || !router__routing_key(slot->call, scan_key, &key)) {
        return false;
    }
    const struct shard_descriptor *now = shard_map_find(self->config.map, key);
    return now != NULL && (!shard_id_equal(now->id, slot->shard) || now->epoch != slot->epoch);
}

static void note_leader(struct router *self, struct shard_id shard, struct node_id leader,
                        uint64_t term) {
    shard_map_note_leader(self->config.map, shard, leader, term);
    if (shard_id_equal(shard, SHARD_CATALOG) && term >= self->catalog_term) {
        self->catalog_leader = leader;
        self->catalog_term = term;
    }
}

// True when the answer names a leader worth asking at once.
static bool take_leader(struct router_slot *slot, struct node_id from,
                        const struct command_response *response) {
    struct router *self = slot->router;
    const struct shard_descriptor *known = shard_map_by_id(self->config.map, slot->shard);
    if (response->leader.v == 0 || node_id_equal(response->leader, from)) {
        // It does not know. Whoever sent the call there by this hint shall not do so again.
        if (known != NULL && node_id_equal(known->leader, from)) {
            shard_map_note_leader(self->config.map, slot->shard, (struct node_id){0}, known->term);
        }
        if (node_id_equal(self->catalog_leader, from)) {
            self->catalog_leader = (struct node_id){0};
        }
        return false;
    }
    shard_map_note_leader(self->config.map, slot->shard, response->leader, response->leader_term);
    if (shard_id_equal(slot->shard, SHARD_CATALOG) && response->leader_term >= self->catalog_term) {
        self->catalog_leader = response->leader;
        self->catalog_term = response->leader_term;
    }
    // "You lead" is news only if it is true.
    const struct replica *replica = replica_table_find(self->config.table, slot->shard);
    return !node_id_equal(response->leader, self->config.self) ||
           (replica != NULL && replica_is_leader(replica));
}

// A lock was in the way of the commit when it was applied. Or it is still held by the transaction
// whose outcome is asked for: its leader answers that long before the caller's time is up.
static bool met_lock(const struct router_slot *slot, const struct command_response *response) {
    if (slot->call->kind == COMMAND_TXN_STATUS) {
        return response->status == STATUS_NOT_FOUND && response->payload.size > 0 &&
               response->certificate.method != COMMAND_METHOD_NONE &&
               router__now(slot->router) < slot->patient_ns;
    }
    if (slot->call->kind != COMMAND_COMMIT || response->status != STATUS_ABORTED_RETRY ||
        response->certificate.method == COMMAND_METHOD_NONE) {
        return false;
    }
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, response->payload);
    return command_txn_answer_decode(&r, &answer) == STATUS_OK &&
           answer.reason == COMMAND_REASON_LOCKED;
}

// Methods that only a leader has.
static bool is_leaders(const struct command_certificate *certificate) {
    return certificate->method == COMMAND_METHOD_LEASE ||
           certificate->method == COMMAND_METHOD_READ_INDEX ||
           certificate->method == COMMAND_METHOD_LOG;
}

// A leader that cannot read its disk transfers its leaderships. A read waits about a second for
// that, but ends early enough to report the cause rather than a timeout.
static bool awaits_next_leader(const struct router_slot *slot) {
    enum { WAITS_MAX = 14, MARGIN_NS = 250000000 };
    const struct shard_descriptor *shard = shard_map_by_id(slot->router->config.map, slot->shard);
    return command_only_reads(slot->call->kind) && shard != NULL && shard->replica_count > 1 &&
           slot->waits < WAITS_MAX &&
           router__now(slot->router) + MARGIN_NS < slot->call->deadline_ns;
}

static struct router_verdict judge(struct router_slot *slot, struct node_id from,
                                   const struct command_response *response) {
    // A replica cannot read its disk. The next attempt goes to the leader.
    if ((response->status == STATUS_CORRUPT || response->status == STATUS_IO) &&
        (slot->anywhere || awaits_next_leader(slot))) {
        return (struct router_verdict){.step =
                                           slot->anywhere ? ROUTER_RETRY_NOW : ROUTER_RETRY_LATER,
                                       .status = response->status};
    }
    struct router_judgement judgement = {
        .kind = slot->call->kind,
        .status = response->status,
        .certified = response->certificate.method != COMMAND_METHOD_NONE,
        .entered_log = response->certificate.index != 0,
        .maybe_applied = slot->maybe_applied,
        .locked = met_lock(slot, response),
        .hops = slot->hops,
        .is_once_only = slot->call->is_once_only,
    };
    if (is_leaders(&response->certificate) && !node_id_equal(from, slot->router->config.self)) {
        // Who decides for a shard leads it: the next call goes straight there.
        note_leader(slot->router, slot->shard, from, response->certificate.term);
    }
    if (response->status == STATUS_NOT_LEADER) {
        judgement.new_leader = take_leader(slot, from, response);
    }
    if (response->status == STATUS_STALE_SHARD_MAP) {
        judgement.newer_map = take_descriptors(slot, response->descriptors);
    }
    return router_route_judge(&judgement);
}

static uint32_t retry_after_ms(const struct command_response *response) {
    const bool named =
        response->status == STATUS_OVERLOADED && response->payload.size == sizeof(uint32_t);
    return named ? codec_load_u32(response->payload.data) : 0;
}

// Returns NONE unless the response reports a conflict of a commit.
static enum command_txn_reason conflict_of(const struct router_slot *slot,
                                           const struct command_response *response) {
    if (slot->call->kind != COMMAND_COMMIT || response->status != STATUS_ABORTED_RETRY) {
        return COMMAND_REASON_NONE;
    }
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, response->payload);
    return command_txn_answer_decode(&r, &answer) == STATUS_OK ? answer.reason
                                                               : COMMAND_REASON_NONE;
}

static void finish_with(struct router_slot *slot, enum status status,
                        const struct command_response *response) {
    const enum command_txn_reason conflict = conflict_of(slot, response);
    if (conflict == COMMAND_REASON_CUTOFF &&
        command_completion_of(slot->call->payload).schema_at.v == 0) {
        const struct router_result refusal = {
            .status = router_route_give_up(COMMAND_COMMIT, slot->maybe_applied, STATUS_UNAVAILABLE),
            .detail = SLICE_LITERAL(COMMAND_UNGUARDED_TEXT)};
        router__finish(slot, &refusal);
        return;
    }
    const bool uncertain = status == STATUS_OK && response->uncertain.v != 0;
    const struct router_result result = {.status = uncertain ? STATUS_ABORTED_RETRY : status,
                                         .certificate = response->certificate,
                                         .payload = response->payload,
                                         .detail = response->detail,
                                         .contact = response->contact,
                                         .uncertain = response->uncertain,
                                         .bounds = response->bounds,
                                         .retry_after_ms = retry_after_ms(response)};
    // Unlike a stale read, these conflicts may be gone when an unanswered copy arrives.
    const bool may_pass_later =
        conflict == COMMAND_REASON_ASSUMPTION || conflict == COMMAND_REASON_CUTOFF;
    if (slot->call->is_once_only || may_pass_later) {
        slot->call->maybe_applied = slot->maybe_applied;
    }
    router__finish(slot, &result);
}

// A leader that had the request wait for a lock, in vain.
static bool waits_for_lock(struct node_id from, const struct command_response *response) {
    return response->status == STATUS_ABORTED_RETRY || response->status == STATUS_NOT_FOUND ||
           (response->status == STATUS_UNAVAILABLE && node_id_equal(response->leader, from));
}

enum { FENCE_RETRY_AFTER_MS = 1000 };

// A prepare never waits: its attempt may hold locks on other shards, which the restore waits for.
static void on_fenced(struct router_slot *slot, const struct command_response *response) {
    const struct router_call *call = slot->call;
    const uint8_t cause = response->payload.data[0];
    const bool restores = cause != COMMAND_BARRIER_SEAL && cause != COMMAND_BARRIER_FLOOR;
    const enum command_barrier barrier = restores ? COMMAND_BARRIER_RESTORE : cause;
    const bool prepares = call->kind == COMMAND_PREPARE || call->kind == COMMAND_PREPARE_ALONE;
    const struct router *self = slot->router;
    // Half of the slots stay free for other keyspaces, and for the restore itself.
    if (!prepares && self->stats.in_flight <= self->config.calls_max / 2 &&
        router_route_waits_at(barrier, slot->waits, router__now(self), call->deadline_ns)) {
        participant_finish(&slot->exec);
        slot->last_status = response->status;
        back_off(slot, COMMAND_WAIT_LOCK, 0);
        return;
    }
    const struct router_result result = {
        .status = router_route_give_up(call->kind, slot->maybe_applied, STATUS_UNAVAILABLE),
        .detail = response->detail,
        .retry_after_ms = restores ? FENCE_RETRY_AFTER_MS : 0,
        .barrier = barrier};
    router__finish(slot, &result);
}

// What the answer to the present attempt leads to. True: try again at once.
static bool on_answer(struct router_slot *slot, struct node_id from,
                      const struct command_response *response) {
    router__note_answer(slot, from, response);
    const struct router_verdict verdict = judge(slot, from, response);
    metrics_count(METRIC_gateway_attempts_total,
                  verdict.step == ROUTER_FINISH ? "answered" : "refused");
    if (verdict.step == ROUTER_FINISH) {
        finish_with(slot, verdict.status, response);
        return false;
    }
    const bool barred = response->status == STATUS_UNAVAILABLE && response->payload.size == 1;
    const bool in_doubt = barred && response->payload.data[0] == COMMAND_BARRIER_CLOCK;
    if (barred && !in_doubt) {
        on_fenced(slot, response);
        return false;
    }
    participant_finish(&slot->exec);
    slot->maybe_applied = verdict.maybe_applied;
    slot->last_status = response->status;
    if (response->status != STATUS_NOT_LEADER) { slot->leader_in_doubt = in_doubt; }
    slot->too_stale = slice_equal(response->detail, SLICE_LITERAL(PARTICIPANT_TOO_STALE_TEXT));
    slot->anywhere = false;
    if (waits_for_lock(from, response)) {
        // It is the right one to ask, and has waited already.
        slot->waits = 0;
    } else if (!node_id_equal(from, slot->router->config.self)) {
        slot->avoid = from;
    }
    if (verdict.step == ROUTER_RETRY_NOW) {
        slot->hops++;
        return true;
    }
    back_off(slot, router__pause_cause(response, waits_for_lock(from, response)),
             retry_after_ms(response));
    return false;
}

// --- Attempts ---

static struct command_request make_request(struct router_slot *slot, uint64_t now_ns) {
    const struct router *self = slot->router;
    const uint64_t budget_us = (slot->call->deadline_ns - now_ns) / 1000;
    return (struct command_request){
        .id = request_id(slot),
        .boot = self->boot,
        .kind = slot->call->kind,
        .shard = slot->shard,
        .epoch = slot->epoch,
        .hlc = hlc_peek(self->config.hlc, router__wall(self)),
        .budget_us = budget_us > 0 ? budget_us : 1,
        .payload = slot->call->payload,
        .privileged = slot->call->privileged,
        .order = slot->call->order,
        .is_background = slot->call->is_background,
    };
}

// A replica that any call may ask answers at once or after a moment: when it does not, there is to
// be time left for the leader.
static uint64_t attempt_time(const struct router_slot *slot, uint64_t now_ns) {
    const struct router *self = slot->router;
    const uint64_t most = self->config.attempt_ns + 2 * router__farthest_ns(self, slot->shard);
    const uint64_t half = (slot->call->deadline_ns - now_ns) / 2;
    return slot->anywhere && half < most ? half : most;
}

static void send_request(struct router_slot *slot, struct command_request *request,
                         uint64_t now_ns) {
    struct router *self = slot->router;
    router__probe_if_needed(slot, request);
    request->sequence = ++self->sequence;
    request->is_background &= env_has_version(self->config.env, CLUSTER_VERSION_BACKGROUND);
    struct codec_writer w = codec_rewrite(&self->message);
    command_request_encode(&w, request);
    slot->transit = (struct participant_transit){0};
    // Without memory it counts as sent and lost: the attempt times out.
    if (w.status == STATUS_OK) {
        slot->transit = participant_transit_send(self->config.env, slot->target, PEER_REQUEST,
                                                 buf_slice(&self->message));
    }
    self->stats.forwarded++;
    router_silences_asked(&self->silences, slot->target, now_ns);
    slot->state = ROUTER_SLOT_REMOTE;
    slot->asked_ns = now_ns;
    slot->attempt_until_ns = now_ns + attempt_time(slot, now_ns);
    enter_waiters(slot);
    set_timer(slot, slot->attempt_until_ns);
}

// One attempt. True: try again at once.
static bool attempt(struct router_slot *slot, uint64_t now_ns) {
    struct router *self = slot->router;
    if (!router__route(slot)) { return false; }
    router__note_attempt(slot, now_ns);
    if (slot->target.v == 0) {
        back_off(slot, COMMAND_WAIT_LEADER, 0);
        return false;
    }
    self->stats.retries += slot->attempts > 0 ? 1 : 0;
    slot->attempts++;
    struct command_request request = make_request(slot, now_ns);
    if (!node_id_equal(slot->target, self->config.self)) {
        send_request(slot, &request, now_ns);
        return false;
    }
    self->stats.served_local++;
    struct command_response response;
    slot->state = ROUTER_SLOT_LOCAL;
    if (!participant_execute(&slot->exec, &request, &response)) {
        // No attempt time-out: a leader that cannot go on ends its proposals itself.
        set_timer(slot, slot->call->deadline_ns);
        return false;
    }
    return on_answer(slot, self->config.self, &response);
}

void router__drive(struct router_slot *slot) {
    ASSERT(slot->call != NULL && !slot->exec.pending && slot->link == NULL);
    const struct router *self = slot->router;
    const uint64_t now = router__now(self);
    if (now >= slot->call->deadline_ns) {
        router__give_up(slot, STATUS_DEADLINE_EXCEEDED);
        return;
    }
    // Ends: on_answer allows ROUTER_HOPS_MAX immediate retries.
    bool again = true;
    while (again) {
        again = attempt(slot, now);
    }
}

static void free_ended(struct router_slot *slot) {
    struct router *self = slot->router;
    ASSERT(slot->state == ROUTER_SLOT_ENDED && !slot->exec.pending);
    participant_finish(&slot->exec);
    free_slot(slot);
    self->ended--;
    router__free_if_closed(self);
}

// Comes out of the table of replicas, perhaps in the middle of its turn: a retry waits for the
// timer instead of calling back into it.
void router__exec_done(struct participant_exec *exec, const struct command_response *response) {
    struct router_slot *slot = (struct router_slot *)(void *)exec;
    if (slot->state == ROUTER_SLOT_ENDED) {
        MARK("router.answer_after_end");
        free_ended(slot);
        return;
    }
    ASSERT(slot->state == ROUTER_SLOT_LOCAL);
    struct router *self = slot->router;
    if (on_answer(slot, self->config.self, response)) {
        router__wait_until(slot, router__now(self));
    }
}

// Whoever comes next shall not go there by the same hint.
static void note_silence(struct router_slot *slot) {
    const struct command_response silence = {0};
    (void)take_leader(slot, slot->target, &silence);
}

// Silence: the request or its answer was lost, or the node is gone or slow.
static void attempt_timed_out(struct router_slot *slot) {
    MARK("router.attempt_timed_out");
    leave_waiters(slot);
    if (command_traits(slot->call->kind).mutates) { slot->maybe_applied = true; }
    router__probe_note_timeout(slot);
    slot->last_status = STATUS_DEADLINE_EXCEEDED;
    slot->avoid = slot->target;
    if (slot->silent.v == 0) { slot->silent = slot->target; }
    slot->anywhere = false;
    note_silence(slot);
    slot->state = ROUTER_SLOT_LOCAL;
    router__drive(slot);
}

void router__timer_fired(struct router_slot *slot) {
    const uint64_t now = router__now(slot->router);
    ASSERT(slot->call != NULL);
    if (now >= slot->call->deadline_ns) {
        const struct router_silences *silences = &slot->router->silences;
        if (slot->state == ROUTER_SLOT_REMOTE &&
            router_silences_answered_none_since(silences, slot->target, slot->asked_ns)) {
            note_silence(slot);
        }
        router__give_up(slot, STATUS_DEADLINE_EXCEEDED);
        return;
    }
    if (slot->state == ROUTER_SLOT_REMOTE) {
        ASSERT(now >= slot->attempt_until_ns);
        slot->attempt_until_ns = participant_transit_until_ns(
            &slot->transit, slot->router->config.env, attempt_time(slot, now));
        if (now < slot->attempt_until_ns) {
            set_timer(slot, slot->attempt_until_ns);
            return;
        }
        metrics_count(METRIC_gateway_attempts_total, "silent");
        attempt_timed_out(slot);
        return;
    }
    ASSERT(slot->state == ROUTER_SLOT_WAITING && now >= slot->retry_at_ns);
    leave_waiters(slot);
    router__drive(slot);
}

// A prepare that was refused for its timestamp by a node whose clock is as this one's: it was under
// way for longer than clocks may differ, as where a process stood still. The next one is a new one.
static bool refused_as_old(const struct hlc_clock *hlc, struct hlc_ts now, enum command_kind kind,
                           const struct command_response *response) {
    const uint64_t lead_us = hlc->lead_us_max;
    const bool prepares = kind == COMMAND_PREPARE || kind == COMMAND_PREPARE_ALONE;
    return prepares && response->status == STATUS_CLOCK_AHEAD &&
           !hlc_before(hlc_add_us(now, lead_us), response->hlc) &&
           !hlc_before(hlc_add_us(response->hlc, lead_us), now);
}

// An answer from a clock that this node refuses to follow. A certified commit is what it is; a read
// carries a timestamp that no other leader would serve from. True: *response is another one now.
static bool refused_clock(struct router *self, const struct router_slot *slot, struct node_id from,
                          struct command_response *response) {
    const struct hlc_clock *hlc = self->config.hlc;
    const struct hlc_ts now = hlc_peek(hlc, router__wall(self));
    const struct hlc_ts limit = hlc_add_us(now, hlc->lead_us_max);
    const bool old = refused_as_old(hlc, now, slot->call->kind, response);
    // It would not follow one that is so far behind.
    const bool refuses = response->status == STATUS_CLOCK_AHEAD && hlc_before(limit, response->hlc);
    const enum participant_belief belief = router__follow(self, from, response->hlc);
    const bool certified = response->certificate.method != COMMAND_METHOD_NONE;
    const bool reads = certified && !command_traits(slot->call->kind).mutates;
    const bool again =
        old || (refuses ? belief != PARTICIPANT_REFUSED : belief == PARTICIPANT_UNDECIDED);
    if (!(reads && belief != PARTICIPANT_FOLLOWED) && !(refuses && again) && !old) { return false; }
    *response = (struct command_response){
        .id = response->id,
        .status = again ? STATUS_UNAVAILABLE : STATUS_CLOCK_AHEAD,
        .waits.us[COMMAND_WAIT_CLOCK] = 1,
        .detail = SLICE_LITERAL("the clock of the shard's leader is too far ahead of this node's")};
    return true;
}

// The response to a probe only steers the call. It is never its result.
static void on_probe_response(struct router *self, struct node_id from,
                              const struct command_response *response) {
    struct router_slot *slot = slot_of_id(self, response->id ^ PARTICIPANT_ID_PROBE);
    if (slot == NULL || !router__probe_note_response(slot, from, response)) { return; }
    const uint64_t now = router__now(self);
    if (slot->state != ROUTER_SLOT_REMOTE || !slot->probes.is_probing ||
        !node_id_equal(from, slot->target) || now >= slot->call->deadline_ns) {
        return;
    }
    leave_waiters(slot);
    if (slot->probes.seeks_leader && response->status == STATUS_NOT_LEADER) {
        if (on_answer(slot, from, response)) { router__drive(slot); }
        return;
    }
    struct command_request request = make_request(slot, now);
    send_request(slot, &request, now);
}

enum status router_on_response(struct router *self, struct node_id from, struct slice body) {
    struct command_response response;
    const enum status st = command_response_decode(body, &response);
    if (st != STATUS_OK) { return st; }
    router_silences_heard(&self->silences, from);
    if (response.id == ROUTER_CLOCK_QUESTION) {
        router__clock_said(self, from, response.hlc);
        return STATUS_OK;
    }
    struct router_slot *slot = slot_of_id(self, response.id);
    if (slot == NULL) {
        on_probe_response(self, from, &response);
        return STATUS_OK;
    }
    const bool refused = refused_clock(self, slot, from, &response);
    const bool present = slot->state == ROUTER_SLOT_REMOTE && response.id == request_id(slot) &&
                         node_id_equal(from, slot->target);
    if (present) {
        leave_waiters(slot);
        if (on_answer(slot, from, &response)) { router__drive(slot); }
        return STATUS_OK;
    }
    // Late, from an attempt that was given up: a result still counts, anything else is only noted.
    if (refused) { return STATUS_OK; }
    MARK("router.late_answer");
    router__note_answer(slot, from, &response);
    const struct router_verdict verdict = judge(slot, from, &response);
    if (verdict.step == ROUTER_FINISH && response.certificate.method != COMMAND_METHOD_NONE) {
        finish_with(slot, verdict.status, &response);
    }
    return STATUS_OK;
}
