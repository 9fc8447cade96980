// SPDX-License-Identifier: Apache-2.0
// Other nodes are checked by their heartbeats and shards by the catalog, so every node reaches
// nearly the same verdict. What only one node can know, such as its certificate, is in its own
// verdict alone: the CLI and the alert take the worst of all nodes. A finding has the same text
// wherever it is made, which lets the CLI drop duplicates.
#include "api/node/node_encryption.h"
#include "api/node/node_internal.h"
#include "api/node/node_monitor.h"
#include "api/proto/job.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_host.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/plural.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/tls/tls_keeper.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum {
    TEXT_SIZE = 320,
    SECOND_US = 1000000,
    TIME_AHEAD_US_MAX = 10 * SECOND_US,
    // The threshold of the alert StuckLock.
    LOCK_US_MAX = 10 * SECOND_US,
    HOME_LAG_US_MAX = 30 * SECOND_US,
    JOB_LAG_US_MAX = 300 * SECOND_US,  // as in the alert JobStalled
};

static const struct {
    const char *name;
    const char *command;
} CHECKS[NODE_CHECK_COUNT] = {
    [NODE_CHECK_NODES] = {"nodes", "node list"},
    [NODE_CHECK_ISOLATION] = {"isolation", "cluster status --address ANOTHER_NODE"},
    [NODE_CHECK_REGIONS] = {"regions", "node list"},
    [NODE_CHECK_LEADERS] = {"leaders", "shard list --worst"},
    [NODE_CHECK_REPLICATION] = {"replication", "shard list --worst"},
    [NODE_CHECK_LAG] = {"lag", "shard list --worst"},
    [NODE_CHECK_PLACEMENT] = {"placement", "op list"},
    [NODE_CHECK_DISK] = {"disk", "node list"},
    [NODE_CHECK_CAPACITY] = {"capacity", "node list"},
    [NODE_CHECK_CLOCK] = {"clock", "node skew"},
    [NODE_CHECK_CLUSTER_TIME] = {"cluster_time", "node skew"},
    [NODE_CHECK_CERTIFICATE] = {"certificate", "cert show ADDRESS"},
    [NODE_CHECK_MASTER_KEY] = {"master_key", "cluster status"},
    [NODE_CHECK_RELOAD] = {"reload", "cluster status"},
    [NODE_CHECK_ENCRYPTION] = {"encryption", "cluster status"},
    [NODE_CHECK_GRANTS] = {"grants", "node list"},
    [NODE_CHECK_LOCKS] = {"locks", "txn list"},
    [NODE_CHECK_RESTORE] = {"restore", "keyspace list"},
    [NODE_CHECK_DEAD_LETTERS] = {"dead_letters", "outbox topics list"},
    [NODE_CHECK_HOMES] = {"homes", "keyspace list --lag"},
    [NODE_CHECK_JOBS] = {"jobs", "job list"},
    [NODE_CHECK_MIGRATION] = {"migration", "node list"},
};

const char *node_check_name(enum node_check check) {
    return CHECKS[check].name;
}

const char *node_verdict_name(const struct node_verdict *self) {
    static const char *const names[NODE_SEVERITY_COUNT] = {"healthy", "degraded", "unavailable"};
    return names[self->worst];
}

void node_verdict_note_reload(struct node *node, enum node_files files, enum status st) {
    node->reloads[files] = st;
}

// A connection that has closed shows a dead process sooner than its silence does.
bool node_verdict_is_alive(struct node *node, struct node_id id) {
    struct transport_peer_stats stats = {0};
    if (node_id_equal(id, node->self.id)) { return true; }
    const bool connected =
        transport_peer_stats(node->transport, id, &stats) == STATUS_OK && stats.is_heard;
    return (connected || node_core_link_status(node->core, id).via.v != 0) &&
           node_health_hears(node->core, id);
}

bool node_verdict_is_fresh(struct node *node, uint64_t asked_ns) {
    const struct catalog *catalog = node_core_catalog(node->core);
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id id = catalog_node_at(catalog, i)->id;
        if (node_health_hears(node->core, id) &&
            !node_health_heard_since(node->core, id, asked_ns)) {
            return false;
        }
    }
    return true;
}

