// SPDX-License-Identifier: Apache-2.0
// Keyspaces are deleted, restored and erased, nodes give their places up, and followers agree.
#include "controlplane/catalog/catalog_removal.h"

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"
#include "txn/command/command_expiry.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

static struct catalog *catalog;
static struct buf bytes;

static struct codec_writer writer(void) {
    struct codec_writer w;
    buf_reset(&bytes);
    codec_writer_init(&w, &bytes);
    return w;
}

static uint32_t create(const char *name, uint32_t shards) {
    const struct catalog_create_keyspace command = kit_keyspace(name, shards);
    const struct kit_answer answer = kit_create(catalog, &command);
    return answer.status == STATUS_OK ? (uint32_t)answer.id : 0;
}

static void begin(uint32_t version) {
    catalog = catalog_create();
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, version);
    for (uint32_t i = 1; i <= 3; i++) {
        const struct catalog_register_node node = kit_node(i == 1 ? 1 : 0, i);
        assert_int_equal(kit_register(catalog, &node).status, STATUS_OK);
    }
    assert_int_equal(create("some", 2), 1);
}

static int setup(void **state) {
    (void)state;
    buf_init(&bytes, 1 << 24);
    begin(7);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    catalog_check(catalog);
    catalog_destroy(catalog);
    buf_deinit(&bytes);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct catalog_retire command_for(enum catalog_retire_step step, uint32_t id,
                                         const char *name) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(catalog, id);
    struct catalog_retire command = {step, id, .deletion = {keyspace->version}};
    if (catalog_keyspace_is_deleted(keyspace)) { command.deletion = keyspace->deletion; }
    (void)snprintf(command.name, sizeof(command.name), "%s", name);
    return command;
}

static enum status send(const struct catalog_retire *command) {
    struct codec_writer w = writer();
    catalog_retire_encode(&w, command);
    return kit_apply(catalog, buf_slice(&bytes)).status;
}

static enum status retire(enum catalog_retire_step step, uint32_t id, const char *name) {
    const struct catalog_retire command = command_for(step, id, name);
    return send(&command);
}

// Goal: a deleted keyspace gives its name up, keeps its shards, and comes back under a free name.
TEST(test_delete_and_restore) {
    assert_int_equal(retire(CATALOG_RETIRE_ERASE, 1, ""), STATUS_FAILED_PRECONDITION);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, 1, ""), STATUS_OK);
    assert_null(catalog_keyspace_by_name(catalog, SLICE_LITERAL("some")));
    assert_null(catalog_keyspace_shown(catalog, 1));
    assert_int_equal(catalog_shard_count(catalog), 3);
    assert_int_equal(create("some", 1), 2);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, 1, "some"), STATUS_ALREADY_EXISTS);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, 1, "Other"), STATUS_INVALID_ARGUMENT);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, 1, "other"), STATUS_OK);
    assert_int_equal(catalog_keyspace_by_name(catalog, SLICE_LITERAL("other"))->id, 1);
    assert_int_equal(catalog_keyspace_by_name(catalog, SLICE_LITERAL("some"))->id, 2);
}

// Goal: a step that comes again changes nothing, and one that comes late is refused.
TEST(test_late_steps_are_refused) {
    const struct catalog_retire first = command_for(CATALOG_RETIRE_DELETE, 1, "");
    assert_int_equal(send(&first), STATUS_OK);
    const uint64_t version = catalog_version(catalog);
    assert_int_equal(send(&first), STATUS_OK);
    assert_int_equal(catalog_version(catalog), version);
    const struct catalog_retire erase = command_for(CATALOG_RETIRE_ERASE, 1, "");
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, 1, "some"), STATUS_OK);
    assert_int_equal(send(&first), STATUS_FAILED_PRECONDITION);
    assert_int_equal(send(&erase), STATUS_FAILED_PRECONDITION);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, 1, ""), STATUS_OK);
    assert_int_equal(send(&erase), STATUS_FAILED_PRECONDITION);
    assert_int_equal(retire(CATALOG_RETIRE_ERASE, 1, ""), STATUS_OK);
    assert_int_equal(send(&erase), STATUS_OK);
    assert_int_equal(send(&first), STATUS_NOT_FOUND);
}

