// SPDX-License-Identifier: Apache-2.0
// A run has phases: the members bootstrap the catalogue, every node registers, a keyspace is made
// by a real catalogue command; clients run alone, then with faults; everything heals, and what is
// outstanding must end, every key must be readable and every shard writable, all replicas must
// become equal; then the history is audited. Each wait fails when progress stops (liveness.h).
#include "tests/sim/world.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/shard/shard_keyspace.h"
#include "tests/sim/damage.h"
#include "tests/sim/lasting.h"
#include "tests/sim/quorums.h"
#include "tests/sim/recording.h"
#include "tests/sim/replay.h"
#include "tests/sim/snapshots.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define SECOND UINT64_C(1000000000)
enum { EVENTS_AT_ONCE_MAX = 200000, EVENTS_MAX = 20000000, LINEAR_STEPS_MAX = 300000 };

// --- Failures and notes ---

void sim_fail(struct sim_world *self, const char *format, ...) {
    if (self->failed) { return; }
    self->failed = true;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(self->failure, sizeof(self->failure), format, args);
    va_end(args);
}

void sim_note(struct sim_world *self, struct sim_node *node, enum sim_trace_kind kind,
              const char *what, const uint64_t values[3]) {
    struct sim_trace_line line = {.now_ns = self->now_ns,
                                  .kind = kind,
                                  .what = what,
                                  .a = values[0],
                                  .b = values[1],
                                  .c = values[2]};
    if (node != NULL) {
        line.node = node->id.v;
        line.hlc = node->causal;
        if (node->core != NULL) {
            line.hlc = hlc_larger(line.hlc, node_core_hlc(node->core)->last);
        }
        node->causal = line.hlc;
        self->line_hlc = line.hlc;
    } else {
        line.hlc = self->line_hlc;
    }
    sim_trace_add(&self->trace, &line);
    sim_record_note(self, node, &line);
}

static void on_log_line(void *ctx, enum log_level level, const char *line, size_t size) {
    struct sim_world *self = ctx;
    if (self->trace.echo) { (void)printf("%.*s", (int)size, line); }
    if (level != LOG_LEVEL_ERROR) { return; }
    sim_fail(self, "a line at ERROR: %.*s", (int)size - 1, line);
}

static uint64_t log_time(void *ctx) {
    const struct sim_world *self = ctx;
    return self->now_ns / 1000;
}

// A node that cannot trust its disk stops its process (FATAL). If the disk was damaged on purpose
// that is well done: the node is down, and the world goes on.
static void on_stop(void *ctx, const char *reason) {
    struct sim_world *self = ctx;
    bool own = strncmp(reason, "FATAL", 5) == 0 && self->armed;
    if (own && self->acting != NULL && self->acting->damaged) {
        if (self->trace.echo) { (void)printf("node %u: %s\n", self->acting->id.v, reason); }
        stop_set_hook(on_stop, self);  // once more
        longjmp(self->stopped, 1);
    }
    sim_record_stop(self, reason);
    sim_trace_print(&self->trace, SIM_TIMELINE_LINES);
    sim_checks_print(&self->checks);
    (void)printf("FAILED seed=%" PRIu64 " at %.6f s: %s\n", self->plan.seed,
                 (double)self->now_ns / 1e9, reason);
    (void)fflush(stdout);
}

// --- Events ---

struct sim_node *sim_world_node(const struct sim_world *self, struct node_id id) {
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        if (node_id_equal(self->nodes[i].id, id)) { return (struct sim_node *)&self->nodes[i]; }
    }
    return NULL;
}

void sim_world_put(struct sim_world *self, struct sim_event *event, uint64_t at_ns) {
    ASSERT(event->fire != NULL);
    ASSERT(at_ns >= self->now_ns);
    heap_put(&self->heap, &event->heap, at_ns);
}

void sim_world_cancel(struct sim_world *self, struct sim_event *event) {
    heap_remove(&self->heap, &event->heap);
}

