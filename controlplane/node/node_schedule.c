// SPDX-License-Identifier: Apache-2.0
// The data store has no WAL, so only a flush lets the Raft log be truncated, and keeps a restart
// short. One is due when the log has grown, when a received snapshot waits for it, when the catalog
// has changed (few bytes, needed at once after a restart), and periodically.
//
// Each flush adds a file to level 0, however small. So the node flushes a memtable just before
// RocksDB would, whose own flush truncates nothing. While writes are throttled, only that, a
// snapshot, a full disk or a much longer log asks for one.
//
// A scan seeks past the old versions of each key, which takes twice as long in a memtable as in a
// file. So after a burst of writes, the node flushes once such seeks have cost more than that will.
// While the writes go on, the next memtable would soon be as slow.
//
// A full disk may allow no compaction, so level 0 only grows. From 10 files on, flushes back off
// exponentially, to about 30 in a month. Those that can free space are counted separately, so that
// they are prompt even after a long wait.
#include "controlplane/node/node_schedule.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/host/node_host.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_room.h"
#include "storage/engine/write_buffer.h"
#include "txn/apply/apply_sweep.h"

enum {
    FLUSH_INTERVAL_NS_MIN = 1000000000,
    THROTTLED_LOG_FACTOR = 8,
    URGENT_PERIOD_DIVISOR = 12,
    BACKOFF_LOG_DIVISOR = 16,
    CRITICAL_LOG_DIVISOR = 256,  // a small entry may take a whole sector of the ballast
    BACKOFF_STEPS_MAX = 12,
    PROMPT_RECLAIMS = 8,
    MEMTABLE_PERCENT = 90,
    MEMTABLE_CHECK_NS = 20000000,
    LULL_CHECK_NS = 250000000,
    LULL_LOG_DIVISOR = 256,  // a steady load writes more than that per check, all through a period
    LULL_LOG_SIZE_MIN = 512 << 10,
    LULL_LOG_SIZE_PER_SEEK = 64,  // costs as much to flush, and later to compact
    LULL_FLUSHES_PER_PERIOD = 4,
    TABLE_AGE_NS = 200000000,  // a table that does not fill up is written at the next turn after it
};

static bool memtable_is_nearly_full(struct node_schedule *self, uint64_t now_ns) {
    if (now_ns < self->memtable_check_ns) { return false; }
    self->memtable_check_ns = now_ns + MEMTABLE_CHECK_NS;
    const uint64_t buffered_percent = write_buffer_size(self->buffer) * 100 / self->memtable_size;
    return engine_memtable_percent(self->buffer) + buffered_percent >= MEMTABLE_PERCENT;
}

static bool scans_pay_for_flush(struct node_schedule *self, uint64_t growth, uint64_t now_ns) {
    struct node_flush_lull *lull = &self->lull;
    if (now_ns < lull->check_ns) { return false; }
    const uint64_t reseeks = write_buffer_reseeks(self->buffer);
    const uint64_t logged_size = self->logged_size + growth;
    if (logged_size - lull->logged_size > growth / LULL_LOG_DIVISOR) { lull->reseeks = reseeks; }
    lull->logged_size = logged_size;
    lull->check_ns = now_ns + LULL_CHECK_NS;
    if (growth < LULL_LOG_SIZE_MIN || reseeks - lull->reseeks < growth / LULL_LOG_SIZE_PER_SEEK) {
        return false;
    }
    lull->check_ns = now_ns + self->period_ns / LULL_FLUSHES_PER_PERIOD;
    return true;
}

// After a crash, only a leader can tell which of the unflushed entries were committed.
static bool catalog_is_leaderless(const struct node_core *core) {
    const struct replica *replica = replica_table_find(node_host(core)->table, SHARD_CATALOG);
    uint64_t term = 0;
    return replica != NULL && replica_leader(replica, &term).v == 0;
}

static bool flush_frees_space(const struct node_schedule *self, struct node_core *core) {
    // A replica of an erased keyspace stays until its last split is flushed.
    for (uint32_t i = 0; i < replica_table_count(node_host(core)->table); i++) {
        const struct shard_descriptor *shard =
            replica_descriptor(replica_table_at(node_host(core)->table, i));
        if (catalog_key_is_erased(node_host(core)->catalog, bytes_slice(shard->start))) {
            return true;
        }
    }
    return replica_table_count(node_host(core)->table) < self->replica_count ||
           node_core_removal_waits(core) || apply_sweep_needs_flush(node_host(core)->apply);
}

