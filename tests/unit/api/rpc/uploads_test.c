// SPDX-License-Identifier: Apache-2.0
// A gRPC client cannot stop in the middle of a message, so these tests write HTTP/2 frames.
#include "api/rpc/admission.h"
#include "api/rpc/core_init.h"
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/api/rpc/test_client.h"

#include <arpa/inet.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { DATA = 0, HEADERS = 1, SETTINGS = 4, PING = 6, END_HEADERS = 4 };
enum { REQUESTS_SIZE = 6000, POOL_SIZE = 2 * REQUESTS_SIZE };

#define TALK  "/test.T/Talk"
#define HOLD  "/test.T/Hold"
#define CHECK "/grpc.health.v1.Health/Check"
#define AWAIT(condition)                              \
    for (uint32_t tries = 0; !(condition); tries++) { \
        assert_true(tries < 30000);                   \
        (void)usleep(1000);                           \
    }

static const uint8_t zeros[POOL_SIZE];
static struct rpc_server *server;
static int connection;
static uint32_t stream_count;
static const char *timeout;
static atomic_uint messages, overloads, cancellations;
static struct rpc_call *_Atomic paused;

static atomic_bool is_poller_held;

static void on_start(void *ctx, struct rpc_call *call, struct slice request) {
    (void)ctx;
    (void)request;
    rpc_read(call);
}

// An empty message pauses the stream.
static void on_message(void *ctx, struct rpc_call *call, struct slice message) {
    if (message.size == 0) {
        paused = call;
    } else {
        on_start(ctx, call, message);
    }
    messages++;
    while (is_poller_held) {
        (void)usleep(1000);
    }
}

// The stream stays open, like one that still owes responses.
static void on_drain(void *ctx, struct rpc_call *call) {
    (void)ctx;
    const struct rpc_error error = rpc_call_drain_error(call);
    if (error.status == STATUS_OVERLOADED && error.retry_after_ms > 0) { overloads++; }
}

static void on_cancelled(void *ctx, struct rpc_call *call) {
    (void)ctx;
    cancellations++;
    rpc_finish(call);
}

static void send_bytes(const void *data, size_t size) {
    assert_int_equal(send(connection, data, size, MSG_NOSIGNAL), size);
}

static void send_frame(uint8_t type, uint32_t stream, const void *data, size_t size) {
    const uint8_t header[9] = {[1] = (uint8_t)(size >> 8),
                               [2] = (uint8_t)size,
                               [3] = type,
                               [4] = type == HEADERS ? END_HEADERS : 0,
                               [7] = (uint8_t)(stream >> 8),
                               [8] = (uint8_t)stream};
    send_bytes(header, sizeof(header));
    send_bytes(data, size);
}

static uint32_t open_stream(const char *path) {
    const char *const fields[][2] = {{":method", "POST"},      {":scheme", "http"},
                                     {":path", path},          {":authority", "test"},
                                     {"te", "trailers"},       {"content-type", "application/grpc"},
                                     {"grpc-timeout", timeout}};
    char block[256];
    size_t size = 0;
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        size += (size_t)snprintf(block + size, sizeof(block) - size, "%c%c%s%c%s", 0,
                                 (int)strlen(fields[i][0]), fields[i][0], (int)strlen(fields[i][1]),
                                 fields[i][1]);
    }
    const uint32_t stream = 1 + 2 * stream_count++;
    send_frame(HEADERS, stream, block, size);
    return stream;
}

// Sends only the prefix of a message, split over two frames.
static uint32_t announce(uint32_t stream, uint32_t size) {
    const uint32_t encoded = htonl(size);
    send_frame(DATA, stream, zeros, 1);
    send_frame(DATA, stream, &encoded, sizeof(encoded));
    return stream;
}

static struct rpc_pool_stats pool(void) {
    return rpc_pool_stats(server, RPC_POOL_UPLOADS);
}

static uint32_t fill_pool(const char *path) {
    const uint32_t stream = announce(open_stream(path), POOL_SIZE);
    AWAIT(pool().used == POOL_SIZE)
    return stream;
}

static int setup(void **state) {
    (void)state;
    static const struct rpc_handler handler = {
        .start = on_start, .message = on_message, .drain = on_drain, .cancelled = on_cancelled};
    static const struct rpc_handler holder = {.start = on_message};
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    const struct rpc_config config = {.address = "127.0.0.1:0", .bytes_max = REQUESTS_SIZE};
    stream_count = 0;
    timeout = "1H";
    messages = 0;
    overloads = 0;
    cancellations = 0;
    assert_int_equal(rpc_create(&config, &server, NULL), STATUS_OK);
    rpc_register(server, &(struct rpc_method){TALK, RPC_BIDI_STREAM, .handler = &handler});
    rpc_register(server, &(struct rpc_method){HOLD, RPC_UNARY, .handler = &holder});
    rpc_start(server);
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons(rpc_port(server)),
                                        .sin_addr = {htonl(INADDR_LOOPBACK)}};
    connection = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(connection, (const struct sockaddr *)&address, sizeof(address)), 0);
    send_bytes(preface, strlen(preface));
    send_frame(SETTINGS, 0, zeros, 0);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    (void)close(connection);
    AWAIT(pool().used == 0)
    rpc_stop(server, 100);
    rpc_destroy(server);
    return 0;
}

TEST_FIXTURE(setup, teardown);

