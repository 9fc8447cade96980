// SPDX-License-Identifier: Apache-2.0
// The client has a few keys of its own, which it writes and deletes seldom enough for their deletes
// to be collected. Most of its pins are never released: their owner is lost.
#include "tests/sim/clients_past.h"

#include "controlplane/catalog/catalog_orders.h"
#include "dataplane/base/assert.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <inttypes.h>

enum { KEYS = 6, PIN_US_MAX = 4000000, AGE_RETENTIONS = 4 };

static struct slice key_of(const struct sim_past_call *call) {
    return slice_make(call->key, call->key_size);
}

static struct hlc_ts draw_past(struct sim_past *self) {
    const uint64_t span =
        hlc_add_us(HLC_ZERO, self->actor.call.world->plan.retention_ms * 1000 * AGE_RETENTIONS).v;
    const uint64_t age = prng_below(&self->actor.prng, span);
    return (struct hlc_ts){self->latest.v > age ? self->latest.v - age : 1};
}

static void ask_alter(struct sim_past *self) {
    const struct sim_world *world = self->actor.call.world;
    struct codec_writer w = sim_call_set(&self->actor.call, COMMAND_CATALOG, SLICE_EMPTY);
    catalog_alter_keyspace_encode(
        &w, &(struct catalog_alter_keyspace){world->keyspace, CATALOG_ALTER_RETENTION,
                                             .retention_ms = world->plan.retention_ms});
}

// The id of a pin is the place of its call, plus one.
static void ask_pin(struct sim_past *self, struct sim_past_call *call) {
    struct prng *prng = &self->actor.prng;
    struct command_retain order = {COMMAND_RETAIN_PIN,
                                   prng_chance(prng, 1, 4) ? HLC_ZERO : draw_past(self),
                                   self->count + 1, .ttl_us = prng_between(prng, 1, PIN_US_MAX)};
    order.effects = self->count % 4 != 0;
    struct slice key = key_of(call);
    for (uint32_t i = self->count; call->kind == SIM_PAST_UNPIN && i > 0; i--) {
        struct sim_past_call *pin = &self->calls[i - 1];
        if (pin->kind != SIM_PAST_PIN) { continue; }
        order = (struct command_retain){COMMAND_RETAIN_UNPIN, .id = i};
        pin->released = true;
        key = key_of(pin);
        break;
    }
    struct codec_writer w = sim_call_set(&self->actor.call, COMMAND_RETAIN, key);
    command_retain_encode(&w, &order);
}

static void ask_read(struct sim_past *self, struct sim_past_call *call) {
    const struct slice key = key_of(call);
    call->at = draw_past(self);
    struct codec_writer w = sim_call_set(&self->actor.call, COMMAND_READ, key);
    command_read_encode(&w, &(struct command_read){{COMMAND_AT, .at = call->at}, 1, &key});
}

static void ask_commit(struct sim_past *self, struct sim_past_call *call) {
    struct prng *prng = &self->actor.prng;
    const uint64_t way = prng_below(prng, 4);
    const struct command_mutation write = {prng_chance(prng, 2, 3) ? COMMAND_DELETE : COMMAND_PUT,
                                           .key = key_of(call)};
    const struct command_span read = {.start = write.key};
    call->at = way >= 2 ? draw_past(self) : HLC_ZERO;
    const struct command_condition condition = {
        way == 1 ? COMMAND_VERSION_EQUALS : COMMAND_TIMESTAMP_AT_MOST, write.key, .ts = call->at};
    sim_call_set_commit(&self->actor.call,
                        &(struct command_commit){.txn = sim_actor_id(&self->actor),
                                                 .snapshot = way == 3 ? call->at : HLC_ZERO,
                                                 .read_count = way == 3,
                                                 .condition_count = way == 1 || way == 2,
                                                 .mutation_count = 1,
                                                 .reads = &read,
                                                 .conditions = &condition,
                                                 .mutations = &write});
}

