// SPDX-License-Identifier: Apache-2.0
// A node answers for itself only; the client library sends the call to its address.
#include "api/cli/base/text.h"
#include "api/cli/commands.h"
#include "api/cli/session/admin_json.h"
#include "api/cli/session/session.h"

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
                    strcmp(show->write_state, "free") == 0 ? "not throttled" : show->write_state,
                    show->debt_percent);
    }
    TABLE_FIELD(&table, "clock", "%s", admin_json_skew_state(show->skew_state));
    TABLE_FIELD(&table, "location", "%s / %s (%.2f, %.2f)", node->region, node->zone,
                node->latitude_microdegrees / 1e6, node->longitude_microdegrees / 1e6);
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

static json_t *counts_json(const uint64_t *counts, size_t size) {
    json_t *list = json_array();
    for (size_t i = 0; i < size; i++) {
        (void)json_array_append_new(list, json_integer((json_int_t)counts[i]));
    }
    return list;
}

static json_t *traffic_json(const Lightcone__V1__NodeTraffic *traffic) {
    json_t *object = json_pack(
        "{s:o,s:o}", "read_buckets", counts_json(traffic->read_buckets, traffic->n_read_buckets),
        "commit_buckets", counts_json(traffic->commit_buckets, traffic->n_commit_buckets));
    cli_json_u64(object, "failed", traffic->failed);
    cli_json_u64(object, "refused", traffic->refused);
    cli_json_u64(object, "aborted", traffic->aborted);
    return object;
}

static json_t *show_json(const Lightcone__V1__NodeShowResponse *show) {
    json_t *object = json_object();
    json_t *peers = json_array();
    (void)json_object_set_new(object, "node", admin_json_node(show->node));
    cli_json_string(object, "version", show->version);
    cli_json_u64(object, "uptime_ms", show->uptime_ms);
    cli_json_u64(object, "replica_count", show->replica_count);
    cli_json_u64(object, "leader_count", show->leader_count);
    cli_json_u64(object, "calls_in_flight", show->calls_in_flight);
    cli_json_u64(object, "calls_total", show->calls_total);
    cli_json_u64(object, "overloaded_total", show->overloaded_total);
    cli_json_bool(object, "disk_healthy", show->disk_healthy != 0);
    cli_json_string(object, "disk_state", show->disk_state);
    cli_json_u64(object, "disk_last_sync_us", show->disk_last_sync_us);
    cli_json_u64(object, "disk_worst_sync_us", show->disk_worst_sync_us);
    cli_json_u64(object, "disk_pending_sync_us", show->disk_pending_sync_us);
    cli_json_u64(object, "disk_free_bytes", show->disk_free_bytes);
    cli_json_u64(object, "disk_reserve_bytes", show->disk_reserve_bytes);
    cli_json_u64(object, "store_bytes", show->store_bytes);
    cli_json_string(object, "write_state", show->write_state);
    cli_json_u64(object, "debt_percent", show->debt_percent);
    cli_json_string(object, "skew_state", admin_json_skew_state(show->skew_state));
    cli_json_timestamp(object, "hlc", show->hlc);
    if (show->traffic != NULL) {
        (void)json_object_set_new(object, "traffic", traffic_json(show->traffic));
    }
    for (size_t i = 0; i < show->n_peers; i++) {
        const Lightcone__V1__PeerLink *link = show->peers[i];
        json_t *peer = json_object();
        cli_json_u64(peer, "node", link->node);
        cli_json_bool(peer, "connected", link->connected != 0);
        cli_json_bool(peer, "blocked", link->blocked != 0);
        cli_json_u64(peer, "support_remaining_ms", link->support_remaining_ms);
        cli_json_u64(peer, "support_duration_ms", link->support_duration_ms);
        cli_json_u64(peer, "round_trip_us", link->round_trip_us);
        cli_json_u64(peer, "distance_us", link->distance_us);
        (void)json_object_set_new(peer, "wall_offset_us", json_integer(link->wall_offset_us));
        (void)json_array_append_new(peers, peer);
    }
    (void)json_object_set_new(object, "peers", peers);
    return object;
}

static enum cli_exit run_show(struct cli *cli) {
    uint64_t node = 0;
    enum cli_exit exit = session_number(cli, 0, "NODE", UINT32_MAX, &node);
    if (exit != CLI_OK) { return exit; }
    struct session session;
    exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__NodeShowRequest request = LIGHTCONE__V1__NODE_SHOW_REQUEST__INIT;
    Lightcone__V1__NodeShowResponse *show = NULL;
    struct err err = {0};
    request.node = (uint32_t)node;
    if (lc_admin_node_show(session.client, (uint32_t)node, &request, &show, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, "lightcone node list; lightcone dev status");
    } else if (cli->format == CLI_JSON) {
        cli_print_json(cli, show_json(show));
    } else {
        print_show(cli, show);
    }
    lightcone__v1__node_show_response__free_unpacked(show, NULL);
    session_close(&session);
    return exit;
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
