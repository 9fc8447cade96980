// SPDX-License-Identifier: Apache-2.0
// In a request, 0 means unchanged, so each option has a second field that removes it.
#include "api/admin/admin_keyspace.h"
#include "controlplane/node/node_limits.h"
#include "dataplane/base/units.h"

#include <stdio.h>

Lightcone__V1__KeyspaceOptions *admin__options(struct admin_call *call,
                                               const struct catalog_keyspace *keyspace) {
    if (!shard_has_options(&keyspace->options)) { return NULL; }
    Lightcone__V1__KeyspaceOptions *out = ADMIN_NEW(call, keyspace_options);
    out->provenance = keyspace->options.provenance;
    out->max_size = keyspace->options.max_size;
    out->max_ops = keyspace->options.max_ops;
    out->max_bandwidth = keyspace->options.max_bandwidth;
    out->manual_compaction = keyspace->options.manual_compaction;
    if (out->max_size != 0) { out->used_size = node_quota_used(admin__core(call), keyspace->id); }
    return out;
}

enum status admin__take_options(const Lightcone__V1__KeyspaceOptions *given,
                                struct catalog_alter_keyspace *out, struct err *err) {
    if (given == NULL) { return STATUS_OK; }
    const struct {
        const char *name;
        uint16_t bit;
        bool sets;
        bool removes;
    } fields[] = {
        {"provenance", CATALOG_ALTER_PROVENANCE, given->provenance, given->no_provenance},
        {"max_size", CATALOG_ALTER_MAX_SIZE, given->max_size != 0, given->no_max_size},
        {"max_ops", CATALOG_ALTER_MAX_OPS, given->max_ops != 0, given->no_max_ops},
        {"max_bandwidth", CATALOG_ALTER_MAX_BANDWIDTH, given->max_bandwidth != 0,
         given->no_max_bandwidth},
        {"manual_compaction", CATALOG_ALTER_COMPACTION, given->manual_compaction,
         given->no_manual_compaction},
    };
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        if (fields[i].sets && fields[i].removes) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "options: set either %s or no_%s, not both", fields[i].name,
                           fields[i].name);
        }
        if (fields[i].sets || fields[i].removes) { out->sets |= fields[i].bit; }
    }
    out->options = (struct shard_options){given->provenance, given->max_size, given->max_ops,
                                          given->max_bandwidth, given->manual_compaction};
    return STATUS_OK;
}

static void warn_of_history(struct admin_call *call, const struct catalog_keyspace *keyspace,
                            char ***warnings, size_t *count) {
    const uint64_t used = node_history_dominated_size(admin__core(call), keyspace->id);
    if (used == 0) { return; }
    char size[UNITS_TEXT_SIZE];
    char text[2 * ERR_MESSAGE_SIZE];
    (void)snprintf(text, sizeof(text),
                   "keyspace %s uses %s, mostly for history: run `etcdctl compact` regularly, or "
                   "`lightcone keyspace alter %s --compaction auto`",
                   keyspace->name, units_format_size(used, size), keyspace->name);
    admin__add_warning(call, warnings, count, text);
}

void admin__warn_of_size(struct admin_call *call, const struct catalog_keyspace *keyspace,
                         char ***warnings, size_t *count) {
    warn_of_history(call, keyspace, warnings, count);
    const uint64_t limit = keyspace->options.max_size;
    if (limit == 0 || catalog_keyspace_is_deleted(keyspace)) { return; }
    const uint64_t used = node_quota_used(admin__core(call), keyspace->id);
    const char *warning = shard_quota_warning(used, limit);
    if (warning == NULL) { return; }
    char sizes[2][UNITS_TEXT_SIZE];
    char text[2 * ERR_MESSAGE_SIZE];
    (void)snprintf(text, sizeof(text), "keyspace %s uses %s of its %s quota: %s", keyspace->name,
                   units_format_size(used, sizes[0]), units_format_size(limit, sizes[1]), warning);
    admin__add_warning(call, warnings, count, text);
}
