// SPDX-License-Identifier: Apache-2.0
// An incomplete last line may be a write in progress, so it is never cut off. A sender appends
// first, which waits for that write, and then looks at what precedes its own bytes. It overwrites a
// torn line with spaces, which JSON allows before the next one.
//
// The shared lock only keeps out programs that take the exclusive one, and may truncate the file.
// Static functions that return a bool set errno when they fail.
#include "api/tools/send/sink/line_file.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/output.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <jansson.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

enum { LINE_SIZE_MAX = 32 << 20, BLANK_SIZE = 4096, TAIL_SIZE = 16 << 20 };
#define MESSAGE_BEGIN SLICE_LITERAL("{\"topic\":")
#define EVENT_BEGIN   SLICE_LITERAL("{\"kind\":")

// From statfs(2). Older kernel headers lack some of them.
static const uint32_t REMOTE[] = {
    0x6969,      // NFS
    0xFF534D42,  // CIFS
    0xFE534D42,  // SMB 2
    0x00C36400,  // CephFS
    0x01021997,  // 9P
    0x65735546,  // FUSE
};

// What precedes an offset, back to the last newline.
enum tail { TAIL_BLANK, TAIL_TORN, TAIL_FOREIGN };

// --- Repairs

// A line can be torn within its first bytes, and then be followed by another.
static bool is_of_a_sender(struct slice line) {
    while (line.size > 0 && !slice_has_prefix(line, MESSAGE_BEGIN) &&
           !slice_has_prefix(line, EVENT_BEGIN)) {
        const size_t size = line.data[0] == ' '
                                ? 1
                                : max_u64(slice_common_prefix_size(line, MESSAGE_BEGIN),
                                          slice_common_prefix_size(line, EVENT_BEGIN));
        if (size == 0) { return false; }
        line = slice_make(line.data + size, line.size - size);
    }
    return true;
}

static enum tail classify(struct slice line) {
    if (line.size == 0) { return TAIL_BLANK; }
    if (!is_of_a_sender(line)) { return TAIL_FOREIGN; }
    json_t *complete = json_loadb((const char *)line.data, line.size, JSON_ALLOW_NUL, NULL);
    const enum tail tail = complete == NULL ? TAIL_TORN : TAIL_FOREIGN;
    json_decref(complete);
    return tail;
}

static bool begins_line(int fd, off_t offset) {
    char last = '\0';
    return offset == 0 || (pread(fd, &last, 1, offset - 1) == 1 && last == '\n');
}

// *out_begin is the offset of the tail's first byte that is not a space.
static bool read_tail(int fd, off_t end, enum tail *out, off_t *out_begin) {
    *out = TAIL_BLANK;
    if (begins_line(fd, end)) { return true; }
    const size_t size = min_u64((uint64_t)end, LINE_SIZE_MAX);
    char *bytes = mem_alloc(size);
    const ssize_t count = pread(fd, bytes, size, end - (off_t)size);
    const int error = count < 0 ? errno : ESTALE;  // a rotation has truncated the file
    const char *newline = memrchr(bytes, '\n', size);
    size_t first = newline != NULL ? (size_t)(newline - bytes) + 1 : 0;
    while (first < size && bytes[first] == ' ') {
        first++;
    }
    *out = classify(slice_make(bytes + first, size - first));
    *out_begin = end - (off_t)(size - first);
    mem_free(bytes);
    errno = error;
    return count == (ssize_t)size;
}

// Goes backward, so that other senders still recognize a line that is only partly blank.
static bool blank(int fd, off_t begin, off_t end) {
    char spaces[BLANK_SIZE];
    memset(spaces, ' ', sizeof(spaces));
    while (end > begin) {
        const off_t at =
            (off_t)max_u64((uint64_t)begin, (uint64_t)(end - 1) / BLANK_SIZE * BLANK_SIZE);
        errno = ENOSPC;  // for a short write
        if (pwrite(fd, spaces, (size_t)(end - at), at) != end - at) { return false; }
        end = at;
    }
    return true;
}

// Makes the caller's bytes at `offset` start a line. Another program's line stays, so the caller's
// first `spare` bytes give way to its newline.
static bool repair(int fd, off_t offset, size_t spare, enum tail *out) {
    off_t begin = 0;
    if (!read_tail(fd, offset, out, &begin)) { return false; }
    if (*out == TAIL_BLANK) { return true; }
    if (fcntl(fd, F_SETFL, 0) != 0) { return false; }  // with O_APPEND, pwrite appends too
    const bool is_done = *out == TAIL_TORN ? blank(fd, begin, offset)
                                           : pwrite(fd, "\n", 1, offset) == 1 &&
                                                 blank(fd, offset + 1, offset + (off_t)spare);
    return is_done && fcntl(fd, F_SETFL, O_APPEND) == 0 && fdatasync(fd) == 0;
}

