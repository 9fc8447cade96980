// SPDX-License-Identifier: Apache-2.0
// The audit on a real file, with a clock that the test turns.
#include "api/access/audit.h"

#include "api/proto/lightcone.pb-c.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct world {
    char path[512];
    struct audit *audit;
    char text[1 << 16];
};

static int setup(void **state) {
    static struct world world;
    const char *folder = getenv("TEST_TMPDIR");
    (void)snprintf(world.path, sizeof(world.path), "%s/audit-XXXXXX",
                   folder != NULL ? folder : "/tmp");
    (void)close(mkstemp(world.path));
    *state = &world;
    return audit_create(world.path, &world.audit, NULL) == STATUS_OK ? 0 : 1;
}

static int teardown(void **state) {
    struct world *world = *state;
    audit_destroy(world->audit);
    return unlink(world->path);
}

TEST_FIXTURE(setup, teardown);

// Returns how often the file has the text.
static uint32_t count(struct world *self, const char *wanted) {
    FILE *file = fopen(self->path, "r");
    assert_non_null(file);
    self->text[fread(self->text, 1, sizeof(self->text) - 1, file)] = '\0';
    (void)fclose(file);
    uint32_t found = 0;
    for (const char *at = self->text; (at = strstr(at, wanted)) != NULL; at++) {
        found++;
    }
    return found;
}

static void refuse(struct world *self, const char *user, uint64_t now_ns) {
    const struct audit_refusal refusal = {.call = {user, 0, "127.0.0.1:1", "Data.Read"},
                                          .keyspace = "orders",
                                          .key = SLICE_LITERAL("abc"),
                                          .reason = "needs_reader"};
    audit_refuse(self->audit, &refusal, now_ns);
}

// Goal: without a file, exactly the records that the log's reader gets are reported as written.
TEST(test_an_access_fails_while_the_reader_of_the_log_is_behind) {
    const struct audit_access access = {{"ann", 0, "127.0.0.1:1", "Data.Read"}, .grant = 7};
    struct audit *audit = NULL;
    int ends[2];
    assert_int_equal(audit_create(NULL, &audit, NULL), STATUS_OK);
    assert_int_equal(pipe(ends), 0);
    log_set_sink(NULL, NULL);
    log_set_fd(ends[1]);
    uint32_t written = 0;
    while (written < 100000 && audit_access(audit, &access)) {
        written++;
    }
    static char text[1 << 21];
    const ssize_t size = read(ends[0], text, sizeof(text));
    const bool has_recovered = audit_access(audit, &access);
    audit_destroy(audit);
    log_set_fd(STDERR_FILENO);
    (void)close(ends[0]);
    (void)close(ends[1]);
    uint32_t received = 0;
    for (ssize_t i = 0; i < size; i++) {
        received += text[i] == '\n';
    }
    assert_true(written > 0 && has_recovered);
    assert_int_equal(received, written);
}

TEST(test_first_refusal_at_once_then_sums) {
    struct world *world = *state;
    for (int i = 0; i < 6; i++) {
        refuse(world, "app", 1);
    }
    audit_tick(world->audit, AUDIT_SUM_NS);
    assert_int_equal(count(world, "\n"), 1);
    assert_int_equal(count(world, " n=1 user=app remote=127.0.0.1:1 method=Data.Read "
                                  "keyspace=orders key=ba7816bf8f01cfea reason=needs_reader "
                                  "count=1\n"),
                     1);
    audit_tick(world->audit, AUDIT_SUM_NS + 1);
    assert_int_equal(count(world, "count=5\n"), 1);
    // After a quiet interval the next refusal is a first one again.
    audit_tick(world->audit, 2 * AUDIT_SUM_NS + 1);
    assert_int_equal(count(world, "\n"), 2);
    refuse(world, "app", 2 * AUDIT_SUM_NS + 2);
    refuse(world, "app", 2 * AUDIT_SUM_NS + 2);
    assert_int_equal(count(world, "\n"), 3);
    audit_destroy(world->audit);
    world->audit = NULL;
    assert_int_equal(count(world, "count=1\n"), 3);
    assert_int_equal(count(world, "event=audit.closed"), 1);
    assert_int_equal(count(world, " n=5\n"), 1);
}

TEST(test_a_flood_of_kinds_is_one_sum) {
    struct world *world = *state;
    for (int i = 0; i < AUDIT_KINDS_MAX + 1000; i++) {
        char user[16];
        (void)snprintf(user, sizeof(user), "u%d", i);
        refuse(world, user, 0);
    }
    audit_tick(world->audit, AUDIT_SUM_NS);
    assert_int_equal(count(world, "\n"), AUDIT_KINDS_MAX + 2);
    assert_int_equal(count(world, "reason=many count=999\n"), 1);
}

TEST(test_a_lost_line_keeps_its_number) {
    struct world *world = *state;
    const struct audit_call call = {"root", 0, "", "Admin.ClusterInit"};
    const uint64_t errors = log_error_count();
    assert_int_equal(unlink(world->path), 0);
    assert_int_equal(symlink("/dev/full", world->path), 0);
    audit_reopen(world->audit);
    audit_change(world->audit, &call, "", STATUS_OK);
    assert_int_equal(log_error_count(), errors + 1);
    assert_int_equal(unlink(world->path), 0);
    audit_reopen(world->audit);
    audit_change(world->audit, &call, "a:1 b:2", STATUS_NOT_FOUND);
    assert_int_equal(count(world, "\n"), 1);
    assert_int_equal(
        count(world, " n=2 user=root method=Admin.ClusterInit target=\"a:1 b:2\" result=NOT_FOUND"),
        1);
}

TEST_WITH(test_target_tells_fields_and_hides_keys, NULL, NULL) {
    char text[AUDIT_TARGET_SIZE];
    uint8_t key[] = {'a', 'b', 'c'};
    Lightcone__V1__GrantAddRequest grant = LIGHTCONE__V1__GRANT_ADD_REQUEST__INIT;
    grant.user = (char[]){"a\" result=OK\n"};
    grant.role = LIGHTCONE__V1__ROLE__ROLE_WRITER;
    grant.keyspace = (char[]){"see lc_7_0123456789abcdef0123456789abcdef0123456789abcdef"};
    grant.prefix = (ProtobufCBinaryData){sizeof(key), key};
    audit_target(&grant.base, text);
    assert_string_equal(text, "user:a%22%20result%3DOK%0A role:ROLE_WRITER keyspace:(token) "
                              "prefix:abc");
    Lightcone__V1__ShardRetainRequest retain = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    pin.id = UINT64_MAX;
    retain.key = grant.prefix;
    retain.pin = &pin;
    audit_target(&retain.base, text);
    assert_string_equal(text, "key:#ba7816bf8f01cfea pin:{id:18446744073709551615}");
    Lightcone__V1__TopicAlterRequest topic = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__INIT;
    topic.set_paused_case = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__SET_PAUSED_PAUSED;
    audit_target(&topic.base, text);
    assert_string_equal(text, "paused:false");
    uint32_t nodes[AUDIT_TARGET_SIZE] = {3, 1};
    Lightcone__V1__DevBlockRequest block = LIGHTCONE__V1__DEV_BLOCK_REQUEST__INIT;
    block.nodes = nodes;
    block.n_nodes = AUDIT_TARGET_SIZE;
    audit_target(&block.base, text);
    assert_memory_equal(text, "nodes:3,1,0", strlen("nodes:3,1,0"));
    assert_string_equal(text + strlen(text) - 3, "...");
}
