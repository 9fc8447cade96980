// SPDX-License-Identifier: Apache-2.0
// Producers emit, and look whether what was acknowledged shows. Consumers take what is ready, and
// some of their commits emit again. The payload of an effect is the number of its job.
#include "tests/sim/clients_effects.h"

#include "dataplane/base/assert.h"
#include "tests/sim/world.h"
#include "txn/command/command_context.h"
#include "txn/command/command_merge.h"
#include "txn/outbox/outbox.h"

#include <stdio.h>
#include <string.h>

enum {
    PRODUCERS = 2,
    KEYS = 2,
    TOPICS = 2,
    MUTATIONS_MAX = SIM_EFFECTS_EMITS_MAX + 3,
    VALUE_SIZE = 32
};

static struct slice key_of(const struct sim_world *world, struct sim_line line,
                           uint8_t out[SIM_KEY_SIZE]) {
    return sim_load_key(world, line.shard, 'E', line.key, out);
}

static struct sim_line draw_line(struct sim_actor *actor) {
    const uint32_t n =
        (uint32_t)prng_below(&actor->prng, actor->call.world->plan.shard_count * KEYS * TOPICS);
    return (struct sim_line){n / (KEYS * TOPICS), (uint16_t)(n % KEYS), 1 + n / KEYS % TOPICS};
}

// --- Calls ---

// The trace of a job has the bytes of its transaction id, and another parent in each call.
static struct command_trace trace_of(const struct sim_job *job, uint8_t parent) {
    struct command_trace trace = {.present = true, .parent = {1}, .flags = 1};
    memcpy(trace.id, job->txn.v, sizeof(trace.id));
    trace.parent[COMMAND_TRACE_PARENT_SIZE - 1] = parent;
    return trace;
}

// A job counts itself in its shard, emits, consumes, and puts its key.
static void encode_job(struct sim_call *call, const struct sim_job *job, uint16_t number) {
    uint8_t keys[MUTATIONS_MAX][SIM_KEY_SIZE];
    struct buf values[MUTATIONS_MAX];
    struct command_mutation mutations[MUTATIONS_MAX] = {0};
    const uint8_t payload[] = {(uint8_t)(number >> 8), (uint8_t)number};
    const uint32_t count = job->emit_count + (job->consumes != NULL ? 3U : 2U);
    for (uint16_t i = 0; i < count; i++) {
        struct command_mutation *it = &mutations[i];
        struct codec_writer w;
        buf_init(&values[i], VALUE_SIZE);
        codec_writer_init(&w, &values[i]);
        if (i == 0) {
            it->kind = COMMAND_MERGE;
            it->key = sim_load_key(call->world, job->shard, 'N', 0, keys[i]);
            command_merge_encode(&w, &(struct command_merge){COMMAND_MERGE_COUNTER, .amount = 1});
        } else if (i <= job->emit_count) {
            const struct sim_line line = job->emits[i - 1].line;
            it->kind = COMMAND_EMIT;
            it->key = key_of(call->world, line, keys[i]);
            command_emit_encode(&w,
                                &(struct command_emit){i - 1, line.topic, .payload = {payload, 2}});
        } else if (i < count - 1) {
            const struct sim_effect *effect = job->consumes;
            it->kind = COMMAND_CONSUME;
            it->key = key_of(call->world, effect->line, keys[i]);
            command_consume_encode(&w, &(struct command_consume){effect->line.topic, effect->seen});
        } else {
            it->kind = COMMAND_PUT;
            it->key = sim_load_key(call->world, job->shard, 'J', number, keys[i]);
        }
        it->value = buf_slice(&values[i]);
    }
    const struct command_commit commit = {job->txn, .mutation_count = count,
                                          .mutations = mutations};
    sim_call_set_commit(call, &commit);
    if (call->world->plan.traces) {
        const struct command_trace trace = trace_of(job, job->calls);
        struct codec_writer w;
        buf_reset(&call->payload);
        codec_writer_init(&w, &call->payload);
        command_trace_encode(&w, &trace, &commit);
        command_commit_encode(&w, &commit);
    }
    for (uint32_t i = 0; i < count; i++) {
        buf_deinit(&values[i]);
    }
}

