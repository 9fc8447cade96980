// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/call.h"

#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/wait.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <assert.h>
#include <string.h>

enum { METHOD_SIZE = 64, RETRY_PAUSE_MS = 200 };
enum { CATCH_UP_MS = 2000 };  // nodes are briefly stale after each catalog election
enum { OUTAGE_TIMEOUT_MS = 1000 };
static const uint64_t OUTAGE_NS = UINT64_C(30000000000);
static_assert((int)REASON_SIZE == (int)LC_REASON_SIZE, "the library fills the buffer");
static const char OUTBOX[] = "Outbox";

static void destroy_message(void *message) {
    protobuf_c_message_free_unpacked(message, NULL);
}

struct slice call_pack(const ProtobufCMessage *message) {
    uint8_t *bytes = arena_alloc(1, protobuf_c_message_get_packed_size(message) + 1);
    return slice_make(bytes, protobuf_c_message_pack(message, bytes));
}

void *call_unpack(const ProtobufCMessageDescriptor *type, struct slice bytes) {
    ProtobufCMessage *message = protobuf_c_message_unpack(type, NULL, bytes.size, bytes.data);
    return message != NULL ? arena_own(message, destroy_message) : NULL;
}

// Writes the method's name as lc_admin takes it.
static const ProtobufCMethodDescriptor *find_method(const char *name, char out[METHOD_SIZE]) {
    const bool is_outbox = strncmp(name, OUTBOX, strlen(OUTBOX)) == 0;
    const ProtobufCMethodDescriptor *method = protobuf_c_service_descriptor_get_method_by_name(
        is_outbox ? &lightcone__v1__outbox__descriptor : &lightcone__v1__admin__descriptor,
        is_outbox ? name + strlen(OUTBOX) : name);
    ASSERT(method != NULL);
    (void)snprintf(out, METHOD_SIZE, "%s%s", is_outbox ? "Outbox/" : "", method->name);
    return method;
}

static enum status send_direct(const struct session_addresses *addresses, const char *address,
                               struct lc_admin_call *call, ProtobufCMessage **out_response,
                               struct err *err) {
    ASSERT(addresses != NULL);
    call->certs = addresses->certs;
    if (call->timeout_ms == 0) { call->timeout_ms = addresses->timeout_ms; }
    return address != NULL
               ? lc_admin_direct(address, call, out_response, err)
               : lc_admin_first(addresses->items, addresses->count, call, out_response, err);
}

static bool is_direct(const struct call *call) {
    return call->direct || call->address != NULL;
}

static bool is_transient(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED || st == STATUS_OVERLOADED ||
           st == STATUS_UNKNOWN_OUTCOME || st == STATUS_NOT_LEADER || st == STATUS_STALE_SHARD_MAP;
}

static void *send_call(const struct session *session, const struct call *call) {
    char name[METHOD_SIZE];
    const ProtobufCMethodDescriptor *method = find_method(call->method, name);
    ProtobufCMessage *empty =
        call->request == NULL ? protobuf_c_message_unpack(method->input, NULL, 0, NULL) : NULL;
    struct lc_admin_call sent = {.method = name,
                                 .request = empty != NULL ? empty : call->request,
                                 .node = call->node,
                                 .timeout_ms = call->timeout_ms,
                                 .may_repeat = call->may_repeat,
                                 .out_reason = call->reason};
    ASSERT(sent.request != NULL && sent.request->descriptor == method->input);
    ProtobufCMessage *response = NULL;
    struct err err = {0};
    struct wait wait = wait_start(call->retry_ms, RETRY_PAUSE_MS);
    do {
        err.status = is_direct(call)
                         ? send_direct(session->addresses, call->address, &sent, &response, &err)
                         : lc_admin(session->client, &sent, &response, &err);
        if (!is_transient(err.status) || wait_is_over(&wait)) { break; }
        session_note_retry(session, &err);
    } while (wait_again(&wait));
    destroy_message(empty);
    if (call->err != NULL) { *call->err = err.status == STATUS_OK ? (struct err){0} : err; }
    return err.status == STATUS_OK ? arena_own(response, destroy_message) : NULL;
}

