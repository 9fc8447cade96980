// SPDX-License-Identifier: Apache-2.0
// Recovers as the Admin service does, through any node and under all faults. Recoveries that lose
// entries are the matter of disasters_test.c: no judge of histories holds after one.
#include "tests/sim/losses.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_recover.h"
#include "tests/sim/damage.h"
#include "tests/sim/lasting.h"
#include "tests/sim/store_writer.h"
#include "tests/sim/world.h"

#define STEP_NS   UINT64_C(50000000)
#define BUDGET_NS UINT64_C(2000000000)
enum { DISASTERS_MAX = 2, CRASH_ONE_OF = 6, CRASHES_MAX = 4, KEEP_MS = 300 };

static struct sim_node *some_node(struct sim_losses *self) {
    return &self->world->nodes[prng_below(&self->prng, self->world->plan.node_count)];
}

static bool serves(const struct sim_node *node) {
    return node->up && !sim_node_is_paused(node) && node_core_is_current(node->core);
}

static struct codec_writer writer(struct sim_losses *self) {
    struct codec_writer w;
    buf_reset(&self->call.payload);
    codec_writer_init(&w, &self->call.payload);
    return w;
}

static void propose(struct sim_losses *self, struct sim_node *gateway) {
    self->call.call.kind = COMMAND_CATALOG;
    self->call.budget_ns = BUDGET_NS;
    sim_call_begin(&self->call, gateway, 0);
}

// --- The disaster ---

bool sim_losses_has_majority(const struct sim_world *world, const struct shard_descriptor *shard,
                             uint32_t lost) {
    int32_t margin = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct sim_node *node = sim_world_node(world, shard->replicas[i].node);
        if (shard->replicas[i].role != SHARD_VOTER) { continue; }
        margin += node != NULL && (lost >> node->position & 1) == 0 ? 1 : -1;
    }
    return margin > 0;
}

// A leader may hand its shard to nodes just as they are lost. Then only the logs show the loss.
static bool is_stranded(const struct sim_world *world, const struct shard_descriptor *shard) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        const struct replica *replica =
            node->up ? replica_table_find(node_core_table(node->core), shard->id) : NULL;
        const struct raft_membership *members = replica != NULL ? replica_members(replica) : NULL;
        if (members == NULL || members->config_epoch <= shard->config_epoch) { continue; }
        int32_t margin = 0;
        for (uint32_t k = 0; k < members->count; k++) {
            if (members->members[k].role != RAFT_VOTER) { continue; }
            margin += sim_world_node(world, members->members[k].node) != NULL ? 1 : -1;
        }
        if (margin <= 0) { return true; }
    }
    return false;
}

// A joint configuration also needs its outgoing voters, unless a member has already left it.
static bool is_stuck_joint(const struct sim_world *world, const struct shard_descriptor *shard) {
    if (!shard_descriptor_is_joint(shard)) { return false; }
    int32_t margin = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct sim_node *node = sim_world_node(world, shard->replicas[i].node);
        if (shard->replicas[i].outgoing) { margin += node != NULL ? 1 : -1; }
        if (node == NULL) { continue; }
        if (!node->up) { return false; }
        const struct replica *replica = replica_table_find(node_core_table(node->core), shard->id);
        if (replica != NULL && (replica_is_leader(replica) ||
                                replica_members(replica)->config_epoch > shard->config_epoch)) {
            return false;
        }
    }
    return margin <= 0;
}

bool sim_losses_needs_recovery(const struct sim_world *world,
                               const struct shard_descriptor *shard) {
    return !sim_losses_has_majority(world, shard, 0) ||
           (world->losses.disasters > 0 &&
            (is_stranded(world, shard) || is_stuck_joint(world, shard)));
}