static void ask_commit(struct sim_effects_actor *self, struct sim_effects *load) {
    struct sim_actor *actor = &self->actor;
    struct sim_job *job = self->job = &load->jobs[load->count];
    *job = (struct sim_job){sim_actor_id(actor), .consumes = self->effect,
                            .told = STATUS_UNKNOWN_OUTCOME};
    job->shard = draw_line(actor).shard;
    job->emit_count = prng_chance(&actor->prng, 1, 4);
    if (self->produces) { job->emit_count = job->emit_count > 0 ? SIM_EFFECTS_EMITS_MAX : 1; }
    for (uint32_t i = 0; i < job->emit_count; i++) {
        job->emits[i].line = draw_line(actor);
    }
    if (job->consumes != NULL) { job->consumes->claimed = true; }
    encode_job(&actor->call, job, load->count++);
}

struct command_outbox sim_effects_request(const struct sim_world *world, struct sim_line line,
                                          uint8_t keys[2][SIM_KEY_SIZE]) {
    return (struct command_outbox){.topic = line.topic,
                                   .from = {.key = sim_shard_start(world, line.shard, keys[0])},
                                   .end = sim_shard_start(world, line.shard + 1, keys[1]),
                                   .limit = COMMAND_OUTBOX_EFFECTS_MAX};
}

static void ask_page(struct sim_actor *actor, struct sim_line line, bool ready) {
    uint8_t keys[2][SIM_KEY_SIZE];
    struct command_outbox request = sim_effects_request(actor->call.world, line, keys);
    if (actor->call.world->plan.split_every_ns != 0) {  // a page ends at the border of its shard
        request.from.key = key_of(actor->call.world, line, keys[0]);
    }
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_OUTBOX, request.from.key);
    request.ready = ready;
    command_outbox_encode(&w, &request);
}

// Shards do not know topics. These are for the checks of the catalogue.
static void ask_topic(struct sim_actor *actor) {
    const uint8_t name = (uint8_t)prng_between(&actor->prng, 'a', 'z');
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_CATALOG, SLICE_EMPTY);
    catalog_create_topic_encode(
        &w, &(struct catalog_create_topic){actor->call.world->keyspace, {&name, 1}});
}

static bool ask(struct sim_actor *actor) {
    struct sim_effects_actor *self = (struct sim_effects_actor *)actor;
    struct sim_effects *load = &actor->call.world->effects;
    self->repeats = self->repeats && sim_actor_retry(actor);
    if (self->repeats) {
        self->job->calls++;
        encode_job(&actor->call, self->job, (uint16_t)(self->job - load->jobs));
        return true;
    }
    if (load->count == SIM_EFFECTS_JOBS_MAX) { return false; }
    if (prng_chance(&actor->prng, 1, 100)) {
        ask_topic(actor);
    } else if (self->produces == (self->effect == NULL)) {
        ask_commit(self, load);
    } else {
        ask_page(actor, self->produces ? self->effect->line : draw_line(actor), !self->produces);
    }
    return true;
}

// --- Answers ---

static bool has_trace_of(const struct command_emit *emit, const struct sim_job *job) {
    if (emit->header_count != 1) { return false; }
    const struct command_trace seen = command_trace_parse(emit->headers[0].value);
    return seen.present && memcmp(seen.id, job->txn.v, sizeof(seen.id)) == 0 &&
           seen.parent[COMMAND_TRACE_PARENT_SIZE - 1] <= job->calls;
}

static struct sim_effect *see(struct sim_world *world, const struct command_outbox_row *row) {
    const struct slice payload = row->emit.payload;
    struct sim_job *job = &world->effects.jobs[payload.data[0] << 8 | payload.data[1]];
    ASSERT(txn_id_equal(job->txn, row->txn) && row->position.ordinal < job->emit_count);
    struct sim_effect *effect = &job->emits[row->position.ordinal];
    if (effect->seen.commit.v != 0 && !hlc_equal(effect->seen.commit, row->position.commit)) {
        sim_fail(world, "effects: one has two positions");
    }
    if (world->plan.traces && !has_trace_of(&row->emit, job)) {
        sim_fail(world, "effects: one lacks the trace of its commit");
    }
    world->seen.features[SIM_FEATURE_EFFECTS] = true;
    world->seen.features[SIM_FEATURE_TRACES] |= has_trace_of(&row->emit, job);
    effect->seen = row->position;
    return effect;
}

