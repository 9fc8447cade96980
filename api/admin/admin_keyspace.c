// SPDX-License-Identifier: Apache-2.0
// admin_keyspace.c - keyspaces: created by a command to the catalogue, listed from this node's
// copy.
//
// A creation is answered when every node that can be heard knows the new keyspace, so that the
// client's next call finds it, through whichever node it goes.

#include "api/admin/admin_keyspace.h"

#include "api/admin/admin_access.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/shard/shard_text.h"

#include <string.h>

enum { ADMIN_BORDERS_SIZE_MAX = 16 << 20 };

static const struct catalog_keyspace *keyspace_here(struct admin_call *call) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    return catalog_keyspace_by_id(catalog, (uint32_t)call->result_id);
}

static bool is_known(struct admin_call *call) {
    const struct catalog_keyspace *keyspace = keyspace_here(call);
    return keyspace != NULL && node_core_all_hold(admin__core(call), keyspace->version);
}

static void reply_created(struct admin_call *call, const struct fence_result *marked) {
    const Lightcone__V1__KeyspaceCreateRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = keyspace_here(call);
    if (keyspace == NULL) {
        admin__fail(call, STATUS_UNAVAILABLE, "keyspace",
                    "created, but the change has not reached this node yet");
        return;
    }
    Lightcone__V1__KeyspaceCreateResponse response = LIGHTCONE__V1__KEYSPACE_CREATE_RESPONSE__INIT;
    response.keyspace = admin__keyspace(call, keyspace);
    response.homes = admin__homes(call, keyspace->id, &response.n_homes);
    response.warnings = request->everywhere
                            ? admin__home_warnings(call, keyspace->id, &response.n_warnings)
                            : admin__keyspace_warnings(call, keyspace, request->policy != NULL,
                                                       &response.n_warnings);
    admin__warn_unmarked(call, marked, &response.warnings, &response.n_warnings);
    admin__reply(call, &response.base);
}

// The name had other rows before, so an empty answer about that time would be wrong.
static void mark_creation(struct admin_call *call) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_keyspace *keyspace = keyspace_here(call);
    if (keyspace == NULL ||
        admin__deleted_last(catalog, admin__base_name(call, keyspace)) == NULL) {
        reply_created(call, NULL);
        return;
    }
    admin__mark_created(call, catalog_siblings(catalog, keyspace->id), reply_created);
}

static void refuse_existing(struct admin_call *call) {
    admin__fail(call, STATUS_ALREADY_EXISTS, NULL, call->progress);
}

struct admin_call *admin__proposed(struct router_call *router, const struct router_result *result) {
    return admin__created(router, result, NULL);
}

struct admin_call *admin__created(struct router_call *router, const struct router_result *result,
                                  bool (*is_visible)(struct admin_call *call)) {
    struct admin_call *call =
        (struct admin_call *)(void *)((char *)router - offsetof(struct admin_call, router));
    struct catalog_result decoded = {0};
    if (result->payload.size > 0 && catalog_result_decode(result->payload, &decoded) != STATUS_OK) {
        decoded.detail = SLICE_EMPTY;
    }
    call->result_id = decoded.id;
    if (result->status == STATUS_OK) { return call; }
    const struct slice detail = decoded.detail.size > 0 ? decoded.detail : result->detail;
    const bool is_in_doubt = router->maybe_applied && result->status != STATUS_INVALID_ARGUMENT &&
                             decoded.detail.size > 0;
    struct err err;
    (void)err_set(
        &err, result->status, "%.*s%s", (int)detail.size, (const char *)detail.data,
        is_in_doubt
            ? " (an earlier attempt of this request got no response, and may have succeeded)"
            : "");
    if (result->status == STATUS_ALREADY_EXISTS && is_visible != NULL) {
        call->progress = admin__text(call, err.message);
        admin__wait(call, is_visible, refuse_existing);
        return NULL;
    }
    const char *field = result->status == STATUS_INVALID_ARGUMENT ? "keyspace" : NULL;
    admin__fail_with(
        call, (struct rpc_error){.status = result->status,
                                 .field = field,
                                 .message = is_in_doubt ? slice_from_string(err.message) : detail});
    return NULL;
}

bool admin__all_hold(struct admin_call *call) {
    return node_core_all_hold(admin__core(call), call->version);
}

static void changed(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__proposed(router, result);
    if (call == NULL) { return; }
    call->version = call->result_id;  // what the result of such a command names
    admin__wait(call, admin__all_hold, call->finish);
}

