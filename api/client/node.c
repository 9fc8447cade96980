// SPDX-License-Identifier: Apache-2.0
// Nodes: a link each, made when the node is first heard of. Other threads use nodes without the
// client's mutex, so none is freed. In a full table, a new address takes over the node of the one
// that left the map first.
#include "api/client/client_internal.h"
#include "api/client/failover.h"
#include "api/client/link.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <stdio.h>
#include <string.h>

static const uint64_t LC_BACKOFF_NS_MIN = UINT64_C(5000000);
static const uint64_t LC_BACKOFF_NS_MAX = UINT64_C(1000000000);
enum { LC_BACKOFF_DOUBLINGS_MAX = 8 };

static struct lc_node *lc_node_make(struct lc_client *self, const char *address) {
    struct lc_node *node = mem_alloc(sizeof(*node));
    node->client = self;
    (void)snprintf(node->address, sizeof(node->address), "%s", address);
    node->link = lc__link_create(address, &self->credentials);
    return node;
}

static struct lc_node *lc_node_at(const struct lc_client *self, const char *address) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (strcmp(self->nodes[i]->address, address) == 0) { return self->nodes[i]; }
    }
    return NULL;
}

void lc__node_listed(struct lc_client *self, const char *address) {
    struct lc_node *node = lc_node_at(self, address);
    if (node != NULL && node->listed_in != 0) { node->listed_in = self->map_count; }
}

// The caller's own addresses stay, since they may be names that outlive every node.
static struct lc_node *lc_node_reuse(struct lc_client *self, const char *address) {
    struct lc_node *oldest = NULL;
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct lc_node *node = self->nodes[i];
        const uint64_t before = oldest != NULL ? oldest->listed_in : self->map_count;
        if (node->listed_in != 0 && node->listed_in < before && node->stream == NULL &&
            node->shared == NULL && node->sent == NULL) {
            oldest = node;
        }
    }
    if (oldest == NULL) { return NULL; }
    (void)snprintf(oldest->address, sizeof(oldest->address), "%s", address);
    lc__link_move(oldest->link, address);
    oldest->id = oldest->failures = oldest->stall_count = 0;
    oldest->usable_at_ns = oldest->shares_at_ns = 0;
    oldest->named = oldest->resolved = false;
    oldest->liveness = (struct lc_liveness){0};
    return oldest;
}

static struct lc_node *lc_node_add(struct lc_client *self, const char *address) {
    if (strlen(address) >= LC_ADDRESS_SIZE) { return NULL; }
    if (self->node_count == LC_NODES_MAX) { return lc_node_reuse(self, address); }
    return self->nodes[self->node_count++] = lc_node_make(self, address);
}

struct lc_node *lc__node(struct lc_client *self, const char *address, uint32_t id) {
    struct lc_node *node = lc_node_at(self, address);
    if (node == NULL) {
        node = lc_node_add(self, address);
        if (node == NULL) { return NULL; }
        node->listed_in = self->map_count;
    }
    if (id == 0) { return node; }
    // A node that has moved lives no longer where it was.
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (self->nodes[i]->id == id) { self->nodes[i]->id = 0; }
    }
    node->id = id;
    return node;
}

void lc__node_destroy(struct lc_node *self) {
    ASSERT(self->stream == NULL && self->sent == NULL);
    lc__lookup_release(self->lookup);
    lc__link_destroy(self->link);
    mem_free(self->pending);
    mem_free(self);
}

void lc__node_failed(struct lc_node *self, uint64_t now_ns) {
    uint32_t doublings =
        self->failures < LC_BACKOFF_DOUBLINGS_MAX ? self->failures : LC_BACKOFF_DOUBLINGS_MAX;
    uint64_t backoff_ns = LC_BACKOFF_NS_MIN << doublings;
    if (backoff_ns > LC_BACKOFF_NS_MAX || lc__link_is_foreign(self->link)) {
        backoff_ns = LC_BACKOFF_NS_MAX;
    }
    self->failures++;
    self->usable_at_ns = now_ns + backoff_ns;
}

bool lc__node_is_usable(const struct lc_node *self, uint64_t now_ns) {
    return self != NULL && self->usable_at_ns <= now_ns && !self->liveness.frozen &&
           !lc__standby_replaces(self);
}

bool lc__nodes_refusal(const struct lc_client *self, struct err *err) {
    struct lc_link *links[LC_NODES_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->node_count; i++) {
        // A name's own link speaks for it: `localhost` often has an address where nothing listens.
        if (!self->nodes[i]->resolved) { links[count++] = self->nodes[i]->link; }
    }
    return lc__links_refusal(links, count, err);
}

void lc__explain(const struct lc_client *self, struct lc_error *error, struct err *memory) {
    if (error->status != STATUS_UNAVAILABLE || !lc__nodes_refusal(self, memory)) { return; }
    error->status = memory->status;
    error->message = slice_from_string(memory->message);
}

void lc__error_explained(struct lc_client *self, const struct lc_ending *ending,
                         struct lc_error *out, struct err *memory) {
    lc__error_of_call(ending, out);
    if (out->status != STATUS_UNAVAILABLE || lc__was_told(ending)) { return; }
    (void)pthread_mutex_lock(&self->mu);
    lc__explain(self, out, memory);
    (void)pthread_mutex_unlock(&self->mu);
}
