// SPDX-License-Identifier: Apache-2.0
// admin_grant.c - grants are added, removed and listed.

#include "api/admin/admin_access.h"
#include "api/admin/admin_keyspace.h"
#include "api/sso/provider.h"
#include "api/sso/sso.h"

#include <string.h>

static Lightcone__V1__Grant *grant_of(struct admin_call *call, const struct catalog_grant *grant) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(catalog, catalog_siblings(catalog, grant->keyspace).keyspaces[0]);
    Lightcone__V1__Grant *out = ADMIN_NEW(call, grant);
    out->id = grant->id;
    out->user = admin__text(call, grant->user);
    out->role = (Lightcone__V1__Role)grant->role;
    out->keyspace_id = grant->keyspace;
    if (keyspace != NULL) {
        if (shard_is_strict(keyspace->id)) { out->keyspace_id = keyspace->id; }
        out->keyspace = admin__base_name(call, keyspace);
        out->keyspace_deleted = catalog_keyspace_is_deleted(keyspace);
    } else if (grant->keyspace == CATALOG_ALL_KEYSPACES && catalog_role_has_keyspace(grant->role)) {
        out->keyspace = admin__text(call, "*");
    }
    if (grant->role == CATALOG_ROLE_CONSUMER) {
        out->topic =
            memcpy(admin__alloc(call, grant->prefix_size + 1), grant->prefix, grant->prefix_size);
    } else {
        out->prefix = admin__bytes(call, catalog_grant_prefix(grant));
    }
    out->audit = grant->audit;
    out->by = admin__text(call, grant->by);
    out->at = grant->at.v;
    return out;
}

Lightcone__V1__Grant **admin__grants(struct admin_call *call, const char *user,
                                     const struct sso_claims *claims, size_t *out_count) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    Lightcone__V1__Grant **grants =
        admin__alloc(call, catalog_grant_count(catalog) * sizeof(Lightcone__V1__Grant *));
    *out_count = 0;
    for (uint32_t i = 0; i < catalog_grant_count(catalog); i++) {
        const struct catalog_grant *grant = catalog_grant_at(catalog, i);
        if (user[0] != '\0' && strcmp(user, grant->user) != 0 &&
            (claims == NULL || !sso_claims_has_group(claims, grant->user))) {
            continue;
        }
        grants[(*out_count)++] = grant_of(call, grant);
    }
    return grants;
}

void admin__grant_list(struct admin_call *call) {
    const Lightcone__V1__GrantListRequest *request = (const void *)call->request;
    Lightcone__V1__GrantListResponse response = LIGHTCONE__V1__GRANT_LIST_RESPONSE__INIT;
    response.grants = admin__grants(call, request->user, NULL, &response.n_grants);
    response.auth_version = catalog_auth_version(node_core_catalog(admin__core(call)));
    response.none_removed = catalog_no_grant_removed(node_core_catalog(admin__core(call)));
    admin__reply(call, &response.base);
}

// --- GrantAdd ---

static enum status take_grantee(const char *name, struct catalog_grant *out, struct err *err) {
    if (strchr(name, ':') == NULL) { return admin__access_user(name, out->user, err); }
    if (strlen(name) >= sizeof(out->user)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "user: too long (%zu bytes; at most %d allowed)", strlen(name),
                       CATALOG_GRANTEE_SIZE - 1);
    }
    memcpy(out->user, name, strlen(name) + 1);
    return STATUS_OK;
}

// No provider is named "group", so no caller could match a group without a provider.
static enum status check_group(const char *name, struct err *err) {
    static const char prefix[] = SSO_GROUP_PREFIX ":";
    if (strncmp(name, prefix, strlen(prefix)) != 0) { return STATUS_OK; }
    const char *provider = name + strlen(prefix);
    const char *colon = strchr(provider, ':');
    if (colon != NULL && colon > provider && colon[1] != '\0') { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "user: a group is named group:PROVIDER:GROUP, such as group:okta:dba");
}

static enum status check_version(struct admin_call *call, const struct catalog_grant *grant,
                                 struct err *err) {
    const char *novelty = catalog_grant_novelty(grant);
    if (novelty == NULL || catalog_cluster_version(node_core_catalog(admin__core(call))) >=
                               CLUSTER_VERSION_GRANT_OPTIONS) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "%s requires cluster version %d: run `lightcone cluster upgrade`", novelty,
                   CLUSTER_VERSION_GRANT_OPTIONS);
}

