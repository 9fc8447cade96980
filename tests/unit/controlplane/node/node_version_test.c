// SPDX-License-Identifier: Apache-2.0
// Three nodes in virtual time agree on the cluster's version: an upgrade waits for every program
// and for every disk, and a restart forgets nothing.
#include "controlplane/node/node_core.h"
#include "tests/sim/disk/sim_engine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { NODES = 3, LETTERS_MAX = 4096, STEP_NS = 5000000 };
#define SECOND_STEPS (1000000000 / STEP_NS)

struct letter {
    uint32_t from;
    uint32_t to;
    enum peer_message_type type;
    struct bytes *body;
};

struct world;
struct node {
    struct world *world;
    uint32_t position;
    uint32_t boot;
    uint32_t spoken;
    bool disk_hangs;                // what it is to keep is not durable yet
    struct node_versions versions;  // durable
    struct engine *log_engine;
    struct engine *data_engine;
    struct raftlog *log;
    struct node_core *core;
    struct env env;
    uint64_t random;
};

struct world {
    uint64_t now_ns;
    struct node nodes[NODES];
    struct letter letters[LETTERS_MAX];
    uint32_t letter_count;
    struct node_upgrade_call upgrade;
    bool ended;
    enum status status;
};

// --- The nodes' environment

static uint64_t env_clock(void *ctx) {
    return ((struct node *)ctx)->world->now_ns;
}
static uint64_t env_wall(void *ctx) {
    return UINT64_C(1795000000000000) + env_clock(ctx) / 1000;
}
static uint64_t env_bits(void *ctx) {
    struct node *self = ctx;
    self->random = self->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return self->random ^ self->random >> 32;
}
static void env_post(void *ctx, struct node_id peer, enum peer_message_type type,
                     struct slice body) {
    struct node *self = ctx;
    struct world *world = self->world;
    assert_true(world->letter_count < LETTERS_MAX);
    world->letters[world->letter_count++] =
        (struct letter){self->position, peer.v - 1, type, bytes_copy(body)};
}

static void write_log(void *ctx, struct raftlog_group *group) {
    struct node *self = ctx;
    raftlog_group_write(group);
    raftlog_group_done(self->log, group);
}
static void log_durable(void *ctx, const struct log_completion *items, uint32_t count) {
    node_core_on_durable(((struct node *)ctx)->core, items, count);
}

// --- Life

static void start(struct node *self) {
    struct raftlog_config log = {.engine = self->log_engine,
                                 .writer = {self, write_log},
                                 .durable = log_durable,
                                 .durable_ctx = self};
    assert_int_equal(raftlog_open(&log, &self->log, NULL), STATUS_OK);
    struct node_core_config config;
    node_core_config_defaults(&config);
    config.self = (struct catalog_node){
        .id = {self->position + 1}, .incarnation = self->position + 11, .state = CATALOG_NODE_LIVE};
    snprintf(config.self.peer_address, sizeof(config.self.peer_address), "n%u:1", self->position);
    snprintf(config.self.rpc_address, sizeof(config.self.rpc_address), "n%u:2", self->position);
    config.boot = ++self->boot;
    config.member_count = NODES;
    for (uint32_t i = 0; i < NODES; i++) {
        config.members[i].v = i + 1;
    }
    config.env = &self->env;
    config.data = self->data_engine;
    config.log = self->log;
    config.cluster_version = self->versions.known;
    config.needed_version = self->versions.needed;
    config.spoken_version = self->spoken;
    assert_int_equal(node_core_create(&config, &self->core, NULL), STATUS_OK);
}

static void stop_node(struct node *self) {
    node_core_destroy(self->core);
    raftlog_destroy(self->log);
    self->core = NULL;
}

static void turn(struct node *self) {
    struct node_versions wanted;
    node_core_on_time(self->core);
    node_core_turn(self->core);
    if (self->disk_hangs || !node_core_versions_wanted(self->core, &wanted)) { return; }
    self->versions = wanted;
    node_core_versions_kept(self->core, wanted);
}

static void run(struct world *self, uint32_t steps) {
    for (uint32_t step = 0; step < steps; step++) {
        self->now_ns += STEP_NS;
        const uint32_t count = self->letter_count;
        for (uint32_t i = 0; i < count; i++) {
            const struct letter letter = self->letters[i];
            struct node_core *to = self->nodes[letter.to].core;
            if (to != NULL) {
                assert_int_equal(node_core_on_message(to, (struct node_id){letter.from + 1},
                                                      letter.type, letter.body,
                                                      bytes_slice(letter.body)),
                                 STATUS_OK);
            }
            bytes_unref(letter.body);
        }
        self->letter_count -= count;
        memmove(self->letters, self->letters + count, self->letter_count * sizeof(*self->letters));
        for (uint32_t i = 0; i < NODES; i++) {
            if (self->nodes[i].core != NULL) { turn(&self->nodes[i]); }
        }
    }
}

static int setup(void **state) {
    static struct world world;
    world = (struct world){.now_ns = 1000000000};
    for (uint32_t i = 0; i < NODES; i++) {
        struct node *node = &world.nodes[i];
        *node = (struct node){.world = &world,
                              .position = i,
                              .spoken = CLUSTER_VERSION_MAX,
                              .versions = {CLUSTER_VERSION_MIN, CLUSTER_VERSION_MIN},
                              .random = i + 1};
        node->env = (struct env){node, env_clock, env_wall, env_bits, env_post, NULL, NULL, NULL};
        node->log_engine = sim_engine_create(&(struct sim_engine_options){0, false});
        node->data_engine = sim_engine_create(&(struct sim_engine_options){0, false});
        start(node);
    }
    run(&world, 5 * SECOND_STEPS);
    assert_int_equal(catalog_node_count(node_core_catalog(world.nodes[0].core)), NODES);
    *state = &world;
    return 0;
}

