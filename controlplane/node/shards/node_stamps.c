// SPDX-License-Identifier: Apache-2.0
// A restart forgets the clock, so the node needs an upper bound on the timestamps of its slot. It
// has two, and uses the lower: a round over the leaders of all shards is quick, and the mark plus
// the window needs only the first shard. Neither is adopted; the clock gets there by itself.
//
// Only writes start requests, so an idle keyspace costs nothing.
#include "controlplane/node/shards/node_stamps.h"

#include "controlplane/catalog/catalog_slot.h"
#include "controlplane/node/node_core_internal.h"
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
    struct router_call probe;  // first
    struct node_core *core;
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

static struct hlc_ts clock_of(struct node_core *core) {
    return hlc_peek(&core->hlc, env_wall_us(core->config.env));
}

static void retry_later(struct node_stamps *self) {
    self->retry_ns = env_now(self->core->config.env) + RETRY_NS;
}

// --- The round ---

static bool may_repeat(const struct node_stamps *self, struct hlc_ts now) {
    return hlc_before(now, self->used) && !MUTANT(STAMP_WITHOUT_ROUND);
}

static void on_probed(struct router_call *call, const struct router_result *result) {
    struct node_stamps *self = (struct node_stamps *)call;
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
        timer_by(&self->core->timers, &self->timer, TIMER_AT_ONCE);
    } else {
        self->used = hlc_smaller(self->used, self->highest);
    }
}

// Asking for an outcome is a strong read that passes locks and fences. Its timestamp is above the
// entries of all earlier terms, and the epoch ties it to the shard's range.
static void start_probe(struct node_stamps *self) {
    static const struct txn_id nobody;
    struct node_core *core = self->core;
    const struct shard_descriptor *shard =
        shard_map_find(catalog_shard_map(core->catalog), bytes_slice(self->next));
    if (shard == NULL) { return; }
    bytes_unref(self->end);
    self->end = bytes_copy(bytes_slice(shard->end));
    self->probe = (struct router_call){.kind = COMMAND_TXN_STATUS,
                                       .key = bytes_slice(self->next),
                                       .payload = slice_make(nobody.v, sizeof(nobody.v)),
                                       .deadline_ns = env_now(core->config.env) + PROBE_NS,
                                       .done = on_probed,
                                       .epoch = shard->epoch,
                                       .privileged = true};
    self->is_probing = true;
    router_start(core->router, &self->probe);
}

// --- The window ---

static void on_published(struct gateway_tick *tick, const struct router_result *result) {
    struct node_stamps *self = tick->ctx;
    if (result->status != STATUS_OK) {
        retry_later(self);
        return;
    }
    self->mark = hlc_larger(self->mark, tick->mark);
    self->used = hlc_smaller(self->used, hlc_add_us(tick->mark, NODE_STAMPS_WINDOW_US));
}

static bool wants_tick(const struct node_stamps *self, struct hlc_ts now) {
    return !gateway_tick_is_waiting(&self->tick) &&
           hlc_before(hlc_add_us(self->mark, NODE_STAMPS_WINDOW_US / 2), now);
}

static bool wants_probe(const struct node_stamps *self, struct hlc_ts now) {
    return !self->is_probing && self->next != NULL && may_repeat(self, now);
}

static void send_requests(void *ctx) {
    struct node_stamps *self = ctx;
    struct node_core *core = self->core;
    const struct hlc_ts now = clock_of(core);
    if (wants_tick(self, now)) {
        self->tick = (struct gateway_tick){.keyspace = self->keyspace,
                                           .privileged = true,
                                           .deadline_ns = env_now(core->config.env) +
                                                          NODE_STAMPS_WINDOW_US * UINT64_C(1000),
                                           .done = on_published,
                                           .ctx = self};
        gateway_publish(core->gateway, &self->tick, now);
    }
    if (wants_probe(self, now)) { start_probe(self); }
}

// --- Admission ---

