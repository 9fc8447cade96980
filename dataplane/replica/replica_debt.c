// SPDX-License-Identifier: Apache-2.0
// Polls the stores' compaction backlog (debt), reports it to peers, and throttles writes for
// that backlog and for lagging replicas (replica_catchup.c).
//
//   PEER_DEBT  varint debt      every REPORT_NS while the sender slows writes or its disk lags;
//                               it counts for HEARD_NS
//
// A follower stores whatever its leaders admit, so its backlog slows their large writes too, but
// never stops them. A stalled store is not written to: committed entries stay in the log, as if
// their commit were not known yet, and reads continue below them
// (docs/internals/protocols/admission.md).
#include "dataplane/replica/replica_debt.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_internal.h"
#include "dataplane/replica/replica_resign.h"

#include <inttypes.h>
#include <stdio.h>

#define POLL_NS         UINT64_C(10000000)
#define POLL_STALLED_NS UINT64_C(1000000)
#define REPORT_NS       UINT64_C(50000000)
#define HEARD_NS        UINT64_C(300000000)
#define PRESSURE_NS     UINT64_C(10000000000)  // after that: imports cause waves of backlog
#define RESIGN_NS       UINT64_C(1000000000)
#define LAG_NS          UINT64_C(2000000000)   // longer than any retry delay
#define CALM_NS         UINT64_C(10000000000)  // without a backlog, before that is logged
enum {
    POLL_SIZE = 256 << 10,  // applied between two polls
    TURN_SIZE = 4 << 20,    // applied in one turn
    ENTRY_SIZE_MIN = 512,   // what an entry counts toward that
    PEER_PARTS = 8,         // a peer's backlog is capped 1/N of the way from `stop` to `slow`
    PERCENT = 10,
};

void replica_table_watch_debt(struct replica_table *self,
                              const struct replica_debt_config *config) {
    self->debt.config = *config;
    if (config->limits.stop == 0) {
        self->debt.config.limits =
            (struct replica_brake_limits){REPLICA_DEBT_SLOW, REPLICA_DEBT_STOP};
    }
}

void replica_table_set_disk_lags(struct replica_table *self, bool lags) {
    self->debt.disk_lags = lags;
}

static bool slows(const struct replica_debt *self) {
    return self->config.debts != NULL && self->own >= self->config.limits.slow;
}

struct replica_debt_status replica_table_debt(const struct replica_table *self) {
    const bool lags =
        self->debt.lag_ns != 0 && env_now(self->config.env) < self->debt.lag_ns + LAG_NS;
    const char *state = lags ? "catch_up" : "free";
    if (slows(&self->debt)) { state = "slowed"; }
    const bool stalled = self->debt.backlogged || self->debt.resigned;
    return (struct replica_debt_status){self->debt.own, stalled ? "stalled" : state,
                                        slows(&self->debt)};
}

const char *replica_table_debt_text(const struct replica_table *self) {
    return self->debt.text;
}

// --- Looking

static void log_changes(struct replica_debt *self, struct replica_debts debts, uint64_t now_ns) {
    if (slows(self) && self->calm_ns == 0) {
        LOG_WARN("node.writes.slowed", LOG_U64("data_percent", debts.data / PERCENT),
                 LOG_U64("log_percent", debts.log / PERCENT));
    }
    if (slows(self)) { self->calm_ns = now_ns + CALM_NS; }
    if (self->calm_ns != 0 && now_ns >= self->calm_ns) {
        LOG_INFO("node.writes.free");
        self->calm_ns = 0;
    }
}

static void poll_backlog(struct replica_table *table, uint64_t now_ns) {
    struct replica_debt *self = &table->debt;
    const struct replica_debts debts = self->config.debts(self->config.ctx);
    const bool backlogged = debts.data >= REPLICA_DEBT_STALL;
    const bool stalled = backlogged || debts.buffer_full;
    if (stalled && !self->stalled) { self->stalled_ns = now_ns; }
    if (backlogged && !self->backlogged) { metrics_count(METRIC_write_stalls_total, NULL); }
    self->backlogged = backlogged;
    self->stalled = stalled;
    self->own = debts.data > debts.log ? debts.data : debts.log;
    self->unseen_size = 0;
    self->poll_ns = now_ns + (stalled ? POLL_STALLED_NS : POLL_NS);
    log_changes(self, debts, now_ns);
}

