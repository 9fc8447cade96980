// SPDX-License-Identifier: Apache-2.0
// All durations come from the monotonic clock, so they hold across a step of the wall clock.
#include "api/node/node_monitor.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"
#include "dataplane/transport/transport.h"

#include <stdio.h>
#include <stdlib.h>

#define MS_NS    UINT64_C(1000000)
#define CHECK_NS (90 * MS_NS)
// A pause is logged sooner than silence, so that it accounts for any silence that it causes.
#define SILENT_NS     (1000 * MS_NS)
#define PAUSE_NS      (800 * MS_NS)
#define CONNECT_NS    (5000 * MS_NS)  // for a peer that has not been heard yet
#define DEGRADED_NS   (300 * MS_NS)   // two passes
#define DISPUTED_NS   (3000 * MS_NS)
#define ALIVE_NS      (60000 * MS_NS)
#define REMINDER_NS   (600000 * MS_NS)
#define NAMES_NS      (3600000 * MS_NS)
#define WITNESS_NS    (10000 * MS_NS)  // after longer isolation, this node may have drifted
#define ADOPT_NS      (60000 * MS_NS)
#define CLOCK_READ_NS (10 * MS_NS)
enum { SKEWED_MS = LOG_SKEW_MS_MIN * 3 / 2 };  // with hysteresis
enum { JUMP_MS = 1000 };

// What to log about a condition; nothing if `state` is NULL.
struct change {
    const char *state;
    uint64_t for_ms;
};
#define LOG_NODE(node) LOG_U64("node", node_self(node)->id.v)
#define LOG_CHANGE(node, change) \
    LOG_NODE(node), LOG_STR("state", (change).state), LOG_U64("for_ms", (change).for_ms)

// A condition is logged once it has held for `delay_ns`.
static struct change update(struct node_condition *self, bool holds, uint64_t now_ns,
                            uint64_t delay_ns) {
    if (self->since_ns == 0) { self->since_ns = now_ns; }
    struct change change = {.for_ms = (now_ns - self->since_ns) / MS_NS};
    const bool logged = self->logged_ns != 0;
    if (!holds) {
        change.state = logged ? "ended" : NULL;
        *self = (struct node_condition){0};
    } else if (now_ns >= (logged ? self->logged_ns + REMINDER_NS : self->since_ns + delay_ns)) {
        change.state = logged ? "continues" : "began";
        self->logged_ns = now_ns;
    }
    return change;
}

// `correction_ms` is the skew that earlier lines of this process should have stated.
static void log_alive(struct node_events *self, struct node *node, int64_t correction_ms) {
    char peers[CATALOG_NODES_MAX * sizeof("4294967295,")] = "";
    size_t size = 0;
    for (uint32_t i = 0; i < self->peer_count; i++) {
        size += (size_t)snprintf(peers + size, sizeof(peers) - size, "%s%u", i > 0 ? "," : "",
                                 self->peers[i].node.v);
    }
    const struct cluster_id *cluster = &node_cluster(node)->cluster;
    LOG_INFO("node.alive", LOG_NODE(node), LOG_STR("peers", peers),
             LOG_U64("lines", log_sequence()),
             LOG_HEX("cluster", slice_make(cluster->v, sizeof(cluster->v))),
             LOG_STR("region", node_self(node)->region),
             correction_ms != 0 ? LOG_I64("correction_ms", correction_ms) : LOG__END);
    self->alive_ns = self->now_ns + ALIVE_NS;
}

// --- Peers

static void add_peer(struct node_events *self, struct node_id node) {
    for (uint32_t i = 0; i < self->peer_count; i++) {
        if (node_id_equal(self->peers[i].node, node)) { return; }
    }
    self->peers[self->peer_count++] =
        (struct node_events_peer){.node = node, .heard_ns = self->now_ns};
    self->alive_ns = self->now_ns;
}

