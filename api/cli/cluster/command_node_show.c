// SPDX-License-Identifier: Apache-2.0
// A node answers for itself only; the client library sends the call to its address.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"

#include <inttypes.h>
#include <string.h>

static struct columns *describe_peers(struct cli *cli,
                                      const Lightcone__V1__NodeShowResponse *show) {
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < show->n_peers; i++) {
        const Lightcone__V1__PeerLink *link = show->peers[i];
        columns_fields(columns_row(out), link,
                       "node[PEER] connected blocked support_remaining_ms[LEASE LEFT:ms] "
                       "support_duration_ms[LEASE DURATION:ms] round_trip_us[RTT:us] "
                       "distance_us[DISTANCE:us] wall_offset_us[OFFSET:offset]");
        columns_cell(out, "LINK", "%s",
                     link->blocked != 0     ? "blocked"
                     : link->connected != 0 ? "up"
                                            : "down");
    }
    return out;
}

static const char *write_state_text(const char *state) {
    if (strcmp(state, "free") == 0) { return "not throttled"; }
    return strcmp(state, "catch_up") == 0 ? "slowed for a lagging replica" : state;
}

static void describe(struct columns *out, const Lightcone__V1__NodeShowResponse *show) {
    const Lightcone__V1__Node *node = show->node;
    char text[TEXT_SIZE];
    columns_cell(out, "node", "%" PRIu32 ", version %s, up %s", node->id, show->version,
                 units_format_duration(show->uptime_ms * 1000000, text));
    columns_cell(out, "state", "%s%s", admin_json_node_state(node->state),
                 show->disk_healthy != 0 ? "" : ", disk too slow to sync");
    char worst[TEXT_SIZE];
    columns_cell(out, "disk", "%s, last sync %s, longest %s%s", show->disk_state,
                 units_format_duration(show->disk_last_sync_us * 1000, text),
                 units_format_duration(show->disk_worst_sync_us * 1000, worst),
                 show->disk_pending_sync_us > 0 ? ", one in progress" : "");
    if (show->disk_free_bytes + show->disk_reserve_bytes > 0) {  // 0 until it has been measured
        char reserve[TEXT_SIZE];
        char stores[TEXT_SIZE];
        columns_cell(out, "space", "%s free, reserve %s, stores %s",
                     units_format_size(show->disk_free_bytes, text),
                     units_format_size(show->disk_reserve_bytes, reserve),
                     units_format_size(show->store_bytes, stores));
    }
    columns_cell(out, "writes", "%s, compaction backlog %" PRIu32 " %%",
                 write_state_text(show->write_state), show->debt_percent);
    columns_cell(out, "clock", "%s", admin_json_skew_state(show->skew_state));
    columns_cell(out, "location", "%s / %s (%.2f, %.2f)", node->region, node->zone,
                 node->latitude_microdegrees / 1e6, node->longitude_microdegrees / 1e6);
    if (node->host[0] != '\0') { columns_cell(out, "host", "%s", node->host); }
    columns_cell(out, "addresses", "clients %s, peers %s", node->rpc_address, node->peer_address);
    columns_cell(out, "replicas", "%" PRIu64 ", leading %" PRIu64, show->replica_count,
                 show->leader_count);
    columns_cell(out, "calls",
                 "%" PRIu64 " in flight, %" PRIu64 " total, %" PRIu64 " rejected due to overload",
                 show->calls_in_flight, show->calls_total, show->overloaded_total);
    columns_fields(out, show,
                   "node version uptime_ms replica_count leader_count calls_in_flight "
                   "calls_total overloaded_total disk_healthy disk_state disk_last_sync_us "
                   "disk_worst_sync_us disk_pending_sync_us disk_free_bytes disk_reserve_bytes "
                   "store_bytes write_state debt_percent skew_state hlc:time[time] "
                   "traffic?{read_buckets commit_buckets failed refused aborted}");
}

static enum cli_exit run_show(struct cli *cli) {
    uint64_t node = 0;
    enum cli_exit exit = session_number(cli, 0, "NODE", UINT32_MAX, &node);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__NodeShowRequest request = LIGHTCONE__V1__NODE_SHOW_REQUEST__INIT;
    request.node = (uint32_t)node;
    const Lightcone__V1__NodeShowResponse *show = ASK(
        cli, NodeShow, &request, "lightcone node list; lightcone dev status", .node = request.node);
    if (show == NULL) { return cli->failure; }
    struct columns *out = columns_create(cli);
    struct columns *peers = describe_peers(cli, show);
    describe(columns_row(out), show);
    cli_json_set(out->json, "peers", columns_json(peers));
    columns_show_record(out);
    if (show->n_peers > 0) {
        columns_print_below(peers,
                            ">PEER, LINK, >RTT, >LEASE LEFT, >OFFSET, >DISTANCE, >LEASE DURATION");
    }
    return CLI_OK;
}

const struct cli_command commands_node_show = {
    .noun = "node",
    .verb = "show",
    .operands = "NODE",
    .summary = "show a node's status and peer connections",
    .details =
        "Queries the node directly. LEASE LEFT is the time remaining on the liveness lease that "
        "the peer has granted to this node. OFFSET is the peer's wall clock minus this node's.",
    .examples = "  lightcone node show 2\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run_show,
};