static void step(struct sim_world *self) {
    struct sim_event *event = (struct sim_event *)heap_peek(&self->heap);
    uint64_t at = event->heap.key;
    self->events_at_once = at == self->now_ns ? self->events_at_once + 1 : 0;
    self->events++;
    sim_record_faults(self);
    self->now_ns = at;
    if (self->events_at_once > EVENTS_AT_ONCE_MAX || self->events > EVENTS_MAX) {
        sim_fail(self, "livelock: %" PRIu64 " events, %" PRIu64 " of them at one instant",
                 self->events, self->events_at_once);
        return;
    }
    if (event->node != NULL && sim_node_is_paused(event->node)) {
        heap_put(&self->heap, &event->heap, event->node->paused_until_ns);
        return;
    }
    heap_remove(&self->heap, &event->heap);
    self->acting = event->node;
    event->fire(self, event);
    for (uint32_t i = 0; self->touched > 0; i = (i + 1) % self->plan.node_count) {
        sim_node_turn(&self->nodes[i]);  // may touch itself again, by a call that ends in it
    }
}

static bool advance(struct sim_world *self, uint64_t end,
                    bool (*condition)(struct sim_world *self)) {
    uint32_t since = 0;
    while (!self->failed) {
        // Conditions look at the whole world: not after every event.
        if (since++ % 16 == 0 && condition(self)) { return true; }
        struct heap_node *first = heap_peek(&self->heap);
        if (first == NULL || first->key > end) { break; }
        step(self);
    }
    return false;
}

bool sim_world_until(struct sim_world *self, uint64_t for_ns,
                     bool (*condition)(struct sim_world *self)) {
    const uint64_t end = self->now_ns + for_ns;
    if (setjmp(self->stopped) != 0) { sim_node_fell(self->acting); }
    self->armed = true;
    const bool met = advance(self, end, condition);
    self->armed = false;
    if (met) { return true; }
    sim_record_faults(self);
    self->now_ns = end > self->now_ns && !self->failed ? end : self->now_ns;
    return !self->failed && condition(self);
}

static bool never(struct sim_world *self) {
    (void)self;
    return false;
}

// --- Life ---

static void world_init(struct sim_world *self, const struct sim_plan *plan, bool echo) {
    self->plan = *plan;
    self->now_ns = SECOND;
    heap_init(&self->heap);
    sim_trace_init(&self->trace, echo);
    sim_net_init(&self->net, self);
    sim_faults_init(&self->faults, self);
    sim_checks_init(&self->checks, self);
    sim_waits_init(&self->waits, self);
    sim_operator_init(&self->operator, self);
    sim_splits_init(&self->splits, self);
    sim_shard_merges_init(self);
    sim_steward_init(&self->steward, self);
    sim_losses_init(&self->losses, self);
    sim_storm_init(&self->storm, self);
    sim_upgrade_init(&self->upgrade, self);
    sim_history_init(&self->history);
    log_set_sink(on_log_line, self);
    log_set_clock(log_time, self);
    log_set_level(echo ? LOG_LEVEL_DEBUG : LOG_LEVEL_WARN);
    stop_set_hook(on_stop, self);
    for (uint32_t i = 0; i < plan->node_count; i++) {
        sim_node_init(&self->nodes[i], self, i);
    }
    sim_call_init(&self->setup, self);
    for (uint32_t i = 0; i <= plan->client_count; i++) {
        sim_client_init(&self->clients[i], self, i);
    }
    sim_txn_init(&self->txns, self);
    sim_ids_init(&self->ids, self);
    sim_effects_init(self);
    sim_deliveries_init(self);
    sim_counts_init(&self->counts, self);
    sim_merges_init(self);
    sim_past_init(&self->past, self);
    sim_grants_init(&self->grants, self);
    sim_expiry_init(self);
    sim_homes_init(self);
    sim_archive_init(&self->archive, self);
}

