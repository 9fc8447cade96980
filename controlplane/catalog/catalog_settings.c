// SPDX-License-Identifier: Apache-2.0
// Design: the settings are one small object with a version, stored and sent with the catalog's
// counters. Only values that differ from their default are encoded, so a new setting changes no
// stored byte and no digest.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/units.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { DIGITS_MAX = 18, ITEM_SIZE_MIN = 2, WEEK_MS = 604800000 };

static const struct catalog_key_info KEYS[CATALOG_KEY_COUNT] = {
    [CATALOG_KEY_SPLITS] = {"splits", true, 1, 0, 1, "split large or hot shards automatically"},
    [CATALOG_KEY_RANGES_SIZE_MAX_MB] = {"ranges.size_max_mb", false, 512, 1, 1 << 20,
                                        "on-disk size at which a shard splits"},
    [CATALOG_KEY_RANGES_PAUSE_MAX_MS] = {"ranges.pause_max_ms", false, 100, 1, 60000,
                                         "longest pause for a split, on top of 5 round trips"},
    [CATALOG_KEY_REPAIR] = {"repair", true, 1, 0, 1,
                            "replace lost replicas and enforce placement policies"},
    [CATALOG_KEY_BALANCE] = {"balance", true, 1, 0, 1,
                             "rebalance replicas by load, size and count"},
    [CATALOG_KEY_LEADERS] = {"leaders", true, 1, 0, 1,
                             "rebalance leaders by region, transactions, load and count"},
    [CATALOG_KEY_NODES_DEAD_AFTER_MS] = {"nodes.dead_after_ms", false, 300000, 2000, WEEK_MS,
                                         "downtime before a node's replicas are replaced"},
    [CATALOG_KEY_NODES_DEAD_AFTER_MANY_MS] = {"nodes.dead_after_many_ms", false, 3600000, 2000,
                                              WEEK_MS,
                                              "downtime before replacement if many hosts are down"},
    [CATALOG_KEY_CATALOG_VOTERS_MAX] = {"catalog.voters_max", false, 5, 1, 5,
                                        "maximum number of catalog voters"},
    [CATALOG_KEY_CATALOG_GROW_AFTER_MS] = {"catalog.grow_after_ms", false, 30000, 0, WEEK_MS,
                                           "time a node must be live to get a catalog replica"},
    [CATALOG_KEY_CATALOG_REPLACE_AFTER_MS] = {"catalog.replace_after_ms", false, 60000, 2000,
                                              WEEK_MS,
                                              "downtime before a catalog voter is replaced"},
    [CATALOG_KEY_DISKS_LOW_PERCENT] = {"disks.low_percent", false, 15, 0, 100,
                                       "free space below which a node gets no new replicas"},
    [CATALOG_KEY_DISKS_FULL_PERCENT] = {"disks.full_percent", false, 7, 0, 100,
                                        "free space below which replicas move off a node"},
    [CATALOG_KEY_PLACEMENT_BAND_PERCENT] = {"placement.band_percent", false, 15, 1, 100,
                                            "imbalance between nodes that rebalancing tolerates"},
    [CATALOG_KEY_PLACEMENT_REST_MS] = {"placement.rest_ms", false, 1800000, 0, WEEK_MS,
                                       "cooldown after a replica or leader moves"},
    [CATALOG_KEY_PLACEMENT_SETTLE_MS] = {"placement.settle_ms", false, 120000, 0, WEEK_MS,
                                         "uptime before a node starts rebalancing"},
    [CATALOG_KEY_KEYSPACES_KEEP_MS] = {"keyspaces.keep_ms", false, 86400000, 0,
                                       UINT64_C(52) * WEEK_MS,
                                       "how long a deleted keyspace can be restored"},
    [CATALOG_KEY_AUTH] = {"auth", true, 1, 0, 1,
                          "with TLS, enforce grants; `log` only logs denials"},
    [CATALOG_KEY_RANGES_BUSY_PERCENT] =
        {"ranges.busy_percent", false, 25, 1, 100,
         "share of a node's loop time that makes a shard or node hot"},
    [CATALOG_KEY_RANGES_BUSY_MS] = {"ranges.busy_ms", false, 60000, 1000, WEEK_MS,
                                    "how long load must last to split a shard or move a replica"},
    [CATALOG_KEY_MERGES] = {"merges", true, 1, 0, 1,
                            "merge small, cold shards, and undo harmful splits"},
    [CATALOG_KEY_RANGES_COLD_MS] = {"ranges.cold_ms", false, 90000000, 1000, UINT64_C(52) * WEEK_MS,
                                    "how long neighbors must be small and cold to merge"},
    [CATALOG_KEY_DETOURS] = {"detours", true, 1, 0, 1, "bypass a broken link through a third node"},
};

const struct catalog_key_info *catalog_key_info(enum catalog_key key) {
    ASSERT(key < CATALOG_KEY_COUNT);
    return &KEYS[key];
}

static const struct catalog_set_item *item_of(const struct catalog_set *set, enum catalog_key key) {
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->items[i].key == key) { return &set->items[i]; }
    }
    return NULL;
}

uint64_t catalog_setting(const struct catalog *self, enum catalog_key key) {
    const struct catalog_set_item *item = item_of(&self->settings.given, key);
    return item != NULL ? item->value : catalog_key_info(key)->fallback;
}

// --- Text ---------------------------------------------------------------------------------------

static const char *word_for_zero(const struct catalog_key_info *info) {
    return info == &KEYS[CATALOG_KEY_AUTH] ? "log" : "off";
}

