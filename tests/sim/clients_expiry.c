// SPDX-License-Identifier: Apache-2.0
// Users read a few keys, and then commit on what they read. Many ends are as near as a commit over
// several shards is long, so that they fall between its prepares. The keys of a shard rest half of
// the time: where a split has parted them from the other loads, their shard is idle then.
//
// Owners take, keep and give back one lock, and write under it. Now and then they freeze for longer
// than its ttl, and go on as if they still held it.
//
// Patient readers scan what any replica may serve, and outwait the longest pause of a worker.
#include "tests/sim/clients_expiry.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "tests/sim/world.h"

#include <inttypes.h>

#define MS UINT64_C(1000000)

enum { CALLS_MAX = 2500, TTL_MS_MAX = 2000, REST_MS = 2500, PAUSE_MS_MAX = 80 };

enum { PATIENCE_MS = 10000, READER_REST_MS = 400 };

_Static_assert(SIM_SHARDS_MAX *SIM_EXPIRY_KEYS < EXPIRY_KEYS_MAX, "sets of keys are bits");

static struct sim_world *world_of(const struct sim_expiry_client *self) {
    return self->actor.call.world;
}

static uint64_t span_of(uint64_t ms) {
    return hlc_from_wall(ms * 1000).v;
}

static uint32_t value_of(const struct sim_expiry_client *self, const struct expiry_call *call) {
    return (uint32_t)(call - world_of(self)->expiry.history.calls) + 1;
}

static bool rests(const struct sim_world *world, uint32_t shard) {
    return hash64_u64(world->plan.seed + world->now_ns / (REST_MS * MS) * SIM_SHARDS_MAX + shard) %
               2 ==
           0;
}

// Returns a shard that does not rest, if some draws find one.
static uint32_t draw_shard(struct sim_expiry_client *self) {
    const struct sim_world *world = world_of(self);
    uint32_t shard = 0;
    for (uint32_t i = 0; i == 0 || (i < 4 * SIM_SHARDS_MAX && rests(world, shard)); i++) {
        shard = (uint32_t)prng_below(&self->actor.prng, world->plan.shard_count);
    }
    return shard;
}

static uint32_t draw_key(struct sim_expiry_client *self) {
    const uint32_t shard = draw_shard(self);
    return shard * SIM_EXPIRY_KEYS + (uint32_t)prng_below(&self->actor.prng, SIM_EXPIRY_GUARDED);
}

// --- Users ---

static uint64_t draw_ms(struct prng *prng) {
    return prng_between(prng, 1, TTL_MS_MAX >> 2 * prng_below(prng, 4));
}

// Half of the snapshots of the past lie at the end of a row, or just below it.
static struct command_snapshot draw_snapshot(struct sim_expiry_client *self) {
    static const enum command_consistency kinds[] = {
        COMMAND_STRONG, COMMAND_STRONG,  COMMAND_STRONG, COMMAND_STRONG_READ_INDEX,
        COMMAND_AT,     COMMAND_SESSION, COMMAND_ANY};
    struct prng *prng = &self->actor.prng;
    const uint64_t latest = world_of(self)->expiry.latest.v;
    struct command_snapshot out = {.consistency =
                                       kinds[prng_below(prng, sizeof(kinds) / sizeof(kinds[0]))]};
    if (latest == 0) { return (struct command_snapshot){.consistency = COMMAND_STRONG}; }
    if (out.consistency == COMMAND_SESSION) { out.at_least.v = latest; }
    if (out.consistency != COMMAND_AT) { return out; }
    out.at.v = latest - span_of(draw_ms(prng));
    const struct expiry_row *row = self->read != NULL ? &self->read->rows[0] : NULL;
    if (row != NULL && row->end != 0 && row->end <= latest && prng_chance(prng, 1, 2)) {
        self->call->rows[0].key = self->scans ? self->call->rows[0].key : row->key;
        out.at.v = row->end - prng_below(prng, 2);
    }
    return out;
}

