// SPDX-License-Identifier: Apache-2.0
// Design: everything a node must never forget is in one small file that is only ever replaced as a
// whole: written beside it, synced, renamed over it, and the directory synced. A crash leaves the
// old file or the new one. Files are opened relative to the directory's descriptor, so a directory
// that is moved while the node runs stays the one that was locked. Symbolic links are not followed
// inside it: a link that leads out would let two directories share one identity.
//
//   nothing ----open----> not founded ----identity_found----> founded
//
// A crash while the directory is created leaves it empty, or with LOCK and identity.tmp alone: the
// next open begins anew. A directory that holds anything else and no identity belongs to somebody
// else, or lost its identity; either way a new node must not grow in it.
#include "api/node/identity.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    DIR_SHOWN_SIZE_MAX = 120,
    DIR_MODE = 0700,
    FILE_MODE = 0600,
    PID_TEXT_SIZE_MAX = 24,
    TEMP_NAME_SIZE = 32,
};

struct identity {
    char *path;   // of the directory, for errors
    int dir_fd;   // -1 = closed
    int lock_fd;  // likewise
    uint64_t incarnation;
    uint64_t encryption_id;
    uint32_t boot;
    bool founded;
    struct join_cluster cluster;  // when founded
    uint32_t needed_version;      // not below the cluster's, nor CLUSTER_VERSION_MIN
    uint64_t support_ns;
};

// --- Errors -------------------------------------------------------------------------------------

static enum status system_error(const struct identity *self, const char *what, struct err *err) {
    int code = errno;
    if (code == ELOOP) {  // of O_NOFOLLOW, though the kernel's text speaks of levels
        return err_set(err, STATUS_IO, "%.*s: %s: it is a symbolic link", DIR_SHOWN_SIZE_MAX,
                       self->path, what);
    }
    enum status st = code == ENOSPC || code == EDQUOT ? STATUS_NO_SPACE : STATUS_IO;
    return err_set(err, st, "%.*s: %s: %s", DIR_SHOWN_SIZE_MAX, self->path, what,
                   strerrordesc_np(code));
}

// --- The record ---------------------------------------------------------------------------------

static void put_cluster(struct codec_writer *w, const struct join_cluster *cluster) {
    codec_put_raw(w, slice_make(cluster->cluster.v, sizeof(cluster->cluster.v)));
    codec_put_u32(w, cluster->self.v);
    codec_put_varint(w, cluster->member_count);
    for (uint32_t i = 0; i < cluster->member_count; i++) {
        const struct join_member *member = &cluster->members[i];
        codec_put_u32(w, member->id.v);
        codec_put_u64(w, member->incarnation);
        codec_put_slice(w, slice_from_string(member->peer_address));
    }
}

static void get_cluster(struct codec_reader *r, struct join_cluster *out) {
    struct slice id = codec_get_raw(r, sizeof(out->cluster.v));
    if (id.size == sizeof(out->cluster.v)) { memcpy(out->cluster.v, id.data, id.size); }
    out->self.v = codec_get_u32(r);
    uint64_t count = codec_get_count(r, 1);
    if (count == 0 || count > SHARD_REPLICAS_MAX || out->self.v == 0) { codec_fail(r); }
    for (uint64_t i = 0; i < count && r->status == STATUS_OK; i++) {
        struct join_member *member = &out->members[i];
        member->id.v = codec_get_u32(r);
        member->incarnation = codec_get_u64(r);
        struct slice address = codec_get_slice(r, sizeof(member->peer_address) - 1);
        if (address.size > 0) { memcpy(member->peer_address, address.data, address.size); }
        // Also catches a NUL inside the address.
        if (member->id.v == 0 || strlen(member->peer_address) != address.size) { codec_fail(r); }
        out->member_count++;
    }
}

static void identity_encode(const struct identity *self, struct buf *out) {
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, IDENTITY_SIZE_MAX - CODEC_ENVELOPE_SIZE);
    codec_writer_init(&w, &payload);
    codec_put_varint(&w, self->needed_version);
    join_put_versions(&w, &self->cluster);
    codec_put_u64(&w, self->incarnation);
    if (self->encryption_id != 0) { codec_put_u64(&w, self->encryption_id); }
    codec_put_u32(&w, self->boot);
    codec_put_u8(&w, self->founded ? 1 : 0);
    if (self->founded) { put_cluster(&w, &self->cluster); }
    codec_put_varint(&w, self->support_ns);
    catalog_rebuild_put(&w, &self->cluster.rebuild);
    ASSERT(w.status == STATUS_OK);
    const uint8_t kind =
        self->encryption_id != 0 ? IDENTITY_FORMAT_KIND_ENCRYPTED : IDENTITY_FORMAT_KIND;
    enum status st = codec_seal(out, IDENTITY_FORMAT, kind, buf_slice(&payload));
    ASSERT(st == STATUS_OK);
    buf_deinit(&payload);
}

