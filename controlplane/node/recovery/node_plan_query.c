// SPDX-License-Identifier: Apache-2.0
// Collects the answers that a plan is made from (node_plan.c).
//
//   PEER_RECOVER  u8 2 | varint plan | u32 keyspace, 0 = the cluster | the lost nodes
//                 u8 3 | varint plan | u32 a lost node that is heard | u8 flags | varint term
//                      | varint index | slice catalog, empty for a keyspace | inventory
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/tables.h"
#include "dataplane/replica/replica_recover.h"

enum { ROUND_NS = 250000000, ROUNDS_MAX = 8, RESULT_SIZE_MAX = 1024, CATALOG_SIZE_MAX = 32 << 20 };
enum { QUESTION = 2, ANSWER = 3 };  // the first byte of PEER_RECOVER
enum { REBUILDS = 1, QUARANTINED = 2 };

// --- Answering ---

// After a crash the store holds only its last flush, so the rest of the log is applied to a copy.
static struct catalog *newest_catalog(struct node_core *self, struct node_answer *out) {
    const struct node_host *host = node_host(self);
    const struct replica *group = replica_table_find(host->table, SHARD_CATALOG);
    if (group == NULL || !replica_has_copy(group)) { return catalog_copy(host->catalog); }
    struct catalog *catalog = catalog_machine_copy(node_host_catalog_machine(self));
    struct replica_frontiers f;
    struct log_entry entry;
    struct buf result;
    replica_frontiers(group, &f);
    buf_init(&result, RESULT_SIZE_MAX);
    for (uint64_t index = f.applied + 1;
         index <= f.last && node_recovery__read_entry(self, SHARD_CATALOG, index, &entry);
         index++) {
        // A refused command changes nothing.
        if (entry.kind == LOG_ENTRY_COMMAND) {
            (void)!catalog_apply_entry(catalog, &entry, &result);
        }
        log_entry_unref(&entry);
    }
    buf_deinit(&result);
    if (catalog_version(catalog) < catalog_version(host->catalog)) {
        catalog_destroy(catalog);
        return catalog_copy(host->catalog);
    }
    out->log_term = replica_last_term(group);
    out->log_index = f.last;
    return catalog;
}

// Returns the node's catalog if the whole cluster is asked for, or NULL.
static struct catalog *describe(struct node_core *self, uint32_t keyspace,
                                const struct catalog_gone *gone, struct node_answer *answer,
                                struct node_inventory *inventory) {
    const struct node_host *host = node_host(self);
    *answer = (struct node_answer){host->id, .rebuilds = node_core_is_rebuilding(self),
                                   .quarantined = node_corruption_is_rebuilding(self)};
    for (const struct node_plan *it = host->recovery->plans; it != NULL; it = it->next) {
        answer->rebuilds |= it->confirms && it->keyspace == 0;
    }
    for (uint32_t i = 0; i < gone->count; i++) {
        if (node_health_hears(self, gone->nodes[i])) { answer->hears = gone->nodes[i]; }
    }
    struct catalog *catalog = keyspace == 0 ? newest_catalog(self, answer) : NULL;
    node_inventory_take(inventory, self, catalog != NULL ? catalog : host->catalog, keyspace);
    return catalog;
}

