// SPDX-License-Identifier: Apache-2.0
#include "txn/collection/collection_rejection.h"

#include "dataplane/base/utf8.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

// Copies whole characters while they fit, and returns how much of the input that took. `out` may
// be the input.
static size_t copy_printable(char *out, size_t room, struct slice bytes) {
    size_t at = 0;
    while (at < bytes.size) {
        const size_t size = utf8_character(slice_make(bytes.data + at, bytes.size - at));
        if (at + size + (size == 0) >= room) { break; }
        if (size == 0 || bytes.data[at] < ' ') {
            out[at] = bytes.data[at] == '\n' ? ' ' : '?';
            at++;
        } else {
            memmove(out + at, bytes.data + at, size);
            at += size;
        }
    }
    out[at] = '\0';
    return at;
}

enum status collection_reject(struct collection_rejection *self, const char *reason,
                              struct slice index, const char *format, ...) {
    if (self == NULL) { return STATUS_INVALID_ARGUMENT; }
    char message[COLLECTION_MESSAGE_SIZE + 4];  // so that no character that fits is cut
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    self->reason = reason;
    (void)copy_printable(self->index, sizeof(self->index), index);
    (void)copy_printable(self->message, sizeof(self->message), slice_from_string(message));
    return STATUS_INVALID_ARGUMENT;
}

struct collection_shown collection_show(struct slice bytes) {
    struct collection_shown shown;
    const size_t size = copy_printable(shown.text, sizeof(shown.text) - strlen("..."), bytes);
    if (size < bytes.size) { memcpy(shown.text + size, "...", sizeof("...")); }
    return shown;
}
