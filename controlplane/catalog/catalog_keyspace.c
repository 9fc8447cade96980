// SPDX-License-Identifier: Apache-2.0
// Applies CREATE_KEYSPACE. Every replica must place the shards alike, so load is counted from the
// replicated shards, and the command lists the nodes that its proposer found unfit.
#include "controlplane/catalog/catalog_host.h"
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_options.h"
#include "controlplane/placement/placement.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/plural.h"

#include <string.h>

enum { PREFIX_SPACE = 1 << 16, PREFIX_SPACE_SIZE = 2 };

// Nodes in order of preference. A voter that may return is worth more than none.
enum tier {
    TIER_FIT,
    TIER_UNFIT,
    TIER_DRAINED,
    TIER_SUSPECT,
    TIER_DEAD,
    TIER_LEAVING,
    TIER_EXCLUDED
};

bool catalog__is_placed_creation(const struct catalog_create_keyspace *command) {
    return command->policy.voters != 0 || command->unfit_count > 0 || command->homes[0] != '\0';
}

static bool is_unfit(const struct catalog_create_keyspace *command, struct node_id node) {
    return catalog_is_among(node, command->unfit, command->unfit_count);
}

static enum tier tier_of(const struct catalog *self, const struct catalog_create_keyspace *command,
                         const struct catalog_node *node) {
    const char *allowed = command->policy.allowed;
    if (allowed[0] != '\0' &&
        catalog_region_place(allowed, slice_from_string(node->region)) == CATALOG_REGIONS_MAX) {
        return TIER_EXCLUDED;
    }
    if (node->state == CATALOG_NODE_LIVE) {
        return is_unfit(command, node->id) ? TIER_UNFIT : TIER_FIT;
    }
    if (catalog__legacy_uses_only_live_nodes(self)) { return TIER_EXCLUDED; }
    if (node->state == CATALOG_NODE_DRAINED) { return TIER_DRAINED; }
    if (node->state == CATALOG_NODE_SUSPECT) { return TIER_SUSPECT; }
    if (node->state == CATALOG_NODE_LEAVING && !node->fenced) { return TIER_LEAVING; }
    return node->state == CATALOG_NODE_DEAD ? TIER_DEAD : TIER_EXCLUDED;
}

static struct placement_node candidate(const struct catalog *self,
                                       const struct catalog_create_keyspace *command,
                                       const struct catalog_node *node) {
    const struct slice region = slice_from_string(node->region);
    const bool has_hosts = self->cluster_version >= CLUSTER_VERSION_HOST_DOMAINS;
    return (struct placement_node){.id = node->id,
                                   .region = region,
                                   .zone = slice_from_string(node->zone),
                                   .host = has_hosts ? catalog_host_of(self, node) : SLICE_EMPTY,
                                   .leader_rank =
                                       is_unfit(command, node->id)
                                           ? CATALOG_REGIONS_MAX + 1
                                           : catalog_region_place(command->policy.leaders, region)};
}

// Takes all fit nodes, and others only until there are `wanted`.
static uint32_t catalog_placement_nodes(const struct catalog *self,
                                        const struct catalog_create_keyspace *command,
                                        uint32_t wanted,
                                        struct placement_node out[CATALOG_NODES_MAX]) {
    uint32_t count = 0;
    for (enum tier tier = TIER_FIT; tier <= TIER_DEAD; tier++) {
        for (uint32_t i = 0; i < self->node_count && (tier == TIER_FIT || count < wanted); i++) {
            const struct catalog_node *node = &self->nodes[i];
            if (tier_of(self, command, node) == tier) {
                out[count++] = candidate(self, command, node);
            }
        }
    }
    return count;
}

static bool may_be_down(const struct catalog_create_keyspace *command,
                        const struct catalog_node *node) {
    return is_unfit(command, node->id) || node->state == CATALOG_NODE_SUSPECT ||
           node->state == CATALOG_NODE_DEAD;
}

// A shard that starts without a quorum can never move. Working nodes that are drained or leaving
// therefore replace the worst candidates until there is one.
static void secure_quorum(const struct catalog *self, const struct catalog_create_keyspace *command,
                          struct placement_node *nodes, uint32_t count) {
    if (catalog__legacy_creates_without_quorum(self)) { return; }
    for (const struct catalog_node *spare = self->nodes; spare < self->nodes + self->node_count;
         spare++) {
        bool usable =
            tier_of(self, command, spare) != TIER_EXCLUDED && !may_be_down(command, spare);
        uint32_t down = 0;
        uint32_t worst = 0;
        for (uint32_t i = 0; i < count; i++) {
            usable &= !node_id_equal(nodes[i].id, spare->id);
            if (!may_be_down(command, catalog_node(self, nodes[i].id))) { continue; }
            down++;
            worst = i;
        }
        if (2 * down < count) { return; }
        if (usable) { nodes[worst] = candidate(self, command, spare); }
    }
}