// A shard that rests is read alone: a read over several shards would move its ceiling.
static void ask_read(struct sim_expiry_client *self) {
    const struct sim_world *world = world_of(self);
    struct expiry_call *call = self->call;
    struct prng *prng = &self->actor.prng;
    const uint32_t shard = (uint32_t)prng_below(prng, world->plan.shard_count);
    const uint32_t first = (uint32_t)prng_below(prng, SIM_EXPIRY_KEYS);
    self->scans = prng_chance(prng, 1, 3);
    self->reverse = prng_chance(prng, 1, 3);
    call->row_count = self->scans ? SIM_EXPIRY_KEYS - first : 1;
    for (uint32_t i = 0; i < call->row_count; i++) {
        call->rows[i].key = shard * SIM_EXPIRY_KEYS + first + i;
    }
    struct command_snapshot snapshot = {.consistency = COMMAND_STRONG};
    if (!rests(world, shard)) {
        snapshot = draw_snapshot(self);
        for (uint64_t more = self->scans ? 0 : prng_below(prng, 4); more > 0; more--) {
            call->rows[call->row_count++].key = draw_key(self);
        }
    }
    call->strong = command_consistency_is_strong(snapshot.consistency);
    call->clocks = UINT64_MAX;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (world->nodes[i].last_hlc < call->clocks) { call->clocks = world->nodes[i].last_hlc; }
    }
    sim_expiry_set_read(self, snapshot);
}

// The first write has no fixed end, which might make it a delete.
static void add_write(struct sim_expiry_client *self, uint32_t key) {
    struct expiry_call *call = self->call;
    struct prng *prng = &self->actor.prng;
    const uint64_t latest = world_of(self)->expiry.latest.v;
    for (uint32_t i = 0; i < call->write_count; i++) {
        if (call->writes[i].key == key) { return; }
    }
    struct expiry_row write = {key, .value = value_of(self, call)};
    const uint64_t way = prng_below(prng, call->write_count == 0 || latest == 0 ? 5 : 10);
    if (way > 0 && way < 5) { write.ttl = span_of(draw_ms(prng)); }
    if (way == 5) { write.value = 0; }
    if (way == 6) { write.end = latest - prng_below(prng, span_of(draw_ms(prng))); }
    if (way > 6) { write.end = latest + prng_below(prng, span_of(draw_ms(prng))); }
    call->writes[call->write_count++] = write;
}

// Requires what the row showed. The value of a guarded key may be longer than its number.
static void add_condition(struct sim_expiry_client *self, const struct expiry_row *row) {
    struct expiry_condition it = {(enum expiry_test)prng_below(&self->actor.prng, 5), row->key, 0};
    if (it.test <= EXPIRY_VALUE && row->value == 0) { it.test = EXPIRY_ABSENT; }
    if (it.test == EXPIRY_VALUE && row->key % SIM_EXPIRY_KEYS == SIM_EXPIRY_GUARDED) {
        it.test = EXPIRY_EXISTS;
    }
    if (it.test == EXPIRY_VALUE) { it.operand = row->value; }
    if (it.test == EXPIRY_VERSION) { it.operand = row->ts; }
    if (it.test == EXPIRY_AT_MOST) { it.operand = self->read->at; }
    struct prng *prng = &self->actor.prng;
    if (prng_chance(prng, 1, 4)) {
        it.test = EXPIRY_BEFORE;
        it.operand = world_of(self)->expiry.latest.v + prng_below(prng, span_of(draw_ms(prng)));
    }
    self->call->conditions[self->call->condition_count++] = it;
}