// Each step quadruples the interval.
static bool has_waited(const struct node_schedule *self, uint64_t steps, uint64_t now_ns) {
    const uint64_t first_ns = self->period_ns / URGENT_PERIOD_DIVISOR;
    return now_ns - self->flushed_ns >= first_ns << (2 * min_u64(steps, BACKOFF_STEPS_MAX));
}

static bool backoff_allows_flush(struct node_schedule *self, struct node_core *core,
                                 uint64_t now_ns) {
    struct node_flush_backoff *backoff = &self->backoff;
    if (now_ns < backoff->check_ns) { return false; }
    backoff->check_ns = now_ns + FLUSH_INTERVAL_NS_MIN;
    // A shorter retention takes a while to reach the shards.
    if (backoff->catalog_due_ns == 0 &&
        catalog_version(node_host(core)->catalog) != self->catalog_version) {
        backoff->catalog_due_ns = now_ns + self->period_ns;
    }
    const bool is_extra = backoff->catalog_due_ns != 0 && now_ns >= backoff->catalog_due_ns;
    const uint64_t steps = max_u64(backoff->reclaim_count, PROMPT_RECLAIMS) - PROMPT_RECLAIMS;
    if ((is_extra || has_waited(self, steps, now_ns)) && flush_frees_space(self, core)) {
        if (is_extra) { backoff->catalog_due_ns = 0; }
        backoff->reclaim_count++;
        return true;
    }
    if (!has_waited(self, backoff->routine_count, now_ns)) { return false; }
    backoff->routine_count++;
    return true;
}

bool node_schedule_wants_flush(struct node_schedule *self, struct node_core *core,
                               uint64_t now_ns) {
    if (node_core_flush_wanted(core)) { return true; }
    if (now_ns < self->flushed_ns + FLUSH_INTERVAL_NS_MIN) { return false; }
    const uint64_t growth = raftlog_stats(node_host(core)->log).bytes - self->logged_size;
    if (growth > replica_table_log_budget(node_host(core)->table) ||
        (growth > self->log_size / 2 && memtable_is_nearly_full(self, now_ns))) {
        return true;
    }
    const enum replica_room room = replica_table_room(node_host(core)->table);
    if (room >= REPLICA_ROOM_CRITICAL && growth > self->log_size / CRITICAL_LOG_DIVISOR) {
        return true;
    }
    const bool is_full = room != REPLICA_ROOM_ENOUGH;
    const struct replica_debt_status debt = replica_table_debt(node_host(core)->table);
    // A full node may never reach a raised admission.slow_percent.
    if (is_full && (debt.slows || debt.debt >= REPLICA_DEBT_SLOW)) {
        return (growth > self->log_size / BACKOFF_LOG_DIVISOR && has_waited(self, 0, now_ns)) ||
               backoff_allows_flush(self, core, now_ns);
    }
    if (debt.slows) { return growth > THROTTLED_LOG_FACTOR * self->log_size; }
    self->backoff = (struct node_flush_backoff){0};
    const bool is_urgent = is_full || catalog_is_leaderless(core);
    // A corrupt node hands over the catalog, which adds an epoch. A flush could then start a
    // compaction of the bad block, and stop the node while others need its vote.
    const bool has_new_catalog =
        catalog_version(node_host(core)->catalog) != self->catalog_version && !self->is_corrupt;
    return growth > self->log_size || has_new_catalog ||
           (!is_full && !self->is_corrupt && scans_pay_for_flush(self, growth, now_ns)) ||
           now_ns >= self->flushed_ns + self->period_ns / (is_urgent ? URGENT_PERIOD_DIVISOR : 1);
}

void node_schedule_note_flush(struct node_schedule *self, const struct node_core *core,
                              uint64_t now_ns) {
    self->flushed_ns = now_ns;
    self->replica_count = replica_table_count(node_host(core)->table);
    self->logged_size = raftlog_stats(node_host(core)->log).bytes;
    self->catalog_version = catalog_version(node_host(core)->catalog);
}

bool node_schedule_take_table(struct node_schedule *self, uint64_t now_ns) {
    const enum write_buffer_state state = write_buffer_state(self->buffer);
    if (state == WRITE_BUFFER_EMPTY ||
        (state == WRITE_BUFFER_FILLING && now_ns < self->table_due_ns)) {
        return false;
    }
    self->table_due_ns = now_ns + TABLE_AGE_NS;
    return true;
}
