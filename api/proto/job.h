// SPDX-License-Identifier: Apache-2.0
// job.h - the rules for a job's fields, and the rows in which runners report on a job.
// Invariants: a spec that passes the check names no secret, and no file outside the runner's
//             secrets directory other than its destination.
// Thread:     any.
// See:        api/tools/job/README.md; tests/cluster/jobs/job_commands_test.py
#pragma once

#include "api/proto/lightcone.pb-c.h"
#include "dataplane/base/err.h"

enum proto_job_destination {
    PROTO_JOB_PATH,
    PROTO_JOB_S3,
    PROTO_JOB_WEBHOOK,
    PROTO_JOB_KAFKA,
    PROTO_JOB_DESTINATION_COUNT
};
#define PROTO_JOB_KAFKA_SCHEME "kafka://"
// Returns PROTO_JOB_DESTINATION_COUNT for an unknown scheme or a relative path.
enum proto_job_destination proto_job_destination(const Lightcone__V1__JobSpec *spec);
// Returns "backup", "ledger", "outbox" or "feed"; NULL for an unknown kind.
const char *proto_job_kind_name(Lightcone__V1__JobKind kind);

// An optional field of JobSpec, and its option in `job create` and in the job's command.
struct proto_job_field {
    const char *name;
    const char *option;
    uint32_t kinds;         // a bit for each kind that takes it
    uint32_t destinations;  // likewise; 0 = all
    bool is_required;       // wherever it applies
    bool is_file;           // in the runner's secrets directory
    bool is_withheld;       // the job's command does not get it as an option
    uint32_t version;       // the cluster version that it requires; 0 = any
};
// Ends with a NULL name.
extern const struct proto_job_field proto_job_fields[];
const ProtobufCFieldDescriptor *proto_job_descriptor(const struct proto_job_field *field);
bool proto_job_has(const Lightcone__V1__JobSpec *spec, const struct proto_job_field *field);

// INVALID_ARGUMENT names the option and what is wrong with it.
NODISCARD enum status proto_job_check(const Lightcone__V1__JobSpec *spec, struct err *err);
// FAILED_PRECONDITION if the spec has a field that requires a later cluster version.
NODISCARD enum status proto_job_check_version(const Lightcone__V1__JobSpec *spec, uint32_t version,
                                              struct err *err);
// Returns whether two jobs would write the same backup log or ledger.
bool proto_job_overlaps(const Lightcone__V1__JobSpec *a, const Lightcone__V1__JobSpec *b);
// FAILED_PRECONDITION if the new spec could not continue from the old one's position.
NODISCARD enum status proto_job_check_replacement(const Lightcone__V1__JobSpec *old,
                                                  const Lightcone__V1__JobSpec *spec,
                                                  struct err *err);

// --- Where a job may run. `regions` is as in the message Job.

#define PROTO_JOB_NO_REGION "none"
// Returns the first region of a list that is not empty, and moves past it.
struct slice proto_job_next_region(const char **regions);
bool proto_job_has_region(const char *regions, struct slice region);
// A runner that does not know its region is taken to be in one of the cluster's.
bool proto_job_may_run_in(const Lightcone__V1__Job *job, const char *region);
// Returns what to do about a job that has no runner.
const char *proto_job_runner_advice(const char *regions, char out[ERR_MESSAGE_SIZE]);

// --- The keys of SHARD_JOBS_KEYSPACE: a prefix, and the job's id in decimal

#define PROTO_JOB_LOCK   "job/lock/"    // an election, whose text names the runner
#define PROTO_JOB_STATUS "job/status/"  // a JobStatus
#define PROTO_JOB_PINS   "pins/"        // not read by nodes
// Followed by the hash of a signing key instead: the last checkpoint that a job has signed with it.
#define PROTO_JOB_LEDGER "ledger/"
