// SPDX-License-Identifier: Apache-2.0
// What a job reads, according to the catalog.
#include "api/node/node_monitor.h"
#include "controlplane/catalog/catalog_removal.h"

#include <stdio.h>

static void find_keyspace(const struct catalog *catalog, const struct catalog_job *job,
                          struct node_job_source *out) {
    const struct catalog_keyspace *keyspace = catalog_job_keyspace(catalog, job);
    const struct slice name =
        keyspace != NULL ? slice_from_string(keyspace->name) : catalog_job_keyspace_name(job);
    const bool exists = keyspace != NULL && !catalog_keyspace_is_deleted(keyspace);
    const bool is_deleted = !exists && job->keyspace != 0;
    // Whoever goes by the name, such as a restore, must not find the next keyspace to have it.
    (void)snprintf(out->name, sizeof(out->name), "%.*s%s", (int)name.size, (const char *)name.data,
                   is_deleted ? " (deleted)" : "");
    out->keyspace = exists ? keyspace->id : 0;
    if (exists || name.size == 0) { return; }
    (void)snprintf(out->problem, sizeof(out->problem), "%s",
                   is_deleted
                       ? "its keyspace was deleted: restore that, or replace or delete the job"
                       : "its keyspace was not found: name one with `job create --replace`");
}

struct node_job_source node_job_source(const struct catalog *catalog,
                                       const struct catalog_job *job) {
    struct node_job_source source = {0};
    find_keyspace(catalog, job, &source);
    return source;
}
