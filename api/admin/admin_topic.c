// SPDX-License-Identifier: Apache-2.0
// Topics are created and altered as keyspaces are created: the answer waits until every node that
// can be heard knows.
#include "api/admin/admin_access.h"
#include "api/admin/admin_keyspace.h"
#include "api/admin/admin_round.h"
#include "api/admin/admin_unchanged.h"
#include "api/rpc/admission.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "dataplane/loop/clock.h"

#define REOPEN_NS UINT64_C(3000000000)

Lightcone__V1__Topic *admin__topic(struct admin_call *call, const struct catalog_keyspace *keyspace,
                                   const char *name) {
    const uint32_t id = catalog_topic(keyspace, slice_from_string(name));
    const struct command_topic *settings = &keyspace->settings[command_topic_slot(id)];
    Lightcone__V1__Topic *topic = ADMIN_NEW(call, topic);
    topic->keyspace = admin__text(call, keyspace->name);
    topic->name = admin__text(call, name);
    topic->paused = settings->paused;
    topic->refusals_max = settings->refusals_max;
    topic->visibility_ms = settings->visibility_ms;
    topic->bytes_max = settings->bytes_max;
    topic->deliveries_max = settings->deliveries_max;
    topic->id = id;
    return topic;
}

uint32_t admin__topic_of(struct admin_call *call, const struct catalog_keyspace *keyspace,
                         const char *name) {
    const uint32_t id = catalog_topic(keyspace, slice_from_string(name));
    if (id == 0) { admin__not_found(call, "topic", "topic", name); }
    return id;
}

// NULL: the call has failed.
static const struct catalog_keyspace *keyspace_to_change(struct admin_call *call,
                                                         const char *name) {
    const struct catalog_keyspace *keyspace = admin__keyspace_or_home(call, name);
    struct err err;
    if (keyspace == NULL ||
        admin__failed(call, admin__check_all_homes(keyspace, name, "topics", &err), &err)) {
        return NULL;
    }
    return keyspace;
}

// Returns the version at which this node's catalogue has the topic; 0 = it has not heard of it.
static uint64_t version_here(struct admin_call *call) {
    const Lightcone__V1__TopicCreateRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(node_core_catalog(admin__core(call)), (uint32_t)call->result_id);
    const bool known =
        keyspace != NULL && catalog_topic(keyspace, slice_from_string(request->name)) != 0;
    return known ? keyspace->version : 0;
}

static bool is_known(struct admin_call *call) {
    const uint64_t version = version_here(call);
    return version != 0 && node_core_all_hold(admin__core(call), version);
}

static void reply_created(struct admin_call *call) {
    const Lightcone__V1__TopicCreateRequest *request = (const void *)call->request;
    if (version_here(call) == 0) {
        admin__fail(call, STATUS_UNAVAILABLE, "name",
                    "created, but the change has not reached this node yet");
        return;
    }
    Lightcone__V1__TopicCreateResponse response = LIGHTCONE__V1__TOPIC_CREATE_RESPONSE__INIT;
    const struct catalog_keyspace *keyspace =
        admin__keyspace_of(call, "", (uint32_t)call->result_id);
    if (keyspace == NULL) { return; }
    response.topic = admin__topic(call, keyspace, request->name);
    response.topic->keyspace = request->keyspace;
    admin__reply(call, &response.base);
}

static void created(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__created(router, result, is_known);
    if (call != NULL) { admin__wait(call, is_known, reply_created); }
}

void admin__topic_create(struct admin_call *call) {
    const Lightcone__V1__TopicCreateRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = keyspace_to_change(call, request->keyspace);
    if (keyspace == NULL) { return; }
    const struct catalog_create_topic command = {keyspace->id, slice_from_string(request->name)};
    struct err err;
    const enum status st = catalog_create_topic_check(&command, &err);
    if (admin__failed(call, st, &err)) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_create_topic_encode(&w, &command);
    if (w.status != STATUS_OK) {
        admin__fail(call, w.status, NULL, "out of memory for the request");
        return;
    }
    admin__propose(call, created);
}

