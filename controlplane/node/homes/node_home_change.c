// SPDX-License-Identifier: Apache-2.0
// SET_HOMES applies only at the version of the seals. A failure therefore raises that version,
// which stops a late command, and makes the leaders unseal.
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/homes/node_homes_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "txn/command/command_retain.h"

#include <string.h>

enum { LAG_US_MAX = 3000000, PAGE_RECORDS = 4096 };
#define WAIT_NS  UINT64_C(5000000000)
#define SHORT_NS UINT64_C(3000000000)  // for a seal or a reopening, while writes are blocked

static uint64_t now_ns(const struct node_home_change *self) {
    return env_now(node_host(self->core)->env);
}

static uint32_t leaving(const struct node_home_change *self) {
    ASSERT(self->drained < self->removed.count);
    return self->removed.keyspaces[self->drained];
}

static const char *region_of(const struct node_home_change *self, uint32_t home) {
    return self->before.homes.regions[shard_home_number(home)];
}

static bool remains(const struct node_home_change *self, const struct catalog_keyspace *home) {
    return catalog_region_place(self->order.command.regions,
                                slice_from_string(catalog_region_of(home))) < CATALOG_REGIONS_MAX;
}

static bool report_of(const struct node_home_change *self, uint32_t home,
                      struct node_home_report *out) {
    return node_home_status_poll(self->core, home, self->asked_ns, out);
}

static bool has_quorums(const struct node_home_change *self, uint32_t home) {
    const struct shard_map *map = catalog_shard_map(node_host(self->core)->catalog);
    for (const struct shard_descriptor *it = NULL; (it = shard_map_next_of(map, home, it));) {
        if (node_health_is_lost(self->core, it)) { return false; }
    }
    return true;
}

static void enter(struct node_home_change *self, enum node_home_phase phase) {
    const uint64_t left_ns = max_u64(self->order.deadline_ns, now_ns(self)) - now_ns(self);
    self->phase = phase;
    self->wait_end_ns = now_ns(self) + min_u64(WAIT_NS, left_ns / 2);
    if (phase < NODE_HOME_CATCH_UP || phase > NODE_HOME_RECOUNT) { return; }
    const struct slice start = slice_make(self->key, SHARD_KEYSPACE_PREFIX_SIZE);
    shard_keyspace_prefix(leaving(self), self->key);
    self->next = (struct command_outbox){
        .from.key = start, .end = command_keyspace_end(start, self->end), .limit = PAGE_RECORDS};
}

static void give_up(struct node_home_change *self) {
    ASSERT(self->err.status != STATUS_OK);
    enter(self, self->may_have_seals ? NODE_HOME_REOPEN : NODE_HOME_DONE);
}

static void refuse(struct node_home_change *self, const char *cause) {
    (void)err_set(
        &self->err, STATUS_FAILED_PRECONDITION,
        "cannot remove the home in %s without losing data: %s, or accept the loss with --force",
        region_of(self, leaving(self)), cause);
    give_up(self);
}

static void refuse_unreachable(struct node_home_change *self) {
    refuse(self, "it is unreachable; retry once it is back");
}

// The shards are walked three times, so a large, distant home can outlast the deadline.
static void refuse_unanswered(struct node_home_change *self) {
    if (self->responsive_until_ns < self->order.deadline_ns) {
        refuse_unreachable(self);
        return;
    }
    (void)err_set(&self->err, STATUS_FAILED_PRECONDITION,
                  "removing the home in %s needs more time: retry with a longer --timeout, or "
                  "through a node in that region",
                  region_of(self, leaving(self)));
    give_up(self);
}

// --- The decision

// Bases the command on the current catalog. Returns false after a refusal.
static bool decide(struct node_home_change *self) {
    const struct catalog *catalog = node_host(self->core)->catalog;
    struct catalog_set_homes *command = &self->order.command;
    command->version = catalog_siblings_version(catalog, command->keyspace);
    if (catalog_set_homes_check(catalog, command, &self->err) != STATUS_OK) {
        give_up(self);
        return false;
    }
    self->before =
        *catalog_keyspace_by_id(catalog, catalog_siblings(catalog, command->keyspace).keyspaces[0]);
    self->removed = catalog_set_homes_removed(catalog, command);
    self->thawed = command->frozen_heir != 0 ? catalog_frozen_after(catalog, command) : 0;
    return true;
}

