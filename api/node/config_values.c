// SPDX-License-Identifier: Apache-2.0
// Formats the values of a configuration for Admin.NodeInspect.
#include "api/node/config_internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { VALUE_SIZE = NODE_CONFIG_JOIN_MAX * NODE_CONFIG_ADDRESS_SIZE_MAX };
static_assert((int)VALUE_SIZE >= (int)NODE_CONFIG_PATH_SIZE_MAX, "a path must fit");

static void join_texts(const struct config__setting *setting, const struct node_config *config,
                       char out[VALUE_SIZE]) {
    size_t size = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < config__text_count(setting, config); i++) {
        size += (size_t)snprintf(out + size, VALUE_SIZE - size, "%s%s", i > 0 ? "," : "",
                                 config__text(setting, config, i));
    }
}

static const char *format(const struct config__setting *setting, const struct node_config *config,
                          char out[VALUE_SIZE]) {
    static const char *const switches[] = {
        [NODE_CONFIG_AUTO] = "auto", [NODE_CONFIG_ON] = "true", [NODE_CONFIG_OFF] = "false"};
    const void *value = (const char *)config + setting->offset;
    switch (setting->type) {
    case CONFIG__FLAG:
        return *(const bool *)value ? "true" : "false";
    case CONFIG__SWITCH:
        return switches[*(const enum node_config_switch *)value];
    case CONFIG__LEVEL:
        return log_level_name(*(const enum log_level *)value);
    case CONFIG__NUMBER:
        (void)snprintf(out, VALUE_SIZE, "%" PRIu64, *(const uint64_t *)value);
        break;
    case CONFIG__DEGREES:
        (void)snprintf(out, VALUE_SIZE, "%.6f", *(const int32_t *)value / 1e6);
        break;
    case CONFIG__PATH:
    case CONFIG__LISTEN:
    case CONFIG__ADDRESS:
    case CONFIG__NAME:
    case CONFIG__JOIN:
    case CONFIG__TYPE_COUNT:
        join_texts(setting, config, out);
        break;
    }
    return out;
}

void node_config_each_value(const struct node_config *self, node_config_value_fn visit, void *ctx) {
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        char text[VALUE_SIZE];
        visit(ctx, CONFIG__SETTINGS[i].name, format(&CONFIG__SETTINGS[i], self, text));
    }
}

// --- Reloading ---
// Compares a reloaded configuration with the one that the node started with.

static bool differs(const struct config__setting *setting, const struct node_config *a,
                    const struct node_config *b) {
    static const size_t scalar_sizes[CONFIG__TYPE_COUNT] = {
        [CONFIG__NUMBER] = sizeof(uint64_t),
        [CONFIG__DEGREES] = sizeof(int32_t),
        [CONFIG__FLAG] = sizeof(bool),
        [CONFIG__SWITCH] = sizeof(enum node_config_switch),
        [CONFIG__LEVEL] = sizeof(enum log_level),
    };
    const uint32_t count = config__text_count(setting, a);
    if (count != config__text_count(setting, b)) { return true; }
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(config__text(setting, a, i), config__text(setting, b, i)) != 0) { return true; }
    }
    return memcmp((const char *)a + setting->offset, (const char *)b + setting->offset,
                  scalar_sizes[setting->type]) != 0;
}

void node_config_each_pending(const struct node_config *running, const struct node_config *wanted,
                              void (*report)(const char *setting)) {
    if ((running->tls_dir[0] == '\0') != (wanted->tls_dir[0] == '\0')) { report("tls.dir"); }
    if ((running->etcd_tls_dir[0] == '\0') != (wanted->etcd_tls_dir[0] == '\0')) {
        report("etcd.tls_dir");
    }
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        const struct config__setting *setting = &CONFIG__SETTINGS[i];
        if (!setting->reloadable && differs(setting, running, wanted)) { report(setting->name); }
    }
}
