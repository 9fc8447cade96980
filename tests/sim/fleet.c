// SPDX-License-Identifier: Apache-2.0
// The worlds of the swarm have five nodes, and judges that know one keyspace and no loss. A fleet
// has no judges: its user states what must hold.
#include "tests/sim/fleet.h"

#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "storage/engine/write_buffer.h"
#include "tests/sim/disk/sim_engine.h"

#include <stdio.h>
#include <string.h>

#define MS UINT64_C(1000000)
enum { CALL_MS = 3000, FLUSH_MS = 1000, BUF_SIZE_MAX = 1 << 20, CALLS_MAX = 256 };

struct fleet_letter {
    uint32_t from;
    uint32_t to;
    enum peer_message_type type;
    struct bytes *body;
    uint64_t due_ns;
};

uint32_t fleet_version = CLUSTER_VERSION_MAX;

// --- What a node finds around it ---

static uint64_t env_clock(void *ctx) {
    return ((struct fleet_node *)ctx)->fleet->now_ns;
}

uint64_t fleet_true_time_us(const struct fleet *self) {
    return UINT64_C(1795000000000000) + self->now_ns / 1000;
}

static uint64_t env_wall(void *ctx) {
    const struct fleet_node *self = ctx;
    return fleet_true_time_us(self->fleet) + (uint64_t)self->wall_offset_us;
}

static uint64_t env_bits(void *ctx) {
    struct fleet_node *self = ctx;
    return hash64_u64(++self->random);
}

static void env_post(void *ctx, struct node_id peer, enum peer_message_type type,
                     struct slice body) {
    const struct fleet_node *self = ctx;
    struct fleet *fleet = self->fleet;
    if (fleet->drops != NULL && fleet->drops(type, body)) { return; }
    if (fleet->letter_count == fleet->letter_capacity) {
        fleet->letter_capacity = 2 * fleet->letter_capacity + 64;
        fleet->letters =
            mem_realloc(fleet->letters, fleet->letter_capacity * sizeof(*fleet->letters));
    }
    fleet->letters[fleet->letter_count++] = (struct fleet_letter){
        self->id.v, peer.v, type, bytes_copy(body), fleet->now_ns + self->delay_ms * MS};
    fleet->sent[type] += body.size;
}

static void write_log(void *ctx, struct raftlog_group *group) {
    struct fleet_node *self = ctx;
    const struct fleet *fleet = self->fleet;
    if (self->held == NULL) {
        const bool is_timed = self->sync_ms > 0 && self->core != NULL;
        self->synced_ns = is_timed ? fleet->now_ns + (uint64_t)self->sync_ms * MS : 0;
        if (is_timed) { node_core_on_sync_started(self->core); }
    }
    self->held = self->holds_sync || fleet->now_ns < self->synced_ns ? group : NULL;
    if (self->held != NULL) { return; }
    raftlog_group_write(group);
    if (self->synced_ns != 0) { node_core_on_sync_finished(self->core); }
    raftlog_group_done(self->log, group);
    self->touched = true;
}

static void log_durable(void *ctx, const struct log_completion *items, uint32_t count) {
    node_core_on_durable(((struct fleet_node *)ctx)->core, items, count);
}

// --- Nodes ---

static struct catalog_node describe(const struct fleet *self, uint32_t id) {
    struct catalog_node node = {.id = {id}, .incarnation = id, .state = CATALOG_NODE_LIVE};
    const uint32_t machine = self->machines[id] != 0 ? self->machines[id] : id;
    (void)snprintf(node.peer_address, sizeof(node.peer_address), "n%u:1", machine);
    (void)snprintf(node.rpc_address, sizeof(node.rpc_address), "n%u:2", id);
    if (self->hosts[id] != 0) {
        (void)snprintf(node.host, sizeof(node.host), "n%u", self->hosts[id]);
    }
    if (self->far_from != 0 && id >= self->far_from) { memcpy(node.region, "far", sizeof("far")); }
    if (self->region_size != 0 && id > self->founders) {
        (void)snprintf(node.region, sizeof(node.region), "r%u",
                       (id - self->founders - 1) / self->region_size);
    }
    return node;
}