// Goal: erased shards leave catalogue and map, free their room, and the newest are remembered.
TEST(test_erase_frees_the_shards) {
    enum { SHARDS = CATALOG_KEYSPACE_SHARDS_MAX, ROUNDS = CATALOG_ERASED_SHARDS_MAX / SHARDS + 1 };
    for (uint32_t i = 0; i < ROUNDS; i++) {
        const uint32_t id = create("large", SHARDS);
        assert_int_equal(retire(CATALOG_RETIRE_DELETE, id, ""), STATUS_OK);
        assert_false(catalog_keyspace_is_erased(catalog, id));
        assert_int_equal(retire(CATALOG_RETIRE_ERASE, id, ""), STATUS_OK);
        assert_true(catalog_keyspace_is_erased(catalog, id));
        assert_false(catalog_keyspace_is_erased(catalog, id + 1));
    }
    assert_false(catalog_keyspace_is_erased(catalog, 1));
    assert_int_equal(catalog_shard_count(catalog), 3);
    assert_int_equal(shard_map_count(catalog_shard_map(catalog)), 3);
    assert_int_equal(catalog_erased_shard_at(catalog, 0).v, CATALOG_FIRST_DATA_SHARD + 2 + SHARDS);
    assert_int_equal(catalog_erased_shard_at(catalog, CATALOG_ERASED_SHARDS_MAX).v, 0);
}

// Goal: nothing that a program of version 6 would not read is written in its cluster.
TEST(test_version_6_removes_nothing) {
    catalog_destroy(catalog);
    begin(6);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, 1, ""), STATUS_FAILED_PRECONDITION);
    const struct catalog_set set = {1, {{CATALOG_KEY_KEYSPACES_KEEP_MS, 1}}};
    struct codec_writer w = writer();
    catalog_set_encode(&w, &set);
    assert_int_equal(kit_apply(catalog, buf_slice(&bytes)).status, STATUS_FAILED_PRECONDITION);
}

static void come_and_go(uint64_t incarnation) {
    struct catalog_register_node node = kit_node(0, incarnation);
    const struct kit_answer answer = kit_register(catalog, &node);
    assert_int_equal(answer.status, STATUS_OK);
    node.node.id.v = (uint32_t)answer.id;
    struct codec_writer w = writer();
    catalog_set_state_encode(
        &w, &(struct catalog_set_state){
                .count = 1,
                .items = {{node.node.id, CATALOG_NODE_LIVE, CATALOG_NODE_DECOMMISSIONED, 0}}});
    assert_int_equal(kit_apply(catalog, buf_slice(&bytes)).status, STATUS_OK);
}

// Goal: the place of a former node returns, its id does not.
TEST(test_former_node_stays_out) {
    come_and_go(4);
    assert_false(catalog_node_is_removed(catalog, (struct node_id){4}));
    come_and_go(5);
    assert_true(catalog_node_is_gone(catalog, (struct node_id){4}));
    assert_false(catalog_node_is_gone(catalog, (struct node_id){5}));
    assert_false(catalog_node_is_gone(catalog, (struct node_id){6}));
    const struct catalog_register_node back = kit_node(4, 4);
    assert_int_equal(kit_register(catalog, &back).status, STATUS_FAILED_PRECONDITION);
}

static enum status rename_to(uint32_t id, const char *name, bool replaces) {
    const struct catalog_keyspace *holder =
        catalog_keyspace_by_name(catalog, slice_from_string(name));
    struct catalog_alter_keyspace command = {
        id, CATALOG_ALTER_NAME, .replaced = replaces && holder != NULL ? holder->id : 0};
    struct codec_writer w = writer();
    (void)snprintf(command.name, sizeof(command.name), "%s", name);
    catalog_alter_keyspace_encode(&w, &command);
    return kit_apply(catalog, buf_slice(&bytes)).status;
}

