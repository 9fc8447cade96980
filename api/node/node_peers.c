// SPDX-License-Identifier: Apache-2.0
// node_peers.c - nodes find each other again when their addresses have changed.
//
// The catalogue has all addresses, but a node that moved can change its own only through a majority
// of the catalogue's members, and these may have moved as well. So three things work without one:
//
//   seeds     while a peer cannot be reached, each address of `join` is asked who lives there. The
//             hello of the transport is the answer, in both directions: a node is then known to the
//             seed, and the seed to it.
//   gossip    whoever learns a new address tells its peers (PEER_ADDRESSES). One seed that is
//             valid anywhere brings all together.
//   a file    `peers` keeps the table, for a node that restarts when the others have long moved.
//
// None of it has to be true: an address is where a node is looked for, the handshake proves who
// answers. So the file is written without a sync, and one that does not decode is forgotten.

#include "api/node/node_internal.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SEEK_WAIT_NS_MIN UINT64_C(1000000000)
#define SEEK_WAIT_NS_MAX UINT64_C(5000000000)
#define MARK_INTERVAL_NS UINT64_C(1000000000)
#define PEERS_FILE       "peers"
enum {
    FORMAT_VERSION = 1,
    FORMAT_KIND = 'P',
    FILE_MODE = 0600,
    PATH_SIZE = NODE_PATH_SIZE_MAX + 16,
    // node, boot, and an address of no bytes
    ADDRESS_SIZE_MIN = 9,
    MARK_SIZE = 24,
};

// --- The table as bytes: varint count, then u32 node, u32 boot, address -------------------------

static void put_addresses(const struct node *self, struct codec_writer *w) {
    struct transport_whereabouts at;
    uint32_t count = 0;
    while (transport_address_at(self->transport, count, &at)) {
        count++;
    }
    codec_put_varint(w, count);
    for (uint32_t i = 0; i < count && transport_address_at(self->transport, i, &at); i++) {
        codec_put_u32(w, at.node.v);
        codec_put_u32(w, at.boot);
        codec_put_slice(w, slice_from_string(at.address));
    }
}

// Checks only, unless it is for real: nothing is taken of what does not decode to its end.
static void get_addresses(struct node *self, struct codec_reader *r, bool for_real) {
    uint64_t count = codec_get_count(r, ADDRESS_SIZE_MIN);
    for (uint64_t i = 0; i < count && r->status == STATUS_OK; i++) {
        struct transport_whereabouts at = {.node = {codec_get_u32(r)}};
        at.boot = codec_get_u32(r);
        struct slice address = codec_get_slice(r, sizeof(at.address) - 1);
        if (r->status != STATUS_OK) { return; }
        if (address.size > 0) { memcpy(at.address, address.data, address.size); }
        if (for_real) { transport_note_address(self->transport, &at); }
    }
}

// --- The file -----------------------------------------------------------------------------------

static void path_of(const struct node *self, const char *suffix, char out[PATH_SIZE]) {
    (void)snprintf(out, PATH_SIZE, "%s/" PEERS_FILE "%s", self->data_dir, suffix);
}

void node__peers_load(struct node *self) {
    self->peers.opened = self->mark.damaged ? HLC_ZERO : self->mark.mark;
    char path[PATH_SIZE];
    path_of(self, "", path);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0) { return; }
    struct buf file;
    buf_init(&file, NODE_PEERS_SIZE_MAX);
    uint8_t block[4096];
    ssize_t size = read(fd, block, sizeof(block));
    while (size > 0 && buf_append(&file, slice_make(block, (size_t)size)) == STATUS_OK) {
        size = read(fd, block, sizeof(block));
    }
    (void)close(fd);
    uint8_t version = 0;
    uint8_t kind = 0;
    struct slice payload = SLICE_EMPTY;
    enum status st = codec_open(buf_slice(&file), FORMAT_VERSION, &version, &kind, &payload);
    if (st == STATUS_OK && kind != FORMAT_KIND) { st = STATUS_CORRUPT; }
    for (int pass = 0; pass < 2 && st == STATUS_OK; pass++) {
        struct codec_reader r;
        codec_reader_init(&r, payload);
        get_addresses(self, &r, pass > 0);
        st = codec_finish(&r);
    }
    if (st != STATUS_OK) { LOG_WARN("node.peers.unreadable", LOG_STATUS("status", st)); }
    buf_deinit(&file);
}

static void keep_run(struct worker_job *job) {
    struct node_peers_job *peers = (struct node_peers_job *)job;
    char path[PATH_SIZE];
    char temporary[PATH_SIZE];
    path_of(peers->node, "", path);
    path_of(peers->node, ".tmp", temporary);
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    if (fd < 0) { return; }
    bool written = write(fd, peers->bytes.data, peers->bytes.size) == (ssize_t)peers->bytes.size;
    if (close(fd) != 0 || !written || rename(temporary, path) != 0) { (void)unlink(temporary); }
}

static void keep_done(struct worker_job *job) {
    ((struct node_peers_job *)job)->running = false;
}

