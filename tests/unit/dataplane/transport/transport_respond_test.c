// SPDX-License-Identifier: Apache-2.0
// When a response leaves. Node 1 asks, and node 2 responds while its loop runs a task in each turn.
#include "tests/lib/test.h"
#include "tests/unit/dataplane/transport/mesh.h"

static struct fixture {
    struct mesh mesh;
    struct loop_task task;
    uint64_t asked_in_turn;  // 0 = not yet
    uint64_t task_turn;      // of the first task after that
    uint64_t sent_before_task;
} fixture;

static void respond(struct mesh_node *self, struct bytes *owner, struct slice body) {
    (void)owner;
    if (self->last_type != PEER_REQUEST) { return; }
    transport_send(self->transport, self->last_from, PEER_RESPONSE, body);
    fixture.asked_in_turn = self->mesh->turns;
}

static void run_task(struct loop_task *task) {
    if (fixture.asked_in_turn == 0) {
        assert_int_equal(loop_post(fixture.mesh.loop, task), STATUS_OK);
        return;
    }
    fixture.task_turn = fixture.mesh.turns;
    fixture.sent_before_task = mesh_stats(&fixture.mesh, 1).messages_sent;
}

static bool has_ended(struct mesh *mesh, void *arg) {
    return fixture.task_turn != 0 && mesh->nodes[0].received == *(const uint64_t *)arg;
}

// Sends two requests, and returns how many responses left before the tasks of their turn.
static uint64_t ask(void) {
    uint64_t received = fixture.mesh.nodes[0].received + 2;
    const uint64_t sent = mesh_stats(&fixture.mesh, 1).messages_sent;
    fixture.asked_in_turn = fixture.task_turn = 0;
    assert_int_equal(loop_post(fixture.mesh.loop, &fixture.task), STATUS_OK);
    mesh_send(&fixture.mesh, 0, 1, "first");
    mesh_send(&fixture.mesh, 0, 1, "second");
    mesh_run(&fixture.mesh, has_ended, &received);
    assert_int_equal(fixture.task_turn, fixture.asked_in_turn);
    assert_string_equal(fixture.mesh.nodes[0].last_body, "second");
    return fixture.sent_before_task - sent;
}

TEST(test_requests_alone_are_answered_before_the_tasks_in_one_frame) {
    const uint64_t frames = mesh_stats(&fixture.mesh, 1).frames_sent;
    assert_int_equal(ask(), 2);
    assert_int_equal(mesh_stats(&fixture.mesh, 1).frames_sent, frames + 1);
}

TEST(test_requests_beside_raft_messages_wait_for_the_end_of_the_turn) {
    mesh_send_numbered(&fixture.mesh, PEER_RAFT, 0, 8);
    assert_int_equal(ask(), 0);
    assert_int_equal(ask(), 2);  // each read counts separately
}

static int setup(void **state) {
    (void)state;
    fixture = (struct fixture){.task.run = run_task};
    mesh_init(&fixture.mesh);
    mesh_start_all(&fixture.mesh, 2);
    fixture.mesh.nodes[1].on_body = respond;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    mesh_deinit(&fixture.mesh);
    return 0;
}

TEST_FIXTURE(setup, teardown);
