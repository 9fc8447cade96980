// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/temp_file.h"

#include "dataplane/base/assert.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *directory(void) {
    const char *path = getenv("TMPDIR");
    return path != NULL && path[0] != '\0' ? path : "/tmp";
}

static enum status failed(struct err *err) {
    return err_set(err, STATUS_IO, "cannot write a temporary file in %.120s (TMPDIR): %s",
                   directory(), strerrordesc_np(errno));
}

enum status temp_file_open(FILE **out_file, struct err *err) {
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/lightcone-XXXXXX", directory());
    const int fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0) { return failed(err); }
    (void)unlink(path);
    *out_file = fdopen(fd, "w+");
    if (*out_file == NULL) { FATAL("out of memory opening a stream"); }
    return STATUS_OK;
}

enum status temp_file_rewind(FILE *file, struct err *err) {
    return fseeko(file, 0, SEEK_SET) == 0 && ferror(file) == 0 ? STATUS_OK : failed(err);
}
