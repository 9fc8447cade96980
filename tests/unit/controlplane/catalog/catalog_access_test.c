// SPDX-License-Identifier: Apache-2.0
// Grants and tokens come and go, once for each command; they follow their keyspaces; followers
// agree. Nodes record the names of their certificates.
#include "controlplane/catalog/catalog_access.h"

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

static struct catalog *catalog;
static struct buf bytes;
static struct catalog_receipt receipt;  // of the latest change that succeeded
static uint64_t nonces;

static struct codec_writer writer(void) {
    struct codec_writer w;
    buf_reset(&bytes);
    codec_writer_init(&w, &bytes);
    return w;
}

static uint32_t create(const char *name) {
    const struct catalog_create_keyspace command = kit_keyspace(name, 1);
    return (uint32_t)kit_create(catalog, &command).id;
}

static void begin(uint32_t version) {
    const struct catalog_register_node node = kit_node(1, 1);
    catalog_destroy(catalog);
    catalog = catalog_create();
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, version);
    assert_int_equal(kit_register(catalog, &node).status, STATUS_OK);
    assert_int_equal(create("some"), 1);
}

static int setup(void **state) {
    (void)state;
    buf_init(&bytes, 1 << 24);
    begin(CLUSTER_VERSION_MIN);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    catalog_destroy(catalog);
    catalog = NULL;
    buf_deinit(&bytes);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct catalog_access_change change(enum catalog_access_step step, const char *user,
                                           uint64_t id) {
    struct catalog_access_change command = {step,
                                            ++nonces,
                                            catalog_version(catalog),
                                            .grant = {.id = id, .role = CATALOG_ROLE_READER},
                                            .token = {.id = id},
                                            .revocation.rule.subject = "user/app"};
    (void)snprintf(command.grant.user, CATALOG_USER_SIZE, "%s", user);
    (void)snprintf(command.token.user, CATALOG_USER_SIZE, "%s", user);
    return command;
}

// Checks besides that a refusal changes nothing.
static enum status send(struct catalog_access_change command) {
    const uint64_t version = catalog_version(catalog);
    const uint32_t held = catalog_grant_count(catalog) + catalog_token_count(catalog);
    struct codec_writer w = writer();
    struct catalog_result result;
    struct buf answer;
    buf_init(&answer, 1024);
    catalog_access_change_encode(&w, &command);
    const enum status st = catalog_apply(catalog, buf_slice(&bytes), &answer);
    assert_int_equal(catalog_result_decode(buf_slice(&answer), &result), STATUS_OK);
    if (st == STATUS_OK) {
        assert_int_equal(catalog_receipt_decode(result.detail, &receipt), STATUS_OK);
        assert_int_equal(receipt.version, result.id);
    } else {
        assert_int_equal(catalog_version(catalog), version);
        assert_int_equal(catalog_grant_count(catalog) + catalog_token_count(catalog), held);
    }
    buf_deinit(&answer);
    catalog_check(catalog);
    return st;
}

static enum status add(const char *user, uint32_t keyspace) {
    struct catalog_access_change command = change(CATALOG_GRANT_ADD, user, 0);
    command.grant.keyspace = keyspace;
    return send(command);
}

static enum status retire(enum catalog_retire_step step, uint32_t id) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(catalog, id);
    struct catalog_retire command = {step, id, {.version = keyspace->version}, "back"};
    if (catalog_keyspace_is_deleted(keyspace)) { command.deletion = keyspace->deletion; }
    struct codec_writer w = writer();
    catalog_retire_encode(&w, &command);
    return kit_apply(catalog, buf_slice(&bytes)).status;
}

static enum status rename_to(uint32_t id, const char *name) {
    const struct catalog_keyspace *holder =
        catalog_keyspace_by_name(catalog, slice_from_string(name));
    struct catalog_alter_keyspace command = {id, CATALOG_ALTER_NAME,
                                             .replaced = holder != NULL ? holder->id : 0};
    struct codec_writer w = writer();
    (void)snprintf(command.name, sizeof(command.name), "%s", name);
    catalog_alter_keyspace_encode(&w, &command);
    return kit_apply(catalog, buf_slice(&bytes)).status;
}

