// SPDX-License-Identifier: Apache-2.0
#include "controlplane/catalog/catalog_jobs.h"

#include "controlplane/catalog/catalog_orders.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stdint.h>
#include <stdio.h>

// The spec names the keyspace "k", and has the step as its kind.
static enum status change(struct catalog *catalog, enum catalog_job_step step, const char *name,
                          uint64_t id) {
    struct catalog_job_change command = {
        step, {id, .spec_size = 5, .spec = {0x08, (uint8_t)step, 0x12, 1, 'k'}}};
    struct buf bytes;
    (void)snprintf(command.job.name, sizeof(command.job.name), "%s", name);
    buf_init(&bytes, 4096);
    struct codec_writer w = codec_rewrite(&bytes);
    catalog_job_change_encode(&w, &command);
    const enum status st = kit_apply(catalog, buf_slice(&bytes)).status;
    buf_deinit(&bytes);
    return st;
}

static void catch_up(struct catalog *copy, const struct catalog *catalog) {
    struct buf delta;
    buf_init(&delta, 1 << 20);
    struct codec_writer w = codec_rewrite(&delta);
    catalog_encode_delta(catalog, catalog_version(copy), &w);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&delta)), STATUS_OK);
    assert_int_equal(catalog_digest(copy), catalog_digest(catalog));
    buf_deinit(&delta);
}

TEST(test_jobs_are_gated_and_bounded) {
    struct catalog *catalog = kit_cluster(1);
    assert_int_equal(kit_raise(catalog, 12, 1).status, STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", 0), STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_MIN, 1).status, STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "A b", 0), STATUS_INVALID_ARGUMENT);
    assert_int_equal(change(catalog, CATALOG_JOB_STEP_COUNT, "a", 0), STATUS_INVALID_ARGUMENT);
    for (uint32_t i = 0; i < CATALOG_JOBS_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "%u", i);
        assert_int_equal(change(catalog, CATALOG_JOB_CREATE, name, 0), STATUS_OK);
    }
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "7", 0), STATUS_ALREADY_EXISTS);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", 0), STATUS_RESOURCE_EXHAUSTED);
    catalog_destroy(catalog);
}

// A delayed command must not reach a newer job of the same name.
TEST(test_jobs_change_by_id_and_follow_deltas) {
    struct catalog *catalog = kit_cluster(1);
    struct catalog *copy = catalog_create();
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_MIN, 1).status, STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", 0), STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "b", 0), STATUS_OK);
    const uint64_t id = catalog_job(catalog, "a")->id;
    assert_int_equal(change(catalog, CATALOG_JOB_PAUSE, "a", id), STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_REPLACE, "a", id), STATUS_OK);
    catch_up(copy, catalog);
    assert_true(catalog_job(copy, "a")->paused);
    assert_int_equal(catalog_job(copy, "a")->id, id);
    assert_int_equal(catalog_job(copy, "a")->spec[1], CATALOG_JOB_REPLACE);
    assert_int_equal(change(catalog, CATALOG_JOB_DELETE, "a", id), STATUS_OK);
    catch_up(copy, catalog);
    assert_int_equal(catalog_job_count(copy), 1);
    assert_string_equal(catalog_job_at(copy, 0)->name, "b");
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", id), STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_DELETE, "a", id), STATUS_NOT_FOUND);
    catalog_destroy(catalog);
    catalog_destroy(copy);
}

static uint32_t create_keyspace(struct catalog *catalog, const char *name) {
    const struct catalog_create_keyspace command = kit_keyspace(name, 1);
    const struct kit_answer answer = kit_create(catalog, &command);
    assert_int_equal(answer.status, STATUS_OK);
    return (uint32_t)answer.id;
}

