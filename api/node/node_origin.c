// SPDX-License-Identifier: Apache-2.0
// Design: a directory that was put back from a copy is whole and consistent, and yet it has
// forgotten votes and acknowledgements that others count on. Nothing in it can tell. What others
// can remember is a number that the directory itself held, and that only grows: the clock's mark,
// which is written two or three times a second while a node is in use. A boot that finds a smaller
// one than the node had told under an earlier boot began with an older state.
#include "api/node/node_origin.h"

static struct node_origin *find(const struct node_origins *self, struct node_id node) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (node_id_equal(self->items[i].node, node)) {
            return (struct node_origin *)&self->items[i];
        }
    }
    return NULL;
}

// NULL without room: such a node is judged by its boot number alone.
static struct node_origin *get(struct node_origins *self, struct node_id node) {
    struct node_origin *found = find(self, node);
    if (found != NULL || self->count == NODE_ORIGINS_MAX) { return found; }
    self->items[self->count] = (struct node_origin){.node = node};
    return &self->items[self->count++];
}

static void begin_boot(struct node_origin *origin, uint32_t boot) {
    origin->before = hlc_larger(origin->before, origin->mark);
    origin->boot = boot;
    origin->mark = HLC_ZERO;
    origin->is_introduced = false;
}

void node_origins_hear(struct node_origins *self, struct node_id node, uint32_t boot,
                       struct hlc_ts mark) {
    struct node_origin *origin = get(self, node);
    if (origin == NULL) { return; }
    if (boot > origin->boot) { begin_boot(origin, boot); }
    if (boot == origin->boot) {
        origin->mark = hlc_larger(origin->mark, mark);
    } else {
        origin->before = hlc_larger(origin->before, mark);
    }
}

void node_origins_introduce(struct node_origins *self, struct node_id node, uint32_t boot,
                            struct hlc_ts opened) {
    struct node_origin *origin = get(self, node);
    if (origin == NULL || boot < origin->boot) { return; }
    if (boot > origin->boot) { begin_boot(origin, boot); }
    origin->is_introduced = true;
    origin->opened = opened;
}

bool node_origins_is_old_copy(const struct node_origins *self, struct node_id node) {
    const struct node_origin *origin = find(self, node);
    return origin != NULL && origin->is_introduced && hlc_before(origin->opened, origin->before);
}

void node_origins_forget_boot(struct node_origins *self, struct node_id node) {
    struct node_origin *origin = find(self, node);
    if (origin == NULL) { return; }
    origin->boot = 0;
    origin->mark = HLC_ZERO;
    origin->is_introduced = false;
}

void node_origins_remove(struct node_origins *self, struct node_id node) {
    struct node_origin *origin = find(self, node);
    if (origin != NULL) { *origin = self->items[--self->count]; }
}
