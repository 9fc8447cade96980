// SPDX-License-Identifier: Apache-2.0
// blocking.h - one call on the caller's thread.
// Invariants: a call ends by its deadline.
// Ownership:  arguments are borrowed.
// Thread:     any but the client's own, without its mutex.
// See:        api/client/admin.h
#pragma once

#include "api/client/admin.h"
#include "api/client/link.h"

struct lc_blocking {
    struct lc_link *link;
    struct lc_node *node;  // of the link, if the call is to end when that node freezes
    const char *path;      // NULL = Admin/MapGet, which is sent also if the link is not READY
    struct slice request;
    uint64_t deadline_ns;
    bool is_change;  // if the answer is lost, the error says that the call may have been applied
    struct lc_admin_call admin;  // for its outputs and `keeps_waiting`
};
// Does what lc_admin does, with a request that is packed already.
NODISCARD enum status lc__call_packed(struct lc_client *self, const struct lc_admin_call *call,
                                      struct slice request, ProtobufCMessage **out_response,
                                      struct err *err);
// Connects the links, each with a head start on the next. Returns the place of the first that
// serves, else of the first that is ready, else `count`.
uint32_t lc__first_serving(struct lc_link *const *links, uint32_t count, uint64_t until_ns);
// The response message, which the caller destroys, or the error in err.
NODISCARD enum status lc__blocking_call(const struct lc_blocking *call,
                                        grpc_byte_buffer **out_response, struct err *err);
