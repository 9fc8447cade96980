// SPDX-License-Identifier: Apache-2.0
// An external merge sort. Full buffers become sorted runs in one file, the last stays in memory,
// and a balanced tree of two-way merges reads them all.
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/store_rows.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { RUN_BLOCK_SIZE = 32 << 10 };

// A run in the file, or in `block` alone.
struct run {
    struct store_source source;  // first
    FILE *file;
    off_t start, offset, end;
    struct store_codec first_codec, codec;
    struct buf block;
    struct codec_reader rows;
};

struct merge {
    struct store_source source;      // first
    struct store_source *inputs[2];  // the older one first
    struct store_row rows[2];
    bool unused[2];
};

struct store_sort {
    struct store_source source;  // first
    const struct store_key *key;
    bool compresses;
    size_t memory_size;
    struct buf rows;  // encoded
    size_t row_count;
    FILE *file;
    struct store_source **runs;
    size_t run_count;
    uint64_t at;
};

static enum status file_failed(struct err *err) {
    return err_set(err, STATUS_IO, "cannot sort the log in a temporary file (see $TMPDIR): %s",
                   strerror(errno));
}

// --- Reading a run

static bool read_bytes(struct run *self, size_t size, struct buf *out) {
    if (buf_reserve(out, size) != STATUS_OK ||
        pread(fileno(self->file), buf_room(out, size), size, self->offset) != (ssize_t)size) {
        return false;
    }
    buf_filled(out, size);
    self->offset += (off_t)size;
    return true;
}

static enum status read_block(struct run *self, struct err *err) {
    struct buf encoded;
    buf_init(&encoded, TEXT_BUF_MAX);
    errno = EIO;
    const bool intact =
        read_bytes(self, STORE_BLOCK_HEAD_SIZE, &encoded) &&
        read_bytes(self, codec_load_u32(encoded.data), &encoded) &&
        store_block_decode(&self->codec, buf_slice(&encoded), &self->block) == STATUS_OK;
    const enum status st = intact ? STATUS_OK : file_failed(err);
    buf_deinit(&encoded);
    codec_reader_init(&self->rows, buf_slice(&self->block));
    return st;
}

static enum status next_of_run(struct store_source *source, struct store_row *out,
                               struct err *err) {
    struct run *self = (struct run *)source;
    const bool needs_block = codec_remaining(&self->rows) == 0 && self->offset < self->end;
    const enum status st = needs_block ? read_block(self, err) : STATUS_OK;
    *out = (struct store_row){0};
    if (st == STATUS_OK && codec_remaining(&self->rows) > 0) { store_row_decode(&self->rows, out); }
    ASSERT(self->rows.status == STATUS_OK);
    return st;
}

static void rewind_run(struct store_source *source) {
    struct run *self = (struct run *)source;
    self->offset = self->start;
    self->codec = self->first_codec;
    codec_reader_init(&self->rows, self->file == NULL ? buf_slice(&self->block) : SLICE_EMPTY);
}

static void close_run(struct store_source *source) {
    buf_deinit(&((struct run *)source)->block);
    mem_free(source);
}

// --- Writing a run

static int by_key_and_age(const void *a, const void *b) {
    const struct store_row *x = a;
    const struct store_row *y = b;
    const int order = slice_compare(x->key, y->key);
    if (order != 0) { return order; }
    if (x->version != y->version) { return x->version < y->version ? -1 : 1; }
    return (x->key.data > y->key.data) - (x->key.data < y->key.data);
}

// The caller checks the stream for errors.
static void write_block(struct run *self) {
    struct buf encoded;
    buf_init(&encoded, TEXT_BUF_MAX);
    store_block_encode(&self->codec, buf_slice(&self->block), &encoded);
    (void)fwrite(encoded.data, 1, encoded.size, self->file);
    self->end += (off_t)encoded.size;
    buf_reset(&self->block);
    buf_deinit(&encoded);
}

static struct run *add_run(struct store_sort *self, FILE *file) {
    char salt[STORE_SALT_TEXT_SIZE];
    struct run *run = mem_alloc(sizeof(*run));
    *run = (struct run){.source = {next_of_run, rewind_run, close_run}, .file = file};
    run->start = run->end = file != NULL ? ftello(file) : 0;
    store_salt_make(salt);
    store_codec_init(&run->codec, self->key, salt, "sort");
    run->codec.compressed = self->compresses;
    run->first_codec = run->codec;
    buf_init(&run->block, TEXT_BUF_MAX);
    self->runs = mem_realloc(self->runs, (self->run_count + 1) * sizeof(struct store_source *));
    self->runs[self->run_count++] = &run->source;
    return run;
}

