// SPDX-License-Identifier: Apache-2.0
// dispatch_internal.h - leads, topics, the queues where they meet, lines, and takers.
// Invariants: a key with effects has a line that is not idle, or a walk of its queue will find it
//             when it is due.
// Ownership:  the dispatch owns leads, topics and takers; a lead its queues; a queue its lines.
// Thread:     the shard loop.
// See:        txn/dispatch/README.md
#pragma once

#include "dataplane/base/tables.h"
#include "txn/command/command_act.h"
#include "txn/command/command_take.h"
#include "txn/dispatch/dispatch.h"
#include "txn/dispatch/dispatch_parked.h"
#include "txn/outbox/outbox.h"

enum {
    DISPATCH_MS = 1000000,
    DISPATCH_REST = 20,  // a walk is followed by a rest so many times as long
};

enum dispatch_state {
    DISPATCH_IDLE,    // kept for `after` alone
    DISPATCH_READY,   // the store is asked for its next effect when a taker has room
    DISPATCH_OUT,     // until the answer, or its timer
    DISPATCH_ASLEEP,  // until its timer
    DISPATCH_STATE_COUNT
};

// The effects of one topic and key.
struct dispatch_line {
    struct dispatch_queue *queue;
    struct dispatch_taker *taker;       // OUT
    struct dispatch_line *prev, *next;  // among those of its state
    struct table_handle hh;
    struct timer timer;
    struct command_position after;  // effects up to here are removed, or their removal is proposed
    struct command_position head;   // the one behind them; zero = not known
    struct dispatch_keepalive *keepalive;  // not verified yet; may be NULL
    enum dispatch_state state;
    uint32_t tries;   // the number of the head's latest delivery
    bool removing;    // the removal of `after` is not applied yet
    bool unanswered;  // the head was sent
    bool more;        // effects may lie behind the head, or without one behind `after`
    uint8_t key[];
};

// A topic in a shard.
struct dispatch_queue {
    struct dispatch *dispatch;
    struct dispatch_lead *lead;
    struct dispatch_topic *topic;
    struct dispatch_queue *sibling;      // of the same lead
    struct dispatch_queue *prev, *next;  // among the topic's offers; prev NULL = not among them
    struct dispatch_line *lines;         // by key
    struct dispatch_line *ready;
    uint32_t ready_count;
    uint64_t opens_ns;  // until then consumers reclaim what they hold, and nothing is sent
    // Its walks.
    struct timer timer;
    struct bytes *walk_key;     // the walk goes on at this key; NULL = none is under way
    uint32_t walk_topic;        // and behind this topic
    struct hlc_ts walk_latest;  // it takes the effects up to this
    uint64_t due_ns;            // of the next one
    uint64_t rested_ns;         // it begins no earlier
    uint64_t walk_era;          // of the strays, when the latest walk began
    uint64_t walked_era;        // and when the latest complete one did; 0 = none
};

// A shard that this node leads, in one term.
struct dispatch_lead {
    struct dispatch *dispatch;
    struct shard_id shard;
    uint64_t term;
    struct bytes *start;
    struct dispatch_queue *queues;
    struct table_handle hh;
    // Bytes of its effects (dispatch_size.c).
    uint64_t estimate;
    uint64_t estimate_due_ns;
    uint64_t counted;
    uint64_t counting;
    uint64_t bytes_max;  // the smallest that an estimate has passed
    uint64_t rested_ns;
    struct command_effect count_at;
    struct bytes *count_key;  // of count_at; NULL = no count is under way
    struct timer timer;
};

struct dispatch_topic {
    struct dispatch *dispatch;
    uint32_t keyspace;
    uint32_t id;
    struct dispatch_topic *next;
    struct dispatch_taker *takers;  // the one to be served next is the first
    struct dispatch_queue *offers;  // those with ready lines, likewise
    uint64_t taken_ns;              // of the latest take
    bool surveyed;                  // so further queues come from leader changes and splits
    struct timer timer;
    char reason[COMMAND_REASON_SIZE_MAX + 1];  // of the latest failure
};

// A subscription, as this node knows it.
struct dispatch_taker {
    uint64_t name[2];  // gateway and subscription
    struct dispatch_topic *topic;
    struct dispatch_taker *prev, *next;
    struct dispatch_line *out;
    struct command_take take;
    struct bytes *page;   // that answers the take; NULL = it waits
    uint64_t suspect_ns;  // it has let an effect time out: others go first until then
    uint64_t gone_ns;     // with a page: when the taker is dropped unless it asks again
    bool reclaim;         // its next page asks what the consumer holds
    struct timer timer;
    struct table_handle hh;
};

struct dispatch {
    struct dispatch_config config;
    struct dispatch_lead *leads;
    struct dispatch_topic *topics;
    struct dispatch_taker *takers;
    struct dispatch_line *idle;    // the oldest first
    struct dispatch_line *asleep;  // likewise
    size_t sizes[DISPATCH_STATE_COUNT];
    struct dispatch_parked parked;
    uint64_t *strays;
    uint32_t stray_count;
    uint64_t era;
    struct timer survey;
    uint64_t wall_offset_us;  // against the monotonic clock, when sleeps were last reckoned
    struct buf record;
    struct buf rows;
    struct buf message;
};

static inline uint64_t dispatch__now(const struct dispatch *self) {
    return env_now(self->config.env);
}

