// SPDX-License-Identifier: Apache-2.0
// Saves of the position alternate with exports. Below CLUSTER_VERSION_FOLLOWERS, a save moves a pin
// on each shard. Rows would come from a watch, which clients_watches.c checks.
#include "tests/sim/backup_log.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"
#include "txn/command/command_records.h"

#include <inttypes.h>
#include <string.h>

#define PIN_ID UINT64_MAX
enum { INTERVAL_NS = 500000000 };

// --- Requests ---

static struct codec_writer begin_call(struct sim_backup_log *self, enum command_kind kind,
                                      struct slice user_key) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    shard_keyspace_prefix(self->actor.call.world->keyspace, key);
    if (user_key.size > 0) {
        memcpy(key + SHARD_KEYSPACE_PREFIX_SIZE, user_key.data, user_key.size);
    }
    return sim_call_set(&self->actor.call, kind,
                        slice_make(key, SHARD_KEYSPACE_PREFIX_SIZE + user_key.size));
}

static const struct shard_descriptor *find_pinned(const struct sim_node *node) {
    for (uint32_t i = 0; node->up && i < replica_table_count(node_core_table(node->core)); i++) {
        const struct replica *replica = replica_table_at(node_core_table(node->core), i);
        if (!replica_is_leader(replica) || shard_descriptor_is_empty(replica_descriptor(replica))) {
            continue;
        }
        struct command_space space;
        apply_space(node_core_apply(node->core), replica_shard(replica), &space);
        if (space.held.followers.count > 0) { return replica_descriptor(replica); }
        for (uint32_t k = 0; k < space.held.pin_count; k++) {
            if (space.held.pins[k].id == PIN_ID) { return replica_descriptor(replica); }
        }
    }
    return NULL;
}

// This goes on to the end of the run, because a delayed request may set the pin again.
static bool ask_release(struct sim_backup_log *self) {
    const struct sim_world *world = self->actor.call.world;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct shard_descriptor *shard = find_pinned(&world->nodes[i]);
        if (shard == NULL) { continue; }
        struct codec_writer w =
            sim_call_set(&self->actor.call, COMMAND_RETAIN, bytes_slice(shard->start));
        command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_UNPIN, .id = PIN_ID});
        self->actor.told = NULL;
        self->actor.rest_ns = 0;
        return true;
    }
    return sim_actor_wait(&self->actor, INTERVAL_NS);
}

static bool has_followers(const struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    return catalog != NULL && catalog_cluster_version(catalog) >= CLUSTER_VERSION_FOLLOWERS;
}

static struct command_retain next_order(struct sim_backup_log *self) {
    const struct command_follower follower = {PIN_ID, self->saved, .effects = true};
    self->has_record |= self->cursor == NULL && has_followers(self->actor.call.world);
    if (!self->has_record) {
        return (struct command_retain){
            COMMAND_RETAIN_PIN,     self->saved,    PIN_ID, COMMAND_PIN_TTL_US_MAX,
            SHARD_FOLLOW_PIN_OWNER, .effects = true};
    }
    if (self->claimed.v != 0) {
        return (struct command_retain){COMMAND_RETAIN_HOLD, self->claimed, PIN_ID,
                                       .until_min = self->checked,
                                       .hold = command_hold_for(&follower, self->claimed)};
    }
    return (struct command_retain){self->is_claimed ? COMMAND_RETAIN_SAVE : COMMAND_RETAIN_CLAIM,
                                   self->saved, PIN_ID, COMMAND_PIN_TTL_US_MAX,
                                   .follower = follower};
}

static bool ask(struct sim_actor *actor) {
    struct sim_backup_log *self = (struct sim_backup_log *)actor;
    if (actor->call.world->steward.last_client_done) { return ask_release(self); }
    if (!self->is_exporting) {
        struct codec_writer w = begin_call(self, COMMAND_RETAIN, bytes_slice(self->cursor));
        const struct command_retain order = next_order(self);
        command_retain_encode(&w, &order);
        return true;
    }
    struct command_export request = {.after = self->saved, .at = self->latest};
    const enum status st = command_export_place_decode(bytes_slice(self->cursor), &request.place);
    ASSERT(st == STATUS_OK);
    struct codec_writer w = begin_call(self, COMMAND_EXPORT, request.place.shard);
    command_export_encode(&w, &request);
    return true;
}

// --- Responses ---

static void set_cursor(struct sim_backup_log *self, struct slice next) {
    bytes_unref(self->cursor);
    self->cursor = next.size > 0 ? bytes_copy(next) : NULL;
}

static void take_pin(struct sim_backup_log *self, const struct router_result *result) {
    struct command_space space;
    const enum status st = command_space_decode(result->payload, &space);
    ASSERT(st == STATUS_OK);
    const bool is_walking = !self->has_record || self->claimed.v != 0;
    if (is_walking) { set_cursor(self, shard_user_key(space.end)); }
    if (space.held.checks.missed.v != 0) {
        sim_fail(self->actor.call.world, "backup log: a shard lacks a check that had reached all");
    }
    command_held_deinit(&space.held);
    self->latest = hlc_larger(self->latest, result->certificate.timestamp);
    if (!is_walking && !self->is_claimed) {
        self->claimed = result->certificate.timestamp;
        return;
    }
    if (self->cursor != NULL) { return; }
    self->checked = hlc_larger(self->checked, self->claimed);
    self->claimed = HLC_ZERO;
    // Now and then it claims the record again, as after a restart.
    self->is_claimed = self->has_record && prng_below(&self->actor.prng, 8) != 0;
    if (self->first.v == 0) { self->first = self->saved = self->latest; }
    self->is_exporting = true;
}

