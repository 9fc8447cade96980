// SPDX-License-Identifier: Apache-2.0
// Lists shards as the node that is asked knows them.
#include "api/cli/shard/shard_worst.h"
#include "api/cli/txn/txn_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/range.h"
#include "api/toolkit/session/shard_walk.h"

#include <inttypes.h>
#include <string.h>

struct listing {
    struct cli *cli;
    const struct buf *key;  // NULL = all shards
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
    key_add_json_text(self->cli, out->json, "start", range.start);
    if (!range.unbounded) {
        columns_bytes(out, "END:key", "end", range.end);
        key_add_json_text(self->cli, out->json, "end", range.end);
    }
    add_replicas(out, shard);
    add_change(out, shard);
    columns_fields(out, shard, "size_mib[SIZE:mib]");
}

static enum status add_shard_of_key(struct listing *self, const Lightcone__V1__Keyspace *keyspace,
                                    struct err *err) {
    struct buf full;
    buf_init(&full, TEXT_BUF_MAX);
    const struct slice key = range_full_key(keyspace->id, buf_slice(self->key), &full);
    Lightcone__V1__ShardListRequest request = LIGHTCONE__V1__SHARD_LIST_REQUEST__INIT;
    request.keyspace_id = keyspace->id;
    request.resume = (ProtobufCBinaryData){key.size, (uint8_t *)key.data};
    request.limit = 1;
    const Lightcone__V1__ShardListResponse *page =
        CALL(self->cli->session, ShardList, &request, err);
    buf_deinit(&full);
    if (page != NULL && page->n_shards > 0) { add_shard(self, page->shards[0]); }
    return err->status;
}

// The bare name of an active-active keyspace stands for all its homes.
static enum status add_shards(struct listing *self, const char *name, struct err *err) {
    const struct session *session = self->cli->session;
    const Lightcone__V1__KeyspaceListResponse *list = self->names.list =
        CALL(session, KeyspaceList, NULL, err);
    if (list == NULL) { return err->status; }
    bool is_listed = false;
    for (size_t i = 0; name != NULL && i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        const bool is_its_home = it->home != NULL && strcmp(it->home->keyspace, name) == 0;
        if (!is_its_home && strcmp(it->name, name) != 0) { continue; }
        is_listed = true;
        const enum status st = self->key != NULL
                                   ? add_shard_of_key(self, it, err)
                                   : shard_walk(session, it->name, add_shard, self, err);
        if (st != STATUS_OK) { return st; }
    }
    if (is_listed) { return STATUS_OK; }
    return self->key == NULL ? shard_walk(session, name, add_shard, self, err)
                             : err_set(err, STATUS_NOT_FOUND, "no keyspace '%.100s'", name);
}

// With --quiet, whose columns scripts rely on.
#define LAYOUT ">SHARD, ~KEYSPACE, ~START, ~END, >LEADER, >TERM, >EPOCH, REPLICAS, CHANGE"

static enum cli_exit list_shards(struct cli *cli, const struct buf *key) {
    const enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct listing listing = {cli, key, .out = columns_create(cli)};
    struct err err = {0};
    const enum status st = add_shards(&listing, args_operand(&cli->args, 0), &err);
    if (st != STATUS_OK) {
        return cli_fail_err(cli, &err, st == STATUS_NOT_FOUND ? "lightcone keyspace list" : NULL);
    }
    columns_show(listing.out, "shards", NULL, cli->quiet ? LAYOUT : LAYOUT ", >SIZE");
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    const char *text = args_text(&cli->args, "key");
    const bool worst = args_flag(&cli->args, "worst");
    if (text != NULL && (worst || cli->args.operand_count == 0)) {
        return cli_usage(cli, "--key requires a KEYSPACE, and cannot be used with --worst");
    }
    if (worst) { return shard_worst_run(cli); }
    if (args_has(&cli->args, "limit")) { return cli_usage(cli, "--limit requires --worst"); }
    if (text == NULL) { return list_shards(cli, NULL); }
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    enum cli_exit exit = session_key(cli, text, args_flag(&cli->args, "literal"), &key);
    if (exit == CLI_OK) { exit = list_shards(cli, &key); }
    buf_deinit(&key);
    return exit;
}

static const struct args_option options[] = {
    {.name = "key",
     .kind = ARGS_TEXT,
     .placeholder = "KEY",
     .help = "show only the shard that holds this key; accepts the same escapes as `kv get`"},
    SESSION_OPTION_LITERAL,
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
        "before it. SIZE covers one replica's flushed files, rounded down. The name of an "
        "active-active keyspace selects the shards of all its homes.",
    .examples = "  lightcone shard list\n"
                "  lightcone shard list --worst\n"
                "  lightcone shard list users --key ada\n"
                "  lightcone shard list packages --format json\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .operand_max = 1,
    .run = run,
};
