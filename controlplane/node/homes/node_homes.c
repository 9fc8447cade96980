// SPDX-License-Identifier: Apache-2.0
// Connects home replication to the catalog and to this node's leaderships. A cluster without homes
// runs no timer for it.
#include "controlplane/node/homes/node_homes.h"

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/homes/node_homes_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/log.h"

#include <string.h>

// --- The position that a new home must reach
// Invariants: a goal is at or after every commit that its home acknowledged before the request,
//             whatever the clocks show.
//
// The goal is the snapshot of a strong read of the whole source. A node of the source takes it,
// because reads between regions fail if their clocks differ too much, whereas replication works.
//
//   PEER_HOME_STATUS  u8 KIND | u32 source | u64 round | u64 position

enum { KIND = 2, PAYLOAD_SIZE_MAX = 256 };
#define CALL_NS UINT64_C(10000000000)

struct node_home_goal {
    uint32_t source;
    uint64_t round;          // matches a reply to its request
    struct hlc_ts position;  // zero in a request
};

struct node_home_goal_call {
    struct router_call call;  // first
    struct node_home_goal_call *next;
    struct node_home_goal_call **list;
    struct node_core *core;
    struct node_id from;
    struct node_home_goal goal;
    struct buf payload;
};

static void send_goal(struct node_core *core, struct node_id to, struct node_home_goal goal) {
    const struct node_host *host = node_host(core);
    struct codec_writer w = codec_rewrite(host->scratch);
    codec_put_u8(&w, KIND);
    codec_put_u32(&w, goal.source);
    codec_put_u64(&w, goal.round);
    codec_put_u64(&w, goal.position.v);
    ASSERT(w.status == STATUS_OK);
    if (!node_id_equal(to, host->id)) {
        env_send(host->env, to, PEER_HOME_STATUS, buf_slice(host->scratch));
        return;
    }
    // A node whose region has changed can hold both homes.
    const enum status st = node_core__on_home_status(core, to, buf_slice(host->scratch));
    ASSERT(st == STATUS_OK);
}

// Returns false if the body of a PEER_HOME_STATUS is anything else.
static bool goal_decode(struct slice body, struct node_home_goal *out) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    if (codec_get_u8(&r) != KIND) { return false; }
    out->source = codec_get_u32(&r);
    out->round = codec_get_u64(&r);
    out->position.v = codec_get_u64(&r);
    return codec_finish(&r) == STATUS_OK && shard_is_home(out->source);
}

// Sends one request, which may get no reply.
static void goal_request(struct node_core *core, uint32_t source, uint64_t round) {
    const struct shard_descriptor *shard = node_home_first_shard(core, source);
    for (uint32_t i = 0; shard != NULL && i < shard->replica_count; i++) {
        send_goal(core, shard->replicas[i].node, (struct node_home_goal){source, round, HLC_ZERO});
    }
}

static void on_snapshot(struct router_call *call, const struct router_result *result) {
    struct node_home_goal_call *self = (struct node_home_goal_call *)call;
    if (result->status == STATUS_OK) {
        self->goal.position = result->certificate.timestamp;
        ASSERT(self->goal.position.v != 0);
        send_goal(self->core, self->from, self->goal);
    }
    LL_DELETE(*self->list, self);
    buf_deinit(&self->payload);
    mem_free(self);
}

static void goal_serve(struct node_home_goal_call **list, struct node_core *core,
                       struct node_id from, struct node_home_goal request) {
    struct node_home_goal_call *self;
    LL_SEARCH_SCALAR(*list, self, goal.round, request.round);
    if (self != NULL) { return; }
    self = mem_alloc(sizeof(*self));
    *self = (struct node_home_goal_call){.list = list, .core = core, .from = from, .goal = request};
    LL_PREPEND(*list, self);
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(request.source, start);
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->payload);
    // The source may be sealed for its removal.
    command_scan_encode(&w, &(struct command_scan){
                                .snapshot = {.consistency = COMMAND_STRONG, .ignores_fence = true},
                                .start = slice_make(start, sizeof(start)),
                                .row_limit = 1});
    ASSERT(w.status == STATUS_OK);
    self->call = (struct router_call){COMMAND_PIN, .payload = buf_slice(&self->payload),
                                      .deadline_ns = env_now(node_host(core)->env) + CALL_NS,
                                      .done = on_snapshot};
    gateway_start(node_host(core)->gateway, &self->call);
}

// Call it before the gateway ends.
static void goal_cancel_all(struct node_home_goal_call **list) {
    while (*list != NULL) {
        gateway_cancel(node_host((*list)->core)->gateway, &(*list)->call);
    }
}