static void begin_anew(uint32_t version) {
    catalog_destroy(catalog);
    begin(version);
}

TEST(test_a_keyspace_takes_the_place_of_another) {
    assert_int_equal(rename_to(1, "other", false), STATUS_FAILED_PRECONDITION);
    assert_int_equal(catalog_keyspace_by_id(catalog, 1)->retention_ms, 0);
    begin_anew(8);
    assert_int_equal(catalog_keyspace_by_id(catalog, 1)->retention_ms, CATALOG_RETENTION_MS);
    assert_int_equal(create("other", 1), 2);
    assert_int_equal(rename_to(2, "Some", true), STATUS_INVALID_ARGUMENT);
    assert_int_equal(rename_to(2, "some", false), STATUS_ALREADY_EXISTS);
    for (int repeat = 0; repeat < 2; repeat++) {
        assert_int_equal(rename_to(2, "some", true), STATUS_OK);
        assert_int_equal(catalog_keyspace_by_name(catalog, SLICE_LITERAL("some"))->id, 2);
    }
    assert_int_equal(rename_to(1, "some", true), STATUS_NOT_FOUND);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, 1, "other"), STATUS_OK);
}

static enum status set_ttl(uint32_t id, uint64_t ttl_ms) {
    struct codec_writer w = writer();
    catalog_alter_keyspace_encode(
        &w, &(struct catalog_alter_keyspace){id, CATALOG_ALTER_TTL, .ttl_ms = ttl_ms});
    return kit_apply(catalog, buf_slice(&bytes)).status;
}

TEST(test_a_default_ttl_needs_version_10_and_reaches_followers) {
    struct catalog_create_keyspace command = kit_keyspace("other", 2);
    command.ttl_ms = COMMAND_TTL_MS_MAX;
    begin_anew(9);
    assert_int_equal(set_ttl(1, 5), STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_create(catalog, &command).status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, 10, 3).status, STATUS_OK);
    assert_int_equal(kit_create(catalog, &command).status, STATUS_OK);
    assert_int_equal(set_ttl(1, COMMAND_TTL_MS_MAX + 1), STATUS_INVALID_ARGUMENT);
    struct catalog *follower = catalog_create();
    const uint64_t ttls_ms[] = {1, COMMAND_TTL_MS_MAX, 0};
    for (size_t i = 0; i < sizeof(ttls_ms) / sizeof(ttls_ms[0]); i++) {
        assert_int_equal(set_ttl(1, ttls_ms[i]), STATUS_OK);
        assert_int_equal(rename_to(1, "some", false), STATUS_OK);
        struct codec_writer w = writer();
        catalog_encode_delta(catalog, catalog_version(follower), &w);
        assert_int_equal(catalog_apply_delta(follower, buf_slice(&bytes)), STATUS_OK);
        assert_int_equal(catalog_keyspace_by_id(follower, 1)->ttl_ms, ttls_ms[i]);
        assert_int_equal(catalog_keyspace_by_id(follower, 1)->retention_ms, CATALOG_RETENTION_MS);
        assert_int_equal(catalog_keyspace_by_id(follower, 1)->policy.version, 0);
        assert_int_equal(catalog_keyspace_by_id(follower, 2)->ttl_ms, COMMAND_TTL_MS_MAX);
    }
    catalog_destroy(follower);
}

