// SPDX-License-Identifier: Apache-2.0
// Plans the recovery of a shard below cluster version 12, when nodes of earlier releases may have
// to take part. It cannot change ranges. node_plan.c takes over after `cluster upgrade`.
//
//   PEER_RECOVER  u8 0 | varint call | varint shard | the gone nodes
//                 u8 1 | varint call | what the node holds
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_recover.h"
#include "dataplane/shard/shard_quorum.h"
#include "dataplane/shard/shard_range.h"

#include <inttypes.h>

#define UPGRADE_FIRST "; to use it, first run `cluster upgrade --without` the lost nodes"

enum { ROUND_NS = 250000000, ROUNDS_MAX = 8 };
// All flags but the first arise only from CLUSTER_VERSION_SHARD_MERGES on.
enum { LEADS = 1, CEDES = 2, ABSORBED = 4, ABSORB_LOGGED = 8, BLOCKED = 16 };

// --- The unapplied part of a log ---
// What would become of a shard's range if this node committed its whole log. A forecast changes
// nothing, and also works for a replica that is not open yet.

struct node_forecast {
    uint64_t epoch;           // after the splits and merges that the catalog shows
    bool cedes;               // the shard has ceded, or the log has an unapplied CEDE
    struct shard_id absorbs;  // by its last unapplied ABSORB; 0 = none
    struct node_blocked_absorb blocked;
};

static struct node_forecast forecast_of(const struct node_core *self, struct shard_id shard);

// The right shard may have to absorb its own neighbor first.
static bool can_absorb(const struct node_core *self, const struct shard_absorb *absorb) {
    const struct replica *right = replica_table_find(node_host(self)->table, absorb->right);
    if (right != NULL && replica_is_ceded(right)) { return true; }
    struct log_entry entry;
    if ((right != NULL && !replica_has_copy(right)) ||
        !node_recovery__read_entry(self, absorb->right, absorb->index, &entry)) {
        return false;
    }
    const bool matches = entry.term == absorb->term;
    log_entry_unref(&entry);
    return matches && forecast_of(self, absorb->right).blocked.right.v == 0;
}

static void add_command(const struct node_core *self, const struct log_entry *entry,
                        struct node_forecast *out) {
    const struct node_host *host = node_host(self);
    struct shard_split split;
    struct shard_absorb absorb;
    if (shard_is_split(entry->payload) && shard_split_decode(entry->payload, &split) == STATUS_OK) {
        out->epoch += catalog_shard(host->catalog, split.right) != NULL ||
                      catalog_absorbed(host->catalog, split.right) != NULL;
    } else if (shard_absorb_decode(entry->payload, &absorb)) {
        const struct shard_descriptor *right = catalog_absorbed(host->catalog, absorb.right);
        if (right != NULL) { out->epoch = max_u64(out->epoch, right->epoch) + 1; }
        out->absorbs = absorb.right;
        if (out->blocked.right.v == 0 && !can_absorb(self, &absorb)) {
            out->blocked = (struct node_blocked_absorb){absorb.right, entry->term, entry->index};
        }
    } else if (shard_is_merge(entry->payload)) {
        out->cedes = true;
    }
}

static struct node_forecast forecast_of(const struct node_core *self, struct shard_id shard) {
    const struct log_store *log = raftlog_store(node_host(self)->log);
    const struct replica *replica = replica_table_find(node_host(self)->table, shard);
    struct node_forecast forecast = {0};
    struct replica_frontiers f = {0};
    struct log_bounds bounds = {0};
    if (replica != NULL) {
        replica_frontiers(replica, &f);
        forecast.epoch = replica_descriptor(replica)->epoch;
        forecast.cedes = replica_is_ceded(replica);
    }
    if (shard_id_equal(shard, SHARD_CATALOG) ||
        log->bounds(log->ctx, shard, &bounds) != STATUS_OK) {
        return forecast;
    }
    struct log_entry entry;
    for (uint64_t index = max_u64(f.applied, bounds.trim_index) + 1;
         index <= bounds.last_index && node_recovery__read_entry(self, shard, index, &entry);
         index++) {
        if (entry.kind == LOG_ENTRY_COMMAND) { add_command(self, &entry, &forecast); }
        log_entry_unref(&entry);
    }
    return forecast;
}

// --- What a node holds ---

