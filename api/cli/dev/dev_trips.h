// SPDX-License-Identifier: Apache-2.0
// dev_trips.h - shows the distances of a development cluster: the round trip that the relay adds
// between each pair of nodes, and the one that they measure.
// Invariants: a measurement is shown only for two nodes that answer and reach each other now.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        docs/how-to/use-the-cli.md; tests/cluster/regions/dev_distance_test.py
#pragma once

#include "api/toolkit/dev/dev_cluster.h"
#include "api/toolkit/session/session.h"

// What each node says of itself, by its place in the cluster; NULL when it did not answer.
struct dev_shows {
    const Lightcone__V1__NodeShowResponse *of[DEV_NODES_MAX];
};

// Adds "relay" (null without distance) and "round_trips" to the object. As a table, prints a row
// for each pair of nodes, and warns of a relay that does not run; nothing without distance.
void dev_trips_show(struct cli *cli, const struct dev_cluster *cluster,
                    const struct dev_shows *shows, json_t *object);
