// SPDX-License-Identifier: Apache-2.0
#include "api/cli/homes.h"

#include "api/cli/base/text.h"
#include "api/cli/policy.h"
#include "api/cli/session/admin_json.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>

static void print_homes(struct cli *cli, Lightcone__V1__Keyspace *const *homes, size_t count) {
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "keyspace %s, active-active, retention %s\n", homes[0]->home->keyspace,
                  text_format_retention(homes[0]->retention_ms, text));
    for (size_t i = 0; i < count; i++) {
        const uint32_t voters = homes[i]->policy->voters;
        (void)fprintf(cli->out, "home %s, id %" PRIu32 ", %" PRIu32 " voter%s\n", homes[i]->name,
                      homes[i]->id, voters, plural(voters));
    }
}

enum cli_exit homes_report(struct cli *cli, Lightcone__V1__Keyspace *const *homes, size_t count,
                           char *const *warnings, size_t warning_count) {
    for (size_t i = 0; i < count; i++) {
        const enum cli_exit exit =
            policy_follow(cli, homes[i], warnings, i == 0 ? warning_count : 0);
        if (exit != CLI_OK) { return exit; }
    }
    if (cli->format != CLI_JSON) {
        print_homes(cli, homes, count);
        return CLI_OK;
    }
    json_t *array = json_array();
    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(array, admin_json_keyspace(homes[i]));
    }
    cli_print_json(cli, json_pack("{s:s,s:o}", "name", homes[0]->home->keyspace, "homes", array));
    return CLI_OK;
}