// With workers, a page may end at a cache miss, and then names the place where the next one starts.
static bool ends_before(const struct sim_world *world, struct codec_reader *rest,
                        const struct sim_effect *effect) {
    uint8_t key[SIM_KEY_SIZE];
    struct command_outbox_place next;
    return world->plan.pause_one_of != 0 && command_outbox_end_decode(rest, &next) == STATUS_OK &&
           next.key.size > 0 && slice_compare(next.key, key_of(world, effect->line, key)) <= 0;
}

static void take_page(struct sim_effects_actor *self, struct slice page,
                      const struct sim_effect *wanted) {
    struct codec_reader r;
    struct command_outbox_row row;
    codec_reader_init(&r, page);
    for (uint32_t count = 1; command_outbox_next(&r, &row); count++) {
        struct sim_effect *effect = see(self->actor.call.world, &row);
        if (effect == wanted) { wanted = NULL; }
        if (!self->produces && prng_chance(&self->actor.prng, 1, count)) { self->effect = effect; }
    }
    if (wanted != NULL && !wanted->claimed && !ends_before(self->actor.call.world, &r, wanted)) {
        sim_fail(self->actor.call.world, "effects: a page lacks one that was acknowledged");
    }
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_effects_actor *self = (struct sim_effects_actor *)actor;
    const enum status st = result == NULL ? STATUS_UNKNOWN_OUTCOME : result->status;
    const struct sim_effect *wanted = self->effect;
    self->effect = NULL;
    if (st == STATUS_CORRUPT) { sim_fail(actor->call.world, "effects: a page cannot be read"); }
    if (actor->call.call.kind == COMMAND_OUTBOX && st == STATUS_OK) {
        take_page(self, result->payload, wanted);
    }
    if (actor->call.call.kind != COMMAND_COMMIT) { return; }
    // A repeat that is turned away says nothing of the call before it.
    if (!self->repeats || st == STATUS_OK || st == STATUS_CONDITION_FAILED) {
        self->job->told = st;
    }
    self->repeats = st == STATUS_UNKNOWN_OUTCOME && prng_chance(&actor->prng, 1, 2);
    if (actor->call.world->plan.traces) {
        if (st == STATUS_INVALID_ARGUMENT) {
            sim_fail(actor->call.world, "effects: a repeat with another trace was refused");
        }
        self->repeats = self->repeats || (st == STATUS_OK && prng_chance(&actor->prng, 1, 4));
    }
    if (self->produces && st == STATUS_OK) { self->effect = &self->job->emits[0]; }
}

// --- Life ---

void sim_effects_init(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_EFFECTS_ACTORS; i++) {
        struct sim_effects_actor *self = &world->effects.actors[i];
        *self = (struct sim_effects_actor){{.ask = ask, .told = told}, .produces = i < PRODUCERS};
        sim_actor_init(&self->actor, world, "effects", i);
    }
}

void sim_effects_deinit(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_EFFECTS_ACTORS; i++) {
        sim_actor_deinit(&world->effects.actors[i].actor);
    }
}

void sim_effects_start(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_EFFECTS_ACTORS && world->plan.effects; i++) {
        sim_actor_start(&world->effects.actors[i].actor);
    }
}

// --- The judge ---

static const char *judge_job(struct sim_world *world, uint16_t number) {
    struct sim_job *job = &world->effects.jobs[number];
    struct mvcc_version version;
    const bool there = sim_load_find(world, job->shard, 'J', number, &version);
    if (job->told != STATUS_UNKNOWN_OUTCOME && there != (job->told == STATUS_OK)) {
        return "a commit was told the wrong outcome";
    }
    if (!there) { return NULL; }
    job->committed = version.ts;
    if (job->consumes == NULL) { return NULL; }
    if (job->consumes->consumed.v != 0) { return "one was consumed twice"; }
    job->consumes->consumed = version.ts;
    return NULL;
}

