// SPDX-License-Identifier: Apache-2.0
// Intent and fact about the members of a shard: who may be wanted, whose word replaces whose, and
// what ends an operation.
#include "controlplane/catalog/catalog.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { SHARD = CATALOG_FIRST_DATA_SHARD, NODES = 5 };

// Five nodes, one shard on three of them, whichever placement chose.
static int setup(void **state) {
    struct catalog *catalog = kit_cluster(NODES);
    struct catalog_create_keyspace create = kit_keyspace("orders", 1);
    assert_int_equal(kit_create(catalog, &create).status, STATUS_OK);
    *state = catalog;
    return 0;
}

static int teardown(void **state) {
    catalog_destroy(*state);
    return 0;
}

static const struct shard_descriptor *shard_of(const struct catalog *catalog) {
    return catalog_shard(catalog, (struct shard_id){SHARD});
}

// Voters on the given nodes, terminated by 0.
static struct catalog_place_shard place_voters(const struct catalog *catalog,
                                               const uint32_t *nodes) {
    struct catalog_place_shard place = {.shard = {SHARD},
                                        .config_epoch = shard_of(catalog)->config_epoch};
    for (; *nodes != 0; nodes++) {
        place.targets[place.target_count++] = (struct shard_target){{*nodes}, SHARD_VOTER};
    }
    return place;
}

// What the shard would report at a later config_epoch: its present members.
static struct catalog_report_shard report_same(const struct catalog *catalog, uint64_t epoch) {
    const struct shard_descriptor *shard = shard_of(catalog);
    struct catalog_report_shard report = {.shard = {SHARD},
                                          .config_epoch = epoch,
                                          .leader = shard->leader,
                                          .replica_count = shard->replica_count};
    memcpy(report.replicas, shard->replicas, sizeof(report.replicas));
    return report;
}

static void report_add(struct catalog_report_shard *report, uint32_t node, enum shard_role role,
                       uint64_t incarnation) {
    report->replicas[report->replica_count++] =
        (struct shard_replica){{node}, role, incarnation, false};
}

// A node that holds nothing of the shard yet.
static uint32_t outsider(const struct catalog *catalog) {
    uint32_t node = 1;
    while (shard_descriptor_has_node(shard_of(catalog), (struct node_id){node})) {
        node++;
    }
    assert_true(node <= NODES);
    return node;
}

// The members with the i-th exchanged for a node from outside.
static struct catalog_place_shard place_move(const struct catalog *catalog, uint32_t i) {
    uint32_t nodes[4] = {0};
    for (uint32_t k = 0; k < 3; k++) {
        nodes[k] = shard_of(catalog)->replicas[k].node.v;
    }
    nodes[i] = outsider(catalog);
    return place_voters(catalog, nodes);
}

// Goal: an intent stands beside the members, is one version, and a repeat is none.
static void test_catalog_place_writes_targets_once(void **state) {
    struct catalog *catalog = *state;
    mark_reset_all();
    struct catalog_place_shard place = place_move(catalog, 2);
    uint64_t version = catalog_version(catalog);
    uint64_t digest = catalog_digest(catalog);
    struct kit_answer answer = kit_place(catalog, &place);
    assert_int_equal(answer.status, STATUS_OK);
    assert_int_equal(answer.id, SHARD);
    assert_int_equal(catalog_version(catalog), version + 1);
    assert_true(catalog_digest(catalog) != digest);
    assert_int_equal(shard_of(catalog)->config_epoch, 1);
    assert_int_equal(shard_of(catalog)->replica_count, 3);
    assert_int_equal(shard_of(catalog)->target_count, 3);
    assert_int_equal(shard_of(catalog)->targets_epoch, 1);
    assert_int_equal(shard_of(catalog)->map_version, version + 1);
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    assert_int_equal(catalog_version(catalog), version + 1);
    assert_int_equal(mark_count("catalog.place.repeated"), 1);
}