static inline struct command_topic dispatch__settings(const struct dispatch_topic *topic) {
    const struct dispatch_config *config = &topic->dispatch->config;
    return config->settings(config->ctx, topic->keyspace, topic->id);
}

static inline bool dispatch__is_empty(const struct dispatch_line *line) {
    return line->head.commit.v == 0 && !line->more;
}

// Returns the head of a line.
static inline struct command_effect dispatch__effect(const struct dispatch_line *line) {
    return (struct command_effect){
        {line->key, line->hh.keylen}, line->queue->topic->id, line->head};
}

// Tells whether the act is the first answer since the line's head was sent.
static inline bool dispatch__is_awaited(const struct dispatch_line *line,
                                        const struct command_act *act) {
    return line != NULL && line->unanswered &&
           command_position_compare(line->head, act->effect.position) == 0;
}

// --- dispatch.c ---

// Finds or makes the lead of a shard that this node leads.
struct dispatch_lead *dispatch__lead(struct dispatch *self, struct shard_id shard);
// Finds or makes a topic.
struct dispatch_topic *dispatch__topic(struct dispatch *self, uint32_t keyspace, uint32_t id);
// NULL = there is none.
struct dispatch_queue *dispatch__queue(struct dispatch *self, struct shard_id shard,
                                       uint32_t topic);
// Finds or makes a queue. NULL = the leader is not ready.
struct dispatch_queue *dispatch__queue_open(struct dispatch_topic *topic, struct shard_id shard);
bool dispatch__may_send(const struct dispatch_queue *queue);
// Puts a queue last among its topic's offers, or takes it out.
void dispatch__offer(struct dispatch_queue *queue, bool offered);

// --- dispatch_line.c ---

// NULL = there is none, or no queue.
struct dispatch_line *dispatch__line(struct dispatch_queue *queue, struct slice key);
// Makes an idle line.
struct dispatch_line *dispatch__line_create(struct dispatch_queue *queue, struct slice key);
void dispatch__line_destroy(struct dispatch_line *line);
// Puts a line into a state and stops its timer. Other lines that are idle or asleep may go for it.
void dispatch__move(struct dispatch_line *line, enum dispatch_state state);
void dispatch__sleep(struct dispatch_line *line, uint64_t until_ns);
// Lists a line as ready, or leaves it to a walk.
void dispatch__wake(struct dispatch_line *line);
// Goes on behind the head.
void dispatch__pass(struct dispatch_line *line);
// Tells whether fewer lines are ready than so many eighths of listed_max.
bool dispatch__has_room(const struct dispatch_queue *queue, uint32_t eighths);
void dispatch__on_effect(void *ctx, struct shard_id shard, const struct command_effect *effect,
                         bool there);

// --- dispatch_retry.c ---

// Returns a message's retry state: that in memory, completed by that of its record (may be NULL).
struct dispatch_failure dispatch__failure(const struct dispatch_lead *lead,
                                          const struct command_effect *effect,
                                          const struct command_retry *stored);
void dispatch__unpark(struct dispatch_lead *lead, const struct command_effect *effect);
// Ends the delivery of a line that is out, without counting a failure.
void dispatch__park(struct dispatch_line *line, bool backs_off);
// Returns when an effect may be sent; 0 = now.
uint64_t dispatch__due_ns(const struct dispatch_lead *lead, const struct command_effect *effect,
                          const struct command_outbox_row *row);
// Returns the number of the delivery that an answer is about. The line may be NULL.
uint32_t dispatch__delivery_of(const struct dispatch *self, const struct dispatch_line *line,
                               const struct command_act *act,
                               const struct dispatch_failure *failure);
// Counts a failure, and logs the message's state. Returns whether it is being dead-lettered.
bool dispatch__fail(struct dispatch_lead *lead, const struct dispatch_line *line,
                    const struct command_act *act, struct codec_writer *w);

// --- dispatch_answer.c ---

// Gives a line that is out the visibility time for its answer.
void dispatch__await(struct dispatch_line *line);
void dispatch__timed_out(struct dispatch_line *line);
// Handles the line's keepalive. Returns false if the line is still ready afterward.
bool dispatch__retry_keepalive(struct dispatch_line *line);

// --- dispatch_walk.c ---

// The pause after STATUS_NOT_CACHED, while a job reads.
enum { DISPATCH_MISS_NS = 2 * DISPATCH_MS };

void dispatch__walk(void *queue);
// Has a walk look at the key at that time, or soon after. An empty key stands for all.
void dispatch__walk_by(struct dispatch_queue *queue, struct slice key, uint64_t at_ns);
// Sets the queue's timer.
void dispatch__walk_plan(struct dispatch_queue *queue);

// --- dispatch_stray.c ---

// Notes a key that may have effects, and has no line.
void dispatch__stray(const struct dispatch_queue *queue, struct slice key);
// Returns false when a key without a line has no effects.
bool dispatch__may_stray(const struct dispatch_queue *queue, struct slice key);
void dispatch__strays_clear(struct dispatch *self);

// --- dispatch_take.c ---

void dispatch__serve(void *topic);
// Finds or makes a taker. One that never asks for a page is dropped.
struct dispatch_taker *dispatch__taker(struct dispatch_topic *topic, struct node_id gateway,
                                       uint64_t subscription);
void dispatch__taker_destroy(struct dispatch_taker *taker);

// --- dispatch_size.c ---

void dispatch__count(void *lead);
