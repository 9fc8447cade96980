// SPDX-License-Identifier: Apache-2.0
// The shards' part is played by reports: no Raft runs here.
#include "tests/unit/controlplane/operations/operations_world.h"

#include "controlplane/operations/operations.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <stdio.h>
#include <string.h>

#define SECOND UINT64_C(1000000000)
enum { MOVE_S = 3, COMMAND_SIZE_MAX = 1 << 20, MS = 1000000, FREE_PERCENT = 50 };

struct command {
    struct buf bytes;
    struct codec_writer w;
};

static struct codec_writer *begin(struct command *command) {
    buf_init(&command->bytes, COMMAND_SIZE_MAX);
    codec_writer_init(&command->w, &command->bytes);
    return &command->w;
}

static enum status end(struct world *self, struct command *command) {
    const enum status st = kit_apply(self->catalog, buf_slice(&command->bytes)).status;
    buf_deinit(&command->bytes);
    return st;
}

void world_set(struct world *self, enum catalog_key key, uint64_t value) {
    struct command command;
    catalog_set_encode(begin(&command), &(struct catalog_set){1, {{key, value}}});
    const enum status st = end(self, &command);
    ASSERT(st == STATUS_OK);
}

enum status world_order(struct world *self, const struct catalog_set_state *order) {
    struct command command;
    catalog_set_state_encode(begin(&command), order);
    return end(self, &command);
}

static struct catalog_set_state order_of(const struct world *self, uint32_t node,
                                         enum catalog_node_state to) {
    const uint32_t boot = to == CATALOG_NODE_DRAINED ? self->nodes[node].health.boot : 0;
    return (struct catalog_set_state){
        {self->now_ns}, "anna", 1, {{{node}, world_state_of(self, node), to, boot}}};
}

enum status world_state(struct world *self, uint32_t node, enum catalog_node_state to) {
    const struct catalog_set_state order = order_of(self, node, to);
    return world_order(self, &order);
}

enum status world_steer(struct world *self, const struct catalog_steer *steer) {
    struct command command;
    catalog_steer_encode(begin(&command), steer);
    return end(self, &command);
}

enum status world_alter(struct world *self, const struct catalog_policy *policy) {
    struct command command;
    catalog_alter_keyspace_encode(
        begin(&command),
        &(struct catalog_alter_keyspace){1, CATALOG_ALTER_RETENTION - 1, .policy = *policy});
    return end(self, &command);
}

static struct catalog_register_node next_node(const struct world *self) {
    const uint32_t id = catalog_node_count(self->catalog) + 1;
    struct catalog_register_node command = kit_node(id == 1 ? 1 : 0, id);
    command.node.region[0] = command.node.zone[0] = '\0';
    command.node.latitude_microdegrees = 0;
    command.node.longitude_microdegrees = 0;
    return command;
}

static void add_node(struct world *self, const struct catalog_register_node *command) {
    const uint32_t id = (uint32_t)command->node.incarnation;
    const struct kit_answer answer = kit_register(self->catalog, command);
    ASSERT(answer.id == id && id <= WORLD_NODES_MAX);
    self->nodes[id] = (struct world_node){
        .world = self,
        .operations = operations_create((struct node_id){id}, self->catalog, self->now_ns),
        .health = {.boot = 1, .free_percent = FREE_PERCENT}};
}

void world_join(struct world *self, const char *regions) {
    for (; *regions != '\0'; regions++) {
        struct catalog_register_node command = next_node(self);
        struct catalog_node *node = &command.node;
        (void)snprintf(node->region, sizeof(node->region), "%c", *regions);
        (void)snprintf(node->zone, sizeof(node->zone), "z%u", (uint32_t)node->incarnation);
        add_node(self, &command);
    }
}

void world_join_hosts(struct world *self, const char *hosts) {
    for (; *hosts != '\0'; hosts++) {
        struct catalog_register_node command = next_node(self);
        struct catalog_node *node = &command.node;
        (void)snprintf(node->peer_address, sizeof(node->peer_address), "%c:%u", *hosts,
                       (uint32_t)node->incarnation);
        add_node(self, &command);
    }
}

struct world *world_create(const char *regions) {
    return world_create_at(regions, CLUSTER_VERSION_MIN);
}

