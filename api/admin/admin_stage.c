// SPDX-License-Identifier: Apache-2.0
// admin_stage.c - creates a keyspace that has a placement policy.
//
// CREATE_KEYSPACE carries no policy, so the keyspace is staged under a temporary name:
//
//   create -> set the policy -> barrier -> wait for the empty shards to move -> rename
//
// No client finds it before the rename, so a crash at any step leaves no row in the wrong place.
// The temporary name is a hash of the request and each step is idempotent, so a retry through any
// node resumes the work.

#include "api/admin/admin_internal.h"
#include "api/node/node_operations.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mutant.h"
#include "dataplane/loop/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define CHECK_INTERVAL_NS UINT64_C(100000000)

struct staging {
    struct catalog_create_keyspace create;  // with the temporary name
    struct catalog_alter_keyspace alter;
    uint64_t next_check_ns;
    struct err err;  // why the keyspace cannot have its name
};

static const struct catalog *catalog_of(const struct admin_call *call) {
    return node_core_catalog(admin__core(call));
}

static struct admin_call *call_of(struct router_call *router) {
    return (struct admin_call *)((char *)router - offsetof(struct admin_call, router));
}

static struct codec_writer next_command(struct admin_call *call) {
    struct codec_writer w;
    buf_reset(&call->payload);
    codec_writer_init(&w, &call->payload);
    return w;
}

static void propose_alter(struct admin_call *call,
                          void (*done)(struct router_call *, const struct router_result *)) {
    const struct staging *self = call->progress;
    struct codec_writer w = next_command(call);
    catalog_alter_keyspace_encode(&w, &self->alter);
    ASSERT(w.status == STATUS_OK);
    admin__propose(call, done);
}

// --- Failure

static void fail(struct admin_call *call) {
    const struct staging *self = call->progress;
    admin__fail(call, self->err.status, NULL, self->err.message);
}

static void discarded(struct router_call *router, const struct router_result *result) {
    (void)result;  // at worst, an empty keyspace stays
    fail(call_of(router));
}

// The version guards the deletion against a concurrent call that has renamed the keyspace.
static void discard(struct admin_call *call) {
    const struct staging *self = call->progress;
    const struct catalog_keyspace *staged =
        catalog_keyspace_by_name(catalog_of(call), slice_from_string(self->create.name));
    if (staged == NULL) {
        fail(call);
        return;
    }
    struct catalog_retire retire = {.step = CATALOG_RETIRE_DELETE, .keyspace = staged->id};
    retire.deletion.version = staged->version;
    retire.deletion.since = hlc_from_wall(node_core_wall_us(admin__core(call)));
    struct codec_writer w = next_command(call);
    catalog_retire_encode(&w, &retire);
    ASSERT(w.status == STATUS_OK);
    admin__propose(call, discarded);
}

static void refuse_name(struct admin_call *call) {
    struct staging *self = call->progress;
    (void)err_set(&self->err, STATUS_ALREADY_EXISTS, "keyspace \"%s\" already exists",
                  self->alter.name);
    discard(call);
}

// --- The steps, last to first

static void renamed(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = call_of(router);
    const struct staging *self = call->progress;
    if (result->status == STATUS_ALREADY_EXISTS) {
        refuse_name(call);
    } else if (admin__keyspace_changed(router, result) != NULL) {
        call->version = call->keyspace_id;
        call->keyspace_id = self->alter.keyspace;
        admin__keyspace_created(call);
    }
}

static enum status check_placed(struct admin_call *call) {
    struct staging *self = call->progress;
    const struct operations *operations = node_core_operations(admin__core(call));
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_shown(catalog_of(call), self->alter.keyspace);
    if (MUTANT(NAMED_BEFORE_PLACED)) { return STATUS_OK; }
    if (catalog_version(catalog_of(call)) < call->version || keyspace == NULL ||
        operations == NULL) {
        return err_set(&self->err, STATUS_ABORTED_RETRY, "this node lacks the new shards");
    }
    return operations_check_placed(operations, keyspace, &self->err);
}

// Also waits while a move is blocked: the next heartbeat may change that.
static bool is_placed(struct admin_call *call) {
    struct staging *self = call->progress;
    if (loop_monotonic_ns() < self->next_check_ns) { return false; }
    self->next_check_ns = loop_monotonic_ns() + CHECK_INTERVAL_NS;
    return check_placed(call) == STATUS_OK;
}

