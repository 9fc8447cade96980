// SPDX-License-Identifier: Apache-2.0
// Homes in the catalog. After every command, a follower that reads deltas must have the same state.
#include "controlplane/catalog/catalog_homes.h"

#include "controlplane/catalog/catalog_access.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

enum { EU = SHARD_HOME_TAG << 24 | 1 << 4, US, THIRD };

static struct catalog *catalog;
static struct catalog *follower;
static struct catalog *absent;  // gets one delta at the end
static struct buf bytes;
static struct codec_writer writer;

static struct codec_writer *fresh(void) {
    writer = codec_rewrite(&bytes);
    return &writer;
}

static void follow(struct catalog *copy) {
    catalog_encode_delta(catalog, catalog_version(copy), fresh());
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&bytes)), STATUS_OK);
    assert_int_equal(catalog_digest(copy), catalog_digest(catalog));
    catalog_check(copy);
}

static enum status apply(void) {
    const uint64_t digest = catalog_digest(catalog);
    const enum status st = kit_apply(catalog, buf_slice(&bytes)).status;
    if (st != STATUS_OK) { assert_int_equal(catalog_digest(catalog), digest); }
    follow(follower);
    return st;
}

static const struct catalog_keyspace *held(uint32_t id) {
    return catalog_keyspace_by_id(catalog, id);
}

static enum status create(const char *name, const char *homes) {
    struct catalog_create_keyspace command = kit_keyspace(name, 2);
    (void)snprintf(command.homes, sizeof(command.homes), "%s", homes);
    catalog_create_keyspace_encode(fresh(), &command);
    return apply();
}

static enum status set_homes_at(uint64_t version, const char *regions) {
    struct catalog_set_homes command = {EU, .version = version};
    (void)snprintf(command.regions, sizeof(command.regions), "%s", regions);
    catalog_set_homes_encode(fresh(), &command);
    return apply();
}

static enum status set_homes(const char *regions) {
    return set_homes_at(catalog_siblings_version(catalog, EU), regions);
}

static enum status alter(struct catalog_alter_keyspace command) {
    catalog_alter_keyspace_encode(fresh(), &command);
    return apply();
}
#define ALTER(...) alter((struct catalog_alter_keyspace){__VA_ARGS__})

static enum status retire(enum catalog_retire_step step, uint32_t id) {
    catalog_retire_encode(
        fresh(), &(struct catalog_retire){step, id, {.version = held(id)->version}, "carts"});
    return apply();
}

static enum status create_topic(void) {
    catalog_create_topic_encode(fresh(), &(struct catalog_create_topic){US, SLICE_LITERAL("mail")});
    return apply();
}

static enum status delete_topic(uint32_t id, enum catalog_topic_step step) {
    catalog_delete_topic_encode(
        fresh(), &(struct catalog_delete_topic){id, 1, step, catalog_version(catalog)});
    return apply();
}

static int setup(void **state) {
    static const char *const regions[] = {"eu", "eu", "eu", "us", "us", "ap",
                                          "a",  "b",  "c",  "d",  "e",  "f"};
    (void)state;
    buf_init(&bytes, 1 << 22);
    catalog = catalog_create();
    follower = catalog_create();
    absent = catalog_create();
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, 11);
    for (uint32_t i = 0; i < sizeof(regions) / sizeof(regions[0]); i++) {
        struct catalog_register_node node = kit_node(i == 0, i + 1);
        (void)snprintf(node.node.region, sizeof(node.node.region), "%s", regions[i]);
        assert_int_equal(kit_register(catalog, &node).status, STATUS_OK);
    }
    assert_int_equal(create("carts", "eu,us"), STATUS_OK);
    follow(absent);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    follow(absent);
    catalog_destroy(absent);
    catalog_destroy(follower);
    catalog_destroy(catalog);
    buf_deinit(&bytes);
    return 0;
}

TEST_FIXTURE(setup, teardown);

