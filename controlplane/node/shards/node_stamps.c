// SPDX-License-Identifier: Apache-2.0
// A restart forgets the clock, so the node needs an upper bound on the timestamps of its slot. It
// has two, and uses the lower: a round over the leaders of all shards is quick, and the mark plus
// the window needs only the first shard. Neither is adopted; the clock gets there by itself.
//
// Only writes start requests, so an idle keyspace costs nothing.
#include "controlplane/node/shards/node_stamps.h"

#include "controlplane/catalog/catalog_slot.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "txn/gateway/gateway_strict.h"

#include <assert.h>

static_assert((int)CATALOG_SLOT_COUNT == (int)HLC_SLOT_COUNT, "each node has its own slot");
static_assert((int)COMMAND_REVISION_SHIFT == (int)HLC_SLOT_SHIFT, "a revision keeps the slot");

enum {
    RETRY_NS = 20000000,
    PROBE_NS = 2000000000,
    STAMP_NS = 10000,  // more than the 8 us by which one timestamp can advance the clock
    BURST_NS = 20000000,
    CLIENT_LEAD_US = 100000,
};

struct node_stamps {
    struct node_lane *lane;
    struct node_stamps_config config;
    struct keyspace_stamps *by_keyspace;
    uint64_t paid_ns;  // the node has used its share of unique timestamps until then
    bool stopped;
};

struct keyspace_stamps {
    struct router_call probe;  // first
    struct node_stamps *owner;
    uint32_t keyspace;
    struct hlc_ts used;  // earlier users of the slot stayed at or below this; HLC_MAX = unknown
    struct hlc_ts mark;
    struct gateway_tick tick;
    struct timer timer;
    uint64_t retry_ns;
    // The round:
    struct bytes *next;  // the first key that it has not covered; NULL = it is complete
    struct bytes *end;   // of the shard being probed
    struct hlc_ts highest;
    bool is_probing;
    struct table_handle hh;
};

static struct hlc_ts clock_of(struct node_stamps *owner) {
    return hlc_peek(owner->config.hlc, env_wall_us(owner->lane->env));
}

static void retry_later(struct keyspace_stamps *self) {
    self->retry_ns = env_now(self->owner->lane->env) + RETRY_NS;
}

// --- The round ---

static bool may_repeat(const struct keyspace_stamps *self, struct hlc_ts now) {
    return hlc_before(now, self->used) && !MUTANT(STAMP_WITHOUT_ROUND);
}

static void on_probed(struct router_call *call, const struct router_result *result) {
    struct keyspace_stamps *self = (struct keyspace_stamps *)call;
    self->is_probing = false;
    if (result->certificate.method == COMMAND_METHOD_NONE && !MUTANT(STAMP_SKIPS_LEADERLESS)) {
        retry_later(self);
        return;
    }
    self->highest = hlc_larger(self->highest, result->certificate.timestamp);
    bytes_unref(self->next);
    self->next = NULL;
    const struct slice end = bytes_slice(self->end);
    if (end.size > 0 && shard_keyspace_of(end) == self->keyspace) {
        self->next = bytes_copy(end);
        timer_by(&self->owner->lane->timers, &self->timer, TIMER_AT_ONCE);
    } else {
        self->used = hlc_smaller(self->used, self->highest);
    }
}

// Asking for an outcome is a strong read that passes locks and fences. Its timestamp is above the
// entries of all earlier terms, and the epoch ties it to the shard's range.
static void start_probe(struct keyspace_stamps *self) {
    static const struct txn_id nobody;
    struct node_stamps *owner = self->owner;
    const struct shard_descriptor *shard =
        shard_map_find(catalog_shard_map(owner->config.catalog), bytes_slice(self->next));
    if (shard == NULL) { return; }
    bytes_unref(self->end);
    self->end = bytes_copy(bytes_slice(shard->end));
    self->probe = (struct router_call){.kind = COMMAND_TXN_STATUS,
                                       .key = bytes_slice(self->next),
                                       .payload = slice_make(nobody.v, sizeof(nobody.v)),
                                       .deadline_ns = env_now(owner->lane->env) + PROBE_NS,
                                       .done = on_probed,
                                       .epoch = shard->epoch,
                                       .privileged = true};
    self->is_probing = true;
    router_start(owner->lane->router, &self->probe);
}

// --- The window ---

static void on_published(struct gateway_tick *tick, const struct router_result *result) {
    struct keyspace_stamps *self = tick->ctx;
    if (result->status != STATUS_OK) {
        retry_later(self);
        return;
    }
    self->mark = hlc_larger(self->mark, tick->mark);
    self->used = hlc_smaller(self->used, hlc_add_us(tick->mark, NODE_STAMPS_WINDOW_US));
}

static bool wants_tick(const struct keyspace_stamps *self, struct hlc_ts now) {
    return !gateway_tick_is_waiting(&self->tick) &&
           hlc_before(hlc_add_us(self->mark, NODE_STAMPS_WINDOW_US / 2), now);
}

static bool wants_probe(const struct keyspace_stamps *self, struct hlc_ts now) {
    return !self->is_probing && self->next != NULL && may_repeat(self, now);
}

