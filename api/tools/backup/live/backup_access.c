// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/operation.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/shard/shard_home.h"

enum status backup_grants_read(const struct session *session, json_t *grants, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__GrantListResponse *list = CALL(session, GrantList, NULL, err, BACKUP_CATALOG);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_grants; i++) {
        const Lightcone__V1__Grant *it = list->grants[i];
        if (shard_keyspace_serial(it->keyspace_id) != shard_keyspace_serial(session->keyspace)) {
            continue;
        }
        json_t *prefix = backup_json_from_bytes(slice_make(it->prefix.data, it->prefix.len));
        json_t *saved =
            json_pack("{s:s,s:i,s:o}", "user", it->user, "role", (int)it->role, "prefix", prefix);
        if (it->topic[0] != '\0') { cli_json_string(saved, "topic", it->topic); }
        if (it->audit) { cli_json_bool(saved, "audit", true); }
        (void)json_array_append_new(grants, saved);
    }
    return STATUS_OK;
}

static bool agree(const json_t *a, const json_t *b, const char *member) {
    const json_t *left = json_object_get(a, member);
    const json_t *right = json_object_get(b, member);
    return left == right || json_equal(left, right);
}

json_t *backup_grants_find(const json_t *grants, const json_t *grant) {
    for (size_t i = 0; i < json_array_size(grants); i++) {
        json_t *it = json_array_get(grants, i);
        if (agree(it, grant, "user") && agree(it, grant, "role") && agree(it, grant, "prefix") &&
            agree(it, grant, "topic")) {
            return it;
        }
    }
    return NULL;
}

enum status backup_rules_read(const struct session *session, struct backup_rules *out,
                              struct err *err) {
    ARENA_SCOPE;
    *out = (struct backup_rules){.none_removed = true};
    const Lightcone__V1__GrantListResponse *list =
        CALL(session, GrantList, NULL, err, CALL_RETRY, .freshness = CALL_NEEDS_FRESH);
    if (list == NULL) { return err->status; }
    out->changed = list->auth_version != 0;
    out->none_removed = list->none_removed || !out->changed;
    return STATUS_OK;
}

// A node of release 0.5 would add an audited grant without its flag, so the version comes first.
static enum status check_version(const struct session *session, const json_t *grants,
                                 struct err *err) {
    ARENA_SCOPE;
    for (size_t i = 0; i < json_array_size(grants); i++) {
        const json_t *it = json_array_get(grants, i);
        if (!json_is_true(json_object_get(it, "audit"))) { continue; }
        const Lightcone__V1__ClusterStatusResponse *status =
            CALL(session, ClusterStatus, NULL, err, CALL_RETRY);
        if (status == NULL) { return err->status; }
        if (status->cluster_version >= CLUSTER_VERSION_GRANT_OPTIONS) { break; }
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the audited grant of %.80s requires cluster version %d: run "
                       "`lightcone cluster upgrade`",
                       backup_json_text(it, "user"), CLUSTER_VERSION_GRANT_OPTIONS);
    }
    return STATUS_OK;
}

enum status backup_grants_add(const struct session *session, const json_t *grants,
                              const char *keyspace, struct err *err) {
    char by[OPERATION_BY_SIZE];
    enum status st = check_version(session, grants, err);
    operation_name_operator(by);
    for (size_t i = 0; i < json_array_size(grants) && st == STATUS_OK; i++) {
        const json_t *it = json_array_get(grants, i);
        struct bytes *prefix = backup_json_bytes(json_object_get(it, "prefix"));
        Lightcone__V1__GrantAddRequest request = LIGHTCONE__V1__GRANT_ADD_REQUEST__INIT;
        request.user = (char *)backup_json_text(it, "user");
        request.role = (Lightcone__V1__Role)backup_json_number(it, "role");
        request.prefix = (ProtobufCBinaryData){prefix->size, prefix->data};
        request.by = by;
        request.topic = (char *)backup_json_text(it, "topic");
        request.audit = json_is_true(json_object_get(it, "audit"));
        if (request.role <= LIGHTCONE__V1__ROLE__ROLE_WRITER ||
            request.role == LIGHTCONE__V1__ROLE__ROLE_CONSUMER) {
            request.keyspace = (char *)keyspace;
        }
        st = CALL_STATUS(session, GrantAdd, &request, err, CALL_RETRY);
        bytes_unref(prefix);
    }
    return st;
}

enum status backup_tokens_read(const struct session *session, json_t *tokens, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__TokenListRequest request = LIGHTCONE__V1__TOKEN_LIST_REQUEST__INIT;
    request.hashes = true;
    Lightcone__V1__TokenListResponse *list =
        CALL(session, TokenList, &request, err, BACKUP_CATALOG);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_tokens; i++) {
        const Lightcone__V1__Token *it = list->tokens[i];
        json_t *hash = backup_json_from_bytes(slice_make(it->sha256.data, it->sha256.len));
        (void)json_array_append_new(
            tokens,
            json_pack("{s:o,s:s,s:o,s:o}", "id", backup_json_from_number(it->id), "user", it->user,
                      "expires", backup_json_from_number(it->expires), "sha256", hash));
    }
    return STATUS_OK;
}

