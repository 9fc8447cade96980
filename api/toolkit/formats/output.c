// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/formats/output.h"

#include "api/toolkit/base/interrupt.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BUFFER_SIZE = 128 << 10 };

static struct output *_Atomic guarded;  // the output that a signal removes

bool output_sync_folder(const char *path) {
    char *copy = mem_strdup(path);
    const int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool synced = fd >= 0 && (fsync(fd) == 0 || errno == EINVAL || errno == ENOTSUP);
    if (fd >= 0) { (void)close(fd); }
    mem_free(copy);
    return synced;
}

static void on_signal(void) {
    const struct output *output = guarded;
    if (output != NULL) { (void)unlink(output->unfinished); }
}

static void catch_signals(struct output *self) {
    struct output *none = NULL;
    if (atomic_compare_exchange_strong(&guarded, &none, self)) {
        interrupt_set_cleanup(INTERRUPT_REMOVE_OUTPUT, on_signal);
    }
}

// Such a name may lead to a regular file, which the caller's shell holds open.
static bool names_descriptor(const char *path) {
    return strstr(path, "/dev/std") == path || strstr(path, "/dev/fd/") == path ||
           strstr(path, "/proc/") == path;
}

static int open_unfinished(struct output *self) {
    (void)snprintf(self->unfinished, sizeof(self->unfinished), "%s.part-XXXXXX", self->target);
    const int fd = mkostemp(self->unfinished, O_CLOEXEC);
    if (fd < 0) { return errno; }
    self->file = fdopen(fd, "w");
    if (self->file == NULL) { FATAL("out of memory opening a stream"); }
    self->buffer = mem_alloc(BUFFER_SIZE);
    (void)setvbuf(self->file, self->buffer, _IOFBF, BUFFER_SIZE);
    catch_signals(self);
    return 0;
}

int output_open(struct output *self, const char *path) {
    struct stat old;
    const bool exists = stat(path, &old) == 0;
    self->target[0] = '\0';
    self->exclusive = false;
    if (path[0] == '\0' || (exists && (!S_ISREG(old.st_mode) || names_descriptor(path)))) {
        self->file = fopen(path, "we");
        return self->file != NULL ? 0 : errno;
    }
    (void)snprintf(self->target, sizeof(self->target), "%s", path);
    if (exists && (access(path, W_OK) != 0 || realpath(path, self->target) == NULL)) {
        return errno;
    }
    const int error = open_unfinished(self);
    if (error == 0 && exists) {
        (void)!fchown(fileno(self->file), old.st_uid, old.st_gid);
        (void)fchmod(fileno(self->file), old.st_mode & 0777);
    }
    return error;
}

int output_create(struct output *self, const char *path) {
    struct stat old;
    if (lstat(path, &old) == 0) { return EEXIST; }
    if (errno != ENOENT || path[0] == '\0') { return errno; }
    (void)snprintf(self->target, sizeof(self->target), "%s", path);
    self->exclusive = true;
    return open_unfinished(self);
}

static bool publish(const struct output *self) {
    if (!self->exclusive) { return rename(self->unfinished, self->target) == 0; }
    if (renameat2(AT_FDCWD, self->unfinished, AT_FDCWD, self->target, RENAME_NOREPLACE) == 0) {
        return true;
    }
    // NFS does not support the flag.
    return errno == EINVAL && link(self->unfinished, self->target) == 0 &&
           unlink(self->unfinished) == 0;
}

int output_close(struct output *self, bool keep) {
    if (self->target[0] == '\0') { return fclose(self->file) == 0 ? 0 : errno; }
    int error = keep && (fflush(self->file) != 0 || fsync(fileno(self->file)) != 0) ? errno : 0;
    if (fclose(self->file) != 0 && error == 0) { error = errno; }
    mem_free(self->buffer);
    if (keep && error == 0 && (!publish(self) || !output_sync_folder(self->target))) {
        error = errno;
    }
    if (!keep || error != 0) { (void)unlink(self->unfinished); }
    if (guarded == self) { guarded = NULL; }
    return error;
}
