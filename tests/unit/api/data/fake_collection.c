// SPDX-License-Identifier: Apache-2.0
// The fake node has no collections.
#include "dataplane/base/assert.h"
#include "txn/collection/collection.h"

void collection_admit(struct collection_service *self, struct router_call *call,
                      enum gateway_rate_mode mode) {
    gateway_admit((struct gateway *)(void *)self, call, mode);
}

void collection_admit_staged(struct collection_service *self, struct router_call *call,
                             enum gateway_rate_mode mode) {
    collection_admit(self, call, mode);
}

void collection_withdraw(struct collection_service *self, struct router_call *call) {
    gateway_cancel((struct gateway *)(void *)self, call);
}

void collection_start(struct collection_service *self, struct collection_call *call) {
    (void)self;
    call->done(call, &(struct collection_result){.base.status = STATUS_NOT_SUPPORTED});
}

void collection_cancel(struct collection_service *self, struct collection_call *call) {
    (void)self;
    (void)call;
    FATAL("no call is running");
}
