// SPDX-License-Identifier: Apache-2.0
// Every choice has a random stream of its own, selected by a name. So choices are independent, and
// a new one does not change the others. The few combinations that cannot run
// together are all in resolve_conflicts.
#include "tests/sim/plan_mixed.h"

#include "dataplane/base/checksum.h"
#include "dataplane/base/prng.h"

#define MS      UINT64_C(1000000)
#define HOUR_US UINT64_C(3600000000)

static struct prng stream(const struct sim_plan *self, const char *name) {
    struct prng prng;
    prng_init(&prng, hash64(slice_from_string(name), hash64_u64(self->seed)));
    return prng;
}

static uint64_t between(const struct sim_plan *self, const char *name, uint64_t low,
                        uint64_t high) {
    struct prng prng = stream(self, name);
    return prng_between(&prng, low, high);
}

static bool chance(const struct sim_plan *self, const char *name, uint64_t percent) {
    return between(self, name, 1, 100) <= percent;
}

static bool has_all_features(const struct sim_plan *self) {
    return self->seed % SIM_ALL_FEATURES_ONE_OF == 0;
}

static bool feature(const struct sim_plan *self, const char *name, uint64_t percent) {
    return has_all_features(self) || chance(self, name, percent);
}

// Workloads that never touch a collection are rarer beside it, which makes those runs cheaper.
static bool workload(const struct sim_plan *self, const char *name, uint64_t percent) {
    return feature(self, name, self->collections ? percent / 3 : percent);
}

// Many short runs cover more combinations than a few long ones. Outcomes need a long run to expire.
static void draw_length(struct sim_plan *self) {
    if (self->kept_us != 0 || chance(self, "long", 5)) { return; }
    self->fault_ns = between(self, "length", 4000, self->busy ? 6000 : 10000) * MS;
}

enum sim_plan_id sim_plan_of_seed(uint64_t seed) {
    const struct sim_plan plan = {.seed = seed};
    const bool upgrades = chance(&plan, "upgrade", 33);
    if (chance(&plan, "collections", 25)) {
        return upgrades ? SIM_PLAN_COLLECTIONS_UPGRADE : SIM_PLAN_COLLECTIONS;
    }
    return upgrades ? SIM_PLAN_UPGRADE : SIM_PLAN_CURRENT;
}

static void draw_version(struct sim_plan *self) {
    if (!sim_plan_upgrades(self)) { return; }
    self->old_version = CLUSTER_VERSION_MIN;
    self->old_nodes = chance(self, "old nodes", 50);
    self->keeps_version = !has_all_features(self) && chance(self, "never finalized", 20);
    self->upgrade_after_ns = between(self, "upgrade time", 1, self->fault_ns / 4);
}

static void draw_workloads(struct sim_plan *self) {
    if (self->txn_client_count == 0 && workload(self, "transactions", 45)) {
        self->txn_client_count = (uint32_t)between(self, "transaction clients", 2, 5);
    }
    if (self->txn_client_count > 0 && feature(self, "interactive", 66)) {
        self->talk_percent = (uint32_t)between(self, "interactive share", 20, 90);
    }
    if (self->txn_client_count > 0 && feature(self, "contention", 40)) {
        self->contention = (enum sim_contention)between(self, "contention kind",
                                                        SIM_CONTENTION_EVEN, SIM_CONTENTION_SLOW);
    }
    self->ids = workload(self, "ids", 40);
    self->counts = workload(self, "counts", 40);
    self->merges = workload(self, "merges", 40);
    self->effects = workload(self, "effects", 40);
    self->traces = self->effects && feature(self, "traces", 75);
    self->streams = workload(self, "streams", 40);
    self->grants = workload(self, "grants", 40);
    self->expiry = workload(self, "expiry", 50);
}

static void draw_collections(struct sim_plan *self) {
    if (self->id != SIM_PLAN_COLLECTIONS && self->id != SIM_PLAN_COLLECTIONS_UPGRADE) { return; }
    self->collections = true;
    self->client_count = 2;
    self->array_indexes = chance(self, "array indexes", 50);
    self->index_change_ns = 250 * MS << between(self, "index changes", 0, 4);
    self->cutoff_lead_us =
        (UINT64_C(25000) << between(self, "cutoff lead", 0, 5)) + 10 * self->far_ns_max / 1000;
}

