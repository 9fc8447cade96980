// SPDX-License-Identifier: Apache-2.0
// Runs a `credential_process` without a shell, which the container image lacks. Its standard error
// is ours, so the provider explains its own failures.
#include "api/cli/backup/store/s3_internal.h"
#include "api/cli/base/interrupt.h"
#include "api/cli/base/json_text.h"
#include "api/cli/base/moment.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <wordexp.h>

enum { TIMEOUT_S = 15, POLL_MS = 20, OUTPUT_SIZE_MAX = 64 << 10, EARLY_S = 300, RETRY_S = 10 };

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t finished;
    char *command;  // with `endpoint`, those of the first store
    char *endpoint;
    bool is_running;
    json_t *credentials;  // may be NULL
    uint64_t serial;
    struct err failure;  // of the last run
    uint64_t due_ns;
    uint64_t refusals_ignored_until_ns;
} cache = {.mutex = PTHREAD_MUTEX_INITIALIZER, .finished = PTHREAD_COND_INITIALIZER};

// --- One run

static _Atomic pid_t running;  // the leader of the program's session, which gets no signal of ours

static void kill_running(void) {
    const pid_t pid = running;
    if (pid != 0) { (void)kill(-pid, SIGKILL); }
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
            !slice_has_prefix(variable, SLICE_LITERAL("LIGHTCONE_TOKEN="))) {
            kept[at++] = environ[i];
        }
    }
    return kept;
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
    const uint64_t deadline_ns = system_time_ns(CLOCK_MONOTONIC) + TIMEOUT_S * S3_SECOND_NS;
    int status = 0;
    for (bool has_ended = false; !has_ended;) {
        system_sleep_ns(POLL_MS * S3_SECOND_NS / 1000);
        has_ended = waitpid(pid, &status, WNOHANG) != 0;
        const bool fits = drain(fd, out);
        if (fits && (has_ended || system_time_ns(CLOCK_MONOTONIC) < deadline_ns)) { continue; }
        if (!has_ended && kill(-pid, SIGKILL) == 0) { (void)waitpid(pid, NULL, 0); }
        return fits ? err_set(err, STATUS_IO, "it did not finish within %d s", TIMEOUT_S)
                    : err_set(err, STATUS_IO, "it printed more than %d bytes", OUTPUT_SIZE_MAX);
    }
    if (status == 0) { return STATUS_OK; }
    return WIFEXITED(status) ? err_set(err, STATUS_IO, "it exited with %d", WEXITSTATUS(status))
                             : err_set(err, STATUS_IO, "it died of signal %d", WTERMSIG(status));
}

static enum status run(char *const *words, struct buf *out, struct err *err) {
    int ends[2];
    pid_t pid = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) { return err_set(err, STATUS_IO, "%s", strerror(errno)); }
    (void)fcntl(ends[0], F_SETFL, O_NONBLOCK);
    interrupt_set_cleanup(INTERRUPT_KILL_CHILD, kill_running);
    const int error = spawn(words, ends[1], &pid);
    running = pid;
    (void)close(ends[1]);
    const enum status st =
        error != 0 ? err_set(err, STATUS_IO, "cannot run %.100s: %s", words[0], strerror(error))
                   : collect(pid, out, ends[0], err);
    running = 0;
    (void)close(ends[0]);
    return st;
}

// Finds when to renew them. The messages quote nothing, because the output holds secrets.
static enum status check(const json_t *credentials, uint64_t *out_due_ns, struct err *err) {
    if (json_integer_value(json_object_get(credentials, "Version")) != 1 ||
        json_text_member(credentials, "AccessKeyId")[0] == '\0' ||
        json_text_member(credentials, "SecretAccessKey")[0] == '\0') {
        return err_set(err, STATUS_IO,
                       "it must print JSON with \"Version\": 1, AccessKeyId and SecretAccessKey");
    }
    const char *expiration = json_text_member(credentials, "Expiration");
    struct hlc_ts expires = HLC_ZERO;
    if (expiration[0] != '\0' && moment_parse(expiration, 0, &expires.v, NULL) != STATUS_OK) {
        return err_set(err, STATUS_IO, "Expiration must be a time such as 2027-01-04T12:00:00Z");
    }
    // A provider with its own cache returns the same credentials until shortly before they expire.
    const uint64_t now_ns = system_time_ns(CLOCK_REALTIME);
    const uint64_t left_ns = max_u64(hlc_wall_us(expires) * 1000, now_ns) - now_ns;
    const uint64_t wait_ns = left_ns - min_u64(left_ns / 2, EARLY_S * S3_SECOND_NS);
    *out_due_ns = expires.v == 0 ? UINT64_MAX
                                 : system_time_ns(CLOCK_MONOTONIC) + max_u64(wait_ns, S3_SECOND_NS);
    return STATUS_OK;
}

