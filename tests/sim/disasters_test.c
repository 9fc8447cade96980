// SPDX-License-Identifier: Apache-2.0
// Seeded disasters that lose commits, which the checkers of the simulator cannot follow. A seed
// draws a history of writes, splits, merges, moves, crashes and lagging nodes, loses some nodes,
// and recovers the shards or the cluster while writes and faults continue. Then each key must hold
// what the plan said, and no less than any survivor had.
//
//   disasters_test A..B    LIGHTCONE_SEEDS overrides the range; a single seed prints its log
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/node_operations.h"
#include "controlplane/operations/operations_explain.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"
#include "storage/mvcc/mvcc.h"
#include "tests/sim/fleet_recovery.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CALL_NS UINT64_C(1000000000)
#define REQUIRE(condition, ...) \
    if (!(condition)) {         \
        print_state();          \
        FATAL(__VA_ARGS__);     \
    }
enum { KEYS = 12, KEY_SIZE = 6, WRITERS = 3, WRITES_MAX = 1 << 14, NODES_MAX = 7, SECOND = 1000 };
enum { STEP_MS = 25, PATIENCE_MS = 90 * SECOND, PAYLOAD_SIZE_MAX = 1024, WHY_SIZE = 512 };

// Its value is its position in the history, plus one.
struct write {
    uint32_t keys[2];         // equal for a write to one key
    struct hlc_ts committed;  // zero unless it was acknowledged
    bool after_disaster;
};

struct writer {
    struct router_call call;  // first
    struct buf payload;
    struct write *write;  // NULL while it is idle
};

// What the recovery has said of a key, and what the survivors had of it.
struct promise {
    enum node_fate fate;
    struct hlc_ts complete_until;
    uint64_t held;  // the latest value that a survivor had applied, plus one; 0 = none held the key
};

static struct run {
    struct fleet *fleet;
    struct prng prng;
    uint32_t nodes;
    struct write writes[WRITES_MAX];
    uint32_t write_count;
    struct writer writers[WRITERS];
    bool writing;
    struct node_split_call split;
    bool splitting;
    struct catalog_gone gone;
    struct promise promises[KEYS];
    struct hlc_ts complete_until;  // of the keyspace
    bool has_lost;
} run;

static struct { uint32_t shards, clusters, reshaped, donated, revived, lost; } reached;

static uint32_t below(uint32_t bound) {
    return (uint32_t)prng_below(&run.prng, bound);
}

static struct slice key(uint32_t index) {
    static uint8_t keys[KEYS][KEY_SIZE];
    memcpy(keys[index], (uint8_t[]){0, 0, 0, 1, (uint8_t)(10 + 20 * index), 1}, KEY_SIZE);
    return slice_make(keys[index], KEY_SIZE);
}

static struct node_core *core(uint32_t node) {
    return run.fleet->nodes[node].core;
}

static uint32_t running_node(void) {
    for (;;) {
        const uint32_t node = 1 + below(run.nodes);
        if (core(node) != NULL) { return node; }
    }
}

static void print_shard(const struct shard_descriptor *shard) {
    const struct slice ends[] = {bytes_slice(shard->start), bytes_slice(shard->end)};
    (void)fprintf(stderr, "shard %" PRIu64 " keys", shard->id.v);
    for (uint32_t i = 0; i < 2; i++) {
        (void)fprintf(stderr, " %u",
                      ends[i].size > SHARD_KEYSPACE_PREFIX_SIZE
                          ? ends[i].data[SHARD_KEYSPACE_PREFIX_SIZE]
                          : 256 * i);
    }
    (void)fprintf(stderr, " epoch %" PRIu64 " config %" PRIu64 " merge %d on", shard->epoch,
                  shard->config_epoch, (int)shard->merge);
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        (void)fprintf(stderr, " %u%s", shard->replicas[i].node.v,
                      shard->replicas[i].role == SHARD_VOTER ? "" : "L");
    }
    for (uint32_t i = 0; i < shard->target_count; i++) {
        (void)fprintf(stderr, " >%u", shard->targets[i].node.v);
    }
    (void)fputc('\n', stderr);
}