static void ask_commit(struct sim_expiry_client *self) {
    struct expiry_call *call = self->call;
    struct prng *prng = &self->actor.prng;
    const struct expiry_call *read = self->read;
    const uint64_t way = read == NULL ? 0 : prng_below(prng, 4);
    const uint32_t key = draw_key(self);
    if (way == 0 && prng_chance(prng, 1, 8)) {
        const uint32_t first = key - key % SIM_EXPIRY_KEYS;
        add_write(self, first);
        call->cleared = UINT32_C(3) << (first + 1);
        return;
    }
    // A commit of one key tells when its condition failed.
    const bool alone = way == 1 && read->rows[0].key % SIM_EXPIRY_KEYS < SIM_EXPIRY_GUARDED;
    add_write(self, alone ? read->rows[0].key : key);
    if (alone) {
        add_condition(self, &read->rows[0]);
        return;
    }
    for (uint64_t more = prng_below(prng, EXPIRY_ITEMS_MAX); more > 0; more--) {
        add_write(self, draw_key(self));
    }
    for (uint32_t i = 0; way != 0 && i < read->row_count; i++) {
        if (way == 3) {
            call->snapshot = read->at;
            call->validated |= UINT32_C(1) << read->rows[i].key;
        } else if (i < EXPIRY_ITEMS_MAX) {
            add_condition(self, &read->rows[i]);
        }
    }
}

static void ask_user(struct sim_expiry_client *self) {
    const struct sim_world *world = world_of(self);
    const struct expiry_call *read = self->read;
    if (read != NULL && rests(world, read->rows[0].key / SIM_EXPIRY_KEYS)) { self->read = NULL; }
    if (rests(world, draw_shard(self)) || prng_chance(&self->actor.prng, 1, 2)) {
        ask_read(self);
    } else {
        ask_commit(self);
        sim_expiry_set_commit(self);
    }
}

// --- Owners ---

static uint64_t lock_ttl_ms(const struct sim_world *world) {
    return UINT64_C(40) << hash64_u64(world->plan.seed) % 5;
}

static void ask_owner(struct sim_expiry_client *self) {
    const struct sim_world *world = world_of(self);
    struct expiry_call *call = self->call;
    const uint64_t way = prng_below(&self->actor.prng, 8);
    const uint32_t owner = value_of(self, self->take != NULL ? self->take : call);
    call->takes = self->take == NULL;
    call->token = call->takes ? 0 : self->take->at;
    call->conditions[call->condition_count++] = (struct expiry_condition){
        call->takes ? EXPIRY_ABSENT : EXPIRY_VALUE, SIM_EXPIRY_LOCK, call->takes ? 0 : owner};
    if (call->takes || way < 3) {
        call->writes[call->write_count++] =
            (struct expiry_row){SIM_EXPIRY_LOCK, owner, .ttl = span_of(lock_ttl_ms(world))};
    } else {
        call->writes[call->write_count++] = (struct expiry_row){
            draw_shard(self) * SIM_EXPIRY_KEYS + SIM_EXPIRY_GUARDED, .value = value_of(self, call)};
    }
    if (!call->takes && way == 3) {
        call->writes[call->write_count++] = (struct expiry_row){.key = SIM_EXPIRY_LOCK};
    }
    sim_expiry_set_commit(self);
}

// An owner wakes from a freeze long after its lock has ended, or just as it ends.
static void told_owner(struct sim_expiry_client *self) {
    const struct expiry_call *call = self->call;
    struct prng *prng = &self->actor.prng;
    const uint64_t ttl_ns = lock_ttl_ms(world_of(self)) * MS;
    if (call->takes && call->told == EXPIRY_SERVED) { self->take = call; }
    if (call->told == EXPIRY_CONDITION_FAILED || call->write_count > 1) { self->take = NULL; }
    self->actor.rest_ns = prng_below(prng, self->take != NULL ? ttl_ns / 3 : ttl_ns + 100 * MS);
    if (self->take == NULL || !prng_chance(prng, 1, 3)) { return; }
    self->actor.rest_ns = prng_chance(prng, 1, 2) ? prng_between(prng, ttl_ns, 3 * ttl_ns)
                                                  : ttl_ns - prng_below(prng, 30 * MS);
}