static void change_something(struct prng *prng, uint64_t turn) {
    const char name[] = {(char)('a' + prng_below(prng, 3)), 0};
    const uint32_t at = (uint32_t)prng_below(prng, catalog_keyspace_count(catalog) + 2);
    if (at < catalog_keyspace_count(catalog) && prng_chance(prng, 1, 4)) {
        (void)rename_to(catalog_keyspace_at(catalog, at)->id, name, prng_chance(prng, 1, 2));
    } else if (at < catalog_keyspace_count(catalog)) {
        (void)retire((enum catalog_retire_step)prng_below(prng, CATALOG_RETIRE_STEP_COUNT),
                     catalog_keyspace_at(catalog, at)->id, name);
    } else if (prng_chance(prng, 1, 2)) {
        (void)create(name, 2);
    } else {
        come_and_go(10 + turn);
    }
}

// Goal: names change hands, and deltas are lost, late and repeated: a follower always holds what
// the catalogue held at its version.
TEST(test_followers_agree) {
    enum { TURNS = 3000, KEPT = 8 };
    static uint64_t digests[3 * TURNS];
    struct bytes *deltas[KEPT] = {0};
    struct catalog *follower = catalog_create();
    struct prng prng;
    prng_init(&prng, 7);
    begin_anew(8);
    for (uint64_t turn = 0; turn < TURNS; turn++) {
        change_something(&prng, turn);
        digests[catalog_version(catalog)] = catalog_digest(catalog);
        struct codec_writer w = writer();
        const uint64_t held = catalog_version(follower);
        catalog_encode_delta(catalog, prng_chance(&prng, 1, 2) ? held : prng_below(&prng, held + 9),
                             &w);
        bytes_unref(deltas[turn % KEPT]);
        deltas[turn % KEPT] = bytes_copy(buf_slice(&bytes));
        const struct bytes *delta = deltas[prng_below(&prng, KEPT)];
        if (delta == NULL) { continue; }
        assert_int_equal(catalog_apply_delta(follower, bytes_slice(delta)), STATUS_OK);
        catalog_check(follower);
        if (catalog_version(follower) == 0) { continue; }
        assert_int_equal(catalog_digest(follower), digests[catalog_version(follower)]);
        assert_int_equal(shard_map_count(catalog_shard_map(follower)),
                         catalog_shard_count(follower));
    }
    assert_true(catalog_removal_version(follower) > TURNS / 2);
    for (uint32_t i = 0; i < KEPT; i++) {
        bytes_unref(deltas[i]);
    }
    catalog_destroy(follower);
}

// Applies `bytes` at that time, and returns the stamp of keyspace 1 in a copy made from a delta.
static uint64_t named_at_after(uint64_t timestamp) {
    const struct log_entry entry = {.timestamp = {timestamp}, .payload = buf_slice(&bytes)};
    struct buf result;
    buf_init(&result, 1024);
    assert_int_equal(catalog_apply_entry(catalog, &entry, &result), STATUS_OK);
    buf_deinit(&result);
    struct catalog *copy = catalog_create();
    struct codec_writer w = writer();
    catalog_encode_delta(catalog, 0, &w);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&bytes)), STATUS_OK);
    const uint64_t named_at = catalog_keyspace_by_id(copy, 1)->named_at.v;
    catalog_destroy(copy);
    return named_at;
}

TEST(test_only_a_change_of_name_is_stamped_from_version_12_on) {
    const struct catalog_alter_keyspace rename = {1, CATALOG_ALTER_NAME, .name = "new"};
    const struct catalog_alter_keyspace ttl = {1, CATALOG_ALTER_TTL, .ttl_ms = 1000};
    for (uint32_t version = 11; version <= 12; version++) {
        const uint64_t stamps = version == 12;
        catalog_destroy(catalog);
        begin(version);
        struct codec_writer w = writer();
        catalog_alter_keyspace_encode(&w, &rename);
        assert_int_equal(named_at_after(10), stamps * 10);
        w = writer();
        catalog_alter_keyspace_encode(&w, &ttl);
        assert_int_equal(named_at_after(20), stamps * 10);
        const struct catalog_retire deletion = command_for(CATALOG_RETIRE_DELETE, 1, "");
        w = writer();
        catalog_retire_encode(&w, &deletion);
        assert_int_equal(named_at_after(30), stamps * 30);
    }
}
