// SPDX-License-Identifier: Apache-2.0
// node_monitor.h - what a node reports about itself: health, metrics and log events.
// See:        docs/how-to/monitoring.md "The health verdict"; docs/reference/metrics.md;
//             docs/reference/logs.md "Conditions"
#pragma once

#include "api/node/node.h"
#include "controlplane/catalog/catalog_jobs.h"
#include "controlplane/node/health/node_health.h"
#include "dataplane/hlc/hlc_drift.h"

// --- Health checks, and the verdict that `cluster status`, metrics and the console show ---
// Invariants: the verdict follows from the worst finding alone; no protocol depends on it.
// Ownership:  reads the node; a finding is borrowed for the callback.
// Thread:     the shard loop, unless a function says otherwise.

enum node_check {
    NODE_CHECK_NODES,
    NODE_CHECK_ISOLATION,
    NODE_CHECK_REGIONS,
    NODE_CHECK_LEADERS,
    NODE_CHECK_REPLICATION,
    NODE_CHECK_LAG,
    NODE_CHECK_PLACEMENT,
    NODE_CHECK_DISK,
    NODE_CHECK_CAPACITY,
    NODE_CHECK_CLOCK,
    NODE_CHECK_CLUSTER_TIME,
    NODE_CHECK_CERTIFICATE,
    NODE_CHECK_MASTER_KEY,
    NODE_CHECK_RELOAD,
    NODE_CHECK_ENCRYPTION,
    NODE_CHECK_GRANTS,
    NODE_CHECK_LOCKS,
    NODE_CHECK_RESTORE,
    NODE_CHECK_DEAD_LETTERS,
    NODE_CHECK_HOMES,
    NODE_CHECK_JOBS,
    NODE_CHECK_MIGRATION,
    NODE_CHECK_COUNT
};

// The values are those of the metric health_status.
enum node_severity { NODE_NOTICE, NODE_WARNING, NODE_CRITICAL, NODE_SEVERITY_COUNT };

// Four for each node, one for each job, and a few for the rest.
enum { NODE_FINDINGS_MAX = 4 * CATALOG_NODES_MAX + CATALOG_JOBS_MAX + 40 };

struct node_finding {
    const char *check;
    const char *severity;
    const char *text;
    const char *command;  // arguments of the CLI that show more
    uint64_t until_s;     // when it clears automatically; 0 = unknown
};

struct node_verdict {
    bool local;         // check only this node, and the shards that it leads
    bool is_brief;      // check only for isolation and migration; needs no summary
    uint64_t asked_ns;  // unless 0, a peer that was not heard since then is a finding
    void (*found)(void *ctx, const struct node_finding *finding);  // may be NULL
    void *ctx;
    // The result; it begins zeroed.
    enum node_severity worst;
    uint32_t problems[NODE_CHECK_COUNT];  // findings above a notice
    uint64_t until_s[NODE_CHECK_COUNT];
    const struct catalog *catalog;  // private
};

// Runs the checks. The node has a core, and the summary is complete.
void node_verdict_check(struct node_verdict *self, struct node *node,
                        const struct node_summary *summary);
// Returns "healthy", "degraded" or "unavailable".
const char *node_verdict_name(const struct node_verdict *self);
const char *node_check_name(enum node_check check);

// The files that a running node rereads. If it refuses them, it keeps their last valid contents,
// which a restart would lose.
enum node_files {
    NODE_FILES_MASTER_KEYS,
    NODE_FILES_CERTIFICATES,
    NODE_FILES_SSO,
    NODE_FILES_COUNT
};
// Any thread. A failure is a finding until a later reload of the same files succeeds.
void node_verdict_note_reload(struct node *node, enum node_files files, enum status st);

// Returns whether every peer was heard since that time, or has timed out. Until then, a peer that
// has just frozen looks alive.
bool node_verdict_is_fresh(struct node *node, uint64_t asked_ns);
// Returns whether that node is heard, over a connection that is still open.
bool node_verdict_is_alive(struct node *node, struct node_id id);
enum { NODE_ISOLATION_TEXT_SIZE = 192 };
// Returns whether the node reaches neither a majority of all hosts nor a quorum of the catalog. If
// so, writes the text of the finding.
bool node_isolation_describe(struct node *node, char out[NODE_ISOLATION_TEXT_SIZE]);
// Any thread. Returns the seconds until the node's certificate or its CA expires; negative
// afterwards, INT64_MAX without TLS.
int64_t node_verdict_certificate_s(const struct node *node);

