// SPDX-License-Identifier: Apache-2.0
// Keys are taken one at a time and in their order, so that transactions which want the same keys
// queue at the first of them. Renewals and releases are letters that nobody waits for: each owns
// its memory and outlives its sender. None of this touches a replica, so it may be sent at any
// time.
#include "txn/gateway/gateway_claim.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_claim.h"
#include "txn/gateway/gateway_internal.h"

#include <stddef.h>
#include <stdlib.h>

#define LEASE_NS ((uint64_t)GATEWAY_CLAIM_LEASE_MS * 1000000)
enum { RENEWALS = 3, PAYLOAD_SIZE_MAX = SHARD_KEY_SIZE_MAX + 64 };

// --- Letters ---

struct letter {
    struct router_call call;
    struct buf payload;
    struct bytes *key;
};

static void encode(const struct gateway_claim *self, enum command_claim_kind kind,
                   const struct bytes *key, struct buf *out) {
    const struct command_claim request = {
        .kind = kind,
        .txn = self->txn,
        .begin = self->begin,
        .holds_others = self->held > 0,
        .lease_ms = kind == COMMAND_CLAIM_RELEASE ? 0 : GATEWAY_CLAIM_LEASE_MS,
        .key = bytes_slice(key)};
    struct codec_writer w = codec_rewrite(out);
    command_claim_encode(&w, &request);
    ASSERT(w.status == STATUS_OK);
}

static void letter_done(struct router_call *call, const struct router_result *result) {
    struct letter *letter = (struct letter *)(void *)((char *)call - offsetof(struct letter, call));
    (void)result;
    buf_deinit(&letter->payload);
    bytes_unref(letter->key);
    mem_free(letter);
}

static void send_letter(const struct gateway_claim *self, enum command_claim_kind kind,
                        struct bytes *key) {
    struct gateway *gateway = self->gateway;
    struct letter *letter = mem_alloc(sizeof(*letter));
    buf_init(&letter->payload, PAYLOAD_SIZE_MAX);
    letter->key = bytes_ref(key);
    encode(self, kind, key, &letter->payload);
    letter->call = (struct router_call){.kind = COMMAND_CLAIM,
                                        .key = bytes_slice(key),
                                        .payload = buf_slice(&letter->payload),
                                        .deadline_ns = gateway__now(gateway) + LEASE_NS / RENEWALS,
                                        .done = letter_done};
    router_start(gateway->config.router, &letter->call);
}

// --- Taking ---

static void set_timer(struct gateway_claim *self) {
    heap_put(&self->gateway->claim_timers, &self->timer,
             gateway__now(self->gateway) + LEASE_NS / RENEWALS);
}

static void take_next(struct gateway_claim *self);

// Takes the key out of those that are wanted. A request that was lost may have it all the same.
static void give_up_key(struct gateway_claim *self) {
    MARK("gateway.claim_without");
    send_letter(self, COMMAND_CLAIM_RELEASE, self->keys[self->held]);
    bytes_unref(self->keys[self->held]);
    for (uint32_t i = self->held + 1; i < self->count; i++) {
        self->keys[i - 1] = self->keys[i];
    }
    self->count--;
}

static void drop_wanted(struct gateway_claim *self) {
    while (self->count > self->held) {
        bytes_unref(self->keys[--self->count]);
    }
}

static void take_done(struct router_call *call, const struct router_result *result) {
    struct gateway_claim *self =
        (struct gateway_claim *)(void *)((char *)call - offsetof(struct gateway_claim, call));
    if (!self->taking) { return; }  // cancelled
    self->taking = false;
    if (result->status == STATUS_ABORTED_RETRY) {
        drop_wanted(self);
        self->done(self, result);
        return;
    }
    if (result->status == STATUS_OK) {
        self->held++;
        if (!heap_has(&self->timer)) { set_timer(self); }
    } else {
        give_up_key(self);
    }
    take_next(self);
}