static void draw_services(struct sim_plan *self) {
    static const uint64_t retentions_ms[] = {200, 1000, 1000, 1000, 3000};
    if (feature(self, "splits", self->collections ? 90 : 50)) {
        self->split_every_ns = chance(self, "split bursts", 25) ? 200 * MS : self->fault_ns / 4;
    }
    self->operates = feature(self, "driver", 75);
    if (self->operates && self->split_every_ns != 0 && feature(self, "shard merges", 85)) {
        self->merge_every_ns = chance(self, "merge bursts", 50) ? 200 * MS : self->fault_ns / 6;
    }
    if (self->operates && self->split_every_ns != 0 && feature(self, "hot shards", 75)) {
        self->request_cost_ns = between(self, "request cost", MS / 5, MS);
    }
    if (feature(self, "gc", 50)) {
        self->retention_ms = retentions_ms[between(self, "retention", 0, 4)];
        // An index build of release 0.5 reads three times before it commits, all at one snapshot.
        if (self->collections) { self->retention_ms += 24 * self->far_ns_max / MS; }
        self->sweeps = true;
        if (self->digest_ns == 0 && chance(self, "digests", 50)) { self->digest_ns = 1000 * MS; }
    }
    // The other runs compare the replicas more often.
    if (feature(self, "production storage", 90)) {
        self->buffer_table_size = UINT32_C(2048) << between(self, "table size", 0, 5);
        self->log_segment_size = UINT32_C(4096) << between(self, "segment size", 0, 4);
    }
    if (feature(self, "workers", 50)) {
        self->miss_one_of = UINT32_C(1) << between(self, "cache misses", 0, 4);
        self->pause_one_of = UINT32_C(8) << between(self, "worker pauses", 0, 4);
        if (feature(self, "short turns", 70)) {
            self->turn_steps = UINT32_C(1) << between(self, "steps per turn", 0, 6);
            self->tombstones_one_of = UINT32_C(16) << between(self, "tombstone runs", 0, 4);
        }
        if (feature(self, "read offload", 60)) {
            self->offload_min = (uint32_t)between(self, "smallest batch", 1, 2);
        }
    }
}

static void allow_any_split_key(struct sim_plan *self) {
    self->effects = self->traces = self->streams = self->ids = false;
    self->txn_client_count = self->talk_percent = 0;
    self->contention = SIM_CONTENTION_NONE;
}

// A split by load needs several seconds of requests under one leader, and workloads that allow any
// split key.
static void draw_load_splits(struct sim_plan *self) {
    if (self->request_cost_ns == 0 || has_all_features(self) || !chance(self, "load splits", 20)) {
        return;
    }
    allow_any_split_key(self);
    self->think_ns_max = 10 * MS;
    self->fault_ns = self->split_every_ns = 16000 * MS;
    if (self->merge_every_ns != 0) { self->merge_every_ns = self->fault_ns; }
    self->request_cost_ns = MS;
    self->fault_every_ns = 4000 * MS;
}

// A move by load needs a node without the replica, and some seconds in which all voters are alive.
static void draw_load_moves(struct sim_plan *self) {
    if (self->request_cost_ns == 0 || has_all_features(self) || !chance(self, "load moves", 25)) {
        return;
    }
    self->node_count = SIM_NODES_MAX;
    self->replicas = 3;
    self->think_ns_max = 10 * MS;
    self->request_cost_ns = MS;
    self->fault_ns = 12000 * MS;
    self->fault_every_ns = 2000 * MS;
}

// The more kinds of faults a run has, the shorter each is: otherwise no quorum would ever form.
static void draw_fault_kinds(struct sim_plan *self) {
    const uint64_t percent = between(self, "fault density", 5, 70);
    uint64_t count = 1;
    self->faults = 0;
    for (uint32_t i = 0; i < SIM_FAULT_COUNT; i++) {
        if (!chance(self, sim_fault_name((enum sim_fault)i), percent)) { continue; }
        self->faults |= UINT64_C(1) << i;
        count++;
    }
    if (self->fault_every_ns > self->fault_ns / count) {
        self->fault_every_ns = self->fault_ns / count;
    }
    if (self->fault_lasts_ns > self->fault_every_ns && chance(self, "short faults", 66)) {
        self->fault_lasts_ns = self->fault_every_ns;
    }
}

static void draw_faults(struct sim_plan *self) {
    if (self->storm == SIM_STORM_NONE) { draw_fault_kinds(self); }
    // The damage budget refuses most wipes.
    if (chance(self, "more wipes", 33)) { self->faults |= UINT64_C(1) << SIM_FAULT_WIPE; }
    if (chance(self, "large clock errors", 33)) {
        self->faults |= UINT64_C(1) << SIM_FAULT_CLOCK_JUMP;
        self->clock_error_us_max = (chance(self, "days", 50) ? 96 : 5) * HOUR_US;
    }
    self->heal_all = chance(self, "heal all", 25);
    self->degraded_ns = self->heal_all ? 0 : between(self, "degraded", 200, 3000) * MS;
    if (chance(self, "debt", 33)) {
        self->debt_every_ns = between(self, "debt interval", 500, 3000) * MS;
    }
    self->sleeper = chance(self, "sleeper", 1);
    self->disasters = self->operates && chance(self, "disasters", 40);
    if (self->disasters) {
        self->node_count = self->member_count = SIM_NODES_MAX;
        self->replicas = 3;
    } else if (self->operates && chance(self, "one founder", 33)) {
        self->member_count = 1;
    }
}

