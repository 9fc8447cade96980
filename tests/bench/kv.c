// SPDX-License-Identifier: Apache-2.0
// Field numbers are those of lightcone.proto and of etcd's public schema. Protobuf allows fields in
// any order, so each operation is encoded as it is added.
#include "tests/bench/kv.h"

#include "dataplane/base/assert.h"

#include <string.h>

enum { REQUEST_MAX = 4 << 20, HINT = 64, RESULT_COMMITTED = 1, ETCD_COMPARE_MOD = 2 };

const char *const kv_lightcone_methods[KV_METHOD_COUNT] = {
    "/lightcone.v1.Data/Read", "/lightcone.v1.Data/Scan", "/lightcone.v1.Data/Commit",
    "/lightcone.v1.Data/Commit"};
const char *const kv_etcd_methods[KV_METHOD_COUNT] = {
    "/etcdserverpb.KV/Txn", "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Txn",
    "/etcdserverpb.KV/Put"};

static bool is_etcd(const struct kv *self) {
    return self->keyspace == NULL;
}

static struct proto_fields fields_of(struct slice message) {
    struct proto_fields fields = {0};
    const bool valid = proto_fields_of(message, &fields);
    ASSERT(valid);
    return fields;
}

static void clear_request(struct kv *self) {
    buf_reset(&self->request);
    proto_writer_init(&self->writer, &self->request);
    self->op_count = 0;
}

void kv_init(struct kv *self, const char *keyspace) {
    *self = (struct kv){.keyspace = keyspace};
    buf_init(&self->request, REQUEST_MAX);
}

void kv_deinit(struct kv *self) {
    buf_deinit(&self->request);
}

void kv_begin(struct kv *self) {
    lc_txn_id_make(self->id);
    kv_retry(self);
}

void kv_retry(struct kv *self) {
    self->snapshot = 0;
    self->row_count = 0;
    self->rows_expected = 0;
    clear_request(self);
}

// --- Requests ---

static struct proto_writer *add_op(struct kv *self, enum kv_method method, uint32_t rows) {
    ASSERT_IF(self->op_count > 0, self->method == method);
    ASSERT(rows <= KV_ROWS_MAX - self->rows_expected);
    self->method = method;
    self->op_count++;
    self->rows_expected += rows;
    return &self->writer;
}

void kv_get(struct kv *self, struct kv_key key) {
    struct proto_writer *w = add_op(self, KV_READ, 1);
    self->rows[self->rows_expected - 1].key = key;
    if (!is_etcd(self)) {
        proto_put_bytes(w, 3, slice_from_string(key.text));
        return;
    }
    const size_t success = proto_open(w, 2, HINT);
    const size_t range = proto_open(w, 1, HINT);
    proto_put_bytes(w, 1, slice_from_string(key.text));
    proto_put_uint(w, 4, self->snapshot);
    proto_close(w, range);
    proto_close(w, success);
}

void kv_scan(struct kv *self, struct kv_key start, struct kv_key end, uint32_t count) {
    struct proto_writer *w = add_op(self, KV_SCAN, count);
    proto_put_bytes(w, is_etcd(self) ? 1 : 3, slice_from_string(start.text));
    proto_put_bytes(w, is_etcd(self) ? 2 : 4, slice_from_string(end.text));
    proto_put_uint(w, is_etcd(self) ? 3 : 5, count);
    if (is_etcd(self)) { proto_put_uint(w, 4, self->snapshot); }
}

void kv_put(struct kv *self, struct kv_key key, struct slice value) {
    struct proto_writer *w = add_op(self, KV_COMMIT, 0);
    const size_t mutation = proto_open(w, is_etcd(self) ? 2 : 5, value.size + KV_KEY_MAX);
    const size_t put = proto_open(w, is_etcd(self) ? 2 : 1, value.size + KV_KEY_MAX);
    proto_put_bytes(w, 1, slice_from_string(key.text));
    proto_put_bytes(w, 2, value);
    proto_close(w, put);
    proto_close(w, mutation);
}

