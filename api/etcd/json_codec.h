// SPDX-License-Identifier: Apache-2.0
// json_codec.h - converts between JSON and encoded messages of etcd.proto, by their descriptors.
// Invariants: the depth and the number of values are checked before anything is allocated.
// Ownership:  output is appended to the caller's buffer.
// Thread:     any.
// See:        tests/unit/api/etcd/codec_test.c
#pragma once

#include "api/proto/wire.h"
#include "dataplane/base/err.h"

#include <protobuf-c/protobuf-c.h>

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