void fleet_start(struct fleet *self, uint32_t node) {
    struct fleet_node *at = &self->nodes[node];
    const struct raftlog_config log = {.engine = at->log_engine,
                                       .writer = {at, write_log},
                                       .durable = log_durable,
                                       .durable_ctx = at};
    enum status st = raftlog_open(&log, &at->log, NULL);
    ASSERT(st == STATUS_OK);
    struct node_core_config config;
    node_core_config_defaults(&config);
    config.self = describe(self, node);
    config.boot = ++at->boot;
    config.member_count = self->founders;
    for (uint32_t i = 0; i < self->founders; i++) {
        config.members[i].v = i + 1;
    }
    config.founded_version = config.cluster_version =
        node == self->late_node ? CLUSTER_VERSION_MIN : fleet_version;
    if (at->versions.known != 0) {
        config.cluster_version = at->versions.known;
        config.needed_version = at->versions.needed;
    }
    config.env = &at->env;
    config.clock_floor = at->mark;
    config.rebuild = at->rebuild;
    at->buffer =
        self->table_size > 0 ? write_buffer_create(at->data_engine, self->table_size) : NULL;
    config.data = at->buffer != NULL ? at->buffer : at->data_engine;
    config.log = at->log;
    if (self->trim_lag_max != 0) { config.trim_lag_max = self->trim_lag_max; }
    if (self->digests_off) { config.digest_interval_ns = 0; }
    config.homes = self->home_limits;
    config.calls_max = config.served_max = config.txns_max = config.recoveries_max = CALLS_MAX;
    if (self->configure != NULL) { self->configure(&config); }
    st = node_core_create(&config, &at->core, NULL);
    ASSERT(st == STATUS_OK);
    at->touched = true;
}

void fleet_stop(struct fleet *self, uint32_t node) {
    struct fleet_node *at = &self->nodes[node];
    node_core_destroy(at->core);
    raftlog_destroy(at->log);
    at->core = NULL;
    at->held = NULL;
    if (at->buffer != NULL) { write_buffer_discard(at->buffer); }
    sim_engine_crash_at(at->data_engine, sim_engine_durable(at->data_engine));
}

void fleet_replace_data(struct fleet *self, uint32_t node) {
    struct fleet_node *at = &self->nodes[node];
    struct engine *data = sim_engine_create(&(struct sim_engine_options){0, true});
    const enum status st = node_data_repair_begin(data, at->log);
    ASSERT(st == STATUS_OK);
    sim_engine_make_durable(data, sim_engine_sequence(data));
    fleet_stop(self, node);
    engine_close(at->data_engine);
    at->data_engine = data;
    fleet_start(self, node);
}

static uint32_t add(struct fleet *self, uint32_t through) {
    ASSERT(self->count < FLEET_IDS_MAX);
    struct fleet_node *node = &self->nodes[++self->count];
    *node = (struct fleet_node){
        self, {self->count}, .flushes = true, .random = (uint64_t)self->count << 40};
    node->env = (struct env){node, env_clock, env_wall, env_bits, env_post, NULL, NULL, NULL};
    node->rebuild = self->nodes[through].rebuild;
    node->versions = self->nodes[through].versions;
    node->log_engine = sim_engine_create(&(struct sim_engine_options){0, false});
    node->data_engine = sim_engine_create(&(struct sim_engine_options){0, true});
    fleet_start(self, self->count);
    return self->count;
}

struct fleet *fleet_create(uint32_t founders) {
    struct fleet *self = mem_alloc(sizeof(*self));
    self->now_ns = 1000 * MS;
    self->founders = founders;
    buf_init(&self->payload, BUF_SIZE_MAX);
    buf_init(&self->answer, BUF_SIZE_MAX);
    while (self->count < founders) {
        (void)add(self, 0);
    }
    fleet_run(self, CALL_MS);
    return self;
}

void fleet_destroy(struct fleet *self) {
    for (uint32_t id = 1; id <= self->count; id++) {
        if (self->nodes[id].fleet == NULL) { continue; }
        if (self->nodes[id].core != NULL) { fleet_stop(self, id); }
        engine_close(self->nodes[id].log_engine);
        engine_close(self->nodes[id].data_engine);
    }
    for (uint32_t i = 0; i < self->letter_count; i++) {
        bytes_unref(self->letters[i].body);
    }
    mem_free(self->letters);
    buf_deinit(&self->payload);
    buf_deinit(&self->answer);
    mem_free(self);
}

struct catalog *fleet_catalog(struct fleet *self, uint32_t node) {
    return node_core_catalog(self->nodes[node].core);
}

struct replica *fleet_replica(struct fleet *self, uint32_t node, uint64_t shard) {
    struct node_core *core = self->nodes[node].core;
    return core != NULL ? replica_table_find(node_core_table(core), (struct shard_id){shard})
                        : NULL;
}

// --- Time ---

static uint64_t cpu_ns(const struct fleet *self) {
    return self->cpu_ns != NULL ? self->cpu_ns() : 0;
}

static bool is_for_shard(struct fleet_letter letter, uint64_t shard) {
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(letter.body));
    return letter.type == PEER_RAFT && codec_get_varint(&r) == shard;
}

