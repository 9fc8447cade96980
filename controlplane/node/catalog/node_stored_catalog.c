// SPDX-License-Identifier: Apache-2.0
// The record is a sealed full delta. Only a flush makes it durable, so it is written just before
// one, and a burst of catalog changes costs one write.
#include "controlplane/node/catalog/node_stored_catalog.h"

#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"

#define KEY SLICE_LITERAL("\xC4")  // in ENGINE_LOCAL, after the records of a catalog replica
enum { FORMAT = 1, KIND = 0xC4, RECORD_SIZE_MAX = 64 << 20 };

struct node_stored_catalog {
    struct node_stored_catalog_config config;
    uint64_t stored_version;  // 0 = there is no copy
};

static enum status apply_record(struct catalog *catalog, struct slice record) {
    uint8_t format = 0;
    uint8_t kind = 0;
    struct slice delta;
    const enum status st = codec_open(record, FORMAT, &format, &kind, &delta);
    if (st != STATUS_OK) { return st; }
    return kind == KIND ? catalog_apply_delta(catalog, delta) : STATUS_CORRUPT;
}

static void load(struct node_stored_catalog *self) {
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    enum status st = engine_get(self->config.data, ENGINE_LOCAL, KEY, &record);
    if (st == STATUS_OK) { st = apply_record(self->config.catalog, buf_slice(&record)); }
    if (st == STATUS_OK) {
        self->stored_version = catalog_version(self->config.catalog);
    } else if (st != STATUS_NOT_FOUND) {
        LOG_WARN("node.catalog.unreadable", LOG_STATUS("status", st));
    }
    buf_deinit(&record);
}

struct node_stored_catalog *node_stored_catalog_create(
    const struct node_stored_catalog_config *config) {
    struct node_stored_catalog *self = mem_alloc(sizeof(*self));
    self->config = *config;
    load(self);
    return self;
}

void node_stored_catalog_destroy(struct node_stored_catalog *self) {
    mem_free(self);
}

// Returns 0 if the node needs no copy. A member that awaits a snapshot has no other.
static uint64_t wanted_version(struct node_stored_catalog *self) {
    struct catalog_machine *found = node_catalog_find_machine(self->config.group);
    if (found != NULL) {
        const struct state_machine *machine = catalog_machine_port(found);
        if (!machine->hollow(machine->ctx, SHARD_CATALOG)) { return 0; }
    }
    return catalog_version(self->config.catalog);
}

static enum status put_record(struct node_stored_catalog *self, struct engine_batch *batch) {
    struct codec_writer w = codec_rewrite(self->config.scratch);
    catalog_encode_delta(self->config.catalog, 0, &w);
    if (w.status != STATUS_OK) { return w.status; }
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    const enum status st = codec_seal(&record, FORMAT, KIND, buf_slice(self->config.scratch));
    if (st == STATUS_OK) { engine_put(batch, ENGINE_LOCAL, KEY, buf_slice(&record)); }
    buf_deinit(&record);
    return st;
}

bool node_stored_catalog_write(struct node_stored_catalog *self) {
    const uint64_t version = wanted_version(self);
    if (version == self->stored_version) { return false; }
    struct engine_batch *batch = engine_batch_create(self->config.data);
    enum status st = STATUS_OK;
    if (version == 0) {
        engine_remove(batch, ENGINE_LOCAL, KEY);
    } else {
        st = put_record(self, batch);
    }
    if (st == STATUS_OK) { st = engine_write(self->config.data, batch, false); }
    engine_batch_destroy(batch);
    if (st != STATUS_OK) {
        LOG_WARN("node.catalog.not_stored", LOG_STATUS("status", st));
        return false;
    }
    self->stored_version = version;
    return true;
}
