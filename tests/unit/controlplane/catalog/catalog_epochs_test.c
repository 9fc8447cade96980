// SPDX-License-Identifier: Apache-2.0
// The epochs of a catalog: what they tell about a reset, and how they are stored and spread.
#include "controlplane/catalog/catalog_epochs.h"

#include "controlplane/catalog/catalog_recover.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stdint.h>

static struct catalog *founded(uint32_t cluster_version) {
    struct catalog *catalog = catalog_create();
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, cluster_version);
    return catalog;
}

static struct buf command_of(struct catalog_add_epoch command) {
    struct buf encoded;
    buf_init(&encoded, 64);
    struct codec_writer w = codec_rewrite(&encoded);
    catalog_add_epoch_encode(&w, &command);
    return encoded;
}

static enum status try_add(struct catalog *catalog, struct catalog_add_epoch command) {
    struct buf encoded = command_of(command);
    const enum status st = kit_apply(catalog, buf_slice(&encoded)).status;
    buf_deinit(&encoded);
    return st;
}

static uint64_t newest(const struct catalog *catalog) {
    return catalog_epoch_newest(&catalog_epochs(catalog)->list);
}

static uint64_t add(struct catalog *catalog, struct catalog_add_epoch command) {
    assert_int_equal(try_add(catalog, command), STATUS_OK);
    return newest(catalog);
}

static enum catalog_epoch_verdict judge(const struct catalog *catalog, uint64_t epoch) {
    return catalog_epoch_judge(&catalog_epochs(catalog)->list, epoch);
}

static void send_delta(const struct catalog *from, struct catalog *to) {
    struct buf delta;
    buf_init(&delta, 1 << 20);
    struct codec_writer w = codec_rewrite(&delta);
    catalog_encode_delta(from, catalog_version(to), &w);
    assert_int_equal(catalog_apply_delta(to, buf_slice(&delta)), STATUS_OK);
    buf_deinit(&delta);
}

TEST(test_a_copy_is_behind_until_it_forks) {
    struct catalog *catalog = founded(CLUSTER_VERSION_MIN);
    const uint64_t shared = add(catalog, (struct catalog_add_epoch){1, 1000, 0});
    struct catalog *copy = catalog_copy(catalog);
    const uint64_t undone[] = {add(catalog, (struct catalog_add_epoch){2, 2000, 0}),
                               add(catalog, (struct catalog_add_epoch){3, 3000, 0})};
    assert_int_equal(judge(copy, undone[0]), CATALOG_EPOCH_NEWER);
    const uint64_t forked = add(copy, (struct catalog_add_epoch){2, 4000, 0});
    assert_int_equal(judge(copy, undone[0]), CATALOG_EPOCH_UNDONE);
    assert_int_equal(judge(copy, undone[1]), CATALOG_EPOCH_UNDONE);
    assert_int_equal(judge(copy, shared), CATALOG_EPOCH_KNOWN);
    assert_int_equal(judge(copy, forked), CATALOG_EPOCH_KNOWN);
    assert_int_equal(judge(copy, 0), CATALOG_EPOCH_KNOWN);
    assert_int_equal(judge(copy, shared - 1), CATALOG_EPOCH_UNDONE);
    catalog_destroy(copy);
    catalog_destroy(catalog);
}

TEST(test_histories_differ_also_with_a_clock_that_is_behind) {
    struct catalog *catalog = founded(CLUSTER_VERSION_MIN);
    const uint64_t first = add(catalog, (struct catalog_add_epoch){1, 9000, UINT32_MAX});
    struct catalog *copy = catalog_copy(catalog);
    const uint64_t second = add(catalog, (struct catalog_add_epoch){2, 5, 0});
    assert_true(second > first);
    const uint64_t forked = add(copy, (struct catalog_add_epoch){2, 5, UINT32_MAX});
    assert_int_equal(judge(copy, second), CATALOG_EPOCH_UNDONE);
    assert_int_equal(judge(catalog, forked), CATALOG_EPOCH_UNDONE);
    catalog_destroy(copy);
    catalog_destroy(catalog);
}

