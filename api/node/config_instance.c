// SPDX-License-Identifier: Apache-2.0
// Several nodes on one host. They share one file, from which each derives its own ports and paths,
// so that no two can collide and a setting is changed in one place. The first node uses the file as
// it is, which lets a host with one node gain more without moving any data.
#include "api/node/config_internal.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PORT_STEP = 10, NAME_SIZE_MAX = 64 };

// Returns the size of the path's directory, with its slash.
static int directory_size(const char *path) {
    const char *slash = strrchr(path, '/');
    return slash != NULL ? (int)(slash - path) + 1 : 0;
}

static void name_own_file(const char *path, const char *name, char out[NODE_CONFIG_PATH_SIZE_MAX]) {
    (void)snprintf(out, NODE_CONFIG_PATH_SIZE_MAX, "%.*snode-%s.yaml", directory_size(path), path,
                   name);
}

bool config__find_own_file(const struct node_config_source *source,
                           char out[NODE_CONFIG_PATH_SIZE_MAX]) {
    name_own_file(source->path, source->instance, out);
    return access(out, F_OK) == 0 || errno != ENOENT;
}

static bool find_data_dir(const char *path, struct stat *out) {
    struct node_config *config = mem_alloc(sizeof(*config));
    struct err err;
    const bool exists =
        node_config_gather(&(struct node_config_source){.path = path}, config, &err) == STATUS_OK &&
        stat(config->data_dir, out) == 0;
    mem_free(config);
    return exists;
}

static bool is_listed(const struct stat *list, uint64_t count, const struct stat *directory) {
    for (uint64_t i = 0; i < count; i++) {
        if (list[i].st_dev == directory->st_dev && list[i].st_ino == directory->st_ino) {
            return true;
        }
    }
    return false;
}

// A host may hold the files of a whole cluster, but has data directories only for its own nodes.
void config__count_host_nodes(const char *path, struct node_config *config) {
    if (config__is_explicit(config, &config->nodes_per_host)) { return; }
    char pattern[NODE_CONFIG_PATH_SIZE_MAX];
    name_own_file(path, "*", pattern);
    glob_t files = {0};
    (void)glob(pattern, GLOB_NOSORT, NULL, &files);
    struct stat *directories = mem_alloc_array(files.gl_pathc + 1, sizeof(*directories));
    (void)stat(config->data_dir, &directories[0]);  // a new node counts too
    uint64_t count = 1;
    for (size_t i = 0; i < files.gl_pathc; i++) {
        count += find_data_dir(files.gl_pathv[i], &directories[count]) &&
                 !is_listed(directories, count, &directories[count]);
    }
    config->nodes_per_host = count;
    mem_free(directories);
    globfree(&files);
}

// Replaces the part of `text` from `at` to `end`, and returns whether the result fits.
static bool splice_text(char *text, size_t size, const char *at, const char *end,
                        const char *with) {
    char result[NODE_CONFIG_PATH_SIZE_MAX];
    const int length =
        snprintf(result, sizeof(result), "%.*s%s%s", (int)(at - text), text, with, end);
    if (length < 0 || (size_t)length >= size) { return false; }
    memcpy(text, result, (size_t)length + 1);
    return true;
}

// Port 0 stays, because it selects a free port. node_config_check rejects a port that is too high.
static bool shift_port(char *address, size_t size, uint64_t number) {
    char *colon = strrchr(address, ':');
    const uint64_t port = colon != NULL ? strtoull(colon + 1, NULL, 10) : 0;
    if (port == 0) { return true; }
    char shifted[NAME_SIZE_MAX];
    (void)snprintf(shifted, sizeof(shifted), ":%" PRIu64, port + (PORT_STEP * (number - 1)));
    return splice_text(address, size, colon, strchr(colon, '\0'), shifted);
}

// /var/lib/lightcone becomes /var/lib/lightcone-nodes/2.
static bool number_directory(char *path, size_t size, uint64_t number) {
    char *end = strchr(path, '\0');
    char *at = end;
    while (at > path && at[-1] == '/') {
        at--;
    }
    char suffix[NAME_SIZE_MAX];
    (void)snprintf(suffix, sizeof(suffix), "-nodes/%" PRIu64, number);
    return splice_text(path, size, at, end, suffix);
}

// audit.log becomes audit-2.log. A device, such as /dev/stdout, is shared.
static bool number_file(char *path, size_t size, uint64_t number) {
    if (path[0] == '\0' || strncmp(path, "/dev/", strlen("/dev/")) == 0) { return true; }
    char *dot = strrchr(path + directory_size(path), '.');
    char *at = dot != NULL ? dot : strchr(path, '\0');
    char suffix[NAME_SIZE_MAX];
    (void)snprintf(suffix, sizeof(suffix), "-%" PRIu64, number);
    return splice_text(path, size, at, at, suffix);
}

static enum status parse_number(const char *name, uint64_t count, uint64_t *out, struct err *err) {
    if (name[0] < '1' || name[0] > '9' || name[strspn(name, "0123456789")] != '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "expected a number from 2 to nodes_per_host, or a file node-%.*s.yaml",
                       NAME_SIZE_MAX, name);
    }
    const uint64_t number = strtoull(name, NULL, 10);
    if (number == 1) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "instances start at 2, because the first node is the unit `lightcone`, "
                       "which runs without --instance");
    }
    if (number > count) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "nodes_per_host is %" PRIu64 ", so no share of the host is left for this "
                       "node; raise it, and restart the host's other nodes",
                       count);
    }
    *out = number;
    return STATUS_OK;
}

enum status config__derive_instance(const char *name, struct node_config *config, struct err *err) {
    uint64_t number = 0;
    const enum status st = parse_number(name, config->nodes_per_host, &number, err);
    if (st != STATUS_OK) { return st; }
    if (config->listen_http[0] == '\0') {
        memcpy(config->listen_http, NODE_CONFIG_HTTP_DEFAULT, sizeof(NODE_CONFIG_HTTP_DEFAULT));
    }
    bool fits = number_directory(config->data_dir, sizeof(config->data_dir), number) &&
                number_file(config->audit_file, sizeof(config->audit_file), number);
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        const struct config__setting *setting = &CONFIG__SETTINGS[i];
        if (setting->type == CONFIG__LISTEN || setting->type == CONFIG__ADDRESS) {
            fits = fits && shift_port((char *)config + setting->offset, setting->max, number);
        }
    }
    if (!fits) { return err_set(err, STATUS_INVALID_ARGUMENT, "a path or address is too long"); }
    return node_config_check(config, err);
}

bool node_config_states_share(const struct node_config *self) {
    return config__is_explicit(self, &self->nodes_per_host) || self->memory_mb != 0;
}