static bool ask(struct sim_actor *actor) {
    static const enum sim_past_kind kinds[] = {SIM_PAST_READ, SIM_PAST_READ, SIM_PAST_COMMIT,
                                               SIM_PAST_COMMIT};
    struct sim_past *self = (struct sim_past *)actor;
    const struct sim_world *world = actor->call.world;
    if (self->count == SIM_PAST_CALLS_MAX) { return false; }
    struct sim_past_call *call = &self->calls[self->count];
    const uint32_t shard = (uint32_t)prng_below(&actor->prng, world->plan.shard_count);
    *call = (struct sim_past_call){.kind = kinds[prng_below(&actor->prng, 4)]};
    call->key_size =
        sim_load_key(world, shard, 'G', (uint16_t)prng_below(&actor->prng, KEYS), call->key).size;
    if (prng_chance(&actor->prng, 1, 20)) {
        call->kind = prng_chance(&actor->prng, 3, 4) ? SIM_PAST_PIN : SIM_PAST_UNPIN;
    }
    if (!self->has_retention) { call->kind = SIM_PAST_ALTER; }
    if (call->kind == SIM_PAST_ALTER) { ask_alter(self); }
    if (call->kind == SIM_PAST_PIN || call->kind == SIM_PAST_UNPIN) { ask_pin(self, call); }
    if (call->kind == SIM_PAST_READ) { ask_read(self, call); }
    if (call->kind == SIM_PAST_COMMIT) { ask_commit(self, call); }
    return true;
}

static void take_pin(struct sim_past *self, struct sim_past_call *call, struct slice payload) {
    struct command_space space;
    const enum status st = command_space_decode(payload, &space);
    ASSERT(st == STATUS_OK);
    for (uint32_t i = 0; i < space.held.pin_count; i++) {
        const struct command_pin *pin = &space.held.pins[i];
        if (pin->id != self->count) { continue; }
        if (hlc_before(pin->at, space.held.gc)) {
            sim_fail(self->actor.call.world, "a pin lies below the frontier");
        }
        call->at = pin->at;
        call->told = pin->until;
        call->end = bytes_copy(space.end);
    }
    command_held_deinit(&space.held);
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_past *self = (struct sim_past *)actor;
    struct sim_past_call *call = &self->calls[self->count++];
    if (result == NULL || result->status != STATUS_OK) { return; }
    call->served = true;
    if (call->kind == SIM_PAST_ALTER) { self->has_retention = true; }
    if (call->kind == SIM_PAST_PIN) { take_pin(self, call, result->payload); }
    if (call->kind == SIM_PAST_COMMIT) {
        self->latest = call->told = result->certificate.timestamp;
    }
    if (call->kind != SIM_PAST_READ) { return; }
    struct codec_reader r;
    struct command_row row;
    codec_reader_init(&r, result->payload);
    const enum status st = command_read_row_decode(&r, &row);
    ASSERT(st == STATUS_OK);
    call->told = row.found ? row.version : HLC_ZERO;
}

void sim_past_init(struct sim_past *self, struct sim_world *world) {
    self->actor = (struct sim_actor){.ask = ask, .told = told};
    sim_actor_init(&self->actor, world, "past", 0);
}

void sim_past_deinit(struct sim_past *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        bytes_unref(self->calls[i].end);
    }
    sim_actor_deinit(&self->actor);
}

void sim_past_check_pins(struct sim_past *self, const struct shard_descriptor *shard,
                         struct hlc_ts gc, struct hlc_ts now) {
    for (const struct sim_past_call *pin = self->calls; pin < self->calls + self->count; pin++) {
        if (pin->end != NULL && !pin->released && hlc_before(pin->at, gc) &&
            !hlc_before(pin->told, now) &&
            slice_compare(key_of(pin), bytes_slice(shard->end)) < 0 &&
            slice_compare(bytes_slice(shard->start), bytes_slice(pin->end)) < 0) {
            sim_fail(self->actor.call.world, "shard %" PRIu64 ": its frontier has passed a pin",
                     shard->id.v);
        }
    }
}

void sim_past_audit(struct sim_past *self) {
    struct sim_world *world = self->actor.call.world;
    for (const struct sim_past_call *call = self->calls; call < self->calls + self->count; call++) {
        if (!call->served || call->kind < SIM_PAST_READ || call->at.v == 0) { continue; }
        const bool reads = call->kind == SIM_PAST_READ;
        struct shard_id shard;
        struct mvcc_version version;
        const bool found =
            mvcc_read(apply_reader(sim_state_of(world, key_of(call), &shard)), key_of(call),
                      reads ? call->at : (struct hlc_ts){call->told.v - 1}, &version) == STATUS_OK;
        if (reads && call->told.v != (found ? version.ts.v : 0)) {
            sim_fail(world, "past: a read at %" PRIu64 " shows another version than lay there",
                     call->at.v);
        } else if (!reads && hlc_before(call->at, version.ts)) {
            sim_fail(world, "past: a commit took a key for unchanged since %" PRIu64, call->at.v);
        }
    }
}
