// SPDX-License-Identifier: Apache-2.0
// Bootstraps a cluster: stores its ID and its members in this node's identity, then welcomes them.
// By default it waits for all seeds, because the catalog's group would otherwise start too small.
#include "api/node/node_internal.h"
#include "controlplane/catalog/catalog_host.h"

#include <string.h>

enum { MEMBERS_DEFAULT = 3 };

// --- Seeds

static bool is_connected(const struct node *self, const struct node_joiner *joiner) {
    return transport_connection_hello(self->transport, joiner->connection) != NULL;
}

static const struct node_joiner *joiner_at(const struct node *self, uint32_t place) {
    const struct transport_hello *hello =
        transport_connection_hello(self->transport, self->join_dialled[place]);
    for (uint32_t i = 0; hello != NULL && i < self->joiner_count; i++) {
        const struct node_joiner *joiner = &self->joiners[i];
        if (joiner->self.incarnation == hello->incarnation && is_connected(self, joiner)) {
            return joiner;
        }
    }
    return NULL;
}

static enum node_seed seed_at(const struct node *self, uint32_t place) {
    if (strcmp(self->options.join[place], self->self.peer_address) == 0) { return NODE_SEED_SELF; }
    const struct transport_hello *hello =
        transport_connection_hello(self->transport, self->join_dialled[place]);
    if (hello == NULL) { return self->join_ended[place]; }
    if (hello->node.v != 0) { return NODE_SEED_TAKEN; }
    return joiner_at(self, place) != NULL ? NODE_SEED_READY : NODE_SEED_NOT_JOINING;
}

// Returns the address of the first seed in that state, or NULL.
static const char *find_seed(const struct node *self, enum node_seed state) {
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        if (seed_at(self, i) == state) { return self->options.join[i]; }
    }
    return NULL;
}

static uint32_t count_connected(const struct node *self) {
    uint32_t count = 1;
    for (uint32_t i = 0; i < self->joiner_count; i++) {
        count += is_connected(self, &self->joiners[i]);
    }
    return count;
}

uint32_t node_expected_count(const struct node *self) {
    uint32_t asked = self->cluster.member_count;
    uint32_t named = 1;
    for (uint32_t i = 0; i < self->joiner_count; i++) {
        asked += join_find(&self->cluster, self->joiners[i].self.incarnation) == NULL;
    }
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        named += seed_at(self, i) != NODE_SEED_SELF;
    }
    return asked > named ? asked : named;
}

// Returns the newest version supported by all nodes that have asked to join.
static uint32_t common_version(const struct node *self) {
    uint32_t version = node_spoken_version(self);
    for (uint32_t i = 0; i < self->joiner_count; i++) {
        if (self->joiners[i].version < version) { version = self->joiners[i].version; }
    }
    return version;
}

static enum status check(const struct node *self, uint32_t replicas, struct err *err) {
    if (self->cluster.self.v != 0) {
        return err_set(err, STATUS_ALREADY_EXISTS, "this node already belongs to a cluster");
    }
    const char *taken = find_seed(self, NODE_SEED_TAKEN);
    const char *silent = find_seed(self, NODE_SEED_SILENT);
    const char *not_joining = find_seed(self, NODE_SEED_NOT_JOINING);
    if (taken != NULL) {
        return err_set(err, STATUS_ALREADY_EXISTS,
                       "the node at %s (listed in `join`) belongs to a cluster already; this node "
                       "will join that cluster once it has a quorum",
                       taken);
    }
    const char *incompatible = find_seed(self, NODE_SEED_INCOMPATIBLE);
    if (incompatible != NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the node at %s (listed in `join`) has no cluster version in common with "
                       "this node; upgrade the older of the two",
                       incompatible);
    }
    if (self->keyring != NULL && common_version(self) < IDENTITY_ENCRYPTED_VERSION) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "encryption needs cluster version %d, but a node that has asked to join "
                       "supports only %u; upgrade that node",
                       IDENTITY_ENCRYPTED_VERSION, common_version(self));
    }
    if (replicas != 0 && (replicas % 2 == 0 || replicas > SHARD_REPLICAS_MAX)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%u is not an odd number from 1 to %d",
                       replicas, SHARD_REPLICAS_MAX);
    }
    if (replicas == 0 && (silent != NULL || not_joining != NULL)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the node at %s (listed in `join`) %s; to initialize the cluster without "
                       "it, set the number of catalog replicas with --replicas N",
                       silent != NULL ? silent : not_joining,
                       silent != NULL ? "is silent" : "does not list this node in its own `join`");
    }
    if (count_connected(self) < replicas) {
        return err_set(
            err, STATUS_FAILED_PRECONDITION,
            "replicas: %u requested, but only %u of the nodes (including this one) responded%s%s",
            replicas, count_connected(self), silent != NULL ? "; unreachable: " : "",
            silent != NULL ? silent : "");
    }
    return node__check_not_yielding(self, err);
}

