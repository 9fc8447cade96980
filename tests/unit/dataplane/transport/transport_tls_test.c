// SPDX-License-Identifier: Apache-2.0
// TLS between nodes: two filters back to back, and transports with and without certificates.
#include "dataplane/transport/transport_tls.h"

#include "api/toolkit/cert/cert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mem.h"
#include "tests/unit/dataplane/transport/mesh.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

enum { DAY_S = 86400, ROOM = 8 << 20 };

static struct tls_keeper *keepers[2];

static int make_keepers(void **state) {
    (void)state;
    static const char *const names[] = {"n1", "n2"};
    const char *base = getenv("TEST_TMPDIR");
    char dir[1024];
    char folder[1100];
    struct err err = {0};
    (void)snprintf(dir, sizeof(dir), "%s/tls-XXXXXX", base != NULL ? base : "/tmp");
    assert_non_null(mkdtemp(dir));
    const struct cert_request request = {
        dir, time(NULL), .cluster = "test", .kind = TLS_NODE, .names = names, .name_count = 2};
    assert_int_equal(cert_ca_create(&request, NULL, &err), STATUS_OK);
    assert_int_equal(cert_issue(&request, NULL, &err), STATUS_OK);
    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(folder, sizeof(folder), "%s/%s", dir, names[i]);
        assert_int_equal(tls_keeper_create(folder, time(NULL), &keepers[i], &err), STATUS_OK);
    }
    return 0;
}

static int destroy_keepers(void **state) {
    (void)state;
    tls_keeper_destroy(keepers[0]);
    tls_keeper_destroy(keepers[1]);
    return 0;
}

// --- Two filters

struct end {
    struct transport_tls *tls;
    struct transport_filter *filter;
    struct buf wire;
    struct buf plain;
};

static void ends_init(struct end ends[2], uint32_t records_max, int64_t ahead_s) {
    for (size_t i = 0; i < 2; i++) {
        ends[i].tls = transport_tls_create(keepers[i], records_max);
        ends[i].filter = transport_tls_filter(ends[i].tls, i == 0, time(NULL) + ahead_s);
        buf_init(&ends[i].wire, ROOM);
        buf_init(&ends[i].plain, ROOM);
    }
}

static void ends_deinit(struct end ends[2]) {
    for (size_t i = 0; i < 2; i++) {
        transport_tls_destroy(ends[i].tls);
        transport_filter_destroy(ends[i].filter);
        buf_deinit(&ends[i].wire);
        buf_deinit(&ends[i].plain);
    }
}

static void say(struct end *end, struct slice plain) {
    assert_int_equal(transport_filter_seal(end->filter, plain, &end->wire), STATUS_OK);
}

// Carries what both ends have to send, in pieces of that size, until both are silent.
static enum status carry(struct end ends[2], size_t piece) {
    for (size_t i = 0; ends[0].wire.size + ends[1].wire.size > 0; i = 1 - i) {
        struct buf *wire = &ends[i].wire;
        struct end *to = &ends[1 - i];
        for (size_t at = 0; at < wire->size; at += piece) {
            const size_t size = wire->size - at < piece ? wire->size - at : piece;
            const enum status st = transport_filter_open(
                to->filter, slice_make(wire->data + at, size), &to->plain, &to->wire);
            if (st != STATUS_OK) { return st; }
        }
        buf_reset(wire);
    }
    return STATUS_OK;
}

