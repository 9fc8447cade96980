// SPDX-License-Identifier: Apache-2.0
// Makes, revokes and lists tokens. A new token alone goes to out, so that a script can take it.
#include "api/cli/access/access_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/operation.h"

#include <inttypes.h>
#include <string.h>

static const char *expiry_of(const Lightcone__V1__Token *token, char text[TEXT_SIZE]) {
    return token->expires != 0 ? text_format_timestamp(token->expires, text) : "never";
}

// --- token create ---

static void print_created(struct cli *cli, const Lightcone__V1__TokenCreateResponse *response) {
    const Lightcone__V1__Token *token = response->token;
    char text[TEXT_SIZE];
    json_t *object = json_of(token, ACCESS_TOKEN_FIELDS);
    cli_json_string(object, "token", response->secret);
    if (cli->format == CLI_TABLE) { (void)fprintf(cli->out, "%s\n", response->secret); }
    cli_note(cli, "token %" PRIu64 " of %s will not be shown again; it expires: %s", token->id,
             token->user, expiry_of(token, text));
    if (response->user_grants == 0) {
        cli_warn(cli, "%s has no grants yet: see `lightcone grant add --help`", token->user);
    }
    access_show_change(cli, object, response);
}

static enum cli_exit run_create(struct cli *cli) {
    Lightcone__V1__TokenCreateRequest request = LIGHTCONE__V1__TOKEN_CREATE_REQUEST__INIT;
    char by[OPERATION_BY_SIZE];
    operation_name_operator(by);
    request.user = cli->args.operands[0];
    request.by = by;
    request.ttl_ms = args_number(&cli->args, "ttl") / 1000;
    request.never_expires = request.ttl_ms == 0;
    const Lightcone__V1__TokenCreateResponse *response =
        ASK(cli, TokenCreate, &request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    if (response->token != NULL) { print_created(cli, response); }
    return CLI_OK;
}

static const struct args_option create_options[] = {
    {.name = "ttl",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION|never",
     .unit = UNITS_US,
     .word = "never",
     .number_min = 1000,
     .number_max = 3660 * ARGS_DAY_US,
     .node_checks_range = true,
     .help = "lifetime of the token: up to 10 years, or `never` for no expiry",
     .fallback = "90d"},
};

const struct cli_command commands_token_create = {
    .noun = "token",
    .verb = "create",
    .operands = "USER",
    .summary = "create an access token for a user",
    .details =
        "The token is shown only once, because the cluster stores only its hash. It has the same "
        "permissions as the user. The CLI reads it from $LIGHTCONE_TOKEN and sends it "
        "only over TLS.",
    .examples = "  lightcone token create ci\n"
                "  lightcone token create ci --ttl 12h\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {create_options, 1},
    .run = run_create,
};

// --- token revoke ---

static enum cli_exit run_revoke(struct cli *cli) {
    Lightcone__V1__TokenRevokeRequest request = LIGHTCONE__V1__TOKEN_REVOKE_REQUEST__INIT;
    // The message about a wrong number would show a part of the secret.
    if (strncmp(cli->args.operands[0], "lc_", 3) == 0) {
        return cli_usage(cli, "ID: expected only the token's number, such as 7 for lc_7_...");
    }
    enum cli_exit exit = session_number(cli, 0, "ID", UINT32_MAX, &request.id);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__TokenRevokeResponse *response =
        ASK(cli, TokenRevoke, &request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    if (response->token != NULL) {
        const char *user = response->token->user;
        if (cli->format == CLI_TABLE) {
            (void)fprintf(cli->out, "token %" PRIu64 "%s%s was revoked\n", request.id,
                          user[0] != '\0' ? " of " : "", user);
        }
        access_show_change(cli, json_of(response->token, ACCESS_TOKEN_FIELDS), response);
    }
    return CLI_OK;
}

const struct cli_command commands_token_revoke = {
    .noun = "token",
    .verb = "revoke",
    .operands = "ID",
    .summary = "revoke an access token",
    .details =
        "ID is the number in lc_ID_..., also shown by `token list`. The user's grants and other "
        "tokens are not affected.",
    .examples = "  lightcone token revoke 7\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run_revoke,
};

// --- token list ---

static enum cli_exit run_list(struct cli *cli) {
    Lightcone__V1__TokenListRequest request = LIGHTCONE__V1__TOKEN_LIST_REQUEST__INIT;
    if (cli->args.operand_count > 0) { request.user = cli->args.operands[0]; }
    const Lightcone__V1__TokenListResponse *list =
        ASK(cli, TokenList, &request, NULL, .direct = true);
    if (list == NULL) { return cli->failure; }
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < list->n_tokens; i++) {
        columns_fields(columns_row(out), list->tokens[i], ACCESS_TOKEN_FIELDS);
        columns_cell(out, "STATE", "%s", list->tokens[i]->expired ? "expired" : "valid");
    }
    columns_show(out, "tokens", json_of(list, "auth_version"),
                 ">ID, USER, STATE, EXPIRES, ~BY, ~AT");
    return CLI_OK;
}

const struct cli_command commands_token_list = {
    .noun = "token",
    .verb = "list",
    .operands = "[USER]",
    .summary = "list access tokens, without their secrets",
    .details = "An expired token stays in the list until it is revoked or its slot is needed for a "
               "new token.",
    .examples = "  lightcone token list\n"
                "  lightcone token list ci --format json\n",
    .operand_max = 1,
    .run = run_list,
};