struct world *world_create_at(const char *regions, uint32_t version) {
    struct world *self = mem_alloc(sizeof(*self));
    self->catalog = catalog_create();
    self->copy = catalog_create();
    self->now_ns = SECOND;
    self->driver = 1;
    catalog_bootstrap(self->catalog, &(struct node_id){1}, 1, version);
    world_join(self, regions);
    return self;
}

void world_destroy(struct world *self) {
    for (uint32_t id = 1; id <= WORLD_NODES_MAX; id++) {
        operations_destroy(self->nodes[id].operations);
    }
    catalog_destroy(self->catalog);
    catalog_destroy(self->copy);
    mem_free(self);
}

void world_keyspace(struct world *self, uint32_t shards, uint32_t replicas) {
    struct catalog_create_keyspace command = kit_keyspace("k", shards);
    command.replicas = replicas;
    const struct kit_answer answer = kit_create(self->catalog, &command);
    ASSERT(answer.status == STATUS_OK);
}

// --- Looking

enum catalog_node_state world_state_of(const struct world *self, uint32_t node) {
    return catalog_node(self->catalog, (struct node_id){node})->state;
}

uint32_t world_voters(const struct world *self, uint64_t shard) {
    const struct shard_descriptor *at = catalog_shard(self->catalog, (struct shard_id){shard});
    uint32_t voters = 0;
    for (uint32_t i = 0; i < at->replica_count; i++) {
        voters |= at->replicas[i].role == SHARD_VOTER ? 1U << at->replicas[i].node.v : 0;
    }
    return voters;
}

uint32_t world_holds(const struct world *self, uint32_t node) {
    uint32_t count = 0;
    for (uint32_t i = 1; i < catalog_shard_count(self->catalog); i++) {
        count +=
            shard_descriptor_has_node(catalog_shard_at(self->catalog, i), (struct node_id){node});
    }
    return count;
}

uint32_t world_leads(const struct world *self, uint32_t node) {
    uint32_t count = 0;
    for (uint32_t i = CATALOG_FIRST_DATA_SHARD; i < WORLD_SHARDS_MAX; i++) {
        count += self->shards[i].leader == node;
    }
    return count;
}

static void add_text(void *ctx, const char *text) {
    struct world *self = ctx;
    const size_t size = strlen(self->text);
    (void)snprintf(self->text + size, sizeof(self->text) - size, "%s\n", text);
}

static bool add_difference(void *ctx, const struct operations_difference *difference) {
    add_text(ctx, difference->why);
    return true;
}

bool world_says(struct world *self, enum operations_subject subject, uint64_t id,
                const char *words) {
    self->text[0] = '\0';
    operations_explain(self->nodes[self->driver].operations, subject, id,
                       &(struct operations_listener){self, add_difference, add_text, NULL});
    return strstr(self->text, words) != NULL;
}

static void ignore_text(void *ctx, const char *text) {
    (void)ctx, (void)text;
}

static void count_text(void *ctx, const char *text) {
    (void)text;
    (*(uint32_t *)ctx)++;
}

uint32_t world_blockers(struct world *self, uint32_t node, enum catalog_node_state to) {
    const struct catalog_set_state order = order_of(self, node, to);
    uint32_t count = 0;
    operations_preview(self->nodes[self->driver].operations, &order,
                       &(struct operations_listener){&count, NULL, ignore_text, count_text});
    return count;
}

// --- A second

static bool is_up(const struct world *self, uint32_t node) {
    return self->nodes[node].operations != NULL && !self->nodes[node].down;
}

static bool are_linked(const struct world *self, uint32_t a, uint32_t b) {
    return self->nodes[a].deaf_to != b && self->nodes[b].deaf_to != a;
}

static struct node_id leader_of(void *ctx, struct shard_id shard, uint64_t *out_term) {
    const struct world_node *node = ctx;
    *out_term = node->world->shards[shard.v].term;
    return (struct node_id){node->world->shards[shard.v].leader};
}

static bool hand_over(void *ctx, struct shard_id shard, struct node_id to) {
    struct world *self = ((struct world_node *)ctx)->world;
    if (!is_up(self, to.v)) { return false; }
    self->shards[shard.v].leader = to.v;
    self->shards[shard.v].term++;
    self->handovers++;
    return true;
}