void node_home_change_init(struct node_home_change *self, struct node_core *core,
                           const struct node_home_order *order) {
    *self = (struct node_home_change){.order = *order, .core = core};
    self->asked_ns = now_ns(self);
    if (!decide(self)) { return; }
    // A detached home never catches up, and an only copy may need an unsafe recovery. Any other
    // home waits for its quorum, because it may be empty.
    const struct catalog_keyspace *restored =
        catalog_keyspace_by_id(node_host(core)->catalog, order->command.restored);
    if (restored != NULL &&
        (restored->homes.detached ||
         (restored->home_state == CATALOG_HOME_ONLY_COPY && !has_quorums(self, restored->id)))) {
        self->order.command.opened = restored->id;
    }
    enter(self, self->removed.count > 0 ? NODE_HOME_QUERY : NODE_HOME_COMMIT);
}

// Also waits for initializing homes, because their opening would cancel the change.
static bool has_all_reports(const struct node_home_change *self) {
    const struct shard_homes homes =
        catalog_siblings(node_host(self->core)->catalog, self->before.id);
    uint32_t pending = 0;
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t id = homes.keyspaces[i];
        struct node_home_report report;
        pending += report_of(self, id, &report) ? node_home_is_initializing(self->core, id)
                                                : !node_home_is_unreachable(self->core, id);
    }
    return pending == 0;
}

// A home that does not respond may be complete: its unsafe recovery requires removing the others.
static bool lacks_data(const struct node_home_change *self, const struct catalog_keyspace *home) {
    struct node_home_report report;
    if (catalog_home_is_initializing(home)) { return true; }
    if (!report_of(self, home->id, &report)) { return false; }
    for (uint32_t i = 0; i < report.status.source_count; i++) {
        const struct homes_source_status *source = &report.status.sources[i];
        const bool is_older = shard_home_number(source->keyspace) < shard_home_number(home->id);
        if (is_older && source->position.v == 0) { return true; }
    }
    return report.status.catching_up;
}

static void force_removal(struct node_home_change *self) {
    const struct catalog *catalog = node_host(self->core)->catalog;
    const struct shard_homes homes = catalog_siblings(catalog, self->before.id);
    const char *reachable = NULL;
    bool keeps_data = false;
    for (uint32_t i = 0; i < homes.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, homes.keyspaces[i]);
        struct node_home_report report;
        if (remains(self, home)) {
            keeps_data |= !lacks_data(self, home);
        } else if (report_of(self, home->id, &report) && has_quorums(self, home->id)) {
            reachable = catalog_region_of(home);
        }
    }
    if (!keeps_data && reachable != NULL) {
        (void)err_set(
            &self->err, STATUS_FAILED_PRECONDITION,
            "cannot remove the home in %s: it is reachable, and every remaining home is new or "
            "still catching up; keep it until `keyspace show` reports that one has caught up",
            reachable);
        give_up(self);
        return;
    }
    self->order.command.removes_only_copy = !keeps_data;
    self->order.command.since = hlc_from_wall(node_host_wall_us(self->core));
    enter(self, NODE_HOME_COMMIT);
}

// A decrement reduces the home's own rights. If those have gone to an heir, the home could spend an
// inherited share again and again, unless it gets its own rights back with that share.
static bool can_inherit(const struct node_home_change *self, uint32_t id) {
    const struct catalog *catalog = node_host(self->core)->catalog;
    const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, id);
    const struct shard_homes homes = catalog_homes(catalog, leaving(self));
    const uint32_t number = shard_home_number(id);
    return home != NULL && remains(self, home) &&
           (!shard_home_has_heir(&homes, number) ||
            (homes.inherited[shard_home_number(leaving(self))] >> number & 1) != 0);
}

static bool has_possible_heir(const struct node_home_change *self) {
    const struct shard_homes homes =
        catalog_siblings(node_host(self->core)->catalog, self->before.id);
    for (uint32_t i = 0; i < homes.count; i++) {
        if (can_inherit(self, homes.keyspaces[i])) { return true; }
    }
    return false;
}

static void start_draining(struct node_home_change *self) {
    struct node_home_report report;
    self->sealed = HLC_ZERO;
    if (self->drained == self->removed.count) {
        enter(self, NODE_HOME_COMMIT);
    } else if (!has_possible_heir(self)) {
        refuse(self, "no remaining home can inherit its stock, as their own has gone to an heir; "
                     "add a home first");
    } else if (report_of(self, leaving(self), &report)) {
        enter(self, NODE_HOME_CATCH_UP);
    } else {
        refuse_unreachable(self);
    }
}

