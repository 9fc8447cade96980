// SPDX-License-Identifier: Apache-2.0
// The POSIX ustar format. Headers name no user or group.
#include "api/tools/diagnose/bundle/bundle.h"
#include "dataplane/base/minmax.h"

#include <zlib.h>

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

enum { BLOCK_SIZE = 512, SIZE_BITS = 33 };
static const uint8_t ZEROS[2 * BLOCK_SIZE];

struct header {
    char name[100];
    char mode[8];
    char user[8];
    char group[8];
    char size[12];
    char modified[12];
    char checksum[8];
    char type;
    char link[100];
    char magic[6];
    char version[2];
    char owners_and_device[80];
    char directory[155];
    char padding[12];
};
static_assert(sizeof(struct header) == BLOCK_SIZE, "a header is one block");

static void set_error(struct archive *self, int error) {
    if (self->error == 0) { self->error = error != 0 ? error : EIO; }
}

static void put(struct archive *self, const void *data, size_t size) {
    if (self->error == 0 && gzfwrite(data, 1, size, self->gzip) != size) { set_error(self, errno); }
}

static void put_header(struct archive *self, const char *name, uint64_t size) {
    const uint64_t number_max = (UINT64_C(1) << SIZE_BITS) - 1;
    struct header header = {.mode = "0000600",
                            .user = "0000000",
                            .group = "0000000",
                            .type = '0',
                            .magic = "ustar",
                            .version = {'0', '0'}};
    if (size > number_max) { set_error(self, EFBIG); }
    (void)snprintf(header.directory, sizeof(header.directory), "%s", self->directory);
    (void)snprintf(header.name, sizeof(header.name), "%s", name);
    (void)snprintf(header.size, sizeof(header.size), "%011" PRIo64, size & number_max);
    (void)snprintf(header.modified, sizeof(header.modified), "%011" PRIo64,
                   self->modified_s & number_max);
    memset(header.checksum, ' ', sizeof(header.checksum));
    unsigned sum = 0;
    for (size_t i = 0; i < sizeof(header); i++) {
        sum += ((const uint8_t *)&header)[i];
    }
    (void)snprintf(header.checksum, sizeof(header.checksum), "%06o", sum & 0777777);
    put(self, &header, sizeof(header));
}

static void pad(struct archive *self, uint64_t size) {
    put(self, ZEROS, (BLOCK_SIZE - size % BLOCK_SIZE) % BLOCK_SIZE);
}

static enum status result(const struct archive *self, struct err *err) {
    if (self->error == 0) { return STATUS_OK; }
    if (self->error == EEXIST) {
        return err_set(err, STATUS_ALREADY_EXISTS, "%.150s already exists", self->path);
    }
    return err_set(err, STATUS_IO, "cannot write %.150s: %s", self->path, strerror(self->error));
}

static int close_output(struct archive *self, bool keeps) {
    return self->stream != NULL ? 0 : output_close(&self->output, keeps);
}

enum status archive_open(struct archive *self, struct err *err) {
    self->error = self->stream != NULL ? 0 : output_create(&self->output, self->path);
    if (self->error != 0) { return result(self, err); }
    self->gzip =
        gzdopen(dup(fileno(self->stream != NULL ? self->stream : self->output.file)), "wb");
    if (self->gzip == NULL) {
        set_error(self, errno);
        (void)close_output(self, false);
    }
    return result(self, err);
}

void archive_add(struct archive *self, const char *name, struct slice contents) {
    put_header(self, name, contents.size);
    put(self, contents.data, contents.size);
    pad(self, contents.size);
}

void archive_add_file(struct archive *self, const char *name, FILE *file) {
    const off_t size = fseeko(file, 0, SEEK_END) == 0 ? ftello(file) : -1;
    if (size < 0 || fseeko(file, 0, SEEK_SET) != 0) { set_error(self, errno); }
    put_header(self, name, (uint64_t)size);
    for (uint64_t left = (uint64_t)size; left > 0 && self->error == 0;) {
        uint8_t chunk[16 << 10];
        const size_t count = fread(chunk, 1, min_u64(left, sizeof(chunk)), file);
        if (count == 0) { set_error(self, EIO); }
        put(self, chunk, count);
        left -= count;
    }
    pad(self, (uint64_t)size);
}

enum status archive_close(struct archive *self, struct err *err) {
    put(self, ZEROS, sizeof(ZEROS));
    if (gzclose(self->gzip) != Z_OK) { set_error(self, errno); }
    const int error = close_output(self, self->error == 0);
    if (error != 0) { set_error(self, error); }
    return result(self, err);
}

void archive_discard(struct archive *self) {
    // What a stream has received cannot be taken back, but it must not look complete.
    if (self->stream != NULL) { put_header(self, "incomplete", BLOCK_SIZE); }
    (void)gzclose(self->gzip);
    (void)close_output(self, false);
}
