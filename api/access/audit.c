// SPDX-License-Identifier: Apache-2.0
// One mutex covers the number and the write, so lines stand in the order of their numbers. A line
// leaves by one write(2), before the answer of its call, and is not synced.
//
// Refusals of one user, method, keyspace and reason are one kind. A kind is remembered while its
// refusals continue. Kinds beyond AUDIT_KINDS_MAX share one summary, so a flood writes few lines.
#include "api/access/audit.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/civil.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log_output.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { WORD_SIZE = 256, FIELDS_MAX = 16, LINE_SIZE = 3 * AUDIT_TARGET_SIZE, FILE_MODE = 0640 };

// The details are those of the latest refusal.
struct kind {
    char user[WORD_SIZE];
    char method[WORD_SIZE];
    char keyspace[WORD_SIZE];
    const char *reason;
    bool passed;
    uint64_t token;
    char remote[WORD_SIZE];
    char key[AUDIT_HASH_SIZE];
    uint64_t count;  // of refusals that are not logged yet
    uint64_t since_ns;
};

struct audit {
    char *path;  // NULL = into the log
    char boot[AUDIT_HASH_SIZE];
    pthread_mutex_t mu;  // guards the rest; before the log's
    int fd;
    bool is_torn;  // the file ends in the middle of a line
    uint64_t number;
    uint32_t kind_count;
    struct kind kinds[AUDIT_KINDS_MAX + 1];
};

// --- Lines ---

struct line {
    struct log_field fields[FIELDS_MAX];
    uint32_t count;
};

static void add_text(struct line *self, const char *name, const char *value) {
    if (value != NULL && value[0] != '\0') { self->fields[self->count++] = LOG_STR(name, value); }
}

static void add_number(struct line *self, const char *name, uint64_t value) {
    if (value != 0) { self->fields[self->count++] = LOG_U64(name, value); }
}

static void begin_line(struct audit *self, struct line *out, const struct audit_call *call) {
    *out = (struct line){0};
    add_text(out, "boot", self->boot);
    add_number(out, "n", ++self->number);
    add_text(out, "user", call->user[0] != '\0' ? call->user : "-");
    add_number(out, "token", call->token);
    add_text(out, "remote", call->remote);
    add_text(out, "method", call->method);
}

// Values need no escapes: they are names that were checked, or come from audit_target.
static size_t format_line(const char *event, const struct line *line, char out[LINE_SIZE]) {
    char when[CIVIL_TEXT_SIZE];
    const uint64_t now_us = loop_wall_us();
    size_t size =
        (size_t)snprintf(out, LINE_SIZE, "\nts=%s level=info event=%s",
                         civil_format(now_us < CIVIL_US_MAX ? now_us : CIVIL_US_MAX, when), event);
    for (const struct log_field *it = line->fields; it->type != LOG_FIELD_END; it++) {
        if (it->type == LOG_FIELD_U64) {
            size +=
                (size_t)snprintf(out + size, LINE_SIZE - size, " %s=%" PRIu64, it->key, it->u.u64);
        } else {
            const char *quote = strpbrk(it->u.string, " =") != NULL ? "\"" : "";
            size += (size_t)snprintf(out + size, LINE_SIZE - size, " %s=%s%s%s", it->key, quote,
                                     it->u.string, quote);
        }
        ASSERT(size < LINE_SIZE);
    }
    out[size] = '\n';
    return size + 1;
}

static bool write_line(struct audit *self, const char *event, const struct line *line) {
    if (self->path == NULL) { return log_write_audit(event, line->fields); }
    char text[LINE_SIZE];
    // The newline in front ends a torn line.
    const size_t skipped = self->is_torn ? 0 : 1;
    const size_t size = format_line(event, line, text) - skipped;
    const ssize_t written = write(self->fd, text + skipped, size);
    if (written > 0) { self->is_torn = (size_t)written < size; }
    if (written == (ssize_t)size) { return true; }
    LOG_ERROR("access.audit_lost", LOG_U64("line", self->number), LOG_STR("file", self->path),
              LOG_STR("reason", written < 0 ? strerror(errno) : "partial write"));
    return false;
}

void audit_change(struct audit *self, const struct audit_call *call, const char *target,
                  enum status result) {
    struct line line;
    (void)pthread_mutex_lock(&self->mu);
    begin_line(self, &line, call);
    add_text(&line, "target", target);
    add_text(&line, "result", status_name(result));
    (void)write_line(self, "audit.admin", &line);
    (void)pthread_mutex_unlock(&self->mu);
}

bool audit_access(struct audit *self, const struct audit_access *access) {
    struct line line;
    (void)pthread_mutex_lock(&self->mu);
    begin_line(self, &line, &access->call);
    add_number(&line, "grant", access->grant);
    add_text(&line, "keyspace", access->keyspace);
    add_text(&line, "use", access->use);
    add_text(&line, access->name_field, access->name);
    add_text(&line, "keys", access->keys);
    add_text(&line, "range", access->range);
    const bool is_written = write_line(self, "audit.access", &line);
    (void)pthread_mutex_unlock(&self->mu);
    return is_written;
}

