// SPDX-License-Identifier: Apache-2.0
// Each invariant check accepts a sound state, and rejects a damaged one.
#include "storage/engine/write_buffer_internal.h"
#include "storage/seglog/seglog_internal.h"
#include "tests/lib/test.h"
#include "tests/lib/violations.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/disk/sim_log.h"
#include "txn/homes/homes_internal.h"

#define DETECTS(check, field, value)           \
    do {                                       \
        const __typeof__(field) old = (field); \
        assert_null(check);                    \
        (field) = (value);                     \
        assert_non_null(check);                \
        (field) = old;                         \
    } while (0)

static void write_record(struct engine *engine, enum engine_family family, bool sync) {
    struct engine_batch *batch = engine_batch_create(engine);
    engine_put(batch, family, SLICE_LITERAL("\0\0\0\0\0\0\0\1\1"), SLICE_LITERAL("value"));
    assert_int_equal(engine_write(engine, batch, sync), STATUS_OK);
    engine_batch_destroy(batch);
}

TEST(test_a_damaged_crdt_is_detected) {
    struct crdt_item items[] = {{.home = 1, .ts = {1}}, {.home = 2, .ts = {1}}};
    struct crdt_share shares[] = {{CRDT_STOCK, 1, .ts = {1}}, {CRDT_STOCK, 2, .ts = {1}}};
    const struct crdt crdt = {.items = items, .item_count = 2, .shares = shares, .share_count = 2};
    DETECTS(crdt_violation(&crdt), items[1].home, 1);
    DETECTS(crdt_violation(&crdt), items[1].type, CRDT_STOCK);
    DETECTS(crdt_violation(&crdt), shares[1].home, 1);
    DETECTS(crdt_violation(&crdt), shares[0].type, CRDT_PLAIN);
    DETECTS(crdt_violation(&crdt), shares[0].base_ts.v, 2);
}

TEST(test_damaged_homes_are_detected) {
    struct crdt_span spans[2] = {{.end = SLICE_LITERAL("m"), .vector.of[1] = {1}}};
    struct homes_queued queued = {.page.number = 4};
    struct homes_receiver receiver = {.phase = HOMES_COMMITTING,
                                      .progress = {.count = 2, .spans = spans},
                                      .links[1] = {.pages = &queued, .joined = 4, .received = 5},
                                      .join = {.link = &receiver.links[1], .page_count = 1}};
    struct homes_sender sender = {0};
    const struct homes homes = {.receivers = &receiver, .senders = &sender};
    DETECTS(homes_violation(&homes), queued.page.number, 5);
    DETECTS(homes_violation(&homes), receiver.links[1].received, 6);
    DETECTS(homes_violation(&homes), receiver.join.page_count, 2);
    DETECTS(homes_violation(&homes), receiver.phase, HOMES_READY);
    DETECTS(homes_violation(&homes), receiver.progress.count, 1);
    DETECTS(homes_violation(&homes), spans[0].baseline.of[1].v, 2);
    DETECTS(homes_violation(&homes), spans[1].vector.of[1].v, 1);
    DETECTS(homes_violation(&homes), sender.window_size, 1);
}

TEST(test_a_damaged_write_buffer_is_detected) {
    struct engine *store = sim_engine_create(&(struct sim_engine_options){0});
    struct engine *buffer = write_buffer_create(store, 4096);
    struct write_buffer *inside = write_buffer__of(buffer);
    write_record(buffer, ENGINE_LOCAL, false);
    DETECTS(write_buffer_violation(buffer), inside->failed, true);
    DETECTS(write_buffer_violation(buffer), inside->memory, 0);
    write_table_add(inside->tables[WRITE_BUFFER_ACTIVE],
                    &(struct write_record){.family = ENGINE_LOCAL, .key = SLICE_LITERAL("k")});
    assert_non_null(write_buffer_violation(buffer));
    write_buffer_discard(buffer);
    engine_close(store);
}

TEST(test_a_damaged_log_is_detected) {
    struct sim_log sim = {0};
    sim_log_init(&sim, sim_engine_create(&(struct sim_engine_options){.deferred = true}), 8192);
    write_record(&sim.engine, ENGINE_LOG, true);
    DETECTS(seglog_violation(sim.log), sim.log->first_sequence, 9);
    DETECTS(seglog_violation(sim.log), sim.log->segments[0].end, 1);
    DETECTS(seglog_violation(sim.log), sim.log->segments[0].live_size, 0);
    sim_log_deinit(&sim);
    engine_close(sim.model);
}
