// SPDX-License-Identifier: Apache-2.0
// A symbol lookup cannot tell whether a library binds its calls internally, so a temporary server
// receives one real message. The client is a plain socket: a gRPC channel would run the hooks too.
#include "api/rpc/rpc_internal.h"
#include "api/rpc/setup.h"
#include "dataplane/loop/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { TIMEOUT_S = 10 };

// Each HTTP/2 frame starts with its length (3 bytes), type, flags and stream (4 bytes).
static const char REQUEST[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                              "\0\0\0\4\0\0\0\0\0"                    // SETTINGS
                              "\0\0\46\1\4\0\0\0\1\203\206\204\1\1x"  // HEADERS: POST http://x/
                              "\17\20\20application/grpc\0\2te\10trailers"  // content-type and te
                              "\0\0\6\0\1\0\0\0\1\0\0\0\0\1x";  // DATA: a message of one byte

// Starts the server on an abstract socket, and sends the request from `fd`.
static bool send_request(grpc_server *core, int fd) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int size = snprintf(address.sun_path + 1, sizeof(address.sun_path) - 1,
                              "lightcone-%" PRIx64, loop_entropy());
    char target[sizeof("unix-abstract:") + sizeof(address.sun_path)];
    (void)snprintf(target, sizeof(target), "unix-abstract:%s", address.sun_path + 1);
    const bool is_bound = rpc__add_port(core, target, NULL) > 0;
    grpc_server_start(core);
    const size_t address_size = offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)size;
    return is_bound && connect(fd, (struct sockaddr *)&address, (socklen_t)address_size) == 0 &&
           send(fd, REQUEST, sizeof(REQUEST) - 1, MSG_NOSIGNAL) > 0;
}

static grpc_event next_event(grpc_completion_queue *queue) {
    return grpc_completion_queue_next(queue, gpr_time_from_seconds(TIMEOUT_S, GPR_TIMESPAN), NULL);
}

static bool completes(grpc_completion_queue *queue, grpc_call_error error) {
    return error == GRPC_CALL_OK && next_event(queue).success != 0;
}

struct rpc_hooks rpc_hooks_test(const struct rpc_server *server) {
    grpc_arg args[RPC_ARGS_MAX];
    const grpc_channel_args settings = {rpc__server_args(&server->listeners[0], args), args};
    grpc_server *core = grpc_server_create(&settings, NULL);
    grpc_completion_queue *queue = grpc_completion_queue_create_for_next(NULL);
    grpc_server_register_completion_queue(core, queue, NULL);
    grpc_call *call = NULL;
    grpc_call_details details = {0};
    grpc_metadata_array headers = {0};
    grpc_byte_buffer *message = NULL;
    const grpc_op receive = {.op = GRPC_OP_RECV_MESSAGE, .data.recv_message = {&message}};
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    const bool is_tested =
        fd >= 0 && send_request(core, fd) &&
        completes(queue,
                  grpc_server_request_call(core, &call, &details, &headers, queue, queue, NULL)) &&
        completes(queue, grpc_call_start_batch(call, &receive, 1, NULL, NULL)) && message != NULL;
    const struct rpc_hooks hooks = {is_tested, rpc__uploads_saw(call), rpc__accept_saw_local()};

    if (fd >= 0) { (void)close(fd); }
    grpc_server_shutdown_and_notify(core, queue, NULL);
    grpc_server_cancel_all_calls(core);
    grpc_completion_queue_shutdown(queue);
    do {  // after a timeout, the call may still arrive
        if (call != NULL) { grpc_call_unref(call); }
        call = NULL;
    } while (next_event(queue).type != GRPC_QUEUE_SHUTDOWN);
    grpc_byte_buffer_destroy(message);
    grpc_metadata_array_destroy(&headers);
    grpc_call_details_destroy(&details);
    grpc_server_destroy(core);
    grpc_completion_queue_destroy(queue);
    return hooks;
}

// gRPC 1.60, whose core has version 37, is the first with both the fixes to its HPACK parser
// (CVE-2023-1428, CVE-2023-33953) and limits on rapid resets (CVE-2023-44487).
bool rpc_library_is_vulnerable(void) {
    enum { CORE_VERSION_MIN = 37 };
    return strtol(grpc_version_string(), NULL, 10) < CORE_VERSION_MIN;
}
