// SPDX-License-Identifier: Apache-2.0
// node_gossip.c - the catalogue spreads: each node says which version it holds, whoever has a newer
// one answers with a delta.
//
// Any node heals any node, so the members of the control plane serve no stream of look-ups, and
// losing their majority stops changes only.
// The catalogue of a member is the state machine's, and comes from the log alone. Only a member
// that waits for its snapshot applies deltas.

#include "controlplane/node/catalog/node_gossip.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/catalog/node_gossip_internal.h"
#include "dataplane/base/mem.h"

#define CURRENT_WAIT_NS UINT64_C(3000000000)

// A starting node waits for the leader's epoch, so that a client that it serves can notice if these
// commits are undone later.
static bool awaits_epoch(const struct node_gossip *self) {
    return !self->current && env_now(self->config.env) - self->waiting_since_ns < CURRENT_WAIT_NS &&
           node_catalog_term_without_epoch(self->config.group) != 0;
}

// A member that was restarted holds what its store had flushed, which may be far behind what it
// helped to commit: until it has caught up with a leader its version is no witness. Nor is that of
// a former member, which starts with an old catalog while others may still take it for a founder.
static bool is_settled(const struct node_gossip *self) {
    const struct replica *replica = node_catalog_replica(self->config.group);
    return replica != NULL && replica_is_caught_up(replica) && !awaits_epoch(self);
}

// A node goes by a raised cluster version only once it has written that version down.
static bool serves_by_catalog(const struct node_gossip *self) {
    return catalog_cluster_version(self->config.catalog) <= env_version(self->config.env);
}

// Message: varint version held, u8 whether it is settled, slice delta (empty = only asking),
// varint version of its durable grants.
static void send_catalog(struct node_gossip *self, struct node_id to, bool with_delta,
                         uint64_t since) {
    struct buf delta;
    buf_init(&delta, 32 << 20);
    struct codec_writer w;
    if (with_delta) {
        codec_writer_init(&w, &delta);
        catalog_encode_delta(self->config.catalog, since, &w);
        // A catalogue from before creations were held to its size.
        if (w.status != STATUS_OK) {
            buf_deinit(&delta);
            return;
        }
    }
    w = codec_rewrite(self->config.scratch);
    const bool serves = serves_by_catalog(self);
    if (serves) { self->told_version = catalog_version(self->config.catalog); }
    codec_put_varint(&w, self->told_version);
    codec_put_u8(&w, serves && is_settled(self));
    codec_put_slice(&w, buf_slice(&delta));
    codec_put_varint(&w, self->grants_synced);
    if (w.status == STATUS_OK) {
        env_send(self->config.env, to, PEER_CATALOG, buf_slice(self->config.scratch));
    }
    buf_deinit(&delta);
}

static void send_to_others(struct node_gossip *self, struct node_id node) {
    if (node_id_equal(node, self->config.self) ||
        catalog_node_is_gone(self->config.catalog, node)) {
        return;
    }
    send_catalog(self, node, false, 0);
}

static void on_time(void *ctx) {
    struct node_gossip *self = ctx;
    const uint64_t now_ns = env_now(self->config.env);
    // What this node says it holds, it serves by: the turn that takes a change in comes first.
    if (node_catalog_is_dirty(self->config.group)) {
        node_task_schedule(self->config.task, now_ns + 1);
        return;
    }
    node_task_schedule(self->config.task, now_ns + self->config.gossip_interval_ns);
    uint32_t count = catalog_node_count(self->config.catalog);
    for (uint32_t i = 0; i < count; i++) {
        send_to_others(self, catalog_node_at(self->config.catalog, i)->id);
    }
    // The founding members are in touch even before they stand in the catalogue: a node that knows
    // only itself would ask nobody.
    for (uint32_t i = 0; i < self->config.member_count; i++) {
        if (catalog_node(self->config.catalog, self->config.members[i]) == NULL) {
            send_to_others(self, self->config.members[i]);
        }
    }
    // The founders may all be gone: a node without a catalogue asks those that speak to it.
    for (uint32_t i = 0; i < self->heard_count; i++) {
        if (catalog_node(self->config.catalog, self->heard[i].node) == NULL) {
            send_to_others(self, self->heard[i].node);
        }
    }
}

bool node_gossip_all_hold(const struct node_gossip *self, uint64_t version) {
    const uint64_t now = env_now(self->config.env);
    if (node_catalog_is_dirty(self->config.group) || !serves_by_catalog(self)) { return false; }
    if (catalog_version(self->config.catalog) < version) { return false; }
    for (uint32_t i = 0; i < self->heard_count; i++) {
        const struct node_heard *heard = &self->heard[i];
        if (now - heard->heard_ns <= NODE_HEARD_NS && heard->version < version) { return false; }
    }
    return true;
}

bool node_gossip_holds(const struct node_gossip *self, struct node_id node, uint64_t version) {
    if (node_id_equal(node, self->config.self)) {
        return catalog_version(self->config.catalog) >= version;
    }
    for (uint32_t i = 0; i < self->heard_count; i++) {
        if (node_id_equal(self->heard[i].node, node)) { return self->heard[i].version >= version; }
    }
    return false;
}

// A leader that may serve has applied everything that was committed before it.
static bool leads_catalog(struct node_gossip *self) {
    struct replica *replica = node_catalog_replica(self->config.group);
    struct replica_read read = {0};
    return replica != NULL && replica_read_begin(replica, &read) == STATUS_OK;
}

