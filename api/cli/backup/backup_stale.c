// SPDX-License-Identifier: Apache-2.0
#include "api/cli/backup/backup_stale.h"

#include "api/cli/backup/format/backup_json.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"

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
}

static bool is_stale(const json_t *part) {
    return json_is_true(json_object_get(part, "stale"));
}

bool backup_stale_is_behind(const json_t *part, const json_t *earlier) {
    const uint64_t version = backup_json_number(part, "version");  // 0 = unknown
    return is_stale(part) && version != 0 && version <= backup_json_number(earlier, "version") &&
           !MUTANT(LOG_SETTINGS_REGRESS);
}

bool backup_stale_supersedes(const json_t *a, const json_t *b) {
    return backup_json_number(a, "timestamp") > backup_json_number(b, "timestamp")
               ? !backup_stale_is_behind(a, b)
               : backup_stale_is_behind(b, a);
}

void backup_stale_warn(struct cli *cli, const json_t *part, const char *name) {
    if (!is_stale(part)) { return; }
    cli_warn_always(cli,
                    "warning: %s was saved without the catalog's quorum, so recent changes to "
                    "keyspaces, topics and access may be missing",
                    name);
}