void admin__topic_list(struct admin_call *call) {
    const Lightcone__V1__TopicListRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const uint32_t id = request->keyspace_id;
    const bool all = request->keyspace[0] == '\0' && id == 0;
    struct shard_homes named = catalog_homes_named(catalog, slice_from_string(request->keyspace));
    if (id != 0) {
        const bool may_see =
            admin__sees_catalog(call) && catalog_keyspace_by_id(catalog, id) != NULL;
        if (!may_see && admin__keyspace_granted(call, "", id) == NULL) { return; }
        named = (struct shard_homes){1, .keyspaces = {id}};
    } else if (!all) {
        const struct catalog_keyspace *first = admin__keyspace_granted(
            call, named.count > 0 ? "" : request->keyspace, named.keyspaces[0]);
        if (first == NULL) { return; }
        if (named.count == 0) { named = (struct shard_homes){1, .keyspaces = {first->id}}; }
    }
    const uint32_t count = all ? catalog_keyspace_count(catalog) : named.count;
    Lightcone__V1__TopicListResponse response = LIGHTCONE__V1__TOPIC_LIST_RESPONSE__INIT;
    response.topics = admin__alloc(call, sizeof(*response.topics) * CATALOG_TOPICS_MAX * count);
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *keyspace =
            all ? catalog_keyspace_at(catalog, i)
                : catalog_keyspace_by_id(catalog, named.keyspaces[i]);
        if ((id == 0 && catalog_keyspace_is_deleted(keyspace)) ||
            !admin__shows(call, keyspace->id)) {
            continue;
        }
        for (uint32_t k = 0; k < keyspace->topic_count; k++) {
            if (catalog_topic_at(keyspace, k) == 0) { continue; }
            response.topics[response.n_topics++] =
                admin__topic(call, keyspace, keyspace->topics[k]);
        }
    }
    admin__reply(call, &response.base);
}

// --- Settings ---

static void reply_altered(struct admin_call *call) {
    const Lightcone__V1__TopicAlterRequest *request = (const void *)call->request;
    if (catalog_version(node_core_catalog(admin__core(call))) < call->version) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "altered, but the change has not reached this node yet");
        return;
    }
    Lightcone__V1__TopicAlterResponse response = LIGHTCONE__V1__TOPIC_ALTER_RESPONSE__INIT;
    const struct catalog_keyspace *keyspace = keyspace_to_change(call, request->keyspace);
    if (keyspace == NULL || admin__topic_of(call, keyspace, request->name) == 0) { return; }
    response.topic = admin__topic(call, keyspace, request->name);
    response.topic->keyspace = request->keyspace;
    admin__reply(call, &response.base);
}

void admin__topic_alter(struct admin_call *call) {
    const Lightcone__V1__TopicAlterRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = keyspace_to_change(call, request->keyspace);
    if (keyspace == NULL) { return; }
    struct catalog_alter_topic command = {keyspace->id,
                                          catalog_topic(keyspace, slice_from_string(request->name)),
                                          0, COMMAND_TOPIC_DEFAULT};
    if (request->set_paused_case != 0) {
        command.sets |= CATALOG_SET_PAUSED;
        command.settings.paused = request->paused;
    }
    if (request->set_refusals_max_case != 0) {
        command.sets |= CATALOG_SET_REFUSALS_MAX;
        command.settings.refusals_max = request->refusals_max;
    }
    if (request->set_visibility_ms_case != 0) {
        command.sets |= CATALOG_SET_VISIBILITY;
        command.settings.visibility_ms = request->visibility_ms;
    }
    if (request->set_deliveries_max_case != 0) {
        command.sets |= CATALOG_SET_DELIVERIES_MAX;
        command.settings.deliveries_max = request->deliveries_max;
    }
    if (request->set_bytes_max_case != 0) {
        command.sets |= CATALOG_SET_BYTES_MAX;
        command.settings.bytes_max = request->bytes_max;
    }
    struct err err;
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_alter_topic_encode(&w, &command);
    if (catalog_alter_topic_check(node_core_catalog(admin__core(call)), &command, &err) !=
        STATUS_OK) {
        admin__fail(call, err.status, NULL, err.message);
    } else if (w.status != STATUS_OK) {
        admin__fail(call, w.status, NULL, "out of memory for the request");
    } else {
        admin__change(call, reply_altered);
    }
}