// Returns whether the peer still belongs to the cluster.
static bool check_peer(const struct node_events *self, struct node *node,
                       struct node_events_peer *peer) {
    struct node_core *core = node_core_get(node);
    const bool expected = node_health_is_peer(core, peer->node);
    const bool heard = node_health_heard_since(core, peer->node, 0);
    // A detour must not hide the broken link from incident reports.
    const uint64_t direct_ns = node_core_link_status(core, peer->node).silent_ns;
    const uint64_t silence_ns = heard ? max_u64(node_health_silence_ns(core, peer->node), direct_ns)
                                      : self->now_ns - peer->heard_ns;
    // After a pause of this node, the peer's messages may still be waiting in the socket.
    const uint64_t awake_ns =
        peer->silent.logged_ns != 0 ? UINT64_MAX : self->now_ns - self->awake_ns;
    const bool silent =
        expected && min_u64(silence_ns, awake_ns) >= (heard ? SILENT_NS : CONNECT_NS);
    struct transport_peer_stats stats;
    const bool known = transport_peer_stats(node_transport(node), peer->node, &stats) == STATUS_OK;
    const uint32_t boot = known && heard && !silent ? stats.boot : peer->boot;
    const bool restarted = peer->boot != 0 && boot != peer->boot;

    if (peer->silent.since_ns == 0) { peer->silent.since_ns = peer->heard_ns; }
    struct change change = update(&peer->silent, silent, self->now_ns, 0);
    if (restarted) { change.state = "ended"; }  // however briefly it was down
    if (change.state != NULL) {
        const char *reason = !expected         ? "removed"
                             : restarted       ? "restarted"
                             : peer->boot == 0 ? "never_heard"
                                               : "no_messages";
        const struct catalog_node *record = catalog_node(node_core_catalog(core), peer->node);
        LOG_INFO("peer.silent", LOG_CHANGE(node, change), LOG_U64("peer", peer->node.v),
                 LOG_STR("reason", reason),
                 LOG_STR("region", record != NULL ? record->region : ""));
    }
    peer->boot = boot;
    peer->heard_ns = self->now_ns - silence_ns;
    return expected;
}

// Returns whether any peer is silent.
static bool check_peers(struct node_events *self, struct node *node) {
    uint32_t kept = 0;
    bool any_silent = false;
    for (uint32_t i = 0; i < self->peer_count; i++) {
        if (!check_peer(self, node, &self->peers[i])) { continue; }
        any_silent |= self->peers[i].silent.logged_ns != 0;
        self->peers[kept++] = self->peers[i];
    }
    if (kept < self->peer_count) { self->alive_ns = self->now_ns; }
    self->peer_count = kept;
    struct node_id peers[CATALOG_NODES_MAX];
    const uint32_t count = node_health_peers(node_core_get(node), peers);
    for (uint32_t i = 0; i < count && self->peer_count < CATALOG_NODES_MAX; i++) {
        add_peer(self, peers[i]);
    }
    return any_silent;
}

// --- The clock

static void check_skew(struct node_events *self, struct node *node) {
    const int64_t skew_ms = (self->machine_epoch_us - self->cluster_epoch_us) / 1000;
    const bool was_skewed = self->skewed.since_ns != 0;
    if (!was_skewed || llabs(skew_ms) > llabs(self->worst_skew_ms)) {
        self->worst_skew_ms = skew_ms;
    }
    const bool skewed = llabs(skew_ms) >= (was_skewed ? LOG_SKEW_MS_MIN : SKEWED_MS);
    const struct change change = update(&self->skewed, skewed, self->now_ns, 0);
    if (change.state == NULL) { return; }
    LOG_INFO("node.clock.skewed", LOG_CHANGE(node, change), LOG_I64("by_ms", self->worst_skew_ms));
}

// If a majority of clocks step, the log keeps its time axis until all clocks have agreed for a
// while. Most such steps are undone by then.
static bool doubts_jump(struct node_events *self, const struct hlc_skew_verdict *verdict,
                        bool jumps) {
    const bool witnessed = self->majority_ns != 0 && self->now_ns < self->majority_ns + WITNESS_NS;
    self->majority_ns = self->now_ns;
    if (!jumps || verdict->agreeing_count < verdict->measured_count) {
        self->adopt_ns = self->now_ns + ADOPT_NS;
    }
    return jumps && witnessed && self->now_ns < self->adopt_ns;
}

// Without a majority, the cluster's time runs on by the monotonic clock.
static void align(struct node_events *self, struct node *node,
                  const struct hlc_skew_verdict *verdict) {
    const int64_t offset_us =
        verdict->outside_us > 0 ? verdict->low_us / 2 + verdict->high_us / 2 : 0;
    const int64_t by_ms = (self->machine_epoch_us + offset_us - self->cluster_epoch_us) / 1000;
    const bool first = self->majority_ns == 0;
    const bool jumps = !first && llabs(by_ms) >= JUMP_MS;
    if (doubts_jump(self, verdict, jumps)) { return; }
    self->cluster_epoch_us = self->machine_epoch_us + offset_us;
    if (jumps) {
        if (offset_us == 0) { check_skew(self, node); }  // ends on the axis on which it began
        LOG_INFO("node.clock.adopted", LOG_NODE(node), LOG_I64("by_ms", by_ms));
    }
    log_set_cluster_epoch(self->cluster_epoch_us);
    if (jumps || (first && llabs(by_ms) >= LOG_SKEW_MS_MIN)) {
        log_alive(self, node, first ? -by_ms : 0);
    }
}