// Tells whether a member that stays has all of the leader's committed entries on its disk.
static bool outlives(const struct sim_world *world, const struct shard_descriptor *shard,
                     uint32_t lost) {
    struct replica_frontiers all[SIM_NODES_MAX] = {0};
    uint64_t last_terms[SIM_NODES_MAX] = {0};
    const struct replica_frontiers *newest = &all[0];
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct replica *replica =
            replica_table_find(node_core_table(world->nodes[i].core), shard->id);
        if (replica == NULL) { continue; }
        // Its node may lack committed entries of the absorbed shard (seed 2030).
        if (replica_has_merge_ahead(replica)) { return false; }
        replica_frontiers(replica, &all[i]);
        last_terms[i] = replica_last_term(replica);
        if (all[i].config_epoch != shard->config_epoch || all[i].health != RAFT_WHOLE ||
            all[i].snapshot_in || all[i].snapshots_out > 0) {
            return false;
        }
        if (all[i].term > newest->term ||
            (all[i].term == newest->term && all[i].role == RAFT_LEADER)) {
            newest = &all[i];
        }
    }
    for (uint32_t i = 0; i < world->plan.node_count && newest->role == RAFT_LEADER; i++) {
        if ((lost >> i & 1) == 0 && last_terms[i] == newest->term &&
            shard_descriptor_has_node(shard, world->nodes[i].id) && all[i].durable == all[i].last &&
            all[i].last >= newest->commit) {
            return true;
        }
    }
    return false;
}

// A keyspace cannot give up its last home. Returns the lowest region that has one, or 0.
static uint32_t spared_region(const struct catalog *catalog) {
    uint32_t lowest = SIM_REGIONS_MAX;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const uint32_t region =
            sim_homes_region(catalog, sim_shard_keyspace(catalog_shard_at(catalog, i)));
        if (region < lowest) { lowest = region; }
    }
    return lowest < SIM_REGIONS_MAX ? lowest : 0;
}

static bool may_lose(const struct sim_world *world, const struct catalog *catalog, uint32_t lost) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (!world->nodes[i].up || world->nodes[i].damaged) { return false; }
    }
    // The catalogue's group may be about to shrink onto just these nodes.
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        if (catalog_node_at(catalog, i)->state == CATALOG_NODE_LEAVING) { return false; }
    }
    // The catalog must keep a quorum, which the two ends of a broken link cannot form alone.
    if (!sim_lasting_stay_connected(world, catalog, lost)) { return false; }
    bool strikes = false;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        const bool keeps = sim_losses_has_majority(world, shard, lost);
        const uint32_t region = sim_homes_region(catalog, sim_shard_keyspace(shard));
        // A home that loses a quorum is given up instead of recovered.
        if (!keeps && region == spared_region(catalog)) { return false; }
        if (!keeps && region != SIM_REGIONS_MAX) { continue; }
        if (shard->target_count > 0 || shard_descriptor_is_joint(shard) ||
            !sim_losses_has_majority(world, shard, 0) || !outlives(world, shard, lost) ||
            (!keeps && shard_id_equal(shard->id, SHARD_CATALOG))) {
            return false;
        }
        strikes = strikes || !keeps;
    }
    return strikes && sim_checks_match_catalog(&world->checks, catalog);
}

static void strike(struct sim_losses *self, const struct catalog *catalog) {
    struct sim_node *const nodes[] = {some_node(self), some_node(self)};
    if (nodes[0] == nodes[1] || sim_swaps_are_placing(self->world) ||
        !may_lose(self->world, catalog, 1U << nodes[0]->position | 1U << nodes[1]->position)) {
        return;
    }
    SIM_NOTE(self->world, NULL, SIM_TRACE_FAULT, "disaster", nodes[0]->id.v, nodes[1]->id.v, 0);
    self->world->seen.faults[SIM_FAULT_DISASTER] = true;
    self->disasters++;
    for (size_t i = 0; i < 2; i++) {
        sim_node_crash(nodes[i]);
        sim_damage_wipe(self->world, nodes[i]);
    }
}

// --- The recovery ---

static void planned(struct node_plan *plan, enum status st, const char *text) {
    struct sim_losses *self = (struct sim_losses *)plan;
    struct sim_node *planner = self->planner;
    (void)text;
    self->planner = NULL;
    if (st != STATUS_OK) { return; }
    SIM_NOTE(self->world, planner, SIM_TRACE_FAULT, "recover", plan->shard.v, plan->layout.count,
             0);
    struct codec_writer w = writer(self);
    codec_put_raw(&w, buf_slice(&plan->command));
    self->recoveries++;
    propose(self, planner);
}

// The planner also waits for a member that only the logs name, since it may have the longest one.
static bool is_member(const struct sim_world *world, const struct shard_descriptor *shard,
                      struct node_id member) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        const struct replica *replica =
            node->up ? replica_table_find(node_core_table(node->core), shard->id) : NULL;
        if (replica != NULL && shard_descriptor_has_node(replica_descriptor(replica), member)) {
            return true;
        }
    }
    return shard_descriptor_has_node(shard, member);
}

