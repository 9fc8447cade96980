// SPDX-License-Identifier: Apache-2.0
// Reads what RocksDB is about to recover from, and tells a torn end from damage better than it
// does.
//
// RocksDB's log format, of WALs and of the MANIFEST: blocks of 32 KiB, records of masked crc32c of
// type and payload (4 bytes), length (2), type (1), payload; a record that does not fit is cut into
// fragments; fewer than 7 bytes at the end of a block are padding. The checksum does not cover the
// length. In the mode that we use (rocksdb_open.c), a length that points beyond the end of the file
// counts as the end of the log: one flipped bit in the length of a record in the last block then
// drops that record and all behind it without a word, though they were synced. A header of zeros (a
// sector that was never written) skips the rest of its block likewise.
//
// So each file is walked first. Where the walk cannot go on is the end of the log if nothing whole
// stands there or behind: a torn write leaves only a part of itself. It is damage if the payload is
// whole after all, under another length, or if a whole record follows. The rest, records that are
// complete and fail their checksum, RocksDB finds by itself.
//
// LIMIT: what was torn is not told from damage when a whole record is found behind it: sectors of a
// large write that reached the disk out of order, or bytes within the torn write's own payload that
// look like a record. The store is refused then, and the node is rebuilt from its peers.
//
// In an encrypted store, offsets start after the file's header, and unwritten sectors do not read
// as zeros. RocksDB would reject them, so they are removed first.
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"
#include "storage/engine/rocksdb_internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    BLOCK_SIZE = 32 << 10,
    HEADER_SIZE = 4 + 2 + 1,
    TYPE_OFFSET = 6,
    TYPE_MAX = 4,  // full, first, middle, last; others are of recycled files, which we exclude
    PATH_SIZE = 4096,
    CURRENT_SIZE_MAX = 64,
};

// One file being walked, and the block in memory.
struct walk {
    const char *path;
    int fd;
    struct cipher_stream *stream;  // NULL = the file is not encrypted
    uint64_t start;                // of the first block in the file
    uint64_t offset;               // of the block
    size_t size;                   // bytes in it; less than BLOCK_SIZE in the last one only
    uint8_t block[BLOCK_SIZE];
};

// Call walk_close even after a failure.
static enum status walk_open(struct walk *self, const char *path, const struct cipher *cipher,
                             struct err *err) {
    uint8_t header[CIPHER_HEADER_SIZE];
    self->path = path;
    self->stream = NULL;
    self->start = cipher != NULL ? sizeof(header) : 0;
    self->fd = open(path, O_RDONLY | O_CLOEXEC);
    const ssize_t size = self->fd >= 0 ? pread(self->fd, header, self->start, 0) : -1;
    if (size < 0) { return err_set(err, STATUS_IO, "%s: %s", path, strerror(errno)); }
    if (cipher == NULL) { return STATUS_OK; }
    self->stream = cipher_stream_create(cipher, header, (size_t)size);
    if (self->stream != NULL) { return STATUS_OK; }
    return err_set(err, STATUS_CORRUPT, "%s: bad encryption header", path);
}

static void walk_close(struct walk *self) {
    cipher_stream_destroy(self->stream);
    if (self->fd >= 0) { (void)close(self->fd); }
}

#define CHECKSUM_MASK 0xa282ead8u

static uint32_t unmasked(uint32_t stored) {
    const uint32_t rotated = stored - CHECKSUM_MASK;
    return rotated >> 17 | rotated << 15;
}

static uint32_t stored_checksum(const uint8_t *header) {
    return unmasked((uint32_t)header[0] | (uint32_t)header[1] << 8 | (uint32_t)header[2] << 16 |
                    (uint32_t)header[3] << 24);
}

static size_t stored_length(const uint8_t *header) {
    return (size_t)header[4] | (size_t)header[5] << 8;
}

// Size of the whole record at that place of the block; 0 when there is none.
static size_t whole_record(const struct walk *self, size_t at) {
    if (self->size - at < HEADER_SIZE) { return 0; }
    const uint8_t *header = self->block + at;
    const size_t length = stored_length(header);
    if (header[TYPE_OFFSET] == 0 || header[TYPE_OFFSET] > TYPE_MAX) { return 0; }
    if (length > self->size - at - HEADER_SIZE) { return 0; }
    const uint32_t crc = crc32c_extend(0, slice_make(header + TYPE_OFFSET, 1 + length));
    return crc == stored_checksum(header) ? HEADER_SIZE + length : 0;
}

