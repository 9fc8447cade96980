// SPDX-License-Identifier: Apache-2.0
// The last phases of a run with homes. They use client calls and the reported replication status.
#include "controlplane/catalog/catalog_homes.h"
#include "dataplane/base/minmax.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"
#include "txn/command/command_merge.h"
#include "txn/homes/homes.h"

#include <inttypes.h>
#include <string.h>

#define SECOND UINT64_C(1000000000)
enum { ISOLATED_TXNS = 64, ISOLATED_COMMITS = 2, ATTEMPTS_MAX = 8, SELLOUTS = 2 };

struct audit {
    struct sim_call call;  // first
    struct sim_world *world;
    enum status status;
    struct sim_home_snapshot snapshot;
    uint32_t regions[SHARD_HOMES_MAX];
    int64_t stocks[SIM_HOME_GROUPS];
    bool may_oversell;  // an heir was named before the homes had converged
};

static bool never(struct sim_world *world) {
    (void)world;
    return false;
}

// --- Isolation ---

static bool is_ready(struct sim_world *world) {
    if (!world->homes.is_settled || !sim_home_load_is_idle(world)) { return false; }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        // A disk stall may outlast the faults, and keep the node from storing the catalog.
        if (node->flushing && node->flush_hangs) { return false; }
        if (!node->up || !sim_node_coordinates(node) ||
            catalog_version(node_core_catalog(node->core)) != world->checks.catalog_version) {
            return false;
        }
    }
    return true;
}

static uint64_t joined_keys(struct sim_world *world) {
    struct sim_homes *self = &world->homes;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        const uint64_t keys = node->up ? homes_stats(node_core_homes(node->core)).keys : 0;
        self->joined_keys += keys < self->joined_in_boot[i] ? keys : keys - self->joined_in_boot[i];
        self->joined_in_boot[i] = keys;
    }
    return self->joined_keys;
}

// Even an idle cluster with homes applies commands now and then, so only joins count.
static bool await_ready(struct sim_world *world, const char *what) {
    return sim_await_with(
        world, (struct sim_wait){what, is_ready, .under_load = true, .progress = joined_keys});
}

static bool all_have_committed(struct sim_world *world) {
    uint32_t count = 0;
    for (uint32_t region = 0; region < world->plan.region_count; region++) {
        count += world->home_load.commits[region] >= ISOLATED_COMMITS;
    }
    return count == world->homes.current.count;
}

// A home that has committed enough must not hide a stall of another.
static uint64_t needed_commits(struct sim_world *world) {
    uint64_t count = 0;
    for (uint32_t region = 0; region < world->plan.region_count; region++) {
        count += min_u64(world->home_load.commits[region], ISOLATED_COMMITS);
    }
    return count;
}

static bool none_flushes(struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (world->nodes[i].up && world->nodes[i].flushing) { return false; }
    }
    return true;
}

static void isolate(struct sim_world *world) {
    struct prng *prng = &world->homes.prng;
    sim_homes_cut(world, SIM_CUT_ALL, 3600 * SECOND);
    // Only the real schedule flushes because the catalog has changed. Otherwise a timer does.
    const uint64_t timer_ns = world->plan.real_schedule ? 0 : world->plan.flush_ns + SECOND / 10;
    (void)sim_world_until(world, max_u64(prng_between(prng, SECOND, 4 * SECOND), timer_ns), never);
    // The timer's flush may have begun only just now.
    if (timer_ns != 0) { (void)sim_world_until(world, 4 * SECOND, none_flushes); }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[i];
        if (!node->up || !prng_chance(prng, 1, 3)) { continue; }
        sim_node_crash(node);
        sim_world_put(world, &node->restart, world->now_ns + prng_below(prng, SECOND));
    }
    sim_home_load_start(world, ISOLATED_TXNS, true);
    (void)sim_await_with(world,
                         (struct sim_wait){"commits in every isolated home", all_have_committed,
                                           .under_load = true, .progress = needed_commits});
    memset(world->home_load.allowance, 0, sizeof(world->home_load.allowance));
    sim_faults_heal(&world->faults);
    (void)await_ready(world, "regions reconnected");
}

// --- Replication ---

static bool has_reached(const struct sim_node *node, uint32_t keyspace, struct hlc_ts goal) {
    struct homes_status status;
    if (!node->up || !homes_status(node_core_homes(node->core), keyspace, &status)) {
        return false;
    }
    uint32_t reached = 1;
    for (uint32_t i = 0; i < status.source_count; i++) {
        reached += !status.sources[i].scanning && !hlc_before(status.sources[i].position, goal);
    }
    return !status.catching_up && reached == node->world->homes.current.count;
}

