// SPDX-License-Identifier: Apache-2.0
#include "api/proto/job_fields.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/range.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/prune/backup_prune.h"
#include "api/tools/job/job.h"
#include "api/tools/send/feed/feed.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/minmax.h"

#include <string.h>

// --- The options

static const struct args_option range_options[] = {RANGE_OPTIONS};
enum { RANGE_OPTION_COUNT = sizeof(range_options) / sizeof(range_options[0]) };

static void take_option(const struct args *args, const struct proto_job_field *field,
                        Lightcone__V1__JobSpec *out) {
    const ProtobufCFieldDescriptor *descriptor = proto_job_descriptor(field);
    void *value = (char *)out + descriptor->offset;
    if (descriptor->type == PROTOBUF_C_TYPE_STRING) {
        *(const char **)value = args_text(args, field->option);
    } else if (descriptor->type == PROTOBUF_C_TYPE_BOOL) {
        *(protobuf_c_boolean *)value = true;
    } else if (descriptor->type == PROTOBUF_C_TYPE_UINT64) {
        *(uint64_t *)value = args_number(args, field->option);
    }
}

static enum cli_exit take_spec(struct cli *cli, const struct range *range,
                               Lightcone__V1__JobSpec *out) {
    const struct args *args = &cli->args;
    struct err err = {0};
    for (int kind = 1; proto_job_kind_name((Lightcone__V1__JobKind)kind) != NULL; kind++) {
        if (strcmp(proto_job_kind_name((Lightcone__V1__JobKind)kind), args_operand(args, 0)) == 0) {
            out->kind = (Lightcone__V1__JobKind)kind;
        }
    }
    if (out->kind == 0) { return cli_usage(cli, "KIND must be backup, ledger, outbox or feed"); }
    if (args_has(args, "keyspace")) { out->keyspace = (char *)args_text(args, "keyspace"); }
    if (args_flag(args, "all") == (out->keyspace[0] != '\0')) {
        return cli_usage(cli, "specify either --keyspace or, for a backup, --all");
    }
    if (!args_has(args, "to")) { return cli_usage(cli, "specify a destination with --to"); }
    out->destination = (char *)args_text(args, "to");
    for (size_t i = 0; i < RANGE_OPTION_COUNT && out->kind != JOB_KIND(FEED); i++) {
        if (args_has(args, range_options[i].name)) {
            return cli_usage(cli, "--%s does not apply to %s jobs", range_options[i].name,
                             proto_job_kind_name(out->kind));
        }
    }
    if (range->collection == NULL) {
        out->start = (ProtobufCBinaryData){range->start.size, range->start.data};
        out->end = (ProtobufCBinaryData){range->end.size, range->end.data};
    }
    for (const struct proto_job_field *it = proto_job_fields; it->name != NULL; it++) {
        if (!args_has(args, it->option)) { continue; }
        take_option(args, it, out);
        if (proto_job_descriptor(it)->type == PROTOBUF_C_TYPE_STRING && !proto_job_has(out, it)) {
            return cli_usage(cli, "--%s must not be empty", it->option);
        }
    }
    // Not in proto_job_check, since existing jobs must keep running.
    if (out->ca_file[0] != '\0' &&
        slice_has_prefix(slice_from_string(out->destination), SLICE_LITERAL("http://"))) {
        return cli_usage(cli, "--ca-file requires an https:// destination");
    }
    // A shell's --tuples decides how a sender prints its keys, like those of any other command.
    out->tuples |= cli->tuples && (out->kind == JOB_KIND(OUTBOX) || out->kind == JOB_KIND(FEED));
    const enum cli_exit exit = feed_check_skip(cli);
    if (exit != CLI_OK) { return exit; }
    return proto_job_check(out, &err) == STATUS_OK ? CLI_OK : cli_usage(cli, "%s", err.message);
}

// --- Creating

// A feed that has a position keeps it. `at` is where a new one starts.
static enum status reserve(const struct session *source, const char *name,
                           const Lightcone__V1__JobSpec *spec, uint64_t at, struct err *err) {
    const struct job_range range = job_range_of(spec);
    const struct feed_start start = {range.start, range.end, at, spec->scan};
    return feed_reserve(source, name, &start, err);
}

// Records a new job's pin and position, unless a runner is already doing that. A position under the
// job's ID could not be reserved earlier.
static enum status adopt(struct job_claim *claim, const Lightcone__V1__Job *job,
                         const struct session *source, struct job_position old, struct err *err) {
    const char *name = job_feed_name(job);
    enum status st = job_claim_take(claim, 0, err);
    if (st != STATUS_OK) { return st == STATUS_CONDITION_FAILED ? STATUS_OK : st; }
    job_claim_add_pin(claim, (struct job_pin){source->keyspace, feed_pin_id(name)});
    claim->position = max_u64(claim->position, old.at);
    st = job_claim_save(claim, err);
    if (st != STATUS_OK || job->spec->shares_position) { return st; }
    return reserve(source, name, job->spec, job->created, err);
}