// Prints one catalog and the replicas of the original nodes.
static void print_state(void) {
    const struct catalog *catalog = NULL;
    for (uint32_t node = 1; node <= run.nodes; node++) {
        if (core(node) == NULL) { continue; }
        const struct replica_table *table = node_core_table(core(node));
        catalog = fleet_catalog(run.fleet, node);
        for (uint32_t i = 0; i < replica_table_count(table); i++) {
            struct replica_frontiers f;
            replica_frontiers(replica_table_at(table, i), &f);
            (void)fprintf(stderr, "node %u: health %d role %d applied %" PRIu64 " of %" PRIu64 " ",
                          node, (int)f.health, (int)f.role, f.applied, f.last);
            print_shard(replica_descriptor(replica_table_at(table, i)));
        }
    }
    for (uint32_t i = 0; catalog != NULL && i < catalog_shard_count(catalog); i++) {
        print_shard(catalog_shard_at(catalog, i));
    }
}

// --- Writes ---

static void on_written(struct router_call *call, const struct router_result *result) {
    struct writer *self = (struct writer *)call;
    if (result->status == STATUS_OK) { self->write->committed = result->certificate.timestamp; }
    self->write = NULL;
}

static void start_write(struct writer *self) {
    const uint32_t first = below(KEYS);
    const uint32_t second = below(4) == 0 ? first + below(KEYS - first) : first;
    const uint64_t value = ++run.write_count;
    const struct command_mutation puts[] = {
        {.kind = COMMAND_PUT, .key = key(first), .value = slice_make(&value, sizeof(value))},
        {.kind = COMMAND_PUT, .key = key(second), .value = slice_make(&value, sizeof(value))}};
    struct command_commit commit = {
        .txn = {{[15] = 1}}, .mutation_count = first == second ? 1 : 2, .mutations = puts};
    codec_store_u64(commit.txn.v, value);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_commit_encode(&w, &commit);
    self->write = &run.writes[value - 1];
    *self->write = (struct write){{first, second}, .after_disaster = run.gone.count > 0};
    self->call = (struct router_call){COMMAND_COMMIT,
                                      key(first),
                                      key(second),
                                      .payload = buf_slice(&self->payload),
                                      .deadline_ns = run.fleet->now_ns + CALL_NS,
                                      .done = on_written};
    const uint32_t node = running_node();
    gateway_start(node_core_gateway(core(node)), &self->call);
    run.fleet->nodes[node].touched = true;
}

static void pass(uint32_t ms) {
    for (uint32_t passed = 0; passed < ms; passed += STEP_MS) {
        struct writer *writer = &run.writers[below(WRITERS)];
        // Few writes follow the disaster, so that most keys show what it has left.
        if (run.writing && writer->write == NULL && run.write_count < WRITES_MAX &&
            below(run.gone.count > 0 ? 60 : 2) == 0) {
            start_write(writer);
        }
        fleet_run(run.fleet, FLEET_STEP_MS * (1 + below(2 * STEP_MS / FLEET_STEP_MS - 1)));
    }
}

// --- The history ---

static void on_split(struct node_split_call *call, enum status status,
                     const struct command_split *answer, struct slice text) {
    (void)call, (void)status, (void)answer, (void)text;
    run.splitting = false;
}

static void split(uint32_t through) {
    if (run.splitting) { return; }
    run.splitting = true;
    run.split = (struct node_split_call){
        key(below(KEYS)), .deadline_ns = run.fleet->now_ns + CALL_NS, .done = on_split};
    node_core_split(core(through), &run.split);
}

static void merge_or_move(uint32_t through, bool merges) {
    const struct shard_descriptor *shard =
        catalog_shard_holding(fleet_catalog(run.fleet, through), key(below(KEYS)));
    if (shard == NULL) { return; }
    struct catalog_place_shard place = {shard->id, shard->config_epoch,
                                        .target_count = 3 + below(2)};
    for (uint32_t i = 0, first = below(run.nodes); i < place.target_count; i++) {
        place.targets[i] = (struct shard_target){{1 + (first + i) % run.nodes},
                                                 i < 3 ? SHARD_VOTER : SHARD_LEARNER};
    }
    struct codec_writer w = fleet_writer(run.fleet);
    if (merges) {
        catalog_plan_merge_encode(&w, shard->id, shard->epoch);
    } else {
        catalog_place_shard_encode(&w, &place);
    }
    (void)fleet_order(run.fleet, through);
}

