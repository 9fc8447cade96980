// SPDX-License-Identifier: Apache-2.0
// `job list` and `job show`.
#include "api/proto/job_fields.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/json_fields.h"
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

static const char *lag_of(const Lightcone__V1__Job *job) {
    return job->status == NULL
               ? "-"
               : units_format_duration(job->lag_ms * 1000000, arena_alloc(1, TEXT_SIZE));
}

#define MEMBER(field, ...) " " #field "?"

static json_t *job_json(const Lightcone__V1__Job *job) {
    json_t *object = json_of(job, "name id created:time by paused");
    json_fields(object, job->spec, "kind keyspace:null destination" PROTO_JOB_FIELDS(MEMBER));
    cli_json_string(object, "state", state_of(job));
    cli_json_string(object, "problem", problem_of(job)[0] != '\0' ? problem_of(job) : NULL);
    if (job->status != NULL) { json_fields(object, job->status, "position:time"); }
    return json_fields(object, job, "runner:null status(lag_ms) regions?");
}

static json_t *list_json(const Lightcone__V1__JobListResponse *list) {
    json_t *object = json_object();
    json_t *jobs = cli_json_array(object, "jobs");
    for (size_t i = 0; i < list->n_jobs; i++) {
        (void)json_array_append_new(jobs, job_json(list->jobs[i]));
    }
    return object;
}

static void print_list(struct cli *cli, const Lightcone__V1__JobListResponse *list) {
    static const struct table_column columns[] = {{.title = "NAME"},
                                                  {.title = "KIND"},
                                                  {.title = "KEYSPACE"},
                                                  {.title = "STATE"},
                                                  {.title = "LAG", .right = true},
                                                  {.title = "RUNNER"},
                                                  {.title = "DESTINATION", .elastic = true}};
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < list->n_jobs; i++) {
        const Lightcone__V1__Job *job = list->jobs[i];
        const char *kind = proto_job_kind_name(job->spec->kind);
        table_cell(&table, "%s", job->name);
        table_cell(&table, "%s", kind != NULL ? kind : "?");
        table_cell(&table, "%s", job->spec->keyspace[0] != '\0' ? job->spec->keyspace : "(all)");
        table_cell(&table, "%s", state_of(job));
        table_cell(&table, "%s", lag_of(job));
        table_cell(&table, "%s", job->runner[0] != '\0' ? job->runner : "-");
        table_cell(&table, "%s", job->spec->destination);
    }
    cli_print_table(cli, &table);
    for (size_t i = 0; i < list->n_jobs; i++) {
        const char *problem = problem_of(list->jobs[i]);
        if (problem[0] != '\0') {
            (void)fprintf(cli->out, "%s: %s\n", list->jobs[i]->name, problem);
        }
    }
}

static const Lightcone__V1__JobListResponse *ask_list(struct cli *cli) {
    return ASK(cli, JobList, NULL, NULL, .freshness = CALL_PREFERS_FRESH);
}

static enum cli_exit run_list(struct cli *cli) {
    const Lightcone__V1__JobListResponse *list = ask_list(cli);
    return SHOW(cli, list, print_list, list_json);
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

static void print_job(struct cli *cli, const Lightcone__V1__Job *job) {
    static const struct table_column columns[] = {{.title = "FIELD"}, {.title = "VALUE"}};
    const uint64_t position = job->status != NULL ? job->status->position : 0;
    const char *command = "lightcone";
    char time[TEXT_SIZE];
    struct table table;
    for (const char **word = job_command(job, "SECRETS", position); *word != NULL; word++) {
        command = arena_format("%s %s", command, *word);
    }
    table_init(&table, columns, 2);
    TABLE_FIELD(&table, "name", "%s", job->name);
    TABLE_FIELD(&table, "runs", "%s", command);
    TABLE_FIELD(&table, "state", "%s", state_of(job));
    if (problem_of(job)[0] != '\0') { TABLE_FIELD(&table, "problem", "%s", problem_of(job)); }
    TABLE_FIELD(&table, "done up to", "%s", text_format_timestamp(position, time));
    TABLE_FIELD(&table, "lag", "%s", lag_of(job));
    TABLE_FIELD(&table, "runner", "%s", job->runner[0] != '\0' ? job->runner : "-");
    TABLE_FIELD(&table, "regions", "%s", job->regions[0] != '\0' ? job->regions : "any");
    TABLE_FIELD(&table, "created", "%s", text_format_timestamp(job->created, time));
    TABLE_FIELD(&table, "last changed by", "%s", job->by);
    table_print_fields(&table, cli->out, cli_style(cli));
    table_deinit(&table);
}

static enum cli_exit run_show(struct cli *cli) {
    const Lightcone__V1__Job *job = job_find(cli, args_operand(&cli->args, 0), false);
    return SHOW(cli, job, print_job, job_json);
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
