// SPDX-License-Identifier: Apache-2.0
// The writer is often slow enough for both tables to fill, so that replicas pause.
#include "tests/sim/store_writer.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "storage/engine/write_buffer.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/world.h"

#define FILLING_NS_MAX UINT64_C(800000000)
#define READY_NS_MAX   UINT64_C(50000000)

// The schedule is scaled down to the length of a run and the size of its tables.
#define FLUSH_PERIOD_NS UINT64_C(4000000000)
enum { TABLES_PER_MEMTABLE = 2, FLUSH_START_NS = 1000000 };

static bool has_buffer(const struct sim_node *node) {
    return node->data != node->data_engine;
}

static void on_write(struct sim_world *world, struct sim_event *event) {
    struct sim_node *node = event->node;
    SIM_NOTE(world, node, SIM_TRACE_FLUSH, "buffer", write_buffer_size(node->data), 0, 0);
    world->seen.features[SIM_FEATURE_BUFFER] = true;
    write_buffer_write_oldest(node->data);
    sim_node_touch(node);
}

void sim_store_writer_start(struct sim_node *node) {
    const uint32_t table_size = node->world->plan.buffer_table_size;
    if (table_size == 0) { return; }
    ASSERT(!has_buffer(node));
    node->data = write_buffer_create(node->data_engine, table_size);
    const uint64_t memtable_size = (uint64_t)TABLES_PER_MEMTABLE * table_size;
    node->schedule = (struct node_schedule){.buffer = node->data,
                                            .memtable_size = memtable_size,
                                            .log_size = memtable_size,
                                            .period_ns = FLUSH_PERIOD_NS};
    node->store_write = (struct sim_event){.fire = on_write, .node = node};
}

void sim_store_writer_stop(struct sim_node *node) {
    if (!has_buffer(node)) { return; }
    sim_world_cancel(node->world, &node->store_write);
    write_buffer_discard(node->data);
    node->data = node->data_engine;
}

static void follow_schedule(struct sim_node *node) {
    struct sim_world *world = node->world;
    const uint64_t now_ns = sim_node_mono_ns(node);
    if (!heap_has(&node->store_write.heap) && node_schedule_take_table(&node->schedule, now_ns)) {
        sim_world_put(world, &node->store_write,
                      world->now_ns + prng_below(&node->prng, READY_NS_MAX));
    }
    if (!heap_has(&node->flush.heap) &&
        node_schedule_wants_flush(&node->schedule, node->core, now_ns)) {
        node_schedule_note_flush(&node->schedule, node->core, now_ns);
        world->seen.milestones[SIM_MILESTONE_SCHEDULED_FLUSH] = true;
        sim_world_put(world, &node->flush, world->now_ns + FLUSH_START_NS);
    }
}

void sim_store_writer_turn(struct sim_node *node) {
    if (!has_buffer(node)) { return; }
    if (node->world->plan.real_schedule) {
        follow_schedule(node);
        return;
    }
    const enum write_buffer_state state = write_buffer_state(node->data);
    if (state == WRITE_BUFFER_EMPTY) { return; }
    const uint64_t now_ns = node->world->now_ns;
    const uint64_t latest_ns =
        now_ns + (state == WRITE_BUFFER_READY ? READY_NS_MAX : FILLING_NS_MAX);
    if (heap_has(&node->store_write.heap) && node->store_write.heap.key <= latest_ns) { return; }
    sim_world_put(node->world, &node->store_write, prng_between(&node->prng, now_ns, latest_ns));
}

// The store's flushes are deferred, so this makes nothing durable.
bool sim_store_writer_drain(struct sim_node *node) {
    return !has_buffer(node) || engine_flush(node->data) == STATUS_OK;
}

uint64_t sim_data_digest(const struct sim_node *node, enum engine_family family, struct slice start,
                         struct slice end) {
    if (!has_buffer(node)) { return sim_engine_digest_range(node->data, family, start, end); }
    uint64_t digest = 0;
    struct engine_cursor *cursor = engine_cursor_create(node->data, family);
    for (engine_cursor_seek(cursor, start); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        if (end.size > 0 && slice_compare(key, end) >= 0) { break; }
        digest += hash64(engine_cursor_value(cursor), hash64(key, family));
    }
    engine_cursor_destroy(cursor);
    return digest;
}
