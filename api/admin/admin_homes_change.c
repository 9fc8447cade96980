// SPDX-License-Identifier: Apache-2.0
// KeyspaceAlter with `homes`. Unless it is forced, each home to be removed goes through:
//
//   replicated? -> outbox empty? -> seal -> replicated up to the seal? -> outbox empty?
//
// The checks before the seal only avoid needless downtime. SET_HOMES applies only at the version of
// the seals, so a failure changes that version: this stops a late command, and the leaders unseal.
#include "api/admin/admin_fence.h"
#include "api/admin/admin_homes.h"
#include "api/rpc/admission.h"
#include "controlplane/node/node_health.h"
#include "controlplane/node/node_home_status.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"

#include <string.h>

#define UNDO_NS UINT64_C(3000000000)
enum { LAG_US_MAX = 3000000, PAGE_RECORDS = 4096 };

struct change {
    struct router_call router;  // first
    struct admin_call *call;
    struct catalog_set_homes command;
    struct catalog_keyspace before;  // any home
    struct shard_homes removed;
    uint32_t drained;      // how many of those are ready for removal
    struct hlc_ts sealed;  // at or after the next one's last commit; zero = not sealed yet
    bool may_have_seals;   // from this removal, or from an interrupted one
    struct err failure;
    struct command_outbox page;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
};

static uint32_t leaving(const struct change *self) {
    ASSERT(self->drained < self->removed.count);
    return self->removed.keyspaces[self->drained];
}

static bool remains(const struct change *self, uint32_t home) {
    const char *region = self->before.homes.regions[shard_home_number(home)];
    return catalog_region_place(self->command.regions, slice_from_string(region)) <
           CATALOG_REGIONS_MAX;
}

static void propose(struct change *self, uint64_t deadline_ns,
                    void (*done)(struct router_call *, const struct router_result *)) {
    struct codec_writer w = codec_rewrite(&self->call->payload);
    catalog_set_homes_encode(&w, &self->command);
    ASSERT(w.status == STATUS_OK);
    admin__propose_with(self->call, &self->router, deadline_ns, done);
}

// --- Failure

static void report_failure(struct router_call *router, const struct router_result *result) {
    const struct change *self = (struct change *)router;
    (void)result;  // if a seal stays, the health check names the remedy
    admin__fail(self->call, self->failure.status, NULL, self->failure.message);
}

static void undo(struct admin_call *call) {
    struct change *self = call->progress;
    if (!self->may_have_seals) {
        report_failure(&self->router, NULL);
        return;
    }
    admin__home_regions(node_core_catalog(admin__core(call)), self->before.id,
                        self->command.regions);
    propose(self, loop_monotonic_ns() + UNDO_NS, report_failure);
}

static void refuse(struct change *self, const char *cause) {
    (void)err_set(
        &self->failure, STATUS_FAILED_PRECONDITION,
        "cannot remove the home in %s without losing data: %s, or accept the loss with --force",
        self->before.homes.regions[shard_home_number(leaving(self))], cause);
    admin__go_on(self->call, undo);
}

static void refuse_unreachable(struct change *self) {
    refuse(self, "it is unreachable; retry once it is back");
}

// --- The catalog change

static void reply(struct admin_call *call, const struct fence_result *marked) {
    const struct change *self = call->progress;
    Lightcone__V1__KeyspaceAlterResponse response = LIGHTCONE__V1__KEYSPACE_ALTER_RESPONSE__INIT;
    response.homes = admin__homes(call, self->before.id, &response.n_homes);
    if (catalog_version(node_core_catalog(admin__core(call))) < call->version ||
        response.n_homes == 0) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "altered, but the change has not reached this node yet");
        return;
    }
    response.keyspace = response.homes[0];
    response.catalog_version = call->version;
    response.warnings = admin__home_warnings(call, self->before.id, &response.n_warnings);
    admin__warn_unmarked(call, marked, &response.warnings, &response.n_warnings);
    if (self->removed.count > 0 && !self->may_have_seals) {
        admin__add_warning(
            call, &response.warnings, &response.n_warnings,
            "a removed home's share of each stock is frozen: it still counts, but cannot be taken");
    }
    admin__reply(call, &response.base);
}

static void mark_new_homes(struct admin_call *call) {
    const struct change *self = call->progress;
    const struct shard_homes homes =
        catalog_siblings(node_core_catalog(admin__core(call)), self->before.id);
    struct shard_homes added = {0};
    for (uint32_t i = 0; i < homes.count; i++) {
        if (shard_home_number(homes.keyspaces[i]) < self->before.homes.count) { continue; }
        added.keyspaces[added.count++] = homes.keyspaces[i];
    }
    admin__mark_created(call, added, reply);
}

