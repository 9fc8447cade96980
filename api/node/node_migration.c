// SPDX-License-Identifier: Apache-2.0
// Explains what a migrating node is waiting for, in its health verdict and in its log.
#include "api/node/node_internal.h"
#include "dataplane/obs/log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define CHECK_NS  UINT64_C(1000000000)
#define REPEAT_NS UINT64_C(60000000000)

enum { NAMED_MAX = 8, IDS_SIZE = NAMED_MAX * sizeof("4294967295,") + sizeof(",...") };

bool node_is_migrating(const struct node *self) {
    return self->core != NULL && node_core_is_migrating(self->core);
}

void node__migration_describe(const struct node *self, char out[NODE_MIGRATION_TEXT_SIZE]) {
    struct node_id nodes[CATALOG_RAISE_NODES_MAX];
    const uint32_t count = node_core_migration_waits_for(self->core, nodes);
    if (count == 0) {
        (void)snprintf(out, NODE_MIGRATION_TEXT_SIZE,
                       "the migration to cluster version %d is waiting for a catalog quorum; "
                       "migrate and start all nodes",
                       CLUSTER_VERSION_MIN);
        return;
    }
    char ids[IDS_SIZE] = "";
    size_t size = 0;
    for (uint32_t i = 0; i < count && i < NAMED_MAX; i++) {
        size += (size_t)snprintf(ids + size, sizeof(ids) - size, "%s%" PRIu32, i > 0 ? "," : "",
                                 nodes[i].v);
    }
    (void)snprintf(
        out, NODE_MIGRATION_TEXT_SIZE,
        "the migration to cluster version %d is waiting for node%s %s%s; run `lightconed "
        "migrate` there and start the node, or skip permanently lost nodes with "
        "`lightcone cluster upgrade --without NODES`",
        CLUSTER_VERSION_MIN, count > 1 ? "s" : "", ids, count > NAMED_MAX ? ",..." : "");
}

// The first check waits a moment, so that a migration without obstacles logs no warning.
void node__migration_on_time(struct node *self, uint64_t now_ns) {
    struct node_migration_log *log = &self->migration;
    if (node_is_migrating(self) != log->is_migrating) {
        *log = (struct node_migration_log){!log->is_migrating, .check_ns = now_ns + CHECK_NS};
        LOG_INFO(log->is_migrating ? "node.migration.started" : "node.migration.finished",
                 LOG_U64("cluster_version", node_core_cluster_version(self->core)));
    }
    if (!log->is_migrating || now_ns < log->check_ns) { return; }
    log->check_ns = now_ns + CHECK_NS;
    char text[NODE_MIGRATION_TEXT_SIZE];
    node__migration_describe(self, text);
    if (now_ns < log->repeat_ns && strcmp(text, log->text) == 0) { return; }
    log->repeat_ns = now_ns + REPEAT_NS;
    memcpy(log->text, text, sizeof(text));
    LOG_WARN("node.migration.waiting", LOG_STR("why", text));
}
