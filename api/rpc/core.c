// SPDX-License-Identifier: Apache-2.0
// Settings of the C core. What is switched off costs CPU in every call and is not used here:
// channelz and census bookkeeping, per-message compression (identity is the only encoding offered,
// which also disarms compression bombs), and the core's timer per call, where it is optional
// (deadlines are handed to the handlers, which keep them; a sweep ends streams whose client does
// not). On a quiet machine these settings brought a unary echo from 24 to 16 us of CPU at each end.
//
// Bandwidth probing stays on: nothing else raises the window of a connection above 64 KiB, which is
// then all that a round trip carries.
#include "api/rpc/keepalive.h"
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    RPC_WINDOW_SIZE = 1 << 20,
    RPC_METADATA_SIZE_MAX = 16 << 10,
    RPC_KEEPALIVE_MS = 60000,
    RPC_KEEPALIVE_TIMEOUT_MS = 20000,  // also the tag of clients' sockets, so no other may use it
    RPC_KEEPALIVE_CHECK_MS = 2000,
    RPC_PING_INTERVAL_MS_MIN = 500,  // clients behind load balancers ping as often as each second
    RPC_PING_STRIKES_MAX = 5,
    RPC_HANDSHAKE_TIMEOUT_MS = 10000,
    RPC_CONNECTION_AGE_MS = 3600000,
    RPC_CONNECTION_IDLE_MS = 150000,  // gRPC closes a connection after one to two such periods
};

// By default, newer versions read sockets on threads of their own, however far the pollers lag.
// Requests then pile up before admission sees them. The only switch is this variable, which is safe
// to set before main.
__attribute__((constructor)) static void rpc_read_on_pollers(void) {
    if (!RPC_CORE_IS_NEW) { return; }
    static const char ours[] = ",-event_engine_listener";
    const char *given = getenv("GRPC_EXPERIMENTS");
    if (given == NULL) { given = ""; }
    const size_t size = strlen(given) + sizeof(ours);
    char *all = mem_alloc(size);
    (void)snprintf(all, size, "%s%s", given, ours);
    (void)setenv("GRPC_EXPERIMENTS", all + (all[0] == ','), 1);
    mem_free(all);
}

// Has its own thread, because a pass over thousands of connections would delay a poller's calls.
void *rpc__close_silent(void *server) {
    static const struct rpc_keepalive rule = {RPC_KEEPALIVE_TIMEOUT_MS,
                                              RPC_KEEPALIVE_MS + RPC_KEEPALIVE_TIMEOUT_MS,
                                              RPC_KEEPALIVE_CHECK_MS};
    struct rpc_server *self = server;
    struct rpc_silence *silences = NULL;  // by descriptor
    size_t count = 0;
    for (;;) {
        const struct timespec until = system_time_after(RPC_KEEPALIVE_CHECK_MS * UINT64_C(1000000));
        if (sem_clockwait(&self->keepalive_stop, CLOCK_MONOTONIC, &until) == 0) { break; }
        DIR *fds = opendir("/proc/self/fd");
        for (int fd = 0; (fd = rpc_keepalive_next(fds, rule.tag)) >= 0;) {
            if ((size_t)fd >= count) {
                const size_t grown = 2 * (size_t)fd + 1;
                silences = mem_realloc(silences, grown * sizeof(*silences));
                memset(silences + count, 0, (grown - count) * sizeof(*silences));
                count = grown;
            }
            rpc_keepalive_check(&rule, fd, &silences[fd]);
        }
        if (fds != NULL) { (void)closedir(fds); }
    }
    mem_free(silences);
    return NULL;
}

static size_t rpc_arg_int(grpc_arg *args, size_t count, const char *key, int value) {
    args[count] = (grpc_arg){.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)key};
    args[count].value.integer = value;
    return count + 1;
}

size_t rpc__server_args(const struct rpc_listener *listener, grpc_arg args[RPC_ARGS_MAX]) {
    const struct rpc_config *config = &listener->server->config;
    size_t n = 0;
    n = rpc_arg_int(args, n, GRPC_ARG_MAX_CONCURRENT_STREAMS, (int)config->streams_max);
    n = rpc_arg_int(args, n, GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, -1);  // see uploads.c
    n = rpc_arg_int(args, n, GRPC_ARG_MAX_METADATA_SIZE, RPC_METADATA_SIZE_MAX);
    n = rpc_arg_int(args, n, "grpc.absolute_max_metadata_size", RPC_METADATA_SIZE_MAX);
    // Newer versions drop calls at random once 1,000 wait for a poller. Admission knows better.
    n = rpc_arg_int(args, n, "grpc.server.max_pending_requests", INT32_MAX);
    n = rpc_arg_int(args, n, "grpc.server.max_pending_requests_hard_limit", INT32_MAX);
    n = rpc_arg_int(args, n, GRPC_ARG_ENABLE_CHANNELZ, 0);
    n = rpc_arg_int(args, n, GRPC_ARG_MAX_CHANNEL_TRACE_EVENT_MEMORY_PER_NODE, 0);
    n = rpc_arg_int(args, n, GRPC_ARG_ENABLE_CENSUS, 0);
    n = rpc_arg_int(args, n, GRPC_ARG_ENABLE_PER_MESSAGE_COMPRESSION, 0);
    n = rpc_arg_int(args, n, GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0);
    n = rpc_arg_int(args, n, GRPC_COMPRESSION_CHANNEL_ENABLED_ALGORITHMS_BITSET, 1);
    n = rpc_arg_int(args, n, RPC_ARG_DEADLINE_CHECKS, 0);
    n = rpc_arg_int(args, n, GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, RPC_WINDOW_SIZE);
    n = rpc_arg_int(args, n, GRPC_ARG_KEEPALIVE_TIME_MS, RPC_KEEPALIVE_MS);
    n = rpc_arg_int(args, n, GRPC_ARG_KEEPALIVE_TIMEOUT_MS, RPC_KEEPALIVE_TIMEOUT_MS);
    n = rpc_arg_int(args, n, RPC_ARG_PING_TIMEOUT_MS, RPC_PING_TIMEOUT_MS);
    n = rpc_arg_int(args, n, GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
    n = rpc_arg_int(args, n, GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS,
                    RPC_PING_INTERVAL_MS_MIN);
    n = rpc_arg_int(args, n, GRPC_ARG_HTTP2_MAX_PING_STRIKES, RPC_PING_STRIKES_MAX);
    n = rpc_arg_int(args, n, GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, RPC_HANDSHAKE_TIMEOUT_MS);
    // Some versions of gRPC leak client connections, which still answer pings.
    n = rpc_arg_int(args, n, GRPC_ARG_MAX_CONNECTION_IDLE_MS, RPC_CONNECTION_IDLE_MS);
    // Two servers on one port would share its connections in silence.
    n = rpc_arg_int(args, n, GRPC_ARG_ALLOW_REUSEPORT, 0);
    // A connection outlives its certificate, and the CA that signed it, by this much at most.
    if (listener->config.tls != NULL) {
        n = rpc_arg_int(args, n, GRPC_ARG_MAX_CONNECTION_AGE_MS, RPC_CONNECTION_AGE_MS);
    }
    return n;
}
