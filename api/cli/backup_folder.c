// SPDX-License-Identifier: Apache-2.0
// The lock is the kernel's, on the folder itself, so it ends with its process.
#include "api/cli/backup_folder.h"

#include "api/cli/output.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum status backup_folder_make(const char *path, struct err *err) {
    char part[PATH_MAX];
    const size_t size = strlen(path);
    if (size == 0 || size >= sizeof(part) / 2) {
        return backup_io_error(path, size == 0 ? ENOENT : ENAMETOOLONG, err);
    }
    for (size_t end = 1; end <= size; end++) {
        if (end < size && path[end] != '/') { continue; }
        (void)snprintf(part, sizeof(part), "%.*s", (int)end, path);
        if (access(part, F_OK) == 0) { continue; }
        if ((mkdir(part, 0777) != 0 && errno != EEXIST) || !output_sync_folder(part)) {
            return backup_io_error(part, errno, err);
        }
    }
    return STATUS_OK;
}

// A file system without locks is used without one.
enum status backup_folder_lock(const struct backup_manifest *backup, int *out_fd, struct err *err) {
    const int fd = open(backup->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) { return backup_io_error(backup->path, errno, err); }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        (void)close(fd);
        return err_set(err, STATUS_FAILED_PRECONDITION, "backup %s is being written", backup->id);
    }
    if (!backup->finished && faccessat(fd, "MANIFEST", F_OK, 0) == 0) {
        (void)close(fd);
        return err_set(err, STATUS_FAILED_PRECONDITION, "backup %s has just been finished",
                       backup->id);
    }
    *out_fd = fd;
    return STATUS_OK;
}

static void remove_like(const struct backup_manifest *backup, const char *pattern) {
    DIR *folder = opendir(backup->path);
    if (folder == NULL) { return; }
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        if (fnmatch(pattern, entry->d_name, 0) == 0) {
            (void)unlinkat(dirfd(folder), entry->d_name, 0);
        }
    }
    (void)closedir(folder);
}

void backup_folder_tidy(const struct backup_manifest *backup) {
    remove_like(backup, "*.part-??????");
}

enum status backup_folder_remove(const struct backup_manifest *backup, struct err *err) {
    backup_folder_tidy(backup);
    remove_like(backup, "[0-9]*.rows");
    remove_like(backup, "progress");
    return rmdir(backup->path) == 0 ? STATUS_OK : backup_io_error(backup->path, errno, err);
}