// Messages under way are the only events that own memory; delivering to a node that is down frees
// them.
static void world_deinit(struct sim_world *self) {
    sim_faults_stop(&self->faults);
    sim_debts_stop(self);
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        sim_node_deinit(&self->nodes[i]);
    }
    for (uint32_t i = 0; i <= self->plan.client_count; i++) {
        sim_client_deinit(&self->clients[i]);
    }
    sim_storm_deinit(&self->storm);
    sim_txn_deinit(&self->txns);
    sim_ids_deinit(&self->ids);
    sim_effects_deinit(self);
    sim_deliveries_deinit(self);
    sim_watches_deinit(self);
    sim_actor_deinit(&self->counts.actor);
    sim_merges_deinit(self);
    sim_past_deinit(&self->past);
    sim_actor_deinit(&self->grants.actor);
    sim_expiry_deinit(self);
    sim_collections_deinit(self);
    sim_homes_deinit(self);
    sim_scenarios_deinit(self);
    sim_archive_deinit(&self->archive);
    sim_call_deinit(&self->setup);
    sim_operator_deinit(&self->operator);
    sim_splits_deinit(&self->splits);
    sim_shard_merges_deinit(self);
    sim_steward_deinit(&self->steward);
    sim_losses_deinit(&self->losses);
    sim_upgrade_deinit(&self->upgrade);
    while (heap_peek(&self->heap) != NULL) {
        struct sim_event *event = (struct sim_event *)heap_peek(&self->heap);
        heap_remove(&self->heap, &event->heap);
        event->fire(self, event);
    }
    heap_deinit(&self->heap);
    sim_checks_deinit(&self->checks);
    sim_history_deinit(&self->history);
    log_set_sink(NULL, NULL);
    log_set_clock(NULL, NULL);
    stop_set_hook(NULL, NULL);
}

// --- Phases ---

static bool all_registered(struct sim_world *self) {
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        const struct sim_node *node = &self->nodes[i];
        if (!node->up || !node_core_is_registered(node->core)) { return false; }
    }
    return true;
}

static bool shards_led(struct sim_world *self) {
    uint32_t led = 0;
    for (uint32_t s = 0; s < self->checks.shard_count; s++) {
        for (uint32_t i = 0; i < self->plan.node_count; i++) {
            struct replica *replica =
                replica_table_find(node_core_table(self->nodes[i].core), self->checks.shards[s].id);
            if (replica != NULL && replica_is_leader(replica)) {
                led++;
                break;
            }
        }
    }
    return led == self->plan.shard_count + 1;
}

static bool keyspace_made(struct sim_world *self) {
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        const struct catalog_keyspace *keyspace =
            catalog_keyspace_by_name(node_core_catalog(self->nodes[i].core), SLICE_LITERAL("sim"));
        if (keyspace == NULL) { return false; }
        self->keyspace = keyspace->id;
    }
    return true;
}

static bool calls_ended(struct sim_world *self) {
    return self->calls == NULL;
}

static bool clients_idle(struct sim_world *self) {
    for (uint32_t i = 0; i <= self->plan.client_count; i++) {
        if (!sim_client_is_idle(&self->clients[i])) { return false; }
    }
    return sim_txn_is_idle(&self->txns);
}

static uint64_t final_steps(struct sim_world *self) {
    uint64_t steps = self->clients[self->plan.client_count].final_at;
    for (uint32_t i = 0; i < SIM_TXN_CLIENTS_MAX; i++) {
        steps += self->txns.clients[i].final_at;
    }
    return steps;
}

static bool await_clients(struct sim_world *self, const char *what) {
    return sim_await_with(
        self, (struct sim_wait){what, clients_idle, .under_load = true, .progress = final_steps});
}

static bool converged(struct sim_world *self) {
    return sim_checks_converged(&self->checks);
}

static void join_done(struct sim_call *call, const struct router_result *result) {
    struct catalog_result joined = {0};
    enum status st = result == NULL ? STATUS_CANCELLED : result->status;
    if (st == STATUS_OK) { st = catalog_result_decode(result->payload, &joined); }
    if (st != STATUS_OK) {
        sim_fail(call->world, "a node cannot join: %s", status_name(st));
        return;
    }
    for (uint32_t i = 0; i < call->world->plan.node_count; i++) {
        struct sim_node *node = &call->world->nodes[i];
        if (node->id.v != 0) { continue; }
        node->id = (struct node_id){(uint32_t)joined.id};
        sim_node_start(node);
        return;
    }
}

// A node that is no founding member asks a member for an id first.
static void join(struct sim_world *self, struct sim_node *node, struct sim_call *call) {
    struct catalog_register_node command = {0};
    sim_node_describe(node, &command.node);
    struct codec_writer w;
    buf_reset(&call->payload);
    codec_writer_init(&w, &call->payload);
    catalog_register_node_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    call->call.kind = COMMAND_CATALOG;
    call->budget_ns = 10 * SECOND;
    call->done = join_done;
    sim_call_begin(call, &self->nodes[0], 0);
}

