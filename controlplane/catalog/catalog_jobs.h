// SPDX-License-Identifier: Apache-2.0
// catalog_jobs.h - the records of the jobs that `lightcone job run` executes.
// Invariants: names are unique. An id is the version
//             that created the job, so it is never reused. From CLUSTER_VERSION_JOB_OPTIONS on, a
//             job is bound to the keyspace that its spec names, and only a swap or REPLACE moves
//             it.
// Ownership:  as in catalog.h: pointers are valid until the next change.
// See:        api/tools/job/README.md; tests/unit/controlplane/catalog/catalog_jobs_test.c
#pragma once

#include "controlplane/catalog/catalog.h"

enum {
    CATALOG_JOBS_MAX = 256,
    CATALOG_JOB_SPEC_SIZE_MAX = 2048,
    CATALOG_JOB_PREDECESSORS_MAX = 16
};

struct catalog_job {
    uint64_t id;
    char name[CATALOG_KEYSPACE_NAME_SIZE_MAX + 1];  // like that of a keyspace
    bool paused;
    struct hlc_ts created;
    char by[CATALOG_BY_SIZE];  // who last changed it
    uint32_t keyspace;         // that it is bound to; 0 = none. A command cannot set it
    // The deleted keyspaces that it has left for one of the same name, oldest first. They are named
    // by the versions of their deletions, because an undeleted keyspace may get other data.
    uint32_t predecessor_count;
    uint64_t predecessors[CATALOG_JOB_PREDECESSORS_MAX];
    uint32_t spec_size;
    uint8_t
        spec[CATALOG_JOB_SPEC_SIZE_MAX];  // a packed JobSpec; the catalog reads only its keyspace
};

// Returns the version of the last change to any job.
uint64_t catalog_jobs_version(const struct catalog *self);
// In the order of ids.
uint32_t catalog_job_count(const struct catalog *self);
const struct catalog_job *catalog_job_at(const struct catalog *self, uint32_t position);
// Returns NULL for an unknown name.
const struct catalog_job *catalog_job(const struct catalog *self, const char *name);
// Returns the name that the job's keyspace had when the spec was written; empty = all keyspaces.
struct slice catalog_job_keyspace_name(const struct catalog_job *job);
// Returns the keyspace that the job reads, which may be deleted; NULL = all, or there is none.
const struct catalog_keyspace *catalog_job_keyspace(const struct catalog *self,
                                                    const struct catalog_job *job);
// Returns whether the job read this keyspace until its deletion, and then moved to its successor.
bool catalog_job_has_predecessor(const struct catalog_job *job,
                                 const struct catalog_keyspace *keyspace);

// Stored by value: append only.
enum catalog_job_step {
    CATALOG_JOB_CREATE,
    CATALOG_JOB_REPLACE,  // takes the spec, and binds the job again
    CATALOG_JOB_PAUSE,
    CATALOG_JOB_RESUME,  // binds a job whose keyspace did not exist so far
    CATALOG_JOB_DELETE,
    CATALOG_JOB_STEP_COUNT
};

// CHANGE_JOB. All steps but the first need the job's name and id. The result is the new version.
struct catalog_job_change {
    enum catalog_job_step step;
    struct catalog_job job;
};
void catalog_job_change_encode(struct codec_writer *w, const struct catalog_job_change *self);
// INVALID_ARGUMENT, ALREADY_EXISTS, NOT_FOUND, RESOURCE_EXHAUSTED, or FAILED_PRECONDITION for the
// cluster version.
NODISCARD enum status catalog_job_change_check(const struct catalog *catalog,
                                               const struct catalog_job_change *self,
                                               struct err *err);