static void catalog_count_load(const struct catalog *self, struct placement_node *nodes,
                               uint32_t node_count) {
    for (uint32_t n = 0; n < node_count; n++) {
        for (uint32_t i = 0; i < self->shard_count; i++) {
            const struct shard_descriptor *shard = &self->shards[i];
            if (!shard_descriptor_has_node(shard, nodes[n].id) &&
                shard_descriptor_target(shard, nodes[n].id) == NULL) {
                continue;
            }
            nodes[n].replica_count++;
            if (node_id_equal(shard->leader, nodes[n].id)) { nodes[n].leader_count++; }
        }
    }
}

static void catalog_put_big_endian(uint8_t *out, uint32_t value, size_t size) {
    for (size_t i = 0; i < size; i++) {
        out[i] = (uint8_t)(value >> (8 * (size - 1 - i)));
    }
}

// Boundary `i` of the keyspace's shards as a full key: 0 is the start of the keyspace, `count` the
// start of the next one.
static struct bytes *catalog_boundary(const struct catalog_create_keyspace *command,
                                      uint32_t keyspace, uint32_t i, uint32_t count) {
    uint8_t even[PREFIX_SPACE_SIZE];
    struct slice user_key = SLICE_EMPTY;
    if (i > 0 && i < count && command->split_count > 0) {
        user_key = command->splits[i - 1];
    } else if (i > 0 && i < count) {
        catalog_put_big_endian(even, (uint32_t)((uint64_t)i * PREFIX_SPACE / count), sizeof(even));
        user_key = slice_make(even, sizeof(even));
    }
    struct bytes *key = bytes_create(SHARD_KEYSPACE_PREFIX_SIZE + user_key.size);
    (void)shard_full_key(i == count ? keyspace + 1 : keyspace, user_key, key->data);
    return key;
}

static uint32_t count_shards(const struct catalog_create_keyspace *command) {
    return command->split_count > 0 ? command->split_count + 1 : command->shard_count;
}

void catalog__create_shards(struct catalog *self, const struct catalog_create_keyspace *command,
                            const struct catalog_keyspace *keyspace) {
    const uint32_t count = count_shards(command);
    struct placement_node nodes[CATALOG_NODES_MAX];
    uint32_t node_count = catalog_placement_nodes(self, command, keyspace->replicas, nodes);
    secure_quorum(self, command, nodes, node_count);
    catalog_count_load(self, nodes, node_count);
    struct bytes *start = catalog_boundary(command, keyspace->id, 0, count);
    for (uint32_t i = 0; i < count; i++) {
        struct bytes *end = catalog_boundary(command, keyspace->id, i + 1, count);
        struct shard_descriptor shard = {.id = {self->next_shard++},
                                         .start = start,
                                         .end = end,
                                         .epoch = 1,
                                         .config_epoch = 1,
                                         .map_version = keyspace->version,
                                         .replica_count = keyspace->replicas};
        struct node_id chosen[SHARD_REPLICAS_MAX];
        enum status st = placement_choose(nodes, node_count, keyspace->replicas, chosen);
        ASSERT(st == STATUS_OK);
        for (uint32_t k = 0; k < keyspace->replicas; k++) {
            shard.replicas[k] =
                (struct shard_replica){.node = chosen[k], .role = SHARD_VOTER, .incarnation = 1};
        }
        shard.leader = chosen[0];
        st = catalog__put_shard(self, &shard);
        ASSERT(st == STATUS_OK);
        bytes_unref(start);
        start = end;
    }
    bytes_unref(start);
}

enum status catalog__check_room(const struct catalog *self,
                                const struct catalog_create_keyspace *command, uint32_t copies,
                                struct err *err) {
    const uint32_t shard_count = copies * count_shards(command);
    if (self->keyspace_count + copies > CATALOG_KEYSPACES_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "keyspaces: a cluster can have at most %d",
                       CATALOG_KEYSPACES_MAX);
    }
    if (self->shard_count + shard_count > CATALOG_SHARDS_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "shards: cannot add %u to the existing %u; a cluster can have at most %d",
                       shard_count, self->shard_count, CATALOG_SHARDS_MAX);
    }
    return STATUS_OK;
}

uint32_t catalog_creation_voters(const struct catalog_create_keyspace *command) {
    if (command->replicas != 0) { return command->replicas; }
    return command->policy.voters != 0 ? command->policy.voters : CATALOG_REPLICAS_DEFAULT_MAX;
}

