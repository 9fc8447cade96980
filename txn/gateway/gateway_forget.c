// SPDX-License-Identifier: Apache-2.0
// Finds a keyspace's watermark, and sends it to all its shards, or as the FORGET of legacy records.
//
// A committed record must stay while any participant is still prepared, because that participant's
// recovery will ask for it. The record does not name the participants, so this logs a resolution
// without effect on every shard of the keyspace. The reply carries the shard's closed timestamp,
// which is below all its prepares. If every one has reached the commit timestamp, all participants
// have resolved the transaction.
//
// Nothing is retried here: the shards ask again.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_txn_internal.h"

enum { BATCHES_MAX = 64, ITEMS_MIN = 16 };  // at most 2 MiB of items

struct item {
    struct txn_id txn;
    struct txn_attempt attempt;
};

enum batch_kind {
    BATCH_WATERMARK,  // for all shards of the keyspace
    BATCH_FORGETS,    // legacy records of one shard, for one log entry
};

struct batch {
    struct batch *next;
    enum batch_kind kind;
    struct shard_id shard;
    uint32_t keyspace;
    struct hlc_ts newest;  // commit timestamp
    struct item *items;
    uint32_t count;
    uint32_t capacity;
};

// Exists only while there are batches. It works on the first one.
struct gateway_forget {
    struct router_call call;  // first
    struct batch *batches;
    uint32_t batch_count;
    bool is_calling;
    bool is_forgetting;  // the call carries the first batch
    // The walk over a keyspace's shards, which serves all its batches.
    uint32_t keyspace;        // 0 = there is none
    struct hlc_ts resolved;   // the lowest closed timestamp so far
    struct hlc_ts watermark;  // that this walk delivers; zero = it finds one
    struct bytes *next_key;   // NULL = the walk is complete
    struct bytes *key;        // of the call
    struct buf payload;
};

// --- Batches ---

static struct batch *batch_with_room(struct gateway_forget *self, enum batch_kind kind,
                                     struct shard_id shard, uint32_t keyspace) {
    for (struct batch *it = self->batches; it != NULL; it = it->next) {
        const bool is_sent = it == self->batches && self->is_calling;
        const bool has_room =
            shard_id_equal(it->shard, shard) && it->count < COMMAND_RESOLUTIONS_MAX && !is_sent;
        if (it->kind == kind && it->keyspace == keyspace && (kind == BATCH_WATERMARK || has_room)) {
            return it;
        }
    }
    if (self->batch_count == BATCHES_MAX) { return NULL; }
    struct batch *batch = mem_alloc(sizeof(*batch));
    batch->kind = kind;
    batch->shard = shard;
    batch->keyspace = keyspace;
    struct batch **link = &self->batches;
    while (*link != NULL) {
        link = &(*link)->next;
    }
    *link = batch;
    self->batch_count++;
    return batch;
}

// Returns NULL if the request must be dropped.
static struct batch *batch_for(struct gateway *self, struct shard_id shard, enum batch_kind kind) {
    const struct shard_descriptor *descriptor = shard_map_by_id(self->config.map, shard);
    const struct slice start = descriptor != NULL ? bytes_slice(descriptor->start) : SLICE_EMPTY;
    if (self->closing || start.size < SHARD_KEYSPACE_PREFIX_SIZE) { return NULL; }
    if (self->forget == NULL) {
        self->forget = mem_alloc(sizeof(*self->forget));
        buf_init(&self->forget->payload, COMMAND_PAYLOAD_SIZE_MAX);
    }
    return batch_with_room(self->forget, kind, shard, shard_keyspace_of(start));
}

void gateway_raise_watermark(struct gateway *self, struct shard_id shard) {
    (void)batch_for(self, shard, BATCH_WATERMARK);
}

void gateway_forget(struct gateway *self, struct shard_id shard, struct txn_id txn,
                    struct txn_attempt attempt, struct hlc_ts commit) {
    struct batch *batch = batch_for(self, shard, BATCH_FORGETS);
    if (batch == NULL) { return; }
    for (uint32_t i = 0; i < batch->count; i++) {
        if (txn_id_equal(batch->items[i].txn, txn)) { return; }
    }
    ARRAY_RESERVE(batch->items, batch->count, batch->capacity, ITEMS_MIN);
    batch->items[batch->count++] = (struct item){txn, attempt};
    batch->newest = hlc_larger(batch->newest, commit);
}

static void drop_first(struct gateway_forget *self) {
    struct batch *first = self->batches;
    self->batches = first->next;
    self->batch_count--;
    mem_free(first->items);
    mem_free(first);
}

// --- Calls ---

