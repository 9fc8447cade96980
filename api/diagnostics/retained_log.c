// SPDX-License-Identifier: Apache-2.0
// The thread that moves lines from the buffer to the files also serves reads, so a page sees each
// line in exactly one of the two. Code that holds the mutex must not log or assert: both paths lead
// back here.
#include "api/diagnostics/diagnostics.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/obs/log_output.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// --- Lines that are waiting to be written ---
// The buffer holds complete lines, and never allocates or blocks. When it is full, a
// `log.lines_lost` line replaces the oldest unclaimed ones, so every line is either present or
// counted. Claimed bytes never move.
// The newest lines are kept because a report can still read them while the disk is failing.

enum { LOG_BUFFER_SIZE = 512 << 10, LOG_BUFFER_CLAIM_SIZE_MAX = 64 << 10 };

struct log_buffer {
    size_t size;
    size_t claimed_size;
    char text[LOG_BUFFER_SIZE];
};

enum {
    DROP_SIZE = LOG_BUFFER_SIZE / 4,
    STAMP_SIZE_MAX = 80,
    COUNT_SIZE_MAX = 20,
    TAIL_SIZE_MAX = 32,
};
static const char LOST[] = " level=warn event=log.lines_lost count=";

// Returns the size of the `ts` and `hlc` fields.
static size_t stamp_size(struct slice line) {
    const uint8_t *level =
        memmem(line.data, min_u64(line.size, STAMP_SIZE_MAX), " level=", strlen(" level="));
    return level != NULL ? (size_t)(level - line.data) : 0;
}

// Returns the newline, preceded by the `skew_ms` field if there is one.
static struct slice line_tail(struct slice line) {
    const uint8_t *end = line.data + line.size;
    const size_t window = min_u64(line.size, TAIL_SIZE_MAX);
    const uint8_t *skew = memmem(end - window, window, " skew_ms=", strlen(" skew_ms="));
    if (skew == NULL || memchr(skew, '"', (size_t)(end - skew)) != NULL) { skew = end - 1; }
    return slice_make(skew, (size_t)(end - skew));
}

static uint64_t lines_represented(struct slice line) {
    const size_t stamp = stamp_size(line);
    const struct slice rest = slice_make(line.data + stamp, line.size - stamp);
    if (!slice_has_prefix(rest, SLICE_LITERAL(LOST))) { return 1; }
    return strtoull((const char *)rest.data + strlen(LOST), NULL, 10);
}

// The marker takes the time of the last dropped line, which is where the gap ends.
static void drop_oldest(struct log_buffer *self) {
    char *const start = self->text + self->claimed_size;
    const char *const end = self->text + self->size;
    const char *kept = start;
    struct slice line;
    uint64_t count = 0;
    do {
        const char *newline = memchr(kept, '\n', (size_t)(end - kept));
        line = slice_make(kept, (size_t)(newline + 1 - kept));
        count += lines_represented(line);
        kept += line.size;
    } while (kept - start < DROP_SIZE);
    const struct slice tail = line_tail(line);
    char marker[STAMP_SIZE_MAX + sizeof(LOST) + COUNT_SIZE_MAX + TAIL_SIZE_MAX];
    const size_t size = (size_t)snprintf(marker, sizeof(marker), "%.*s%s%" PRIu64 "%.*s",
                                         (int)stamp_size(line), (const char *)line.data, LOST,
                                         count, (int)tail.size, (const char *)tail.data);
    memcpy(start, marker, size);
    memmove(start + size, kept, (size_t)(end - kept));
    self->size -= (size_t)(kept - start) - size;
}

// `line` ends in its only newline, and has at most LOG_LINE_SIZE_MAX bytes.
static void log_buffer_add(struct log_buffer *self, struct slice line) {
    if (line.size > LOG_BUFFER_SIZE - self->size) { drop_oldest(self); }
    memcpy(self->text + self->size, line.data, line.size);
    self->size += line.size;
}

// Returns the oldest lines. They stay in the buffer, and valid, until log_buffer_release.
static struct slice log_buffer_claim(struct log_buffer *self) {
    const char *last = memrchr(self->text, '\n', min_u64(self->size, LOG_BUFFER_CLAIM_SIZE_MAX));
    self->claimed_size = last != NULL ? (size_t)(last + 1 - self->text) : 0;
    return slice_make(self->text, self->claimed_size);
}

