// SPDX-License-Identifier: Apache-2.0
// KeyspaceFence, and the loop that drives a job of txn/fence for any admin call.
#include "api/admin/admin_keyspace.h"
#include "dataplane/loop/clock.h"
#include "dataplane/shard/shard_keyspace.h"

#include <string.h>

// A shard that is silent for so long, or for a third of the call's time, counts as lost.
#define BROADCAST_NS UINT64_C(3000000000)

struct running {
    struct loop_task task;  // first
    struct admin_call *call;
    struct fence_job *job;
    admin_fence_fn done;
};

static void step(struct loop_task *task) {
    const struct running *self = (struct running *)task;
    const struct fence_result *ended = fence_step(self->job);
    if (ended == NULL) { return; }
    const struct fence_result result = *ended;
    fence_destroy(self->job);
    self->done(self->call, &result);
}

static void wake(void *ctx) {
    struct running *self = ctx;
    loop_post_completion(node_loop(self->call->admin->node), &self->task);
}

void admin__fence_run(struct admin_call *call, struct fence_config config, admin_fence_fn done) {
    struct running *self = admin__alloc(call, sizeof(*self));
    const uint64_t now_ns = loop_monotonic_ns();
    config.deadline_ns = admin__deadline_ns(call);
    if (config.goal == FENCE_BROADCAST) {
        const uint64_t third_ns = (config.deadline_ns - now_ns) / 3;
        config.deadline_ns = now_ns + (third_ns < BROADCAST_NS ? third_ns : BROADCAST_NS);
    }
    config.router = node_core_router(admin__core(call));
    config.map = catalog_shard_map(node_core_catalog(admin__core(call)));
    config.random = (uint32_t)loop_entropy();
    config.wake = wake;
    config.ctx = self;
    *self = (struct running){{.run = step}, call, fence_create(&config), done};
    wake(self);
}

struct marking {
    struct shard_homes left;
    struct fence_result total;
    admin_fence_fn done;
    void *progress;  // the caller's
};

static void mark_next(struct admin_call *call, const struct fence_result *previous) {
    struct marking *self = call->progress;
    self->total.skipped += previous->skipped;
    if (self->left.count == 0) {
        call->progress = self->progress;
        self->done(call, &self->total);
        return;
    }
    const struct fence_config job = {.keyspace = self->left.keyspaces[--self->left.count],
                                     .goal = FENCE_BROADCAST,
                                     .order = {COMMAND_FENCE_CREATED, .at = call->created}};
    admin__fence_run(call, job, mark_next);
}

void admin__mark_created(struct admin_call *call, struct shard_homes keyspaces,
                         admin_fence_fn done) {
    struct marking *self = admin__alloc(call, sizeof(*self));
    *self = (struct marking){keyspaces, .done = done, .progress = call->progress};
    call->progress = self;
    mark_next(call, &(struct fence_result){0});
}

void admin__warn_unmarked(struct admin_call *call, const struct fence_result *marked,
                          char ***warnings, size_t *count) {
    if (marked == NULL || marked->skipped == 0) { return; }
    admin__add_warning(call, warnings, count,
                       "a shard did not respond, so reads from it at earlier timestamps will "
                       "return no rows instead of an error");
}

static void reply(struct admin_call *call, const struct fence_result *result) {
    if (result->err.status != STATUS_OK) {
        admin__fail(call, result->err.status, NULL, result->err.message);
        return;
    }
    struct command_fence first = result->first;
    Lightcone__V1__KeyspaceFenceResponse response = LIGHTCONE__V1__KEYSPACE_FENCE_RESPONSE__INIT;
    response.restore = first.restore.id;
    response.run = first.restore.run;
    response.fenced = result->raised;
    response.frozen = first.frozen.v;
    response.decision = (Lightcone__V1__FenceDecision)first.decision;
    response.note = (ProtobufCBinaryData){first.note.size, first.note.data};
    response.reopened = first.reopened.v;
    response.opened = result->open && first.decision != COMMAND_FENCE_UNDECIDED;
    admin__reply(call, &response.base);
}

