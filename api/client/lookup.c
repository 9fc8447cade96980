// SPDX-License-Identifier: Apache-2.0
// getaddrinfo has no timeout and cannot be canceled, so the thread is detached.
#include "api/client/client_internal.h"
#include "api/client/link.h"
#include "dataplane/base/mem.h"

#include <netdb.h>
#include <stdio.h>
#include <string.h>

struct lc_lookup {
    atomic_uint owners;
    atomic_bool done;  // publishes `found`
    char address[LC_ADDRESS_SIZE];
    struct lc_addresses found;
};

bool lc__is_name(const char *address) {
    return address[0] != '[' && address[strspn(address, "0123456789.")] != ':';
}

void lc__lookup_release(struct lc_lookup *self) {
    if (self != NULL && atomic_fetch_sub(&self->owners, 1) == 1) { mem_free(self); }
}

static void add(struct lc_addresses *self, const struct addrinfo *place) {
    char host[64];
    char port[8];
    if (self->count == LC_ADDRESSES_MAX ||
        getnameinfo(place->ai_addr, place->ai_addrlen, host, sizeof(host), port, sizeof(port),
                    NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
        return;
    }
    (void)snprintf(self->items[self->count++], LC_NUMERIC_ADDRESS_SIZE,
                   place->ai_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
}

static void *run(void *arg) {
    struct lc_lookup *self = arg;
    struct addrinfo *places = lc__resolve(self->address);
    if (places != NULL) {
        for (const struct addrinfo *it = places; it != NULL; it = it->ai_next) {
            add(&self->found, it);
        }
        freeaddrinfo(places);
    }
    if (self->found.count == 1) { self->found.count = 0; }
    self->done = true;
    lc__lookup_release(self);
    return NULL;
}

struct lc_lookup *lc__lookup_start(const char *address) {
    struct lc_lookup *self = mem_alloc(sizeof(*self));
    (void)snprintf(self->address, sizeof(self->address), "%s", address);
    self->owners = 2;
    pthread_t thread;
    if (lc__thread_start(&thread, run, self) == 0) {
        (void)pthread_detach(thread);
    } else {
        self->owners = 1;
        self->done = true;
    }
    return self;
}

const struct lc_addresses *lc__lookup_result(const struct lc_lookup *self) {
    return self->done ? &self->found : NULL;
}
