// SPDX-License-Identifier: Apache-2.0
// admin_access.c - changes grants and tokens, checks grants, and serves WhoAmI.

#include "api/admin/admin_access.h"

#include "api/access/access.h"
#include "api/sso/sso.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/assert.h"
#include "dataplane/loop/clock.h"
#include "dataplane/tls/tls_name.h"

struct admin_access *admin__access_begin(struct admin_call *call, enum catalog_access_step step) {
    struct admin_access *self = admin__alloc(call, sizeof(*self));
    self->command.step = step;
    self->command.nonce = loop_entropy();
    self->command.seen = catalog_version(node_core_catalog(admin__core(call)));
    call->progress = self;
    return self;
}

static bool all_confirmed(struct admin_call *call) {
    return node_grants_confirmed_by_all(node_core_grants(admin__core(call)), call->version);
}

void admin__access_await(struct admin_call *call) {
    admin__wait(call, all_confirmed, call->finish);
    // A node that lags must not cost the client the answer, which may hold a secret.
    const uint64_t latest_ns = admin__deadline_ns(call);
    if (latest_ns < call->deadline_ns) { call->deadline_ns = latest_ns; }
}

static void changed(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__proposed(router, result);
    if (call == NULL) { return; }
    struct admin_access *self = call->progress;
    struct catalog_result decoded;
    if (catalog_result_decode(result->payload, &decoded) != STATUS_OK ||
        catalog_receipt_decode(decoded.detail, &self->receipt) != STATUS_OK) {
        admin__fail(call, STATUS_UNKNOWN_OUTCOME, NULL, "cannot decode the catalog's response");
        return;
    }
    call->version = self->receipt.version;
    admin__access_await(call);
}

void admin__access_change(struct admin_call *call, enum status st, struct err *err,
                          void (*reply)(struct admin_call *call)) {
    const struct admin_access *self = call->progress;
    if (st == STATUS_OK) { st = catalog_access_change_check(&self->command, err); }
    if (admin__failed(call, st, err)) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_access_change_encode(&w, &self->command);
    ASSERT(w.status == STATUS_OK);
    call->finish = reply;
    admin__propose(call, changed);
}

uint32_t *admin__access_behind(struct admin_call *call, size_t *out_count) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    uint32_t *nodes = admin__alloc(call, catalog_node_count(catalog) * sizeof(*nodes));
    *out_count = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (node->state != CATALOG_NODE_DECOMMISSIONED &&
            !node_grants_confirmed_by(node_core_grants(admin__core(call)), node->id,
                                      call->version)) {
            nodes[(*out_count)++] = node->id.v;
        }
    }
    return nodes;
}

enum status admin__access_user(const char *text, char out[CATALOG_USER_SIZE], struct err *err) {
    if (!tls_word_is_valid(slice_from_string(text))) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "user: must be 1 to %d characters (letters, digits and ._-@)",
                       CATALOG_USER_SIZE - 1);
    }
    return admin__take_text("user", text, out, CATALOG_USER_SIZE, err);
}

enum status admin__access_by(struct admin_call *call, const char *said, char out[CATALOG_BY_SIZE],
                             struct err *err) {
    return admin__take_text("by", access_by(call->call, said), out, CATALOG_BY_SIZE, err);
}

// --- WhoAmI ---

static void add_granted(struct admin_call *call, const struct access_caller *caller,
                        Lightcone__V1__WhoAmIResponse *out) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_token *token = catalog_token(catalog, caller->token);
    out->auth = admin__text(call, catalog_auth_only_logs(catalog) ? "log" : "on");
    out->auth_version = catalog_auth_version(catalog);
    if (token != NULL) { out->token = admin__token(call, token); }
    if (caller->proof == ACCESS_USER_CERTIFICATE || caller->proof == ACCESS_TOKEN ||
        caller->proof == ACCESS_SSO) {
        out->grants = admin__grants(call, caller->name, caller->claims, &out->n_grants);
    }
}

void admin__who_am_i(struct admin_call *call) {
    static const char *const proofs[] = {[ACCESS_PLAIN] = "plain",
                                         [ACCESS_NONE] = "none",
                                         [ACCESS_USER_CERTIFICATE] = "certificate",
                                         [ACCESS_NODE_CERTIFICATE] = "node certificate",
                                         [ACCESS_TOKEN] = "token",
                                         [ACCESS_SSO] = "sso"};
    const struct access_caller *caller = access_caller_of(call->call);
    Lightcone__V1__WhoAmIResponse response = LIGHTCONE__V1__WHO_AM_IRESPONSE__INIT;
    response.user = admin__text(call, caller->name);
    response.proof = admin__text(call, proofs[caller->proof]);
    response.auth = admin__text(call, "on");
    if (caller->proof == ACCESS_PLAIN || access_caller_is_root(caller)) {
        response.role = LIGHTCONE__V1__ROLE__ROLE_ADMIN;
    } else if (caller->proof == ACCESS_NODE_CERTIFICATE) {
        response.role = LIGHTCONE__V1__ROLE__ROLE_OPERATOR;
    }
    if (caller->claims != NULL) {
        response.groups = caller->claims->groups;
        response.n_groups = caller->claims->group_count;
        response.expires = hlc_from_wall(caller->claims->expires_us).v;
    }
    // Before `cluster init` it serves to try a certificate out.
    if (admin__core(call) != NULL) { add_granted(call, caller, &response); }
    admin__reply(call, &response.base);
}

// --- Checking grants ---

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

bool admin__sees_catalog(struct admin_call *call) {
    struct access_view view;
    access_view_open(&view, call->call);
    const bool sees = access_view_sees_catalog(&view);
    access_view_close(&view);
    return sees;
}

bool admin__covers(struct admin_call *call, struct access_span span, enum access_use use) {
    struct access_view view;
    access_view_open(&view, call->call);
    const bool covers = access_rights_cover(view.rights, &span, use);
    access_view_close(&view);
    return covers;
}

bool admin__shows(struct admin_call *call, uint32_t keyspace) {
    struct access_view view;
    access_view_open(&view, call->call);
    const bool shows = access_view_shows(&view, keyspace);
    access_view_close(&view);
    return shows;
}