static enum status identity_decode(struct identity *self, struct slice file) {
    uint8_t version = 0;
    uint8_t kind = 0;
    struct slice payload;
    enum status st = codec_open(file, IDENTITY_FORMAT, &version, &kind, &payload);
    if (st != STATUS_OK) { return st; }
    struct codec_reader r;
    codec_reader_init(&r, payload);
    struct join_cluster cluster = {0};
    if (version != IDENTITY_FORMAT) { codec_fail(&r); }
    const uint64_t needed = codec_get_varint(&r);
    if (r.status == STATUS_OK && needed > CLUSTER_VERSION_MAX) {
        self->needed_version = needed < UINT32_MAX ? (uint32_t)needed : UINT32_MAX;
        return STATUS_NOT_SUPPORTED;
    }
    if (!join_get_versions(&r, &cluster) || cluster.version > needed) { codec_fail(&r); }
    if (needed < CLUSTER_VERSION_MIN) { codec_fail(&r); }
    uint64_t incarnation = codec_get_u64(&r);
    uint64_t encryption_id = kind == IDENTITY_FORMAT_KIND_ENCRYPTED ? codec_get_u64(&r) : 0;
    uint32_t boot = codec_get_u32(&r);
    uint8_t founded = codec_get_u8(&r);
    if (founded == 1) { get_cluster(&r, &cluster); }
    const uint64_t support_ns = codec_get_varint(&r);
    catalog_rebuild_get(&r, &cluster.rebuild);
    if (kind != IDENTITY_FORMAT_KIND && encryption_id == 0) { codec_fail(&r); }
    if (founded > 1 || incarnation == 0 || boot == 0) { codec_fail(&r); }
    st = codec_finish(&r);
    if (st != STATUS_OK) { return st; }
    self->incarnation = incarnation;
    self->encryption_id = encryption_id;
    self->boot = boot;
    self->founded = founded == 1;
    self->cluster = cluster;
    self->needed_version = (uint32_t)needed;
    self->support_ns = support_ns;
    return STATUS_OK;
}

// --- The file -----------------------------------------------------------------------------------

static bool write_all(int fd, struct slice bytes) {
    while (bytes.size > 0) {
        ssize_t size = write(fd, bytes.data, bytes.size);
        if (size < 0 && errno == EINTR) { continue; }
        if (size < 0) { return false; }
        bytes.data += size;
        bytes.size -= (size_t)size;
    }
    return true;
}

static enum status temp_error(const struct identity *self, const char *verb, const char *temp,
                              struct err *err) {
    char what[2 * TEMP_NAME_SIZE];
    (void)snprintf(what, sizeof(what), "cannot %s %s", verb, temp);
    return system_error(self, what, err);
}

void identity_sync(const struct identity *self) {
    if (fsync(self->dir_fd) != 0) {
        // Whether a rename lasts is unknown, so what this process believes may not be what the
        // next one finds.
        FATAL("%s: cannot sync the directory: %s", self->path, strerrordesc_np(errno));
    }
}

enum status identity_replace_file(const struct identity *self, const char *name, struct slice bytes,
                                  struct err *err) {
    char temp[TEMP_NAME_SIZE];
    const int size = snprintf(temp, sizeof(temp), "%s.tmp", name);
    ASSERT(size < TEMP_NAME_SIZE);
    const int fd = openat(self->dir_fd, temp, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW,
                          FILE_MODE);
    if (fd < 0) { return temp_error(self, "create", temp, err); }
    enum status st = STATUS_OK;
    if (!write_all(fd, bytes) || fsync(fd) != 0) { st = temp_error(self, "write", temp, err); }
    if (close(fd) != 0 && st == STATUS_OK) { st = temp_error(self, "write", temp, err); }
    if (st == STATUS_OK && renameat(self->dir_fd, temp, self->dir_fd, name) != 0) {
        st = temp_error(self, "rename", temp, err);
    }
    if (st != STATUS_OK) {
        (void)unlinkat(self->dir_fd, temp, 0);
    } else {
        identity_sync(self);
    }
    return st;
}

