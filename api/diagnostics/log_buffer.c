// SPDX-License-Identifier: Apache-2.0
// The newest lines are kept because a report can still read them while the disk is failing.
#include "api/diagnostics/log_buffer.h"

#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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

void log_buffer_add(struct log_buffer *self, struct slice line) {
    if (line.size > LOG_BUFFER_SIZE - self->size) { drop_oldest(self); }
    memcpy(self->text + self->size, line.data, line.size);
    self->size += line.size;
}

struct slice log_buffer_claim(struct log_buffer *self) {
    const char *last = memrchr(self->text, '\n', min_u64(self->size, LOG_BUFFER_CLAIM_SIZE_MAX));
    self->claimed_size = last != NULL ? (size_t)(last + 1 - self->text) : 0;
    return slice_make(self->text, self->claimed_size);
}

void log_buffer_release(struct log_buffer *self, size_t written_size) {
    self->size -= written_size;
    memmove(self->text, self->text + written_size, self->size);
    self->claimed_size = 0;
}
