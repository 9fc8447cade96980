// SPDX-License-Identifier: Apache-2.0
#include "api/rpc/keepalive.h"

#include "tests/lib/test.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { TAG = 54321, STEP_MS = 10, STEPS_MAX = 30, PAUSE_MS = 2 * STEPS_MAX * STEP_MS };
static const struct rpc_keepalive RULE = {TAG, STEPS_MAX *STEP_MS, STEP_MS};

struct connection {
    int fd;
    int peer;
    struct rpc_silence silence;
};

static int query_pause_ms;

// Replaces the C library's function, to pause the process in the middle of a check.
int getsockopt(int fd, int level, int optname, void *optval, socklen_t *optlen) {
    (void)poll(NULL, 0, query_pause_ms);
    query_pause_ms = 0;
    return (int)syscall(SYS_getsockopt, fd, level, optname, optval, optlen);
}

static int setup(void **state) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &(int){16384}, sizeof(int)), 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    struct connection *it = *state = test_calloc(1, sizeof(*it));
    it->fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(setsockopt(it->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &RULE.tag, sizeof(int)), 0);
    assert_int_equal(setsockopt(it->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)), 0);
    assert_int_equal(connect(it->fd, (struct sockaddr *)&address, size), 0);
    it->peer = accept(listener, NULL, NULL);
    return close(listener);
}

static int teardown(void **state) {
    struct connection *it = *state;
    (void)close(it->fd);
    (void)close(it->peer);
    test_free(it);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Returns whether the connection is still open after the checks, each of which follows `act`.
static bool survives(struct connection *it, uint32_t steps, void (*act)(struct connection *it)) {
    for (uint32_t i = 0; i < steps; i++) {
        if (act != NULL) { act(it); }
        (void)poll(NULL, 0, STEP_MS);
        rpc_keepalive_check(&RULE, it->fd, &it->silence);
    }
    return poll(&(struct pollfd){.fd = it->fd, .events = POLLRDHUP}, 1, 0) == 0;
}

static void answer(struct connection *it) {
    assert_int_equal(send(it->peer, "a", 1, MSG_NOSIGNAL), 1);
}

static void send_a_byte(struct connection *it) {
    (void)send(it->fd, "a", 1, MSG_NOSIGNAL);
}

static void fill(struct connection *it) {
    static const char data[1 << 16];
    while (send(it->fd, data, sizeof(data), MSG_DONTWAIT | MSG_NOSIGNAL) > 0) {}
}

static void fill_and_read(struct connection *it) {
    char data[1 << 16];
    fill(it);
    assert_true(recv(it->peer, data, sizeof(data), 0) > 0);
}

TEST(test_only_responses_keep_a_connection_open) {
    assert_true(survives(*state, 3 * STEPS_MAX, answer));
    assert_false(survives(*state, 3 * STEPS_MAX, send_a_byte));
}

TEST(test_a_queue_is_a_sign_of_life_while_it_drains) {
    assert_true(survives(*state, 3 * STEPS_MAX, fill_and_read));
    assert_false(survives(*state, 5 * STEPS_MAX, fill));
}

TEST(test_a_pause_counts_as_one_step_and_hides_no_response) {
    struct connection *it = *state;
    assert_true(survives(it, STEPS_MAX - 1, NULL));
    answer(it);
    (void)poll(NULL, 0, PAUSE_MS);
    rpc_keepalive_check(&RULE, it->fd, &it->silence);
    assert_true(survives(it, STEPS_MAX - 2, NULL));
    assert_false(survives(it, 1, NULL));
}

TEST(test_a_pause_within_a_check_hides_no_response) {
    struct connection *it = *state;
    assert_true(survives(it, STEPS_MAX - 1, NULL));
    answer(it);
    query_pause_ms = PAUSE_MS;
    assert_true(survives(it, STEPS_MAX - 2, NULL));
    assert_int_equal(query_pause_ms, 0);
}

TEST(test_a_socket_without_the_tag_is_left_alone) {
    struct connection *it = *state;
    assert_int_equal(setsockopt(it->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){0}, sizeof(int)), 0);
    assert_true(survives(it, 3 * STEPS_MAX, NULL));
}
