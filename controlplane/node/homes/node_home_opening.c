// SPDX-License-Identifier: Apache-2.0
// The leader of an initializing home's first shard opens it once it has all that the open homes had
// when it was added. The goals are kept in memory: later ones, after a restart, are just as safe.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/homes/node_homes_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/log.h"

#include <string.h>

enum { COMMAND_SIZE_MAX = 1024 };
#define ROUND_NS  UINT64_C(5000000000)
#define SILENT_NS UINT64_C(10000000000)

struct node_home_opening {
    struct router_call call;  // first
    struct node_home_opening *next;
    struct buf command;
    bool calling;
    uint32_t keyspace;
    uint64_t policy_version;  // changes when the home is restored
    uint64_t round;           // random, so that no reply to an earlier request counts
    uint32_t sources;         // a bit for each home that was open when the round began
    struct hlc_ts goals[SHARD_HOME_NUMBERS];  // zero until the source has replied
    uint64_t started_ns;                      // of the round
    uint64_t last_round_ns;
};

static uint32_t open_homes(const struct node_home_opening *self, const struct node_core *core) {
    const struct shard_homes homes = catalog_homes(node_host(core)->catalog, self->keyspace);
    uint32_t numbers = 0;
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t id = homes.keyspaces[i];
        if (!node_home_is_initializing(core, id)) { numbers |= 1U << shard_home_number(id); }
    }
    return numbers;
}

static void start_round(struct node_home_opening *self, struct node_core *core) {
    self->round = env_random(node_host(core)->env);
    self->sources = open_homes(self, core);
    memset(self->goals, 0, sizeof(self->goals));
    self->started_ns = env_now(node_host(core)->env);
}

// A source that has left may have passed its commits to another, after that one's goal.
static void request_goals(struct node_home_opening *self, struct node_core *core) {
    if (self->sources != open_homes(self, core)) { start_round(self, core); }
    const uint32_t serial = shard_keyspace_serial(self->keyspace);
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        if ((self->sources >> number & 1) == 0 || self->goals[number].v != 0) { continue; }
        node_home_goal_request(core, shard_home_keyspace(serial, number), self->round);
    }
}

void node_home_opening_on_goal(struct node_home_opening *list, struct node_home_goal goal) {
    struct node_home_opening *self;
    LL_SEARCH_SCALAR(list, self, round, goal.round);
    const uint32_t number = shard_home_number(goal.source);
    if (self != NULL && self->goals[number].v == 0) { self->goals[number] = goal.position; }
}

uint32_t node_home_opening_silent_source(const struct node_home_opening *list,
                                         const struct node_core *core, uint32_t keyspace) {
    const struct node_home_opening *self;
    LL_SEARCH_SCALAR(list, self, keyspace, keyspace);
    if (self == NULL || env_now(node_host(core)->env) < self->started_ns + SILENT_NS) { return 0; }
    const uint32_t sources = self->sources & open_homes(self, core);
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        if ((sources >> number & 1) != 0 && self->goals[number].v == 0) {
            return shard_home_keyspace(shard_keyspace_serial(keyspace), number);
        }
    }
    return 0;
}

static bool has_reached_goals(const struct node_home_opening *self, struct node_core *core) {
    struct homes_status status;
    ASSERT(self->sources == open_homes(self, core));
    if (!homes_status(node_homes_replication(core), self->keyspace, &status)) { return false; }
    uint32_t pending = self->sources;
    for (uint32_t i = 0; i < status.source_count; i++) {
        const uint32_t number = shard_home_number(status.sources[i].keyspace);
        const struct hlc_ts goal = self->goals[number];
        if (goal.v != 0 && !hlc_before(status.sources[i].position, goal)) {
            pending &= ~(1U << number);
        }
    }
    return pending == 0 && !status.catching_up;
}

// A long copy leaves a backlog, so another round follows as long as the rounds get much shorter.
static bool is_complete(struct node_home_opening *self, struct node_core *core) {
    if (!has_reached_goals(self, core)) { return false; }
    const uint64_t round_ns = env_now(node_host(core)->env) - self->started_ns;
    if (round_ns < ROUND_NS || round_ns > self->last_round_ns / 2) {
        self->last_round_ns = 0;
        return true;
    }
    self->last_round_ns = round_ns;
    start_round(self, core);
    return false;
}

static void on_opened(struct router_call *call, const struct router_result *result) {
    (void)result;  // the next check retries
    ((struct node_home_opening *)call)->calling = false;
}

static void propose(struct node_home_opening *self, struct node_core *core,
                    const struct catalog_keyspace *home) {
    const struct node_host *host = node_host(core);
    struct catalog_set_homes command = {home->id, home->version, .opened = home->id};
    catalog_home_regions(host->catalog, home->id, command.regions);
    struct codec_writer w = codec_rewrite(&self->command);
    catalog_set_homes_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    self->calling = true;
    self->call =
        (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&self->command),
                             .deadline_ns = env_now(host->env) + ROUND_NS, .done = on_opened};
    router_start(host->router, &self->call);
}

static void drop(struct node_home_opening **link, struct node_core *core) {
    struct node_home_opening *self = *link;
    *link = self->next;
    if (self->calling) { router_cancel(node_host(core)->router, &self->call); }
    buf_deinit(&self->command);
    mem_free(self);
}

void node_home_opening_advance(struct node_home_opening **list, struct node_core *core,
                               const struct catalog_keyspace *home) {
    struct node_home_opening *self;
    LL_SEARCH_SCALAR(*list, self, keyspace, home->id);
    if (self == NULL) {
        self = mem_alloc(sizeof(*self));
        *self = (struct node_home_opening){.next = *list,
                                           .keyspace = home->id,
                                           .policy_version = home->policy.version,
                                           .last_round_ns = UINT64_MAX};
        buf_init(&self->command, COMMAND_SIZE_MAX);
        start_round(self, core);
        *list = self;
    }
    ASSERT(self->policy_version == home->policy.version);
    if (self->calling || home->homes.detached) { return; }
    request_goals(self, core);
    if (is_complete(self, core)) { propose(self, core, home); }
}

void node_home_opening_prune(struct node_home_opening **list, struct node_core *core) {
    while (*list != NULL) {
        const struct catalog_keyspace *home =
            catalog_keyspace_by_id(node_host(core)->catalog, (*list)->keyspace);
        if (home != NULL && catalog_home_is_initializing(home) &&
            home->policy.version == (*list)->policy_version) {
            list = &(*list)->next;
            continue;
        }
        if (home != NULL && home->home_state == CATALOG_HOME_OPEN) {
            LOG_INFO("home.opened", LOG_SLICE("keyspace", catalog_base_name(home)),
                     LOG_STR("region", catalog_region_of(home)));
        }
        drop(list, core);
    }
}

void node_home_opening_clear(struct node_home_opening **list, struct node_core *core) {
    while (*list != NULL) {
        drop(list, core);
    }
}
