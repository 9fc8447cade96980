// SPDX-License-Identifier: Apache-2.0
// Recovers shards whose majority is lost. A run plans for each shard; one token stands for all the
// plans, and only a run that is given this token orders anything.
#include "api/cli/recover/recover.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/reason.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/operation.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <string.h>

enum { SHARDS_MAX = 4096, TOKEN_SIZE = 17, PAUSE_MS = 50, PLANS_AT_ONCE = 8 };

struct item {
    uint64_t shard;
    Lightcone__V1__ShardUnsafeRecoverResponse *plan;  // NULL: refused, or part of another
    const struct item *part_of;                       // whose plan replaces this shard too
    struct err refusal;
    char reason[REASON_SIZE];  // of the refusal
    const char *deleted;  // the name of its keyspace, if that is deleted and no SHARD was given
    bool is_done;         // after the confirmation
};

struct recovering {
    struct cli *cli;
    Lightcone__V1__MapGetResponse *map;
    Lightcone__V1__KeyspaceListResponse *deleted;
    struct shard_order_nodes gone;
    struct item *items;
    size_t count;
    bool skipped;                // a removed home, or a lost shard of a deleted keyspace
    const struct item *refused;  // the first that was
    size_t planned;
    char token[TOKEN_SIZE];
};

// --- Which shards

static bool lives(const struct recovering *self, const Lightcone__V1__MapGetResponse *map,
                  uint32_t node) {
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i]->id != node) { continue; }
        return map->nodes[i]->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED &&
               !shard_order_has(&self->gone, node);
    }
    return false;
}

// The log may be a step ahead of the catalog, so the voters that were ordered count too.
static bool lacks_majority(const struct recovering *self, const Lightcone__V1__MapGetResponse *map,
                           const Lightcone__V1__Shard *shard) {
    int margins[3] = {0, 0, 0};
    bool joint = false;
    for (size_t i = 0; i < shard->n_replicas + shard->n_targets; i++) {
        const bool member = i < shard->n_replicas;
        const Lightcone__V1__ShardReplica *replica =
            member ? shard->replicas[i] : shard->targets[i - shard->n_replicas];
        const int vote = lives(self, map, replica->node) ? 1 : -1;
        if (replica->role == LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER) {
            margins[member ? 0 : 1] += vote;
        }
        if (replica->outgoing) { margins[2] += vote; }
        joint = joint || replica->outgoing;
    }
    return margins[0] <= 0 || (shard->n_targets > 0 && margins[1] <= 0) ||
           (joint && margins[2] <= 0);
}

// A home that was removed by force serves nobody, and cannot be recovered. Other deleted keyspaces
// are recovered, so that they can be undeleted.
static void skip_removed_home(struct recovering *self, const Lightcone__V1__Keyspace *keyspace,
                              bool *skips) {
    bool found = false;
    for (size_t i = 0; i < self->map->n_shards; i++) {
        const Lightcone__V1__Shard *shard = self->map->shards[i];
        if (admin_json_range_of(shard).keyspace != keyspace->id) { continue; }
        skips[i] = true;
        found = found || lacks_majority(self, self->map, shard);
    }
    if (found) { cli_warn(self->cli, "skipping home %s, which was removed", keyspace->name); }
    self->skipped = self->skipped || found;
}

static const char *deleted_name(const struct recovering *self, const Lightcone__V1__Shard *shard) {
    for (size_t i = 0; i < self->deleted->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = self->deleted->keyspaces[i];
        if (it->id == admin_json_range_of(shard).keyspace) { return it->name; }
    }
    return NULL;
}

static enum cli_exit find_all_shards(struct recovering *self) {
    const Lightcone__V1__MapGetResponse *map = self->map;
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = true;
    self->deleted = ASK(self->cli, KeyspaceList, &request, NULL);
    if (self->deleted == NULL) { return self->cli->failure; }
    bool *skips = arena_alloc(map->n_shards, sizeof(*skips));
    for (size_t i = 0; i < self->deleted->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = self->deleted->keyspaces[i];
        if (it->home != NULL && it->home->removed) { skip_removed_home(self, it, skips); }
    }
    self->items = arena_alloc(map->n_shards, sizeof(*self->items));
    for (size_t i = 0; i < map->n_shards; i++) {
        if (!skips[i] && lacks_majority(self, map, map->shards[i])) {
            self->items[self->count++] =
                (struct item){map->shards[i]->id, .deleted = deleted_name(self, map->shards[i])};
        }
    }
    return CLI_OK;
}

