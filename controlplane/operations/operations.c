// SPDX-License-Identifier: Apache-2.0
// What a node remembers of nodes and shards. Every node keeps it, so the next leader of the
// catalog continues with the silences and cooldowns that it has seen itself, and no wall clock
// counts.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_recovery.h"

#include <string.h>

#define MS         INT64_C(1000000)
#define SILENT_NS  (5 * OPERATIONS_SECOND)
#define SUSPECT_NS (30 * OPERATIONS_SECOND)
#define FAR_NS     UINT64_C(10000000)
// Load delays replies too, but only distance delays all of them.
#define FAR_AFTER_NS (10 * OPERATIONS_SECOND)
#define ASLEEP_NS    (3 * OPERATIONS_SECOND)
#define STARTING_NS  (10 * OPERATIONS_SECOND)

struct operations *operations_create(struct node_id self, const struct catalog *catalog,
                                     uint64_t now_ns) {
    struct operations *made = mem_alloc(sizeof(*made));
    made->self = self;
    made->catalog = catalog;
    made->now_ns = (int64_t)now_ns;
    made->started_ns = made->now_ns;
    made->awake_ns = made->now_ns;
    made->even_ns = made->now_ns;
    return made;
}

void operations_destroy(struct operations *self) {
    if (self == NULL) { return; }
    mem_free(self->shards);
    mem_free(self->deleted);
    mem_free(self->merges);
    mem_free(self->cold.shards);
    mem_free(self);
}

int64_t operations__setting_ns(const struct operations *self, enum catalog_key key) {
    return (int64_t)catalog_setting(self->catalog, key) * MS;
}

const struct catalog_keyspace *operations__keyspace(const struct operations *self,
                                                    const struct shard_descriptor *shard) {
    return catalog_keyspace_by_key(self->catalog, bytes_slice(shard->start));
}

// --- Nodes --------------------------------------------------------------------------------------

uint32_t operations__node_position(const struct operations *self, struct node_id id) {
    // Until a node is removed, they are usually in the order of their ids.
    if (id.v - 1 < self->node_count && node_id_equal(self->nodes[id.v - 1].id, id)) {
        return id.v - 1;
    }
    uint32_t at = 0;
    while (at < self->node_count && !node_id_equal(self->nodes[at].id, id)) {
        at++;
    }
    return at;
}

const struct operations_node *operations__node(const struct operations *self, struct node_id id) {
    static const struct operations_node blank;
    const uint32_t at = operations__node_position(self, id);
    return at < self->node_count ? &self->nodes[at] : &blank;
}

// Returns NULL for a node that the catalog lacks.
static struct operations_node *keep_node(struct operations *self, struct node_id id, int64_t now) {
    const uint32_t at = operations__node_position(self, id);
    if (at < self->node_count) { return &self->nodes[at]; }
    if (at == CATALOG_NODES_MAX || catalog_node(self->catalog, id) == NULL) { return NULL; }
    self->nodes[self->node_count++] = (struct operations_node){
        .id = id, .heard_ns = now, .broken_ns = now, .unfit_ns = now, .near_ns = now};
    return &self->nodes[at];
}

uint32_t operations_boot(const struct operations *self, struct node_id node) {
    return operations__node(self, node)->health.boot;
}

int64_t operations__suspect_ns(const struct operations *self) {
    const int64_t half = operations__setting_ns(self, CATALOG_KEY_NODES_DEAD_AFTER_MS) / 2;
    return half < SUSPECT_NS ? half : SUSPECT_NS;
}

static int64_t silent_ns(const struct operations *self) {
    const int64_t suspect = operations__suspect_ns(self);
    return suspect < SILENT_NS ? suspect : SILENT_NS;
}

int64_t operations__silence_ns(const struct operations *self, struct node_id id) {
    const struct operations_node *node = operations__node(self, id);
    if (node->id.v == 0 || self->now_ns - self->awake_ns < silent_ns(self)) { return 0; }
    return self->now_ns > node->heard_ns ? self->now_ns - node->heard_ns : 0;
}

