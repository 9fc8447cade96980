// SPDX-License-Identifier: Apache-2.0
// Splits a file into the streams of its nodes. Tools that combine logs put a prefix before each
// line, so each prefix is a channel. A channel holds lines back until the next line that names its
// node and, after a start, until it is known whether that node's clock was wrong.
#include "api/toolkit/formats/input.h"
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/checksum.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

// --- Splits a row of a CSV download from a log service.
// RFC 4180, except that a field cannot span lines: no log line does.
// Invariants: only well-formed rows are accepted, so JSON and HTML are not mistaken for one.

enum { REPORT_CSV_FIELDS_MAX = 256 };

struct report_csv {
    struct buf text;  // the caller initializes it
    uint32_t count;
    struct slice fields[REPORT_CSV_FIELDS_MAX];  // without quoting
};

// Removes the field's quoting in place, and moves `at` to the comma or the end.
static bool take_field(uint8_t *data, size_t size, size_t *at, struct slice *out) {
    const size_t start = *at;
    const bool quoted = start < size && data[start] == '"';
    size_t end = start;
    size_t i = start + quoted;
    for (; i < size && (quoted || data[i] != ','); i++) {
        if (data[i] == '"' && !quoted) { return false; }
        if (data[i] == '"' && (i + 1 == size || data[i + 1] != '"')) { break; }
        i += data[i] == '"';
        data[end++] = data[i];
    }
    if (quoted && i == size) { return false; }
    *at = i + quoted;
    *out = slice_make(data + start, end - start);
    return *at == size || data[*at] == ',';
}

// Returns false unless the line is a row of at least one field.
static bool report_csv_split(struct report_csv *self, struct slice line) {
    if (line.size > 0 && line.data[line.size - 1] == '\r') { line.size--; }
    buf_reset(&self->text);
    self->count = 0;
    if (line.size == 0 || buf_append(&self->text, line) != STATUS_OK) { return false; }
    for (size_t at = 0; at <= line.size; at++) {
        if (self->count == REPORT_CSV_FIELDS_MAX ||
            !take_field(self->text.data, line.size, &at, &self->fields[self->count++])) {
            return false;
        }
    }
    return true;
}

// --- Log input

enum {
    CHANNELS_MAX = 128,
    HELD_SIZE_MAX = 256 << 10,
    LINE_SIZE_MAX = 64 << 10,
    TAR_MAGIC_OFFSET = 257
};

struct channel {
    uint64_t key;
    struct report_stream stream;
    int64_t time;  // of the previous line
    bool identified;
    bool starting;
    bool interleaved;  // the lines of several nodes alternate without a prefix
    struct buf held;
};

struct reader {
    struct report *report;
    const struct report_source *source;
    uint64_t parsed;
    uint64_t skipped;
    uint64_t anonymous;
    uint64_t backward;  // lines older than the previous one of their channel
    struct report_csv row;
    uint32_t column_count;  // of a CSV header; 0 = there is none
    bool has_origins;
    bool is_origin[REPORT_CSV_FIELDS_MAX];  // the column tells writers apart
    struct {
        struct channel items[CHANNELS_MAX];
        size_t count;
    } channels;
};

static void restart_stream(struct reader *self, struct channel *channel, uint32_t node) {
    channel->stream = (struct report_stream){.id = ++self->report->stream_count, .node = node};
}

static void pass_on(struct reader *self, struct channel *channel, const struct report_line *line) {
    if (channel->interleaved) { restart_stream(self, channel, report__author(line)); }
    self->anonymous += channel->stream.node == 0;
    report__collect(self->report, &channel->stream, line);
}

static void release(struct reader *self, struct channel *channel, int64_t correction_us) {
    for (size_t at = 0; at < channel->held.size;) {
        const uint8_t *start = channel->held.data + at;
        const size_t size = (size_t)((const uint8_t *)rawmemchr(start, '\n') - start);
        struct report_line line;
        if (report_line_parse(slice_make(start, size), &line)) {
            line.time_us -= correction_us;
            pass_on(self, channel, &line);
        }
        at += size + 1;
    }
    buf_reset(&channel->held);
    channel->starting = false;
}

static void close_channels(struct reader *self) {
    REPORT_EACH (channel, self->channels) {
        release(self, channel, 0);
        buf_deinit(&channel->held);
    }
    self->channels.count = 0;
}

static struct channel *find_channel(struct reader *self, uint64_t key) {
    REPORT_EACH (channel, self->channels) {
        if (channel->key == key) { return channel; }
    }
    if (self->channels.count == CHANNELS_MAX) { close_channels(self); }
    struct channel *channel = &self->channels.items[self->channels.count++];
    *channel = (struct channel){.key = key};
    restart_stream(self, channel, self->source->node);
    buf_init(&channel->held, TEXT_BUF_MAX);
    return channel;
}

