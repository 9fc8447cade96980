// SPDX-License-Identifier: Apache-2.0
// The relay is this very program, so it needs no search and no file in a package.
#include "api/toolkit/dev/dev_relay.h"

#include "api/toolkit/dev/dev_ports.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

enum { START_MS = 20000, PAUSE_MS = 20, STOP_MS = 5000, WIRE_SIZE = DEV_REGION_SIZE + 16 };

void dev_relay_path(const struct dev_cluster *cluster, const char *name, char out[DEV_FILE_SIZE]) {
    (void)snprintf(out, DEV_FILE_SIZE, "%s/relay.%s", cluster->dir, name);
}

enum dev_state dev_relay_state(const struct dev_cluster *cluster, struct dev_process *out_process) {
    char path[DEV_FILE_SIZE];
    dev_relay_path(cluster, "pid", path);
    return dev_process_state(path, out_process);
}

static enum status spawn(const struct dev_cluster *cluster, struct dev_process *out,
                         struct err *err) {
    char words[][sizeof("lightcone")] = {"lightcone", "dev", "relay"};
    char wires[DEV_NODES_MAX][WIRE_SIZE];
    char *argv[3 + DEV_NODES_MAX + 1] = {words[0], words[1], words[2]};
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct dev_node *node = &cluster->nodes[i];
        (void)snprintf(wires[i], WIRE_SIZE, "%u=%u@%s", node->relay_port, node->peer_port,
                       node->region);
        argv[3 + i] = wires[i];
    }
    char log[DEV_FILE_SIZE];
    char pid[DEV_FILE_SIZE];
    dev_relay_path(cluster, "log", log);
    dev_relay_path(cluster, "pid", pid);
    const struct dev_spawn order = {.argv = argv, .log_path = log};
    return dev_process_spawn_noted(&order, pid, out, err);
}

// The relay opens its ports in order, so the last one stands for all.
static enum status wait_listening(const struct dev_cluster *cluster,
                                  const struct dev_process *process, struct err *err) {
    const uint16_t last = cluster->nodes[cluster->node_count - 1].relay_port;
    for (uint32_t waited = 0; waited < START_MS; waited += PAUSE_MS) {
        if (dev_process_wait(process, PAUSE_MS)) {
            return err_set(err, STATUS_IO, "the relay has exited; see relay.log in %.180s",
                           cluster->dir);
        }
        if (dev_ports_accepts(last)) { return STATUS_OK; }
    }
    return err_set(err, STATUS_DEADLINE_EXCEEDED, "the relay is not listening after %d s",
                   START_MS / 1000);
}

enum status dev_relay_start(const struct dev_cluster *cluster, struct err *err) {
    if (!cluster->distance || dev_relay_state(cluster, NULL) != DEV_DOWN) { return STATUS_OK; }
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < cluster->node_count; i++) {
        st = dev_ports_check(&cluster->nodes[i], DEV_PORT_RELAY, err);
    }
    struct dev_process process;
    if (st == STATUS_OK) { st = spawn(cluster, &process, err); }
    return st == STATUS_OK ? wait_listening(cluster, &process, err) : st;
}

enum status dev_relay_stop(const struct dev_cluster *cluster, struct err *err) {
    char path[DEV_FILE_SIZE];
    struct dev_process process;
    if (dev_relay_state(cluster, &process) != DEV_DOWN) {
        // It has nothing to save, and KILL also ends a process that stands still.
        (void)!dev_process_signal(&process, SIGKILL);
        if (!dev_process_wait(&process, STOP_MS)) {
            return err_set(err, STATUS_DEADLINE_EXCEEDED, "the relay (pid %d) is still running",
                           (int)process.pid);
        }
    }
    dev_relay_path(cluster, "pid", path);
    (void)unlink(path);
    return STATUS_OK;
}
