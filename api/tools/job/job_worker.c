// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/runner.h"
#include "api/tools/job/job.h"
#include "dataplane/base/minmax.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define SAVE_NS   UINT64_C(1000000000)
#define GRACE_NS  UINT64_C(10000000000)  // from SIGTERM to SIGKILL
#define SETTLE_NS UINT64_C(30000000000)  // until an earlier child's problem counts as solved
#define DAY_NS    (ARGS_DAY_US * 1000)
enum { TICK_MS = 100, LINE_SIZE = 4096 };

// --- What the child says

struct child;

struct pipe {
    void (*take)(struct child *self, const char *line);
    int fds[2];
    size_t size;
    char text[LINE_SIZE];
};

struct child {
    struct job_worker *worker;
    pid_t pid;
    struct pipe output;
    struct pipe reports;
    uint64_t alive_ns;  // when all its threads were last alive
    bool is_hung;
    bool has_problem;  // the claim's problem is this child's, not an earlier one's
    bool is_changed;   // since the last save
    char last_words[ERR_MESSAGE_SIZE];
};

static void set_problem(struct child *self, const char *problem) {
    struct job_claim *claim = &self->worker->claim;
    (void)snprintf(claim->problem, sizeof(claim->problem), "%s", problem);
    if (problem[0] == '\0' || claim->failing_since == 0) {
        claim->failing_since = problem[0] != '\0' ? lc_session_token(claim->session.client) : 0;
    }
    self->has_problem = problem[0] != '\0';
    self->is_changed = true;
}

static void take_report(struct child *self, const char *line) {
    struct job_claim *claim = &self->worker->claim;
    const struct slice text = slice_from_string(line);
    char *rest = NULL;
    const uint64_t number = strtoull(line + strcspn(line, " "), &rest, 10);
    if (slice_has_prefix(text, SLICE_LITERAL("problem "))) {
        set_problem(self, line + strlen("problem "));
    } else if (slice_has_prefix(text, SLICE_LITERAL("pin "))) {
        job_claim_add_pin(claim, (struct job_pin){(uint32_t)number, strtoull(rest, NULL, 10)});
    } else if (slice_has_prefix(text, SLICE_LITERAL("alive "))) {
        self->alive_ns = number;
    } else if (number != claim->position) {
        self->worker->advanced |= number > claim->position;
        if (number > claim->position && !self->has_problem) { set_problem(self, ""); }
        claim->position = number;
        self->is_changed = true;
    }
}

// An error begins with the command's name, and its hint follows on an indented line.
static void take_output(struct child *self, const char *line) {
    const bool is_error = slice_has_prefix(slice_from_string(line), SLICE_LITERAL("lightcone "));
    const char *colon = is_error ? strstr(line, ": ") : NULL;
    const size_t size = line[0] == ' ' ? strlen(self->last_words) : 0;
    const char *text = colon != NULL ? colon + 2 : line + strspn(line, " ");
    const size_t room = sizeof(self->last_words) - size;
    const int length = snprintf(self->last_words + size, room, "%s%s", size > 0 ? "; " : "", text);
    if (size > 0 && (size_t)length >= room) { self->last_words[size] = '\0'; }  // no partial hint
    // The runner repeats a known problem at its own pace.
    const bool is_known =
        (is_error || size > 0) && slice_has_prefix(slice_from_string(self->worker->claim.problem),
                                                   slice_from_string(self->last_words));
    if (!is_known) {
        cli_warn_always(self->worker->cli, "job %s: %s", self->worker->job->name, line);
    }
}