static void take_next(struct gateway_claim *self) {
    if (self->held == self->count) {
        const struct router_result result = {.status = STATUS_OK};
        self->done(self, &result);
        return;
    }
    const struct bytes *key = self->keys[self->held];
    const uint64_t most = gateway__now(self->gateway) + LEASE_NS;
    encode(self, COMMAND_CLAIM_TAKE, key, &self->payload);
    self->call =
        (struct router_call){.kind = COMMAND_CLAIM,
                             .key = bytes_slice(key),
                             .payload = buf_slice(&self->payload),
                             .deadline_ns = self->deadline_ns < most ? self->deadline_ns : most,
                             .done = take_done,
                             .privileged = self->privileged,
                             .story = self->story};
    self->taking = true;
    router_start(self->gateway->config.router, &self->call);
}

static int compare_keys(const void *left, const void *right) {
    const struct bytes *const *a = left;
    const struct bytes *const *b = right;
    return slice_compare(bytes_slice(*a), bytes_slice(*b));
}

static bool has_key(const struct gateway_claim *self, struct slice key) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (slice_equal(bytes_slice(self->keys[i]), key)) { return true; }
    }
    return false;
}

void gateway_claim_init(struct gateway_claim *self, struct gateway *gateway) {
    self->gateway = gateway;
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
}

enum status gateway_claim_take(struct gateway_claim *self, const struct slice *keys, uint32_t count,
                               uint64_t deadline_ns) {
    ASSERT(!self->taking && self->held == self->count && self->gateway != NULL);
    const uint32_t keys_max = GATEWAY_CLAIM_KEYS_MAX + self->extra_keys;
    if (self->keys == NULL) { self->keys = mem_alloc_array(keys_max, sizeof(struct bytes *)); }
    for (uint32_t i = 0; i < count; i++) {
        if (has_key(self, keys[i])) { continue; }
        if (self->count == keys_max) {
            drop_wanted(self);
            return STATUS_RESOURCE_EXHAUSTED;
        }
        self->keys[self->count++] = bytes_copy(keys[i]);
    }
    qsort((void *)(self->keys + self->held), self->count - self->held, sizeof(self->keys[0]),
          compare_keys);
    gateway__queue_forfeit(self->gateway, self->txn);
    self->deadline_ns = deadline_ns;
    take_next(self);
    return STATUS_OK;
}

static void release_all(struct gateway_claim *self) {
    for (uint32_t i = 0; i < self->held; i++) {
        send_letter(self, COMMAND_CLAIM_RELEASE, self->keys[i]);
    }
    heap_remove(&self->gateway->claim_timers, &self->timer);
    self->held = 0;
    drop_wanted(self);
}

void gateway_claim_end(struct gateway_claim *self) {
    if (self->gateway == NULL) { return; }
    if (self->taking) {
        self->taking = false;
        router_cancel(self->gateway->config.router, &self->call);
        // It may have been taken all the same.
        send_letter(self, COMMAND_CLAIM_RELEASE, self->keys[self->held]);
    }
    release_all(self);
    mem_free((void *)self->keys);
    self->keys = NULL;
    buf_deinit(&self->payload);
    self->gateway = NULL;
}

static struct gateway_claim *claim_of_timer(struct heap_node *timer) {
    return (struct gateway_claim *)(void *)((char *)timer - offsetof(struct gateway_claim, timer));
}

void gateway__claims_release(struct gateway *self, struct txn_id txn) {
    for (uint32_t i = 0; i < self->claim_timers.count; i++) {
        struct gateway_claim *claim = claim_of_timer(self->claim_timers.items[i]);
        if (claim->taking || !txn_id_equal(claim->txn, txn)) { continue; }
        release_all(claim);
        return;
    }
}

// --- Renewals ---

void gateway__claims_on_time(struct gateway *self, uint64_t now_ns) {
    struct heap_node *first = heap_peek(&self->claim_timers);
    while (first != NULL && first->key <= now_ns) {
        struct gateway_claim *claim = claim_of_timer(first);
        MARK("gateway.claim_renewed");
        for (uint32_t i = 0; i < claim->held; i++) {
            send_letter(claim, COMMAND_CLAIM_RENEW, claim->keys[i]);
        }
        set_timer(claim);
        first = heap_peek(&self->claim_timers);
    }
}
