// SPDX-License-Identifier: Apache-2.0
// The catalog stores a job's spec as packed bytes, so this is where it is checked.
#include "api/admin/admin_internal.h"
#include "api/node/node_monitor.h"
#include "api/proto/job.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_home.h"

#include <string.h>

static struct node_job_source source_of(struct admin_call *call, const struct catalog_job *job) {
    return node_job_source(node_core_catalog(admin__core(call)), job);
}

// The spec has the current name of the job's keyspace.
static Lightcone__V1__JobSpec *spec_of(struct admin_call *call, const struct catalog_job *job,
                                       const struct node_job_source *source) {
    Lightcone__V1__JobSpec *spec =
        lightcone__v1__job_spec__unpack(rpc_call_allocator(call->call), job->spec_size, job->spec);
    if (spec == NULL) { return ADMIN_NEW(call, job_spec); }
    spec->keyspace = admin__text(call, source->name);
    return spec;
}

static Lightcone__V1__Job *job_of(struct admin_call *call, const struct catalog_job *job) {
    const struct node_job seen = node_jobs_find(call->admin->node, job);
    const struct node_job_source source = source_of(call, job);
    Lightcone__V1__Job *out = ADMIN_NEW(call, job);
    out->name = admin__text(call, job->name);
    out->id = job->id;
    out->paused = job->paused;
    out->created = job->created.v;
    out->by = admin__text(call, job->by);
    out->spec = spec_of(call, job, &source);
    out->keyspace_id = source.keyspace;
    out->lacks_keyspace = source.problem[0] != '\0';
    out->regions = admin__text(call, source.regions);
    out->needs_region = source.needs_region;
    if (!seen.is_known) { return out; }
    out->status = ADMIN_NEW(call, job_status);
    out->status->position = seen.position.v;
    out->status->problem = admin__text(call, out->lacks_keyspace ? source.problem : seen.problem);
    out->status->failing_since = seen.failing_since.v;
    out->runner = admin__text(call, seen.runner);
    out->lag_ms = seen.lag_us / 1000;
    return out;
}

void admin__job_list(struct admin_call *call) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    Lightcone__V1__JobListResponse response = LIGHTCONE__V1__JOB_LIST_RESPONSE__INIT;
    response.jobs = admin__alloc(call, catalog_job_count(catalog) * sizeof(Lightcone__V1__Job *));
    for (uint32_t i = 0; i < catalog_job_count(catalog); i++) {
        response.jobs[response.n_jobs++] = job_of(call, catalog_job_at(catalog, i));
    }
    admin__reply(call, &response.base);
}

enum status admin__jobs_check_rename(const struct catalog *catalog, uint32_t keyspace,
                                     struct err *err) {
    for (uint32_t i = 0; i < catalog_job_count(catalog); i++) {
        const struct catalog_job *job = catalog_job_at(catalog, i);
        const struct catalog_keyspace *source = catalog_job_keyspace(catalog, job);
        if (job->keyspace == 0 && source != NULL &&
            shard_keyspace_serial(source->id) == shard_keyspace_serial(keyspace)) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "job %s would lose its keyspace, because following a rename requires "
                           "cluster version %d: run `lightcone cluster upgrade`",
                           job->name, CLUSTER_VERSION_JOB_OPTIONS);
        }
    }
    return STATUS_OK;
}

// --- JobChange

static void reply_changed(struct admin_call *call) {
    const Lightcone__V1__JobChangeRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_job *job = catalog_job(catalog, request->name);
    if (catalog_version(catalog) < call->version) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "the job was changed, but the change has not reached this node yet");
        return;
    }
    Lightcone__V1__JobChangeResponse response = LIGHTCONE__V1__JOB_CHANGE_RESPONSE__INIT;
    response.job = job != NULL ? job_of(call, job) : NULL;
    admin__reply(call, &response.base);
}