// --- What a job reads, and where that data may be ---
// Thread:     that of the catalog.

enum { NODE_JOB_REGIONS_SIZE = 4 * CATALOG_REGIONS_SIZE };

struct node_job_source {
    uint32_t keyspace;                     // 0 = all, unless there is a problem
    char name[2 * CATALOG_NAME_SIZE_MAX];  // as in JobSpec.keyspace
    char problem[ERR_MESSAGE_SIZE];        // why the job has no keyspace, or empty
    char regions[NODE_JOB_REGIONS_SIZE];   // as in the message Job, like the next field
    bool needs_region;
};
struct node_job_source node_job_source(const struct catalog *catalog,
                                       const struct catalog_job *job);

// --- What the runners of jobs have reported, as of the last second ---
// Thread:     the shard loop.

struct node_job {
    bool is_known;  // false = the status could not be read, and the rest is zero
    char runner[CATALOG_NAME_SIZE_MAX];  // empty = none holds the job's lock
    char problem[ERR_MESSAGE_SIZE];
    struct hlc_ts position;
    struct hlc_ts failing_since;
    uint64_t lag_us;
};
struct node_job node_jobs_find(const struct node *node, const struct catalog_job *job);
// Reads the status when that is due, and sets the jobs' series of job_lag_seconds.
void node_jobs_turn(struct node *node, uint64_t now_ns);

// --- Collecting metrics from the parts of the node ---
// Invariants: a scrape never waits for the shard loop; what the loop sets is about a second old.
// Ownership:  the caller owns the struct, which begins zeroed.

struct node_peer_series {
    uint32_t count;
    struct metric *acquired[4 * CATALOG_NODES_MAX];
};

struct node_metrics {
    uint64_t due_ns;
    struct node_summary summary;
    struct node_backlog backlog;
    struct node_peer_series peers;
    struct metric *pins;  // the lag of the slowest follower, which may not be a job
    struct hlc_drift drifts[HLC_SKEW_PEERS_MAX];
};

// The shard loop, at the end of each turn.
void node_metrics_turn(struct node_metrics *self, struct node *node, uint64_t now_ns);
// Any thread, before a scrape: sets what matters most while the loop hangs, its stores and queue.
void node_metrics_scrape(struct node *node);

struct node_space {
    uint64_t free_size;  // of the fuller disk
    uint64_t reserve_size;
    uint64_t stores_size;
};
// Any thread.
struct node_space node_metrics_space(const struct node *node);

// --- Events for `lightcone report`: silent peers, pauses, clock errors and lagging replicas ---
// Invariants: each line says how long its condition has lasted, so it is useful without the others.
// Ownership:  part of the node; starts zeroed.
// Thread:     the shard loop.

struct node_condition {
    uint64_t since_ns;   // 0 = it does not hold
    uint64_t logged_ns;  // 0 = not logged yet
};

struct node_events_peer {
    struct node_id node;
    uint32_t boot;
    uint64_t heard_ns;  // or when it was first expected
    struct node_condition silent;
};

// Passes over the catalog that log the names of keyspaces.
struct node_events_names {
    uint64_t logged_version;  // of the catalog when the last complete pass began
    uint64_t pass_version;    // likewise for the current pass; 0 = there is none
    uint32_t position;
    uint64_t repeat_ns;  // when all are logged again
};

struct node_events {
    uint64_t now_ns;           // of the latest check
    uint64_t awake_ns;         // the start, or the end of the latest pause
    uint64_t alive_ns;         // when `node.alive` is due
    int64_t machine_epoch_us;  // the wall clock minus the monotonic clock
    int64_t cluster_epoch_us;  // likewise for the clocks of the majority
    uint64_t majority_ns;      // when a majority of clocks last agreed; 0 = never
    uint64_t adopt_ns;         // when to follow a jump of that majority
    int64_t worst_skew_ms;
    struct node_condition skewed;
    struct node_condition disputed;
    struct node_condition degraded;
    uint64_t leaderless_ns;     // how long a shard had no reachable leader during `degraded`
    uint64_t leaderless_at_ns;  // the latest pass, if it found such a shard
    struct node_convergence convergence;
    struct node_events_names names;
    uint32_t peer_count;
    struct node_events_peer peers[CATALOG_NODES_MAX];
};

// Call at the end of each turn of the core.
void node_events_turn(struct node_events *self, struct node *node, uint64_t now_ns);
