// SPDX-License-Identifier: Apache-2.0
// KeyspaceAlter with `homes` or `heir`, and KeyspaceRestore for a removed home. Both run a
// node_home_change, and warn of what it means for the data.
#include "api/admin/admin_keyspace.h"
#include "api/admin/admin_round.h"
#include "api/rpc/admission.h"
#include "controlplane/node/homes/node_homes.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <stdio.h>
#include <string.h>

struct change {
    struct router_call router;  // first
    struct admin_call *call;
    struct admin_walk *walk;
    struct node_home_change steps;
    char **warnings;
    size_t warning_count;
};

// --- Warnings

#define WARN(self, ...)                                                                    \
    do {                                                                                   \
        char text[2 * ERR_MESSAGE_SIZE];                                                   \
        (void)snprintf(text, sizeof(text), __VA_ARGS__);                                   \
        admin__add_warning((self)->call, &(self)->warnings, &(self)->warning_count, text); \
    } while (0)

static const struct catalog *catalog_of(const struct change *self) {
    return node_core_catalog(admin__core(self->call));
}

static void warn_of_removal(struct change *self) {
    const struct catalog_set_homes *command = &self->steps.order.command;
    if (!self->steps.order.force || self->steps.removed.count == 0) { return; }
    for (uint32_t i = 0; i < self->steps.removed.count; i++) {
        const struct catalog_keyspace *home =
            catalog_keyspace_by_id(catalog_of(self), self->steps.removed.keyspaces[i]);
        if (home != NULL && command->removes_only_copy) {
            WARN(self,
                 "no remaining home is complete, so rows may be missing; %s is kept until you "
                 "bring it back with `keyspace restore`, or give it up with `keyspace erase`",
                 home->name);
        } else if (home != NULL) {
            WARN(self,
                 "the unreplicated commits and the outbox of %s are missing; if its region "
                 "returns, `keyspace restore %s` recovers them, unless you have decommissioned its "
                 "nodes",
                 home->name, home->name);
        }
    }
    if (command->frozen_heir == 0) {
        WARN(self, "a removed home's share of each stock is frozen: it still counts, but cannot "
                   "be taken until you name an heir with `keyspace alter --heir`");
    }
}

static void warn_of_heir(struct change *self) {
    const struct node_home_change *steps = &self->steps;
    const uint32_t heir = steps->order.command.frozen_heir;
    if (heir != 0 && steps->thawed == 0) { WARN(self, "no stock is frozen, so nothing changed"); }
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        if ((steps->thawed >> number & 1) == 0) { continue; }
        const char *from = steps->before.homes.regions[number];
        const char *to = steps->before.homes.regions[shard_home_number(heir)];
        WARN(self,
             "%s now has the stock of %s; whatever %s has sold without %s knowing, or sells until "
             "it reconnects, can be sold twice",
             to, from, from, to);
    }
}

static void warn_of_initializing(struct change *self) {
    const struct shard_homes homes = catalog_siblings(catalog_of(self), self->steps.before.id);
    for (uint32_t i = 0; i < homes.count; i++) {
        if (!node_home_is_initializing(admin__core(self->call), homes.keyspaces[i])) { continue; }
        WARN(self,
             "%s is initializing, and serves clients once it has caught up with every other home; "
             "see `keyspace show`",
             catalog_keyspace_by_id(catalog_of(self), homes.keyspaces[i])->name);
    }
}

// --- Replies

static void reply_restored(struct change *self, const struct catalog_keyspace *home) {
    Lightcone__V1__KeyspaceRetireResponse response = LIGHTCONE__V1__KEYSPACE_RETIRE_RESPONSE__INIT;
    const struct shard_homes homes = catalog_homes(catalog_of(self), home->id);
    if (self->steps.order.command.opened != 0) {
        WARN(self, "%s cannot catch up now, so it serves its old data", home->name);
    }
    if (shard_home_has_heir(&homes, shard_home_number(home->id))) {
        WARN(self,
             "the stock of %s has gone to an heir, so a stock is negative if both have sold it; "
             "the home cannot sell any until you remove it without --force, and add it again",
             home->name);
    } else {
        WARN(self, "a stock that was deleted while %s was removed is negative if it sold from it",
             home->name);
    }
    response.keyspace = admin__keyspace(self->call, home);
    response.catalog_version = self->call->version;
    response.warnings = self->warnings;
    response.n_warnings = self->warning_count;
    admin__reply(self->call, &response.base);
}