static void end_query(struct node_home_change *self) {
    if (!decide(self)) { return; }
    if (self->removed.count == 0) {
        enter(self, NODE_HOME_COMMIT);
    } else if (self->order.force) {
        force_removal(self);
    } else if (self->before.homes.detached) {
        refuse(self, "an unsafe recovery has stopped replication; keep the home");
    } else if (node_health_is_lost(self->core,
                                   catalog_shard(node_host(self->core)->catalog, SHARD_CATALOG))) {
        // A seal could be neither completed nor undone.
        (void)err_set(&self->err, STATUS_UNAVAILABLE,
                      "cannot change the homes: this node cannot reach a quorum of the catalog");
        give_up(self);
    } else {
        self->may_have_seals = true;
        start_draining(self);
    }
}

// --- Waits

static bool has_caught_up(const struct node_home_change *self,
                          const struct node_home_report *report) {
    for (uint32_t i = 0; i < report->status.source_count; i++) {
        const struct homes_source_status *source = &report->status.sources[i];
        if (source->keyspace != leaving(self)) { continue; }
        return self->phase == NODE_HOME_DRAIN
                   ? !hlc_before(source->position, self->sealed)
                   : source->position.v != 0 && report->lag_us[i] < LAG_US_MAX;
    }
    return false;
}

// Returns 0 if no open home has caught up.
static uint32_t find_heir(const struct node_home_change *self) {
    const struct catalog *catalog = node_host(self->core)->catalog;
    const struct shard_homes homes = catalog_homes(catalog, leaving(self));
    for (uint32_t i = 0; i < homes.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, homes.keyspaces[i]);
        struct node_home_report report;
        if (can_inherit(self, home->id) && !catalog_home_is_initializing(home) &&
            report_of(self, home->id, &report) && has_caught_up(self, &report)) {
            return home->id;
        }
    }
    return 0;
}

// A wait gets at most half of the remaining time, which a large, distant home may have used up.
static void refuse_lagging(struct node_home_change *self) {
    const bool was_short = self->order.deadline_ns < self->wait_end_ns + WAIT_NS;
    refuse(self, was_short ? "no remaining home has all its commits; retry with a longer --timeout "
                             "once `keyspace show` reports little lag"
                           : "no remaining home has all its commits; retry "
                             "once `keyspace show` reports little lag");
}

bool node_home_change_poll(struct node_home_change *self) {
    if (self->phase == NODE_HOME_QUERY) {
        if (!has_all_reports(self) && now_ns(self) < self->wait_end_ns) { return false; }
        end_query(self);
    }
    if (self->phase != NODE_HOME_CATCH_UP && self->phase != NODE_HOME_DRAIN) { return true; }
    const uint32_t heir = find_heir(self);
    if (heir != 0) {
        self->order.command.heirs[shard_home_number(leaving(self))] = heir;
        enter(self, self->phase == NODE_HOME_DRAIN ? NODE_HOME_RECOUNT : NODE_HOME_COUNT);
    } else if (now_ns(self) >= self->wait_end_ns) {
        refuse_lagging(self);
    } else {
        return false;
    }
    return true;
}

// --- Requests

struct router_call node_home_change_request(struct node_home_change *self, struct codec_writer *w) {
    const struct catalog_set_homes *command = &self->order.command;
    struct router_call call = {COMMAND_CATALOG, .deadline_ns = self->order.deadline_ns};
    if (self->phase == NODE_HOME_COMMIT) {
        catalog_set_homes_encode(w, command);
    } else if (self->phase == NODE_HOME_REOPEN) {
        struct catalog_set_homes unchanged = {command->keyspace, .version = command->version};
        catalog_home_regions(node_host(self->core)->catalog, command->keyspace, unchanged.regions);
        catalog_set_homes_encode(w, &unchanged);
        call.deadline_ns = now_ns(self) + SHORT_NS;
    } else if (self->phase == NODE_HOME_SEAL) {
        command_fence_order_encode(
            w, &(struct command_fence_order){COMMAND_FENCE_SEAL, .version = command->version});
        call =
            (struct router_call){COMMAND_RETAIN, .key = self->next.from.key,
                                 .deadline_ns = min_u64(call.deadline_ns, now_ns(self) + SHORT_NS)};
    } else {
        ASSERT(self->phase == NODE_HOME_COUNT || self->phase == NODE_HOME_RECOUNT);
        command_outbox_encode(w, &self->next);
        call.kind = COMMAND_TALLY;
        call.key = self->next.from.key;
    }
    return call;
}

// --- Results

// Returns false at the end of the home.
static bool continue_at(struct node_home_change *self, struct slice key) {
    if (key.size == 0 || slice_compare(key, self->next.end) >= 0) { return false; }
    self->next.from.key = slice_make(memmove(self->key, key.data, key.size), key.size);
    return true;
}

