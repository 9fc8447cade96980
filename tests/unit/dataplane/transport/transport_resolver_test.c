// SPDX-License-Identifier: Apache-2.0
// Names with several addresses, and name servers that do not answer.
#include "dataplane/transport/transport_resolver.h"

#include "tests/unit/dataplane/transport/mesh.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static void add_place(struct transport_places *out, uint32_t host, uint16_t port) {
    struct sockaddr_in *place = (struct sockaddr_in *)(void *)&out->items[out->count++];
    *place = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port)};
    place->sin_addr.s_addr = htonl(host);
}

// Each name stands for two addresses, and nobody listens at the first one.
static void resolve_two(void *ctx, const struct transport_address *address,
                        struct transport_places *out) {
    (void)ctx;
    add_place(out, INADDR_LOOPBACK, 1);
    add_place(out, INADDR_LOOPBACK, address->port);
}

// 127.0.0.1 and 127.0.0.2.
static void resolve_hosts(void *ctx, const struct transport_address *address,
                          struct transport_places *out) {
    (void)ctx;
    add_place(out, INADDR_LOOPBACK, address->port);
    add_place(out, INADDR_LOOPBACK + 1, address->port);
}

static bool is_up_0_1(struct mesh *mesh, void *arg) {
    (void)arg;
    return mesh_is_up(mesh, 0, 1);
}

static bool is_down_0_1(struct mesh *mesh, void *arg) {
    return !is_up_0_1(mesh, arg);
}

static void name_of(const struct mesh *mesh, uint32_t place, char out[TRANSPORT_ADDRESS_SIZE_MAX]) {
    (void)snprintf(out, TRANSPORT_ADDRESS_SIZE_MAX, "node.example%s",
                   strrchr(transport_address(mesh->nodes[place].transport), ':'));
}

// Goal: of a name with two addresses the second one is reached, though the resolver always gives
// the same order; and after the peer was away it is reached again.
// Regression: only the first address of a host name was dialed.
static void test_transport_each_address_of_a_name_is_tried(void **state) {
    (void)state;
    struct mesh mesh;
    mesh_init(&mesh);
    struct transport_config config = mesh_config(&mesh, 0);
    config.resolve = resolve_two;
    mesh_start(&mesh, 0, &config);
    config = mesh_config(&mesh, 1);
    mesh_start(&mesh, 1, &config);
    char name[TRANSPORT_ADDRESS_SIZE_MAX];
    name_of(&mesh, 1, name);
    assert_int_equal(transport_set_peer(mesh.nodes[0].transport, (struct node_id){2}, name),
                     STATUS_OK);
    mesh_run(&mesh, is_up_0_1, NULL);
    char address[TRANSPORT_ADDRESS_SIZE_MAX];
    memcpy(address, transport_address(mesh.nodes[1].transport), sizeof(address));
    mesh_stop(&mesh, 1);
    mesh_run(&mesh, is_down_0_1, NULL);
    config.identity.boot = 2;
    config.listen_address = address;
    mesh_start(&mesh, 1, &config);
    mesh_run(&mesh, is_up_0_1, NULL);
    mesh_deinit(&mesh);
}

// Goal: a stranger's attempts reach every address of a name, too.
static void test_transport_joins_reach_each_address_of_a_name(void **state) {
    (void)state;
    struct mesh mesh;
    mesh_init(&mesh);
    struct transport_config config = mesh_config(&mesh, 0);
    config.resolve = resolve_two;
    mesh_start(&mesh, 0, &config);
    config = mesh_config(&mesh, 1);
    mesh_start(&mesh, 1, &config);
    char name[TRANSPORT_ADDRESS_SIZE_MAX];
    name_of(&mesh, 1, name);
    while (mesh.nodes[1].joins == 0) {
        struct transport_connection_id id = {0};
        uint32_t closed = mesh.nodes[0].closed;
        assert_int_equal(transport_dial_address(mesh.nodes[0].transport, name, &id), STATUS_OK);
        assert_int_equal(transport_send_to_connection(mesh.nodes[0].transport, id, SLICE_EMPTY),
                         STATUS_OK);
        while (mesh.nodes[1].joins == 0 && mesh.nodes[0].closed == closed) {
            mesh_spin(&mesh);
        }
    }
    mesh_deinit(&mesh);
}

// Goal: a node that is told to listen on a name listens on each of its addresses, under one port.
static void test_transport_listens_on_each_address_of_a_name(void **state) {
    (void)state;
    struct mesh mesh;
    mesh_init(&mesh);
    struct transport_config config = mesh_config(&mesh, 0);
    config.resolve = resolve_hosts;
    config.listen_address = "node.example:0";
    mesh_start(&mesh, 0, &config);
    const char *port = strrchr(transport_address(mesh.nodes[0].transport), ':');
    static const char *const hosts[] = {"127.0.0.1", "127.0.0.2"};
    for (uint32_t i = 0; i < 2; i++) {
        config = mesh_config(&mesh, i + 1);
        mesh_start(&mesh, i + 1, &config);
        char address[TRANSPORT_ADDRESS_SIZE_MAX];
        (void)snprintf(address, sizeof(address), "%s%s", hosts[i], port);
        assert_int_equal(
            transport_set_peer(mesh.nodes[i + 1].transport, (struct node_id){1}, address),
            STATUS_OK);
        while (!mesh_is_up(&mesh, i + 1, 0)) {
            mesh_spin(&mesh);
        }
    }
    mesh_deinit(&mesh);
}

struct dead_server {
    sem_t answer;
    atomic_bool is_asked;
    atomic_bool has_answered;
};

static void resolve_never(void *ctx, const struct transport_address *address,
                          struct transport_places *out) {
    struct dead_server *server = ctx;
    (void)address;
    atomic_store(&server->is_asked, true);
    while (sem_wait(&server->answer) != 0) {}
    (void)snprintf(out->why, sizeof(out->why), "no answer");
    atomic_store(&server->has_answered, true);
}

// Goal: the loop ends while a name server that does not answer is still being asked.
// Regression: shutdown waited for an unresponsive name server.
static void test_transport_end_does_not_wait_for_the_resolver(void **state) {
    (void)state;
    struct dead_server server = {0};
    assert_int_equal(sem_init(&server.answer, 0, 0), 0);
    struct mesh mesh;
    mesh_init(&mesh);
    struct transport_config config = mesh_config(&mesh, 0);
    config.resolve = resolve_never;
    config.resolve_ctx = &server;
    mesh_start(&mesh, 0, &config);
    assert_int_equal(
        transport_set_peer(mesh.nodes[0].transport, (struct node_id){2}, "nowhere.example:7400"),
        STATUS_OK);
    while (!atomic_load(&server.is_asked)) {
        mesh_spin(&mesh);
    }
    mesh_deinit(&mesh);
    assert_false(atomic_load(&server.has_answered));
    assert_int_equal(sem_post(&server.answer), 0);
    while (!atomic_load(&server.has_answered)) {}
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_transport_each_address_of_a_name_is_tried),
        cmocka_unit_test(test_transport_joins_reach_each_address_of_a_name),
        cmocka_unit_test(test_transport_listens_on_each_address_of_a_name),
        cmocka_unit_test(test_transport_end_does_not_wait_for_the_resolver),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
