// SPDX-License-Identifier: Apache-2.0
// admin_delete.c - keyspaces are deleted, restored and erased.
//
// Each is answered when every node that can be heard goes by it.

#include "api/admin/admin_keyspace.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

#include <string.h>

struct retiring {
    const char *event;
    struct catalog_retire command;
    Lightcone__V1__Keyspace *before;
};

Lightcone__V1__Deletion *admin__deletion(struct admin_call *call,
                                         const struct catalog_keyspace *keyspace) {
    if (!catalog_keyspace_is_deleted(keyspace)) { return NULL; }
    Lightcone__V1__Deletion *out = ADMIN_NEW(call, deletion);
    out->since = keyspace->deletion.since.v;
    out->by = admin__text(call, keyspace->deletion.by);
    out->left_ms = node_core_left_ms(admin__core(call), keyspace);
    return out;
}

static bool has_name(const struct catalog_keyspace *keyspace, const char *name) {
    return strcmp(keyspace->name, name) == 0 ||
           (!catalog_home_is_removed(keyspace) &&
            slice_equal(catalog_base_name(keyspace), slice_from_string(name)));
}

const struct catalog_keyspace *admin__deleted_last(const struct catalog *catalog,
                                                   const char *name) {
    const struct catalog_keyspace *last = NULL;
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (keyspace->deletion.version > (last != NULL ? last->deletion.version : 0) &&
            has_name(keyspace, name)) {
            last = keyspace;
        }
    }
    return last;
}

// Finds the one keyspace that the request names, among the deleted or among the others.
static enum status find(struct admin_call *call, bool deleted, const struct catalog_keyspace **out,
                        struct err *err) {
    const Lightcone__V1__KeyspaceRetireRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const bool by_id = request->keyspace_id != 0;
    bool other_kind = false;
    *out = NULL;
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        const bool named =
            has_name(keyspace, request->keyspace) || (by_id && request->keyspace[0] == '\0');
        if (!named || (by_id && keyspace->id != request->keyspace_id)) { continue; }
        if (catalog_keyspace_is_deleted(keyspace) != deleted) {
            other_kind = true;
        } else if (*out == NULL) {
            *out = keyspace;
        } else if (shard_keyspace_serial((*out)->id) != shard_keyspace_serial(keyspace->id)) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "several deleted keyspaces have this name: give the id (--id) from "
                           "`lightcone keyspace list --deleted`; the most recently deleted is %u",
                           admin__deleted_last(catalog, request->keyspace)->id);
        }
    }
    if (*out != NULL) { return STATUS_OK; }
    if (other_kind && deleted) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "keyspace \"%.64s\" is not deleted",
                       request->keyspace);
    }
    const enum status st = node_core_not_found(admin__core(call), "keyspace",
                                               slice_from_string(request->keyspace), err);
    if (st != STATUS_NOT_FOUND || !other_kind) { return st; }
    return err_set(err, st, "keyspace \"%.64s\" has been deleted already", request->keyspace);
}

static void reply(struct admin_call *call) {
    const struct retiring *self = call->progress;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct catalog_keyspace *now = catalog_keyspace_by_id(catalog, self->command.keyspace);
    LOG_INFO(self->event, LOG_U64("keyspace", self->command.keyspace),
             LOG_STR("by", self->command.deletion.by), LOG_STR("name", self->before->name));
    node_home_log_erased(admin__core(call), self->command.keyspace, self->command.deletion.by);
    if (catalog_version(catalog) < call->version) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "the change was committed, but has not reached this node yet");
        return;
    }
    Lightcone__V1__KeyspaceRetireResponse response = LIGHTCONE__V1__KEYSPACE_RETIRE_RESPONSE__INIT;
    response.keyspace = now != NULL ? admin__keyspace(call, now) : self->before;
    response.catalog_version = call->version;
    admin__reply(call, &response.base);
}

