// SPDX-License-Identifier: Apache-2.0
// gRPC reports only its port. It may bind several addresses for a name, and widens 0.0.0.0 to [::],
// so the addresses have to come from the sockets.
#include "api/daemon/os.h"
#include "dataplane/obs/log.h"

#include <dirent.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

// Returns false unless `fd` is a listening IP socket.
static bool bound_address(int fd, char out[TRANSPORT_ADDRESS_SIZE_MAX]) {
    int is_listening = 0;
    socklen_t size = sizeof(is_listening);
    (void)getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &is_listening, &size);
    union {
        struct sockaddr_in6 v6;
        struct sockaddr_in v4;
        struct sockaddr any;
    } bound = {0};
    size = sizeof(bound);
    if (is_listening == 0 || getsockname(fd, &bound.any, &size) != 0) { return false; }
    if (bound.any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&bound.v6.sin6_addr)) {
        struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = bound.v6.sin6_port};
        memcpy(&v4.sin_addr, &bound.v6.sin6_addr.s6_addr[12], sizeof(v4.sin_addr));
        bound.v4 = v4;
    }
    transport_address_format(&bound.any, out);
    return bound.any.sa_family == AF_INET || bound.any.sa_family == AF_INET6;
}

static bool is_known(const struct listeners *self, int fd) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->items[i].fd == fd) { return true; }
    }
    return false;
}

void listeners_collect(struct listeners *self, enum listener_role role) {
    DIR *files = opendir("/proc/self/fd");
    if (files == NULL) { return; }
    for (const struct dirent *file;
         self->count < LISTENERS_MAX && (file = readdir(files)) != NULL;) {
        struct listener item = {.fd = (int)strtol(file->d_name, NULL, 10), .role = role};
        if (file->d_name[0] == '.' || is_known(self, item.fd)) { continue; }
        if (bound_address(item.fd, item.address)) { self->items[self->count++] = item; }
    }
    (void)closedir(files);
}

void listeners_reassign(struct listeners *self, uint16_t port, enum listener_role role) {
    for (struct listener *item = self->items; item < self->items + self->count; item++) {
        struct transport_address address;
        if (item->role == LISTENER_RPC &&
            transport_address_parse(item->address, &address) == STATUS_OK && address.port == port) {
            item->role = role;
        }
    }
}

void listeners_log(const struct listeners *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct listener *item = &self->items[i];
        if (item->role == LISTENER_PEER) {
            LOG_INFO("daemon.peer.listening", LOG_STR("address", item->address));
        } else if (item->role == LISTENER_RPC) {
            LOG_INFO("daemon.rpc.listening", LOG_STR("address", item->address));
        } else if (item->role == LISTENER_ETCD) {
            LOG_INFO("daemon.etcd.listening", LOG_STR("address", item->address));
        } else if (item->role == LISTENER_ETCD_HTTP) {
            LOG_INFO("daemon.etcd_http.listening", LOG_STR("address", item->address));
        }
    }
}

const char *listeners_address(const struct listeners *self, enum listener_role role) {
    const char *found = NULL;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->items[i].role == role && (found == NULL || found[0] == '[')) {
            found = self->items[i].address;
        }
    }
    return found;
}
