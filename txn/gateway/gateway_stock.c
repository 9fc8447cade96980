// SPDX-License-Identifier: Apache-2.0
// Runs a commit that changes stocks. If its home lacks the rights for a decrement, it alternates
// between reading the stocks and asking other homes to transfer rights. It stops once they have
// arrived, or it times out.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/base/timers.h"
#include "txn/command/command_context.h"
#include "txn/crdt/crdt.h"
#include "txn/gateway/gateway_internal.h"

enum { POLL_NS = 20000000, ASK_AGAIN_NS = 100000000, TIMEOUT_NS_MIN = 1000000000, ROUND_TRIPS = 3 };
enum { STOCKS_MAX = 256 };  // that a commit borrows for at once

// A withdrawal; the key is in the client's payload.
struct decrement {
    struct slice key;
    int64_t wanted;
};

enum stock_step {
    STOCK_COMMIT,
    STOCK_BORROW,  // reads the stocks that it takes from
    STOCK_REPORT,  // reads the stock whose bound has failed
};

// The state of one such commit.
struct gateway_sale {
    struct router_call inner;  // first
    struct gateway *gateway;
    struct router_call *call;
    struct gateway_sale *prev, *next;
    struct timer timer;
    struct buf payload;
    enum stock_step step;
    bool is_calling;
    bool is_canceled;
    bool is_final;
    struct decrement *items;  // that the step reads
    uint32_t item_count;
    uint32_t item_capacity;
    uint64_t short_ns;  // since when it has lacked rights; 0 = never
    uint64_t ask_ns;
    uint64_t round_trip_ns;  // to the farthest lender
    struct command_certificate certificate;
    struct bytes *outcome;  // STOCK_REPORT
};

static void finish(struct gateway_sale *self, const struct router_result *result) {
    DL_DELETE(self->gateway->sales, self);
    timer_stop(&self->gateway->queue.timers, &self->timer);
    self->call->id = 0;
    self->call->done(self->call, result);
    buf_deinit(&self->payload);
    bytes_unref(self->outcome);
    mem_free(self->items);
    mem_free(self);
}

static void report(struct gateway_sale *self, int64_t elsewhere) {
    finish(self, &(struct router_result){.status = STATUS_CONDITION_FAILED,
                                         .certificate = self->certificate,
                                         .payload = bytes_slice(self->outcome),
                                         .stock_elsewhere = (uint64_t)elsewhere});
}

// A delayed copy of an earlier attempt may still find the rights.
static void give_up(struct gateway_sale *self) {
    if (self->step == STOCK_REPORT) {
        report(self, 0);
    } else {
        finish(self, &(struct router_result){.status = STATUS_UNKNOWN_OUTCOME});
    }
}

static void schedule(struct gateway_sale *self, enum stock_step step, uint64_t wait_ns) {
    self->step = step;
    if (self->is_canceled) {
        give_up(self);
    } else {
        timer_by(&self->gateway->queue.timers, &self->timer, gateway__now(self->gateway) + wait_ns);
    }
}

static struct shard_homes homes_of(const struct gateway_sale *self) {
    const struct gateway_config *config = &self->gateway->config;
    return config->homes_of(config->ctx, shard_keyspace_of(self->call->key));
}

static void add_item(struct gateway_sale *self, const struct command_mutation *mutation) {
    struct command_merge merge;
    if (command_merge_of(mutation, &merge) && merge.has_min && merge.amount < 0 &&
        merge.amount >= -CRDT_AMOUNT_MAX && self->item_count < STOCKS_MAX) {
        ARRAY_RESERVE(self->items, self->item_count, self->item_capacity, 1);
        self->items[self->item_count++] = (struct decrement){mutation->key, -merge.amount};
    }
}

