// SPDX-License-Identifier: Apache-2.0
// Counts what waits in a shard, of all topics at once, and tells of each key why it waits.
#include "txn/dispatch/dispatch_internal.h"

#include <string.h>

enum { TALLY_SIZE_MAX = 4 << 20 };  // that one page reads

struct tallying {
    struct dispatch_lead *lead;
    struct outbox_walk walk;
    uint64_t line;  // the hash of key and topic of the record before
    size_t size;
    struct command_tally tallies[COMMAND_TOPICS_MAX];
};

static enum command_sum state_of(const struct tallying *self,
                                 const struct command_outbox_row *row) {
    const struct dispatch_lead *lead = self->lead;
    const struct command_effect *head = &self->walk.at;
    const struct dispatch_line *line =
        dispatch__line(dispatch__queue(lead->dispatch, lead->shard, head->topic), head->key);
    if (line != NULL && line->state == DISPATCH_OUT) { return COMMAND_SUM_SENT; }
    if (dispatch__due_ns(lead, head, row) == 0) { return COMMAND_SUM_READY; }
    const uint64_t until_ns = dispatch__failure(lead, head, &row->retry).until_ns;
    return until_ns > dispatch__now(lead->dispatch) ? COMMAND_SUM_PARKED : COMMAND_SUM_NOT_DUE;
}

static enum status count(struct tallying *self) {
    const struct command_effect *at = &self->walk.at;
    const struct dispatch_config *config = &self->lead->dispatch->config;
    const uint32_t topic = at->topic % COMMAND_TOPIC_DEAD;
    if (config->settings(config->ctx, shard_keyspace_of(at->key), topic).deleted) {
        return STATUS_OK;
    }
    struct command_tally *tally = &self->tallies[command_topic_slot(topic)];
    struct command_outbox_row row;
    struct slice record;
    const enum status st = outbox_walk_read(&self->walk, &record, &row);
    if (st != STATUS_OK) { return st; }
    self->size += record.size;
    tally->sums[COMMAND_SUM_BYTES] += at->key.size + record.size;
    if (at->topic >= COMMAND_TOPIC_DEAD) {
        tally->sums[COMMAND_SUM_DEAD]++;
        return STATUS_OK;
    }
    const uint64_t line = hash64(at->key, at->topic);
    if (line != self->line) {
        const uint64_t due_us = outbox_due_us(at, &row);
        tally->sums[state_of(self, &row)]++;
        if (tally->due_us == 0 || due_us < tally->due_us) { tally->due_us = due_us; }
    }
    self->line = line;
    if (tally->sums[COMMAND_SUM_EFFECTS]++ == 0) { tally->oldest = HLC_MAX; }
    tally->oldest = hlc_smaller(tally->oldest, at->position.commit);
    return STATUS_OK;
}

static void add_consumers(struct tallying *self) {
    for (const struct dispatch_queue *it = self->lead->queues; it != NULL; it = it->sibling) {
        if (dispatch__settings(it->topic).deleted) { continue; }
        struct command_tally *tally = &self->tallies[command_topic_slot(it->topic->id)];
        tally->consumers = 0;
        for (const struct dispatch_taker *taker = it->topic->takers; taker != NULL;
             taker = taker->next) {
            tally->consumers++;
        }
        if (tally->sums[COMMAND_SUM_PARKED] > 0) {
            memcpy(tally->reason, it->topic->reason, sizeof(tally->reason));
        }
    }
}

enum status dispatch_tally(struct dispatch *self, const struct shard_descriptor *shard,
                           const struct command_outbox *request, struct codec_writer *w) {
    struct tallying it = {dispatch__lead(self, shard->id),
                          .line = hash64(request->from.key, request->topic)};
    enum status st = STATUS_OK;
    outbox_walk_open(
        &it.walk, apply_effects(self->config.apply, shard->id),
        (struct command_effect){request->from.key, request->topic, request->from.after});
    for (uint32_t i = 0; i < request->limit && st == STATUS_OK && it.size < TALLY_SIZE_MAX; i++) {
        st = outbox_walk_next(&it.walk);
        // The shard may have absorbed its neighbor, which another request counts.
        if (st == STATUS_OK && slice_compare(it.walk.at.key, request->end) >= 0) {
            st = STATUS_NOT_FOUND;
        }
        if (st == STATUS_OK) { st = count(&it); }
        if (st == STATUS_NOT_CACHED && i > 0) {
            st = STATUS_OK;
            break;
        }
    }
    outbox_walk_close(&it.walk);
    if (st == STATUS_NOT_FOUND) {
        const struct slice border = bytes_slice(shard->end);
        it.walk.at = (struct command_effect){
            .key = slice_compare(border, request->end) < 0 ? border : SLICE_EMPTY};
    } else if (st != STATUS_OK) {
        return st;
    }
    add_consumers(&it);
    command_tally_encode(w, it.tallies, &it.walk.at);
    return w->status;
}
