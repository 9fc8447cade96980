// SPDX-License-Identifier: Apache-2.0
// Repairs the log of a running node. Metadata is rewritten from memory. An unreadable entry is only
// noted: its replica trims it once a checkpoint covers it.
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "storage/engine/engine_fault.h"
#include "storage/raftlog/raftlog_internal.h"

void raftlog__checkpoint(void *ctx, struct shard_id id, const struct log_checkpoint *checkpoint) {
    struct raftlog *self = ctx;
    struct raftlog_shard *shard = raftlog__find(self, id);
    if (raftlog__term(self, id, checkpoint->index) == 0) { return; }
    if (checkpoint->index <= shard->checkpoint.index) { return; }
    shard->checkpoint =
        (struct raftlog_base){checkpoint->index, checkpoint->ceiling, checkpoint->timestamp};
    shard->has_checkpoint_record = true;
    raftlog__put_start(self, shard, RAFTLOG_CHECKPOINT);
}

void raftlog__checkpoint_drop(struct raftlog *self, struct raftlog_shard *shard) {
    uint8_t key[RAFTLOG_SHARD_KEY_SIZE];
    if (shard->has_checkpoint_record && !MUTANT(STALE_CHECKPOINT_KEPT)) {
        engine_remove(self->gathering->batch, ENGINE_LOG,
                      raftlog__shard_key((struct shard_id){shard->id}, RAFTLOG_CHECKPOINT, key));
    }
    shard->checkpoint = (struct raftlog_base){0};
    shard->has_checkpoint_record = false;
}

void raftlog__note_unreadable(struct raftlog *self, struct shard_id id, uint64_t index) {
    struct raftlog_shard *shard = raftlog__find(self, id);
    if (shard == NULL || index <= shard->bounds.trim_index || index > shard->bounds.last_index) {
        return;
    }
    shard->bounds.unreadable_index = max_u64(shard->bounds.unreadable_index, index);
    raftlog__settle(shard);
    self->found_unreadable = true;
}

static void rewrite_metadata(struct raftlog *self, const struct raftlog_shard *shard) {
    const struct log_bounds *bounds = &shard->bounds;
    if (bounds->removed_incarnation != 0) {
        raftlog__tombstone_encode(&self->scratch, bounds->removed_incarnation);
        raftlog__put_scratch(self, shard, RAFTLOG_TOMBSTONE);
    }
    if (!shard->alive) { return; }
    raftlog__hard_state_encode(&self->scratch, &bounds->hard_state);
    raftlog__put_scratch(self, shard, RAFTLOG_HARD_STATE);
    if (bounds->trim_index != 0) { raftlog__put_start(self, shard, RAFTLOG_START); }
    if (shard->has_checkpoint_record) { raftlog__put_start(self, shard, RAFTLOG_CHECKPOINT); }
    if (shard->damage.from != 0) {
        raftlog__damage_encode(&self->scratch, &shard->damage);
        raftlog__put_scratch(self, shard, RAFTLOG_DAMAGE);
    }
}

bool raftlog_repair(struct raftlog *self) {
    for (struct engine_fault fault; engine_take_fault(self->config.engine, &fault);) {
        struct shard_id id = {0};
        enum raftlog_key_kind kind = RAFTLOG_KEY_END;
        uint64_t index = 0;
        if (raftlog__key_decode(slice_make(fault.key, fault.key_size), &id, &kind, &index) !=
            STATUS_OK) {
            continue;
        }
        const struct raftlog_shard *shard = raftlog__find(self, id);
        if (kind == RAFTLOG_ENTRY) {
            raftlog__note_unreadable(self, id, index);
        } else if (shard != NULL) {
            rewrite_metadata(self, shard);
            LOG_INFO("store.repaired", LOG_U64("shard", id.v), LOG_STR("from", "memory"));
        }
    }
    const bool found = self->found_unreadable;
    self->found_unreadable = false;
    return found;
}

enum status raftlog_write_now(struct raftlog *self) {
    for (const struct raftlog_shard *shard = self->shards; shard != NULL; shard = shard->hh.next) {
        rewrite_metadata(self, shard);
    }
    // The writer may have written its group already. Repeating the last batch changes nothing.
    struct engine *engine = self->config.engine;
    const enum status st =
        self->writing != NULL ? engine_write(engine, self->writing->batch, true) : STATUS_OK;
    return st == STATUS_OK ? engine_write(engine, self->gathering->batch, true) : st;
}