bool operations__is_alive(const struct operations *self, struct node_id id) {
    const struct operations_node *node = operations__node(self, id);
    return node->was_heard && self->now_ns - node->heard_ns < silent_ns(self);
}

bool operations__is_drained(const struct operations *self, const struct catalog_node *node) {
    return node->state == CATALOG_NODE_DRAINED &&
           operations_boot(self, node->id) <= node->intent.boot;
}

bool operations__may_lead(const struct operations *self, const struct catalog_node *node) {
    const struct operations_node *known = operations__node(self, node->id);
    return !catalog_node_departs(node) && !operations__is_drained(self, node) &&
           known->health.boot != 0 && self->now_ns - known->reported_ns < ASLEEP_NS &&
           known->health.fault == OPERATIONS_HEALTHY;
}

// --- Shards -------------------------------------------------------------------------------------

static uint32_t shard_position(const struct operations *self, struct shard_id id) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->shard_count, self->shards[at].id.v < id.v);
    return at;
}

struct operations_shard *operations__find_shard(const struct operations *self, struct shard_id id) {
    const uint32_t at = shard_position(self, id);
    return at < self->shard_count && self->shards[at].id.v == id.v ? &self->shards[at] : NULL;
}

const struct operations_shard *operations__shard(const struct operations *self,
                                                 struct shard_id id) {
    static const struct operations_shard blank;
    const struct operations_shard *found = operations__find_shard(self, id);
    return found != NULL ? found : &blank;
}

uint32_t operations_size_mib(const struct operations *self, struct shard_id shard) {
    return operations__shard(self, shard)->mib;
}

static uint32_t voters_of(const struct shard_descriptor *shard) {
    uint32_t sum = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        sum += shard->replicas[i].role == SHARD_VOTER;
    }
    return sum;
}

// A shard that has moved before this node first sees it may have been placed by hand a moment ago.
// The exception is one that a split has just made.
static struct operations_shard *keep_shard(struct operations *self,
                                           const struct shard_descriptor *shard) {
    struct operations_shard *found = operations__find_shard(self, shard->id);
    if (found != NULL) { return found; }
    ARRAY_RESERVE(self->shards, self->shard_count, self->shard_capacity, 16);
    const uint32_t at = shard_position(self, shard->id);
    memmove(&self->shards[at + 1], &self->shards[at],
            (self->shard_count++ - at) * sizeof(*self->shards));
    const bool split_off = shard->epoch > 1 && self->now_ns - self->started_ns > STARTING_NS;
    const uint64_t config_epoch = split_off ? shard->config_epoch : 1;
    self->shards[at] = (struct operations_shard){
        .id = shard->id,
        .config_epoch = config_epoch,
        .voters = shard->config_epoch == config_epoch ? voters_of(shard) : 0,
        .leader = shard->leader,
        .affinity.harmless_ns = self->now_ns};
    if (split_off && shard->split_off) { operations__inherit_load(self, shard); }
    return &self->shards[at];
}

static uint64_t member_digest(struct node_id node, enum shard_role role) {
    return hash64_u64((uint64_t)node.v * SHARD_ROLE_COUNT + role);
}

void operations__steered(struct operations *self, const struct catalog_place_shard *place) {
    struct operations_shard *known = operations__find_shard(self, place->shard);
    if (known == NULL) { return; }
    known->steered = 0;
    uint32_t voters = 0;
    for (uint32_t i = 0; i < place->target_count; i++) {
        voters += place->targets[i].role == SHARD_VOTER;
        known->steered += member_digest(place->targets[i].node, place->targets[i].role);
    }
    known->reduced &= voters <= known->voters;  // a repair has begun
}