void kv_update(struct kv *self, uint32_t row, struct slice value) {
    ASSERT(row < self->row_count);
    const struct kv_row *old = &self->rows[row];
    struct proto_writer *w = add_op(self, KV_COMMIT, 0);
    const size_t check = proto_open(w, is_etcd(self) ? 1 : 7, HINT);  // Compare or ReadSpan
    proto_put_bytes(w, is_etcd(self) ? 3 : 1, slice_from_string(old->key.text));
    if (is_etcd(self)) {
        proto_put_uint(w, 2, ETCD_COMPARE_MOD);
        proto_put_uint(w, 6, old->version);
    }
    proto_close(w, check);
    kv_put(self, old->key, value);
}

static struct slice lightcone_request(struct kv *self) {
    struct proto_writer *w = &self->writer;
    proto_put_bytes(w, 1, slice_from_string(self->keyspace));
    if (self->method == KV_COMMIT) {
        proto_put_bytes(w, 3, slice_make(self->id, sizeof(self->id)));
        proto_put_fixed64(w, 6, self->hlc);
        proto_put_fixed64(w, 8, self->snapshot);
    } else {
        const struct proto_snapshot_fields numbers =
            self->method == KV_READ ? PROTO_SNAPSHOT_OF_KEYS : PROTO_SNAPSHOT_OF_RANGE;
        proto_put_fixed64(w, numbers.hlc, self->hlc);
        proto_put_fixed64(w, numbers.at, self->snapshot);
    }
    return buf_slice(&self->request);
}

// A single get or put is unwrapped from its Txn, as an application would send it.
static struct slice etcd_request(struct kv *self) {
    const struct slice request = buf_slice(&self->request);
    if (self->op_count > 1 || self->method == KV_SCAN) { return request; }
    const bool reads = self->method == KV_READ;
    self->method = reads ? KV_SCAN : KV_PUT;
    return fields_of(fields_of(request).bytes[2]).bytes[reads ? 1 : 2];
}

bool kv_request(struct kv *self, enum kv_method *out_method, struct slice *out_request) {
    if (self->op_count == 0) { return false; }
    *out_request = is_etcd(self) ? etcd_request(self) : lightcone_request(self);
    *out_method = self->method;
    ASSERT(self->writer.status == STATUS_OK);
    return true;
}

// --- Responses ---

// No workload writes an empty value, so a row without one is missing.
static void take_row(struct kv *self, struct slice message) {
    const struct proto_fields fields = fields_of(message);
    const struct slice value = fields.bytes[is_etcd(self) ? 5 : 2];
    if (value.size == 0) { return; }
    ASSERT(self->row_count < self->rows_expected);
    struct kv_row *row = &self->rows[self->row_count++];
    const size_t size = value.size < KV_HEAD_MAX ? value.size : KV_HEAD_MAX - 1;
    memcpy(row->head, value.data, size);
    row->head[size] = 0;
    row->version = fields.values[3];
}

static void take_rows(struct kv *self, struct slice response) {
    const bool is_txn = is_etcd(self) && self->method == KV_READ;
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, response);
    while (proto_next(&r, &field)) {
        if (is_txn && field.number == 3) {  // responses: response_range: kvs
            take_row(self, fields_of(fields_of(field.bytes).bytes[1]).bytes[2]);
        } else if (!is_txn && field.number == 2) {
            take_row(self, field.bytes);
        }
    }
}

enum kv_result kv_response(struct kv *self, struct slice response) {
    const struct proto_fields fields = fields_of(response);
    const struct proto_fields header = fields_of(fields.bytes[1]);
    clear_request(self);
    if (!is_etcd(self) && header.values[1] > self->hlc) { self->hlc = header.values[1]; }
    if (self->method == KV_PUT) { return KV_OK; }
    if (self->method == KV_COMMIT) {
        const bool committed =
            is_etcd(self) ? fields.values[2] != 0 : fields.values[3] == RESULT_COMMITTED;
        return committed ? KV_OK : KV_CONFLICT;
    }
    if (self->snapshot == 0) {
        self->snapshot = is_etcd(self) ? header.values[3] : fields_of(header.bytes[2]).values[6];
    }
    take_rows(self, response);
    return self->row_count == self->rows_expected ? KV_OK : KV_MISSING;
}
