// SPDX-License-Identifier: Apache-2.0
// Design: getaddrinfo(3) blocks for as long as the name servers please, and nothing can interrupt
// it. libuv runs it on its pool and ends a loop only when the last answer has come, so with a dead
// name server a node would not stop for ten seconds. Here each look-up has a detached thread, which
// the loop's end leaves behind: it finds the resolver closed, and frees what it holds.
#include "dataplane/transport/transport_resolver.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum { STACK_SIZE = 512 << 10 };

struct transport_resolver {
    transport_resolve_fn resolve;
    void *resolve_ctx;
    pthread_mutex_t mu;
    struct loop *loop;  // guarded by mu; NULL once closed
    uint32_t users;     // guarded by mu: the owner, and the look-ups under way
};

struct transport_lookup {
    struct loop_task task;  // first
    struct transport_resolver *resolver;
    struct transport_address address;
    transport_found_fn found;  // loop; NULL = forgotten
    void *ctx;
    struct transport_places places;
};

void transport_resolve_by_system(void *ctx, const struct transport_address *address,
                                 struct transport_places *out) {
    (void)ctx;
    char port[8];
    (void)snprintf(port, sizeof(port), "%u", address->port);
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    int rc = getaddrinfo(address->host, port, &hints, &found);
    if (rc != 0) {
        (void)snprintf(out->why, sizeof(out->why), "%s", gai_strerror(rc));
        return;
    }
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
        if (out->count == TRANSPORT_PLACES_MAX) { break; }
        if (at->ai_addrlen > sizeof(out->items[0])) { continue; }
        memcpy(&out->items[out->count++], at->ai_addr, at->ai_addrlen);
    }
    freeaddrinfo(found);
    if (out->count == 0) {
        (void)snprintf(out->why, sizeof(out->why), "the host name does not resolve");
    }
}

struct transport_resolver *transport_resolver_create(struct loop *loop,
                                                     transport_resolve_fn resolve,
                                                     void *resolve_ctx) {
    struct transport_resolver *self = mem_alloc(sizeof(*self));
    self->resolve = resolve == NULL ? transport_resolve_by_system : resolve;
    self->resolve_ctx = resolve_ctx;
    self->loop = loop;
    self->users = 1;
    int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    return self;
}

static void leave(struct transport_resolver *self) {
    (void)pthread_mutex_lock(&self->mu);
    ASSERT(self->users > 0);
    bool is_last = --self->users == 0;
    (void)pthread_mutex_unlock(&self->mu);
    if (!is_last) { return; }
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

void transport_resolver_close(struct transport_resolver *self) {
    (void)pthread_mutex_lock(&self->mu);
    self->loop = NULL;
    (void)pthread_mutex_unlock(&self->mu);
}

void transport_resolver_destroy(struct transport_resolver *self) {
    transport_resolver_close(self);
    leave(self);
}

static void end(struct transport_lookup *self) {
    leave(self->resolver);
    mem_free(self);
}

static void on_found(struct loop_task *task) {
    struct transport_lookup *self = (struct transport_lookup *)task;
    if (self->found != NULL) { self->found(self->ctx, &self->places); }
    end(self);
}

static void *look_up(void *arg) {
    struct transport_lookup *self = arg;
    struct transport_resolver *resolver = self->resolver;
    resolver->resolve(resolver->resolve_ctx, &self->address, &self->places);
    // Posted under the lock: the loop may not end between the look at it and the post.
    (void)pthread_mutex_lock(&resolver->mu);
    bool is_open = resolver->loop != NULL;
    if (is_open) { loop_post_completion(resolver->loop, &self->task); }
    (void)pthread_mutex_unlock(&resolver->mu);
    if (!is_open) { end(self); }
    return NULL;
}

static bool start_thread(struct transport_lookup *self) {
    pthread_attr_t attributes;
    if (pthread_attr_init(&attributes) != 0) { return false; }
    (void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    (void)pthread_attr_setstacksize(&attributes, STACK_SIZE);
    pthread_t thread;
    bool is_started = pthread_create(&thread, &attributes, look_up, self) == 0;
    (void)pthread_attr_destroy(&attributes);
    return is_started;
}

static bool enter(struct transport_resolver *self) {
    (void)pthread_mutex_lock(&self->mu);
    bool has_room = self->loop != NULL && self->users <= TRANSPORT_LOOKUPS_MAX;
    self->users += has_room;
    (void)pthread_mutex_unlock(&self->mu);
    return has_room;
}

struct transport_lookup *transport_resolver_ask(struct transport_resolver *self,
                                                const struct transport_address *address,
                                                transport_found_fn found, void *ctx) {
    if (!enter(self)) { return NULL; }
    struct transport_lookup *lookup = mem_alloc(sizeof(*lookup));
    lookup->task.run = on_found;
    lookup->resolver = self;
    lookup->address = *address;
    lookup->found = found;
    lookup->ctx = ctx;
    if (start_thread(lookup)) { return lookup; }
    end(lookup);
    return NULL;
}

void transport_lookup_forget(struct transport_lookup *self) {
    self->found = NULL;
}