// Goal: bytes arrive as they were sent, however the wire is cut, and while keys are renewed.
static void test_tls_passes_bytes_in_any_pieces(void **state) {
    (void)state;
    static const size_t pieces[] = {1, 2, 7, 1500, 16389, 65536};
    static uint8_t bytes[200000];
    for (size_t i = 0; i < sizeof(bytes); i++) {
        bytes[i] = (uint8_t)(i * 31 + i / 251);
    }
    for (size_t i = 0; i < sizeof(pieces) / sizeof(pieces[0]); i++) {
        struct end ends[2];
        ends_init(ends, 4, 0);
        size_t sent = 0;
        for (size_t size = 64; sent + size <= sizeof(bytes); size *= 2) {
            say(&ends[0], slice_make(bytes + sent, size));
            assert_null(memmem(ends[0].wire.data, ends[0].wire.size, bytes + sent, 64));
            assert_true((transport_tls_name(ends[0].filter) == NULL) == (sent == 0));
            assert_int_equal(carry(ends, pieces[i]), STATUS_OK);
            sent += size;
            assert_true(slice_equal(buf_slice(&ends[1].plain), slice_make(bytes, sent)));
        }
        assert_true(transport_tls_renewals(ends[0].filter) >= 2);
        assert_string_equal(transport_tls_name(ends[0].filter), "n2");
        assert_string_equal(transport_tls_name(ends[1].filter), "n1");
        ends_deinit(ends);
    }
}

// Goal: a record with a changed byte gives no plain byte.
static void test_tls_refuses_an_altered_record(void **state) {
    (void)state;
    struct end ends[2];
    ends_init(ends, 0, 0);
    say(&ends[0], SLICE_LITERAL("first"));
    assert_int_equal(carry(ends, ROOM), STATUS_OK);
    say(&ends[0], SLICE_LITERAL("second"));
    ends[0].wire.data[7] ^= 1;
    assert_int_equal(carry(ends, ROOM), STATUS_CORRUPT);
    assert_true(slice_equal(buf_slice(&ends[1].plain), SLICE_LITERAL("first")));
    assert_null(transport_tls_name(ends[1].filter));
    ends_deinit(ends);
}

// Goal: certificates are judged at the time that the node gives, not by the machine's clock.
static void test_tls_goes_by_the_given_time(void **state) {
    (void)state;
    for (int64_t days = -2; days <= 400; days += 402) {
        struct end ends[2];
        char text[TRANSPORT_TLS_TEXT_SIZE];
        ends_init(ends, 0, days * DAY_S);
        say(&ends[0], SLICE_LITERAL("hello"));
        assert_int_equal(carry(ends, ROOM), STATUS_CORRUPT);
        assert_int_equal(transport_tls_failure(ends[0].filter, text),
                         days < 0 ? TRANSPORT_REFUSAL_NOT_YET_VALID : TRANSPORT_REFUSAL_EXPIRED);
        assert_non_null(strstr(text, "lightcone://test/node/n2; the local time is"));
        assert_int_equal(ends[1].plain.size, 0);
        ends_deinit(ends);
    }
}

// --- Two transports

static void start_two(struct mesh *mesh, bool second_has_tls, bool plain_peers) {
    mesh_init(mesh);
    for (uint32_t i = 0; i < 2; i++) {
        struct transport_config config = mesh_config(mesh, i);
        config.tls = i == 0 || second_has_tls ? keepers[i] : NULL;
        config.plain_peers = config.tls != NULL && plain_peers;
        mesh_start(mesh, i, &config);
    }
    mesh_introduce(mesh, 0, 1);
    mesh_introduce(mesh, 1, 0);
}

static bool both_up(struct mesh *mesh, void *arg) {
    (void)arg;
    return mesh_is_up(mesh, 0, 1) && mesh_is_up(mesh, 1, 0);
}

static bool received_all(struct mesh *mesh, void *count) {
    return mesh->nodes[1].received >= *(const uint64_t *)count;
}

static bool first_has_refused(struct mesh *mesh, void *refusal) {
    return mesh_stats(mesh, 0).refusals[*(const enum transport_refusal *)refusal] >= 2;
}