static void assert_refused(struct catalog *catalog, const struct catalog_place_shard *place,
                           enum status status, const char *text) {
    uint64_t digest = catalog_digest(catalog);
    struct kit_answer answer = kit_place(catalog, place);
    assert_int_equal(answer.status, status);
    assert_non_null(strstr(answer.detail, text));
    assert_int_equal(catalog_digest(catalog), digest);
}

// Goal: each refusal names the field and the node, and changes nothing.
static void test_catalog_place_refusals_name_the_field(void **state) {
    struct catalog *catalog = *state;
    struct catalog_place_shard place = place_move(catalog, 0);
    const uint32_t unknown[] = {1, 2, 77, 0};
    const uint32_t twice[] = {1, 2, 2, 0};
    const uint32_t even[] = {1, 2, 0};
    struct catalog_place_shard bad = place_voters(catalog, unknown);
    assert_refused(catalog, &bad, STATUS_INVALID_ARGUMENT, "targets: node 77 is unknown");
    bad = place_voters(catalog, twice);
    assert_refused(catalog, &bad, STATUS_INVALID_ARGUMENT,
                   "targets[2].node: node 2 is listed twice");
    bad = place_voters(catalog, even);
    assert_refused(catalog, &bad, STATUS_INVALID_ARGUMENT, "targets: got 2 voters; an odd number");
    bad.target_count = 0;
    assert_refused(catalog, &bad, STATUS_INVALID_ARGUMENT, "targets: got 0 voters");
    bad = place;
    bad.targets[1].role = SHARD_LEAVING;
    assert_refused(catalog, &bad, STATUS_INVALID_ARGUMENT, "targets[1].role: 2");
    bad = place;
    bad.config_epoch = 9;
    assert_refused(catalog, &bad, STATUS_FAILED_PRECONDITION, "config_epoch: expected 9");
    bad = place;
    bad.shard.v = 999;
    assert_refused(catalog, &bad, STATUS_NOT_FOUND, "shard: there is no shard 999");
    const struct shard_descriptor *shard = shard_of(catalog);
    const uint32_t same[] = {shard->replicas[2].node.v, shard->replicas[0].node.v,
                             shard->replicas[1].node.v, 0};
    bad = place_voters(catalog, same);
    assert_refused(catalog, &bad, STATUS_ALREADY_EXISTS,
                   "targets: the shard already has these members");
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    bad = place_move(catalog, 1);
    assert_refused(catalog, &bad, STATUS_FAILED_PRECONDITION,
                   "shard: an operation has been in progress");
}

// Goal: the catalogue's own group is not moved.
static void test_catalog_place_refuses_the_catalogue(void **state) {
    (void)state;
    struct catalog *catalog = catalog_create();
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, 1);
    struct catalog_register_node node = kit_node(1, 1);
    assert_int_equal(kit_register(catalog, &node).status, STATUS_OK);
    struct catalog_place_shard place = {
        .shard = SHARD_CATALOG, .config_epoch = 1, .target_count = 1, .targets = {{{1}, 0}}};
    assert_refused(catalog, &place, STATUS_INVALID_ARGUMENT, "shard: the catalog's replicas");
    struct catalog_report_shard report = {.shard = SHARD_CATALOG, .config_epoch = 2};
    assert_int_equal(kit_report(catalog, &report).status, STATUS_INVALID_ARGUMENT);
    catalog_destroy(catalog);
}