// Selects the withdrawal at this position among the conditions and mutations, if there is one.
static bool select_failed(struct gateway_sale *self, uint32_t position) {
    struct command_commit_reader reader = command_commit_mutations(self->call->payload);
    struct command_mutation mutation;
    self->item_count = 0;
    for (uint32_t i = reader.condition_count; command_commit_each(&reader, &mutation); i++) {
        if (i == position) { add_item(self, &mutation); }
    }
    return self->item_count > 0;
}

// Selects the withdrawals from the one with this key on, and then the earlier ones. Borrowing for
// one after the other would take a round trip each.
static bool select_all(struct gateway_sale *self, struct slice first) {
    self->item_count = 0;
    for (int pass = 0; pass < 2; pass++) {
        struct command_commit_reader reader = command_commit_mutations(self->call->payload);
        bool has_reached = false;
        for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
            has_reached |= mutation.kind == COMMAND_MERGE && slice_equal(mutation.key, first);
            if (has_reached == (pass == 0)) { add_item(self, &mutation); }
        }
    }
    return self->item_count > 0;
}

// --- Borrowing ---

// Leaves half of the client's time for the final attempt.
static bool is_out_of_time(const struct gateway_sale *self) {
    const uint64_t left_ns = max_u64(self->call->deadline_ns, self->short_ns) - self->short_ns;
    const uint64_t timeout_ns = max_u64(TIMEOUT_NS_MIN, ROUND_TRIPS * self->round_trip_ns);
    return gateway__now(self->gateway) - self->short_ns >= min_u64(timeout_ns, left_ns / 2);
}

// Returns the rights of the other homes. If some are needed, it asks for them, and counts only the
// reachable homes.
static int64_t ask_lenders(struct gateway_sale *self, const struct crdt *stock, struct slice key,
                           int64_t needed) {
    const struct gateway_config *config = &self->gateway->config;
    const uint32_t own = shard_home_number(shard_keyspace_of(key));
    const struct shard_homes homes = homes_of(self);
    int64_t sum = 0;
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t lender = shard_home_number(homes.keyspaces[i]);
        const int64_t rights = crdt_rights(stock, lender, homes.inherited[lender]);
        if (lender == own || rights <= 0) { continue; }
        if (needed > 0) {
            const struct gateway_loan request = {key, homes.keyspaces[i], needed,
                                                 crdt_given(stock, lender, own)};
            const uint64_t round_trip_ns = config->borrow(config->ctx, &request);
            self->round_trip_ns = max_u64(self->round_trip_ns, round_trip_ns);
            if (round_trip_ns == 0) { continue; }
        }
        sum += rights;
    }
    return sum;
}

// The caller ends *out.
static bool next_stock(const struct gateway_sale *self, struct codec_reader *rows,
                       struct crdt *out) {
    struct command_row row;
    *out = (struct crdt){0};
    return command_read_row_decode(rows, &row) == STATUS_OK &&
           crdt_from_row(&row, shard_home_number(shard_keyspace_of(self->call->key)), out) ==
               STATUS_OK;
}

static void borrow(struct gateway_sale *self, struct codec_reader *rows) {
    const uint32_t own = shard_home_number(shard_keyspace_of(self->call->key));
    const uint64_t now_ns = gateway__now(self->gateway);
    const bool asks = now_ns >= self->ask_ns;
    bool waits = false;
    const struct shard_homes homes = homes_of(self);
    // Once another home has inherited this one's rights, that home would get the transfers.
    self->is_final = is_out_of_time(self) || shard_home_has_heir(&homes, own);
    for (uint32_t i = 0; i < self->item_count && !self->is_final; i++) {
        const struct decrement *item = &self->items[i];
        struct crdt stock;
        const bool is_known = next_stock(self, rows, &stock);
        const int64_t needed = item->wanted - crdt_rights(&stock, own, homes.inherited[own]);
        waits |= needed > 0;
        if (is_known && needed > 0 && asks) {
            self->ask_ns = now_ns + ASK_AGAIN_NS;
            self->is_final = crdt_sum(&stock, CRDT_STOCK) < item->wanted ||
                             ask_lenders(self, &stock, item->key, needed) < needed;
        }
        crdt_deinit(&stock);
    }
    if (waits && !self->is_final) {
        schedule(self, STOCK_BORROW, POLL_NS);
        return;
    }
    if (self->item_count == STOCKS_MAX) { self->short_ns = now_ns; }  // more may follow
    schedule(self, STOCK_COMMIT, 0);
}

