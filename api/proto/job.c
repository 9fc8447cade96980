// SPDX-License-Identifier: Apache-2.0
#include "api/proto/job.h"

#include "api/proto/job_fields.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/utf8.h"

#include <stdio.h>
#include <string.h>

#define KIND(name) (1U << LIGHTCONE__V1__JOB_KIND__JOB_KIND_##name)
#define TO(name)   (1U << PROTO_JOB_##name)
#define STORES     (KIND(BACKUP) | KIND(LEDGER))
#define SENDERS    (KIND(OUTBOX) | KIND(FEED))
#define FILE_NAME  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

// A longer interval would raise the JobStalled alert.
enum { INTERVAL_MS_MIN = 1000, INTERVAL_MS_MAX = 120000, CONCURRENCY_MAX = 4096 };
enum { TIMEOUT_MS_MAX = 3600000, COLLECTION_SIZE_MAX = 2048 };
#define KEEP_MS_MIN UINT64_C(3600000)
#define KEEP_MS_MAX (UINT64_C(3650) * 24 * 3600000)

// The words of job_fields.h.
#define KINDS_BACKUP  KIND(BACKUP)
#define KINDS_LEDGER  KIND(LEDGER)
#define KINDS_OUTBOX  KIND(OUTBOX)
#define KINDS_FEED    KIND(FEED)
#define KINDS_STORES  STORES
#define KINDS_SENDERS SENDERS
#define KINDS_ALL     (STORES | SENDERS)
#define ONLY_TO(name) .destinations = TO(name)
#define NEEDS_14      .version = CLUSTER_VERSION_JOB_OPTIONS
enum {
    TYPE_SHARED,
    TYPE_FLAG,
    TYPE_FILE,
    TYPE_NAME,
    TYPE_TOPIC,
    TYPE_IDS,
    TYPE_COUNT,
    TYPE_DURATION,
    TYPE_RATE
};

#define FIELD(field, option, type, kinds, help, ...) \
    {#field, option, KINDS_##kinds, .is_file = TYPE_##type == TYPE_FILE, __VA_ARGS__},
const struct proto_job_field proto_job_fields[] = {PROTO_JOB_FIELDS(FIELD){.name = NULL}};

const char *proto_job_kind_name(Lightcone__V1__JobKind kind) {
    static const char *const names[] = {NULL, "backup", "ledger", "outbox", "feed"};
    return (size_t)kind < sizeof(names) / sizeof(names[0]) ? names[kind] : NULL;
}

enum proto_job_destination proto_job_destination(const Lightcone__V1__JobSpec *spec) {
    const struct slice to = slice_from_string(spec->destination);
    if (slice_has_prefix(to, SLICE_LITERAL("/"))) { return PROTO_JOB_PATH; }
    if (slice_has_prefix(to, SLICE_LITERAL("s3://"))) { return PROTO_JOB_S3; }
    if (slice_has_prefix(to, SLICE_LITERAL(PROTO_JOB_KAFKA_SCHEME))) { return PROTO_JOB_KAFKA; }
    const bool is_http = slice_has_prefix(to, SLICE_LITERAL("http://")) ||
                         slice_has_prefix(to, SLICE_LITERAL("https://"));
    return is_http ? PROTO_JOB_WEBHOOK : PROTO_JOB_DESTINATION_COUNT;
}

const ProtobufCFieldDescriptor *proto_job_descriptor(const struct proto_job_field *field) {
    return protobuf_c_message_descriptor_get_field_by_name(&lightcone__v1__job_spec__descriptor,
                                                           field->name);
}

static const void *value_of(const Lightcone__V1__JobSpec *spec,
                            const struct proto_job_field *field) {
    return (const char *)spec + proto_job_descriptor(field)->offset;
}

bool proto_job_has(const Lightcone__V1__JobSpec *spec, const struct proto_job_field *field) {
    const ProtobufCType type = proto_job_descriptor(field)->type;
    const void *value = value_of(spec, field);
    if (type == PROTOBUF_C_TYPE_STRING) { return **(char *const *)value != '\0'; }
    if (type == PROTOBUF_C_TYPE_BYTES) { return ((const ProtobufCBinaryData *)value)->len > 0; }
    if (type == PROTOBUF_C_TYPE_BOOL) { return *(const protobuf_c_boolean *)value != 0; }
    return *(const uint64_t *)value != 0;
}

static struct slice key_of(ProtobufCBinaryData key) {
    return slice_make(key.data, key.len);
}

// --- Checks

static enum status check_destination(const Lightcone__V1__JobSpec *spec, struct err *err) {
    const char *to = spec->destination;
    const bool stores = (1U << spec->kind & STORES) != 0;
    const uint32_t allowed = TO(PATH) | (stores ? TO(S3) : TO(WEBHOOK) | TO(KAFKA));
    const enum proto_job_destination type = proto_job_destination(spec);
    const char *host = type == PROTO_JOB_PATH ? NULL : strstr(to, "://");
    const size_t host_size = host != NULL ? strcspn(host += strlen("://"), "/?#") : 0;
    if (host != NULL && (memchr(host, '@', host_size) != NULL || strchr(host, '?') != NULL)) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "--to must not contain a user, a password or a query: a job holds no secrets");
    }
    const bool lacks_part =
        host != NULL &&
        (host_size == 0 || (type == PROTO_JOB_KAFKA && strlen(host) <= host_size + 1));
    if ((allowed >> type & 1) == 0 || lacks_part || !utf8_is_valid(slice_from_string(to)) ||
        strpbrk(to, "\t\r\n") != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "--to must be %s, or an absolute path",
                       stores ? "s3://BUCKET/PREFIX" : "a webhook's URL, kafka://BROKERS/TOPIC");
    }
    return STATUS_OK;
}