// Goal: an operation runs through its configurations; the last one ends it.
static void test_catalog_report_follows_the_shard_to_the_targets(void **state) {
    struct catalog *catalog = *state;
    struct catalog_place_shard place = place_move(catalog, 2);
    uint32_t added = place.targets[2].node.v;
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    struct catalog_report_shard report = report_same(catalog, 2);
    report_add(&report, added, SHARD_LEARNER, 2);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->replica_count, 4);
    assert_int_equal(shard_of(catalog)->target_count, 3);
    report.config_epoch = 3;
    report.replicas[3].role = SHARD_VOTER;
    report.replicas[2].role = SHARD_LEAVING;
    for (uint32_t i = 0; i < 3; i++) {
        report.replicas[i].outgoing = true;
    }
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_true(shard_descriptor_is_joint(shard_of(catalog)));
    report.config_epoch = 4;
    report.replicas[2] = report.replicas[3];
    report.replica_count = 3;
    report.leader.v = added;
    report.replicas[0].outgoing = report.replicas[1].outgoing = false;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    const struct shard_descriptor *shard = shard_of(catalog);
    assert_int_equal(shard->config_epoch, 4);
    assert_int_equal(shard->target_count, 0);
    assert_int_equal(shard->targets_epoch, 0);
    assert_int_equal(shard->leader.v, added);
    assert_int_equal(shard_descriptor_replica(shard, (struct node_id){added})->incarnation, 2);
    assert_true(shard_map_by_id(catalog_shard_map(catalog), shard->id)->config_epoch == 4);
}

// Goal: late and repeated reports change nothing, whatever they say.
static void test_catalog_report_only_newer_replaces(void **state) {
    struct catalog *catalog = *state;
    mark_reset_all();
    struct catalog_report_shard report = report_same(catalog, 5);
    report_add(&report, outsider(catalog), SHARD_LEARNER, 5);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    uint64_t digest = catalog_digest(catalog);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    report.replica_count = 1;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    report.config_epoch = 4;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(catalog_digest(catalog), digest);
    assert_int_equal(mark_count("catalog.report.late"), 2);
}

// Goal: what no correct shard says is refused.
static void test_catalog_report_refuses_unsound_members(void **state) {
    struct catalog *catalog = *state;
    uint64_t digest = catalog_digest(catalog);
    struct catalog_report_shard report = report_same(catalog, 2);
    report.replicas[1].node = report.replicas[0].node;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_INVALID_ARGUMENT);
    report = report_same(catalog, 2);
    report.replicas[1].incarnation = 3;  // of a change that is still to come
    assert_int_equal(kit_report(catalog, &report).status, STATUS_INVALID_ARGUMENT);
    report = report_same(catalog, 2);
    report.replicas[1].node.v = 999;  // never given out
    assert_int_equal(kit_report(catalog, &report).status, STATUS_INVALID_ARGUMENT);
    report = report_same(catalog, 2);
    for (uint32_t i = 0; i < 3; i++) {
        report.replicas[i].role = SHARD_LEARNER;
    }
    assert_int_equal(kit_report(catalog, &report).status, STATUS_INVALID_ARGUMENT);
    report.replica_count = 0;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_INVALID_ARGUMENT);
    report.shard.v = 999;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_NOT_FOUND);
    assert_int_equal(catalog_digest(catalog), digest);
}

// Goal: cancelled before its first step, an operation ends with the next report of the same
// members, and another one may begin.
static void test_catalog_cancel_before_the_first_step(void **state) {
    struct catalog *catalog = *state;
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_FAILED_PRECONDITION);
    struct catalog_place_shard place = place_move(catalog, 0);
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->target_count, 3);
    assert_true(shard_descriptor_is_reached(shard_of(catalog)));
    uint64_t version = catalog_version(catalog);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);  // a repeat
    assert_int_equal(catalog_version(catalog), version);
    struct catalog_report_shard report = report_same(catalog, 1);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->target_count, 0);
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
}

// Goal: a learner that the operation added, reported late, is unwanted after the cancel, so the
// shard goes on to the members of before.
static void test_catalog_cancel_drops_what_the_operation_added(void **state) {
    struct catalog *catalog = *state;
    struct catalog_place_shard place = place_move(catalog, 0);
    uint32_t added = place.targets[0].node.v;
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    struct catalog_report_shard report = report_same(catalog, 2);
    report_add(&report, added, SHARD_LEARNER, 2);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->target_count, 3);
    assert_null(shard_descriptor_target(shard_of(catalog), (struct node_id){added}));
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    report.config_epoch = 3;
    report.replica_count = 3;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->target_count, 0);
}

