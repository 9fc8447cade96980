// SPDX-License-Identifier: Apache-2.0
// Changes the policy, the retention, the ttl or the name of a keyspace; the cluster does the rest.
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/operation.h"

static const struct args_option options[] = {
    POLICY_OPTIONS,
    {.name = "retention",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION|forever",
     .unit = UNITS_US,
     .word = "forever",
     .number_min = 10 * ARGS_SECOND_US,
     .number_max = 3660 * ARGS_DAY_US,
     .node_checks_range = true,
     .help = "how long overwritten and deleted values remain readable, such as 10s, 4h, 30d "
             "or forever"},
    LIFETIME_TTL_OPTION("default TTL for future puts; not for counters, sets or registers"),
    KEYSPACE_OPTIONS,
    {.name = "name",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "rename the keyspace to NAME"},
    {.name = "replace",
     .kind = ARGS_FLAG,
     .help = "with --name: atomically delete the keyspace that currently has that name; fails if "
             "it has outbox messages, or either has a change feed"},
    {.name = "homes",
     .kind = ARGS_TEXT,
     .placeholder = "A,B",
     .help = "the complete new list of regions of an active-active keyspace; homes are added and "
             "removed to match"},
    {.name = "heir",
     .kind = ARGS_TEXT,
     .placeholder = "REGION",
     .help = "give the frozen stock of all forcibly removed homes to the home in this region"},
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "with --homes: remove homes at once, without their unreplicated commits and outbox "
             "messages; with --heir: accept that stock may be sold twice; with --replace: leave "
             "outbox messages in the replaced keyspace, and skip its shards that do not respond; "
             "with --homes or --replace: end change feeds"},
};

static void report(struct cli *cli, const Lightcone__V1__Keyspace *now) {
    char text[TEXT_SIZE];
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, admin_json_keyspace(now));
        return;
    }
    (void)fprintf(cli->out, "keyspace %s: ", now->name);
    policy_print(cli, now->policy);
    keyspace_options_print(cli, "options", now);
    if (args_has(&cli->args, "retention")) {
        (void)fprintf(cli->out, "retention %s\n", text_format_retention(now->retention_ms, text));
    }
    if (args_has(&cli->args, "ttl")) {
        (void)fprintf(cli->out, "ttl %s\n", lifetime_format_ttl(now->ttl_ms, text));
    }
}

static enum cli_exit alter(struct cli *cli, const Lightcone__V1__KeyspaceAlterRequest *request) {
    const Lightcone__V1__KeyspaceAlterResponse *response =
        ASK(cli, KeyspaceAlter, request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    if (response->n_homes > 0) {
        return homes_report(cli, response->homes, response->n_homes, response->warnings,
                            response->n_warnings);
    }
    const enum cli_exit exit =
        policy_follow(cli, response->keyspace, response->warnings, response->n_warnings);
    if (exit == CLI_OK) { report(cli, response->keyspace); }
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    if (keyspace_options_check(cli) != CLI_OK) { return CLI_USAGE; }
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__Policy policy;
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    request.keyspace = cli->args.operands[0];
    request.policy = policy_from_options(cli, &policy);
    Lightcone__V1__KeyspaceOptions given;
    request.options = keyspace_options_parse(cli, &given);
    if (args_has(&cli->args, "name")) { request.name = (char *)args_text(&cli->args, "name"); }
    request.replace = args_flag(&cli->args, "replace");
    operation_name_operator(by);
    request.by = by;
    if (args_has(&cli->args, "homes")) { request.homes = (char *)args_text(&cli->args, "homes"); }
    request.force = args_flag(&cli->args, "force");
    if (args_has(&cli->args, "heir")) { request.heir = (char *)args_text(&cli->args, "heir"); }
    if (request.heir[0] == '\0' && args_has(&cli->args, "heir")) {
        return cli_usage(cli, "specify a region with --heir");
    }
    const bool changes_homes = request.homes[0] != '\0' || request.heir[0] != '\0';
    if (args_has(&cli->args, "homes") ? request.homes[0] == '\0'
                                      : request.force && !changes_homes && !request.replace) {
        return cli_usage(cli, "specify at least one region with --homes");
    }
    if (request.replace && request.name[0] == '\0') {
        return cli_usage(cli, "--replace requires --name");
    }
    if (request.policy == NULL && request.name[0] == '\0' && !args_has(&cli->args, "retention") &&
        !args_has(&cli->args, "ttl") && !changes_homes && request.options == NULL) {
        return cli_usage(
            cli, "specify at least one of --voters, --survive, --regions, --leaders, --retention, "
                 "--read-regions, --max-read-age, --homes, --heir, --provenance, --max-size, "
                 "--max-ops, --max-bandwidth, --compaction, --ttl or --name");
    }
    const struct lifetime ttl = lifetime_ttl(cli);
    request.ttl_ms = ttl.amount;
    request.no_ttl = ttl.kind == LIFETIME_UNTIL;
    request.retention_ms = args_number(&cli->args, "retention") / 1000;
    request.keep_all = args_has(&cli->args, "retention") && request.retention_ms == 0;
    return alter(cli, &request);
}

const struct cli_command commands_keyspace_alter = {
    .noun = "keyspace",
    .verb = "alter",
    .operands = "KEYSPACE",
    .summary = "change a keyspace's placement, settings or name",
    .details =
        "Settings that you omit are unchanged. A policy that cannot be met is accepted: shards use "
        "the best available placement, and `op why keyspace NAME` explains what is missing. "
        "Increasing the retention period does not recover discarded history. A keyspace deleted by "
        "--replace can be restored. Its replacement inherits its topics and options, "
        "and loses its own history. Changing the TTL does not affect existing keys.",
    .examples = "  lightcone keyspace alter users --voters 5 --survive region --wait\n"
                "  lightcone keyspace alter users --regions eu-west,eu-north,us-east\n"
                "  lightcone keyspace alter users --read-regions ap-south --max-read-age 10s\n"
                "  lightcone keyspace alter users --retention 7d\n"
                "  lightcone keyspace alter sessions --ttl 1h\n"
                "  lightcone keyspace alter carts --homes eu-west,us-east\n"
                "  lightcone keyspace alter carts --heir eu-west --force\n"
                "  lightcone keyspace alter users-restored --name users --replace\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
