// SPDX-License-Identifier: Apache-2.0
// A migrating node has not opened its shards, so it serves only what ends the migration.
#include "api/rpc/rpc_internal.h"
#include "api/rpc/setup.h"

#include <string.h>

void rpc_set_migrating(struct rpc_server *server, bool is_migrating) {
    server->is_migrating = is_migrating;
}

static bool is_served(const char *path) {
    static const char *const PREFIXES[] = {
        "/grpc.",
        "/lightcone.v1.Data/Hello",
        "/lightcone.v1.Admin/ClusterStatus",
        "/lightcone.v1.Admin/ClusterUpgrade",
        "/lightcone.v1.Admin/ClusterUnsafeRecover",
        "/lightcone.v1.Admin/NodeList",
    };
    for (size_t i = 0; i < sizeof(PREFIXES) / sizeof(PREFIXES[0]); i++) {
        if (strncmp(path, PREFIXES[i], strlen(PREFIXES[i])) == 0) { return true; }
    }
    return path[0] == '\0';  // the handler of unknown methods
}

bool rpc__migration_refuses(const struct rpc_call *call, struct rpc_error *out) {
    if (!call->server->is_migrating || is_served(call->slot->method.path)) { return false; }
    *out = (struct rpc_error){
        STATUS_UNAVAILABLE,
        .message = SLICE_LITERAL("the cluster is being migrated from an earlier release; "
                                 "`lightcone cluster status` shows what it is waiting for")};
    return true;
}
