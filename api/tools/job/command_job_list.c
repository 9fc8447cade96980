// SPDX-License-Identifier: Apache-2.0
// `job list` and `job show`.
#include "api/proto/job_fields.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/columns.h"
#include "api/tools/job/job.h"

#include <string.h>

static const char *state_of(const Lightcone__V1__Job *job) {
    if (job->paused) { return "paused"; }
    if (job->status == NULL) { return "unknown"; }
    if (job->status->problem[0] != '\0') { return "failing"; }
    return job->runner[0] != '\0' ? "running" : "waiting";
}

static const char *problem_of(const Lightcone__V1__Job *job) {
    if (job->status == NULL) { return "this node has not read the job's status"; }
    if (strcmp(state_of(job), "waiting") != 0) { return job->status->problem; }
    return arena_format("no runner has it; %s",
                        proto_job_runner_advice(job->regions, arena_alloc(1, ERR_MESSAGE_SIZE)));
}

#define MEMBER(field, ...) " " #field "?"

static void describe(struct columns *out, const Lightcone__V1__Job *job) {
    columns_fields(out, job, "name[NAME] id created:time by paused");
    columns_fields(
        out, job->spec,
        "kind[KIND] keyspace:null[KEYSPACE|(all)] destination[DESTINATION]" PROTO_JOB_FIELDS(
            MEMBER));
    columns_text(out, "STATE", "state", state_of(job));
    cli_json_string(out->json, "problem", problem_of(job)[0] != '\0' ? problem_of(job) : NULL);
    if (job->status != NULL) { columns_fields(out, job->status, "position:time"); }
    columns_fields(out, job, "runner:null[RUNNER|-] status(lag_ms[LAG:ms]) regions?");
}

static const Lightcone__V1__JobListResponse *ask_list(struct cli *cli) {
    return ASK(cli, JobList, NULL, NULL, .freshness = CALL_PREFERS_FRESH);
}

static enum cli_exit run_list(struct cli *cli) {
    const Lightcone__V1__JobListResponse *list = ask_list(cli);
    if (list == NULL) { return cli->failure; }
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < list->n_jobs; i++) {
        describe(columns_row(out), list->jobs[i]);
    }
    columns_show(out, "jobs", NULL, "NAME, KIND, KEYSPACE, STATE, >LAG, RUNNER, ~DESTINATION");
    for (size_t i = 0; i < list->n_jobs && cli->format == CLI_TABLE; i++) {
        const char *problem = problem_of(list->jobs[i]);
        if (problem[0] != '\0') {
            (void)fprintf(cli->out, "%s: %s\n", list->jobs[i]->name, problem);
        }
    }
    return CLI_OK;
}

const Lightcone__V1__Job *job_find(struct cli *cli, const char *name, bool is_optional) {
    const Lightcone__V1__JobListResponse *list = ask_list(cli);
    if (list == NULL) { return NULL; }
    for (size_t i = 0; i < list->n_jobs; i++) {
        if (strcmp(list->jobs[i]->name, name) == 0) { return list->jobs[i]; }
    }
    cli->failure = is_optional ? CLI_OK
                               : cli_fail_text(cli, STATUS_NOT_FOUND,
                                               arena_format("there is no job \"%.80s\"", name),
                                               "lightcone job list");
    return NULL;
}

static enum cli_exit run_show(struct cli *cli) {
    const Lightcone__V1__Job *job = job_find(cli, args_operand(&cli->args, 0), false);
    if (job == NULL) { return cli->failure; }
    const uint64_t position = job->status != NULL ? job->status->position : 0;
    const char *command = "lightcone";
    for (const char **word = job_command(job, "SECRETS", position); *word != NULL; word++) {
        command = arena_format("%s %s", command, *word);
    }
    struct columns *out = columns_row(columns_create(cli));
    describe(COLUMNS_MEMBERS_OF(out->json), job);
    columns_cell(out, "name", "%s", job->name);
    columns_cell(out, "runs", "%s", command);
    columns_cell(out, "state", "%s", state_of(job));
    if (problem_of(job)[0] != '\0') { columns_cell(out, "problem", "%s", problem_of(job)); }
    columns_number(out, "done up to:time", NULL, position);
    columns_cell(out, "lag", "%s",
                 job->status == NULL
                     ? "-"
                     : units_format_duration(job->lag_ms * 1000000, (char[TEXT_SIZE]){0}));
    columns_text(out, "runner|-", NULL, job->runner);
    columns_text(out, "regions|any", NULL, job->regions);
    columns_number(out, "created:time", NULL, job->created);
    columns_cell(out, "last changed by", "%s", job->by);
    columns_show_record(out);
    return CLI_OK;
}

const struct cli_command commands_job_list = {
    .noun = "job",
    .verb = "list",
    .operands = "",
    .summary = "list the jobs, with their state and lag",
    .details = "A job is running, failing, paused, or waiting for a runner. The cause of each "
               "problem follows the table.",
    .examples = "  lightcone job list\n",
    .run = run_list,
};

const struct cli_command commands_job_show = {
    .noun = "job",
    .verb = "show",
    .operands = "NAME",
    .summary = "show a job's command, position and problem",
    .examples = "  lightcone job show nightly\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run_show,
};
