// SPDX-License-Identifier: Apache-2.0
// The record is a sealed full delta. Only a flush makes it durable, so it is written just before
// one, and a burst of catalog changes costs one write.
#include "controlplane/node/catalog/node_stored_catalog.h"

#include "controlplane/node/node_core_internal.h"
#include "dataplane/obs/log.h"

#define KEY SLICE_LITERAL("\xC4")  // in ENGINE_LOCAL, after the records of a catalog replica
enum { FORMAT = 1, KIND = 0xC4, RECORD_SIZE_MAX = 64 << 20 };

static enum status apply_record(struct catalog *catalog, struct slice record) {
    uint8_t format = 0;
    uint8_t kind = 0;
    struct slice delta;
    const enum status st = codec_open(record, FORMAT, &format, &kind, &delta);
    if (st != STATUS_OK) { return st; }
    return kind == KIND ? catalog_apply_delta(catalog, delta) : STATUS_CORRUPT;
}

void node_stored_catalog_load(struct node_core *core) {
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    enum status st = engine_get(core->config.data, ENGINE_LOCAL, KEY, &record);
    if (st == STATUS_OK) { st = apply_record(core->catalog, buf_slice(&record)); }
    if (st == STATUS_OK) {
        core->stored_version = catalog_version(core->catalog);
    } else if (st != STATUS_NOT_FOUND) {
        LOG_WARN("node.catalog.unreadable", LOG_STATUS("status", st));
    }
    buf_deinit(&record);
}

// Returns 0 if the node needs no copy. A member that awaits a snapshot has no other.
static uint64_t wanted_version(struct node_core *core) {
    if (core->catalog_machine != NULL) {
        const struct state_machine *machine = catalog_machine_port(core->catalog_machine);
        if (!machine->hollow(machine->ctx, SHARD_CATALOG)) { return 0; }
    }
    return catalog_version(core->catalog);
}

static enum status put_record(struct node_core *core, struct engine_batch *batch) {
    struct codec_writer w = codec_rewrite(&core->scratch);
    catalog_encode_delta(core->catalog, 0, &w);
    if (w.status != STATUS_OK) { return w.status; }
    struct buf record;
    buf_init(&record, RECORD_SIZE_MAX);
    const enum status st = codec_seal(&record, FORMAT, KIND, buf_slice(&core->scratch));
    if (st == STATUS_OK) { engine_put(batch, ENGINE_LOCAL, KEY, buf_slice(&record)); }
    buf_deinit(&record);
    return st;
}

bool node_stored_catalog_save(struct node_core *core) {
    const uint64_t version = wanted_version(core);
    if (version == core->stored_version) { return false; }
    struct engine_batch *batch = engine_batch_create(core->config.data);
    enum status st = STATUS_OK;
    if (version == 0) {
        engine_remove(batch, ENGINE_LOCAL, KEY);
    } else {
        st = put_record(core, batch);
    }
    if (st == STATUS_OK) { st = engine_write(core->config.data, batch, false); }
    engine_batch_destroy(batch);
    if (st != STATUS_OK) {
        LOG_WARN("node.catalog.not_stored", LOG_STATUS("status", st));
        return false;
    }
    core->stored_version = version;
    return true;
}
