// SPDX-License-Identifier: Apache-2.0
// admin_settings.c - the settings of the cluster are listed, after a change if one is asked for.

#include "api/admin/admin_access.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/assert.h"

#include <string.h>

static Lightcone__V1__Setting *setting_of(struct admin_call *call, enum catalog_key key) {
    const struct catalog_key_info *info = catalog_key_info(key);
    const uint64_t value = catalog_setting(node_core_catalog(admin__core(call)), key);
    char text[CATALOG_VALUE_TEXT_SIZE];
    Lightcone__V1__Setting *out = ADMIN_NEW(call, setting);
    out->name = admin__text(call, info->name);
    out->value = admin__text(call, catalog_key_format(key, value, text));
    out->default_value = admin__text(call, catalog_key_format(key, info->fallback, text));
    out->help = admin__text(call, info->help);
    return out;
}

// Enforcing grants revokes access, so it is confirmed like a revocation.
static bool sets_auth(const struct admin_call *call) {
    const Lightcone__V1__ClusterSettingsRequest *request = (const void *)call->request;
    for (size_t i = 0; i < request->n_set; i++) {
        if (strcmp(request->set[i]->name, catalog_key_info(CATALOG_KEY_AUTH)->name) == 0) {
            return true;
        }
    }
    return false;
}

static void auth_changed(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__proposed(router, result);
    if (call == NULL) { return; }
    call->version = call->result_id;
    admin__access_await(call);
}

static void reply(struct admin_call *call) {
    if (catalog_version(node_core_catalog(admin__core(call))) < call->version) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "set, but the change has not reached this node yet");
        return;
    }
    Lightcone__V1__ClusterSettingsResponse response =
        LIGHTCONE__V1__CLUSTER_SETTINGS_RESPONSE__INIT;
    Lightcone__V1__Setting *settings[CATALOG_KEY_COUNT];
    for (uint32_t i = 0; i < CATALOG_KEY_COUNT; i++) {
        settings[i] = setting_of(call, (enum catalog_key)i);
    }
    response.settings = settings;
    response.n_settings = CATALOG_KEY_COUNT;
    if (sets_auth(call)) {
        response.nodes_behind = admin__access_behind(call, &response.n_nodes_behind);
    }
    admin__reply(call, &response.base);
}

void admin__cluster_settings(struct admin_call *call) {
    const Lightcone__V1__ClusterSettingsRequest *request = (const void *)call->request;
    call->version = 0;
    if (request->n_set == 0) {
        reply(call);
        return;
    }
    struct catalog_set command = {0};
    struct err err;
    enum status st = STATUS_OK;
    for (size_t i = 0; i < request->n_set && st == STATUS_OK; i++) {
        st = catalog_set_add(&command, request->set[i]->name, request->set[i]->value, &err);
    }
    if (st == STATUS_OK) { st = catalog_set_check(&command, &err); }
    if (admin__failed(call, st, &err)) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_set_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    if (sets_auth(call)) {
        call->finish = reply;
        admin__propose(call, auth_changed);
    } else {
        admin__change(call, reply);
    }
}
