// SPDX-License-Identifier: Apache-2.0
// Lends stock rights. A request gets no reply: the loan is a commit, and replicates like any other.
#include "dataplane/base/minmax.h"
#include "txn/homes/homes_internal.h"

enum { LOANS_MAX = 256 };

struct homes_loan {
    struct homes_loan *prev, *next;
    struct homes_call call;
    struct timer timer;
    uint32_t borrower;
};

uint64_t homes_borrow(struct homes *self, const struct gateway_loan *loan) {
    const struct slice key = shard_user_key(loan->key);
    const struct node_id node = homes__choose_node(self, loan->lender, key, (struct node_id){0});
    if (node.v == 0) { return 0; }
    homes__send(self, node,
                &(struct homes_message){HOMES_BORROW, loan->lender, shard_keyspace_of(loan->key),
                                        .borrow = {key, loan->needed, loan->received}});
    return max_u64(homes__round_trip_ns(self, node), 1);
}

void homes__loan_destroy(struct homes_loan *self) {
    struct homes *homes = self->call.homes;
    DL_DELETE(homes->loans, self);
    homes__call_deinit(&self->call);
    timer_stop(homes->timers, &self->timer);
    mem_free(self);
}

static void on_lent(void *ctx) {
    struct homes_loan *self = ctx;
    self->call.homes->stats.loans += self->call.status == STATUS_OK;
    homes__loan_destroy(self);
}

static bool may_start(const struct homes *self, struct slice key, uint32_t borrower) {
    uint32_t count = 0;
    for (const struct homes_loan *loan = self->loans; loan != NULL; loan = loan->next, count++) {
        if (loan->borrower == borrower && slice_equal(loan->call.call.key, key)) { return false; }
    }
    return count < LOANS_MAX;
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
    struct homes_loan *loan = mem_alloc(sizeof(*loan));
    *loan =
        (struct homes_loan){.timer = {.fire = on_lent, .ctx = loan}, .borrower = message->target};
    DL_APPEND(self->loans, loan);
    homes__call_init(&loan->call, self, &loan->timer, message->source);
    homes__call_commit(&loan->call,
                       (struct command_commit){.mutation_count = 1, .mutations = &mutation});
}