// --- Deletion ---

static void reply_deleted(struct admin_call *call) {
    const Lightcone__V1__TopicDeleteResponse response = LIGHTCONE__V1__TOPIC_DELETE_RESPONSE__INIT;
    admin__reply(call, &response.base);
}

static void propose_deletion(struct admin_call *call) {
    struct codec_writer w = codec_rewrite(&call->payload);
    catalog_delete_topic_encode(&w,
                                &(struct catalog_delete_topic){call->keyspace_id, call->topic_id,
                                                               .step = CATALOG_TOPIC_FORCE});
    if (w.status == STATUS_OK) {
        admin__change(call, reply_deleted);
    } else {
        admin__fail(call, w.status, NULL, "out of memory for the request");
    }
}

struct deletion {
    struct router_call router;  // first
    struct admin_call *call;
    struct admin_walk *walk;
    struct node_topic_deletion steps;
};

static void delete_if_empty(struct admin_call *call);

static void on_deletion_step(struct router_call *router, const struct router_result *result) {
    struct deletion *self = (struct deletion *)router;
    node_topic_deletion_on_result(&self->steps, result);
    if (self->steps.phase != NODE_TOPIC_DONE) {
        admin__go_on(self->call, delete_if_empty);
    } else if (self->steps.err.status != STATUS_OK) {
        admin__fail(self->call, self->steps.err.status, NULL, self->steps.err.message);
    } else {
        self->call->version = self->steps.version;
        admin__wait(self->call, admin__all_hold, reply_deleted);
    }
}

static void delete_if_empty(struct admin_call *call) {
    struct deletion *self = call->progress;
    const uint64_t now_ns = loop_monotonic_ns();
    struct codec_writer w = codec_rewrite(&call->payload);
    self->router = node_topic_deletion_request(&self->steps, now_ns, &w);
    if (w.status != STATUS_OK) {
        admin__fail(call, w.status, NULL, "out of memory for the request");
        return;
    }
    self->router.payload = buf_slice(&call->payload);
    self->router.deadline_ns =
        self->steps.phase == NODE_TOPIC_REOPEN ? now_ns + REOPEN_NS : admin__deadline_ns(call);
    self->router.done = on_deletion_step;
    self->router.privileged = rpc_call_is_privileged(call->call);
    if (self->router.kind == COMMAND_CATALOG) {
        gateway_start(node_core_gateway(admin__core(call)), &self->router);
    } else {
        admin__walk_step(self->walk, &self->router);
    }
}

// A removed home cannot be counted, but a restore would bring its messages back.
static enum status check_removed_homes(struct admin_call *call, struct err *err) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(catalog, i);
        if (catalog_home_is_removed(home) &&
            shard_keyspace_serial(home->id) == shard_keyspace_serial(call->keyspace_id)) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "the removed home %s may have messages of the topic; recover them with "
                           "`keyspace restore`, or use the force option to discard them",
                           home->name);
        }
    }
    return STATUS_OK;
}

void admin__topic_delete(struct admin_call *call) {
    const Lightcone__V1__TopicDeleteRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = keyspace_to_change(call, request->keyspace);
    if (keyspace == NULL) { return; }
    const struct catalog_delete_topic command = {
        keyspace->id, .topic = admin__topic_of(call, keyspace, request->name)};
    if (command.topic == 0) { return; }
    call->keyspace_id = command.keyspace;
    call->topic_id = command.topic;
    struct err err;
    const enum status st =
        catalog_delete_topic_check(node_core_catalog(admin__core(call)), &command, &err);
    if (admin__failed(call, st, &err)) { return; }
    if (request->force) {
        propose_deletion(call);
    } else if (!admin__failed(call, check_removed_homes(call, &err), &err)) {
        struct deletion *self = call->progress = admin__alloc(call, sizeof(*self));
        self->call = call;
        self->walk = admin__walk_create(call, GATEWAY_RATE_FREE);
        node_topic_deletion_init_homes(
            &self->steps, catalog_siblings(node_core_catalog(admin__core(call)), command.keyspace),
            command.topic);
        delete_if_empty(call);
    }
}