// Goal: messages of all sizes pass in order, by TLS, and in plain text where that is allowed.
static void test_tls_carries_messages(void **state) {
    (void)state;
    for (int kind = 0; kind < 3; kind++) {
        struct mesh mesh;
        start_two(&mesh, kind != 2, kind != 0);
        mesh_run(&mesh, both_up, NULL);
        uint64_t count = 0;
        for (; count < 300; count++) {
            mesh_send_numbered(&mesh, PEER_RAFT, count, count % 50 == 49 ? 3000000 : 200);
        }
        mesh_run(&mesh, received_all, &count);
        assert_int_equal(mesh.nodes[1].out_of_order, 0);
        assert_true((mesh_stats(&mesh, 1).connections_corrupt > 0) == (kind == 2));
        mesh_deinit(&mesh);
    }
}

// Goal: the queue shows how much of a message has left, with and without TLS.
static void test_transport_reports_partial_writes(void **state) {
    (void)state;
    enum { SIZE = 16 << 20 };
    for (int plain = 0; plain < 2; plain++) {
        struct mesh mesh;
        start_two(&mesh, plain == 0, true);
        mesh_run(&mesh, both_up, NULL);
        struct transport *first = mesh.nodes[0].transport;
        const struct node_id second = mesh.nodes[1].id;
        mesh_send_numbered(&mesh, PEER_RESPONSE, 0, SIZE);
        const struct env_queue queued = transport_peer_queue(first, second);
        assert_true(queued.added > SIZE);
        assert_int_equal(queued.waiting, queued.added);
        transport_turn(first);
        assert_in_range(transport_peer_queue(first, second).waiting, 1, SIZE);
        mesh_run(&mesh, received_all, &(uint64_t){1});
        assert_int_equal(transport_peer_queue(first, second).waiting, 0);
        transport_remove_peer(first, second);
        assert_int_equal(transport_peer_queue(first, second).hop.v, 0);
        mesh_deinit(&mesh);
    }
}

// Goal: a liveness message overtakes the largest message in transit, and a request does not.
static void test_transport_liveness_overtakes_a_large_message(void **state) {
    (void)state;
    struct bytes *large = bytes_create(TRANSPORT_MESSAGE_SIZE_MAX);
    for (uint32_t i = 0; i < large->size; i++) {
        large->data[i] = (uint8_t)(i % 251);
    }
    for (int plain = 0; plain < 2; plain++) {
        struct mesh mesh;
        start_two(&mesh, plain == 0, true);
        mesh_run(&mesh, both_up, NULL);
        struct transport *first = mesh.nodes[0].transport;
        struct mesh_node *second = &mesh.nodes[1];
        second->keep = true;
        for (uint64_t round = 0; round < 2; round++) {
            transport_send(first, second->id, PEER_RAFT, bytes_slice(large));
            transport_turn(first);
            if (round == 1) { mesh_send(&mesh, 0, 1, "last"); }
            transport_send(first, second->id, PEER_SUPPORT_REQUEST, SLICE_LITERAL("alive"));
            mesh_run(&mesh, received_all, &(uint64_t){2 + 3 * round});
            assert_true(slice_equal(second->kept_body,
                                    round == 0 ? bytes_slice(large) : SLICE_LITERAL("last")));
        }
        assert_int_equal(mesh_stats(&mesh, 0).messages_sent, 5);
        assert_int_equal(mesh_stats(&mesh, 1).messages_received, 5);
        mesh_deinit(&mesh);
    }
    bytes_unref(large);
}

// Goal: a broken connection loses only the message in transit.
static void test_transport_broken_connection_loses_one_message(void **state) {
    (void)state;
    struct mesh mesh;
    mesh_init(&mesh);
    mesh_start_all(&mesh, 2);
    mesh_send_numbered(&mesh, PEER_RAFT, 0, TRANSPORT_MESSAGE_SIZE_MAX);
    mesh_send_numbered(&mesh, PEER_RAFT, 1, 1 << 20);
    transport_turn(mesh.nodes[0].transport);
    mesh_stop(&mesh, 1);
    struct transport_config config = mesh_config(&mesh, 1);
    config.identity.boot = 2;
    mesh_start(&mesh, 1, &config);
    mesh_introduce(&mesh, 0, 1);
    mesh_run(&mesh, received_all, &(uint64_t){1});
    assert_int_equal(mesh.nodes[1].received_bytes, 1 << 20);
    assert_int_equal(mesh_stats(&mesh, 0).messages_lost, 1);
    mesh_deinit(&mesh);
}

