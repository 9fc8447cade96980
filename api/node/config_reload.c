// SPDX-License-Identifier: Apache-2.0
// Compares a reloaded configuration with the one that the node started with.
#include "api/node/config_internal.h"

#include <string.h>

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
