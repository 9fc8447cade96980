// SPDX-License-Identifier: Apache-2.0
// KeyspaceHomes. A home that does not respond is reported as unreachable, and never fails the call.
#include "api/admin/admin_access.h"
#include "api/admin/admin_keyspace.h"
#include "controlplane/node/homes/node_homes.h"
#include "dataplane/loop/clock.h"

static bool is_selected(const struct admin_call *call, const struct catalog_keyspace *keyspace) {
    return shard_is_home(keyspace->id) && !catalog_keyspace_is_deleted(keyspace) &&
           (call->keyspace_id == 0 || call->keyspace_id == keyspace->id ||
            call->keyspace_id == shard_keyspace_serial(keyspace->id));
}

bool admin__home_responded(struct admin_call *call, uint32_t keyspace) {
    struct node_home_report report;
    return node_home_status_poll(admin__core(call), keyspace, call->asked_ns, &report);
}

static bool has_reports(struct admin_call *call) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    uint32_t missing = 0;
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(catalog, i);
        missing += is_selected(call, home) && !admin__home_responded(call, home->id) &&
                   !node_home_is_unreachable(admin__core(call), home->id);
    }
    return missing == 0;
}

void admin__ask_homes(struct admin_call *call, uint32_t selector,
                      void (*next)(struct admin_call *call)) {
    call->keyspace_id = selector;
    call->asked_ns = loop_monotonic_ns();
    admin__wait_before(call, has_reports, next);
}

static Lightcone__V1__HomeStatus *status_of(struct admin_call *call,
                                            const struct catalog_keyspace *home) {
    Lightcone__V1__HomeStatus *out = ADMIN_NEW(call, home_status);
    struct node_home_report report;
    out->keyspace = admin__keyspace(call, home);
    out->reachable = node_home_status_poll(admin__core(call), home->id, call->asked_ns, &report);
    if (!out->reachable) { return out; }
    out->catching_up = report.status.catching_up;
    out->n_sources = report.status.source_count;
    out->sources = admin__alloc(call, out->n_sources * sizeof(Lightcone__V1__HomeSource *));
    for (size_t i = 0; i < out->n_sources; i++) {
        const struct homes_source_status *given = &report.status.sources[i];
        Lightcone__V1__HomeSource *source = out->sources[i] = ADMIN_NEW(call, home_source);
        source->region = admin__text(call, home->homes.regions[shard_home_number(given->keyspace)]);
        source->position = given->position.v;
        source->lag_ms = report.lag_us[i] / 1000;
        source->connected = given->connected;
        source->scanning = given->scanning;
    }
    return out;
}

static void reply(struct admin_call *call) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const uint32_t count = catalog_keyspace_count(catalog);
    Lightcone__V1__KeyspaceHomesResponse response = LIGHTCONE__V1__KEYSPACE_HOMES_RESPONSE__INIT;
    response.homes = admin__alloc(call, count * sizeof(Lightcone__V1__HomeStatus *));
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(catalog, i);
        if (!is_selected(call, home) || !admin__shows(call, home->id)) { continue; }
        response.homes[response.n_homes++] = status_of(call, home);
    }
    admin__reply(call, &response.base);
}

void admin__keyspace_homes(struct admin_call *call) {
    const Lightcone__V1__KeyspaceHomesRequest *request = (const void *)call->request;
    uint32_t selector = 0;
    if (request->keyspace[0] != '\0') {
        const struct catalog_keyspace *found = catalog_keyspace_or_home(
            node_core_catalog(admin__core(call)), slice_from_string(request->keyspace));
        found = found != NULL ? admin__keyspace_granted(call, "", found->id)
                              : admin__keyspace_granted(call, request->keyspace, 0);
        if (found == NULL) { return; }
        const bool all =
            slice_equal(catalog_base_name(found), slice_from_string(request->keyspace));
        selector = all ? shard_keyspace_serial(found->id) : found->id;
    }
    admin__ask_homes(call, selector, reply);
}