// Goal: once two configurations overlap, and after that, there is no way back.
static void test_catalog_cancel_too_late(void **state) {
    struct catalog *catalog = *state;
    struct catalog_place_shard place = place_move(catalog, 2);
    uint32_t added = place.targets[2].node.v;
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    struct catalog_report_shard report = report_same(catalog, 3);
    report_add(&report, added, SHARD_VOTER, 2);
    report.replicas[2].role = SHARD_LEAVING;
    report.replicas[2].outgoing = true;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    struct kit_answer answer = kit_cancel(catalog, SHARD);
    assert_int_equal(answer.status, STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(answer.detail, "too late to cancel"));
}

// Goal: an operation that a cancel crossed, so that it waits for a node that is gone for good, can
// be cancelled again: the shard stays with the voters that it has, never with fewer.
// Regression: a move could not be canceled once a voter was added, and hung on a lost node.
static void test_catalog_cancel_after_the_voters_changed(void **state) {
    struct catalog *catalog = *state;
    struct catalog_place_shard place = place_move(catalog, 2);
    struct catalog_report_shard report = report_same(catalog, 4);
    uint32_t added = place.targets[2].node.v;
    uint32_t gone = report.replicas[2].node.v;
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);  // crosses the next report
    report.replica_count = 2;
    report_add(&report, added, SHARD_VOTER, 2);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_non_null(shard_descriptor_target(shard_of(catalog), (struct node_id){gone}));
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    assert_true(shard_descriptor_is_reached(shard_of(catalog)));
    assert_int_equal(shard_of(catalog)->target_count, 3);
    // What the operation brought as a learner meanwhile goes again.
    report.config_epoch = 5;
    report_add(&report, gone, SHARD_LEARNER, 5);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    assert_null(shard_descriptor_target(shard_of(catalog), (struct node_id){gone}));
    report.config_epoch = 6;
    report.replica_count = 3;
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->target_count, 0);
}

// Goal: of the voters of before, those that stay are not wanted alone.
static void test_catalog_cancel_keeps_the_number_of_voters(void **state) {
    struct catalog *catalog = *state;
    struct catalog_place_shard place = place_move(catalog, 2);
    struct catalog_report_shard report = report_same(catalog, 4);
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    report.replica_count = 1;
    report_add(&report, place.targets[2].node.v, SHARD_VOTER, 2);
    report_add(&report, place.targets[1].node.v, SHARD_VOTER, 3);
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->target_count, 3);
}

// Goal: nodes that are gone for good are no targets, drained ones no new targets.
static void test_catalog_place_refuses_nodes_that_left(void **state) {
    (void)state;
    // LIMIT: no command sets these states yet; a delta can carry them.
    struct catalog *leader = kit_cluster(NODES);
    struct catalog_create_keyspace create = kit_keyspace("orders", 1);
    assert_int_equal(kit_create(leader, &create).status, STATUS_OK);
    uint32_t away = outsider(leader);
    struct buf delta;
    struct codec_writer w;
    buf_init(&delta, 1 << 20);
    codec_writer_init(&w, &delta);
    catalog_encode_delta(leader, 0, &w);
    struct catalog *catalog = catalog_create();
    assert_int_equal(catalog_apply_delta(catalog, buf_slice(&delta)), STATUS_OK);
    struct catalog_node *node =
        (struct catalog_node *)(uintptr_t)catalog_node(catalog, (struct node_id){away});
    struct catalog_place_shard place = place_move(catalog, 0);
    node->state = CATALOG_NODE_DECOMMISSIONED;
    assert_refused(catalog, &place, STATUS_INVALID_ARGUMENT, "was decommissioned");
    node->state = CATALOG_NODE_DRAINED;
    assert_refused(catalog, &place, STATUS_INVALID_ARGUMENT, "is drained");
    node->state = CATALOG_NODE_SUSPECT;
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    catalog_destroy(catalog);
    catalog_destroy(leader);
    buf_deinit(&delta);
}

