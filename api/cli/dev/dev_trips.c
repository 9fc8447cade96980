// SPDX-License-Identifier: Apache-2.0
// Nodes measure each other only while they share a shard, so some pairs have no measurement.
#include "api/cli/dev/dev_trips.h"

#include "api/toolkit/dev/dev_relay.h"
#include "api/toolkit/session/columns.h"

enum { TRIPS_MAX = DEV_NODES_MAX * (DEV_NODES_MAX - 1) / 2 };

struct trip {
    const struct dev_node *a;
    const struct dev_node *b;
    uint64_t added_us;
    uint64_t measured_us;  // 0 = none
};

static const char *const state_names[] = {
    [DEV_DOWN] = "down", [DEV_RUNNING] = "running", [DEV_STOPPED] = "stopped"};

static uint64_t measured_by(const Lightcone__V1__NodeShowResponse *show,
                            const struct dev_node *other) {
    for (size_t i = 0; i < show->n_peers; i++) {
        const Lightcone__V1__PeerLink *link = show->peers[i];
        if (link->node == other->id && link->connected != 0 && link->blocked == 0) {
            return link->round_trip_us;
        }
    }
    return 0;
}

static struct trip trip_between(const struct dev_cluster *cluster, const struct dev_shows *shows,
                                uint32_t a, uint32_t b) {
    struct trip trip = {.a = &cluster->nodes[a], .b = &cluster->nodes[b]};
    trip.added_us = 2 * dev_region_delay_us(dev_region_find(trip.a->region, NULL),
                                            dev_region_find(trip.b->region, NULL));
    if (shows->of[a] == NULL || shows->of[b] == NULL) { return trip; }
    trip.measured_us = measured_by(shows->of[a], trip.b);
    if (trip.measured_us == 0) { trip.measured_us = measured_by(shows->of[b], trip.a); }
    return trip;
}

static uint32_t list_trips(const struct dev_cluster *cluster, const struct dev_shows *shows,
                           struct trip out[TRIPS_MAX]) {
    uint32_t count = 0;
    for (uint32_t a = 0; cluster->distance && a < cluster->node_count; a++) {
        for (uint32_t b = a + 1; b < cluster->node_count; b++) {
            out[count++] = trip_between(cluster, shows, a, b);
        }
    }
    return count;
}

static json_t *relay_json(const struct dev_cluster *cluster) {
    if (!cluster->distance) { return json_null(); }
    char log[DEV_FILE_SIZE];
    struct dev_process process;
    const enum dev_state state = dev_relay_state(cluster, &process);
    json_t *object = json_object();
    dev_relay_path(cluster, "log", log);
    cli_json_string(object, "state", state_names[state]);
    (void)json_object_set_new(object, "pid",
                              state == DEV_DOWN ? json_null() : json_integer(process.pid));
    cli_json_string(object, "log", log);
    return object;
}

static void describe(struct columns *out, const struct trip *trip) {
    const uint32_t a = dev_cluster_name(trip->a);
    const uint32_t b = dev_cluster_name(trip->b);
    cli_json_set(out->json, "nodes", json_pack("[I,I]", (json_int_t)a, (json_int_t)b));
    columns_cell(out, "NODES", "%u-%u", a, b);
    columns_cell(out, "BETWEEN", "%s", trip->a->region);
    columns_cell(out, "AND", "%s", trip->b->region);
    cli_json_u64(out->json, "added_us", trip->added_us);
    columns_cell(out, "ROUND TRIP", "%.1f ms", (double)trip->added_us / 1e3);
    if (trip->measured_us == 0) {
        cli_json_string(out->json, "measured_us", NULL);
    } else {
        cli_json_u64(out->json, "measured_us", trip->measured_us);
        columns_cell(out, "MEASURED", "%.1f ms", (double)trip->measured_us / 1e3);
    }
}

void dev_trips_show(struct cli *cli, const struct dev_cluster *cluster,
                    const struct dev_shows *shows, json_t *object) {
    struct trip trips[TRIPS_MAX];
    const uint32_t count = list_trips(cluster, shows, trips);
    struct columns *out = columns_create(cli);
    for (uint32_t i = 0; i < count; i++) {
        describe(columns_row(out), &trips[i]);
    }
    cli_json_set(object, "relay", relay_json(cluster));
    cli_json_set(object, "round_trips", columns_json(out));
    if (count == 0 || cli->format == CLI_JSON) { return; }
    columns_print_below(out, "NODES, ~BETWEEN, ~AND, >ROUND TRIP, >MEASURED");
    const enum dev_state state = dev_relay_state(cluster, NULL);
    if (state == DEV_RUNNING) { return; }
    cli_warn(cli, "the relay is %s, so the nodes cannot reach each other; %s", state_names[state],
             state == DEV_DOWN ? "start it with lightcone dev up" : "resume it with SIGCONT");
}
