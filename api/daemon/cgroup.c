// SPDX-License-Identifier: Apache-2.0
// /proc/self/cgroup has the process's path within each hierarchy. /proc/self/mountinfo says where
// the hierarchy is mounted, and which subtree of it: a container often sees only its own.
#include "api/daemon/os.h"
#include "dataplane/base/minmax.h"

#include <ctype.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LINE_SIZE = 3 * PATH_MAX };
static const uint64_t UNLIMITED_MIN = UINT64_C(1) << 62;  // v1 shows no limit as almost 2^63

// One hierarchy's view of a resource.
struct controller {
    const char *name;
    uint64_t (*limit)(const char *dir, bool is_v2);  // of one group
    bool is_v2;
};

static FILE *open_in(const char *dir, const char *name) {
    char path[PATH_MAX];
    return snprintf(path, sizeof(path), "%s/%s", dir, name) < PATH_MAX ? fopen(path, "re") : NULL;
}

static bool read_line(FILE *file, char out[LINE_SIZE]) {
    if (fgets(out, LINE_SIZE, file) == NULL) { return false; }
    out[strcspn(out, "\n")] = '\0';
    return true;
}

// Reads the number on the line that starts with `label`.
static uint64_t read_limit(const char *dir, const char *name, const char *label) {
    uint64_t limit = UINT64_MAX;
    FILE *file = open_in(dir, name);
    if (file == NULL) { return limit; }
    const size_t size = strlen(label);
    for (char line[LINE_SIZE]; read_line(file, line);) {
        if (strncmp(line, label, size) != 0 || !isdigit((unsigned char)line[size])) { continue; }
        char *end = NULL;
        const uint64_t value = strtoull(line + size, &end, 10);
        if (*end == '\0' && value < UNLIMITED_MIN) { limit = value; }
    }
    (void)fclose(file);
    return limit;
}

static uint64_t memory_limit(const char *dir, bool is_v2) {
    if (is_v2) {
        return min_u64(read_limit(dir, "memory.max", ""), read_limit(dir, "memory.high", ""));
    }
    // memory.stat also covers ancestors outside the mount.
    return min_u64(read_limit(dir, "memory.limit_in_bytes", ""),
                   read_limit(dir, "memory.stat", "hierarchical_memory_limit "));
}

// Returns whole cores, rounded up. cpu.max holds "QUOTA PERIOD", where the quota may be "max".
static uint64_t cpu_limit(const char *dir, bool is_v2) {
    uint64_t quota = UINT64_MAX;
    uint64_t period = 0;
    FILE *file = is_v2 ? open_in(dir, "cpu.max") : NULL;
    if (file != NULL) {
        char line[LINE_SIZE];
        if (read_line(file, line)) {
            char *end = NULL;
            quota = strtoull(line, &end, 10);
            period = strtoull(end, NULL, 10);
        }
        (void)fclose(file);
    } else {
        quota = read_limit(dir, "cpu.cfs_quota_us", "");
        period = read_limit(dir, "cpu.cfs_period_us", "");
    }
    if (period == 0 || max_u64(quota, period) >= UNLIMITED_MIN) { return UINT64_MAX; }
    return (quota + period - 1) / period;
}

// Walks from the group up to the mount point, which shows the subtree `root`.
static uint64_t mount_limit(const char *mount, const char *root, const char *group,
                            struct controller controller) {
    uint64_t limit = UINT64_MAX;
    const size_t size = strcmp(root, "/") == 0 ? 0 : strlen(root);
    if (strncmp(group, root, size) != 0) { return limit; }
    const char *below = group + size;
    if ((*below != '/' && *below != '\0') || strncmp(below, "/..", 3) == 0) { return limit; }
    char dir[PATH_MAX];
    if (snprintf(dir, sizeof(dir), "%s%s/", mount, below) >= PATH_MAX) { return limit; }
    for (char *slash; (slash = strrchr(dir + strlen(mount), '/')) != NULL;) {
        *slash = '\0';
        limit = min_u64(limit, controller.limit(dir, controller.is_v2));
    }
    return limit;
}

// Decodes mountinfo's octal escapes in place.
static const char *unescape(char *text) {
    char *to = text;
    for (const char *at = text; *at != '\0'; to++) {
        if (at[0] == '\\' && strspn(at + 1, "01234567") >= 3) {
            *to = (char)((at[1] - '0') * 64 + (at[2] - '0') * 8 + (at[3] - '0'));
            at += 4;
        } else {
            *to = *at++;
        }
    }
    *to = '\0';
    return text;
}

static bool lists(char *list, const char *name) {
    while (list != NULL) {
        if (strcmp(strsep(&list, ", "), name) == 0) { return true; }
    }
    return false;
}

// A line is "ID PARENT DEVICE ROOT MOUNT OPTIONS... - TYPE SOURCE CONTROLLERS".
static uint64_t hierarchy_limit(const char *proc_self, const char *group,
                                struct controller controller) {
    enum { ROOT = 3, MOUNT, FIELD_COUNT };
    uint64_t limit = UINT64_MAX;
    FILE *file = open_in(proc_self, "mountinfo");
    if (file == NULL) { return limit; }
    for (char line[LINE_SIZE]; read_line(file, line);) {
        char *type = strstr(line, controller.is_v2 ? " - cgroup2 " : " - cgroup ");
        if (type == NULL || (!controller.is_v2 && !lists(type, controller.name))) { continue; }
        char *fields[FIELD_COUNT];
        char *rest = line;
        for (size_t i = 0; i < FIELD_COUNT; i++) {
            fields[i] = strsep(&rest, " ");
        }
        if (rest == NULL) { continue; }
        limit = min_u64(
            limit, mount_limit(unescape(fields[MOUNT]), unescape(fields[ROOT]), group, controller));
    }
    (void)fclose(file);
    return limit;
}

// A line is "ID:CONTROLLERS:PATH", without controllers for v2.
static uint64_t process_limit(const char *proc_self, struct controller controller) {
    uint64_t limit = UINT64_MAX;
    FILE *file = open_in(proc_self, "cgroup");
    if (file == NULL) { return limit; }
    for (char line[LINE_SIZE]; read_line(file, line);) {
        char *group = line;
        (void)strsep(&group, ":");
        char *controllers = strsep(&group, ":");
        if (group == NULL) { continue; }
        controller.is_v2 = controllers[0] == '\0';
        if (controller.is_v2 || lists(controllers, controller.name)) {
            limit = min_u64(limit, hierarchy_limit(proc_self, group, controller));
        }
    }
    (void)fclose(file);
    return limit;
}

uint64_t cgroup_memory_limit(const char *proc_self) {
    return process_limit(proc_self, (struct controller){"memory", .limit = memory_limit});
}

uint64_t cgroup_cpu_limit(const char *proc_self) {
    return process_limit(proc_self, (struct controller){"cpu", .limit = cpu_limit});
}
