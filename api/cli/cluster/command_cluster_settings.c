// SPDX-License-Identifier: Apache-2.0
// Lists and changes the settings of the cluster. The nodes hold the table, so this file knows none.
#include "api/cli/access/access_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "dataplane/base/units.h"

#include <string.h>

enum { SETTINGS_MAX = 32, NAME_SIZE = 80 };

// Gives a duration or size its unit. Any other text is returned unchanged.
static char *with_unit(const char *name, char *text, char out[UNITS_TEXT_SIZE]) {
    const struct units_range range = {.unit = units_of_setting(name), .max = UINT64_MAX};
    uint64_t value = 0;
    if (range.unit == UNITS_NONE || units_parse(text, range, &value, NULL) != STATUS_OK) {
        return text;
    }
    return units_format(value, range.unit, out);
}

static void show(struct cli *cli, const Lightcone__V1__ClusterSettingsResponse *list) {
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < list->n_settings; i++) {
        const Lightcone__V1__Setting *it = list->settings[i];
        char text[UNITS_TEXT_SIZE];
        columns_fields(columns_row(out), it,
                       "name[SETTING] value default=default_value help[MEANING]");
        columns_cell(out, "VALUE", "%s", with_unit(it->name, it->value, text));
        columns_cell(out, "DEFAULT", "%s", with_unit(it->name, it->default_value, text));
    }
    columns_show(out, "settings", json_of(list, "nodes_behind"),
                 "SETTING, >VALUE, >DEFAULT, ~MEANING");
}

static enum cli_exit run_settings(struct cli *cli) {
    char names[SETTINGS_MAX][NAME_SIZE];
    Lightcone__V1__Setting items[SETTINGS_MAX];
    Lightcone__V1__Setting *set[SETTINGS_MAX];
    for (size_t i = 0; i < cli->args.operand_count; i++) {
        char *operand = cli->args.operands[i];
        char *sign = strchr(operand, '=');
        if (sign == NULL) { return cli_usage(cli, "\"%.64s\" is not KEY=VALUE", operand); }
        (void)snprintf(names[i], NAME_SIZE, "%.*s", (int)(sign - operand), operand);
        lightcone__v1__setting__init(&items[i]);
        items[i].name = names[i];
        items[i].value = sign + 1;
        set[i] = &items[i];
    }
    Lightcone__V1__ClusterSettingsRequest request = LIGHTCONE__V1__CLUSTER_SETTINGS_REQUEST__INIT;
    request.set = set;
    request.n_set = cli->args.operand_count;
    const Lightcone__V1__ClusterSettingsResponse *list =
        ASK(cli, ClusterSettings, &request, NULL, .direct = true);
    if (list == NULL) { return cli->failure; }
    show(cli, list);
    access_show_behind(cli, list->nodes_behind, list->n_nodes_behind);
    return CLI_OK;
}

const struct cli_command commands_cluster_settings = {
    .noun = "cluster",
    .verb = "settings",
    .operands = "[KEY=VALUE ...]",
    .summary = "list or change the cluster settings",
    .details = "A value is a number, a duration (5s), a size (64MiB), `on`, `off` or `default`.\n"
               "A bare number is in the unit that the name gives. `auth` is `on` or `log`.\n"
               "Changes are atomic, take effect immediately and persist across restarts.",
    .examples = "  lightcone cluster settings\n"
                "  lightcone cluster settings ranges.size_max_mb=64MiB keyspaces.keep_ms=7d\n",
    .operand_max = SETTINGS_MAX,
    .run = run_settings,
};