TEST(test_homes_stay_in_their_regions) {
    assert_int_equal(set_homes("eu,us,ap"), STATUS_OK);
    assert_int_equal(catalog_shard_count(catalog), 1 + 3 * 2);
    for (uint32_t i = 1; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        const uint32_t id = shard_keyspace_of(slice_make(shard->start->data, shard->start->size));
        assert_int_equal(shard->replica_count, id == EU ? 3 : 1);
        assert_int_equal(catalog_keyspace_voters(held(id)), shard->replica_count);
        for (uint32_t k = 0; k < shard->replica_count; k++) {
            assert_string_equal(catalog_node(catalog, shard->replicas[k].node)->region,
                                held(id)->name + strlen("carts@"));
        }
    }
    struct catalog_place_shard place = {{CATALOG_FIRST_DATA_SHARD}, 1, 1, {{{4}, SHARD_VOTER}}};
    assert_int_equal(kit_place(catalog, &place).status, STATUS_INVALID_ARGUMENT);
    place.targets[0].node.v = 2;
    assert_int_equal(kit_place(catalog, &place).status, STATUS_OK);
    assert_int_equal(ALTER(EU, .sets = CATALOG_POLICY_ALLOWED), STATUS_INVALID_ARGUMENT);
}

TEST(test_a_creation_is_all_or_nothing) {
    assert_int_equal(create("x", "eu,mars"), STATUS_FAILED_PRECONDITION);
    assert_int_equal(create("x", "eu,eu"), STATUS_INVALID_ARGUMENT);
    assert_int_equal(create("x", "eu,u\"s"), STATUS_INVALID_ARGUMENT);
    assert_int_equal(create("x", "eu,us,ap,a,b,c,d,e,f"), STATUS_INVALID_ARGUMENT);
    struct catalog_create_keyspace large = {"x", .shard_count = CATALOG_KEYSPACE_SHARDS_MAX,
                                            .homes = "a,b,c,d"};
    assert_int_equal(kit_create(catalog, &large).status, STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(create("x", "eu,us,ap,a,b,c,d,e"), STATUS_OK);
    struct catalog *old = kit_cluster(1);
    assert_non_null(strstr(kit_create(old, &large).detail, "cluster version 11"));
    catalog_destroy(old);
}

TEST(test_base_names_are_unique_and_leave_room) {
    assert_int_equal(create("carts", ""), STATUS_ALREADY_EXISTS);
    assert_int_equal(create("carts", "ap"), STATUS_ALREADY_EXISTS);
    assert_int_equal(create("carts-2", ""), STATUS_OK);  // sorts between carts and carts@eu
    assert_int_equal(create("carts-2", "eu"), STATUS_ALREADY_EXISTS);
    assert_int_equal(catalog_homes_named(catalog, SLICE_LITERAL("carts")).count, 2);
    assert_int_equal(catalog_homes_named(catalog, SLICE_LITERAL("cart")).count, 0);
    assert_int_equal(catalog_homes(catalog, 2).count, 0);
    assert_int_equal(ALTER(2, CATALOG_ALTER_NAME, .name = "carts"), STATUS_ALREADY_EXISTS);
    struct catalog_alter_keyspace rename = {EU, .sets = CATALOG_ALTER_NAME};
    memset(rename.name, 'n', CATALOG_KEYSPACE_NAME_SIZE_MAX - 2);
    assert_int_equal(alter(rename), STATUS_INVALID_ARGUMENT);
    assert_int_equal(create(rename.name, "a,eu"), STATUS_INVALID_ARGUMENT);
    rename.name[CATALOG_KEYSPACE_NAME_SIZE_MAX - 3] = '\0';
    assert_int_equal(alter(rename), STATUS_OK);
    assert_int_equal(create("carts", "us,eu"), STATUS_OK);
}

TEST(test_a_full_name_is_never_reused) {
    struct catalog_alter_keyspace longest = {EU, .sets = CATALOG_ALTER_NAME};
    memset(longest.name, 'n', CATALOG_KEYSPACE_NAME_SIZE_MAX - strlen("@us"));
    assert_int_equal(alter(longest), STATUS_OK);
    assert_int_equal(set_homes("eu"), STATUS_OK);
    assert_int_equal(set_homes("eu,us"), STATUS_INVALID_ARGUMENT);
    assert_int_equal(ALTER(EU, CATALOG_ALTER_NAME, .name = "carts"), STATUS_OK);
    assert_int_equal(set_homes("eu,us"), STATUS_OK);
    assert_string_equal(held(THIRD)->name, "carts@us~2");
    assert_null(catalog_keyspace_or_home(catalog, SLICE_LITERAL("carts@us")));
    assert_int_equal(alter(longest), STATUS_INVALID_ARGUMENT);
}

TEST(test_homes_share_all_but_their_placement) {
    assert_int_equal(create_topic(), STATUS_OK);
    assert_int_equal(
        ALTER(US, CATALOG_ALTER_NAME | CATALOG_ALTER_RETENTION, .retention_ms = 77, .name = "bags"),
        STATUS_OK);
    assert_int_equal(set_homes("ap,us,eu"), STATUS_OK);
    assert_int_equal(ALTER(US, CATALOG_POLICY_VOTERS, .policy.voters = 5), STATUS_OK);
    assert_int_equal(ALTER(US, CATALOG_POLICY_READ_AGE | CATALOG_ALTER_ALL_HOMES,
                           .policy.max_read_age_ms = 2000),
                     STATUS_OK);
    for (uint32_t id = EU; id <= THIRD; id++) {
        assert_true(slice_equal(catalog_base_name(held(id)), SLICE_LITERAL("bags")));
        assert_int_equal(held(id)->retention_ms, 77);
        assert_int_equal(catalog_topic(held(id), SLICE_LITERAL("mail")), 1);
        assert_int_equal(held(id)->policy.max_read_age_ms, 2000);
        assert_int_equal(held(id)->policy.voters == 5, id == US);
    }
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, US), STATUS_OK);
    assert_int_equal(catalog_homes(catalog, EU).count, 0);
    assert_int_equal(set_homes("eu"), STATUS_NOT_FOUND);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, THIRD), STATUS_OK);
    assert_string_equal(held(EU)->name, "carts@eu");
    assert_int_equal(catalog_homes(catalog, EU).count, 3);
}

