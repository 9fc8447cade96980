// SPDX-License-Identifier: Apache-2.0
// What a job reads, and where that data may be, according to the catalog.
#include "api/node/node_monitor.h"
#include "api/proto/job.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/shard/shard_keyspace.h"

#include <stdio.h>
#include <string.h>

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

// --- Regions

// Drops a region that does not fit, which only keeps its runners from the job.
static void add_region(char list[NODE_JOB_REGIONS_SIZE], struct slice region) {
    const size_t size = strlen(list);
    if (proto_job_has_region(list, region) || size + 1 + region.size >= NODE_JOB_REGIONS_SIZE) {
        return;
    }
    (void)snprintf(list + size, NODE_JOB_REGIONS_SIZE - size, "%s%.*s", size > 0 ? "," : "",
                   (int)region.size, (const char *)region.data);
}

// Adds the regions of `more` that are also in `within`, unless that is NULL.
static void add_regions(char list[NODE_JOB_REGIONS_SIZE], const char *more, const char *within) {
    while (*more != '\0') {
        const struct slice region = proto_job_next_region(&more);
        if (within == NULL || proto_job_has_region(within, region)) { add_region(list, region); }
    }
}

// A keyspace's data may be wherever one of its homes or read replicas may be.
static void restrict_to(const struct catalog *catalog, const struct catalog_keyspace *keyspace,
                        char regions[NODE_JOB_REGIONS_SIZE]) {
    if (keyspace->policy.allowed[0] == '\0') { return; }
    char own[NODE_JOB_REGIONS_SIZE] = "";
    char common[NODE_JOB_REGIONS_SIZE] = "";
    const struct shard_homes homes = catalog_siblings(catalog, keyspace->id);
    for (uint32_t i = 0; i < homes.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, homes.keyspaces[i]);
        add_regions(own, home->policy.allowed, NULL);
        add_regions(own, home->policy.readers, NULL);
    }
    add_regions(common, own, regions[0] != '\0' ? regions : NULL);
    (void)snprintf(regions, NODE_JOB_REGIONS_SIZE, "%s",
                   common[0] != '\0' ? common : PROTO_JOB_NO_REGION);
}

// A backup also completes the logs of deleted keyspaces, which it finds by their names.
static bool is_read(const struct node_job_source *source, bool is_backup,
                    const struct catalog_keyspace *keyspace) {
    if (source->name[0] == '\0') {
        return !shard_is_staging(keyspace->name) &&
               strcmp(keyspace->name, SHARD_JOBS_KEYSPACE) != 0;
    }
    return keyspace->id == source->keyspace ||
           (is_backup && strcmp(keyspace->name, source->name) == 0);
}

static void find_regions(const struct catalog *catalog, bool is_backup,
                         struct node_job_source *source) {
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (is_read(source, is_backup, keyspace)) {
            restrict_to(catalog, keyspace, source->regions);
        }
    }
    for (uint32_t i = 0; i < catalog_node_count(catalog) && source->regions[0] != '\0'; i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        source->needs_region |=
            node->state != CATALOG_NODE_DECOMMISSIONED &&
            !proto_job_has_region(source->regions, slice_from_string(node->region));
    }
}

struct node_job_source node_job_source(const struct catalog *catalog,
                                       const struct catalog_job *job) {
    struct node_job_source source = {0};
    find_keyspace(catalog, job, &source);
    // Until then, some nodes may not report regions, and a job cannot have --any-region.
    if (catalog_cluster_version(catalog) < CLUSTER_VERSION_JOB_OPTIONS) { return source; }
    Lightcone__V1__JobSpec *spec = lightcone__v1__job_spec__unpack(NULL, job->spec_size, job->spec);
    if (spec == NULL || !spec->any_region) {
        find_regions(catalog,
                     spec == NULL || spec->kind == LIGHTCONE__V1__JOB_KIND__JOB_KIND_BACKUP,
                     &source);
    }
    if (spec != NULL) { lightcone__v1__job_spec__free_unpacked(spec, NULL); }
    return source;
}