static uint64_t round_trip_ns(void *ctx, struct node_id to) {
    const struct world_node *node = ctx;
    const struct world *self = node->world;
    const struct node_id from = {(uint32_t)(node - self->nodes)};
    const struct catalog_node *own = catalog_node(self->catalog, from);
    return own == NULL || strcmp(own->region, catalog_node(self->catalog, to)->region) == 0
               ? 0
               : self->region_trip_ms * MS;
}

static void measure(struct world *self, uint32_t id) {
    struct operations_second second = {.start_ns = self->now_ns - SECOND};
    double followed = 0;
    for (uint32_t i = 0; i < WORLD_SHARDS_MAX; i++) {
        const double commits = self->shards[i].rate * self->shards[i].commit_percent / 100.0;
        if (self->shards[i].leader != id) {
            if (commits > 0 && (world_voters(self, i) >> id & 1) != 0) { followed += commits; }
            continue;
        }
        struct operations *operations = self->nodes[id].operations;
        const double prepares = self->shards[i].rate * self->shards[i].prepare_percent / 100.0;
        operations_count(operations, (struct shard_id){i}, HEAT_OTHER_PREPARE, prepares);
        operations_count(operations, (struct shard_id){i}, HEAT_COMMIT, commits);
        operations_count(operations, (struct shard_id){i}, HEAT_READ,
                         self->shards[i].rate - prepares - commits);
        second.requests += self->shards[i].rate;
    }
    second.busy_ns = second.requests * MS / 10 + self->nodes[id].other_percent * SECOND / 100;
    second.busy_ns += (uint64_t)(followed * MS / 20);
    operations_measure(self->nodes[id].operations, &second);
}

static void beat(struct world *self, uint32_t id) {
    struct operations_heartbeat heartbeat = {.health = self->nodes[id].health};
    heartbeat.health.leads = world_leads(self, id);
    heartbeat.health.movable = heartbeat.health.leads;
    for (uint32_t other = 1; other <= WORLD_NODES_MAX; other++) {
        const uint64_t heard_ns = self->nodes[other].heard_ns;
        if (heard_ns == 0 || !are_linked(self, id, other)) { continue; }
        heartbeat.heard[heartbeat.heard_count++] =
            (struct operations_heard){{other}, (uint32_t)((self->now_ns - heard_ns) / MS)};
    }
    for (uint32_t i = 0; i < WORLD_SHARDS_MAX && heartbeat.size_count < OPERATIONS_SIZES_MAX; i++) {
        const struct shard_descriptor *shard = catalog_shard(self->catalog, (struct shard_id){i});
        if (self->shards[i].leader != id || shard == NULL || self->shards[i].unreported) {
            continue;
        }
        heartbeat.sizes[heartbeat.size_count++] =
            (struct operations_size){{i},
                                     self->shards[i].mib,
                                     .size = (uint64_t)self->shards[i].mib << 20,
                                     .epoch = shard->epoch,
                                     .awaits_split = self->shards[i].awaits_split};
        if (operations_needs_partner(self->nodes[id].operations, shard->id)) {
            heartbeat.sizes[heartbeat.size_count - 1].partner.v = self->shards[i].partner;
        }
    }
    operations_report_load(self->nodes[id].operations, &heartbeat);
    operations_add_refusals(self->nodes[id].operations, &heartbeat);
    struct command message;
    struct operations_heartbeat heard;
    operations_heartbeat_encode(begin(&message), &heartbeat);
    const enum status st = operations_heartbeat_decode(buf_slice(&message.bytes), &heard);
    ASSERT(st == STATUS_OK);
    buf_deinit(&message.bytes);
    for (uint32_t to = 1; to <= WORLD_NODES_MAX; to++) {
        if (!is_up(self, to) || !are_linked(self, id, to)) { continue; }
        operations_hear(self->nodes[to].operations, (struct node_id){id}, &heard, self->now_ns);
    }
}

