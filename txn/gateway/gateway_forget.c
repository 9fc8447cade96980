// SPDX-License-Identifier: Apache-2.0
// Finds a keyspace's watermark, and sends it to all its shards.
//
// A committed record must stay while any participant is still prepared, because that participant's
// recovery will ask for it. The record does not name the participants, so this logs a resolution
// without effect on every shard of the keyspace. The reply carries the shard's closed timestamp,
// which is below all its prepares. If every one has reached the commit timestamp, all participants
// have resolved the transaction.
//
// Nothing is retried here: the shards ask again.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_txn_internal.h"

enum { REQUESTS_MAX = 64 };

// Exists only while there are requests. It works on the first one.
struct gateway_forget {
    struct router_call call;  // first
    struct gateway_forget_request *requests;
    uint32_t request_count;
    bool is_calling;
    bool is_forgetting;  // the call carries the first request's leftovers
    // The walk over a keyspace's shards, which serves all its requests.
    uint32_t keyspace;        // 0 = there is none
    struct hlc_ts resolved;   // the lowest closed timestamp so far
    struct hlc_ts watermark;  // that this walk delivers; zero = it finds one
    struct bytes *next_key;   // NULL = the walk is complete
    struct bytes *key;        // of the call
    struct buf payload;
};

// --- Requests ---

struct gateway_forget_request *gateway__forget_waiting(const struct gateway *self) {
    const struct gateway_forget *forget = self->forget;
    if (forget == NULL || forget->requests == NULL) { return NULL; }
    return forget->is_calling ? forget->requests->next : forget->requests;
}

// Returns 0 if the shard is unknown.
static uint32_t keyspace_of(const struct gateway *self, struct shard_id shard) {
    const struct shard_descriptor *descriptor = shard_map_by_id(self->config.map, shard);
    const struct slice start = descriptor != NULL ? bytes_slice(descriptor->start) : SLICE_EMPTY;
    return start.size < SHARD_KEYSPACE_PREFIX_SIZE ? 0 : shard_keyspace_of(start);
}

struct gateway_forget_request *gateway__forget_add(struct gateway *self, struct shard_id shard) {
    const uint32_t keyspace = keyspace_of(self, shard);
    if (self->closing || keyspace == 0) { return NULL; }
    if (self->forget == NULL) {
        self->forget = mem_alloc(sizeof(*self->forget));
        buf_init(&self->forget->payload, COMMAND_PAYLOAD_SIZE_MAX);
    }
    if (self->forget->request_count == REQUESTS_MAX) { return NULL; }
    struct gateway_forget_request *request = mem_alloc(sizeof(*request));
    request->shard = shard;
    request->keyspace = keyspace;
    struct gateway_forget_request **link = &self->forget->requests;
    while (*link != NULL) {
        link = &(*link)->next;
    }
    *link = request;
    self->forget->request_count++;
    return request;
}

void gateway_raise_watermark(struct gateway *self, struct shard_id shard) {
    const uint32_t keyspace = keyspace_of(self, shard);
    const struct gateway_forget_request *it = self->forget != NULL ? self->forget->requests : NULL;
    for (; it != NULL; it = it->next) {
        if (it->leftovers == NULL && it->keyspace == keyspace) { return; }
    }
    (void)gateway__forget_add(self, shard);
}

static void drop_first(struct gateway_forget *self) {
    struct gateway_forget_request *first = self->requests;
    self->requests = first->next;
    self->request_count--;
    mem_free(first->leftovers);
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
static void send_payload(struct gateway *gateway, const struct shard_descriptor *shard,
                         enum status encoded) {
    struct gateway_forget *self = gateway->forget;
    bytes_unref(self->key);
    self->key = bytes_ref(shard->start);
    self->call = (struct router_call){COMMAND_RESOLVE,
                                      bytes_slice(self->key),
                                      .payload = buf_slice(&self->payload),
                                      .deadline_ns = gateway__now(gateway) + GATEWAY_LINGER_NS,
                                      .done = on_done,
                                      .epoch = shard->epoch};
    self->is_calling = true;
    if (encoded == STATUS_OK) {
        router_start(gateway->config.router, &self->call);
    } else {
        on_done(&self->call, &(struct router_result){.status = encoded});
    }
}

static void walk_on(struct gateway *gateway) {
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
    // It names no transaction, since real attempts are clock values.
    const struct command_resolution item = {
        {{1}}, {.number = 1}, .decision = COMMAND_DECIDE_FORGET, .commit = self->watermark};
    struct codec_writer w = codec_rewrite(&self->payload);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &item);
    send_payload(gateway, shard, w.status);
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
    const struct gateway_forget_request *request = self->requests;
    if (self->keyspace != request->keyspace) { begin_walk(self, request->keyspace, HLC_ZERO); }
    if (self->next_key == NULL && request->leftovers == NULL && self->watermark.v == 0 &&
        self->resolved.v != 0) {
        begin_walk(self, request->keyspace, self->resolved);
    }
    if (self->next_key != NULL) {
        walk_on(gateway);
        return;
    }
    if (request->leftovers == NULL) {
        self->keyspace = 0;
        drop_first(self);
        return;
    }
    const struct shard_descriptor *shard = shard_map_by_id(gateway->config.map, request->shard);
    struct codec_writer w = codec_rewrite(&self->payload);
    if (shard == NULL || !gateway__leftovers_encode(&w, request->leftovers, self->resolved)) {
        drop_first(self);
        return;
    }
    self->is_forgetting = true;
    send_payload(gateway, shard, w.status);
}

// --- The gateway's hooks ---

uint64_t gateway__forget_deadline(const struct gateway *self) {
    return self->forget != NULL && !self->forget->is_calling ? 0 : UINT64_MAX;
}

void gateway__forget_on_time(struct gateway *self) {
    while (self->forget != NULL && !self->forget->is_calling) {
        (self->forget->requests != NULL ? step : gateway__forget_close)(self);
    }
}

void gateway__forget_close(struct gateway *self) {
    struct gateway_forget *forget = self->forget;
    if (forget == NULL) { return; }
    if (forget->is_calling) { router_cancel(self->config.router, &forget->call); }
    while (forget->requests != NULL) {
        drop_first(forget);
    }
    bytes_unref(forget->next_key);
    bytes_unref(forget->key);
    buf_deinit(&forget->payload);
    mem_free(forget);
    self->forget = NULL;
}