static void finish(struct admin_call *call) {
    struct staging *self = call->progress;
    const enum status st = check_placed(call);
    if (st == STATUS_OK) {
        self->alter.sets |= CATALOG_ALTER_NAME;
        propose_alter(call, renamed);
    } else if (st == STATUS_ABORTED_RETRY) {
        fail(call);
    } else {
        err_wrap(&self->err, "not created");
        discard(call);
    }
}

static void barrier_passed(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__keyspace_changed(router, result);
    if (call == NULL) { return; }
    call->version = call->keyspace_id;
    admin__wait_before(call, is_placed, finish);
}

// A move that was planned without the policy may follow it in the log. The same command again
// comes after that move, so the check sees it.
static void policy_set(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__keyspace_changed(router, result);
    if (call != NULL) { propose_alter(call, barrier_passed); }
}

static void created(struct router_call *router, const struct router_result *result) {
    struct router_result resumed = *result;
    if (resumed.status == STATUS_ALREADY_EXISTS) { resumed.status = STATUS_OK; }
    struct admin_call *call = admin__keyspace_changed(router, &resumed);
    if (call == NULL) { return; }
    struct staging *self = call->progress;
    self->alter.keyspace = (uint32_t)call->keyspace_id;
    propose_alter(call, policy_set);
}

// A shard never gives up a voter for its policy, so it starts with no more than its regions hold.
static enum status choose_replicas(struct staging *self, const struct catalog *catalog) {
    const struct catalog_policy *policy = &self->alter.policy;
    const uint32_t nodes = operations_count_nodes(catalog, policy->allowed);
    if (nodes == 0 && operations_check_regions(catalog, policy->allowed, &self->err) != STATUS_OK) {
        return self->err.status;
    }
    if (nodes == 0 || self->create.replicas > nodes) {
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "%" PRIu32 " replicas need as many nodes; the allowed regions have %" PRIu32,
                       policy->voters, nodes);
    }
    const uint32_t most = nodes % 2 == 1 ? nodes : nodes - 1;
    self->create.replicas = policy->voters < most ? policy->voters : most;
    return STATUS_OK;
}

void admin__stage_start(struct admin_call *call) {
    struct staging *self = call->progress;
    if (catalog_keyspace_by_name(catalog_of(call), slice_from_string(self->alter.name)) != NULL) {
        refuse_name(call);
        return;
    }
    if (choose_replicas(self, catalog_of(call)) != STATUS_OK) {
        discard(call);
        return;
    }
    struct codec_writer w = next_command(call);
    catalog_create_keyspace_encode(&w, &self->create);
    ASSERT(w.status == STATUS_OK);
    admin__propose(call, created);
}

// --- The request

static enum status take_policy(struct admin_call *call, struct catalog_alter_keyspace *out,
                               struct err *err) {
    const Lightcone__V1__KeyspaceCreateRequest *request = (const void *)call->request;
    const enum status st = admin__take_policy(request->policy, out, err);
    if (st != STATUS_OK) { return st; }
    if (out->policy.voters == 0) {
        out->sets |= CATALOG_POLICY_VOTERS;
        out->policy.voters =
            request->replicas != 0 ? request->replicas : CATALOG_REPLICAS_DEFAULT_MAX;
    }
    if (request->replicas != 0 && out->policy.voters != request->replicas) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "voters and replicas differ; give one of them");
    }
    if (catalog_cluster_version(catalog_of(call)) < CLUSTER_VERSION_8) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "a policy needs version 8 of the cluster: run `lightcone cluster upgrade`");
    }
    return catalog_policy_check(catalog_of(call), &out->policy, err);
}

enum status admin__stage_prepare(struct admin_call *call, struct catalog_create_keyspace *command,
                                 struct err *err) {
    struct staging *self = call->progress = admin__alloc(call, sizeof(*self));
    const enum status st = take_policy(call, &self->alter, err);
    if (st != STATUS_OK) { return st; }
    uint8_t *packed = admin__alloc(call, protobuf_c_message_get_packed_size(call->request));
    const size_t size = protobuf_c_message_pack(call->request, packed);
    memcpy(self->alter.name, command->name, sizeof(self->alter.name));
    (void)snprintf(command->name, sizeof(command->name), "%.37s-creating-%016" PRIx64,
                   self->alter.name, hash64(slice_make(packed, size), 0));
    self->create = *command;
    return STATUS_OK;
}
