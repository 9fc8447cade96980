// SPDX-License-Identifier: Apache-2.0
// What identifies a host, and how the `host` setting is registered and replicated.
#include "controlplane/catalog/catalog_host.h"

#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stdint.h>
#include <stdio.h>

static enum status add(struct catalog *catalog, uint64_t incarnation, const char *address,
                       const char *host) {
    struct catalog_register_node command = kit_node(0, incarnation);
    (void)snprintf(command.node.peer_address, sizeof(command.node.peer_address), "%s", address);
    (void)snprintf(command.node.host, sizeof(command.node.host), "%s", host);
    return kit_register(catalog, &command).status;
}

static void assert_hosts(const struct catalog *catalog, const uint8_t *wanted) {
    uint8_t hosts[CATALOG_NODES_MAX];
    catalog_hosts(catalog, hosts);
    assert_memory_equal(hosts, wanted, catalog_node_count(catalog));
}

TEST(test_a_host_is_an_address_without_its_port) {
    struct catalog *catalog = kit_cluster(0);
    assert_int_equal(add(catalog, 1, "[fd00::1]:7400", ""), STATUS_OK);
    assert_int_equal(add(catalog, 2, "[fd00::2]:7400", ""), STATUS_OK);
    assert_int_equal(add(catalog, 3, "[fd00::1]:7410", ""), STATUS_OK);
    assert_hosts(catalog, (uint8_t[]){0, 1, 0});
    catalog_destroy(catalog);
}

TEST(test_on_one_machine_each_address_is_a_host) {
    struct catalog *catalog = kit_cluster(0);
    assert_int_equal(add(catalog, 1, "127.0.0.1:7400", ""), STATUS_OK);
    assert_int_equal(add(catalog, 2, "localhost:7410", ""), STATUS_OK);
    assert_int_equal(add(catalog, 3, "[::1]:7420", ""), STATUS_OK);
    assert_int_equal(add(catalog, 4, "127.0.0.1:7400", ""), STATUS_OK);  // node 1, wiped
    assert_hosts(catalog, (uint8_t[]){0, 1, 2, 0});
    assert_int_equal(add(catalog, 5, "db2:7400", ""), STATUS_OK);
    assert_hosts(catalog, (uint8_t[]){0, 0, 0, 0, 4});
    catalog_destroy(catalog);
}

TEST(test_the_setting_overrides_the_address_and_follows_a_move) {
    struct catalog *catalog = kit_cluster(0);
    assert_int_equal(add(catalog, 1, "pod-0:7400", "worker1"), STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_HOST_DOMAINS, 0).status, STATUS_OK);
    assert_int_equal(add(catalog, 1, "pod-0:7400", "worker1"), STATUS_OK);
    assert_int_equal(add(catalog, 2, "pod-1:7400", "worker2"), STATUS_OK);
    assert_int_equal(add(catalog, 3, "pod-2:7400", "worker1"), STATUS_OK);
    assert_hosts(catalog, (uint8_t[]){0, 1, 0});
    assert_int_equal(add(catalog, 3, "pod-2:7400", "worker2"), STATUS_OK);

    struct catalog *copy = catalog_create();
    struct buf delta;
    struct codec_writer w;
    buf_init(&delta, 1 << 20);
    codec_writer_init(&w, &delta);
    catalog_encode_delta(catalog, 0, &w);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&delta)), STATUS_OK);
    assert_hosts(copy, (uint8_t[]){0, 1, 1});
    assert_int_equal(catalog_digest(copy), catalog_digest(catalog));
    buf_deinit(&delta);
    catalog_destroy(copy);
    catalog_destroy(catalog);
}