static bool is_blocked(const struct fleet_node *to, struct fleet_letter letter) {
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(letter.body));
    const bool forwarded = letter.type == PEER_DETOUR || letter.type == PEER_DETOUR_URGENT;
    return to->deaf_to == letter.from || (forwarded && to->deaf_to == codec_get_u32(&r)) ||
           (letter.from < 32 && (to->broken_links >> letter.from & 1) != 0);
}

static void deliver(struct fleet *self, struct fleet_letter letter) {
    struct fleet_node *to = &self->nodes[letter.to];
    if (to->core != NULL && to->side == self->nodes[letter.from].side && !is_blocked(to, letter) &&
        !is_for_shard(letter, to->deaf_to_shard)) {
        const uint64_t begun_ns = cpu_ns(self);
        const enum status st =
            node_core_on_message(to->core, (struct node_id){letter.from}, letter.type, letter.body,
                                 bytes_slice(letter.body));
        ASSERT(st == STATUS_OK);
        to->touched = true;
        to->cpu_ns += cpu_ns(self) - begun_ns;
    }
    bytes_unref(letter.body);
}

static void write_tables(struct engine *buffer, enum write_buffer_state from) {
    while (buffer != NULL && write_buffer_state(buffer) >= from) {
        write_buffer_write_oldest(buffer);
    }
}

static void turn(struct fleet *self, struct fleet_node *node) {
    const uint64_t begun_ns = cpu_ns(self);
    if (node->held != NULL) { write_log(node, node->held); }
    const bool flush_due = self->now_ns / MS % FLUSH_MS == 0 || node_core_flush_wanted(node->core);
    write_tables(node->buffer, WRITE_BUFFER_READY);
    if (node->flushes && flush_due) {
        const bool begun = node_core_flush_begin(node->core);
        write_tables(node->buffer, WRITE_BUFFER_FILLING);
        sim_engine_make_durable(node->data_engine, sim_engine_sequence(node->data_engine));
        if (begun) { node_core_flush_done(node->core, true); }
    }
    struct node_versions wanted;
    if (node->versions.known != 0 && !node->holds_versions &&
        node_core_versions_wanted(node->core, &wanted)) {
        node->versions = wanted;
        node_core_versions_kept(node->core, wanted);
        node->touched = true;
    }
    const bool due = node_core_deadline_ns(node->core) <= self->now_ns;
    if (due) { node_core_on_time(node->core); }
    if (due && node_core_clock_wanted(node->core, &node->mark)) {
        node_core_clock_kept(node->core, node->mark);
    }
    if (due || node->touched) {
        node->touched = false;
        node_core_turn(node->core);
    }
    node->cpu_ns += cpu_ns(self) - begun_ns;
}

void fleet_run(struct fleet *self, uint32_t ms) {
    for (uint32_t passed = 0; passed < ms; passed += FLEET_STEP_MS) {
        self->now_ns += FLEET_STEP_MS * MS;
        const uint32_t count = self->letter_count;
        uint32_t kept = 0;
        for (uint32_t i = 0; i < self->letter_count; i++) {
            if (i < count && self->letters[i].due_ns < self->now_ns) {
                deliver(self, self->letters[i]);
            } else {
                self->letters[kept++] = self->letters[i];
            }
        }
        self->letter_count = kept;
        for (uint32_t id = 1; id <= self->count; id++) {
            if (self->nodes[id].core != NULL) { turn(self, &self->nodes[id]); }
        }
    }
}

// --- Calls ---

struct fleet_call {
    struct router_call call;  // first
    struct fleet *fleet;
    bool ended;
    enum status status;
};

static void on_done(struct router_call *call, const struct router_result *result) {
    struct fleet_call *self = (struct fleet_call *)call;
    self->ended = true;
    buf_reset(&self->fleet->answer);
    self->status = buf_append(&self->fleet->answer, result->payload);
    if (self->status == STATUS_OK) { self->status = result->status; }
}

static enum status call_span(struct fleet *self, uint32_t through, enum command_kind kind,
                             struct slice key, struct slice key_high) {
    struct fleet_call made = {{kind, key, .key_high = key_high,
                               .payload = buf_slice(&self->payload),
                               .deadline_ns = self->now_ns + CALL_MS * MS, .done = on_done},
                              .fleet = self};
    gateway_start(node_core_gateway(self->nodes[through].core), &made.call);
    self->nodes[through].touched = true;
    while (!made.ended) {
        fleet_run(self, FLEET_STEP_MS);
    }
    return made.status;
}

enum status fleet_call(struct fleet *self, uint32_t through, enum command_kind kind,
                       struct slice key) {
    return call_span(self, through, kind, key, SLICE_EMPTY);
}

bool fleet_is_snapshot(enum peer_message_type type, struct slice body) {
    (void)body;
    return type == PEER_SNAPSHOT;
}

struct codec_writer fleet_writer(struct fleet *self) {
    struct codec_writer w;
    buf_reset(&self->payload);
    codec_writer_init(&w, &self->payload);
    return w;
}