TEST(test_grants_outlive_the_first_home) {
    catalog_access_change_encode(
        fresh(), &(struct catalog_access_change){
                     CATALOG_GRANT_ADD, 1,
                     .grant = {.user = "app", .role = CATALOG_ROLE_READER, .keyspace = 1}});
    assert_int_equal(apply(), STATUS_OK);
    assert_int_equal(set_homes("us,ap"), STATUS_OK);
    assert_int_equal(catalog_grant_count(catalog), 1);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, US), STATUS_OK);
    assert_int_equal(retire(CATALOG_RETIRE_ERASE, US), STATUS_OK);
    assert_int_equal(catalog_grant_count(catalog), 0);
    assert_int_equal(catalog_keyspace_count(catalog), 0);
    assert_int_equal(catalog_shard_count(catalog), 1);
}

TEST(test_home_numbers_are_never_reused) {
    assert_int_equal(set_homes(""), STATUS_FAILED_PRECONDITION);
    assert_int_equal(set_homes("ap"), STATUS_FAILED_PRECONDITION);
    for (uint32_t number = 2; number < SHARD_HOME_NUMBERS; number++) {
        assert_int_equal(set_homes("eu"), STATUS_OK);
        assert_int_equal(set_homes("eu,us"), STATUS_OK);
        char name[CATALOG_NAME_SIZE_MAX];
        (void)snprintf(name, sizeof(name), "carts@us~%u", number);
        assert_int_equal(catalog_keyspace_by_name(catalog, slice_from_string(name))->id,
                         EU + number);
    }
    assert_int_equal(set_homes("eu,ap"), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(catalog_homes(catalog, US).count, 0);
    assert_string_equal(catalog_home_region(catalog, EU, 1), "us");
    catalog_retire_encode(
        fresh(), &(struct catalog_retire){CATALOG_RETIRE_RESTORE, US, {.version = 1}, "back"});
    assert_int_equal(apply(), STATUS_NOT_FOUND);
}

TEST(test_a_canceled_removal_never_applies) {
    const uint64_t sealed = held(US)->version;
    assert_int_equal(set_homes_at(sealed, "eu,us"), STATUS_OK);
    const uint64_t reopened = held(US)->version;
    assert_int_equal(set_homes_at(sealed, "eu"), STATUS_FAILED_PRECONDITION);
    assert_int_equal(set_homes_at(reopened, "us,ap"), STATUS_OK);
    const uint64_t digest = catalog_digest(catalog);
    assert_int_equal(set_homes_at(reopened, "us,ap"), STATUS_OK);  // a retry
    assert_int_equal(catalog_digest(catalog), digest);
}

static bool is_swept(uint32_t id) {
    for (uint32_t position = 0; position <= catalog_keyspace_count(catalog); position++) {
        const struct catalog_gap gap = catalog_erased_before(catalog, position);
        for (uint32_t i = 0; i < CATALOG_GAP_RANGES; i++) {
            if (id >= gap.low[i] && id < gap.high[i]) { return true; }
        }
    }
    return false;
}

TEST(test_only_assigned_ids_are_erased) {
    assert_int_equal(create("plain", ""), STATUS_OK);
    assert_int_equal(create("gone", "eu,us"), STATUS_OK);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, shard_home_keyspace(3, 0)), STATUS_OK);
    assert_int_equal(retire(CATALOG_RETIRE_ERASE, shard_home_keyspace(3, 0)), STATUS_OK);
    assert_int_equal(set_homes("us,ap"), STATUS_OK);
    assert_int_equal(set_homes("us"), STATUS_OK);
    assert_true(is_swept(EU) && is_swept(THIRD) && is_swept(shard_home_keyspace(3, 1)));
    assert_false(is_swept(US) || is_swept(THIRD + 1) || is_swept(shard_home_keyspace(4, 0)));
    assert_false(is_swept(2) || is_swept(4));
    for (uint32_t i = 0; i < 6 * SHARD_HOME_NUMBERS; i++) {
        const uint32_t home = shard_home_keyspace(0, 0) + i;
        assert_int_equal(is_swept(i), catalog_keyspace_is_erased(catalog, i));
        assert_int_equal(is_swept(home), catalog_keyspace_is_erased(catalog, home));
    }
}

