// SPDX-License-Identifier: Apache-2.0
// Answers of a turn go to a shard in one call, which ends when its removals are applied. A few
// calls may be under way, so that a key's next effect need not wait for that.
#include "txn/subscription/subscription_answers.h"

#include "dataplane/base/tables.h"

enum { CALLS_MAX = 4, SIZE_MAX_OF_ALL = 16 << 20, ACT_OVERHEAD = 64 };
#define CALL_NS    UINT64_C(10000000000)
#define UNNUMBERED UINT64_MAX

struct batch {
    struct router_call call;  // first
    struct subscription_answers *answers;
    struct subscription_outlet *outlet;
    struct batch *prev, *next;
    struct buf acts;
    uint64_t epoch;  // of the shard that they were gathered for
    uint64_t first;  // no answer in it has a lower number
    uint32_t count;
    uint32_t failures;
};

struct subscription_outlet {
    struct shard_id shard;
    struct batch *gathered;
    struct batch *sent;
    uint32_t sent_count;
    struct table_handle hh;
};

// A failure may become two acts in the log.
static bool is_full(const struct batch *batch) {
    return batch->count == COMMAND_ACTS_MAX - COMMAND_FAILURES_MAX ||
           batch->failures == COMMAND_FAILURES_MAX;
}

// Returns the batch that takes the next answer for a shard.
static struct batch *batch_for(struct subscription_answers *self,
                               const struct shard_descriptor *at) {
    const struct shard_id shard = at->id;
    struct subscription_outlet *outlet;
    HASH_FIND(hh, self->outlets, &shard, sizeof(shard), outlet);
    if (outlet == NULL) {
        outlet = mem_alloc(sizeof(*outlet));
        outlet->shard = shard;
        HASH_ADD(hh, self->outlets, shard, sizeof(shard), outlet);
    }
    if (outlet->gathered == NULL || is_full(outlet->gathered->prev) ||
        outlet->gathered->prev->epoch != at->epoch) {
        struct batch *batch = mem_alloc(sizeof(*batch));
        *batch = (struct batch){
            .answers = self, .outlet = outlet, .epoch = at->epoch, .first = UNNUMBERED};
        buf_init(&batch->acts, COMMAND_PAYLOAD_SIZE_MAX);
        DL_APPEND(outlet->gathered, batch);
    }
    return outlet->gathered->prev;
}

static void batch_destroy(struct batch **list, struct batch *batch) {
    DL_DELETE(*list, batch);
    batch->answers->size -= batch->acts.size;
    buf_deinit(&batch->acts);
    mem_free(batch);
}

static void add(struct subscription_answers *self, const struct command_act *act, uint64_t number) {
    const struct shard_descriptor *shard = shard_map_find(self->table->map, act->effect.key);
    struct batch *batch =
        shard != NULL && self->size < SIZE_MAX_OF_ALL ? batch_for(self, shard) : NULL;
    timer_by(self->table->timers, self->wake, TIMER_AT_ONCE);
    if (batch == NULL || buf_reserve(&batch->acts, act->effect.key.size + act->reason.size +
                                                       ACT_OVERHEAD) != STATUS_OK) {
        self->lost |= number != UNNUMBERED;
        return;
    }
    struct codec_writer w;
    codec_writer_init(&w, &batch->acts);
    self->size -= batch->acts.size;
    command_act_encode(&w, act);
    self->size += batch->acts.size;
    batch->count++;
    batch->failures += command_act_retries(act->kind);
    if (number < batch->first) { batch->first = number; }
}

void subscription_answers_add(struct subscription_answers *self, const struct command_act *act) {
    add(self, act, self->count++);
}

void subscription_answers_report(struct subscription_answers *self, const struct command_act *act) {
    add(self, act, UNNUMBERED);
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct batch *batch = (struct batch *)call;
    struct subscription_answers *self = batch->answers;
    if (result->status == STATUS_STALE_SHARD_MAP) {
        struct codec_reader r = command_acts_open(buf_slice(&batch->acts));
        for (struct command_act act; command_acts_next(&r, &act);) {
            add(self, &act, batch->first);
        }
    } else if (result->status != STATUS_OK) {
        self->lost |= batch->first != UNNUMBERED;
    }
    batch->outlet->sent_count--;
    batch_destroy(&batch->outlet->sent, batch);
    timer_by(self->table->timers, self->wake, TIMER_AT_ONCE);
}

static void send_first(struct subscription_outlet *outlet, const struct subscriptions *table) {
    struct batch *batch = outlet->gathered;
    struct codec_reader r = command_acts_open(buf_slice(&batch->acts));
    struct command_act first;
    if (!command_acts_next(&r, &first)) {
        batch_destroy(&outlet->gathered, batch);
        return;
    }
    DL_DELETE(outlet->gathered, batch);
    DL_APPEND(outlet->sent, batch);
    outlet->sent_count++;
    batch->call = (struct router_call){COMMAND_ACTS,
                                       first.effect.key,
                                       .payload = buf_slice(&batch->acts),
                                       .deadline_ns = env_now(table->env) + CALL_NS,
                                       .done = on_done,
                                       .epoch = batch->epoch};
    router_start(table->router, &batch->call);
}

static uint64_t lowest_number(const struct batch *list, uint64_t lowest) {
    for (; list != NULL; list = list->next) {
        if (list->first < lowest) { lowest = list->first; }
    }
    return lowest;
}

void subscription_answers_send(struct subscription_answers *self) {
    for (struct subscription_outlet *next, *it = self->outlets; it != NULL; it = next) {
        next = it->hh.next;
        while (it->gathered != NULL && it->sent_count < CALLS_MAX) {
            send_first(it, self->table);
        }
        if (it->sent != NULL) { continue; }
        HASH_DEL(self->outlets, it);
        mem_free(it);
    }
    if (self->lost) { return; }
    self->confirmed = self->count;
    for (const struct subscription_outlet *it = self->outlets; it != NULL; it = it->hh.next) {
        self->confirmed = lowest_number(it->sent, lowest_number(it->gathered, self->confirmed));
    }
}

void subscription_answers_deinit(struct subscription_answers *self) {
    for (struct subscription_outlet *it = self->outlets; it != NULL; it = it->hh.next) {
        while (it->gathered != NULL) {
            batch_destroy(&it->gathered, it->gathered);
        }
        while (it->sent != NULL) {
            router_cancel(self->table->router, &it->sent->call);
        }
    }
    subscription_answers_send(self);  // frees the outlets
}
