// SPDX-License-Identifier: Apache-2.0
// The protocol is one datagram to a Unix socket, which is too little to link libsystemd for.
#include "api/daemon/os.h"
#include "dataplane/obs/log.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

// A lost READY=1 leaves the unit starting for ever, so a full socket is worth a wait.
static const struct timeval PATIENCE = {.tv_sec = 10};

// Returns 0 or an errno. A name that begins with '@' is in the abstract namespace.
static int send_to(const char *name, const char *state) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const size_t name_size = strlen(name);
    if (name[0] != '/' && name[0] != '@') { return EAFNOSUPPORT; }
    if (name_size >= sizeof(address.sun_path)) { return ENAMETOOLONG; }
    memcpy(address.sun_path, name, name_size);
    if (name[0] == '@') { address.sun_path[0] = '\0'; }
    const socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + name_size);
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) { return errno; }
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &PATIENCE, sizeof(PATIENCE));
    int error = EINTR;
    while (error == EINTR) {
        const ssize_t sent =
            sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&address, size);
        error = sent < 0 ? errno : 0;
    }
    (void)close(fd);
    return error;
}

bool notify_manager(const char *state) {
    const char *name = getenv("NOTIFY_SOCKET");
    if (name == NULL || name[0] == '\0') { return false; }
    const int error = send_to(name, state);
    if (error != 0) {
        LOG_WARN("daemon.notify_failed", LOG_STR("state", state), LOG_STR("socket", name),
                 LOG_STR("reason", strerror(error)));
    }
    return error == 0;
}