static enum status set_auth(const char *value) {
    struct catalog_set set = {0};
    const enum status st = catalog_set_add(&set, "auth", value, NULL);
    struct codec_writer w = writer();
    catalog_set_encode(&w, &set);
    return st != STATUS_OK ? st : kit_apply(catalog, buf_slice(&bytes)).status;
}

static void follow(struct catalog *follower) {
    struct codec_writer w = writer();
    catalog_encode_delta(catalog, catalog_version(follower), &w);
    assert_int_equal(catalog_apply_delta(follower, buf_slice(&bytes)), STATUS_OK);
    assert_int_equal(catalog_digest(follower), catalog_digest(catalog));
}

TEST(test_every_field_reaches_a_follower) {
    struct catalog_access_change grant = change(CATALOG_GRANT_ADD, "", 0);
    struct catalog_access_change token = change(CATALOG_TOKEN_CREATE, "", 0);
    grant.grant =
        (struct catalog_grant){0, 0, "a@b", CATALOG_ROLE_WRITER, 1, 3, "e\0u", "me", {7}, true};
    token.token = (struct catalog_token){0, 0, "ci", {1, [31] = 2}, {9}, "you", {8}};
    assert_int_equal(send(grant), STATUS_OK);
    assert_int_equal(send(token), STATUS_OK);
    struct catalog *follower = catalog_create();
    follow(follower);
    const struct catalog_grant *g = catalog_grant(follower, 1);
    const struct catalog_token *t = catalog_token(follower, 1);
    assert_true(g->role == CATALOG_ROLE_WRITER && g->keyspace == 1 && g->at.v == 7 && g->audit);
    assert_true(slice_equal(catalog_grant_prefix(g), SLICE_LITERAL("e\0u")));
    assert_string_equal(g->user, "a@b");
    assert_string_equal(g->by, "me");
    assert_true(t->expires.v == 9 && t->at.v == 8);
    assert_memory_equal(t->sha256, token.token.sha256, CATALOG_SHA256_SIZE);
    assert_string_equal(t->user, "ci");
    assert_string_equal(t->by, "you");
    assert_true(catalog_grant(follower, 2) == NULL && catalog_token(follower, 0) == NULL);
    assert_int_equal(catalog_auth_version(follower), receipt.version);
    catalog_destroy(follower);
}

TEST(test_adding_a_grant_again_starts_but_never_stops_its_auditing) {
    const char *user = "group:okta:Domain Admins";
    assert_int_equal(add(user, 1), STATUS_OK);
    struct catalog *follower = catalog_create();
    follow(follower);
    assert_false(catalog_grant(follower, 1)->audit);
    struct catalog_access_change audited = change(CATALOG_GRANT_ADD, user, 0);
    audited.grant = *catalog_grant(catalog, 1);
    audited.grant.audit = true;
    assert_int_equal(send(audited), STATUS_OK);
    assert_int_equal(add(user, 1), STATUS_OK);
    follow(follower);
    assert_true(catalog_grant_count(follower) == 1 && catalog_grant(follower, 1)->audit);
    catalog_destroy(follower);
    assert_int_equal(send(change(CATALOG_TOKEN_CREATE, user, 0)), STATUS_INVALID_ARGUMENT);
    assert_int_equal(send(change(CATALOG_GRANT_REMOVE, user, 0)), STATUS_OK);
}

TEST(test_removals_take_what_they_name) {
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(add(i < 2 ? "app" : "other", i % 2), STATUS_OK);
        assert_int_equal(send(change(CATALOG_TOKEN_CREATE, i < 2 ? "app" : "other", 0)), STATUS_OK);
    }
    assert_int_equal(add("app", 1), STATUS_OK);
    assert_true(receipt.id == 2 && receipt.grants == 0);
    assert_int_equal(send(change(CATALOG_GRANT_REMOVE, "app", 3)), STATUS_NOT_FOUND);
    assert_int_equal(send(change(CATALOG_GRANT_REMOVE, "app", 1)), STATUS_OK);
    assert_true(receipt.grants == 1 && receipt.tokens == 0);
    assert_int_equal(send(change(CATALOG_GRANT_REMOVE, "app", 0)), STATUS_OK);
    assert_true(receipt.grants == 1 && receipt.tokens == 2);
    assert_int_equal(send(change(CATALOG_GRANT_REMOVE, "app", 0)), STATUS_NOT_FOUND);
    assert_int_equal(send(change(CATALOG_TOKEN_REVOKE, "", 0)), STATUS_NOT_FOUND);
    assert_int_equal(send(change(CATALOG_TOKEN_REVOKE, "", 4)), STATUS_OK);
    assert_true(catalog_grant_count(catalog) == 2 && catalog_token_count(catalog) == 1);
    assert_int_equal(send(change(CATALOG_TOKEN_CREATE, "app", 0)), STATUS_OK);
    assert_int_equal(receipt.id, 5);
}