static bool all_have_reached(struct sim_world *world) {
    const struct shard_homes *homes = &world->homes.current;
    for (uint32_t h = 0; h < homes->count && homes->count > 1; h++) {
        bool reached = false;
        for (uint32_t i = 0; i < world->plan.node_count; i++) {
            reached |= has_reached(&world->nodes[i], homes->keyspaces[h], world->homes.goal);
        }
        if (!reached) { return false; }
    }
    return true;
}

// Waits until every home reports that it has all commits up to now.
static void await_replication(struct sim_world *world) {
    struct hlc_ts goal = HLC_ZERO;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        goal = hlc_larger(goal, (struct hlc_ts){world->nodes[i].last_hlc});
    }
    world->homes.goal = goal;
    (void)sim_await(world, all_have_reached, "homes catch up");
}

// --- Calls ---

static void on_done(struct sim_call *call, const struct router_result *result) {
    struct audit *self = (struct audit *)call;
    self->status = result != NULL ? result->status : STATUS_UNKNOWN_OUTCOME;
    if (result != NULL && self->status == STATUS_OK && call->call.kind == COMMAND_READ) {
        sim_home_check_snapshot(self->world, &self->snapshot, result->payload,
                                self->world->homes.removed);
    }
}

// Repeats the call until it has a definite answer. Returns whether that is OK.
static bool call_home(struct audit *self, uint32_t home) {
    struct sim_world *world = self->world;
    for (uint32_t i = 0; i < ATTEMPTS_MAX && !world->failed; i++) {
        struct sim_node *gateway =
            sim_homes_gateway(world, self->regions[home], &world->homes.prng);
        self->status = STATUS_UNKNOWN_OUTCOME;
        if (gateway != NULL) { sim_call_begin(&self->call, gateway, 0); }
        while (self->call.active && !world->failed) {
            (void)sim_world_until(world, SECOND / 200, never);
        }
        if (self->status == STATUS_OK) { return true; }
        if (self->status == STATUS_CONDITION_FAILED) { return false; }
        (void)sim_world_until(world, SECOND, never);
    }
    sim_fail(world, "homes: a healed home answers %s", status_name(self->status));
    return false;
}

// Only what no remaining home has acknowledged or shown may be lost.
static void compare_group(struct audit *self, uint32_t group) {
    struct sim_world *world = self->world;
    const struct shard_homes *homes = &world->homes.current;
    uint32_t required = 0;
    for (uint32_t h = 0; h < homes->count; h++) {
        required |= sim_home_required(world, group, shard_home_number(homes->keyspaces[h]));
    }
    for (uint32_t h = 0; h < homes->count && !world->failed; h++) {
        const uint64_t previous = self->snapshot.digest;
        self->snapshot =
            (struct sim_home_snapshot){homes->keyspaces[h], group, .view = {.required = required}};
        sim_home_ask_snapshot(&self->call, &self->snapshot, COMMAND_STRONG);
        if (call_home(self, h) && h > 0 && self->snapshot.digest != previous) {
            sim_fail(world, "homes: home %u ends with other values in group %u",
                     self->snapshot.view.home, group);
        }
    }
    self->stocks[group] = self->snapshot.view.stock;
}

static bool sell(struct audit *self, uint32_t home, uint32_t group, int64_t amount) {
    struct sim_world *world = self->world;
    uint8_t key[SIM_KEY_SIZE];
    struct buf merge;
    buf_init(&merge, COMMAND_MERGE_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&merge);
    command_merge_encode(
        &w, &(struct command_merge){COMMAND_MERGE_COUNTER, .has_min = true, .amount = -amount});
    const struct command_mutation sale = {
        COMMAND_MERGE,
        sim_home_key(world->homes.current.keyspaces[home], group, SIM_HOME_STOCK, key),
        .value = buf_slice(&merge)};
    sim_call_set_commit(&self->call,
                        &(struct command_commit){sim_actor_id(&world->home_load.clients[0].actor),
                                                 .mutation_count = 1, .mutations = &sale});
    buf_deinit(&merge);
    return call_home(self, home);
}

