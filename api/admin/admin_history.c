// SPDX-License-Identifier: Apache-2.0
// admin_history.c - the versions of a key: a call of the gateway like a client's read, so that it
// finds the leader, waits and proves as reads do.

#include "api/admin/admin_access.h"
#include "api/admin/admin_keyspace.h"
#include "api/data/records.h"
#include "controlplane/catalog/catalog_homes.h"
#include "storage/mvcc/mvcc.h"
#include "txn/command/command_context.h"
#include "txn/command/command_versions.h"

#include <string.h>

enum { HISTORY_DEFAULT = 20, HISTORY_VALUE_DEFAULT = 256 };

static Lightcone__V1__VersionKind kind_of(uint8_t kind) {
    switch ((enum mvcc_kind)kind) {
    case MVCC_PUT:
        return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_PUT;
    case MVCC_DELETE:
        return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_DELETE;
    case MVCC_COUNTER:
        return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_COUNTER;
    case MVCC_GROW_COUNTER:
        return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_GROW_COUNTER;
    case MVCC_GROW_SET:
        return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_GROW_SET;
    case MVCC_SET:
        return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_SET;
    case MVCC_REGISTER:
        return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_REGISTER;
    case MVCC_KIND_COUNT:
        break;
    }
    return LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_UNSPECIFIED;
}

static Lightcone__V1__CertificateMethod method_of(enum command_method method) {
    switch (method) {
    case COMMAND_METHOD_LEASE:
        return LIGHTCONE__V1__CERTIFICATE_METHOD__CERTIFICATE_METHOD_LEASE;
    case COMMAND_METHOD_READ_INDEX:
        return LIGHTCONE__V1__CERTIFICATE_METHOD__CERTIFICATE_METHOD_READ_INDEX;
    case COMMAND_METHOD_LOG:
        return LIGHTCONE__V1__CERTIFICATE_METHOD__CERTIFICATE_METHOD_LOG;
    case COMMAND_METHOD_CLOSED:
        return LIGHTCONE__V1__CERTIFICATE_METHOD__CERTIFICATE_METHOD_CLOSED;
    case COMMAND_METHOD_APPLIED:
        return LIGHTCONE__V1__CERTIFICATE_METHOD__CERTIFICATE_METHOD_APPLIED;
    case COMMAND_METHOD_NONE:
    case COMMAND_METHOD_COUNT:
        break;
    }
    return LIGHTCONE__V1__CERTIFICATE_METHOD__CERTIFICATE_METHOD_UNSPECIFIED;
}

static Lightcone__V1__ResponseHeader *header_of(struct admin_call *call,
                                                const struct command_certificate *certificate) {
    struct node_core *core = admin__core(call);
    const struct hlc_ts now = hlc_peek(node_core_hlc(core), node_core_wall_us(core));
    Lightcone__V1__ResponseHeader *header = admin__alloc(call, sizeof(*header));
    Lightcone__V1__Certificate *out = admin__alloc(call, sizeof(*out));
    lightcone__v1__response_header__init(header);
    lightcone__v1__certificate__init(out);
    out->method = method_of(certificate->method);
    out->shard = certificate->shard.v;
    out->config_epoch = certificate->config_epoch;
    out->term = certificate->term;
    out->index = certificate->index;
    out->timestamp = certificate->timestamp.v;
    out->closed = certificate->closed.v;
    const uint64_t then_us = hlc_wall_us(certificate->timestamp);
    out->age_us = hlc_wall_us(now) > then_us ? hlc_wall_us(now) - then_us : 0;
    header->hlc = now.v;
    header->certificate = out;
    header->served_by = node_self(call->admin->node)->id.v;
    return header;
}

static void name_homes(struct admin_call *call, uint32_t homes, Lightcone__V1__KeyVersion *out) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    out->homes = admin__alloc(call, SHARD_HOME_NUMBERS * sizeof(*out->homes));
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        if ((homes >> number & 1) == 0) { continue; }
        out->homes[out->n_homes++] =
            (char *)(uintptr_t)catalog_home_region(catalog, call->keyspace_id, number);
    }
}