static void observe_members(const struct operations *self, const struct shard_descriptor *shard,
                            struct operations_shard *known) {
    if (shard->config_epoch <= known->config_epoch || shard->target_count > 0) { return; }
    uint64_t digest = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        digest += member_digest(shard->replicas[i].node, shard->replicas[i].role);
    }
    if (self->now_ns - self->started_ns > STARTING_NS) {
        known->epoch_before_move = known->config_epoch;
    }
    known->config_epoch = shard->config_epoch;
    known->moved = true;
    known->moved_ns = self->now_ns;
    struct shard_recovery recovery;
    const bool recovered = shard_recovery_of(shard, &recovery);
    const uint32_t voters = voters_of(shard);
    if (voters != known->voters) {
        known->reduced = known->voters == 0 ? !recovered && voters < OPERATIONS_DOMAINS_MIN
                                            : voters < known->voters;
        known->voters = voters;
    }
    // Neither a recovery nor the learner that follows it is an operator's placement.
    if (recovered && shard->config_epoch - recovery.epoch <= 1) {
        known->ordered = 0;
        known->reduced = false;
    } else if (digest != known->steered) {
        known->ordered = shard->map_version;
        known->ordered_ns = self->now_ns;
    }
    known->steered = 0;
}

static void observe_leader(const struct operations *self,
                           const struct operations_replicas *replicas,
                           struct operations_shard *known) {
    uint64_t term = 0;
    const struct node_id leader = replicas->leader(replicas->ctx, known->id, &term);
    known->led_here = node_id_equal(leader, self->self);
    if (leader.v == 0) { return; }
    const uint64_t earlier_version = known->seen_version;
    known->seen_version = catalog_version(self->catalog);
    if (term == known->term) { return; }
    const bool first = known->term == 0 && node_id_equal(leader, known->leader);
    known->previous = first ? (struct node_id){0} : known->leader;
    known->leader = leader;
    known->term = term;
    known->led_ns = self->now_ns;
    known->led_version = earlier_version;
}

// --- Broken links
// A node without replicas may still forward the traffic of two others whose link is broken. If it
// is the last one that can, decommissioning it would partition them.

// A node is silent until its detour works, and a leaving one may still have replicas.
static bool needs_links(const struct catalog_node *node) {
    return node->state != CATALOG_NODE_DECOMMISSIONED && node->state != CATALOG_NODE_DEAD;
}

static bool connects(const struct operations_replicas *replicas, struct node_id via,
                     struct node_id a, struct node_id b) {
    return !node_id_equal(via, a) && !node_id_equal(via, b) &&
           !replicas->is_link_broken(replicas->ctx, via, a) &&
           !replicas->is_link_broken(replicas->ctx, via, b);
}

static bool has_lasting_detour(const struct operations *self,
                               const struct operations_replicas *replicas, struct node_id a,
                               struct node_id b) {
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        const struct catalog_node *via = catalog_node_at(self->catalog, i);
        if (operations__is_alive(self, via->id) && !catalog_node_departs(via) &&
            connects(replicas, via->id, a, b)) {
            return true;
        }
    }
    return false;
}

// Sets `ends` to a broken link that the leaving node bypasses and no remaining node can, or to 0.
static void find_bypass(const struct operations *self, const struct operations_replicas *replicas,
                        const struct catalog_node *node, struct node_id ends[2]) {
    ends[0].v = ends[1].v = 0;
    if (node->state != CATALOG_NODE_LEAVING || !operations__is_alive(self, node->id) ||
        replicas->is_link_broken == NULL ||
        catalog_setting(self->catalog, CATALOG_KEY_DETOURS) == 0) {
        return;
    }
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        const struct catalog_node *a = catalog_node_at(self->catalog, i);
        for (uint32_t k = 0; k < i && needs_links(a); k++) {
            const struct catalog_node *b = catalog_node_at(self->catalog, k);
            if (needs_links(b) && replicas->is_link_broken(replicas->ctx, a->id, b->id) &&
                connects(replicas, node->id, a->id, b->id) &&
                !has_lasting_detour(self, replicas, a->id, b->id)) {
                ends[0] = b->id;
                ends[1] = a->id;
                return;
            }
        }
    }
}

// --- Events -------------------------------------------------------------------------------------

