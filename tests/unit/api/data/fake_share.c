// SPDX-License-Identifier: Apache-2.0
// The fake node has no fair sharing.
#include "txn/gateway/gateway_share.h"

void gateway_share_start(struct gateway *self, struct router_call *call) {
    gateway_start(self, call);
}
