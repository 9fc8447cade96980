// SPDX-License-Identifier: Apache-2.0
// `job pause`, `resume` and `delete`. Each can be run again after an interruption.
#include "api/toolkit/base/retry.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/operation.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/job/job.h"
#include "api/tools/send/feed/feed.h"

enum { POLL_MS = 200 };

const Lightcone__V1__JobChangeResponse *job_change(struct cli *cli, Lightcone__V1__JobAction action,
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

enum cli_exit job_report(struct cli *cli, const char *name, const char *outcome) {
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

struct job_claim *job_claim_of(struct cli *cli, const Lightcone__V1__Job *job) {
    struct job_claim *claim = arena_alloc(1, sizeof(*claim));
    claim->session = *cli->session;
    claim->id = job->id;
    return arena_own(claim, release_claim);
}

// --- pause, resume and delete

// Pauses the job, and returns its claim once no runner has it. NULL after a failure.
static struct job_claim *halt(struct cli *cli, const Lightcone__V1__Job *job) {
    struct err err = {0};
    if (job == NULL || job_change(cli, JOB_ACTION(PAUSE), job->name, job->id, NULL) == NULL) {
        return NULL;
    }
    struct job_claim *claim = job_claim_of(cli, job);
    if (job_claim_take(claim, JOB_STOP_MS, &err) == STATUS_OK) {
        // A feed can have a position before anyone has reported it.
        if (job->spec->kind == JOB_KIND(FEED) && job->keyspace_id != 0) {
            job_claim_add_pin(claim,
                              (struct job_pin){job->keyspace_id, feed_pin_id(job_feed_name(job))});
        }
        return claim;
    }
    err_wrap(&err, "the job is paused, but may not have stopped yet");
    cli->failure = cli_fail_err(cli, &err, "run the command again");
    return NULL;
}

static enum cli_exit run_pause(struct cli *cli) {
    ARENA_SCOPE;
    const char *name = args_operand(&cli->args, 0);
    return halt(cli, job_find(cli, name, false)) != NULL ? job_report(cli, name, "paused")
                                                         : cli->failure;
}

static enum cli_exit run_resume(struct cli *cli) {
    const char *name = args_operand(&cli->args, 0);
    const Lightcone__V1__Job *job = job_find(cli, name, false);
    const bool resumed =
        job != NULL && job_change(cli, JOB_ACTION(RESUME), name, job->id, NULL) != NULL;
    return resumed ? job_report(cli, name, "resumed") : cli->failure;
}

// A ledger seals its changes when it is stopped, but a feed needs time to deliver them.
static void await_delivery(struct cli *cli, const Lightcone__V1__Job *job, uint64_t until) {
    const char *name = job->name;
    const struct wait patience = wait_start(cli->timeout_ms, 0);
    while (job != NULL && job->spec->kind == JOB_KIND(FEED) && job->status != NULL &&
           job->runner[0] != '\0' && job->status->problem[0] == '\0' &&
           job->status->position < until && !wait_is_over(&patience)) {
        wait_pause(POLL_MS);
        job = job_find(cli, name, true);
    }
}

// Finds the job's keyspace and the time up to which it must deliver; 0 = it has no backlog to lose.
static enum status find_goal(struct session *source, const Lightcone__V1__Job *job,
                             uint64_t *out_until, struct err *err) {
    const Lightcone__V1__JobKind kind = job->spec->kind;
    if ((kind != JOB_KIND(FEED) && kind != JOB_KIND(LEDGER)) || job->lacks_keyspace) {
        return STATUS_OK;
    }
    source->keyspace = job->keyspace_id;
    enum status st = source->keyspace != 0
                         ? STATUS_OK
                         : lc_keyspace(source->client, job->spec->keyspace, &source->keyspace, err);
    if (st == STATUS_OK) { st = job_find_present(source, out_until, err); }
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

static enum status check_delivered(const struct session *source, const Lightcone__V1__JobSpec *spec,
                                   const struct job_claim *claim, uint64_t until, struct err *err) {
    const struct job_range range = job_range_of(spec);
    enum status st = STATUS_OK;
    for (uint32_t i = 0; i < claim->pin_count && st == STATUS_OK; i++) {
        if (claim->pins[i].keyspace != source->keyspace) { continue; }
        const struct job_backlog backlog = {claim->pins[i].id, range.start, range.end,
                                            claim->position, until};
        st = job_backlog_check(source, &backlog, err);
    }
    return st;
}

// Like halt, but fails if the job has not delivered everything that was committed until now.
static struct job_claim *drain(struct cli *cli, const Lightcone__V1__Job *job) {
    struct session source = *cli->session;
    struct err err = {0};
    uint64_t until = 0;
    if (find_goal(&source, job, &until, &err) == STATUS_OK) {
        await_delivery(cli, job, until);
        struct job_claim *claim = halt(cli, job);
        if (claim == NULL || until == 0 ||
            check_delivered(&source, job->spec, claim, until, &err) == STATUS_OK) {
            return claim;
        }
        if (!job->paused) { (void)job_change(cli, JOB_ACTION(RESUME), job->name, job->id, NULL); }
    }
    cli->failure =
        cli_fail_err(cli, &err, "let the job catch up, or abandon its changes with --force");
    return NULL;
}

static enum status release_pins(struct cli *cli, struct job_claim *claim, struct err *err) {
    struct session source = *cli->session;
    // A backup's pin belongs to its destination, and a ledger's to its key, so jobs may share them.
    enum status st = job_claim_forget_shared_pins(claim, err);
    for (uint32_t i = 0; i < claim->pin_count && st == STATUS_OK; i++) {
        source.keyspace = claim->pins[i].keyspace;
        st = retain_release(&source, claim->pins[i].id, err);
        if (retry_is_transient(st) && args_flag(&cli->args, "force")) {
            cli_warn(cli, "warning: a pin may stay for up to seven days: %s", err->message);
            st = STATUS_OK;
        }
        if (st == STATUS_NOT_FOUND) { st = STATUS_OK; }
    }
    return st;
}

static enum cli_exit run_delete(struct cli *cli) {
    ARENA_SCOPE;
    const char *name = args_operand(&cli->args, 0);
    const Lightcone__V1__Job *job = job_find(cli, name, false);
    if (job == NULL) { return cli->failure; }
    struct job_claim *claim = args_flag(&cli->args, "force") ? halt(cli, job) : drain(cli, job);
    if (claim == NULL) { return cli->failure; }
    struct err err = {0};
    enum status st = release_pins(cli, claim, &err);
    if (st == STATUS_OK) { st = job_claim_erase(claim, &err); }
    if (st != STATUS_OK) {
        err_wrap(&err, "the job is paused, but its pins could not be released");
        return cli_fail_err(cli, &err, "run the command again");
    }
    const bool deleted = job_change(cli, JOB_ACTION(DELETE), name, claim->id, NULL) != NULL;
    return deleted ? job_report(cli, name, "deleted") : cli->failure;
}

// --- The table

#define COMMAND(word, text, ...)                                                               \
    const struct cli_command commands_job_##word = {.noun = "job",                             \
                                                    .verb = #word,                             \
                                                    .operands = "NAME",                        \
                                                    .summary = (text),                         \
                                                    .examples =                                \
                                                        "  lightcone job " #word " nightly\n", \
                                                    .operand_min = 1,                          \
                                                    .operand_max = 1,                          \
                                                    .run = run_##word,                         \
                                                    .details = __VA_ARGS__}

static const struct args_option delete_options[] = {
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "delete the job even if it has undelivered changes, or a shard is unavailable"},
};

COMMAND(pause, "stop a job, and keep its position",
        "Returns once the job has stopped. Its pins retain the missed changes for seven days, and "
        "its lag still raises the JobStalled alert.");
COMMAND(resume, "continue a paused job", NULL);
COMMAND(delete, "stop a job, and release its pins",
        "What it has written stays. A feed or ledger must first deliver the changes that were "
        "committed before this command.",
        .options = {delete_options, sizeof(delete_options) / sizeof(delete_options[0])});
