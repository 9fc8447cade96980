// SPDX-License-Identifier: Apache-2.0
// When accept fails because the process is out of descriptors, the gRPC core (1.51) closes the
// listening port for good: clients that are too many for a moment end the service. It has no bound
// of its own for connections either. So the core's calls of accept4 come here (a program's function
// goes before that of the C library), and connections that the descriptors do not suffice for are
// closed at once. A quarter of the descriptors is never given to clients: the stores open files
// when they flush, and a store that cannot stops the node.
#include "api/rpc/rpc_internal.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { PORTS_MAX = 8 };

// Ports whose connections are clients'. Relaxed: set before the first connection is accepted.
static _Atomic uint16_t client_ports[PORTS_MAX];
static atomic_uint_fast64_t refused;
static atomic_bool saw_local;

void rpc_mark_client_port(uint16_t port) {
    for (uint32_t i = 0; i < PORTS_MAX; i++) {
        uint16_t none = 0;
        if (atomic_compare_exchange_strong(&client_ports[i], &none, port)) { return; }
    }
}

void rpc_unmark_client_port(uint16_t port) {
    for (uint32_t i = 0; i < PORTS_MAX; i++) {
        uint16_t expected = port;
        if (atomic_compare_exchange_strong(&client_ports[i], &expected, 0)) { return; }
    }
}

uint64_t rpc__accept_refused(void) {
    return atomic_load_explicit(&refused, memory_order_relaxed);
}

bool rpc__accept_saw_local(void) {
    return saw_local;
}

static bool is_for_clients(int listener) {
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof(address);
    if (getsockname(listener, (struct sockaddr *)&address, &size) != 0) { return false; }
    in_port_t port = 0;
    if (address.ss_family == AF_INET) {
        port = ((const struct sockaddr_in *)(const void *)&address)->sin_port;
    } else if (address.ss_family == AF_INET6) {
        port = ((const struct sockaddr_in6 *)(const void *)&address)->sin6_port;
    }
    for (uint32_t i = 0; port != 0 && i < PORTS_MAX; i++) {
        if (atomic_load_explicit(&client_ports[i], memory_order_relaxed) == ntohs(port)) {
            return true;
        }
    }
    return false;
}

// A new descriptor has the lowest free number: one in the last quarter means that the rest is used.
static bool is_in_reserve(int fd) {
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 &&
           (rlim_t)fd >= limit.rlim_cur - limit.rlim_cur / 4;
}

// Takes the place of the C library's function for every library of the process. (glibc declares the
// second parameter in a way that no definition can repeat.)
int rpc__accept(int listener, struct sockaddr *address, socklen_t *size,
                int flags) __asm__("accept4") __attribute__((used, visibility("default")));
int rpc__accept(int listener, struct sockaddr *address, socklen_t *size, int flags) {
    const socklen_t room = size != NULL ? *size : 0;
    for (;;) {
        if (size != NULL) { *size = room; }
        const int fd = (int)syscall(SYS_accept4, listener, address, size, flags);
        if (fd < 0) {
            if ((errno != EMFILE && errno != ENFILE) || !is_for_clients(listener)) { return fd; }
            // The connection stays in the queue until the next one comes.
            errno = EAGAIN;
            return fd;
        }
        if (address != NULL && room >= sizeof(*address) && address->sa_family == AF_UNIX) {
            saw_local = true;
        }
        if (!is_in_reserve(fd) || !is_for_clients(listener)) { return fd; }
        (void)close(fd);
        atomic_fetch_add_explicit(&refused, 1, memory_order_relaxed);
    }
}
