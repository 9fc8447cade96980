// SPDX-License-Identifier: Apache-2.0
#include "api/admin/admin_permit.h"

#include "controlplane/catalog/catalog_homes.h"

const struct catalog_keyspace *admin__keyspace_granted(struct admin_call *call, const char *name,
                                                       uint32_t id) {
    if (name[0] != '\0') {
        const struct catalog_keyspace *named =
            catalog_keyspace_or_home(node_core_catalog(admin__core(call)), slice_from_string(name));
        id = named != NULL ? named->id : 0;
    }
    struct access_view view;
    struct err err;
    access_view_open(&view, call->call);
    const enum status st = access_need_keyspace(&view, id, &err);
    access_view_close(&view);
    if (st == STATUS_OK) { return admin__keyspace_of(call, name, id); }
    if (st != STATUS_NOT_FOUND || !admin__refuse_stale(call)) {
        admin__fail(call, st, "keyspace", err.message);
    }
    return NULL;
}

bool admin__permit(struct admin_call *call, struct access_span span, enum access_use use) {
    struct access_view view;
    struct err err;
    access_view_open(&view, call->call);
    const enum status st = access_need(&view, &span, use, &err);
    access_view_close(&view);
    if (st != STATUS_OK) { admin__fail(call, st, NULL, err.message); }
    return st == STATUS_OK;
}

bool admin__is_operator(struct admin_call *call) {
    struct access_view view;
    access_view_open(&view, call->call);
    const bool is_operator = access_view_is_operator(&view);
    access_view_close(&view);
    return is_operator;
}

bool admin__oversees(struct admin_call *call) {
    struct access_view view;
    access_view_open(&view, call->call);
    const bool oversees = access_view_oversees(&view);
    access_view_close(&view);
    return oversees;
}

bool admin__shows(struct admin_call *call, uint32_t keyspace) {
    struct access_view view;
    access_view_open(&view, call->call);
    const bool shows = access_view_shows(&view, keyspace);
    access_view_close(&view);
    return shows;
}