// Returns whether this line settles the skew of the lines since the start.
static bool ends_start(const struct report_line *line, int64_t *out_correction_us) {
    *out_correction_us = report_line_number(line->fields, "correction_ms") * 1000;
    return *out_correction_us != 0 || slice_equal(line->event, SLICE_LITERAL("node.ready"));
}

static void add_line(struct reader *self, struct channel *channel, const struct report_line *line) {
    const uint32_t author = report__author(line);
    const bool starts = slice_equal(line->event, SLICE_LITERAL("node.core.started"));
    int64_t correction_us = 0;
    if ((channel->starting && ends_start(line, &correction_us)) ||
        channel->held.size > HELD_SIZE_MAX) {
        release(self, channel, correction_us);
    }
    // A new process, or a jump back in time as in `cat a.log b.log`, may be another node.
    if (channel->identified && (starts || line->time_us < channel->time - REPORT_JITTER)) {
        release(self, channel, 0);
        restart_stream(self, channel, channel->stream.node);
        channel->identified = false;
    }
    self->backward += line->time_us < channel->time;
    channel->time = line->time_us;
    channel->starting |= starts;
    if (author != 0) {
        channel->interleaved |= channel->identified && author != channel->stream.node;
        channel->stream.node = author;
        channel->identified = true;
    }
    if (channel->starting || author == 0) {
        text_add(&channel->held, line->text);
        text_add_string(&channel->held, "\n");
    } else {
        release(self, channel, 0);
        pass_on(self, channel, line);
    }
}

// Dates, times, process IDs and priorities vary from line to line. An IP address does not.
static bool varies(struct slice word) {
    size_t dots = 0;
    for (size_t i = 0; i < word.size; i++) {
        if (!isdigit(word.data[i]) && strchr(".,-+TZ", word.data[i]) == NULL) { return false; }
        dots += word.data[i] == '.';
    }
    return dots != 3;
}

static uint64_t key_of(struct slice prefix, uint64_t key) {
    for (size_t start = 0, end = 0; start < prefix.size; start = ++end) {
        while (end < prefix.size && strchr(" \t:,[]<>", prefix.data[end]) == NULL) {
            end++;
        }
        const struct slice word = slice_make(prefix.data + start, end - start);
        if (!varies(word)) { key = hash64(word, key); }
    }
    return key;
}

static bool add_text(struct reader *self, struct slice text, uint64_t key) {
    struct report_line line;
    if (!report_line_parse(text, &line)) { return false; }
    // Earlier reports quote log lines, and are often saved next to the logs.
    if (line.prefix.size > 0 && line.prefix.data[line.prefix.size - 1] == '"') { return false; }
    self->parsed++;
    if (slice_equal(line.level, SLICE_LITERAL("debug"))) { return true; }
    const struct report_source *source = self->source;
    key = key_of(line.prefix, key);
    if (source->filter != NULL && !source->filter(source->filter_ctx, key, &line)) { return true; }
    add_line(self, find_channel(self, key), &line);
    return true;
}

// As written by Docker, `journalctl -o json` and `lightcone logs merge --format json`.
static bool add_json(struct reader *self, struct slice text) {
    static const char *const origins[] = {"file", "host", "_HOSTNAME", "_SYSTEMD_UNIT"};
    json_t *object = json_loadb((const char *)text.data, text.size, 0, NULL);
    uint64_t key = 0;
    for (size_t i = 0; i < sizeof(origins) / sizeof(origins[0]); i++) {
        key = hash64(slice_from_string(report__string(object, origins[i])), key);
    }
    bool found = false;
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(object, name, value) {
        found =
            found ||
            add_text(self, slice_make(json_string_value(value), json_string_length(value)), key);
    }
    json_decref(object);
    return found;
}

static bool has_word(struct slice title, const char *const *words) {
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%.*s", (int)title.size, (const char *)title.data);
    while (*words != NULL && strcasestr(text, *words) == NULL) {
        words++;
    }
    return *words != NULL;
}

static void read_header(struct reader *self, struct slice text) {
    static const char *const messages[] = {"message", "msg", "log",  "line", "text",
                                           "content", "raw", "body", NULL};
    static const char *const origins[] = {"host",   "pod",    "node", "instance", "container",
                                          "stream", "source", "file", "unit",     NULL};
    // journalctl's first line has a comma too, between two times.
    if (memchr(text.data, ':', text.size) != NULL || !report_csv_split(&self->row, text) ||
        self->row.count < 2) {
        return;
    }
    for (uint32_t i = 0; i < self->row.count; i++) {
        if (has_word(self->row.fields[i], messages)) { self->column_count = self->row.count; }
        self->is_origin[i] = has_word(self->row.fields[i], origins);
        self->has_origins |= self->is_origin[i];
    }
}