void admin__change(struct admin_call *call, void (*reply)(struct admin_call *call)) {
    call->finish = reply;
    admin__propose(call, changed);
}

static void created(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__created(router, result, is_known);
    if (call != NULL) { admin__wait(call, is_known, mark_creation); }
}

// The catalogue goes to nodes in one message, with both borders of each shard.
static bool has_room_for(struct admin_call *call, const struct catalog_create_keyspace *command) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    size_t size = 0;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        size += bytes_slice(shard->start).size + bytes_slice(shard->end).size;
    }
    // Homes may be added later.
    const size_t copies = command->homes[0] != '\0' ? SHARD_HOMES_MAX : 1;
    for (uint32_t i = 0; i < command->split_count; i++) {
        size += copies * 2 * command->splits[i].size;
    }
    return size <= ADMIN_BORDERS_SIZE_MAX;
}

uint32_t admin__unfit_nodes(struct admin_call *call, struct node_id out[CATALOG_NODES_MAX]) {
    struct node_core *core = admin__core(call);
    const struct catalog *catalog = node_core_catalog(core);
    const struct operations *operations = node_core_operations(core);
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id node = catalog_node_at(catalog, i)->id;
        if (operations_is_unfit(operations, node)) { out[count++] = node; }
    }
    return count;
}

static void send_creation(struct admin_call *call) {
    struct catalog_create_keyspace *command = call->progress;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    struct err err;
    if (operations_count_nodes(catalog, command->policy.allowed) == 0 &&
        operations_check_regions(catalog, command->policy.allowed, &err) != STATUS_OK) {
        admin__fail(call, err.status, NULL, err.message);
        return;
    }
    command->unfit_count = admin__unfit_nodes(call, command->unfit);
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_create_keyspace_encode(&w, command);
    if (w.status != STATUS_OK) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "splits", "the split keys exceed 1 MiB");
        return;
    }
    call->created =
        hlc_peek(node_core_hlc(admin__core(call)), node_core_wall_us(admin__core(call)));
    admin__propose(call, created);
}

static bool has_all_nodes(struct admin_call *call) {
    return operations_count_nodes(node_core_catalog(admin__core(call)), "") >=
           node_expected_count(call->admin->node);
}

// The catalogue places replicas on the nodes that are registered; to add more later costs a move.
static bool has_nodes(struct admin_call *call) {
    const struct catalog_create_keyspace *command = call->progress;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    return operations_count_nodes(catalog, command->policy.allowed) >=
               catalog_creation_voters(command) ||
           has_all_nodes(call);
}

static enum status take_policy(const Lightcone__V1__Policy *given,
                               struct catalog_create_keyspace *command, struct err *err) {
    if (given == NULL) { return STATUS_OK; }
    struct catalog_alter_keyspace taken = {0};
    const enum status st = admin__take_policy(given, &taken, err);
    command->policy = taken.policy;
    if (command->policy.voters == 0) { command->policy.voters = catalog_creation_voters(command); }
    return st;
}

// An invalid shard count is left for catalog_creation_check.
static void split_for_text(struct admin_call *call, struct catalog_create_keyspace *command) {
    if (command->shard_count > CATALOG_KEYSPACE_SHARDS_MAX) { return; }
    command->split_count = command->shard_count - 1;
    struct slice *splits = admin__alloc(call, command->split_count * sizeof(*splits));
    uint8_t *bytes = admin__alloc(call, (size_t)command->split_count * SHARD_TEXT_SPLIT_SIZE);
    for (uint32_t i = 0; i < command->split_count; i++, bytes += SHARD_TEXT_SPLIT_SIZE) {
        splits[i] = shard_text_split(i, command->shard_count, bytes);
    }
    command->splits = splits;
}

// An explicit wish that cannot be met is left for catalog_creation_check.
static uint8_t mode_of(const Lightcone__V1__KeyspaceCreateRequest *request) {
    if (request->etcd) { return SHARD_RECORD_TAG; }
    const bool by_default = !request->no_strict && !request->everywhere;
    return request->strict || by_default ? SHARD_STRICT_TAG : 0;
}