// Goal: a full queue evicts waiting messages, but not the rest of one in transit.
static void test_transport_eviction_spares_a_message_in_transit(void **state) {
    (void)state;
    struct mesh mesh;
    mesh_init(&mesh);
    mesh_start_all(&mesh, 2);
    for (uint64_t i = 0; i < 4; i++) {
        mesh_send_numbered(&mesh, PEER_RAFT, i, TRANSPORT_MESSAGE_SIZE_MAX - i);
        transport_turn(mesh.nodes[0].transport);
    }
    mesh_run(&mesh, received_all, &(uint64_t){3});
    assert_int_equal(mesh_stats(&mesh, 0).messages_dropped, 1);
    assert_int_equal(mesh.nodes[1].received_bytes, 3 * TRANSPORT_MESSAGE_SIZE_MAX - 2 - 3);
    mesh_deinit(&mesh);
}

// Goal: a node refuses releases before 0.5, even if its cluster has never asked it to.
static void test_transport_refuses_a_peer_below_the_oldest_version(void **state) {
    (void)state;
    struct mesh mesh;
    mesh_init(&mesh);
    struct transport_config config = mesh_config(&mesh, 0);
    mesh_start(&mesh, 0, &config);
    config = mesh_config(&mesh, 1);
    config.spoken_version = CLUSTER_VERSION_MIN - 1;
    mesh_start(&mesh, 1, &config);
    mesh_introduce(&mesh, 0, 1);
    mesh_introduce(&mesh, 1, 0);
    mesh_run(&mesh, first_has_refused, &(enum transport_refusal){TRANSPORT_REFUSAL_TOO_OLD});
    assert_int_equal(mesh.nodes[0].ups, 0);
    mesh_deinit(&mesh);
}

// Goal: without plain_peers no connection with a plain node comes up, in either direction.
static void test_tls_refuses_a_plain_node(void **state) {
    (void)state;
    struct mesh mesh;
    start_two(&mesh, false, false);
    mesh_run(&mesh, first_has_refused, &(enum transport_refusal){TRANSPORT_REFUSAL_PLAIN});
    assert_int_equal(mesh.nodes[0].ups + mesh.nodes[1].ups, 0);
    mesh_deinit(&mesh);
}

// Goal: messages that are queued before the handshake arrive complete and in order.
static void test_transport_filter_is_transparent(void **state) {
    (void)state;
    struct mesh mesh;
    start_two(&mesh, true, false);
    uint64_t count = 0;
    for (; count < 300; count++) {
        mesh_send_numbered(&mesh, PEER_RAFT, count, count % 50 == 49 ? 600000 : 200);
    }
    mesh_run(&mesh, received_all, &count);
    assert_int_equal(mesh.nodes[1].out_of_order, 0);
    assert_int_equal(mesh.nodes[1].received_bytes, 6 * 600000 + 294 * 200);
    mesh_deinit(&mesh);
}

static bool second_saw_garbage(struct mesh *mesh, void *arg) {
    (void)arg;
    return mesh_stats(mesh, 1).connections_corrupt > 0;
}

// Goal: a plain node survives a TLS handshake, and drops the connection.
static void test_transport_filter_refuses_plain_peer(void **state) {
    (void)state;
    struct mesh mesh;
    start_two(&mesh, false, false);
    mesh_run(&mesh, second_saw_garbage, NULL);
    assert_int_equal(mesh.nodes[1].ups, 0);
    mesh_deinit(&mesh);
}

