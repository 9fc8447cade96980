// SPDX-License-Identifier: Apache-2.0
// A spec is saved as the cluster stores it, so that new fields need no change here.
#include "api/proto/job.h"
#include "api/toolkit/session/operation.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"

enum { LEDGERS_TIMEOUT_MS = 5000 };

// Sets a member of `out` for each row.
static enum status read_ledgers(const struct session *session, json_t *out, struct err *err) {
    ARENA_SCOPE;
    const struct lookup lookup = {.name = SHARD_JOBS_KEYSPACE};
    const Lightcone__V1__KeyspaceListResponse *list =
        CALL(session, KeyspaceList, NULL, err, BACKUP_CATALOG);
    if (list == NULL) { return err->status; }
    char end[] = PROTO_JOB_LEDGER;
    end[sizeof(end) - 2]++;
    const struct lc_scan_options options = {
        lookup_id(lookup, list->keyspaces, list->n_keyspaces), SLICE_LITERAL(PROTO_JOB_LEDGER),
        slice_from_string(end), .consistency = LC_STRONG, .timeout_ms = LEDGERS_TIMEOUT_MS};
    if (options.keyspace == 0) { return STATUS_OK; }
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    enum status st = lc_scan_open(session->client, &options, &scan, err);
    while (st == STATUS_OK && (st = lc_scan_next(scan, &row, err)) == STATUS_OK && row != NULL) {
        (void)json_object_set_new(out, arena_format("%.*s", (int)row->key.size, row->key.data),
                                  backup_json_from_bytes(row->value));
    }
    lc_scan_close(scan);
    return st;
}

enum status backup_ledgers_read(const struct session *session, json_t *object, struct err *err) {
    json_t *ledgers = json_object();
    const enum status st = read_ledgers(session, ledgers, err);
    cli_json_bool(object, BACKUP_LEDGERS_MISSING, st != STATUS_OK);
    if (st != STATUS_OK) {
        err_wrap(err, "the checkpoints of ledger jobs are not saved");
    } else if (json_object_size(ledgers) > 0) {
        (void)json_object_set(object, "ledgers", ledgers);
    }
    json_decref(ledgers);
    return st;
}

bool backup_ledgers_are_missing(const json_t *object) {
    return json_is_true(json_object_get(object, BACKUP_LEDGERS_MISSING));
}

enum status backup_ledgers_add(const struct session *session, json_t *ledgers, struct err *err) {
    ARENA_SCOPE;
    if (json_object_size(ledgers) == 0) { return STATUS_OK; }
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    request.name = (char[]){SHARD_JOBS_KEYSPACE};
    uint32_t keyspace = 0;
    enum status st = CALL_STATUS(session, KeyspaceCreate, &request, err, CALL_RETRY);
    if (st == STATUS_OK || st == STATUS_ALREADY_EXISTS) {
        st = lc_keyspace(session->client, SHARD_JOBS_KEYSPACE, &keyspace, err);
    }
    for (void *it = json_object_iter(ledgers); it != NULL && st == STATUS_OK;
         it = json_object_iter_next(ledgers, it)) {
        struct bytes *value = backup_json_bytes(json_object_iter_value(it));
        const struct lc_mutation put = {LC_PUT, slice_from_string(json_object_iter_key(it)),
                                        .value = bytes_slice(value)};
        const struct lc_condition absent = {LC_ABSENT, .key = put.key};
        const struct lc_commit commit = {keyspace, .conditions = &absent, .condition_count = 1,
                                         .mutations = &put, .mutation_count = 1};
        struct lc_reply reply;
        st = lc_commit_wait(session->client, &commit, CALL_RETRY_MS, &reply);
        st = session_end_reply(&reply, st == STATUS_CONDITION_FAILED ? STATUS_OK : st,
                               "keyspace " SHARD_JOBS_KEYSPACE ": ", err);
        bytes_unref(value);
    }
    return st;
}

enum status backup_jobs_read(const struct session *session, json_t *object, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__JobListRequest request = LIGHTCONE__V1__JOB_LIST_REQUEST__INIT;
    Lightcone__V1__JobListResponse *list = CALL(session, JobList, &request, err, BACKUP_CATALOG);
    if (list == NULL) { return err->status; }
    json_t *saved = cli_json_array(object, "jobs");
    for (size_t i = 0; i < list->n_jobs; i++) {
        json_t *packed = backup_json_from_bytes(call_pack(&list->jobs[i]->spec->base));
        (void)json_array_append_new(
            saved, json_pack("{s:s,s:o}", "name", list->jobs[i]->name, "spec", packed));
    }
    return STATUS_OK;
}

enum status backup_jobs_add(const struct session *session, const json_t *jobs, json_t *added,
                            struct err *err) {
    ARENA_SCOPE;
    char by[OPERATION_BY_SIZE];
    enum status st = STATUS_OK;
    operation_name_operator(by);
    for (size_t i = 0; i < json_array_size(jobs) && st == STATUS_OK; i++) {
        const json_t *it = json_array_get(jobs, i);
        struct bytes *packed = backup_json_bytes(json_object_get(it, "spec"));
        Lightcone__V1__JobChangeRequest request = LIGHTCONE__V1__JOB_CHANGE_REQUEST__INIT;
        request.action = LIGHTCONE__V1__JOB_ACTION__JOB_ACTION_CREATE;
        request.name = (char *)backup_json_text(it, "name");
        request.spec = call_unpack(&lightcone__v1__job_spec__descriptor, bytes_slice(packed));
        request.paused = true;
        request.by = by;
        st = CALL_STATUS(session, JobChange, &request, err, CALL_RETRY);
        if (st == STATUS_OK) { (void)json_array_append(added, json_object_get(it, "name")); }
        if (st == STATUS_ALREADY_EXISTS) { st = STATUS_OK; }
        bytes_unref(packed);
    }
    return st;
}