// Forgets the nodes that have left the catalog.
static void forget_removed(struct operations *self) {
    if (self->removal_version == catalog_removal_version(self->catalog)) { return; }
    self->removal_version = catalog_removal_version(self->catalog);
    for (uint32_t i = self->node_count; i > 0; i--) {
        if (catalog_node(self->catalog, self->nodes[i - 1].id) != NULL) { continue; }
        self->nodes[i - 1] = self->nodes[--self->node_count];
    }
}

// Forgets erased and merged shards. Every shard of the catalog must have a record.
static void forget_shards(struct operations *self) {
    if (self->shard_count == catalog_shard_count(self->catalog)) { return; }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (catalog_shard(self->catalog, self->shards[i].id) == NULL) { continue; }
        self->shards[kept++] = self->shards[i];
    }
    self->shard_count = kept;
}

void operations_look(struct operations *self, const struct operations_replicas *replicas,
                     uint64_t now_ns) {
    if ((int64_t)now_ns - self->now_ns > ASLEEP_NS) { self->awake_ns = (int64_t)now_ns; }
    self->now_ns = (int64_t)now_ns;
    forget_removed(self);
    operations__observe_deleted(self);
    operations__forget_merges(self);
    operations__record_peaks(self);
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        const struct catalog_node *node = catalog_node_at(self->catalog, i);
        struct operations_node *known = keep_node(self, node->id, self->now_ns);
        if (known == NULL) { continue; }
        if (!operations__is_alive(self, node->id)) { known->broken_ns = self->now_ns; }
        if (!operations__may_lead(self, node)) { known->unfit_ns = self->now_ns; }
        find_bypass(self, replicas, node, known->bypasses);
        if (replicas->round_trip_ns == NULL ||
            replicas->round_trip_ns(replicas->ctx, node->id) < FAR_NS) {
            known->near_ns = self->now_ns;
        }
        known->is_far = self->now_ns - known->near_ns >= FAR_AFTER_NS;
    }
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        struct operations_shard *known = keep_shard(self, shard);
        observe_members(self, shard, known);
        observe_leader(self, replicas, known);
        operations__observe_load(self, shard, known);
        operations__observe_split(self, shard, known);
    }
    forget_shards(self);
}

static void note_heard(struct operations_node *node, int64_t at_ns) {
    if (node == NULL || (node->was_heard && at_ns <= node->heard_ns)) { return; }
    node->was_heard = true;
    node->heard_ns = at_ns;
}

void operations_hear(struct operations *self, struct node_id from,
                     const struct operations_heartbeat *heartbeat, uint64_t now_ns) {
    const int64_t now = (int64_t)now_ns;
    struct operations_node *node = keep_node(self, from, now);
    if (node == NULL || heartbeat->health.boot < node->health.boot) { return; }
    if (heartbeat->health.boot > node->health.boot) {
        node->broken_ns = now;
        node->unfit_ns = now;
    }
    node->health = heartbeat->health;
    node->reported_ns = now;
    node->step_count = heartbeat->step_count;
    memcpy(node->steps, heartbeat->steps, heartbeat->step_count * sizeof(*heartbeat->steps));
    note_heard(node, now);
    const struct shard_descriptor *group = catalog_shard(self->catalog, SHARD_CATALOG);
    const bool own = node_id_equal(from, self->self);
    const bool witness = own || (group != NULL && shard_descriptor_has_node(group, from));
    node->hears_us = own;
    for (uint32_t i = 0; i < heartbeat->heard_count; i++) {
        const struct operations_heard *heard = &heartbeat->heard[i];
        const int64_t ago_ns = heard->ago_ms * MS;
        if (witness) { note_heard(keep_node(self, heard->node, now), now - ago_ns); }
        if (node_id_equal(heard->node, self->self) && ago_ns < SILENT_NS) { node->hears_us = true; }
    }
    for (uint32_t i = 0; i < heartbeat->size_count; i++) {
        struct operations_shard *shard = operations__find_shard(self, heartbeat->sizes[i].shard);
        if (shard != NULL) {
            shard->affinity.reporter = from;
            shard->mib = heartbeat->sizes[i].mib;
        }
    }
    operations__hear_load(self, node, heartbeat);
    operations__hear_moves(self, heartbeat);
}
