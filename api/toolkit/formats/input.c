// SPDX-License-Identifier: Apache-2.0
// Three buffers, each filled from the one before: raw -> unpacked (zlib) -> text (iconv).
#include "api/toolkit/formats/input.h"

#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/temp_file.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <zlib.h>

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define GZIP_MAGIC SLICE_LITERAL("\x1F\x8B")
enum { CHUNK_SIZE = 256 << 10, MAGIC_SIZE = 4, QUIET_MS = 200, GZIP_WINDOW_BITS = 16 + MAX_WBITS };
enum { STAGE_MEMORY_SIZE = 4 << 20 };
#define STAGE_WARN_NS UINT64_C(10000000000)
#define ZCAT_ADVICE   "to skip the gzip check, pipe the input through zcat"

// gzip has one checksum, at the end of each member, and a pipe cannot be read twice.
struct input_stage {
    struct input ahead;  // reads the pipe, and discards what it unpacks
    FILE *spill;         // a member too large for memory; NULL = none
    bool has_warned;
};

static uint8_t *room(struct buf *buf, size_t size) {
    if (buf_reserve(buf, size) != STATUS_OK) {
        FATAL("out of memory: cannot allocate %zu bytes", size);
    }
    return buf->data + buf->size;
}

static void drop(struct buf *buf, size_t size) {
    if (size == 0) { return; }
    buf->size -= size;
    memmove(buf->data, buf->data + size, buf->size);
}

static void move(struct buf *from, struct buf *to) {
    text_add(to, buf_slice(from));
    buf_reset(from);
}

void input_init(struct input *self, FILE *file, size_t size_max) {
    *self = (struct input){.file = file, .size_max = size_max, .line = 1, .newline = '\n'};
    buf_init(&self->raw, TEXT_BUF_MAX);
    buf_init(&self->unpacked, TEXT_BUF_MAX);
    buf_init(&self->text, TEXT_BUF_MAX);
    (void)room(&self->text, 1);
}

static void free_buffers(struct input *self) {
    if (self->gzip != NULL) { (void)inflateEnd(self->gzip); }
    if (self->converter != NULL) { (void)iconv_close(self->converter); }
    mem_free(self->gzip);
    buf_deinit(&self->raw);
    buf_deinit(&self->unpacked);
    buf_deinit(&self->text);
}

void input_deinit(struct input *self) {
    free_buffers(self);
    if (self->stage == NULL) { return; }
    if (self->stage->spill != NULL) { (void)fclose(self->stage->spill); }
    free_buffers(&self->stage->ahead);
    mem_free(self->stage);
}

// Keeps the first failure; returns false.
static bool fail(struct input *self, enum status st, const char *what, const char *more) {
    if (self->failure.status == STATUS_OK) {
        (void)err_set(&self->failure, st, "%s%s", what, more);
        if (self->line > 0) { err_wrap(&self->failure, "line %" PRIu64, self->line); }
    }
    return false;
}

// --- The stages. Each returns whether its buffer has grown.

static bool read_raw(struct input *self) {
    if (self->ended) { return false; }
    struct pollfd source = {.fd = fileno(self->file), .events = POLLIN};
    while (source.fd >= 0 && poll(&source, 1, self->gives_up != NULL ? QUIET_MS : -1) <= 0) {
        if (self->gives_up != NULL && self->gives_up(self->ctx)) {
            return fail(self, STATUS_CANCELLED, "canceled", "");
        }
    }
    uint8_t *to = room(&self->raw, CHUNK_SIZE);
    const ssize_t got = source.fd >= 0 ? read(source.fd, to, CHUNK_SIZE)
                                       : (ssize_t)fread(to, 1, CHUNK_SIZE, self->file);
    self->ended = got <= 0;
    if (got < 0 || ferror(self->file) != 0) { return fail(self, STATUS_IO, strerror(errno), ""); }
    self->raw.size += (size_t)got;
    self->bytes_read += (size_t)got;
    return got > 0;
}

static void open_gzip(struct input *self) {
    self->gzip = mem_alloc(sizeof(*self->gzip));
    if (inflateInit2(self->gzip, GZIP_WINDOW_BITS) != Z_OK) { FATAL("cannot initialize zlib"); }
}

