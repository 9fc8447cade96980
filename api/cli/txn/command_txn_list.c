// SPDX-License-Identifier: Apache-2.0
// Every leader knows what is prepared on its shards, every gateway what it drives: all are asked,
// and put together here.
#include "api/cli/txn/txn_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/gather.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

struct row {
    uint32_t node;
    const Lightcone__V1__TxnHolder *holder;
};

struct listing {
    struct cli *cli;
    struct gather gather;
    struct txn_show_names names;
    struct row *rows;
    size_t row_count;
    uint64_t holders;
    uint64_t waiting;
    uint64_t oldest_us;
    uint64_t held;  // keys locked for update
};

static const Lightcone__V1__TxnListResponse *answer_at(const struct listing *self, size_t i) {
    return (const void *)self->gather.answers[i].response;
}

static int older_first(const void *a, const void *b) {
    const Lightcone__V1__TxnHolder *one = ((const struct row *)a)->holder;
    const Lightcone__V1__TxnHolder *other = ((const struct row *)b)->holder;
    if (one->prepared != other->prepared) { return one->prepared < other->prepared ? -1 : 1; }
    return one->shard < other->shard ? -1 : one->shard > other->shard;
}

static void add_up(struct listing *self) {
    size_t count = 0;
    for (size_t i = 0; i < self->gather.count; i++) {
        count += answer_at(self, i) == NULL ? 0 : answer_at(self, i)->n_holders;
    }
    self->rows = mem_alloc_array(count + 1, sizeof(self->rows[0]));
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnListResponse *answer = answer_at(self, i);
        if (answer == NULL) { continue; }
        for (size_t k = 0; k < answer->n_holders; k++) {
            self->rows[self->row_count++] = (struct row){answer->node, answer->holders[k]};
        }
        self->holders += answer->holder_count;
        self->waiting += answer->waiting_count;
        self->held += answer->held_count;
        if (answer->locks_oldest_age_us > self->oldest_us) {
            self->oldest_us = answer->locks_oldest_age_us;
        }
    }
    qsort(self->rows, self->row_count, sizeof(self->rows[0]), older_first);
}

// Finds the driver of this attempt: its gateway rather than a recovery.
static const Lightcone__V1__TxnDriven *driver_of(const struct listing *self,
                                                 const Lightcone__V1__TxnHolder *holder) {
    const Lightcone__V1__TxnDriven *found = NULL;
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnListResponse *answer = answer_at(self, i);
        for (size_t k = 0; answer != NULL && k < answer->n_driven; k++) {
            const Lightcone__V1__TxnDriven *driven = answer->driven[k];
            if (txn_show_same(driven->txn_id, holder->txn_id) &&
                driven->attempt == holder->attempt && (found == NULL || found->recovering != 0)) {
                found = driven;
            }
        }
    }
    return found;
}

static struct columns *describe_prepared(const struct listing *self, size_t shown) {
    struct columns *out = columns_create(self->cli);
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (const struct row *row = self->rows; row < self->rows + shown; row++) {
        txn_show_holder(columns_row(out), &self->names, row->node, row->holder);
        buf_reset(&text);
        txn_show_driver(driver_of(self, row->holder), &text);
        columns_bytes(out, "COORDINATOR", NULL, buf_slice(&text));
    }
    buf_deinit(&text);
    return out;
}

static void print(struct listing *self, size_t shown) {
    struct columns *prepared = describe_prepared(self, shown);
    // Locks of interactive transactions, which are no part of what is prepared.
    struct columns *held = columns_create(self->cli);
    json_t *object = json_pack("{s:o}", "transactions", columns_json(prepared));
    json_t *driven = cli_json_array(object, "driven");
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnListResponse *answer = answer_at(self, i);
        for (size_t k = 0; answer != NULL && k < answer->n_driven; k++) {
            (void)json_array_append_new(driven, txn_show_driven_json(answer->driven[k]));
        }
        for (size_t k = 0; answer != NULL && k < answer->n_held; k++) {
            txn_show_held(columns_row(held), &self->names, answer->node, answer->held[k]);
        }
    }
    cli_json_set(object, "held", columns_json(held));
    cli_json_u64(object, "held_count", self->held);
    cli_json_u64(object, "prepared_count", self->holders);
    cli_json_u64(object, "waiting_count", self->waiting);
    cli_json_u64(object, "locks_oldest_age_us", self->oldest_us);
    cli_json_bool(object, "more", self->holders > shown);
    cli_json_set(object, "nodes", gather_nodes_json(&self->gather));
    columns_end(self->cli, object);
    if (self->cli->format == CLI_JSON) { return; }
    if (shown > 0) {
        columns_print(prepared, "TXN, >AGE, >SHARD, >LEADER, >WAITERS, ~COORDINATOR, ~LOCKS");
    }
    if (self->holders == 0) { (void)fputs("no prepared transactions\n", self->cli->out); }
    if (self->held > 0) {
        columns_print_below(held, "TXN, >HELD, >EXPIRES IN, >SHARD, >LEADER, ~LOCKED FOR UPDATE");
    }
    if (self->holders == 0) { return; }
    char age[TEXT_SIZE];
    cli_note(self->cli, "%" PRIu64 " prepared, the oldest for %s; %" PRIu64 " waiting",
             self->holders, units_format_duration(self->oldest_us * 1000, age), self->waiting);
}

static void show(struct listing *self) {
    const uint64_t limit = args_number(&self->cli->args, "limit");
    add_up(self);
    const size_t shown = self->row_count < limit ? self->row_count : (size_t)limit;
    print(self, shown);
    if (self->holders > shown) {
        cli_warn(self->cli, "%" PRIu64 " newer transactions are not shown; --limit shows more",
                 self->holders - shown);
    }
    gather_note_silent(self->cli, &self->gather);
    mem_free(self->rows);
}

static enum cli_exit run(struct cli *cli) {
    struct listing listing = {.cli = cli};
    Lightcone__V1__TxnListRequest request = LIGHTCONE__V1__TXN_LIST_REQUEST__INIT;
    request.limit = (uint32_t)args_number(&cli->args, "limit");
    const uint32_t node = (uint32_t)args_number(&cli->args, "node");
    const enum cli_exit exit =
        gather_ask(cli, CALL_OF(TxnList, &request, .node = node), &listing.gather);
    if (exit != CLI_OK) { return exit; }
    listing.names = txn_show_ask_names(cli->session);
    show(&listing);
    return CLI_OK;
}

static const struct args_option options[] = {
    {.name = "node",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "show only transactions on shards led by this node (default: all nodes)",
     .number_min = 1,
     .number_max = UINT32_MAX},
    {.name = "limit",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of transactions to show",
     .fallback = "100",
     .number_min = 1,
     .number_max = 1000},
};

const struct cli_command commands_txn_list = {
    .noun = "txn",
    .verb = "list",
    .operands = "",
    .summary = "list prepared transactions and their waiters",
    .details =
        "Prints one line for each shard on which a transaction is prepared but unresolved, oldest "
        "first. Ages of a few milliseconds are normal under load. A transaction that is several "
        "seconds old is stuck: use `txn why` to find the cause. COORDINATOR is the node that is "
        "coordinating or recovering it, or \"-\" if no reachable node is.",
    .examples = "  lightcone txn list\n"
                "  lightcone txn list --node 2 --format json\n",
    .operand_min = 0,
    .operand_max = 0,
    .options = {options, 2},
    .run = run,
};
