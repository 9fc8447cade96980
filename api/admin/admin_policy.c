// SPDX-License-Identifier: Apache-2.0
// admin_policy.c - the policy of a keyspace is shown and changed, and its retention, ttl and name.

#include "api/admin/admin_keyspace.h"
#include "controlplane/catalog/catalog_orders.h"

#include <stdio.h>
#include <string.h>

#define ANY  "any"
#define NONE "none"

enum { RETENTION_MS_MIN = 10000 };

Lightcone__V1__Policy *admin__policy(struct admin_call *call,
                                     const struct catalog_keyspace *keyspace) {
    const struct catalog_policy *policy = &keyspace->policy;
    Lightcone__V1__Policy *out = ADMIN_NEW(call, policy);
    out->voters = catalog_keyspace_voters(keyspace);
    out->survive = admin__text(call, catalog_survive_name(policy->survive));
    out->regions = admin__text(call, policy->allowed[0] != '\0' ? policy->allowed : ANY);
    out->leaders = admin__text(call, policy->leaders[0] != '\0' ? policy->leaders : ANY);
    out->read_regions = admin__text(call, policy->readers);
    out->max_read_age_ms = policy->max_read_age_ms;
    return out;
}

static enum status take_read_fields(const Lightcone__V1__Policy *given,
                                    struct catalog_alter_keyspace *out, struct err *err) {
    if (given->max_read_age_ms != 0 && given->no_max_read_age) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "max_read_age: set either max_read_age_ms or no_max_read_age, not both");
    }
    if (strcmp(given->read_regions, ANY) == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "read_regions: expected region names or none");
    }
    (void)snprintf(out->policy.readers, sizeof(out->policy.readers), "%s",
                   strcmp(given->read_regions, NONE) != 0 ? given->read_regions : "");
    out->policy.max_read_age_ms = given->max_read_age_ms;
    if (given->read_regions[0] != '\0') { out->sets |= CATALOG_POLICY_READERS; }
    if (given->max_read_age_ms != 0 || given->no_max_read_age) {
        out->sets |= CATALOG_POLICY_READ_AGE;
    }
    return STATUS_OK;
}

enum status admin__take_policy(const Lightcone__V1__Policy *given,
                               struct catalog_alter_keyspace *out, struct err *err) {
    struct catalog_policy *policy = &out->policy;
    if (given == NULL) { return err_set(err, STATUS_INVALID_ARGUMENT, "policy: required"); }
    if (strlen(given->regions) >= CATALOG_REGIONS_SIZE ||
        strlen(given->leaders) >= CATALOG_REGIONS_SIZE ||
        strlen(given->read_regions) >= CATALOG_REGIONS_SIZE) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a list of regions must be at most %d bytes",
                       CATALOG_REGIONS_SIZE - 1);
    }
    policy->voters = given->voters;
    while (given->survive[0] != '\0' &&
           strcmp(given->survive, catalog_survive_name(policy->survive)) != 0) {
        if (++policy->survive < CATALOG_SURVIVE_COUNT) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT, "survive: must be auto, node, zone or region");
    }
    (void)snprintf(policy->allowed, sizeof(policy->allowed), "%s",
                   strcmp(given->regions, ANY) != 0 ? given->regions : "");
    (void)snprintf(policy->leaders, sizeof(policy->leaders), "%s",
                   strcmp(given->leaders, ANY) != 0 ? given->leaders : "");
    if (given->voters != 0) { out->sets |= CATALOG_POLICY_VOTERS; }
    if (given->survive[0] != '\0') { out->sets |= CATALOG_POLICY_SURVIVE; }
    if (given->regions[0] != '\0') { out->sets |= CATALOG_POLICY_ALLOWED; }
    if (given->leaders[0] != '\0') { out->sets |= CATALOG_POLICY_LEADERS; }
    return take_read_fields(given, out, err);
}

static enum status take_rest(struct admin_call *call, struct catalog_alter_keyspace *out,
                             struct err *err) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    if (request->retention_ms != 0 &&
        (request->keep_all || request->retention_ms < RETENTION_MS_MIN)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "retention: must be at least 10 s, or forever");
    }
    out->retention_ms = request->retention_ms;
    if (request->retention_ms != 0 || request->keep_all) { out->sets |= CATALOG_ALTER_RETENTION; }
    if (request->ttl_ms != 0 && request->no_ttl) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "ttl: set either ttl_ms or no_ttl, not both");
    }
    out->ttl_ms = request->ttl_ms;
    if (request->ttl_ms != 0 || request->no_ttl) { out->sets |= CATALOG_ALTER_TTL; }
    if (request->name[0] == '\0') { return STATUS_OK; }
    out->sets |= CATALOG_ALTER_NAME;
    const struct catalog_keyspace *holder = catalog_keyspace_or_home(
        node_core_catalog(admin__core(call)), slice_from_string(request->name));
    out->replaced = request->replace && holder != NULL ? holder->id : 0;
    if (request->n_replaced_ids > 0 && out->replaced == 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "found no keyspace to replace; see `keyspace list`");
    }
    out->deletion.since = hlc_from_wall(node_core_wall_us(admin__core(call)));
    const enum status st = admin__access_by(call, request->by, out->deletion.by, err);
    return st != STATUS_OK ? st
                           : admin__take_text("name", request->name, out->name,
                                              CATALOG_KEYSPACE_NAME_SIZE_MAX + 1, err);
}