static void *send_fresh(const struct session *session, struct call call) {
    const ProtobufCMessageDescriptor *type =
        find_method(call.method, (char[METHOD_SIZE]){0})->input;
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(type, "require_fresh");
    ASSERT(field != NULL);
    void *request = mem_alloc(type->sizeof_message);
    protobuf_c_message_init(type, request);
    if (call.request != NULL) { memcpy(request, call.request, type->sizeof_message); }
    memcpy((char *)request + field->offset, &(protobuf_c_boolean){true},
           sizeof(protobuf_c_boolean));
    call.request = request;
    void *response = send_call(session, &call);
    mem_free(request);
    return response;
}

// Only the first call of an outage waits and warns.
static void *send_preferring_fresh(const struct session *session, const struct call *call) {
    struct cli *cli = session->cli;
    ASSERT(cli != NULL);
    const bool in_outage = cli->stale_ns != 0 && progress_now_ns() < cli->stale_ns + OUTAGE_NS;
    struct err err;
    struct call brief = *call;
    brief.retry_ms = in_outage ? 0 : CATCH_UP_MS;
    if (in_outage) { brief.timeout_ms = OUTAGE_TIMEOUT_MS; }
    if (brief.err == NULL) { brief.err = &err; }
    void *response = send_fresh(session, brief);
    if (!is_transient(brief.err->status)) { return response; }
    response = send_call(session, call);
    if (response == NULL) { return NULL; }
    cli->stale_ns = progress_now_ns();
    if (!in_outage) {
        cli_warn_always(cli,
                        "warning: the catalog may be out of date, so recent changes to keyspaces, "
                        "topics and access may be missing; see `lightcone cluster status`");
    }
    return response;
}

void *call_try(const struct session *session, const struct call *call) {
    if (call->freshness == CALL_MAY_BE_STALE) { return send_call(session, call); }
    if (call->freshness == CALL_PREFERS_FRESH) { return send_preferring_fresh(session, call); }
    struct call patient = *call;
    if (patient.retry_ms < CATCH_UP_MS) { patient.retry_ms = CATCH_UP_MS; }
    return send_fresh(session, patient);
}

enum status call_status(const struct session *session, const struct call *call) {
    ARENA_SCOPE;
    return call_try(session, call) != NULL ? STATUS_OK : call->err->status;
}

void *call_ask(struct cli *cli, const struct call *call) {
    cli->failure = is_direct(call) ? session_locate(cli) : session_connect(cli, NULL);
    if (cli->failure != CLI_OK) { return NULL; }
    struct err err = {0};
    struct call own = *call;
    if (own.err == NULL) { own.err = &err; }
    void *response = call_try(cli->session, &own);
    if (response == NULL) {
        cli->failure = is_direct(call) && call->hint == NULL
                           ? session_try_failed(cli, own.err)
                           : cli_fail_err(cli, own.err, call->hint);
    }
    return response;
}

// --- Many nodes

struct each {
    const struct session *session;
    const struct call *call;
    struct call_reply *replies;
};

static void call_one(void *each, size_t index) {
    const struct each *self = each;
    struct call_reply *reply = &self->replies[index];
    struct call call = *self->call;
    if (reply->node != 0) { call.node = reply->node; }
    if (reply->address != NULL) { call.address = reply->address; }
    if (reply->request != NULL) { call.request = reply->request; }
    call.err = &reply->err;
    call.reason = reply->reason;
    reply->response = call_try(self->session, &call);
}

void call_each(const struct session *session, const struct call *call, struct call_reply *replies,
               size_t count) {
    parallel_for(count, call_one, &(struct each){session, call, replies});
}

struct call_reply *call_replies(const Lightcone__V1__NodeListResponse *list) {
    struct call_reply *replies = arena_alloc(list->n_nodes, sizeof(*replies));
    for (size_t i = 0; i < list->n_nodes; i++) {
        replies[i].node = list->nodes[i]->id;
    }
    return replies;
}