TEST(test_only_the_stream_that_does_not_fit_is_drained) {
    const uint32_t idle = open_stream(TALK);
    const uint32_t admitted = fill_pool(TALK);
    const uint32_t small = announce(open_stream(TALK), RPC_SMALL_SIZE);
    (void)announce(open_stream(TALK), POOL_SIZE);
    AWAIT(overloads == 1)
    send_frame(DATA, small, zeros, RPC_SMALL_SIZE);
    send_frame(DATA, admitted, zeros, POOL_SIZE);
    AWAIT(messages == 2)
    assert_int_equal(pool().used, 0);
    (void)announce(idle, POOL_SIZE / 2);
    (void)announce(admitted, POOL_SIZE / 2);
    AWAIT(pool().used == POOL_SIZE)
    assert_int_equal(overloads, 1);
    assert_int_equal(cancellations, 0);
}

TEST(test_refused_messages_cannot_pile_up) {
    (void)fill_pool(TALK);
    const uint32_t first = announce(open_stream(TALK), POOL_SIZE);
    const uint32_t second = announce(open_stream(TALK), POOL_SIZE);
    AWAIT(overloads == 2)
    send_frame(DATA, first, zeros, REQUESTS_SIZE);
    send_frame(DATA, second, zeros, 1);
    AWAIT(cancellations == 1)
}

TEST(test_health_checks_are_bounded_but_small_ones_pass) {
    (void)fill_pool(CHECK);
    (void)announce(open_stream(CHECK), POOL_SIZE);
    AWAIT(pool().refused == 1)
    AWAIT(rpc_pool_stats(server, RPC_POOL_HEALTH_CHECKS).used == 1)
    char address[32];
    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", rpc_port(server));
    struct test_client *client = test_client_create(address);
    struct test_reply reply = test_client_call(client, CHECK, SLICE_EMPTY, 0);
    assert_int_equal(reply.code, 0);
    test_reply_free(&reply);
    test_client_destroy(client);
}

TEST(test_an_oversized_message_is_refused_at_its_prefix) {
    (void)announce(open_stream(TALK), RPC_MESSAGE_SIZE_MAX + 1);
    AWAIT(cancellations == 1)
    (void)announce(open_stream(TALK), RPC_MESSAGE_SIZE_MAX);
    AWAIT(pool().used == RPC_MESSAGE_SIZE_MAX)
}

static uint32_t open_paused(void) {
    const uint32_t before = messages;
    const uint32_t stream = announce(open_stream(TALK), 0);
    AWAIT(messages > before)
    return stream;
}

// The size includes the prefix.
static void send_message(uint32_t stream, uint32_t size) {
    send_frame(DATA, announce(stream, size - 5), zeros, size - 5);
}

TEST(test_a_backlog_counts_until_it_is_read) {
    const uint32_t stream = open_paused();
    for (uint32_t i = 0; i < 5; i++) {
        send_message(stream, 1000);
    }
    AWAIT(pool().used == 5000)
    send_frame(DATA, announce(stream, POOL_SIZE), zeros, 4995);
    AWAIT(pool().used == 10000)
    rpc_read(paused);
    AWAIT(pool().used == POOL_SIZE)
    send_frame(DATA, stream, zeros, POOL_SIZE - 4995);
    AWAIT(messages == 7)
    assert_int_equal(pool().used, 0);
    assert_int_equal(pool().refused, 0);
}

TEST(test_backlogs_cannot_pile_up) {
    send_message(open_paused(), POOL_SIZE);
    send_message(open_paused(), REQUESTS_SIZE);
    const uint32_t last = open_paused();
    assert_int_equal(pool().refused, 0);
    send_message(last, REQUESTS_SIZE);
    AWAIT(cancellations == 1)
    assert_int_equal(pool().used, POOL_SIZE);
}

TEST(test_data_after_a_unary_request_counts_until_the_reply) {
    const uint32_t stream = announce(open_stream(HOLD), 0);
    AWAIT(messages == 1)
    send_message(stream, POOL_SIZE);
    AWAIT(pool().used == POOL_SIZE)
    send_message(stream, POOL_SIZE);
    AWAIT(pool().refused == 1)
    rpc_reply(paused, SLICE_EMPTY);
    AWAIT(pool().used == 0)
}

TEST(test_a_stream_ends_if_its_client_ignores_the_deadline) {
    mark_reset_all();
    timeout = "1S";
    (void)open_paused();
    AWAIT(cancellations == 1)
    assert_true(RPC_CORE_IS_NEW || mark_count("rpc.stream.overdue") > 0);
}

static uint64_t calls(void) {
    struct rpc_stats stats;
    rpc_stats(server, &stats);
    return stats.in_flight;
}

// Anything that gRPC read meanwhile would count in no pool.
TEST(test_a_busy_poller_reads_nothing_and_loses_no_call) {
    uint8_t frames[4096];
    is_poller_held = true;
    (void)open_paused();
    (void)usleep(200000);
    (void)recv(connection, frames, sizeof(frames), MSG_DONTWAIT);
    send_frame(PING, 0, "answerme", 8);
    (void)usleep(200000);
    const ssize_t size = recv(connection, frames, sizeof(frames), MSG_DONTWAIT);
    is_poller_held = false;
    assert_true(size < 0 || memmem(frames, (size_t)size, "answerme", 8) == NULL);
    for (uint32_t i = 1; i < 4000; i++) {
        (void)open_stream(TALK);
    }
    AWAIT(calls() == 4000)
}

TEST_WITH(test_abseil_has_the_functions_that_are_called_by_name, NULL, NULL) {
    assert_true(rpc_core_init());
}
