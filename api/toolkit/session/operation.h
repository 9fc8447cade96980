// SPDX-License-Identifier: Apache-2.0
// operation.h - what the commands about operations share: asking why, ordering nodes, waiting.
// Invariants: whatever returns an exit code other than CLI_OK has reported why; waiting only looks,
//             so interrupting it leaves the operation as it is.
// Ownership:  requests are borrowed.
// Thread:     one.
// See:        api/toolkit/session/README.md; docs/how-to/scaling.md "Add and remove nodes"
#pragma once

#include "api/toolkit/session/shard_order.h"

enum { OPERATION_NODES_MAX = 64, OPERATION_BY_SIZE = 64 };

#define OPERATION_WAIT_OPTION                                               \
    {                                                                       \
        .name = "wait", .kind = ARGS_FLAG,                                  \
        .help = "wait for the operation to finish, and report its progress" \
    }

#define OPERATION_HOST_OPTION                                     \
    {                                                             \
        .name = "host", .kind = ARGS_TEXT, .placeholder = "HOST", \
        .help = "all nodes of this host, as `node show` names it" \
    }

// Prints what differs about the subject, or about everything.
enum cli_exit operation_show(struct cli *cli, const Lightcone__V1__OpListRequest *subject);
// Waits until nothing is left to do about the subject, by a catalog of at least that version.
enum cli_exit operation_wait(struct cli *cli, const Lightcone__V1__OpListRequest *subject,
                             uint64_t version);

// Writes the name of the user that runs the command.
void operation_name_operator(char out[OPERATION_BY_SIZE]);

struct operation_order {
    Lightcone__V1__NodeAction action;
    size_t first_operand;  // of the nodes
    const char *host;      // instead of operands; NULL = none
    bool plan;
    bool wait;
    const char *outcome;  // "node 7 ..." when it is ordered, or has been waited for
};
enum cli_exit operation_order_nodes(struct cli *cli, const struct operation_order *order);
