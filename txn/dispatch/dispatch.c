// SPDX-License-Identifier: Apache-2.0
// Keeps a queue for each topic that has takers and each shard that this node leads. A survey finds
// them, once a second and after each change of leaders; without takers there is none.
#include "txn/dispatch/dispatch.h"

#include "txn/dispatch/dispatch_internal.h"

enum { SURVEY_NS = 1000 * DISPATCH_MS, SOON_NS = 10 * DISPATCH_MS, WALL_STEP_US = 250000 };
enum { RECLAIM_NS = 300 * DISPATCH_MS };  // covers a round trip between continents
#define LINGER_NS UINT64_C(60000000000)   // of a topic without takers

// --- Queues ---

static struct dispatch_lead *find_lead(struct dispatch *self, struct shard_id shard) {
    struct dispatch_lead *lead;
    HASH_FIND(hh, self->leads, &shard, sizeof(shard), lead);
    return lead;
}

struct dispatch_queue *dispatch__queue(struct dispatch *self, struct shard_id shard,
                                       uint32_t topic) {
    const struct dispatch_lead *lead = find_lead(self, shard);
    struct dispatch_queue *queue = lead != NULL ? lead->queues : NULL;
    while (queue != NULL && queue->topic->id != topic) {
        queue = queue->sibling;
    }
    return queue;
}

void dispatch__offer(struct dispatch_queue *queue, bool offered) {
    struct dispatch_topic *topic = queue->topic;
    if (queue->prev != NULL) {
        DL_DELETE(topic->offers, queue);
    } else if (offered) {
        timer_by(queue->dispatch->config.timers, &topic->timer, TIMER_AT_ONCE);
    }
    queue->prev = NULL;
    if (offered) { DL_APPEND(topic->offers, queue); }
}

// Consumers may hold messages from the shard's previous leader.
static void await_reclaims(struct dispatch_queue *queue) {
    struct dispatch *self = queue->dispatch;
    for (struct dispatch_taker *it = queue->topic->takers; it != NULL; it = it->next) {
        if (!it->take.reclaims) { continue; }
        it->reclaim = true;
        queue->opens_ns = dispatch__now(self) + RECLAIM_NS;
        timer_by(self->config.timers, &queue->topic->timer, TIMER_AT_ONCE);
        timer_by(self->config.timers, &self->survey, queue->opens_ns);
    }
}

struct dispatch_queue *dispatch__queue_open(struct dispatch_topic *topic, struct shard_id shard) {
    struct dispatch *self = topic->dispatch;
    struct dispatch_queue *queue = dispatch__queue(self, shard, topic->id);
    if (queue != NULL || !replica_is_ready(replica_table_find(self->config.table, shard))) {
        return queue;
    }
    struct dispatch_lead *lead = dispatch__lead(self, shard);
    queue = mem_alloc(sizeof(*queue));
    *queue = (struct dispatch_queue){self, lead, topic, lead->queues,
                                     .timer = {.fire = dispatch__walk, .ctx = queue}};
    lead->queues = queue;
    dispatch__walk_plan(queue);
    if (topic->surveyed) { await_reclaims(queue); }
    return queue;
}

static void queue_destroy(struct dispatch_queue *queue) {
    while (queue->lines != NULL) {
        dispatch__line_destroy(queue->lines);
    }
    LL_DELETE2(queue->lead->queues, queue, sibling);
    timer_stop(queue->dispatch->config.timers, &queue->timer);
    bytes_unref(queue->walk_key);
    mem_free(queue);
}

// --- Leads ---

// NULL = its term is over.
static const struct replica *replica_of(const struct dispatch_lead *lead) {
    const struct replica *replica = replica_table_find(lead->dispatch->config.table, lead->shard);
    uint64_t term = 0;
    if (replica == NULL || !replica_is_leader(replica)) { return NULL; }
    (void)replica_leader(replica, &term);
    return term == lead->term ? replica : NULL;
}

bool dispatch__may_send(const struct dispatch_queue *queue) {
    const struct dispatch_lead *lead = queue->lead;
    if (queue->opens_ns != 0) { return false; }
    const struct replica *replica = replica_of(lead);
    if (replica == NULL || replica_is_transferring(replica)) { return false; }
    const struct command_fence *fence = apply_fence(lead->dispatch->config.apply, lead->shard);
    return !(fence->raised || fence->sealed);
}

struct dispatch_lead *dispatch__lead(struct dispatch *self, struct shard_id shard) {
    struct dispatch_lead *lead = find_lead(self, shard);
    if (lead != NULL) { return lead; }
    const struct replica *replica = replica_table_find(self->config.table, shard);
    lead = mem_alloc(sizeof(*lead));
    *lead = (struct dispatch_lead){
        self, shard, .start = bytes_ref(replica_descriptor(replica)->start),
        .bytes_max = UINT64_MAX, .timer = {.fire = dispatch__count, .ctx = lead}};
    (void)replica_leader(replica, &lead->term);
    HASH_ADD(hh, self->leads, shard, sizeof(shard), lead);
    return lead;
}

static void lead_destroy(struct dispatch *self, struct dispatch_lead *lead) {
    while (lead->queues != NULL) {
        queue_destroy(lead->queues);
    }
    HASH_DEL(self->leads, lead);
    timer_stop(self->config.timers, &lead->timer);
    bytes_unref(lead->start);
    bytes_unref(lead->count_key);
    mem_free(lead);
}