// A feed job that does not share its position has a name of this form for it.
static bool is_reserved_name(const char *name) {
    if (!slice_has_prefix(slice_from_string(name), SLICE_LITERAL(JOB_FEED_PREFIX))) {
        return false;
    }
    const char *id = name + strlen(JOB_FEED_PREFIX);
    return id[strspn(id, "0123456789")] == '\0';
}

// Finds the position that the job will continue from, if there is one.
static enum status plan_feed(struct session *source, const char *name, Lightcone__V1__JobSpec *spec,
                             struct job_position *out, struct err *err) {
    enum status st = lc_keyspace(source->client, spec->keyspace, &source->keyspace, err);
    if (st == STATUS_OK) { st = job_position_find(source, feed_pin_id(name), out, err); }
    if (st != STATUS_OK) { return st; }
    if (is_reserved_name(name)) {
        out->at = 0;
    } else {
        spec->shares_position = source->cluster_version >= CLUSTER_VERSION_JOB_OPTIONS;
    }
    if (out->at == 0) {
        return out->is_restoring ? err_set(err, STATUS_UNAVAILABLE,
                                           "keyspace %s is being restored in place, and has no "
                                           "snapshot to start from until that ends",
                                           spec->keyspace)
                                 : STATUS_OK;
    }
    if (spec->shares_position && (!spec->scan || out->is_scanning)) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION, "feed %s already has a position: %s", name,
                   spec->shares_position
                       ? "omit --scan to continue from it, or choose another name to start over"
                       : "run `lightcone cluster upgrade` to continue from it, or choose another "
                         "name");
}

// A position that was there before stays, and so does one that a job of this name may be using.
static void release_new(struct cli *cli, const struct session *source, const char *name,
                        struct job_position old) {
    if (old.at == 0 && job_find(cli, name, true) == NULL && cli->failure == CLI_OK) {
        (void)!retain_release(source, feed_pin_id(name), &(struct err){0});
    }
}