static void create(struct admin_call *call) {
    const Lightcone__V1__KeyspaceCreateRequest *request = (const void *)call->request;
    struct catalog_create_keyspace command = {.replicas = request->replicas,
                                              .shard_count = request->shard_count,
                                              .ttl_ms = request->ttl_ms};
    if (request->no_strict && (request->strict || request->etcd)) {
        admin__fail(
            call, STATUS_INVALID_ARGUMENT, "no_strict",
            "a keyspace cannot both be strict and opt out; etcd keyspaces are always strict");
        return;
    }
    command.mode = mode_of(request);
    struct slice name = slice_from_string(request->name);
    if (name.size >= sizeof(command.name)) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "name", "the name is longer than 63 bytes");
        return;
    }
    if (request->n_splits > 0 && request->shard_count > 0 &&
        request->shard_count != request->n_splits + 1) {
        admin__fail(
            call, STATUS_INVALID_ARGUMENT, "shard_count",
            "does not match the number of split keys; specify either a shard count or split keys");
        return;
    }
    for (size_t i = 0; i < name.size; i++) {
        command.name[i] = (char)name.data[i];
    }
    if (command.shard_count == 0) { command.shard_count = 1; }
    struct slice *splits = admin__alloc(call, request->n_splits * sizeof(*splits));
    for (size_t i = 0; i < request->n_splits; i++) {
        splits[i] = slice_make(request->splits[i].data, request->splits[i].len);
    }
    command.split_count = (uint32_t)request->n_splits;
    command.splits = splits;
    if (request->text_keys && request->n_splits == 0) { split_for_text(call, &command); }
    struct err err;
    enum status st = take_policy(request->policy, &command, &err);
    struct catalog_alter_keyspace taken = {0};
    if (st == STATUS_OK) { st = admin__take_options(request->options, &taken, &err); }
    command.options = taken.options;
    if (request->etcd && (taken.sets & CATALOG_ALTER_COMPACTION) == 0) {
        command.options.manual_compaction = true;
    }
    if (st == STATUS_OK && request->everywhere) {
        st = admin__take_homes(call, request->homes, command.homes, &err);
    }
    if (st == STATUS_OK) {
        st = catalog_creation_check(node_core_catalog(admin__core(call)), &command, &err);
    }
    if (st != STATUS_OK) {
        admin__fail(call, st, "keyspace", err.message);
        return;
    }
    if (!has_room_for(call, &command)) {
        admin__fail(call, STATUS_RESOURCE_EXHAUSTED, "splits",
                    "the split keys of all keyspaces exceed 8 MiB in total");
        return;
    }
    call->progress = memcpy(admin__alloc(call, sizeof(command)), &command, sizeof(command));
    admin__wait_before(call, has_nodes, send_creation);
}

void admin__keyspace_create(struct admin_call *call) {
    const Lightcone__V1__KeyspaceCreateRequest *request = (const void *)call->request;
    if (request->everywhere) {
        admin__wait_before(call, has_all_nodes, create);
    } else if (request->homes[0] != '\0') {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "homes", "requires `everywhere`");
    } else {
        create(call);
    }
}

void admin__keyspace_list(struct admin_call *call) {
    const Lightcone__V1__KeyspaceListRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    Lightcone__V1__KeyspaceListResponse response = LIGHTCONE__V1__KEYSPACE_LIST_RESPONSE__INIT;
    const uint32_t count = catalog_keyspace_count(catalog);
    response.keyspaces = admin__alloc(call, count * sizeof(*response.keyspaces));
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (catalog_keyspace_is_deleted(keyspace) != (request->deleted != 0)) { continue; }
        if (!admin__shows(call, keyspace->id)) { continue; }
        response.keyspaces[response.n_keyspaces++] = admin__keyspace(call, keyspace);
    }
    admin__reply(call, &response.base);
}

const struct catalog_keyspace *admin__keyspace_of(struct admin_call *call, const char *name,
                                                  uint32_t id) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_keyspace *keyspace =
        name[0] == '\0' ? catalog_keyspace_shown(catalog, id)
                        : catalog_keyspace_by_name(catalog, slice_from_string(name));
    if (keyspace == NULL && !admin__refuse_base_name(call, name)) {
        admin__not_found(call, "keyspace", "keyspace", name);
    }
    return keyspace;
}

bool admin__full_key(struct admin_call *call, uint32_t keyspace, ProtobufCBinaryData key,
                     const char *field, struct slice *out) {
    if (key.len > SHARD_USER_KEY_SIZE_MAX) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, field, "a key must be at most 4096 bytes");
        return false;
    }
    uint8_t *full = admin__alloc(call, SHARD_KEYSPACE_PREFIX_SIZE + key.len);
    *out = shard_full_key(keyspace, slice_make(key.data, key.len), full);
    return true;
}