static void give_name(struct catalog *catalog, uint32_t keyspace, char name, uint32_t replaced) {
    const struct catalog_alter_keyspace command = {
        .keyspace = keyspace, .sets = CATALOG_ALTER_NAME, .name = {name}, .replaced = replaced};
    struct buf bytes;
    buf_init(&bytes, 4096);
    struct codec_writer w = codec_rewrite(&bytes);
    catalog_alter_keyspace_encode(&w, &command);
    assert_int_equal(kit_apply(catalog, buf_slice(&bytes)).status, STATUS_OK);
    buf_deinit(&bytes);
}

static uint32_t binding_in(struct catalog *copy, const struct catalog *catalog, const char *job) {
    catch_up(copy, catalog);
    return catalog_job(copy, job)->keyspace;
}

TEST(test_jobs_are_bound_at_the_upgrade_and_move_only_on_a_swap) {
    struct catalog *catalog = kit_cluster(3);
    struct catalog *copy = catalog_create();
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_MIN, 3).status, STATUS_OK);
    const uint32_t first = create_keyspace(catalog, "k");
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", 0), STATUS_OK);
    assert_int_equal(binding_in(copy, catalog, "a"), 0);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_JOB_OPTIONS, 3).status, STATUS_OK);
    assert_int_equal(binding_in(copy, catalog, "a"), first);

    give_name(catalog, first, 'r', 0);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "b", 0), STATUS_OK);
    const uint32_t stranger = create_keyspace(catalog, "k");
    assert_int_equal(binding_in(copy, catalog, "a"), first);
    assert_int_equal(binding_in(copy, catalog, "b"), 0);
    for (uint32_t i = 0; i < 2; i++) {
        const struct catalog_job job = *catalog_job_at(catalog, i);
        assert_int_equal(change(catalog, CATALOG_JOB_PAUSE, job.name, job.id), STATUS_OK);
        assert_int_equal(change(catalog, CATALOG_JOB_RESUME, job.name, job.id), STATUS_OK);
    }
    assert_int_equal(binding_in(copy, catalog, "a"), first);
    assert_int_equal(binding_in(copy, catalog, "b"), stranger);

    const uint32_t next = create_keyspace(catalog, "n");
    give_name(catalog, next, 'r', first);
    assert_int_equal(binding_in(copy, catalog, "a"), next);
    assert_int_equal(binding_in(copy, catalog, "b"), stranger);
    catalog_destroy(catalog);
    catalog_destroy(copy);
}

static bool has_predecessor(struct catalog *copy, const struct catalog *catalog,
                            uint32_t keyspace) {
    catch_up(copy, catalog);
    return catalog_job_has_predecessor(catalog_job(copy, "a"),
                                       catalog_keyspace_by_id(copy, keyspace));
}

TEST(test_jobs_remember_their_latest_predecessors_until_they_move_elsewhere) {
    enum { COUNT = CATALOG_JOB_PREDECESSORS_MAX + 2 };
    struct catalog *catalog = kit_cluster(3);
    struct catalog *copy = catalog_create();
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_JOB_OPTIONS, 3).status, STATUS_OK);
    uint32_t keyspaces[COUNT] = {create_keyspace(catalog, "k")};
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", 0), STATUS_OK);
    const uint64_t id = catalog_job(catalog, "a")->id;
    for (uint32_t i = 1; i < COUNT; i++) {
        keyspaces[i] = create_keyspace(catalog, "n");
        give_name(catalog, keyspaces[i], 'k', keyspaces[i - 1]);
    }
    assert_int_equal(change(catalog, CATALOG_JOB_REPLACE, "a", id), STATUS_OK);
    for (uint32_t i = 0; i < COUNT; i++) {
        assert_int_equal(has_predecessor(copy, catalog, keyspaces[i]), i > 0 && i < COUNT - 1);
    }

    give_name(catalog, keyspaces[COUNT - 1], 'r', 0);
    (void)create_keyspace(catalog, "k");
    assert_true(has_predecessor(copy, catalog, keyspaces[1]));
    assert_int_equal(change(catalog, CATALOG_JOB_REPLACE, "a", id), STATUS_OK);
    assert_false(has_predecessor(copy, catalog, keyspaces[1]));
    catalog_destroy(catalog);
    catalog_destroy(copy);
}