static void send_requests(void *ctx) {
    struct keyspace_stamps *self = ctx;
    struct node_stamps *owner = self->owner;
    const struct hlc_ts now = clock_of(owner);
    if (wants_tick(self, now)) {
        self->tick = (struct gateway_tick){.keyspace = self->keyspace,
                                           .privileged = true,
                                           .deadline_ns = env_now(owner->lane->env) +
                                                          NODE_STAMPS_WINDOW_US * UINT64_C(1000),
                                           .done = on_published,
                                           .ctx = self};
        gateway_publish(owner->lane->gateway, &self->tick, now);
    }
    if (wants_probe(self, now)) { start_probe(self); }
}

// --- Admission ---

static struct keyspace_stamps *find_or_add(struct node_stamps *owner, uint32_t keyspace) {
    struct keyspace_stamps *self = NULL;
    HASH_FIND(hh, owner->by_keyspace, &keyspace, sizeof(keyspace), self);
    if (self != NULL) { return self; }
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, start);
    self = mem_alloc(sizeof(*self));
    *self = (struct keyspace_stamps){.owner = owner,
                                     .keyspace = keyspace,
                                     .used = HLC_MAX,
                                     .timer = {.fire = send_requests, .ctx = self},
                                     .next = bytes_copy(slice_make(start, sizeof(start)))};
    HASH_ADD(hh, owner->by_keyspace, keyspace, sizeof(keyspace), self);
    return self;
}

// Nodes adopt each other's timestamps, so their rates add up. Once the clock is far ahead, each
// gets only its share of the passing time.
static bool take_share(struct node_stamps *owner, struct hlc_ts now) {
    const uint64_t limit_us = env_wall_us(owner->lane->env) + owner->config.hlc->lead_us_max / 2;
    if (hlc_wall_us(now) <= limit_us) { return true; }
    const uint64_t now_ns = env_now(owner->lane->env);
    if (owner->paid_ns > now_ns + BURST_NS) { return false; }
    owner->paid_ns = max_u64(owner->paid_ns, now_ns) +
                     (uint64_t)STAMP_NS * catalog_node_count(owner->config.catalog);
    return true;
}

const char *node_stamps_admit(struct node_stamps *self, uint32_t keyspace,
                              struct replica_slot *out) {
    ASSERT(shard_has_records(keyspace));
    if (self->stopped || !catalog_node_slot(self->config.catalog, self->lane->self, &out->number)) {
        return "the leader is stopping, or its catalog is out of date; retry";
    }
    const struct hlc_ts now = clock_of(self);
    if (command_revision_of(now) == 0) {
        return "the leader's clock is before 2026, when revisions begin; see `node skew`";
    }
    struct keyspace_stamps *it = find_or_add(self, keyspace);
    if (wants_tick(it, now) || wants_probe(it, now)) {
        timer_by(&self->lane->timers, &it->timer, it->retry_ns);
    }
    out->limit =
        MUTANT(STAMP_BEYOND_WINDOW) ? HLC_MAX : hlc_add_us(it->mark, NODE_STAMPS_WINDOW_US);
    if (!hlc_before(now, out->limit)) {
        return "the leader is waiting for the first shard of the keyspace; see `shard list`";
    }
    if (may_repeat(it, now)) {
        return "the leader has not heard from every shard since it started; retry in 5 seconds";
    }
    return take_share(self, now)
               ? NULL
               : "etcd keyspaces have reached their limit of commits per second; put more keys "
                 "in each commit";
}

static void destroy(struct node_stamps *owner, struct keyspace_stamps *self) {
    if (self->is_probing) { router_cancel(owner->lane->router, &self->probe); }
    gateway_tick_cancel(&self->tick);
    timer_stop(&owner->lane->timers, &self->timer);
    HASH_DEL(owner->by_keyspace, self);
    bytes_unref(self->next);
    bytes_unref(self->end);
    mem_free(self);
}

void node_stamps_refresh(struct node_stamps *self) {
    for (struct keyspace_stamps *it = self->by_keyspace, *next = NULL; it != NULL; it = next) {
        next = it->hh.next;
        if (catalog_keyspace_by_id(self->config.catalog, it->keyspace) == NULL) {
            destroy(self, it);
        }
    }
    self->config.hlc->extra_allowance_us = 0;
    for (uint32_t i = 0; i < catalog_keyspace_count(self->config.catalog); i++) {
        if (shard_has_records(catalog_keyspace_at(self->config.catalog, i)->id)) {
            self->config.hlc->extra_allowance_us = CLIENT_LEAD_US;
        }
    }
}

void node_stamps_stop(struct node_stamps *self) {
    self->stopped = true;
    while (self->by_keyspace != NULL) {
        destroy(self, self->by_keyspace);
    }
}

struct node_stamps *node_stamps_create(struct node_lane *lane,
                                       const struct node_stamps_config *config) {
    struct node_stamps *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    return self;
}

void node_stamps_destroy(struct node_stamps *self) {
    ASSERT(self->by_keyspace == NULL);
    mem_free(self);
}
