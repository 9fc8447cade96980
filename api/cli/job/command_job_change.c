// SPDX-License-Identifier: Apache-2.0
// `job create`, `pause`, `resume` and `delete`. Each can be run again after an interruption.
#include "api/cli/backup/prune/backup_prune.h"
#include "api/cli/feed/feed.h"
#include "api/cli/job/job.h"
#include "api/cli/session/operation.h"
#include "api/cli/session/range.h"
#include "api/cli/session/retain.h"

#include <string.h>

#define ACTION(name) LIGHTCONE__V1__JOB_ACTION__JOB_ACTION_##name
#define KIND(name)   LIGHTCONE__V1__JOB_KIND__JOB_KIND_##name

enum { STOP_MS = 30000 };  // a dead runner's lock expires sooner
enum { TIMEOUT_MS_DEFAULT = 10000 };

// `id` is 0 for a new job. Returns NULL after a failure.
static const Lightcone__V1__JobChangeResponse *change(struct cli *cli,
                                                      Lightcone__V1__JobAction action,
                                                      const char *name, uint64_t id,
                                                      Lightcone__V1__JobSpec *spec) {
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__JobChangeRequest request = LIGHTCONE__V1__JOB_CHANGE_REQUEST__INIT;
    operation_name_operator(by);
    request.action = action;
    request.name = (char *)name;
    request.id = id;
    request.spec = spec;
    request.by = by;
    return ASK(cli, JobChange, &request, NULL);
}

static enum cli_exit report(struct cli *cli, const char *name, const char *outcome) {
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:s,s:s}", "name", name, "outcome", outcome));
    } else {
        (void)fprintf(cli->out, "%s job %s\n", outcome, name);
    }
    return CLI_OK;
}

static void release_claim(void *claim) {
    job_claim_release(claim);
}

// The claim lasts until the arena is released.
static struct job_claim *claim_of(struct cli *cli, const Lightcone__V1__Job *job) {
    struct job_claim *claim = arena_alloc(1, sizeof(*claim));
    claim->session = *cli->session;
    claim->id = job->id;
    return arena_own(claim, release_claim);
}

// --- create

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
    out->start = (ProtobufCBinaryData){range->start.size, range->start.data};
    out->end = (ProtobufCBinaryData){range->end.size, range->end.data};
    for (const struct proto_job_field *it = proto_job_fields; it->name != NULL; it++) {
        if (!args_has(args, it->option)) { continue; }
        take_option(args, it, out);
        if (proto_job_descriptor(it)->type == PROTOBUF_C_TYPE_STRING && !proto_job_has(out, it)) {
            return cli_usage(cli, "--%s must not be empty", it->option);
        }
    }
    // `shell --tuples` passes this to every command, and backups and ledgers print no keys.
    if (out->kind == KIND(BACKUP) || out->kind == KIND(LEDGER)) { out->tuples = false; }
    // The shell always passes --timeout too, and a script's short one is meant for this call.
    if (out->timeout_ms <= TIMEOUT_MS_DEFAULT) { out->timeout_ms = 0; }
    const enum cli_exit exit = feed_check_skip(cli);
    if (exit != CLI_OK) { return exit; }
    return proto_job_check(out, &err) == STATUS_OK ? CLI_OK : cli_usage(cli, "%s", err.message);
}

// Retains a new feed's changes until a runner starts it. One that has the lock is doing just that.
static void reserve(struct cli *cli, const Lightcone__V1__Job *job) {
    struct job_claim *claim = claim_of(cli, job);
    struct session source = *cli->session;
    struct err err = {0};
    enum status st = job_claim_take(claim, 0, &err);
    if (st == STATUS_CONDITION_FAILED) { return; }
    if (st == STATUS_OK) {
        st = lc_keyspace(source.client, job->spec->keyspace, &source.keyspace, &err);
    }
    if (st == STATUS_OK) {
        job_claim_add_pin(claim,
                          (struct job_pin){source.keyspace, feed_pin_id(job_feed_name(job))});
        st = job_claim_save(claim, &err);
    }
    if (st == STATUS_OK) {
        const Lightcone__V1__JobSpec *spec = job->spec;
        st =
            feed_reserve(&source, job_feed_name(job), slice_make(spec->start.data, spec->start.len),
                         slice_make(spec->end.data, spec->end.len), job->created, spec->scan, &err);
    }
    if (st == STATUS_OK) { return; }
    cli_warn_always(cli, "warning: a runner must start the feed within the retention period: %s",
                    err.message);
}

