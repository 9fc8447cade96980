// SPDX-License-Identifier: Apache-2.0
// Waiting is polling: an operation runs in the shard's leader, watched or not, and its end shows
// in the catalogue. An error on the way (a node that restarts) is no reason to stop looking.
#include "api/toolkit/session/shard_order.h"

#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/fitness.h"
#include "api/toolkit/session/json_fields.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { ORDER_POLL_MS = 200, ORDER_TEXT_SIZE = 256 };

bool shard_order_has(const struct shard_order_nodes *self, uint32_t node) {
    for (size_t i = 0; i < self->count; i++) {
        if (self->nodes[i] == node) { return true; }
    }
    return false;
}

void shard_order_text(const struct shard_order_nodes *self, char *out, size_t size) {
    size_t used = 0;
    out[0] = '\0';
    for (size_t i = 0; i < self->count && used < size; i++) {
        int wrote =
            snprintf(out + used, size - used, "%s%" PRIu32, i == 0 ? "" : ", ", self->nodes[i]);
        used += wrote > 0 ? (size_t)wrote : 0;
    }
}

bool shard_order_parse(struct cli *cli, const char *option, const char *text,
                       struct shard_order_nodes *out, enum cli_exit *exit) {
    *out = (struct shard_order_nodes){.count = 0};
    for (const char *at = text; *at != '\0';) {
        size_t length = strcspn(at, ",");
        char item[16];
        uint64_t node = 0;
        bool fits = length < sizeof(item);
        if (fits) { (void)snprintf(item, sizeof(item), "%.*s", (int)length, at); }
        if (!fits || args_parse_number(item, &node) != STATUS_OK || node == 0 ||
            node > UINT32_MAX || shard_order_has(out, (uint32_t)node)) {
            *exit =
                cli_usage(cli, "--%s: \"%.40s\" is not a list of distinct node ids, such as 1,2,4",
                          option, text);
            return false;
        }
        if (out->count == SHARD_REPLICAS_MAX) {
            *exit = cli_usage(cli, "--%s: expected at most %d nodes", option, SHARD_REPLICAS_MAX);
            return false;
        }
        out->nodes[out->count++] = (uint32_t)node;
        at += length + (at[length] == ',');
    }
    return true;
}

void shard_order_members(const Lightcone__V1__Shard *shard, Lightcone__V1__ReplicaRole role,
                         struct shard_order_nodes *out) {
    *out = (struct shard_order_nodes){.count = 0};
    for (size_t i = 0; i < shard->n_replicas && out->count < SHARD_MEMBERS_MAX; i++) {
        if (shard->replicas[i]->role == role) {
            out->nodes[out->count++] = shard->replicas[i]->node;
        }
    }
}

Lightcone__V1__ShardShowResponse *shard_order_show(const struct session *session, uint64_t shard,
                                                   struct err *err) {
    Lightcone__V1__ShardShowRequest request = LIGHTCONE__V1__SHARD_SHOW_REQUEST__INIT;
    request.shard = shard;
    return CALL(session, ShardShow, &request, err);
}

struct call_reply *shard_order_show_each(const struct session *session, const uint64_t *shards,
                                         size_t count) {
    struct call_reply *replies = arena_alloc(count, sizeof(*replies));
    Lightcone__V1__ShardShowRequest *requests = arena_alloc(count, sizeof(*requests));
    for (size_t i = 0; i < count; i++) {
        lightcone__v1__shard_show_request__init(&requests[i]);
        requests[i].shard = shards[i];
        replies[i].request = &requests[i].base;
    }
    call_each(session, CALL_OF(ShardShow, NULL, NULL), replies, count);
    return replies;
}

// --- The outcome

json_t *shard_order_json(const Lightcone__V1__Shard *shard) {
    return json_pack("{s:o}", "shard", admin_json_shard(shard, NULL));
}

static int64_t spare(uint32_t alive, uint32_t voters) {
    return (int64_t)alive - (int64_t)(voters / 2 + 1);
}

static enum cli_exit print_plan(struct cli *cli, const Lightcone__V1__ShardPlaceResponse *answer) {
    const Lightcone__V1__ShardPlan *plan = answer->plan;
    if (cli->format == CLI_JSON) {
        cli_print_json(
            cli, json_fields(
                     shard_order_json(answer->shard), answer,
                     "plan{steps voters_before alive_before voters_after alive_after blockers}"));
        return plan->n_blockers == 0 ? CLI_OK : CLI_FAILED;
    }
    (void)fprintf(cli->out, "plan for shard %" PRIu64 " (no changes made):\n", answer->shard->id);
    for (size_t i = 0; i < plan->n_steps; i++) {
        (void)fprintf(cli->out, "  - %s\n", plan->steps[i]);
    }
    (void)fprintf(cli->out,
                  "live voters: %" PRIu32 " of %" PRIu32 " now (%" PRId64 " may fail), %" PRIu32
                  " of %" PRIu32 " afterward (%" PRId64 " may fail)\n",
                  plan->alive_before, plan->voters_before,
                  spare(plan->alive_before, plan->voters_before), plan->alive_after,
                  plan->voters_after, spare(plan->alive_after, plan->voters_after));
    for (size_t i = 0; i < plan->n_blockers; i++) {
        (void)fprintf(cli->out, "blocked: %s\n", plan->blockers[i]);
    }
    return plan->n_blockers == 0 ? CLI_OK : CLI_FAILED;
}

