// SPDX-License-Identifier: Apache-2.0
// Every call lists the directory, which holds about eight files. Without cached state, a restart, a
// failed write and an operator who deletes files need no special handling.
#include "api/diagnostics/diagnostics.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FILE_COUNT = 8, NAME_DIGITS = 16, NAME_SIZE = 32 };

struct segment {
    uint64_t start;
    uint64_t size;
};

struct listing {
    DIR *dir;
    int fd;
    struct segment *files;  // oldest first
    size_t count;
};

static enum status failed(const char *action, struct err *err) {
    (void)err_set(err, STATUS_IO, "cannot %s the retained log: %s", action, strerrordesc_np(errno));
    return STATUS_IO;
}

static const char *name_of(const struct segment *file, char out[NAME_SIZE]) {
    (void)snprintf(out, NAME_SIZE, "%0*" PRIu64 ".log", NAME_DIGITS, file->start);
    return out;
}

static bool is_segment(const char *name) {
    return strspn(name, "0123456789") == NAME_DIGITS && strcmp(name + NAME_DIGITS, ".log") == 0;
}

static int open_file(const struct listing *self, const struct segment *file, int flags) {
    char name[NAME_SIZE];
    return openat(self->fd, name_of(file, name), flags | O_CLOEXEC | O_NOFOLLOW, 0600);
}

static size_t complete_size(const uint8_t *text, size_t size) {
    const uint8_t *last = memrchr(text, '\n', size);
    return last != NULL ? (size_t)(last + 1 - text) : 0;
}

// --- The directory

static void insert(struct listing *self, struct segment file) {
    self->files = mem_realloc(self->files, (self->count + 1) * sizeof(file));
    size_t i = self->count++;
    for (; i > 0 && self->files[i - 1].start > file.start; i--) {
        self->files[i] = self->files[i - 1];
    }
    self->files[i] = file;
}

static enum status listing_open(struct listing *self, int data_dir_fd, struct err *err) {
    *self = (struct listing){.fd = -1};
    if (mkdirat(data_dir_fd, LOG_FILES_DIR, 0700) != 0 && errno != EEXIST) {
        return failed("create", err);
    }
    self->fd = openat(data_dir_fd, LOG_FILES_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    // A stopping process writes its last lines after it has unlocked the data directory.
    if (self->fd < 0 || flock(self->fd, LOCK_EX) != 0) { return failed("open", err); }
    self->dir = fdopendir(self->fd);
    if (self->dir == NULL) { return failed("list", err); }
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(self->dir);
        if (entry == NULL) { return errno == 0 ? STATUS_OK : failed("list", err); }
        const char *name = entry->d_name;
        struct stat info;
        if (!is_segment(name)) { continue; }
        if (fstatat(self->fd, name, &info, AT_SYMLINK_NOFOLLOW) != 0) {
            return failed("list", err);
        }
        insert(self, (struct segment){strtoull(name, NULL, 10), (uint64_t)info.st_size});
    }
}

static void listing_close(struct listing *self) {
    if (self->dir != NULL) {
        (void)closedir(self->dir);
    } else if (self->fd >= 0) {
        (void)close(self->fd);
    }
    mem_free(self->files);
}

// --- Writing

// Terminating the line instead could turn `ms=1200` into a plausible `ms=12`.
static enum status remove_torn_line(struct listing *self, struct err *err) {
    struct segment *file = &self->files[self->count - 1];
    const int fd = open_file(self, file, O_RDWR | O_CREAT);
    if (fd < 0) { return failed("open", err); }
    enum status st = STATUS_OK;
    uint64_t end = file->size;
    for (size_t kept = 0; kept == 0 && end > 0;) {
        uint8_t block[4096];
        const uint64_t start = end - min_u64(end, sizeof(block));
        const ssize_t size = pread(fd, block, end - start, (off_t)start);
        if (size < 0) {
            st = failed("read", err);
            break;
        }
        kept = complete_size(block, (size_t)size);
        end = start + kept;
    }
    if (st == STATUS_OK && end < file->size && ftruncate(fd, (off_t)end) != 0) {
        st = failed("truncate", err);
    }
    file->size = end;
    (void)close(fd);
    return st;
}

static enum status rotate(struct listing *self, uint64_t more, uint64_t size_max, struct err *err) {
    const struct segment last = self->files[self->count - 1];
    if (last.size > 0 && last.size + more > size_max / FILE_COUNT) {
        insert(self, (struct segment){.start = last.start + last.size});
    }
    uint64_t total = more;
    for (size_t i = 0; i < self->count; i++) {
        total += self->files[i].size;
    }
    for (size_t i = 0; i + 1 < self->count && total > size_max; i++) {
        char name[NAME_SIZE];
        if (unlinkat(self->fd, name_of(&self->files[i], name), 0) != 0) {
            return failed("rotate", err);
        }
        total -= self->files[i].size;
    }
    return STATUS_OK;
}