// Returns false unless one column is a log line. Without a header, that column must be quoted,
// since plain log lines have commas too.
static bool add_csv(struct reader *self, struct slice text) {
    const bool is_quoted = slice_has_prefix(text, SLICE_LITERAL("\"ts=")) ||
                           memmem(text.data, text.size, ",\"ts=", strlen(",\"ts=")) != NULL;
    if ((self->column_count == 0 && !is_quoted) || !report_csv_split(&self->row, text) ||
        (!is_quoted && self->row.count != self->column_count)) {
        return false;
    }
    struct slice message = SLICE_EMPTY;
    uint64_t key = 0;
    for (uint32_t i = 0; i < self->row.count; i++) {
        struct report_line line;
        if (message.size == 0 && report_line_parse(self->row.fields[i], &line)) {
            message = self->row.fields[i];
        } else if (self->is_origin[i] || !self->has_origins) {
            key = key_of(self->row.fields[i], key);
        }
    }
    return add_text(self, message, key);
}

static bool add_any(struct reader *self, struct slice text) {
    const bool found =
        text.data[0] == '{' ? add_json(self, text) : add_csv(self, text) || add_text(self, text, 0);
    if (!found && self->parsed + self->skipped == 0) { read_header(self, text); }
    return found;
}

// Unlike lines.h, skips overlong lines: a crash or `copytruncate` can leave megabytes of zeros.
static void read_lines(struct reader *self, struct input *input) {
    for (bool more = true; more;) {
        struct slice text = input_view(input);
        const uint8_t *end = memchr(text.data, input->newline, text.size);
        if (end == NULL) {
            if (text.size > LINE_SIZE_MAX) { input_take(input, text.size - LINE_SIZE_MAX); }
            if (input_more(input)) { continue; }
            more = false;
            text = input_view(input);
        } else {
            text.size = (size_t)(end - text.data);
        }
        if (text.size > 0) {
            const bool found = add_any(self, text);
            self->skipped += !found && text_trim(text).size > 0;
        }
        input_take(input, text.size + more);
    }
}

static bool is_tar(struct input *input) {
    return input_byte(input, TAR_MAGIC_OFFSET + strlen("ustar")) != EOF &&
           input_byte(input, TAR_MAGIC_OFFSET - 1) == 0 &&
           memcmp(input_view(input).data + TAR_MAGIC_OFFSET, "ustar", strlen("ustar")) == 0;
}

static void add_notes(const struct reader *self, const struct input *input) {
    const char *name = self->source->name;
    if (input->failure.status != STATUS_OK) {
        report__note(self->report, report__sentence("only part of %s was read: %s.", name,
                                                    input->failure.message));
    }
    if (self->parsed == 0) {
        report__note(self->report,
                     report__sentence("no Lightcone log lines were found in %s.", name));
    } else if (self->skipped > self->parsed) {
        report__note(self->report,
                     report__sentence("skipped %" PRIu64
                                      " lines of %s that are not Lightcone log lines.",
                                      self->skipped, name));
    }
    if (self->backward > self->parsed / 2) {
        report__note(
            self->report,
            report__sentence("%s has its newest lines first, so this report is unreliable. "
                             "Sort it by time, oldest first.",
                             name));
    }
    if (self->anonymous > 0) {
        report__note(
            self->report,
            report__sentence("it is unknown which node wrote %" PRIu64
                             " of the lines in %s. Pass each node's log separately, as NODE=FILE.",
                             self->anonymous, name));
    }
}

enum status report_read(struct report *self, const struct report_source *source, struct err *err) {
    struct reader reader = {.report = self, .source = source};
    struct input input;
    input_init(&input, source->file, LINE_SIZE_MAX);
    enum status st = STATUS_OK;
    if (is_tar(&input)) {
        st = err_set(err, STATUS_INVALID_ARGUMENT, "the file is a tar archive; extract it first");
    } else {
        buf_init(&reader.row.text, TEXT_BUF_MAX);
        read_lines(&reader, &input);
        buf_deinit(&reader.row.text);
        close_channels(&reader);
        report__close_runs(self, source->live);
        self->line_count += reader.parsed;
        add_notes(&reader, &input);
        if (reader.parsed == 0) { st = input_status(&input, err); }
    }
    if (st != STATUS_OK) { err_wrap(err, "%.150s", source->name); }
    if (source->out_damaged != NULL) { *source->out_damaged = input.failure.status != STATUS_OK; }
    input_deinit(&input);
    return st;
}
