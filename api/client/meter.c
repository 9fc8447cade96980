// SPDX-License-Identifier: Apache-2.0
// gRPC reports only whole messages, so the count comes from the kernel. gRPC also hides its socket,
// but copies the keepalive timeout to TCP_USER_TIMEOUT. Each channel therefore gets a slightly
// different one, which identifies the socket. The peer's address would not: two connections to one
// load balancer can reach a healthy node and a frozen one.
#include "api/client/meter.h"

#include <dirent.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>

enum { TAG_COUNT = 999 };

void lc__meter_init(struct lc_meter *self, int keepalive_timeout_ms) {
    static atomic_uint channels;
    const int tag = 1 + (int)(channels++ % TAG_COUNT);
    *self = (struct lc_meter){keepalive_timeout_ms + tag, .fd = -1};
}

static bool has_tag(const struct lc_meter *self, int fd) {
    int timeout_ms = 0;
    socklen_t size = sizeof(timeout_ms);
    return getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, &size) == 0 &&
           timeout_ms == self->keepalive_timeout_ms;
}

// Returns -1 unless exactly one socket has the tag.
static int find_socket(const struct lc_meter *self) {
    DIR *dir = opendir("/proc/self/fd");
    if (dir == NULL) { return -1; }
    int found = -1;
    int count = 0;
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        const int fd = (int)strtol(entry->d_name, NULL, 10);
        if (entry->d_name[0] != '.' && has_tag(self, fd)) {
            found = fd;
            count++;
        }
    }
    (void)closedir(dir);
    return count == 1 ? found : -1;
}

uint64_t lc__meter_read(struct lc_meter *self) {
    if (!self->has_searched) { self->fd = find_socket(self); }
    self->has_searched = true;
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    if (has_tag(self, self->fd)) {
        (void)getsockopt(self->fd, IPPROTO_TCP, TCP_INFO, &info, &size);
    }
    return info.tcpi_bytes_received;
}
