// SPDX-License-Identifier: Apache-2.0
// Every node gossips to every other, so silence means that the link or the peer has failed. Reports
// tell the two apart: all nodes report a failed peer, but only its two ends report a failed link.
//
// Moving leaders away from the link would not suffice. A gateway at one end must still reach a
// shard whose only voter is at the other, and placement policies may pin the leaders.
//
//   PEER_LINKS   u32 boot | count | (u32 node | u8 is silent)...
//   PEER_DETOUR  u32 origin | u32 its boot | u32 target | u32 its boot | u8 type | slice body
#include "controlplane/node/node_detour.h"

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"

#define CHECK_NS   UINT64_C(150000000)
#define SILENCE_NS UINT64_C(1000000000)  // also the lifetime of a report
#define CONFIRM_NS UINT64_C(700000000)   // lets the other nodes report a failed peer
#define UNUSED_NS  UINT64_C(5000000000)
#define GAIN_NS    UINT64_C(20000000)  // the least that justifies changing a working detour
enum { LINKS_MAX = 2 * CATALOG_NODES_MAX, REPORT_ITEM_SIZE = 5, ENVELOPE_SIZE_MAX = 64 << 20 };

// A peer's list of its broken links.
struct report {
    uint64_t expires_ns;
    bool misses_us;  // it receives nothing from this node
    uint32_t count;
    struct node_id nodes[LINKS_MAX];
};

struct link {
    struct node_id peer;
    struct node_id via;
    uint32_t boot;  // of the peer; 0 = unknown
    bool heard;     // since the last check; flags avoid reading the clock per message
    bool used;      // likewise
    uint64_t heard_ns;
    uint64_t used_ns;
    uint64_t broken_since_ns;  // 0 = it works
    struct report *report;     // NULL = none
};

struct node_detours {
    struct node_detours_config config;
    struct link links[LINKS_MAX];
    uint32_t count;
    uint32_t broken_count;
    uint64_t checked_ns;
    struct buf message;
};

// Returns `count` for an unknown peer.
static uint32_t position_of(const struct node_detours *self, struct node_id peer) {
    uint32_t i = 0;
    while (i < self->count && !node_id_equal(self->links[i].peer, peer)) {
        i++;
    }
    return i;
}

static const struct link *find(const struct node_detours *self, struct node_id peer) {
    const uint32_t i = position_of(self, peer);
    return i < self->count ? &self->links[i] : NULL;
}

// Returns NULL if the table is full.
static struct link *use(struct node_detours *self, struct node_id peer) {
    const uint32_t i = position_of(self, peer);
    if (i == LINKS_MAX) { return NULL; }
    if (i == self->count) { self->links[self->count++] = (struct link){peer, .heard = true}; }
    self->links[i].used = true;
    return &self->links[i];
}

// Returns false for a superseded boot. While the link works, only heartbeats reveal a restart.
static bool note_boot(const struct node_detours *self, struct link *link, uint32_t boot) {
    if (link == NULL || boot < link->boot) { return false; }
    const struct support_peer *peer = support_find(self->config.support, link->peer);
    if (peer != NULL && boot < peer->boot && !MUTANT(DETOUR_FROM_OLD_BOOT)) { return false; }
    link->boot = boot;
    return true;
}

// --- Routes ---

static bool is_silent(const struct node_detours *self, const struct link *link) {
    return self->checked_ns - link->heard_ns >= SILENCE_NS;
}

static void update(const struct node_detours *self, struct link *link) {
    if (link->heard) { link->heard_ns = self->checked_ns; }
    if (link->used) { link->used_ns = self->checked_ns; }
    link->heard = link->used = false;
    if (link->report != NULL && self->checked_ns >= link->report->expires_ns) {
        mem_free(link->report);
        link->report = NULL;
    }
    const bool missed = link->report != NULL && link->report->misses_us;
    if (!is_silent(self, link) && !missed) {
        link->broken_since_ns = 0;
    } else if (link->broken_since_ns == 0) {
        link->broken_since_ns = self->checked_ns;
    }
}

static bool reports_broken(const struct link *link, struct node_id target) {
    return link->report != NULL &&
           catalog_is_among(target, link->report->nodes, link->report->count);
}

static bool can_forward(const struct link *link, struct node_id target) {
    return link->broken_since_ns == 0 && !reports_broken(link, target);
}

// The steady estimate ignores late replies, so that one stall does not move a detour.
static bool is_much_farther(const struct node_detours *self, struct node_id node,
                            uint64_t trip_ns) {
    return support_steady_distance_ns(self->config.support, node) > 2 * trip_ns + GAIN_NS;
}

