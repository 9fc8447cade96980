// SPDX-License-Identifier: Apache-2.0
// Values are joined to their options, and operands follow "--", so no field can become an option.
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/range.h"
#include "api/tools/job/job.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>

enum { WORDS_MAX = 32 };

// Escapes the first byte of a key that would otherwise be read as a tuple.
static const char *key_text(struct slice key) {
    if (!tuple_text_opens(text_trim(key))) { return arena_escape(key); }
    return arena_format("\\x%02x%s", key.data[0],
                        arena_escape(slice_make(key.data + 1, key.size - 1)));
}

static const char *value_of(const Lightcone__V1__JobSpec *spec, const struct proto_job_field *field,
                            const char *secrets) {
    const ProtobufCFieldDescriptor *descriptor = proto_job_descriptor(field);
    const void *value = (const char *)spec + descriptor->offset;
    if (descriptor->type == PROTOBUF_C_TYPE_BOOL) { return ""; }
    if (descriptor->type == PROTOBUF_C_TYPE_STRING) {
        const char *text = *(char *const *)value;
        return field->is_file ? arena_format("=%s/%s", secrets, text) : arena_format("=%s", text);
    }
    if (descriptor->type == PROTOBUF_C_TYPE_BYTES) {
        const ProtobufCBinaryData *key = value;
        return arena_format("=%s", key_text(slice_make(key->data, key->len)));
    }
    return arena_format("=%" PRIu64 "%s", *(const uint64_t *)value,
                        strstr(field->name, "_ms") != NULL ? "ms" : "");
}

static const char *destination_of(const Lightcone__V1__JobSpec *spec, bool sends) {
    const enum proto_job_destination type = proto_job_destination(spec);
    if (type == PROTO_JOB_KAFKA) {
        return arena_format("--kafka=%s", spec->destination + strlen(PROTO_JOB_KAFKA_SCHEME));
    }
    const char *option = type == PROTO_JOB_WEBHOOK ? "webhook" : "file";
    return arena_format("--%s=%s", sends ? option : "to", spec->destination);
}

struct job_range job_range_of(const Lightcone__V1__JobSpec *spec) {
    if (spec->collection[0] == '\0') {
        return (struct job_range){slice_make(spec->start.data, spec->start.len),
                                  slice_make(spec->end.data, spec->end.len)};
    }
    struct range range;
    (void)!range_init_collection(spec->collection, &range, NULL);  // the node has checked the name
    return (struct job_range){slice_make(arena_own(range.start.data, mem_free), range.start.size),
                              slice_make(arena_own(range.end.data, mem_free), range.end.size)};
}

const char *job_feed_name(const Lightcone__V1__Job *job) {
    return job->spec->shares_position ? job->name
                                      : arena_format(JOB_FEED_PREFIX "%" PRIu64, job->id);
}

const char **job_command(const Lightcone__V1__Job *job, const char *secrets, uint64_t position) {
    const Lightcone__V1__JobSpec *spec = job->spec;
    const bool is_feed = spec->kind == JOB_KIND(FEED);
    const bool sends = is_feed || spec->kind == JOB_KIND(OUTBOX);
    const char **words = arena_alloc(WORDS_MAX, sizeof(*words));
    const char **next = words;
    *next++ = proto_job_kind_name(spec->kind);
    *next++ = sends ? "send" : "follow";
    *next++ = destination_of(spec, sends);
    for (const struct proto_job_field *it = proto_job_fields; it->name != NULL; it++) {
        if (proto_job_has(spec, it) && !it->is_withheld) {
            *next++ = arena_format("--%s%s", it->option, value_of(spec, it, secrets));
        }
    }
    if (spec->kind == JOB_KIND(BACKUP)) { *next++ = "--compress"; }
    if (spec->kind == JOB_KIND(LEDGER) && position != 0) { *next++ = "--no-create"; }
    if (is_feed && position == 0) { *next++ = arena_format("--after=%" PRIu64, job->created); }
    if (spec->keyspace[0] == '\0') {
        *next = "--all";
        return words;
    }
    *next++ = "--";
    *next++ = spec->keyspace;
    if (sends) { *next = is_feed ? job_feed_name(job) : spec->topic; }
    return words;
}
