// SPDX-License-Identifier: Apache-2.0
// The request names both shards, so that a retry cannot merge a second neighbor. Waiting only
// reads, so it does not restart a merge that was canceled.
#include "api/cli/base/progress.h"
#include "api/cli/commands.h"
#include "api/cli/session/operation.h"
#include "api/cli/shard_walk.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#define QUIET_NS UINT64_C(2000000000)  // a quick merge prints no progress
enum { POLL_MS = 100, WHY_SIZE = 300 };

struct merge {
    struct cli *cli;
    struct lc_client *client;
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
    const struct lc_admin_call call = {"ShardMerge", .request = &self->request.base};
    ProtobufCMessage *message = NULL;
    enum status st = shard_walk(self->client, NULL, find_neighbor, self, err);
    if (st == STATUS_OK) { st = lc_admin(self->client, &call, &message, err); }
    if (st != STATUS_OK) { return st; }
    const Lightcone__V1__ShardMergeResponse *response = (const void *)message;
    self->version = response->catalog_version;
    self->done = response->done;
    protobuf_c_message_free_unpacked(message, NULL);
    return STATUS_OK;
}

// Updates `done` and `why`. Returns false if the merge was canceled, or its keyspace erased.
static bool refresh(struct merge *self) {
    Lightcone__V1__OpListRequest request = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char subject[] = "shard";
    request.subject = subject;
    request.id = self->request.right;
    const struct lc_admin_call call = {"OpList", .request = &request.base};
    ProtobufCMessage *message = NULL;
    struct err err = {0};
    const enum status st = lc_admin(self->client, &call, &message, &err);
    if (st != STATUS_OK) {
        (void)snprintf(self->why, sizeof(self->why), "%s", err.message);
        return st != STATUS_NOT_FOUND;
    }
    const Lightcone__V1__OpListResponse *list = (const void *)message;
    const char *cause = list->n_operations > 0 ? list->operations[0]->cause : "";
    const bool running = strcmp(cause, "merging") == 0 || strcmp(cause, "recovering") == 0;
    const bool stale = list->catalog_version < self->version;
    self->done = strcmp(cause, "merged") == 0;
    if (running) { (void)snprintf(self->why, sizeof(self->why), "%s", list->operations[0]->why); }
    protobuf_c_message_free_unpacked(message, NULL);
    return running || stale || self->done;
}

static enum cli_exit await(struct merge *self) {
    const uint64_t began_ns = progress_now_ns();
    const uint64_t deadline_ns = operation_deadline_ns(self->cli);
    char text[2 * WHY_SIZE] = "";
    for (; refresh(self); (void)poll(NULL, 0, POLL_MS)) {
        if (self->done) { return CLI_OK; }
        if (progress_now_ns() >= deadline_ns) {
            (void)snprintf(text, sizeof(text), "timed out: %s", self->why);
            return cli_fail_text(self->cli, STATUS_DEADLINE_EXCEEDED, text,
                                 "the merge continues in the background: lightcone op list");
        }
        if (progress_now_ns() - began_ns >= QUIET_NS && strcmp(text, self->why) != 0) {
            cli_warn(self->cli, "waiting: %s", self->why);
            memcpy(text, self->why, sizeof(self->why));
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
    struct session session;
    enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &self.request.shard);
    if (exit != CLI_OK) { return exit; }
    exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    self.client = session.client;
    struct err err = {0};
    if (start(&self, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, "lightcone shard list shows the ranges");
    } else if (!self.done && !args_flag(&cli->args, "no-wait")) {
        exit = await(&self);
    }
    if (exit == CLI_OK) { print(&self); }
    session_close(&session);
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