static enum cli_exit create(struct cli *cli, Lightcone__V1__JobSpec *spec) {
    ARENA_SCOPE;
    const char *name = args_operand(&cli->args, 1);
    const Lightcone__V1__Job *old =
        args_flag(&cli->args, "replace") ? job_find(cli, name, true) : NULL;
    if (old == NULL && cli->failure != CLI_OK) { return cli->failure; }
    const Lightcone__V1__JobChangeResponse *response =
        old != NULL ? change(cli, ACTION(REPLACE), name, old->id, spec)
                    : change(cli, ACTION(CREATE), name, 0, spec);
    if (response == NULL) { return cli->failure; }
    if (old == NULL && response->job != NULL && spec->kind == KIND(FEED)) {
        reserve(cli, response->job);
    }
    return report(cli, name, old != NULL ? "replaced" : "created");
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

// --- pause, resume and delete

// Pauses the job, and returns its claim once no runner has it. NULL after a failure.
static struct job_claim *halt(struct cli *cli, const char *name) {
    const Lightcone__V1__Job *job = job_find(cli, name, false);
    struct err err = {0};
    if (job == NULL || change(cli, ACTION(PAUSE), name, job->id, NULL) == NULL) { return NULL; }
    struct job_claim *claim = claim_of(cli, job);
    if (job_claim_take(claim, STOP_MS, &err) == STATUS_OK) { return claim; }
    err_wrap(&err, "the job is paused, but may not have stopped yet");
    cli->failure = cli_fail_err(cli, &err, "run the command again");
    return NULL;
}

static enum cli_exit run_pause(struct cli *cli) {
    ARENA_SCOPE;
    const char *name = args_operand(&cli->args, 0);
    return halt(cli, name) != NULL ? report(cli, name, "paused") : cli->failure;
}

static enum cli_exit run_resume(struct cli *cli) {
    const char *name = args_operand(&cli->args, 0);
    const Lightcone__V1__Job *job = job_find(cli, name, false);
    const bool resumed = job != NULL && change(cli, ACTION(RESUME), name, job->id, NULL) != NULL;
    return resumed ? report(cli, name, "resumed") : cli->failure;
}

static enum cli_exit run_delete(struct cli *cli) {
    ARENA_SCOPE;
    const char *name = args_operand(&cli->args, 0);
    struct job_claim *claim = halt(cli, name);
    if (claim == NULL) { return cli->failure; }
    struct session source = *cli->session;
    struct err err = {0};
    // A backup's pin belongs to its destination, and a ledger's to its key, so jobs may share them.
    enum status st = job_claim_forget_shared_pins(claim, &err);
    for (uint32_t i = 0; i < claim->pin_count && st == STATUS_OK; i++) {
        source.keyspace = claim->pins[i].keyspace;
        st = retain_release(&source, claim->pins[i].id, &err);
        if (st == STATUS_NOT_FOUND) { st = STATUS_OK; }
    }
    if (st == STATUS_OK) { st = job_claim_erase(claim, &err); }
    if (st != STATUS_OK) {
        err_wrap(&err, "the job is paused, but its pins could not be released");
        return cli_fail_err(cli, &err, "run the command again");
    }
    const bool deleted = change(cli, ACTION(DELETE), name, claim->id, NULL) != NULL;
    return deleted ? report(cli, name, "deleted") : cli->failure;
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

static const struct args_option create_options[] = {
    TEXT("keyspace", "KEYSPACE", "the keyspace to read"),
    TEXT("to", "DESTINATION",
         "s3://BUCKET/PREFIX, a webhook's URL, kafka://BROKERS/TOPIC, or an absolute path on "
         "the runners"),
    FLAG("replace", "if the job exists, replace all its options and keep its position"),
    FLAG("any-region", "let runners take the job even outside the --regions of its keyspaces"),
    FLAG("all", "backup: save all keyspaces, along with settings, grants and jobs"),
    NUMBER("keep", "DURATION", UNITS_MS,
           "backup: how far back any instant stays restorable (default: forever)"),
    {.name = "rate",
     .kind = ARGS_NUMBER,
     .placeholder = "SIZE",
     .unit = UNITS_BYTES,
     .bare_unit = UNITS_BYTES,
     .per_second = true,
     .number_min = 1,
     .number_max = UINT64_MAX,
     .help = "backup: limit per second for base backups (default: 64MB)"},
    TEXT("key-file", "NAME", "backup: the encryption key"),
    NUMBER("interval", "DURATION", UNITS_MS,
           "backup, ledger: how often to save changes, from 1s to 2m"),
    TEXT("s3-config", "NAME", "backup, ledger: the S3 settings"),
    TEXT("signing-key", "NAME", "ledger: its .key file"),
    TEXT("since", "NAME", "ledger: its last checkpoint, if its pin is gone"),
    FLAG("accept-gap", "ledger: if changes may be missing, record a gap and continue"),
    TEXT("topic", "TOPIC", "outbox: the topic to deliver"),
    NUMBER("concurrency", "N", UNITS_NONE, "outbox: maximum number of messages in flight"),
    FLAG("trust-rejections", "outbox: as in `outbox send`"),
    TEXT("secret-file", "NAME", "outbox, feed: the webhook's signing secret"),
    TEXT("header-file", "NAME", "outbox, feed: additional HTTP headers for the webhook"),
    TEXT("ca-file", "NAME", "outbox, feed: CA certificates to trust for the webhook"),
    TEXT("kafka-config", "NAME", "outbox, feed: librdkafka settings"),
    FLAG("scan", "feed: send the current rows first"),
    FLAG("old", "feed: also send the value before each change"),
    TEXT("skip", "ID[,...]",
         "feed: never send these events; `job list` shows the ID of one that is refused"),
    RANGE_OPTIONS,
};

const struct cli_command commands_job_create = {
    .noun = "job",
    .verb = "create",
    .operands = "KIND NAME",
    .summary = "create a backup, ledger, outbox or feed job",
    .details = "Runners (`job run`) keep the job's command running: `backup follow`, `ledger "
               "follow`, `outbox send` or `feed send`. An option that takes a NAME refers to a "
               "file in the runners' --secrets directory. A key range applies only to feeds. "
               "--tuples, and a --timeout above the default, also apply to the job's command.",
    .examples = "  lightcone job create backup all --all --to s3://backups/prod --keep 30d\n"
                "  lightcone job create ledger b --keyspace b --to s3://audit --signing-key b.key\n"
                "  lightcone job create outbox m --keyspace a --topic m --to kafka://k:9092/m\n"
                "  lightcone job create feed f --keyspace a --scan --to kafka://k:9092/a\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {create_options, sizeof(create_options) / sizeof(create_options[0])},
    .run = run_create,
};

#define COMMAND(word, text, more)                                                              \
    const struct cli_command commands_job_##word = {.noun = "job",                             \
                                                    .verb = #word,                             \
                                                    .operands = "NAME",                        \
                                                    .summary = (text),                         \
                                                    .details = (more),                         \
                                                    .examples =                                \
                                                        "  lightcone job " #word " nightly\n", \
                                                    .operand_min = 1,                          \
                                                    .operand_max = 1,                          \
                                                    .run = run_##word}

COMMAND(pause, "stop a job, and keep its position",
        "Returns once the job has stopped. Its pins retain the missed changes for seven days, and "
        "its lag still raises the JobStalled alert.");
COMMAND(resume, "continue a paused job", NULL);
COMMAND(delete, "stop a job, and release its pins", "What it has written stays.");