static void describe_left(const struct node_core *self, struct shard_id id,
                          struct node_remains *out) {
    const struct node_host *host = node_host(self);
    if (!env_has_version(host->env, CLUSTER_VERSION_SHARD_MERGES)) { return; }
    out->absorbed = catalog_absorbed(host->catalog, id) != NULL;
    const struct shard_descriptor *shard = catalog_shard(host->catalog, id);
    if (shard == NULL) { return; }
    const struct slice start = bytes_slice(shard->start);
    const struct shard_descriptor *left = catalog_shard_before(host->catalog, start);
    const struct replica *replica = left != NULL ? replica_table_find(host->table, left->id) : NULL;
    if (replica == NULL) { return; }
    const struct shard_descriptor *here = replica_descriptor(replica);
    out->absorbed = here->epoch > shard->epoch && shard_descriptor_contains(here, start);
    out->absorb_logged = shard_id_equal(forecast_of(self, left->id).absorbs, id);
}

static void describe(const struct node_core *self, struct shard_id shard,
                     const struct catalog_gone *gone, struct node_remains *out) {
    *out = (struct node_remains){.node = node_host(self)->id};
    for (uint32_t i = 0; i < gone->count; i++) {
        if (node_health_hears(self, gone->nodes[i])) { out->hears = gone->nodes[i]; }
    }
    describe_left(self, shard, out);
    const struct replica *replica = replica_table_find(node_host(self)->table, shard);
    if (replica == NULL) { return; }
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    const struct node_forecast forecast =
        replica_has_copy(replica)
            ? forecast_of(self, shard)
            : (struct node_forecast){.epoch = replica_descriptor(replica)->epoch};
    out->incarnation = f.incarnation;
    out->health = f.health;
    out->leads = f.role == RAFT_LEADER;
    out->last_term = replica_last_term(replica);
    out->last_index = f.last;
    out->commit = f.commit;
    out->epoch = forecast.epoch;
    out->cedes = forecast.cedes;
    out->blocked = forecast.blocked;
    out->members = *replica_members(replica);
}

static void put_remains(struct codec_writer *w, const struct node_remains *self) {
    codec_put_u32(w, self->hears.v);
    codec_put_varint(w, self->incarnation);
    codec_put_u8(w, (uint8_t)self->health);
    const bool blocked = self->blocked.right.v != 0;
    codec_put_u8(w, (self->leads ? LEADS : 0) | (self->cedes ? CEDES : 0) |
                        (self->absorbed ? ABSORBED : 0) |
                        (self->absorb_logged ? ABSORB_LOGGED : 0) | (blocked ? BLOCKED : 0));
    if (blocked) {
        codec_put_varint(w, self->blocked.right.v);
        codec_put_varint(w, self->blocked.term);
        codec_put_varint(w, self->blocked.index);
    }
    codec_put_varint(w, self->last_term);
    codec_put_varint(w, self->last_index);
    codec_put_varint(w, self->commit);
    codec_put_varint(w, self->epoch);
    if (self->members.count > 0) { raft_membership_encode(w, &self->members); }
}

static void get_remains(struct codec_reader *r, struct node_remains *out) {
    out->hears.v = codec_get_u32(r);
    out->incarnation = codec_get_varint(r);
    out->health = (enum raft_health)codec_get_u8(r);
    const uint8_t flags = codec_get_u8(r);
    out->leads = (flags & LEADS) != 0;
    out->cedes = (flags & CEDES) != 0;
    out->absorbed = (flags & ABSORBED) != 0;
    out->absorb_logged = (flags & ABSORB_LOGGED) != 0;
    if ((flags & BLOCKED) != 0) {
        out->blocked.right.v = codec_get_varint(r);
        out->blocked.term = codec_get_varint(r);
        out->blocked.index = codec_get_varint(r);
    }
    out->last_term = codec_get_varint(r);
    out->last_index = codec_get_varint(r);
    out->commit = codec_get_varint(r);
    out->epoch = codec_get_varint(r);
    if (out->health >= RAFT_HEALTH_COUNT ||
        (codec_remaining(r) > 0 && raft_membership_decode(r, &out->members) != STATUS_OK)) {
        codec_fail(r);
    }
}

// --- The plan ---

static const struct node_remains *remains_of(const struct node_recover_call *self,
                                             struct node_id node) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (node_id_equal(self->remains[i].node, node)) { return &self->remains[i]; }
    }
    return NULL;
}