int64_t node_verdict_certificate_s(const struct node *node) {
    if (node->options.tls == NULL) { return INT64_MAX; }
    uint64_t number = 0;
    struct tls_set *set = tls_keeper_get(node->options.tls, &number);
    const int64_t end_s = set->expires_s < set->ca_expires_s ? set->expires_s : set->ca_expires_s;
    tls_set_unref(set);
    return end_s - (int64_t)(loop_wall_us() / SECOND_US);
}

__attribute__((format(printf, 4, 5))) static void report(struct node_verdict *self,
                                                         enum node_check check,
                                                         enum node_severity severity,
                                                         const char *format, ...) {
    static const char *const names[NODE_SEVERITY_COUNT] = {"notice", "warning", "critical"};
    if (severity > self->worst) { self->worst = severity; }
    self->problems[check] += severity > NODE_NOTICE;
    if (self->found == NULL) { return; }
    char text[TEXT_SIZE];
    va_list list;
    va_start(list, format);
    (void)vsnprintf(text, sizeof(text), format, list);
    va_end(list);
    self->found(self->ctx, &(struct node_finding){CHECKS[check].name, names[severity], text,
                                                  CHECKS[check].command, self->until_s[check]});
}

static const char *keyspace_of(const struct catalog *catalog, struct shard_id id) {
    const struct shard_descriptor *shard = catalog_shard(catalog, id);
    if (shard_id_equal(id, SHARD_CATALOG)) { return "the catalog"; }
    if (shard == NULL) { return "an erased keyspace"; }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_key(catalog, bytes_slice(shard->start));
    return keyspace != NULL ? keyspace->name : "an erased keyspace";
}

// Returns " (in shop, carts)" for the named shards.
static const char *name_keyspaces(const struct catalog *catalog, const struct node_shards *shards,
                                  char out[TEXT_SIZE]) {
    enum { NAMES_MAX = 3 };
    const char *names[NAMES_MAX] = {NULL};
    uint32_t count = 0;
    bool has_more = false;
    for (uint32_t i = 0; i < shards->count && i < NODE_SUMMARY_NAMED; i++) {
        const char *name = keyspace_of(catalog, shards->first[i]);
        bool is_new = true;
        for (uint32_t k = 0; k < count; k++) {
            is_new = is_new && strcmp(names[k], name) != 0;
        }
        has_more |= is_new && count == NAMES_MAX;
        if (is_new && count < NAMES_MAX) { names[count++] = name; }
    }
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++) {
        size += (size_t)snprintf(out + size, TEXT_SIZE - size, "%s%.70s", i > 0 ? ", " : " (in ",
                                 names[i]);
    }
    (void)snprintf(out + size, TEXT_SIZE - size, "%s)",
                   has_more || shards->count > NODE_SUMMARY_NAMED ? ", ..." : "");
    return out;
}

static void report_shards(struct node_verdict *self, enum node_check check,
                          enum node_severity severity, const struct node_shards *shards,
                          const char *what) {
    if (shards->count == 0) { return; }
    char ids[TEXT_SIZE] = "";
    size_t size = 0;
    for (uint32_t i = 0; i < shards->count && i < NODE_SUMMARY_NAMED; i++) {
        size += (size_t)snprintf(ids + size, sizeof(ids) - size, "%s%" PRIu64, i > 0 ? ", " : "",
                                 shards->first[i].v);
    }
    report(self, check, severity, "%" PRIu32 " shard%s %s: %s%s%s", shards->count,
           plural(shards->count), what, ids, shards->count > NODE_SUMMARY_NAMED ? ", ..." : "",
           severity == NODE_CRITICAL ? name_keyspaces(self->catalog, shards, (char[TEXT_SIZE]){0})
                                     : "");
}

// --- Nodes and regions