static void print_members(struct cli *cli, const Lightcone__V1__Shard *shard, bool done) {
    if (cli->format == CLI_JSON) {
        json_t *object = shard_order_json(shard);
        cli_json_bool(object, "done", done);
        cli_print_json(cli, object);
        return;
    }
    struct shard_order_nodes voters;
    struct shard_order_nodes learners;
    char text[ORDER_TEXT_SIZE];
    shard_order_members(shard, LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER, &voters);
    shard_order_members(shard, LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_LEARNER, &learners);
    shard_order_text(&voters, text, sizeof(text));
    (void)fprintf(cli->out, "shard %" PRIu64 ": voters %s", shard->id, text);
    shard_order_text(&learners, text, sizeof(text));
    if (learners.count > 0) { (void)fprintf(cli->out, "; learners %s", text); }
    (void)fprintf(cli->out, "%s\n",
                  done ? "" : "; requested, see `lightcone shard show` for progress");
}

// --- Waiting

// The controller may already have added a read replica, so a new learner is no mismatch.
static bool is_reached(const Lightcone__V1__Shard *shard, const Lightcone__V1__Shard *since,
                       const struct shard_order *order) {
    if (order == NULL) { return true; }
    struct shard_order_nodes former;
    shard_order_members(since, LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_LEARNER, &former);
    size_t requested = 0;
    for (size_t i = 0; i < shard->n_replicas; i++) {
        const uint32_t node = shard->replicas[i]->node;
        bool votes = shard->replicas[i]->role == LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER;
        if (shard_order_has(votes ? &order->voters : &order->learners, node)) {
            requested++;
        } else if (votes || shard_order_has(&former, node)) {
            return false;
        }
    }
    return requested == order->voters.count + order->learners.count;
}

static void tell_step(struct cli *cli, const Lightcone__V1__ShardMembers *members, char *told,
                      size_t size) {
    if (members == NULL || members->text[0] == '\0' || strcmp(members->text, told) == 0) { return; }
    (void)snprintf(told, size, "%s", members->text);
    cli_warn(cli, "%s: %s", members->step, members->text);
}

enum cli_exit shard_order_wait(struct cli *cli, const Lightcone__V1__Shard *since,
                               const struct shard_order *order) {
    char told[ORDER_TEXT_SIZE] = "";
    struct wait wait = wait_start(args_number(&cli->args, "wait-seconds"), ORDER_POLL_MS);
    do {
        struct err err;
        const Lightcone__V1__ShardShowResponse *show =
            shard_order_show(cli->session, since->id, &err);
        if (err.status == STATUS_NOT_FOUND) {
            return cli_fail_text(cli, err.status, "the shard has been merged or erased",
                                 "lightcone shard list");
        }
        if (show == NULL) { continue; }
        tell_step(cli, show->members, told, sizeof(told));
        if (show->shard->n_targets > 0 || show->shard->version < since->version) { continue; }
        if (!is_reached(show->shard, since, order)) {
            return cli_fail_text(
                cli, STATUS_FAILED_PRECONDITION,
                "the operation finished with different members than requested",
                "it was canceled, or reverted to satisfy --survive; see lightcone shard show");
        }
        print_members(cli, show->shard, true);
        return CLI_OK;
    } while (wait_again(&wait));
    return cli_fail_text(
        cli, STATUS_DEADLINE_EXCEEDED,
        told[0] == '\0' ? "the operation has not finished yet" : told,
        "the operation continues in the background; see lightcone shard show for progress");
}

// --- Ordering

enum cli_exit shard_order_run(struct cli *cli, const struct shard_order *order) {
    struct shard_order copy = *order;
    Lightcone__V1__ShardPlaceRequest request = LIGHTCONE__V1__SHARD_PLACE_REQUEST__INIT;
    request.shard = order->shard;
    request.config_epoch = order->config_epoch;
    request.voters = copy.voters.nodes;
    request.n_voters = copy.voters.count;
    request.learners = copy.learners.nodes;
    request.n_learners = copy.learners.count;
    request.plan = args_flag(&cli->args, "plan");
    const Lightcone__V1__ShardPlaceResponse *answer =
        ASK(cli, ShardPlace, &request, "lightcone shard show; lightcone node list");
    if (answer == NULL) { return cli->failure; }
    fitness_warn(cli, request.voters, request.n_voters, "do not rely on its vote");
    fitness_warn(cli, request.learners, request.n_learners, "its replica may fall behind");
    if (request.plan && answer->plan != NULL) { return print_plan(cli, answer); }
    if (args_flag(&cli->args, "wait")) { return shard_order_wait(cli, answer->shard, order); }
    print_members(cli, answer->shard, false);
    return CLI_OK;
}

void shard_order_print_canceled(struct cli *cli, uint64_t shard,
                                const Lightcone__V1__ShardCancelResponse *response) {
    (void)fprintf(cli->out, "shard %" PRIu64 " %s\n", shard,
                  response->merge
                      ? "will not merge, unless the handover of the range had already begun"
                      : "is reverting to its previous members");
}
