// SPDX-License-Identifier: Apache-2.0
// PEM files and their folders.
#include "api/toolkit/cert/cert_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/tls/tls_set.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FILE_SIZE_MAX = 1 << 20 };

const char *cert__path(const char *dir, const char *name, char out[PATH_MAX]) {
    const char *slash = dir[0] != '\0' && dir[strlen(dir) - 1] == '/' ? "" : "/";
    const int size = snprintf(out, PATH_MAX, "%s%s%s", dir, slash, name);
    ASSERT(size < PATH_MAX);
    return out;
}

bool cert__exists(const char *dir, const char *name) {
    char path[PATH_MAX];
    struct stat about;
    return lstat(cert__path(dir, name, path), &about) == 0;
}

enum status cert__fail(const char *path, int code, struct err *err) {
    return err_set(err, code == ENOENT ? STATUS_NOT_FOUND : STATUS_IO, "%.200s: %s", path,
                   strerror(code));
}

enum status cert__check_dir(const char *dir, struct err *err) {
    if (dir[0] != '\0' && strlen(dir) < CERT_DIR_MAX) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "the path is %s",
                   dir[0] == '\0' ? "empty" : "too long");
}

// Makes the names in a folder durable.
static enum status sync_dir(const char *dir, struct err *err) {
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int code = fd < 0 || (fsync(fd) != 0 && errno != EINVAL) ? errno : 0;
    if (fd >= 0) { (void)close(fd); }
    return code == 0 ? STATUS_OK : cert__fail(dir, code, err);
}

enum status cert__make_dir(const char *dir, struct err *err) {
    char path[PATH_MAX];
    char above[PATH_MAX];
    for (size_t size = 1; size <= strlen(dir); size++) {
        if (dir[size] != '/' && dir[size] != '\0') { continue; }
        (void)snprintf(path, sizeof(path), "%.*s", (int)size, dir);
        if (mkdir(path, 0755) == 0) {
            (void)sync_dir(cert__path(path, "..", above), NULL);
        } else if (errno != EEXIST) {
            return cert__fail(path, errno, err);
        }
    }
    return STATUS_OK;
}

enum status cert__lock(const char *dir, int *fd, struct err *err) {
    *fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*fd < 0) { return cert__fail(dir, errno, err); }
    (void)flock(*fd, LOCK_EX);  // a file system without locks is still of use
    return STATUS_OK;
}

// --- Reading

static enum status open_file(const char *path, BIO **out, struct err *err) {
    const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) { return cert__fail(path, errno, err); }
    struct stat about;
    if (fstat(fd, &about) != 0 || !S_ISREG(about.st_mode) || about.st_size > FILE_SIZE_MAX) {
        (void)close(fd);
        return err_set(err, STATUS_CORRUPT, "%.200s: not a regular file of at most 1 MiB", path);
    }
    *out = BIO_new_fd(fd, BIO_CLOSE);
    ASSERT(*out != NULL);
    return STATUS_OK;
}

void cert__free_all(STACK_OF(X509) * certificates) {
    sk_X509_pop_free(certificates, X509_free);
}

enum status cert__read_all(const char *path, STACK_OF(X509) * *out, struct err *err) {
    BIO *file = NULL;
    *out = NULL;
    const enum status st = open_file(path, &file, err);
    if (st != STATUS_OK) { return st; }
    STACK_OF(X509) *all = NULL;
    const bool at_end = tls_read_certificates(file, &all);
    if (at_end && sk_X509_num(all) > 0) {
        *out = all;
        return STATUS_OK;
    }
    cert__free_all(all);
    return err_set(err, STATUS_CORRUPT, "%.200s: contains %s", path,
                   at_end ? "no certificate in PEM format" : "a corrupt certificate");
}

enum status cert_read_chain(const char *path, struct bytes **out_pem, struct err *err) {
    STACK_OF(X509) *all = NULL;
    const enum status st = cert__read_all(path, &all, err);
    if (st != STATUS_OK) { return st; }
    if (X509_check_ca(sk_X509_value(all, 0)) != 0) {
        cert__free_all(all);
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%.150s: is a CA; replace a CA with `lightcone cert ca --renew`", path);
    }
    for (int i = 1; i < sk_X509_num(all); i++) {
        X509 *it = sk_X509_value(all, i);
        if (X509_check_ca(it) != 0 || X509_cmp(it, sk_X509_value(all, 0)) == 0) { continue; }
        cert__free_all(all);
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%.150s: contains several certificates of users or nodes; put each in its "
                       "own file",
                       path);
    }
    BIO *pem = BIO_new(BIO_s_mem());
    for (int i = 0; i < sk_X509_num(all); i++) {
        (void)PEM_write_bio_X509(pem, sk_X509_value(all, i));
    }
    char *text = NULL;
    const long size = BIO_get_mem_data(pem, &text);
    *out_pem = bytes_copy(slice_make(text, (size_t)size));
    BIO_free(pem);
    cert__free_all(all);
    return STATUS_OK;
}

