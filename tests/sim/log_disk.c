// SPDX-License-Identifier: Apache-2.0
// Stands in for api/node/node_log.c. Background steps are skipped at random, as if they lagged.
#include "tests/sim/log_disk.h"

#include "dataplane/base/mem.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/disk/sim_log.h"
#include "tests/sim/world.h"

void sim_log_disk_init(struct sim_node *node) {
    const uint32_t segment_size = node->world->plan.log_segment_size;
    node->log_engine = sim_engine_create(&(struct sim_engine_options){.deferred = true});
    if (segment_size == 0) { return; }
    node->segments = mem_alloc(sizeof(*node->segments));
    sim_log_init(node->segments, node->log_engine, segment_size);
}

void sim_log_disk_deinit(struct sim_node *node) {
    if (node->segments != NULL) { sim_log_deinit(node->segments); }
    mem_free(node->segments);
    engine_close(node->log_engine);
}

struct engine *sim_log_disk_engine(struct sim_node *node) {
    return node->segments != NULL ? &node->segments->engine : node->log_engine;
}

static bool runs_step(struct sim_node *node, bool is_wanted) {
    return (is_wanted || !node->world->plan.real_schedule) && prng_chance(&node->prng, 1, 2);
}

void sim_log_disk_write(struct sim_node *node, struct raftlog_group *group) {
    const bool full = sim_full_disk_level(node) == SIM_FULL_LOG;
    if (node->segments != NULL) {
        sim_dir_set_full(node->segments->dir, full);
        struct seglog *log = node->segments->log;
        if (prng_chance(&node->prng, 1, 8)) { seglog_request_summary(log); }
        if (runs_step(node, seglog_wants_prepare(log))) { seglog_prepare(log); }
        const enum status st =
            runs_step(node, seglog_wants_maintain(log)) ? seglog_maintain(log) : STATUS_OK;
        if (st != STATUS_OK) {
            sim_fail(node->world, "node %u cannot maintain its log", node->id.v);
        }
    }
    node->full_disk.log_blocked = raftlog_group_try_write(group) == STATUS_NO_SPACE;
}

void sim_log_disk_synced(struct sim_node *node) {
    sim_engine_make_durable(node->log_engine, node->group_sequence);
    if (node->segments != NULL) { sim_log_settle(node->segments); }
}

uint64_t sim_log_disk_crash(struct sim_node *node) {
    if (node->segments == NULL) { return sim_engine_crash(node->log_engine, &node->prng); }
    const uint64_t written = sim_engine_sequence(node->log_engine);
    const bool recovered = sim_log_crash(node->segments, &node->prng);
    sim_dir_set_full(node->segments->dir, false);  // for the faults that rewrite a stopped log
    node->full_disk.log_blocked = false;
    if (!recovered) {
        sim_fail(node->world, "node %u lost its log: %s", node->id.v, node->segments->err.message);
        // The model lets the current event finish.
        sim_log_deinit(node->segments);
        mem_free(node->segments);
        node->segments = NULL;
    }
    return written - sim_engine_sequence(node->log_engine);
}

enum status sim_log_disk_overwrite(struct sim_node *node, struct slice key, struct slice value) {
    if (node->segments != NULL) {
        struct engine *engine = seglog_engine(node->segments->log);
        struct engine_batch *batch = engine_batch_create(engine);
        engine_put(batch, ENGINE_LOG, key, value);
        const enum status st = engine_write(engine, batch, true);
        engine_batch_destroy(batch);
        sim_log_settle(node->segments);
        if (st != STATUS_OK) { return st; }
    }
    return sim_engine_overwrite(node->log_engine, ENGINE_LOG, key, value);
}

// The segment log reports an entry in a corrupt sector as empty.
enum status sim_log_disk_corrupt(struct sim_node *node, struct slice key) {
    return node->segments != NULL ? sim_log_disk_overwrite(node, key, SLICE_LITERAL(""))
                                  : sim_engine_corrupt(node->log_engine, ENGINE_LOG, key);
}