// Goal: a name on record ends the connections of another name, and keeps them out.
static void test_tls_holds_a_node_to_its_name(void **state) {
    (void)state;
    struct mesh mesh;
    start_two(&mesh, true, false);
    mesh_run(&mesh, both_up, NULL);
    struct transport *first = mesh.nodes[0].transport;
    transport_set_peer_certificate(first, mesh.nodes[1].id, "n2");
    assert_int_equal(mesh.nodes[0].downs, 0);
    transport_set_peer_certificate(first, mesh.nodes[1].id, "n3");
    mesh_run(&mesh, first_has_refused, &(enum transport_refusal){TRANSPORT_REFUSAL_CERTIFICATE});
    assert_false(mesh_is_up(&mesh, 0, 1) || mesh_is_up(&mesh, 1, 0));
    transport_set_peer_certificate(first, mesh.nodes[1].id, "*");
    mesh_run(&mesh, both_up, NULL);
    mesh_deinit(&mesh);
}

// The other node revokes the key of this one.
static void revoke_key(size_t node) {
    struct tls_identity identity;
    struct tls_set *set = tls_keeper_get(keepers[node], &(uint64_t){0});
    assert_true(tls_identity_parse(slice_from_string(set->certificate_pem), &identity));
    tls_set_unref(set);
    struct tls_revocation *rule = mem_alloc(sizeof(*rule));
    memcpy(rule->key, identity.key, sizeof(rule->key));
    tls_revoked_take(tls_keeper_revoked(keepers[1 - node]), rule, 1);
}

static void test_tls_refuses_a_revoked_node_at_either_end(void **state) {
    (void)state;
    for (size_t node = 0; node < 2; node++) {
        struct end ends[2];
        char text[TRANSPORT_TLS_TEXT_SIZE];
        revoke_key(node);
        ends_init(ends, 0, 0);
        say(&ends[0], SLICE_LITERAL("hello"));
        assert_int_equal(carry(ends, ROOM), STATUS_CORRUPT);
        assert_int_equal(transport_tls_failure(ends[1 - node].filter, text),
                         TRANSPORT_REFUSAL_REVOKED);
        assert_int_equal(ends[1].plain.size, 0);
        ends_deinit(ends);
        tls_revoked_take(tls_keeper_revoked(keepers[1 - node]), NULL, 0);
    }
}

static void test_tls_closes_the_connections_of_a_revoked_node(void **state) {
    (void)state;
    struct mesh mesh;
    start_two(&mesh, true, false);
    mesh_run(&mesh, both_up, NULL);
    transport_close_revoked(mesh.nodes[0].transport);
    assert_true(both_up(&mesh, NULL));
    revoke_key(1);
    transport_close_revoked(mesh.nodes[0].transport);
    assert_false(mesh_is_up(&mesh, 0, 1));
    tls_revoked_take(tls_keeper_revoked(keepers[0]), NULL, 0);
    mesh_run(&mesh, both_up, NULL);
    mesh_deinit(&mesh);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tls_passes_bytes_in_any_pieces),
        cmocka_unit_test(test_tls_refuses_an_altered_record),
        cmocka_unit_test(test_tls_goes_by_the_given_time),
        cmocka_unit_test(test_tls_carries_messages),
        cmocka_unit_test(test_transport_reports_partial_writes),
        cmocka_unit_test(test_transport_liveness_overtakes_a_large_message),
        cmocka_unit_test(test_transport_broken_connection_loses_one_message),
        cmocka_unit_test(test_transport_eviction_spares_a_message_in_transit),
        cmocka_unit_test(test_transport_refuses_a_peer_below_the_oldest_version),
        cmocka_unit_test(test_tls_refuses_a_plain_node),
        cmocka_unit_test(test_transport_filter_is_transparent),
        cmocka_unit_test(test_transport_filter_refuses_plain_peer),
        cmocka_unit_test(test_tls_holds_a_node_to_its_name),
        cmocka_unit_test(test_tls_refuses_a_revoked_node_at_either_end),
        cmocka_unit_test(test_tls_closes_the_connections_of_a_revoked_node),
    };
    return cmocka_run_group_tests(tests, make_keepers, destroy_keepers);
}
