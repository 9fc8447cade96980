// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/program.h"

#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/wait.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <wordexp.h>

enum { TIMEOUT_MS = 15000, POLL_MS = 20 };

static _Atomic pid_t running;  // the leader of the program's session, which gets no signal of ours

static void kill_running(void) {
    const pid_t pid = running;
    if (pid != 0) { (void)kill(-pid, SIGKILL); }
}

static void kill_at_exit(void) {
    (void)atexit(kill_running);
}

// AWS's tools would send their requests for credentials to the endpoint of the bucket.
static char **child_environment(void) {
    size_t count = 0;
    while (environ[count] != NULL) {
        count++;
    }
    char **kept = mem_alloc_array(count + 1, sizeof(*kept));
    for (size_t i = 0, at = 0; i < count; i++) {
        const struct slice variable = slice_from_string(environ[i]);
        if (!slice_has_prefix(variable, SLICE_LITERAL("AWS_ENDPOINT_URL=")) &&
            !slice_has_prefix(variable, SLICE_LITERAL("LIGHTCONE_TOKEN=")) &&
            !slice_has_prefix(variable, SLICE_LITERAL("LIGHTCONE_TOKEN_FILE="))) {
            kept[at++] = environ[i];
        }
    }
    return kept;
}

// Only a path is shown. Another word may be a token, or a variable that is assigned a secret.
static const char *name_of(char *const *words) {
    return words[0][0] == '/' || words[0][0] == '.' ? words[0] : "the program";
}

// Returns 0 or an errno.
static int spawn(char *const *words, int output, pid_t *out) {
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t signals;
    (void)posix_spawn_file_actions_init(&actions);
    (void)posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    (void)posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    (void)posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    (void)posix_spawnattr_init(&attributes);
    (void)sigemptyset(&signals);
    (void)posix_spawnattr_setsigmask(&attributes, &signals);
    (void)sigaddset(&signals, SIGPIPE);
    (void)posix_spawnattr_setsigdefault(&attributes, &signals);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                                    POSIX_SPAWN_SETSID);
    char **environment = child_environment();
    const int error = posix_spawnp(out, words[0], &actions, &attributes, words, environment);
    mem_free(environment);
    (void)posix_spawnattr_destroy(&attributes);
    (void)posix_spawn_file_actions_destroy(&actions);
    return error;
}

// Appends what is waiting in a nonblocking pipe. Returns false if that is too much.
static bool drain(int fd, struct buf *out) {
    uint8_t chunk[PIPE_BUF];
    for (ssize_t size = 0; (size = read(fd, chunk, sizeof(chunk))) > 0;) {
        if (buf_append(out, slice_make(chunk, (size_t)size)) != STATUS_OK) { return false; }
    }
    return true;
}

// Waits for the process and not for the end of its output, which an agent that it has started may
// keep open.
static enum status collect(pid_t pid, struct buf *out, int fd, struct err *err) {
    const struct wait deadline = wait_start(TIMEOUT_MS, 0);
    int status = 0;
    for (bool has_ended = false; !has_ended;) {
        wait_pause(POLL_MS);
        has_ended = waitpid(pid, &status, WNOHANG) != 0;
        const bool fits = drain(fd, out);
        if (fits && (has_ended || !wait_is_over(&deadline))) { continue; }
        if (!has_ended && kill(-pid, SIGKILL) == 0) { (void)waitpid(pid, NULL, 0); }
        return fits ? err_set(err, STATUS_IO, "it did not finish within %d s", TIMEOUT_MS / 1000)
                    : err_set(err, STATUS_IO, "it printed more than %zu bytes", out->size_max);
    }
    if (status == 0) { return STATUS_OK; }
    return WIFEXITED(status) ? err_set(err, STATUS_IO, "it exited with %d", WEXITSTATUS(status))
                             : err_set(err, STATUS_IO, "it died of signal %d", WTERMSIG(status));
}

static enum status run(char *const *words, struct buf *out, struct err *err) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    int ends[2];
    pid_t pid = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) { return err_set(err, STATUS_IO, "%s", strerror(errno)); }
    (void)fcntl(ends[0], F_SETFL, O_NONBLOCK);
    (void)pthread_once(&once, kill_at_exit);
    interrupt_set_cleanup(INTERRUPT_KILL_CHILD, kill_running);
    const int error = spawn(words, ends[1], &pid);
    running = pid;
    (void)close(ends[1]);
    const enum status st = error != 0 ? err_set(err, STATUS_IO, "cannot run %.100s: %s",
                                                name_of(words), strerror(error))
                                      : collect(pid, out, ends[0], err);
    running = 0;
    (void)close(ends[0]);
    return st;
}

enum status program_run(const char *command, struct buf *out, struct err *err) {
    wordexp_t words = {0};
    const enum status st = wordexp(command, &words, WRDE_NOCMD) == 0 && words.we_wordc > 0
                               ? run(words.we_wordv, out, err)
                               : err_set(err, STATUS_INVALID_ARGUMENT,
                                         "expected a program and its arguments; put pipes, "
                                         "redirections and substitutions into a script");
    wordfree(&words);
    return st;
}
