// SPDX-License-Identifier: Apache-2.0
// `restore --all` restores every home, because each has its own outbox and may have commits that
// had not reached the others.
#include "api/cli/backup/backup_home.h"

#include "api/cli/backup/backup_call.h"
#include "dataplane/shard/shard_home.h"

#include <ctype.h>
#include <string.h>

static enum status cannot_replace(const char *name, const char *remedy, struct err *err) {
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "keyspace %.63s is active-active, and a home cannot go back in time without corrupting "
        "the others: %s",
        name, remedy);
}

enum status backup_home_check_target(const struct session *session, const char *name,
                                     struct err *err) {
    const Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    Lightcone__V1__KeyspaceListResponse *list =
        backup_call(session, "KeyspaceList", &request.base, err);
    if (list == NULL) { return err->status; }
    const size_t size = strcspn(name, "@");
    bool has_homes = false;
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const char *other = list->keyspaces[i]->name;
        has_homes |= strncmp(other, name, size) == 0 && other[size] == '@';
    }
    backup_call_free(list);
    return has_homes ? cannot_replace(name, "restore into a new, ordinary keyspace", err)
                     : STATUS_OK;
}

const char *backup_home_target(const struct backup_manifest *backup, char out[BACKUP_NAME_SIZE]) {
    (void)snprintf(out, BACKUP_NAME_SIZE, "%s", backup->keyspace);
    for (char *at = strchr(out, '@'); at != NULL && *at != '\0'; at++) {
        *at = (char)(isalnum((unsigned char)*at) || *at == '_' ? tolower((unsigned char)*at) : '-');
    }
    return out;
}

enum status backup_home_check_all(const struct backup_manifest *const *members, bool replace,
                                  struct err *err) {
    static const char remedy[] = "restore the keyspaces one by one with --keyspace and --into";
    char names[2][BACKUP_NAME_SIZE];
    for (size_t i = 0; members[i] != NULL; i++) {
        if (!shard_is_home(members[i]->keyspace_id)) { continue; }
        if (replace) { return cannot_replace(members[i]->keyspace, remedy, err); }
        const char *name = backup_home_target(members[i], names[0]);
        for (size_t j = 0; members[j] != NULL; j++) {
            if (j == i || strcmp(name, backup_home_target(members[j], names[1])) != 0) { continue; }
            return err_set(err, STATUS_FAILED_PRECONDITION, "%s and %s would get the same name: %s",
                           members[i]->keyspace, members[j]->keyspace, remedy);
        }
    }
    return STATUS_OK;
}