static bool is_missing(const struct node_recover_call *self, struct node_id node) {
    return remains_of(self, node) == NULL &&
           !catalog_gone_has(node_host(self->core)->catalog, &self->order.gone, node);
}

// A silent node may hold a longer log. The logs may name members that the catalog lacks.
static struct node_id missing_member(const struct node_recover_call *self,
                                     const struct shard_descriptor *shard) {
    struct node_id missing = {0};
    for (uint32_t i = 0; i < shard->replica_count + shard->target_count; i++) {
        const struct node_id node = i < shard->replica_count
                                        ? shard->replicas[i].node
                                        : shard->targets[i - shard->replica_count].node;
        if (is_missing(self, node)) { missing = node; }
    }
    struct shard_recovery former;
    if (shard_recovery_is_pending(shard, &former) && is_missing(self, former.survivor)) {
        missing = former.survivor;
    }
    return missing;
}

static enum status check_answers(const struct node_recover_call *self,
                                 const struct shard_descriptor *shard, struct err *err) {
    struct node_id missing = missing_member(self, shard);
    // Any member of the left neighbor may have absorbed the shard.
    if (missing.v == 0 && shard->merge != SHARD_MERGE_NONE) {
        missing = missing_member(
            self, catalog_shard_before(node_host(self->core)->catalog, bytes_slice(shard->start)));
    }
    for (uint32_t i = 0; i < self->count; i++) {
        const struct node_remains *remains = &self->remains[i];
        if (remains->hears.v != 0) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "node %u is not gone: node %u can still reach it", remains->hears.v,
                           remains->node.v);
        }
        if (remains->leads) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "the shard needs no recovery: node %u is its leader", remains->node.v);
        }
    }
    if (missing.v == 0) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "node %u does not answer: start it, or list it in --gone", missing.v);
}

static bool is_longer(const struct node_remains *a, const struct node_remains *b) {
    if (a->last_term != b->last_term) { return a->last_term > b->last_term; }
    return a->last_index != b->last_index ? a->last_index > b->last_index : a->node.v < b->node.v;
}

// Returns the complete replica with the longest log; NULL when there is none.
static const struct node_remains *find_survivor(const struct node_recover_call *self,
                                                const struct shard_descriptor *shard) {
    const struct node_remains *best = NULL;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct node_remains *remains = &self->remains[i];
        // A replica that was added, and has got nothing yet, is complete and holds nothing.
        const bool blank =
            remains->last_index == 0 && (shard->config_epoch > 1 || remains->incarnation > 1);
        if (remains->incarnation == 0 || remains->health != RAFT_WHOLE || blank ||
            remains->blocked.right.v != 0) {
            continue;
        }
        if (best == NULL || is_longer(remains, best)) { best = remains; }
    }
    return best;
}

static bool has_majority(const struct node_recover_call *self,
                         const struct raft_membership *members) {
    struct shard_quorum quorum = {0};
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->members[i];
        const struct node_remains *remains = remains_of(self, member->node);
        const bool votes = remains != NULL && remains->incarnation == member->incarnation &&
                           remains->health != RAFT_DAMAGED;
        shard_quorum_count(&quorum, member->role == RAFT_VOTER, member->outgoing, votes);
    }
    return shard_quorum_is_reached(&quorum);
}

// Answers are given at different times. A voter that answered as an earlier incarnation has changed
// since: it may have carried out an earlier recovery, and lead the shard by now.
static bool has_stale_answer(const struct node_recover_call *self,
                             const struct raft_membership *members) {
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->members[i];
        const struct node_remains *remains = remains_of(self, member->node);
        if (remains == NULL || remains->incarnation == 0) { continue; }
        const bool votes = raft_member_votes(member);
        if (votes && remains->incarnation < member->incarnation) { return true; }
    }
    return false;
}

static bool reaches(const struct node_remains *best, const struct node_blocked_absorb *entry) {
    return best != NULL && (best->last_term != entry->term ? best->last_term > entry->term
                                                           : best->last_index >= entry->index);
}