static enum status check_field(const Lightcone__V1__JobSpec *spec,
                               const struct proto_job_field *field, struct err *err) {
    const char *kind = proto_job_kind_name(spec->kind);
    const bool fits_kind = (field->kinds >> spec->kind & 1) != 0;
    const bool applies = fits_kind && (field->destinations == 0 ||
                                       (field->destinations >> proto_job_destination(spec) & 1));
    if (!proto_job_has(spec, field)) {
        return applies && field->is_required
                   ? err_set(err, STATUS_INVALID_ARGUMENT, "this %s job needs --%s", kind,
                             field->option)
                   : STATUS_OK;
    }
    if (!applies) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "--%s does not apply to %s jobs%s",
                       field->option, kind, fits_kind ? " with this destination" : "");
    }
    const char *name = field->is_file ? *(char *const *)value_of(spec, field) : "";
    if (name[0] != '.' && strspn(name, FILE_NAME) == strlen(name)) { return STATUS_OK; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "--%s must be the name of a file in the runners' --secrets directory, not a path",
        field->option);
}

static const char *value_fault(const Lightcone__V1__JobSpec *spec) {
    const bool is_backup = spec->kind == LIGHTCONE__V1__JOB_KIND__JOB_KIND_BACKUP;
    if (spec->keyspace[0] == '\0' && !is_backup) { return "specify the keyspace with --keyspace"; }
    if (spec->interval_ms != 0 &&
        (spec->interval_ms < INTERVAL_MS_MIN || spec->interval_ms > INTERVAL_MS_MAX)) {
        return "--interval must be from 1s to 2m";
    }
    if (spec->keep_ms != 0 && (spec->keep_ms < KEEP_MS_MIN || spec->keep_ms > KEEP_MS_MAX)) {
        return "--keep must be from 1h to 3650d";
    }
    if (spec->shares_position && spec->kind != LIGHTCONE__V1__JOB_KIND__JOB_KIND_FEED) {
        return "shares_position applies only to feed jobs";
    }
    if (spec->concurrency > CONCURRENCY_MAX) { return "--concurrency must be at most 4096"; }
    if (spec->timeout_ms > TIMEOUT_MS_MAX) { return "--timeout must be at most 1h"; }
    if (spec->skip[strspn(spec->skip, "0123456789abcdef,")] != '\0') {
        return "--skip must be a list of event IDs";
    }
    if (spec->collection[0] != '\0' && spec->start.len + spec->end.len > 0) {
        return "--collection cannot be used with a key range";
    }
    if (strlen(spec->collection) > COLLECTION_SIZE_MAX ||
        !utf8_is_valid(slice_from_string(spec->collection))) {
        return "--collection must be at most 2048 bytes of UTF-8";
    }
    const bool is_empty =
        spec->end.len > 0 && slice_compare(key_of(spec->start), key_of(spec->end)) >= 0;
    return is_empty ? "--start must be less than --end" : NULL;
}

