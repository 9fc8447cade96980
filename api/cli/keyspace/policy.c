// SPDX-License-Identifier: Apache-2.0
// The node validates a policy, so that the CLI and other clients get the same errors and warnings.
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/fitness.h"
#include "api/toolkit/session/shard_walk.h"
#include "dataplane/base/array.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <string.h>

static bool take_text(const struct cli *cli, const char *name, char **out) {
    const char *text = args_text(&cli->args, name);
    if (text == NULL || text[0] == '\0') { return false; }
    *out = (char *)text;
    return true;
}

Lightcone__V1__Policy *policy_from_options(const struct cli *cli, Lightcone__V1__Policy *out) {
    lightcone__v1__policy__init(out);
    out->voters = (uint32_t)args_number(&cli->args, "voters");
    const bool survive = take_text(cli, "survive", &out->survive);
    const bool regions = take_text(cli, "regions", &out->regions);
    const bool leaders = take_text(cli, "leaders", &out->leaders);
    const bool readers = take_text(cli, "read-regions", &out->read_regions);
    const bool age = args_has(&cli->args, "max-read-age");
    out->max_read_age_ms = args_number(&cli->args, "max-read-age") / 1000;
    out->no_max_read_age = age && out->max_read_age_ms == 0;
    return out->voters != 0 || survive || regions || leaders || readers || age ? out : NULL;
}

enum cli_exit policy_follow(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                            char *const *warnings, size_t warning_count) {
    for (size_t i = 0; i < warning_count; i++) {
        cli_warn(cli, "warning: %s", warnings[i]);
    }
    if (!args_flag(&cli->args, "wait")) { return CLI_OK; }
    Lightcone__V1__OpListRequest request = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char subject[] = "keyspace";
    request.subject = subject;
    request.name = keyspace->name;
    const struct wait limit = wait_start(args_number(&cli->args, "wait-seconds"), 0);
    const enum cli_exit exit = operation_wait(cli, &request, keyspace->version);
    if (exit != CLI_OK || !args_has(&cli->args, "leaders") || keyspace->policy == NULL ||
        strcmp(keyspace->policy->leaders, "any") == 0) {
        return exit;
    }
    return policy_wait_for_leaders(cli, keyspace, &limit);
}

void policy_print(struct cli *cli, const Lightcone__V1__Policy *policy) {
    (void)fprintf(cli->out, "%" PRIu32 " voter%s, survive %s, regions %s, leaders %s",
                  policy->voters, plural(policy->voters), policy->survive, policy->regions,
                  policy->leaders);
    if (policy->read_regions[0] != '\0') {
        (void)fprintf(cli->out, ", read regions %s", policy->read_regions);
    }
    if (policy->max_read_age_ms != 0) {
        char age[TEXT_SIZE];
        (void)fprintf(cli->out, ", max read age %s",
                      text_format_retention(policy->max_read_age_ms, age));
    }
    (void)fputc('\n', cli->out);
}

const char *policy_mode(const Lightcone__V1__Keyspace *keyspace) {
    if (keyspace->etcd) { return "etcd"; }
    return keyspace->strict ? "strict" : "-";
}

// --- Waiting for leaders
// The catalog does not record leaders, and a node's hints may be stale, so each shard is asked.

enum { POLL_MS = 200 };

struct waiter {
    struct cli *cli;
    const char *regions;
    const struct wait *limit;
    bool fell_back;    // a leader stays outside the first region
    uint64_t *shards;  // whose leaders have yet to arrive
    uint32_t count;
    uint32_t capacity;
};

// Returns the position of the node's region in the list, or the list's length.
static uint32_t rank_of(const char *regions, const Lightcone__V1__Node *node) {
    uint32_t rank = 0;
    for (; *regions != '\0'; rank++) {
        const size_t size = strcspn(regions, ",");
        if (slice_equal(slice_make(regions, size), slice_from_string(node->region))) { break; }
        regions += size + (regions[size] == ',');
    }
    return rank;
}