// Returns whether it has read anything. A line that fills the buffer is cut there.
static bool drain(struct child *self, struct pipe *pipe) {
    const ssize_t size = read(pipe->fds[0], pipe->text + pipe->size, LINE_SIZE - 1 - pipe->size);
    if (size <= 0) { return false; }
    pipe->size += (size_t)size;
    if (pipe->size == LINE_SIZE - 1 && memchr(pipe->text, '\n', pipe->size) == NULL) {
        pipe->text[pipe->size++] = '\n';
    }
    for (char *end; (end = memchr(pipe->text, '\n', pipe->size)) != NULL;) {
        *end++ = '\0';
        pipe->take(self, pipe->text);
        pipe->size -= (size_t)(end - pipe->text);
        memmove(pipe->text, end, pipe->size);
    }
    return true;
}

// --- Its life

static bool may_write(const struct args *args, const Lightcone__V1__JobSpec *spec) {
    const char *root = args_text(args, "write-dir");
    const char *path = arena_format("%s/", spec->destination);
    if (root == NULL || proto_job_destination(spec) != PROTO_JOB_PATH) { return true; }
    const size_t size = strlen(root);
    return size > 0 && strncmp(path, root, size) == 0 &&
           (root[size - 1] == '/' || path[size] == '/') && strstr(path, "/../") == NULL;
}

static enum status start(struct child *self, struct err *err) {
    ARENA_SCOPE;
    const struct job_worker *worker = self->worker;
    const struct args *args = &worker->cli->args;
    if (proto_job_check(worker->job->spec, err) != STATUS_OK) { return err->status; }
    if (!may_write(args, worker->job->spec)) {
        return err_set(err, STATUS_PERMISSION_DENIED, "this runner writes only below %s",
                       args_text(args, "write-dir"));
    }
    if (pipe2(self->output.fds, O_CLOEXEC) != 0 || pipe2(self->reports.fds, O_CLOEXEC) != 0 ||
        fcntl(self->output.fds[0], F_SETFL, O_NONBLOCK) != 0 ||
        fcntl(self->reports.fds[0], F_SETFL, O_NONBLOCK) != 0) {
        return err_set(err, STATUS_IO, "cannot create a pipe: %s", strerror(errno));
    }
    const int lost = lc_lock_lost_fd(worker->claim.lock);
    const struct session_spawn spawn = {
        .words = job_command(worker->job, args_text(args, "secrets"), worker->claim.position),
        .variables =
            (const char *const[]){
                arena_format("LIGHTCONE_FENCE=%" PRIu64, lc_lock_token(worker->claim.lock)),
                arena_format(RUNNER_KEYSPACE_VARIABLE "=%" PRIu32, worker->job->keyspace_id),
                arena_format(RUNNER_JOB_VARIABLE "=%" PRIu64, worker->job->id),
                arena_format(RUNNER_REGION_VARIABLE "=%s", job_runner_region(args)),
                arena_format(RUNNER_PIPE_VARIABLE "=%d", self->reports.fds[1]),
                arena_format(RUNNER_LOCK_VARIABLE "=%d", lost), NULL},
        .timeout_ms = worker->cli->timeout_ms,
        .outputs = {self->output.fds[1], self->output.fds[1]},
        .inherited = {self->reports.fds[1], lost}};
    return session_spawn(worker->cli->session->addresses, &spawn, &self->pid, err);
}

// The doubling lets a very slow system call finish in the end.
static bool has_hung(const struct child *self) {
    struct job_worker *worker = self->worker;
    const uint64_t now_ns = progress_now_ns();
    const uint64_t timeout_ns = args_number(&worker->cli->args, "hang-timeout") * 1000;
    if (now_ns > worker->hang_ns + DAY_NS) { worker->hang_count = 0; }
    if (now_ns < self->alive_ns + (timeout_ns << worker->hang_count)) { return false; }
    worker->hang_count++;
    worker->hang_ns = now_ns;
    return true;
}

