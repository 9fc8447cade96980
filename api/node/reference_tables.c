// SPDX-License-Identifier: Apache-2.0
// Prints the tables of node settings, cluster settings and metrics as tab-separated rows, so that
// the reference shows the values that the compiler computed. The first column names the table.
#include "api/node/config_internal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/units.h"
#include "dataplane/obs/metrics_list.h"

#include <inttypes.h>
#include <stdio.h>

// Prints the type, default and range of a number.
static void print_number(const char *name, uint64_t value, uint64_t min, uint64_t max) {
    const enum units_unit unit = units_of_setting(name);
    const char *type = unit == UNITS_MS ? "duration" : "size";
    char text[3][UNITS_TEXT_SIZE];
    printf("%s\t%s\t%s to %s", unit == UNITS_NONE ? "integer" : type,
           units_format(value, unit, text[0]), units_format(min, unit, text[1]),
           units_format(max, unit, text[2]));
}

static void print_node_setting(const struct config__setting *setting,
                               const struct node_config *defaults) {
    const void *value = (const char *)defaults + setting->offset;
    const char *type = config__type_text(setting->type);
    printf("node\t%s\t", setting->name);
    if (setting->type == CONFIG__NUMBER) {
        print_number(setting->name, *(const uint64_t *)value, setting->min, setting->max);
    } else if (setting->type == CONFIG__DEGREES) {
        printf("%s\t%g\t-%" PRIu64 " to %" PRIu64, type, *(const int32_t *)value / 1e6,
               setting->max, setting->max);
    } else if (setting->type == CONFIG__FLAG) {
        printf("boolean\t%s\t", *(const bool *)value ? "true" : "false");
    } else if (setting->type == CONFIG__SWITCH) {
        printf("switch\tauto\t%s", type);
    } else if (setting->type == CONFIG__LEVEL) {
        printf("level\t%s\t%s", log_level_name(*(const enum log_level *)value), type);
    } else {
        printf("%s\t%s\t", type, (const char *)value);
    }
    printf("\t%s\t%s\n", setting->reloadable ? "yes" : "no", setting->help);
}

static void print_cluster_setting(enum catalog_key key) {
    const struct catalog_key_info *info = catalog_key_info(key);
    char text[2][CATALOG_VALUE_TEXT_SIZE];
    printf("cluster\t%s\t", info->name);
    if (info->is_switch) {
        printf("switch\t%s\ton or %s", catalog_key_format(key, info->fallback, text[0]),
               catalog_key_format(key, 0, text[1]));
    } else {
        print_number(info->name, info->fallback, info->min, info->max);
    }
    printf("\t%s\n", info->help);
}

#define PRINT_METRIC(type, name, help, ...) \
    printf("metric\t%s\t%s\t%s\t%s\n", #name, #type, #__VA_ARGS__, help);

int main(void) {
    struct node_config defaults;
    node_config_defaults(&defaults);
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        print_node_setting(&CONFIG__SETTINGS[i], &defaults);
    }
    for (enum catalog_key key = 0; key < CATALOG_KEY_COUNT; key++) {
        print_cluster_setting(key);
    }
    METRICS_LIST(PRINT_METRIC)
    return 0;
}