// Region 0 is the largest. Three nodes replicate a home, and two let its shards move.
static void draw_homes(struct sim_plan *self) {
    static const char *const layouts[] = {"012",   "010",   "01200", "00012",
                                          "01010", "01201", "01230", "01230"};
    if (!workload(self, "homes", 30)) { return; }
    if (chance(self, "more nodes", 50)) { self->node_count = SIM_NODES_MAX; }
    const char *layout = layouts[self->node_count == 3 ? chance(self, "two regions", 25)
                                                       : between(self, "layout", 2, 7)];
    for (uint32_t i = 0; i < self->node_count; i++) {
        self->regions[i] = (uint32_t)(layout[i] - '0');
        if (self->regions[i] == self->region_count) { self->region_count++; }
    }
    if (chance(self, "small pages", 75)) {
        self->home_page_keys = UINT32_C(1) << between(self, "page keys", 0, 4);
        self->home_join_keys =
            self->home_page_keys + (UINT32_C(2) << between(self, "join keys", 0, 4));
        self->home_window = (uint32_t)between(self, "window", 1, 4);
    }
    if (self->retention_ms != 0) {
        self->home_retention_ms = between(self, "home retention", 1000, 2000);
    }
    if (chance(self, "region cuts", 75)) {
        self->region_cut_ns = between(self, "cut length", 1000, 6000) * MS;
    }
    self->changes_homes = chance(self, "home changes", 33);
    self->isolates_homes = chance(self, "isolation", 50);
}

// Like those by load, splits by size need workloads that allow any split key.
static void draw_resharding(struct sim_plan *self) {
    if (!self->operates || self->split_every_ns == 0) { return; }
    if (chance(self, "automatic merges", 40)) {
        self->cold_ms = (uint32_t)between(self, "cold time", 1000, 2000);
    }
    if (has_all_features(self)) { return; }
    // To merge while clients run, shards need some seconds without load, moves or lost replicas.
    if (self->cold_ms != 0 && chance(self, "time to cool", 60)) {
        self->request_cost_ns = self->merge_every_ns = 0;
        self->fault_ns = 12000 * MS;
        self->split_every_ns = 2000 * MS;
        self->fault_every_ns = 3000 * MS;
    }
    if (!chance(self, "size splits", 20)) { return; }
    allow_any_split_key(self);
    self->size_shift = (uint32_t)between(self, "size shift", 7, 11);
}

static void draw_scenarios(struct sim_plan *self) {
    self->real_schedule = self->buffer_table_size != 0 && chance(self, "real schedule", 60);
    // Runs with all features come in both modes, and most have the default one.
    self->strict = chance(self, "strict", 70);
    self->stamps = feature(self, "stamps", 50);
    self->partial_reads = feature(self, "partial reads", 30);
    self->backup_log = feature(self, "backup log", 30);
    // Only the controller's heartbeats tell a node that its peers are healthy.
    self->store_rebuilds = self->operates && (self->faults >> SIM_FAULT_CRASH & 1) != 0 &&
                           feature(self, "store rebuilds", 25);
    if (feature(self, "read age", 30)) {
        self->read_age_ms = (uint32_t)between(self, "maximum age", 1000, 1500);
    }
    // A fence stops all other workloads, so most runs with all features have none.
    if (!self->disasters && chance(self, "restores", 30)) {
        self->restore_every_ms = (uint32_t)between(self, "restore interval", 2000, 6000);
    }
    if (workload(self, "swaps", 25)) {
        self->swap_every_ms = (uint32_t)between(self, "swap interval", 500, 3000);
    }
    self->read_regions =
        self->operates && self->node_count > self->replicas && feature(self, "read regions", 40);
    for (uint32_t i = 0; self->read_regions && self->region_count == 0 && i < SIM_NODES_MAX; i++) {
        self->regions[i] = i % SIM_REGIONS_MAX;
    }
}

static void resolve_conflicts(struct sim_plan *self) {
    // Where outcomes expire within seconds, a repeat must be timely by every clock.
    if (self->kept_us != 0) {
        self->sleeper = false;
        self->clock_error_us_max = 0;
        // So must a replayed commit (seed 140988). In production, it would have to be a day late.
        if (self->replay_ns_max > SIM_DELAY_NS_MAX) { self->replay_ns_max = SIM_DELAY_NS_MAX; }
    }
    // These workloads rely on some neighbouring keys staying in one shard.
    self->halves = !self->effects && !self->streams && !self->ids && self->txn_client_count == 0;
    // After an hour of drift no two clocks would agree.
    if (self->sleeper) { self->drift_ppm = 0; }
    // A documented limit of leases over distance (dataplane/support/README.md).
    const uint64_t apart_ns = 4 * self->far_ns_max * self->rate_ppm / 1000000;
    if (apart_ns > self->support_ns / 5) { self->rate_ppm /= 4; }
}

void sim_plan_mix(struct sim_plan *self) {
    draw_length(self);
    draw_version(self);
    draw_collections(self);
    draw_workloads(self);
    draw_services(self);
    draw_faults(self);
    draw_load_moves(self);
    draw_load_splits(self);
    draw_homes(self);
    draw_resharding(self);
    draw_scenarios(self);
    resolve_conflicts(self);
}
