// SPDX-License-Identifier: Apache-2.0
// The default ranges lie below the one from which the kernel takes ports for outgoing connections,
// so a node that is down for a while finds its ports still free.
#include "api/toolkit/dev/dev_ports.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { DEFAULT_FIRST_PORT = 7401 };

static const char *const use_names[DEV_PORTS_PER_NODE] = {
    "clients", "peers", "metrics", "the relay", "etcd clients", "etcd's JSON gateway"};

static uint16_t port_of(const struct dev_node *node, enum dev_port_use use) {
    const uint16_t ports[DEV_PORTS_PER_NODE] = {node->rpc_port,  node->peer_port,
                                                node->http_port, node->relay_port,
                                                node->etcd_port, node->etcd_http_port};
    return ports[use];
}

struct sockaddr_in dev_ports_loopback(uint16_t port) {
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

// Returns 0 when the port can be listened on, else errno.
static int try_listen(uint16_t port) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) { return errno; }
    const int on = 1;
    const struct sockaddr_in address = dev_ports_loopback(port);
    // Binds as the node does: a port whose last connections are just closing counts as free.
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    const bool ok =
        bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0 && listen(fd, 1) == 0;
    const int reason = ok ? 0 : errno;
    (void)close(fd);
    return reason;
}

bool dev_ports_accepts(uint16_t port) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) { return false; }
    const struct sockaddr_in address = dev_ports_loopback(port);
    const bool ok = connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
    (void)close(fd);
    return ok;
}

enum status dev_ports_check(const struct dev_node *node, enum dev_port_use use, struct err *err) {
    const uint16_t port = port_of(node, use);
    const int reason = port == 0 ? 0 : try_listen(port);
    if (reason == 0) { return STATUS_OK; }
    return err_set(err, STATUS_UNAVAILABLE, "port %u on 127.0.0.1, which node %u needs for %s%s%s",
                   port, dev_cluster_name(node), use_names[use],
                   reason == EADDRINUSE ? ", is in use" : ": ",
                   reason == EADDRINUSE ? "" : strerror(reason));
}

enum status dev_ports_check_node(const struct dev_node *node, struct err *err) {
    enum status st = dev_ports_check(node, DEV_PORT_CLIENTS, err);
    if (st == STATUS_OK) { st = dev_ports_check(node, DEV_PORT_PEERS, err); }
    if (st == STATUS_OK) { st = dev_ports_check(node, DEV_PORT_HTTP, err); }
    if (st == STATUS_OK) { st = dev_ports_check(node, DEV_PORT_ETCD, err); }
    if (st == STATUS_OK) { st = dev_ports_check(node, DEV_PORT_ETCD_HTTP, err); }
    return st;
}

// A port looks free until its node has started. Meanwhile an abstract socket that is named after
// the port keeps other `dev up` runs from choosing or probing it.
static bool reserve(struct dev_cluster *cluster, uint16_t port) {
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) { return false; }
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    (void)snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "lightcone-dev-port-%u", port);
    if (bind(fd, (const struct sockaddr *)&name, sizeof(name)) != 0 || try_listen(port) != 0) {
        (void)close(fd);
        return false;
    }
    cluster->reservation_fds[cluster->reservation_count++] = fd;
    return true;
}

// Returns the chosen port, or else the first free one of the use's range; 0 when there is none.
static uint16_t find_port(struct dev_cluster *cluster, uint32_t place, enum dev_port_use use) {
    const uint32_t offset = (uint32_t)use * DEV_PORTS_APART;
    if (cluster->first_port != 0) { return (uint16_t)(cluster->first_port + offset + place); }
    uint32_t port = DEFAULT_FIRST_PORT + offset;
    // Skips the ports of the other nodes, which look free while those are down.
    for (uint32_t i = 0; i < place; i++) {
        const uint32_t taken = port_of(&cluster->nodes[i], use);
        if (taken >= port) { port = taken + 1; }
    }
    for (; port < DEFAULT_FIRST_PORT + offset + DEV_PORTS_APART; port++) {
        if (reserve(cluster, (uint16_t)port)) { return (uint16_t)port; }
    }
    return 0;
}

enum status dev_ports_assign(struct dev_cluster *cluster, uint32_t place, struct err *err) {
    struct dev_node *node = &cluster->nodes[place];
    uint16_t *const ports[DEV_PORTS_PER_NODE] = {&node->rpc_port,  &node->peer_port,
                                                 &node->http_port, &node->relay_port,
                                                 &node->etcd_port, &node->etcd_http_port};
    const uint32_t count = cluster->etcd ? DEV_PORTS_PER_NODE : DEV_PORT_ETCD;
    for (uint32_t use = 0; use < count; use++) {
        if (use == DEV_PORT_RELAY && !cluster->distance) { continue; }
        *ports[use] = find_port(cluster, place, (enum dev_port_use)use);
        if (*ports[use] == 0) {
            const uint32_t first = DEFAULT_FIRST_PORT + use * DEV_PORTS_APART;
            return err_set(err, STATUS_UNAVAILABLE, "no free port from %u to %u on 127.0.0.1",
                           first, first + DEV_PORTS_APART - 1);
        }
        if (cluster->first_port == 0) { continue; }
        const enum status st = dev_ports_check(node, (enum dev_port_use)use, err);
        if (st != STATUS_OK) { return st; }
    }
    return STATUS_OK;
}