// Takes the nearest node, but prefers the current one, since a change reorders messages.
static struct node_id choose_via(const struct node_detours *self, const struct link *link) {
    struct node_id best = {0};
    if (link->broken_since_ns == 0 || self->checked_ns - link->broken_since_ns < CONFIRM_NS ||
        catalog_setting(self->config.catalog, CATALOG_KEY_DETOURS) == 0) {
        return best;
    }
    uint64_t best_ns = UINT64_MAX;
    bool works = false;
    for (const struct link *other = self->links; other < self->links + self->count; other++) {
        if (!can_forward(other, link->peer)) { continue; }
        works |= node_id_equal(other->peer, link->via);
        const uint64_t measured_ns = support_distance_ns(self->config.support, other->peer);
        const uint64_t trip_ns = measured_ns != 0 ? measured_ns : DISTANCE_NS_MAX;
        if (trip_ns < best_ns) {
            best = other->peer;
            best_ns = trip_ns;
        }
    }
    return works && !is_much_farther(self, link->via, best_ns) ? link->via : best;
}

// Reports never take a detour, so they also probe the broken links.
static void send_report(struct node_detours *self) {
    struct codec_writer w = codec_rewrite(&self->message);
    codec_put_u32(&w, self->config.boot);
    codec_put_varint(&w, self->broken_count);
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->links[i].broken_since_ns == 0) { continue; }
        codec_put_u32(&w, self->links[i].peer.v);
        codec_put_u8(&w, is_silent(self, &self->links[i]));
    }
    ASSERT(w.status == STATUS_OK);
    for (uint32_t i = 0; i < self->count; i++) {
        env_send(self->config.env, self->links[i].peer, PEER_LINKS, buf_slice(&self->message));
    }
}

void node_detours_check(struct node_detours *self) {
    const uint64_t now_ns = env_now(self->config.env);
    if (now_ns - self->checked_ns < CHECK_NS) { return; }
    // After a pause of this node, its peers' messages may still be waiting in the sockets.
    const bool paused = now_ns - self->checked_ns >= SILENCE_NS;
    const bool reported = self->broken_count > 0;
    self->checked_ns = now_ns;
    self->broken_count = 0;
    for (uint32_t i = self->count; i > 0; i--) {
        struct link *link = &self->links[i - 1];
        link->heard |= paused && link->broken_since_ns == 0;
        update(self, link);
        if (now_ns - link->used_ns < UNUSED_NS) {
            self->broken_count += link->broken_since_ns != 0;
        } else {
            mem_free(link->report);
            *link = self->links[--self->count];
        }
    }
    for (uint32_t i = 0; i < self->count; i++) {
        self->links[i].via = choose_via(self, &self->links[i]);
    }
    if (self->broken_count > 0 || reported) { send_report(self); }
    buf_deinit(&self->message);  // an envelope may have been large
    buf_init(&self->message, ENVELOPE_SIZE_MAX);
}

void node_detours_note_heard(struct node_detours *self, struct node_id peer) {
    const uint32_t i = position_of(self, peer);
    if (i < self->count) { self->links[i].heard = true; }
}

enum status node_detours_on_links(struct node_detours *self, struct node_id from,
                                  struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const uint32_t boot = codec_get_u32(&r);
    const uint64_t count = codec_get_count(&r, REPORT_ITEM_SIZE);
    if (count > LINKS_MAX) { return STATUS_CORRUPT; }
    struct report report = {env_now(self->config.env) + SILENCE_NS, .count = (uint32_t)count};
    for (uint32_t i = 0; i < report.count; i++) {
        report.nodes[i].v = codec_get_u32(&r);
        const bool silent = codec_get_u8(&r) != 0;
        report.misses_us |= silent && node_id_equal(report.nodes[i], self->config.self);
    }
    if (codec_finish(&r) != STATUS_OK) { return STATUS_CORRUPT; }
    struct link *link = use(self, from);
    if (!note_boot(self, link, boot)) { return STATUS_OK; }
    if (link->report == NULL) { link->report = mem_alloc(sizeof(report)); }
    *link->report = report;
    return STATUS_OK;
}