// --- Appends

static struct slice first_line(struct slice bytes) {
    const uint8_t *newline = memchr(bytes.data, '\n', bytes.size);
    return newline != NULL ? slice_make(bytes.data, (size_t)(newline - bytes.data) + 1) : bytes;
}

// Writes once, because another sender could get between two writes. *out_size covers the lines
// that were written whole.
static bool write_once(int fd, struct slice bytes, size_t *out_size, enum tail *out_tail) {
    const ssize_t count = write(fd, bytes.data, bytes.size);
    const off_t end = count < 0 ? -1 : lseek(fd, 0, SEEK_CUR);
    if (end < 0) { return false; }
    const uint8_t *newline = memrchr(bytes.data, '\n', (size_t)count);
    *out_size = newline != NULL ? (size_t)(newline - bytes.data) + 1 : 0;
    return repair(fd, end - count, first_line(slice_make(bytes.data, (size_t)count)).size,
                  out_tail);
}

// Repairs the last line behind a space, so that readers never see it joined to a complete one.
static bool end_last_line(int fd, enum tail *out) {
    struct stat about;
    *out = TAIL_BLANK;
    return fstat(fd, &about) == 0 && (begins_line(fd, about.st_size) ||
                                      write_once(fd, SLICE_LITERAL(" "), &(size_t){0}, out));
}

// A reader that has consumed a torn line cannot parse the next one, so that one is written twice.
static bool write_lines(int fd, struct slice lines) {
    while (lines.size > 0) {
        enum tail tail = TAIL_BLANK;
        size_t size = 0;
        if (!end_last_line(fd, &tail)) { return false; }
        const bool is_extra = tail == TAIL_TORN;
        if (!write_once(fd, is_extra ? first_line(lines) : lines, &size, &tail)) { return false; }
        if (!is_extra && tail == TAIL_BLANK) {
            lines = slice_make(lines.data + size, lines.size - size);
        }
    }
    return true;
}

// A client of a network file system appends at the size that it has cached.
static bool lock(int fd) {
    struct statfs about;
    if (fstatfs(fd, &about) != 0) { return false; }
    bool is_remote = false;
    for (size_t i = 0; i < sizeof(REMOTE) / sizeof(REMOTE[0]); i++) {
        is_remote |= (uint32_t)about.f_type == REMOTE[i];
    }
    return flock(fd, (is_remote ? LOCK_EX : LOCK_SH) | LOCK_NB) == 0;
}

int line_file_append(const char *path, struct slice lines) {
    const int fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) { return errno; }
    struct stat about;
    const bool is_done = lock(fd) && fstat(fd, &about) == 0 &&
                         (about.st_size > 0 || output_sync_folder(path)) &&
                         write_lines(fd, lines) && flock(fd, LOCK_UN) == 0 && fdatasync(fd) == 0;
    const int error = is_done ? 0 : errno;
    (void)close(fd);
    return error;
}

static void find_last(struct slice lines, struct slice text, struct buf *out) {
    const uint8_t *end = memrchr(lines.data, '\n', lines.size);
    while (end != NULL) {
        const uint8_t *before = memrchr(lines.data, '\n', (size_t)(end - lines.data));
        const uint8_t *start = before != NULL ? before + 1 : lines.data;
        if (memmem(start, (size_t)(end - start), text.data, text.size) != NULL) {
            text_add(out, slice_make(start, (size_t)(end - start)));
            return;
        }
        end = before;
    }
}

int line_file_find_last(const char *path, struct slice text, struct buf *out) {
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return errno == ENOENT ? 0 : errno; }
    uint8_t *tail = mem_alloc(TAIL_SIZE);
    const off_t end = lseek(fd, 0, SEEK_END);
    const ssize_t size = pread(fd, tail, TAIL_SIZE, end > TAIL_SIZE ? end - TAIL_SIZE : 0);
    const int error = size < 0 ? errno : 0;
    if (size > 0) { find_last(slice_make(tail, (size_t)size), text, out); }
    mem_free(tail);
    (void)close(fd);
    return error;
}
