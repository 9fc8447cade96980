// SPDX-License-Identifier: Apache-2.0
// dev_ask.h - questions to the nodes of a development cluster, each at its own address.
// Invariants: no question waits longer than its timeout, whatever state the node's process is in.
// Ownership:  responses belong to the arena.
// Thread:     one.
// See:        api/cli/dev/command_dev_up.c
#pragma once

#include "api/toolkit/dev/dev_cluster.h"
#include "api/toolkit/session/session.h"

// Both return NULL if the node does not respond.
Lightcone__V1__ClusterStatusResponse *dev_ask_status(const struct dev_cluster *cluster,
                                                     const struct dev_node *node);
Lightcone__V1__NodeShowResponse *dev_ask_show(const struct dev_cluster *cluster,
                                              const struct dev_node *node, uint32_t timeout_ms);
// Founds the cluster at this node. OK, too, when it was founded before.
NODISCARD enum status dev_ask_init(const struct dev_cluster *cluster, const struct dev_node *node,
                                   uint32_t replicas, struct err *err);
enum dev_direction { DEV_BOTH_WAYS, DEV_INBOUND, DEV_OUTBOUND };
struct dev_block {
    uint32_t ids[DEV_NODES_MAX];
    uint32_t count;
    enum dev_direction dropped;
};
// Cuts the node off from those in `ids`, and from nobody else.
NODISCARD enum status dev_ask_block(const struct dev_cluster *cluster, const struct dev_node *node,
                                    const struct dev_block *block, struct err *err);
// Shifts the clock that the node sees.
NODISCARD enum status dev_ask_clock(const struct dev_cluster *cluster, const struct dev_node *node,
                                    int64_t offset_ms, struct err *err);

// Until the node answers; NOT_FOUND when its process ended meanwhile.
NODISCARD enum status dev_ask_wait_up(const struct dev_cluster *cluster,
                                      const struct dev_node *node, uint32_t timeout_ms,
                                      struct err *err);

// --- What the commands share

// Opens the cluster that --dir names, which must exist. Close it after CLI_OK.
NODISCARD enum cli_exit dev_ask_open(struct cli *cli, struct dev_cluster *out);
// The node of an operand.
NODISCARD enum cli_exit dev_ask_operand(struct cli *cli, struct dev_cluster *cluster,
                                        size_t operand, struct dev_node **out);
// Starts the relay, if the cluster has one, and the node's process, and reports what fails.
NODISCARD enum cli_exit dev_ask_start(struct cli *cli, const struct dev_cluster *cluster,
                                      const struct dev_node *node);
// Reports it, and returns true, if the node has exited because its data needs `lightconed migrate`.
bool dev_ask_report_unmigrated(struct cli *cli, const struct dev_cluster *cluster,
                               const struct dev_node *node);
// A row a node: processes, addresses, leaders; then the distances. Asks the nodes that run.
void dev_ask_print(struct cli *cli, const struct dev_cluster *cluster);

#define DEV_OPTION_DIR                                                                           \
    {                                                                                            \
        .name = "dir", .kind = ARGS_TEXT, .placeholder = "DIR",                                  \
        .help = "state directory of the development cluster (default: $LIGHTCONE_DEV_DIR, then " \
                "lightcone/dev under $XDG_STATE_HOME or ~/.local/state)"                         \
    }

// Creates the keyspace `etcd` unless it exists or is being imported, and waits until all nodes
// know it.
NODISCARD enum status dev_ask_create_etcd(const struct dev_cluster *cluster, struct err *err);