// --- Opening a new home
// An opened home has every commit that an open home acknowledged before it was added.
// The leader of an initializing home's first shard opens it once it has all that the open homes had
// when it was added. The goals are kept in memory: later ones, after a restart, are just as safe.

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
        goal_request(core, shard_home_keyspace(serial, number), self->round);
    }
}

static void opening_on_goal(struct node_home_opening *list, struct node_home_goal goal) {
    struct node_home_opening *self;
    LL_SEARCH_SCALAR(list, self, round, goal.round);
    const uint32_t number = shard_home_number(goal.source);
    if (self != NULL && self->goals[number].v == 0) { self->goals[number] = goal.position; }
}

// See node_home_silent_source.
static uint32_t opening_silent_source(const struct node_home_opening *list,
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

// Call it regularly for an initializing home whose first shard this node leads.
static void opening_advance(struct node_home_opening **list, struct node_core *core,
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

// Forgets the homes that are no longer initializing. Call it after the catalog has changed.
static void opening_prune(struct node_home_opening **list, struct node_core *core) {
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

// Call it before the router ends.
static void opening_clear(struct node_home_opening **list, struct node_core *core) {
    while (*list != NULL) {
        drop(list, core);
    }
}

// --- Replication

enum { CHECK_NS = 100000000 };

struct shard_homes node_core__homes_of(void *ctx, uint32_t keyspace) {
    return catalog_homes(node_host(ctx)->catalog, keyspace);
}

uint64_t node_core__borrow(void *ctx, const struct gateway_loan *loan) {
    return homes_borrow(node_homes_replication(ctx), loan);
}

static bool leads(void *ctx, uint32_t keyspace) {
    const struct shard_descriptor *first = node_home_first_shard(ctx, keyspace);
    const struct replica *replica =
        first != NULL ? replica_table_find(node_host(ctx)->table, first->id) : NULL;
    return replica != NULL && replica_is_leader(replica);
}

static void check(void *ctx) {
    struct node_core *self = ctx;
    const struct node_host *host = node_host(self);
    opening_prune(&host->homes->openings, self);
    for (uint32_t i = 0; i < catalog_keyspace_count(host->catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(host->catalog, i);
        if (!shard_is_home(home->id)) { continue; }
        homes_ensure_receiver(host->homes->replication, home->id);
        if (catalog_home_is_initializing(home) && leads(self, home->id)) {
            opening_advance(&host->homes->openings, self, home);
        }
        timer_by(host->timers, &host->homes->timer, env_now(host->env) + CHECK_NS);
    }
}

enum status node_core__on_home_status(struct node_core *self, struct node_id from,
                                      struct slice body) {
    struct node_home_goal goal;
    if (!goal_decode(body, &goal)) { return node_home_status_receive(self, from, body); }
    if (goal.position.v != 0) {
        opening_on_goal(node_host(self)->homes->openings, goal);
    } else if (leads(self, goal.source)) {
        goal_serve(&node_host(self)->homes->goal_calls, self, from, goal);
    }
    return STATUS_OK;
}

uint32_t node_home_silent_source(const struct node_core *core, uint32_t keyspace) {
    return opening_silent_source(node_host(core)->homes->openings, core, keyspace);
}

void node_core__homes_turn(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (host->homes->catalog_version == catalog_version(host->catalog)) { return; }
    host->homes->catalog_version = catalog_version(host->catalog);
    check(self);
}

void node_core__homes_init(struct node_core *self, struct watches *watches,
                           struct homes_limits limits) {
    const struct node_host *host = node_host(self);
    host->homes->timer = (struct timer){.fire = check, .ctx = self};
    host->homes->replication = homes_create(&(struct homes_config){
        .watches = watches,
        .gateway = host->gateway,
        .support = host->support,
        .limits = limits,
        .homes_of = node_core__homes_of,
        .retention_us = node_core__retention_us,
        .leads = leads,
        .ctx = self,
    });
}

void node_core__homes_deinit(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (host->homes->replication == NULL) { return; }
    opening_clear(&host->homes->openings, self);
    goal_cancel_all(&host->homes->goal_calls);
    homes_destroy(host->homes->replication);
    timer_stop(host->timers, &host->homes->timer);
    host->homes->replication = NULL;
}

struct homes *node_homes_replication(struct node_core *self) {
    return node_host(self)->homes->replication;
}

struct node_homes *node_homes_create(void) {
    return mem_alloc(sizeof(struct node_homes));
}

void node_homes_destroy(struct node_homes *self) {
    mem_free(self);
}