static void reply(struct admin_call *call) {
    struct change *self = call->progress;
    const uint32_t restored = self->steps.order.command.restored;
    const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog_of(self), restored);
    Lightcone__V1__KeyspaceAlterResponse response = LIGHTCONE__V1__KEYSPACE_ALTER_RESPONSE__INIT;
    response.homes = admin__homes(call, self->steps.before.id, &response.n_homes);
    if (catalog_version(catalog_of(self)) < call->version || response.n_homes == 0 ||
        (restored != 0 && home == NULL)) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "altered, but the change has not reached this node yet");
        return;
    }
    warn_of_initializing(self);
    if (restored != 0) {
        reply_restored(self, home);
        return;
    }
    warn_of_removal(self);
    warn_of_heir(self);
    response.keyspace = response.homes[0];
    response.catalog_version = call->version;
    response.warnings = admin__home_warnings(call, self->steps.before.id, &response.n_warnings);
    for (size_t i = 0; i < self->warning_count; i++) {
        admin__add_warning(call, &response.warnings, &response.n_warnings, self->warnings[i]);
    }
    admin__reply(call, &response.base);
}

// Covers the homes that this change has added or restored.
static bool are_open(struct admin_call *call) {
    const struct change *self = call->progress;
    const struct shard_homes homes = catalog_siblings(catalog_of(self), self->steps.before.id);
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t id = homes.keyspaces[i];
        const bool is_new = shard_home_number(id) >= self->steps.before.homes.count ||
                            id == self->steps.order.command.restored;
        if (is_new && node_home_is_initializing(admin__core(call), id)) { return false; }
    }
    return true;
}

// Until a node knows of the opening, it gives its clients another home, which they then keep.
static void spread_opening(struct admin_call *call) {
    const struct change *self = call->progress;
    const uint64_t version = catalog_siblings_version(catalog_of(self), self->steps.before.id);
    call->version = max_u64(call->version, version);
    admin__wait_before(call, admin__all_hold, reply);
}

static void on_marked(struct admin_call *call, const struct fence_result *marked) {
    struct change *self = call->progress;
    admin__warn_unmarked(call, marked, &self->warnings, &self->warning_count);
    admin__wait_before(call, are_open, spread_opening);
}

static void mark_new_homes(struct admin_call *call) {
    const struct change *self = call->progress;
    const struct shard_homes homes = catalog_siblings(catalog_of(self), self->steps.before.id);
    struct shard_homes added = {0};
    for (uint32_t i = 0; i < homes.count; i++) {
        if (shard_home_number(homes.keyspaces[i]) < self->steps.before.homes.count) { continue; }
        added.keyspaces[added.count++] = homes.keyspaces[i];
    }
    admin__mark_created(call, added, on_marked);
}

// --- Steps

static void step(struct admin_call *call);

static bool has_step(struct admin_call *call) {
    return node_home_change_poll(&((struct change *)call->progress)->steps);
}

static void on_result(struct router_call *router, const struct router_result *result) {
    struct change *self = (struct change *)router;
    node_home_change_on_result(&self->steps, result);
    admin__go_on(self->call, step);
}

static void send_request(struct change *self) {
    struct admin_call *call = self->call;
    struct node_core *core = admin__core(call);
    struct codec_writer w = codec_rewrite(&call->payload);
    self->router = node_home_change_request(&self->steps, &w);
    ASSERT(w.status == STATUS_OK);
    if (self->steps.phase != NODE_HOME_REOPEN) {
        self->router.deadline_ns = min_u64(self->router.deadline_ns, admin__deadline_ns(call));
    }
    self->router.payload = buf_slice(&call->payload);
    self->router.done = on_result;
    self->router.privileged = rpc_call_is_privileged(call->call);
    call->created = hlc_peek(node_core_hlc(core), node_core_wall_us(core));
    if (self->router.kind == COMMAND_CATALOG) {
        gateway_start(node_core_gateway(core), &self->router);
    } else {
        admin__walk_step(self->walk, &self->router);
    }
}

static void step(struct admin_call *call) {
    struct change *self = call->progress;
    if (!has_step(call)) {
        admin__wait(call, has_step, step);
    } else if (self->steps.phase != NODE_HOME_DONE) {
        send_request(self);
    } else if (!admin__failed(call, self->steps.err.status, &self->steps.err)) {
        call->version = self->steps.version;
        admin__wait_before(call, admin__all_hold, mark_new_homes);
    }
}