// Each node applies these settings from its own copy of the catalog. Only the placement controller
// reads the other ones.
static const char *stale_behavior(const Lightcone__V1__KeyspaceAlterRequest *request) {
    const Lightcone__V1__Policy *policy = request->policy;
    if (request->options != NULL) {
        return request->options->provenance ? "accept writes without recording their writers"
                                            : "use the previous options";
    }
    if (request->ttl_ms != 0 || request->no_ttl) { return "give puts the previous default TTL"; }
    if (request->retention_ms != 0 || request->keep_all) { return "use the previous retention"; }
    if (request->name[0] != '\0') { return "use the previous name"; }
    const bool sets_age =
        policy != NULL && (policy->max_read_age_ms != 0 || policy->no_max_read_age);
    return sets_age ? "use the previous maximum read age" : NULL;
}

static void warn_of_nodes_behind(struct admin_call *call,
                                 Lightcone__V1__KeyspaceAlterResponse *response) {
    const char *behavior = stale_behavior((const void *)call->request);
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    for (uint32_t i = 0; behavior != NULL && i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (node->state == CATALOG_NODE_DECOMMISSIONED ||
            node_core_holds(admin__core(call), node->id, call->version)) {
            continue;
        }
        char text[ERR_MESSAGE_SIZE];
        (void)snprintf(text, sizeof(text),
                       "node %u has not confirmed the change, and may %s until it reconnects",
                       node->id.v, behavior);
        admin__add_warning(call, &response->warnings, &response->n_warnings, text);
    }
}

static void reply(struct admin_call *call) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    if (catalog_version(node_core_catalog(admin__core(call))) < call->version) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "altered, but the change has not reached this node yet");
        return;
    }
    const struct catalog_keyspace *keyspace = admin__keyspace_of(call, "", admin__altered(call));
    if (keyspace == NULL) { return; }
    Lightcone__V1__KeyspaceAlterResponse response = LIGHTCONE__V1__KEYSPACE_ALTER_RESPONSE__INIT;
    response.keyspace = admin__keyspace(call, keyspace);
    response.catalog_version = call->version;
    response.homes = admin__homes(call, keyspace->id, &response.n_homes);
    if (request->policy != NULL && response.n_homes > 0) {
        response.warnings = admin__home_warnings(call, keyspace->id, &response.n_warnings);
    } else if (request->policy != NULL) {
        response.warnings = admin__keyspace_warnings(call, keyspace, true, &response.n_warnings);
    }
    admin__warn_of_size(call, keyspace, &response.warnings, &response.n_warnings);
    admin__add_swap_warnings(call, &response);
    warn_of_nodes_behind(call, &response);
    admin__reply(call, &response.base);
}

void admin__keyspace_alter(struct admin_call *call) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = admin__keyspace_or_home(call, request->keyspace);
    if (keyspace == NULL) { return; }
    if (request->homes[0] != '\0' || request->heir[0] != '\0' ||
        (request->force && !request->replace)) {
        admin__change_homes(call, keyspace);
        return;
    }
    struct catalog_alter_keyspace command = {.keyspace = keyspace->id};
    struct err err;
    enum status st = take_rest(call, &command, &err);
    if (st == STATUS_OK) { st = admin__take_options(request->options, &command, &err); }
    if (st == STATUS_OK && (command.sets & CATALOG_ALTER_OPTIONS) != 0) {
        st = admin__check_all_homes(keyspace, request->keyspace, "provenance and limits", &err);
    }
    if (st == STATUS_OK && (request->policy != NULL || command.sets == 0)) {
        st = admin__take_policy(request->policy, &command, &err);
    }
    if (st == STATUS_OK && (command.sets & (CATALOG_ALTER_RETENTION | CATALOG_ALTER_NAME)) != 0) {
        st = admin__check_all_homes(keyspace, request->keyspace, "name and retention", &err);
    }
    if (strcmp(keyspace->name, request->keyspace) != 0) { command.sets |= CATALOG_ALTER_ALL_HOMES; }
    if (st == STATUS_OK) {
        st = catalog_alter_keyspace_check(node_core_catalog(admin__core(call)), &command, &err);
    }
    if (st == STATUS_OK && (command.sets & CATALOG_ALTER_NAME) != 0 &&
        !slice_equal(slice_from_string(command.name), catalog_base_name(keyspace))) {
        st = admin__jobs_check_rename(node_core_catalog(admin__core(call)), keyspace->id, &err);
    }
    if (admin__failed(call, st, &err)) { return; }
    if (!shard_is_home(keyspace->id)) { call->previous_goal = keyspace->policy.survive; }
    call->keeps_goal = (command.sets & (CATALOG_POLICY_SURVIVE | CATALOG_POLICY_ALLOWED |
                                        CATALOG_POLICY_VOTERS)) == 0;
    admin__alter(call, &command, reply);
}
