// SPDX-License-Identifier: Apache-2.0
// Few users and scopes, so that a late copy of an addition often finds its grant removed. Each
// node's catalogue is judged before each call.
#include "tests/sim/clients_grants.h"

#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static bool is_token(const struct sim_grant_command *command) {
    return command->change.step == CATALOG_TOKEN_CREATE;
}

// --- The judge ---

// Notes that the command at this position has made `id` at `version`.
static void note_made(struct sim_grants *self, uint64_t position, uint64_t id, uint64_t version) {
    struct sim_world *world = self->actor.call.world;
    if (position >= self->count) {
        sim_fail(world, "grants: a node holds what no command has asked for");
        return;
    }
    struct sim_grant_command *command = &self->commands[position];
    if (command->id != 0 && (command->id != id || command->made != version)) {
        sim_fail(world, "grants: one command has made %" PRIu64 " and %" PRIu64, command->id, id);
    }
    command->id = id;
    command->made = version;
}

static void note_gone(struct sim_grants *self, struct sim_grant_command *command,
                      uint64_t version) {
    self->removed += command->gone == 0;
    if (command->gone == 0 || version < command->gone) { command->gone = version; }
}

// Tells whether a removal takes what a command has made.
static bool takes(const struct catalog_access_change *removal,
                  const struct sim_grant_command *command) {
    const struct catalog_access_change *made = &command->change;
    if (removal->step == CATALOG_TOKEN_REVOKE) {
        return is_token(command) && removal->token.id == command->id;
    }
    if (removal->step != CATALOG_GRANT_REMOVE) { return false; }
    if (removal->grant.id != 0) { return !is_token(command) && removal->grant.id == command->id; }
    return strcmp(removal->grant.user, is_token(command) ? made->token.user : made->grant.user) ==
           0;
}

// Marks what acknowledged removals have taken. Returns whether any removal was asked for that could
// have taken it.
static bool follow_removals(struct sim_grants *self, struct sim_grant_command *command) {
    bool asked = false;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct sim_grant_command *removal = &self->commands[i];
        if (!takes(&removal->change, command)) { continue; }
        asked = asked || removal->answered == 0 || removal->answered > command->made;
        if (removal->answered > command->made) { note_gone(self, command, removal->answered); }
    }
    return asked;
}

static void judge_node(struct sim_grants *self, const struct sim_node *node) {
    struct sim_world *world = self->actor.call.world;
    const struct catalog *catalog = node_core_catalog(node->core);
    const uint64_t version = catalog_version(catalog);
    for (uint32_t i = 0; i < catalog_grant_count(catalog); i++) {
        const struct catalog_grant *grant = catalog_grant_at(catalog, i);
        note_made(self, grant->at.v, grant->id, grant->version);
    }
    for (uint32_t i = 0; i < catalog_token_count(catalog); i++) {
        const struct catalog_token *token = catalog_token_at(catalog, i);
        note_made(self, token->at.v, token->id, token->version);
    }
    for (struct sim_grant_command *it = self->commands; it < self->commands + self->count; it++) {
        if (it->id == 0 || it->made > version) { continue; }
        const bool held = is_token(it) ? catalog_token(catalog, it->id) != NULL
                                       : catalog_grant(catalog, it->id) != NULL;
        if (!held && it->gone != 0 && it->gone <= version) { continue; }
        const bool may_go = follow_removals(self, it);
        if (held && it->gone != 0 && it->gone <= version) {
            sim_fail(world, "grants: node %u holds %" PRIu64 ", which was removed", node->id.v,
                     it->id);
        } else if (!held && !may_go) {
            sim_fail(world, "grants: node %u has lost %" PRIu64, node->id.v, it->id);
        } else if (!held) {
            note_gone(self, it, version);
        }
    }
}

static void judge(struct sim_grants *self) {
    const struct sim_world *world = self->actor.call.world;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (world->nodes[i].up) { judge_node(self, &world->nodes[i]); }
    }
}

static bool hold_the_same(const struct catalog *a, const struct catalog *b) {
    bool same = catalog_auth_version(a) == catalog_auth_version(b) &&
                catalog_grant_count(a) == catalog_grant_count(b) &&
                catalog_token_count(a) == catalog_token_count(b);
    for (uint32_t i = 0; same && i < catalog_grant_count(a); i++) {
        same = catalog_grant_at(a, i)->id == catalog_grant_at(b, i)->id;
    }
    for (uint32_t i = 0; same && i < catalog_token_count(a); i++) {
        same = catalog_token_at(a, i)->id == catalog_token_at(b, i)->id;
    }
    return same;
}

