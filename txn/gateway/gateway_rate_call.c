// SPDX-License-Identifier: Apache-2.0
// Applies rate limits to gateway calls.
//
//   WAITING --admitted--> READING --> pays for its result      an admitted commit leaves at once
//      '--refused commit--> CHECKING --> starts if its ID is known, and is refused otherwise
//
// The check reuses the caller's call, so gateway_cancel works throughout.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_rate.h"
#include "txn/participant/participant.h"

struct gateway_payer {
    struct router_call *call;
    struct router_call original;
    struct gateway *gateway;
    struct gateway_toll toll;
    enum { PAYER_WAITING, PAYER_READING, PAYER_CHECKING } state;
    struct txn_id txn;
    struct err refusal;
    uint32_t retry_after_ms;
    struct table_handle hh;
};

// --- Costs ---

// A lock's holder, an outbox consumer and a restore must be able to finish. Shards check a
// restore's run against their fence, but accept any ID without one.
static bool is_upkeep(struct slice payload, struct command_commit_reader commit) {
    enum { LOCK_COMMIT_SIZE_MAX = 8 << 10 };
    if (commit.restore.run != 0) { return true; }
    struct command_commit_reader mutations = command_commit_mutations(payload);
    struct command_mutation mutation;
    while (command_commit_each(&mutations, &mutation)) {
        if (mutation.kind == COMMAND_CONSUME) { continue; }
        const struct participant_lock_use use = participant_lock_use_of(commit);
        return payload.size <= LOCK_COMMIT_SIZE_MAX &&
               (use.kind == PARTICIPANT_RENEWS || use.kind == PARTICIPANT_RELEASES);
    }
    return commit.mutation_count > 0;
}

// Returns 0 for a call that is free. A range pays for its first row here.
static uint64_t request_ops(const struct router_call *call) {
    struct command_commit_reader commit;
    struct command_read_reader read;
    struct command_snapshot snapshot;
    if (call->kind == COMMAND_COMMIT && command_commit_open(&commit, call->payload) == STATUS_OK) {
        return is_upkeep(call->payload, commit)
                   ? 0
                   : max_u64((uint64_t)commit.mutation_count + commit.condition_count, 1);
    }
    if (call->kind == COMMAND_READ && command_read_open(&read, call->payload) == STATUS_OK) {
        return read.snapshot.ignores_fence ? 0 : read.key_count;
    }
    if (call->kind == COMMAND_VERSIONS) { return 1; }
    return (call->kind == COMMAND_SCAN || call->kind == COMMAND_COUNT_ROWS) &&
           command_snapshot_peek(call->payload, &snapshot) == STATUS_OK && !snapshot.ignores_fence;
}

static struct gateway_cost result_cost(enum command_kind kind, const struct router_result *result) {
    if (result->status != STATUS_OK) { return (struct gateway_cost){0}; }
    struct codec_reader r;
    struct command_row row;
    struct slice resume;
    bool more = false;
    codec_reader_init(&r, result->payload);
    uint64_t rows = kind == COMMAND_COUNT_ROWS ? codec_get_varint(&r) : 0;
    while (kind == COMMAND_SCAN && command_scan_row_decode(&r, &row, &more, &resume) == STATUS_OK &&
           row.found) {
        rows++;
    }
    return (struct gateway_cost){max_u64(rows, 1) - 1, result->payload.size};
}

static uint32_t keyspace_of(const struct router_call *call) {
    struct command_scan scan;
    const bool is_count =
        call->kind == COMMAND_COUNT_ROWS && command_scan_decode(call->payload, &scan) == STATUS_OK;
    const struct slice key = is_count ? scan.start : call->key;
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(key) : 0;
}

// --- Payers ---

// Gives the call back. Ends it with the result, or starts it if there is none.
static void release(struct gateway_payer *payer, const struct router_result *result) {
    struct gateway *gateway = payer->gateway;
    struct router_call *call = payer->call;
    *call = payer->original;
    HASH_DEL(gateway->rate.payers, payer);
    if (result != NULL) {
        call->done(call, result);
    } else {
        gateway_start(gateway, call);
    }
    mem_free(payer);
}

