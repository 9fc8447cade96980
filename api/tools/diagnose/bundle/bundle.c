// SPDX-License-Identifier: Apache-2.0
// A tar header holds the member's size, so logs and reports pass through temporary files.
#include "api/tools/diagnose/bundle/bundle.h"

#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/temp_file.h"
#include "api/toolkit/base/text.h"
#include "api/tools/diagnose/report/report.h"
#include "dataplane/base/civil.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/release.h"
#include "dataplane/base/system_time.h"

#include <string.h>
#include <unistd.h>

enum { ORIGINS_MAX = 1024 };

static void set_time(json_t *object, const char *name, uint64_t us) {
    char text[CIVIL_TEXT_SIZE];
    cli_json_string(object, name, us != 0 ? civil_format(min_u64(us, CIVIL_US_MAX), text) : NULL);
}

enum status bundle_open(struct bundle *self, const char *path, struct err *err) {
    const uint64_t now_us = min_u64(system_time_ns(CLOCK_REALTIME) / 1000, CIVIL_US_MAX);
    const struct civil now = civil_from_us(now_us);
    struct archive *archive = &self->archive;
    (void)snprintf(archive->directory, sizeof(archive->directory),
                   "lightcone-debug-%04u%02u%02uT%02u%02u%02uZ", now.year, now.month, now.day,
                   now.hour, now.minute, now.second);
    (void)snprintf(self->default_path, sizeof(self->default_path), "%s.tar.gz", archive->directory);
    for (unsigned i = 2; access(self->default_path, F_OK) == 0; i++) {
        (void)snprintf(self->default_path, sizeof(self->default_path), "%s-%u.tar.gz",
                       archive->directory, i);
    }
    archive->path = path != NULL ? path : self->default_path;
    if (strcmp(archive->path, "-") == 0) {
        archive->path = "standard output";
        archive->stream = self->cli->out;
    }
    archive->modified_s = now_us / 1000000;
    const enum status st = archive_open(archive, err);
    if (st != STATUS_OK) { return st; }
    self->report = report_create(self->window.from_us, self->window.to_us);
    self->manifest = json_object();
    cli_json_string(self->manifest, "cli_version", RELEASE_VERSION);
    set_time(self->manifest, "created", now_us);
    set_time(self->manifest, "from", self->window.from_us);
    set_time(self->manifest, "to", self->window.to_us);
    (void)cli_json_array(self->manifest, "missing");
    (void)cli_json_array(self->manifest, "files");
    return STATUS_OK;
}

// --- Members

// Returns the new entry, which the manifest owns.
static json_t *add_entry(struct bundle *self, const char *list, const char *name) {
    json_t *entry = json_object();
    cli_json_string(entry, "name", name);
    (void)json_array_append_new(json_object_get(self->manifest, list), entry);
    return entry;
}

void bundle_add_missing(struct bundle *self, const char *name, const char *why,
                        const char *detail) {
    cli_json_string(add_entry(self, "missing", name), "why", why);
    cli_warn(self->cli, "could not collect %s: %s", name, detail != NULL ? detail : why);
}

void bundle_add_text(struct bundle *self, const char *name, struct slice contents) {
    (void)add_entry(self, "files", name);
    archive_add(&self->archive, name, contents);
}

void bundle_take_json(struct bundle *self, const char *name, json_t *contents) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    (void)add_entry(self, "files", name);
    (void)json_text_dump(&text, contents, JSON_INDENT(2));
    text_add_string(&text, "\n");
    archive_add(&self->archive, name, buf_slice(&text));
    buf_deinit(&text);
    json_decref(contents);
}

// Returns NULL once the bundle has failed.
static FILE *open_temp(struct bundle *self) {
    FILE *file = NULL;
    return self->err.status == STATUS_OK && temp_file_open(&file, &self->err) == STATUS_OK ? file
                                                                                           : NULL;
}

// Closes the file, and returns its entry in the manifest.
static json_t *take_temp(struct bundle *self, const char *name, FILE *file) {
    if (temp_file_rewind(file, &self->err) == STATUS_OK) {
        archive_add_file(&self->archive, name, file);
    }
    (void)fclose(file);
    return add_entry(self, "files", name);
}

