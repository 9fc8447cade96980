// SPDX-License-Identifier: Apache-2.0
// The paragraphs of Debian's control data (deb-control(5), Debian Policy chapter 5): lines "Field:
// value", continued by lines that begin with a space or a tab, ended by a blank line. Field names
// ignore case. The value of a row is the paragraph as it stands, so that an export gives back what
// was read; only Package, Version and Architecture are looked at.
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows_internal.h"

#include <string.h>

struct paragraph {
    struct buf package;
    struct buf version;
    struct buf architecture;
    uint64_t line;
};

// Keeps the value of Package and Version; a second one in the same paragraph is refused.
static enum status keep(struct buf *out, const char *name, struct slice value, struct err *err) {
    if (out->size > 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "duplicate %s field in a paragraph", name);
    }
    if (value.size == 0) { return err_set(err, STATUS_INVALID_ARGUMENT, "%s is empty", name); }
    text_add(out, value);
    return STATUS_OK;
}

static enum status read_field(struct paragraph *self, struct slice line, struct err *err) {
    if (line.data[0] == ' ' || line.data[0] == '\t') {
        return self->line != 0 ? STATUS_OK
                               : err_set(err, STATUS_INVALID_ARGUMENT,
                                         "continuation line without a preceding field");
    }
    const uint8_t *colon = memchr(line.data, ':', line.size);
    if (colon == NULL || colon == line.data) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "expected \"Field: value\" or a continuation line");
    }
    struct slice field = slice_make(line.data, (size_t)(colon - line.data));
    struct slice value = text_trim(slice_make(colon + 1, line.size - field.size - 1));
    if (text_is_named(field, "Package")) { return keep(&self->package, "Package", value, err); }
    if (text_is_named(field, "Architecture")) { text_add(&self->architecture, value); }
    if (text_is_named(field, "Version")) { return keep(&self->version, "Version", value, err); }
    return STATUS_OK;
}

// Lines up to the blank one that ends the paragraph; line 0 when none came before the end.
static enum status read_paragraph(struct rows *rows, struct paragraph *self, struct err *err) {
    for (;;) {
        struct slice line = SLICE_EMPTY;
        bool end = false;
        enum status st = lines_next(&rows->lines, &line, &end, err);
        if (st != STATUS_OK || end) { return st; }
        if (text_trim(line).size == 0) {
            if (self->line != 0) { return STATUS_OK; }
            continue;
        }
        st = read_field(self, line, err);
        if (st != STATUS_OK) {
            self->line = rows->lines.number;
            return st;
        }
        self->line = self->line == 0 ? rows->lines.number : self->line;
        if (rows->value.size > ROWS_VALUE_SIZE_MAX) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "the paragraph is longer than %d bytes",
                           ROWS_VALUE_SIZE_MAX);
        }
        text_add(&rows->value, line);
        text_add_string(&rows->value, "\n");
    }
}

static struct slice name(struct buf *out, const struct paragraph *self, bool qualified) {
    buf_reset(out);
    text_add(out, buf_slice(&self->package));
    if (qualified) {
        text_add_string(out, ":");
        text_add(out, buf_slice(&self->architecture));
    }
    text_add_string(out, "=");
    text_add(out, buf_slice(&self->version));
    return buf_slice(out);
}

// The first architecture of a version has the key Package=Version. Others are named as apt does:
// Package:Architecture=Version.
static enum status finish(struct rows *rows, const struct paragraph *self, struct err *err) {
    const char *missing = self->package.size == 0   ? "Package"
                          : self->version.size == 0 ? "Version"
                                                    : NULL;
    if (missing != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the paragraph that begins here has no %s",
                       missing);
    }
    const struct slice qualified = name(&rows->scratch, self, true);
    if (keyset_add(&rows->packages, name(&rows->key, self, false))) {
        (void)keyset_add(&rows->packages, qualified);
    } else if (!keyset_has(&rows->packages, qualified)) {
        (void)name(&rows->key, self, true);
    }
    return STATUS_OK;
}

enum status rows__next_debian(struct rows *self, struct rows_row *row, struct err *err) {
    struct paragraph paragraph = {.line = 0};
    buf_init(&paragraph.package, TEXT_BUF_MAX);
    buf_init(&paragraph.version, TEXT_BUF_MAX);
    buf_init(&paragraph.architecture, TEXT_BUF_MAX);
    enum status st = read_paragraph(self, &paragraph, err);
    if (st == STATUS_OK && paragraph.line != 0) { st = finish(self, &paragraph, err); }
    row->line = paragraph.line;
    buf_deinit(&paragraph.architecture);
    buf_deinit(&paragraph.package);
    buf_deinit(&paragraph.version);
    return st;
}
