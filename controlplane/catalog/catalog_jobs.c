// SPDX-License-Identifier: Apache-2.0
// Like the grants, the jobs are one object with a version, which is stored and sent whole.
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { IS_PAUSED = 0x01, HAS_PREDECESSORS = 0x40, IS_BOUND = 0x80 };
enum { SPEC_TAG_KIND = 0x08, SPEC_TAG_KEYSPACE = 0x12 };  // as protobuf encodes them

uint64_t catalog_jobs_version(const struct catalog *self) {
    return self->jobs.version;
}

uint32_t catalog_job_count(const struct catalog *self) {
    return self->jobs.count;
}

const struct catalog_job *catalog_job_at(const struct catalog *self, uint32_t position) {
    ASSERT(position < self->jobs.count);
    return &self->jobs.items[position];
}

const struct catalog_job *catalog_job(const struct catalog *self, const char *name) {
    for (uint32_t i = 0; i < self->jobs.count; i++) {
        if (strcmp(self->jobs.items[i].name, name) == 0) { return &self->jobs.items[i]; }
    }
    return NULL;
}

// --- A job's keyspace

// Nodes pack a spec in the order of its fields, so it begins with the kind and the keyspace.
struct slice catalog_job_keyspace_name(const struct catalog_job *job) {
    struct codec_reader r;
    codec_reader_init(&r, slice_make(job->spec, job->spec_size));
    if (codec_get_u8(&r) != SPEC_TAG_KIND) { return SLICE_EMPTY; }
    (void)codec_get_varint(&r);
    if (codec_get_u8(&r) != SPEC_TAG_KEYSPACE) { return SLICE_EMPTY; }
    return codec_get_slice(&r, sizeof(job->spec));
}

static bool binds_jobs(const struct catalog *self) {
    return self->cluster_version >= CLUSTER_VERSION_JOB_OPTIONS;
}

const struct catalog_keyspace *catalog_job_keyspace(const struct catalog *self,
                                                    const struct catalog_job *job) {
    return binds_jobs(self) ? catalog_keyspace_by_id(self, job->keyspace)
                            : catalog_keyspace_by_name(self, catalog_job_keyspace_name(job));
}

bool catalog_job_has_predecessor(const struct catalog_job *job,
                                 const struct catalog_keyspace *keyspace) {
    for (uint32_t i = 0; i < job->predecessor_count; i++) {
        if (job->predecessors[i] == keyspace->deletion.version) { return true; }
    }
    return false;
}

// A job needs a predecessor only to save its last changes, so the oldest can be forgotten.
static void add_predecessor(struct catalog_job *job, const struct catalog_keyspace *keyspace) {
    if (job->predecessor_count == CATALOG_JOB_PREDECESSORS_MAX) {
        memmove(job->predecessors, job->predecessors + 1,
                --job->predecessor_count * sizeof(*job->predecessors));
    }
    job->predecessors[job->predecessor_count++] = keyspace->deletion.version;
}

// `next` may be NULL.
static void move_job(const struct catalog *self, struct catalog_job *job,
                     const struct catalog_keyspace *next) {
    const struct catalog_keyspace *old = catalog_keyspace_by_id(self, job->keyspace);
    if (old != NULL && old == next) { return; }
    if (old != NULL && next != NULL && catalog_keyspace_is_deleted(old) &&
        strcmp(old->name, next->name) == 0) {
        add_predecessor(job, old);
    } else {
        job->predecessor_count = 0;
    }
    job->keyspace = next != NULL ? next->id : 0;
}

static void bind_job(const struct catalog *self, struct catalog_job *job) {
    const struct slice name = catalog_job_keyspace_name(job);
    move_job(self, job, binds_jobs(self) ? catalog_keyspace_by_name(self, name) : NULL);
}

void catalog__bind_jobs(struct catalog *self) {
    for (uint32_t i = 0; i < self->jobs.count; i++) {
        struct catalog_job *job = &self->jobs.items[i];
        if (job->keyspace != 0) { continue; }
        bind_job(self, job);
        if (job->keyspace != 0) { self->jobs.version = self->version; }
    }
}

// The job of a home moves to the new home of the same full name, if there is one.
void catalog__move_jobs(struct catalog *self, uint32_t replaced) {
    for (uint32_t i = 0; i < self->jobs.count; i++) {
        struct catalog_job *job = &self->jobs.items[i];
        const struct catalog_keyspace *old = catalog_keyspace_by_id(self, job->keyspace);
        if (old == NULL || shard_keyspace_serial(old->id) != shard_keyspace_serial(replaced)) {
            continue;
        }
        const struct catalog_keyspace *successor =
            catalog_keyspace_by_name(self, slice_from_string(old->name));
        if (successor == NULL) { continue; }
        move_job(self, job, successor);
        self->jobs.version = self->version;
    }
}

// --- Encoding

static void put_job(struct codec_writer *w, const struct catalog_job *job) {
    codec_put_varint(w, job->id);
    catalog__put_text(w, job->name, sizeof(job->name));
    codec_put_u8(w, (uint8_t)((job->paused ? IS_PAUSED : 0) | (job->keyspace != 0 ? IS_BOUND : 0) |
                              (job->predecessor_count > 0 ? HAS_PREDECESSORS : 0)));
    if (job->keyspace != 0) { codec_put_u32(w, job->keyspace); }
    if (job->predecessor_count > 0) { codec_put_varint(w, job->predecessor_count); }
    for (uint32_t i = 0; i < job->predecessor_count; i++) {
        codec_put_varint(w, job->predecessors[i]);
    }
    codec_put_u64(w, job->created.v);
    catalog__put_text(w, job->by, sizeof(job->by));
    codec_put_slice(w, slice_make(job->spec, job->spec_size));
}