static enum cli_exit find_shards(struct recovering *self) {
    struct cli *cli = self->cli;
    self->map = ASK(cli, MapGet, NULL, NULL);
    if (self->map == NULL) { return cli->failure; }
    if (cli->args.operand_count == 0) { return find_all_shards(self); }
    self->items = arena_alloc(cli->args.operand_count, sizeof(*self->items));
    enum cli_exit exit = CLI_OK;
    for (; self->count < cli->args.operand_count && exit == CLI_OK; self->count++) {
        exit = session_number(cli, self->count, "SHARD", UINT64_MAX - 1,
                              &self->items[self->count].shard);
    }
    return exit;
}

// --- Plans and orders

// Other refusals share this status, and the operator can resolve them.
static bool is_dispensable(const struct item *item) {
    return item->deleted != NULL && item->plan == NULL &&
           reason_is(PROTO_REASON_NO_COMPLETE_REPLICA, item->reason, item->refusal.status,
                     item->refusal.message);
}

// Plans for the shard, or confirms the plan that it has.
static void ask(struct recovering *self, struct item *item) {
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__ShardUnsafeRecoverRequest request =
        LIGHTCONE__V1__SHARD_UNSAFE_RECOVER_REQUEST__INIT;
    request.shard = item->shard;
    request.gone = self->gone.nodes;
    request.n_gone = self->gone.count;
    if (item->plan != NULL) {
        operation_name_operator(by);
        request.confirm = item->plan->token;
        request.by = by;
        request.reason = (char *)args_text(&self->cli->args, "reason");
    }
    item->plan = CALL(self->cli->session, ShardUnsafeRecover, &request, &item->refusal,
                      .reason = item->reason);
}

// The node holds a copy of the catalog for each plan, so it gets only a few at a time.
static void ask_for_plans(void *recovering, size_t first) {
    struct recovering *self = recovering;
    for (size_t i = first; i < self->count; i += PLANS_AT_ONCE) {
        ask(self, &self->items[i]);
    }
}

static void note_refusal(struct recovering *self, struct item *item) {
    if (item->plan != NULL) { return; }
    err_wrap(&item->refusal, "shard %" PRIu64, item->shard);
    if (self->refused == NULL && !is_dispensable(item)) { self->refused = item; }
}

static const struct item *find_replacer(const struct recovering *self, const struct item *item) {
    for (const struct item *it = self->items; it != item; it++) {
        for (size_t i = 0; it->plan != NULL && i < it->plan->n_replaces; i++) {
            if (it->plan->replaces[i] == item->shard) { return it; }
        }
    }
    return NULL;
}

static void plan(struct recovering *self) {
    uint64_t token = 0;
    const size_t count = self->count;
    parallel_for(min_u64(count, PLANS_AT_ONCE), ask_for_plans, self);
    self->count = 0;
    for (size_t i = 0; i < count; i++) {
        struct item *item = &self->items[self->count];
        *item = self->items[i];
        item->part_of = find_replacer(self, item);
        if (item->part_of == NULL) {
            note_refusal(self, item);
        } else {
            *item = (struct item){item->shard, .part_of = item->part_of, .deleted = item->deleted};
        }
        if (is_dispensable(item)) {
            cli_warn(self->cli,
                     "skipping shard %" PRIu64 " of deleted keyspace %s: no copy survives",
                     item->shard, item->deleted);
            self->skipped = true;
            continue;
        }
        self->count++;
        if (item->plan == NULL) { continue; }
        token += hash64_u64(item->plan->token);
        self->planned++;
    }
    (void)snprintf(self->token, sizeof(self->token), "%016" PRIx64, token);
}

static bool has_reported(const struct recovering *self, uint64_t shard, uint64_t config_epoch) {
    const Lightcone__V1__ShardShowResponse *show =
        shard_order_show(self->cli->session, shard, NULL);
    return show != NULL && show->shard->config_epoch >= config_epoch;
}

static bool has_recovered(const struct recovering *self, const struct item *item) {
    const Lightcone__V1__KeyspaceRemains *keyspace = item->plan->keyspace;
    const uint64_t epoch = item->plan->recovery->config_epoch;
    for (size_t i = 0; i < keyspace->n_ranges; i++) {
        const Lightcone__V1__RangeRemains *range = keyspace->ranges[i];
        if (range->fate == LIGHTCONE__V1__RANGE_FATE__RANGE_FATE_RECOVERED &&
            !has_reported(self, range->shard, epoch)) {
            return false;
        }
    }
    return true;
}

