// SPDX-License-Identifier: Apache-2.0
// Only the owner can read what is created here. A lock is the kernel's, on the folder itself, so it
// ends with its process.
#include "api/toolkit/formats/output.h"
#include "api/toolkit/store/store.h"
#include "dataplane/base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { READ_SIZE = 256 << 10, WRITEBACK_SIZE = 1 << 20 };

struct directory {
    struct store store;  // first
    char root[PATH_MAX / 2];
    char writing[PATH_MAX];
    struct output output;
    size_t dirty_size;  // appended since the last writeback began
    int lock;
};

// Returns OK for the errno 0.
static enum status io_status(const char *path, int error, struct err *err) {
    const size_t size = strlen(path);
    if (error == 0) { return STATUS_OK; }
    return err_set(err, STATUS_IO, "%s%s: %s", size > 160 ? "..." : "",
                   path + (size > 160 ? size - 160 : 0), strerror(error));
}

static bool is_missing(int error) {
    return error == ENOENT || error == ENOTDIR;
}

static void resolve(const struct store *store, struct store_path path, char out[PATH_MAX]) {
    (void)snprintf(out, PATH_MAX, "%s%s%s%s%s", ((const struct directory *)store)->root,
                   path.folder[0] != '\0' ? "/" : "", path.folder, path.file[0] != '\0' ? "/" : "",
                   path.file);
}

static enum status make_directories(const char *path, struct err *err) {
    char part[PATH_MAX];
    const size_t size = strlen(path);
    for (size_t end = 1; end <= size; end++) {
        if (end < size && path[end] != '/') { continue; }
        (void)snprintf(part, sizeof(part), "%.*s", (int)end, path);
        if (access(part, F_OK) == 0) { continue; }
        if ((mkdir(part, 0700) != 0 && errno != EEXIST) || !output_sync_folder(part)) {
            return io_status(part, errno, err);
        }
    }
    return STATUS_OK;
}

static enum status begin(struct store *store, struct store_path path, struct err *err) {
    struct directory *self = (struct directory *)store;
    resolve(store, path, self->writing);
    return io_status(self->writing, output_open(&self->output, self->writing), err);
}

// Waits for the previous writeback and starts the next. Syncing a whole object at once would stall
// the backup, and the log of any node on the same disk. Returns 0 or an errno.
static int write_back(struct directory *self) {
    self->dirty_size = 0;
    const unsigned flags = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE;
    if (sync_file_range(fileno(self->output.file), 0, 0, flags) == 0) { return 0; }
    // The final fsync would not report a write error again.
    const bool unsupported =
        errno == ENOSYS || errno == ENOTSUP || errno == EINVAL || errno == ESPIPE;
    return unsupported ? 0 : errno;
}

static enum status append(struct store *store, struct slice bytes, struct err *err) {
    struct directory *self = (struct directory *)store;
    int error = fwrite(bytes.data, 1, bytes.size, self->output.file) == bytes.size ? 0 : errno;
    self->dirty_size += bytes.size;
    if (error == 0 && self->dirty_size >= WRITEBACK_SIZE) { error = write_back(self); }
    return io_status(self->writing, error, err);
}

static enum status commit(struct store *store, struct err *err) {
    struct directory *self = (struct directory *)store;
    return io_status(self->writing, output_close(&self->output, true), err);
}

static void abort_file(struct store *store) {
    (void)output_close(&((struct directory *)store)->output, false);
}

// Returns 0 or an errno.
static int read_range(int fd, struct store_range range, struct buf *out) {
    for (size_t done = 0; done < range.size;) {
        const size_t size = range.size - done < READ_SIZE ? range.size - done : READ_SIZE;
        if (buf_reserve(out, size) != STATUS_OK) { return ENOMEM; }
        const ssize_t got = pread(fd, buf_room(out, size), size, (off_t)(range.offset + done));
        if (got <= 0) { return got == 0 ? 0 : errno; }
        buf_filled(out, (size_t)got);
        done += (size_t)got;
    }
    return 0;
}

static enum status get(struct store *store, struct store_path path, struct store_range range,
                       struct buf *out, struct err *err) {
    char name[PATH_MAX];
    resolve(store, path, name);
    const int fd = open(name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return is_missing(errno) ? STATUS_NOT_FOUND : io_status(name, errno, err); }
    const int error = read_range(fd, range, out);
    (void)close(fd);
    return io_status(name, error, err);
}

static enum status list(struct store *store, const char *folder, json_t *names, struct err *err) {
    char name[PATH_MAX];
    resolve(store, (struct store_path){folder, ""}, name);
    DIR *dir = opendir(name);
    if (dir == NULL) {
        return io_status(name, folder[0] != '\0' && is_missing(errno) ? 0 : errno, err);
    }
    errno = 0;
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL; errno = 0) {
        (void)json_object_set_new_nocheck(names, entry->d_name,
                                          json_boolean(entry->d_type != DT_REG));
    }
    const int error = errno;
    (void)closedir(dir);
    return io_status(name, error, err);
}

// Syncs, so that a crash cannot bring back a manifest without its rows or its parent.
static enum status remove_file(struct store *store, struct store_path path, struct err *err) {
    char name[PATH_MAX];
    resolve(store, path, name);
    if ((path.file[0] != '\0' ? unlink(name) : rmdir(name)) == 0 && output_sync_folder(name)) {
        return STATUS_OK;
    }
    return io_status(name, is_missing(errno) || errno == ENOTEMPTY ? 0 : errno, err);
}

// One sync covers them all.
static enum status remove_many(struct store *store, const char *folder, const json_t *files,
                               struct err *err) {
    char name[PATH_MAX] = "";
    for (size_t i = 0; i < json_array_size(files); i++) {
        resolve(store, (struct store_path){folder, json_string_value(json_array_get(files, i))},
                name);
        if (unlink(name) != 0 && !is_missing(errno)) { return io_status(name, errno, err); }
    }
    return io_status(name, output_sync_folder(name) || is_missing(errno) ? 0 : errno, err);
}

// A file system without locks is used without one.
static enum status lock(struct store *store, const char *folder, struct err *err) {
    struct directory *self = (struct directory *)store;
    char name[PATH_MAX];
    resolve(store, (struct store_path){folder, ""}, name);
    const enum status st = make_directories(name, err);
    if (st != STATUS_OK) { return st; }
    if (self->lock >= 0) { (void)close(self->lock); }
    self->lock = open(name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (self->lock < 0) { return io_status(name, errno, err); }
    if (flock(self->lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "backup %s is being written", folder);
    }
    return STATUS_OK;
}

static void close_store(struct store *store) {
    struct directory *self = (struct directory *)store;
    if (self->lock >= 0) { (void)close(self->lock); }
    mem_free(self);
}

enum status store_directory(const char *path, bool create, struct store **out, struct err *err) {
    if (strlen(path) >= PATH_MAX / 2) { return io_status(path, ENAMETOOLONG, err); }
    const enum status st = create ? make_directories(path, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    struct directory *self = mem_alloc(sizeof(*self));
    self->store = (struct store){.begin = begin,
                                 .append = append,
                                 .commit = commit,
                                 .abort = abort_file,
                                 .get = get,
                                 .list = list,
                                 .remove = remove_file,
                                 .remove_many = remove_many,
                                 .lock = lock,
                                 .close = close_store,
                                 .object_size_max = UINT64_MAX};
    (void)snprintf(self->root, sizeof(self->root), "%s", path);
    self->lock = -1;
    *out = &self->store;
    return STATUS_OK;
}