static enum status identity_store(const struct identity *self, struct err *err) {
    struct buf bytes;
    buf_init(&bytes, IDENTITY_SIZE_MAX);
    identity_encode(self, &bytes);
    const enum status st = identity_replace_file(self, IDENTITY_FILE, buf_slice(&bytes), err);
    buf_deinit(&bytes);
    return st;
}

static enum status file_error(const struct identity *self, const char *name, const char *verb,
                              struct err *err) {
    char what[2 * TEMP_NAME_SIZE];
    (void)snprintf(what, sizeof(what), "%s cannot be %s", name, verb);
    return system_error(self, what, err);
}

static enum status read_file(const struct identity *self, const char *name, int fd, struct buf *out,
                             struct err *err) {
    uint8_t block[4096];
    for (;;) {
        ssize_t size = read(fd, block, sizeof(block));
        if (size == 0) { return STATUS_OK; }
        if (size < 0 && errno == EINTR) { continue; }
        if (size < 0) { return file_error(self, name, "read", err); }
        if (buf_append(out, slice_make(block, (size_t)size)) != STATUS_OK) {
            return err_set(err, STATUS_CORRUPT, "%.*s: %s is larger than %zu bytes",
                           DIR_SHOWN_SIZE_MAX, self->path, name, out->size_max);
        }
    }
}

static enum status too_old(const struct identity *self, uint32_t spoken, struct err *err) {
    if (self->needed_version == 0) {
        return err_set(err, STATUS_NOT_SUPPORTED,
                       "%.*s: " IDENTITY_FILE " was written by a newer version", DIR_SHOWN_SIZE_MAX,
                       self->path);
    }
    return err_set(err, STATUS_NOT_SUPPORTED,
                   "%.*s: the cluster was upgraded to version %u, but this binary only supports up "
                   "to %u: run a newer version",
                   DIR_SHOWN_SIZE_MAX, self->path, self->needed_version, spoken);
}

enum status identity_read_bytes(const struct identity *self, struct buf *out, struct err *err) {
    return identity_read_file(self, IDENTITY_FILE, out, err);
}

enum status identity_read_file(const struct identity *self, const char *name, struct buf *out,
                               struct err *err) {
    // Not blocking, lest a FIFO of that name stop the start for ever.
    int fd = openat(self->dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 && errno == ENOENT) { return STATUS_NOT_FOUND; }
    if (fd < 0) { return file_error(self, name, "opened", err); }
    struct stat info;
    enum status st = STATUS_OK;
    if (fstat(fd, &info) != 0) {
        st = file_error(self, name, "examined", err);
    } else if (!S_ISREG(info.st_mode)) {
        st = err_set(err, STATUS_CORRUPT, "%.*s: %s is not a regular file", DIR_SHOWN_SIZE_MAX,
                     self->path, name);
    } else {
        st = read_file(self, name, fd, out, err);
    }
    (void)close(fd);
    return st;
}

enum status identity_load_bytes(struct identity *self, struct slice bytes, struct err *err) {
    const enum status st = identity_decode(self, bytes);
    if (st == STATUS_OK) { return st; }
    if (st == STATUS_NOT_SUPPORTED) { return too_old(self, CLUSTER_VERSION_MAX, err); }
    return err_set(err, st,
                   "%.*s: " IDENTITY_FILE
                   " is corrupt; restore it, or remove the whole directory and join as a new node",
                   DIR_SHOWN_SIZE_MAX, self->path);
}

// NOT_FOUND when there is none.
static enum status identity_load(struct identity *self, struct err *err) {
    struct buf bytes;
    buf_init(&bytes, IDENTITY_SIZE_MAX);
    enum status st = identity_read_bytes(self, &bytes, err);
    if (st == STATUS_OK) { st = identity_load_bytes(self, buf_slice(&bytes), err); }
    buf_deinit(&bytes);
    return st;
}

// --- The directory ------------------------------------------------------------------------------

static bool is_harmless_name(const char *name) {
    static const char *const names[] = {".", "..", IDENTITY_LOCK, IDENTITY_FILE_TEMP,
                                        "lost+found"};  // of a file system's root
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(name, names[i]) == 0) { return true; }
    }
    return false;
}