bool sim_grants_are_equal(struct sim_world *world) {
    struct sim_grants *self = &world->grants;
    const struct catalog *newest = sim_newest_catalog(world);
    if (newest == NULL || self->actor.call.active) { return false; }
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->commands[i].answered > catalog_auth_version(newest)) { return false; }
    }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        if (!node->up || !hold_the_same(newest, node_core_catalog(node->core))) { return false; }
        const struct catalog_node *record = catalog_node(newest, node->id);
        if (record != NULL && record->certificate[0] == '\0') { return false; }
    }
    judge(self);
    return true;
}

// --- The load ---

static struct catalog_access_change draw(struct sim_grants *self, const struct catalog *catalog) {
    static const enum catalog_access_step steps[] = {CATALOG_GRANT_ADD,    CATALOG_GRANT_ADD,
                                                     CATALOG_GRANT_ADD,    CATALOG_GRANT_REMOVE,
                                                     CATALOG_TOKEN_CREATE, CATALOG_TOKEN_REVOKE};
    struct prng *prng = &self->actor.prng;
    struct catalog_access_change change = {
        .step = steps[prng_below(prng, sizeof(steps) / sizeof(steps[0]))],
        .nonce = self->count + 1,
        .seen = catalog_version(catalog),
        .grant = {.role = CATALOG_ROLE_READER, .prefix = "p", .at = {self->count}},
        .token = {.at = {self->count}},
    };
    (void)snprintf(change.grant.user, CATALOG_USER_SIZE, "u%" PRIu64,
                   prng_below(prng, SIM_GRANT_USERS));
    memcpy(change.token.user, change.grant.user, CATALOG_USER_SIZE);
    change.grant.keyspace = prng_chance(prng, 1, 2) ? self->actor.call.world->keyspace : 0;
    change.grant.prefix_size = (uint32_t)prng_below(prng, 2);
    const uint32_t grants = catalog_grant_count(catalog);
    const uint32_t tokens = catalog_token_count(catalog);
    if (change.step == CATALOG_GRANT_REMOVE && grants > 0 && prng_chance(prng, 1, 2)) {
        change.grant = *catalog_grant_at(catalog, (uint32_t)prng_below(prng, grants));
    }
    if (change.step == CATALOG_TOKEN_REVOKE && tokens > 0) {
        change.token.id = catalog_token_at(catalog, (uint32_t)prng_below(prng, tokens))->id;
    }
    return change;
}

static bool ask(struct sim_actor *actor) {
    struct sim_grants *self = (struct sim_grants *)actor;
    const struct catalog *catalog = sim_newest_catalog(actor->call.world);
    judge(self);
    if (catalog != NULL && self->count < SIM_GRANT_COMMANDS_MAX &&
        (self->count == 0 || prng_chance(&actor->prng, 3, 4))) {
        self->commands[self->count].change = draw(self, catalog);
        self->asked = self->count++;
    } else if (self->count > 0) {
        self->asked = (uint32_t)prng_below(&actor->prng, self->count);
    } else {
        return false;
    }
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_CATALOG, SLICE_EMPTY);
    catalog_access_change_encode(&w, &self->commands[self->asked].change);
    return true;
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_grants *self = (struct sim_grants *)actor;
    struct sim_grant_command *command = &self->commands[self->asked];
    struct catalog_result decoded;
    struct catalog_receipt receipt;
    if (result == NULL || result->status != STATUS_OK) { return; }
    if (catalog_result_decode(result->payload, &decoded) != STATUS_OK ||
        catalog_receipt_decode(decoded.detail, &receipt) != STATUS_OK ||
        (command->answered != 0 && command->answered != receipt.version)) {
        sim_fail(actor->call.world, "grants: a command has no receipt, or two");
        return;
    }
    command->answered = receipt.version;
    if (is_token(command) || (command->change.step == CATALOG_GRANT_ADD && receipt.grants > 0)) {
        note_made(self, self->asked, receipt.id, receipt.version);
    }
}

void sim_grants_init(struct sim_grants *self, struct sim_world *world) {
    self->actor = (struct sim_actor){.ask = ask, .told = told};
    sim_actor_init(&self->actor, world, "grants", 0);
}