// The position comes first, so an interruption leaves either a working job, or a position from
// which the next attempt continues.
static enum cli_exit create_feed(struct cli *cli, const char *name, Lightcone__V1__JobSpec *spec) {
    struct session source = *cli->session;
    struct job_position old = {0};
    struct err err = {0};
    uint64_t now = 0;
    if (plan_feed(&source, name, spec, &old, &err) != STATUS_OK ||
        job_find_present(&source, &now, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    if (spec->shares_position && reserve(&source, name, spec, now, &err) != STATUS_OK) {
        release_new(cli, &source, name, old);
        err_wrap(&err, "the feed cannot start");
        return cli_fail_err(cli, &err, NULL);
    }
    const Lightcone__V1__JobChangeResponse *response =
        job_change(cli, JOB_ACTION(CREATE), name, 0, spec);
    if (response == NULL) {
        const enum cli_exit exit = cli->failure;
        if (spec->shares_position) { release_new(cli, &source, name, old); }
        return exit;
    }
    const Lightcone__V1__Job *job = response->job;
    if (job == NULL) {
        return cli_fail_text(cli, STATUS_NOT_FOUND, "the job was deleted at once", NULL);
    }
    struct job_claim *claim = job_claim_of(cli, job);
    if (adopt(claim, job, &source, old, &err) != STATUS_OK) {
        if (old.at == 0) {
            (void)!retain_release(&source, feed_pin_id(job_feed_name(job)), &(struct err){0});
        }
        if (claim->lock != NULL) { (void)!job_claim_erase(claim, &(struct err){0}); }
        const bool is_undone = job_change(cli, JOB_ACTION(DELETE), name, job->id, NULL) != NULL;
        err_wrap(&err, "the feed cannot start");
        return cli_fail_err(cli, &err, is_undone ? NULL : "the job remains; run `job delete`");
    }
    if (old.at != 0) {
        cli_warn(cli, "continuing feed %s after %s", name,
                 text_format_timestamp(old.at, (char[TEXT_SIZE]){0}));
    }
    return job_report(cli, name, "created");
}

static enum cli_exit create(struct cli *cli, Lightcone__V1__JobSpec *spec) {
    ARENA_SCOPE;
    const char *name = args_operand(&cli->args, 1);
    const Lightcone__V1__Job *old = job_find(cli, name, true);
    if (old == NULL && cli->failure != CLI_OK) { return cli->failure; }
    if (old == NULL && spec->kind == JOB_KIND(FEED)) { return create_feed(cli, name, spec); }
    if (old != NULL && !args_flag(&cli->args, "replace")) {
        return cli_fail_text(cli, STATUS_ALREADY_EXISTS,
                             arena_format("job %s already exists", name),
                             "to change it, add --replace");
    }
    if (job_change(cli, old != NULL ? JOB_ACTION(REPLACE) : JOB_ACTION(CREATE), name,
                   old != NULL ? old->id : 0, spec) == NULL) {
        return cli->failure;
    }
    return job_report(cli, name, old != NULL ? "replaced" : "created");
}

static enum cli_exit run_create(struct cli *cli) {
    Lightcone__V1__JobSpec spec = LIGHTCONE__V1__JOB_SPEC__INIT;
    struct range range;
    if (backup_prune_check_age(cli, "keep") != CLI_OK) { return CLI_USAGE; }
    enum cli_exit exit = range_init(cli, &range);
    if (exit != CLI_OK) { return exit; }
    exit = take_spec(cli, &range, &spec);
    if (exit == CLI_OK) { exit = create(cli, &spec); }
    range_deinit(&range);
    return exit;
}

// --- The table

#define FLAG(option, text) \
    { .name = (option), .kind = ARGS_FLAG, .help = (text) }
#define TEXT(option, value, text) \
    { .name = (option), .kind = ARGS_TEXT, .placeholder = (value), .help = (text) }
#define NUMBER(option, value, in, text)                                              \
    {                                                                                \
        .name = (option), .kind = ARGS_NUMBER, .placeholder = (value), .unit = (in), \
        .number_min = 1, .number_max = 3650 * ARGS_DAY_US / 1000, .help = (text)     \
    }

// The words of job_fields.h.
#define OPTION_SHARED(option, text)
#define OPTION_FLAG(option, text)     FLAG(option, text),
#define OPTION_FILE(option, text)     TEXT(option, "NAME", text),
#define OPTION_NAME(option, text)     TEXT(option, "COLLECTION", text),
#define OPTION_TOPIC(option, text)    TEXT(option, "TOPIC", text),
#define OPTION_IDS(option, text)      TEXT(option, "ID[,...]", text),
#define OPTION_COUNT(option, text)    NUMBER(option, "N", UNITS_NONE, text),
#define OPTION_DURATION(option, text) NUMBER(option, "DURATION", UNITS_MS, text),
#define OPTION_RATE(option, text) \
    {.name = (option),            \
     .kind = ARGS_NUMBER,         \
     .placeholder = "SIZE",       \
     .unit = UNITS_BYTES,         \
     .bare_unit = UNITS_BYTES,    \
     .per_second = true,          \
     .number_min = 1,             \
     .number_max = UINT64_MAX,    \
     .help = (text)},
#define FOR_BACKUP                                    "backup: "
#define FOR_LEDGER                                    "ledger: "
#define FOR_OUTBOX                                    "outbox: "
#define FOR_FEED                                      "feed: "
#define FOR_STORES                                    "backup, ledger: "
#define FOR_SENDERS                                   "outbox, feed: "
#define FOR_ALL                                       ""
#define OPTION(field, option, type, kinds, help, ...) OPTION_##type(option, FOR_##kinds help)

static const struct args_option create_options[] = {
    TEXT("keyspace", "KEYSPACE", "the keyspace to read"),
    TEXT("to", "DESTINATION",
         "s3://BUCKET/PREFIX, a webhook's URL, kafka://BROKERS/TOPIC, or an absolute path on "
         "the runners"),
    FLAG("replace", "if the job exists, replace all its options and keep its position"),
    FLAG("all", "backup: save all keyspaces, along with settings, grants and jobs"),
    PROTO_JOB_FIELDS(OPTION) RANGE_OPTIONS,
};

const struct cli_command commands_job_create = {
    .noun = "job",
    .verb = "create",
    .operands = "KIND NAME",
    .summary = "create a backup, ledger, outbox or feed job",
    .details =
        "Runners (`job run`) keep the job's command running: `backup follow`, `ledger "
        "follow`, `outbox send` or `feed send`. An option that takes a NAME refers to a "
        "file in the runners' --secrets directory. A key range or a collection applies only to "
        "feeds. A feed continues from the position of a `feed send` with the same NAME, if there "
        "is one. --tuples and --timeout also apply to the job's command.",
    .examples = "  lightcone job create backup all --all --to s3://backups/prod --keep 30d\n"
                "  lightcone job create ledger b --keyspace b --to s3://audit --signing-key b.key\n"
                "  lightcone job create outbox m --keyspace a --topic m --to kafka://k:9092/m\n"
                "  lightcone job create feed f --keyspace a --scan --to kafka://k:9092/a\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {create_options, sizeof(create_options) / sizeof(create_options[0])},
    .run = run_create,
};
