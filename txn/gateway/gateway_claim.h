// SPDX-License-Identifier: Apache-2.0
// gateway_claim.h - the keys that one interactive transaction holds at their leaders: taken one
// after the other, renewed while it lasts, given back at its end.
// Invariants: done is called once for each take, unless the claim ends before; a leader forgets
//             what is not renewed for GATEWAY_CLAIM_LEASE_MS. Only a hint: what could not be had is
//             done without.
// Ownership:  the caller owns the struct, from gateway_claim_init to gateway_claim_end; keys are
//             copied.
// Thread:     the shard loop.
// See:        txn/participant/participant_claims.h; txn/gateway/README.md;
//             tests/unit/txn/gateway/gateway_claim_test.c
#pragma once

#include "dataplane/base/heap.h"
#include "txn/gateway/gateway.h"

enum {
    GATEWAY_CLAIM_LEASE_MS = 3000,
    GATEWAY_CLAIM_KEYS_MAX = 100,  // of one transaction
};

struct gateway_claim {
    // The caller's.
    struct txn_id txn;
    struct hlc_ts begin;
    // OK: the keys are held, or could not be had in the lease's time. ABORTED_RETRY, with a payload
    // as of a commit: an older transaction has one of them, and this one holds others.
    void (*done)(struct gateway_claim *self, const struct router_result *result);
    struct story *story;  // of the takes; may be NULL
    bool privileged;      // as in router_call
    // Keys allowed beyond GATEWAY_CLAIM_KEYS_MAX, for automatic locks. Fixed at the first take.
    uint32_t extra_keys;
    // Private.
    struct gateway *gateway;
    struct router_call call;  // the key that is being taken
    struct buf payload;
    bool taking;
    uint64_t deadline_ns;
    struct bytes **keys;  // those held, then those to be taken
    uint32_t held;
    uint32_t count;
    struct heap_node timer;  // when to renew
};

void gateway_claim_init(struct gateway_claim *self, struct gateway *gateway);
// Takes keys (full ones), in their order, whatever that of the request. Not while it is taking.
// RESOURCE_EXHAUSTED: more than GATEWAY_CLAIM_KEYS_MAX in all, and done will not be called.
NODISCARD enum status gateway_claim_take(struct gateway_claim *self, const struct slice *keys,
                                         uint32_t count, uint64_t deadline_ns);
static inline bool gateway_claim_holds_keys(const struct gateway_claim *self) {
    return self->held > 0;
}
// Gives everything back; done is not called any more. May be called again.
void gateway_claim_end(struct gateway_claim *self);
