// SPDX-License-Identifier: Apache-2.0
#include "api/cli/backup/backup_placement.h"

#include "api/cli/backup/backup_call.h"
#include "api/cli/base/progress.h"
#include "api/cli/base/wait.h"
#include "api/cli/session/admin_json.h"

#include <string.h>

#define STALL_NS UINT64_C(120000000000)
enum { POLL_MS = 200 };

static bool is_listed(const char *regions, const char *region) {
    while (*regions != '\0') {
        const size_t size = strcspn(regions, ",");
        if (slice_equal(slice_make(regions, size), slice_from_string(region))) { return true; }
        regions += size + (regions[size] == ',');
    }
    return false;
}

enum status backup_placement_fit(const struct session *session, const Lightcone__V1__Policy *policy,
                                 uint32_t *replicas, struct err *err) {
    ARENA_SCOPE;
    if (policy->regions[0] == '\0') { return STATUS_OK; }
    Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err, BACKUP_RETRY);
    if (map == NULL) { return err->status; }
    uint32_t count = 0;
    for (size_t i = 0; i < map->n_nodes; i++) {
        count += map->nodes[i]->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LIVE &&
                 is_listed(policy->regions, map->nodes[i]->region);
    }
    if (count < policy->voters) { *replicas = 1; }
    return count > 0
               ? STATUS_OK
               : err_set(err, STATUS_FAILED_PRECONDITION, "no node is in %.150s", policy->regions);
}

static bool is_inside(const Lightcone__V1__MapGetResponse *map, uint32_t node,
                      const char *regions) {
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i]->id == node) { return is_listed(regions, map->nodes[i]->region); }
    }
    return false;
}

static size_t count_outside(const Lightcone__V1__MapGetResponse *map, uint32_t keyspace,
                            const char *regions) {
    size_t count = 0;
    for (size_t i = 0; i < map->n_shards; i++) {
        const Lightcone__V1__Shard *shard = map->shards[i];
        if (admin_json_range_of(shard).keyspace != keyspace) { continue; }
        for (size_t k = 0; k < shard->n_replicas; k++) {
            count += !is_inside(map, shard->replicas[k]->node, regions);
        }
        for (size_t k = 0; k < shard->n_targets; k++) {
            count += !is_inside(map, shard->targets[k]->node, regions);
        }
    }
    return count;
}

static enum status wait_until_inside(const struct session *session,
                                     const Lightcone__V1__Keyspace *keyspace, const char *regions,
                                     struct err *err) {
    ARENA_SCOPE;
    size_t fewest = SIZE_MAX;
    uint64_t moved_ns = progress_now_ns();
    struct wait wait = wait_start(WAIT_FOREVER, POLL_MS);
    do {
        Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err, BACKUP_RETRY);
        if (map == NULL) { return err->status; }
        const size_t outside =
            map->version >= keyspace->version ? count_outside(map, keyspace->id, regions) : fewest;
        if (outside == 0) { return STATUS_OK; }
        if (outside < fewest) {
            fewest = outside;
            moved_ns = progress_now_ns();
        }
    } while (wait_again(&wait) && progress_now_ns() < moved_ns + STALL_NS);
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "some replicas are still outside the regions: see `op why keyspace %.63s`, then "
                   "use --resume",
                   keyspace->name);
}

enum status backup_placement_apply(struct cli *cli, const struct session *session,
                                   const char *keyspace, Lightcone__V1__Policy *policy,
                                   struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    request.keyspace = (char *)keyspace;
    request.policy = policy;
    Lightcone__V1__KeyspaceAlterResponse *response =
        CALL(session, KeyspaceAlter, &request, err, BACKUP_RETRY);
    if (response == NULL) { return err->status; }
    enum status st = STATUS_OK;
    if (response->keyspace == NULL) {
        st = err_set(err, STATUS_CORRUPT, "the node's response contains no keyspace");
    } else if (policy->regions[0] != '\0') {
        cli_note(cli, "waiting until keyspace %s is in %s", keyspace, policy->regions);
        st = wait_until_inside(session, response->keyspace, policy->regions, err);
    }
    return st;
}