// Turns the buffered rows into a run; without a file it stays in memory.
static void end_run(struct store_sort *self, FILE *file) {
    struct run *run = add_run(self, file);
    struct store_row *rows = mem_alloc_array(self->row_count + 1, sizeof(*rows));
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->rows));
    for (size_t i = 0; i < self->row_count; i++) {
        store_row_decode(&r, &rows[i]);
    }
    qsort(rows, self->row_count, sizeof(*rows), by_key_and_age);
    for (size_t i = 0; i < self->row_count; i++) {
        const bool last = i + 1 == self->row_count;
        if (!last && slice_equal(rows[i].key, rows[i + 1].key)) { continue; }
        store_row_encode(&run->block, &rows[i]);
        if (file != NULL && (last || run->block.size >= RUN_BLOCK_SIZE)) { write_block(run); }
    }
    mem_free(rows);
    buf_reset(&self->rows);
    self->row_count = 0;
    rewind_run(&run->source);
}

// /tmp is often kept in memory.
static FILE *open_temporary(void) {
    const char *directory = getenv("TMPDIR");
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/lightcone-XXXXXX",
                   directory != NULL && directory[0] != '\0' ? directory : "/var/tmp");
    const int fd = mkstemp(path);
    if (fd < 0) { return NULL; }
    (void)unlink(path);
    return fdopen(fd, "w+");
}

struct store_sort *store_sort_create(const struct store_key *key, bool compresses,
                                     size_t memory_size) {
    struct store_sort *self = mem_alloc(sizeof(*self));
    *self = (struct store_sort){.key = key, .compresses = compresses, .memory_size = memory_size};
    buf_init(&self->rows, TEXT_BUF_MAX);
    return self;
}

enum status store_sort_add(struct store_sort *self, const struct store_row *row, struct err *err) {
    store_row_encode(&self->rows, row);
    self->row_count++;
    if (self->rows.size + self->row_count * sizeof(*row) < self->memory_size) { return STATUS_OK; }
    if (self->file == NULL) { self->file = open_temporary(); }
    if (self->file == NULL) { return file_failed(err); }
    end_run(self, self->file);
    return fflush(self->file) == 0 && !ferror(self->file) ? STATUS_OK : file_failed(err);
}

// --- Merging

static enum status next_of_merge(struct store_source *source, struct store_row *out,
                                 struct err *err) {
    struct merge *self = (struct merge *)source;
    struct store_row *rows = self->rows;
    for (size_t i = 0; i < 2; i++) {
        const enum status st =
            self->unused[i] ? STATUS_OK : self->inputs[i]->next(self->inputs[i], &rows[i], err);
        if (st != STATUS_OK) { return st; }
    }
    const int order = rows[0].key.size == 0   ? 1
                      : rows[1].key.size == 0 ? -1
                                              : slice_compare(rows[0].key, rows[1].key);
    self->unused[0] = order > 0;
    self->unused[1] = order < 0;
    *out = rows[order != 0 ? order > 0 : rows[1].version >= rows[0].version];
    return STATUS_OK;
}

static void rewind_merge(struct store_source *source) {
    struct merge *self = (struct merge *)source;
    for (size_t i = 0; i < 2; i++) {
        self->inputs[i]->rewind(self->inputs[i]);
        self->unused[i] = false;
    }
}

static void close_merge(struct store_source *source) {
    struct merge *self = (struct merge *)source;
    for (size_t i = 0; i < 2; i++) {
        self->inputs[i]->close(self->inputs[i]);
    }
    mem_free(self);
}

static struct store_source *merge(struct store_source *older, struct store_source *newer) {
    struct merge *self = mem_alloc(sizeof(*self));
    *self = (struct merge){{next_of_merge, rewind_merge, close_merge}, .inputs = {older, newer}};
    return &self->source;
}

// --- The result

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    const struct store_sort *self = (struct store_sort *)source;
    enum status st = STATUS_OK;
    do {
        st = self->runs[0]->next(self->runs[0], out, err);
    } while (st == STATUS_OK && ((out->gone && out->state.size == 0) ||
                                 (out->expires_at != 0 && out->expires_at <= self->at)));
    return st;
}

static void rewind_sort(struct store_source *source) {
    struct store_source *root = ((struct store_sort *)source)->runs[0];
    root->rewind(root);
}

static void close_sort(struct store_source *source) {
    struct store_sort *self = (struct store_sort *)source;
    self->runs[0]->close(self->runs[0]);
    if (self->file != NULL) { (void)fclose(self->file); }
    mem_free(self->runs);
    mem_free(self);
}

struct store_source *store_sort_finish(struct store_sort *self, struct store_source *base,
                                       uint64_t at) {
    end_run(self, NULL);
    buf_deinit(&self->rows);
    for (size_t step = 1; step < self->run_count; step *= 2) {
        for (size_t i = 0; i + step < self->run_count; i += 2 * step) {
            self->runs[i] = merge(self->runs[i], self->runs[i + step]);
        }
    }
    if (base != NULL) { self->runs[0] = merge(base, self->runs[0]); }
    self->source = (struct store_source){next, rewind_sort, close_sort};
    self->at = at;
    return &self->source;
}