static void create_done(struct sim_call *call, const struct router_result *result) {
    // It exists already when the gateway asked twice, and the first answer was lost.
    bool made =
        result != NULL && (result->status == STATUS_OK || result->status == STATUS_ALREADY_EXISTS);
    if (!made) {
        sim_fail(call->world, "the keyspace cannot be created: %s",
                 result == NULL ? "no answer" : status_name(result->status));
    }
}

// Shard i holds the keys that begin with the letter 'a' + i.
static void create_keyspace(struct sim_world *self, struct sim_call *call) {
    static const char letters[] = "bcdefghijk";
    struct slice splits[SIM_SHARDS_MAX];
    struct catalog_create_keyspace command = {.name = "sim",
                                              .replicas = self->plan.replicas,
                                              .shard_count = self->plan.shard_count,
                                              .split_count = self->plan.shard_count - 1,
                                              .splits = splits};
    command.mode = self->plan.strict ? SHARD_STRICT_TAG : 0;
    for (uint32_t i = 0; i + 1 < self->plan.shard_count; i++) {
        splits[i] = slice_make(&letters[i], 1);
    }
    struct codec_writer w;
    buf_reset(&call->payload);
    codec_writer_init(&w, &call->payload);
    catalog_create_keyspace_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    call->call.kind = COMMAND_CATALOG;
    call->budget_ns = 10 * SECOND;
    call->done = create_done;
    sim_call_begin(call, &self->nodes[self->plan.node_count - 1], 0);
}

static void bootstrap(struct sim_world *self) {
    struct sim_call *call = &self->setup;
    self->net.calm = true;
    for (uint32_t i = 0; i < self->plan.member_count; i++) {
        sim_node_start(&self->nodes[i]);
    }
    for (uint32_t i = self->plan.member_count; i < self->plan.node_count; i++) {
        join(self, &self->nodes[i], call);
        if (!sim_await(self, calls_ended, "joined")) { break; }
    }
    if (sim_await(self, all_registered, "all registered")) {
        create_keyspace(self, call);
        if (sim_await(self, keyspace_made, "keyspace known everywhere")) {
            (void)sim_await(self, shards_led, "every shard led");
        }
        (void)sim_await(self, calls_ended, "call ended");
    }
    self->net.calm = false;
}

// The others go on without the sleeper for some seconds at each end of its hour. They sleep through
// the middle too, which costs no events.
static void sleep_an_hour(struct sim_world *self) {
    const uint64_t hour_ns = UINT64_C(3600000000000);
    const uint64_t awake_ns = UINT64_C(4000000000);
    uint8_t key[SIM_KEY_SIZE];
    const struct shard_map *map = catalog_shard_map(node_core_catalog(self->nodes[0].core));
    struct sim_node *sleeper =
        sim_world_node(self, shard_map_find(map, sim_shard_start(self, 0, key))->leader);
    if (sleeper != NULL) { sim_node_pause(sleeper, hour_ns); }
    (void)sim_world_until(self, awake_ns, never);
    for (struct sim_node *node = self->nodes; node < self->nodes + self->plan.node_count; node++) {
        if (node != sleeper) { sim_node_pause(node, hour_ns - 2 * awake_ns); }
    }
    (void)sim_world_until(self, hour_ns, never);
}

static void load(struct sim_world *self) {
    if (self->failed) { return; }
    SIM_NOTE(self, NULL, SIM_TRACE_PHASE, "load", 0, 0, 0);
    for (uint32_t i = 0; i < self->plan.client_count; i++) {
        sim_client_start(&self->clients[i]);
    }
    sim_txn_start(&self->txns);
    sim_ids_start(&self->ids);
    sim_effects_start(self);
    if (self->plan.streams) {
        sim_deliveries_start(self);
        sim_watches_start(self);
    }
    if (self->plan.counts) { sim_actor_start(&self->counts.actor); }
    sim_merges_start(self);
    if (self->plan.retention_ms != 0) { sim_actor_start(&self->past.actor); }
    if (self->plan.grants) { sim_actor_start(&self->grants.actor); }
    sim_expiry_start(self);
    sim_collections_start(self);
    sim_homes_start(self);
    sim_scenarios_start(self);
    sim_archive_start(&self->archive);
    (void)sim_world_until(self, self->plan.warm_ns, never);
    if (self->plan.sleeper) { sleep_an_hour(self); }
    SIM_NOTE(self, NULL, SIM_TRACE_PHASE, "faults", 0, 0, 0);
    sim_faults_start(&self->faults);
    sim_debts_start(self);
    sim_operator_start(&self->operator);
    sim_splits_start(&self->splits);
    sim_shard_merges_start(self);
    sim_steward_start(&self->steward);
    sim_losses_start(&self->losses);
    sim_storm_start(&self->storm);
    sim_upgrade_start(&self->upgrade);
    // An upgraded cluster gets as much time with faults as a new one.
    if (!sim_plan_upgrades(&self->plan) ||
        sim_world_until(self, self->plan.fault_ns, sim_upgrade_is_complete)) {
        (void)sim_world_until(self, self->plan.fault_ns, never);
    }
    if (!self->failed && sim_lasting_break_link(self)) {
        (void)sim_world_until(self, self->plan.degraded_ns, never);
    }
}