static void keep(struct node *self) {
    struct node_peers_job *job = &self->peers.job;
    if (job->running) { return; }
    self->peers.is_kept = true;
    struct buf payload;
    buf_init(&payload, NODE_PEERS_SIZE_MAX);
    struct codec_writer w;
    codec_writer_init(&w, &payload);
    put_addresses(self, &w);
    ASSERT(w.status == STATUS_OK);
    buf_reset(&job->bytes);
    enum status st = codec_seal(&job->bytes, FORMAT_VERSION, FORMAT_KIND, buf_slice(&payload));
    ASSERT(st == STATUS_OK);
    buf_deinit(&payload);
    job->node = self;
    job->job = (struct worker_job){.run = keep_run, .done = keep_done};
    job->running = true;
    st = worker_submit(self->metadata_writer, &job->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker outlives the loop's work
}

// --- Old copies ---------------------------------------------------------------------------------
//
// The message: u64 mark found by this boot (0 = unknown), u64 mark; addresses; then what is known
// of the marks of others: varint count, u32 node, u32 boot, u64 mark, u64 largest of earlier boots.

_Noreturn static void stop_as_old_copy(struct node *self) {
    identity_condemn(self->identity);
    FATAL("%s is an old copy of node %u's data (peers have seen newer state); remove it to join as "
          "a new node",
          self->data_dir, self->self.id.v);
}

// The directory stays as it is: it may hold writes that the cluster has lost.
_Noreturn static void stop_as_gone(const struct node *self) {
    FATAL("node %u was decommissioned or declared lost and cannot come back; remove %s to join as "
          "a new node",
          self->self.id.v, self->data_dir);
}

bool node__is_removed(void *ctx, struct node_id node) {
    const struct node *self = ctx;
    return catalog_rebuild_is_former(&self->cluster.rebuild, node) ||
           (self->core != NULL && catalog_node_is_gone(node_core_catalog(self->core), node));
}

void node__on_refused(void *ctx, struct node_id peer, enum transport_refusal refusal) {
    // Every node of a rebuilt cluster names itself, so a refusal without a name is a former peer's.
    const struct node *self = ctx;
    const bool was_rebuilt =
        self->cluster.rebuild.token != 0 ||
        (self->core != NULL &&
         catalog_generation(catalog_version(node_core_catalog(self->core))) > 0);
    const bool distrusted = peer.v == 0 ? was_rebuilt : node__is_removed(ctx, peer);
    if (distrusted) { return; }
    bool is_old = refusal == TRANSPORT_REFUSAL_OLD_BOOT || refusal == TRANSPORT_REFUSAL_OLD_COPY;
    if (is_old) { stop_as_old_copy(ctx); }
    if (refusal == TRANSPORT_REFUSAL_REMOVED) { stop_as_gone(ctx); }
}

static void judge(struct node *self, struct node_id node) {
    if (!node_origins_is_old_copy(&self->peers.origins, node)) { return; }
    LOG_ERROR(
        "node.old_copy", LOG_U64("node", node.v),
        LOG_STR("why", "its data directory is older than the state it reported earlier"),
        LOG_STR("what_to_do", "remove that directory and restart the node to join as a new node"));
    transport_condemn_peer(self->transport, node);
    node_origins_forget_boot(&self->peers.origins, node);
}

static void hear_mark(struct node *self, struct node_id node, uint32_t boot, struct hlc_ts mark) {
    if (!node_id_equal(node, self->self.id)) {
        node_origins_hear(&self->peers.origins, node, boot, mark);
        judge(self, node);
        return;
    }
    // What is told was on the disk before.
    const uint32_t own_boot = identity_boot(self->identity);
    const struct hlc_ts own =
        boot < own_boot ? self->peers.opened : node_core_clock_mark(self->core);
    if (!hlc_equal(own, HLC_ZERO) && hlc_before(own, mark)) { stop_as_old_copy(self); }
}

static void put_marks(const struct node *self, struct codec_writer *w) {
    const struct node_origins *origins = &self->peers.origins;
    codec_put_varint(w, origins->count);
    for (uint32_t i = 0; i < origins->count; i++) {
        const struct node_origin *origin = &origins->items[i];
        codec_put_u32(w, origin->node.v);
        codec_put_u32(w, origin->boot);
        codec_put_u64(w, origin->mark.v);
        codec_put_u64(w, origin->before.v);
    }
}

static void get_marks(struct node *self, struct codec_reader *r, bool for_real) {
    uint64_t count = codec_get_count(r, MARK_SIZE);
    for (uint64_t i = 0; i < count && r->status == STATUS_OK; i++) {
        struct node_id node = {codec_get_u32(r)};
        uint32_t boot = codec_get_u32(r);
        struct hlc_ts mark = {codec_get_u64(r)};
        struct hlc_ts before = {codec_get_u64(r)};
        if (!for_real || r->status != STATUS_OK) { continue; }
        hear_mark(self, node, boot, mark);
        hear_mark(self, node, 0, before);
    }
}

static void take(struct node *self, struct node_id from, struct codec_reader *r, bool for_real) {
    struct hlc_ts opened = {codec_get_u64(r)};
    struct hlc_ts mark = {codec_get_u64(r)};
    struct transport_peer_stats stats;
    if (for_real && transport_peer_stats(self->transport, from, &stats) == STATUS_OK) {
        if (!hlc_equal(opened, HLC_ZERO)) {
            node_origins_introduce(&self->peers.origins, from, stats.boot, opened);
        }
        hear_mark(self, from, stats.boot, mark);
    }
    get_addresses(self, r, for_real);
    get_marks(self, r, for_real);
}

enum status node__on_addresses(struct node *self, struct node_id from, struct slice body) {
    enum status st = STATUS_OK;
    for (int pass = 0; pass < 2 && st == STATUS_OK; pass++) {
        struct codec_reader r;
        codec_reader_init(&r, body);
        take(self, from, &r, pass > 0);
        st = codec_finish(&r);
    }
    return st;
}

// --- Gossip and seeds ---------------------------------------------------------------------------

static void encode(const struct node *self, bool with_tables, struct buf *out) {
    struct codec_writer w;
    codec_writer_init(&w, out);
    codec_put_u64(&w, self->peers.opened.v);
    codec_put_u64(&w, node_core_clock_mark(self->core).v);
    if (with_tables) {
        put_addresses(self, &w);
        put_marks(self, &w);
    } else {
        codec_put_varint(&w, 0);
        codec_put_varint(&w, 0);
    }
    ASSERT(w.status == STATUS_OK);
}

// At once: the peer is to know whom it talks to before anything of this boot can count.
void node__on_peer(void *ctx, struct node_id peer, bool is_up) {
    struct node *self = ctx;
    if (!is_up || self->core == NULL) { return; }
    struct buf body;
    buf_init(&body, NODE_PEERS_SIZE_MAX);
    encode(self, true, &body);
    transport_send(self->transport, peer, PEER_ADDRESSES, buf_slice(&body));
    buf_deinit(&body);
    replica_table_on_connected(node_core_table(self->core), peer);
}

void node__on_address(void *ctx) {
    struct node *self = ctx;
    self->peers.is_told = false;
    self->peers.is_kept = false;
    self->peers.is_pruned = false;
}

static void tell(struct node *self, bool with_tables) {
    struct buf body;
    buf_init(&body, NODE_PEERS_SIZE_MAX);
    encode(self, with_tables, &body);
    struct transport_whereabouts at;
    for (uint32_t i = 0; transport_address_at(self->transport, i, &at); i++) {
        struct transport_peer_stats stats;
        enum status st = transport_peer_stats(self->transport, at.node, &stats);
        if (st != STATUS_OK || !stats.is_up) { continue; }
        transport_send(self->transport, at.node, PEER_ADDRESSES, buf_slice(&body));
    }
    buf_deinit(&body);
}

static void tell_news(struct node *self, uint64_t now_ns) {
    struct node_peers *peers = &self->peers;
    const struct hlc_ts mark = node_core_clock_mark(self->core);
    const bool is_marked = now_ns < peers->mark_due_ns || hlc_equal(mark, peers->told);
    if (peers->is_told && is_marked) { return; }
    tell(self, !peers->is_told);
    peers->is_told = true;
    peers->told = mark;
    peers->mark_due_ns = now_ns + MARK_INTERVAL_NS;
}

static void ask_seeds(struct node *self) {
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        if (strcmp(self->options.join[i], self->self.peer_address) == 0) { continue; }
        transport_seek(self->transport, self->options.join[i]);
    }
}

