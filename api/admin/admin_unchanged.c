// SPDX-License-Identifier: Apache-2.0
// Applications create their keyspace and topics whenever they start, and should need the admin role
// only when that changes something. These answers reveal only what KeyspaceList and TopicList show
// the same user, and they never propose anything.
#include "api/admin/admin_unchanged.h"

#include "api/access/access.h"
#include "api/admin/admin_access.h"
#include "controlplane/catalog/catalog_homes.h"

#define IS(call, name) ((call)->request->descriptor == &lightcone__v1__##name##_request__descriptor)

// Returns NULL if there is no such keyspace, or the user has no grant on it.
static const struct catalog_keyspace *shown(struct admin_call *call, const char *name) {
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_or_home(node_core_catalog(admin__core(call)), slice_from_string(name));
    return keyspace != NULL && admin__shows(call, keyspace->id) ? keyspace : NULL;
}

static bool has_topic(const struct catalog_keyspace *keyspace, const char *name) {
    return catalog_topic(keyspace, slice_from_string(name)) != 0;
}

static void fail_as_existing(struct admin_call *call, const char *what, const char *name) {
    struct err err;
    access_note_unchanged(call->call);
    admin__fail(call, err_set(&err, STATUS_ALREADY_EXISTS, "%s \"%s\" already exists", what, name),
                NULL, err.message);
}

static bool answer_keyspace_create(struct admin_call *call) {
    const Lightcone__V1__KeyspaceCreateRequest *request = (const void *)call->request;
    if (shown(call, request->name) == NULL) { return false; }
    fail_as_existing(call, "keyspace", request->name);
    return true;
}

static bool answer_topic_create(struct admin_call *call) {
    const Lightcone__V1__TopicCreateRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = shown(call, request->keyspace);
    if (keyspace == NULL || !has_topic(keyspace, request->name)) { return false; }
    fail_as_existing(call, "topic", request->name);
    return true;
}

static bool answer_topic_delete(struct admin_call *call) {
    const Lightcone__V1__TopicDeleteRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = shown(call, request->keyspace);
    if (keyspace == NULL || has_topic(keyspace, request->name)) { return false; }
    access_note_unchanged(call->call);
    admin__not_found(call, "topic", "topic", request->name);
    return true;
}

static bool alters(const Lightcone__V1__TopicAlterRequest *request,
                   const Lightcone__V1__Topic *topic) {
    return (request->set_paused_case != 0 && !request->paused != !topic->paused) ||
           (request->set_refusals_max_case != 0 && request->refusals_max != topic->refusals_max) ||
           (request->set_visibility_ms_case != 0 &&
            request->visibility_ms != topic->visibility_ms) ||
           (request->set_bytes_max_case != 0 && request->bytes_max != topic->bytes_max) ||
           (request->set_deliveries_max_case != 0 &&
            request->deliveries_max != topic->deliveries_max);
}

static bool answer_topic_alter(struct admin_call *call) {
    const Lightcone__V1__TopicAlterRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = shown(call, request->keyspace);
    if (keyspace == NULL || !has_topic(keyspace, request->name)) { return false; }
    Lightcone__V1__TopicAlterResponse response = LIGHTCONE__V1__TOPIC_ALTER_RESPONSE__INIT;
    response.topic = admin__topic(call, keyspace, request->name);
    response.topic->keyspace = request->keyspace;
    if (alters(request, response.topic)) { return false; }
    access_note_unchanged(call->call);
    admin__reply(call, &response.base);
    return true;
}

bool admin__answer_without_role(struct admin_call *call) {
    if (!access_owes_role(call->call)) { return false; }
    if ((IS(call, keyspace_create) && answer_keyspace_create(call)) ||
        (IS(call, topic_create) && answer_topic_create(call)) ||
        (IS(call, topic_delete) && answer_topic_delete(call)) ||
        (IS(call, topic_alter) && answer_topic_alter(call))) {
        return true;
    }
    struct err err;
    return admin__failed(call, access_need_role(call->call, &err), &err);
}
