// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/formats/secrets.h"

#include "api/toolkit/formats/lines.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { LINE_SIZE_MAX = 64 << 10 };

char *secrets_trim(char *text) {
    size_t size = strlen(text);
    while (size > 0 && strchr(" \t", text[size - 1]) != NULL) {
        text[--size] = '\0';
    }
    return text + strspn(text, " \t");
}

static const char *visit_line(struct slice line, secrets_line_fn visit, void *ctx) {
    char text[LINE_SIZE_MAX + 1];
    if (line.size > 0 && line.data[line.size - 1] == '\r') { line.size--; }
    (void)snprintf(text, sizeof(text), "%.*s", (int)line.size, (const char *)line.data);
    if (strcspn(text, "\r\n") != line.size) { return "not a text file; save it as UTF-8"; }
    char *trimmed = secrets_trim(text);
    return trimmed[0] == '\0' || trimmed[0] == '#' ? NULL : visit(ctx, trimmed);
}

enum status secrets_read(const char *path, secrets_line_fn visit, void *ctx, struct err *err) {
    FILE *file = fopen(path, "rbe");
    // The path is not shown: it may be the secret itself, given by mistake.
    if (file == NULL) { return err_set(err, STATUS_IO, "%s", strerror(errno)); }
    struct lines lines;
    enum status st = STATUS_OK;
    lines_init(&lines, file, LINE_SIZE_MAX);
    for (bool end = false; st == STATUS_OK && !end;) {
        struct slice line;
        st = lines_next(&lines, &line, &end, err);
        if (st != STATUS_OK) { err_wrap(err, "%s", path); }
        const char *wrong = st == STATUS_OK ? visit_line(line, visit, ctx) : NULL;
        if (wrong != NULL) {
            st = err_set(err, STATUS_INVALID_ARGUMENT, "%s, line %u: %s", path,
                         (unsigned)lines.number, wrong);
        }
    }
    lines_deinit(&lines);
    (void)fclose(file);
    return st;
}