// --- Peers

// A node that has resigned reports nothing: its shards continue without it.
static void report_backlog(struct replica_table *table, uint64_t now_ns) {
    struct replica_debt *self = &table->debt;
    if (!(slows(self) || self->disk_lags) || self->resigned || now_ns < self->report_ns) { return; }
    self->report_ns = now_ns + REPORT_NS;
    struct codec_writer w = codec_rewrite(&table->scratch);
    codec_put_varint(&w, self->own);
    ASSERT(w.status == STATUS_OK);
    for (uint32_t i = 0; i < table->peer_count; i++) {
        env_send(table->config.env, table->peers[i].node, PEER_DEBT, buf_slice(&table->scratch));
    }
}

enum status replica__on_debt(struct replica_table *table, struct node_id from,
                             struct codec_reader *r) {
    const uint64_t debt = codec_get_varint(r);
    if (codec_finish(r) != STATUS_OK || debt > UINT32_MAX) { return STATUS_CORRUPT; }
    struct replica_peer *peer = replica__peer(table, from);
    if (peer != NULL) {
        peer->debt = (uint32_t)debt;
        peer->debt_until_ns = env_now(table->config.env) + HEARD_NS;
    }
    return STATUS_OK;
}

bool replica__is_burdened(struct replica_table *table, struct node_id node) {
    const struct replica_peer *peer = replica__peer(table, node);
    return peer != NULL && peer->debt_until_ns != 0 &&
           env_now(table->config.env) < peer->debt_until_ns + PRESSURE_NS;
}

// Raises *debt to that of the member that is furthest behind, and names it.
static void count_members(const struct replica *self, uint64_t now_ns, uint32_t *debt,
                          struct node_id *node) {
    const struct replica_table *table = self->table;
    const struct replica_brake_limits limits = table->debt.config.limits;
    const uint32_t most = limits.stop - (limits.stop - limits.slow) / PEER_PARTS;
    for (uint32_t i = 0; i < table->peer_count; i++) {
        const struct replica_peer *peer = &table->peers[i];
        const uint32_t counted = peer->debt < most ? peer->debt : most;
        if (now_ns < peer->debt_until_ns && counted > *debt &&
            replica__has_member(self, peer->node)) {
            *debt = counted;
            *node = peer->node;
        }
    }
}

// --- Admitting

static bool is_small(const struct replica_proposal *proposal) {
    return proposal->payload.size <= REPLICA_THROTTLE_SMALL_SIZE;
}

static bool lag_admits(struct replica *self, struct replica_proposal *proposal) {
    struct node_id node = {0};
    struct replica_rate_limit *limit = replica__catchup_limit(self, &node);
    if (limit == NULL) { return true; }
    const uint64_t now_ns = replica__now(self);
    proposal->retry_after_ms =
        replica_rate_limit_admit(limit, proposal->payload.size, proposal->pace, now_ns);
    if (proposal->retry_after_ms == 0) { return true; }
    struct replica_debt *debt = &self->table->debt;
    if (debt->lag_ns == 0 || now_ns >= debt->lag_ns + CALM_NS) {
        LOG_WARN("node.writes.catch_up", LOG_U64("shard", self->descriptor.id.v),
                 LOG_U64("node", node.v), LOG_U64("bytes_per_s", limit->rate));
    }
    debt->lag_ns = now_ns;
    (void)snprintf(debt->text, sizeof(debt->text),
                   "writes are slowed down: the replica of shard %" PRIu64 " on node %" PRIu32
                   " is catching up",
                   self->descriptor.id.v, node.v);
    return false;
}

static bool backlog_admits(struct replica *self, struct replica_proposal *proposal) {
    struct replica_debt *debt = &self->table->debt;
    if (proposal->pace == REPLICA_PACE_NEVER || debt->config.debts == NULL) { return true; }
    const uint64_t now_ns = replica__now(self);
    struct replica_throttle_write write = {proposal->payload.size, debt->own,
                                           .is_part = proposal->pace == REPLICA_PACE_PART};
    struct node_id node = self->table->config.self;
    if (!is_small(proposal)) { count_members(self, now_ns, &write.debt, &node); }
    proposal->retry_after_ms =
        replica_throttle_admit(&debt->throttle, debt->config.limits, write, now_ns);
    if (proposal->retry_after_ms == 0) { return true; }
    (void)snprintf(debt->text, sizeof(debt->text),
                   "writes are slowed down: the flushes and compactions of node %" PRIu32
                   " are behind",
                   node.v);
    return false;
}