// A refusal says that nothing was applied, but the sender may be retrying after a lost response.
// Every shard that a transaction writes to knows its ID.
static void check_id(struct gateway_payer *payer, const struct router_result *refusal) {
    struct router_call *call = payer->call;
    struct command_commit_reader commit = command_commit_mutations(call->payload);
    struct command_mutation first;
    payer->state = PAYER_CHECKING;
    payer->txn = commit.txn;
    payer->retry_after_ms = refusal->retry_after_ms;
    (void)err_set(&payer->refusal, refusal->status, "%.*s", (int)refusal->detail.size,
                  (const char *)refusal->detail.data);
    if (command_commit_each(&commit, &first)) { call->key = first.key; }
    call->kind = COMMAND_TXN_STATUS;
    call->key_high = SLICE_EMPTY;
    call->payload = slice_make(payer->txn.v, sizeof(payer->txn.v));
    gateway_start(payer->gateway, call);
}

static void on_checked(struct gateway_payer *payer, const struct router_result *result) {
    const bool is_missing = result->status == STATUS_NOT_FOUND;
    const bool is_prepared = is_missing && result->payload.size > 0;
    if (result->status == STATUS_OK || is_prepared) {
        release(payer, NULL);
        return;
    }
    const bool is_new = is_missing && result->certificate.method != COMMAND_METHOD_NONE;
    if (!is_new) { err_wrap(&payer->refusal, "cannot check for an earlier attempt"); }
    release(payer, &(struct router_result){is_new ? STATUS_OVERLOADED : STATUS_UNKNOWN_OUTCOME,
                                           .detail = slice_from_string(payer->refusal.message),
                                           .retry_after_ms = payer->retry_after_ms});
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct gateway *self = call->recut_ctx;
    struct gateway_payer *payer = NULL;
    HASH_FIND(hh, self->rate.payers, &call, sizeof(void *), payer);
    ASSERT(payer != NULL);
    if (payer->state == PAYER_CHECKING) {
        on_checked(payer, result);
        return;
    }
    if (payer->state == PAYER_WAITING) {
        gateway_rate_withdraw(&payer->toll);
    } else {
        gateway_rate_settle(self, &payer->toll, result_cost(payer->original.kind, result));
    }
    release(payer, result);
}

static void on_decided(void *ctx, const struct router_result *refusal) {
    struct gateway_payer *payer = ctx;
    struct router_call *call = payer->call;
    ASSERT(payer->state == PAYER_WAITING);
    call->id = 0;
    story_turn(call->story, gateway__now(payer->gateway), COMMAND_WAIT_NODE);
    if (refusal == NULL && payer->toll.has_result) {
        payer->state = PAYER_READING;
        gateway_start(payer->gateway, call);
    } else if (refusal != NULL && call->kind == COMMAND_COMMIT && !MUTANT(RATE_REFUSES_APPLIED)) {
        check_id(payer, refusal);
    } else {
        release(payer, refusal);
    }
}

// Not inlined, so that a node without limits does not pay for its stack frame.
__attribute__((noinline)) static bool take(struct gateway *self, struct router_call *call,
                                           enum gateway_rate_mode mode) {
    const uint32_t keyspace = keyspace_of(call);
    const uint64_t ops = gateway_rate_is_limited(self, keyspace) ? request_ops(call) : 0;
    if (ops == 0) { return false; }
    struct gateway_payer *payer = mem_alloc(sizeof(*payer));
    *payer = (struct gateway_payer){call, *call, self, .state = PAYER_WAITING};
    payer->toll = (struct gateway_toll){.keyspace = keyspace,
                                        .mode = mode,
                                        .cost = {ops, call->payload.size},
                                        .has_result = call->kind != COMMAND_COMMIT,
                                        .deadline_ns = call->deadline_ns,
                                        .decided = on_decided,
                                        .ctx = payer};
    HASH_ADD(hh, self->rate.payers, call, sizeof(void *), payer);
    call->done = on_done;
    call->id = GATEWAY_ID_QUEUE;
    call->recut_ctx = self;
    call->maybe_applied = false;
    story_turn(call->story, gateway__now(self), COMMAND_WAIT_LIMIT);
    gateway_rate_enter(self, &payer->toll);
    return true;
}

bool gateway_rate_takes(struct gateway *self, struct router_call *call,
                        enum gateway_rate_mode mode) {
    return self->rate.buckets != NULL && mode != GATEWAY_RATE_FREE && take(self, call, mode);
}

void gateway__rate_cancel_calls(struct gateway *self) {
    while (self->rate.payers != NULL) {
        gateway_cancel(self, self->rate.payers->call);
    }
}
