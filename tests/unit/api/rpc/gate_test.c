// SPDX-License-Identifier: Apache-2.0
// A server with a gate that the test opens and shuts.
#include "api/rpc/admission.h"
#include "dataplane/base/assert.h"
#include "tests/lib/test.h"
#include "tests/unit/api/rpc/test_client.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CODE_DENIED = 7, CODE_UNAUTHENTICATED = 16 };

static atomic_bool is_shut;
static atomic_uint started;
static _Atomic enum status last_ended;

static const void *rule(const char *path) {
    return strstr(path, "Forgotten") == NULL ? path : NULL;
}

static struct rpc_caller identify(void *ctx, struct rpc_call *call, const void *path) {
    (void)ctx;
    (void)call;
    (void)path;
    return (struct rpc_caller){0};
}

static bool admit(void *ctx, struct rpc_call *call, const void *path, struct slice request) {
    bool *is_used = rpc_call_pass(call);
    const bool passes = !is_shut && !*is_used;
    (void)ctx;
    (void)path;
    (void)request;
    *is_used = true;
    if (!passes) { rpc_fail(call, &(struct rpc_error){.status = STATUS_UNAUTHENTICATED}); }
    return passes;
}

static bool keeps(void *ctx, struct rpc_call *call, struct rpc_error *out) {
    (void)ctx;
    (void)call;
    *out = (struct rpc_error){STATUS_PERMISSION_DENIED, .message = SLICE_LITERAL("shut")};
    return !is_shut;
}

static void ended(void *ctx, struct rpc_call *call, enum status st) {
    (void)ctx;
    (void)call;
    last_ended = st;
}

static void released(void *ctx, struct rpc_call *call) {
    (void)ctx;
    (void)call;
}

static void echo(void *ctx, struct rpc_call *call, struct slice request) {
    (void)ctx;
    started++;
    rpc_reply(call, request);
}

static void greet(void *ctx, struct rpc_call *call, struct slice request) {
    (void)ctx;
    if (rpc_gather(call, request) == STATUS_OK) { rpc_flush(call); }
}

static void leave(void *ctx, struct rpc_call *call) {
    const struct rpc_error error = rpc_call_drain_error(call);
    (void)ctx;
    rpc_fail(call, &error);
}

static struct rpc_server *serve(const char *echo_path) {
    static const struct rpc_gate gate = {sizeof(bool), rule,  identify, admit,
                                         keeps,        ended, released, NULL};
    static const struct rpc_handler echoes = {.start = echo};
    static const struct rpc_handler idles = {.start = greet, .drain = leave};
    const struct rpc_config config = {.address = "127.0.0.1:0", .accept_count = 1, .gate = &gate};
    struct rpc_server *server = NULL;
    assert_int_equal(rpc_create(&config, &server, NULL), STATUS_OK);
    rpc_register(server, &(struct rpc_method){echo_path, .handler = &echoes});
    rpc_register(server, &(struct rpc_method){"/test.T/Idle", RPC_SERVER_STREAM,
                                              .may_be_recalled = true, .handler = &idles});
    rpc_start(server);
    return server;
}

// Runs first: the core's threads do not come along through a fork.
TEST(test_a_method_without_a_rule_is_not_served) {
    int status = 0;
    const pid_t child = fork();
    if (child == 0) {
        (void)serve("/test.T/Forgotten");
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == STOP_EXIT_STATUS);
}

static int code_of(struct test_reply reply) {
    test_reply_free(&reply);
    return reply.code;
}

TEST(test_a_shut_gate_refuses_calls_and_recalls_streams) {
    struct rpc_server *server = serve("/test.T/Echo");
    char address[32];
    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", rpc_port(server));
    struct test_client *client = test_client_create(address);
    // Calls are pooled, and each one finds its pass zeroed.
    for (int i = 0; i < 20; i++) {
        assert_int_equal(code_of(test_client_call(client, "/test.T/Echo", SLICE_EMPTY, 0)), 0);
    }
    struct test_stream *stream = test_stream_open(client, "/test.T/Idle", 0);
    assert_true(test_stream_send(stream, SLICE_LITERAL("hello")));
    struct bytes *greeting = test_stream_receive(stream);
    assert_non_null(greeting);
    bytes_unref(greeting);
    is_shut = true;
    assert_null(test_stream_receive(stream));
    assert_int_equal(code_of(test_stream_end(stream)), CODE_DENIED);
    assert_int_equal(code_of(test_client_call(client, "/test.T/Echo", SLICE_EMPTY, 0)),
                     CODE_UNAUTHENTICATED);
    assert_int_equal(started, 20);
    assert_int_equal(last_ended, STATUS_UNAUTHENTICATED);
    test_client_destroy(client);
    rpc_stop(server, 100);
    rpc_destroy(server);
}
