// SPDX-License-Identifier: Apache-2.0
// Deletes a keyspace, takes that back, or ends the time in which it can be taken back.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/operation.h"

#include <inttypes.h>
#include <string.h>

static const struct args_option options[] = {
    {.name = "id",
     .kind = ARGS_NUMBER,
     .placeholder = "ID",
     .help = "keyspace id, if several deleted keyspaces have the same name",
     .number_min = 1,
     .number_max = UINT32_MAX},
    {.name = "name",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "restore the keyspace under this name"},
};

static const struct args_option force_option = {
    .name = "force",
    .kind = ARGS_FLAG,
    .help = "delete the keyspace even if it has a change feed, or a home that is unreachable"};

static void print(struct cli *cli, const Lightcone__V1__Keyspace *keyspace, const char *outcome,
                  bool is_kept) {
    char text[TEXT_SIZE];
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, admin_json_keyspace(keyspace));
        return;
    }
    const bool is_one_home = strchr(cli->args.operands[0], '@') != NULL;
    const char *name =
        keyspace->home != NULL && !is_one_home ? keyspace->home->keyspace : keyspace->name;
    (void)fprintf(cli->out, "%s %s, id %" PRIu32 ", %s", is_one_home ? "home" : "keyspace", name,
                  keyspace->id, outcome);
    if (is_kept && keyspace->deletion != NULL) {
        (void)fprintf(cli->out, "; to undo this within %s, run `lightcone keyspace restore %s`",
                      units_format_duration(keyspace->deletion->left_ms * 1000000, text), name);
    }
    (void)fputc('\n', cli->out);
}

struct step {
    const char *method;
    const char *outcome;
    bool deletes;
    const char *new_name;  // may be NULL
};

static enum cli_exit run(struct cli *cli, const struct step *step) {
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__KeyspaceRetireRequest request = LIGHTCONE__V1__KEYSPACE_RETIRE_REQUEST__INIT;
    operation_name_operator(by);
    request.keyspace = cli->args.operands[0];
    request.keyspace_id = step->deletes ? 0 : (uint32_t)args_number(&cli->args, "id");
    request.new_name = step->new_name != NULL ? (char *)step->new_name : request.new_name;
    request.by = by;
    request.force = step->deletes && args_flag(&cli->args, "force");
    const Lightcone__V1__KeyspaceRetireResponse *response =
        call_ask(cli, &(struct call){step->method, &request.base, .direct = true});
    if (response == NULL) { return cli->failure; }
    for (size_t i = 0; i < response->n_warnings; i++) {
        cli_warn(cli, "%s", response->warnings[i]);
    }
    if (response->keyspace != NULL) {
        print(cli, response->keyspace, step->outcome, step->deletes);
    }
    return CLI_OK;
}

static enum cli_exit run_delete(struct cli *cli) {
    return run(cli, &(struct step){"KeyspaceDelete", "was deleted", .deletes = true});
}

static enum cli_exit run_restore(struct cli *cli) {
    return run(cli, &(struct step){"KeyspaceRestore", "was restored",
                                   .new_name = args_text(&cli->args, "name")});
}

static enum cli_exit run_erase(struct cli *cli) {
    return run(cli, &(struct step){"KeyspaceErase", .outcome = "was erased"});
}

const struct cli_command commands_keyspace_delete = {
    .noun = "keyspace",
    .verb = "delete",
    .operands = "KEYSPACE",
    .summary = "delete a keyspace; it can be restored for a day",
    .details =
        "Clients immediately get NOT_FOUND, and the name can be reused. The data is erased after "
        "the period set by keyspaces.keep_ms. `keyspace list --deleted` shows the time remaining.",
    .examples = "  lightcone keyspace delete users\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {&force_option, 1},
    .uses_data = true,
    .run = run_delete,
};

const struct cli_command commands_keyspace_restore = {
    .noun = "keyspace",
    .verb = "restore",
    .operands = "KEYSPACE",
    .summary = "restore a deleted keyspace",
    .details = "Restores the keyspace with its original id, data, topics, outbox messages and "
               "placement policy. A home that was removed by force rejoins its active-active "
               "keyspace, and the other homes get the commits that only it has.",
    .examples = "  lightcone keyspace restore users\n"
                "  lightcone keyspace restore users --id 3 --name users-old\n"
                "  lightcone keyspace restore carts@ap-south\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, 2},
    .run = run_restore,
};

const struct cli_command commands_keyspace_erase = {
    .noun = "keyspace",
    .verb = "erase",
    .operands = "KEYSPACE",
    .summary = "permanently erase a deleted keyspace now",
    .details = "Each node frees the disk space in the background. An unreachable node does so when "
               "it returns.",
    .examples = "  lightcone keyspace delete users && lightcone keyspace erase users\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, 1},
    .uses_data = true,
    .run = run_erase,
};