// Goal: no copy of a command has a second effect, with its receipt or after that was dropped.
TEST(test_late_copies_change_nothing) {
    const struct catalog_access_change old[] = {
        change(CATALOG_GRANT_ADD, "app", 0), change(CATALOG_GRANT_ADD, "app", 0),
        change(CATALOG_TOKEN_CREATE, "app", 0), change(CATALOG_GRANT_REMOVE, "app", 0)};
    const uint64_t first = catalog_version(catalog) + 1;
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(send(old[i]), STATUS_OK);
    }
    for (uint32_t i = 4; i < CATALOG_RECEIPTS_MAX; i++) {
        assert_int_equal(add("app", 1), STATUS_OK);
    }
    const uint64_t digest = catalog_digest(catalog);
    mark_reset_all();
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(send(old[i]), STATUS_OK);
        assert_int_equal(receipt.version, first + i);
    }
    assert_int_equal(mark_count("catalog.access.repeated"), 4);
    assert_int_equal(catalog_digest(catalog), digest);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(add("app", 1), STATUS_OK);
        assert_int_equal(send(old[i]), STATUS_FAILED_PRECONDITION);
    }
    assert_true(catalog_grant_count(catalog) == 1 && catalog_token_count(catalog) == 0);
}

TEST(test_bad_commands_are_refused) {
    const char *const users[] = {"",   "root",  "*",    "a b",  "a/b",   ":a",
                                 "a:", "a b:c", "a:\"", "a:\n", "a:\xff"};
    for (size_t i = 0; i < sizeof(users) / sizeof(users[0]); i++) {
        assert_int_equal(add(users[i], 1), STATUS_INVALID_ARGUMENT);
        assert_int_equal(send(change(CATALOG_TOKEN_CREATE, users[i], 0)), STATUS_INVALID_ARGUMENT);
    }
    assert_int_equal(add("app", 2), STATUS_NOT_FOUND);
    const struct catalog_grant grants[] = {
        {.user = "a"},
        {.user = "a", .role = CATALOG_ROLE_COUNT},
        {.user = "a", .role = CATALOG_ROLE_ADMIN, .keyspace = 1},
        {.user = "a", .role = CATALOG_ROLE_RUNNER, .keyspace = 1},
        {.user = "a", .role = CATALOG_ROLE_CONSUMER, .keyspace = 1},
        {.user = "a", .role = CATALOG_ROLE_CONSUMER, .prefix_size = 1, .prefix = "A"},
        {.user = "a", .role = CATALOG_ROLE_OPERATOR, .prefix_size = 1}};
    struct catalog_access_change command = change(CATALOG_GRANT_ADD, "app", 0);
    struct codec_writer w = writer();
    catalog_access_change_encode(&w, &command);
    for (size_t size = 0; size < bytes.size; size++) {
        assert_int_equal(kit_apply(catalog, slice_make(bytes.data, size)).status,
                         STATUS_INVALID_ARGUMENT);
    }
    for (size_t i = 0; i < sizeof(grants) / sizeof(grants[0]); i++) {
        command.grant = grants[i];
        assert_int_equal(send(command), STATUS_INVALID_ARGUMENT);
    }
    assert_int_equal(send(change(CATALOG_ACCESS_STEP_COUNT, "app", 1)), STATUS_INVALID_ARGUMENT);
}