static void on_read(struct router_call *call, const struct router_result *result) {
    struct gateway_sale *self = (struct gateway_sale *)call;
    struct codec_reader rows;
    self->is_calling = false;
    codec_reader_init(&rows, result->status == STATUS_OK ? result->payload : SLICE_EMPTY);
    if (self->step == STOCK_BORROW) {
        borrow(self, &rows);
        return;
    }
    struct crdt stock;
    report(self,
           next_stock(self, &rows, &stock) ? ask_lenders(self, &stock, self->items[0].key, 0) : 0);
    crdt_deinit(&stock);
}

static void start_read(struct gateway_sale *self) {
    struct router_call *read = &self->inner;
    struct slice keys[STOCKS_MAX];
    *read = (struct router_call){COMMAND_READ, self->items[0].key,
                                 .deadline_ns = self->call->deadline_ns,
                                 .privileged = self->call->privileged, .done = on_read};
    for (uint32_t i = 0; i < self->item_count; i++) {
        keys[i] = self->items[i].key;
        if (slice_compare(keys[i], read->key) < 0) { read->key = keys[i]; }
        if (slice_compare(keys[i], read->key_high) > 0) { read->key_high = keys[i]; }
    }
    struct codec_writer w = codec_rewrite(&self->payload);
    command_read_encode(&w, &(struct command_read){.key_count = self->item_count, .keys = keys});
    ASSERT(w.status == STATUS_OK);  // the commit was larger
    read->payload = buf_slice(&self->payload);
    self->is_calling = true;
    gateway_start(self->gateway, read);
}

// --- Committing ---

static void on_committed(struct router_call *call, const struct router_result *result) {
    struct gateway_sale *self = (struct gateway_sale *)call;
    struct codec_reader r;
    struct command_txn_answer answer;
    struct command_outcome outcome;
    self->is_calling = false;
    codec_reader_init(&r, result->payload);
    if (result->status == STATUS_ABORTED_RETRY && !self->is_final &&
        command_txn_answer_decode(&r, &answer) == STATUS_OK &&
        answer.reason == COMMAND_REASON_READ && answer.timestamp.v == 0) {
        MARK("gateway.lacks_rights");
        if (self->short_ns == 0) { self->short_ns = gateway__now(self->gateway); }
        schedule(self, select_all(self, answer.key) ? STOCK_BORROW : STOCK_COMMIT, 0);
    } else if (result->status == STATUS_CONDITION_FAILED &&
               command_outcome_decode(&r, &outcome) == STATUS_OK &&
               select_failed(self, outcome.failed_condition)) {
        self->certificate = result->certificate;
        self->outcome = bytes_copy(result->payload);
        schedule(self, STOCK_REPORT, 0);
    } else {
        finish(self, result);
    }
}

// Appends the commit from `rest` on, up to and including a delete, which it turns into a merge.
static void encode_delete(struct codec_writer *w, const uint8_t *rest, struct slice key,
                          uint16_t frozen) {
    enum { EMPTY_MERGE_SIZE = 11 };
    const uint8_t *kind = key.data - (key.size < 0x80 ? 1 : 2) - 1;  // before the key's size
    ASSERT(*kind == COMMAND_DELETE);
    codec_put_raw(w, slice_make(rest, (size_t)(kind - rest)));
    codec_put_u8(w, COMMAND_MERGE);
    codec_put_slice(w, key);
    codec_put_varint(w, EMPTY_MERGE_SIZE + COMMAND_HOME_OP_SIZE);
    command_merge_encode(w, &(struct command_merge){.type = COMMAND_MERGE_REGISTER,
                                                    .home_op = COMMAND_HOME_DELETE,
                                                    .homes = frozen});
}

