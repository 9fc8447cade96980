// SPDX-License-Identifier: Apache-2.0
// admin_policy.c - the policy of a keyspace is shown and changed.

#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_orders.h"
#include "dataplane/base/assert.h"

#include <stdio.h>
#include <string.h>

#define ANY "any"

Lightcone__V1__Policy *admin__policy(struct admin_call *call,
                                     const struct catalog_keyspace *keyspace) {
    const struct catalog_policy *policy = &keyspace->policy;
    Lightcone__V1__Policy *out = admin__alloc(call, sizeof(*out));
    lightcone__v1__policy__init(out);
    out->voters = catalog_keyspace_voters(keyspace);
    out->survive = admin__text(call, catalog_survive_name(policy->survive));
    out->regions = admin__text(call, policy->allowed[0] != '\0' ? policy->allowed : ANY);
    out->leaders = admin__text(call, policy->leaders[0] != '\0' ? policy->leaders : ANY);
    return out;
}

static enum status take_policy(const Lightcone__V1__Policy *given,
                               struct catalog_alter_keyspace *out, struct err *err) {
    struct catalog_policy *policy = &out->policy;
    if (given == NULL) { return err_set(err, STATUS_INVALID_ARGUMENT, "policy: it is missing"); }
    if (strlen(given->regions) >= CATALOG_REGIONS_SIZE ||
        strlen(given->leaders) >= CATALOG_REGIONS_SIZE) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a list of regions has at most %d bytes",
                       CATALOG_REGIONS_SIZE - 1);
    }
    policy->voters = given->voters;
    while (given->survive[0] != '\0' &&
           strcmp(given->survive, catalog_survive_name(policy->survive)) != 0) {
        if (++policy->survive < CATALOG_SURVIVE_COUNT) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT, "survive: it is auto, node, zone or region");
    }
    (void)snprintf(policy->allowed, sizeof(policy->allowed), "%s",
                   strcmp(given->regions, ANY) != 0 ? given->regions : "");
    (void)snprintf(policy->leaders, sizeof(policy->leaders), "%s",
                   strcmp(given->leaders, ANY) != 0 ? given->leaders : "");
    if (given->voters != 0) { out->sets |= CATALOG_POLICY_VOTERS; }
    if (given->survive[0] != '\0') { out->sets |= CATALOG_POLICY_SURVIVE; }
    if (given->regions[0] != '\0') { out->sets |= CATALOG_POLICY_ALLOWED; }
    if (given->leaders[0] != '\0') { out->sets |= CATALOG_POLICY_LEADERS; }
    return STATUS_OK;
}

static void reply(struct admin_call *call) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    if (catalog_version(node_core_catalog(admin__core(call))) < call->version) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL, "altered, but this node has not heard so yet");
        return;
    }
    const struct catalog_keyspace *keyspace = admin__keyspace_of(call, request->keyspace, 0);
    if (keyspace == NULL) { return; }
    Lightcone__V1__KeyspaceAlterResponse response = LIGHTCONE__V1__KEYSPACE_ALTER_RESPONSE__INIT;
    response.keyspace = admin__keyspace(call, keyspace);
    response.catalog_version = call->version;
    admin__reply(call, &response.base);
}

void admin__keyspace_alter(struct admin_call *call) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = admin__keyspace_of(call, request->keyspace, 0);
    if (keyspace == NULL) { return; }
    struct catalog_alter_keyspace command = {.keyspace = keyspace->id};
    struct err err;
    enum status st = take_policy(request->policy, &command, &err);
    if (st == STATUS_OK) {
        st = catalog_alter_keyspace_check(node_core_catalog(admin__core(call)), &command, &err);
    }
    if (st != STATUS_OK) {
        admin__fail(call, st, NULL, err.message);
        return;
    }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_alter_keyspace_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    admin__change(call, reply);
}
