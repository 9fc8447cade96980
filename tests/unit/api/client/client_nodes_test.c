// SPDX-License-Identifier: Apache-2.0
// A client that outlives many nodes. It is handed shard maps directly, since it would fetch only
// ten per second.
#include "api/client/client_internal.h"
#include "api/proto/lightcone.pb-c.h"
#include "tests/unit/api/client/world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

// Spells the fake node's address with `zeros` leading zeros in its port.
static void list_alias(const struct world *world, uint32_t zeros) {
    const char *port = strrchr(fake_node_address(world->node), ':') + 1;
    char address[LC_ADDRESS_SIZE];
    (void)snprintf(address, sizeof(address), "127.0.0.1:%0*d%s", (int)zeros, 0, port);
    Lightcone__V1__Node node = LIGHTCONE__V1__NODE__INIT;
    node.id = zeros;
    node.rpc_address = address;
    Lightcone__V1__MapGetResponse map = LIGHTCONE__V1__MAP_GET_RESPONSE__INIT;
    map.nodes = (Lightcone__V1__Node *[]){&node};
    map.n_nodes = 1;
    uint8_t packed[2 * LC_ADDRESS_SIZE];
    const size_t size = lightcone__v1__map_get_response__pack(&map, packed);
    (void)pthread_mutex_lock(&world->client->mu);
    const enum status st = lc__map_take(world->client, slice_make(packed, size));
    (void)pthread_mutex_unlock(&world->client->mu);
    assert_int_equal(st, STATUS_OK);
}

// Regression: after 80 addresses, a client ignored all new nodes.
static void test_a_new_address_replaces_one_that_left_the_map(void **state) {
    struct world *world = *state;
    for (uint32_t zeros = 1; zeros <= 2 * LC_NODES_MAX; zeros++) {
        list_alias(world, zeros);
    }
    struct fake_node *successor = fake_node_create(0, 0);
    fake_node_point_to(world->node, fake_node_address(successor));
    fake_node_fail(world->node, 0, STATUS_NOT_LEADER, FAKE_FAILURES_MAX);
    (void)world_put(world->client, "k", "v");
    assert_int_equal(fake_node_applied(successor), 1);
    assert_string_equal(world->client->nodes[0]->address, fake_node_address(world->node));
    fake_node_destroy(successor);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_BOTH(test_a_new_address_replaces_one_that_left_the_map),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