// Returns the child's wait status. A child that is stopped or hung is killed. The kernel may delay
// its end indefinitely, but lets it do nothing more, so it is then left behind.
static int supervise(struct child *self) {
    struct job_worker *worker = self->worker;
    struct pollfd fds[] = {{.fd = self->output.fds[0], .events = POLLIN},
                           {.fd = self->reports.fds[0], .events = POLLIN}};
    const uint64_t settled_ns = progress_now_ns() + SETTLE_NS;
    uint64_t save_ns = 0;
    uint64_t kill_ns = UINT64_MAX;
    self->alive_ns = progress_now_ns();
    for (;;) {
        int how = 0;
        const bool has_changed = waitpid(self->pid, &how, WNOHANG | WUNTRACED) != 0;
        const bool is_stopped = has_changed && WIFSTOPPED(how);
        const bool was_idle = !drain(self, &self->reports) && !drain(self, &self->output);
        if (has_changed && !is_stopped) { return how; }
        if (worker->claim.problem[0] != '\0' && !self->has_problem &&
            progress_now_ns() > settled_ns) {
            set_problem(self, "");
        }
        if (worker->stopping && kill_ns == UINT64_MAX) {
            (void)kill(self->pid, SIGTERM);
            kill_ns = progress_now_ns() + GRACE_NS;
        }
        self->is_hung = self->is_hung || has_hung(self);
        if (is_stopped || self->is_hung || worker->is_evicted ||
            !lc_lock_held(worker->claim.lock, NULL)) {
            kill_ns = min_u64(kill_ns, progress_now_ns());
        }
        if (progress_now_ns() >= kill_ns) {
            (void)kill(self->pid, SIGKILL);
            if (progress_now_ns() > kill_ns + GRACE_NS) { return W_EXITCODE(0, SIGKILL); }
        } else if ((self->is_changed || worker->claim.pins_changed) &&
                   progress_now_ns() >= save_ns) {
            self->is_changed = job_claim_save(&worker->claim, &(struct err){0}) != STATUS_OK;
            save_ns = progress_now_ns() + SAVE_NS;
        }
        if (was_idle) { (void)poll(fds, 2, TICK_MS); }
    }
}

static void note_end(struct child *self, int how) {
    struct job_worker *worker = self->worker;
    while (drain(self, &self->output) || drain(self, &self->reports)) {}
    if (worker->stopping || worker->is_evicted) { return; }
    if (!lc_lock_held(worker->claim.lock, &worker->err)) {
        err_wrap(&worker->err, "the lock was lost");
    } else if (self->is_hung) {
        (void)err_set(&worker->err, STATUS_IO, "the command was unresponsive, and was killed");
    } else if (WIFSIGNALED(how)) {
        (void)err_set(&worker->err, STATUS_IO, "the command was terminated by signal %d",
                      WTERMSIG(how));
    } else {
        (void)err_set(&worker->err, STATUS_IO, "%s",
                      self->last_words[0] != '\0' ? self->last_words : "the command has exited");
    }
}

void *job_worker_run(void *ctx) {
    struct job_worker *worker = ctx;
    struct child self = {worker, .output = {take_output, .fds = {-1, -1}},
                         .reports = {take_report, .fds = {-1, -1}}};
    worker->advanced = false;
    worker->err = (struct err){0};
    if (start(&self, &worker->err) == STATUS_OK) { note_end(&self, supervise(&self)); }
    if (worker->err.status != STATUS_OK) { set_problem(&self, worker->err.message); }
    (void)!job_claim_save(&worker->claim, &(struct err){0});
    job_claim_release(&worker->claim);
    // The next command needs a higher fencing token, so the lock cannot simply be kept.
    if (worker->restarts && job_claim_take(&worker->claim, 0, &(struct err){0}) != STATUS_OK) {
        job_claim_release(&worker->claim);
    }
    for (size_t i = 0; i < 2; i++) {
        if (self.output.fds[i] >= 0) { (void)close(self.output.fds[i]); }
        if (self.reports.fds[i] >= 0) { (void)close(self.reports.fds[i]); }
    }
    worker->done = true;
    return NULL;
}

const char *job_runner_region(const struct args *args) {
    const char *region =
        args_has(args, "region") ? args_text(args, "region") : getenv("LIGHTCONE_REGION");
    return region != NULL ? region : "";
}
