// SPDX-License-Identifier: Apache-2.0
// The processes behind a development cluster: found by pid files, started, stopped, wiped.
#include "api/toolkit/dev/dev_cluster.h"
#include "api/toolkit/dev/dev_ports.h"
#include "api/toolkit/dev/dev_relay.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/system_time.h"

#include <errno.h>
#include <ftw.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DEV_KILL_WAIT_MS = 5000, DEV_RUNNER_STOP_MS = 2000, DEV_WIPE_DEPTH = 16 };

enum dev_state dev_cluster_state(const struct dev_cluster *self, const struct dev_node *node,
                                 struct dev_process *out_process) {
    char path[DEV_FILE_SIZE];
    dev_cluster_path(self, node, "pid", path);
    return dev_process_state(path, out_process);
}

enum status dev_cluster_start(const struct dev_cluster *self, const struct dev_node *node,
                              struct err *err) {
    if (dev_cluster_state(self, node, NULL) != DEV_DOWN) { return STATUS_OK; }
    char program[DEV_FILE_SIZE];
    char config[DEV_FILE_SIZE];
    char log[DEV_FILE_SIZE];
    char pid[DEV_FILE_SIZE];
    enum status st = dev_cluster_program(program, err);
    if (st == STATUS_OK) { st = dev_ports_check_node(node, err); }
    if (st != STATUS_OK) { return st; }
    dev_cluster_path(self, node, "node.yaml", config);
    dev_cluster_path(self, node, "log", log);
    dev_cluster_path(self, node, "pid", pid);
    char name[] = "lightconed";
    char option[] = "--config";
    char *argv[] = {name, option, config, NULL};
    struct dev_process process;
    struct dev_spawn spawn = {.program = program, .argv = argv, .log_path = log};
    return dev_process_spawn_noted(&spawn, pid, &process, err);
}

static char *path_of(const struct dev_cluster *self, const char *name, char out[DEV_FILE_SIZE]) {
    (void)snprintf(out, DEV_FILE_SIZE, "%s/%s", self->dir, name);
    return out;
}
#define PATH_OF(self, name) path_of(self, name, (char[DEV_FILE_SIZE]){0})

enum status dev_cluster_start_runner(const struct dev_cluster *self, struct err *err) {
    char addresses[DEV_NODES_MAX * DEV_ADDRESS_SIZE];
    char certs[DEV_FILE_SIZE];
    if (dev_process_state(PATH_OF(self, "runner.pid"), NULL) != DEV_DOWN ||
        !dev_cluster_running_addresses(self->dir, addresses, sizeof(addresses))) {
        return STATUS_OK;
    }
    dev_cluster_certs(self, DEV_ROOT, certs);
    const char *const argv[] = {"lightcone",
                                "job",
                                "run",
                                "--region=any",
                                "--address",
                                addresses,
                                "--secrets",
                                PATH_OF(self, "secrets"),
                                "--write-dir",
                                PATH_OF(self, "jobs"),
                                self->secure ? "--certs" : NULL,
                                certs,
                                NULL};
    const struct dev_spawn spawn = {.argv = (char *const *)argv,
                                    .log_path = PATH_OF(self, "runner.log")};
    (void)mkdir(PATH_OF(self, "jobs"), 0700);
    (void)mkdir(PATH_OF(self, "secrets"), 0700);
    return dev_process_spawn_noted(&spawn, PATH_OF(self, "runner.pid"), &(struct dev_process){0},
                                   err);
}

static void stop_runner(const struct dev_cluster *self) {
    struct dev_process runner;
    if (dev_process_state(PATH_OF(self, "runner.pid"), &runner) != DEV_DOWN &&
        dev_process_signal(&runner, SIGTERM) == STATUS_OK &&
        !dev_process_wait(&runner, DEV_RUNNER_STOP_MS)) {
        (void)!dev_process_signal(&runner, SIGKILL);
        (void)dev_process_wait(&runner, DEV_KILL_WAIT_MS);
    }
    (void)unlink(PATH_OF(self, "runner.pid"));
}

static uint64_t now_ms(void) {
    return system_time_ns(CLOCK_MONOTONIC) / 1000000;
}

uint32_t dev_cluster_stop(const struct dev_cluster *self, uint32_t timeout_ms) {
    stop_runner(self);
    uint64_t deadline = now_ms() + timeout_ms;
    struct dev_process processes[DEV_NODES_MAX];
    uint32_t running = 0;
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (dev_cluster_state(self, &self->nodes[i], &processes[running]) == DEV_DOWN) { continue; }
        // A stopped process takes the signal only once it continues.
        (void)!dev_process_signal(&processes[running], SIGTERM);
        (void)!dev_process_signal(&processes[running], SIGCONT);
        running++;
    }
    uint32_t killed = 0;
    for (uint32_t i = 0; i < running; i++) {
        uint64_t now = now_ms();
        uint32_t left = now < deadline ? (uint32_t)(deadline - now) : 0;
        if (dev_process_wait(&processes[i], left)) { continue; }
        (void)!dev_process_signal(&processes[i], SIGKILL);
        (void)dev_process_wait(&processes[i], DEV_KILL_WAIT_MS);
        killed++;
    }
    for (uint32_t i = 0; i < self->node_count; i++) {
        char path[DEV_FILE_SIZE];
        dev_cluster_path(self, &self->nodes[i], "pid", path);
        if (dev_cluster_state(self, &self->nodes[i], NULL) == DEV_DOWN) { (void)unlink(path); }
    }
    return killed;
}

