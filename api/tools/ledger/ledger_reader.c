// SPDX-License-Identifier: Apache-2.0
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

char *ledger_records_path(uint64_t first, char out[LEDGER_PATH_SIZE]) {
    (void)snprintf(out, LEDGER_PATH_SIZE, LEDGER_RECORDS "/%020" PRIu64 ".jsonl", first);
    return out;
}

static int compare_indexes(const void *a, const void *b) {
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

// A stray file is an error, because other tools read records/*.jsonl.
enum status ledger_reader_open(struct ledger_reader *self, struct ledger_tree *tree,
                               struct err *err) {
    json_t *names = json_object();
    *self = (struct ledger_reader){.tree = tree};
    buf_init(&self->text, LEDGER_FILE_SIZE_MAX);
    enum status st = tree->store->list_records(tree->store, names, err);
    self->files = mem_alloc_array(json_object_size(names) + 1, sizeof(*self->files));
    self->file_count = 1;  // the first file, even if it is missing
    for (void *it = json_object_iter(names); it != NULL; it = json_object_iter_next(names, it)) {
        const char *name = json_object_iter_key(it);
        const uint64_t first = strtoull(name, NULL, 10);
        if (fnmatch("*.jsonl", name, FNM_PERIOD) != 0) { continue; }
        if (first > 0) { self->files[self->file_count++] = first; }
        if (strcmp(ledger_records_path(first, self->path) + sizeof(LEDGER_RECORDS), name) != 0) {
            st = err_set(err, STATUS_CORRUPT, LEDGER_RECORDS "/%.100s: not part of the ledger",
                         name);
        }
    }
    json_decref(names);
    qsort(self->files, self->file_count, sizeof(*self->files), compare_indexes);
    return st;
}

void ledger_reader_close(struct ledger_reader *self) {
    mem_free(self->files);
    buf_deinit(&self->text);
    ledger_record_deinit(&self->record);
}

enum status ledger_reader_fail(const struct ledger_reader *self, const char *why, struct err *err) {
    return err_set(err, STATUS_CORRUPT, "%s: line %" PRIu64 " %s", self->path,
                   self->next_index - self->files[self->next_file - 1], why);
}

static enum status find_line(struct ledger_reader *self, uint64_t index, struct err *err) {
    char other[LEDGER_PATH_SIZE];
    if (index >= self->file_end) {
        while (index >= self->file_end) {
            self->next_index = self->files[self->next_file++];
            self->file_end =
                self->next_file < self->file_count ? self->files[self->next_file] : UINT64_MAX;
        }
        struct ledger_store *store = self->tree->store;
        const enum status st =
            store->read(store, ledger_records_path(self->next_index, self->path), &self->text, err);
        if (st != STATUS_OK) { return st; }
        self->rest = buf_slice(&self->text);
    }
    for (; self->next_index <= index; self->next_index++) {
        if (!ledger_take_field(&self->rest, '\n', &self->line)) {
            return err_set(err, STATUS_CORRUPT, "%s: the file ends early, or %s is missing",
                           self->path, ledger_records_path(self->next_index, other));
        }
    }
    if (self->next_index < self->file_end || self->next_index == self->tree->count ||
        self->rest.size == 0) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_CORRUPT, "%s: the file overlaps %s", self->path,
                   ledger_records_path(self->file_end, other));
}

static enum status read_entry(struct ledger_reader *self, uint64_t index, struct slice *out,
                              struct err *err) {
    const enum status st = ledger_tree_entry(self->tree, index, out, err);
    if (st != STATUS_OK || ledger_entry_parse(*out, &self->entry) == STATUS_OK) { return st; }
    return err_set(err, STATUS_CORRUPT, "tile/entries: entry %" PRIu64 " is malformed", index);
}

enum status ledger_reader_seek(struct ledger_reader *self, uint64_t index, struct err *err) {
    ASSERT(index >= self->next_index);
    char text[LEDGER_ENTRY_SIZE];
    struct slice entry = SLICE_EMPTY;
    enum status st = read_entry(self, index, &entry, err);
    if (st == STATUS_OK) { st = find_line(self, index, err); }
    if (st != STATUS_OK) { return st; }
    self->is_erased = ledger_kind_has_key(self->entry.kind) &&
                      slice_equal(self->line, SLICE_LITERAL(LEDGER_ERASED));
    return self->is_erased || slice_equal(entry, ledger_entry_format(self->entry, self->line, text))
               ? STATUS_OK
               : ledger_reader_fail(self, "differs from the record that was sealed", err);
}

enum status ledger_reader_parse(struct ledger_reader *self, struct err *err) {
    ledger_record_deinit(&self->record);
    const bool valid = ledger_record_parse(self->line, &self->record) == STATUS_OK &&
                       self->record.entry.kind == self->entry.kind &&
                       self->record.entry.timestamp == self->entry.timestamp;
    return valid ? STATUS_OK : ledger_reader_fail(self, "is not a valid record", err);
}

enum status ledger_reader_last_seal(struct ledger_reader *self, struct err *err) {
    uint64_t index = self->tree->count;
    enum status st = STATUS_OK;
    do {
        st = read_entry(self, --index, &(struct slice){0}, err);
    } while (st == STATUS_OK && index > 0 && self->entry.kind == LEDGER_ERASE);
    if (st == STATUS_OK) { st = ledger_reader_seek(self, index, err); }
    if (st != STATUS_OK) { return st; }
    return self->entry.kind == LEDGER_SEAL ? ledger_reader_parse(self, err)
                                           : ledger_reader_fail(self, "is not a seal", err);
}