// A home that was restored after its share had gone to an heir has none.
static bool has_share(struct sim_world *world, uint32_t home) {
    const uint32_t id = world->homes.current.keyspaces[home];
    const struct shard_homes owners = catalog_homes(sim_newest_catalog(world), id);
    return !shard_home_has_heir(&owners, shard_home_number(id));
}

// Returns the first home with a share, from this one on.
static uint32_t next_seller(struct sim_world *world, uint32_t first) {
    const uint32_t count = world->homes.current.count;
    for (uint32_t i = first; i < first + count; i++) {
        if (has_share(world, i % count)) { return i % count; }
    }
    sim_fail(world, "homes: no home has a share of the stocks");
    return 0;
}

// With slow disks, a loan may arrive after the sale that asked for it has failed.
static void sell_out(struct audit *self, uint32_t group) {
    struct sim_world *world = self->world;
    for (uint32_t home = 0; home < world->homes.current.count && !world->failed; home++) {
        if (!has_share(world, home) && sell(self, home, group, 1)) {
            sim_fail(world, "homes: a home without a share sold from group %u", group);
        }
    }
    if (world->failed) { return; }
    const uint32_t seller = next_seller(world, group);
    for (uint32_t i = 1; !world->failed && !sell(self, seller, group, self->stocks[group]); i++) {
        if (i == ATTEMPTS_MAX) {
            sim_fail(world, "homes: the last %" PRId64 " of group %u cannot be sold",
                     self->stocks[group], group);
        }
        await_replication(world);
    }
    // A share that was sold and also inherited or discarded is negative, so the others add up to
    // more than the stock's value.
    if (self->may_oversell || (world->homes.operator.has_forced && home_history_discards(
                                   &world->home_load.groups[group].history) != 0)) {
        await_replication(world);
    }
    if (!world->failed && sell(self, next_seller(world, seller + 1), group, 1)) {
        sim_fail(world, "homes: the stock of group %u is oversold", group);
    }
}

// --- Phases ---

static void find_regions(struct audit *self) {
    const struct shard_homes *homes = &self->world->homes.current;
    for (uint32_t h = 0; h < homes->count && !self->world->failed; h++) {
        self->regions[h] = sim_homes_region(sim_newest_catalog(self->world), homes->keyspaces[h]);
    }
}

static void remove_with_heir(struct audit *self) {
    struct sim_homes *homes = &self->world->homes;
    homes->leaving = homes->current.keyspaces[0];
    homes->is_settled = false;
    (void)await_ready(self->world, "a home removed");
    find_regions(self);
}

// A home that was removed by force has taken its rights with it, until an heir is named.
static bool may_sell_all(struct sim_world *world) {
    struct sim_homes *homes = &world->homes;
    if (world->failed) { return homes->removed == 0; }
    homes->thaws = true;
    homes->is_settled = false;
    return await_ready(world, "an heir named");
}

static void check_end(struct audit *self) {
    struct sim_world *world = self->world;
    // The first round delivers the deletes, and the second the removals of their dead shares.
    await_replication(world);
    await_replication(world);
    const uint64_t keys = joined_keys(world);
    for (uint32_t group = 0; group < SIM_HOME_GROUPS; group++) {
        if (world->home_load.groups[group].history.count > 0) { compare_group(self, group); }
    }
    await_replication(world);
    if (joined_keys(world) > keys) { sim_fail(world, "homes: joins go on without writes"); }
    self->may_oversell = world->homes.operator.has_named_heir;
    if (!may_sell_all(world)) { return; }
    while (world->homes.current.count > 1 && !world->failed &&
           prng_chance(&world->homes.prng, 1, 3)) {
        remove_with_heir(self);
    }
    uint32_t left = SELLOUTS;
    for (uint32_t group = 0; group < SIM_HOME_GROUPS && left > 0; group++) {
        if (self->stocks[group] <= 0) { continue; }
        sell_out(self, group);
        left--;
    }
}

void sim_homes_audit(struct sim_world *world) {
    // A replayed commit or loan request would be a write between two reads of the audit.
    world->net.expired_ns = world->now_ns - SECOND;
    if (!sim_await(world, is_ready, "homes open and known everywhere")) { return; }
    if (world->plan.isolates_homes) { isolate(world); }
    if (world->failed) { return; }
    struct audit self = {.world = world};
    find_regions(&self);
    sim_call_init(&self.call, world);
    self.call.done = on_done;
    self.call.budget_ns = 5 * SECOND;
    check_end(&self);
    sim_call_deinit(&self.call);
}
