// SPDX-License-Identifier: Apache-2.0
// catalog_settings.h - the settings of the whole cluster: their table, their values, the command.
// Invariants: a setting keeps its number for ever; a value lies within its bounds; a setting that
//             was never given has the default; SET takes all of its items or none.
// Ownership:  values; the table is constant.
// See:        docs/reference/cluster-settings.md;
//             tests/unit/controlplane/catalog
#pragma once

#include "controlplane/catalog/catalog.h"

// Numbers are stored and sent: append only.
enum catalog_key {
    CATALOG_KEY_SPLITS,
    CATALOG_KEY_RANGES_SIZE_MAX_MB,
    CATALOG_KEY_RANGES_PAUSE_MAX_MS,
    CATALOG_KEY_REPAIR,
    CATALOG_KEY_BALANCE,
    CATALOG_KEY_LEADERS,
    CATALOG_KEY_NODES_DEAD_AFTER_MS,
    CATALOG_KEY_NODES_DEAD_AFTER_MANY_MS,
    CATALOG_KEY_CATALOG_VOTERS_MAX,
    CATALOG_KEY_CATALOG_GROW_AFTER_MS,
    CATALOG_KEY_CATALOG_REPLACE_AFTER_MS,
    CATALOG_KEY_DISKS_LOW_PERCENT,
    CATALOG_KEY_DISKS_FULL_PERCENT,
    CATALOG_KEY_PLACEMENT_BAND_PERCENT,
    CATALOG_KEY_PLACEMENT_REST_MS,
    CATALOG_KEY_PLACEMENT_SETTLE_MS,
    CATALOG_KEY_KEYSPACES_KEEP_MS,
    CATALOG_KEY_AUTH,
    CATALOG_KEY_RANGES_BUSY_PERCENT,
    CATALOG_KEY_RANGES_BUSY_MS,
    CATALOG_KEY_MERGES,
    CATALOG_KEY_RANGES_COLD_MS,
    CATALOG_KEY_DETOURS,
    CATALOG_KEY_COUNT
};

struct catalog_key_info {
    const char *name;
    bool is_switch;  // 0 = off (of `auth`: log), 1 = on
    uint64_t fallback;
    uint64_t min;
    uint64_t max;
    const char *help;
};
const struct catalog_key_info *catalog_key_info(enum catalog_key key);

// Returns the value in force; a switch is 0 or 1.
uint64_t catalog_setting(const struct catalog *self, enum catalog_key key);

enum { CATALOG_VALUE_TEXT_SIZE = 24 };
// Writes a value as an operator types it, and returns `out`.
const char *catalog_key_format(enum catalog_key key, uint64_t value,
                               char out[CATALOG_VALUE_TEXT_SIZE]);

// The command SET. Its result is the catalog's version afterwards.
struct catalog_set {
    uint32_t count;
    struct catalog_set_item {
        enum catalog_key key;
        uint64_t value;
    } items[CATALOG_KEY_COUNT];
};
// Adds a setting as an operator types it: a number, `5s`, `on`, `off`, `log` or `default`.
// INVALID_ARGUMENT says what is allowed.
NODISCARD enum status catalog_set_add(struct catalog_set *self, const char *name, const char *value,
                                      struct err *err);
void catalog_set_encode(struct codec_writer *w, const struct catalog_set *self);
// Checks the bounds (INVALID_ARGUMENT).
NODISCARD enum status catalog_set_check(const struct catalog_set *set, struct err *err);
