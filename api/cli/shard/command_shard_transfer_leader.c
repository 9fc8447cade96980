// SPDX-License-Identifier: Apache-2.0
// Only the leader can hand over, so the call goes to the node that `shard show` names; whoever
// leads by then corrects us once.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/fitness.h"
#include "api/toolkit/session/shard_order.h"

#include <inttypes.h>

enum { TRANSFER_TRIES = 5, TRANSFER_PAUSE_MS = 200 };

static enum status leader_of(const struct session *session, uint64_t shard, uint32_t *out_leader,
                             struct err *err) {
    const Lightcone__V1__ShardShowResponse *show = shard_order_show(session, shard, err);
    if (show == NULL) { return err->status; }
    *out_leader = show->shard->leader;
    // The replica that says so itself, in the highest term, knows better than a hint.
    uint64_t term = 0;
    for (size_t i = 0; i < show->n_replicas; i++) {
        const Lightcone__V1__ReplicaStatus *replica = show->replicas[i];
        bool leads =
            replica->reachable != 0 && replica->role == LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_LEADER;
        if (leads && replica->term >= term) {
            term = replica->term;
            *out_leader = replica->node;
        }
    }
    return STATUS_OK;
}

static enum status transfer(const struct session *session, uint64_t shard, uint32_t target,
                            struct err *err) {
    enum status st = STATUS_OK;
    for (int i = 0; i < TRANSFER_TRIES; i++) {
        Lightcone__V1__ShardTransferLeaderRequest request =
            LIGHTCONE__V1__SHARD_TRANSFER_LEADER_REQUEST__INIT;
        uint32_t leader = 0;
        st = leader_of(session, shard, &leader, err);
        if (st != STATUS_OK || leader == target) { return st; }
        request.shard = shard;
        request.target_node = target;
        (void)err_set(err, STATUS_NOT_LEADER, "no leader is known");
        if (leader != 0) {
            (void)CALL(session, ShardTransferLeader, &request, err, .node = leader);
        }
        st = err->status;
        if (st == STATUS_OK || !status_is_retryable(st)) { return st; }
        wait_pause(TRANSFER_PAUSE_MS);
    }
    return st;
}

// The order is taken before it is carried out; waits until the target leads.
static bool wait_for(struct cli *cli, uint64_t shard, uint32_t target) {
    struct wait wait = wait_start(cli->timeout_ms, TRANSFER_PAUSE_MS);
    do {
        uint32_t leader = 0;
        struct err err;
        if (leader_of(cli->session, shard, &leader, &err) == STATUS_OK && leader == target) {
            return true;
        }
    } while (wait_again(&wait));
    return false;
}

static enum cli_exit report(struct cli *cli, uint64_t shard, uint32_t target) {
    if (cli->format == CLI_JSON) {
        cli_print_json(
            cli, json_pack("{s:I,s:I}", "shard", (json_int_t)shard, "leader", (json_int_t)target));
    } else {
        (void)fprintf(cli->out, "node %" PRIu32 " leads shard %" PRIu64 "\n", target, shard);
    }
    return CLI_OK;
}

enum cli_exit shard_order_transfer(struct cli *cli, uint64_t shard, uint32_t target) {
    enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    fitness_warn(cli, &target, 1, "it will transfer its leaderships to healthy voters");
    if (transfer(cli->session, shard, target, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, "lightcone shard list; lightcone node list");
    } else if (!wait_for(cli, shard, target)) {
        exit = cli_fail_text(cli, STATUS_DEADLINE_EXCEEDED,
                             "the transfer was requested but did not complete in time",
                             "check the leader with lightcone shard show, then try again");
    } else {
        exit = report(cli, shard, target);
    }
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    uint64_t shard = 0;
    uint64_t target = 0;
    enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &shard);
    if (exit == CLI_OK) { exit = session_number(cli, 1, "NODE", UINT32_MAX, &target); }
    return exit == CLI_OK ? shard_order_transfer(cli, shard, (uint32_t)target) : exit;
}

const struct cli_command commands_shard_transfer_leader = {
    .noun = "shard",
    .verb = "transfer-leader",
    .operands = "SHARD NODE",
    .summary = "same as `shard transfer SHARD --to NODE`",
    .details =
        "The target node must have a voting replica of the shard. Writes pause for about one "
        "round trip.",
    .examples = "  lightcone shard transfer-leader 16 2\n",
    .operand_min = 2,
    .operand_max = 2,
    .run = run,
};