static enum status add_token(const struct session *session, const json_t *saved, struct err *err) {
    char by[OPERATION_BY_SIZE];
    struct bytes *hash = backup_json_bytes(json_object_get(saved, "sha256"));
    Lightcone__V1__Token token = LIGHTCONE__V1__TOKEN__INIT;
    Lightcone__V1__TokenCreateRequest request = LIGHTCONE__V1__TOKEN_CREATE_REQUEST__INIT;
    operation_name_operator(by);
    token.id = backup_json_number(saved, "id");
    token.user = (char *)backup_json_text(saved, "user");
    token.expires = backup_json_number(saved, "expires");
    token.sha256 = (ProtobufCBinaryData){hash->size, hash->data};
    token.by = by;
    request.restore = &token;
    const enum status st = CALL_STATUS(session, TokenCreate, &request, err, CALL_RETRY);
    bytes_unref(hash);
    return st == STATUS_ALREADY_EXISTS ? STATUS_OK : st;
}

static bool contains(const json_t *array, const json_t *item) {
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (json_equal(json_array_get(array, i), item)) { return true; }
    }
    return false;
}

enum status backup_grants_drop_removed(struct cli *cli, const struct session *session,
                                       json_t *grants, struct err *err) {
    json_t *held = json_array();
    const enum status st = backup_grants_read(session, held, err);
    for (size_t i = 0; i < json_array_size(grants) && st == STATUS_OK;) {
        const json_t *it = json_array_get(grants, i);
        json_t *current = backup_grants_find(held, it);
        if (current != NULL) {
            (void)json_array_set(grants, i++, current);
            continue;
        }
        cli_warn_always(cli,
                        "warning: a saved grant of %s no longer exists, so it is not restored; see "
                        "`lightcone grant add`",
                        backup_json_text(it, "user"));
        (void)json_array_remove(grants, i);
    }
    json_decref(held);
    return st;
}

enum status backup_tokens_add(const struct session *session, const json_t *tokens, json_t *skipped,
                              struct err *err) {
    enum status st = STATUS_OK;
    for (size_t i = 0; i < json_array_size(tokens) && st == STATUS_OK; i++) {
        st = add_token(session, json_array_get(tokens, i), err);
    }
    json_t *held = json_array();
    if (st == STATUS_OK) { st = backup_tokens_read(session, held, err); }
    for (size_t i = 0; i < json_array_size(tokens) && st == STATUS_OK; i++) {
        const json_t *it = json_array_get(tokens, i);
        if (contains(held, it)) { continue; }
        (void)json_array_append_new(skipped, json_pack("{s:I,s:s}", "id",
                                                       (json_int_t)backup_json_number(it, "id"),
                                                       "user", backup_json_text(it, "user")));
    }
    json_decref(held);
    return st;
}

enum status backup_revocations_read(const struct session *session, json_t *object,
                                    struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__RevocationListResponse *list =
        CALL(session, RevocationList, NULL, err, BACKUP_CATALOG);
    if (list == NULL) { return err->status; }
    json_t *saved = cli_json_array(object, "revocations");
    for (size_t i = 0; i < list->n_revocations; i++) {
        const Lightcone__V1__Revocation *it = list->revocations[i];
        (void)json_array_append_new(saved, json_pack("{s:s,s:s,s:I}", "subject", it->subject,
                                                     "key_sha256", it->key_sha256, "older_than_s",
                                                     (json_int_t)it->older_than_s));
    }
    return STATUS_OK;
}

enum status backup_revocations_add(const struct session *session, const json_t *revocations,
                                   json_t *added, json_t *skipped, struct err *err) {
    if (json_array_size(revocations) == 0) { return STATUS_OK; }
    json_t *held = json_object();
    enum status st = backup_revocations_read(session, held, err);
    for (size_t i = 0; i < json_array_size(revocations) && st == STATUS_OK; i++) {
        json_t *it = json_array_get(revocations, i);
        if (contains(json_object_get(held, "revocations"), it)) { continue; }
        Lightcone__V1__Revocation add = LIGHTCONE__V1__REVOCATION__INIT;
        Lightcone__V1__CertRevokeRequest request = LIGHTCONE__V1__CERT_REVOKE_REQUEST__INIT;
        add.subject = (char *)backup_json_text(it, "subject");
        add.key_sha256 = (char *)backup_json_text(it, "key_sha256");
        add.older_than_s = backup_json_number(it, "older_than_s");
        request.add = &add;
        st = CALL_STATUS(session, CertRevoke, &request, err, CALL_RETRY);
        if (st == STATUS_OK) { (void)json_array_append(added, it); }
        if (st != STATUS_FAILED_PRECONDITION && st != STATUS_RESOURCE_EXHAUSTED) { continue; }
        st = STATUS_OK;
        it = json_copy(it);
        cli_json_string(it, "reason", err->message);
        (void)json_array_append_new(skipped, it);
    }
    json_decref(held);
    return st;
}