static void start(struct admin_call *call, struct node_home_order *order, const char *by) {
    struct err err;
    if (admin__failed(call, admin__access_by(call, by, order->command.by, &err), &err)) { return; }
    order->command.unfit_count = admin__unfit_nodes(call, order->command.unfit);
    order->deadline_ns = rpc_call_deadline_ns(call->call);
    struct change *self = call->progress = admin__alloc(call, sizeof(*self));
    *self = (struct change){.call = call, .walk = admin__walk_create(call, GATEWAY_RATE_FREE)};
    node_home_change_init(&self->steps, admin__core(call), order);
    step(call);
}

// --- Requests

static enum status take_heir(struct admin_call *call, struct node_home_order *order,
                             struct err *err) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_homes homes = catalog_siblings(catalog, order->command.keyspace);
    for (uint32_t i = 0; i < homes.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, homes.keyspaces[i]);
        if (strcmp(catalog_region_of(home), request->heir) == 0) {
            order->command.frozen_heir = home->id;
        }
    }
    if (order->command.frozen_heir == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "heir: the keyspace has no home in %.64s",
                       request->heir);
    }
    if (order->force) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "whatever a lost region has sold without its heir knowing can be sold twice; "
                   "accept that with --force, or recover its sales with `keyspace restore` once it "
                   "is back");
}

static enum status take_order(struct admin_call *call, const struct catalog_keyspace *keyspace,
                              struct node_home_order *order, struct err *err) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    if (request->homes[0] == '\0' && request->heir[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "force: requires a list of homes, or an heir");
    }
    if (request->policy != NULL || request->retention_ms != 0 || request->keep_all ||
        request->name[0] != '\0' || request->ttl_ms != 0 || request->no_ttl ||
        request->options != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "homes: cannot be combined with other changes");
    }
    *order = (struct node_home_order){.command.keyspace = keyspace->id, .force = request->force};
    enum status st = admin__check_all_homes(keyspace, request->keyspace, "list of homes", err);
    if (request->homes[0] == '\0') {
        catalog_home_regions(node_core_catalog(admin__core(call)), keyspace->id,
                             order->command.regions);
    } else if (st == STATUS_OK) {
        st = admin__take_homes(call, request->homes, order->command.regions, err);
    }
    return st != STATUS_OK || request->heir[0] == '\0' ? st : take_heir(call, order, err);
}

static struct shard_homes homes_to_remove(struct admin_call *call,
                                          const struct catalog_set_homes *command) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_homes homes = catalog_siblings(catalog, command->keyspace);
    struct shard_homes removed = {0};
    for (uint32_t i = 0; i < homes.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, homes.keyspaces[i]);
        if (shard_is_home(home->id) &&
            catalog_region_place(command->regions, slice_from_string(catalog_region_of(home))) >=
                CATALOG_REGIONS_MAX) {
            removed.keyspaces[removed.count++] = home->id;
        }
    }
    return removed;
}

static void start_change(struct admin_call *call) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    start(call, call->progress, request->by);
}

void admin__change_homes(struct admin_call *call, const struct catalog_keyspace *keyspace) {
    struct node_home_order *order = call->progress = admin__alloc(call, sizeof(*order));
    struct err err;
    if (admin__failed(call, take_order(call, keyspace, order, &err), &err)) { return; }
    if (order->force) {
        start_change(call);
    } else {
        admin__require_no_feeds(call, homes_to_remove(call, &order->command), start_change);
    }
}

void admin__restore_home(struct admin_call *call, const struct catalog_keyspace *home) {
    const Lightcone__V1__KeyspaceRetireRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    struct node_home_order order = {.command = {home->id, .restored = home->id}};
    if (request->new_name[0] != '\0') {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "new_name",
                    "a removed home rejoins its keyspace, and cannot get another name");
    } else if (catalog_keyspace_shown(catalog, catalog_siblings(catalog, home->id).keyspaces[0]) ==
               NULL) {
        admin__fail(call, STATUS_FAILED_PRECONDITION, NULL,
                    "the home's keyspace is deleted; restore that first");
    } else {
        catalog_home_regions(catalog, home->id, order.command.regions);
        start(call, &order, request->by);
    }
}