// Soon after the start, since the others may have been told where this node is now, and it not.
static void seek(struct node *self, uint64_t now_ns) {
    struct node_peers *peers = &self->peers;
    if (transport_is_whole(self->transport)) {
        peers->seek_due_ns = 0;
        peers->seek_wait_ns = SEEK_WAIT_NS_MIN;
    } else if (now_ns >= peers->seek_due_ns) {
        ask_seeds(self);
        peers->seek_due_ns = now_ns + peers->seek_wait_ns;
        peers->seek_wait_ns += SEEK_WAIT_NS_MIN;
        if (peers->seek_wait_ns > SEEK_WAIT_NS_MAX) { peers->seek_wait_ns = SEEK_WAIT_NS_MAX; }
    }
}

// Cuts off the nodes that are gone. One that dials again is refused, and stops.
static void prune(struct node *self) {
    const struct catalog *catalog = node_core_catalog(self->core);
    self->peers.is_pruned = true;
    if (catalog_node_is_gone(catalog, self->self.id)) { stop_as_gone(self); }
    const uint32_t first_new = self->cluster.rebuild.first_new_node;
    for (struct node_id node = {1}; node.v < catalog_node_next(catalog) || node.v < first_new;
         node.v++) {
        if (!node__is_removed(self, node)) { continue; }
        transport_remove_peer(self->transport, node);
        node_origins_remove(&self->peers.origins, node);
    }
}

void node__peers_on_time(struct node *self, uint64_t now_ns) {
    if (self->core == NULL) { return; }
    if (!self->peers.is_pruned) { prune(self); }
    tell_news(self, now_ns);
    if (!self->peers.is_kept) { keep(self); }
    seek(self, now_ns);
}