// Goal: whatever the bytes of these commands are, equal catalogues answer alike and stay sound.
static void test_catalog_shard_commands_survive_noise(void **state) {
    struct catalog *catalog = *state;
    struct catalog_place_shard place = place_move(catalog, 1);
    struct catalog_report_shard report = report_same(catalog, 2);
    report_add(&report, outsider(catalog), SHARD_LEARNER, 2);
    struct prng prng;
    prng_init(&prng, 3);
    unsigned taken = 0;
    for (unsigned round = 0; round < 20000; round++) {
        struct buf encoded;
        struct codec_writer w;
        buf_init(&encoded, 1 << 12);
        codec_writer_init(&w, &encoded);
        if (round % 2 == 0) {
            catalog_place_shard_encode(&w, &place);
        } else {
            report.config_epoch = shard_of(catalog)->config_epoch + 1;
            catalog_report_shard_encode(&w, &report);
        }
        for (uint64_t i = prng_below(&prng, 3); i > 0; i--) {
            encoded.data[prng_below(&prng, encoded.size)] ^= (uint8_t)(1U << prng_below(&prng, 8));
        }
        struct bytes *exact =
            bytes_copy(slice_make(encoded.data, encoded.size - prng_below(&prng, 2)));
        taken += kit_apply(catalog, bytes_slice(exact)).status == STATUS_OK;
        bytes_unref(exact);
        buf_deinit(&encoded);
    }
    assert_true(taken > 1000);
}

// Goal: a shard can have more members than fit into a list of targets. A cancel then keeps all
// voters, or is refused if the configuration is joint.
// Regression: canceling a move overflowed the target list with more than nine members.
static void test_catalog_cancel_with_more_members_than_targets(void **state) {
    (void)state;
    struct catalog *catalog = kit_cluster(SHARD_MEMBERS_MAX);
    const struct catalog_create_keyspace create = kit_keyspace("orders", 1);
    assert_int_equal(kit_create(catalog, &create).status, STATUS_OK);
    struct catalog_report_shard report = {.shard = {SHARD}, .config_epoch = 2};
    for (uint32_t node = SHARD_MEMBERS_MAX; node > 0; node--) {
        report_add(&report, node, node <= 3 ? SHARD_VOTER : SHARD_LEARNER, 1);
    }
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    const struct catalog_place_shard place = place_voters(catalog, (uint32_t[]){4, 5, 6, 0});
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_OK);
    assert_int_equal(shard_of(catalog)->target_count, SHARD_REPLICAS_MAX);
    for (uint32_t node = 1; node <= 3; node++) {
        assert_non_null(shard_descriptor_target(shard_of(catalog), (struct node_id){node}));
    }

    report.config_epoch++;
    for (uint32_t i = 0; i < SHARD_MEMBERS_MAX; i++) {
        report.replicas[i].outgoing = i >= SHARD_REPLICAS_MAX;
        report.replicas[i].role = i >= SHARD_REPLICAS_MAX ? SHARD_LEAVING : SHARD_VOTER;
    }
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_int_equal(kit_cancel(catalog, SHARD).status, STATUS_FAILED_PRECONDITION);
    catalog_destroy(catalog);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_catalog_place_writes_targets_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_catalog_place_refusals_name_the_field, setup,
                                        teardown),
        cmocka_unit_test(test_catalog_place_refuses_the_catalogue),
        cmocka_unit_test_setup_teardown(test_catalog_report_follows_the_shard_to_the_targets, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_catalog_report_only_newer_replaces, setup, teardown),
        cmocka_unit_test_setup_teardown(test_catalog_report_refuses_unsound_members, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_catalog_cancel_before_the_first_step, setup, teardown),
        cmocka_unit_test_setup_teardown(test_catalog_cancel_drops_what_the_operation_added, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_catalog_cancel_too_late, setup, teardown),
        cmocka_unit_test_setup_teardown(test_catalog_cancel_after_the_voters_changed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_catalog_cancel_keeps_the_number_of_voters, setup,
                                        teardown),
        cmocka_unit_test(test_catalog_place_refuses_nodes_that_left),
        cmocka_unit_test_setup_teardown(test_catalog_shard_commands_survive_noise, setup, teardown),
        cmocka_unit_test(test_catalog_cancel_with_more_members_than_targets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
