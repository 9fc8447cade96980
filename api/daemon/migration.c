// SPDX-License-Identifier: Apache-2.0
// The messages are printed here, because a path and two remedies do not fit in a `struct err`.
#include "api/daemon/migration.h"

#include "api/node/identity.h"
#include "api/node/migrate/migrate.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/obs/log.h"

#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *advice_for(enum status status) {
    if (status == STATUS_NO_SPACE) { return "; free some disk space, and run the command again"; }
    return status == STATUS_CORRUPT ? "; see docs/how-to/corruption.md" : "";
}

static int fail_with_advice(const struct err *err) {
    (void)fprintf(stderr, "%slightconed: %s%s\n", log_journal_prefix(LOG_LEVEL_ERROR), err->message,
                  advice_for(err->status));
    return EXIT_FAILURE;
}

int migration_check(const char *data_dir) {
    struct migrate_plan plan;
    struct err err = {0};
    // The node itself creates a missing identity, and reports an unreadable one.
    if (migrate_inspect(data_dir, &plan, &err) != STATUS_OK || !migrate_is_needed(&plan)) {
        return 0;
    }
    if (plan.cluster_version == 0) {
        return migrate_directory(data_dir, &plan, &err) == STATUS_OK ? 0 : fail_with_advice(&err);
    }
    const char *prefix = log_journal_prefix(LOG_LEVEL_ERROR);
    if (plan.rewrites_identity) {
        (void)fprintf(
            stderr,
            "%slightconed: %s is at cluster version %u, but this release needs %d. Either "
            "run release 0.5 on all nodes and finish with `lightcone cluster upgrade`, or "
            "stop all nodes and run `lightconed migrate %s` on each. If only this node missed "
            "the cluster's upgrade, migrate it alone. Nothing was changed; see "
            "docs/how-to/upgrade.md\n",
            prefix, data_dir, plan.cluster_version, CLUSTER_VERSION_MIN, data_dir);
    } else {
        (void)fprintf(stderr,
                      "%slightconed: %s still has a Raft log in RocksDB. Run `lightconed migrate "
                      "%s` to finish converting it. Nothing was changed\n",
                      prefix, data_dir, data_dir);
    }
    return EXIT_NEEDS_MIGRATION;
}

// New files must belong to the user that runs the node. migrate_directory reports a missing
// identity.
static enum status become_owner(const char *data_dir, struct err *err) {
    char path[PATH_MAX];
    struct stat info;
    (void)snprintf(path, sizeof(path), "%s/" IDENTITY_FILE, data_dir);
    if (lstat(path, &info) != 0 || info.st_uid == geteuid()) { return STATUS_OK; }
    const struct passwd *user = getpwuid(info.st_uid);
    const int joined = user != NULL ? initgroups(user->pw_name, info.st_gid) : setgroups(0, NULL);
    if (joined == 0 && setgid(info.st_gid) == 0 && setuid(info.st_uid) == 0) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "%s belongs to user ID %u (%s); run the command as that user, or as root",
                   data_dir, (unsigned)info.st_uid, strerrordesc_np(errno));
}

int migration_run(const char *data_dir) {
    struct migrate_plan plan;
    struct err err = {0};
    if (become_owner(data_dir, &err) != STATUS_OK ||
        migrate_directory(data_dir, &plan, &err) != STATUS_OK) {
        return fail_with_advice(&err);
    }
    (void)printf(migrate_is_needed(&plan) ? "lightconed: migrated %s\n"
                                          : "lightconed: %s needs no migration\n",
                 data_dir);
    if (plan.cluster_version != 0 && plan.cluster_version < CLUSTER_VERSION_MIN) {
        (void)printf("Once all nodes are migrated and running, the cluster upgrades itself from "
                     "version %u to %d.\n",
                     plan.cluster_version, CLUSTER_VERSION_MIN);
    }
    return EXIT_SUCCESS;
}
