// SPDX-License-Identifier: Apache-2.0
// Copies the hold of a keyspace's first shard, for the other shards that this node leads. One call
// serves all of them, and it writes nothing. See docs/internals/protocols/followers.md.
#include "controlplane/node/shards/node_followers.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "txn/apply/apply_follower.h"

#define SECOND_NS UINT64_C(1000000000)
#define ASK_NS    SECOND_NS
#define CALL_NS   (10 * SECOND_NS)
#define UNUSED_NS (600 * SECOND_NS)

enum { PAYLOAD_SIZE_MAX = 64 };

struct node_followed {
    struct router_call call;  // first; id 0 = not in flight
    uint8_t key[SHARD_KEYSPACE_PREFIX_SIZE];
    struct buf payload;
    struct command_hold hold;  // the latest answer
    bool is_logged;            // the call goes through the first shard's log
    bool is_behind;            // the answer is too old for one of the shards
    uint64_t asked_ns;
    struct node_followed *next;
};

struct node_followers {
    struct node_lane *lane;
    struct node_followed *followed;  // keyspaces
};

static void on_answer(struct router_call *call, const struct router_result *result) {
    struct node_followed *self = (struct node_followed *)call;
    struct command_space space;
    if (result->status != STATUS_OK) { return; }
    if (command_space_decode(result->payload, &space) == STATUS_OK) {
        const struct command_hold *first = &space.held.hold;
        const struct hlc_ts as_of = self->is_logged ? result->certificate.timestamp : first->as_of;
        if (!hlc_before(as_of, self->hold.as_of)) {
            self->hold = (struct command_hold){as_of, command_hold_at(first),
                                               .journal = command_hold_journal(first)};
            self->is_behind = false;
        }
    }
    command_held_deinit(&space.held);
}

static void ask(struct node_followers *owner, struct node_followed *self) {
    const struct command_retain order = {.action = self->is_behind ? COMMAND_RETAIN_FRONTIER
                                                                   : COMMAND_RETAIN_LOOK_AT_HOLD};
    struct codec_writer w = codec_rewrite(&self->payload);
    command_retain_encode(&w, &order);
    ASSERT(w.status == STATUS_OK);
    self->is_logged = self->is_behind;
    self->asked_ns = env_now(owner->lane->env);
    self->call = (struct router_call){COMMAND_RETAIN, slice_make(self->key, sizeof(self->key)),
                                      .payload = buf_slice(&self->payload),
                                      .deadline_ns = self->asked_ns + CALL_NS, .done = on_answer};
    router_start(owner->lane->router, &self->call);
}

static struct node_followed *followed(struct node_followers *owner, uint32_t keyspace) {
    struct node_followed *it = owner->followed;
    while (it != NULL && shard_keyspace_of(slice_make(it->key, sizeof(it->key))) != keyspace) {
        it = it->next;
    }
    if (it != NULL) { return it; }
    it = mem_alloc(sizeof(*it));
    shard_keyspace_prefix(keyspace, it->key);
    buf_init(&it->payload, PAYLOAD_SIZE_MAX);
    LL_PREPEND(owner->followed, it);
    return it;
}

const struct command_hold *node_followers_first_hold(struct node_followers *self,
                                                     const struct shard_descriptor *shard) {
    const struct command_hold *own = &apply_held(self->lane->apply, shard->id)->hold;
    if (own->is_exact || !command_hold_is_active(own)) { return NULL; }
    ASSERT(shard->start != NULL);
    struct node_followed *it = followed(self, shard_keyspace_of(bytes_slice(shard->start)));
    // The first shard may have lost the claim in an unsafe recovery. A new entry is later than it.
    it->is_behind |= hlc_before(it->hold.as_of, own->as_of);
    if (it->call.id == 0 && env_now(self->lane->env) >= it->asked_ns + ASK_NS) { ask(self, it); }
    return &it->hold;
}

static void forget(struct node_followers *self, bool all) {
    const uint64_t now_ns = env_now(self->lane->env);
    for (struct node_followed **link = &self->followed; *link != NULL;) {
        struct node_followed *it = *link;
        if (all || (it->call.id == 0 && now_ns > it->asked_ns + UNUSED_NS)) {
            *link = it->next;
            buf_deinit(&it->payload);
            mem_free(it);
        } else {
            link = &it->next;
        }
    }
}

void node_followers_expire(struct node_followers *self) {
    forget(self, false);
}

struct node_followers *node_followers_create(struct node_lane *lane) {
    struct node_followers *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    return self;
}

void node_followers_destroy(struct node_followers *self) {
    forget(self, true);
    mem_free(self);
}
