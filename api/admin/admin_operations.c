// SPDX-License-Identifier: Apache-2.0
// admin_operations.c - what differs and why, and orders about nodes.

#include "api/admin/admin_keyspace.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/assert.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { OPERATIONS_MAX = 1000, LINES_MAX = 200, TEXT_SIZE = 120 };

struct lines {
    char *items[LINES_MAX];
    size_t count;
};

struct answer {
    struct admin_call *call;
    struct lines facts;
    struct lines blockers;
    Lightcone__V1__OpListResponse *list;
};

static void add_fact(void *ctx, const char *text) {
    struct answer *self = ctx;
    if (self->facts.count == LINES_MAX) { return; }
    self->facts.items[self->facts.count++] = admin__text(self->call, text);
}

static void add_blocker(void *ctx, const char *text) {
    struct answer *self = ctx;
    if (self->blockers.count == LINES_MAX) { return; }
    self->blockers.items[self->blockers.count++] = admin__text(self->call, text);
}

static const char *const SUBJECTS[] = {[OPERATIONS_ALL] = "",
                                       [OPERATIONS_NODE] = "node",
                                       [OPERATIONS_KEYSPACE] = "keyspace",
                                       [OPERATIONS_SHARD] = "shard"};

static bool add_difference(void *ctx, const struct operations_difference *difference) {
    const struct answer *self = ctx;
    struct admin_call *call = self->call;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    self->list->more = self->list->n_operations == OPERATIONS_MAX;
    if (self->list->more) { return false; }
    Lightcone__V1__Operation *out = ADMIN_NEW(call, operation);
    out->subject = admin__text(call, SUBJECTS[difference->subject]);
    out->id = difference->id;
    out->cause = admin__text(call, difference->cause);
    out->why = admin__text(call, difference->why);
    out->done = difference->done;
    if (difference->subject == OPERATIONS_KEYSPACE) {
        const struct catalog_keyspace *keyspace =
            catalog_keyspace_by_id(catalog, (uint32_t)out->id);
        out->name = admin__text(call, keyspace->name);
        out->since = keyspace->deletion.since.v;
        out->by = admin__text(call, keyspace->deletion.by);
    } else if (difference->subject == OPERATIONS_NODE) {
        const struct catalog_node *node =
            catalog_node(catalog, (struct node_id){(uint32_t)out->id});
        out->since = node->intent.since.v;
        out->by = admin__text(call, node->intent.by);
    }
    self->list->operations[self->list->n_operations++] = out;
    return true;
}

static struct operations_listener listener_of(struct admin_call *call) {
    struct answer *answer = admin__alloc(call, sizeof(*answer));
    answer->call = call;
    return (struct operations_listener){answer, add_difference, add_fact, add_blocker};
}

void admin__remarks(struct admin_call *call, Lightcone__V1__ClusterStatusResponse *response) {
    const struct operations *operations = node_core_operations(admin__core(call));
    if (operations == NULL) { return; }  // the cluster is being migrated
    const struct operations_listener listener = listener_of(call);
    struct answer *answer = listener.ctx;
    operations_remark(operations, &listener);
    response->remarks = answer->facts.items;
    response->n_remarks = answer->facts.count;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog) && response->n_remarks < LINES_MAX;
         i++) {
        admin__warn_of_size(call, catalog_keyspace_at(catalog, i), &response->remarks,
                            &response->n_remarks);
    }
}

char **admin__keyspace_warnings(struct admin_call *call, const struct catalog_keyspace *keyspace,
                                bool with_policy, size_t *out_count) {
    const struct operations *operations = node_core_operations(admin__core(call));
    const struct operations_listener listener = listener_of(call);
    struct answer *answer = listener.ctx;
    operations_check_voters(operations, keyspace, &listener);
    const bool is_unreplicated = catalog_keyspace_voters(keyspace) == 1 &&
                                 catalog_node_count(node_core_catalog(admin__core(call))) >= 3;
    if (with_policy || is_unreplicated) {
        operations_check_policy(operations, keyspace, &listener);
        if (!call->keeps_goal) {
            operations_check_goal(operations, keyspace, call->previous_goal, &listener);
        }
    }
    *out_count = answer->facts.count;
    return answer->facts.items;
}

// --- OpList ---

// Finds what the request names. False: the call has failed.
static bool find_subject(struct admin_call *call, enum operations_subject *out, uint64_t *out_id) {
    const Lightcone__V1__OpListRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    *out = OPERATIONS_SHARD;
    *out_id = request->id;
    while (*out != OPERATIONS_ALL && strcmp(SUBJECTS[*out], request->subject) != 0) {
        (*out)--;
    }
    if (*out == OPERATIONS_ALL && request->subject[0] != '\0') {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "subject", "must be node, keyspace or shard");
        return false;
    }
    if (*out == OPERATIONS_KEYSPACE) {
        const struct catalog_keyspace *keyspace = admin__deleted_last(catalog, request->name);
        if (keyspace == NULL ||
            catalog_keyspace_by_name(catalog, slice_from_string(request->name)) != NULL) {
            keyspace = admin__keyspace_of(call, request->name, 0);
        }
        if (keyspace != NULL) { *out_id = keyspace->id; }
        return keyspace != NULL;
    }
    const struct node_id node = {request->id <= UINT32_MAX ? (uint32_t)request->id : 0};
    if ((*out == OPERATIONS_NODE && catalog_node(catalog, node) == NULL &&
         !catalog_node_is_removed(catalog, node)) ||
        (*out == OPERATIONS_SHARD && catalog_shard(catalog, (struct shard_id){*out_id}) == NULL &&
         catalog_absorbed(catalog, (struct shard_id){*out_id}) == NULL)) {
        char text[TEXT_SIZE];
        (void)snprintf(text, sizeof(text), "there is no %s %" PRIu64, SUBJECTS[*out], *out_id);
        admin__fail(call, STATUS_NOT_FOUND, NULL, text);
        return false;
    }
    return true;
}