// Ends the claim, and removes the lines in its first `written_size` bytes.
static void log_buffer_release(struct log_buffer *self, size_t written_size) {
    self->size -= written_size;
    memmove(self->text, self->text + written_size, self->size);
    self->claimed_size = 0;
}

// --- The log ---

enum {
    BATCH_NS = 50000000,
    RETRY_NS = 1000000000,
    FATAL_WAIT_NS = 200000000,
    STOP_WAIT_NS = 1000000000,
};

// Lives on the stack of retained_log_read.
struct request {
    uint64_t cursor;
    struct log_page *page;
    bool accepted;
    bool done;
};

struct retained_log {
    struct log_files files;
    pthread_t thread;
    bool has_thread;
    pthread_mutex_t mu;  // guards the fields below
    pthread_cond_t changed;
    bool running;
    bool stopping;
    bool failing;
    uint64_t write_due_ns;
    struct request *request;  // NULL = none, or its caller has timed out
    struct log_buffer buffer;
};

// Returns false at the deadline.
static bool wait_until(struct retained_log *self, uint64_t deadline_ns) {
    const struct timespec until = system_timespec(deadline_ns);
    return pthread_cond_clockwait(&self->changed, &self->mu, CLOCK_MONOTONIC, &until) == 0;
}

static void page_init(struct log_page *page) {
    *page = (struct log_page){0};
    buf_init(&page->lines, LOG_FILES_PAGE_SIZE + LOG_BUFFER_SIZE);
    if (buf_reserve(&page->lines, page->lines.size_max) != STATUS_OK) {
        FATAL("out of memory reading the retained log");
    }
}

static void add_unwritten(const struct retained_log *self, struct log_page *page) {
    memcpy(page->lines.data + page->lines.size, self->buffer.text, self->buffer.size);
    buf_filled(&page->lines, self->buffer.size);
}

// --- The thread. These functions hold the mutex, except during I/O.

static void serve_read(struct retained_log *self) {
    const uint64_t cursor = self->request->cursor;
    self->request->accepted = true;
    (void)pthread_mutex_unlock(&self->mu);
    struct log_page page;
    page_init(&page);
    log_files_read(&self->files, cursor, &page);
    (void)pthread_mutex_lock(&self->mu);
    struct request *request = self->request;
    if (request == NULL || !request->accepted) {
        buf_deinit(&page.lines);
        return;
    }
    if (page.next_cursor == 0) { add_unwritten(self, &page); }
    buf_deinit(&request->page->lines);
    *request->page = page;
    request->done = true;
    self->request = NULL;
    (void)pthread_cond_broadcast(&self->changed);
}

static void write_batch(struct retained_log *self) {
    const struct slice lines = log_buffer_claim(&self->buffer);
    const bool has_backlog = lines.size < self->buffer.size;
    const bool was_failing = self->failing;
    (void)pthread_mutex_unlock(&self->mu);
    struct err err = {0};
    size_t size = 0;
    const bool failing = log_files_append(&self->files, lines, &size, &err) != STATUS_OK;
    if (failing && !was_failing) { LOG_WARN("log.retain_failed", LOG_STR("why", err.message)); }
    (void)pthread_mutex_lock(&self->mu);
    log_buffer_release(&self->buffer, size);
    self->failing = failing;
    if (failing || !has_backlog) {
        self->write_due_ns = system_time_ns(CLOCK_MONOTONIC) + (failing ? RETRY_NS : BATCH_NS);
    }
}

static void *run(void *log) {
    struct retained_log *self = log;
    (void)pthread_setname_np(pthread_self(), "retained-log");
    (void)pthread_mutex_lock(&self->mu);
    while (!self->stopping) {
        if (self->buffer.size > 0 && system_time_ns(CLOCK_MONOTONIC) >= self->write_due_ns) {
            write_batch(self);
            if (self->request != NULL) { serve_read(self); }  // a backlog must not starve reads
        } else if (self->request != NULL) {
            serve_read(self);
        } else if (self->buffer.size > 0) {
            (void)wait_until(self, self->write_due_ns);
        } else {
            (void)pthread_cond_wait(&self->changed, &self->mu);
        }
    }
    while (self->buffer.size > 0) {
        write_batch(self);
        if (self->failing) { break; }
    }
    self->running = false;
    (void)pthread_cond_broadcast(&self->changed);
    (void)pthread_mutex_unlock(&self->mu);
    return NULL;
}

