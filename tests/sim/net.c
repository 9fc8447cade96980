// SPDX-License-Identifier: Apache-2.0
// A message is drawn its fate when it is sent; a link that is blocked meanwhile loses it after all.
// Without the fault "reorder" a link keeps the order, as a TCP connection does. Nothing a crashed
// process should have received reaches its next boot: the connection is gone.
#include "tests/sim/net.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "tests/sim/recording.h"
#include "tests/sim/snapshots.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdio.h>

struct message {
    struct sim_event event;  // first
    struct sim_node *from;
    struct node_id from_id;  // which it had then
    struct node_id to_id;
    uint32_t to_boot;
    uint64_t sent_ns;
    struct hlc_ts causal;  // of the sender when it was sent
    enum peer_message_type type;
    struct bytes *body;
    struct sim_message_ticket ticket;
};

static const char *const type_names[PEER_MESSAGE_TYPE_COUNT] = {
    "support_request", "support_reply", "leads",         "raft",   "frontier", "request",
    "response",        "catalog",       "join",          "status", "snapshot", "snapshot_reply",
    "digest",          "version",       "addresses",     "take",   "effects",  "watch",
    "changes",         "beat",          "recover",       "debt",   "homes",    "home_status",
    "links",           "detour",        "detour_urgent", "orphan",
};

const char *sim_net_type_name(enum peer_message_type type) {
    return type_names[type];
}

void sim_net_init(struct sim_net *self, struct sim_world *world) {
    *self = (struct sim_net){.world = world};
    prng_init(&self->prng, hash64_u64(world->plan.seed ^ UINT64_C(0x6e6574)));
    const struct sim_plan *plan = &world->plan;
    for (uint32_t a = 0; a < plan->node_count; a++) {
        for (uint32_t b = 0; b < plan->node_count; b++) {
            self->base_ns[a][b] = prng_between(&self->prng, plan->delay_ns_min,
                                               (plan->delay_ns_min + plan->delay_ns_max) / 2);
        }
    }
    if (plan->far_ns_max == 0) { return; }
    struct prng prng;
    prng_init(&prng, plan->seed ^ UINT64_C(0x666172));
    for (uint32_t a = 0; a < plan->node_count; a++) {
        for (uint32_t b = a + 1; b < plan->node_count; b++) {
            if (plan->region_count > 0 && plan->regions[a] == plan->regions[b]) { continue; }
            uint64_t way_ns = prng_between(&prng, plan->far_ns_min, plan->far_ns_max);
            self->base_ns[a][b] += way_ns;
            self->base_ns[b][a] += way_ns;
        }
    }
}

static struct log_entry decoded[RAFT_APPEND_ENTRIES_MAX];

// Entries of the message are referenced: forget() gives them back.
static bool decode_raft(struct bytes *body, struct shard_id *out_shard, struct raft_message *out) {
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(body));
    out_shard->v = codec_get_varint(&r);
    *out = (struct raft_message){0};
    return raft_message_decode(&r, body, out, decoded, RAFT_APPEND_ENTRIES_MAX) == STATUS_OK;
}

static void forget(const struct raft_message *m) {
    for (uint32_t i = 0; i < m->entry_count; i++) {
        log_entry_unref(&decoded[i]);
    }
}

// For --trace: what a raft message says.
static void print_raft(const struct message *self) {
    static const char *const names[RAFT_MESSAGE_TYPE_COUNT] = {
        "prevote?", "prevote!", "vote?",       "vote!",
        "append?",  "append!",  "timeout_now", "snapshot_offer"};
    struct shard_id shard;
    struct raft_message m;
    if (!decode_raft(self->body, &shard, &m)) { return; }
    (void)printf("            shard %" PRIu64 " n%u/%" PRIu64 " -> n%u/%" PRIu64 " %s term %" PRIu64
                 " index %" PRIu64 "@%" PRIu64 " commit %" PRIu64 " entries %u%s%s epoch %" PRIx64
                 " round %" PRIu64 " sequence %" PRIu64 "\n",
                 shard.v, self->from_id.v, m.from_incarnation, self->event.node->id.v,
                 m.to_incarnation, names[m.type], m.term, m.index, m.index_term, m.commit,
                 m.entry_count, m.reject ? " REJECT" : "", m.wants_snapshot ? " WANTS" : "",
                 m.support_epoch, m.read_round, m.sequence);
    forget(&m);
}

static struct sim_message_ticket record(const struct sim_net_seen *seen, enum sim_transit outcome,
                                        uint64_t due_ns) {
    const struct sim_world *world = seen->from->world;
    if (world->recording == NULL) { return (struct sim_message_ticket){0}; }
    struct sim_recorded_message entry = {.sent_ns = world->now_ns,
                                         .ended_ns = due_ns,
                                         .from = seen->from->position,
                                         .to = seen->to->position,
                                         .type = seen->type,
                                         .outcome = outcome};
    struct raft_message m;
    if (seen->type == PEER_RAFT && decode_raft(seen->body, &entry.shard, &m)) {
        entry.raft_type = m.type;
        entry.reject = m.reject;
        entry.entry_count = m.entry_count;
        entry.term = m.term;
        entry.index = m.index;
        entry.commit = m.commit;
        forget(&m);
    }
    return sim_record_send(world->recording, &entry);
}