TEST(test_a_new_home_stops_a_topic_deletion) {
    assert_int_equal(create_topic(), STATUS_OK);
    assert_int_equal(set_homes("eu,us,ap"), STATUS_OK);
    assert_int_equal(delete_topic(US, CATALOG_TOPIC_CLOSE), STATUS_OK);
    assert_int_equal(delete_topic(US, CATALOG_TOPIC_FINISH), STATUS_FAILED_PRECONDITION);
    assert_int_equal(delete_topic(THIRD, CATALOG_TOPIC_FINISH), STATUS_OK);
    assert_true(catalog_topic_is_deleted(held(EU), 1));
}

static const struct shard_recovery RECOVERY = {{1}, 1,     SHARD_RECOVERY_LEAP + 1, 4, 17,
                                               {5}, "ada", .reason = "fire"};

TEST(test_a_recovered_home_stays_alone) {
    const struct catalog_recover order = {
        {CATALOG_FIRST_DATA_SHARD}, 1, 1, {2, {{2}, {3}}}, RECOVERY};
    kit_encode_recover(fresh(), &order);
    assert_int_equal(apply(), STATUS_FAILED_PRECONDITION);
    assert_int_equal(set_homes("eu"), STATUS_OK);
    kit_encode_recover(fresh(), &order);
    assert_int_equal(apply(), STATUS_OK);
    assert_int_equal(set_homes("eu,us"), STATUS_FAILED_PRECONDITION);
}