// --- Other threads

struct retained_log *retained_log_create(uint64_t size_max) {
    struct retained_log *self = mem_alloc(sizeof(*self));
    self->files = (struct log_files){.data_dir_fd = -1, .size_max = size_max};
    int error = pthread_mutex_init(&self->mu, NULL);
    error |= pthread_cond_init(&self->changed, NULL);
    ASSERT(error == 0);
    return self;
}

void retained_log_start(struct retained_log *self, const char *data_dir) {
    ASSERT(!self->has_thread);
    if (self->files.size_max == 0) { return; }
    self->files.data_dir_fd = open(data_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int error = self->files.data_dir_fd < 0 ? errno : 0;
    (void)pthread_mutex_lock(&self->mu);
    if (error == 0) { error = pthread_create(&self->thread, NULL, run, self); }
    self->has_thread = error == 0;
    self->running = error == 0;
    (void)pthread_mutex_unlock(&self->mu);
    if (error != 0) { LOG_WARN("log.retain_failed", LOG_STR("why", strerrordesc_np(error))); }
}

// Returns whether the thread has finished.
static bool stop(struct retained_log *self, uint64_t timeout_ns) {
    const uint64_t deadline_ns = system_time_ns(CLOCK_MONOTONIC) + timeout_ns;
    (void)pthread_mutex_lock(&self->mu);
    self->stopping = true;
    (void)pthread_cond_broadcast(&self->changed);
    while (self->running && wait_until(self, deadline_ns)) {}
    const bool finished = !self->running;
    (void)pthread_mutex_unlock(&self->mu);
    return finished;
}

void retained_log_destroy(struct retained_log *self) {
    if (!stop(self, STOP_WAIT_NS)) {
        (void)pthread_detach(self->thread);
        return;
    }
    if (self->has_thread) { (void)pthread_join(self->thread, NULL); }
    if (self->files.data_dir_fd >= 0) { (void)close(self->files.data_dir_fd); }
    (void)pthread_cond_destroy(&self->changed);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

void retained_log_add(void *log, enum log_level level, const char *line, size_t size) {
    struct retained_log *self = log;
    (void)level;
    (void)pthread_mutex_lock(&self->mu);
    if (self->buffer.size == 0) { (void)pthread_cond_broadcast(&self->changed); }
    log_buffer_add(&self->buffer, slice_make(line, size));
    (void)pthread_mutex_unlock(&self->mu);
}

// This avoids the logger's mutex, which the failing thread may hold.
void retained_log_fatal(void *log, const char *reason) {
    const struct log_field fields[] = {LOG_STR("why", reason), {.type = LOG_FIELD_END}};
    char line[LOG_LINE_SIZE_MAX];
    const size_t size = log_format(LOG_LEVEL_ERROR, "node.fatal", fields, line);
    retained_log_add(log, LOG_LEVEL_ERROR, line, size);
    (void)stop(log, FATAL_WAIT_NS);
}

void retained_log_add_last(const struct retained_log *self, struct slice line) {
    log_files_append_last(&self->files, line);
}

void retained_log_read(struct retained_log *self, uint64_t cursor, uint64_t timeout_ns,
                       struct log_page *out) {
    const uint64_t deadline_ns = system_time_ns(CLOCK_MONOTONIC) + timeout_ns;
    struct request request = {.cursor = cursor, .page = out};
    page_init(out);
    (void)pthread_mutex_lock(&self->mu);
    while (self->running && !request.done) {
        if (self->request == NULL) {
            self->request = &request;
            (void)pthread_cond_broadcast(&self->changed);
        }
        if (!wait_until(self, deadline_ns)) { break; }
    }
    if (self->request == &request) {
        self->request = NULL;
        (void)pthread_cond_broadcast(&self->changed);
    }
    if (!request.done) { add_unwritten(self, out); }
    (void)pthread_mutex_unlock(&self->mu);
    if (request.done || self->files.size_max == 0) { return; }
    out->skipped = true;
    (void)err_set(&out->disk_error, STATUS_IO, "the disk is not responding");
}
