// SPDX-License-Identifier: Apache-2.0
// Limits how much gRPC reads from a socket in one turn.
//
// gRPC reads until the socket is empty, and then sizes the connection's read buffer after that
// amount. So every connection that has sent a burst keeps several MiB, outside of any pool, and a
// fast client keeps the poller from admitting or refusing what it has read. gRPC 1.83 has no option
// for either, and a small SO_RCVBUF would slow down long links.
//
// gRPC learns from TCP_INQ whether a socket is empty. This file shortens each read and reports that
// nothing is left. gRPC then waits for an edge from epoll, which EPOLL_CTL_MOD produces for a
// socket that is ready. Both functions replace the C library's, like accept4 in accept.c.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <dlfcn.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

enum {
    READ_SIZE_MAX = 64 << 10,  // gRPC's buffer grows to 2.5 times this
    FD_COUNT = 1 << 20,        // only the pages in use are resident
};

// The latest registration of each descriptor. Relaxed: gRPC registers a socket before it reads it.
static struct registration {
    atomic_int epoll_fd;
    _Atomic uint32_t events;
    _Atomic uint64_t data;
} registrations[FD_COUNT];

static pthread_once_t once = PTHREAD_ONCE_INIT;
static int (*next_epoll_ctl)(int epoll_fd, int op, int fd, struct epoll_event *event);
static ssize_t (*next_recvmsg)(int fd, struct msghdr *message, int flags);

static void find_next(void) {
    *(void **)&next_epoll_ctl = dlsym(RTLD_NEXT, "epoll_ctl");
    *(void **)&next_recvmsg = dlsym(RTLD_NEXT, "recvmsg");
    ASSERT(next_epoll_ctl != NULL);
    ASSERT(next_recvmsg != NULL);
}

int rpc__epoll_ctl(int epoll_fd, int op, int fd, struct epoll_event *event) __asm__("epoll_ctl")
    __attribute__((used, visibility("default")));
int rpc__epoll_ctl(int epoll_fd, int op, int fd, struct epoll_event *event) {
    (void)pthread_once(&once, find_next);
    if (op != EPOLL_CTL_DEL && (unsigned)fd < FD_COUNT) {
        struct registration *it = &registrations[fd];
        atomic_store_explicit(&it->epoll_fd, epoll_fd, memory_order_relaxed);
        atomic_store_explicit(&it->events, event->events, memory_order_relaxed);
        atomic_store_explicit(&it->data, event->data.u64, memory_order_relaxed);
    }
    return next_epoll_ctl(epoll_fd, op, fd, event);
}

// Hides the bytes that are left, but only if epoll will report them.
static void end_turn(int fd, struct msghdr *message) {
    const struct registration *it = &registrations[fd];
    struct epoll_event event = {.events = it->events, .data.u64 = it->data};
    const int none = 0;
    for (struct cmsghdr *c = CMSG_FIRSTHDR(message); c != NULL; c = CMSG_NXTHDR(message, c)) {
        if (c->cmsg_level == IPPROTO_TCP && c->cmsg_type == TCP_CM_INQ &&
            memcmp(CMSG_DATA(c), &none, sizeof(none)) != 0 &&
            next_epoll_ctl(it->epoll_fd, EPOLL_CTL_MOD, fd, &event) == 0) {
            memcpy(CMSG_DATA(c), &none, sizeof(none));
        }
    }
}

ssize_t rpc__recvmsg(int fd, struct msghdr *message, int flags) __asm__("recvmsg")
    __attribute__((used, visibility("default")));
ssize_t rpc__recvmsg(int fd, struct msghdr *message, int flags) {
    (void)pthread_once(&once, find_next);
    if ((unsigned)fd >= FD_COUNT || (registrations[fd].events & EPOLLET) == 0) {
        return next_recvmsg(fd, message, flags);
    }
    struct iovec parts[8];
    struct msghdr shorter = *message;
    shorter.msg_iov = parts;
    shorter.msg_iovlen = min_u64(message->msg_iovlen, sizeof(parts) / sizeof(parts[0]));
    for (size_t i = 0, room = READ_SIZE_MAX; i < shorter.msg_iovlen; i++) {
        parts[i] = message->msg_iov[i];
        parts[i].iov_len = min_u64(parts[i].iov_len, room);
        room -= parts[i].iov_len;
    }
    const ssize_t size = next_recvmsg(fd, &shorter, flags);
    message->msg_namelen = shorter.msg_namelen;
    message->msg_controllen = shorter.msg_controllen;
    message->msg_flags = shorter.msg_flags;
    if (size > 0) { end_turn(fd, message); }
    return size;
}