bool replica__admits(struct replica *self, struct replica_proposal *proposal) {
    if (lag_admits(self, proposal) && backlog_admits(self, proposal)) { return true; }
    metrics_count(METRIC_writes_slowed_total, is_small(proposal) ? "small" : "large");
    return false;
}

// --- Applying

bool replica__may_apply(struct replica *self) {
    struct replica_debt *debt = &self->table->debt;
    if (debt->config.debts == NULL || shard_id_equal(self->descriptor.id, SHARD_CATALOG)) {
        return true;
    }
    if (debt->unseen_size >= POLL_SIZE) { poll_backlog(self->table, replica__now(self)); }
    if (!debt->stalled && debt->turn_size < TURN_SIZE) { return true; }
    debt->held_back = true;
    return false;
}

void replica__note_applied(struct replica *self, uint64_t size, uint64_t merged_size) {
    struct replica_debt *debt = &self->table->debt;
    const uint64_t written = max_u64(size, merged_size);
    debt->unseen_size += written;
    debt->turn_size += max_u64(written, ENTRY_SIZE_MIN);
    debt->total_size += size;
    if (!raft_is_leader(self->raft)) { debt->followed_size += size; }
}

static void drive_first(struct replica *self) {
    struct replica_table *table = self->table;
    ASSERT(self->dirty);
    struct replica *before = table->dirty_head;
    if (before == self) { return; }
    while (before->next_dirty != self) {
        before = before->next_dirty;
    }
    before->next_dirty = self->next_dirty;
    if (table->dirty_tail == self) { table->dirty_tail = before; }
    self->next_dirty = table->dirty_head;
    table->dirty_head = self;
}

// Begins with another replica each time, so that each gets its part of the turns.
static void wake_held_back(struct replica_table *table) {
    const uint32_t first = table->debt.position;
    struct replica *last = NULL;
    for (uint32_t i = table->count; i > 0; i--) {
        const uint32_t position = (first + table->count - i) % table->count;
        struct replica *replica = table->replicas[position];
        if (replica->applied >= raft_commit_index(replica->raft)) { continue; }
        replica__mark_dirty(replica);
        table->debt.position = position;
        last = replica;
    }
    // A busy shard is dirty before the turn begins, and would otherwise always go first.
    if (last != NULL && table->debt.contended) { drive_first(last); }
}

static void follow_stall(struct replica_table *table, uint64_t now_ns) {
    struct replica_debt *self = &table->debt;
    const bool resigns = self->stalled && now_ns - self->stalled_ns >= RESIGN_NS;
    if (resigns == self->resigned) { return; }
    self->resigned = resigns;
    replica_table_set_sick(table, table->disk_sick);
    if (resigns) {
        LOG_WARN("node.writes.stalled", LOG_U64("debt_percent", self->own / PERCENT));
        replica__resign_all(table, true);
    } else {
        LOG_INFO("node.writes.resumed", LOG_U64("after_ms", (now_ns - self->stalled_ns) / 1000000));
    }
}

void replica__debt_turn(struct replica_table *table) {
    struct replica_debt *self = &table->debt;
    if (self->config.debts == NULL) { return; }
    const uint64_t now_ns = env_now(table->config.env);
    if (now_ns >= self->poll_ns) { poll_backlog(table, now_ns); }
    follow_stall(table, now_ns);
    report_backlog(table, now_ns);
    replica_throttle_follow(&self->throttle, self->followed_size, now_ns);
    self->followed_size = 0;
    self->contended = self->held_back && (self->contended || self->turn_size >= TURN_SIZE);
    self->turn_size = 0;
    if (self->held_back && !self->stalled) {
        self->held_back = false;
        wake_held_back(table);
    }
}

// Without a stall, the side channel's heartbeat brings enough turns.
uint64_t replica__debt_deadline(const struct replica_table *table) {
    if (table->debt.stalled) { return table->debt.poll_ns; }
    return table->debt.held_back ? env_now(table->config.env) : UINT64_MAX;
}
