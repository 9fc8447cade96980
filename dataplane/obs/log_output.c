// SPDX-License-Identifier: Apache-2.0
// A pipe takes a line whole or not at all. A socket, a terminal and a full disk may take a part:
// the rest is kept and goes first next time, or the next line would begin in the middle of it.
//
// lightconed makes its standard error non-blocking where it can. Any other descriptor is asked by
// poll first, after which a pipe or a socket takes a line at once. A terminal says yes when it has
// room for one byte, so it is non-blocking for the time of the write; it cannot stay so, because
// the shell shares that flag.
#include "dataplane/obs/log_output.h"

#include "dataplane/base/assert.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

static_assert(LOG_LINE_SIZE_MAX <= PIPE_BUF, "a line enters a pipe whole");

// Returns how many bytes the descriptor took.
static size_t write_at_once(int fd, const char *text, size_t size) {
    const int flags = fcntl(fd, F_GETFL);
    const bool waits = flags >= 0 && (flags & O_NONBLOCK) == 0;
    struct pollfd room = {.fd = fd, .events = POLLOUT};
    if (waits && (poll(&room, 1, 0) != 1 || (room.revents & POLLOUT) == 0)) { return 0; }
    const bool terminal = waits && isatty(fd) == 1;
    if (terminal) { (void)fcntl(fd, F_SETFL, flags | O_NONBLOCK); }
    ssize_t written = write(fd, text, size);
    while (written < 0 && errno == EINTR) {
        written = write(fd, text, size);
    }
    if (terminal) { (void)fcntl(fd, F_SETFL, flags); }
    return written > 0 ? (size_t)written : 0;
}

bool log_output_finish(struct log_output *self) {
    if (self->rest_size == 0) { return true; }
    const size_t written = write_at_once(self->fd, self->rest, self->rest_size);
    self->rest_size -= written;
    memmove(self->rest, self->rest + written, self->rest_size);
    return self->rest_size == 0;
}

bool log_output_write(struct log_output *self, const char *line, size_t size) {
    ASSERT(size > 0 && size <= sizeof(self->rest));
    if (!log_output_finish(self)) { return false; }
    const size_t written = write_at_once(self->fd, line, size);
    if (written == 0) { return false; }
    self->rest_size = size - written;
    memcpy(self->rest, line + written, self->rest_size);
    return true;
}