static void on_changed(struct router_call *router, const struct router_result *result) {
    struct change *self = (struct change *)router;
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)self->call->request;
    if (admin__take_version(self->call, result, status_text(result->status), &self->failure)) {
        LOG_INFO("keyspace.homes_changed", LOG_STR("keyspace", request->keyspace),
                 LOG_STR("homes", self->command.regions), LOG_U64("forced", request->force != 0));
        admin__wait(self->call, admin__all_hold, mark_new_homes);
        return;
    }
    admin__go_on(self->call, undo);
}

static void change_catalog(struct change *self) {
    struct node_core *core = admin__core(self->call);
    self->call->created = hlc_peek(node_core_hlc(core), node_core_wall_us(core));
    propose(self, admin__deadline_ns(self->call), on_changed);
}

// --- Draining a home

static void await_replication(struct admin_call *call);
static void count_outbox(struct admin_call *call);

static void on_sealed(struct admin_call *call, const struct fence_result *result) {
    struct change *self = call->progress;
    if (result->skipped > 0) {
        refuse_unreachable(self);
        return;
    }
    self->sealed = result->latest;
    await_replication(call);
}

static void on_outbox_empty(struct admin_call *call) {
    struct change *self = call->progress;
    if (self->sealed.v == 0 && !MUTANT(HOME_REMOVED_UNSEALED)) {
        const struct fence_config job = {
            .keyspace = leaving(self),
            .goal = FENCE_BROADCAST,
            .order = {COMMAND_FENCE_SEAL, .version = self->command.version}};
        admin__fence_run(call, job, on_sealed);
    } else if (++self->drained < self->removed.count) {
        self->sealed = HLC_ZERO;
        await_replication(call);
    } else {
        change_catalog(self);
    }
}

static void on_counted(struct router_call *router, const struct router_result *result) {
    struct change *self = (struct change *)router;
    struct command_tally tallies[COMMAND_TOPICS_MAX] = {0};
    if (result->status != STATUS_OK ||
        command_tally_add(result->payload, tallies, &self->page) != STATUS_OK) {
        refuse_unreachable(self);
        return;
    }
    for (uint32_t slot = 0; slot < COMMAND_TOPICS_MAX && !MUTANT(HOME_REMOVED_WITH_OUTBOX);
         slot++) {
        if (tallies[slot].sums[COMMAND_SUM_EFFECTS] + tallies[slot].sums[COMMAND_SUM_DEAD] > 0) {
            refuse(self, "its outbox has pending messages or dead letters; consume them first");
            return;
        }
    }
    const struct slice next = self->page.from.key;
    const bool more = next.size > 0 && slice_compare(next, self->page.end) < 0;
    if (more) { self->page.from.key.data = memcpy(self->key, next.data, next.size); }
    admin__go_on(self->call, more ? count_outbox : on_outbox_empty);
}

static void count_outbox(struct admin_call *call) {
    struct change *self = call->progress;
    struct codec_writer w = codec_rewrite(&call->payload);
    command_outbox_encode(&w, &self->page);
    ASSERT(w.status == STATUS_OK);
    self->router = (struct router_call){
        COMMAND_TALLY, .key = self->page.from.key, .payload = buf_slice(&call->payload),
        .deadline_ns = admin__deadline_ns(call), .done = on_counted};
    self->router.privileged = rpc_call_is_privileged(call->call);
    gateway_start(node_core_gateway(admin__core(call)), &self->router);
}

static bool has_caught_up(const struct change *self, const struct node_home_report *report) {
    for (uint32_t i = 0; i < report->status.source_count; i++) {
        const struct homes_source_status *source = &report->status.sources[i];
        if (source->keyspace != leaving(self)) { continue; }
        return self->sealed.v != 0 ? !hlc_before(source->position, self->sealed)
                                   : source->position.v != 0 && report->lag_us[i] < LAG_US_MAX;
    }
    return false;
}

// Also makes the home that has caught up the heir.
static bool is_replicated(struct admin_call *call) {
    struct change *self = call->progress;
    const struct shard_homes homes =
        catalog_homes(node_core_catalog(admin__core(call)), leaving(self));
    for (uint32_t i = 0; i < homes.count; i++) {
        struct node_home_report report;
        if (remains(self, homes.keyspaces[i]) &&
            node_home_status_poll(admin__core(call), homes.keyspaces[i], call->asked_ns, &report) &&
            has_caught_up(self, &report)) {
            self->command.heirs[shard_home_number(leaving(self))] = homes.keyspaces[i];
            return true;
        }
    }
    return MUTANT(HOME_REMOVED_UNDRAINED);
}

