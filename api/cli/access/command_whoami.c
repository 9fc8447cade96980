// SPDX-License-Identifier: Apache-2.0
// Shows as which user a node knows the caller, and what that user may do.
#include "api/cli/access/access_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"

#include <inttypes.h>
#include <string.h>

static enum cli_exit run(struct cli *cli) {
    const Lightcone__V1__WhoAmIResponse *me = ASK(cli, WhoAmI, NULL, NULL, .direct = true);
    if (me == NULL) { return cli->failure; }
    const char *role = access_show_role(me->role);
    const bool plain = strcmp(me->proof, "plain") == 0;
    char text[TEXT_SIZE];
    struct columns *grants = access_show_grants(cli, me->grants, me->n_grants);
    struct columns *out = columns_row(columns_create(cli));
    columns_fields(out, me, "user:null[user|-] proof token{" ACCESS_TOKEN_FIELDS "}");
    if (me->token != NULL) {
        columns_cell(out, "credential", "token %" PRIu64 ", expires: %s", me->token->id,
                     me->token->expires != 0 ? text_format_timestamp(me->token->expires, text)
                                             : "never");
    } else if (strcmp(me->proof, "sso") == 0) {
        columns_cell(out, "credential", "single sign-on, expires: %s",
                     text_format_timestamp(me->expires, text));
        columns_fields(out, me, "expires:time groups");
        for (size_t i = 0; i < me->n_groups; i++) {
            columns_cell(out, "group", "%s", me->groups[i]);
        }
    } else {
        columns_cell(out, "credential", "%s",
                     plain ? "not required: the node does not use TLS" : me->proof);
    }
    columns_text(out, "role", "role", role);
    if (role == NULL) { columns_cell(out, "role", "%s", me->n_grants > 0 ? "as granted" : "none"); }
    cli_json_set(out->json, "grants", columns_json(grants));
    columns_fields(out, me, "auth auth_version");
    if (!plain && strcmp(me->auth, "log") == 0) {
        columns_cell(out, "auth", "log: unauthorized requests are logged but allowed");
    }
    columns_show_record(out);
    if (me->n_grants > 0) { columns_print_below(grants, ACCESS_GRANT_LAYOUT); }
    return CLI_OK;
}

const struct cli_command commands_whoami = {
    .noun = "whoami",
    .operands = "",
    .summary = "show your user name and grants",
    .details =
        "The user is identified by the certificate in --certs, or by the token in $LIGHTCONE_TOKEN "
        "or in the file $LIGHTCONE_TOKEN_FILE. A node without TLS treats every caller as an admin.",
    .examples = "  lightcone whoami\n"
                "  lightcone whoami --certs certs/app\n",
    .run = run,
};