static void check_node(struct node_verdict *self, struct node_core *core, struct node_id id) {
    const struct operations_health health = node_core_health_of(core, id);
    const struct catalog *catalog = node_core_catalog(core);
    if (health.boot == 0) { return; }
    if (node_core_clock_fault(core, id) != NULL) {
        report(self, NODE_CHECK_CLOCK, NODE_WARNING,
               "the clock of node %" PRIu32 " is quarantined or unconfirmed", id.v);
    } else if (health.fault == OPERATIONS_FAULT_LOOP) {
        report(self, NODE_CHECK_NODES, NODE_WARNING, "node %" PRIu32 " is overloaded", id.v);
    }
    if (health.fault == OPERATIONS_FAULT_CORRUPT) {
        report(self, NODE_CHECK_DISK, NODE_WARNING,
               "node %" PRIu32 " has corrupt or unreadable data", id.v);
    } else if (operations_is_impaired(&health)) {
        report(self, NODE_CHECK_DISK, NODE_WARNING, "the disk of node %" PRIu32 " is %s", id.v,
               operations_is_full(&health) ? "full" : "slow or failing");
    }
    const bool low = health.free_percent < catalog_setting(catalog, CATALOG_KEY_DISKS_LOW_PERCENT);
    const bool evicts =
        health.free_percent < catalog_setting(catalog, CATALOG_KEY_DISKS_FULL_PERCENT);
    if ((low || evicts) && !operations_is_full(&health)) {
        report(self, NODE_CHECK_CAPACITY, evicts ? NODE_WARNING : NODE_NOTICE,
               "node %" PRIu32 " has %" PRIu32 "%% free disk space", id.v, health.free_percent);
    }
}

// Returns true only for the first node of a region in which none is alive.
static bool opens_lost_region(struct node *node, uint32_t position) {
    const struct catalog *catalog = node_core_catalog(node->core);
    const char *region = catalog_node_at(catalog, position)->region;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *other = catalog_node_at(catalog, i);
        if (other->state == CATALOG_NODE_DECOMMISSIONED || strcmp(other->region, region) != 0) {
            continue;
        }
        if (i < position || node_verdict_is_alive(node, other->id)) { return false; }
    }
    return region[0] != '\0';
}

static void check_link(struct node_verdict *self, const struct node *node, struct node_id peer) {
    const struct node_link_status link = node_core_link_status(node->core, peer);
    if (link.via.v != 0) {
        report(self, NODE_CHECK_NODES, NODE_WARNING,
               "node %" PRIu32 " reaches node %" PRIu32 " only through node %" PRIu32,
               node->self.id.v, peer.v, link.via.v);
    } else if (link.partitioned_from.v > peer.v) {
        report(self, NODE_CHECK_NODES, NODE_WARNING,
               "the link between nodes %" PRIu32 " and %" PRIu32 " is broken", peer.v,
               link.partitioned_from.v);
    }
}

static void check_peers(struct node_verdict *self, struct node *node) {
    const struct catalog *catalog = node_core_catalog(node->core);
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *peer = catalog_node_at(catalog, i);
        if (peer->state == CATALOG_NODE_DECOMMISSIONED || node_id_equal(peer->id, node->self.id)) {
            continue;
        }
        if (node_verdict_is_alive(node, peer->id)) {
            if (self->asked_ns != 0 &&
                !node_health_heard_since(node->core, peer->id, self->asked_ns)) {
                report(self, NODE_CHECK_NODES, NODE_WARNING,
                       "node %" PRIu32 " sent no heartbeat during the check", peer->id.v);
            }
            check_node(self, node->core, peer->id);
            check_link(self, node, peer->id);
            continue;
        }
        report(self, NODE_CHECK_NODES, NODE_WARNING, "node %" PRIu32 " is unreachable", peer->id.v);
        if (opens_lost_region(node, i)) {
            report(self, NODE_CHECK_REGIONS, NODE_WARNING, "region %s is down", peer->region);
        }
    }
}

// Only a notice: no placement avoids it with two regions, and it must not fail `--check`.
static void check_catalog_region(struct node_verdict *self, const struct catalog *catalog) {
    const char *region = node_health_catalog_region(catalog);
    if (region == NULL) { return; }
    report(self, NODE_CHECK_REGIONS, NODE_NOTICE,
           "the catalog loses its quorum with region %s, which then takes `cluster "
           "unsafe-recover`; spread the nodes over three regions",
           region);
}