// A survivor without an entry of a merge that another log has would give keys two owners, or none.
static enum status check_merge(const struct node_recover_call *self,
                               const struct node_remains *best, struct err *err) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct node_remains *it = &self->remains[i];
        if (it->absorbed) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "node %u has merged the shard into its left neighbor; recover that one",
                           it->node.v);
        }
        if (it->absorb_logged && best != NULL && !best->cedes) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "the most recent replica, on node %u, missed a merge" UPGRADE_FIRST,
                           best->node.v);
        }
        if (it->blocked.right.v != 0 && !reaches(best, &it->blocked)) {
            return err_set(
                err, STATUS_FAILED_PRECONDITION,
                "node %u cannot finish a merge: it has no up-to-date replica of shard %" PRIu64
                    UPGRADE_FIRST,
                it->node.v, it->blocked.right.v);
        }
    }
    return STATUS_OK;
}

static enum status check_survivor(const struct node_recover_call *self,
                                  const struct shard_descriptor *shard,
                                  const struct node_remains *best, struct err *err) {
    if (best == NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "no live node has a complete replica of the shard; if one has a "
                       "data.quarantine/ directory, see docs/how-to/corruption.md");
    }
    if (has_majority(self, &best->members)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the shard needs no recovery: a quorum of its voters is alive");
    }
    if (has_stale_answer(self, &best->members)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the shard's membership has just changed; try again");
    }
    if (best->epoch == shard->epoch) { return STATUS_OK; }
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        best->epoch > shard->epoch
            ? "a merge or a split on node %u has not reached the catalog yet; try again"
            : "the most recent replica, on node %u, missed a split or a merge" UPGRADE_FIRST,
        best->node.v);
}

static uint64_t next_epoch(const struct node_recover_call *self,
                           const struct shard_descriptor *shard) {
    struct shard_recovery former;
    uint64_t epoch = shard_recovery_is_pending(shard, &former) ? former.epoch : shard->config_epoch;
    for (uint32_t i = 0; i < self->count; i++) {
        const uint64_t seen = self->remains[i].members.config_epoch;
        epoch = seen > epoch ? seen : epoch;
    }
    return epoch + SHARD_RECOVERY_LEAP;
}

static uint64_t token_of(const struct catalog_recover *order) {
    const struct shard_recovery *recovery = &order->recovery;
    const uint64_t parts[] = {order->shard.v, recovery->survivor.v, recovery->incarnation,
                              recovery->last_term, recovery->last_index};
    uint64_t token = 0;
    for (uint32_t i = 0; i < order->gone.count; i++) {
        token += hash64_u64(order->gone.nodes[i].v);
    }
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        token = hash64_u64(token ^ parts[i]);
    }
    return token | 1;
}

static enum status decide(struct node_recover_call *self, struct err *err) {
    const struct shard_descriptor *shard =
        catalog_shard(node_host(self->core)->catalog, self->order.shard);
    if (shard == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such shard"); }
    const struct node_remains *best = find_survivor(self, shard);
    enum status st = check_answers(self, shard, err);
    if (st == STATUS_OK) { st = check_merge(self, best, err); }
    if (st == STATUS_OK) { st = check_survivor(self, shard, best, err); }
    if (st == STATUS_OK) { st = node_plan__check_fresh(shard, self->asked_version, err); }
    if (st != STATUS_OK || best == NULL) { return st; }
    // A recovery can lose writes, so it needs a complete replica of a shard that is stuck.
    ASSERT(best->health == RAFT_WHOLE);
    ASSERT(!best->leads);
    ASSERT(best->epoch == shard->epoch);
    self->order.epoch = shard->epoch;
    self->order.config_epoch = shard->config_epoch;
    self->order.recovery =
        (struct shard_recovery){best->node, best->incarnation, next_epoch(self, shard),
                                best->last_term, .last_index = best->last_index};
    self->token = token_of(&self->order);
    return STATUS_OK;
}

// --- Asking ---

static void end(struct node_recover_call *self, enum status st, const char *text) {
    LL_DELETE(node_host(self->core)->recovery->legacy_plans, self);
    timer_stop(node_host(self->core)->timers, &self->timer);
    self->done(self, st, text);
}

static struct codec_writer begin_message(struct node_core *self, bool answer, uint64_t id) {
    struct codec_writer w = codec_rewrite(node_host(self)->scratch);
    codec_put_u8(&w, answer);
    codec_put_varint(&w, id);
    return w;
}

// Returns how many nodes that are heard have not answered. Asks them again with `send`.
static uint32_t ask_missing(struct node_recover_call *self, bool send) {
    struct node_core *core = self->core;
    const struct node_host *host = node_host(core);
    struct codec_writer w = begin_message(core, false, self->id);
    codec_put_varint(&w, self->order.shard.v);
    catalog_gone_encode(&w, &self->order.gone);
    ASSERT(w.status == STATUS_OK);
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_node_count(host->catalog); i++) {
        const struct node_id node = catalog_node_at(host->catalog, i)->id;
        if (!is_missing(self, node)) { continue; }
        count += node_health_hears(core, node);
        if (send) { env_send(host->env, node, PEER_RECOVER, buf_slice(host->scratch)); }
    }
    return count;
}

