// SPDX-License-Identifier: Apache-2.0
// The catalogue does not record leaders, and a node's hints may be stale, so each shard is asked.
#include "api/cli/base/progress.h"
#include "api/cli/policy.h"
#include "api/cli/session/fitness.h"
#include "api/cli/shard_walk.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

enum { POLL_NS = 200000000 };

struct waiter {
    struct cli *cli;
    struct lc_client *client;
    const char *regions;
    uint64_t deadline_ns;
    bool announced;
    bool fell_back;       // a leader stays outside the first region
    uint64_t late_shard;  // at which the deadline passed; 0 = none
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

static bool poll_shard(struct waiter *self, uint64_t shard) {
    const Lightcone__V1__NodeListRequest request = LIGHTCONE__V1__NODE_LIST_REQUEST__INIT;
    Lightcone__V1__NodeListResponse *nodes = NULL;
    Lightcone__V1__ShardShowResponse *show = NULL;
    struct err err;
    enum status st = lc_admin_node_list(self->client, 0, &request, &nodes, &err);
    if (st == STATUS_OK) { st = shard_order_show(self->client, shard, &show, &err); }
    // A shard that is gone has merged into one that was checked before it.
    const bool done = st == STATUS_NOT_FOUND || (st == STATUS_OK && is_led_best(self, nodes, show));
    lightcone__v1__node_list_response__free_unpacked(nodes, NULL);
    lightcone__v1__shard_show_response__free_unpacked(show, NULL);
    return done;
}

static void wait_for_shard(void *ctx, const Lightcone__V1__Shard *shard) {
    struct waiter *self = ctx;
    while (self->late_shard == 0 && !poll_shard(self, shard->id)) {
        if (progress_now_ns() >= self->deadline_ns) { self->late_shard = shard->id; }
        if (!self->announced) {
            cli_warn(self->cli, "waiting: leaders are moving to %s", self->regions);
        }
        self->announced = true;
        (void)nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
}

static bool transfers_are_off(struct lc_client *client) {
    const Lightcone__V1__ClusterSettingsRequest request =
        LIGHTCONE__V1__CLUSTER_SETTINGS_REQUEST__INIT;
    const struct lc_admin_call call = {"ClusterSettings", .request = &request.base};
    ProtobufCMessage *message = NULL;
    struct err err;
    if (lc_admin(client, &call, &message, &err) != STATUS_OK) { return false; }
    const Lightcone__V1__ClusterSettingsResponse *list = (const void *)message;
    bool off = false;
    for (size_t i = 0; i < list->n_settings; i++) {
        if (strcmp(list->settings[i]->name, "leaders") != 0) { continue; }
        off = strcmp(list->settings[i]->value, "off") == 0;
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return off;
}

enum cli_exit policy_wait_for_leaders(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                                      uint64_t deadline_ns) {
    struct session session;
    enum cli_exit exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    struct waiter self = {cli, session.client, keyspace->policy->leaders,
                          .deadline_ns = deadline_ns};
    struct err err = {0};
    if (transfers_are_off(self.client)) {
        cli_warn(cli, "warning: --leaders has no effect while the `leaders` setting is off");
    } else if (shard_walk(self.client, keyspace->name, wait_for_shard, &self, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else if (self.late_shard != 0) {
        (void)err_set(&err, STATUS_DEADLINE_EXCEEDED,
                      "the leader of shard %" PRIu64 " is not in its preferred region yet",
                      self.late_shard);
        exit = cli_fail_err(cli, &err, "the policy is set: lightcone cluster status");
    } else if (self.fell_back) {
        cli_warn(cli, "warning: leaders stay outside %.*s until it has a healthy voter",
                 (int)strcspn(self.regions, ","), self.regions);
    }
    session_close(&session);
    return exit;
}