static void carry_out(struct world *self, const struct shard_descriptor *shard) {
    struct catalog_report_shard report = {.shard = shard->id, .config_epoch = shard->config_epoch};
    struct world_shard *state = &self->shards[shard->id.v];
    uint32_t added = 0;
    uint32_t newcomer = 0;
    if (shard->target_count == 0 || ++self->shards[shard->id.v].waited < MOVE_S) { return; }
    if (self->shards[shard->id.v].is_stuck && !shard_descriptor_is_reached(shard)) { return; }
    report.config_epoch += !shard_descriptor_is_reached(shard);
    for (; report.replica_count < shard->target_count; report.replica_count++) {
        const struct shard_target *target = &shard->targets[report.replica_count];
        const struct shard_replica *held = shard_descriptor_replica(shard, target->node);
        if (held == NULL && !is_up(self, target->node.v)) { return; }
        if (held == NULL && target->role == SHARD_VOTER) { newcomer = target->node.v; }
        added += held == NULL && !shard_id_equal(shard->id, SHARD_CATALOG);
        report.replicas[report.replica_count] =
            (struct shard_replica){target->node, target->role,
                                   held != NULL ? held->incarnation : report.config_epoch, false};
    }
    if (newcomer != 0 && is_up(self, state->leader) &&
        shard_descriptor_target(shard, (struct node_id){state->leader}) == NULL) {
        struct shard_target successors[SHARD_REPLICAS_MAX];
        operations_sort_successors(self->nodes[state->leader].operations, shard, successors);
        const struct shard_target *next = successors;
        while (next->role != SHARD_VOTER || !is_up(self, next->node.v)) {
            next++;
        }
        state->leader = next->node.v;
        state->term++;
    }
    self->moves += added;
    self->shards[shard->id.v].waited = 0;
    const struct kit_answer answer = kit_report(self->catalog, &report);
    ASSERT(answer.status == STATUS_OK);
}

static void elect(struct world *self, const struct shard_descriptor *shard) {
    struct world_shard *state = &self->shards[shard->id.v];
    const uint32_t voters = world_voters(self, shard->id.v);
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if ((voters >> state->leader & 1) != 0 && is_up(self, state->leader)) { return; }
        state->leader = shard->replicas[i].node.v;
        state->term++;
    }
}

static void follow(struct world *self) {
    struct command delta;
    if (catalog_version(self->copy) == catalog_version(self->catalog)) { return; }
    catalog_encode_delta(self->catalog, catalog_version(self->copy), begin(&delta));
    const enum status st = catalog_apply_delta(self->copy, buf_slice(&delta.bytes));
    ASSERT(st == STATUS_OK && catalog_digest(self->copy) == catalog_digest(self->catalog));
    buf_deinit(&delta.bytes);
    catalog_check(self->catalog);
}

static void second(struct world *self) {
    self->now_ns += SECOND;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        carry_out(self, catalog_shard_at(self->catalog, i));
        elect(self, catalog_shard_at(self->catalog, i));
        const struct shard_id id = catalog_shard_at(self->catalog, i)->id;
        shard_map_note_leader(catalog_shard_map(self->catalog), id,
                              (struct node_id){self->shards[id.v].leader}, self->shards[id.v].term);
    }
    for (uint32_t id = 1; id <= WORLD_NODES_MAX; id++) {
        if (is_up(self, id)) { self->nodes[id].heard_ns = self->now_ns; }
    }
    for (uint32_t id = 1; id <= WORLD_NODES_MAX; id++) {
        if (is_up(self, id)) { beat(self, id); }
    }
    for (uint32_t id = 1; id <= WORLD_NODES_MAX; id++) {
        const struct operations_replicas replicas = {&self->nodes[id], leader_of, hand_over, NULL,
                                                     round_trip_ns};
        if (!is_up(self, id)) { continue; }
        operations_look(self->nodes[id].operations, &replicas, self->now_ns);
        measure(self, id);
        operations_lead(self->nodes[id].operations, &replicas);
    }
    operations_reconcile(self->nodes[self->driver].operations, &self->orders);
    self->orders.states.since.v = self->now_ns;
    const enum status st = self->orders.states.count > 0 ? world_order(self, &self->orders.states)
                                                         : world_steer(self, &self->orders.steer);
    ASSERT(st == STATUS_OK);
    follow(self);
}

void world_run(struct world *self, uint32_t seconds) {
    for (uint32_t i = 0; i < seconds; i++) {
        second(self);
    }
}