// A job that is created paused may come from a backup, which may have been restored only in part.
static bool finds_source(struct admin_call *call, const Lightcone__V1__JobChangeRequest *request) {
    const Lightcone__V1__JobSpec *spec = request->spec;
    if (spec->keyspace[0] == '\0' || request->paused) { return true; }
    const struct catalog_keyspace *keyspace = admin__keyspace_of(call, spec->keyspace, 0);
    return keyspace != NULL &&
           (spec->topic[0] == '\0' || admin__topic_of(call, keyspace, spec->topic) != 0);
}

// A feed's position is in its keyspace, under its feed name, so a replacement must keep both.
static enum status check_replacement(struct admin_call *call, const struct catalog_job *old,
                                     Lightcone__V1__JobSpec *spec, struct err *err) {
    const struct node_job_source source = source_of(call, old);
    const Lightcone__V1__JobSpec *old_spec = spec_of(call, old, &source);
    const enum status st = proto_job_check_replacement(old_spec, spec, err);
    if (st != STATUS_OK) { return st; }
    spec->shares_position = old_spec->shares_position;
    if (spec->kind != LIGHTCONE__V1__JOB_KIND__JOB_KIND_FEED || source.keyspace == 0 ||
        strcmp(source.name, spec->keyspace) == 0) {
        return STATUS_OK;
    }
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "the feed's position is in keyspace %.130s; create a new job, and then delete this one",
        source.name);
}

static enum status take_spec(struct admin_call *call, struct catalog_job_change *command,
                             struct err *err) {
    Lightcone__V1__JobSpec *spec =
        ((const Lightcone__V1__JobChangeRequest *)(const void *)call->request)->spec;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_job *old = catalog_job(catalog, command->job.name);
    enum status st = proto_job_check(spec, err);
    if (st == STATUS_OK) {
        st = proto_job_check_version(spec, catalog_cluster_version(catalog), err);
    }
    if (st == STATUS_OK && command->step == CATALOG_JOB_REPLACE) {
        st = check_replacement(call, old, spec, err);
    }
    for (uint32_t i = 0; i < catalog_job_count(catalog) && st == STATUS_OK; i++) {
        const struct catalog_job *other = catalog_job_at(catalog, i);
        const struct node_job_source source = source_of(call, other);
        if (other != old && proto_job_overlaps(spec, spec_of(call, other, &source))) {
            st = err_set(err, STATUS_ALREADY_EXISTS,
                         "job %s already has this destination or signing key: use another, or "
                         "change that job with --replace",
                         other->name);
        }
    }
    if (st != STATUS_OK) { return st; }
    if (lightcone__v1__job_spec__get_packed_size(spec) > sizeof(command->job.spec)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a job's fields may total at most %d bytes",
                       CATALOG_JOB_SPEC_SIZE_MAX);
    }
    command->job.spec_size = (uint32_t)lightcone__v1__job_spec__pack(spec, command->job.spec);
    return STATUS_OK;
}

void admin__job_change(struct admin_call *call) {
    const Lightcone__V1__JobChangeRequest *request = (const void *)call->request;
    struct node_core *core = admin__core(call);
    struct catalog_job_change command = {
        (enum catalog_job_step)(request->action - 1),
        {request->id, .paused = request->paused != 0,
         .created = hlc_now(node_core_hlc(core), node_core_wall_us(core))}};
    const bool has_spec = command.step == CATALOG_JOB_CREATE || command.step == CATALOG_JOB_REPLACE;
    struct catalog_job *job = &command.job;
    struct err err;
    enum status st =
        (uint32_t)command.step < CATALOG_JOB_STEP_COUNT
            ? admin__take_text("name", request->name, job->name, sizeof(job->name), &err)
            : err_set(&err, STATUS_INVALID_ARGUMENT, "action: unknown or missing");
    if (st == STATUS_OK) { st = admin__access_by(call, request->by, job->by, &err); }
    if (st == STATUS_OK) { st = catalog_job_change_check(node_core_catalog(core), &command, &err); }
    if (st == STATUS_OK && has_spec) { st = take_spec(call, &command, &err); }
    if (admin__failed(call, st, &err) || (has_spec && !finds_source(call, request))) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_job_change_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    admin__change(call, reply_changed);
}