static enum status answer(struct node_core *self, struct node_id to, uint64_t id,
                          struct codec_reader *r) {
    const struct node_host *host = node_host(self);
    const uint32_t keyspace = codec_get_u32(r);
    struct catalog_gone gone = {.count = 0};
    catalog_gone_decode(r, &gone);
    const enum status st = codec_finish(r);
    // A node that has just started has not opened its replicas yet, nor heard all that live.
    if (st != STATUS_OK || node_host_catalog_is_dirty(self) || !node_host_is_current(self)) {
        return st;
    }
    struct node_answer head;
    struct node_inventory inventory = {0};
    struct catalog *catalog = describe(self, keyspace, &gone, &head, &inventory);
    struct buf delta;
    buf_init(&delta, CATALOG_SIZE_MAX);
    struct codec_writer inner = codec_rewrite(&delta);
    if (catalog != NULL) { catalog_encode_delta(catalog, 0, &inner); }
    struct codec_writer w = codec_rewrite(host->scratch);
    codec_put_u8(&w, ANSWER);
    codec_put_varint(&w, id);
    codec_put_u32(&w, head.hears.v);
    codec_put_u8(&w, (head.rebuilds ? REBUILDS : 0) | (head.quarantined ? QUARANTINED : 0));
    codec_put_varint(&w, head.log_term);
    codec_put_varint(&w, head.log_index);
    codec_put_slice(&w, buf_slice(&delta));
    node_inventory_encode(&w, &inventory);
    if (w.status == STATUS_OK && inner.status == STATUS_OK) {
        env_send(host->env, to, PEER_RECOVER, buf_slice(host->scratch));
    }
    buf_deinit(&delta);
    catalog_destroy(catalog);
    node_inventory_deinit(&inventory);
    return STATUS_OK;
}

// --- Asking ---

static bool is_newer(const struct node_answer *a, const struct node_answer *b) {
    if (a->log_term != b->log_term) { return a->log_term > b->log_term; }
    return a->log_index != b->log_index ? a->log_index > b->log_index : a->node.v < b->node.v;
}

// Logs are compared as Raft does, since one may end in entries that were overruled. A copy holds
// only committed changes, so its version decides.
static void take_catalog(struct node_plan *self, const struct node_answer *from,
                         struct catalog *catalog) {
    struct catalog **kept = from->log_term != 0 ? &self->catalog : &self->newest_copy;
    if (catalog == NULL || (*kept != NULL && (from->log_term != 0 ? !is_newer(from, &self->newest)
                                                                  : catalog_version(catalog) <=
                                                                        catalog_version(*kept)))) {
        catalog_destroy(catalog);
        return;
    }
    catalog_destroy(*kept);
    *kept = catalog;
    if (from->log_term != 0) { self->newest = *from; }
}

static void add_answer(struct node_plan *self, const struct node_answer *answer,
                       struct catalog *catalog) {
    take_catalog(self, answer, catalog);
    self->answers[self->answered.count] = *answer;
    self->answered.nodes[self->answered.count++] = answer->node;
}

bool node_plan__is_missing(const struct node_plan *self, const struct catalog *catalog,
                           struct node_id node) {
    const struct catalog_node *known = catalog_node(catalog, node);
    if (catalog_is_among(node, self->answered.nodes, self->answered.count)) { return false; }
    return !catalog_gone_has(catalog, &self->gone, node) &&
           (known == NULL || known->state != CATALOG_NODE_DECOMMISSIONED) &&
           !catalog_rebuild_is_former(&node_host(self->core)->recovery->order, node);
}

// Returns how many nodes that are heard have not answered. Asks them again with `send`.
static uint32_t ask_missing(struct node_plan *self, bool send) {
    struct node_core *core = self->core;
    const struct node_host *host = node_host(core);
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    struct codec_writer w = codec_rewrite(host->scratch);
    codec_put_u8(&w, QUESTION);
    codec_put_varint(&w, self->id);
    codec_put_u32(&w, self->keyspace);
    catalog_gone_encode(&w, &self->gone);
    ASSERT(w.status == STATUS_OK);
    uint32_t count = 0;
    for (uint32_t i = 0; i < hearing.count; i++) {
        if (!node_plan__is_missing(self, host->catalog, hearing.others[i])) { continue; }
        count++;
        if (send) {
            env_send(host->env, hearing.others[i], PEER_RECOVER, buf_slice(host->scratch));
        }
    }
    return count;
}