// --- Shards

static void check_policy(struct node_verdict *self, const struct catalog *catalog,
                         const struct operations_violations *found, const char *option) {
    if (found->count == 0) { return; }
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(catalog, found->keyspace);
    report(self, NODE_CHECK_PLACEMENT, NODE_WARNING,
           "%" PRIu32 " shard%s in violation of %s, for example in keyspace %s", found->count,
           plural(found->count), option, keyspace != NULL ? keyspace->name : "?");
}

// Only a notice, because a lower goal may be deliberate.
static void check_region_loss(struct node_verdict *self, const struct operations_audit *audit) {
    if (audit->at_risk.count == 0) { return; }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(self->catalog, audit->at_risk.keyspace);
    const struct catalog_node *node = catalog_node(self->catalog, audit->at_risk_in);
    if (keyspace == NULL || node == NULL) { return; }
    const char *fix = keyspace->policy.survive != CATALOG_SURVIVE_AUTO ? " --survive auto" : "";
    if (catalog_keyspace_voters(keyspace) == 1) { fix = " --voters 3"; }
    report(self, NODE_CHECK_REGIONS, NODE_NOTICE,
           "the loss of region %s would stop keyspace %s; run `%s %s%s` (%" PRIu32
           " shard%s at risk in the cluster)",
           node->region[0] != '\0' ? node->region : "(unnamed)", keyspace->name,
           fix[0] != '\0' ? "keyspace alter" : "op why keyspace", keyspace->name, fix,
           audit->at_risk.count, plural(audit->at_risk.count));
}

static void check_hosts(struct node_verdict *self, const struct operations_host_quorums *found,
                        enum node_severity severity, const char *advice) {
    const struct catalog_node *node = catalog_node(self->catalog, found->node);
    if (found->count == 0 || node == NULL) { return; }
    const struct slice host = catalog_host_name(node);
    report(self, NODE_CHECK_PLACEMENT, severity,
           "%" PRIu32 " shard%s with a quorum on one host, for example shard %" PRIu64 " on %.*s%s",
           found->count, plural(found->count), found->shard.v, (int)host.size,
           (const char *)host.data, advice);
}

static void check_shards(struct node_verdict *self, const struct catalog *catalog,
                         const struct node_summary *summary) {
    report_shards(self, NODE_CHECK_LEADERS, NODE_CRITICAL, &summary->leaderless,
                  "without a leader");
    report_shards(self, NODE_CHECK_LEADERS, NODE_CRITICAL, &summary->unabsorbed,
                  "stuck in a merge");
    report_shards(self, NODE_CHECK_LEADERS, NODE_NOTICE, &summary->electing, "electing a leader");
    report_shards(self, NODE_CHECK_LEADERS, NODE_NOTICE, &summary->deleted,
                  "of deleted keyspaces without a leader (see `keyspace erase`)");
    report_shards(self, NODE_CHECK_DISK, NODE_CRITICAL, &summary->unwritable,
                  "without disk space for writes");
    // Keyspaces want three voters by default, also on a cluster that is meant to have one node.
    report_shards(self, NODE_CHECK_REPLICATION,
                  catalog_node_count(catalog) > 1 ? NODE_WARNING : NODE_NOTICE,
                  &summary->under_replicated, "under-replicated");
    check_policy(self, catalog, &summary->placement.survival, "--survive");
    check_policy(self, catalog, &summary->placement.regions, "--regions");
    check_policy(self, catalog, &summary->placement.readers, "--read-regions");
    check_hosts(self, &summary->placement.hosts, NODE_WARNING, "");
    check_hosts(self, &summary->placement.few_hosts, NODE_NOTICE,
                "; avoiding that takes live nodes on three hosts in the allowed regions");
    check_region_loss(self, &summary->placement);
    if (summary->placement.catalog != CATALOG_SURVIVE_AUTO) {
        report(self, NODE_CHECK_PLACEMENT, NODE_WARNING,
               "the catalog would not survive the loss of a %s",
               catalog_survive_name(summary->placement.catalog));
    }
}