static enum status on_counted(struct node_home_change *self, struct slice payload) {
    struct command_tally tallies[COMMAND_TOPICS_MAX] = {0};
    const enum status st = command_tally_add(payload, tallies, &self->next);
    if (st != STATUS_OK) { return st; }
    for (uint32_t slot = 0; slot < COMMAND_TOPICS_MAX; slot++) {
        if (tallies[slot].sums[COMMAND_SUM_EFFECTS] + tallies[slot].sums[COMMAND_SUM_DEAD] > 0) {
            refuse(self, "its outbox has pending messages or dead letters; consume them first");
            return STATUS_OK;
        }
    }
    if (continue_at(self, self->next.from.key)) { return STATUS_OK; }
    if (self->phase == NODE_HOME_COUNT) {
        enter(self, NODE_HOME_SEAL);
    } else {
        self->drained++;
        start_draining(self);
    }
    return STATUS_OK;
}

static enum status on_sealed(struct node_home_change *self, const struct router_result *result) {
    struct command_space space = {0};
    const enum status st = command_space_decode(result->payload, &space);
    self->sealed = hlc_larger(self->sealed, result->certificate.timestamp);
    if (st == STATUS_OK && !continue_at(self, space.end)) {
        ASSERT(self->sealed.v != 0);
        enter(self, NODE_HOME_DRAIN);
    }
    command_held_deinit(&space.held);
    return st;
}

static void log_change(const struct node_home_change *self) {
    const struct catalog_set_homes *command = &self->order.command;
    const struct slice name = catalog_base_name(&self->before);
    if (command->restored != 0) {
        LOG_INFO("home.restored", LOG_SLICE("keyspace", name),
                 LOG_STR("region", region_of(self, command->restored)), LOG_STR("by", command->by));
        return;
    }
    if (command->frozen_heir == 0 || self->removed.count > 0) {
        LOG_INFO("keyspace.homes_changed", LOG_SLICE("keyspace", name),
                 LOG_STR("homes", command->regions), LOG_U64("forced", self->order.force));
    }
    for (uint32_t i = 0; i < self->removed.count; i++) {
        LOG_INFO("home.removed", LOG_SLICE("keyspace", name),
                 LOG_STR("region", region_of(self, self->removed.keyspaces[i])),
                 LOG_U64("forced", self->order.force), LOG_U64("kept", command->since.v != 0),
                 LOG_STR("by", command->by));
    }
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        if ((self->thawed >> number & 1) == 0) { continue; }
        LOG_INFO("home.stock_inherited", LOG_SLICE("keyspace", name),
                 LOG_STR("region", region_of(self, number)),
                 LOG_STR("heir", region_of(self, command->frozen_heir)),
                 LOG_STR("by", command->by));
    }
}

static void on_committed(struct node_home_change *self, const struct router_result *result) {
    struct catalog_result decoded = {0};
    if (catalog_result_decode(result->payload, &decoded) != STATUS_OK) {
        decoded.detail = result->detail;
    }
    if (result->status == STATUS_OK) {
        self->version = decoded.id;
        log_change(self);
        enter(self, NODE_HOME_DONE);
        return;
    }
    const struct slice why =
        decoded.detail.size > 0 ? decoded.detail : slice_from_string(status_text(result->status));
    (void)err_set(&self->err, result->status, "%.*s", (int)why.size, (const char *)why.data);
    give_up(self);
}

void node_home_change_on_result(struct node_home_change *self, const struct router_result *result) {
    if (self->phase == NODE_HOME_REOPEN) {
        enter(self, NODE_HOME_DONE);  // if a seal stays, the health check names the remedy
    } else if (self->phase == NODE_HOME_COMMIT) {
        on_committed(self, result);
    } else if (result->status != STATUS_OK ||
               (self->phase == NODE_HOME_SEAL ? on_sealed(self, result)
                                              : on_counted(self, result->payload)) != STATUS_OK) {
        refuse_unanswered(self);
    } else {
        self->responsive_until_ns = now_ns(self) + SHORT_NS;
    }
}

void node_home_log_erased(const struct node_core *core, uint32_t keyspace, const char *by) {
    const struct node_host *host = node_host(core);
    const struct catalog_keyspace *sibling = catalog_keyspace_by_id(
        host->catalog, catalog_siblings(host->catalog, keyspace).keyspaces[0]);
    if (sibling == NULL || !catalog_keyspace_is_erased(host->catalog, keyspace)) { return; }
    LOG_INFO("home.erased", LOG_SLICE("keyspace", catalog_base_name(sibling)),
             LOG_STR("region", sibling->homes.regions[shard_home_number(keyspace)]),
             LOG_STR("by", by));
}