const char *catalog_key_format(enum catalog_key key, uint64_t value,
                               char out[CATALOG_VALUE_TEXT_SIZE]) {
    if (catalog_key_info(key)->is_switch) {
        (void)snprintf(out, CATALOG_VALUE_TEXT_SIZE, "%s",
                       value != 0 ? "on" : word_for_zero(&KEYS[key]));
    } else {
        (void)snprintf(out, CATALOG_VALUE_TEXT_SIZE, "%" PRIu64, value);
    }
    return out;
}

static bool is_within(const struct catalog_key_info *info, uint64_t value) {
    return value >= info->min && value <= info->max;
}

static enum status parse_value(const struct catalog_key_info *info, const char *text, uint64_t *out,
                               struct err *err) {
    const size_t size = strlen(text);
    *out = info->fallback;
    if (strcasecmp(text, "default") == 0) { return STATUS_OK; }
    if (info->is_switch) {
        *out = strcasecmp(text, "on") == 0;
        if (*out != 0 || strcasecmp(text, word_for_zero(info)) == 0) { return STATUS_OK; }
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: \"%.40s\" is neither on nor %s",
                       info->name, text, word_for_zero(info));
    }
    const struct units_range range = {
        .unit = units_of_setting(info->name), .min = info->min, .max = info->max};
    if (size > 0 && size <= DIGITS_MAX && strspn(text, "0123456789") == size) {
        *out = strtoull(text, NULL, 10);
        if (is_within(info, *out)) { return STATUS_OK; }
    } else if (range.unit != UNITS_NONE) {
        const enum status st = units_parse(text, range, out, err);
        if (st != STATUS_OK) { err_wrap(err, "%s", info->name); }
        return st;
    }
    char with_units[3 * UNITS_TEXT_SIZE] = "";
    if (range.unit != UNITS_NONE) {
        char ends[2][UNITS_TEXT_SIZE];
        (void)snprintf(with_units, sizeof(with_units), " %s (%s to %s)", units_name(range.unit),
                       units_format(info->min, range.unit, ends[0]),
                       units_format(info->max, range.unit, ends[1]));
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "%s: expected a value from %" PRIu64 " to %" PRIu64 "%s, got \"%.40s\"",
                   info->name, info->min, info->max, with_units, text);
}

enum status catalog_set_add(struct catalog_set *self, const char *name, const char *value,
                            struct err *err) {
    for (uint32_t i = 0; i < CATALOG_KEY_COUNT; i++) {
        if (strcmp(KEYS[i].name, name) != 0) { continue; }
        struct catalog_set_item item = {.key = (enum catalog_key)i};
        if (item_of(self, item.key) != NULL) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "%s: specified more than once", name);
        }
        const enum status st = parse_value(&KEYS[i], value, &item.value, err);
        if (st == STATUS_OK) { self->items[self->count++] = item; }
        return st;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "there is no setting \"%.64s\"; `lightcone cluster settings` lists them", name);
}

// --- Bytes --------------------------------------------------------------------------------------

static void put_items(struct codec_writer *w, const struct catalog_set *set) {
    codec_put_varint(w, set->count);
    for (uint32_t i = 0; i < set->count; i++) {
        codec_put_u8(w, (uint8_t)set->items[i].key);
        codec_put_varint(w, set->items[i].value);
    }
}

void catalog__set_decode(struct codec_reader *r, struct catalog_set *out) {
    const uint64_t count = codec_get_count(r, ITEM_SIZE_MIN);
    out->count = 0;
    for (uint64_t i = 0; i < count && r->status == STATUS_OK; i++) {
        const enum catalog_key key = (enum catalog_key)codec_get_u8(r);
        const uint64_t value = codec_get_varint(r);
        if (key >= CATALOG_KEY_COUNT || item_of(out, key) != NULL) {
            codec_fail(r);
            return;
        }
        out->items[out->count++] = (struct catalog_set_item){key, value};
    }
}

void catalog_set_encode(struct codec_writer *w, const struct catalog_set *self) {
    codec_put_u8(w, CATALOG_SET);
    put_items(w, self);
}

enum status catalog_set_check(const struct catalog_set *set, struct err *err) {
    for (uint32_t i = 0; i < set->count; i++) {
        const struct catalog_key_info *info = catalog_key_info(set->items[i].key);
        if (is_within(info, set->items[i].value)) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s: %" PRIu64 " is out of range; expected %" PRIu64 " to %" PRIu64,
                       info->name, set->items[i].value, info->min, info->max);
    }
    return STATUS_OK;
}

void catalog__settings_encode(struct codec_writer *w, const struct catalog__settings *settings) {
    codec_put_varint(w, settings->version);
    put_items(w, &settings->given);
}

void catalog__settings_decode(struct codec_reader *r, struct catalog__settings *out) {
    out->version = codec_get_varint(r);
    catalog__set_decode(r, &out->given);
    if (out->version == 0 || catalog_set_check(&out->given, NULL) != STATUS_OK) { codec_fail(r); }
}

// --- SET ----------------------------------------------------------------------------------------

enum status catalog__apply_set(struct catalog *self, const struct catalog_set *command,
                               struct err *err) {
    const enum status st = catalog_set_check(command, err);
    if (st != STATUS_OK) { return st; }
    struct catalog_set given = {0};
    bool changes = false;
    for (uint32_t i = 0; i < CATALOG_KEY_COUNT; i++) {
        const enum catalog_key key = (enum catalog_key)i;
        const struct catalog_set_item *item = item_of(command, key);
        const uint64_t before = catalog_setting(self, key);
        const uint64_t value = item != NULL ? item->value : before;
        changes = changes || value != before;
        if (value == KEYS[i].fallback) { continue; }
        given.items[given.count++] = (struct catalog_set_item){key, value};
    }
    if (changes) { self->settings = (struct catalog__settings){++self->version, given}; }
    return STATUS_OK;
}
