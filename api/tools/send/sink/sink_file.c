// SPDX-License-Identifier: Apache-2.0
// One JSON line per message or event. The file is opened for each batch, so it may be rotated.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/tools/send/sink/line_file.h"
#include "api/tools/send/sink/sink.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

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

static void work(struct sink *sink) {
    struct file *self = (struct file *)sink;
    if (self->count == 0) { return; }
    const int error = line_file_append(self->options.target, buf_slice(&self->lines));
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

static enum status find_last(struct sink *sink, struct slice text, struct buf *out,
                             struct err *err) {
    const char *path = ((struct file *)sink)->options.target;
    const int error = line_file_find_last(path, text, out);
    return error == 0 ? STATUS_OK : err_set(err, STATUS_IO, "%s: %s", path, strerror(error));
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
    self->sink = (struct sink){start, work, destroy, .find_last = find_last, .takes_lines = true};
    self->options = *options;
    buf_init(&self->lines, TEXT_BUF_MAX);
    const int error = line_file_append(options->target, SLICE_EMPTY);
    if (error == 0 || error == EWOULDBLOCK) { return &self->sink; }
    (void)err_set(err, STATUS_IO, "--file: %s: %s", options->target, strerror(error));
    destroy(&self->sink);
    return NULL;
}