static enum status write_lines(const struct listing *self, struct slice lines, size_t *out_size,
                               struct err *err) {
    const int fd = open_file(self, &self->files[self->count - 1], O_WRONLY | O_CREAT | O_APPEND);
    if (fd < 0) { return failed("open", err); }
    enum status st = STATUS_OK;
    size_t done = 0;
    while (done < lines.size && st == STATUS_OK) {
        const ssize_t size = write(fd, lines.data + done, lines.size - done);
        if (size > 0) {
            done += (size_t)size;
        } else {
            st = failed("write", err);
        }
    }
    *out_size = complete_size(lines.data, done);
    (void)close(fd);
    return st;
}

enum status log_files_append(const struct log_files *self, struct slice lines, size_t *out_size,
                             struct err *err) {
    struct listing listing;
    *out_size = 0;
    enum status st = listing_open(&listing, self->data_dir_fd, err);
    if (listing.count == 0) { insert(&listing, (struct segment){0}); }
    if (st == STATUS_OK) { st = remove_torn_line(&listing, err); }
    if (st == STATUS_OK) { st = rotate(&listing, lines.size, self->size_max, err); }
    if (st == STATUS_OK) { st = write_lines(&listing, lines, out_size, err); }
    listing_close(&listing);
    return st;
}

void log_files_append_last(const struct log_files *self, struct slice line) {
    const int dir = openat(self->data_dir_fd, LOG_FILES_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) { return; }
    char newest[] = "0000000000000000.log";
    struct dirent64 entries[4];  // opendir would allocate
    for (ssize_t size; (size = getdents64(dir, entries, sizeof(entries))) > 0;) {
        for (ssize_t at = 0; at < size;) {
            const struct dirent64 *entry = (const void *)((const char *)entries + at);
            if (is_segment(entry->d_name) && strcmp(entry->d_name, newest) > 0) {
                memcpy(newest, entry->d_name, NAME_DIGITS);
            }
            at += entry->d_reclen;
        }
    }
    const int fd =
        openat(dir, newest, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0600);
    (void)close(dir);
    if (fd < 0) { return; }
    (void)!write(fd, line.data, line.size);
    (void)close(fd);
}

// --- Reading

// Returns the offset in the file at which the next page starts.
static uint64_t read_lines(const struct listing *self, const struct segment *file, uint64_t offset,
                           struct log_page *page) {
    const size_t wanted = min_u64(file->size - offset, LOG_FILES_PAGE_SIZE);
    const int fd = open_file(self, file, O_RDONLY);
    const ssize_t size = fd >= 0 && buf_reserve(&page->lines, wanted) == STATUS_OK
                             ? pread(fd, page->lines.data, wanted, (off_t)offset)
                             : -1;
    if (size < 0) {
        (void)failed("read", &page->disk_error);
        page->skipped = true;
    } else {
        buf_filled(&page->lines, complete_size(page->lines.data, (size_t)size));
    }
    if (fd >= 0) { (void)close(fd); }
    if (size <= 0 || offset + (uint64_t)size == file->size) { return file->size; }
    // A power failure can leave a whole page of zeros.
    return offset + (page->lines.size > 0 ? page->lines.size : (uint64_t)size);
}

static void read_page(const struct listing *self, uint64_t cursor, struct log_page *page) {
    for (size_t i = 0; i < self->count; i++) {
        const struct segment *file = &self->files[i];
        const uint64_t offset = max_u64(cursor, file->start) - file->start;
        // The page may start exactly at the end of the stream, if the last file is still empty.
        if (cursor == file->start + file->size) { page->skipped = false; }
        if (offset >= file->size) { continue; }
        page->skipped = cursor != 0 && cursor < file->start;
        const uint64_t next = read_lines(self, file, offset, page);
        if (next < file->size || i + 1 < self->count) { page->next_cursor = file->start + next; }
        return;
    }
}

void log_files_read(const struct log_files *self, uint64_t cursor, struct log_page *page) {
    struct listing listing;
    const enum status st = listing_open(&listing, self->data_dir_fd, &page->disk_error);
    page->skipped = st != STATUS_OK || cursor != 0;  // until the cursor is found
    if (st == STATUS_OK) { read_page(&listing, cursor, page); }
    listing_close(&listing);
}