TEST(test_a_rebuild_detaches_all_homes) {
    struct shard_map *kept = shard_map_create();
    catalog_rebuild_keep(kept, catalog_shard_at(catalog, 1), &RECOVERY);
    kit_encode_rebuild(fresh(), &(struct catalog_rebuild){1, 1000, .recovery = RECOVERY}, kept);
    shard_map_destroy(kept);
    assert_int_equal(apply(), STATUS_OK);
    assert_int_equal(catalog_homes(follower, EU).count, 1);
    assert_int_equal(catalog_homes(follower, US).count, 1);
    assert_int_equal(set_homes("eu"), STATUS_OK);
    assert_int_equal(create("next", "eu"), STATUS_OK);
}

// --- With home states

static enum status change(struct catalog_set_homes command) {
    command.keyspace = EU;
    command.version = catalog_siblings_version(catalog, EU);
    catalog_set_homes_encode(fresh(), &command);
    return apply();
}
#define CHANGE(...) change((struct catalog_set_homes){.regions = __VA_ARGS__})

static void upgrade(void) {
    struct catalog_raise_version command = {.cluster_version = CLUSTER_VERSION_MIN};
    for (; command.node_count < catalog_node_count(catalog); command.node_count++) {
        command.nodes[command.node_count] = catalog_node_at(catalog, command.node_count)->id;
    }
    catalog_raise_version_encode(fresh(), &command);
    assert_int_equal(apply(), STATUS_OK);
}

static enum status erase(uint32_t id) {
    catalog_retire_encode(fresh(), &(struct catalog_retire){CATALOG_RETIRE_ERASE, id,
                                                            .deletion = held(id)->deletion});
    return apply();
}

TEST(test_one_home_is_always_open) {
    upgrade();
    assert_int_equal(set_homes("eu,ap,a"), STATUS_OK);
    assert_int_equal(held(EU)->home_state, CATALOG_HOME_OPEN);
    assert_int_equal(held(THIRD)->home_state, CATALOG_HOME_INITIALIZING);
    assert_int_equal(CHANGE("eu,ap,a", .opened = THIRD), STATUS_OK);
    assert_int_equal(held(THIRD)->home_state, CATALOG_HOME_OPEN);
    assert_int_equal(held(THIRD + 1)->home_state, CATALOG_HOME_INITIALIZING);
    assert_int_equal(held(US)->home_state, CATALOG_HOME_REMOVED);
    assert_int_equal(CHANGE("a,b", .removes_only_copy = true), STATUS_OK);
    assert_int_equal(held(EU)->home_state, CATALOG_HOME_ONLY_COPY);
    assert_int_equal(held(US)->home_state, CATALOG_HOME_ONLY_COPY);
    assert_int_equal(held(THIRD + 1)->home_state, CATALOG_HOME_OPEN);
    assert_int_equal(held(THIRD + 2)->home_state, CATALOG_HOME_INITIALIZING);
}

