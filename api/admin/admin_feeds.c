// SPDX-License-Identifier: Apache-2.0
// A feed cannot outlive its keyspace or that keyspace's history. The check asks only whether there
// is one, because any commit could make a check of its backlog obsolete.
#include "api/admin/admin_keyspace.h"
#include "controlplane/catalog/catalog_jobs.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/clock.h"
#include "dataplane/shard/shard_keyspace.h"
#include "dataplane/shard/shard_pin.h"

#include <string.h>

// A shard that is silent for so long, or for a third of the call's time, counts as lost.
#define SHARD_TIMEOUT_NS UINT64_C(3000000000)

struct check {
    struct admin_call *call;
    void (*next)(struct admin_call *call);
    uint32_t waiting;
    struct err err;
};

struct question {
    struct router_call router;  // first
    struct check *check;
    uint32_t keyspace;
    uint8_t key[SHARD_KEYSPACE_PREFIX_SIZE];
};

static void refuse(struct check *self, struct slice name) {
    (void)err_set(&self->err, STATUS_FAILED_PRECONDITION,
                  "this would end feed %.*s, and abandon its undelivered changes: first run `job "
                  "delete` or `pin release`, or use --force",
                  (int)name.size, (const char *)name.data);
}

// Below cluster version 14, a space and the feed's state follow its name.
static void check_owner(struct check *self, struct slice owner) {
    const struct slice prefix = SLICE_LITERAL(SHARD_FEED_PIN_OWNER);
    if (!shard_is_feed_owner(owner)) { return; }
    const uint8_t *name = owner.data + prefix.size;
    const uint8_t *space = memchr(name, ' ', owner.size - prefix.size);
    refuse(self,
           slice_make(name, space != NULL ? (size_t)(space - name) : owner.size - prefix.size));
}

static void check_shard(struct check *self, const struct command_held *held) {
    for (uint32_t i = 0; i < held->followers.count; i++) {
        check_owner(self, held->followers.items[i].follower.owner);
    }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        check_owner(self, slice_from_string(held->pins[i].owner));
    }
}

// A keyspace that has lost its first shard must remain easy to delete or to restore.
// LIMIT: a feed that is not a job then goes unnoticed.
static void check_jobs(struct check *self, uint32_t keyspace) {
    const struct catalog *catalog = node_core_catalog(admin__core(self->call));
    for (uint32_t i = 0; i < catalog_job_count(catalog); i++) {
        const struct catalog_job *job = catalog_job_at(catalog, i);
        const struct catalog_keyspace *source = catalog_job_keyspace(catalog, job);
        if (source == NULL || source->id != keyspace) { continue; }
        const Lightcone__V1__JobSpec *spec = lightcone__v1__job_spec__unpack(
            rpc_call_allocator(self->call->call), job->spec_size, job->spec);
        if (spec != NULL && spec->kind == LIGHTCONE__V1__JOB_KIND__JOB_KIND_FEED) {
            refuse(self, slice_from_string(job->name));
        }
    }
}

static void note_end(struct check *self) {
    ASSERT(self->waiting > 0);
    if (--self->waiting == 0 && !admin__failed(self->call, self->err.status, &self->err)) {
        admin__go_on(self->call, self->next);
    }
}

static void on_answer(struct router_call *router, const struct router_result *result) {
    const struct question *question = (struct question *)router;
    struct command_space space = {0};
    if (result->status == STATUS_OK && command_space_decode(result->payload, &space) == STATUS_OK) {
        check_shard(question->check, &space.held);
    } else {
        check_jobs(question->check, question->keyspace);
    }
    command_held_deinit(&space.held);
    note_end(question->check);
}

void admin__require_no_feeds(struct admin_call *call, struct shard_homes keyspaces,
                             void (*next)(struct admin_call *call)) {
    const uint64_t now_ns = loop_monotonic_ns();
    const uint64_t left_ns = max_u64(admin__deadline_ns(call), now_ns) - now_ns;
    struct codec_writer w = codec_rewrite(&call->payload);
    command_retain_encode(&w, &(struct command_retain){.action = COMMAND_RETAIN_LOOK});
    ASSERT(w.status == STATUS_OK);
    struct check *self = admin__alloc(call, sizeof(*self));
    *self = (struct check){call, next, .waiting = keyspaces.count + 1};  // answers may come at once
    for (uint32_t i = 0; i < keyspaces.count; i++) {
        struct question *it = admin__alloc(call, sizeof(*it));
        *it = (struct question){{COMMAND_RETAIN, slice_make(it->key, sizeof(it->key)),
                                 .payload = buf_slice(&call->payload),
                                 .deadline_ns = now_ns + min_u64(left_ns / 3, SHARD_TIMEOUT_NS),
                                 .done = on_answer},
                                self,
                                .keyspace = keyspaces.keyspaces[i]};
        shard_keyspace_prefix(it->keyspace, it->key);
        router_start(node_core_router(admin__core(call)), &it->router);
    }
    note_end(self);
}