// Whether the checksum fits some other length: then that was flipped, and nothing is torn.
static bool length_is_flipped(const struct walk *self, size_t at) {
    const uint8_t *header = self->block + at;
    const uint32_t wanted = stored_checksum(header);
    uint32_t crc = 0;
    if (header[TYPE_OFFSET] == 0) { return false; }
    for (size_t i = at + TYPE_OFFSET; i < self->size; i++) {
        crc = crc32c_extend(crc, slice_make(self->block + i, 1));
        if (crc == wanted) { return true; }
    }
    return false;
}

static enum status read_block(struct walk *self, uint64_t offset, struct err *err) {
    self->offset = offset;
    self->size = 0;
    while (self->size < BLOCK_SIZE) {
        const ssize_t n = pread(self->fd, self->block + self->size, BLOCK_SIZE - self->size,
                                (off_t)(self->start + offset + self->size));
        if (n < 0 && errno == EINTR) { continue; }
        if (n < 0) { return err_set(err, STATUS_IO, "%s: %s", self->path, strerror(errno)); }
        if (n == 0) { break; }
        self->size += (size_t)n;
    }
    if (self->stream != NULL) {
        cipher_stream_apply(self->stream, self->start + offset, self->block, self->size);
    }
    return STATUS_OK;
}

// Whether a later block begins with a whole record, as all blocks but the first after the end do.
static enum status any_block_follows(struct walk *self, bool *out, struct err *err) {
    *out = false;
    while (!*out && self->size == BLOCK_SIZE) {
        const enum status st = read_block(self, self->offset + BLOCK_SIZE, err);
        if (st != STATUS_OK) { return st; }
        *out = whole_record(self, 0) > 0;
    }
    return STATUS_OK;
}

// Truncates an encrypted file at its torn end, if the record's header there was never written.
static enum status cut_unwritten(const struct walk *self, uint64_t place, struct err *err) {
    static const uint8_t zeros[HEADER_SIZE];
    uint8_t stored[HEADER_SIZE];
    const off_t end = (off_t)(self->start + place);
    if (pread(self->fd, stored, HEADER_SIZE, end) == HEADER_SIZE &&
        (memcmp(stored, zeros, HEADER_SIZE) != 0 || truncate(self->path, end) == 0)) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_IO, "%s: %s", self->path, strerror(errno));
}

// The walk cannot go on at that place.
static enum status judge(struct walk *self, size_t at, struct err *err) {
    const uint64_t place = self->offset + at;
    bool damaged = length_is_flipped(self, at);
    for (size_t i = at + 1; i + HEADER_SIZE <= self->size && !damaged; i++) {
        damaged = whole_record(self, i) > 0;
    }
    if (!damaged) {
        const enum status st = any_block_follows(self, &damaged, err);
        if (st != STATUS_OK) { return st; }
    }
    if (!damaged) { return self->stream != NULL ? cut_unwritten(self, place, err) : STATUS_OK; }
    return err_set(err, STATUS_CORRUPT,
                   "%s: corrupt at byte %llu, followed by data that was synced later", self->path,
                   (unsigned long long)place);
}

static enum status walk_file(struct walk *self, struct err *err) {
    for (uint64_t offset = 0;; offset += BLOCK_SIZE) {
        const enum status st = read_block(self, offset, err);
        if (st != STATUS_OK) { return st; }
        size_t at = 0;
        while (self->size - at >= HEADER_SIZE) {
            const size_t size = whole_record(self, at);
            if (size == 0) { return judge(self, at, err); }
            at += size;
        }
        if (self->size < BLOCK_SIZE) { return STATUS_OK; }
    }
}

static enum status check_file(const char *path, const struct cipher *cipher, struct err *err) {
    struct walk *walk = mem_alloc(sizeof(*walk));
    enum status st = walk_open(walk, path, cipher, err);
    if (st == STATUS_OK) { st = walk_file(walk, err); }
    walk_close(walk);
    mem_free(walk);
    return st;
}

