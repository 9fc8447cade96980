// SPDX-License-Identifier: Apache-2.0
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"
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

void homes_add_json(json_t *object, const Lightcone__V1__HomeStatus *home) {
    json_t *sources = json_array();
    for (size_t i = 0; i < home->n_sources; i++) {
        const Lightcone__V1__HomeSource *source = home->sources[i];
        json_t *item = json_pack("{s:s,s:s}", "region", source->region, "link", link_state(source));
        (void)json_array_append_new(sources,
                                    json_fields(item, source, "position(position:time lag_ms)"));
    }
    cli_json_string(object, "state", home_state(home));
    (void)json_object_set_new(object, "sources", sources);
}

static void add_row(struct table *table, const Lightcone__V1__HomeStatus *home,
                    const Lightcone__V1__HomeSource *source) {
    char lag[TEXT_SIZE] = "-";
    if (source != NULL && source->position != 0) {
        (void)text_format_duration(source->lag_ms * 1000000, lag);
    }
    table_cell(table, "%s", home->keyspace->name);
    table_cell(table, "%s", home_state(home));
    table_cell(table, "%s", source != NULL ? source->region : "-");
    table_cell(table, "%s", source != NULL ? link_state(source) : "-");
    table_cell(table, "%s", lag);
}

void homes_print_lag(struct cli *cli, const Lightcone__V1__KeyspaceHomesResponse *list) {
    static const struct table_column columns[] = {{.title = "HOME", .elastic = true},
                                                  {.title = "STATE"},
                                                  {.title = "SOURCE"},
                                                  {.title = "LINK"},
                                                  {.title = "LAG", .right = true}};
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < list->n_homes; i++) {
        const Lightcone__V1__HomeStatus *home = list->homes[i];
        if (home->n_sources == 0) { add_row(&table, home, NULL); }
        for (size_t k = 0; k < home->n_sources; k++) {
            add_row(&table, home, home->sources[k]);
        }
    }
    cli_print_table(cli, &table);
}

static json_t *lag_json(const Lightcone__V1__KeyspaceHomesResponse *list) {
    json_t *homes = json_array();
    for (size_t i = 0; i < list->n_homes; i++) {
        json_t *object = admin_json_keyspace(list->homes[i]->keyspace);
        homes_add_json(object, list->homes[i]);
        (void)json_array_append_new(homes, object);
    }
    return json_pack("{s:o}", "homes", homes);
}

enum cli_exit homes_list_lag(struct cli *cli) {
    const Lightcone__V1__KeyspaceHomesResponse *list = ASK(cli, KeyspaceHomes, NULL, NULL);
    return SHOW(cli, list, homes_print_lag, lag_json);
}