static enum sim_transit loss_on_link(const struct sim_node *from, const struct sim_node *to) {
    const bool blocked = from->world->net.blocked[from->position][to->position] > 0;
    return blocked ? SIM_TRANSIT_PARTITIONED : SIM_TRANSIT_DROPPED;
}

// No delay is drawn for a message that is lost at once, so it gets its link's base delay.
static void record_drop(struct sim_node *from, struct sim_node *to, enum peer_message_type type,
                        struct slice body) {
    const struct sim_world *world = from->world;
    if (world->recording == NULL) { return; }
    const struct sim_net_seen seen = {from, to, type, bytes_copy(body)};
    (void)record(&seen, loss_on_link(from, to),
                 world->now_ns + world->net.base_ns[from->position][to->position]);
    bytes_unref(seen.body);
}

// A replica that was removed says nothing any more, least of all a vote.
static void check_sender(struct sim_net *self, const struct sim_node *from, struct bytes *body) {
    struct shard_id shard;
    struct raft_message m;
    if (!decode_raft(body, &shard, &m)) {
        sim_fail(self->world, "node %u sends a raft message that does not decode", from->id.v);
        return;
    }
    sim_checks_sent(&self->world->checks, from, shard, m.from_incarnation);
    forget(&m);
}

static uint64_t erasures(const struct message *self) {
    return self->type == PEER_SNAPSHOT ? mark_count("replica.snapshot.erases_state") : 0;
}

static void fire(struct sim_world *world, struct sim_event *event) {
    struct message *self = (struct message *)event;
    struct sim_node *to = event->node;
    uint32_t link = self->from->position;
    bool old = to->boot != self->to_boot && world->plan.mutant != SIM_MUTANT_OLD_BOOT;
    // The successor of a wiped node counts its boots from 1 again.
    old |= !node_id_equal(to->id, self->to_id);
    bool lost = !to->up || old || self->sent_ns < world->net.expired_ns ||
                world->net.blocked[link][to->position] > 0 || !sim_upgrade_may_talk(self->from, to);
    uint64_t hash = hash64(bytes_slice(self->body), self->type);
    if (!lost) { to->causal = hlc_larger(to->causal, self->causal); }
    SIM_NOTE(world, to, lost ? SIM_TRACE_LOST : SIM_TRACE_DELIVER, type_names[self->type],
             self->from_id.v, self->body->size, hash);
    if (world->recording != NULL) {
        const enum sim_transit loss =
            !to->up || old ? SIM_TRANSIT_RECEIVER_DOWN : loss_on_link(self->from, to);
        sim_record_arrival(self->ticket, lost ? loss : SIM_TRANSIT_DELIVERED, world->now_ns);
    }
    if (world->trace.echo && self->type == PEER_RAFT) { print_raft(self); }
    if (lost) {
        world->net.lost++;
    } else {
        sim_checks_back(&world->checks, to);
        sim_snapshots_check_message(to, self->type, bytes_slice(self->body));
        const uint64_t erased = erasures(self);
        sim_workers_enter_loop(to);
        enum status st = node_core_on_message(to->core, self->from_id, self->type, self->body,
                                              bytes_slice(self->body));
        sim_workers_leave_loop();
        if (st != STATUS_OK) {
            sim_fail(world, "node %u refuses a %s message of node %u: %s", to->id.v,
                     type_names[self->type], self->from_id.v, status_name(st));
        }
        if (erasures(self) != erased) { sim_checks_erased(&world->checks, to); }
        sim_node_touch(to);
    }
    bytes_unref(self->body);
    mem_free(self);
}

// Evenly below bound, from 32 random bits: a draw for each of many messages has to be cheap.
static uint64_t scale(uint64_t bits, uint64_t bound) {
    return (bits & UINT32_MAX) * (bound >> 10) >> 22;
}

static bool happens(uint64_t bits, uint32_t ppm) {
    return (bits & 0xFFFFF) * 1000000 >> 20 < ppm;
}

static uint64_t draw_delay(struct sim_net *self, uint32_t from, uint32_t to) {
    const struct sim_plan *plan = &self->world->plan;
    uint64_t delay = self->base_ns[from][to];
    uint64_t bits = prng_next(&self->prng);
    delay += scale(bits, (plan->delay_ns_max - plan->delay_ns_min) / 2);
    uint64_t slow = prng_next(&self->prng);
    if (self->calm) { return delay; }
    if (self->world->now_ns < self->slower_until_ns[from][to]) {
        delay += self->slower_ns[from][to];
    }
    self->world->seen.faults[SIM_FAULT_SLOW_NET] |= happens(slow, plan->slow_ppm);
    return delay + (happens(slow, plan->slow_ppm) ? scale(slow >> 32, plan->slow_ns_max) : 0);
}