// Tells whether the shard has a leader, and no fit voter in a better region.
static bool is_led_best(struct waiter *self, const Lightcone__V1__NodeListResponse *nodes,
                        const Lightcone__V1__ShardShowResponse *show) {
    struct shard_order_nodes voters;
    shard_order_members(show->shard, LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER, &voters);
    uint32_t best = UINT32_MAX;
    uint32_t leader = UINT32_MAX;
    for (size_t i = 0; i < show->n_replicas; i++) {
        const Lightcone__V1__ReplicaStatus *replica = show->replicas[i];
        const Lightcone__V1__Node *node = fitness_find(nodes, replica->node);
        if (node == NULL || !shard_order_has(&voters, node->id)) { continue; }
        const uint32_t rank = rank_of(self->regions, node);
        const bool live = node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LIVE;
        if (replica->role == LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_LEADER) { leader = rank; }
        if (live && fitness_problem(node) == NULL && rank < best) { best = rank; }
    }
    if (leader == UINT32_MAX || leader > best) { return false; }
    self->fell_back |= leader > 0;
    return true;
}

static void add_shard(void *ctx, const Lightcone__V1__Shard *shard) {
    struct waiter *self = ctx;
    ARRAY_RESERVE(self->shards, self->count, self->capacity, 16);
    self->shards[self->count++] = shard->id;
}

// Asks about all the shards at once, and keeps those that are not done.
static void poll_shards(struct waiter *self) {
    ARENA_SCOPE;
    const Lightcone__V1__NodeListResponse *nodes = CALL(self->cli->session, NodeList, NULL, NULL);
    if (nodes == NULL) { return; }
    const struct call_reply *replies =
        shard_order_show_each(self->cli->session, self->shards, self->count);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        // A shard that is gone has merged into another of the list.
        const bool done = replies[i].response != NULL
                              ? is_led_best(self, nodes, replies[i].response)
                              : replies[i].err.status == STATUS_NOT_FOUND;
        if (!done) { self->shards[kept++] = self->shards[i]; }
    }
    self->count = kept;
}

// Returns false if the time runs out.
static bool wait_for_shards(struct waiter *self) {
    struct wait wait = wait_start(wait_left_ms(self->limit), POLL_MS);
    poll_shards(self);
    if (self->count > 0) {
        cli_warn(self->cli, "waiting: leaders are moving to %s", self->regions);
    }
    while (self->count > 0 && wait_again(&wait)) {
        poll_shards(self);
    }
    return self->count == 0;
}

static bool transfers_are_off(const struct session *session) {
    const Lightcone__V1__ClusterSettingsResponse *list = CALL(session, ClusterSettings, NULL, NULL);
    for (size_t i = 0; list != NULL && i < list->n_settings; i++) {
        if (strcmp(list->settings[i]->name, "leaders") != 0) { continue; }
        return strcmp(list->settings[i]->value, "off") == 0;
    }
    return false;
}

enum cli_exit policy_wait_for_leaders(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                                      const struct wait *limit) {
    enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct waiter self = {cli, keyspace->policy->leaders, .limit = limit};
    struct err err = {0};
    if (transfers_are_off(cli->session)) {
        cli_warn(cli, "warning: --leaders has no effect while the `leaders` setting is off");
    } else if (shard_walk(cli->session, keyspace->name, add_shard, &self, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else if (!wait_for_shards(&self)) {
        (void)err_set(&err, STATUS_DEADLINE_EXCEEDED,
                      "the leader of shard %" PRIu64 " is not in its preferred region yet",
                      self.shards[0]);
        exit = cli_fail_err(cli, &err, "the policy is set: lightcone cluster status");
    } else if (self.fell_back) {
        cli_warn(cli, "warning: leaders stay outside %.*s until it has a healthy voter",
                 (int)strcspn(self.regions, ","), self.regions);
    }
    mem_free(self.shards);
    return exit;
}
