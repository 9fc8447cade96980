// SPDX-License-Identifier: Apache-2.0
#include "api/client/epoch.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/minmax.h"

#include <string.h>

uint64_t backup_catalog_version(const struct session *session, enum call_freshness freshness) {
    ARENA_SCOPE;
    Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    request.since_version = UINT64_MAX;
    const Lightcone__V1__MapGetResponse *map =
        CALL(session, MapGet, &request, NULL, .freshness = freshness);
    return map != NULL ? map->version : 0;
}

void backup_stale_mark(const struct session *session, json_t *part, uint64_t version,
                       uint64_t stale_ns) {
    if (session->cli->stale_ns != stale_ns) {
        // The quorum may have been lost after a fresh node reported the version.
        const uint64_t fallback = backup_catalog_version(session, CALL_MAY_BE_STALE);
        if (fallback != 0) { version = min_u64(version, fallback); }
        cli_json_bool(part, "stale", true);
    }
    (void)json_object_set_new(part, "version", backup_json_from_number(version));
    const uint64_t epoch = lc_client_epoch(session->client);
    if (epoch != 0) { cli_json_set(part, "epoch", backup_json_from_number(epoch)); }
}

bool backup_is_stale(const json_t *part) {
    return json_is_true(json_object_get(part, "stale"));
}

bool backup_stale_is_behind(const json_t *part, const json_t *earlier) {
    const uint64_t version = backup_json_number(part, "version");  // 0 = unknown
    return backup_is_stale(part) && version != 0 &&
           version <= backup_json_number(earlier, "version");
}

bool backup_stale_supersedes(const json_t *a, const json_t *b) {
    return backup_json_number(a, "timestamp") > backup_json_number(b, "timestamp")
               ? !backup_stale_is_behind(a, b)
               : backup_stale_is_behind(b, a);
}

static bool inherit(json_t *part, const json_t *earlier) {
    static const char *const fields[] = {"version", "policy", "options",    "settings",
                                         "grants",  "tokens", "revocations"};
    if (!backup_stale_is_behind(part, earlier) ||
        backup_json_number(part, "version") == backup_json_number(earlier, "version")) {
        return false;
    }
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        (void)json_object_del(part, fields[i]);
        (void)json_object_set(part, fields[i], json_object_get(earlier, fields[i]));
    }
    return true;
}

void backup_stale_inherit(struct backup_manifest *backup, const struct backup_manifest *earlier) {
    // A reset of all nodes can give the id to another keyspace.
    if (earlier == NULL || strcmp(earlier->keyspace, backup->keyspace) != 0) { return; }
    if (!inherit(backup->definition, earlier->definition)) { return; }
    json_t *own = json_copy(backup->definition);
    (void)json_object_set(backup->definition, "topics",
                          json_object_get(earlier->definition, "topics"));
    backup_definition_merge_topics(backup->definition, own);
    json_decref(own);
    backup->ttl_ms = earlier->ttl_ms;
    backup->retention_ms = earlier->retention_ms;
}

void backup_stale_inherit_cluster(json_t *cluster, const json_t *earlier) {
    if (!inherit(cluster, earlier)) { return; }
    backup_missing_add_unknown(cluster, json_object_get(earlier, "keyspaces"));
    backup_missing_add_unknown(cluster, json_object_get(earlier, "missing"));
}

void backup_stale_warn(struct cli *cli, const json_t *part, const char *name) {
    if (!backup_is_stale(part)) { return; }
    cli_warn_always(cli,
                    "warning: %s was saved without the catalog's quorum, so recent changes to "
                    "keyspaces, topics and access may be missing",
                    name);
}