void dispatch_forget(struct dispatch *self, struct shard_id shard) {
    struct dispatch_lead *lead = find_lead(self, shard);
    if (lead != NULL) { lead_destroy(self, lead); }
    if (self->topics != NULL) {
        timer_by(self->config.timers, &self->survey, dispatch__now(self) + SOON_NS);
    }
}

// --- Topics ---

struct dispatch_topic *dispatch__topic(struct dispatch *self, uint32_t keyspace, uint32_t id) {
    struct dispatch_topic *topic;
    for (topic = self->topics; topic != NULL; topic = topic->next) {
        if (topic->keyspace == keyspace && topic->id == id) { return topic; }
    }
    topic = mem_alloc(sizeof(*topic));
    *topic = (struct dispatch_topic){self, keyspace, id, self->topics,
                                     .timer = {.fire = dispatch__serve, .ctx = topic}};
    self->topics = topic;
    timer_by(self->config.timers, &self->survey, TIMER_AT_ONCE);
    return topic;
}

static void topic_destroy(struct dispatch *self, struct dispatch_topic *topic) {
    for (const struct dispatch_lead *lead = self->leads; lead != NULL; lead = lead->hh.next) {
        struct dispatch_queue *queue = dispatch__queue(self, lead->shard, topic->id);
        if (queue != NULL && queue->topic == topic) { queue_destroy(queue); }
    }
    while (topic->takers != NULL) {
        dispatch__taker_destroy(topic->takers);
    }
    LL_DELETE(self->topics, topic);
    timer_stop(self->config.timers, &topic->timer);
    mem_free(topic);
}

// --- The survey ---

// Sleeps until a not_before were reckoned by the wall clock: a step of it ends them all.
static bool wall_has_stepped(struct dispatch *self, uint64_t now_ns) {
    const uint64_t offset_us = env_wall_us(self->config.env) - now_ns / 1000;
    if (offset_us - self->wall_offset_us + WALL_STEP_US <= 2 * WALL_STEP_US) { return false; }
    self->wall_offset_us = offset_us;
    while (self->asleep != NULL) {
        dispatch__move(self->asleep, DISPATCH_IDLE);
    }
    return true;
}

static void survey_topic(struct dispatch *self, struct dispatch_topic *topic, bool stepped) {
    const struct shard_descriptor *shard = NULL;
    while ((shard = shard_map_next_of(self->config.map, topic->keyspace, shard)) != NULL) {
        const struct replica *replica = replica_table_find(self->config.table, shard->id);
        if (replica == NULL || !replica_is_leader(replica)) { continue; }
        struct dispatch_queue *queue = dispatch__queue(self, shard->id, topic->id);
        if (queue != NULL) {
            if (queue->opens_ns <= dispatch__now(self)) {
                queue->opens_ns = 0;
            } else {
                timer_by(self->config.timers, &self->survey, queue->opens_ns);
            }
            if (stepped) { dispatch__walk_by(queue, SLICE_EMPTY, 0); }
            if (queue->prev == NULL) { dispatch__offer(queue, queue->ready != NULL); }
        } else if (dispatch__queue_open(topic, shard->id) == NULL) {
            timer_by(self->config.timers, &self->survey, dispatch__now(self) + SOON_NS);
        }
    }
}

static void survey(void *ctx) {
    struct dispatch *self = ctx;
    const uint64_t now_ns = dispatch__now(self);
    const bool stepped = wall_has_stepped(self, now_ns);
    for (struct dispatch_lead *next, *lead = self->leads; lead != NULL; lead = next) {
        next = lead->hh.next;
        if (replica_of(lead) == NULL) { lead_destroy(self, lead); }
    }
    for (struct dispatch_topic *next, *topic = self->topics; topic != NULL; topic = next) {
        next = topic->next;
        if (now_ns - topic->taken_ns > LINGER_NS) {
            topic_destroy(self, topic);
        } else {
            survey_topic(self, topic, stepped);
            topic->surveyed = true;
        }
    }
    if (self->parked.count == 0 || self->leads == NULL) { dispatch_parked_clear(&self->parked); }
    if (self->topics != NULL) { timer_by(self->config.timers, &self->survey, now_ns + SURVEY_NS); }
}

// --- Life ---

struct dispatch *dispatch_create(const struct dispatch_config *config) {
    struct dispatch *self = mem_alloc(sizeof(*self));
    *self = (struct dispatch){*config, .parked = {.capacity_max = config->limits.parked_max},
                              .era = 1, .survey = {.fire = survey, .ctx = self}};
    buf_init(&self->record, COMMAND_OUTBOX_PAGE_SIZE);
    buf_init(&self->rows, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&self->message, COMMAND_PAYLOAD_SIZE_MAX);
    apply_on_effect(config->apply, dispatch__on_effect, self);
    return self;
}

void dispatch_destroy(struct dispatch *self) {
    if (self == NULL) { return; }
    apply_on_effect(self->config.apply, NULL, NULL);
    while (self->leads != NULL) {
        lead_destroy(self, self->leads);
    }
    while (self->topics != NULL) {
        topic_destroy(self, self->topics);
    }
    timer_stop(self->config.timers, &self->survey);
    dispatch_parked_clear(&self->parked);
    dispatch__strays_clear(self);
    buf_deinit(&self->record);
    buf_deinit(&self->rows);
    buf_deinit(&self->message);
    mem_free(self);
}

size_t dispatch_memory_size(const struct dispatch *self) {
    size_t size = dispatch_parked_size(&self->parked);
    for (uint32_t i = 0; i < DISPATCH_STATE_COUNT; i++) {
        size += self->sizes[i];
    }
    return size;
}
