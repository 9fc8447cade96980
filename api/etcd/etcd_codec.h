// SPDX-License-Identifier: Apache-2.0
// etcd_codec.h - decodes and encodes the messages of the etcd API.
// Thread:     any.
// See:        tests/unit/api/etcd/codec_test.c
#pragma once

#include "api/proto/wire.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <protobuf-c/protobuf-c.h>

// --- Bounds a request before protobuf-c, which has no limits, unpacks it.
// Invariants: a request that passes unpacks within the returned memory and a bounded stack.
// Ownership:  nothing is allocated.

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

// --- Converts between JSON and encoded messages of etcd.proto, by their descriptors.
// Invariants: the depth and the number of values are checked before anything is allocated.
// Ownership:  output is appended to the caller's buffer.

// Appends each request in `text` as field 1. Without `is_stream` there is exactly one: no text is
// an empty request, and text after the first object is ignored. INVALID_ARGUMENT names the fault.
// RESOURCE_EXHAUSTED means that the buffer is full.
NODISCARD enum status json_decode_requests(const ProtobufCMessageDescriptor *type,
                                           struct slice text, bool is_stream, struct buf *out,
                                           struct err *err);

// These use the writer only for its buffer and its sticky status.
// `message` must be a response that protobuf-c has packed.
void json_put_response(struct proto_writer *w, const ProtobufCMessageDescriptor *type,
                       struct slice message);
// Bytes outside printable ASCII are escaped one by one, so the result is always valid.
void json_put_string(struct proto_writer *w, struct slice text);
void json_put_text(struct proto_writer *w, const char *text);
void json_put_number(struct proto_writer *w, uint64_t number);