// Returns whether the node is isolated.
static bool check_isolation(struct node_verdict *self, struct node *node) {
    char text[NODE_ISOLATION_TEXT_SIZE];
    if (self->local || !node_isolation_describe(node, text)) { return false; }
    report(self, NODE_CHECK_ISOLATION, NODE_CRITICAL, "%s", text);
    return true;
}

// The missing leader is the critical finding; this one only shows the way out.
static void check_quorum(struct node_verdict *self, struct node_core *core) {
    const struct shard_descriptor *group = catalog_shard(node_core_catalog(core), SHARD_CATALOG);
    if (self->local || group == NULL || !node_health_is_lost(core, group)) { return; }
    report(self, NODE_CHECK_NODES, NODE_NOTICE,
           "the catalog has no quorum; if its other voters are permanently lost, see `lightcone "
           "help cluster unsafe-recover`");
}

// --- What only this node knows

static void check_replicas(struct node_verdict *self, struct node *node,
                           const struct node_summary *summary) {
    const uint32_t id = node->self.id.v;
    report_shards(self, NODE_CHECK_CLOCK, NODE_CRITICAL, &summary->in_doubt,
                  "rejecting writes while the leader's clock is unconfirmed");
    report_shards(self, NODE_CHECK_LAG, NODE_WARNING, &summary->incomplete,
                  "with a replica awaiting a snapshot");
    report_shards(self, NODE_CHECK_LAG, NODE_WARNING, &summary->behind,
                  "with a replica over a second behind");
    if (participant_stats(node_core_participant(node->core)).locks.oldest_age_us > LOCK_US_MAX) {
        report(self, NODE_CHECK_LOCKS, NODE_WARNING,
               "keys on node %" PRIu32 " have been locked for over %d s", id,
               LOCK_US_MAX / SECOND_US);
    }
    const uint64_t dead = node_backlog_dead_letters(node->core);
    if (dead > 0) {
        report(self, NODE_CHECK_DEAD_LETTERS, NODE_NOTICE,
               "%" PRIu64 " dead letter%s in the shards that node %" PRIu32 " leads", dead,
               plural(dead), id);
    }
}

// Nodes without a replica assume that a shard has a leader if its voters are alive.
static void check_rebuild(struct node_verdict *self, const struct node *node,
                          const struct node_summary *summary) {
    if (!node->repair.has_quarantine) { return; }
    report(self, NODE_CHECK_DISK, NODE_NOTICE,
           "node %" PRIu32 " is rebuilding its data store; keep its data.quarantine/ directory, "
           "and see docs/how-to/corruption.md",
           node->self.id.v);
    if (self->local) {
        report_shards(self, NODE_CHECK_LEADERS, NODE_CRITICAL, &summary->leaderless,
                      "without a leader");
    }
}

static void check_fences(struct node_verdict *self, const struct catalog *catalog,
                         const struct node_summary *summary) {
    const struct catalog_keyspace *fenced =
        catalog_keyspace_by_id(catalog, summary->fenced_keyspace);
    const struct catalog_keyspace *sealed =
        catalog_keyspace_by_id(catalog, summary->sealed_keyspace);
    if (fenced != NULL) {
        report(self, NODE_CHECK_RESTORE, NODE_CRITICAL,
               "keyspace %s is fenced by restore %" PRIu32
               "; if the restore was interrupted, run the same `backup restore` with --resume or "
               "--abort",
               fenced->name, summary->fenced_by);
    }
    if (sealed != NULL && shard_is_home(sealed->id)) {
        report(self, NODE_CHECK_HOMES, NODE_CRITICAL,
               "home %s is being removed; if that was interrupted, run `keyspace alter --homes` "
               "again, with or without its region",
               sealed->name);
    } else if (sealed != NULL) {
        report(self, NODE_CHECK_RESTORE, NODE_CRITICAL,
               "keyspace %s is being replaced; if that was interrupted, retry it or cancel it with "
               "`keyspace alter %s --name %s`",
               sealed->name, sealed->name, sealed->name);
    }
}

struct home_tally {
    uint32_t count;
    const char *first;
    char more[32];  // " (and 2 more)", or empty
};