// --- Refusals ---

static void write_kind(struct audit *self, struct kind *kind) {
    const struct audit_call call = {kind->user, kind->token, kind->remote, kind->method};
    struct line line;
    begin_line(self, &line, &call);
    add_text(&line, "keyspace", kind->keyspace);
    add_text(&line, "key", kind->key);
    add_text(&line, "reason", kind->reason);
    add_text(&line, "passed", kind->passed ? "true" : "");
    add_number(&line, "count", kind->count);
    (void)write_line(self, "audit.refused", &line);
    kind->count = 0;
}

static struct kind *find_kind(struct audit *self, const struct kind *wanted) {
    for (struct kind *it = self->kinds; it < self->kinds + self->kind_count; it++) {
        if (it->passed == wanted->passed && strcmp(it->user, wanted->user) == 0 &&
            strcmp(it->method, wanted->method) == 0 && strcmp(it->reason, wanted->reason) == 0 &&
            strcmp(it->keyspace, wanted->keyspace) == 0) {
            return it;
        }
    }
    return NULL;
}

static void copy_word(char out[WORD_SIZE], const char *word) {
    (void)snprintf(out, WORD_SIZE, "%s", word != NULL ? word : "");
}

void audit_refuse(struct audit *self, const struct audit_refusal *refusal, uint64_t now_ns) {
    static const char many[] = "many";
    struct kind latest = {
        .reason = refusal->reason, .passed = refusal->passed, .token = refusal->call.token};
    copy_word(latest.user, refusal->call.user);
    copy_word(latest.method, refusal->call.method);
    copy_word(latest.keyspace, refusal->keyspace);
    copy_word(latest.remote, refusal->call.remote);
    if (refusal->key.size > 0) { audit_hash(refusal->key, latest.key); }
    (void)pthread_mutex_lock(&self->mu);
    struct kind *kind = find_kind(self, &latest);
    if (kind == NULL && self->kind_count >= AUDIT_KINDS_MAX) {
        latest = (struct kind){.reason = many};
        kind = find_kind(self, &latest);
    }
    latest.count = kind != NULL ? kind->count + 1 : 1;
    latest.since_ns = kind != NULL ? kind->since_ns : now_ns;
    if (kind != NULL) {
        *kind = latest;
    } else {
        write_kind(self, &latest);
        self->kinds[self->kind_count++] = latest;
    }
    (void)pthread_mutex_unlock(&self->mu);
}

void audit_tick(struct audit *self, uint64_t now_ns) {
    uint32_t kept = 0;
    (void)pthread_mutex_lock(&self->mu);
    for (struct kind *it = self->kinds; it < self->kinds + self->kind_count; it++) {
        if (now_ns >= it->since_ns + AUDIT_SUM_NS) {
            if (it->count == 0) { continue; }
            write_kind(self, it);
            it->since_ns = now_ns;
        }
        self->kinds[kept++] = *it;
    }
    self->kind_count = kept;
    (void)pthread_mutex_unlock(&self->mu);
}

// --- The file ---

// A pipe whose reader sleeps loses lines, and holds no call up.
static int open_file(const char *path) {
    return open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK, FILE_MODE);
}

enum status audit_create(const char *path, struct audit **out, struct err *err) {
    const bool has_file = path != NULL && path[0] != '\0';
    const int fd = has_file ? open_file(path) : -1;
    if (has_file && fd < 0) {
        return err_set(err, STATUS_IO, "audit.file: cannot open %s: %s", path, strerror(errno));
    }
    struct audit *self = mem_alloc(sizeof(*self));
    const int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    self->path = has_file ? mem_strdup(path) : NULL;
    self->fd = fd;
    (void)snprintf(self->boot, sizeof(self->boot), "%016" PRIx64, loop_entropy());
    *out = self;
    return STATUS_OK;
}

void audit_reopen(struct audit *self) {
    if (self->path == NULL) { return; }
    const int fd = open_file(self->path);
    if (fd < 0) {
        LOG_WARN("access.audit_reopen_failed", LOG_STR("file", self->path),
                 LOG_STR("reason", strerror(errno)));
        return;
    }
    (void)pthread_mutex_lock(&self->mu);
    const int before = self->fd;
    self->fd = fd;
    (void)pthread_mutex_unlock(&self->mu);
    (void)close(before);
}

void audit_destroy(struct audit *self) {
    if (self == NULL) { return; }
    audit_tick(self, UINT64_MAX);
    // The last line of a boot says so: lines that are cut off the end show, too.
    if (self->number > 0) {
        struct line line = {0};
        add_text(&line, "boot", self->boot);
        add_number(&line, "n", ++self->number);
        (void)write_line(self, "audit.closed", &line);
    }
    if (self->fd >= 0) { (void)close(self->fd); }
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self->path);
    mem_free(self);
}
