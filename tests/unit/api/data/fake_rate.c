// SPDX-License-Identifier: Apache-2.0
// The fake node has no rate limits, and no other clients.
#include "txn/gateway/gateway_bulk.h"
#include "txn/gateway/gateway_rate.h"

bool gateway_rate_takes(struct gateway *self, struct router_call *call,
                        enum gateway_rate_mode mode) {
    (void)self;
    (void)call;
    (void)mode;
    return false;
}

uint32_t gateway_rate_page_rows(const struct gateway *self, uint32_t keyspace) {
    (void)self;
    (void)keyspace;
    return UINT32_MAX;
}

uint64_t gateway_pause_after_commit_ns(struct gateway *self, struct slice key,
                                       struct slice commit) {
    (void)self;
    (void)key;
    (void)commit;
    return 0;
}