// --- The program

static bool is_program(const char *path) {
    struct stat status;
    return stat(path, &status) == 0 && S_ISREG(status.st_mode) && access(path, X_OK) == 0;
}

static bool beside_us(char out[DEV_FILE_SIZE]) {
    static const char *const places[] = {"", "../daemon/", "../libexec/lightcone/"};
    char self[PATH_MAX];
    ssize_t size = readlink("/proc/self/exe", self, sizeof(self) - 1);
    if (size <= 0) { return false; }
    self[size] = '\0';
    const char *dir = dirname(self);
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        int written = snprintf(out, DEV_FILE_SIZE, "%s/%slightconed", dir, places[i]);
        if (written > 0 && written < DEV_FILE_SIZE && is_program(out)) { return true; }
    }
    return false;
}

static bool in_path(char out[DEV_FILE_SIZE]) {
    const char *at = getenv("PATH");
    while (at != NULL && *at != '\0') {
        size_t size = strcspn(at, ":");
        int written = snprintf(out, DEV_FILE_SIZE, "%.*s/lightconed", (int)size, at);
        if (size > 0 && written > 0 && written < DEV_FILE_SIZE && is_program(out)) { return true; }
        at += size;
        at += *at == ':' ? 1 : 0;
    }
    return false;
}

enum status dev_cluster_program(char out[DEV_FILE_SIZE], struct err *err) {
    const char *named = getenv("LIGHTCONED");
    if (named != NULL && named[0] != '\0') {
        if (!is_program(named)) {
            return err_set(err, STATUS_NOT_FOUND, "LIGHTCONED: %.150s is not an executable", named);
        }
        (void)snprintf(out, DEV_FILE_SIZE, "%s", named);
        return STATUS_OK;
    }
    if (beside_us(out) || in_path(out)) { return STATUS_OK; }
    return err_set(
        err, STATUS_NOT_FOUND,
        "cannot find lightconed next to this binary or in PATH; set LIGHTCONED to its path");
}

// --- Wiping

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *walk) {
    (void)status;
    (void)type;
    (void)walk;
    return remove(path);
}

// Links are removed, not followed, and the walk stays on its file system.
static enum status remove_tree(const char *path, struct err *err) {
    if (nftw(path, remove_one, DEV_WIPE_DEPTH, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) != 0 &&
        errno != ENOENT) {
        return err_set(err, STATUS_IO, "%.150s: %s", path, strerror(errno));
    }
    return STATUS_OK;
}

enum status dev_cluster_wipe(struct dev_cluster *self, struct err *err) {
    ASSERT(self->exists);
    char path[DEV_FILE_SIZE];
    for (uint32_t i = 0; i < self->node_count; i++) {
        dev_cluster_path(self, &self->nodes[i], "", path);
        if (remove_tree(path, err) != STATUS_OK) { return STATUS_IO; }
    }
    dev_cluster_certs(self, "", path);
    if (self->secure && remove_tree(path, err) != STATUS_OK) { return STATUS_IO; }
    dev_relay_path(self, "log", path);
    if (self->distance && unlink(path) != 0 && errno != ENOENT) {
        return err_set(err, STATUS_IO, "%.150s: %s", path, strerror(errno));
    }
    (void)unlink(PATH_OF(self, "runner.log"));
    // Backups and keys stay.
    (void)rmdir(PATH_OF(self, "jobs"));
    (void)rmdir(PATH_OF(self, "secrets"));
    // The state file goes last: a wipe that was cut short can be repeated.
    if (unlink(path_of(self, "dev.json", path)) != 0 && errno != ENOENT) {
        return err_set(err, STATUS_IO, "%.150s: %s", path, strerror(errno));
    }
    self->exists = false;
    return STATUS_OK;
}

// --- For other commands

bool dev_cluster_running_addresses(const char *dir, char *out, size_t size) {
    struct dev_cluster cluster;
    size_t used = 0;
    if (dev_cluster_load(&cluster, dir, NULL) != STATUS_OK || !cluster.exists) { return false; }
    for (uint32_t i = 0; i < cluster.node_count; i++) {
        char address[DEV_ADDRESS_SIZE];
        if (dev_cluster_state(&cluster, &cluster.nodes[i], NULL) != DEV_RUNNING) { continue; }
        dev_cluster_rpc_address(&cluster.nodes[i], address);
        int written = snprintf(out + used, size - used, "%s%s", used == 0 ? "" : ",", address);
        if (written < 0 || (size_t)written >= size - used) { break; }
        used += (size_t)written;
    }
    return used > 0;
}
