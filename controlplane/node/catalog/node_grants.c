// SPDX-License-Identifier: Apache-2.0
// The grants are stored with the rest of the catalog, and the flush that makes them durable also
// includes a floor. The floor is needed because the catalog can step back: a snapshot may replace a
// newer copy, and a damaged copy may be replaced from a lagging peer.
#include "controlplane/catalog/catalog_access.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/catalog/node_stored_catalog.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"

#define KEY SLICE_LITERAL("\xC5")  // in ENGINE_LOCAL, after the stored catalog
enum { FORMAT = 1, KIND = 0xC5, RECORD_SIZE_MAX = 64 };

static bool is_trusted(const struct node_core *core) {
    const struct node_grants *self = &core->grants;
    if (!self->has_floor) { return core->was_confirmed; }
    return catalog_version(core->catalog) >= self->floor;
}

bool node_grants_are_trusted(struct node_core *core) {
    (void)node_core_was_confirmed(core);
    const bool trusted = is_trusted(core);
    core->grants.was_trusted |= trusted;
    return trusted;
}

bool node_grants_are_known(struct node_core *core) {
    return core->grants.was_trusted || node_grants_are_trusted(core);
}

bool node_grants_confirmed_by(const struct node_core *core, struct node_id node, uint64_t version) {
    if (!node_core_holds(core, node, version)) { return false; }
    // A command that changes nothing leaves the auth version as it was.
    if (catalog_version(core->catalog) >= version) {
        version = min_u64(version, catalog_auth_version(core->catalog));
    }
    if (node_id_equal(node, core->config.self.id)) { return core->grants.synced >= version; }
    for (const struct node_heard *it = core->heard; it < core->heard + core->heard_count; it++) {
        if (node_id_equal(it->node, node)) { return it->grants_synced >= version; }
    }
    return false;
}

bool node_grants_confirmed_by_all(const struct node_core *core, uint64_t version) {
    const uint64_t now_ns = env_now(core->config.env);
    for (const struct node_heard *it = core->heard; it < core->heard + core->heard_count; it++) {
        const bool is_reachable = now_ns - it->heard_ns <= NODE_HEARD_NS;
        if (is_reachable && !node_grants_confirmed_by(core, it->node, version)) { return false; }
    }
    return node_core_all_hold(core, version) &&
           node_grants_confirmed_by(core, core->config.self.id, version);
}

// --- The record

static enum status decode_floor(struct slice record, uint64_t *out) {
    uint8_t format = 0;
    uint8_t kind = 0;
    struct slice body;
    const enum status st = codec_open(record, FORMAT, &format, &kind, &body);
    if (st != STATUS_OK) { return st; }
    if (kind != KIND || body.size != sizeof(*out)) { return STATUS_CORRUPT; }
    *out = codec_load_u64(body.data);
    return STATUS_OK;
}

void node_grants_load(struct node_core *core) {
    uint64_t floor = 0;
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    enum status st = engine_get(core->config.data, ENGINE_LOCAL, KEY, &record);
    if (st == STATUS_OK) { st = decode_floor(buf_slice(&record), &floor); }
    if (st == STATUS_OK) {
        core->grants = (struct node_grants){
            .has_floor = true, .is_synced = true, .floor = floor, .synced = floor};
    } else if (st != STATUS_NOT_FOUND) {
        LOG_WARN("node.grants.unreadable", LOG_STATUS("status", st));
    }
    buf_deinit(&record);
}

static enum status write_floor(struct node_core *core, uint64_t floor) {
    uint8_t body[sizeof(floor)];
    codec_store_u64(body, floor);
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    enum status st = codec_seal(&record, FORMAT, KIND, slice_make(body, sizeof(body)));
    if (st == STATUS_OK) {
        struct engine_batch *batch = engine_batch_create(core->config.data);
        engine_put(batch, ENGINE_LOCAL, KEY, buf_slice(&record));
        st = engine_write(core->config.data, batch, false);
        engine_batch_destroy(batch);
    }
    buf_deinit(&record);
    return st;
}

static bool floor_is_due(const struct node_core *core) {
    const struct node_grants *self = &core->grants;
    return (!self->has_floor || catalog_auth_version(core->catalog) > self->floor) &&
           is_trusted(core);
}

bool node_grants_flush_wanted(const struct node_core *core) {
    return floor_is_due(core) && !core->grants.write_failed;
}

bool node_grants_flush_begin(struct node_core *core) {
    struct node_grants *self = &core->grants;
    if (floor_is_due(core)) {
        const uint64_t floor = catalog_auth_version(core->catalog);
        const enum status st = write_floor(core, floor);
        self->write_failed = st != STATUS_OK;
        if (st == STATUS_OK) {
            self->has_floor = true;
            self->is_synced = false;
            self->floor = floor;
        } else {
            LOG_WARN("node.grants.not_stored", LOG_STATUS("status", st));
        }
    }
    self->is_flushing = self->has_floor && !self->is_synced;
    return self->is_flushing;
}

void node_grants_flush_done(struct node_core *core, bool flushed) {
    struct node_grants *self = &core->grants;
    if (flushed && self->is_flushing) {
        ASSERT(self->floor >= self->synced);
        self->is_synced = true;
        self->synced = self->floor;
    }
    self->is_flushing = false;
}