// The catalog keeps a consumer's topic in place of the prefix.
static enum status take_prefix(const Lightcone__V1__GrantAddRequest *request,
                               struct catalog_grant *out, struct err *err) {
    const bool is_consumer = out->role == CATALOG_ROLE_CONSUMER;
    if (!is_consumer && request->topic[0] != '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "topic: applies only to the consumer role");
    }
    if (is_consumer && request->prefix.len > 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "prefix: does not apply to the consumer role, which receives its topic's "
                       "messages for all keys");
    }
    if (is_consumer && request->topic[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "topic: required for the consumer role");
    }
    const struct slice prefix = is_consumer ? slice_from_string(request->topic)
                                            : slice_make(request->prefix.data, request->prefix.len);
    if (prefix.size > CATALOG_PREFIX_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: too long (%zu bytes; at most %d allowed)",
                       is_consumer ? "topic" : "prefix", prefix.size,
                       is_consumer ? (int)CATALOG_KEYSPACE_NAME_SIZE_MAX
                                   : (int)CATALOG_PREFIX_SIZE_MAX);
    }
    out->prefix_size = (uint32_t)prefix.size;
    if (prefix.size > 0) { memcpy(out->prefix, prefix.data, prefix.size); }
    return STATUS_OK;
}

// Takes role, keyspace, and prefix or topic.
static enum status take_scope(struct admin_call *call, struct catalog_grant *out, struct err *err) {
    const Lightcone__V1__GrantAddRequest *request = (const void *)call->request;
    const int role = (int)request->role;
    if (role < CATALOG_ROLE_READER || role >= CATALOG_ROLE_COUNT) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "role: must be " CATALOG_ROLE_NAMES);
    }
    out->role = (enum catalog_role)role;
    if (take_prefix(request, out, err) != STATUS_OK) { return err->status; }
    if (!catalog_role_has_keyspace(out->role)) {
        if (request->keyspace[0] == '\0' && request->prefix.len == 0) { return STATUS_OK; }
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "role: %s applies to the whole cluster and cannot be limited to a keyspace or prefix",
            catalog_role_name(out->role));
    }
    if (request->keyspace[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "keyspace: required for the %s role; use '*' for all keyspaces",
                       catalog_role_name(out->role));
    }
    if (strcmp(request->keyspace, "*") == 0) { return STATUS_OK; }
    const struct catalog_keyspace *keyspace = catalog_keyspace_or_home(
        node_core_catalog(admin__core(call)), slice_from_string(request->keyspace));
    if (keyspace == NULL) {
        return node_core_not_found(admin__core(call), "keyspace",
                                   slice_from_string(request->keyspace), err);
    }
    out->keyspace = shard_keyspace_serial(keyspace->id);
    return admin__check_all_homes(keyspace, request->keyspace, "grants", err);
}

static void reply_added(struct admin_call *call) {
    struct admin_access *self = call->progress;
    const struct catalog_grant *held =
        catalog_grant(node_core_catalog(admin__core(call)), self->receipt.id);
    Lightcone__V1__GrantAddResponse response = LIGHTCONE__V1__GRANT_ADD_RESPONSE__INIT;
    self->command.grant.id = self->receipt.id;
    response.grant = grant_of(call, held != NULL ? held : &self->command.grant);
    response.existed = self->receipt.grants == 0;
    response.auth_version = self->receipt.version;
    response.nodes_behind = admin__access_behind(call, &response.n_nodes_behind);
    admin__reply(call, &response.base);
}

void admin__grant_add(struct admin_call *call) {
    const Lightcone__V1__GrantAddRequest *request = (const void *)call->request;
    struct catalog_grant *grant = &admin__access_begin(call, CATALOG_GRANT_ADD)->command.grant;
    struct err err;
    grant->at = hlc_from_wall(node_core_wall_us(admin__core(call)));
    grant->audit = request->audit;
    enum status st = take_grantee(request->user, grant, &err);
    if (st == STATUS_OK) { st = check_group(grant->user, &err); }
    if (st == STATUS_OK) { st = take_scope(call, grant, &err); }
    if (st == STATUS_OK) { st = check_version(call, grant, &err); }
    if (st == STATUS_OK) { st = admin__access_by(call, request->by, grant->by, &err); }
    admin__access_change(call, st, &err, reply_added);
}

// --- GrantRemove ---

static void reply_removed(struct admin_call *call) {
    const struct admin_access *self = call->progress;
    Lightcone__V1__GrantRemoveResponse response = LIGHTCONE__V1__GRANT_REMOVE_RESPONSE__INIT;
    response.grants_removed = self->receipt.grants;
    response.tokens_removed = self->receipt.tokens;
    response.auth_version = self->receipt.version;
    response.nodes_behind = admin__access_behind(call, &response.n_nodes_behind);
    admin__reply(call, &response.base);
}

void admin__grant_remove(struct admin_call *call) {
    const Lightcone__V1__GrantRemoveRequest *request = (const void *)call->request;
    struct catalog_grant *grant = &admin__access_begin(call, CATALOG_GRANT_REMOVE)->command.grant;
    struct err err;
    grant->id = request->id;
    enum status st = take_grantee(request->user, grant, &err);
    if (st == STATUS_OK) { st = check_version(call, grant, &err); }
    admin__access_change(call, st, &err, reply_removed);
}
