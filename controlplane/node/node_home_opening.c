// SPDX-License-Identifier: Apache-2.0
// The leader of an initializing home's first shard opens it once it has all that the open homes had
// when it was added. The goal is kept in memory: a later one, after a restart, is just as safe.
#include "controlplane/node/node_home_opening.h"

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/log.h"

enum { CLOCK_SKEW_US = 500000, COMMAND_SIZE_MAX = 1024 };
#define ROUND_NS UINT64_C(5000000000)

struct node_home_opening {
    struct router_call call;  // first
    struct node_home_opening *next;
    struct buf command;
    bool calling;
    uint32_t keyspace;
    uint64_t policy_version;  // changes when the home is restored
    struct hlc_ts goal;
    uint64_t started_ns;  // of the round
    uint64_t last_round_ns;
};

static void start_round(struct node_home_opening *self, struct node_core *core) {
    self->goal = hlc_add_us(hlc_peek(node_core_hlc(core), node_core_wall_us(core)), CLOCK_SKEW_US);
    self->started_ns = env_now(core->config.env);
}

static bool has_reached_goal(const struct node_home_opening *self, struct node_core *core) {
    const struct shard_homes homes = catalog_homes(core->catalog, self->keyspace);
    struct homes_status status;
    if (!homes_status(node_core_homes(core), self->keyspace, &status)) { return false; }
    if (MUTANT(HOME_OPENS_EMPTY)) { return true; }
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t id = homes.keyspaces[i];
        bool is_reached = catalog_home_is_initializing(catalog_keyspace_by_id(core->catalog, id));
        for (uint32_t k = 0; k < status.source_count; k++) {
            is_reached |= status.sources[k].keyspace == id &&
                          !hlc_before(status.sources[k].position, self->goal);
        }
        if (!is_reached) { return false; }
    }
    return !status.catching_up;
}

// A long copy leaves a backlog, so another round follows as long as the rounds get much shorter.
static bool is_complete(struct node_home_opening *self, struct node_core *core) {
    if (!has_reached_goal(self, core)) { return false; }
    const uint64_t round_ns = env_now(core->config.env) - self->started_ns;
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
    struct catalog_set_homes command = {home->id, home->version, .opened = home->id};
    catalog_home_regions(core->catalog, home->id, command.regions);
    struct codec_writer w = codec_rewrite(&self->command);
    catalog_set_homes_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    self->calling = true;
    self->call = (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&self->command),
                                      .deadline_ns = env_now(core->config.env) + ROUND_NS,
                                      .done = on_opened};
    router_start(core->router, &self->call);
}

static void drop(struct node_home_opening **link, struct node_core *core) {
    struct node_home_opening *self = *link;
    *link = self->next;
    if (self->calling) { router_cancel(core->router, &self->call); }
    buf_deinit(&self->command);
    mem_free(self);
}

void node_home_opening_tend(struct node_home_opening **list, struct node_core *core,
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
    if (!self->calling && !home->homes.detached && is_complete(self, core)) {
        propose(self, core, home);
    }
}

void node_home_opening_prune(struct node_home_opening **list, struct node_core *core) {
    while (*list != NULL) {
        const struct catalog_keyspace *home =
            catalog_keyspace_by_id(core->catalog, (*list)->keyspace);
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