static void tally_home(struct home_tally *self, const char *name) {
    if (self->count == 0) {
        self->first = name;
    } else {
        (void)snprintf(self->more, sizeof(self->more), " (and %" PRIu32 " more)", self->count);
    }
    self->count++;
}

// Returns false if no source is holding up the home.
static bool report_silent_source(struct node_verdict *self, struct node_core *core,
                                 const struct catalog_keyspace *home) {
    const struct catalog_keyspace *source =
        catalog_keyspace_by_id(node_core_catalog(core), node_home_silent_source(core, home->id));
    if (source == NULL) { return false; }
    report(self, NODE_CHECK_HOMES, NODE_WARNING,
           "home %s is initializing, and gets no response from its source in %s; check that "
           "region's nodes and clocks and the `detours` setting, or remove one of the two homes",
           home->name, catalog_region_of(source));
    return true;
}

// Names one home of each kind, so that the number of findings stays bounded.
static void check_homes(struct node_verdict *self, struct node_core *core) {
    const struct catalog *catalog = node_core_catalog(core);
    struct home_tally lagging = {0};
    struct home_tally copying = {0};
    struct home_tally detached = {0};
    struct home_tally initializing = {0};
    struct home_tally removed = {0};
    bool stuck = false;
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(catalog, i);
        struct node_home_report found;
        if (catalog_home_is_removed(home)) { tally_home(&removed, home->name); }
        if (!node_home_status_local(core, home->id, &found)) { continue; }
        if (found.status.catching_up) {
            tally_home(catalog_home_is_initializing(home) ? &initializing : &copying, home->name);
        }
        stuck = stuck || (!home->homes.detached && report_silent_source(self, core, home));
        if (home->homes.detached) { tally_home(&detached, home->name); }
        for (uint32_t k = 0; k < found.status.source_count; k++) {
            if (found.lag_us[k] > HOME_LAG_US_MAX) {
                tally_home(&lagging, home->name);
                break;
            }
        }
    }
    if (lagging.count > 0) {
        report(self, NODE_CHECK_HOMES, NODE_WARNING,
               "the replication lag of home %s%s exceeds %d s", lagging.first, lagging.more,
               HOME_LAG_US_MAX / SECOND_US);
    }
    if (copying.count > 0) {
        report(self, NODE_CHECK_HOMES, NODE_NOTICE, "home %s%s is catching up", copying.first,
               copying.more);
    }
    if (initializing.count > 0) {
        report(self, NODE_CHECK_HOMES, NODE_NOTICE,
               "home %s%s is initializing, and refuses clients until it has caught up",
               initializing.first, initializing.more);
    }
    if (removed.count > 0) {
        report(self, NODE_CHECK_HOMES, NODE_NOTICE,
               "home %s%s was removed by force, and may have commits that the others lack; run "
               "`keyspace restore` or `keyspace erase`",
               removed.first, removed.more);
    }
    if (detached.count > 0) {
        report(self, NODE_CHECK_HOMES, NODE_NOTICE,
               "home %s%s no longer replicates after an unsafe recovery", detached.first,
               detached.more);
    }
}

static void check_jobs(struct node_verdict *self, const struct node *node) {
    for (uint32_t i = 0; i < catalog_job_count(self->catalog); i++) {
        const struct catalog_job *job = catalog_job_at(self->catalog, i);
        const struct node_job it = node_jobs_find(node, job);
        const struct node_job_source source = node_job_source(self->catalog, job);
        const char *problem = source.problem[0] != '\0' ? source.problem : it.problem;
        const bool is_stalled = it.lag_us > JOB_LAG_US_MAX;
        const char *state = is_stalled ? "is more than 5 minutes behind" : NULL;
        char advice[ERR_MESSAGE_SIZE];
        if (problem[0] != '\0') {
            state = "is failing: ";
        } else if (it.is_known && it.runner[0] == '\0') {
            state = "has no runner; ";
            problem = proto_job_runner_advice(source.regions, advice);
        }
        if (job->paused) { state = "is paused"; }
        if (state == NULL) { continue; }
        report(self, NODE_CHECK_JOBS, is_stalled ? NODE_WARNING : NODE_NOTICE, "job %s %s%s",
               job->name, state, job->paused ? "" : problem);
    }
}