// The MANIFEST that CURRENT names. What is wrong with CURRENT itself RocksDB tells.
static bool find_manifest(const char *dir, const struct cipher *cipher, char path[PATH_SIZE]) {
    char name[CURRENT_SIZE_MAX] = "";
    (void)snprintf(path, PATH_SIZE, "%s/CURRENT", dir);
    struct walk *walk = mem_alloc(sizeof(*walk));
    if (walk_open(walk, path, cipher, NULL) == STATUS_OK &&
        read_block(walk, 0, NULL) == STATUS_OK) {
        memcpy(name, walk->block, sizeof(name) - 1);
    }
    walk_close(walk);
    mem_free(walk);
    name[strcspn(name, "\n")] = '\0';
    if (strncmp(name, "MANIFEST-", 9) != 0 || strchr(name, '/') != NULL) { return false; }
    (void)snprintf(path, PATH_SIZE, "%s/%s", dir, name);
    return access(path, F_OK) == 0;
}

static bool is_wal(const char *name) {
    const size_t digits = strspn(name, "0123456789");
    return digits > 0 && strcmp(name + digits, ".log") == 0;
}

// Only `data` is encrypted, and its WALs are empty. RocksDB does not sync their headers.
static enum status remove_wal(const char *path, struct err *err) {
    return unlink(path) == 0 ? STATUS_OK : err_set(err, STATUS_IO, "%s: %s", path, strerror(errno));
}

bool rocksdb_engine__has_manifest(const char *dir, const struct cipher *cipher) {
    char path[PATH_SIZE];
    return find_manifest(dir, cipher, path);
}

