// SPDX-License-Identifier: Apache-2.0
// Shows as which user a node knows the caller, and what that user may do.
#include "api/cli/access/access_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"

#include <inttypes.h>
#include <string.h>

static json_t *me_json(const Lightcone__V1__WhoAmIResponse *me) {
    json_t *object = json_of(me, "user:null proof token{" ACCESS_TOKEN_FIELDS "}");
    cli_json_string(object, "role", access_show_role(me->role));
    cli_json_set(object, "grants", access_show_grants_json(me->grants, me->n_grants));
    return json_fields(object, me, "auth auth_version");
}

static void print_table(struct cli *cli, const Lightcone__V1__WhoAmIResponse *me) {
    static const struct table_column columns[] = {{.title = ""}, {.title = ""}};
    const char *role = access_show_role(me->role);
    const bool plain = strcmp(me->proof, "plain") == 0;
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, 2);
    TABLE_FIELD(&table, "user", "%s", me->user[0] != '\0' ? me->user : "-");
    table_cell(&table, "credential");
    if (me->token != NULL) {
        table_cell(&table, "token %" PRIu64 ", expires: %s", me->token->id,
                   me->token->expires != 0 ? text_format_timestamp(me->token->expires, text)
                                           : "never");
    } else {
        table_cell(&table, "%s", plain ? "not required: the node does not use TLS" : me->proof);
    }
    TABLE_FIELD(&table, "role", "%s",
                role != NULL       ? role
                : me->n_grants > 0 ? "as granted"
                                   : "none");
    if (!plain && strcmp(me->auth, "log") == 0) {
        TABLE_FIELD(&table, "auth", "log: unauthorized requests are logged but allowed");
    }
    table_print_fields(&table, cli->out, cli_style(cli));
    table_deinit(&table);
    if (me->n_grants == 0) { return; }
    (void)fputc('\n', cli->out);
    access_show_grants(cli, me->grants, me->n_grants);
}

static enum cli_exit run(struct cli *cli) {
    const Lightcone__V1__WhoAmIResponse *me = ASK(cli, WhoAmI, NULL, NULL, .direct = true);
    return SHOW(cli, me, print_table, me_json);
}

const struct cli_command commands_whoami = {
    .noun = "whoami",
    .operands = "",
    .summary = "show your user name and grants",
    .details =
        "The user is identified by the certificate in --certs or by $LIGHTCONE_TOKEN. A node "
        "without TLS treats every caller as an admin.",
    .examples = "  lightcone whoami\n"
                "  lightcone whoami --certs certs/app\n",
    .run = run,
};