// Only a notice, because a follower that is not a job may have a longer --interval.
static void check_followers(struct node_verdict *self, const struct node_summary *summary) {
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(self->catalog, summary->follower_keyspace);
    if (keyspace == NULL || summary->follower_lag_us <= JOB_LAG_US_MAX) { return; }
    report(self, NODE_CHECK_JOBS, NODE_NOTICE,
           "a backup, ledger or feed of keyspace %s is more than 5 minutes behind; see `pin list`",
           keyspace->name);
}

static void check_time(struct node_verdict *self, struct node *node) {
    const struct hlc_skew *skew = node_core_skew(node->core);
    if (skew->state == HLC_SKEW_DEGRADED) {
        report(self, NODE_CHECK_CLOCK, NODE_WARNING,
               "the clock of node %" PRIu32 " is not closely synchronized with a majority of hosts",
               node->self.id.v);
    }
    const struct hlc_clock *hlc = node_core_hlc(node->core);
    const uint64_t limit_us =
        node_core_wall_us(node->core) + TIME_AHEAD_US_MAX + 2 * hlc->lead_us_max;
    if (!skew->verdict.majority || hlc_wall_us(hlc->last) <= limit_us) { return; }
    char text[HLC_TEXT_SIZE];
    const char *time_of_day = strchr(hlc_format(hlc->last, text), 'T') + 1;
    self->until_s[NODE_CHECK_CLUSTER_TIME] = hlc_wall_us(hlc->last) / SECOND_US;
    report(self, NODE_CHECK_CLUSTER_TIME, NODE_WARNING,
           "cluster time is ahead of the clocks: nothing expires until %.10s %.8s UTC", text,
           time_of_day);
}

static bool certificate_expires_soon(const struct node *node) {
    if (node->options.tls == NULL) { return false; }
    uint64_t number = 0;
    struct tls_set *set = tls_keeper_get(node->options.tls, &number);
    const int64_t now_s = (int64_t)(loop_wall_us() / SECOND_US);
    const bool soon =
        tls_urgency_of(set->expires_s - now_s, set->lifetime_s) >= TLS_URGENCY_ALERT ||
        tls_urgency_of(set->ca_expires_s - now_s, set->ca_lifetime_s) >= TLS_URGENCY_ALERT;
    tls_set_unref(set);
    return soon;
}

static void check_certificate(struct node_verdict *self, const struct node *node) {
    const int64_t left_s = node_verdict_certificate_s(node);
    const int64_t used_ns =
        metric_value(metric_of(METRIC_expiring_credential_used_timestamp_seconds, NULL, NULL));
    if (loop_wall_us() < (uint64_t)used_ns / 1000 + UINT64_C(2) * 3600 * SECOND_US) {
        report(self, NODE_CHECK_CERTIFICATE, NODE_NOTICE,
               "a client's certificate or token expires soon: see access.expires in the log of "
               "node %" PRIu32,
               node->self.id.v);
    }
    if (!certificate_expires_soon(node)) { return; }
    report(self, NODE_CHECK_CERTIFICATE, left_s < 0 ? NODE_WARNING : NODE_NOTICE,
           "the certificate of node %" PRIu32 " or of its CA %s", node->self.id.v,
           left_s < 0 ? "has expired" : "expires within 14 days");
}

static void check_master_key(struct node_verdict *self, const struct node *node) {
    const enum status st = node->reloads[NODE_FILES_MASTER_KEYS];
    if (st == STATUS_OK) { return; }
    char id[NODE_KEY_ID_SIZE];
    (void)node_encryption_key_id(node, id);
    if (st == STATUS_FAILED_PRECONDITION) {
        report(self, NODE_CHECK_MASTER_KEY, NODE_WARNING,
               "node %" PRIu32 " could not restart: its key file lacks master key %s; add that "
               "key, or see docs/how-to/encryption.md if it is lost",
               node->self.id.v, id);
    } else {
        report(self, NODE_CHECK_MASTER_KEY, NODE_WARNING,
               "node %" PRIu32 " may be unable to restart: it cannot read its key file or store "
               "its data key; keep master key %s, and see encryption.reload_failed in its log",
               node->self.id.v, id);
    }
}