static void poll_item(void *recovering, size_t index) {
    ARENA_SCOPE;
    const struct recovering *self = recovering;
    struct item *item = &self->items[index];
    item->is_done = item->is_done || item->plan == NULL || has_recovered(self, item);
}

static bool have_all_recovered(struct recovering *self) {
    parallel_for(self->count, poll_item, self);
    for (size_t i = 0; i < self->count; i++) {
        if (!self->items[i].is_done) { return false; }
    }
    return true;
}

static enum cli_exit confirm(struct recovering *self) {
    struct cli *cli = self->cli;
    if (strcmp(args_text(&cli->args, "confirm"), self->token) != 0) {
        return cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                             "the token does not match the current plan",
                             "omit --confirm to review the plan again");
    }
    for (struct item *item = self->items; item < self->items + self->count; item++) {
        if (item->plan == NULL) { continue; }
        ask(self, item);  // in turn, because the catalog checks each against those before it
        note_refusal(self, item);
    }
    struct wait wait = wait_start(args_number(&cli->args, "wait-seconds"), PAUSE_MS);
    while (!have_all_recovered(self)) {
        if (!wait_again(&wait)) {
            return cli_fail_text(cli, STATUS_DEADLINE_EXCEEDED,
                                 "a surviving replica has not reported yet",
                                 "the operation continues in the background: lightcone op list");
        }
    }
    return CLI_OK;
}

// --- Output

static json_t *item_json(const struct item *item) {
    json_t *object = json_object();
    cli_json_u64(object, "shard", item->shard);
    if (item->part_of != NULL) {
        cli_json_u64(object, "recovered_with", item->part_of->shard);
        item = item->part_of;
    }
    if (item->plan == NULL) {
        cli_json_string(object, "refused", item->refusal.message);
        return object;
    }
    json_t *list = json_array();
    for (size_t i = 0; i < item->plan->n_remains; i++) {
        const Lightcone__V1__ShardRemains *remains = item->plan->remains[i];
        json_t *replica = json_of(remains, "node");
        cli_json_string(replica, "health", admin_json_health(remains->health));
        (void)json_array_append_new(list,
                                    json_fields(replica, remains, "last_term last_index commit"));
    }
    (void)json_object_set_new(object, "recovery", admin_json_recovery(item->plan->recovery));
    (void)json_object_set_new(object, "replicas", list);
    return object;
}

static void print_item(struct cli *cli, const struct item *item, bool ordered) {
    if (item->part_of != NULL) {
        (void)fprintf(cli->out, "shard %" PRIu64 " %s recovered with shard %" PRIu64 "\n",
                      item->shard, ordered ? "is" : "would be", item->part_of->shard);
        return;
    }
    if (item->plan == NULL) {
        (void)fprintf(cli->out, "refused: %s\n", item->refusal.message);
        return;
    }
    (void)fprintf(cli->out, "shard %" PRIu64 " %s on node %" PRIu32 ", after entry %" PRIu64 "\n",
                  item->shard, ordered ? "continues" : "would continue",
                  item->plan->recovery->survivor, item->plan->recovery->last_index);
    for (size_t i = 0; i < item->plan->n_remains && !ordered; i++) {
        const Lightcone__V1__ShardRemains *remains = item->plan->remains[i];
        const char *health = admin_json_display_name(admin_json_health(remains->health));
        (void)fprintf(cli->out,
                      "  node %" PRIu32 ": %s, last entry %" PRIu64 " of term %" PRIu64
                      ", known to be committed up to %" PRIu64 "\n",
                      remains->node, health, remains->last_index, remains->last_term,
                      remains->commit);
    }
}

// A shard without a quorum whose recovery was refused stays unavailable.
static void add_refused(const struct recovering *self, const struct item *item,
                        struct remains_sum *sum) {
    for (size_t i = 0; i < self->map->n_shards; i++) {
        const Lightcone__V1__Shard *shard = self->map->shards[i];
        if (shard->id != item->shard || !lacks_majority(self, self->map, shard)) { continue; }
        const struct admin_json_range range = admin_json_range_of(shard);
        for (size_t k = 0; k < self->map->n_keyspaces; k++) {
            if (self->map->keyspaces[k]->id != range.keyspace) { continue; }
            remains_sum_add_lost(sum, self->map->keyspaces[k]->name, shard->id, range.start,
                                 range.unbounded ? SLICE_EMPTY : range.end);
        }
    }
}