// Refuses a directory with files but without an identity. Called before anything is created in it,
// so that somebody else's directory stays as it was.
static enum status check_foreign(const struct identity *self, struct err *err) {
    int fd = openat(self->dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (dir == NULL) {
        enum status failed = system_error(self, "cannot be listed", err);
        if (fd >= 0) { (void)close(fd); }
        return failed;
    }
    bool identity = false;
    char foreign[64] = "";
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (strcmp(entry->d_name, IDENTITY_FILE) == 0) {
            identity = true;
        } else if (!is_harmless_name(entry->d_name)) {
            snprintf(foreign, sizeof(foreign), "%.60s", entry->d_name);
        }
    }
    (void)closedir(dir);
    if (identity || foreign[0] == '\0') { return STATUS_OK; }
    for (char *c = foreign; *c != '\0'; c++) {
        if (*c < 0x20 || *c > 0x7e) { *c = '?'; }
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "%.*s: not empty (found \"%s\") but has no " IDENTITY_FILE
                   ": not a Lightcone data directory",
                   DIR_SHOWN_SIZE_MAX, self->path, foreign);
}

// A new name in the parent directory must be as durable as what will lie below it.
static void sync_parent(int dir_fd) {
    int parent = openat(dir_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0) { return; }  // not ours to read: then it is the creator's to sync
    (void)fsync(parent);
    (void)close(parent);
}

static enum status open_directory(struct identity *self, bool creates, struct err *err) {
    bool created = creates && mkdir(self->path, DIR_MODE) == 0;
    if (creates && !created && errno != EEXIST) {
        return system_error(self, "cannot be created", err);
    }
    self->dir_fd = open(self->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (self->dir_fd < 0 && errno == ENOTDIR) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "%.*s: is not a directory",
                       DIR_SHOWN_SIZE_MAX, self->path);
    }
    if (self->dir_fd < 0) { return system_error(self, "cannot be opened", err); }
    if (created) { sync_parent(self->dir_fd); }
    return STATUS_OK;
}

// --- The lock -----------------------------------------------------------------------------------

static enum status locked_by(const struct identity *self, struct err *err) {
    char text[PID_TEXT_SIZE_MAX + 1] = "";
    ssize_t size = pread(self->lock_fd, text, PID_TEXT_SIZE_MAX, 0);
    size_t digits = size <= 0 ? 0 : strspn(text, "0123456789");
    text[digits] = '\0';
    return err_set(err, STATUS_FAILED_PRECONDITION, "%.*s: in use by another process%s%s%s",
                   DIR_SHOWN_SIZE_MAX, self->path, digits > 0 ? " (" : "", digits > 0 ? text : "",
                   digits > 0 ? ")" : "");
}