// Unpacks one chunk, or up to the end of a member. Appends the bytes that it consumed to `copy`,
// unless that is NULL. Returns false if they are damaged.
static bool inflate_chunk(struct input *self, struct buf *copy) {
    z_stream *z = self->gzip;
    self->in_member |= self->raw.size > 0;
    z->next_in = self->raw.data;
    z->avail_in = (uInt)self->raw.size;
    z->next_out = room(&self->unpacked, CHUNK_SIZE);
    z->avail_out = CHUNK_SIZE;
    const int code = inflate(z, Z_NO_FLUSH);
    if (code == Z_STREAM_END) {
        self->in_member = false;
        (void)inflateReset(z);
    } else if (code != Z_OK && code != Z_BUF_ERROR) {
        return fail(self, STATUS_INVALID_ARGUMENT,
                    "the gzip data is damaged: ", z->msg != NULL ? z->msg : zError(code));
    }
    const size_t consumed = self->raw.size - z->avail_in;
    if (copy != NULL) { text_add(copy, slice_make(self->raw.data, consumed)); }
    drop(&self->raw, consumed);
    self->unpacked.size += CHUNK_SIZE - z->avail_out;
    return true;
}

static bool end_gzip(struct input *self) {
    return self->in_member && fail(self, STATUS_INVALID_ARGUMENT, "the gzip data is truncated", "");
}

// Like inflate_chunk, but reads as needed and discards the text. Also returns false at the end.
static bool verify_chunk(struct input *self, struct buf *copy) {
    buf_reset(&self->unpacked);
    return self->raw.size > 0 || read_raw(self) ? inflate_chunk(self, copy) : end_gzip(self);
}

static void open_verifier(const struct input *self, struct input *out) {
    input_init(out, self->file, 0);
    out->line = 0;
    out->gives_up = self->gives_up;
    out->ctx = self->ctx;
    open_gzip(out);
}

// Moves `raw` to the temporary file, and rewinds that at the end of the member.
static bool spill(struct input *self) {
    struct input_stage *stage = self->stage;
    struct err err = {0};
    enum status st = stage->spill == NULL ? temp_file_open(&stage->spill, &err) : STATUS_OK;
    if (st == STATUS_OK) {
        const size_t written = fwrite(self->raw.data, 1, self->raw.size, stage->spill);
        if (written < self->raw.size || !stage->ahead.in_member) {
            st = temp_file_rewind(stage->spill, &err);  // also reports the failed write
        }
    }
    buf_reset(&self->raw);
    return st == STATUS_OK || fail(self, st, err.message, "; " ZCAT_ADVICE);
}

static bool read_spill(struct input *self) {
    FILE *file = self->stage->spill;
    if (file == NULL) { return false; }
    self->raw.size = fread(room(&self->raw, CHUNK_SIZE), 1, CHUNK_SIZE, file);
    if (self->raw.size > 0) { return true; }
    if (ferror(file) != 0) { return fail(self, STATUS_IO, "temporary file: ", strerror(errno)); }
    (void)fclose(file);
    self->stage->spill = NULL;
    return false;
}

static bool stage_member(struct input *self) {
    struct input_stage *stage = self->stage;
    uint64_t warn_ns = 0;
    while (self->failure.status == STATUS_OK && verify_chunk(&stage->ahead, &self->raw)) {
        const bool is_large = stage->spill != NULL || self->raw.size > STAGE_MEMORY_SIZE;
        if (is_large && !spill(self)) { return false; }
        if (!stage->ahead.in_member) { return !is_large || read_spill(self); }
        if (warn_ns == 0) { warn_ns = progress_now_ns() + STAGE_WARN_NS; }
        if (!stage->has_warned && progress_now_ns() > warn_ns) {
            stage->has_warned = true;
            cli_warn(self->cli, "waiting for the checksum at the end of the data; " ZCAT_ADVICE);
        }
    }
    buf_reset(&self->raw);
    const struct err *failure = &stage->ahead.failure;
    return failure->status != STATUS_OK && fail(self, failure->status, failure->message, "");
}

static bool read_packed(struct input *self) {
    ASSERT(self->raw.size == 0);
    if (self->stage == NULL) { return read_raw(self); }
    return self->failure.status == STATUS_OK && (read_spill(self) || stage_member(self));
}