static void check_reloads(struct node_verdict *self, const struct node *node) {
    if (node->reloads[NODE_FILES_CERTIFICATES] != STATUS_OK) {
        report(self, NODE_CHECK_RELOAD, NODE_WARNING,
               "node %" PRIu32 " cannot load its certificate files, so it could not restart; see "
               "tls.reload.refused in its log",
               node->self.id.v);
    }
    if (node->reloads[NODE_FILES_SSO] != STATUS_OK) {
        report(self, NODE_CHECK_RELOAD, NODE_WARNING,
               "node %" PRIu32 " cannot load its sso.file or a provider's keys, so it misses "
               "their changes; see sso.reload.refused in its log",
               node->self.id.v);
    }
}

// A node that is not heard counts as neither encrypted nor plain.
static void check_encryption(struct node_verdict *self, struct node_core *core) {
    const struct catalog *catalog = node_core_catalog(core);
    bool is_any_encrypted = false;
    uint32_t plain_count = 0;
    struct node_id first = {0};
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        const struct operations_health health = node_core_health_of(core, node->id);
        if (node->state == CATALOG_NODE_DECOMMISSIONED || health.boot == 0) { continue; }
        is_any_encrypted |= health.is_encrypted != 0;
        if (health.is_encrypted == 0 && plain_count++ == 0) { first = node->id; }
    }
    if (!is_any_encrypted || plain_count == 0) { return; }
    char others[TEXT_SIZE] = "";
    if (plain_count > 1) {
        (void)snprintf(others, sizeof(others), " and %" PRIu32 " more", plain_count - 1);
    }
    report(self, NODE_CHECK_ENCRYPTION, NODE_WARNING,
           "only some nodes are encrypted at rest; replace node %" PRIu32
           "%s, as in docs/how-to/encryption.md",
           first.v, others);
}

static void check_grants(struct node_verdict *self, const struct node *node) {
    if (node->options.tls == NULL || node_grants_are_known(node_core_grants(node->core))) {
        return;
    }
    report(self, NODE_CHECK_GRANTS, NODE_CRITICAL,
           "node %" PRIu32 " refuses all users but root until a catalog quorum confirms its grants",
           node->self.id.v);
}

// The other checks assume open shards.
static void check_migration(struct node_verdict *self, struct node *node) {
    char text[NODE_MIGRATION_TEXT_SIZE];
    node__migration_describe(node, text);
    report(self, NODE_CHECK_MIGRATION, NODE_CRITICAL, "%s", text);
    if (self->is_brief) { return; }
    check_quorum(self, node->core);
    check_certificate(self, node);
}

void node_verdict_check(struct node_verdict *self, struct node *node,
                        const struct node_summary *summary) {
    const struct catalog *catalog = node_core_catalog(node->core);
    self->catalog = catalog;
    if (node_is_migrating(node)) {
        check_migration(self, node);
        return;
    }
    const bool is_isolated = check_isolation(self, node);
    if (self->is_brief) { return; }
    if (catalog_node_count(catalog) == 0) {
        report(self, NODE_CHECK_NODES, NODE_CRITICAL,
               "node %" PRIu32 " has not received the catalog yet", node->self.id.v);
    }
    if (!self->local && !is_isolated) { check_peers(self, node); }
    check_node(self, node->core, node->self.id);
    if (!self->local) { check_shards(self, catalog, summary); }
    if (!self->local && !is_isolated) { check_catalog_region(self, catalog); }
    if (!is_isolated) { check_quorum(self, node->core); }
    check_replicas(self, node, summary);
    check_rebuild(self, node, summary);
    check_fences(self, catalog, summary);
    check_homes(self, node->core);
    if (!self->local) { check_jobs(self, node); }
    check_followers(self, summary);
    check_time(self, node);
    check_certificate(self, node);
    check_master_key(self, node);
    check_reloads(self, node);
    if (!self->local) { check_encryption(self, node->core); }
    check_grants(self, node);
}