static void check_replication(struct admin_call *call) {
    struct change *self = call->progress;
    if (!is_replicated(call)) {
        refuse(
            self,
            "no remaining home has all its commits; retry once `keyspace show` reports little lag");
        return;
    }
    const struct slice start = slice_make(self->key, SHARD_KEYSPACE_PREFIX_SIZE);
    shard_keyspace_prefix(leaving(self), self->key);
    self->page = (struct command_outbox){
        .from.key = start, .end = command_keyspace_end(start, self->end), .limit = PAGE_RECORDS};
    count_outbox(call);
}

static void await_replication(struct admin_call *call) {
    struct change *self = call->progress;
    if (admin__home_responded(call, leaving(self))) {
        admin__wait_before(call, is_replicated, check_replication);
    } else {
        refuse_unreachable(self);
    }
}

// Without a catalog quorum, a seal could be neither completed nor undone.
static void start_draining(struct admin_call *call) {
    struct change *self = call->progress;
    struct node_core *core = admin__core(call);
    if (node_health_is_lost(core, catalog_shard(node_core_catalog(core), SHARD_CATALOG))) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "cannot change the homes: this node cannot reach a quorum of the catalog");
    } else {
        self->may_have_seals = true;
        await_replication(call);
    }
}

// --- Forced removal

// False for an unreachable home: its unsafe recovery requires removing the others first.
static bool lacks_data(struct admin_call *call, uint32_t home) {
    struct node_home_report report;
    if (!node_home_status_poll(admin__core(call), home, call->asked_ns, &report)) { return false; }
    for (uint32_t i = 0; i < report.status.source_count; i++) {
        const struct homes_source_status *source = &report.status.sources[i];
        const bool is_older = shard_home_number(source->keyspace) < shard_home_number(home);
        if (is_older && source->position.v == 0) { return true; }
    }
    return report.status.catching_up;
}

static void force_removal(struct admin_call *call) {
    struct change *self = call->progress;
    const struct shard_homes homes =
        catalog_siblings(node_core_catalog(admin__core(call)), self->before.id);
    const char *reachable = NULL;
    bool keeps_data = false;
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t home = homes.keyspaces[i];
        if (remains(self, home)) {
            keeps_data |= !lacks_data(call, home);
        } else if (admin__home_responded(call, home)) {
            reachable = self->before.homes.regions[shard_home_number(home)];
        }
    }
    if (keeps_data || reachable == NULL) {
        change_catalog(self);
        return;
    }
    (void)err_set(
        &self->failure, STATUS_FAILED_PRECONDITION,
        "cannot remove the home in %s: it is reachable, and every remaining home is new or "
        "still catching up; keep it until `keyspace show` reports that one has caught up",
        reachable);
    report_failure(&self->router, NULL);
}

// --- The request

static enum status make_command(struct change *self, struct err *err) {
    struct admin_call *call = self->call;
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    if (request->homes[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "force: requires a list of homes");
    }
    if (request->policy != NULL || request->retention_ms != 0 || request->keep_all ||
        request->name[0] != '\0' || request->ttl_ms != 0 || request->no_ttl) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "homes: cannot be combined with other changes");
    }
    enum status st = admin__check_all_homes(&self->before, request->keyspace, "list of homes", err);
    if (st == STATUS_OK) {
        st = admin__take_homes(call, request->homes, self->command.regions, err);
    }
    if (st != STATUS_OK) { return st; }
    self->command.keyspace = self->before.id;
    self->command.version = self->before.version;
    self->command.unfit_count = admin__unfit_nodes(call, self->command.unfit);
    return catalog_set_homes_check(node_core_catalog(admin__core(call)), &self->command, err);
}

void admin__change_homes(struct admin_call *call, const struct catalog_keyspace *keyspace) {
    const Lightcone__V1__KeyspaceAlterRequest *request = (const void *)call->request;
    struct change *self = call->progress = admin__alloc(call, sizeof(*self));
    *self = (struct change){.call = call, .before = *keyspace};
    if (admin__failed(call, make_command(self, &self->failure), &self->failure)) { return; }
    self->removed = catalog_set_homes_removed(node_core_catalog(admin__core(call)), &self->command);
    if (self->removed.count == 0) {
        change_catalog(self);
    } else if (request->force) {
        admin__ask_homes(call, shard_keyspace_serial(keyspace->id), force_removal);
    } else if (keyspace->homes.detached) {
        refuse(self, "an unsafe recovery has stopped replication; keep the home");
    } else {
        admin__ask_homes(call, shard_keyspace_serial(keyspace->id), start_draining);
    }
}
