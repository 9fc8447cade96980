// SPDX-License-Identifier: Apache-2.0
// Transfers stock rights to a home that asks for them. A request gets no reply: the transfer is a
// commit, and replicates like any other.
#include "dataplane/base/minmax.h"
#include "txn/homes/homes_internal.h"

enum { TRANSFERS_MAX = 256 };

struct homes_transfer {
    struct homes_transfer *prev, *next;
    struct homes_call call;
    struct timer timer;
    uint32_t borrower;
};

uint64_t homes_borrow(struct homes *self, const struct gateway_loan *request) {
    const struct slice key = shard_user_key(request->key);
    const struct node_id node = homes__choose_node(self, request->lender, key, (struct node_id){0});
    if (node.v == 0) { return 0; }
    homes__send(self, node,
                &(struct homes_message){HOMES_BORROW, request->lender,
                                        shard_keyspace_of(request->key),
                                        .borrow = {key, request->needed, request->received}});
    return max_u64(homes__round_trip_ns(self, node), 1);
}

void homes__transfer_destroy(struct homes_transfer *self) {
    struct homes *homes = self->call.homes;
    DL_DELETE(homes->transfers, self);
    homes__call_deinit(&self->call);
    timer_stop(homes->timers, &self->timer);
    mem_free(self);
}

static void on_committed(void *ctx) {
    struct homes_transfer *self = ctx;
    self->call.homes->stats.transfers += self->call.status == STATUS_OK;
    homes__transfer_destroy(self);
}

static bool may_start(const struct homes *self, struct slice key, uint32_t borrower) {
    uint32_t count = 0;
    for (const struct homes_transfer *transfer = self->transfers; transfer != NULL;
         transfer = transfer->next, count++) {
        if (transfer->borrower == borrower && slice_equal(transfer->call.call.key, key)) {
            return false;
        }
    }
    return count < TRANSFERS_MAX;
}

void homes__on_borrow(struct homes *self, const struct homes_message *message) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    const struct shard_homes homes = self->config.homes_of(self->config.ctx, message->source);
    struct codec_writer w = codec_rewrite(&self->scratch);
    command_merge_encode(&w, &(struct command_merge){
                                 .type = COMMAND_MERGE_COUNTER,
                                 .has_min = true,
                                 .amount = message->borrow.needed,
                                 .min = message->borrow.received,
                                 .home_op = COMMAND_HOME_LOAN,
                                 .homes = (uint16_t)shard_home_number(message->target),
                                 .inherited = homes.inherited[shard_home_number(message->source)],
                             });
    const struct command_mutation mutation = {
        COMMAND_MERGE, shard_full_key(message->source, message->borrow.key, key),
        .value = buf_slice(&self->scratch)};
    if (w.status != STATUS_OK || !may_start(self, mutation.key, message->target)) { return; }
    struct homes_transfer *transfer = mem_alloc(sizeof(*transfer));
    *transfer = (struct homes_transfer){.timer = {.fire = on_committed, .ctx = transfer},
                                        .borrower = message->target};
    DL_APPEND(self->transfers, transfer);
    homes__call_init(&transfer->call, self, &transfer->timer, message->source);
    homes__call_commit(&transfer->call,
                       (struct command_commit){.mutation_count = 1, .mutations = &mutation});
}