struct node_link_status node_detours_status(const struct node_detours *self, struct node_id peer) {
    const struct link *link = find(self, peer);
    if (link == NULL) { return (struct node_link_status){0}; }
    struct node_link_status status = {.via = link->via};
    // One message from a failed node makes it a candidate for a second, and it reports nothing.
    if (reports_broken(link, link->via)) { status.via.v = 0; }
    if (link->broken_since_ns != 0) {
        status.broken_ns = self->checked_ns - link->broken_since_ns;
        status.silent_ns = link->heard ? 0 : self->checked_ns - link->heard_ns;
    }
    for (uint32_t i = 0; link->report != NULL && i < link->report->count; i++) {
        const struct link *other = find(self, link->report->nodes[i]);
        if (other != NULL && other->broken_since_ns == 0 && !can_forward(other, peer)) {
            status.partitioned_from = other->peer;
        }
    }
    return status;
}

static bool is_broken_to(const struct node_detours *self, struct node_id from, struct node_id to) {
    const struct link *link = find(self, to);
    if (link == NULL) { return false; }
    return node_id_equal(from, self->config.self) ? link->broken_since_ns != 0
                                                  : reports_broken(link, from);
}

bool node_detours_is_broken(const struct node_detours *self, struct node_id a, struct node_id b) {
    return is_broken_to(self, a, b) || is_broken_to(self, b, a);
}

// --- Envelopes ---

static enum peer_message_type envelope_for(enum peer_message_type type) {
    const bool urgent = type == PEER_SUPPORT_REQUEST || type == PEER_SUPPORT_REPLY;
    return urgent ? PEER_DETOUR_URGENT : PEER_DETOUR;
}

void node_detours_send(struct node_detours *self, struct node_id peer, enum peer_message_type type,
                       struct slice body) {
    const struct link *link = use(self, peer);
    if (link == NULL || link->via.v == 0) {
        env_send(self->config.env, peer, type, body);
        return;
    }
    ASSERT(!node_id_equal(link->via, peer));
    struct codec_writer w = codec_rewrite(&self->message);
    codec_put_u32(&w, self->config.self.v);
    codec_put_u32(&w, self->config.boot);
    codec_put_u32(&w, peer.v);
    codec_put_u32(&w, link->boot);
    codec_put_u8(&w, (uint8_t)type);
    codec_put_slice(&w, body);
    if (w.status != STATUS_OK) { return; }
    env_send(self->config.env, link->via, envelope_for(type), buf_slice(&self->message));
}

bool node_detours_is_crowded(const struct node_detours *self, struct node_id peer) {
    const struct link *link = find(self, peer);
    return env_crowded(self->config.env, link != NULL && link->via.v != 0 ? link->via : peer);
}

struct env_queue node_detours_queue(const struct node_detours *self, struct node_id peer,
                                    bool direct) {
    const struct link *link = direct ? NULL : find(self, peer);
    return env_queue(self->config.env, link != NULL && link->via.v != 0 ? link->via : peer, true);
}

enum status node_detours_on_envelope(struct node_detours *self, struct node_id from,
                                     struct slice body, struct node_forwarded *out) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const struct node_id origin = {codec_get_u32(&r)};
    const uint32_t origin_boot = codec_get_u32(&r);
    const struct node_id target = {codec_get_u32(&r)};
    const uint32_t target_boot = codec_get_u32(&r);
    const enum peer_message_type type = (enum peer_message_type)codec_get_u8(&r);
    const struct slice inner = codec_get_slice(&r, ENVELOPE_SIZE_MAX);
    const bool arrived = node_id_equal(target, self->config.self);
    if (codec_finish(&r) != STATUS_OK || origin.v == 0 || target.v == 0 ||
        node_id_equal(origin, target) || arrived == node_id_equal(origin, from) ||
        type == PEER_LINKS || type == PEER_DETOUR || type == PEER_DETOUR_URGENT) {
        return STATUS_CORRUPT;
    }
    if (!arrived) {
        // From now on, this node reports it if the target is silent.
        (void)use(self, target);
        env_send(self->config.env, target, envelope_for(type), body);
        return STATUS_OK;
    }
    if (!note_boot(self, use(self, origin), origin_boot) || type >= PEER_MESSAGE_TYPE_COUNT ||
        target_boot != self->config.boot) {
        return STATUS_OK;
    }
    *out = (struct node_forwarded){origin, type, inner};
    return STATUS_OK;
}

// --- Lifecycle ---

struct node_detours *node_detours_create(const struct node_detours_config *config) {
    struct node_detours *self = mem_alloc(sizeof(*self));
    self->config = *config;
    buf_init(&self->message, ENVELOPE_SIZE_MAX);
    return self;
}

void node_detours_destroy(struct node_detours *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        mem_free(self->links[i].report);
    }
    buf_deinit(&self->message);
    mem_free(self);
}