static void put(struct sim_net *self, struct sim_node *to, const struct message *what,
                uint64_t at) {
    struct message *message = mem_alloc(sizeof(*message));
    *message = *what;
    message->sent_ns = self->world->now_ns;
    message->to_id = to->id;
    message->event = (struct sim_event){.fire = fire, .node = to};
    (void)bytes_ref(message->body);
    const struct sim_net_seen seen = {what->from, to, what->type, what->body};
    message->ticket = record(&seen, SIM_TRANSIT_IN_FLIGHT, at);
    sim_world_put(self->world, &message->event, at);
}

// Returns when the message has left the queue of its link.
static uint64_t leaves_ns(struct sim_net *self, const struct sim_node *to,
                          const struct message *what) {
    uint64_t *drained = &self->drained_ns[what->from->position][to->position];
    self->world->seen.faults[SIM_FAULT_NARROW_LINK] |= *drained > self->world->now_ns;
    if (*drained < self->world->now_ns) { *drained = self->world->now_ns; }
    if (what->type == PEER_RAFT || what->type == PEER_SNAPSHOT) {
        *drained += what->body->size * self->world->plan.byte_ns;
    }
    return *drained;
}

bool sim_net_is_crowded(const struct sim_net *self, const struct sim_node *from,
                        struct node_id to) {
    enum { CROWDED_SIZE = 400 };
    const uint64_t byte_ns = self->world->plan.byte_ns;
    const struct sim_node *peer = byte_ns == 0 ? NULL : sim_world_node(self->world, to);
    return peer != NULL && self->drained_ns[from->position][peer->position] >
                               self->world->now_ns + CROWDED_SIZE * byte_ns;
}

static void post(struct sim_net *self, struct sim_node *to, const struct message *what) {
    uint64_t *last = &self->last_ns[what->from->position][to->position];
    uint64_t at = leaves_ns(self, to, what) + draw_delay(self, what->from->position, to->position);
    if ((!self->world->plan.reorder || self->calm) && at < *last) { at = *last; }
    self->world->seen.faults[SIM_FAULT_REORDER] |= at < *last;
    if (at > *last) { *last = at; }
    put(self, to, what, at);
}

void sim_net_send(struct sim_net *self, struct sim_node *from, struct node_id to_id,
                  enum peer_message_type type, struct slice body) {
    const struct sim_plan *plan = &self->world->plan;
    struct sim_node *to = sim_world_node(self->world, to_id);
    if (to == from) {
        sim_fail(self->world, "node %u sends to itself", from->id.v);
        return;
    }
    self->sent++;
    if (to == NULL) {  // it has its id, but does not know yet
        if (self->world->recording != NULL) { self->world->recording->unaddressed++; }
        self->lost++;
        return;
    }
    uint64_t bits = prng_next(&self->prng);
    bool drop = happens(bits, plan->drop_ppm) && !self->calm;
    self->world->seen.faults[SIM_FAULT_DROP] |= drop;
    drop = sim_storm_sent(&self->world->storm, from, to, type, body) || drop;
    bool twice = happens(bits >> 20, plan->duplicate_ppm) && !self->calm;
    bool replay = happens(bits >> 40, plan->replay_ppm) && !self->calm;
    if (drop || self->blocked[from->position][to->position] > 0) {
        record_drop(from, to, type, body);
        self->lost++;
        return;
    }
    struct message message = {
        .from = from, .to_boot = to->boot, .type = type, .body = bytes_copy(body)};
    message.causal = from->causal;
    message.from_id = from->id;
    if (type == PEER_RAFT && self->world->checks.removals > 0) {
        check_sender(self, from, message.body);
    }
    post(self, to, &message);
    self->world->seen.faults[SIM_FAULT_DUPLICATE] |= twice;
    self->world->seen.faults[SIM_FAULT_REPLAY] |= replay;
    if (twice) { post(self, to, &message); }
    if (replay) {  // it keeps nothing waiting, and no order
        uint64_t later = prng_below(&self->prng, plan->replay_ns_max);
        put(self, to, &message, self->world->now_ns + later);
    }
    bytes_unref(message.body);
}

void sim_net_again(struct sim_net *self, const struct sim_net_seen *seen, uint64_t after_ns) {
    ASSERT(seen->from != seen->to);
    struct message message = {.from = seen->from,
                              .from_id = seen->from->id,
                              .to_boot = seen->to->boot,
                              .type = seen->type,
                              .body = seen->body};
    message.causal = seen->from->causal;
    put(self, seen->to, &message, self->world->now_ns + after_ns);
}
