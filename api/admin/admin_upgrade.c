// SPDX-License-Identifier: Apache-2.0
// admin_upgrade.c - the cluster's version is raised, by an operator alone: until then the former
// release can be started again on every node.

#include "api/admin/admin_internal.h"

#include <inttypes.h>
#include <stdio.h>

enum { UPGRADE_TEXT_SIZE = 240 };

struct upgrade {
    struct node_upgrade_call call;
    struct admin_call *admin;
};

static struct transport_peer_stats peer_of(struct admin_call *call, struct node_id node) {
    struct transport_peer_stats stats = {0};
    (void)!transport_peer_stats(node_transport(call->admin->node), node, &stats);
    return stats;
}

uint32_t admin__spoken_version(struct admin_call *call, struct node_id node) {
    if (node_id_equal(node, node_self(call->admin->node)->id)) {
        return node_spoken_version(call->admin->node);
    }
    return peer_of(call, node).version;
}

static void reply(struct admin_call *call) {
    Lightcone__V1__ClusterUpgradeResponse response = LIGHTCONE__V1__CLUSTER_UPGRADE_RESPONSE__INIT;
    response.cluster_version = catalog_cluster_version(node_core_catalog(admin__core(call)));
    admin__reply(call, &response.base);
}

static bool is_raised(struct admin_call *call) {
    const struct node_core *core = admin__core(call);
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    return catalog_cluster_version(catalog) >= call->version && !node_core_is_migrating(core) &&
           node_core_all_hold(core, catalog_version(catalog));
}

// Which node stands in the way, and what to do about it.
static void fail_by_node(struct admin_call *call, const struct node_upgrade_call *upgrade) {
    char text[UPGRADE_TEXT_SIZE] = "timed out waiting for the nodes to respond";
    for (uint32_t i = 0; i < upgrade->node_count; i++) {
        const struct node_upgrade_node *node = &upgrade->nodes[i];
        if (!node->lacks) { continue; }
        const struct transport_peer_stats peer = peer_of(call, node->id);
        if (peer.is_heard && peer.version < upgrade->version) {
            (void)snprintf(text, sizeof(text),
                           "node %" PRIu32 " supports cluster version %" PRIu32 ", not %" PRIu32
                           ": restart it with the new release, then upgrade",
                           node->id.v, peer.version, upgrade->version);
        } else if (upgrade->step == NODE_UPGRADE_PREPARE && node->spoken > 0) {
            (void)snprintf(text, sizeof(text),
                           "node %" PRIu32 " did not persist cluster version %" PRIu32
                           " in time: check its disk, then retry the upgrade",
                           node->id.v, upgrade->version);
        } else {
            (void)snprintf(text, sizeof(text),
                           "node %" PRIu32
                           " is unreachable: start it, or exclude it (--without %" PRIu32
                           ") if it is permanently lost, or is encrypted and waits to join",
                           node->id.v, node->id.v);
        }
        break;
    }
    admin__fail(call, STATUS_FAILED_PRECONDITION, NULL, text);
}

static void upgraded(struct node_upgrade_call *upgrade, enum status status, struct slice text) {
    struct admin_call *call = ((struct upgrade *)upgrade)->admin;
    if (status == STATUS_OK) {
        admin__wait(call, is_raised, reply);
    } else if (status == STATUS_FAILED_PRECONDITION && text.size == 0) {
        fail_by_node(call, upgrade);
    } else {
        struct rpc_error error = {.status = status, .message = text};
        admin__fail_with(call, error);
    }
}

void admin__cluster_upgrade(struct admin_call *call) {
    const Lightcone__V1__ClusterUpgradeRequest *request = (const void *)call->request;
    struct catalog *catalog = node_core_catalog(admin__core(call));
    call->version = node_is_migrating(call->admin->node) ? CLUSTER_VERSION_MIN
                                                         : node_spoken_version(call->admin->node);
    if (catalog_cluster_version(catalog) >= call->version) {
        admin__wait(call, is_raised, reply);
        return;
    }
    for (size_t i = 0; i < request->n_without; i++) {
        const struct node_id node = {request->without[i]};
        char text[UPGRADE_TEXT_SIZE];
        if (catalog_node(catalog, node) == NULL) {
            (void)snprintf(text, sizeof(text), "there is no node %" PRIu32, node.v);
        } else if (node_id_equal(node, node_self(call->admin->node)->id) ||
                   peer_of(call, node).is_heard) {
            (void)snprintf(text, sizeof(text),
                           "node %" PRIu32 " is alive and cannot be excluded; if it "
                           "hangs, kill its process and try again",
                           node.v);
        } else {
            continue;
        }
        admin__fail(call, STATUS_INVALID_ARGUMENT, "without", text);
        return;
    }
    struct upgrade *upgrade = admin__alloc(call, sizeof(*upgrade));
    *upgrade = (struct upgrade){.admin = call,
                                .call = {.without = request->without,
                                         .without_count = (uint32_t)request->n_without,
                                         .done = upgraded}};
    if (node_core_upgrade(admin__core(call), &upgrade->call) != STATUS_OK) {
        admin__fail(call, STATUS_FAILED_PRECONDITION, NULL,
                    "an upgrade is already in progress on this node");
    }
}