enum status identity_lock(struct identity *self, struct err *err) {
    self->lock_fd =
        openat(self->dir_fd, IDENTITY_LOCK, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    if (self->lock_fd < 0) {
        return system_error(self, "not writable: " IDENTITY_LOCK " cannot be opened", err);
    }
    if (flock(self->lock_fd, LOCK_EX | LOCK_NB) != 0) {
        if (errno == EWOULDBLOCK) { return locked_by(self, err); }
        return system_error(self, IDENTITY_LOCK " cannot be locked", err);
    }
    return STATUS_OK;
}

enum status identity_write_pid(struct identity *self, struct err *err) {
    // For whoever finds it locked; the lock itself is the kernel's and ends with the process.
    char text[PID_TEXT_SIZE_MAX];
    int size = snprintf(text, sizeof(text), "%ld\n", (long)getpid());
    if (ftruncate(self->lock_fd, 0) != 0 || pwrite(self->lock_fd, text, (size_t)size, 0) != size) {
        return system_error(self, IDENTITY_LOCK " cannot be written", err);
    }
    return STATUS_OK;
}

// --- Public -------------------------------------------------------------------------------------

static enum status draw_incarnation(struct identity *self, struct err *err) {
    while (self->incarnation == 0) {
        uint64_t bits = 0;
        ssize_t size = getrandom(&bits, sizeof(bits), 0);
        if (size < 0 && errno != EINTR) {
            return system_error(self, "cannot get random bytes", err);
        }
        if (size == (ssize_t)sizeof(bits)) { self->incarnation = bits; }
    }
    return STATUS_OK;
}

static enum status check_encryption(const struct identity *self, bool encrypts, struct err *err) {
    if (encrypts == (self->encryption_id != 0)) { return STATUS_OK; }
    const char *what = "is encrypted, but encryption.key_file is not set";
    if (encrypts && self->founded) {
        what = "is not encrypted, and only a new node can be: unset encryption.key_file, or "
               "replace the node (docs/how-to/encryption.md)";
    } else if (encrypts) {
        what = "was created without encryption.key_file; the node has not joined a cluster, so "
               "empty the directory and start it again";
    }
    return err_set(err, STATUS_FAILED_PRECONDITION, "%.*s: %s", DIR_SHOWN_SIZE_MAX, self->path,
                   what);
}

static enum status start(struct identity *self, bool encrypts, struct err *err) {
    enum status st = open_directory(self, true, err);
    if (st != STATUS_OK) { return st; }
    st = check_foreign(self, err);
    if (st != STATUS_OK) { return st; }
    st = identity_lock(self, err);
    if (st == STATUS_OK) { st = identity_write_pid(self, err); }
    if (st != STATUS_OK) { return st; }
    // Again under the lock: another process may have filled the directory in between.
    st = check_foreign(self, err);
    if (st != STATUS_OK) { return st; }
    st = identity_load(self, err);
    if (st == STATUS_NOT_FOUND) {
        self->needed_version = CLUSTER_VERSION_MIN;
        if (encrypts) { self->needed_version = IDENTITY_ENCRYPTED_VERSION; }
        self->cluster.version = self->cluster.founded_version = CLUSTER_VERSION_MIN;
        st = draw_incarnation(self, err);
        self->encryption_id = encrypts ? self->incarnation : 0;
    }
    if (st == STATUS_OK) { st = check_encryption(self, encrypts, err); }
    if (st != STATUS_OK) { return st; }
    if (faccessat(self->dir_fd, IDENTITY_OLD_COPY, F_OK, AT_SYMLINK_NOFOLLOW) == 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "%.*s: is an old copy of the node's data (peers have seen newer state); "
                       "remove it to join as a new node",
                       DIR_SHOWN_SIZE_MAX, self->path);
    }
    if (self->boot == UINT32_MAX) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "%.*s: has reached the limit of %u starts",
                       DIR_SHOWN_SIZE_MAX, self->path, UINT32_MAX);
    }
    self->boot++;
    return identity_store(self, err);
}

static struct identity *identity_new(const char *data_dir) {
    ASSERT(data_dir != NULL);
    struct identity *self = mem_alloc(sizeof(*self));
    self->path = mem_strdup(data_dir);
    self->dir_fd = -1;
    self->lock_fd = -1;
    return self;
}

enum status identity_inspect(const char *data_dir, struct identity **out_identity,
                             struct err *err) {
    struct identity *self = identity_new(data_dir);
    const enum status st = open_directory(self, false, err);
    if (st != STATUS_OK) {
        identity_close(self);
        return st;
    }
    *out_identity = self;
    return STATUS_OK;
}

static enum status open_as(const char *data_dir, bool encrypts, struct identity **out_identity,
                           struct err *err) {
    struct identity *self = identity_new(data_dir);
    enum status st = start(self, encrypts, err);
    if (st != STATUS_OK) {
        identity_close(self);
        return st;
    }
    ASSERT(self->incarnation != 0);
    *out_identity = self;
    return STATUS_OK;
}

enum status identity_open(const char *data_dir, struct identity **out_identity, struct err *err) {
    return open_as(data_dir, false, out_identity, err);
}

enum status identity_open_encrypted(const char *data_dir, struct identity **out_identity,
                                    struct err *err) {
    return open_as(data_dir, true, out_identity, err);
}

void identity_close(struct identity *self) {
    if (self == NULL) { return; }
    // LOCK stays: to remove it would let two later processes lock two files of that name.
    if (self->lock_fd >= 0) { (void)close(self->lock_fd); }
    if (self->dir_fd >= 0) { (void)close(self->dir_fd); }
    mem_free(self->path);
    mem_free(self);
}

void identity_condemn(struct identity *self) {
    struct identity now = *self;
    struct err err;
    if (identity_load(&now, &err) != STATUS_OK || now.boot != self->boot) { return; }
    int fd = openat(self->dir_fd, IDENTITY_OLD_COPY, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW,
                    FILE_MODE);
    if (fd < 0) { return; }
    (void)fsync(fd);
    (void)close(fd);
    (void)fsync(self->dir_fd);
}