static void crash(uint32_t node) {
    fleet_stop(run.fleet, node);
    fleet_start(run.fleet, node);
}

static void step(uint32_t away) {
    const uint32_t node = running_node();
    const uint32_t draw = below(12);
    const struct shard_descriptor *shard =
        catalog_shard_holding(fleet_catalog(run.fleet, node), key(below(KEYS)));
    if (draw < 4) {
        split(node);
    } else if (draw < 9) {
        merge_or_move(node, draw < 7);
    } else if (draw == 9) {
        run.fleet->nodes[node].deaf_to_shard =
            shard != NULL && below(3) > 0 ? shard->id.v : below(2);
    } else if (draw == 10) {
        run.fleet->nodes[node].flushes = below(2) == 0;
    } else if (away == 0) {
        crash(node);
    }
    pass(below(3) == 0 ? below(100) : below(1500));
}

static void found(void) {
    run.fleet = fleet_create(3);
    run.nodes = 4 + below(NODES_MAX - 3);
    struct codec_writer w = fleet_writer(run.fleet);
    catalog_set_encode(&w,
                       &(struct catalog_set){3,
                                             {{CATALOG_KEY_BALANCE, below(2)},
                                              {CATALOG_KEY_CATALOG_GROW_AFTER_MS, SECOND},
                                              {CATALOG_KEY_CATALOG_VOTERS_MAX, 3 + 2 * below(2)}}});
    REQUIRE(fleet_order(run.fleet, 1) == STATUS_OK, "cannot change the settings")
    while (run.fleet->count < run.nodes) {
        REQUIRE(fleet_join(run.fleet, 1) != 0, "a node cannot join")
    }
    fleet_run(run.fleet, SECOND);
    REQUIRE(fleet_keyspace(run.fleet, "some", 1 + below(4)) == STATUS_OK, "no keyspace")
    pass(2 * SECOND);
}

static void lose(uint32_t node) {
    fleet_stop(run.fleet, node);
    run.gone.nodes[run.gone.count++].v = node;
}

// Moves new halves apart, and loses the members of one shard. Only older copies of its keys remain.
static void scatter_and_lose_a_shard(void) {
    for (uint32_t i = 0; i < 6; i++) {
        if (i % 3 == 0) {
            split(running_node());
        } else {
            merge_or_move(running_node(), below(4) == 0);
        }
        pass(SECOND);
    }
    const struct shard_descriptor *shard = catalog_shard_holding(
        fleet_catalog(run.fleet, running_node()), key(KEYS / 2 + below(KEYS / 2)));
    if (shard == NULL) { return; }
    const struct shard_descriptor members = *shard;  // its catalog may be lost too
    for (uint32_t i = 0; i < members.replica_count && run.gone.count + 2 < run.nodes; i++) {
        if (core(members.replicas[i].node.v) != NULL) { lose(members.replicas[i].node.v); }
    }
}

static void note_what_is_held(uint32_t node) {
    const struct replica_table *table = node_core_table(core(node));
    for (uint32_t i = 0; i < replica_table_count(table); i++) {
        const struct replica *replica = replica_table_at(table, i);
        for (uint32_t k = 0; k < KEYS && replica_has_copy(replica); k++) {
            if (!shard_descriptor_contains(replica_descriptor(replica), key(k))) { continue; }
            struct mvcc_version version;
            const bool found = mvcc_read(apply_reader(node_core_apply(core(node))), key(k), HLC_MAX,
                                         &version) == STATUS_OK;
            const uint64_t held = 1 + (found ? codec_load_u64(version.value.data) : 0);
            if (held > run.promises[k].held) { run.promises[k].held = held; }
        }
    }
}

// The node that was away survives, with what it had when it stopped.
static void strike(uint32_t away) {
    const uint32_t count = below(2) == 0 ? 2 : 2 + below(run.nodes - 2);
    while (run.gone.count < count) {
        lose(running_node());
    }
    if (away != 0) {
        // It opens its replicas before it hears what has become of their shards.
        run.fleet->nodes[away].side = 1;
        fleet_start(run.fleet, away);
        fleet_run(run.fleet, 2 * FLEET_STEP_MS);
        note_what_is_held(away);
        run.fleet->nodes[away].side = 0;
    }
    for (uint32_t node = 1; node <= run.nodes; node++) {
        if (core(node) != NULL && below(3) == 0) { crash(node); }
        run.fleet->nodes[node].deaf_to_shard = 0;
        run.fleet->nodes[node].flushes = true;
    }
    pass(6 * SECOND);
}