static void recover(struct sim_losses *self, const struct catalog *catalog) {
    const uint32_t count = catalog_shard_count(catalog);
    const uint32_t first = (uint32_t)prng_below(&self->prng, count);
    const struct shard_descriptor *shard = NULL;
    struct shard_recovery order;
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *at = catalog_shard_at(catalog, (first + i) % count);
        if (sim_losses_needs_recovery(self->world, at) && !shard_recovery_is_pending(at, &order) &&
            !shard_is_home(sim_shard_keyspace(at))) {
            shard = at;
        }
    }
    struct sim_node *planner = some_node(self);
    if (shard == NULL || !serves(planner)) { return; }
    node_plan_deinit(&self->plan);
    self->plan = (struct node_plan){shard->id, .done = planned};
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id node = catalog_node_at(catalog, i)->id;
        if (sim_world_node(self->world, node) == NULL && is_member(self->world, shard, node)) {
            self->plan.gone.nodes[self->plan.gone.count++] = node;
        }
    }
    self->planner = planner;
    self->planner_core = planner->core;
    node_core_plan(planner->core, &self->plan);
    sim_node_touch(planner);
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_losses *self = &world->losses;
    sim_world_put(world, event, world->now_ns + STEP_NS);
    // A node that stops itself ends no call.
    if (self->planner != NULL && self->planner->core != self->planner_core) {
        self->planner = NULL;
    }
    const struct catalog *catalog = sim_newest_catalog(world);
    if (catalog == NULL || self->planner != NULL || self->call.active) { return; }
    if (!sim_losses_are_recovered(world)) {
        recover(self, catalog);
    } else if (!world->clients_stop && self->disasters < DISASTERS_MAX) {
        strike(self, catalog);
    }
}

bool sim_losses_are_recovered(struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    for (uint32_t i = 0; catalog != NULL && i < catalog_shard_count(catalog); i++) {
        if (sim_losses_needs_recovery(world, catalog_shard_at(catalog, i))) { return false; }
    }
    return catalog != NULL;
}

bool sim_losses_is_outcast(const struct sim_node *node) {
    const struct catalog *catalog = sim_newest_catalog(node->world);
    return catalog != NULL && node->up && catalog_node_is_gone(catalog, node->id);
}

bool sim_losses_has_outcast(const struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (sim_losses_is_outcast(&world->nodes[i])) { return true; }
    }
    return false;
}

// --- The erasure ---

static void count_log(void *ctx, struct shard_id shard, const struct log_bounds *bounds) {
    (void)bounds;
    *(uint32_t *)ctx += !shard_id_equal(shard, SHARD_CATALOG);
}

// The catalogue's own records begin at 0xC0.
static bool is_erased(struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        if (!node->up) { return false; }
        uint32_t logs = 0;
        raftlog_each(node->log, count_log, &logs);
        if (logs > 0 ||
            !catalog_keyspace_is_erased(node_core_catalog(node->core), world->keyspace) ||
            replica_table_count(node_core_table(node->core)) > 1 ||
            sim_data_digest(node, ENGINE_VERSION, SLICE_EMPTY, SLICE_EMPTY) != 0 ||
            sim_data_digest(node, ENGINE_EFFECT, SLICE_EMPTY, SLICE_EMPTY) != 0 ||
            sim_data_digest(node, ENGINE_LOCAL, SLICE_EMPTY, SLICE_LITERAL("\xC0")) != 0) {
            return false;
        }
    }
    return true;
}

static void crash_one(struct sim_losses *self) {
    struct sim_node *node = some_node(self);
    if (!node->up) { return; }
    sim_node_crash(node);
    sim_world_put(self->world, &node->restart,
                  self->world->now_ns + prng_below(&self->prng, BUDGET_NS));
}

static const struct catalog_keyspace *next_to_retire(const struct sim_world *world,
                                                     const struct catalog *catalog) {
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (sim_swaps_own(world, keyspace->id) && !catalog_keyspace_is_deleted(keyspace)) {
            return keyspace;
        }
    }
    return catalog_keyspace_by_id(catalog, world->keyspace);
}

