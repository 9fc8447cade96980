// SPDX-License-Identifier: Apache-2.0
// The join list names every node, the first one first, in the same order for all: so the first one,
// which is asked to found the cluster, hears of all the others.
#include "api/toolkit/dev/dev_config.h"

#include "api/toolkit/dev/dev_relay.h"

// Writes nothing for a region without a known place.
static void write_place(const char *name, FILE *out) {
    const struct dev_region *region = dev_region_find(name, NULL);
    if (region == NULL) { return; }
    (void)fprintf(out, "latitude: %.2f\nlongitude: %.2f\n", region->latitude_microdegrees / 1e6,
                  region->longitude_microdegrees / 1e6);
}

void dev_config_write(const struct dev_cluster *cluster, const struct dev_node *node, FILE *out) {
    (void)fprintf(out,
                  "# Overwritten by `dev up` and `dev start`. Development only: %s, loopback.\n"
                  "data_dir: \"%s/node-%u/data\"\n"
                  "listen:\n"
                  "  peer: \"127.0.0.1:%u\"\n"
                  "  rpc: \"127.0.0.1:%u\"\n",
                  cluster->secure ? "TLS" : "no TLS", cluster->dir, node->number, node->peer_port,
                  node->rpc_port);
    if (node->http_port != 0) { (void)fprintf(out, "  http: \"127.0.0.1:%u\"\n", node->http_port); }
    if (cluster->etcd) {
        (void)fprintf(out, "  etcd: \"127.0.0.1:%u\"\n  etcd_http: \"127.0.0.1:%u\"\n",
                      node->etcd_port, node->etcd_http_port);
    }
    if (cluster->distance) {
        (void)fprintf(out, "advertise:\n  peer: \"127.0.0.1:%u\"\n", node->relay_port);
    }
    if (cluster->secure) {
        (void)fprintf(out, "tls:\n  dir: \"%s/certs/node-%u\"\n", cluster->dir, node->number);
    }
    (void)fputs("join:\n", out);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct dev_node *other = &cluster->nodes[i];
        (void)fprintf(out, "  - \"127.0.0.1:%u\"\n",
                      cluster->distance ? other->relay_port : other->peer_port);
    }
    (void)fprintf(out, "region: %s\nzone: %s-a\n", node->region, node->region);
    write_place(node->region, out);
    (void)fprintf(out, "limits:\n"
                       "  cache_mb: 64\n"
                       "  write_buffer_mb: 32\n"
                       "dev: true\n");
}