void admin__op_list(struct admin_call *call) {
    const struct operations *operations = node_core_operations(admin__core(call));
    enum operations_subject subject = OPERATIONS_ALL;
    uint64_t id = 0;
    if (!find_subject(call, &subject, &id)) { return; }
    Lightcone__V1__OpListResponse response = LIGHTCONE__V1__OP_LIST_RESPONSE__INIT;
    Lightcone__V1__Operation *items[OPERATIONS_MAX];
    const struct operations_listener listener = listener_of(call);
    struct answer *answer = listener.ctx;
    answer->list = &response;
    response.operations = items;
    operations_explain(operations, subject, id, &listener);
    response.facts = answer->facts.items;
    response.n_facts = answer->facts.count;
    response.catalog_version = catalog_version(node_core_catalog(admin__core(call)));
    admin__reply(call, &response.base);
}

// --- NodeChange ---

// Returns the state that the action leads to; JOINING when the node's state forbids it.
static enum catalog_node_state state_after(Lightcone__V1__NodeAction action,
                                           const struct catalog_node *node) {
    const bool departs = catalog_node_departs(node);
    const bool gone = node->state == CATALOG_NODE_DECOMMISSIONED;
    if (action == LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DECOMMISSION) {
        return departs ? node->state : CATALOG_NODE_LEAVING;
    }
    if (action == LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DRAIN) {
        const bool there = node->state == CATALOG_NODE_LIVE || node->state == CATALOG_NODE_DRAINED;
        return there ? CATALOG_NODE_DRAINED : CATALOG_NODE_JOINING;
    }
    if (gone || (departs && action == LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_UNDRAIN)) {
        return CATALOG_NODE_JOINING;
    }
    return departs || node->state == CATALOG_NODE_DRAINED ? CATALOG_NODE_LIVE : node->state;
}

static enum status make_order(struct admin_call *call, const struct operations *operations,
                              struct catalog_set_state *out, struct err *err) {
    const Lightcone__V1__NodeChangeRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    if (request->n_nodes == 0 || request->n_nodes > CATALOG_NODES_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "nodes: expected 1 to %d nodes",
                       CATALOG_NODES_MAX);
    }
    if (request->action < LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DRAIN ||
        request->action > LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_CANCEL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "action: unknown value");
    }
    const enum status st = admin__access_by(call, request->by, out->by, err);
    if (st != STATUS_OK) { return st; }
    out->since = hlc_from_wall(node_core_wall_us(admin__core(call)));
    for (; out->count < request->n_nodes; out->count++) {
        const struct node_id id = {request->nodes[out->count]};
        const struct catalog_node *node = catalog_node(catalog, id);
        if (node == NULL) {
            return err_set(err, STATUS_NOT_FOUND, "there is no node %" PRIu32 "%s", id.v,
                           catalog_node_is_removed(catalog, id) ? ": it was decommissioned" : "");
        }
        const enum catalog_node_state to = state_after(request->action, node);
        if (to == CATALOG_NODE_JOINING) {
            return err_set(err, STATUS_FAILED_PRECONDITION, "node %" PRIu32 " is %s", id.v,
                           catalog_node_state_name(node->state));
        }
        const uint32_t boot = to == CATALOG_NODE_DRAINED ? operations_boot(operations, id) : 0;
        if (to == CATALOG_NODE_DRAINED && boot == 0) {
            return err_set(err, STATUS_FAILED_PRECONDITION, "node %" PRIu32 " is unreachable",
                           id.v);
        }
        out->items[out->count] = (struct catalog_state_item){id, node->state, to, boot};
    }
    return catalog_set_state_check(catalog, out, err);
}

static void reply_changed(struct admin_call *call) {
    struct answer *answer = call->progress;
    Lightcone__V1__NodeChangeResponse response = LIGHTCONE__V1__NODE_CHANGE_RESPONSE__INIT;
    response.steps = answer->facts.items;
    response.n_steps = answer->facts.count;
    response.blockers = answer->blockers.items;
    response.n_blockers = answer->blockers.count;
    response.catalog_version = call->version;
    admin__reply(call, &response.base);
}

static void change_nodes(struct admin_call *call) {
    const Lightcone__V1__NodeChangeRequest *request = (const void *)call->request;
    const struct operations *operations = node_core_operations(admin__core(call));
    struct catalog_set_state order = {.count = 0};
    struct err err;
    const enum status st = make_order(call, operations, &order, &err);
    if (admin__failed(call, st, &err)) { return; }
    const struct operations_listener listener = listener_of(call);
    const struct answer *answer = listener.ctx;
    call->progress = listener.ctx;
    call->version = 0;
    operations_preview(operations, &order, &listener);
    if (request->plan) {
        reply_changed(call);
    } else if (answer->blockers.count > 0 && order.items[0].to == CATALOG_NODE_DRAINED) {
        admin__fail(call, STATUS_FAILED_PRECONDITION, NULL, answer->blockers.items[0]);
    } else {
        struct codec_writer w;
        codec_writer_init(&w, &call->payload);
        catalog_set_state_encode(&w, &order);
        ASSERT(w.status == STATUS_OK);
        admin__change(call, reply_changed);
    }
}

// A drain names the node's boot, and counts the others: heartbeats arrive within a second of a
// start.
static bool has_beats(struct admin_call *call) {
    return node_core_has_heartbeats(admin__core(call));
}

void admin__node_change(struct admin_call *call) {
    admin__wait_before(call, has_beats, change_nodes);
}