static void end(struct node_plan *self, enum status st, const char *text) {
    LL_DELETE(node_host(self->core)->recovery->plans, self);
    timer_stop(node_host(self->core)->timers, &self->timer);
    self->done(self, st, text);
}

static void on_round(void *ctx) {
    struct node_plan *self = ctx;
    const struct node_host *host = node_host(self->core);
    if (self->rounds++ < ROUNDS_MAX && ask_missing(self, true) > 0) {
        timer_by(host->timers, &self->timer, env_now(host->env) + ROUND_NS);
        return;
    }
    if (self->newest_copy != NULL &&
        (self->catalog == NULL ||
         catalog_version(self->newest_copy) > catalog_version(self->catalog))) {
        catalog_destroy(self->catalog);
        self->catalog = self->newest_copy;
        self->newest_copy = NULL;
    }
    if (self->catalog == NULL) { self->catalog = catalog_copy(host->catalog); }
    struct err err = {STATUS_OK, ""};
    const enum status st = node_plan__decide(self, &err);
    end(self, st, err.message);
}

void node_plan__ask(struct node_plan *self) {
    struct node_core *core = self->core;
    const struct node_host *host = node_host(core);
    struct node_answer own;
    struct catalog *catalog = describe(core, self->keyspace, &self->gone, &own, &self->inventory);
    own.rebuilds = own.rebuilds && !node_core_is_rebuilding(core);  // it may replace its own order
    add_answer(self, &own, catalog);
    self->asked_version = catalog_version(host->catalog);
    self->id = env_random(host->env);
    self->timer = (struct timer){.fire = on_round, .ctx = self};
    LL_PREPEND(host->recovery->plans, self);
    on_round(self);
}

static enum status take_answer(struct node_core *core, struct node_id from, uint64_t id,
                               struct codec_reader *r) {
    const struct node_host *host = node_host(core);
    struct node_plan *plan = host->recovery->plans;
    while (plan != NULL && plan->id != id) {
        plan = plan->next;
    }
    if (plan == NULL || plan->answered.count == CATALOG_NODES_MAX ||
        !node_plan__is_missing(plan, host->catalog, from)) {
        return STATUS_OK;
    }
    struct node_answer head = {from, .hears = {codec_get_u32(r)}};
    const uint8_t flags = codec_get_u8(r);
    head.rebuilds = (flags & REBUILDS) != 0;
    head.quarantined = (flags & QUARANTINED) != 0;
    head.log_term = codec_get_varint(r);
    head.log_index = codec_get_varint(r);
    const struct slice delta = codec_get_slice(r, CATALOG_SIZE_MAX);
    struct catalog *catalog = plan->keyspace == 0 ? catalog_create() : NULL;
    if (catalog != NULL && catalog_apply_delta(catalog, delta) != STATUS_OK) { codec_fail(r); }
    node_inventory_decode(r, from, &plan->inventory);
    if (r->status != STATUS_OK) {
        catalog_destroy(catalog);
        return r->status;
    }
    add_answer(plan, &head, catalog);
    if (ask_missing(plan, false) == 0) { timer_by(host->timers, &plan->timer, TIMER_AT_ONCE); }
    return STATUS_OK;
}

enum status node_core__on_recover(struct node_core *self, struct node_id from, struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const uint8_t kind = codec_get_u8(&r);
    const uint64_t id = codec_get_varint(&r);
    if (r.status != STATUS_OK || (kind != QUESTION && kind != ANSWER)) { return STATUS_CORRUPT; }
    return kind == QUESTION ? answer(self, from, id, &r) : take_answer(self, from, id, &r);
}

void node_core__recoveries_end(struct node_core *self) {
    const struct node_host *host = node_host(self);
    timer_stop(host->timers, &host->recovery->place_timer);
    while (host->recovery->plans != NULL) {
        end(host->recovery->plans, STATUS_UNAVAILABLE, "the node is stopping");
    }
    timer_stop(host->timers, &host->recovery->rebuild.timer);
}
