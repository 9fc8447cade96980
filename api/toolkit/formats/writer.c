// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/formats/writer.h"

#include "api/toolkit/base/args.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/csv_export.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <zlib.h>

#include <ctype.h>
#include <errno.h>
#include <string.h>

enum { CHUNK_SIZE = 16 << 10, EXTENSION_SIZE = 16, GZIP_WINDOW_BITS = 16 + MAX_WBITS };

// Removes the extension if it is one of "a|b|c", in any case.
static bool take_extension(struct slice *path, const char *choices) {
    const uint8_t *dot = path->size > 0 ? memrchr(path->data, '.', path->size) : NULL;
    if (dot == NULL) { return false; }
    const size_t stem = (size_t)(dot - path->data);
    char extension[EXTENSION_SIZE] = "";
    for (size_t i = 1; stem + i < path->size && i < sizeof(extension); i++) {
        extension[i - 1] = (char)tolower(dot[i]);
    }
    if (!args_is_choice(choices, extension)) { return false; }
    path->size = stem;
    return true;
}

struct writer_name writer_parse_name(const char *path) {
    static const char *const extensions[ROWS_FORMAT_COUNT] = {[ROWS_JSONL] = "jsonl|ndjson",
                                                              [ROWS_JSON] = "json",
                                                              [ROWS_CSV] = "csv",
                                                              [ROWS_TSV] = "tsv|tab"};
    struct slice rest = slice_from_string(path);
    struct writer_name name = {.options.gzip = take_extension(&rest, "gz|gzip")};
    name.unsupported_compression = take_extension(
        &rest, "7z|br|bz2|lz|lz4|lzma|lzo|rar|snappy|tar|tbz2|tgz|txz|xz|z|zip|zst|zstd");
    for (int i = 0; i < ROWS_FORMAT_COUNT; i++) {
        if (extensions[i] != NULL && take_extension(&rest, extensions[i])) {
            name.options.format = (enum rows_format)i;
            return name;
        }
    }
    name.unsupported_format = take_extension(
        &rest, "age|arrow|avro|bson|cbor|db|dbf|docx|feather|gpg|htm|html|md|msgpack|numbers|ods|"
               "orc|parquet|pdf|psv|rdb|sql|sqlite|sqlite3|toml|xls|xlsb|xlsm|xlsx|xml|yaml|yml");
    return name;
}

// Returns 0 for JSON.
static char delimiter_of(const struct writer *self) {
    if (self->format == ROWS_CSV) { return ','; }
    return self->format == ROWS_TSV ? '\t' : '\0';
}

void writer_init(struct writer *self, FILE *file, struct writer_options options) {
    *self = (struct writer){.file = file, .format = options.format};
    buf_init(&self->text, TEXT_BUF_MAX);
    if (self->format == ROWS_JSON) { text_add_string(&self->text, "["); }
    if (delimiter_of(self) != 0) {
        csv_export_header(&self->text, delimiter_of(self), options.has_documents);
        text_add_string(&self->text, "\n");
    }
    if (!options.gzip) { return; }
    self->gzip = mem_alloc(sizeof(*self->gzip));
    if (deflateInit2(self->gzip, Z_DEFAULT_COMPRESSION, Z_DEFLATED, GZIP_WINDOW_BITS, MAX_MEM_LEVEL,
                     Z_DEFAULT_STRATEGY) != Z_OK) {
        FATAL("cannot initialize zlib");
    }
}

void writer_deinit(struct writer *self) {
    if (self->gzip != NULL) { (void)deflateEnd(self->gzip); }
    mem_free(self->gzip);
    buf_deinit(&self->text);
}

static int write_all(FILE *file, struct slice bytes) {
    return bytes.size == 0 || fwrite(bytes.data, 1, bytes.size, file) == bytes.size ? 0 : errno;
}

static int write_compressed(struct writer *self, bool last) {
    z_stream *z = self->gzip;
    uint8_t chunk[CHUNK_SIZE];
    int error = 0;
    z->next_in = self->text.data;
    z->avail_in = (uInt)self->text.size;
    do {
        z->next_out = chunk;
        z->avail_out = sizeof(chunk);
        const int code = deflate(z, last ? Z_FINISH : Z_NO_FLUSH);
        ASSERT(code != Z_STREAM_ERROR);
        error = write_all(self->file, slice_make(chunk, sizeof(chunk) - z->avail_out));
    } while (error == 0 && z->avail_out == 0);
    return error;
}

static int drain(struct writer *self, bool last) {
    const int error = self->gzip != NULL ? write_compressed(self, last)
                                         : write_all(self->file, buf_slice(&self->text));
    buf_reset(&self->text);
    return error;
}

int writer_add(struct writer *self, const struct rows_row *row) {
    if (self->format == ROWS_JSON) {
        text_add_string(&self->text, self->count == 0 ? "\n" : ",\n");
    }
    if (delimiter_of(self) != 0) {
        csv_export_row(&self->text, delimiter_of(self), row);
    } else {
        rows_write_jsonl(&self->text, row);
    }
    if (self->format != ROWS_JSON) { text_add_string(&self->text, "\n"); }
    self->count++;
    return drain(self, false);
}

int writer_finish(struct writer *self) {
    if (self->format == ROWS_JSON) { text_add_string(&self->text, "\n]\n"); }
    return drain(self, true);
}
