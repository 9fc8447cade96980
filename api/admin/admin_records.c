// SPDX-License-Identifier: Apache-2.0
// RecordExport and RecordImport: each is one request to the leader of one shard.
#include "api/admin/admin_access.h"
#include "txn/command/command_records.h"

static ProtobufCBinaryData binary(struct slice bytes) {
    return (ProtobufCBinaryData){bytes.size, (uint8_t *)bytes.data};
}

// A client of release 0.5 cannot decode the earlier periods of a requeued message.
static enum status strip_periods(struct slice records, struct buf *out) {
    struct codec_reader r;
    struct codec_writer w = codec_rewrite(out);
    codec_reader_init(&r, records);
    for (struct command_record record; command_record_next(&r, &record);) {
        struct command_fact fact;
        if (command_fact_decode(&record, &fact) != STATUS_OK) { fact = (struct command_fact){0}; }
        command_record_encode_without_periods(&w, &record, &fact);
    }
    return r.status != STATUS_OK ? r.status : w.status;
}

static void exported(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    struct command_export_page page;
    if (call == NULL) { return; }
    if (command_export_page_decode(result->payload, &page) != STATUS_OK) {
        admin__fail(call, STATUS_CORRUPT, NULL, "cannot decode the leader's response");
        return;
    }
    Lightcone__V1__RecordExportResponse response = LIGHTCONE__V1__RECORD_EXPORT_RESPONSE__INIT;
    const Lightcone__V1__RecordExportRequest *request = (const void *)call->request;
    const bool strips = !request->earlier_periods;
    struct buf stripped;
    buf_init(&stripped, page.records.size + 1);
    const enum status st = strips ? strip_periods(page.records, &stripped) : STATUS_OK;
    response.records = binary(strips ? buf_slice(&stripped) : page.records);
    response.resume = binary(page.next);
    response.inexact = page.inexact;
    if (st == STATUS_OK) {
        admin__reply(call, &response.base);
    } else {
        admin__fail(call, st, NULL, "cannot convert the records for an older client");
    }
    buf_deinit(&stripped);
}

void admin__record_export(struct admin_call *call) {
    const Lightcone__V1__RecordExportRequest *request = (const void *)call->request;
    struct command_export export = {.after = {request->after},
                                    .at = {request->at},
                                    .outcomes_after = {request->outcomes_after}};
    struct slice key;
    // It may be deleted: a restore copies the last records of the keyspace that it has replaced.
    if (catalog_keyspace_by_id(node_core_catalog(admin__core(call)), request->keyspace_id) ==
        NULL) {
        admin__not_found(call, "keyspace", "keyspace", "");
        return;
    }
    if (!admin__permit(call, (struct access_span){.keyspace = request->keyspace_id}, ACCESS_READ)) {
        return;
    }
    if (request->at == 0 || request->at == HLC_MAX.v || request->at < request->after) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "at",
                    "expected a timestamp no earlier than `after`");
        return;
    }
    if (command_export_place_decode(slice_make(request->resume.data, request->resume.len),
                                    &export.place) != STATUS_OK) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "resume",
                    "must be a value from a previous response");
        return;
    }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    command_export_encode(&w, &export);
    if (w.status != STATUS_OK) {
        admin__fail(call, w.status, NULL, "out of memory for the request");
    } else if (admin__full_key(call, request->keyspace_id, binary(export.place.shard), "resume",
                               &key)) {
        admin__read(call, COMMAND_EXPORT, key, exported);
    }
}

static void imported(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    if (call == NULL) { return; }
    Lightcone__V1__RecordImportResponse response = LIGHTCONE__V1__RECORD_IMPORT_RESPONSE__INIT;
    response.next = binary(result->payload);
    admin__reply(call, &response.base);
}

static bool has_topics(const struct catalog_keyspace *keyspace, struct slice records) {
    struct codec_reader r;
    codec_reader_init(&r, records);
    for (struct command_record record; command_record_next(&r, &record);) {
        struct command_fact fact;
        if (command_fact_decode(&record, &fact) != STATUS_OK) { return false; }
        const uint32_t topic = fact.topic & ~COMMAND_TOPIC_DEAD;
        if (topic != 0 && catalog_topic_at(keyspace, command_topic_slot(topic)) != topic) {
            return false;
        }
    }
    return true;
}

static bool has_periods(struct slice records) {
    struct codec_reader r;
    codec_reader_init(&r, records);
    for (struct command_record record; command_record_next(&r, &record);) {
        struct command_fact fact;
        if (command_fact_decode(&record, &fact) == STATUS_OK && fact.periods.size > 0) {
            return true;
        }
    }
    return false;
}

void admin__record_import(struct admin_call *call) {
    const Lightcone__V1__RecordImportRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = admin__keyspace_of(call, "", request->keyspace_id);
    struct command_import import = {
        .at = {request->at}, .records = slice_make(request->records.data, request->records.len)};
    struct slice key;
    if (keyspace == NULL || !admin__full_key(call, keyspace->id, request->key, "key", &key)) {
        return;
    }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    command_import_encode(&w, &import);
    const uint32_t version = catalog_cluster_version(node_core_catalog(admin__core(call)));
    if (w.status != STATUS_OK ||
        command_import_decode(buf_slice(&call->payload), &import) != STATUS_OK) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "records",
                    "expected at most 4096 records as of `at`, totaling less than 1 MiB");
    } else if (!has_topics(keyspace, import.records)) {
        admin__not_found(call, "records", "topic", "");
    } else if (version < CLUSTER_VERSION_REQUEUES && has_periods(import.records)) {
        admin__fail(call, STATUS_FAILED_PRECONDITION, "records",
                    "earlier periods require cluster version 14: run `lightcone cluster upgrade`");
    } else {
        admin__read(call, COMMAND_IMPORT, key, imported);
    }
}
