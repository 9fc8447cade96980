// SPDX-License-Identifier: Apache-2.0
#include "api/client/admin.h"
#include "api/client/link.h"
#include "dataplane/base/hex.h"
#include "dataplane/base/mem.h"

#include <grpc/slice.h>

#include <pthread.h>
#include <string.h>

struct lc_cluster {
    uint32_t owners;
    atomic_bool known;  // publishes the ID and the header
    uint8_t id[LC_CLUSTER_ID_SIZE];
    grpc_metadata header;
    struct lc_cluster *next;
    char scope[];
};

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;  // guards these two, and all clusters
static struct lc_cluster *scopes;                       // a list, which owns each of them
static struct lc_cluster *shared;                       // one of the list, or NULL

static struct lc_cluster *cluster_of(const char *scope) {
    for (struct lc_cluster *it = scopes; it != NULL; it = it->next) {
        if (strcmp(it->scope, scope) == 0) { return it; }
    }
    struct lc_cluster *self = mem_alloc(sizeof(*self) + strlen(scope) + 1);
    memcpy(self->scope, scope, strlen(scope));
    self->owners = 1;
    self->next = scopes;
    return scopes = self;
}

void lc_share_cluster(const char *scope) {
    (void)pthread_mutex_lock(&mu);
    shared = scope != NULL ? cluster_of(scope) : NULL;
    (void)pthread_mutex_unlock(&mu);
}

void lc_forget_clusters(void) {
    (void)pthread_mutex_lock(&mu);
    struct lc_cluster *ended = scopes;
    scopes = shared = NULL;
    (void)pthread_mutex_unlock(&mu);
    for (struct lc_cluster *next; ended != NULL; ended = next) {
        next = ended->next;
        lc__cluster_release(ended);
    }
}

struct lc_cluster *lc__cluster_acquire(void) {
    (void)pthread_mutex_lock(&mu);
    struct lc_cluster *self = shared != NULL ? shared : mem_alloc(sizeof(*self));
    self->owners++;
    (void)pthread_mutex_unlock(&mu);
    return self;
}

void lc__cluster_release(struct lc_cluster *self) {
    (void)pthread_mutex_lock(&mu);
    const bool is_last = --self->owners == 0;
    (void)pthread_mutex_unlock(&mu);
    if (!is_last) { return; }
    if (self->known) { grpc_slice_unref(self->header.value); }
    mem_free(self);
}

static void adopt(struct lc_cluster *self, const uint8_t *id) {
    char digits[2 * LC_CLUSTER_ID_SIZE + 1];
    (void)hex_format(id, LC_CLUSTER_ID_SIZE, digits);
    memcpy(self->id, id, LC_CLUSTER_ID_SIZE);
    self->header.key = grpc_slice_from_static_string("lightcone-cluster");
    self->header.value = grpc_slice_from_copied_string(digits);
    self->known = true;
}

bool lc__cluster_admits(struct lc_cluster *self, struct slice id) {
    static const uint8_t none[LC_CLUSTER_ID_SIZE];
    if (id.size != LC_CLUSTER_ID_SIZE || memcmp(id.data, none, id.size) == 0) { return true; }
    (void)pthread_mutex_lock(&mu);
    if (!self->known) { adopt(self, id.data); }
    (void)pthread_mutex_unlock(&mu);
    return memcmp(self->id, id.data, id.size) == 0;
}

bool lc__cluster_is_same(const struct lc_cluster *a, const struct lc_cluster *b) {
    return a == b || (a->known && b->known && memcmp(a->id, b->id, LC_CLUSTER_ID_SIZE) == 0);
}

void lc__cluster_open(struct lc_credentials *credentials, struct lc_ending *ending) {
    size_t count = 0;
    ending->epoch = &credentials->epoch;
    ending->sent[count++] = lc__epoch_header(credentials->epoch);
    if (credentials->cluster->known) { ending->sent[count++] = credentials->cluster->header; }
    if (credentials->is_background) {
        ending->sent[count++] =
            (grpc_metadata){.key = grpc_slice_from_static_string(PROTO_BACKGROUND_KEY),
                            .value = grpc_slice_from_static_string("1")};
    }
    ending->open =
        (grpc_op){GRPC_OP_SEND_INITIAL_METADATA,
                  .data.send_initial_metadata = {.count = count, .metadata = ending->sent}};
}