// Unless the command names a number, it is the largest odd one that the nodes can hold.
enum status catalog__decide_replicas(const struct catalog *self,
                                     const struct catalog_create_keyspace *command, uint32_t *out,
                                     struct err *err) {
    struct placement_node nodes[CATALOG_NODES_MAX];
    *out = catalog_creation_voters(command);
    const uint32_t live = catalog_placement_nodes(self, command, *out, nodes);
    while (command->replicas == 0 && *out > live && *out > 1) {
        *out -= 2;
    }
    if (*out <= live) { return STATUS_OK; }
    if (command->policy.allowed[0] != '\0') {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "replicas: %u requested, but the allowed regions have %u node%s", *out, live,
                       plural(live));
    }
    return err_set(err, STATUS_FAILED_PRECONDITION, "replicas: %u wanted, but %u %s live", *out,
                   live, live == 1 ? "node is" : "nodes are");
}

uint32_t catalog__fit_node_count(const struct catalog *self,
                                 const struct catalog_create_keyspace *command) {
    struct placement_node nodes[CATALOG_NODES_MAX];
    return catalog_placement_nodes(self, command, 0, nodes);
}

enum status catalog__refuse_record_ttl(struct err *err) {
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "ttl: not supported in an etcd keyspace, because an expiry has no revision; "
                   "attach the keys to a lease instead");
}

static enum status check_mode(const struct catalog *self,
                              const struct catalog_create_keyspace *command, struct err *err) {
    if (command->homes[0] != '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "an active-active keyspace cannot be strict, because its regions commit "
                       "independently; choose one of the two");
    }
    if (command->mode == SHARD_RECORD_TAG && command->ttl_ms != 0) {
        return catalog__refuse_record_ttl(err);
    }
    if (self->next_keyspace > SHARD_MODE_SERIAL_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "the cluster has no ids left for strict keyspaces; use a new cluster");
    }
    return STATUS_OK;
}

enum status catalog_creation_check(const struct catalog *self,
                                   const struct catalog_create_keyspace *command, struct err *err) {
    enum status st = catalog_create_keyspace_check(command, err);
    if (st == STATUS_OK && command->mode != 0) { st = check_mode(self, command, err); }
    if (st == STATUS_OK && command->homes[0] != '\0') {
        st = catalog__check_regions("homes", command->homes, "", err);
        if (st != STATUS_OK) { return st; }
        st = catalog__check_home_settings("", &command->policy, command->ttl_ms, err);
    }
    if (st == STATUS_OK && command->ttl_ms != 0) { st = catalog_ttl_check(command->ttl_ms, err); }
    if (st == STATUS_OK && shard_has_options(&command->options)) {
        st = catalog__options_check(&command->options, err);
    }
    if (st == STATUS_OK && command->options.manual_compaction) {
        st = catalog__compaction_check(command->mode == SHARD_RECORD_TAG, err);
    }
    if (st != STATUS_OK || !catalog__is_placed_creation(command)) { return st; }
    if (command->policy.voters != 0 && command->policy.voters != catalog_creation_voters(command)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "voters and replicas differ; specify only one of them");
    }
    return catalog_policy_check(&command->policy, err);
}

enum status catalog__apply_create(struct catalog *self,
                                  const struct catalog_create_keyspace *command, uint64_t *out_id,
                                  struct err *err) {
    enum status st = catalog_creation_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    const struct catalog_keyspace *held =
        catalog_keyspace_or_home(self, slice_from_string(command->name));
    if (held != NULL) {
        *out_id = held->id;
        return err_set(err, STATUS_ALREADY_EXISTS, "keyspace \"%s\" already exists", command->name);
    }
    if (command->homes[0] != '\0') { return catalog__create_homes(self, command, out_id, err); }
    st = catalog__check_room(self, command, 1, err);
    if (st != STATUS_OK) { return st; }
    struct catalog_keyspace keyspace = {.id =
                                            shard_mode_keyspace(command->mode, self->next_keyspace),
                                        .retention_ms = CATALOG_RETENTION_MS,
                                        .ttl_ms = command->ttl_ms,
                                        .options = command->options};
    st = catalog__decide_replicas(self, command, &keyspace.replicas, err);
    if (st != STATUS_OK) { return st; }
    // Decided; from here on nothing is refused.
    memcpy(keyspace.name, command->name, sizeof(keyspace.name));
    self->next_keyspace++;
    self->version++;
    keyspace.version = self->version;
    const uint32_t wanted = catalog_creation_voters(command);
    if (command->policy.voters != 0) {
        keyspace.policy = command->policy;
        keyspace.policy.version = self->version;
    } else if (keyspace.replicas < wanted) {
        keyspace.policy = (struct catalog_policy){.version = self->version, .voters = wanted};
    }
    // Not shard_is_staging: the result of a replayed entry depends only on the prefix.
    keyspace.restored =

        slice_has_prefix(slice_from_string(keyspace.name), SLICE_LITERAL("restoring-"));
    *out_id = keyspace.id;
    st = catalog__put_keyspace(self, &keyspace);
    ASSERT(st == STATUS_OK);
    catalog__create_shards(self, command, &keyspace);
    return STATUS_OK;
}