// Goal: the largest state is digested and sent; only expired tokens give way.
TEST(test_limits) {
    char user[CATALOG_USER_SIZE];
    for (uint32_t i = 0; i <= CATALOG_GRANTS_MAX; i++) {
        const enum status wanted = i < CATALOG_GRANTS_MAX ? STATUS_OK : STATUS_RESOURCE_EXHAUSTED;
        (void)snprintf(user, sizeof(user), "%063u", i);
        struct catalog_access_change command = change(CATALOG_GRANT_ADD, user, 0);
        (void)snprintf(command.grant.user, CATALOG_GRANTEE_SIZE, "p:%0253u", i);
        command.grant.prefix_size = CATALOG_PREFIX_SIZE_MAX;
        memcpy(command.grant.by, user, sizeof(user));
        assert_int_equal(send(command), wanted);
        command = change(CATALOG_TOKEN_CREATE, user, 0);
        command.token.expires.v = i == 0 ? 0 : 1000 + i;
        command.token.at.v = 1000;
        memcpy(command.token.by, user, sizeof(user));
        assert_int_equal(send(command), wanted);
    }
    struct catalog *follower = catalog_create();
    follow(follower);
    catalog_destroy(follower);
    struct catalog_access_change later = change(CATALOG_TOKEN_CREATE, "app", 0);
    later.token.at.v = 1002;
    assert_int_equal(send(later), STATUS_OK);
    assert_int_equal(catalog_token_count(catalog), CATALOG_TOKENS_MAX - 1);
    assert_true(catalog_token_at(catalog, 0)->id == 1 && catalog_token_at(catalog, 1)->id == 4);
}

TEST(test_grants_follow_their_keyspace) {
    assert_int_equal(add("app", 1), STATUS_OK);
    assert_int_equal(add("all", CATALOG_ALL_KEYSPACES), STATUS_OK);
    assert_int_equal(rename_to(1, "new"), STATUS_OK);
    assert_int_equal(create("some"), 2);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, 1), STATUS_OK);
    assert_int_equal(add("both", 1), STATUS_NOT_FOUND);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE, 1), STATUS_OK);
    assert_int_equal(catalog_grant(catalog, 1)->keyspace, 1);
    assert_int_equal(add("both", 1), STATUS_OK);
    assert_int_equal(add("both", 2), STATUS_OK);
    assert_int_equal(rename_to(2, "back"), STATUS_OK);
    assert_int_equal(catalog_auth_version(catalog), catalog_version(catalog));
    assert_int_equal(catalog_grant(catalog, 1)->keyspace, 2);
    assert_null(catalog_grant(catalog, 3));
    assert_int_equal(retire(CATALOG_RETIRE_ERASE, 1), STATUS_OK);
    assert_int_equal(catalog_grant_count(catalog), 3);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE, 2), STATUS_OK);
    assert_int_equal(retire(CATALOG_RETIRE_ERASE, 2), STATUS_OK);
    assert_int_equal(catalog_auth_version(catalog), catalog_version(catalog));
    assert_int_equal(catalog_grant_count(catalog), 1);
    assert_string_equal(catalog_grant_at(catalog, 0)->user, "all");
}

// Goal: from version 14, only a command counts as a removal, and followers learn the difference.
TEST(test_lapsed_grants_are_not_removed_ones) {
    for (uint32_t version = CLUSTER_VERSION_13; version <= CLUSTER_VERSION_14; version++) {
        struct catalog *follower = catalog_create();
        begin(version);
        assert_int_equal(add("app", 1), STATUS_OK);
        assert_int_equal(add("app", create("next")), STATUS_OK);
        follow(follower);
        assert_true(catalog_no_grant_removed(follower));
        assert_int_equal(rename_to(2, "some"), STATUS_OK);  // merges the two
        follow(follower);
        assert_int_equal(catalog_grant_count(follower), 1);
        assert_int_equal(catalog_no_grant_removed(follower), version == CLUSTER_VERSION_14);
        assert_int_equal(send(change(CATALOG_GRANT_REMOVE, "app", 0)), STATUS_OK);
        follow(follower);
        assert_false(catalog_no_grant_removed(follower));
        catalog_destroy(follower);
    }
}

