// SPDX-License-Identifier: Apache-2.0
// Grants, tokens and jobs in the state machine's store: they outlast restarts, and travel by
// snapshot.
#include "controlplane/catalog/catalog_access.h"
#include "controlplane/catalog/catalog_jobs.h"
#include "controlplane/catalog/catalog_removal.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct member {
    struct engine *engine;
    struct catalog *catalog;
    struct catalog_machine *machine;
    const struct state_machine *port;
    uint64_t index;
};

static void halt(struct member *self) {
    catalog_machine_destroy(self->machine);
    catalog_destroy(self->catalog);
}

static void boot(struct member *self) {
    halt(self);
    self->catalog = catalog_create();
    catalog_bootstrap(self->catalog, &(struct node_id){1}, 1, CLUSTER_VERSION_MIN);
    const struct catalog_machine_config config = {.catalog = self->catalog, .engine = self->engine};
    assert_int_equal(catalog_machine_create(&config, &self->machine, NULL), STATUS_OK);
    self->port = catalog_machine_port(self->machine);
}

// Applies a command as the next entry, and empties the buffer.
static void apply(struct member *self, struct buf *command) {
    const struct log_entry entry = {.index = ++self->index,
                                    .term = 1,
                                    .kind = LOG_ENTRY_COMMAND,
                                    .payload = buf_slice(command)};
    struct apply_result result;
    self->port->apply(self->port->ctx, SHARD_CATALOG, &entry, &result);
    assert_int_equal(result.status, STATUS_OK);
    buf_reset(command);
}

// Leaves the largest record there can be. A removal sweeps the store after its last change.
static void fill(struct member *self) {
    const struct catalog_register_node node = kit_node(1, 1);
    const struct catalog_create_keyspace keyspace = kit_keyspace("gone", 1);
    struct buf command;
    struct codec_writer w;
    kit_encode_node(&node, &command);
    apply(self, &command);
    codec_writer_init(&w, &command);
    catalog_create_keyspace_encode(&w, &keyspace);
    apply(self, &command);
    for (uint32_t i = 0; i < CATALOG_GRANTS_MAX + CATALOG_TOKENS_MAX; i++) {
        struct catalog_access_change change = {
            i < CATALOG_GRANTS_MAX ? CATALOG_GRANT_ADD : CATALOG_TOKEN_CREATE, i,
            catalog_version(self->catalog),
            .grant = {.role = CATALOG_ROLE_READER, .prefix_size = CATALOG_PREFIX_SIZE_MAX}};
        char *const texts[] = {change.grant.user, change.grant.by, change.token.user,
                               change.token.by};
        for (size_t k = 0; k < 4; k++) {
            (void)snprintf(texts[k], CATALOG_USER_SIZE, "%063u", i);
        }
        catalog_access_change_encode(&w, &change);
        apply(self, &command);
    }
    for (uint32_t i = 0; i < CATALOG_JOBS_MAX; i++) {
        struct catalog_job_change change = {.job.spec_size = CATALOG_JOB_SPEC_SIZE_MAX};
        (void)snprintf(change.job.name, sizeof(change.job.name), "%063u", i);
        catalog_job_change_encode(&w, &change);
        apply(self, &command);
    }
    self->port->end(self->port->ctx);
    for (uint32_t i = 0; i < 2; i++) {
        const struct catalog_retire retire = {
            i == 0 ? CATALOG_RETIRE_DELETE : CATALOG_RETIRE_ERASE, 1,
            .deletion = {.version = catalog_keyspace_by_id(self->catalog, 1)->version}};
        catalog_retire_encode(&w, &retire);
        apply(self, &command);
    }
    self->port->end(self->port->ctx);
    buf_deinit(&command);
}

static void send_snapshot(const struct member *from, const struct member *to) {
    struct state_export *export = from->port->export_open(from->port->ctx, SHARD_CATALOG);
    struct buf chunk;
    buf_init(&chunk, 4 << 20);
    to->port->ingest_begin(to->port->ctx, SHARD_CATALOG);
    for (bool last = false; !last; buf_reset(&chunk)) {
        assert_int_equal(from->port->export_next(from->port->ctx, export, 4096, &chunk, &last),
                         STATUS_OK);
        assert_int_equal(to->port->ingest(to->port->ctx, SHARD_CATALOG, buf_slice(&chunk)),
                         STATUS_OK);
    }
    to->port->ingest_end(to->port->ctx, SHARD_CATALOG, from->index, SLICE_EMPTY);
    from->port->export_close(from->port->ctx, export);
    buf_deinit(&chunk);
}

TEST(test_restart_and_snapshot) {
    struct member members[2] = {0};
    for (size_t i = 0; i < 2; i++) {
        members[i].engine = sim_engine_create(&(struct sim_engine_options){0, false});
        boot(&members[i]);
    }
    fill(&members[0]);
    const uint64_t digest = catalog_digest(members[0].catalog);
    send_snapshot(&members[0], &members[1]);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(catalog_digest(members[i].catalog), digest);
        boot(&members[i]);
        assert_int_equal(catalog_digest(members[i].catalog), digest);
        assert_int_equal(catalog_grant_count(members[i].catalog), CATALOG_GRANTS_MAX);
        assert_int_equal(catalog_token_count(members[i].catalog), CATALOG_TOKENS_MAX);
        assert_int_equal(catalog_job_count(members[i].catalog), CATALOG_JOBS_MAX);
        halt(&members[i]);
        engine_close(members[i].engine);
    }
}