static struct node_stamps *find_or_add(struct node_core *core, uint32_t keyspace) {
    struct node_stamps *self = NULL;
    HASH_FIND(hh, core->stamps.by_keyspace, &keyspace, sizeof(keyspace), self);
    if (self != NULL) { return self; }
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, start);
    self = mem_alloc(sizeof(*self));
    *self = (struct node_stamps){.core = core,
                                 .keyspace = keyspace,
                                 .used = HLC_MAX,
                                 .timer = {.fire = send_requests, .ctx = self},
                                 .next = bytes_copy(slice_make(start, sizeof(start)))};
    HASH_ADD(hh, core->stamps.by_keyspace, keyspace, sizeof(keyspace), self);
    return self;
}

// Nodes adopt each other's timestamps, so their rates add up. Once the clock is far ahead, each
// gets only its share of the passing time.
static bool take_share(struct node_core *core, struct hlc_ts now) {
    const uint64_t limit_us = env_wall_us(core->config.env) + core->hlc.lead_us_max / 2;
    if (hlc_wall_us(now) <= limit_us) { return true; }
    const uint64_t now_ns = env_now(core->config.env);
    if (core->stamps.paid_ns > now_ns + BURST_NS) { return false; }
    core->stamps.paid_ns = max_u64(core->stamps.paid_ns, now_ns) +
                           (uint64_t)STAMP_NS * catalog_node_count(core->catalog);
    return true;
}

const char *node_core__may_stamp(void *ctx, uint32_t keyspace, struct replica_slot *out) {
    struct node_core *core = ctx;
    ASSERT(shard_has_records(keyspace));
    if (core->stamps.stopped ||
        !catalog_node_slot(core->catalog, core->config.self.id, &out->number)) {
        return "the leader is stopping, or its catalog is out of date; retry";
    }
    const struct hlc_ts now = clock_of(core);
    if (command_revision_of(now) == 0) {
        return "the leader's clock is before 2026, when revisions begin; see `node skew`";
    }
    struct node_stamps *self = find_or_add(core, keyspace);
    if (wants_tick(self, now) || wants_probe(self, now)) {
        timer_by(&core->timers, &self->timer, self->retry_ns);
    }
    out->limit =
        MUTANT(STAMP_BEYOND_WINDOW) ? HLC_MAX : hlc_add_us(self->mark, NODE_STAMPS_WINDOW_US);
    if (!hlc_before(now, out->limit)) {
        return "the leader is waiting for the first shard of the keyspace; see `shard list`";
    }
    if (may_repeat(self, now)) {
        return "the leader has not heard from every shard since it started; retry in 5 seconds";
    }
    return take_share(core, now)
               ? NULL
               : "record keyspaces have reached their limit of commits per second; put more keys "
                 "in each commit";
}

static void destroy(struct node_core *core, struct node_stamps *self) {
    if (self->is_probing) { router_cancel(core->router, &self->probe); }
    gateway_tick_cancel(&self->tick);
    timer_stop(&core->timers, &self->timer);
    HASH_DEL(core->stamps.by_keyspace, self);
    bytes_unref(self->next);
    bytes_unref(self->end);
    mem_free(self);
}

void node_core__stamps_refresh(struct node_core *core) {
    for (struct node_stamps *it = core->stamps.by_keyspace, *next = NULL; it != NULL; it = next) {
        next = it->hh.next;
        if (catalog_keyspace_by_id(core->catalog, it->keyspace) == NULL) { destroy(core, it); }
    }
    core->hlc.extra_allowance_us = 0;
    for (uint32_t i = 0; i < catalog_keyspace_count(core->catalog); i++) {
        if (shard_has_records(catalog_keyspace_at(core->catalog, i)->id)) {
            core->hlc.extra_allowance_us = CLIENT_LEAD_US;
        }
    }
}

void node_core__stamps_deinit(struct node_core *core) {
    core->stamps.stopped = true;
    while (core->stamps.by_keyspace != NULL) {
        destroy(core, core->stamps.by_keyspace);
    }
}