TEST(test_the_setting) {
    char text[CATALOG_VALUE_TEXT_SIZE];
    assert_false(catalog_auth_only_logs(catalog));
    assert_int_equal(set_auth("off"), STATUS_INVALID_ARGUMENT);
    assert_int_equal(set_auth("log"), STATUS_OK);
    assert_true(catalog_auth_only_logs(catalog));
    assert_int_equal(catalog_auth_version(catalog), catalog_version(catalog));
    assert_string_equal(catalog_key_format(CATALOG_KEY_AUTH, 0, text), "log");
    assert_int_equal(set_auth("default"), STATUS_OK);
    assert_false(catalog_auth_only_logs(catalog));
}

static enum status register_as(const char *certificate) {
    struct catalog_register_node command = kit_node(1, 1);
    (void)snprintf(command.node.certificate, CATALOG_CERTIFICATE_SIZE, "%s", certificate);
    return kit_register(catalog, &command).status;
}

TEST(test_version_8_takes_none_of_it) {
    begin(8);
    const uint64_t digest = catalog_digest(catalog);
    for (uint32_t step = 0; step < CATALOG_ACCESS_STEP_COUNT; step++) {
        assert_int_equal(send(change((enum catalog_access_step)step, "app", 0)),
                         STATUS_FAILED_PRECONDITION);
    }
    assert_int_equal(set_auth("log"), STATUS_FAILED_PRECONDITION);
    assert_int_equal(register_as("n1"), STATUS_FAILED_PRECONDITION);
    assert_int_equal(catalog_digest(catalog), digest);
    assert_int_equal(kit_raise(catalog, 9, 1).status, STATUS_OK);
    assert_int_equal(add("app", 1), STATUS_OK);
}

TEST(test_a_node_keeps_its_first_name) {
    static const struct {
        const char *given;
        const char *held;
    } steps[] = {{"", ""},     {"*", "*"},  {"", "*"}, {"n1", "n1"},
                 {"n2", "n1"}, {"*", "n1"}, {"", "n1"}};
    struct catalog *follower = catalog_create();
    const uint64_t version = catalog_version(catalog);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        assert_int_equal(register_as(steps[i].given), STATUS_OK);
        follow(follower);
        const struct catalog_node *node = catalog_node_at(follower, 0);
        assert_string_equal(node->certificate, steps[i].held);
        assert_false(catalog_node_takes_name(node, steps[i].given));
    }
    assert_int_equal(catalog_version(catalog), version + 2);
    assert_int_equal(register_as("n 1"), STATUS_INVALID_ARGUMENT);
    catalog_destroy(follower);
}

static void change_something(struct prng *prng) {
    const char name[] = {(char)('a' + prng_below(prng, 3)), 0};
    const uint32_t count = catalog_keyspace_count(catalog);
    const uint32_t at = (uint32_t)prng_below(prng, count + 1);
    const uint32_t keyspace = at < count ? catalog_keyspace_at(catalog, at)->id : 0;
    const uint64_t kind = prng_below(prng, 8);
    if (kind < 3) {
        (void)add(name, keyspace);
    } else if (kind < 6) {
        (void)send(change((enum catalog_access_step)(kind - 2), name,
                          prng_chance(prng, 1, 2) ? receipt.id : 0));
    } else if (keyspace == 0) {
        (void)create(name);
    } else if (kind == 6) {
        (void)rename_to(keyspace, name);
    } else {
        (void)retire((enum catalog_retire_step)prng_below(prng, CATALOG_RETIRE_STEP_COUNT),
                     keyspace);
    }
}

// Goal: with deltas lost, late and repeated, a follower holds what the catalogue held at its
// version.
TEST(test_followers_agree) {
    enum { TURNS = 2000, KEPT = 8 };
    static uint64_t digests[2 * TURNS];
    struct bytes *deltas[KEPT] = {0};
    struct catalog *follower = catalog_create();
    struct prng prng;
    prng_init(&prng, 9);
    for (uint64_t turn = 0; turn < TURNS; turn++) {
        change_something(&prng);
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
    }
    assert_true(catalog_auth_version(follower) > TURNS / 4);
    follow(follower);
    for (uint32_t i = 0; i < KEPT; i++) {
        bytes_unref(deltas[i]);
    }
    catalog_destroy(follower);
}