static void end_walk(struct gateway_forget *self, struct hlc_ts resolved) {
    self->resolved = resolved;
    bytes_unref(self->next_key);
    self->next_key = NULL;
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct gateway_forget *self = (struct gateway_forget *)call;
    self->is_calling = false;
    if (self->is_forgetting) {
        drop_first(self);
    } else if (result->status == STATUS_OK && result->certificate.method == COMMAND_METHOD_LOG) {
        self->resolved = hlc_smaller(self->resolved, result->certificate.closed);
    } else {
        end_walk(self, HLC_ZERO);
    }
}

// The call fails if the shard's range has changed, so a walk leaves no gap.
static void send_forgets(struct gateway *gateway, const struct shard_descriptor *shard,
                         const struct item *items, uint32_t count, struct hlc_ts resolved) {
    struct gateway_forget *self = gateway->forget;
    struct codec_writer w = codec_rewrite(&self->payload);
    command_resolve_begin(&w, count);
    for (uint32_t i = 0; i < count; i++) {
        command_resolution_encode(&w, &(struct command_resolution){
                                          items[i].txn, items[i].attempt,
                                          .decision = COMMAND_DECIDE_FORGET, .commit = resolved});
    }
    bytes_unref(self->key);
    self->key = bytes_ref(shard->start);
    self->call = (struct router_call){COMMAND_RESOLVE,
                                      bytes_slice(self->key),
                                      .payload = buf_slice(&self->payload),
                                      .deadline_ns = gateway__now(gateway) + GATEWAY_LINGER_NS,
                                      .done = on_done,
                                      .epoch = shard->epoch};
    self->is_calling = true;
    if (w.status == STATUS_OK) {
        router_start(gateway->config.router, &self->call);
    } else {
        on_done(&self->call, &(struct router_result){.status = w.status});
    }
}

static void walk_on(struct gateway *gateway) {
    static const struct item nothing = {{{1}}, {.number = 1}};  // real attempts are clock values
    struct gateway_forget *self = gateway->forget;
    const struct shard_descriptor *shard =
        shard_map_find(gateway->config.map, bytes_slice(self->next_key));
    if (shard == NULL) {
        end_walk(self, HLC_ZERO);
        return;
    }
    const struct slice end = bytes_slice(shard->end);
    const bool has_more =
        end.size >= SHARD_KEYSPACE_PREFIX_SIZE && shard_keyspace_of(end) == self->keyspace;
    bytes_unref(self->next_key);
    self->next_key = has_more ? bytes_ref(shard->end) : NULL;
    self->is_forgetting = false;
    send_forgets(gateway, shard, &nothing, 1, self->watermark);
}

static void begin_walk(struct gateway_forget *self, uint32_t keyspace, struct hlc_ts watermark) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, prefix);
    ASSERT(self->next_key == NULL);
    self->keyspace = keyspace;
    self->resolved = HLC_MAX;
    self->watermark = watermark;
    self->next_key = bytes_copy(slice_make(prefix, sizeof(prefix)));
}

static void step(struct gateway *gateway) {
    struct gateway_forget *self = gateway->forget;
    const struct batch *batch = self->batches;
    if (self->keyspace != batch->keyspace) { begin_walk(self, batch->keyspace, HLC_ZERO); }
    if (self->next_key == NULL && batch->kind == BATCH_WATERMARK && self->watermark.v == 0 &&
        self->resolved.v != 0) {
        begin_walk(self, batch->keyspace, self->resolved);
    }
    if (self->next_key != NULL) {
        walk_on(gateway);
        return;
    }
    if (batch->kind == BATCH_WATERMARK) {
        self->keyspace = 0;
        drop_first(self);
        return;
    }
    const struct shard_descriptor *shard = shard_map_by_id(gateway->config.map, batch->shard);
    const bool is_resolved =
        !hlc_before(self->resolved, batch->newest) || MUTANT(FORGETS_UNRESOLVED);
    if (shard == NULL || !is_resolved) {
        drop_first(self);
        return;
    }
    self->is_forgetting = true;
    send_forgets(gateway, shard, batch->items, batch->count, batch->newest);
}

// --- The gateway's hooks ---

uint64_t gateway__forget_deadline(const struct gateway *self) {
    return self->forget != NULL && !self->forget->is_calling ? 0 : UINT64_MAX;
}

void gateway__forget_on_time(struct gateway *self) {
    while (self->forget != NULL && !self->forget->is_calling) {
        (self->forget->batches != NULL ? step : gateway__forget_close)(self);
    }
}

void gateway__forget_close(struct gateway *self) {
    struct gateway_forget *forget = self->forget;
    if (forget == NULL) { return; }
    if (forget->is_calling) { router_cancel(self->config.router, &forget->call); }
    while (forget->batches != NULL) {
        drop_first(forget);
    }
    bytes_unref(forget->next_key);
    bytes_unref(forget->key);
    buf_deinit(&forget->payload);
    mem_free(forget);
    self->forget = NULL;
}