// Copies the client's commit. It adds the list of homes to each stock change, and that of the
// frozen ones to each delete.
static enum status encode_commit(struct gateway_sale *self) {
    const struct slice commit = self->call->payload;
    const struct shard_homes homes = homes_of(self);
    const uint16_t frozen = gateway__frozen_homes(self->gateway, self->call->key);
    struct codec_writer w = codec_rewrite(&self->payload);
    struct command_commit_reader reader = command_commit_mutations(commit);
    const uint8_t *rest = commit.data;
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (mutation.kind == COMMAND_DELETE && frozen != 0) {
            encode_delete(&w, rest, mutation.key, frozen);
            rest = mutation.key.data + mutation.key.size;
        }
        struct command_merge merge;
        if (!command_merge_of(&mutation, &merge) || !merge.has_min) { continue; }
        merge.home_op = self->is_final ? COMMAND_HOME_STOCK_FINAL : COMMAND_HOME_STOCK;
        merge.inherited = homes.inherited[shard_home_number(shard_keyspace_of(mutation.key))];
        for (uint32_t i = 0; i < homes.count; i++) {
            const uint32_t number = shard_home_number(homes.keyspaces[i]);
            if (!shard_home_has_heir(&homes, number)) { merge.homes |= (uint16_t)(1U << number); }
        }
        codec_put_raw(&w, slice_make(rest, (size_t)(mutation.key.data - rest) + mutation.key.size));
        codec_put_varint(&w, mutation.value.size + COMMAND_HOME_OP_SIZE);
        command_merge_encode(&w, &merge);
        rest = mutation.value.data + mutation.value.size;
    }
    codec_put_raw(&w, slice_make(rest, commit.size - (size_t)(rest - commit.data)));
    return w.status;
}

static void start_commit(struct gateway_sale *self) {
    const bool is_retry = self->short_ns != 0;
    self->is_final |= is_retry && is_out_of_time(self);
    if (encode_commit(self) != STATUS_OK) {
        const enum status st = is_retry ? STATUS_UNKNOWN_OUTCOME : STATUS_RESOURCE_EXHAUSTED;
        finish(self, &(struct router_result){.status = st,
                                             .detail = SLICE_LITERAL("the commit is too large")});
        return;
    }
    self->inner = *self->call;
    self->inner.id = 0;
    self->inner.payload = buf_slice(&self->payload);
    self->inner.done = on_committed;
    self->inner.maybe_applied = is_retry;
    self->is_calling = true;
    gateway__start(self->gateway, &self->inner);
}

static void on_timer(void *ctx) {
    struct gateway_sale *self = ctx;
    if (self->step == STOCK_COMMIT) {
        start_commit(self);
    } else {
        start_read(self);
    }
}

// --- Entry points ---

void gateway__sale_start(struct gateway *self, struct router_call *call) {
    struct gateway_sale *commit = mem_alloc(sizeof(*commit));
    *commit = (struct gateway_sale){
        .gateway = self, .call = call, .timer = {.fire = on_timer, .ctx = commit}};
    buf_init(&commit->payload, SHARD_COMMIT_SIZE_MAX + command_commit_extra_size(call->payload));
    DL_APPEND(self->sales, commit);
    call->id = GATEWAY_ID_SALE;
    start_commit(commit);
}

void gateway__sale_cancel(struct gateway *self, struct router_call *call) {
    struct gateway_sale *commit;
    LL_SEARCH_SCALAR(self->sales, commit, call, call);
    ASSERT(commit != NULL);
    commit->is_canceled = true;
    if (commit->is_calling) {
        gateway_cancel(self, &commit->inner);
    } else {
        give_up(commit);
    }
}

void gateway__sales_close(struct gateway *self) {
    while (self->sales != NULL) {
        gateway__sale_cancel(self, self->sales->call);
    }
}
