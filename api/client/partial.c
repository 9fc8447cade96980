// SPDX-License-Identifier: Apache-2.0
// A partial read is a blocking call to any reachable node. Routing by key would favor the leader of
// a shard that may be down.
#include "api/client/bypass.h"
#include "api/client/call.h"
#include "api/client/homes.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/mem.h"

enum { REQUEST_SIZE_MAX = 8 << 20 };

struct reply {
    struct lc_partial_reply shown;  // first
    Lightcone__V1__ReadResponse *response;
    struct lc_row *rows;
    const struct lc_row **pointers;
    struct lc_missing *missing;
    uint8_t *packed;  // the rows that have concurrent values, as on the wire
};

// ReadRequest uses the same numbers, and has no token.
void lc__put_partial(struct proto_writer *w, uint32_t shard_timeout_ms, struct slice token) {
    proto_put_uint(w, PB_SCAN_REQUEST_PARTIAL, 1);
    proto_put_uint(w, PB_SCAN_REQUEST_SHARD_TIMEOUT_MS, shard_timeout_ms);
    proto_put_bytes(w, PB_SCAN_REQUEST_PARTIAL_TOKEN, token);
}

struct lc_missing lc__missing_of(const Lightcone__V1__MissingRange *range) {
    const enum status st = lc__status_of_name(slice_from_string(range->status));
    return (struct lc_missing){.start = slice_make(range->start.data, range->start.len),
                               .end = slice_make(range->end.data, range->end.len),
                               .shard = range->shard,
                               .status =
                                   st == STATUS_OK || st == STATUS_COUNT ? STATUS_UNAVAILABLE : st,
                               .message = slice_from_string(range->message)};
}

struct lc_certificate lc__take_header(struct lc_client *self,
                                      const Lightcone__V1__ResponseHeader *header) {
    const Lightcone__V1__Certificate *c = header != NULL ? header->certificate : NULL;
    if (c == NULL) { return (struct lc_certificate){0}; }
    const struct lc_result result = {.certificate = {(uint32_t)c->method, c->shard, c->config_epoch,
                                                     c->term, c->index, c->timestamp, c->closed,
                                                     c->age_us},
                                     .hlc = header->hlc};
    (void)pthread_mutex_lock(&self->mu);
    lc__note_result(self, &result);
    (void)pthread_mutex_unlock(&self->mu);
    return result.certificate;
}

static enum status encode(struct lc_client *self, const struct lc_partial_read *options,
                          struct buf *out) {
    const struct lc_read *read = &options->read;
    struct lc_snapshot snapshot = {LC_SNAPSHOT_OF(*read)};
    if (snapshot.consistency == LC_SESSION && snapshot.at_least == 0) {
        snapshot.at_least = lc_session_token(self);
    }
    struct proto_writer w;
    proto_writer_init(&w, out);
    proto_put_uint(&w, PB_READ_REQUEST_KEYSPACE_ID, read->keyspace);
    for (uint32_t i = 0; read->keys != NULL && i < read->key_count; i++) {
        proto_put_bytes_always(&w, PB_READ_REQUEST_KEYS, read->keys[i]);
    }
    (void)pthread_mutex_lock(&self->mu);
    lc__put_snapshot(&w, PROTO_SNAPSHOT_OF_KEYS, &snapshot, self->hlc);
    (void)pthread_mutex_unlock(&self->mu);
    lc__put_partial(&w, options->shard_timeout_ms, SLICE_EMPTY);
    return w.status;
}

static enum status take_others(struct reply *self) {
    Lightcone__V1__ReadRow *const *rows = self->response->rows;
    size_t size = 0;
    for (size_t i = 0; i < self->response->n_rows; i++) {
        if (rows[i]->n_others > 0) { size += lightcone__v1__read_row__get_packed_size(rows[i]); }
    }
    if (size == 0) { return STATUS_OK; }
    uint8_t *at = self->packed = mem_alloc(size);
    for (size_t i = 0; i < self->response->n_rows; i++) {
        if (rows[i]->n_others == 0) { continue; }
        size = lightcone__v1__read_row__pack(rows[i], at);
        if (lc__decode_row(slice_make(at, size), false, &self->rows[i]) != STATUS_OK) {
            return STATUS_CORRUPT;
        }
        at += size;
    }
    return STATUS_OK;
}

static struct reply *take_response(struct lc_client *client,
                                   Lightcone__V1__ReadResponse *response) {
    struct reply *self = mem_alloc(sizeof(*self));
    self->response = response;
    self->rows = mem_alloc_array(response->n_rows, sizeof(struct lc_row));
    self->pointers = mem_alloc_array(response->n_rows, sizeof(struct lc_row *));
    self->missing = mem_alloc_array(response->n_missing + 1, sizeof(struct lc_missing));
    for (size_t i = 0; i < response->n_rows; i++) {
        const Lightcone__V1__ReadRow *row = response->rows[i];
        self->rows[i] = (struct lc_row){.found = row->found,
                                        .value = slice_make(row->value.data, row->value.len),
                                        .version = row->version};
        lc__row_set_end(&self->rows[i], row->expires_at);
        self->pointers[i] = row->missing ? NULL : &self->rows[i];
    }
    for (size_t i = 0; i < response->n_missing; i++) {
        self->missing[i] = lc__missing_of(response->missing[i]);
    }
    self->shown =
        (struct lc_partial_reply){self->pointers, self->missing, (uint32_t)response->n_missing,
                                  lc__take_header(client, response->header)};
    return self;
}

enum status lc_read_partial(struct lc_client *self, const struct lc_partial_read *read,
                            struct lc_partial_reply **out_reply, struct err *err) {
    if (lc__read_bypasses(read->read.consistency)) { return lc__bypass_err(err); }
    if (lc__read_has_unix_time(&read->read)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, LC_UNIX_TIME_TEXT);
    }
    if (lc__home_rejects_token(self, read->read.keyspace, read->read.consistency,
                               read->read.at_least)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, LC_TOKEN_NEEDS_HOME);
    }
    const struct lc_admin_call call = {.method = "Data/Read", .timeout_ms = read->timeout_ms};
    ProtobufCMessage *message = NULL;
    struct buf request;
    buf_init(&request, REQUEST_SIZE_MAX);
    const enum status st = encode(self, read, &request) == STATUS_OK
                               ? lc__call_packed(self, &call, buf_slice(&request), &message, err)
                               : err_set(err, STATUS_INVALID_ARGUMENT, "the keys are too large");
    buf_deinit(&request);
    if (st != STATUS_OK || message == NULL) { return st; }
    Lightcone__V1__ReadResponse *response = (void *)message;
    if (response->n_rows != read->read.key_count) {
        protobuf_c_message_free_unpacked(message, NULL);
        return err_set(err, STATUS_CORRUPT, "the response does not have one row per key");
    }
    struct reply *reply = take_response(self, response);
    if (take_others(reply) != STATUS_OK) {
        lc_partial_reply_free(&reply->shown);
        return err_set(err, STATUS_CORRUPT, "cannot decode the concurrent values");
    }
    *out_reply = &reply->shown;
    return STATUS_OK;
}

void lc_partial_reply_free(struct lc_partial_reply *reply) {
    struct reply *self = (struct reply *)reply;
    if (self == NULL) { return; }
    protobuf_c_message_free_unpacked(&self->response->base, NULL);
    mem_free(self->rows);
    mem_free(self->pointers);
    mem_free(self->missing);
    mem_free(self->packed);
    mem_free(self);
}
