// SPDX-License-Identifier: Apache-2.0
#include "dataplane/tls/tls_keeper.h"

#include "dataplane/base/mem.h"

#include <pthread.h>
#include <string.h>

struct tls_keeper {
    char *dir;
    struct tls_name name;
    pthread_mutex_t mu;
    struct tls_set *set;  // the owner writes it under mu
    _Atomic uint64_t number;
    struct tls_revoked *revoked;
};

static struct tls_keeper *create(const char *dir, struct tls_set *set) {
    struct tls_keeper *self = mem_alloc(sizeof(*self));
    *self = (struct tls_keeper){mem_strdup(dir),     set->name, PTHREAD_MUTEX_INITIALIZER, set, 1,
                                tls_revoked_create()};
    return self;
}

enum status tls_keeper_create(const char *dir, int64_t now_s, struct tls_keeper **out,
                              struct err *err) {
    struct tls_set *set = NULL;
    const enum status st = tls_set_load(dir, TLS_NODE, now_s, &set, err);
    if (st == STATUS_OK) { *out = create(dir, set); }
    return st;
}

enum status tls_keeper_create_unnamed(const char *dir, int64_t now_s, struct tls_keeper **out,
                                      struct err *err) {
    struct tls_set *set = NULL;
    const enum status st = tls_set_load_unnamed(dir, now_s, &set, err);
    if (st == STATUS_OK) { *out = create(dir, set); }
    return st;
}

void tls_keeper_destroy(struct tls_keeper *self) {
    if (self == NULL) { return; }
    tls_set_unref(self->set);
    tls_revoked_destroy(self->revoked);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self->dir);
    mem_free(self);
}

static enum status load(struct tls_keeper *self, const char *dir, int64_t now_s, struct err *err) {
    struct tls_set *set = NULL;
    enum status st = self->name.kind == TLS_NONE ? tls_set_load_unnamed(dir, now_s, &set, err)
                                                 : tls_set_load(dir, TLS_NODE, now_s, &set, err);
    if (st != STATUS_OK) { return st; }
    struct tls_set *former = self->set;
    if (!tls_name_equal(&set->name, &self->name)) {
        char theirs[TLS_URI_SIZE];
        char own[TLS_URI_SIZE];
        st = err_set(err, STATUS_INVALID_ARGUMENT, "node.crt was issued to %s, but this node is %s",
                     tls_name_format(&set->name, theirs), tls_name_format(&self->name, own));
    } else if (strcmp(set->ca_pem, former->ca_pem) != 0 ||
               strcmp(set->certificate_pem, former->certificate_pem) != 0) {
        (void)pthread_mutex_lock(&self->mu);
        self->set = set;
        self->number++;
        (void)pthread_mutex_unlock(&self->mu);
        set = former;
    }
    tls_set_unref(set);
    return st;
}

enum status tls_keeper_reload(struct tls_keeper *self, int64_t now_s, struct err *err) {
    return load(self, self->dir, now_s, err);
}

enum status tls_keeper_set_dir(struct tls_keeper *self, const char *dir, int64_t now_s,
                               struct err *err) {
    if (strcmp(dir, self->dir) == 0) { return STATUS_OK; }
    const enum status st = load(self, dir, now_s, err);
    if (st != STATUS_OK) { return st; }
    mem_free(self->dir);
    self->dir = mem_strdup(dir);
    return STATUS_OK;
}

struct tls_set *tls_keeper_get(struct tls_keeper *self, uint64_t *out_number) {
    (void)pthread_mutex_lock(&self->mu);
    struct tls_set *set = tls_set_ref(self->set);
    *out_number = self->number;
    (void)pthread_mutex_unlock(&self->mu);
    return set;
}

uint64_t tls_keeper_number(const struct tls_keeper *self) {
    return self->number;
}

const struct tls_name *tls_keeper_name(const struct tls_keeper *self) {
    return &self->name;
}

struct tls_revoked *tls_keeper_revoked(const struct tls_keeper *self) {
    return self->revoked;
}
