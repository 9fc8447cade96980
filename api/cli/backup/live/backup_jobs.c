// SPDX-License-Identifier: Apache-2.0
// A spec is saved as the cluster stores it, so that new fields need no change here.
#include "api/cli/backup/format/backup_format.h"
#include "api/cli/backup/live/backup_live.h"
#include "api/cli/session/operation.h"
#include "dataplane/base/cluster_version.h"

enum status backup_jobs_read(const struct session *session, json_t *object, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__JobListRequest request = LIGHTCONE__V1__JOB_LIST_REQUEST__INIT;
    if (!backup_has_version(session, CLUSTER_VERSION_JOBS)) { return STATUS_OK; }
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
        st = CALL_STATUS(session, JobChange, &request, err, BACKUP_RETRY);
        if (st == STATUS_OK) { (void)json_array_append(added, json_object_get(it, "name")); }
        if (st == STATUS_ALREADY_EXISTS) { st = STATUS_OK; }
        bytes_unref(packed);
    }
    return st;
}