// --- The recovery ---

static void note_plan(const struct fleet_plan *plan) {
    for (uint32_t k = 0; k < KEYS; k++) {
        const struct node_range *range = fleet_plan_range(plan, key(k));
        struct promise *promise = &run.promises[k];
        if (range == NULL || range->fate == NODE_FATE_INTACT) { continue; }
        promise->fate = range->fate;
        if (range->fate != NODE_FATE_RECOVERED) { continue; }
        promise->complete_until = range->copy->closed;
        run.complete_until = hlc_smaller(run.complete_until, range->copy->closed);
        reached.reshaped += range->epoch != range->copy->epoch;
        reached.donated += range->is_donated;
        reached.revived += shard_is_remnant(range->copy->shard);
    }
    run.has_lost |= fleet_plan_count(plan, NODE_FATE_LOST) > 0;
}

static void await_orders(uint32_t through) {
    for (uint32_t faults = below(3); faults > 0; faults--) {
        pass(below(2) * below(300));
        struct fleet_node *node = &run.fleet->nodes[below(2) == 0 ? through : running_node()];
        if (below(3) == 0) {
            node->side = 1;
            pass(below(4 * SECOND));
            node->side = 0;
        } else {
            crash(node->id.v);
        }
    }
    for (uint32_t ms = 0; !node_core_is_current(core(through)) || ms < SECOND ||
                          !fleet_is_recovered(run.fleet, through);
         ms += STEP_MS) {
        REQUIRE(ms < PATIENCE_MS, "an order is not carried out")
        pass(STEP_MS);
    }
}

// Returns whether the plan was carried out, or refused with these words.
static bool try_to_recover(struct shard_id shard, const char *needless) {
    static struct fleet_plan plan;
    const uint32_t through = running_node();
    const enum status st = fleet_plan(run.fleet, through, shard, &run.gone, &plan);
    const bool no_copy = strstr(plan.result.message, "no live node has") != NULL;
    const bool ordered = st == STATUS_OK && fleet_confirm(run.fleet, &plan) == STATUS_OK;
    // An order whose reply was lost may still take effect.
    if (st == STATUS_OK || no_copy) { note_plan(&plan); }
    fleet_plan_deinit(&plan);
    if (ordered) {
        *(shard_id_equal(shard, SHARD_CATALOG) ? &reached.clusters : &reached.shards) += 1;
        await_orders(through);
    }
    const bool done = ordered || no_copy || strstr(plan.result.message, needless) != NULL;
    if (!ordered) {
        LOG_WARN("recovery.refused", LOG_U64("shard", shard.v),
                 LOG_STR("why", plan.result.message));
    }
    return done;
}

static void recover_shard_of(struct slice at) {
    for (uint32_t tries = 0;; tries++) {
        const struct shard_descriptor *shard =
            catalog_shard_holding(fleet_catalog(run.fleet, running_node()), at);
        REQUIRE(tries < 30, "the recovery of a shard is refused")
        if (shard != NULL && try_to_recover(shard->id, "needs no recovery")) { return; }
        pass(SECOND);
    }
}

static void recover(void) {
    run.complete_until = HLC_MAX;
    for (uint32_t node = 1; node <= run.nodes; node++) {
        if (core(node) != NULL) { note_what_is_held(node); }
    }
    for (uint32_t tries = 0; !try_to_recover(SHARD_CATALOG, "has its quorum"); tries++) {
        REQUIRE(tries < 30, "the recovery of the cluster is refused")
        pass(SECOND);
    }
    pass(2 * SECOND);
    for (uint32_t k = 0; k < KEYS; k++) {
        recover_shard_of(key(k));
    }
    // As `shard unsafe-recover` does. A shard without keys may keep a neighbor from splitting off.
    uint8_t start[KEY_SIZE] = {0, 0, 0, 1};
    for (size_t size = SHARD_KEYSPACE_PREFIX_SIZE; size > 0;) {
        recover_shard_of(slice_make(start, size));
        const struct shard_descriptor *shard = catalog_shard_holding(
            fleet_catalog(run.fleet, running_node()), slice_make(start, size));
        if (shard == NULL) { continue; }
        const struct slice end = bytes_slice(shard->end);
        REQUIRE(end.size <= KEY_SIZE, "a boundary is longer than the keys")
        size = end.size > SHARD_KEYSPACE_PREFIX_SIZE ? end.size : 0;
        memcpy(start, end.data, end.size);
    }
}

