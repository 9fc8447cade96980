// SPDX-License-Identifier: Apache-2.0
// The grants are stored with the rest of the catalog, and the flush that makes them durable also
// includes the minimum version to trust. That is needed because the catalog can step back: a
// snapshot may replace a newer copy, and a damaged copy may be replaced from a lagging peer.
#include "controlplane/node/catalog/node_grants.h"

#include "controlplane/catalog/catalog_access.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"

#define KEY SLICE_LITERAL("\xC5")  // in ENGINE_LOCAL, after the stored catalog
enum { FORMAT = 1, KIND = 0xC5, RECORD_SIZE_MAX = 64 };

// Versions are those of catalog_auth_version.
struct node_grants {
    struct node_grants_config config;
    bool has_min_version;
    bool is_synced;        // the minimum version is durable
    bool is_flushing;      // a flush that includes it is running
    bool write_failed;     // the next scheduled flush tries again
    bool was_trusted;      // at some time since the start
    uint64_t min_version;  // the oldest catalog version that may be trusted
    uint64_t synced;       // the latest durable minimum version
};

static bool is_trusted(const struct node_grants *self) {
    if (!self->has_min_version) { return node_gossip_has_noted_confirmation(self->config.gossip); }
    return catalog_version(self->config.catalog) >= self->min_version;
}

bool node_grants_are_trusted(struct node_grants *self) {
    (void)node_gossip_was_confirmed(self->config.gossip);
    const bool trusted = is_trusted(self);
    self->was_trusted |= trusted;
    return trusted;
}

bool node_grants_are_known(struct node_grants *self) {
    return self->was_trusted || node_grants_are_trusted(self);
}

bool node_grants_confirmed_by(const struct node_grants *self, struct node_id node,
                              uint64_t version) {
    if (!node_gossip_holds(self->config.gossip, node, version)) { return false; }
    // A command that changes nothing leaves the auth version as it was.
    if (catalog_version(self->config.catalog) >= version) {
        version = min_u64(version, catalog_auth_version(self->config.catalog));
    }
    if (node_id_equal(node, self->config.self)) { return self->synced >= version; }
    uint32_t count = 0;
    const struct node_heard *heard = node_gossip_heard(self->config.gossip, &count);
    for (const struct node_heard *it = heard; it < heard + count; it++) {
        if (node_id_equal(it->node, node)) { return it->grants_synced >= version; }
    }
    return false;
}

bool node_grants_confirmed_by_all(const struct node_grants *self, uint64_t version) {
    const uint64_t now_ns = env_now(self->config.env);
    uint32_t count = 0;
    const struct node_heard *heard = node_gossip_heard(self->config.gossip, &count);
    for (const struct node_heard *it = heard; it < heard + count; it++) {
        const bool is_reachable = now_ns - it->heard_ns <= NODE_HEARD_NS;
        if (is_reachable && !node_grants_confirmed_by(self, it->node, version)) { return false; }
    }
    return node_gossip_all_hold(self->config.gossip, version) &&
           node_grants_confirmed_by(self, self->config.self, version);
}

// --- The record

static enum status decode_min_version(struct slice record, uint64_t *out) {
    uint8_t format = 0;
    uint8_t kind = 0;
    struct slice body;
    const enum status st = codec_open(record, FORMAT, &format, &kind, &body);
    if (st != STATUS_OK) { return st; }
    if (kind != KIND || body.size != sizeof(*out)) { return STATUS_CORRUPT; }
    *out = codec_load_u64(body.data);
    return STATUS_OK;
}

static void note_synced(struct node_grants *self) {
    self->is_synced = true;
    self->synced = self->min_version;
    node_gossip_set_grants_synced(self->config.gossip, self->synced);
}

static void load(struct node_grants *self) {
    uint64_t min_version = 0;
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    enum status st = engine_get(self->config.data, ENGINE_LOCAL, KEY, &record);
    if (st == STATUS_OK) { st = decode_min_version(buf_slice(&record), &min_version); }
    if (st == STATUS_OK) {
        self->has_min_version = true;
        self->min_version = min_version;
        note_synced(self);
    } else if (st != STATUS_NOT_FOUND) {
        LOG_WARN("node.grants.unreadable", LOG_STATUS("status", st));
    }
    buf_deinit(&record);
}

struct node_grants *node_grants_create(const struct node_grants_config *config) {
    struct node_grants *self = mem_alloc(sizeof(*self));
    self->config = *config;
    load(self);
    return self;
}

void node_grants_destroy(struct node_grants *self) {
    mem_free(self);
}

static enum status write_min_version(struct node_grants *self, uint64_t min_version) {
    uint8_t body[sizeof(min_version)];
    codec_store_u64(body, min_version);
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    enum status st = codec_seal(&record, FORMAT, KIND, slice_make(body, sizeof(body)));
    if (st == STATUS_OK) {
        struct engine_batch *batch = engine_batch_create(self->config.data);
        engine_put(batch, ENGINE_LOCAL, KEY, buf_slice(&record));
        st = engine_write(self->config.data, batch, false);
        engine_batch_destroy(batch);
    }
    buf_deinit(&record);
    return st;
}

static bool min_version_is_due(const struct node_grants *self) {
    return (!self->has_min_version ||
            catalog_auth_version(self->config.catalog) > self->min_version) &&
           is_trusted(self);
}

bool node_grants_flush_wanted(const struct node_grants *self) {
    return min_version_is_due(self) && !self->write_failed;
}

bool node_grants_flush_begin(struct node_grants *self) {
    if (min_version_is_due(self)) {
        const uint64_t min_version = catalog_auth_version(self->config.catalog);
        const enum status st = write_min_version(self, min_version);
        self->write_failed = st != STATUS_OK;
        if (st == STATUS_OK) {
            self->has_min_version = true;
            self->is_synced = false;
            self->min_version = min_version;
        } else {
            LOG_WARN("node.grants.not_stored", LOG_STATUS("status", st));
        }
    }
    self->is_flushing = self->has_min_version && !self->is_synced;
    return self->is_flushing;
}

void node_grants_flush_done(struct node_grants *self, bool flushed) {
    if (flushed && self->is_flushing) {
        ASSERT(self->min_version >= self->synced);
        note_synced(self);
    }
    self->is_flushing = false;
}
