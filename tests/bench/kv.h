// SPDX-License-Identifier: Apache-2.0
// kv.h - the same optimistic transactions on Lightcone and etcd: builds requests, parses responses.
// Invariants: all reads of an attempt use one snapshot. A request holds gets, one scan, or writes.
// Ownership:  keys and values are copied; the caller sends the requests.
// Thread:     confined to its owner.
// See:        tests/bench/README.md
#pragma once

#include "api/client/lightcone.h"
#include "api/proto/wire.h"

enum { KV_KEY_MAX = 40, KV_HEAD_MAX = 64, KV_ROWS_MAX = 256 };
enum kv_method { KV_READ, KV_SCAN, KV_COMMIT, KV_PUT, KV_METHOD_COUNT };
enum kv_result { KV_OK, KV_CONFLICT, KV_MISSING };

extern const char *const kv_lightcone_methods[KV_METHOD_COUNT];
extern const char *const kv_etcd_methods[KV_METHOD_COUNT];

struct kv_key {
    char text[KV_KEY_MAX];
};

struct kv_row {
    struct kv_key key;       // gets only
    char head[KV_HEAD_MAX];  // the start of the value, zero-terminated
    uint64_t version;
};

struct kv {
    // Read-only: all rows that this attempt has read, in order.
    struct kv_row rows[KV_ROWS_MAX];
    uint32_t row_count;
    // Private.
    const char *keyspace;
    uint8_t id[LC_TXN_ID_SIZE];
    uint64_t snapshot;
    uint64_t hlc;
    struct buf request;
    struct proto_writer writer;
    enum kv_method method;
    uint32_t op_count;
    uint32_t rows_expected;
};

// `keyspace` is borrowed; NULL selects etcd.
void kv_init(struct kv *self, const char *keyspace);
void kv_deinit(struct kv *self);
void kv_begin(struct kv *self);
// Starts another attempt with the same transaction id.
void kv_retry(struct kv *self);

// The key must exist.
void kv_get(struct kv *self, struct kv_key key);
// Reads the first `count` rows of the range, which must have that many.
void kv_scan(struct kv *self, struct kv_key start, struct kv_key end, uint32_t count);
void kv_put(struct kv *self, struct kv_key key, struct slice value);
// Overwrites a row from kv_get. The commit conflicts if the row has changed since.
void kv_update(struct kv *self, uint32_t row, struct slice value);

// Completes the request. Returns false if nothing was added since the last response.
bool kv_request(struct kv *self, enum kv_method *out_method, struct slice *out_request);
enum kv_result kv_response(struct kv *self, struct slice response);
