// SPDX-License-Identifier: Apache-2.0
// The page is the viewer followed by a JSON data block. Only "<" can end such a block or change how
// it is parsed. JSON has that character only inside strings, where it can be escaped.
#include "api/tools/diagnose/timeline/timeline.h"

#include "api/tools/diagnose/timeline/timeline_files.embed.h"

#include <string.h>

static int write_escaped(const char *text, size_t size, void *ctx) {
    FILE *out = ctx;
    const char *end = text + size;
    for (const char *at; (at = memchr(text, '<', (size_t)(end - text))) != NULL; text = at + 1) {
        (void)fwrite(text, 1, (size_t)(at - text), out);
        (void)fputs("\\u003c", out);
    }
    (void)fwrite(text, 1, (size_t)(end - text), out);
    return ferror(out) ? -1 : 0;
}

enum status timeline_write(const json_t *timeline, FILE *out) {
    if (!json_is_object(timeline)) { return STATUS_INVALID_ARGUMENT; }
    (void)fwrite(timeline_files[0].data, 1, timeline_files[0].size, out);
    (void)fputs("<script type=\"application/json\" id=\"data\">", out);
    int result = json_dump_callback(timeline, write_escaped, out, JSON_COMPACT | JSON_ENSURE_ASCII);
    (void)fputs("</script>\n", out);
    if (fflush(out) != 0 || ferror(out)) { return STATUS_IO; }
    return result == 0 ? STATUS_OK : STATUS_INVALID_ARGUMENT;
}
