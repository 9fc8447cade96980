// SPDX-License-Identifier: Apache-2.0
// Nodes measure each other only while they share a shard, so some pairs have no measurement.
#include "api/cli/dev/dev_trips.h"

#include "api/toolkit/dev/dev_relay.h"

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

static json_t *trip_json(const struct trip *trip) {
    json_t *measured =
        trip->measured_us == 0 ? json_null() : json_integer((json_int_t)trip->measured_us);
    return json_pack("{s:[I,I],s:I,s:o}", "nodes", (json_int_t)dev_cluster_name(trip->a),
                     (json_int_t)dev_cluster_name(trip->b), "added_us", (json_int_t)trip->added_us,
                     "measured_us", measured);
}

void dev_trips_json(json_t *object, const struct dev_cluster *cluster,
                    const struct dev_shows *shows) {
    struct trip trips[TRIPS_MAX];
    const uint32_t count = list_trips(cluster, shows, trips);
    json_t *array = json_array();
    for (uint32_t i = 0; i < count; i++) {
        (void)json_array_append_new(array, trip_json(&trips[i]));
    }
    (void)json_object_set_new(object, "relay", relay_json(cluster));
    (void)json_object_set_new(object, "round_trips", array);
}

static void print_trips(struct cli *cli, const struct trip *trips, uint32_t count) {
    static const struct table_column columns[] = {
        {.title = "NODES"},
        {.title = "BETWEEN", .elastic = true},
        {.title = "AND", .elastic = true},
        {.title = "ROUND TRIP", .right = true},
        {.title = "MEASURED", .right = true},
    };
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (const struct trip *trip = trips; trip < trips + count; trip++) {
        table_cell(&table, "%u-%u", dev_cluster_name(trip->a), dev_cluster_name(trip->b));
        table_cell(&table, "%s", trip->a->region);
        table_cell(&table, "%s", trip->b->region);
        table_cell(&table, "%.1f ms", (double)trip->added_us / 1e3);
        if (trip->measured_us == 0) {
            table_cell(&table, "-");
        } else {
            table_cell(&table, "%.1f ms", (double)trip->measured_us / 1e3);
        }
    }
    (void)fputc('\n', cli->out);
    cli_print_table(cli, &table);
}

void dev_trips_print(struct cli *cli, const struct dev_cluster *cluster,
                     const struct dev_shows *shows) {
    struct trip trips[TRIPS_MAX];
    const uint32_t count = list_trips(cluster, shows, trips);
    if (count == 0) { return; }
    print_trips(cli, trips, count);
    const enum dev_state state = dev_relay_state(cluster, NULL);
    if (state == DEV_RUNNING) { return; }
    cli_warn(cli, "the relay is %s, so the nodes cannot reach each other; %s", state_names[state],
             state == DEV_DOWN ? "start it with lightcone dev up" : "resume it with SIGCONT");
}