// --- The check ---

static bool writes_to(const struct write *write, uint32_t k) {
    return write->keys[0] == k || write->keys[1] == k;
}

// A transaction may be undone wherever it has a part, if another part is lost.
static bool must_remain(const struct write *write, uint32_t k) {
    const struct promise *promise = &run.promises[k];
    const bool crosses = write->keys[0] != write->keys[1];
    if (write->committed.v == 0 || write->after_disaster) { return write->committed.v != 0; }
    if (crosses && hlc_before(run.complete_until, write->committed)) { return false; }
    return promise->fate == NODE_FATE_INTACT ||
           !hlc_before(promise->complete_until, write->committed);
}

// Nobody can decide a transaction that has a part in a lost range.
static bool may_be_locked(uint32_t k) {
    for (uint32_t i = 0; i < run.write_count && run.has_lost; i++) {
        const struct write *write = &run.writes[i];
        if (writes_to(write, k) && (run.promises[write->keys[0]].fate == NODE_FATE_LOST ||
                                    run.promises[write->keys[1]].fate == NODE_FATE_LOST)) {
            return true;
        }
    }
    return false;
}

// Returns whether the first value was committed before the second, as far as that is known.
static bool precedes(uint64_t first, uint64_t second) {
    if (first == 0 || second == 0) { return second != 0; }
    const struct hlc_ts committed = run.writes[first - 1].committed;
    return committed.v != 0 && hlc_before(committed, run.writes[second - 1].committed);
}

static bool note_why(void *ctx, const struct operations_difference *difference) {
    (void)snprintf(ctx, WHY_SIZE, "%s", difference->why);
    return true;
}

static void ignore_fact(void *ctx, const char *text) {
    (void)ctx, (void)text;
}

// A recovered shard keeps one voter while only two nodes remain. If it has ceded, that voter is not
// a quorum of its neighbor, so its keys and its transactions wait until another node joins.
// `op why` must say so.
static bool needs_third_node(uint32_t through) {
    uint32_t running = 0;
    for (uint32_t node = 1; node <= run.fleet->count; node++) {
        running += core(node) != NULL;
    }
    for (uint32_t k = 0; k < KEYS && running == 2; k++) {
        const struct shard_descriptor *shard =
            catalog_shard_holding(fleet_catalog(run.fleet, through), key(k));
        if (shard->merge != SHARD_MERGE_CEDED || shard->recovery == NULL) { continue; }
        char why[WHY_SIZE] = "";
        operations_explain(node_core_operations(core(through)), OPERATIONS_SHARD, shard->id.v,
                           &(struct operations_listener){why, note_why, .fact = ignore_fact});
        REQUIRE(strstr(why, "add a node") != NULL, "a stalled merge is explained as: %s", why)
        return true;
    }
    return false;
}

static void check_key(uint32_t k, uint32_t through) {
    const struct promise *promise = &run.promises[k];
    uint64_t value = fleet_get(run.fleet, through, key(k));
    if (promise->fate == NODE_FATE_LOST) {
        REQUIRE(value == UINT64_MAX, "key %u is reported as lost, and has a value", k)
        REQUIRE(promise->held == 0, "key %u is reported as lost, but a survivor had it", k)
        return;
    }
    if (value == UINT64_MAX && (may_be_locked(k) || needs_third_node(through))) { return; }
    for (uint32_t tries = 0; value == UINT64_MAX; tries++) {
        REQUIRE(tries < 10, "key %u is unavailable through node %u", k, through)
        value = fleet_get(run.fleet, through, key(k));
    }
    REQUIRE(value == 0 || writes_to(&run.writes[value - 1], k), "key %u has another's value", k)
    REQUIRE(promise->held == 0 || !precedes(value, promise->held - 1),
            "key %u has %" PRIu64 ", but a survivor had %" PRIu64, k, value, promise->held - 1)
    for (uint64_t other = 1; other <= run.write_count; other++) {
        const struct write *write = &run.writes[other - 1];
        REQUIRE(!writes_to(write, k) || !must_remain(write, k) || !precedes(value, other),
                "key %u has %" PRIu64 ", and has lost %" PRIu64 " against the plan", k, value,
                other)
    }
}

