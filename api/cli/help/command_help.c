// SPDX-License-Identifier: Apache-2.0
// `help` and `version`: what needs no cluster and no options.
#include "api/cli/help/command_table.h"
#include "api/cli/help/help.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/release.h"

static enum cli_exit run_help(struct cli *cli) {
    const char *noun = args_operand(&cli->args, 0);
    const char *verb = args_operand(&cli->args, 1);
    if (noun == NULL) {
        help_overview(cli, cli->out);
        return CLI_OK;
    }
    char both[COMMANDS_VERB_SIZE];
    if (cli->args.operand_count == 3) {
        (void)snprintf(both, sizeof(both), "%s %s", verb, args_operand(&cli->args, 2));
        verb = both;
    } else if (command_table_is_group(cli->commands, noun, verb)) {
        verb = NULL;
    }
    const struct cli_command *command = command_table_find(cli->commands, noun, verb);
    if (command != NULL) {
        help_command(cli, command);
        return CLI_OK;
    }
    if (!command_table_has_noun(cli->commands, noun) || verb != NULL) {
        return help_no_such_command(cli, noun, verb);
    }
    help_noun(cli, noun, cli->out);
    return CLI_OK;
}

const struct cli_command commands_help = {
    .noun = "help",
    .operands = "[NOUN [VERB]]",
    .summary = "show help for a command",
    .examples = "  lightcone help\n"
                "  lightcone help kv\n"
                "  lightcone help kv scan\n",
    .operand_max = 3,
    .run = run_help,
};

static enum cli_exit run_version(struct cli *cli) {
    if (cli->format == CLI_JSON) {
        json_t *object = json_object();
        cli_json_string(object, "version", RELEASE_VERSION);
        cli_json_string(object, "commit", release_commit);
        json_object_set_new(object, "cluster_version_max", json_integer(CLUSTER_VERSION_MAX));
        cli_print_json(cli, object);
    } else {
        (void)fprintf(cli->out, "lightcone %s (commit %s, cluster versions up to %d)\n",
                      RELEASE_VERSION, release_commit, CLUSTER_VERSION_MAX);
    }
    return CLI_OK;
}

const struct cli_command commands_version = {
    .noun = "version",
    .operands = "",
    .summary = "print the CLI version",
    .details = "To see the version of a node, use `lightcone node show`.",
    .examples = "  lightcone version\n",
    .run = run_version,
};