// After a long outage, commits need a majority of all clocks.
static bool spares_clocks(const struct sim_world *self, uint32_t broken) {
    const uint32_t left = self->plan.node_count - (uint32_t)__builtin_popcount(broken);
    return self->wall_clocks.outage_us == 0 || 2 * left > self->plan.node_count;
}

// As many nodes as can be missed, drawn from the plan: liveness must not need them.
static uint32_t draw_broken(struct sim_world *self) {
    const struct catalog *catalog = sim_newest_catalog(self);
    if (catalog == NULL || self->plan.heal_all) { return 0; }
    // Recovering from a lost quorum needs all survivors.
    if (!sim_losses_are_recovered(self)) { return 0; }
    uint32_t broken = 0;
    sim_damage_update(self, catalog);
    uint32_t first = (uint32_t)(hash64_u64(self->plan.seed) % self->plan.node_count);
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        if (self->nodes[(first + i) % self->plan.node_count].id.v == 0) { continue; }
        uint32_t more = broken | UINT32_C(1) << (first + i) % self->plan.node_count;
        if (sim_quorums_survive(self, catalog, more) && spares_clocks(self, more) &&
            sim_lasting_stay_connected(self, catalog, more)) {
            broken = more;
        }
    }
    return broken;
}

static bool settle_majority(struct sim_world *self) {
    self->actors_go_on = self->plan.degraded_ns > 0;
    self->operator.change = false;
    sim_faults_pause(&self->faults);
    self->broken = draw_broken(self);
    sim_faults_heal_but(&self->faults, self->broken);
    self->healed_ns = self->now_ns;
    if (self->actors_go_on && self->broken != 0) {
        (void)sim_world_until(self, self->plan.degraded_ns, never);
    }
    self->actors_go_on = false;
    const struct sim_wait recovery = {"shards recovered", sim_losses_are_recovered,
                                      .under_load = true};
    if (self->plan.disasters && !sim_await_with(self, recovery)) { return false; }
    if (!await_clients(self, "all calls ended")) { return false; }
    if (!sim_restores_finish(self)) { return false; }
    sim_client_finish(&self->clients[self->plan.client_count]);
    sim_txn_finish(&self->txns);
    return await_clients(self, "a write and a read on every shard") &&
           sim_lasting_await_operations(self);
}

// A commit is acknowledged once it is prepared everywhere, but audits read only stored versions.
static bool has_locks(struct sim_world *self) {
    const struct shard_map *map = catalog_shard_map(node_core_catalog(self->nodes[0].core));
    for (const struct shard_descriptor *shard = NULL;
         (shard = shard_map_next_of(map, self->keyspace, shard)) != NULL;) {
        struct shard_id id;
        struct apply *state = sim_state_of(self, bytes_slice(shard->start), &id);
        if (lock_table_count(apply_locks(state, id)) > 0) { return true; }
    }
    return false;
}

// The steward is yet to wipe a decommissioned node, and the audits look into every node.
static bool is_at_rest(struct sim_world *self) {
    if (sim_losses_has_outcast(self)) { return false; }
    // They use the first node's shard map, which is empty right after it joins (seed 151571).
    return converged(self) && catalog_shard_count(node_core_catalog(self->nodes[0].core)) > 1 &&
           sim_splits_are_settled(self) && sim_shard_merges_are_done(self) && !has_locks(self);
}