// A restore into new homes fences them to store its plan, and the old ones to copy their outboxes.
static bool is_for_new_homes(const struct catalog *catalog, enum fence_goal goal,
                             uint32_t restore) {
    if (goal != FENCE_RAISE || restore > SHARD_HOME_SERIAL_MAX) { return goal == FENCE_LIFT; }
    const struct catalog_keyspace *staging =
        catalog_keyspace_by_id(catalog, shard_home_keyspace(restore, 0));
    return staging != NULL && shard_is_staging(staging->name);
}

// Release 0.3 knows nothing of modes. It names a strict staging keyspace by its whole ID, and would
// drop the leases of records.
static bool is_from_old_cli(const struct catalog *catalog, uint32_t target, uint32_t restore) {
    const struct catalog_keyspace *staging = catalog_keyspace_by_id(catalog, restore);
    return (shard_is_strict(target) || shard_is_strict(restore)) && staging != NULL &&
           shard_is_staging(staging->name);
}

static enum status take_request(struct admin_call *call, struct fence_config *out,
                                struct err *err) {
    // By FenceAction.
    static const enum fence_goal goals[] = {FENCE_LOOK, FENCE_RAISE,         FENCE_LIFT,
                                            FENCE_LIFT, FENCE_START_HISTORY, FENCE_DECIDE};
    const Lightcone__V1__KeyspaceFenceRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    if ((size_t)request->action >= sizeof(goals) / sizeof(goals[0])) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "action: unknown value");
    }
    out->goal = goals[request->action];
    if (out->goal != FENCE_LOOK && shard_is_home(out->keyspace) &&
        !is_for_new_homes(catalog, out->goal, request->restore)) {
        return err_set(
            err, STATUS_FAILED_PRECONDITION,
            "an active-active keyspace cannot be restored in place, because its other homes "
            "keep accepting writes; `backup restore --replace` swaps in a new one");
    }
    if (out->goal == FENCE_LOOK || out->goal == FENCE_START_HISTORY) { return STATUS_OK; }
    if (is_from_old_cli(catalog, out->keyspace, request->restore)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "this CLI is too old to restore this keyspace: delete the staging "
                       "keyspace, and use the CLI of the nodes' release");
    }
    // An id from the future would supersede every later restore.
    if (request->restore == 0 || request->restore >= catalog_keyspace_next(catalog)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "restore: must be the id of the staging keyspace");
    }
    if ((request->run == 0 && out->goal != FENCE_RAISE) || request->run > INT64_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "run: must be the value returned by FENCE");
    }
    if (request->note.len > COMMAND_NOTE_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "note: must be at most %d bytes",
                       COMMAND_NOTE_SIZE_MAX);
    }
    const bool aborts = request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_ABORT;
    out->order.restore = (struct command_restore){request->restore, request->run};
    out->order.decision = aborts ? COMMAND_FENCE_ABORT : COMMAND_FENCE_FINISH;
    out->order.note.size = (uint8_t)request->note.len;
    if (request->note.len > 0) {
        memcpy(out->order.note.data, request->note.data, request->note.len);
    }
    return STATUS_OK;
}

void admin__keyspace_fence(struct admin_call *call) {
    const Lightcone__V1__KeyspaceFenceRequest *request = (const void *)call->request;
    struct fence_config config = {.keyspace = request->keyspace_id};
    struct err err;
    // A restore lifts its fence from the keyspace that it has replaced, which is deleted by then.
    const bool lifts =
        request->action == LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_ABORT &&
        catalog_keyspace_by_id(node_core_catalog(admin__core(call)), config.keyspace) != NULL;
    if (!lifts && admin__keyspace_of(call, "", config.keyspace) == NULL) { return; }
    const enum status st = take_request(call, &config, &err);
    if (st == STATUS_OK) {
        admin__fence_run(call, config, reply);
    } else {
        admin__fail(call, st, NULL, err.message);
    }
}