static const char *judge_counter(struct sim_world *world, uint32_t shard) {
    uint32_t jobs = 0;
    for (uint32_t i = 0; i < world->effects.count; i++) {
        jobs += world->effects.jobs[i].shard == shard && world->effects.jobs[i].committed.v != 0;
    }
    char text[VALUE_SIZE];
    struct mvcc_version version;
    (void)snprintf(text, sizeof(text), "%u", jobs);
    if (!sim_load_find(world, shard, 'N', 0, &version)) { version.value = SLICE_LITERAL("0"); }
    return slice_equal(version.value, slice_from_string(text)) ? NULL : "a counter is wrong";
}

// Gives the effects that still wait the end of time as that of their consumption.
static void judge_page(struct sim_world *world, struct command_outbox request) {
    struct shard_id id;
    struct buf page;
    struct codec_writer w;
    struct codec_reader r;
    buf_init(&page, COMMAND_PAYLOAD_SIZE_MAX);
    codec_writer_init(&w, &page);
    struct apply *state = sim_state_of(world, request.from.key, &id);
    // The shard's own index may miss the cache, and the audit cannot wait for a job.
    struct outbox_index *unlimited =
        outbox_index_create(apply_store(state), SLICE_LITERAL("\0"), SLICE_LITERAL("\xFF"));
    struct outbox_index *index =
        world->plan.pause_one_of != 0 ? unlimited : apply_effects(state, id);
    const enum status st = outbox_page(index, &request, apply_range(state, id).end, HLC_MAX, &w);
    outbox_index_destroy(unlimited);
    ASSERT(st == STATUS_OK);
    codec_reader_init(&r, buf_slice(&page));
    for (struct command_outbox_row row; command_outbox_next(&r, &row);) {
        struct sim_effect *effect = see(world, &row);
        if (effect->consumed.v != 0) { sim_fail(world, "effects: a consumed one still waits"); }
        effect->consumed = HLC_MAX;
    }
    buf_deinit(&page);
}

static void judge_waiting(struct sim_world *world, struct sim_line line) {
    uint8_t keys[2][SIM_KEY_SIZE];
    struct command_outbox request = sim_effects_request(world, line, keys);
    for (; slice_compare(request.from.key, request.end) < 0;
         request.from.key = sim_piece_end(world, request.from.key, request.end)) {
        judge_page(world, request);
    }
}

static bool overtakes(const struct sim_effect *a, const struct sim_effect *b) {
    const bool later = hlc_equal(a->seen.commit, b->seen.commit)
                           ? a->seen.ordinal > b->seen.ordinal
                           : hlc_before(b->seen.commit, a->seen.commit);
    return a->line.shard == b->line.shard && a->line.key == b->line.key &&
           a->line.topic == b->line.topic && later && hlc_before(a->consumed, b->consumed);
}

static const char *judge_effects(const struct sim_effects *load, const struct sim_job *job) {
    if (job->told == STATUS_CONDITION_FAILED && hlc_equal(job->consumes->consumed, HLC_MAX)) {
        return "the consume of a waiting one failed";
    }
    for (const struct sim_effect *it = job->emits; it < job->emits + job->emit_count; it++) {
        if (job->committed.v != 0 && it->consumed.v == 0) { return "one is lost"; }
        if (!hlc_equal(it->seen.commit, job->committed)) {
            return "one was seen without its commit";
        }
        for (const struct sim_job *other = load->jobs; other < load->jobs + load->count; other++) {
            for (uint32_t i = 0; i < other->emit_count; i++) {
                if (overtakes(it, &other->emits[i])) { return "one was consumed out of order"; }
            }
        }
    }
    return NULL;
}

void sim_effects_audit(struct sim_world *world) {
    const struct sim_effects *load = &world->effects;
    const char *wrong = NULL;
    for (uint16_t i = 0; i < load->count && wrong == NULL; i++) {
        wrong = judge_job(world, i);
    }
    for (uint32_t i = 0; i < world->plan.shard_count && wrong == NULL; i++) {
        wrong = judge_counter(world, i);
    }
    for (uint32_t i = 0; i < world->plan.shard_count * TOPICS && wrong == NULL; i++) {
        judge_waiting(world, (struct sim_line){.shard = i / TOPICS, .topic = 1 + i % TOPICS});
    }
    for (uint32_t i = 0; i < load->count && wrong == NULL; i++) {
        wrong = judge_effects(load, &load->jobs[i]);
    }
    if (wrong != NULL) { sim_fail(world, "effects: %s", wrong); }
}
