// SPDX-License-Identifier: Apache-2.0
// access_method.h - what each method of the client port asks of its caller.
// Invariants: a method without a row is not served: the node does not start.
// Ownership:  rows are constants.
// Thread:     any.
// See:        api/access/README.md; tests/e2e/users_test.py
#pragma once

#include <protobuf-c/protobuf-c.h>

#include <stdbool.h>

enum access_level {
    ACCESS_PUBLIC = 1,  // any client
    ACCESS_USER,        // a valid certificate or token; the handler shows only what is granted
    ACCESS_DATA,        // a reader or writer of something; the handler checks each key
    ACCESS_OPERATOR,
    ACCESS_ADMIN,
};

struct access_method {
    const char *path;
    enum access_level level;
    // The request of a method that changes the cluster, and is audited. NULL for all others.
    const ProtobufCMessageDescriptor *change;
    // Tells that this request changes nothing: an operator may send it. NULL = each one does.
    bool (*only_looks)(const void *request);
    bool holds_keys;  // a stream that ends when a key that it has used is no longer granted
};

// Returns NULL for a path without a row.
const struct access_method *access_method_find(const char *path);
