// SPDX-License-Identifier: Apache-2.0
#include "controlplane/catalog/catalog_jobs.h"

#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

static enum status change(struct catalog *catalog, enum catalog_job_step step, const char *name,
                          uint64_t id) {
    struct catalog_job_change command = {step, {id, .spec_size = 1, .spec = {(uint8_t)step}}};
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

static void test_jobs_are_gated_and_bounded(void **state) {
    (void)state;
    struct catalog *catalog = kit_cluster(1);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_12, 1).status, STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", 0), STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_JOBS, 1).status, STATUS_OK);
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
static void test_jobs_change_by_id_and_follow_deltas(void **state) {
    (void)state;
    struct catalog *catalog = kit_cluster(1);
    struct catalog *copy = catalog_create();
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_JOBS, 1).status, STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", 0), STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "b", 0), STATUS_OK);
    const uint64_t id = catalog_job(catalog, "a")->id;
    assert_int_equal(change(catalog, CATALOG_JOB_PAUSE, "a", id), STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_REPLACE, "a", id), STATUS_OK);
    catch_up(copy, catalog);
    assert_true(catalog_job(copy, "a")->paused);
    assert_int_equal(catalog_job(copy, "a")->id, id);
    assert_int_equal(catalog_job(copy, "a")->spec[0], CATALOG_JOB_REPLACE);
    assert_int_equal(change(catalog, CATALOG_JOB_DELETE, "a", id), STATUS_OK);
    catch_up(copy, catalog);
    assert_int_equal(catalog_job_count(copy), 1);
    assert_string_equal(catalog_job_at(copy, 0)->name, "b");
    assert_int_equal(change(catalog, CATALOG_JOB_CREATE, "a", id), STATUS_OK);
    assert_int_equal(change(catalog, CATALOG_JOB_DELETE, "a", id), STATUS_NOT_FOUND);
    catalog_destroy(catalog);
    catalog_destroy(copy);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_jobs_are_gated_and_bounded),
        cmocka_unit_test(test_jobs_change_by_id_and_follow_deltas),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