// Reads on behind the end of a member: `cat a.gz b.gz` is a gzip file too.
static bool inflate_more(struct input *self) {
    const size_t before = self->unpacked.size;
    do {
        if (!inflate_chunk(self, NULL)) { return false; }
        if (self->unpacked.size > before) { return true; }
    } while (self->raw.size > 0 || read_packed(self));
    return end_gzip(self);
}

static bool unpack(struct input *self) {
    if (self->gzip != NULL) { return inflate_more(self); }
    if (self->raw.size == 0 && !read_raw(self)) { return false; }
    move(&self->raw, &self->unpacked);
    return true;
}

static bool convert(struct input *self) {
    if (self->unpacked.size == 0 && !unpack(self)) { return false; }
    if (self->converter == NULL) {
        move(&self->unpacked, &self->text);
        return true;
    }
    do {
        char *from = (char *)self->unpacked.data;
        char *to = (char *)room(&self->text, CHUNK_SIZE);
        size_t from_left = self->unpacked.size;
        size_t to_left = CHUNK_SIZE;
        const bool wrong = iconv(self->converter, &from, &from_left, &to, &to_left) == (size_t)-1 &&
                           errno == EILSEQ;
        drop(&self->unpacked, self->unpacked.size - from_left);
        self->text.size += CHUNK_SIZE - to_left;
        if (to_left < CHUNK_SIZE) { return true; }
        if (wrong) {
            return fail(self, STATUS_INVALID_ARGUMENT, "contains bytes that are not valid ",
                        self->encoding);
        }
    } while (unpack(self));
    return self->unpacked.size > 0 && fail(self, STATUS_INVALID_ARGUMENT,
                                           "ends with an incomplete character in ", self->encoding);
}

void input_verify_gzip(struct input *self, struct cli *cli) {
    ASSERT(!self->begun);
    const int fd = fileno(self->file);
    struct stat about;
    if (fstat(fd, &about) != 0 || !S_ISREG(about.st_mode)) {
        self->cli = cli;
        return;
    }
    const off_t start = lseek(fd, 0, SEEK_CUR);
    uint8_t head[2] = {0};
    if (pread(fd, head, sizeof(head), start) < 0 ||
        !slice_equal(slice_make(head, sizeof(head)), GZIP_MAGIC)) {
        return;
    }
    struct input ahead;
    open_verifier(self, &ahead);
    while (verify_chunk(&ahead, NULL)) {}
    self->failure = ahead.failure;
    input_deinit(&ahead);
    if (lseek(fd, start, SEEK_SET) < 0) { (void)fail(self, STATUS_IO, strerror(errno), ""); }
}

// --- The first bytes

static const char *foreign_kind(struct slice head) {
    static const char *const kinds[][2] = {
        {"PK\3\4", "a zip archive or a workbook (xlsx, ods); extract it, or save it as CSV"},
        {"\xD0\xCF\x11\xE0", "an Excel workbook (xls); save it as CSV"},
        {"\3757zX", "compressed with xz; pipe it through xzcat"},
        {"\x28\xB5\x2F\xFD", "compressed with zstd; pipe it through zstdcat"},
        {"\x04\x22\x4D\x18", "compressed with lz4; pipe it through lz4cat"},
        {"BZh9", "compressed with bzip2; pipe it through bzcat"},
        {"PAR1\x15", "Parquet; convert it to CSV or JSON"},
        {"SQLite format 3", "an SQLite database; export a table as CSV or JSON"},
    };
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (slice_has_prefix(head, slice_from_string(kinds[i][0]))) { return kinds[i][1]; }
    }
    return NULL;
}

static void take_byte_order_mark(struct input *self) {
    static const struct {
        const char *bytes;
        size_t size;
        const char *encoding;
    } marks[] = {{"\xEF\xBB\xBF", 3, NULL},
                 {"\xFF\xFE\0\0", 4, "UTF-32LE"},
                 {"\0\0\xFE\xFF", 4, "UTF-32BE"},
                 {"\xFF\xFE", 2, "UTF-16LE"},
                 {"\xFE\xFF", 2, "UTF-16BE"}};
    const struct slice head = buf_slice(&self->unpacked);
    for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
        if (!slice_has_prefix(head, slice_make(marks[i].bytes, marks[i].size))) { continue; }
        self->has_mark = true;
        self->encoding = marks[i].encoding;
        drop(&self->unpacked, marks[i].size);
        return;
    }
}

