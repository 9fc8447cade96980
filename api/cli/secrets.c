// SPDX-License-Identifier: Apache-2.0
#include "api/cli/secrets.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { FILE_SIZE_MAX = 64 << 10 };

char *secrets_trim(char *text) {
    size_t size = strlen(text);
    while (size > 0 && strchr(" \t", text[size - 1]) != NULL) {
        text[--size] = '\0';
    }
    return text + strspn(text, " \t");
}

// Makes bytes of the ASCII characters of UTF-16, which PowerShell writes; of any other one, a NUL.
static size_t narrow(char *text, size_t size) {
    const size_t low = text[0] == '\xFE';
    size_t count = 0;
    for (size_t i = 2; i + 1 < size; i += 2) {
        text[count++] =
            text[i + 1 - low] == 0 && (text[i + low] & 0x80) == 0 ? text[i + low] : '\0';
    }
    text[count] = '\0';
    return count;
}

enum status secrets_read(const char *path, secrets_line_fn visit, void *ctx, struct err *err) {
    char text[FILE_SIZE_MAX + 1] = "";
    FILE *file = fopen(path, "rbe");
    // The path is not shown: it may be the secret itself, given by mistake.
    if (file == NULL) { return err_set(err, STATUS_IO, "%s", strerror(errno)); }
    size_t size = fread(text, 1, FILE_SIZE_MAX, file);
    const int error = ferror(file) != 0 ? errno : size == FILE_SIZE_MAX ? EFBIG : 0;
    (void)fclose(file);
    if (error != 0) { return err_set(err, STATUS_IO, "%s: %s", path, strerror(error)); }
    if (memcmp(text, "\xFF\xFE", 2) == 0 || memcmp(text, "\xFE\xFF", 2) == 0) {
        size = narrow(text, size);
    }
    if (strlen(text) != size) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: it is no text; save it as UTF-8", path);
    }
    char *next = memcmp(text, "\xEF\xBB\xBF", 3) == 0 ? text + 3 : text;
    for (unsigned number = 1; next < text + size; number++) {
        char *line = next;
        char *end = line + strcspn(line, "\r\n");
        next = end + (end[0] == '\r' && end[1] == '\n' ? 2 : 1);
        *end = '\0';
        line = secrets_trim(line);
        const char *wrong = line[0] == '\0' || line[0] == '#' ? NULL : visit(ctx, line);
        if (wrong != NULL) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "%s, line %u: %s", path, number, wrong);
        }
    }
    return STATUS_OK;
}