// --- Patient readers ---

static void ask_patiently(struct sim_expiry_client *self) {
    const struct sim_world *world = world_of(self);
    struct prng *prng = &self->actor.prng;
    const uint32_t first = draw_shard(self) * SIM_EXPIRY_KEYS;
    struct command_snapshot snapshot = {.consistency = COMMAND_ANY};
    if (world->expiry.latest.v != 0 && world->plan.retention_ms != 0 && prng_chance(prng, 1, 4)) {
        snapshot.consistency = COMMAND_AT;
        snapshot.at.v =
            world->expiry.latest.v - prng_below(prng, span_of(world->plan.retention_ms));
    }
    self->scans = true;
    self->reverse = prng_chance(prng, 1, 2);
    for (uint32_t i = 0; i < SIM_EXPIRY_KEYS; i++) {
        self->call->rows[self->call->row_count++].key = first + i;
    }
    sim_expiry_set_read(self, snapshot);
}

static bool is_reader(const struct sim_expiry_client *self) {
    return self - world_of(self)->expiry.clients >= SIM_EXPIRY_USERS + SIM_EXPIRY_OWNERS;
}

bool sim_expiry_is_patient(const struct sim_node *node) {
    const struct sim_world *world = node->world;
    for (uint32_t i = 0; i < SIM_EXPIRY_CLIENTS; i++) {
        const struct sim_expiry_client *it = &world->expiry.clients[i];
        if (is_reader(it) && it->actor.call.active && it->actor.call.node == node &&
            world->now_ns - it->call->begun_ns <= world->plan.turn_ns_max) {
            return true;
        }
    }
    return false;
}

// --- All ---

static bool is_owner(const struct sim_expiry_client *self) {
    return self - world_of(self)->expiry.clients >= SIM_EXPIRY_USERS && !is_reader(self);
}

static uint64_t publication_waits(const struct sim_world *world) {
    return world->plan.strict ? mark_count("gateway.strict.read_waits") : 0;
}

static bool ask(struct sim_actor *actor) {
    struct sim_expiry_client *self = (struct sim_expiry_client *)actor;
    struct expiry_history *history = &world_of(self)->expiry.history;
    self->repeats = self->repeats && sim_actor_retry(actor);
    if (self->repeats) { return true; }
    if (history->call_count == CALLS_MAX) { return false; }
    self->call = &history->calls[history->call_count++];
    self->call->begun_ns = world_of(self)->now_ns;
    self->publication_waits = publication_waits(world_of(self));
    (is_reader(self) ? ask_patiently : is_owner(self) ? ask_owner : ask_user)(self);
    return true;
}

static bool has_one_key(const struct expiry_call *call) {
    return call->write_count == 1 && call->condition_count == 1 &&
           call->writes[0].key == call->conditions[0].key;
}

static void take_outcome(struct sim_expiry_client *self, const struct router_result *result) {
    struct expiry_call *call = self->call;
    struct command_outcome outcome;
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    const enum status st = command_outcome_decode(&r, &outcome);
    ASSERT(st == STATUS_OK);
    call->told = result->status == STATUS_OK ? EXPIRY_SERVED : EXPIRY_CONDITION_FAILED;
    call->failed_condition = outcome.failed_condition;
    ASSERT(call->told == EXPIRY_SERVED || call->failed_condition < call->condition_count);
    if (call->told == EXPIRY_SERVED || has_one_key(call)) { call->at = outcome.timestamp.v; }
}

// A refusal of a repeat tells nothing of the first attempt.
static void told_commit(struct sim_expiry_client *self, const struct router_result *result) {
    const enum status st = result == NULL ? STATUS_UNKNOWN_OUTCOME : result->status;
    if (st == STATUS_OK || (st == STATUS_CONDITION_FAILED && !self->repeats)) {
        take_outcome(self, result);
    } else if (st != STATUS_UNKNOWN_OUTCOME && !self->repeats) {
        self->call->told = EXPIRY_REFUSED;
    }
    self->repeats = st == STATUS_UNKNOWN_OUTCOME && prng_chance(&self->actor.prng, 1, 2);
}

