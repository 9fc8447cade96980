// SPDX-License-Identifier: Apache-2.0
#include "api/data/answers.h"

#include "api/data/data_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"

#include <stdio.h>

void data_put_header(struct data *self, struct proto_writer *w,
                     const struct command_certificate *certificate) {
    data__put_header(self, w, certificate);
}

struct rpc_error data_call_error(const struct router_call *call, const struct txn_id *txn,
                                 const struct router_result *result) {
    const struct data_answer answer = {
        .kind = call->kind, .txn = *txn, .result = result, .commit = call->payload};
    struct rpc_error error = data__result_error(&answer);
    if (error.txn_id.size > 0) { error.txn_id.data = txn->v; }  // `answer` does not outlive this
    return error;
}

uint64_t data_step_deadline_ns(uint64_t now_ns, const struct rpc_call *call) {
    return min_u64(data__deadline(now_ns, UINT64_MAX),
                   data__answer_deadline(now_ns, rpc_call_deadline_ns(call)));
}

// --- The slow-request log ---
// Names are looked up only for a request that was slow. Fields without a value are left out.

enum {
    US_PER_MS = 1000,
    NS_PER_MS = 1000000,
    NAME_SIZE = 32,
    FIELDS_MAX = 12 + COMMAND_WAIT_COUNT,
};

void data_set_slow_ms(struct data *self, uint64_t ms) {
    atomic_store_explicit(&self->slow_ns, ms * NS_PER_MS, memory_order_relaxed);
}

bool data__is_slow(const struct data *self, struct data_timer *timer) {
    const uint64_t slow_ns = atomic_load_explicit(&self->slow_ns, memory_order_relaxed);
    if (slow_ns == 0) { return false; }
    const uint64_t now_ns = data__now(self);
    if (now_ns <= timer->began_ns + slow_ns) { return false; }
    story_turn(&timer->story, now_ns, COMMAND_WAIT_NODE);
    return true;
}

struct data_slow data__slow_of(const struct router_call *call, enum status status) {
    static const char *const methods[COMMAND_KIND_COUNT] = {
        [COMMAND_READ] = "Read",        [COMMAND_COUNT_ROWS] = "Count",
        [COMMAND_SCAN] = "Scan",        [COMMAND_PIN] = "Scan",
        [COMMAND_COMMIT] = "Commit",    [COMMAND_TXN_STATUS] = "TxnStatus",
        [COMMAND_RESOLVE] = "TxnStatus"};
    struct slice key = call->key;
    struct command_scan scan;
    if (call->kind == COMMAND_COUNT_ROWS &&
        command_scan_decode(call->payload, &scan) == STATUS_OK) {
        key = scan.start;
    }
    const bool named = key.size >= SHARD_KEYSPACE_PREFIX_SIZE;
    return (struct data_slow){.method = methods[call->kind],
                              .keyspace = named ? shard_keyspace_of(key) : 0,
                              .status = status};
}

// A line that is being put together.
struct fields {
    struct log_field items[FIELDS_MAX];  // those not set are the end mark
    uint32_t count;
    char keys[COMMAND_WAIT_COUNT][NAME_SIZE];
};

static void add(struct fields *self, struct log_field field) {
    self->items[self->count++] = field;
}

static void add_id(struct fields *self, const char *key, const struct txn_id *id) {
    if (!txn_id_is_zero(*id)) { add(self, LOG_HEX(key, slice_make(id->v, sizeof(id->v)))); }
}

static void add_breakdown(struct fields *self, const struct story *breakdown) {
    if (breakdown->longest.shard.v != 0) {
        add(self, LOG_U64("shard", breakdown->longest.shard.v));
    }
    if (breakdown->longest.node.v != 0) { add(self, LOG_U64("asked", breakdown->longest.node.v)); }
    add(self, LOG_U64("attempts", breakdown->attempts));
    add(self, LOG_STR("waited", command_wait_name(command_waits_longest(&breakdown->waits))));
    add_id(self, "holder", &breakdown->waits.holder);
    for (enum command_wait cause = 0; cause < COMMAND_WAIT_COUNT; cause++) {
        if (breakdown->waits.us[cause] < US_PER_MS) { continue; }
        (void)snprintf(self->keys[cause], NAME_SIZE, "%s_ms", command_wait_name(cause));
        add(self, LOG_U64(self->keys[cause], breakdown->waits.us[cause] / US_PER_MS));
    }
}

void data__tell_slow(struct data *self, const struct data_timer *timer,
                     const struct data_slow *slow) {
    if (!log_is_enabled(LOG_LEVEL_WARN)) { return; }
    struct fields fields = {0};
    char method[NAME_SIZE];
    (void)snprintf(method, sizeof(method), "%s.%s", slow->stream != NULL ? slow->stream : "",
                   slow->method);
    add(&fields, LOG_STR("method", slow->stream != NULL ? method : slow->method));
    struct directory *directory = directory_holder_get(&self->directory);
    const struct slice keyspace =
        directory != NULL ? directory_name(directory, slow->keyspace) : SLICE_EMPTY;
    if (keyspace.size > 0) { add(&fields, LOG_SLICE("keyspace", keyspace)); }
    add(&fields, LOG_U64("ms", (timer->story.since_ns - timer->began_ns) / NS_PER_MS));
    add(&fields, LOG_STATUS("status", slow->status));
    add_breakdown(&fields, &timer->story);
    add_id(&fields, "txn", &slow->txn);
    if (slow->trace.present) {
        add(&fields, LOG_HEX("trace", slice_make(slow->trace.id, sizeof(slow->trace.id))));
    }
    log_write(LOG_LEVEL_WARN, "rpc.slow", fields.items);
    directory_unref(directory);
}
