// SPDX-License-Identifier: Apache-2.0
// Workloads for the commit queue. List transactions favor one gateway and one list, and retry a
// stale read with the same ID.
#include "tests/sim/clients_txn_internal.h"
#include "tests/sim/world.h"

void sim_txn__contend(struct sim_txn_client *self) {
    const enum sim_contention contention = self->world->plan.contention;
    if (contention == SIM_CONTENTION_NONE || self->kind != SIM_TXN_LISTS) { return; }
    struct sim_txn_item *hot = &self->items[0];
    for (uint32_t i = 0; i < self->item_count; i++) {
        if (self->items[i].key % SIM_TXN_SLOTS == 0) { hot = &self->items[i]; }
    }
    hot->key = self->world->txns.generations[0] * SIM_TXN_SLOTS;
    hot->append = contention != SIM_CONTENTION_READERS || self->index == 0;
    hot->by_condition = false;
}

void sim_txn__note_abort(struct sim_txn_client *self, const struct router_result *result) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, result->payload);
    if (command_txn_answer_decode(&r, &answer) == STATUS_OK &&
        answer.reason == COMMAND_REASON_READ) {
        self->stale_count = self->count;
    }
}

bool sim_txn__wants_retry(const struct sim_txn_client *self) {
    return self->world->plan.contention != SIM_CONTENTION_NONE && self->kind == SIM_TXN_LISTS &&
           self->stale_count != 0 && self->stale_count == self->count && !self->known &&
           !self->maybe;
}

// The history records the retry as a new transaction, so it appends new values.
void sim_txn__prepare_retry(struct sim_txn_client *self) {
    for (uint32_t i = 0; i < self->item_count; i++) {
        struct sim_txn_item *item = &self->items[i];
        *item = (struct sim_txn_item){
            .key = item->key, .append = item->append, .value = ++self->world->txns.last_value};
    }
    self->snapshot = (struct command_snapshot){.consistency = COMMAND_STRONG};
    self->wild = false;
    self->stale_count = 0;
}