// Goal: a damaged delta that is refused gives no grants, and one that is taken is sound.
TEST(test_damaged_deltas) {
    assert_int_equal(add("app", 1), STATUS_OK);
    assert_int_equal(add("other", 0), STATUS_OK);
    assert_int_equal(send(change(CATALOG_TOKEN_CREATE, "app", 0)), STATUS_OK);
    struct codec_writer w = writer();
    catalog_encode_delta(catalog, 0, &w);
    for (size_t bit = 0; bit < 8 * bytes.size; bit++) {
        struct catalog *follower = catalog_create();
        assert_int_equal(catalog_apply_delta(follower, slice_make(bytes.data, bit / 8)),
                         STATUS_CORRUPT);
        bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        if (catalog_apply_delta(follower, buf_slice(&bytes)) == STATUS_OK) {
            catalog_check(follower);
        } else {
            assert_int_equal(catalog_grant_count(follower) + catalog_token_count(follower), 0);
        }
        bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        catalog_destroy(follower);
    }
}

static enum status revoke_as(const char *subject, uint32_t key, uint64_t cutoff_s) {
    struct catalog_access_change command = change(CATALOG_REVOCATION_ADD, "", 0);
    (void)snprintf(command.revocation.rule.subject, TLS_SUBJECT_SIZE, "%s", subject);
    memcpy(command.revocation.rule.key, &key, sizeof(key));
    memset(command.revocation.by, 'b', CATALOG_BY_SIZE - 1);
    command.revocation.rule.cutoff_s = cutoff_s;
    return send(command);
}

TEST(test_a_cutoff_spares_only_its_own_key_within_its_second) {
    const struct tls_revocation cutoff = {"user/ann", {1}, 100};
    assert_true(tls_revocation_covers(&cutoff, &(struct tls_identity){"user/ann", {1}, 99}));
    assert_true(tls_revocation_covers(&cutoff, &(struct tls_identity){"user/ann", {2}, 100}));
    assert_false(tls_revocation_covers(&cutoff, &(struct tls_identity){"user/ann", {1}, 100}));
    assert_false(tls_revocation_covers(&cutoff, &(struct tls_identity){"user/ann", {2}, 101}));
    assert_false(tls_revocation_covers(&cutoff, &(struct tls_identity){"node/ann", {2}, 99}));
    const struct tls_revocation key = {"user/ann", {1}, 0};
    assert_true(tls_revocation_covers(&key, &(struct tls_identity){"cn/bob", {1}, 500}));
    assert_false(tls_revocation_covers(&key, &(struct tls_identity){"user/ann", {2}, 1}));
}

TEST(test_a_full_list_of_revocations_has_room_for_root) {
    begin(11);
    assert_int_equal(revoke_as("user/ann", 0, 100), STATUS_FAILED_PRECONDITION);
    begin(CLUSTER_VERSION_MIN);
    assert_int_equal(revoke_as("user/ann", 0, 100), STATUS_OK);
    for (uint32_t i = 1; i < CATALOG_REVOCATIONS_MAX; i++) {
        assert_int_equal(revoke_as(CATALOG_ROOT_SUBJECT, i, 0), STATUS_OK);
    }
    assert_int_equal(revoke_as(CATALOG_ROOT_SUBJECT, 0, 0), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(revoke_as("user/ann", 0, 99), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(revoke_as("user/ann", 0, 100), STATUS_OK);
    assert_int_equal(receipt.id, 1);
    assert_int_equal(revoke_as("user/ann", 0, 101), STATUS_OK);
    assert_null(catalog_revocation(catalog, 1));
    assert_int_equal(revoke_as(CATALOG_ROOT_SUBJECT, 0, 100), STATUS_OK);
    assert_int_equal(revoke_as(CATALOG_ROOT_SUBJECT, 0, 101), STATUS_OK);

    struct catalog *follower = catalog_create();
    struct codec_writer w = writer();
    catalog_encode_delta(catalog, 0, &w);
    assert_int_equal(catalog_apply_delta(follower, buf_slice(&bytes)), STATUS_OK);
    assert_int_equal(catalog_revocations(follower)->count, CATALOG_REVOCATIONS_MAX + 1);
    assert_int_equal(catalog_revocation(follower, receipt.id)->rule.cutoff_s, 101);
    catalog_destroy(follower);
}
