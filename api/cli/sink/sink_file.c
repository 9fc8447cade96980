// SPDX-License-Identifier: Apache-2.0
// JSON lines, appended under a lock and synced. The file is opened for each batch, so it may be
// rotated. A line that a dead sender has left unfinished is cut off: its effect comes again.
// The lock is released before the sync, so that a sender that freezes there holds up no other.
#include "api/cli/base/cli.h"
#include "api/cli/base/json_text.h"
#include "api/cli/base/key.h"
#include "api/cli/base/progress.h"
#include "api/cli/base/text.h"
#include "api/cli/base/wait.h"
#include "api/cli/formats/output.h"
#include "api/cli/sink/sink.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LINE_SIZE_MAX = 32 << 20 };
#define MESSAGE_BEGIN SLICE_LITERAL("{\"topic\":")
#define EVENT_BEGIN   SLICE_LITERAL("{\"kind\":")

struct file {
    struct sink sink;  // first
    struct sink_options options;
    struct buf lines;
    uint32_t count;
    struct parcel *parcels[SINK_PARCELS_MAX];
};

static const char *chars(struct slice text) {
    return text.size > 0 ? (const char *)text.data : "";
}

static void start(struct sink *sink, struct parcel *parcel) {
    struct file *self = (struct file *)sink;
    const struct lc_delivery *delivery = parcel->delivery;
    self->parcels[self->count++] = parcel;
    if (parcel->is_feed) {
        text_add(&self->lines, delivery->payload);
        return;
    }
    json_t *object = json_object();
    json_t *headers = json_object();
    for (uint32_t i = 0; i < delivery->effect.header_count; i++) {
        const struct lc_header *it = &delivery->effect.headers[i];
        (void)json_object_setn_new(headers, chars(it->name), it->name.size,
                                   json_stringn(chars(it->value), it->value.size));
    }
    cli_json_bytes(object, "topic", delivery->effect.topic);
    key_add_json(self->options.cli, object, "key", delivery->key);
    cli_json_bytes(object, "position", delivery->position);
    cli_json_bytes(object, "id", delivery->id);
    cli_json_timestamp(object, "timestamp", delivery->timestamp);
    (void)json_object_set_new(object, "headers", headers);
    cli_json_bytes(object, "payload", delivery->payload);
    (void)json_text_dump(&self->lines, object, JSON_COMPACT);
    text_add_string(&self->lines, "\n");
    json_decref(object);
}

// --- Writing: these return false with errno ---

static bool write_all(int fd, struct slice bytes) {
    for (size_t at = 0; at < bytes.size;) {
        const ssize_t count = write(fd, bytes.data + at, bytes.size - at);
        if (count < 0) { return false; }
        at += (size_t)count;
    }
    return true;
}

static bool may_begin_with(struct slice line, struct slice begin) {
    return slice_has_prefix(line, begin) || slice_has_prefix(begin, line);
}

// A last line of another program is ended, not cut.
static bool end_last_line(int fd, off_t size) {
    char last = '\n';
    if (size > 0 && pread(fd, &last, 1, size - 1) < 0) { return false; }
    if (last == '\n') { return true; }
    const size_t count = size < LINE_SIZE_MAX ? (size_t)size : LINE_SIZE_MAX;
    char *tail = mem_alloc(count);
    const bool whole = pread(fd, tail, count, size - (off_t)count) == (ssize_t)count;
    size_t begin = count;
    while (begin > 0 && tail[begin - 1] != '\n') {
        begin--;
    }
    const struct slice line = slice_make(tail + begin, count - begin);
    json_t *finished = json_loadb(tail + begin, line.size, JSON_ALLOW_NUL, NULL);
    const bool torn = whole && finished == NULL &&
                      (may_begin_with(line, MESSAGE_BEGIN) || may_begin_with(line, EVENT_BEGIN));
    json_decref(finished);
    mem_free(tail);
    return torn ? ftruncate(fd, size - (off_t)line.size) == 0 : write_all(fd, SLICE_LITERAL("\n"));
}

// Returns 0, or the error.
static int append(const struct file *self) {
    const char *path = self->options.target;
    const int fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) { return errno; }
    struct stat about;
    const bool done = flock(fd, LOCK_EX | LOCK_NB) == 0 && fstat(fd, &about) == 0 &&
                      (about.st_size > 0 || output_sync_folder(path)) &&
                      end_last_line(fd, about.st_size) && write_all(fd, buf_slice(&self->lines)) &&
                      flock(fd, LOCK_UN) == 0 && fdatasync(fd) == 0;
    const int error = done ? 0 : errno;
    (void)close(fd);
    return error;
}

static void work(struct sink *sink) {
    struct file *self = (struct file *)sink;
    if (self->count == 0) { return; }
    const int error = append(self);
    const uint64_t waited_ms = (progress_now_ns() - self->parcels[0]->attempt.sent_ns) / 1000000;
    if (error == EWOULDBLOCK && waited_ms < self->options.timeout_ms) {
        wait_pause(SINK_WAIT_MS);
        return;
    }
    const char *reason =
        error == EWOULDBLOCK ? "the file is locked by another process" : strerror(error);
    for (uint32_t i = 0; i < self->count; i++) {
        self->parcels[i]->attempt.result = BREAKER_DELIVERED;
        if (error != 0) { parcel_fail(self->parcels[i], BREAKER_UNREACHABLE, reason); }
    }
    self->count = 0;
    buf_reset(&self->lines);
}

static void destroy(struct sink *sink) {
    buf_deinit(&((struct file *)sink)->lines);
    mem_free(sink);
}

struct sink *sink_file(const struct sink_options *options, struct err *err) {
    struct stat about;
    if (strcmp(options->target, "-") == 0 ||
        (stat(options->target, &about) == 0 && !S_ISREG(about.st_mode))) {
        (void)err_set(err, STATUS_INVALID_ARGUMENT,
                      "--file: %s is not a regular file, so it cannot be synced", options->target);
        return NULL;
    }
    struct file *self = mem_alloc(sizeof(*self));
    self->sink = (struct sink){start, work, destroy, .takes_lines = true};
    self->options = *options;
    buf_init(&self->lines, TEXT_BUF_MAX);
    const int error = append(self);
    if (error == 0 || error == EWOULDBLOCK) { return &self->sink; }
    (void)err_set(err, STATUS_IO, "--file: %s: %s", options->target, strerror(error));
    destroy(&self->sink);
    return NULL;
}
