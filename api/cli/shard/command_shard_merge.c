// SPDX-License-Identifier: Apache-2.0
// The request names both shards, so that a retry cannot merge a second neighbor. Waiting only
// reads, so it does not restart a merge that was canceled.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/operation.h"
#include "api/toolkit/session/shard_walk.h"

#include <inttypes.h>
#include <string.h>

enum {
    POLL_MS = 100,
    WHY_SIZE = 300,
    QUIET_MS = 2000,  // a quick merge prints no progress
};

struct merge {
    struct cli *cli;
    Lightcone__V1__ShardMergeRequest request;
    uint64_t previous;  // in the walk over all shards
    uint64_t version;   // of a catalog that has the plan
    bool done;
    char why[WHY_SIZE];
};

static void find_neighbor(void *ctx, const Lightcone__V1__Shard *shard) {
    struct merge *self = ctx;
    if (self->previous == self->request.shard) { self->request.right = shard->id; }
    self->previous = shard->id;
}

static enum status start(struct merge *self, struct err *err) {
    const struct session *session = self->cli->session;
    if (shard_walk(session, NULL, find_neighbor, self, err) != STATUS_OK) { return err->status; }
    const Lightcone__V1__ShardMergeResponse *response =
        CALL(session, ShardMerge, &self->request, err);
    if (response == NULL) { return err->status; }
    self->version = response->catalog_version;
    self->done = response->done;
    return STATUS_OK;
}

// Updates `done` and `why`. Returns false if the merge was canceled, or its keyspace erased.
static bool refresh(struct merge *self) {
    Lightcone__V1__OpListRequest request = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char subject[] = "shard";
    request.subject = subject;
    request.id = self->request.right;
    struct err err;
    const Lightcone__V1__OpListResponse *list = CALL(self->cli->session, OpList, &request, &err);
    if (list == NULL) {
        (void)snprintf(self->why, sizeof(self->why), "%s", err.message);
        return err.status != STATUS_NOT_FOUND;
    }
    const char *cause = list->n_operations > 0 ? list->operations[0]->cause : "";
    const bool running = strcmp(cause, "merging") == 0 || strcmp(cause, "recovering") == 0;
    const bool stale = list->catalog_version < self->version;
    self->done = strcmp(cause, "merged") == 0;
    if (running) { (void)snprintf(self->why, sizeof(self->why), "%s", list->operations[0]->why); }
    return running || stale || self->done;
}

static enum cli_exit await(struct merge *self) {
    const struct wait quiet = wait_start(QUIET_MS, 0);
    struct wait wait = wait_start(args_number(&self->cli->args, "wait-seconds"), POLL_MS);
    char text[2 * WHY_SIZE];
    while (refresh(self)) {
        if (self->done) { return CLI_OK; }
        if (!(wait_is_over(&quiet) ? wait_again_because(&wait, self->cli, self->why)
                                   : wait_again(&wait))) {
            (void)snprintf(text, sizeof(text), "timed out: %s", self->why);
            return cli_fail_text(self->cli, STATUS_DEADLINE_EXCEEDED, text,
                                 "the merge continues in the background: lightcone op list");
        }
    }
    (void)snprintf(text, sizeof(text), "the merge was canceled; last status: %s", self->why);
    return cli_fail_text(
        self->cli, STATUS_CANCELLED, text,
        "a merge is canceled by `op cancel`, by a repair, or when it stays blocked");
}

static void print(const struct merge *self) {
    if (self->cli->format != CLI_JSON) {
        (void)fprintf(self->cli->out, "shard %" PRIu64 " %s into shard %" PRIu64 "\n",
                      self->request.right, self->done ? "merged" : "is merging",
                      self->request.shard);
        return;
    }
    json_t *object = json_object();
    cli_json_u64(object, "shard", self->request.shard);
    cli_json_u64(object, "absorbed", self->request.right);
    cli_json_bool(object, "done", self->done);
    cli_print_json(self->cli, object);
}

static enum cli_exit run(struct cli *cli) {
    struct merge self = {cli, .request = LIGHTCONE__V1__SHARD_MERGE_REQUEST__INIT,
                         .why = "planned"};
    enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &self.request.shard);
    if (exit != CLI_OK) { return exit; }
    exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    if (start(&self, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, "lightcone shard list shows the ranges");
    } else if (!self.done && !args_flag(&cli->args, "no-wait")) {
        exit = await(&self);
    }
    if (exit == CLI_OK) { print(&self); }
    return exit;
}

static const struct args_option options[] = {
    {.name = "no-wait", .kind = ARGS_FLAG, .help = "return as soon as the merge is planned"},
    SHARD_ORDER_LIMIT_OPTION,
};

const struct cli_command commands_shard_merge = {
    .noun = "shard",
    .verb = "merge",
    .operands = "SHARD",
    .summary = "merge a shard with its right neighbor",
    .details = "The neighbor first moves to the nodes of SHARD, which then takes over its range. "
               "Requests pause briefly but do not fail. Running the command again after it has "
               "finished merges the next neighbor. Shards also merge automatically when they have "
               "been small and cold for the ranges.cold_ms setting.",
    .examples = "  lightcone shard merge 17\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