// Only renewals that commit during the wait may stay unapplied, so a stuck replica fails it.
static bool await_rest(struct sim_world *self) {
    for (uint32_t i = 0; i < self->checks.shard_count; i++) {
        self->checks.shards[i].awaited = self->checks.shards[i].count;
    }
    return sim_await(self, is_at_rest, "all replicas equal");
}

// A move to a disk that is always slow rightly waits, unless the disk goes idle.
static void replace_slow_disks(struct sim_world *self) {
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        uint64_t *scale = &self->nodes[i].sync_scale;
        if (*scale * self->plan.sync_ns_max >= self->plan.disk_slow_ns) { *scale = 1; }
    }
}

static void settle(struct sim_world *self) {
    if (self->failed) { return; }
    self->seen.features[SIM_FEATURE_UPGRADE] = self->upgrade.raised > 0;
    self->clients_stop = true;
    sim_debts_stop(self);
    if (!settle_majority(self)) { return; }
    self->broken = 0;
    self->steward.last_client_done = true;
    sim_faults_heal(&self->faults);
    replace_slow_disks(self);
    if (sim_plan_upgrades(&self->plan) && !sim_await(self, sim_upgrade_is_complete, "upgraded")) {
        return;
    }
    sim_collections_finish(self);
    sim_scenarios_settle(self);
    if (!await_rest(self)) { return; }
    if (self->plan.region_count > 0) {
        sim_homes_audit(self);
        if (!await_rest(self)) { return; }
    }
    if (self->plan.grants && (!sim_await(self, sim_grants_are_equal, "equal grants on all nodes") ||
                              !await_rest(self))) {
        return;
    }
    if (self->plan.streams) { sim_deliveries_finish(self); }
    if (self->archive.store != NULL && !self->failed) {
        sim_archive_finish(&self->archive);
        if (!await_rest(self)) { return; }
    }
    if (self->plan.streams) {
        sim_watches_finish(self);
        if (!await_rest(self)) { return; }
    }
    if (!self->failed) { sim_replay_check(self); }
    sim_archive_give_back(&self->archive);
    sim_checks_equality(&self->checks);
}

// --- The audit ---

struct version_list {
    struct sim_version *items;
    uint32_t count;
    uint32_t capacity;
};

// Walks the versions of a key on one node from the newest to the oldest, then turns them round.
static void read_versions(struct sim_world *self, uint32_t key, struct version_list *list) {
    uint8_t space[SIM_KEY_SIZE];
    struct slice full = sim_key(self, key, space);
    const struct shard_descriptor *shard =
        shard_map_find(catalog_shard_map(node_core_catalog(self->nodes[0].core)), full);
    ASSERT(shard != NULL);
    struct sim_node *node = sim_checks_holder(&self->checks, shard->id);
    ASSERT(node != NULL);
    struct mvcc_reader *reader = apply_reader(node_core_apply(node->core));
    struct hlc_ts at = HLC_MAX;
    for (;;) {
        struct mvcc_version version = {0};
        enum status st = mvcc_read(reader, full, at, &version);
        ASSERT(st == STATUS_OK || st == STATUS_NOT_FOUND);
        if (version.ts.v == 0) { break; }
        if (list->count == list->capacity) {
            list->capacity = list->capacity == 0 ? 64 : 2 * list->capacity;
            list->items = mem_realloc(list->items, list->capacity * sizeof(*list->items));
        }
        list->items[list->count++] =
            (struct sim_version){version.ts, st == STATUS_OK ? sim_value_decode(version.value) : 0};
        at = (struct hlc_ts){version.ts.v - 1};
    }
    for (uint32_t i = 0; i < list->count / 2; i++) {
        struct sim_version swap = list->items[i];
        list->items[i] = list->items[list->count - 1 - i];
        list->items[list->count - 1 - i] = swap;
    }
}