static void on_round(void *ctx) {
    struct node_recover_call *self = ctx;
    if (self->rounds++ < ROUNDS_MAX && ask_missing(self, true) > 0) {
        timer_by(node_host(self->core)->timers, &self->timer,
                 env_now(node_host(self->core)->env) + ROUND_NS);
        return;
    }
    struct err err = {STATUS_OK, ""};
    const enum status st = decide(self, &err);
    end(self, st, err.message);
}

void node_core_plan_recovery(struct node_core *self, struct node_recover_call *call) {
    const struct node_host *host = node_host(self);
    struct err err;
    enum status st = catalog_gone_check(host->catalog, &call->order.gone, &err);
    if (st == STATUS_OK && shard_id_equal(call->order.shard, SHARD_CATALOG)) {
        st = err_set(&err, STATUS_FAILED_PRECONDITION,
                     "this is the catalog: see `lightcone help cluster unsafe-recover`");
    }
    if (st == STATUS_OK) {
        st = catalog_home_recovery_check(host->catalog,
                                         catalog_shard(host->catalog, call->order.shard), &err);
    }
    if (st != STATUS_OK) {
        call->done(call, st, err.message);
        return;
    }
    call->core = self;
    call->id = env_random(host->env);
    call->asked_version = catalog_version(host->catalog);
    call->rounds = 0;
    call->count = 1;
    call->timer = (struct timer){.fire = on_round, .ctx = call};
    call->next = host->recovery->legacy_plans;
    host->recovery->legacy_plans = call;
    describe(self, call->order.shard, &call->order.gone, &call->remains[0]);
    on_round(call);
}

static void take_answer(struct node_core *self, uint64_t id, const struct node_remains *remains) {
    struct node_recover_call *call = node_host(self)->recovery->legacy_plans;
    while (call != NULL && call->id != id) {
        call = call->next;
    }
    if (call == NULL || call->count == CATALOG_NODES_MAX || !is_missing(call, remains->node)) {
        return;
    }
    call->remains[call->count++] = *remains;
    if (ask_missing(call, false) == 0) {
        timer_by(node_host(self)->timers, &call->timer, TIMER_AT_ONCE);
    }
}

enum status node_core__on_recover(struct node_core *self, struct node_id from, struct slice body) {
    if (body.size > 0 && body.data[0] >= NODE_PLAN_QUESTION) {
        return node_recovery__on_plan(self, from, body);
    }
    struct codec_reader r;
    codec_reader_init(&r, body);
    const bool answer = codec_get_u8(&r) != 0;
    const uint64_t id = codec_get_varint(&r);
    struct node_remains remains = {.node = from};
    struct shard_id shard = {0};
    struct catalog_gone gone = {.count = 0};
    if (answer) {
        get_remains(&r, &remains);
    } else {
        shard.v = codec_get_varint(&r);
        catalog_gone_decode(&r, &gone);
    }
    const enum status st = codec_finish(&r);
    if (st == STATUS_OK && answer) { take_answer(self, id, &remains); }
    // A node that has just started has not opened its replicas yet, nor heard all that live.
    if (st != STATUS_OK || answer || node_host_catalog_is_dirty(self) ||
        !node_host_is_current(self)) {
        return st;
    }
    describe(self, shard, &gone, &remains);
    struct codec_writer w = begin_message(self, true, id);
    put_remains(&w, &remains);
    ASSERT(w.status == STATUS_OK);
    env_send(node_host(self)->env, from, PEER_RECOVER, buf_slice(node_host(self)->scratch));
    return STATUS_OK;
}

void node_core__recoveries_end(struct node_core *self) {
    const struct node_host *host = node_host(self);
    timer_stop(host->timers, &host->recovery->place_timer);
    node_recovery__plans_end(self);
    while (host->recovery->legacy_plans != NULL) {
        end(host->recovery->legacy_plans, STATUS_UNAVAILABLE, "the node is stopping");
    }
    timer_stop(host->timers, &host->recovery->rebuild.timer);
}
