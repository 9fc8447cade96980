// SPDX-License-Identifier: Apache-2.0
// A node answers for itself only; the client library sends the call to its address.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"

#include <inttypes.h>
#include <string.h>

static void print_peers(struct cli *cli, const Lightcone__V1__NodeShowResponse *show) {
    static const struct table_column columns[] = {
        {.title = "PEER", .right = true},
        {.title = "LINK"},
        {.title = "RTT", .right = true},
        {.title = "LEASE LEFT", .right = true},
        {.title = "OFFSET", .right = true},
        {.title = "DISTANCE", .right = true},
        {.title = "LEASE DURATION", .right = true},
    };
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, 7);
    for (size_t i = 0; i < show->n_peers; i++) {
        const Lightcone__V1__PeerLink *link = show->peers[i];
        const char *state = link->blocked != 0 ? "blocked" : link->connected != 0 ? "up" : "down";
        table_cell(&table, "%" PRIu32, link->node);
        table_cell(&table, "%s", state);
        table_cell(&table, "%s", units_format_duration(link->round_trip_us * 1000, text));
        table_cell(&table, "%s",
                   units_format_duration(link->support_remaining_ms * UINT64_C(1000000), text));
        table_cell(&table, "%s", text_format_offset(link->wall_offset_us, text));
        table_cell(&table, "%s", units_format_duration(link->distance_us * 1000, text));
        table_cell(&table, "%s",
                   units_format_duration(link->support_duration_ms * UINT64_C(1000000), text));
    }
    cli_print_table(cli, &table);
}

static const char *write_state_text(const char *state) {
    if (strcmp(state, "free") == 0) { return "not throttled"; }
    return strcmp(state, "catch_up") == 0 ? "slowed for a lagging replica" : state;
}

static void print_show(struct cli *cli, const Lightcone__V1__NodeShowResponse *show) {
    static const struct table_column columns[] = {{.title = "FIELD"}, {.title = "VALUE"}};
    const Lightcone__V1__Node *node = show->node;
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, 2);
    TABLE_FIELD(&table, "node", "%" PRIu32 ", version %s, up %s", node->id, show->version,
                units_format_duration(show->uptime_ms * 1000000, text));
    TABLE_FIELD(&table, "state", "%s%s", admin_json_node_state(node->state),
                show->disk_healthy != 0 ? "" : ", disk too slow to sync");
    table_cell(&table, "disk");
    char worst[TEXT_SIZE];
    table_cell(&table, "%s, last sync %s, longest %s%s", show->disk_state,
               units_format_duration(show->disk_last_sync_us * 1000, text),
               units_format_duration(show->disk_worst_sync_us * 1000, worst),
               show->disk_pending_sync_us > 0 ? ", one in progress" : "");
    if (show->disk_free_bytes + show->disk_reserve_bytes > 0) {  // an older node does not tell
        char reserve[TEXT_SIZE];
        char stores[TEXT_SIZE];
        TABLE_FIELD(&table, "space", "%s free, reserve %s, stores %s",
                    units_format_size(show->disk_free_bytes, text),
                    units_format_size(show->disk_reserve_bytes, reserve),
                    units_format_size(show->store_bytes, stores));
    }
    if (show->write_state[0] != '\0') {  // an older node does not tell
        TABLE_FIELD(&table, "writes", "%s, compaction backlog %" PRIu32 " %%",
                    write_state_text(show->write_state), show->debt_percent);
    }
    TABLE_FIELD(&table, "clock", "%s", admin_json_skew_state(show->skew_state));
    TABLE_FIELD(&table, "location", "%s / %s (%.2f, %.2f)", node->region, node->zone,
                node->latitude_microdegrees / 1e6, node->longitude_microdegrees / 1e6);
    if (node->host[0] != '\0') { TABLE_FIELD(&table, "host", "%s", node->host); }
    TABLE_FIELD(&table, "addresses", "clients %s, peers %s", node->rpc_address, node->peer_address);
    TABLE_FIELD(&table, "replicas", "%" PRIu64 ", leading %" PRIu64, show->replica_count,
                show->leader_count);
    TABLE_FIELD(&table, "calls",
                "%" PRIu64 " in flight, %" PRIu64 " total, %" PRIu64 " rejected due to overload",
                show->calls_in_flight, show->calls_total, show->overloaded_total);
    TABLE_FIELD(&table, "time", "%s", text_format_timestamp(show->hlc, text));
    table_print_fields(&table, cli->out, cli_style(cli));
    table_deinit(&table);
    if (show->n_peers > 0) {
        (void)fputc('\n', cli->out);
        print_peers(cli, show);
    }
}

static json_t *show_json(const Lightcone__V1__NodeShowResponse *show) {
    return json_of(show,
                   "node version uptime_ms replica_count leader_count calls_in_flight "
                   "calls_total overloaded_total disk_healthy disk_state disk_last_sync_us "
                   "disk_worst_sync_us disk_pending_sync_us disk_free_bytes disk_reserve_bytes "
                   "store_bytes write_state debt_percent skew_state hlc:time "
                   "traffic?{read_buckets commit_buckets failed refused aborted} peers{node "
                   "connected blocked support_remaining_ms support_duration_ms round_trip_us "
                   "distance_us wall_offset_us}");
}

static enum cli_exit run_show(struct cli *cli) {
    uint64_t node = 0;
    enum cli_exit exit = session_number(cli, 0, "NODE", UINT32_MAX, &node);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__NodeShowRequest request = LIGHTCONE__V1__NODE_SHOW_REQUEST__INIT;
    request.node = (uint32_t)node;
    const Lightcone__V1__NodeShowResponse *show = ASK(
        cli, NodeShow, &request, "lightcone node list; lightcone dev status", .node = request.node);
    return SHOW(cli, show, print_show, show_json);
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