static void audit(struct sim_world *self, struct sim_result *out) {
    if (self->failed) { return; }
    uint32_t keys = self->plan.shard_count * self->plan.keys_per_shard;
    struct version_list *lists = mem_alloc_array(keys, sizeof(*lists));
    struct sim_versions *versions = mem_alloc_array(keys, sizeof(*versions));
    for (uint32_t key = 0; key < keys; key++) {
        read_versions(self, key, &lists[key]);
        versions[key] = (struct sim_versions){lists[key].items, lists[key].count};
    }
    struct sim_audit audit = {.history = &self->history,
                              .key_count = keys,
                              .versions = versions,
                              .splits = self->plan.split_every_ns != 0,
                              .steps_max = LINEAR_STEPS_MAX};
    if (!sim_audit(&audit)) { sim_fail(self, "%s", audit.failure); }
    out->undecided = audit.undecided;
    sim_txn_audit(&self->txns);
    sim_ids_audit(&self->ids);
    sim_effects_audit(self);
    sim_counts_audit(&self->counts);
    sim_merges_audit(self);
    sim_past_audit(&self->past);
    sim_expiry_audit(self);
    sim_collections_audit(self);
    sim_scenarios_audit(self);
    for (uint32_t key = 0; key < keys; key++) {
        mem_free(lists[key].items);
    }
    mem_free(lists);
    mem_free(versions);
}

static void fill_result(struct sim_world *self, struct sim_result *out) {
    out->failed = self->failed;
    memcpy(out->failure, self->failure, sizeof(out->failure));
    out->hash = self->trace.hash;
    out->events = self->events;
    for (uint32_t i = 0; i < SIM_FAULT_COUNT; i++) {
        out->faults += self->faults.counts[i];
    }
    out->virtual_ns = self->now_ns;
    out->ops = self->history.count;
    out->stats = self->stats;
    out->txns = self->txns.stats;
    out->restarts = self->restarts;
    out->recoveries = self->losses.recoveries;
    out->collected = self->archive.dropped;
    out->revoked = self->grants.removed;
    out->expired = self->expiry.history.ended_rows;
    out->fenced = self->expiry.history.fenced;
    out->stalls = self->debts.stalls;
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        out->jobs += self->nodes[i].workers.returned;
    }
    out->upgrades = self->upgrade.raised;
    for (uint32_t i = 0; i < self->checks.shard_count; i++) {
        out->splits += self->checks.shards[i].split_off;
        out->shard_merges += self->checks.shards[i].absorbed;
    }
    out->applied = self->checks.applied;
    out->digests = self->checks.digests;
    for (uint32_t i = 0; i < self->checks.shard_count; i++) {
        out->leader_changes += self->checks.shards[i].leader_changes;
    }
}

// Adds what the counters show to what the parts of the world have noted.
static void fill_seen(const struct sim_world *self, struct sim_result *out) {
    struct sim_observed *seen = &out->seen;
    *seen = self->seen;
    seen->first_version = seen->last_version = sim_plan_version(&self->plan);
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        const uint32_t known = self->nodes[i].versions.known;
        if (known > seen->last_version) { seen->last_version = known; }
    }
    seen->features[SIM_FEATURE_TRANSACTIONS] = out->txns.ok > 0;
    seen->features[SIM_FEATURE_INTERACTIVE] = out->txns.talks > 0;
    seen->features[SIM_FEATURE_COUNTS] = self->counts.count > 0;
    seen->features[SIM_FEATURE_SPLITS] = out->splits > 0;
    seen->features[SIM_FEATURE_SHARD_MERGES] = out->shard_merges > 0;
    seen->features[SIM_FEATURE_GC] = out->collected > 0;
    seen->features[SIM_FEATURE_GRANTS] = out->revoked > 0;
    seen->features[SIM_FEATURE_EXPIRY] = out->expired > 0;
    seen->features[SIM_FEATURE_WORKERS] = out->jobs > 0;
    seen->faults[SIM_FAULT_STORM] = self->plan.storm != SIM_STORM_NONE;
    seen->faults[SIM_FAULT_DISTANCE] = self->plan.far_ns_max > 0;
}

void sim_run(const struct sim_plan *plan, bool echo, struct sim_recording *recording,
             struct sim_result *out) {
    struct sim_world *self = mem_alloc(sizeof(*self));
    *out = (struct sim_result){0};
    sim_snapshots_set_codec();
    world_init(self, plan, echo);
    sim_record_start(self, recording);
    bootstrap(self);
    load(self);
    settle(self);
    audit(self, out);
    sim_losses_erase(&self->losses);
    fill_result(self, out);
    fill_seen(self, out);
    if (self->failed) { on_stop(self, self->failure); }
    sim_record_stop(self, "");
    world_deinit(self);
    mem_free(self);
}