// The copy ends with a NUL.
static void *copy_of(struct admin_call *call, struct slice bytes) {
    char *copy = admin__alloc(call, bytes.size + 1);
    if (bytes.size > 0) { memcpy(copy, bytes.data, bytes.size); }
    copy[bytes.size] = '\0';
    return copy;
}

static void add_writers(struct admin_call *call, struct slice writers,
                        Lightcone__V1__KeyVersion *out) {
    struct codec_reader r;
    codec_reader_init(&r, writers);
    out->writers = admin__alloc(call, writers.size / sizeof(struct txn_id) * sizeof(*out->writers));
    for (struct command_writer from; command_writers_next(&r, &from);) {
        Lightcone__V1__Writer *writer = admin__alloc(call, sizeof(*writer));
        lightcone__v1__writer__init(writer);
        writer->txn_id.len = sizeof(from.txn);
        writer->txn_id.data = copy_of(call, slice_make(&from.txn, sizeof(from.txn)));
        writer->user = copy_of(call, from.user);
        writer->note = copy_of(call, from.note);
        out->writers[out->n_writers++] = writer;
    }
}

static Lightcone__V1__KeyVersion *version_of(struct admin_call *call,
                                             const struct command_version_row *row) {
    Lightcone__V1__KeyVersion *out = ADMIN_NEW(call, key_version);
    out->kind = kind_of(row->kind);
    out->timestamp = row->ts.v;
    out->prepared = row->prepared.v;
    out->expires_at = row->expires.v;
    out->size = row->size;
    out->value = (ProtobufCBinaryData){row->value.size, copy_of(call, row->value)};
    if (row->writers.size > 0) { add_writers(call, row->writers, out); }
    if (row->homes != 0) { name_homes(call, row->homes, out); }
    return out;
}

static void told(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    if (call == NULL) { return; }
    Lightcone__V1__KeyHistoryResponse response = LIGHTCONE__V1__KEY_HISTORY_RESPONSE__INIT;
    struct codec_reader r;
    enum status st = STATUS_OK;
    bool end = false;
    bool more = false;
    codec_reader_init(&r, result->payload);
    response.versions = admin__alloc(call, COMMAND_VERSIONS_MAX * sizeof(*response.versions));
    while (st == STATUS_OK && !end) {
        struct command_version_row row;
        st = command_version_row_decode(&r, &row, &end, &more);
        if (st != STATUS_OK || end) { break; }
        if (response.n_versions == COMMAND_VERSIONS_MAX) { st = STATUS_CORRUPT; }
        if (st == STATUS_OK) { response.versions[response.n_versions++] = version_of(call, &row); }
    }
    if (st != STATUS_OK) {
        admin__fail(call, STATUS_CORRUPT, NULL, "cannot decode the leader's response");
        return;
    }
    response.more = more;
    response.header = header_of(call, &result->certificate);
    admin__reply(call, &response.base);
}

void admin__key_history(struct admin_call *call) {
    const Lightcone__V1__KeyHistoryRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace =
        admin__keyspace_granted(call, request->keyspace, request->keyspace_id);
    struct slice key;
    if (keyspace == NULL || !admin__full_key(call, keyspace->id, request->key, "key", &key) ||
        !admin__permit(call, access_span_of_key(key), ACCESS_READ) ||
        admin__refuse_initializing(call, keyspace)) {
        return;
    }
    if (shard_key_is_progress(key)) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "key",
                    "the key is empty; it must be 1 to 4096 bytes");
        return;
    }
    if (command_key_is_reserved(key)) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "key", DATA_RESERVED_TEXT);
        return;
    }
    call->keyspace_id = keyspace->id;
    const struct command_versions versions = {
        .key = key,
        .before = {request->before},
        .full = request->full != 0,
        .limit = request->limit == 0 ? HISTORY_DEFAULT : request->limit,
        .value_size_max =
            request->value_size_max == 0 ? HISTORY_VALUE_DEFAULT : request->value_size_max};
    struct err err;
    const enum status st = command_versions_check(&versions, &err);
    if (admin__failed(call, st, &err)) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    command_versions_encode(&w, &versions);
    if (w.status != STATUS_OK) {
        admin__fail(call, STATUS_RESOURCE_EXHAUSTED, NULL, "out of memory for the request");
        return;
    }
    admin__read(call, COMMAND_VERSIONS, key, told);
}