// Returns NULL after an error.
static json_t *fetch(const char *command, uint64_t *out_due_ns, struct err *err) {
    wordexp_t words = {0};
    struct buf output;
    buf_init(&output, OUTPUT_SIZE_MAX);
    const enum status st = wordexp(command, &words, WRDE_NOCMD) == 0 && words.we_wordc > 0
                               ? run(words.we_wordv, &output, err)
                               : err_set(err, STATUS_INVALID_ARGUMENT,
                                         "expected a program and its arguments; put pipes, "
                                         "redirections and substitutions into a script");
    json_t *credentials = json_loadb((const char *)output.data, output.size, 0, NULL);
    wordfree(&words);
    buf_deinit(&output);
    if (st == STATUS_OK && check(credentials, out_due_ns, err) == STATUS_OK) { return credentials; }
    *out_due_ns = system_time_ns(CLOCK_MONOTONIC) + RETRY_S * S3_SECOND_NS;
    json_decref(credentials);
    return NULL;
}

// --- The cache. These are called with its mutex.

static bool is_refused(const char *key) {
    return key != NULL && strcmp(key, json_text_member(cache.credentials, "AccessKeyId")) == 0;
}

static void refresh(const char *command) {
    struct err failure = {0};
    uint64_t due_ns = 0;
    cache.is_running = true;
    (void)pthread_mutex_unlock(&cache.mutex);
    json_t *fresh = fetch(command, &due_ns, &failure);
    (void)pthread_mutex_lock(&cache.mutex);
    if (fresh != NULL) {
        json_decref(cache.credentials);
        cache.credentials = fresh;
        cache.serial++;
    }
    cache.failure = failure;
    cache.due_ns = due_ns;
    cache.is_running = false;
    (void)pthread_cond_broadcast(&cache.finished);
}

// One account's token must never go to another's endpoint.
static bool claim(const char *command, const char *endpoint) {
    if (cache.command == NULL) {
        cache.command = mem_strdup(command);
        cache.endpoint = mem_strdup(endpoint);
        (void)atexit(kill_running);
    }
    return strcmp(cache.command, command) == 0 && strcmp(cache.endpoint, endpoint) == 0;
}

enum status s3_process_credentials(const char *command, const char *endpoint,
                                   struct s3_credentials *latest, const char *refused,
                                   struct err *err) {
    (void)pthread_mutex_lock(&cache.mutex);
    if (!claim(command, endpoint)) {
        (void)pthread_mutex_unlock(&cache.mutex);
        return err_set(err, STATUS_UNAUTHENTICATED,
                       "--s3-config now names another endpoint or credential_process: restart the "
                       "command");
    }
    while (cache.is_running && (cache.credentials == NULL || is_refused(refused))) {
        (void)pthread_cond_wait(&cache.finished, &cache.mutex);
    }
    const uint64_t now_ns = system_time_ns(CLOCK_MONOTONIC);
    const bool is_early = is_refused(refused) && now_ns >= cache.refusals_ignored_until_ns;
    const bool runs = !cache.is_running && (is_early || now_ns >= cache.due_ns);
    if (runs) { refresh(command); }
    if (is_early || (runs && cache.failure.status != STATUS_OK)) {
        cache.refusals_ignored_until_ns = system_time_ns(CLOCK_MONOTONIC) + RETRY_S * S3_SECOND_NS;
    }
    if (cache.serial > latest->serial) {
        *latest = (struct s3_credentials){cache.serial, json_deep_copy(cache.credentials)};
    }
    const enum status st = cache.failure.status;
    if (st != STATUS_OK) {
        (void)err_set(err, st, "credential_process: %s", cache.failure.message);
    }
    (void)pthread_mutex_unlock(&cache.mutex);
    return st;
}