// Zero bytes are valid UTF-8, so the readers would take UTF-16 for keys and values. Only zeros are
// the hole that truncation leaves in a log file.
static bool has_wide_characters(struct slice text) {
    size_t zeros = 0;
    for (size_t i = 0; i < min_u64(text.size, MAGIC_SIZE); i++) {
        zeros += text.data[i] == 0;
    }
    return zeros > 0 && zeros < MAGIC_SIZE;
}

static bool begin(struct input *self) {
    self->begun = true;
    while (self->raw.size < MAGIC_SIZE && read_raw(self)) {}
    if (slice_has_prefix(buf_slice(&self->raw), GZIP_MAGIC)) { open_gzip(self); }
    if (self->gzip != NULL && self->cli != NULL) {
        self->stage = mem_alloc(sizeof(*self->stage));
        open_verifier(self, &self->stage->ahead);
        move(&self->raw, &self->stage->ahead.raw);
    }
    while (self->unpacked.size < MAGIC_SIZE && unpack(self)) {}
    const char *foreign = foreign_kind(buf_slice(&self->unpacked));
    if (foreign != NULL) { return fail(self, STATUS_INVALID_ARGUMENT, "the file is ", foreign); }
    take_byte_order_mark(self);
    if (self->encoding == NULL && has_wide_characters(buf_slice(&self->unpacked))) {
        return fail(self, STATUS_INVALID_ARGUMENT,
                    "the text has zero bytes, as UTF-16 without a byte order mark does; ",
                    "convert it to UTF-8, or import it with --encoding UTF-16LE or UTF-16BE");
    }
    if (self->encoding != NULL) {
        iconv_t converter = iconv_open("UTF-8", self->encoding);
        if ((intptr_t)converter == -1) {
            return fail(self, STATUS_INVALID_ARGUMENT,
                        "unknown encoding (see `iconv -l`): ", self->encoding);
        }
        self->converter = converter;
    }
    if (!convert(self)) { return false; }
    const struct slice text = input_view(self);
    if (memchr(text.data, '\n', text.size) == NULL &&
        memchr(text.data, '\r', text.size - 1) != NULL) {
        self->newline = '\r';
    }
    return true;
}

// --- The view

void input_too_long(struct input *self) {
    char size[TEXT_SIZE];
    (void)snprintf(size, sizeof(size), "%zu bytes", self->size_max);
    (void)fail(self, STATUS_RESOURCE_EXHAUSTED, "longer than ", size);
}

bool input_more(struct input *self) {
    if (input_view(self).size > self->size_max) { input_too_long(self); }
    if (self->failure.status != STATUS_OK) { return false; }
    drop(&self->text, self->at);
    self->at = 0;
    return self->begun ? convert(self) : begin(self);
}

void input_take(struct input *self, size_t size) {
    ASSERT(size <= input_view(self).size);
    const uint8_t *at = input_view(self).data;
    const uint8_t *end = at + size;
    for (; (at = memchr(at, self->newline, (size_t)(end - at))) != NULL; at++) {
        self->line++;
    }
    self->at += size;
}

enum status input_status(const struct input *self, struct err *err) {
    if (self->failure.status != STATUS_OK && err != NULL) { *err = self->failure; }
    return self->failure.status;
}

static ssize_t read_rest(void *ctx, char *out, size_t size) {
    struct input *self = ctx;
    if (input_byte(self, 0) == EOF) {
        errno = EIO;
        return self->failure.status == STATUS_OK ? 0 : -1;
    }
    const struct slice text = input_view(self);
    if (size > text.size) { size = text.size; }
    memcpy(out, text.data, size);
    input_take(self, size);
    return (ssize_t)size;
}

FILE *input_rest(struct input *self) {
    FILE *rest = fopencookie(self, "r", (cookie_io_functions_t){.read = read_rest});
    if (rest == NULL) { FATAL("out of memory opening a stream"); }
    return rest;
}