enum status rocksdb_engine__check_logs(const char *dir, const struct cipher *cipher,
                                       struct err *err) {
    char path[PATH_SIZE];
    const bool has_manifest = find_manifest(dir, cipher, path);
    if (!has_manifest && cipher != NULL) { return STATUS_OK; }  // for RocksDB to reject, unchanged
    enum status st = has_manifest ? check_file(path, cipher, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    DIR *d = opendir(dir);
    if (d == NULL) { return err_set(err, STATUS_IO, "%s: %s", dir, strerror(errno)); }
    errno = 0;
    for (const struct dirent *e = readdir(d); e != NULL && st == STATUS_OK; e = readdir(d)) {
        if (!is_wal(e->d_name)) { continue; }
        (void)snprintf(path, sizeof(path), "%s/%s", dir, e->d_name);
        st = cipher != NULL ? remove_wal(path, err) : check_file(path, NULL, err);
        errno = 0;
    }
    if (st == STATUS_OK && errno != 0) {
        st = err_set(err, STATUS_IO, "%s: %s", dir, strerror(errno));
    }
    (void)closedir(d);
    return st;
}

// --- Keeping the MANIFEST readable for RocksDB 7.8 ---
//
// When RocksDB 9.10 or 11.8 compacts overlapping range deletions, it may record a table's first key
// with the type kTypeMaxValid, which 7.8 takes for corruption (RocksDB's issue 14101). The type of
// a range deletion is an equivalent bound: both sort before every record with that sequence number.

enum {
    KEY_TRAILER_SIZE = 8,  // the type, then the sequence number
    KEY_TYPE_RANGE_DELETION = 0x0f,
    KEY_TYPE_MAX_VALID = 0x1a,
    TAG_IGNORABLE = 1 << 13,
    TAG_LAST_OPTION = 1,
};

// The payloads of a MANIFEST's records, as one stream of tagged fields.
struct edits {
    struct walk walk;
    size_t record;  // offsets in the block: of the current record, its next byte and its end
    size_t at;
    size_t end;
    bool ended;
    int copy;                           // receives each block once; -1 = none
    struct cipher_stream *copy_stream;  // has a new salt, because the copy's bytes differ
    bool needs_change;
    bool failed;
};

static void next_block(struct edits *self) {
    struct walk *walk = &self->walk;
    const uint64_t at = walk->start + walk->offset;
    if (self->copy_stream != NULL) {
        cipher_stream_apply(self->copy_stream, at, walk->block, walk->size);
    }
    if (self->copy >= 0) {
        self->failed |=
            pwrite(self->copy, walk->block, walk->size, (off_t)at) != (ssize_t)walk->size;
    }
    self->failed |= read_block(walk, walk->offset + BLOCK_SIZE, NULL) != STATUS_OK;
}

static uint8_t next_byte(struct edits *self) {
    struct walk *walk = &self->walk;
    while (!self->ended && self->at == self->end) {
        if (BLOCK_SIZE - self->end < HEADER_SIZE) {
            next_block(self);
            self->end = 0;
        }
        self->record = self->end;
        self->at = self->record + HEADER_SIZE;
        self->end += whole_record(walk, self->record);
        self->ended = self->end == self->record;
    }
    return self->ended ? 0 : walk->block[self->at++];
}

static uint64_t next_varint(struct edits *self) {
    uint64_t value = 0;
    uint8_t byte = 0x80;
    for (int shift = 0; byte >= 0x80 && shift < 64; shift += 7) {
        byte = next_byte(self);
        value |= (uint64_t)(byte & 0x7f) << shift;
    }
    return value;
}

// Replaces the byte that was just read.
static void replace_type(struct edits *self) {
    struct walk *walk = &self->walk;
    self->needs_change = true;
    uint8_t *header = walk->block + self->record;
    walk->block[self->at - 1] = KEY_TYPE_RANGE_DELETION;
    const uint32_t crc =
        crc32c_extend(0, slice_make(header + TYPE_OFFSET, 1 + stored_length(header)));
    codec_store_u32(header, (crc >> 15 | crc << 17) + CHECKSUM_MASK);
}

static void pass_string(struct edits *self, bool is_key) {
    for (uint64_t left = next_varint(self); left > 0 && !self->ended; left--) {
        if (next_byte(self) == KEY_TYPE_MAX_VALID && is_key && left == KEY_TRAILER_SIZE) {
            replace_type(self);
        }
    }
}

// What follows a tag (RocksDB's version_edit.h): numbers, strings, keys, or options up to a last.
static const char *layout_of(uint64_t tag) {
    static const char *const layouts[] = {
        [1] = "s", [2] = "n",  [3] = "n",          [4] = "n",   [6] = "nn",
        [9] = "n", [10] = "n", [103] = "nnnkknno", [200] = "n", [203] = "n"};
    if ((tag & TAG_IGNORABLE) != 0) { return "s"; }
    return tag < sizeof(layouts) / sizeof(layouts[0]) ? layouts[tag] : NULL;
}

static void pass_fields(struct edits *self) {
    self->at = self->end = 0;
    self->ended = self->failed = read_block(&self->walk, 0, NULL) != STATUS_OK;
    for (const char *layout = NULL; (layout = layout_of(next_varint(self))) != NULL;) {
        for (; *layout != '\0'; layout++) {
            if (*layout == 'n') { (void)next_varint(self); }
            if (*layout == 's' || *layout == 'k') { pass_string(self, *layout == 'k'); }
            while (*layout == 'o' && next_varint(self) > TAG_LAST_OPTION) {
                pass_string(self, false);
            }
        }
    }
}

static bool write_copy(struct edits *self, const struct cipher *cipher) {
    if (cipher != NULL) {
        uint8_t header[CIPHER_HEADER_SIZE];
        cipher_header_generate(header);
        self->copy_stream = cipher_stream_create(cipher, header, sizeof(header));
        if (pwrite(self->copy, header, sizeof(header), 0) != sizeof(header)) { return false; }
    }
    pass_fields(self);
    while (!self->failed && self->walk.size > 0) {
        next_block(self);
    }
    return !self->failed && fsync(self->copy) == 0;
}

static enum status replace_manifest(struct edits *self, const char *dir,
                                    const struct cipher *cipher) {
    char path[PATH_SIZE];
    // RocksDB deletes a file of this name if a crash leaves it behind.
    (void)snprintf(path, sizeof(path), "%s/000000.dbtmp", dir);
    self->copy = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (self->copy < 0) { return STATUS_IO; }
    const bool changed = write_copy(self, cipher) && rename(path, self->walk.path) == 0;
    cipher_stream_destroy(self->copy_stream);
    (void)close(self->copy);
    if (!changed) { (void)unlink(path); }
    return changed ? STATUS_OK : STATUS_IO;
}

// The first pass only looks, and the second writes the copy.
enum status rocksdb_engine__make_portable(const char *dir, const struct cipher *cipher) {
    char path[PATH_SIZE];
    if (!find_manifest(dir, cipher, path)) { return STATUS_NOT_FOUND; }
    struct edits *self = mem_alloc(sizeof(*self));
    self->copy = -1;
    if (walk_open(&self->walk, path, cipher, NULL) == STATUS_OK) { pass_fields(self); }
    const enum status st =
        self->needs_change ? replace_manifest(self, dir, cipher) : STATUS_NOT_FOUND;
    walk_close(&self->walk);
    mem_free(self);
    return st;
}