static void check_clock(struct node_events *self, struct node *node, uint64_t gap_ns) {
    const struct node_core *core = node_core_get(node);
    const int64_t epoch_us =
        (int64_t)node_core_machine_time_us(core) - (int64_t)(self->now_ns / 1000);
    // A preemption between the two readings would look like a step.
    if (loop_monotonic_ns() - self->now_ns > CLOCK_READ_NS) { return; }
    if (self->machine_epoch_us == 0) {
        self->machine_epoch_us = self->cluster_epoch_us = epoch_us;
        log_set_cluster_epoch(epoch_us);
    }
    const int64_t step_ms = (epoch_us - self->machine_epoch_us) / 1000;
    self->machine_epoch_us = epoch_us;
    if (llabs(step_ms) >= LOG_SKEW_MS_MIN) {
        LOG_INFO("node.clock.stepped", LOG_NODE(node), LOG_I64("by_ms", step_ms),
                 LOG_U64("within_ms", gap_ns / MS_NS));
        return;  // the verdict may predate the step
    }
    const struct hlc_skew_verdict *verdict = &node_core_skew(core)->verdict;
    if (verdict->majority) { align(self, node, verdict); }
    if (self->majority_ns != 0) { check_skew(self, node); }
    const bool disputed = !verdict->majority && verdict->measured_count > verdict->node_count / 2 &&
                          verdict->agreeing_count < verdict->measured_count;
    const struct change change = update(&self->disputed, disputed, self->now_ns, DISPUTED_NS);
    if (change.state != NULL) { LOG_INFO("node.clock.disputed", LOG_CHANGE(node, change)); }
}

// --- Replicas

static void check_replicas(struct node_events *self, struct node *node, bool any_silent) {
    const struct node_convergence *found = &self->convergence;
    const bool urgent =
        any_silent || self->degraded.since_ns != 0 || self->now_ns < self->awake_ns + ALIVE_NS;
    if (!node_convergence_step(&self->convergence, node_core_get(node), urgent)) { return; }
    if (self->degraded.since_ns == 0) { self->leaderless_ns = 0; }
    if (self->leaderless_at_ns != 0) {
        self->leaderless_ns += self->now_ns - max_u64(self->leaderless_at_ns, self->awake_ns);
    }
    self->leaderless_at_ns = found->leaderless > 0 ? self->now_ns : 0;
    const bool degraded = found->leaderless + found->behind + found->homes > 0;
    const struct change change = update(&self->degraded, degraded, self->now_ns, DEGRADED_NS);
    if (change.state == NULL) { return; }
    LOG_INFO("replicas.degraded", LOG_CHANGE(node, change),
             LOG_U64("leaderless", found->leaderless), LOG_U64("behind", found->behind),
             LOG_U64("lagging_homes", found->homes),
             LOG_U64("leaderless_ms", self->leaderless_ns / MS_NS));
}

// --- Keyspaces

// Other events give only a keyspace's id. One line per check stays below the log's rate limit.
static void log_next_name(struct node_events_names *self, const struct catalog *catalog,
                          uint64_t now_ns) {
    if (self->pass_version == 0) {
        if (now_ns >= self->repeat_ns) {
            *self = (struct node_events_names){.repeat_ns = now_ns + NAMES_NS};
        }
        if (self->logged_version == catalog_version(catalog)) { return; }
        self->pass_version = catalog_version(catalog);
        self->position = 0;
    }
    while (self->position < catalog_keyspace_count(catalog)) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, self->position++);
        if (keyspace->version <= self->logged_version) { continue; }
        LOG_INFO("keyspace.named", LOG_U64("keyspace", keyspace->id),
                 LOG_STR("name", keyspace->name), LOG_U64("version", keyspace->version));
        return;
    }
    self->logged_version = self->pass_version;
    self->pass_version = 0;
}

void node_events_turn(struct node_events *self, struct node *node, uint64_t now_ns) {
    const uint64_t gap_ns = now_ns - self->now_ns;
    if (gap_ns < CHECK_NS) { return; }
    const bool first = self->now_ns == 0;
    self->now_ns = now_ns;
    check_clock(self, node, gap_ns);
    if (first || gap_ns >= PAUSE_NS) { self->awake_ns = now_ns; }
    if (!first && gap_ns >= PAUSE_NS) {
        LOG_INFO("node.paused", LOG_NODE(node), LOG_U64("for_ms", gap_ns / MS_NS));
    }
    check_replicas(self, node, check_peers(self, node));
    log_next_name(&self->names, node_core_catalog(node_core_get(node)), now_ns);
    if (now_ns >= self->alive_ns) { log_alive(self, node, 0); }
}
