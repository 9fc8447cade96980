// SPDX-License-Identifier: Apache-2.0
#include "api/rpc/rpc.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "tests/unit/api/rpc/test_client.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

enum { CODE_EXHAUSTED = 8 };

static void echo(void *ctx, struct rpc_call *call, struct slice request) {
    (void)ctx;
    rpc_reply(call, request);
}

static void expect(struct test_reply reply, int code) {
    assert_int_equal(reply.code, code);
    test_reply_free(&reply);
}

// The server cannot tell whose bytes gRPC holds, so a message that is never delivered stands in for
// the incomplete requests.
static void test_rpc_the_oldest_upload_survives_shedding(void **state) {
    (void)state;
    static const struct rpc_handler handler = {.start = echo};
    const struct rpc_config config = {.address = "127.0.0.1:0", .bytes_max = 20 << 20};
    struct rpc_server *server = NULL;
    assert_int_equal(rpc_create(&config, &server, NULL), STATUS_OK);
    rpc_register(server, &(struct rpc_method){"/test.T/Echo", .handler = &handler});
    rpc_start(server);
    char address[32];
    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", rpc_port(server));
    struct test_client *client = test_client_create(address);
    struct test_stream *streams[4];
    const size_t size = RPC_MESSAGE_SIZE_MAX + 1;
    uint8_t *bytes = mem_alloc(size);
    mark_reset_all();
    for (uint32_t i = 0; i < 4; i++) {
        streams[i] = test_stream_open(client, "/test.T/Echo", 0);
        expect(test_client_call(client, "/test.T/Echo", SLICE_EMPTY, 0), 0);
    }
    expect(test_client_call(client, "/test.T/Echo", slice_make(bytes, size), 0), CODE_EXHAUSTED);
    test_stream_cancel(streams[1]);  // it may just have fitted
    for (uint32_t i = 2; i < 4; i++) {
        expect(test_stream_end(streams[i]), CODE_EXHAUSTED);
    }
    assert_true(mark_count("rpc.upload.shed") >= 2);
    assert_true(test_stream_send(streams[0], SLICE_LITERAL("x")));
    bytes_unref(test_stream_receive(streams[0]));
    expect(test_stream_end(streams[0]), 0);
    mem_free(bytes);
    test_client_destroy(client);
    rpc_stop(server, 100);
    rpc_destroy(server);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rpc_the_oldest_upload_survives_shedding),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