TEST(test_a_removed_home_is_kept_apart) {
    upgrade();
    assert_int_equal(set_homes("us"), STATUS_OK);
    assert_null(catalog_keyspace_or_home(catalog, SLICE_LITERAL("carts@eu")));
    assert_int_equal(catalog_homes(catalog, US).count, 1);
    assert_false(is_swept(EU));
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, EU), STATUS_FAILED_PRECONDITION);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, US), STATUS_OK);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, US), STATUS_OK);
    assert_true(catalog_keyspace_is_deleted(held(EU)));
    assert_int_equal(ALTER(US, CATALOG_ALTER_NAME, .name = "bags"), STATUS_OK);
    assert_int_equal(set_homes("us,eu"), STATUS_OK);
    assert_int_equal(CHANGE("us,eu", .restored = EU), STATUS_FAILED_PRECONDITION);
    assert_int_equal(set_homes("us"), STATUS_OK);
    assert_int_equal(erase(THIRD), STATUS_OK);
    assert_true(is_swept(THIRD));
    assert_int_equal(CHANGE("us", .restored = THIRD), STATUS_NOT_FOUND);
    assert_int_equal(CHANGE("us", .restored = EU), STATUS_OK);
    assert_ptr_equal(catalog_keyspace_or_home(catalog, SLICE_LITERAL("bags@eu")), held(EU));
    assert_int_equal(held(EU)->home_state, CATALOG_HOME_INITIALIZING);
    assert_int_equal(set_homes("us"), STATUS_OK);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, US), STATUS_OK);
    assert_int_equal(erase(US), STATUS_OK);
    assert_int_equal(catalog_keyspace_count(catalog), 0);
    assert_int_equal(catalog_shard_count(catalog), 1);
}

// Returns a bit for each home whose stock rights this one can take.
static uint32_t owned_by(uint32_t id) {
    const uint32_t number = shard_home_number(id);
    return catalog_homes(catalog, id).inherited[number] ^ 1U << number;
}

TEST(test_stock_rights_have_one_owner) {
    assert_int_equal(set_homes("eu,us,ap,a"), STATUS_OK);
    assert_int_equal(set_homes("eu,us,ap"), STATUS_OK);  // erased, as in release 0.3
    assert_int_equal(CHANGE("eu,us,ap", .frozen_heir = US), STATUS_FAILED_PRECONDITION);
    upgrade();
    assert_int_equal(CHANGE("us,ap", .frozen_heir = EU), STATUS_INVALID_ARGUMENT);
    assert_int_equal(CHANGE("us,ap", .frozen_heir = US), STATUS_OK);
    assert_int_equal(owned_by(US), 1 | 2 | 8);
    assert_int_equal(CHANGE("us,ap", .restored = EU), STATUS_OK);
    assert_int_equal(owned_by(EU), 0);
    assert_int_equal(CHANGE("eu,us", .frozen_heir = EU), STATUS_FAILED_PRECONDITION);
    assert_int_equal(CHANGE("us,ap", .heirs = {THIRD}), STATUS_OK);
    assert_int_equal(owned_by(THIRD), 4);
    assert_int_equal(set_homes("ap"), STATUS_OK);
    assert_int_equal(catalog_frozen_homes(catalog, THIRD), 1 | 2 | 8);
    assert_int_equal(CHANGE("ap", .frozen_heir = THIRD), STATUS_OK);
    assert_int_equal(CHANGE("ap", .restored = US), STATUS_OK);
    assert_int_equal(owned_by(US), 0);
    assert_int_equal(CHANGE("us", .heirs = {[2] = US}), STATUS_OK);
    assert_int_equal(owned_by(US), 15);
}

// Regression: a restored home could not be named heir even when its own rights were frozen again.
TEST(test_a_restored_home_inherits_from_its_heir) {
    upgrade();
    assert_int_equal(CHANGE("us", .frozen_heir = US), STATUS_OK);
    assert_int_equal(CHANGE("us", .restored = EU), STATUS_OK);
    assert_int_equal(CHANGE("eu", .frozen_heir = EU), STATUS_OK);
    assert_int_equal(owned_by(EU), 1 | 2);
}

// Regression: a home that was added and removed during the count went unnoticed.
TEST(test_a_removed_new_home_stops_a_topic_deletion) {
    upgrade();
    assert_int_equal(create_topic(), STATUS_OK);
    assert_int_equal(set_homes("eu,us,ap"), STATUS_OK);
    assert_int_equal(set_homes("eu,us"), STATUS_OK);
    assert_int_equal(delete_topic(US, CATALOG_TOPIC_CLOSE), STATUS_OK);
    assert_int_equal(delete_topic(US, CATALOG_TOPIC_FINISH), STATUS_FAILED_PRECONDITION);
}
