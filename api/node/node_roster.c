// SPDX-License-Identifier: Apache-2.0
// node_roster.c - the lines that say which nodes joined and where they listen
// (docs/reference/logs.md).
//
// A node logs itself when it gets its id and at each start, and the others when the
// catalog changes. What the catalog holds when it is first current after a start is not logged.

#include "api/node/node_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/obs/log.h"

static void log_node(const char *event, const struct catalog_node *node, const char *reason) {
    LOG_INFO(event, LOG_U64("node", node->id.v), LOG_STR("reason", reason),
             LOG_STR("peer", node->peer_address), LOG_STR("rpc", node->rpc_address));
}

void node__tell_joined(const struct node *self) {
    struct catalog_node node = self->self;
    node.id = self->cluster.self;
    bool founder = false;
    for (uint32_t i = 0; i < self->cluster.member_count; i++) {
        founder = founder || node_id_equal(self->cluster.members[i].id, node.id);
    }
    log_node("node.joined", &node, founder ? "founded" : "admitted");
}

void node__tell_started(const struct node *self) {
    log_node("node.address", &self->self, "start");
}

static uint64_t addresses_of(const struct catalog_node *node) {
    return hash64(slice_from_string(node->peer_address),
                  hash64(slice_from_string(node->rpc_address), 0));
}

static const struct node_roster_item *find(const struct node_roster *self, struct node_id node) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (node_id_equal(self->items[i].node, node)) { return &self->items[i]; }
    }
    return NULL;
}

void node__roster_turn(struct node *self) {
    const struct catalog *catalog = node_core_catalog(self->core);
    const struct node_roster *before = &self->roster;
    const uint64_t version = catalog_version(catalog);
    if (before->begun ? version == before->version : !node_core_is_current(self->core)) { return; }
    struct node_roster now = {.begun = true, .version = version};
    for (; now.count < catalog_node_count(catalog); now.count++) {
        const struct catalog_node *node = catalog_node_at(catalog, now.count);
        now.items[now.count] = (struct node_roster_item){node->id, addresses_of(node)};
        if (!before->begun || node_id_equal(node->id, self->self.id)) { continue; }
        const struct node_roster_item *known = find(before, node->id);
        if (known == NULL) {
            log_node("node.joined", node, "registered");
        } else if (known->addresses != now.items[now.count].addresses) {
            log_node("node.address", node, "moved");
        }
    }
    self->roster = now;
}