// Orders the next step. A deletion is taken back as long as the keyspace is kept for a day.
static void retire(struct sim_losses *self, const struct catalog *catalog) {
    const struct catalog_keyspace *keyspace = next_to_retire(self->world, catalog);
    const bool short_time = catalog_setting(catalog, CATALOG_KEY_KEYSPACES_KEEP_MS) == KEEP_MS;
    struct sim_node *gateway = some_node(self);
    if (keyspace == NULL || self->call.active || !serves(gateway)) { return; }
    self->keyspace_version = max_u64(self->keyspace_version, keyspace->version);
    struct codec_writer w = writer(self);
    if (!catalog_keyspace_is_deleted(keyspace)) {
        catalog_retire_encode(&w, &(struct catalog_retire){CATALOG_RETIRE_DELETE, keyspace->id,
                                                           .deletion = {keyspace->version}});
    } else if (short_time) {
        return;
    } else if (prng_chance(&self->prng, 1, 2)) {
        catalog_retire_encode(&w, &(struct catalog_retire){CATALOG_RETIRE_RESTORE, keyspace->id,
                                                           keyspace->deletion, "again"});
    } else {
        catalog_set_encode(&w,
                           &(struct catalog_set){1, {{CATALOG_KEY_KEYSPACES_KEEP_MS, KEEP_MS}}});
    }
    propose(self, gateway);
}

static bool never(struct sim_world *world) {
    (void)world;
    return false;
}

static void step_erasure(struct sim_world *world) {
    struct sim_losses *self = &world->losses;
    const struct catalog *catalog = sim_newest_catalog(world);
    if (catalog != NULL) { retire(self, catalog); }
    if (self->crashes < CRASHES_MAX && prng_chance(&self->prng, 1, CRASH_ONE_OF)) {
        crash_one(self);
        self->crashes++;
    }
    (void)sim_world_until(world, 1 + prng_below(&self->prng, 4 * STEP_NS), never);
}

// Deleting and restoring the keyspace raise its version. Then its replicas are removed.
static uint64_t erasure_progress(struct sim_world *world) {
    uint64_t steps = world->losses.crashes + world->losses.keyspace_version;
    for (uint32_t s = 0; s < world->checks.shard_count; s++) {
        for (uint32_t i = 0; i < world->plan.node_count; i++) {
            steps += world->checks.shards[s].removed[i];
        }
    }
    return steps;
}

static void await_erasure(struct sim_losses *self) {
    self->crashes = 0;
    (void)sim_await_with(self->world,
                         (struct sim_wait){"keyspace erased", is_erased, .under_load = true,
                                           .progress = erasure_progress, .step = step_erasure});
}

void sim_losses_erase(struct sim_losses *self) {
    const struct catalog *catalog = self->world->failed ? NULL : sim_newest_catalog(self->world);
    if (catalog == NULL) { return; }
    if (!self->world->plan.operates) { return; }  // it is the driver that erases
    SIM_NOTE(self->world, NULL, SIM_TRACE_PHASE, "erase", 0, 0, 0);
    sim_world_cancel(self->world, &self->step);
    sim_world_cancel(self->world, &self->world->splits.step);
    self->world->homes.deletes = true;
    await_erasure(self);
    // A crash may undo removals that no flush has covered.
    crash_one(self);
    await_erasure(self);
}

// --- Life ---

// The next step reads the outcome off the catalogue.
static void call_done(struct sim_call *call, const struct router_result *result) {
    (void)call, (void)result;
}

void sim_losses_init(struct sim_losses *self, struct sim_world *world) {
    *self = (struct sim_losses){.world = world, .step = {.fire = on_step}};
    prng_init(&self->prng, hash64_u64(world->plan.seed ^ UINT64_C(0x6c6f7373)));
    sim_call_init(&self->call, world);
    self->call.done = call_done;
}

void sim_losses_deinit(struct sim_losses *self) {
    sim_world_cancel(self->world, &self->step);
    sim_call_deinit(&self->call);
    node_plan_deinit(&self->plan);
}

void sim_losses_start(struct sim_losses *self) {
    struct sim_world *world = self->world;
    if (!world->plan.disasters) { return; }
    sim_world_put(world, &self->step,
                  world->now_ns + prng_below(&self->prng, world->plan.fault_ns / 2));
}