static bool members_agree(const struct node_gossip *self) {
    struct node_id voters[SHARD_REPLICAS_MAX];
    uint32_t told = node_catalog_is_voter(self->config.group, self->config.self) &&
                    node_catalog_replica(self->config.group) != NULL && is_settled(self);
    for (uint32_t i = 0; i < self->heard_count; i++) {
        const struct node_heard *heard = &self->heard[i];
        if (!node_catalog_is_voter(self->config.group, heard->node)) { continue; }
        if (heard->version > catalog_version(self->config.catalog)) { return false; }
        told += heard->settled;
    }
    return told > node_catalog_voters(self->config.group, voters) / 2;
}

bool node_gossip_is_confirmed_current(struct node_gossip *self) {
    const bool confirmed = leads_catalog(self) || members_agree(self);
    self->was_confirmed |= confirmed;
    return confirmed;
}

bool node_gossip_was_confirmed(struct node_gossip *self) {
    return self->was_confirmed || node_gossip_is_confirmed_current(self);
}

bool node_gossip_is_current(struct node_gossip *self) {
    if (self->current) { return true; }
    bool waited = env_now(self->config.env) - self->waiting_since_ns >= CURRENT_WAIT_NS;
    self->current = waited || (node_gossip_is_confirmed_current(self) && !awaits_epoch(self));
    return self->current;
}

// Returns what is known of the node; NULL when there is no room for it.
static struct node_heard *note_version(struct node_gossip *self, const struct node_heard *news) {
    for (uint32_t i = 0; i < self->heard_count; i++) {
        struct node_heard *heard = &self->heard[i];
        if (!node_id_equal(heard->node, news->node)) { continue; }
        // One that was settled and is restarted had said the larger version before.
        heard->settled = heard->settled || news->settled;
        heard->heard_ns = news->heard_ns;
        if (news->version > heard->version) { heard->version = news->version; }
        heard->grants_synced = news->grants_synced;
        return heard;
    }
    if (self->heard_count == CATALOG_NODES_MAX) { return NULL; }
    self->heard[self->heard_count] = *news;
    return &self->heard[self->heard_count++];
}

// A distant node asks several times before the first answer reaches it.
static void send_delta_once(struct node_gossip *self, struct node_heard *to, uint64_t since) {
    const uint64_t version = catalog_version(self->config.catalog);
    if (to->delta_version == version && to->heard_ns < to->delta_due_ns) { return; }
    to->delta_version = version;
    to->delta_due_ns = to->heard_ns + support_distance_ns(self->config.support, to->node);
    send_catalog(self, to->node, true, since);
}

enum status node_gossip_on_message(struct node_gossip *self, struct node_id from,
                                   struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    uint64_t version = codec_get_varint(&r);
    bool settled = codec_get_u8(&r) != 0;
    struct slice delta = codec_get_slice(&r, 32 << 20);
    // A node of release 0.5 omits it while it has yet to learn the cluster's version.
    const uint64_t grants_synced = codec_remaining(&r) > 0 ? codec_get_varint(&r) : 0;
    enum status st = codec_finish(&r);
    if (st != STATUS_OK) { return st; }
    struct node_heard news = {.node = from,
                              .version = version,
                              .settled = settled,
                              .grants_synced = grants_synced,
                              .heard_ns = env_now(self->config.env)};
    node_gossip__update_freshness(self);
    struct node_heard *heard = note_version(self, &news);
    if (heard != NULL && heard->awaited <= catalog_version(self->config.catalog)) {
        heard->awaited = version;
        heard->awaited_ns = news.heard_ns;
    }
    if (delta.size > 0) {
        node_catalog_check_membership(self->config.group, delta);
        uint64_t before = catalog_version(self->config.catalog);
        st = catalog_apply_delta(self->config.catalog, delta);
        if (catalog_version(self->config.catalog) != before) {
            node_catalog_mark_dirty(self->config.group);
        }
        return st;
    }
    if (version < catalog_version(self->config.catalog) &&
        !node_catalog_is_dirty(self->config.group)) {
        send_delta_once(self, heard != NULL ? heard : &news, version);
    }
    return STATUS_OK;
}

void node_gossip_forget_removed(struct node_gossip *self) {
    for (uint32_t i = self->heard_count; i > 0; i--) {
        if (!catalog_node_is_removed(self->config.catalog, self->heard[i - 1].node)) { continue; }
        self->heard[i - 1] = self->heard[--self->heard_count];
    }
}

void node_gossip_set_grants_synced(struct node_gossip *self, uint64_t version) {
    self->grants_synced = version;
}

void node_gossip_restart_wait(struct node_gossip *self) {
    self->waiting_since_ns = env_now(self->config.env);
    self->current = false;
}

const struct node_heard *node_gossip_heard(const struct node_gossip *self, uint32_t *out_count) {
    *out_count = self->heard_count;
    return self->heard;
}

bool node_gossip_has_noted_confirmation(const struct node_gossip *self) {
    return self->was_confirmed;
}

struct node_gossip *node_gossip_create(const struct node_gossip_config *config) {
    struct node_gossip *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->waiting_since_ns = config->started_ns;
    node_task_bind(config->task, on_time, self);
    return self;
}

void node_gossip_destroy(struct node_gossip *self) {
    mem_free(self);
}
