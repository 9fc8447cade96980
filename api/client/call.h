// SPDX-License-Identifier: Apache-2.0
// call.h - the gRPC operations of a call, and the metadata and status that they receive.
// Invariants: the status is valid once its operation has completed.
// Ownership:  an operation borrows its argument until its batch completes.
// Thread:     confined to the owner of the call.
// See:        api/client/README.md
#pragma once

#include <grpc/grpc.h>

// Starts zeroed.
struct lc_ending {
    grpc_metadata_array initial;
    grpc_metadata_array trailing;
    grpc_status_code code;
    grpc_slice details;
};

// Frees the contents, and leaves the struct ready for another call.
static inline void lc__ending_clear(struct lc_ending *self) {
    grpc_metadata_array_destroy(&self->initial);
    grpc_metadata_array_destroy(&self->trailing);
    grpc_slice_unref(self->details);
    *self = (struct lc_ending){0};
}

#define LC_OP_CLOSE       ((grpc_op){.op = GRPC_OP_SEND_CLOSE_FROM_CLIENT})
#define LC_OP_SEND(out)   ((grpc_op){GRPC_OP_SEND_MESSAGE, .data.send_message = {out}})
#define LC_OP_RECEIVE(in) ((grpc_op){GRPC_OP_RECV_MESSAGE, .data.recv_message = {in}})
#define LC_OP_HEADERS(ending) \
    ((grpc_op){GRPC_OP_RECV_INITIAL_METADATA, .data.recv_initial_metadata = {&(ending)->initial}})
#define LC_OP_STATUS(ending)                                                        \
    ((grpc_op){GRPC_OP_RECV_STATUS_ON_CLIENT,                                       \
               .data.recv_status_on_client = {&(ending)->trailing, &(ending)->code, \
                                              &(ending)->details, NULL}})
