// SPDX-License-Identifier: Apache-2.0
// How long node 1 waits between attempts to reach a peer whose addresses other nodes have taken.
#include "dataplane/base/minmax.h"
#include "dataplane/transport/transport_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/dataplane/transport/mesh.h"

#include <stdio.h>

static const struct node_id ABSENT = {9};

static uint64_t attempts(const struct mesh *mesh) {
    return mesh_stats(mesh, 0).refusals[TRANSPORT_REFUSAL_WRONG_NODE];
}

static struct transport_peer *absent_at_second_node(struct mesh *mesh) {
    struct transport *transport = mesh->nodes[0].transport;
    assert_int_equal(
        transport_set_peer(transport, ABSENT, transport_address(mesh->nodes[1].transport)),
        STATUS_OK);
    return transport__peer_find(transport, ABSENT);
}

// Dialing the address must not break the connection to the node that has it now.
TEST(test_a_peer_that_lost_its_only_address_is_dialed_rarely) {
    struct mesh mesh;
    mesh_init(&mesh);
    mesh_start_all(&mesh, 2);
    const struct transport_peer *peer = absent_at_second_node(&mesh);
    for (uint64_t i = 0; attempts(&mesh) < 2; i++) {
        mesh_send_numbered(&mesh, PEER_RAFT, i, 8);
        mesh_spin(&mesh);
    }
    assert_int_equal(mesh.nodes[0].downs, 0);
    assert_int_equal(peer->backoff_ms, TRANSPORT_BACKOFF_MS_DISPLACED);
    mesh_deinit(&mesh);
}

static struct transport_peer *absent_at_two_nodes(struct mesh *mesh) {
    mesh_init(mesh);
    mesh_start_all(mesh, 3);
    struct transport_peer *peer = absent_at_second_node(mesh);
    struct transport_whereabouts heard = {.node = ABSENT, .boot = 1};
    (void)snprintf(heard.address, sizeof(heard.address), "%s",
                   transport_address(mesh->nodes[2].transport));
    transport_note_address(mesh->nodes[0].transport, &heard);
    return peer;
}

// It may well be at the other address, so one that is taken is no reason for a long wait.
TEST(test_a_peer_with_two_addresses_is_dialed_at_both) {
    struct mesh mesh;
    const struct transport_peer *peer = absent_at_two_nodes(&mesh);
    for (uint64_t number = 1; number <= 4; number++) {
        while (attempts(&mesh) < number || peer->out != NULL) {
            mesh_spin(&mesh);
        }
        assert_int_equal(peer->backoff_ms, TRANSPORT_BACKOFF_MS_MAX);
        assert_int_equal(peer->tries_announced, number % 2 == 0);
    }
    mesh_deinit(&mesh);
}

TEST(test_the_backoff_doubles_once_all_addresses_have_failed) {
    enum { RESOLVED = 3 };  // addresses of each of the two names
    struct mesh mesh;
    struct transport_peer *peer = absent_at_two_nodes(&mesh);
    transport__peer_disconnected(peer, 0, STATUS_UNAVAILABLE);  // ends the first round
    for (uint32_t round = 0; round < 8; round++) {
        const uint64_t expected_ms =
            min_u64((uint64_t)TRANSPORT_BACKOFF_MS_MIN << round, TRANSPORT_BACKOFF_MS_MAX);
        for (uint32_t i = 0; i < 2 * RESOLVED; i++) {
            assert_int_equal(peer->backoff_ms, expected_ms);
            assert_int_equal(peer->tries_announced, i >= RESOLVED);
            assert_int_equal(transport__peer_place(peer, RESOLVED), i % RESOLVED);
            transport__peer_disconnected(peer, 0, STATUS_UNAVAILABLE);
        }
    }
    mesh_deinit(&mesh);
}