// A read of one shard ends in the very turn in which its gateway, as that shard's leader, answers
// it. The lease that backs the answer has to hold then, however long a worker took. In a
// strict keyspace, the answer may still wait for its floor or its publication.
static void check_lease(struct sim_expiry_client *self, const struct command_certificate *proof) {
    struct sim_world *world = world_of(self);
    const struct sim_node *node = self->actor.call.node;
    if (proof->method != COMMAND_METHOD_LEASE || world->plan.turn_ns_max != 0 ||
        publication_waits(world) != self->publication_waits ||
        (!self->scans && self->call->row_count > 1)) {
        return;
    }
    if (sim_checks_was_replaced(&world->checks, node, proof->shard, proof->term)) {
        sim_fail(world, "shard %" PRIu64 ": node %u answers by a lease after another was elected",
                 proof->shard.v, node->id.v);
    }
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_expiry_client *self = (struct sim_expiry_client *)actor;
    struct sim_world *world = world_of(self);
    struct expiry_call *call = self->call;
    if (world->expiry.judged) { return; }
    call->ended_ns = world->now_ns;
    if (result != NULL && result->status == STATUS_CORRUPT) {
        sim_fail(world, "expiry: a call was answered CORRUPT");
    }
    if (call->write_count > 0) {
        told_commit(self, result);
    } else if (result != NULL && result->status == STATUS_OK) {
        call->told = EXPIRY_SERVED;
        call->at = result->certificate.timestamp.v;
        check_lease(self, &result->certificate);
        sim_expiry_take_rows(self, result->payload);
        if (call->row_count > 0 && call->at != 0) { self->read = call; }
    } else {
        call->row_count = 0;
    }
    world->expiry.latest = hlc_larger(world->expiry.latest, (struct hlc_ts){call->at});
    actor->rest_ns = prng_below(&actor->prng, 2) * prng_below(&actor->prng, PAUSE_MS_MAX * MS);
    if (is_owner(self)) { told_owner(self); }
    if (is_reader(self)) { actor->rest_ns = prng_below(&actor->prng, READER_REST_MS * MS); }
}

void sim_expiry_init(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_EXPIRY_CLIENTS; i++) {
        struct sim_actor *actor = &world->expiry.clients[i].actor;
        *actor = (struct sim_actor){.ask = ask, .told = told};
        sim_actor_init(actor, world, "expiry", i);
        if (is_reader(&world->expiry.clients[i])) { actor->budget_ns = PATIENCE_MS * MS; }
    }
}

void sim_expiry_deinit(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_EXPIRY_CLIENTS; i++) {
        sim_actor_deinit(&world->expiry.clients[i].actor);
    }
    mem_free(world->expiry.history.calls);
}

void sim_expiry_start(struct sim_world *world) {
    if (!world->plan.expiry) { return; }
    world->expiry.history.calls = mem_alloc_array(CALLS_MAX, sizeof(struct expiry_call));
    for (uint32_t i = 0; i < SIM_EXPIRY_CLIENTS; i++) {
        sim_actor_start(&world->expiry.clients[i].actor);
    }
}

void sim_expiry_audit(struct sim_world *world) {
    struct expiry_history *history = &world->expiry.history;
    if (history->calls == NULL) { return; }
    world->expiry.judged = true;
    for (uint32_t i = 0; i < history->call_count; i++) {  // a read may still be under way
        if (history->calls[i].told != EXPIRY_SERVED) { history->calls[i].row_count = 0; }
    }
    struct expiry_row *versions = sim_expiry_versions(world, &history->version_count);
    history->versions = versions;
    if (!expiry_judge(history)) { sim_fail(world, "expiry: %s", history->failure); }
    history->versions = NULL;
    mem_free(versions);
}