static void take_record(struct sim_backup_log *self, const struct command_record *record) {
    struct sim_logged logged = {record->version, hash64(record->key, 0),
                                .kind = SIM_LOGGED_REMOVAL};
    if (!hlc_before(self->saved, logged.ts) || hlc_before(self->latest, logged.ts)) {
        sim_fail(self->actor.call.world, "backup log: a record is outside its interval");
    }
    if (record->value.size > 0) {
        struct command_fact fact;
        const enum status st = command_fact_decode(record, &fact);
        ASSERT(st == STATUS_OK);
        logged.txn = fact.txn;
        logged.kind = fact.topic == 0 ? SIM_LOGGED_OUTCOME : SIM_LOGGED_MESSAGE;
    }
    ARRAY_RESERVE(self->records, self->count, self->capacity, 256);
    self->records[self->count++] = logged;
}

static void take_page(struct sim_backup_log *self, const struct router_result *result) {
    struct command_export_page page;
    struct codec_reader r;
    const enum status st = command_export_page_decode(result->payload, &page);
    ASSERT(st == STATUS_OK);
    codec_reader_init(&r, page.records);
    for (struct command_record record; command_record_next(&r, &record);) {
        take_record(self, &record);
    }
    set_cursor(self, page.next);
    if (self->cursor != NULL) { return; }
    self->saved = self->latest;
    self->is_exporting = false;
    self->actor.rest_ns = prng_below(&self->actor.prng, INTERVAL_NS);
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_backup_log *self = (struct sim_backup_log *)actor;
    actor->rest_ns = 0;
    if (result == NULL) { return; }
    SIM_NOTE(actor->call.world, actor->call.node, SIM_TRACE_RETURN,
             self->is_exporting ? "export" : "pin", result->certificate.shard.v, result->status,
             self->saved.v);
    if (result->status == STATUS_SNAPSHOT_TOO_OLD && self->saved.v != 0) {
        sim_fail(actor->call.world, "backup log: pinned history is gone");
    }
    if (result->status == STATUS_OK) { (self->is_exporting ? take_page : take_pin)(self, result); }
}

void sim_backup_log_start(struct sim_world *world) {
    struct sim_actor *actor = &world->scenarios.backup_log.actor;
    *actor = (struct sim_actor){.ask = ask, .told = told, .outlasts = true};
    sim_actor_init(actor, world, "backup log", 0);
    if (world->plan.backup_log) { sim_actor_start(actor); }
}

void sim_backup_log_deinit(struct sim_world *world) {
    struct sim_backup_log *self = &world->scenarios.backup_log;
    sim_actor_deinit(&self->actor);
    bytes_unref(self->cursor);
    mem_free(self->records);
}

// --- The audit ---

// The record may appear only with this timestamp, and must if the log covers that.
static void expect(struct sim_world *world, struct sim_logged wanted) {
    static const char *const names[] = {"an outcome", "a message", "a removal"};
    const struct sim_backup_log *self = &world->scenarios.backup_log;
    bool found = false;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct sim_logged *it = &self->records[i];
        const bool same = wanted.kind == SIM_LOGGED_OUTCOME ? txn_id_equal(it->txn, wanted.txn)
                                                            : it->key_hash == wanted.key_hash;
        if (!same || it->kind != wanted.kind) { continue; }
        found = true;
        if (!hlc_equal(it->ts, wanted.ts)) {
            sim_fail(world, "backup log: %s of %" PRIu64 " appears at %" PRIu64, names[wanted.kind],
                     wanted.ts.v, it->ts.v);
        }
    }
    world->seen.milestones[SIM_MILESTONE_BACKUP_LOG] |= found;
    if (!found && hlc_before(self->first, wanted.ts) && !hlc_before(self->saved, wanted.ts)) {
        sim_fail(world, "backup log: %s of %" PRIu64 " is missing", names[wanted.kind],
                 wanted.ts.v);
    }
}

static void expect_message(struct sim_world *world, const struct sim_effect *effect) {
    uint8_t key[SIM_KEY_SIZE];
    uint8_t name[COMMAND_RECORD_KEY_SIZE_MAX];
    const struct command_fact fact = {
        shard_user_key(sim_load_key(world, effect->line.shard, 'E', effect->line.key, key)),
        .topic = effect->line.topic, .position = effect->seen};
    const uint64_t hash = hash64(command_fact_key(&fact, name), 0);
    expect(world, (struct sim_logged){effect->seen.commit, hash, .kind = SIM_LOGGED_MESSAGE});
    expect(world, (struct sim_logged){effect->consumed, hash, .kind = SIM_LOGGED_REMOVAL});
}

void sim_backup_log_audit(struct sim_world *world) {
    const struct sim_reads *reads = &world->scenarios.reads;
    for (uint32_t i = 0; i < reads->write_count; i++) {
        expect(world, (struct sim_logged){reads->writes[i].ts, .txn = reads->writes[i].txn});
    }
    for (uint32_t i = 0; i < world->effects.count; i++) {
        const struct sim_job *job = &world->effects.jobs[i];
        expect(world, (struct sim_logged){job->committed, .txn = job->txn});
        for (uint32_t k = 0; k < job->emit_count; k++) {
            expect_message(world, &job->emits[k]);
        }
    }
}