static int teardown(void **state) {
    struct world *self = *state;
    for (uint32_t i = 0; i < NODES; i++) {
        if (self->nodes[i].core != NULL) { stop_node(&self->nodes[i]); }
        engine_close(self->nodes[i].log_engine);
        engine_close(self->nodes[i].data_engine);
    }
    for (uint32_t i = 0; i < self->letter_count; i++) {
        bytes_unref(self->letters[i].body);
    }
    return 0;
}

static void upgrade_done(struct node_upgrade_call *call, enum status status, struct slice text) {
    struct world *self = (struct world *)(void *)((char *)call - offsetof(struct world, upgrade));
    (void)text;
    self->ended = true;
    self->status = status;
}

static void upgrade(struct world *self, uint32_t at) {
    self->ended = false;
    self->upgrade = (struct node_upgrade_call){.done = upgrade_done};
    assert_int_equal(node_core_upgrade(self->nodes[at].core, &self->upgrade), STATUS_OK);
}

static void expect_versions(const struct world *self, uint32_t needed, uint32_t known) {
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(self->nodes[i].versions.needed, needed);
        assert_int_equal(node_core_cluster_version(self->nodes[i].core), known);
    }
}

// --- Tests

// Goal: a program that does not speak the version is named, and every node may still go back.
static void test_node_upgrade_names_an_old_program(void **state) {
    struct world *self = *state;
    stop_node(&self->nodes[2]);
    self->nodes[2].spoken = CLUSTER_VERSION_MIN;
    start(&self->nodes[2]);
    upgrade(self, 0);
    run(self, 3 * SECOND_STEPS);
    assert_true(self->ended);
    assert_int_equal(self->status, STATUS_FAILED_PRECONDITION);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(self->upgrade.nodes[i].lacks, i == 2);
    }
    expect_versions(self, CLUSTER_VERSION_MIN, CLUSTER_VERSION_MIN);
}

// Goal: the version rises only when each node has durably ruled out its old program, and all go
// by it then.
static void test_node_upgrade_waits_for_every_disk(void **state) {
    struct world *self = *state;
    self->nodes[1].disk_hangs = true;
    upgrade(self, 0);
    run(self, 3 * SECOND_STEPS);
    assert_false(self->ended);
    assert_int_equal(self->nodes[0].versions.needed, CLUSTER_VERSION_MAX);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(catalog_cluster_version(node_core_catalog(self->nodes[i].core)),
                         CLUSTER_VERSION_MIN);
        assert_int_equal(node_core_cluster_version(self->nodes[i].core), CLUSTER_VERSION_MIN);
    }
    self->nodes[1].disk_hangs = false;
    run(self, SECOND_STEPS);
    assert_true(self->ended);
    assert_int_equal(self->status, STATUS_OK);
    expect_versions(self, CLUSTER_VERSION_MAX, CLUSTER_VERSION_MAX);
}

static bool all_hold_the_catalog(const struct node *self) {
    return node_core_all_hold(self->core, catalog_version(node_core_catalog(self->core)));
}

// Goal: no node counts as holding the raised version before it goes by it, so a request that
// follows the answer to an upgrade may use what the version brings.
// Regression: `cluster upgrade` returned before the nodes had persisted the new version.
static void test_node_holds_a_raised_version_once_it_is_durable(void **state) {
    struct world *self = *state;
    struct node *slow = &self->nodes[1];
    upgrade(self, 0);
    while (!self->ended) {
        run(self, 1);
        slow->disk_hangs = slow->versions.needed == CLUSTER_VERSION_MAX;
    }
    run(self, 2 * SECOND_STEPS);
    assert_int_equal(catalog_cluster_version(node_core_catalog(slow->core)), CLUSTER_VERSION_MAX);
    assert_int_equal(node_core_cluster_version(slow->core), CLUSTER_VERSION_MIN);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_false(all_hold_the_catalog(&self->nodes[i]));
    }
    slow->disk_hangs = false;
    run(self, SECOND_STEPS);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_true(all_hold_the_catalog(&self->nodes[i]));
    }
}

// Goal: a node uses what a version brings when it has written the version down, and from its first
// moment after a restart.
static void test_node_version_is_kept_over_a_restart(void **state) {
    struct world *self = *state;
    upgrade(self, 1);
    run(self, SECOND_STEPS);
    expect_versions(self, CLUSTER_VERSION_MAX, CLUSTER_VERSION_MAX);
    stop_node(&self->nodes[2]);
    start(&self->nodes[2]);
    assert_int_equal(node_core_cluster_version(self->nodes[2].core), CLUSTER_VERSION_MAX);
}

// Goal: nobody waits for ever when the node that was asked goes away.
static void test_node_upgrade_ends_with_its_node(void **state) {
    struct world *self = *state;
    upgrade(self, 0);
    stop_node(&self->nodes[0]);
    assert_true(self->ended);
    assert_int_equal(self->status, STATUS_CANCELLED);
}

int main(void) {
#define VERSION_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        VERSION_TEST(test_node_upgrade_names_an_old_program),
        VERSION_TEST(test_node_upgrade_waits_for_every_disk),
        VERSION_TEST(test_node_holds_a_raised_version_once_it_is_durable),
        VERSION_TEST(test_node_version_is_kept_over_a_restart),
        VERSION_TEST(test_node_upgrade_ends_with_its_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
