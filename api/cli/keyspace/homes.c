// SPDX-License-Identifier: Apache-2.0
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>

static void print_homes(struct cli *cli, Lightcone__V1__Keyspace *const *homes, size_t count) {
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "keyspace %s, active-active, retention %s\n", homes[0]->home->keyspace,
                  text_format_retention(homes[0]->retention_ms, text));
    keyspace_options_print(cli, "options", homes[0]);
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

// --- Replication lag

static const char *home_state(const Lightcone__V1__HomeStatus *home) {
    if (!home->reachable) { return "unreachable"; }
    if (home->keyspace->home->detached) { return "detached"; }
    if (home->keyspace->home->initializing) { return "initializing"; }
    return home->catching_up ? "catching up" : "serving";
}

static const char *link_state(const Lightcone__V1__HomeSource *source) {
    if (!source->connected) { return "disconnected"; }
    return source->scanning ? "copying" : "streaming";
}

void homes_describe_lag(struct columns *out, json_t *object,
                        const Lightcone__V1__HomeStatus *home) {
    cli_json_string(object, "state", home_state(home));
    json_t *sources = cli_json_array(object, "sources");
    for (size_t i = 0; i == 0 || i < home->n_sources; i++) {
        columns_cell(columns_row(out), "HOME", "%s", home->keyspace->name);
        columns_cell(out, "STATE", "%s", home_state(home));
        if (home->n_sources == 0) { return; }
        columns_fields(out, home->sources[i], "region[SOURCE]");
        columns_text(out, "LINK", "link", link_state(home->sources[i]));
        columns_fields(out, home->sources[i], "position(position:time lag_ms[LAG:ms])");
        (void)json_array_append(sources, out->json);
    }
}

enum cli_exit homes_list_lag(struct cli *cli) {
    const Lightcone__V1__KeyspaceHomesResponse *list = ASK(cli, KeyspaceHomes, NULL, NULL);
    if (list == NULL) { return cli->failure; }
    struct columns *out = columns_create(cli);
    json_t *homes = json_array();
    for (size_t i = 0; i < list->n_homes; i++) {
        json_t *object = admin_json_keyspace(list->homes[i]->keyspace);
        homes_describe_lag(out, object, list->homes[i]);
        (void)json_array_append_new(homes, object);
    }
    columns_print(out, HOMES_LAG_LAYOUT);
    columns_end(cli, json_pack("{s:o}", "homes", homes));
    return CLI_OK;
}