static void add_plans(const struct recovering *self, struct remains_sum *sum) {
    for (size_t i = 0; i < self->count; i++) {
        const Lightcone__V1__ShardUnsafeRecoverResponse *plan = self->items[i].plan;
        if (plan != NULL) { remains_sum_add(sum, plan->keyspace); }
    }
}

// A refusal has its own way out.
static void print_advice(const struct recovering *self) {
    struct remains_sum sum = {0};
    add_plans(self, &sum);
    remains_print_advice(self->cli->out, (struct remains){sum.keyspaces, sum.count});
    remains_sum_deinit(&sum);
}

static void print(const struct recovering *self, bool ordered) {
    struct cli *cli = self->cli;
    json_t *shards = json_array();
    struct remains_sum sum = {0};
    add_plans(self, &sum);
    for (size_t i = 0; i < self->count; i++) {
        const struct item *item = &self->items[i];
        if (item->plan == NULL && item->part_of == NULL) { add_refused(self, item, &sum); }
        (void)json_array_append_new(shards, item_json(item));
        if (cli->format != CLI_JSON) { print_item(cli, item, ordered); }
    }
    struct columns *remains = remains_describe(cli, (struct remains){sum.keyspaces, sum.count});
    if (cli->format != CLI_JSON && sum.count > 0) {
        columns_print(remains, REMAINS_LAYOUT);
        print_advice(self);
    }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:b,s:s,s:O,s:o}", "ordered", ordered, "token", self->token,
                                      "shards", shards, "keyspaces", columns_json(remains)));
    } else if (self->count == 0) {
        (void)fprintf(cli->out, "every %sshard has a quorum without these nodes\n",
                      self->skipped ? "other " : "");
    } else if (!ordered) {
        (void)fprintf(
            cli->out,
            "Later entries will be lost, even acknowledged ones, and a multi-shard transaction\n"
            "may be partially applied. The lost nodes can never rejoin the cluster.\n"
            "To proceed, add: --confirm %s --reason TEXT\n",
            self->token);
    }
    json_decref(shards);
    remains_sum_deinit(&sum);
}

static enum cli_exit recover(struct recovering *self) {
    struct cli *cli = self->cli;
    enum cli_exit exit = find_shards(self);
    if (exit != CLI_OK) { return exit; }
    plan(self);
    if (self->planned == 0 && self->refused != NULL) {
        return cli_fail_err(cli, &self->refused->refusal, NULL);
    }
    const bool orders = args_has(&cli->args, "confirm") && self->count > 0;
    if (orders) { exit = confirm(self); }
    if (exit != CLI_OK) { return exit; }
    print(self, orders);
    return orders && self->refused != NULL ? cli_fail_err(cli, &self->refused->refusal, NULL)
                                           : CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct recovering self = {.cli = cli};
    enum cli_exit exit = CLI_OK;
    if (!args_has(&cli->args, "gone")) {
        return cli_usage(cli, "specify the lost nodes, for example --gone 3,4");
    }
    if (args_has(&cli->args, "confirm") && !args_has(&cli->args, "reason")) {
        return cli_usage(cli, "--confirm requires --reason");
    }
    if (!shard_order_parse(cli, "--gone", args_text(&cli->args, "gone"), &self.gone, &exit)) {
        return exit;
    }
    return recover(&self);
}

static const struct args_option options[] = {
    {.name = "gone",
     .kind = ARGS_TEXT,
     .placeholder = "A,B",
     .help = "ids of the permanently lost nodes"},
    {.name = "confirm",
     .kind = ARGS_TEXT,
     .placeholder = "TOKEN",
     .help = "execute the plan that printed this token"},
    {.name = "reason",
     .kind = ARGS_TEXT,
     .placeholder = "TEXT",
     .help = "reason for the recovery; recorded and displayed by `shard show`"},
    SHARD_ORDER_LIMIT_OPTION,
};

const struct cli_command commands_shard_unsafe_recover = {
    .noun = "shard",
    .verb = "unsafe-recover",
    .operands = "[SHARD ...]",
    .summary = "recover from quorum loss; may lose writes",
    .details =
        "If you can restart a lost node, do that instead. The replica with the longest log becomes "
        "the shard's only member, and the cluster then adds new replicas. A replica that missed a "
        "split or a merge brings its own key range back. Without SHARD, recovers "
        "every shard that has lost its quorum. Without --confirm, only prints the plan.",
    .examples = "  lightcone shard unsafe-recover --gone 3,4\n"
                "  lightcone shard unsafe-recover --gone 3,4 --confirm TOKEN --reason fire\n",
    .operand_max = SHARDS_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
