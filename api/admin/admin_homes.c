// SPDX-License-Identifier: Apache-2.0
// Translates between the base names in requests and the homes in the catalog.
#include "api/admin/admin_keyspace.h"
#include "api/homes/homes.h"

#include <stdio.h>
#include <string.h>

char *admin__base_name(struct admin_call *call, const struct catalog_keyspace *keyspace) {
    char *name = admin__text(call, keyspace->name);
    name[catalog_base_name(keyspace).size] = '\0';
    return name;
}

enum status admin__check_all_homes(const struct catalog_keyspace *keyspace, const char *name,
                                   const char *what, struct err *err) {
    if (!shard_is_home(keyspace->id) || strcmp(keyspace->name, name) != 0) { return STATUS_OK; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "all homes of an active-active keyspace share their %s; specify %.*s instead of %s", what,
        (int)catalog_base_name(keyspace).size, name, name);
}

const struct catalog_keyspace *admin__keyspace_or_home(struct admin_call *call, const char *name) {
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_or_home(node_core_catalog(admin__core(call)), slice_from_string(name));
    if (keyspace == NULL) { admin__not_found(call, "keyspace", "keyspace", name); }
    return keyspace;
}

// Returns false if the list is full.
static bool append_region(char list[CATALOG_REGIONS_SIZE], const char *region) {
    const size_t size = strlen(list);
    const int added =
        snprintf(list + size, CATALOG_REGIONS_SIZE - size, "%s%s", size > 0 ? "," : "", region);
    return size + (size_t)added < CATALOG_REGIONS_SIZE;
}

bool admin__refuse_initializing(struct admin_call *call, const struct catalog_keyspace *keyspace) {
    if (!catalog_home_is_initializing(keyspace)) { return false; }
    struct err err;
    return admin__failed(call, home_wire_initializing(keyspace->name, &err), &err);
}

bool admin__refuse_base_name(struct admin_call *call, const char *name) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_homes homes = catalog_homes_named(catalog, slice_from_string(name));
    if (homes.count == 0) { return false; }
    home_lookup_refuse(call->admin->node, homes.keyspaces[0], call->call);
    return true;
}

enum status admin__take_homes(struct admin_call *call, const char *given,
                              char out[CATALOG_REGIONS_SIZE], struct err *err) {
    if (given[0] != '\0') {
        return admin__take_text("homes", given, out, CATALOG_REGIONS_SIZE, err);
    }
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    uint32_t count = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (node->region[0] == '\0' || catalog_node_departs(node) ||
            catalog_region_place(out, slice_from_string(node->region)) < CATALOG_REGIONS_MAX) {
            continue;
        }
        if (++count > SHARD_HOMES_MAX || !append_region(out, node->region)) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "the cluster has too many regions; choose up to %d with --homes",
                           SHARD_HOMES_MAX);
        }
    }
    if (count > 0) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "an active-active keyspace needs regions; start the nodes with --region");
}

Lightcone__V1__Keyspace **admin__homes(struct admin_call *call, uint32_t keyspace,
                                       size_t *out_count) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_homes homes = catalog_siblings(catalog, keyspace);
    Lightcone__V1__Keyspace **out =
        admin__alloc(call, homes.count * sizeof(Lightcone__V1__Keyspace *));
    *out_count = shard_is_home(keyspace) ? homes.count : 0;
    for (size_t i = 0; i < *out_count; i++) {
        out[i] = admin__keyspace(call, catalog_keyspace_by_id(catalog, homes.keyspaces[i]));
    }
    return out;
}

char **admin__home_warnings(struct admin_call *call, uint32_t keyspace, size_t *out_count) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_homes homes = catalog_siblings(catalog, keyspace);
    char **warnings = NULL;
    *out_count = 0;
    for (uint32_t i = 0; i < homes.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, homes.keyspaces[i]);
        size_t count = 0;
        char **own = admin__keyspace_warnings(call, home, true, &count);
        for (size_t k = 0; k < count; k++) {
            char text[2 * ERR_MESSAGE_SIZE];
            (void)snprintf(text, sizeof(text), "%s: %s", home->name, own[k]);
            admin__add_warning(call, &warnings, out_count, text);
        }
    }
    return warnings;
}
