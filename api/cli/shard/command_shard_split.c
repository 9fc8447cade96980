// SPDX-License-Identifier: Apache-2.0
// Keys are cut from the right, so that the shard that was named holds all that are still to come.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/table.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"

#include <stdlib.h>

enum { KEYS_MAX = 64, TRIES_MAX = 5, PAUSE_MS = 300 };

struct splits {
    uint64_t shard;
    size_t count;
    struct buf keys[KEYS_MAX];  // ascending; one empty key = the middle
    Lightcone__V1__ShardSplitResponse *answers[KEYS_MAX];
};

static int compare_keys(const void *a, const void *b) {
    return slice_compare(buf_slice(a), buf_slice(b));
}

static enum cli_exit read_keys(struct cli *cli, struct splits *self) {
    enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &self->shard);
    self->count = cli->args.operand_count > 1 ? cli->args.operand_count - 1 : 1;
    for (size_t i = 0; i + 1 < cli->args.operand_count && exit == CLI_OK; i++) {
        buf_init(&self->keys[i], SIZE_MAX / 2);
        exit = session_key(cli, cli->args.operands[i + 1], args_flag(&cli->args, "literal"),
                           &self->keys[i]);
        if (exit == CLI_OK && self->keys[i].size == 0) {
            exit = cli_usage(cli, "a split key cannot be empty");
        }
    }
    qsort(self->keys, self->count, sizeof(self->keys[0]), compare_keys);
    return exit;
}

static enum status split(const struct session *session, struct splits *self, size_t i,
                         struct err *err) {
    Lightcone__V1__ShardSplitRequest request = LIGHTCONE__V1__SHARD_SPLIT_REQUEST__INIT;
    request.shard = self->shard;
    request.key = (ProtobufCBinaryData){self->keys[i].size, self->keys[i].data};
    enum status st = STATUS_ABORTED_RETRY;
    for (uint64_t tries = 0; st == STATUS_ABORTED_RETRY && tries < TRIES_MAX; tries++) {
        wait_pause(tries * PAUSE_MS);
        self->answers[i] = CALL(session, ShardSplit, &request, err);
        st = err->status;
    }
    return st;
}

static void show(struct cli *cli, const struct splits *self) {
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < self->count; i++) {
        const Lightcone__V1__ShardSplitResponse *it = self->answers[i];
        if (it == NULL) { continue; }
        columns_fields(columns_row(out), it,
                       "shard=right[SHARD] start=key[START:key] was_border paused_us");
        columns_cell(out, "PAUSE", "%s",
                     it->was_border
                         ? "already split"
                         : units_format_duration(it->paused_us * 1000, (char[TEXT_SIZE]){0}));
    }
    columns_show(out, "splits", NULL, "SHARD, START, PAUSE");
}

static enum cli_exit split_all(struct cli *cli, struct splits *self) {
    const enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    enum status st = STATUS_OK;
    for (size_t i = self->count; i-- > 0 && st == STATUS_OK;) {
        st = split(cli->session, self, i, &err);
    }
    if (self->answers[self->count - 1] != NULL && (st == STATUS_OK || cli->format != CLI_JSON)) {
        show(cli, self);
    }
    return st == STATUS_OK ? CLI_OK
                           : cli_fail_err(cli, &err, "lightcone shard list shows the ranges");
}

static enum cli_exit run(struct cli *cli) {
    struct splits self = {0};
    enum cli_exit exit = read_keys(cli, &self);
    if (exit == CLI_OK) { exit = split_all(cli, &self); }
    for (size_t i = 0; i < self.count; i++) {
        buf_deinit(&self.keys[i]);
    }
    return exit;
}

static const struct args_option options[] = {SESSION_OPTION_LITERAL};

const struct cli_command commands_shard_split = {
    .noun = "shard",
    .verb = "split",
    .operands = "SHARD [KEY...]",
    .summary = "split a shard in the middle, or at up to 64 keys",
    .details =
        "Splitting moves no data: each new shard starts at its split key and stays on the same "
        "nodes. Keys that are already shard boundaries are skipped, so it is safe to retry with "
        "the same keys. Shards also split automatically when they exceed the "
        "ranges.size_max_mb setting.",
    .examples = "  lightcone shard split 17\n"
                "  lightcone shard split 17 user/2 user/4 user/6\n",
    .operand_min = 1,
    .operand_max = 1 + KEYS_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