static enum status make_command(struct admin_call *call, struct retiring *self, struct err *err) {
    const Lightcone__V1__KeyspaceRetireRequest *request = (const void *)call->request;
    struct catalog_retire *command = &self->command;
    const bool deletes = command->step == CATALOG_RETIRE_DELETE;
    const struct catalog_keyspace *keyspace = NULL;
    enum status st = find(call, !deletes, &keyspace, err);
    if (keyspace == NULL || st != STATUS_OK) { return st; }
    if (shard_is_home(keyspace->id) && !catalog_home_is_removed(keyspace) &&
        !slice_equal(catalog_base_name(keyspace), slice_from_string(request->keyspace))) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "homes are deleted and restored together: specify %s, or remove one home with "
            "`keyspace alter --homes`",
            admin__base_name(call, keyspace));
    }
    self->before = admin__keyspace(call, keyspace);
    command->keyspace = keyspace->id;
    command->deletion.version = deletes ? keyspace->version : keyspace->deletion.version;
    command->deletion.since = hlc_from_wall(node_core_wall_us(admin__core(call)));
    st = admin__access_by(call, request->by, command->deletion.by, err);
    if (st != STATUS_OK) { return st; }
    st = admin__take_text("new_name",
                          request->new_name[0] != '\0' ? request->new_name
                                                       : admin__base_name(call, keyspace),
                          command->name, CATALOG_KEYSPACE_NAME_SIZE_MAX + 1, err);
    if (st != STATUS_OK) { return st; }
    return catalog_retire_check(node_core_catalog(admin__core(call)), command, err);
}

static void propose(struct admin_call *call) {
    const struct retiring *self = call->progress;
    struct codec_writer w = codec_rewrite(&call->payload);
    catalog_retire_encode(&w, &self->command);
    ASSERT(w.status == STATUS_OK);
    admin__change(call, reply);
}

static void delete_if_unfollowed(struct admin_call *call) {
    const struct retiring *self = call->progress;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    admin__require_no_feeds(call, catalog_siblings(catalog, self->command.keyspace), propose);
}

static void delete_if_reachable(struct admin_call *call) {
    const struct retiring *self = call->progress;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_homes homes = catalog_siblings(catalog, self->command.keyspace);
    for (uint32_t i = 0; i < homes.count; i++) {
        if (admin__home_responded(call, homes.keyspaces[i])) { continue; }
        struct err err;
        (void)err_set(
            &err, STATUS_FAILED_PRECONDITION,
            "home %s is unreachable and would accept writes until it reconnects; retry once it "
            "is back, or use --force",
            catalog_keyspace_by_id(catalog, homes.keyspaces[i])->name);
        admin__fail(call, err.status, NULL, err.message);
        return;
    }
    delete_if_unfollowed(call);
}

static void retire(struct admin_call *call, enum catalog_retire_step step, const char *event) {
    const Lightcone__V1__KeyspaceRetireRequest *request = (const void *)call->request;
    struct retiring *self = admin__alloc(call, sizeof(*self));
    struct err err;
    self->event = event;
    self->command.step = step;
    const enum status st = make_command(call, self, &err);
    if (admin__failed(call, st, &err)) { return; }
    call->progress = self;
    if (step != CATALOG_RETIRE_DELETE || request->force) {
        propose(call);
    } else if (shard_is_home(self->command.keyspace)) {
        admin__ask_homes(call, shard_keyspace_serial(self->command.keyspace), delete_if_reachable);
    } else {
        delete_if_unfollowed(call);
    }
}

void admin__keyspace_delete(struct admin_call *call) {
    retire(call, CATALOG_RETIRE_DELETE, "keyspace.deleted");
}

void admin__keyspace_restore(struct admin_call *call) {
    const struct catalog_keyspace *keyspace = NULL;
    struct err err;
    const bool found = find(call, true, &keyspace, &err) == STATUS_OK;
    ASSERT_IF(found, keyspace != NULL);
    if (found && catalog_home_is_removed(keyspace)) {
        admin__restore_home(call, keyspace);
    } else {
        retire(call, CATALOG_RETIRE_RESTORE, "keyspace.restored");
    }
}

void admin__keyspace_erase(struct admin_call *call) {
    retire(call, CATALOG_RETIRE_ERASE, "keyspace.erased");
}