static bool is_replicated(uint32_t k, uint32_t through) {
    const struct shard_descriptor *shard =
        catalog_shard_holding(fleet_catalog(run.fleet, through), key(k));
    uint32_t voters = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        voters += shard->replicas[i].role == SHARD_VOTER && core(shard->replicas[i].node.v) != NULL;
    }
    return voters >= 3 || run.promises[k].fate == NODE_FATE_LOST;
}

static void check(void) {
    run.writing = false;
    pass(3 * SECOND);
    for (uint32_t k = 0; k < KEYS; k++) {
        check_key(k, running_node());
    }
    const uint32_t through = running_node();
    reached.lost += run.has_lost;
    // New nodes take copies, and serve the same.
    struct codec_writer w = fleet_writer(run.fleet);
    catalog_set_encode(&w, &(struct catalog_set){2,
                                                 {{CATALOG_KEY_NODES_DEAD_AFTER_MS, 3000},
                                                  {CATALOG_KEY_NODES_DEAD_AFTER_MANY_MS, 3000}}});
    REQUIRE(fleet_order(run.fleet, through) == STATUS_OK, "the catalog accepts no change")
    REQUIRE(fleet_join(run.fleet, through) != 0, "a node cannot join")
    const uint32_t joined = fleet_join(run.fleet, through);
    REQUIRE(joined != 0, "a node cannot join")
    pass(2 * SECOND);
    for (uint32_t k = 0; k < KEYS; k++) {
        for (uint32_t ms = 0; !is_replicated(k, joined); ms += SECOND) {
            REQUIRE(ms < PATIENCE_MS, "the shard of key %u does not regain its voters", k)
            pass(SECOND);
        }
        check_key(k, joined);
    }
}

static void run_seed(uint64_t seed) {
    memset(&run, 0, sizeof(run));
    prng_init(&run.prng, seed);
    run.writing = true;
    for (uint32_t i = 0; i < WRITERS; i++) {
        buf_init(&run.writers[i].payload, PAYLOAD_SIZE_MAX);
    }
    found();
    for (uint32_t steps = below(8); steps > 0; steps--) {
        step(0);
    }
    const uint32_t away = below(4) > 0 ? running_node() : 0;
    if (away != 0) {
        fleet_stop(run.fleet, away);
        pass(below(2) * 2 * SECOND);
    }
    for (uint32_t steps = 1 + below(8); steps > 0; steps--) {
        step(away);
    }
    if (seed % 2 == 0) { scatter_and_lose_a_shard(); }
    strike(away);
    recover();
    check();
    fleet_destroy(run.fleet);
    for (uint32_t i = 0; i < WRITERS; i++) {
        buf_deinit(&run.writers[i].payload);
    }
}

int main(int argc, char **argv) {
    REQUIRE(argc == 2, "usage: disasters_test A..B")
    const char *fresh = getenv("LIGHTCONE_SEEDS");
    char *rest = NULL;
    const uint64_t first = strtoull(fresh != NULL ? fresh : argv[1], &rest, 10);
    const uint64_t count = strtoull(rest + strspn(rest, "."), NULL, 10) - first + 1;
    log_set_level(count == 1 ? LOG_LEVEL_INFO : LOG_LEVEL_ERROR);
    for (uint64_t seed = first; seed < first + count; seed++) {
        (void)printf("seed %" PRIu64 "\n", seed);
        (void)fflush(stdout);
        run_seed(seed);
    }
    (void)printf("%u shard and %u cluster recoveries; %u keys in changed ranges, %u from donors, "
                 "%u from remnants; %u runs lost keys\n",
                 reached.shards, reached.clusters, reached.reshaped, reached.donated,
                 reached.revived, reached.lost);
    return 0;
}
