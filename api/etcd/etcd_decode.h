// SPDX-License-Identifier: Apache-2.0
// etcd_decode.h - bounds a request before protobuf-c, which has no limits, unpacks it.
// Invariants: a request that passes unpacks within the returned memory and a bounded stack.
// Ownership:  nothing is allocated.
// Thread:     any.
// See:        tests/unit/api/etcd/codec_test.c
#pragma once

#include "dataplane/base/bytes.h"

#include <protobuf-c/protobuf-c.h>

enum {
    ETCD_MESSAGE_SIZE_MAX = 2 << 20,
    // etcd allows 128 transactions inside a transaction, and each adds two messages.
    ETCD_MESSAGE_DEPTH_MAX = 2 * 128 + 1,
    ETCD_MESSAGE_FIELDS_MAX = 1 << 16,
};

#define ETCD_MALFORMED       "lightcone: the request is not a valid protobuf message"
#define ETCD_TOO_DEEP        "lightcone: the request is nested too deeply (over 128 transactions)"
#define ETCD_TOO_MANY_FIELDS "lightcone: the request has too many fields (65,536 at most)"

// Returns NULL and the memory that unpacking needs, or one of the texts above.
const char *etcd_decode_check(const ProtobufCMessageDescriptor *type, struct slice message,
                              uint64_t *out_size);