static void get_predecessors(struct codec_reader *r, struct catalog_job *out) {
    const uint64_t count = codec_get_count(r, 1);
    if (count == 0 || count > CATALOG_JOB_PREDECESSORS_MAX) { codec_fail(r); }
    while (out->predecessor_count < count && r->status == STATUS_OK) {
        const uint64_t version = codec_get_varint(r);
        if (version == 0) { codec_fail(r); }  // it would match every keyspace that is not deleted
        out->predecessors[out->predecessor_count++] = version;
    }
}

static void get_job(struct codec_reader *r, struct catalog_job *out) {
    out->id = codec_get_varint(r);
    catalog__get_text(r, out->name, sizeof(out->name));
    const uint8_t flags = codec_get_u8(r);
    out->paused = (flags & IS_PAUSED) != 0;
    out->keyspace = (flags & IS_BOUND) != 0 ? codec_get_u32(r) : 0;
    out->predecessor_count = 0;
    if ((flags & HAS_PREDECESSORS) != 0) { get_predecessors(r, out); }
    out->created.v = codec_get_u64(r);
    catalog__get_text(r, out->by, sizeof(out->by));
    const struct slice spec = codec_get_slice(r, sizeof(out->spec));
    out->spec_size = (uint32_t)spec.size;
    if (spec.size > 0) { memcpy(out->spec, spec.data, spec.size); }
}

void catalog__jobs_encode(struct codec_writer *w, const struct catalog__jobs *self) {
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        put_job(w, &self->items[i]);
    }
}

void catalog__jobs_decode(struct codec_reader *r, struct catalog__jobs *out) {
    out->version = codec_get_varint(r);
    const uint64_t count = codec_get_count(r, 1);
    if (out->version == 0 || count > CATALOG_JOBS_MAX) { codec_fail(r); }
    if (r->status != STATUS_OK) { return; }
    out->items = mem_realloc(out->items, (count + 1) * sizeof(*out->items));
    for (out->count = 0; out->count < count; out->count++) {
        get_job(r, &out->items[out->count]);
    }
}

void catalog__take_jobs(struct catalog *self, struct catalog__jobs *jobs) {
    mem_free(self->jobs.items);
    self->jobs = *jobs;
    *jobs = (struct catalog__jobs){0};
}

// --- CHANGE_JOB

void catalog_job_change_encode(struct codec_writer *w, const struct catalog_job_change *self) {
    codec_put_u8(w, CATALOG_CHANGE_JOB);
    codec_put_u8(w, (uint8_t)self->step);
    put_job(w, &self->job);
}

void catalog__job_change_decode(struct codec_reader *r, struct catalog_job_change *out) {
    out->step = (enum catalog_job_step)codec_get_u8(r);
    get_job(r, &out->job);
    if (out->step >= CATALOG_JOB_STEP_COUNT) { codec_fail(r); }
}

enum status catalog_job_change_check(const struct catalog *catalog,
                                     const struct catalog_job_change *self, struct err *err) {
    const char *name = self->job.name;
    const struct catalog_job *held = catalog_job(catalog, name);
    const enum status st = catalog__check_name(slice_from_string(name), err);
    if (st != STATUS_OK) { return st; }
    if (self->step != CATALOG_JOB_CREATE) {
        return held != NULL && held->id == self->job.id
                   ? STATUS_OK
                   : err_set(err, STATUS_NOT_FOUND, "there is no job \"%s\"", name);
    }
    if (held != NULL) { return err_set(err, STATUS_ALREADY_EXISTS, "job %s already exists", name); }
    if (catalog->jobs.count < CATALOG_JOBS_MAX) { return STATUS_OK; }
    return err_set(err, STATUS_RESOURCE_EXHAUSTED, "a cluster can have at most %d jobs",
                   CATALOG_JOBS_MAX);
}

enum status catalog__apply_job(struct catalog *self, const struct catalog_job_change *command,
                               struct err *err) {
    const enum status st = catalog_job_change_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    struct catalog__jobs *jobs = &self->jobs;
    jobs->version = ++self->version;
    if (command->step == CATALOG_JOB_CREATE) {
        jobs->items = mem_realloc(jobs->items, (jobs->count + 1) * sizeof(*jobs->items));
        jobs->items[jobs->count] = command->job;
        jobs->items[jobs->count].id = self->version;
        jobs->items[jobs->count].keyspace = 0;
        bind_job(self, &jobs->items[jobs->count++]);
        return STATUS_OK;
    }
    const size_t at = (size_t)(catalog_job(self, command->job.name) - jobs->items);
    struct catalog_job *job = &jobs->items[at];
    memcpy(job->by, command->job.by, sizeof(job->by));
    if (command->step == CATALOG_JOB_DELETE) {
        memmove(job, job + 1, (--jobs->count - at) * sizeof(*job));
    } else if (command->step == CATALOG_JOB_REPLACE) {
        job->spec_size = command->job.spec_size;
        memcpy(job->spec, command->job.spec, job->spec_size);
        bind_job(self, job);
    } else {
        if (job->paused && command->step == CATALOG_JOB_RESUME && job->keyspace == 0) {
            bind_job(self, job);
        }
        job->paused = command->step == CATALOG_JOB_PAUSE;
    }
    return STATUS_OK;
}
