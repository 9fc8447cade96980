// SPDX-License-Identifier: Apache-2.0
// gRPC 1.83 ignores the keepalive timeout. Its ping timeout cannot replace it: that also applies to
// bandwidth probes, whose answers wait behind data on a narrow link, and incoming bytes do not
// extend it. So gRPC only sends the pings, and the kernel tells whether anything has come back.
// LIMIT: that version misses a reset that arrives with data, and keeps the socket until it pings.
#include "api/rpc/keepalive.h"

#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"

#include <fcntl.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { JIFFY_MS_MAX = 10 };
enum { STATE_ESTABLISHED = 1 };  // <netinet/tcp.h> has the name, but conflicts with <linux/tcp.h>

bool rpc_keepalive_has_tag(int fd, int tag) {
    int timeout_ms = 0;
    socklen_t size = sizeof(timeout_ms);
    return getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, &size) == 0 &&
           timeout_ms == tag;
}

int rpc_keepalive_next(DIR *fds, int tag) {
    if (fds == NULL) { return -1; }
    for (const struct dirent *entry = readdir(fds); entry != NULL; entry = readdir(fds)) {
        const int fd = (int)strtol(entry->d_name, NULL, 10);
        if (entry->d_name[0] != '.' && rpc_keepalive_has_tag(fd, tag)) { return fd; }
    }
    return -1;
}

// A peer cannot answer a ping that is still queued, so a draining queue counts as a sign of life.
static uint64_t silent_ms_of(int fd, int tag) {
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    if (rpc_keepalive_has_tag(fd, tag)) {
        (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size);
    }
    if (info.tcpi_state != STATE_ESTABLISHED) { return 0; }
    return min_u64(info.tcpi_last_data_recv,
                   info.tcpi_notsent_bytes > 0 ? info.tcpi_last_data_sent : UINT64_MAX);
}

void rpc_keepalive_check(const struct rpc_keepalive *self, int fd, struct rpc_silence *silence) {
    // The process may be paused at any point, so the elapsed time encloses both queries.
    const uint64_t previous_ns = silence->checked_ns;
    silence->checked_ns = system_time_ns(CLOCK_MONOTONIC);
    const uint64_t total_ms = silent_ms_of(fd, self->tag);
    const uint64_t elapsed_ms = (system_time_ns(CLOCK_MONOTONIC) - previous_ns) / 1000000;
    if (total_ms < elapsed_ms + JIFFY_MS_MAX) { silence->ms = 0; }
    silence->ms = (uint32_t)min_u64(silence->ms + min_u64(elapsed_ms, self->step_ms_max), total_ms);
    if (silence->ms < self->silent_ms_max) { return; }
    // The number may be reused at any moment, but a duplicate keeps referring to one socket.
    const int held = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (held < 0) { return; }
    if (silent_ms_of(held, self->tag) >= self->silent_ms_max) { (void)shutdown(held, SHUT_RDWR); }
    (void)close(held);
    silence->ms = 0;
}
