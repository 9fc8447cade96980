// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/arena.h"
#include "api/toolkit/session/session.h"

#include <inttypes.h>
#include <spawn.h>
#include <string.h>
#include <unistd.h>

static size_t count_of(const char *const *words) {
    size_t count = 0;
    while (words != NULL && words[count] != NULL) {
        count++;
    }
    return count;
}

// Both lists end with NULL, as does the result. The first may be NULL.
static char *const *join(const char *const *first, const char *const *second) {
    const size_t count = count_of(first);
    char **all = arena_alloc(count + count_of(second) + 1, sizeof(*all));
    if (count > 0) { memcpy(all, first, count * sizeof(*all)); }
    memcpy(all + count, second, count_of(second) * sizeof(*all));
    return all;
}

const char *session_address_list(const struct session_addresses *self) {
    const char *list = self->items[0];
    for (uint32_t i = 1; i < self->count; i++) {
        list = arena_format("%s,%s", list, self->items[i]);
    }
    return list;
}

enum status session_spawn(const struct session_addresses *addresses,
                          const struct session_spawn *spawn, pid_t *out, struct err *err) {
    ARENA_SCOPE;
    const char *const globals[] = {"lightcone",
                                   arena_format("--timeout=%" PRIu32 "ms", spawn->timeout_ms),
                                   "--address",
                                   session_address_list(addresses),
                                   addresses->certs != NULL ? "--certs" : NULL,
                                   addresses->certs,
                                   NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    int error = posix_spawn_file_actions_init(&actions) | posix_spawnattr_init(&attributes);
    for (int i = 0; i < 2 && error == 0; i++) {
        error = posix_spawn_file_actions_adddup2(&actions, spawn->outputs[i], STDOUT_FILENO + i);
        if (error == 0 && spawn->inherited[i] != 0) {  // which clears FD_CLOEXEC
            error = posix_spawn_file_actions_adddup2(&actions, spawn->inherited[i],
                                                     spawn->inherited[i]);
        }
    }
    if (error == 0) { error = posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP); }
    if (error == 0) {
        error =
            posix_spawn(out, "/proc/self/exe", &actions, &attributes, join(globals, spawn->words),
                        join(spawn->variables, (const char *const *)environ));
    }
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)posix_spawnattr_destroy(&attributes);
    return error == 0 ? STATUS_OK
                      : err_set(err, STATUS_IO, "cannot run lightcone: %s", strerror(error));
}
