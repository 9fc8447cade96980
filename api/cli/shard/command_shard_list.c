// SPDX-License-Identifier: Apache-2.0
// Lists shards as the node that is asked knows them.
#include "api/cli/shard/shard_worst.h"
#include "api/cli/txn/txn_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/shard_walk.h"

#include <inttypes.h>

struct listing {
    struct txn_show_names names;
    struct columns *out;
};

static void add_replicas(struct columns *out, const Lightcone__V1__Shard *shard) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t i = 0; i < shard->n_replicas; i++) {
        text_addf(&text, "%s%" PRIu32, i == 0 ? "" : " ", shard->replicas[i]->node);
    }
    columns_bytes(out, "REPLICAS", NULL, buf_slice(&text));
    buf_deinit(&text);
}

// Who comes (+4) and who goes (-3) by the order that is under way.
static void add_change(struct columns *out, const Lightcone__V1__Shard *shard) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t i = 0; i < shard->n_targets; i++) {
        bool held = false;
        for (size_t k = 0; k < shard->n_replicas; k++) {
            held = held || (shard->replicas[k]->node == shard->targets[i]->node &&
                            shard->replicas[k]->role == shard->targets[i]->role);
        }
        if (!held) { text_addf(&text, "+%" PRIu32 " ", shard->targets[i]->node); }
    }
    for (size_t k = 0; k < shard->n_replicas && shard->n_targets > 0; k++) {
        bool wanted = false;
        for (size_t i = 0; i < shard->n_targets; i++) {
            wanted = wanted || shard->replicas[k]->node == shard->targets[i]->node;
        }
        if (!wanted) { text_addf(&text, "-%" PRIu32 " ", shard->replicas[k]->node); }
    }
    if (admin_json_merge_state(shard) != NULL) { text_addf(&text, "merging"); }
    if (text.size == 0) { text_addf(&text, shard->n_targets == 0 ? "-" : "finishing"); }
    columns_bytes(out, "CHANGE", NULL, buf_slice(&text));
    buf_deinit(&text);
}

static void add_shard(void *ctx, const Lightcone__V1__Shard *shard) {
    struct listing *self = ctx;
    struct columns *out = columns_row(self->out);
    const struct admin_json_range range = admin_json_range_of(shard);
    admin_json_describe_shard(out, shard, txn_show_keyspace(&self->names, range.keyspace));
    columns_bytes(out, "START:key|-", "start", range.start);
    if (!range.unbounded) { columns_bytes(out, "END:key", "end", range.end); }
    add_replicas(out, shard);
    add_change(out, shard);
    columns_fields(out, shard, "size_mib[SIZE:mib]");
}

// With --quiet, whose columns scripts rely on.
#define LAYOUT ">SHARD, ~KEYSPACE, ~START, ~END, >LEADER, >TERM, >EPOCH, REPLICAS, CHANGE"

static enum cli_exit run(struct cli *cli) {
    if (args_flag(&cli->args, "worst")) { return shard_worst_run(cli); }
    if (args_has(&cli->args, "limit")) { return cli_usage(cli, "--limit requires --worst"); }
    enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct listing listing = {.out = columns_create(cli)};
    struct err err = {0};
    listing.names.list = CALL(cli->session, KeyspaceList, NULL, &err);
    enum status st = err.status;
    if (st == STATUS_OK) {
        st = shard_walk(cli->session, args_operand(&cli->args, 0), add_shard, &listing, &err);
    }
    if (st != STATUS_OK) {
        return cli_fail_err(cli, &err, st == STATUS_NOT_FOUND ? "lightcone keyspace list" : NULL);
    }
    columns_show(listing.out, "shards", NULL, cli->quiet ? LAYOUT : LAYOUT ", >SIZE");
    return CLI_OK;
}

static const struct args_option options[] = {
    {.name = "worst",
     .kind = ARGS_FLAG,
     .help = "show only shards that are leaderless, under-replicated, blocked by locks, slow "
             "or lagging"},
    {.name = "limit",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of shards to show with --worst",
     .fallback = "20",
     .number_min = 1,
     .number_max = 1000000},
};

const struct cli_command commands_shard_list = {
    .noun = "shard",
    .verb = "list",
    .operands = "[KEYSPACE]",
    .summary = "list shards with their key ranges and leaders",
    .details =
        "Shards are listed in key order. Each covers [START, END), where - means unbounded. A "
        "LEADER of ? means that the responding node does not know the leader. CHANGE shows the "
        "nodes being added (+) and removed (-), and whether the shard is merging into the one "
        "before it. SIZE covers one replica's flushed files, rounded down.",
    .examples = "  lightcone shard list\n"
                "  lightcone shard list --worst\n"
                "  lightcone shard list packages --format json\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .operand_max = 1,
    .run = run,
};