// The low bits are a checksum of the address, so the file needs no field for it.
static uint64_t bound_to(uint64_t incarnation, const char *address) {
    const uint64_t random = incarnation & ~(uint64_t)UINT16_MAX;
    return random | (1 + hash64(slice_from_string(address), random) % UINT16_MAX);
}

enum status identity_bind(struct identity *self, const char *address, struct err *err) {
    if (self->founded || self->incarnation == bound_to(self->incarnation, address)) {
        return STATUS_OK;
    }
    struct identity next = *self;
    next.incarnation = 0;
    enum status st = draw_incarnation(&next, err);
    next.incarnation = bound_to(next.incarnation, address);
    if (st == STATUS_OK) { st = identity_store(&next, err); }
    if (st == STATUS_OK) { *self = next; }
    return st;
}

uint64_t identity_incarnation(const struct identity *self) {
    return self->incarnation;
}

uint64_t identity_encryption_id(const struct identity *self) {
    return self->encryption_id;
}

uint32_t identity_boot(const struct identity *self) {
    return self->boot;
}

bool identity_cluster(const struct identity *self, struct join_cluster *out_cluster) {
    if (self->founded) { *out_cluster = self->cluster; }
    return self->founded;
}

enum status identity_found(struct identity *self, const struct join_cluster *cluster,
                           struct err *err) {
    ASSERT(cluster->self.v != 0);
    ASSERT(cluster->member_count >= 1);
    ASSERT(cluster->member_count <= SHARD_REPLICAS_MAX);
    ASSERT(cluster->founded_version > 0);
    ASSERT(cluster->version >= CLUSTER_VERSION_MIN);
    ASSERT_IF(self->encryption_id != 0, cluster->version >= IDENTITY_ENCRYPTED_VERSION);
    ASSERT(cluster->version >= cluster->founded_version);
    if (self->founded) {
        return err_set(err, STATUS_ALREADY_EXISTS, "%.*s: already belongs to node %u of a cluster",
                       DIR_SHOWN_SIZE_MAX, self->path, self->cluster.self.v);
    }
    const struct identity before = *self;
    self->cluster = *cluster;
    self->needed_version = cluster->version;
    self->founded = true;
    enum status st = identity_store(self, err);
    if (st != STATUS_OK) { *self = before; }
    return st;
}

enum status identity_check_version(const struct identity *self, uint32_t spoken, struct err *err) {
    return identity_needed_version(self) <= spoken ? STATUS_OK : too_old(self, spoken, err);
}

uint32_t identity_needed_version(const struct identity *self) {
    return self->founded || self->encryption_id != 0 ? self->needed_version
                                                     : (uint32_t)CLUSTER_VERSION_MIN;
}

enum status identity_keep_versions(struct identity *self, uint32_t needed, uint32_t known,
                                   struct err *err) {
    ASSERT(self->founded);
    const uint32_t needed_before = self->needed_version;
    const uint32_t known_before = self->cluster.version;
    if (known > known_before) { self->cluster.version = known; }
    if (needed < known) { needed = known; }
    if (needed > needed_before) { self->needed_version = needed; }
    if (self->needed_version == needed_before && self->cluster.version == known_before) {
        return STATUS_OK;
    }
    enum status st = identity_store(self, err);
    if (st != STATUS_OK) {
        self->needed_version = needed_before;
        self->cluster.version = known_before;
    }
    return st;
}

uint64_t identity_support_ns(const struct identity *self) {
    return self->support_ns;
}

enum status identity_keep_support(struct identity *self, uint64_t support_ns, struct err *err) {
    const uint64_t before_ns = self->support_ns;
    self->support_ns = support_ns;
    const enum status st = identity_store(self, err);
    if (st != STATUS_OK) { self->support_ns = before_ns; }
    return st;
}

enum status identity_keep_rebuild(struct identity *self, const struct catalog_rebuild *order,
                                  struct err *err) {
    ASSERT(self->founded);
    const struct catalog_rebuild before = self->cluster.rebuild;
    self->cluster.rebuild = *order;
    const enum status st = identity_store(self, err);
    if (st != STATUS_OK) { self->cluster.rebuild = before; }
    return st;
}