// --- Logs

struct log_copy {
    struct report_window window;
    FILE *file;
    struct buf redacted;
    uint64_t event_count;  // including those outside the window
    uint64_t line_count;
    uint64_t origins[ORIGINS_MAX];
    size_t origin_count;
};

// In a combined log, only a line's prefix tells the nodes apart. It is free text, so a number
// replaces it. The first origin needs none.
static void write_origin(struct log_copy *self, uint64_t origin) {
    size_t i = 0;
    while (i < self->origin_count && self->origins[i] != origin) {
        i++;
    }
    if (i == self->origin_count && i < ORIGINS_MAX) {
        self->origins[self->origin_count++] = origin;
    }
    if (i > 0) { (void)fprintf(self->file, "source%zu ", i + 1); }
}

// The report also gets the lines outside the window, since a fault may have begun before it.
static bool filter_line(void *copy, uint64_t origin, struct report_line *line) {
    struct log_copy *self = copy;
    if (!redact_log_line(line->text, &self->redacted) ||
        !report_line_parse(buf_slice(&self->redacted), line)) {
        return false;
    }
    self->event_count++;
    if (line->time_us >= (int64_t)self->window.from_us &&
        (self->window.to_us == 0 || line->time_us <= (int64_t)self->window.to_us)) {
        write_origin(self, origin);
        (void)fwrite(line->text.data, 1, line->text.size, self->file);
        (void)fputc('\n', self->file);
        self->line_count++;
    }
    return true;
}

void bundle_add_log(struct bundle *self, const char *name, const struct report_source *log) {
    struct log_copy copy = {.window = self->window, .file = open_temp(self)};
    if (copy.file == NULL) { return; }
    buf_init(&copy.redacted, TEXT_BUF_MAX);
    bool damaged = false;
    const struct report_source source = {.name = name,
                                         .file = log->file,
                                         .node = log->node,
                                         .live = log->live,
                                         .filter = filter_line,
                                         .filter_ctx = &copy,
                                         .out_damaged = &damaged};
    struct err err = {0};
    if (report_read(self->report, &source, &err) != STATUS_OK || damaged || copy.event_count == 0) {
        const char *why =
            damaged ? "the file could not be read to its end" : "the file has no events";
        (void)err_set(&err, STATUS_CORRUPT, "%.100s: %s", log->name,
                      err.status != STATUS_OK ? err.message : why);
        bundle_add_missing(self, name, why, err.message);
    }
    self->event_count += copy.event_count;
    json_t *entry = take_temp(self, name, copy.file);
    cli_json_u64(entry, "lines", copy.line_count);
    if (log->node != 0) { cli_json_u64(entry, "node", log->node); }
    buf_deinit(&copy.redacted);
}

// --- Completion

static void add_report(struct bundle *self) {
    json_t *report = report_finish(self->report);
    FILE *text = open_temp(self);
    if (text != NULL) {
        report_write_text(report, text);
        (void)take_temp(self, "report.txt", text);
    }
    FILE *html = open_temp(self);
    if (html != NULL) {
        const enum status st = report_write_html(report, html);
        if (st != STATUS_OK) { (void)err_set(&self->err, st, "cannot write report.html"); }
        (void)take_temp(self, "report.html", html);
    }
    bundle_take_json(self, "report.json", report);
}

static void release(struct bundle *self) {
    report_destroy(self->report);
    json_decref(self->manifest);
}

enum status bundle_finish(struct bundle *self, json_t **out_manifest, struct err *err) {
    add_report(self);
    if (self->err.status != STATUS_OK) {
        bundle_discard(self);
        return err_set(err, self->err.status, "%s", self->err.message);
    }
    bundle_take_json(self, "manifest.json", json_incref(self->manifest));
    const enum status st = archive_close(&self->archive, err);
    if (st == STATUS_OK) { *out_manifest = json_incref(self->manifest); }
    release(self);
    return st;
}

void bundle_discard(struct bundle *self) {
    archive_discard(&self->archive);
    release(self);
}