enum status cert__read_key(const char *path, EVP_PKEY **out, struct err *err) {
    BIO *file = NULL;
    *out = NULL;
    const enum status st = open_file(path, &file, err);
    if (st != STATUS_OK) { return st; }
    *out = PEM_read_bio_PrivateKey(file, NULL, NULL, "");
    ERR_clear_error();
    BIO_free(file);
    if (*out != NULL) { return STATUS_OK; }
    return err_set(err, STATUS_CORRUPT, "%.190s: contains no unencrypted key in PEM format", path);
}

// --- Writing

static bool write_pem(int fd, const struct cert_file *file) {
    BIO *out = BIO_new_fd(fd, BIO_NOCLOSE);
    bool done = out != NULL;
    if (done && file->key != NULL) {
        done = PEM_write_bio_PrivateKey(out, file->key, NULL, NULL, 0, NULL, NULL) == 1;
    }
    if (done && file->certificate != NULL) {
        done = PEM_write_bio_X509(out, file->certificate) == 1;
    }
    for (int i = 0; done && i < sk_X509_num(file->certificates); i++) {
        done = PEM_write_bio_X509(out, sk_X509_value(file->certificates, i)) == 1;
    }
    BIO_free(out);
    return done;
}

static const char *draft_of(const char *dir, const struct cert_file *file, char out[PATH_MAX]) {
    char name[NAME_MAX];
    (void)snprintf(name, sizeof(name), ".%s.new", file->name);
    return cert__path(dir, name, out);
}

// A file keeps its owner, and a key that its group may read: a running node keeps reading it.
static enum status write_draft(const char *dir, const struct cert_file *file, struct err *err) {
    char draft[PATH_MAX];
    char target[PATH_MAX];
    (void)unlink(draft_of(dir, file, draft));
    (void)cert__path(dir, file->name, target);
    const int fd = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) { return cert__fail(target, errno, err); }
    mode_t mode = file->key != NULL ? 0600 : 0644;
    struct stat before;
    if (stat(target, &before) == 0 && fchown(fd, before.st_uid, before.st_gid) == 0 &&
        (before.st_mode & S_IRWXO) == 0) {
        mode |= before.st_mode & S_IRGRP;
    }
    errno = EIO;
    const int code = fchmod(fd, mode) == 0 && write_pem(fd, file) && fsync(fd) == 0 ? 0 : errno;
    (void)close(fd);
    return code == 0 ? STATUS_OK : cert__fail(target, code, err);
}

enum status cert__write(const char *dir, const struct cert_file *files, size_t count,
                        struct err *err) {
    char draft[PATH_MAX];
    char target[PATH_MAX];
    enum status st = STATUS_OK;
    for (size_t i = 0; st == STATUS_OK && i < count; i++) {
        st = write_draft(dir, &files[i], err);
    }
    for (size_t i = 0; i < count; i++) {
        (void)draft_of(dir, &files[i], draft);
        if (st == STATUS_OK && rename(draft, cert__path(dir, files[i].name, target)) != 0) {
            st = cert__fail(target, errno, err);
        }
        if (st != STATUS_OK) { (void)unlink(draft); }
    }
    return st == STATUS_OK ? sync_dir(dir, err) : st;
}

enum status cert__each_folder(const char *dir, cert_visit_fn visit, void *ctx, struct err *err) {
    struct dirent **entries = NULL;
    const int count = scandir(dir, &entries, NULL, versionsort);
    if (count < 0) { return cert__fail(dir, errno, err); }
    enum status st = STATUS_OK;
    for (int i = 0; i < count; i++) {
        char folder[PATH_MAX];
        struct stat about;
        if (st == STATUS_OK && entries[i]->d_name[0] != '.' &&
            stat(cert__path(dir, entries[i]->d_name, folder), &about) == 0 &&
            S_ISDIR(about.st_mode) && !cert__exists(folder, "ca.key")) {
            st = visit(ctx, folder, err);
        }
        free(entries[i]);  // lint: allow allocation: scandir's entries come from malloc
    }
    free(entries);  // lint: allow allocation: scandir's list comes from malloc
    return st;
}