TEST(test_a_retry_and_an_older_cluster_change_nothing) {
    struct catalog *catalog = founded(12);
    uint64_t digest = catalog_digest(catalog);
    assert_int_equal(try_add(catalog, (struct catalog_add_epoch){1, 1000, 0}),
                     STATUS_FAILED_PRECONDITION);
    assert_int_equal(catalog_digest(catalog), digest);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_MIN, 1).status, STATUS_OK);
    assert_int_not_equal(add(catalog, (struct catalog_add_epoch){1, 1000, 0}), 0);
    digest = catalog_digest(catalog);
    (void)add(catalog, (struct catalog_add_epoch){1, 2000, 0});
    assert_int_equal(catalog_digest(catalog), digest);
    catalog_destroy(catalog);
}

TEST(test_a_forgotten_epoch_is_not_refused) {
    struct catalog *catalog = founded(CLUSTER_VERSION_MIN);
    struct catalog *follower = catalog_create();
    const uint64_t first = add(catalog, (struct catalog_add_epoch){1, 1000, 0});
    for (uint64_t term = 2; term <= CATALOG_EPOCHS_MAX + 1; term++) {
        (void)add(catalog, (struct catalog_add_epoch){term, 1000 * term, 0});
    }
    send_delta(catalog, follower);
    assert_int_equal(catalog_digest(follower), catalog_digest(catalog));
    assert_int_equal(catalog_epochs(follower)->list.count, CATALOG_EPOCHS_MAX);
    assert_int_equal(judge(follower, first), CATALOG_EPOCH_KNOWN);
    assert_int_equal(judge(follower, newest(follower) - 1), CATALOG_EPOCH_UNDONE);
    catalog_destroy(follower);
    catalog_destroy(catalog);
}

TEST(test_an_unsafe_recovery_accepts_the_epochs_that_it_lost) {
    struct catalog *catalog = founded(CLUSTER_VERSION_MIN);
    (void)add(catalog, (struct catalog_add_epoch){1, 1000, 0});
    struct catalog *survivor = catalog_copy(catalog);
    const uint64_t lost = add(catalog, (struct catalog_add_epoch){2, 2000, 0});
    const struct catalog_rebuild order = {
        .token = 1, .first_new_node = 9, .recovery = {{1}, 1, .epoch = SHARD_RECOVERY_LEAP}};
    catalog_begin_generation(survivor, &order, SHARD_CATALOG);
    assert_int_equal(catalog_epochs_term(survivor), 0);
    // The clocks have been set back since.
    assert_true(add(survivor, (struct catalog_add_epoch){1, 5, 0}) > lost);
    assert_int_equal(judge(survivor, lost), CATALOG_EPOCH_KNOWN);
    catalog_destroy(survivor);
    catalog_destroy(catalog);
}

static struct catalog_machine *boot(struct catalog *catalog, struct engine *engine) {
    const struct catalog_machine_config config = {.catalog = catalog, .engine = engine};
    struct catalog_machine *machine = NULL;
    assert_int_equal(catalog_machine_create(&config, &machine, NULL), STATUS_OK);
    return machine;
}

TEST(test_a_replica_stores_its_epochs_and_hears_of_later_ones) {
    struct engine *engine = sim_engine_create(&(struct sim_engine_options){0, false});
    struct catalog *leader = founded(CLUSTER_VERSION_MIN);
    struct catalog_machine *machine = boot(leader, engine);
    const struct state_machine *port = catalog_machine_port(machine);
    struct buf command = command_of((struct catalog_add_epoch){1, 1000, 0});
    const struct log_entry entry = {
        .index = 1, .term = 1, .kind = LOG_ENTRY_COMMAND, .payload = buf_slice(&command)};
    port->apply(port->ctx, SHARD_CATALOG, &entry, &(struct apply_result){0});
    port->end(port->ctx);
    catalog_machine_destroy(machine);
    struct catalog *replica = catalog_create();
    machine = boot(replica, engine);
    assert_int_not_equal(newest(replica), 0);
    const uint64_t digest = catalog_digest(leader);
    assert_int_equal(catalog_digest(replica), digest);
    const uint64_t later = add(leader, (struct catalog_add_epoch){2, 2000, 0});
    send_delta(leader, replica);
    assert_int_equal(newest(replica), later);
    assert_int_equal(catalog_digest(replica), digest);
    buf_deinit(&command);
    catalog_machine_destroy(machine);
    catalog_destroy(replica);
    catalog_destroy(leader);
    engine_close(engine);
}