bool node_init_waits(const struct node *self, uint32_t replicas) {
    const enum status st = check(self, replicas, NULL);
    return st == STATUS_FAILED_PRECONDITION ||
           (st == STATUS_OK && find_seed(self, NODE_SEED_SILENT) != NULL);
}

enum status node_init_propose(struct node *self, uint32_t replicas, struct err *err) {
    const enum status st = check(self, replicas, err);
    if (st == STATUS_OK) { node__consent_ask(self); }
    return st;
}

bool node_init_awaits_consent(const struct node *self) {
    return self->cluster.self.v == 0 && (node__check_not_yielding(self, NULL) != STATUS_OK ||
                                         node__check_consent(self, NULL) != STATUS_OK);
}

// --- Members

static void random_cluster_id(struct cluster_id *out) {
    uint64_t bits[2] = {loop_entropy(), loop_entropy()};
    memcpy(out->v, bits, sizeof(out->v));
}

static void add_member(struct join_cluster *cluster, const struct catalog_node *node) {
    struct join_member *member = &cluster->members[cluster->member_count++];
    member->id = (struct node_id){cluster->member_count};
    member->incarnation = node->incarnation;
    memcpy(member->peer_address, node->peer_address, sizeof(member->peer_address));
}

static bool share_host(const struct catalog_node *a, const struct catalog_node *b) {
    return slice_equal(catalog_host_name(a), catalog_host_name(b));
}

static bool is_on_member_host(const struct node *self, const struct join_cluster *cluster,
                              const struct catalog_node *node) {
    for (uint32_t i = 0; i < self->joiner_count; i++) {
        const struct catalog_node *other = &self->joiners[i].self;
        if (join_find(cluster, other->incarnation) != NULL && share_host(other, node)) {
            return true;
        }
    }
    return share_host(&self->self, node);
}

// Ids follow the order of the join list, then that of arrival.
static void add_members(const struct node *self, struct join_cluster *cluster, uint32_t replicas,
                        bool may_share_host) {
    const uint32_t seeds = self->options.join_count;
    for (uint32_t i = 0; i < seeds + self->joiner_count && cluster->member_count < replicas; i++) {
        const struct node_joiner *joiner =
            i < seeds ? joiner_at(self, i) : &self->joiners[i - seeds];
        if (joiner != NULL && is_connected(self, joiner) &&
            join_find(cluster, joiner->self.incarnation) == NULL &&
            (may_share_host || !is_on_member_host(self, cluster, &joiner->self))) {
            add_member(cluster, &joiner->self);
        }
    }
}

enum status node_init_cluster(struct node *self, uint32_t replicas, struct err *err) {
    enum status st = check(self, replicas, err);
    if (st == STATUS_OK) { st = node__check_consent(self, err); }
    if (st != STATUS_OK) { return st; }
    if (replicas == 0) {
        replicas = count_connected(self) >= MEMBERS_DEFAULT ? MEMBERS_DEFAULT : 1;
    }
    struct join_cluster cluster = {.self = {1}, .founded_version = common_version(self)};
    cluster.version = cluster.founded_version;
    random_cluster_id(&cluster.cluster);
    add_member(&cluster, &self->self);
    add_members(self, &cluster, replicas, false);
    add_members(self, &cluster, replicas, true);
    st = node__take_identity(self, &cluster, err);
    for (uint32_t i = 0; st == STATUS_OK && i < self->joiner_count; i++) {
        const struct join_member *member =
            join_find(&self->cluster, self->joiners[i].self.incarnation);
        if (member != NULL) { node__send_welcome(self, self->joiners[i].connection, member->id); }
    }
    return st;
}