enum status fleet_order(struct fleet *self, uint32_t through) {
    return fleet_call(self, through, COMMAND_CATALOG, SLICE_EMPTY);
}

uint32_t fleet_join(struct fleet *self, uint32_t through) {
    const uint32_t first_new = catalog_node_next(fleet_catalog(self, through));
    if (first_new > self->count) { self->count = first_new - 1; }
    struct catalog_register_node command = {describe(self, self->count + 1)};
    struct codec_writer w = fleet_writer(self);
    command.node.id.v = 0;
    catalog_register_node_encode(&w, &command);
    return fleet_order(self, through) == STATUS_OK ? add(self, through) : 0;
}

struct shard_id fleet_take_shard_id(struct fleet *self, uint32_t through) {
    struct codec_writer w = fleet_writer(self);
    catalog_take_id_encode(&w);
    struct catalog_result result = {0};
    enum status st = fleet_order(self, through);
    if (st == STATUS_OK) { st = catalog_result_decode(buf_slice(&self->answer), &result); }
    ASSERT(st == STATUS_OK);
    return (struct shard_id){result.id};
}

enum status fleet_keyspace(struct fleet *self, const char *name, uint32_t shards) {
    struct catalog_create_keyspace command = {.shard_count = shards};
    struct codec_writer w = fleet_writer(self);
    (void)snprintf(command.name, sizeof(command.name), "%s", name);
    catalog_create_keyspace_encode(&w, &command);
    return fleet_order(self, 1);
}

enum status fleet_put(struct fleet *self, uint32_t through, struct slice key, uint64_t value) {
    const struct command_mutation put = {
        .kind = COMMAND_PUT, .key = key, .value = slice_make(&value, sizeof(value))};
    struct command_commit commit = {.mutation_count = 1, .mutations = &put};
    struct codec_writer w = fleet_writer(self);
    codec_store_u64(commit.txn.v, ++self->txn_count);
    command_commit_encode(&w, &commit);
    return fleet_call(self, through, COMMAND_COMMIT, key);
}

enum status fleet_put_pair(struct fleet *self, uint32_t through, struct slice low,
                           struct slice high, struct slice value) {
    const struct command_mutation puts[] = {{.kind = COMMAND_PUT, .key = low, .value = value},
                                            {.kind = COMMAND_PUT, .key = high, .value = value}};
    struct command_commit commit = {.mutation_count = 2, .mutations = puts};
    struct codec_writer w = fleet_writer(self);
    codec_store_u64(commit.txn.v, ++self->txn_count);
    command_commit_encode(&w, &commit);
    return call_span(self, through, COMMAND_COMMIT, low, high);
}

uint64_t fleet_get(struct fleet *self, uint32_t through, struct slice key) {
    return fleet_get_at(self, through, key,
                        (struct command_snapshot){.consistency = COMMAND_STRONG});
}

uint64_t fleet_get_at(struct fleet *self, uint32_t through, struct slice key,
                      struct command_snapshot snapshot) {
    struct codec_writer w = fleet_writer(self);
    command_read_encode(&w,
                        &(struct command_read){.snapshot = snapshot, .key_count = 1, .keys = &key});
    if (fleet_call(self, through, COMMAND_READ, key) != STATUS_OK) { return UINT64_MAX; }
    struct codec_reader r;
    struct command_row row = {0};
    uint64_t value = 0;
    codec_reader_init(&r, buf_slice(&self->answer));
    const enum status st = command_read_row_decode(&r, &row);
    ASSERT(st == STATUS_OK);
    if (row.found) { memcpy(&value, row.value.data, sizeof(value)); }
    return value;
}

void fleet_corrupt_entry(struct fleet *self, uint32_t node, uint64_t shard, uint64_t index) {
    ASSERT(shard <= UINT8_MAX);
    ASSERT(index <= UINT16_MAX);
    const uint8_t key[17] = {[7] = (uint8_t)shard, 3, [15] = (uint8_t)(index >> 8), (uint8_t)index};
    const enum status st = sim_engine_overwrite(self->nodes[node].log_engine, ENGINE_LOG,
                                                slice_make(key, sizeof(key)), SLICE_LITERAL(""));
    ASSERT(st == STATUS_OK);
}

void fleet_damage_stored_catalog(struct fleet *self, uint32_t node) {
    struct engine *engine = self->nodes[node].data_engine;
    struct engine_batch *batch = engine_batch_create(engine);
    engine_put(batch, ENGINE_LOCAL, SLICE_LITERAL("\xC4"), SLICE_LITERAL("damaged"));
    const enum status st = engine_write(engine, batch, false);
    ASSERT(st == STATUS_OK);
    engine_batch_destroy(batch);
}