enum status proto_job_check(const Lightcone__V1__JobSpec *spec, struct err *err) {
    if (spec == NULL || proto_job_kind_name(spec->kind) == NULL ||
        spec->base.n_unknown_fields > 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "this release does not know the job's kind, or one of its fields");
    }
    enum status st = check_destination(spec, err);
    for (const struct proto_job_field *it = proto_job_fields; it->name != NULL && st == STATUS_OK;
         it++) {
        st = check_field(spec, it, err);
    }
    const char *fault = st == STATUS_OK ? value_fault(spec) : NULL;
    return fault != NULL ? err_set(err, STATUS_INVALID_ARGUMENT, "%s", fault) : st;
}

enum status proto_job_check_version(const Lightcone__V1__JobSpec *spec, uint32_t version,
                                    struct err *err) {
    if (spec->shares_position && version < CLUSTER_VERSION_JOB_OPTIONS) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shares_position requires cluster version %d", CLUSTER_VERSION_JOB_OPTIONS);
    }
    for (const struct proto_job_field *it = proto_job_fields; it->name != NULL; it++) {
        if (it->version > version && proto_job_has(spec, it)) {
            return err_set(
                err, STATUS_FAILED_PRECONDITION,
                "a job with --%s requires cluster version %u: run `lightcone cluster upgrade`",
                it->option, it->version);
        }
    }
    return STATUS_OK;
}

enum status proto_job_check_replacement(const Lightcone__V1__JobSpec *old,
                                        const Lightcone__V1__JobSpec *spec, struct err *err) {
    const bool moves = spec->kind == LIGHTCONE__V1__JOB_KIND__JOB_KIND_BACKUP &&
                       strcmp(old->destination, spec->destination) != 0;
    if (old->kind == spec->kind && !moves && strcmp(old->topic, spec->topic) == 0 &&
        strcmp(old->collection, spec->collection) == 0 && old->scan == spec->scan &&
        slice_equal(key_of(old->start), key_of(spec->start)) &&
        slice_equal(key_of(old->end), key_of(spec->end))) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "a job keeps its kind, topic, range and --scan, and a backup also its "
                   "destination; create a new job, and then delete this one");
}

static struct slice place_of(const Lightcone__V1__JobSpec *spec) {
    struct slice place = slice_from_string(spec->destination);
    while (place.size > 0 && place.data[place.size - 1] == '/') {
        place.size--;
    }
    return place;
}

bool proto_job_overlaps(const Lightcone__V1__JobSpec *a, const Lightcone__V1__JobSpec *b) {
    if (a->kind != b->kind || (1U << a->kind & STORES) == 0) { return false; }
    const bool shares_place =
        slice_equal(place_of(a), place_of(b)) && strcmp(a->s3_config, b->s3_config) == 0;
    if (a->kind == LIGHTCONE__V1__JOB_KIND__JOB_KIND_LEDGER) {
        return shares_place || strcmp(a->signing_key, b->signing_key) == 0;
    }
    return shares_place && (a->keyspace[0] == '\0' || b->keyspace[0] == '\0' ||
                            strcmp(a->keyspace, b->keyspace) == 0);
}

// --- Regions

struct slice proto_job_next_region(const char **regions) {
    const struct slice region = slice_make(*regions, strcspn(*regions, ","));
    *regions += region.size + ((*regions)[region.size] == ',');
    return region;
}

bool proto_job_has_region(const char *regions, struct slice region) {
    while (*regions != '\0') {
        if (slice_equal(proto_job_next_region(&regions), region)) { return true; }
    }
    return false;
}

const char *proto_job_runner_advice(const char *regions, char out[ERR_MESSAGE_SIZE]) {
    if (regions[0] == '\0') { return "start `job run`"; }
    if (strcmp(regions, PROTO_JOB_NO_REGION) == 0) {
        return "no region may hold all keyspaces that it reads: erase deleted ones, back them up "
               "separately, or replace the job with --any-region";
    }
    (void)snprintf(out, ERR_MESSAGE_SIZE,
                   "its data may be only in %.160s: start `job run --region REGION` there",
                   regions);
    return out;
}

bool proto_job_may_run_in(const Lightcone__V1__Job *job, const char *region) {
    if (job->regions[0] == '\0' || strcmp(region, "any") == 0) { return true; }
    return region[0] == '\0' ? !job->needs_region
                             : proto_job_has_region(job->regions, slice_from_string(region));
}
