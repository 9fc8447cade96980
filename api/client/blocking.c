// SPDX-License-Identifier: Apache-2.0
// Calls on the caller's thread, with a completion queue of their own: the first map and Admin. They
// are rare; a queue each costs less thought than sharing one.
#include "api/client/admin.h"
#include "api/client/client_internal.h"
#include "api/client/failover.h"
#include "api/client/homes.h"
#include "api/client/link.h"
#include "api/client/stale.h"
#include "api/proto/methods.h"
#include "api/rpc/core_init.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"

#include <grpc/byte_buffer_reader.h>
#include <grpc/slice.h>

#include <stdio.h>
#include <string.h>

enum { LC_TARGETS_MAX = 2 * LC_ADDRESSES_MAX, LC_STANDBY_WAIT_MS = 2000 };
enum { LC_PATH_SIZE = 128, LC_CONNECT_SHARE = 4, LC_HEAD_START_MS = 200, LC_LOOK_MS = 5 };
enum { LC_RATE_PAUSE_MS = 250, LC_RATE_ATTEMPT_MS_MIN = 500 };
static const uint64_t LC_MS = UINT64_C(1000000);

struct slice lc__slice(const grpc_slice *slice) {
    return slice_make(GRPC_SLICE_START_PTR(*slice), GRPC_SLICE_LENGTH(*slice));
}

grpc_slice lc__flat(grpc_byte_buffer *buffer) {
    const grpc_slice_buffer *pieces = &buffer->data.raw.slice_buffer;
    if (pieces->count == 1) { return grpc_slice_ref(pieces->slices[0]); }
    grpc_byte_buffer_reader reader;
    int ok = grpc_byte_buffer_reader_init(&reader, buffer);
    ASSERT(ok != 0);
    grpc_slice flat = grpc_byte_buffer_reader_readall(&reader);
    grpc_byte_buffer_reader_destroy(&reader);
    return flat;
}

grpc_byte_buffer *lc__byte_buffer(struct slice message) {
    grpc_slice copy = grpc_slice_malloc(message.size);
    if (message.size > 0) { memcpy(GRPC_SLICE_START_PTR(copy), message.data, message.size); }
    grpc_byte_buffer *buffer = grpc_raw_byte_buffer_create(&copy, 1);
    grpc_slice_unref(copy);
    return buffer;
}

// --- One call ---

struct lc_attempt {
    grpc_call *call;
    grpc_byte_buffer *out;
    grpc_byte_buffer *in;
    struct lc_ending ending;
    uint32_t home;
    char reason[LC_REASON_SIZE];
};

static void lc_attempt_run(struct lc_attempt *self, const struct lc_blocking *call,
                           grpc_completion_queue *cq) {
    const grpc_call_error error =
        grpc_call_start_batch(self->call, LC_UNARY_OPS(self), LC_UNARY_OP_COUNT, self, NULL);
    ASSERT(error == GRPC_CALL_OK);
    // The call's own deadline ends it: the receiving of its status always completes.
    const struct lc_awaited awaited = {call->node, self->call, cq, lc__now_ns()};
    while (lc__failover_pluck(&awaited, self, lc__now_ns() + LC_TICK_MS * LC_MS).type ==
           GRPC_QUEUE_TIMEOUT) {
        lc__link_await(call->link);
        if (call->admin.keeps_waiting != NULL && !call->admin.keeps_waiting(call->admin.ctx)) {
            (void)grpc_call_cancel(self->call, NULL);
        }
    }
}

static enum status lc_attempt_result(struct lc_attempt *self, grpc_byte_buffer **out_response,
                                     struct err *err) {
    if (self->ending.code == GRPC_STATUS_OK && self->in != NULL) {
        *out_response = self->in;
        self->in = NULL;
        return STATUS_OK;
    }
    struct lc_error error;
    lc__error_of_call(&self->ending, &error);
    self->home = error.home;
    (void)snprintf(self->reason, sizeof(self->reason), "%.*s", (int)error.reason.size,
                   error.reason.size > 0 ? (const char *)error.reason.data : "");
    if (error.status == STATUS_OK) { error.status = STATUS_CORRUPT; }
    struct slice text = error.message;
    if (text.size == 0) { text = slice_from_string(status_text(error.status)); }
    if (error.field.size > 0 && error.status != STATUS_UNAVAILABLE) {
        return err_set(err, error.status, "%.*s: %.*s", (int)error.field.size,
                       (const char *)error.field.data, (int)text.size, (const char *)text.data);
    }
    return err_set(err, error.status, "%.*s", (int)text.size, (const char *)text.data);
}

static void lc_cq_end(grpc_completion_queue *cq) {
    grpc_completion_queue_shutdown(cq);
    grpc_completion_queue_destroy(cq);
}

enum status lc__blocking_call(const struct lc_blocking *call, grpc_byte_buffer **out_response,
                              struct err *err) {
    grpc_completion_queue *cq = grpc_completion_queue_create_for_pluck(NULL);
    struct lc_attempt attempt = {.out = lc__byte_buffer(call->request)};
    attempt.call =
        call->path != NULL
            ? lc__link_call(call->link, call->path, cq, call->deadline_ns, &attempt.ending)
            : lc__link_route(call->link, LC_ROUTE_MAP, cq, call->deadline_ns, &attempt.ending);
    // The node then does not check the client's own epoch, so its answer must not advance that.
    if (call->admin.epoch != 0) {
        attempt.ending.sent[0] = lc__epoch_header(call->admin.epoch);
        attempt.ending.epoch = NULL;
    }
    lc_attempt_run(&attempt, call, cq);
    enum status st = lc_attempt_result(&attempt, out_response, err);
    if (call->out_certificate != NULL) { *call->out_certificate = attempt.ending.certificate; }
    if (call->admin.out_home != NULL) { *call->admin.out_home = attempt.home; }
    if (call->admin.out_reason != NULL) {
        memcpy(call->admin.out_reason, attempt.reason, LC_REASON_SIZE);
    }
    if (call->is_change && (st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED) &&
        !lc__was_told(&attempt.ending)) {
        err_wrap(err, "no response; the change may have been applied");
    }
    if (attempt.in != NULL) { grpc_byte_buffer_destroy(attempt.in); }
    grpc_byte_buffer_destroy(attempt.out);
    lc__ending_clear(&attempt.ending);
    grpc_call_unref(attempt.call);
    lc_cq_end(cq);
    return st;
}

// --- Admin ---

// Connects the links, each with a head start on the next. Returns the place of the first that
// is ready, or `count`.
static uint32_t lc_first_ready(struct lc_link *const *links, uint32_t count, uint64_t until_ns) {
    uint32_t begun = 0;
    uint32_t failed = 0;
    uint64_t next_ns = 0;
    while (failed < count && lc__now_ns() < until_ns) {
        if (begun < count && (failed == begun || lc__now_ns() >= next_ns)) {
            begun++;
            next_ns = lc__now_ns() + LC_HEAD_START_MS * LC_MS;
        }
        failed = 0;
        for (uint32_t i = 0; i < begun; i++) {
            const enum lc_reach reach = lc__link_wait(links[i], lc__now_ns() + LC_LOOK_MS * LC_MS);
            if (reach == LC_READY) { return i; }
            failed += reach == LC_FAILED;
        }
    }
    return count;
}

static const struct proto_method *lc_method_of(const struct lc_admin_call *call) {
    char path[LC_PATH_SIZE];
    const char *service = strchr(call->method, '/') == NULL ? "Admin/" : "";
    (void)snprintf(path, sizeof(path), "/lightcone.v1.%s%s", service, call->method);
    const struct proto_method *method = proto_method_find(path);
    ASSERT(method != NULL);
    return method;
}

static bool lc_is_repeatable(const struct lc_admin_call *call) {
    return call->may_repeat || proto_method_may_resend(lc_method_of(call), call->request);
}

// Changes carry no id, and even a node's own UNAVAILABLE may follow one that was applied.
static bool lc_may_resend(const struct lc_admin_call *call, enum status st) {
    return st == STATUS_UNAVAILABLE && lc_is_repeatable(call);
}

static bool lc_is_replaced(struct lc_node *node) {
    (void)pthread_mutex_lock(&node->client->mu);
    const bool is_replaced = lc__standby_replaces(node);
    (void)pthread_mutex_unlock(&node->client->mu);
    return is_replaced;
}

// Checks a node before a change is sent to it. Returns false if another should get the change.
static bool lc_check(struct lc_node *node, uint64_t until_ns) {
    const struct lc_blocking check = {.link = node->link,
                                      .node = node,
                                      .path = "/grpc.health.v1.Health/Check",
                                      .deadline_ns = until_ns};
    grpc_byte_buffer *response = NULL;
    const enum status st = lc__blocking_call(&check, &response, NULL);
    if (st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED) { return false; }
    lc__link_checked(node->link, lc__is_serving(response));
    grpc_byte_buffer_destroy(response);
    return !lc_is_replaced(node);
}

// Returns the end of the search for a better node than one that is not serving.
static uint64_t lc_share_end_ns(uint64_t until_ns) {
    const uint64_t now_ns = lc__now_ns();
    if (now_ns >= until_ns) { return until_ns; }
    const uint64_t share_ns = (until_ns - now_ns) / LC_CONNECT_SHARE;
    return now_ns + (share_ns < LC_STANDBY_WAIT_MS * LC_MS ? share_ns : LC_STANDBY_WAIT_MS * LC_MS);
}

uint32_t lc__first_serving(struct lc_link *const *links, uint32_t count, uint64_t until_ns) {
    ASSERT(count <= LC_TARGETS_MAX);
    const uint32_t first = lc_first_ready(links, count, until_ns);
    if (first == count) { return first; }
    for (;;) {
        struct lc_link *silent[LC_TARGETS_MAX];
        uint32_t left = 0;
        for (uint32_t i = 0; i < count; i++) {
            const enum lc_health health = lc__link_health(links[i]);
            if (health == LC_SERVING) { return i; }
            if (health == LC_SILENT) { silent[left++] = links[i]; }
        }
        if (lc_first_ready(silent, left, lc_share_end_ns(until_ns)) == left) { return first; }
    }
}

// The call's path is filled in here.
static enum status lc_admin_at(struct lc_blocking *blocking, const struct lc_admin_call *call,
                               ProtobufCMessage **out_response, struct err *err) {
    const struct proto_method *method = lc_method_of(call);
    blocking->path = method->path;
    blocking->admin = *call;
    blocking->is_change = !lc_is_repeatable(call);
    grpc_byte_buffer *response = NULL;
    enum status st = lc__blocking_call(blocking, &response, err);
    if (st != STATUS_OK) { return st; }
    grpc_slice flat = lc__flat(response);
    *out_response = protobuf_c_message_unpack(proto_method_types(method)->output, NULL,
                                              GRPC_SLICE_LENGTH(flat), GRPC_SLICE_START_PTR(flat));
    grpc_slice_unref(flat);
    grpc_byte_buffer_destroy(response);
    if (*out_response == NULL) {
        return err_set(err, STATUS_CORRUPT, "cannot decode the response to %s", call->method);
    }
    return STATUS_OK;
}

// Returns 0 if the request has no keyspace ID, or is for a specific node.
static uint32_t lc_keyspace_of(const struct lc_admin_call *call) {
    if (call->node != 0) { return 0; }
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(call->request->descriptor, "keyspace_id");
    uint32_t id = 0;
    if (field != NULL) { memcpy(&id, (const char *)call->request + field->offset, sizeof(id)); }
    return id;
}

// The nodes to try, in order: those that are connected first, since waiting for one that hangs
// takes a part of the time. Nodes live as long as the client.
static uint32_t lc_admin_nodes(struct lc_client *self, const struct lc_admin_call *call,
                               struct lc_node *out[LC_NODES_MAX]) {
    struct lc_node *others[LC_NODES_MAX];
    uint32_t count = 0;
    uint32_t other_count = 0;
    (void)pthread_mutex_lock(&self->mu);
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct lc_node *node = self->nodes[i];
        if (call->node != 0 && node->id != call->node) { continue; }
        if (!node->liveness.frozen && !lc__standby_replaces(node) &&
            lc__link_state(node->link, false) == GRPC_CHANNEL_READY) {
            out[count++] = node;
        } else {
            others[other_count++] = node;
        }
    }
    for (uint32_t i = 0; i < other_count; i++) {
        out[count++] = others[i];
    }
    struct lc_node *first = count > 0 ? lc__standby_for(out[0], call->keyspace) : NULL;
    (void)pthread_mutex_unlock(&self->mu);
    for (uint32_t i = count; i > 1; i--) {
        if (out[i - 1] != first) { continue; }
        out[i - 1] = out[i - 2];
        out[i - 2] = first;
    }
    return count;
}

static struct slice lc_pack(const ProtobufCMessage *message, uint8_t **out_memory) {
    size_t size = protobuf_c_message_get_packed_size(message);
    *out_memory = mem_alloc(size + 1);
    (void)protobuf_c_message_pack(message, *out_memory);
    return slice_make(*out_memory, size);
}

// Returns st, unless TLS or another cluster is why none of the links is connected.
static enum status lc_unreached(struct lc_link *const *links, uint32_t count, enum status st,
                                struct err *err) {
    struct err refusal = {0};
    if (!lc__links_refusal(links, count, &refusal)) { return st; }
    return err_set(err, refusal.status, "%s", refusal.message);
}

// An advertised address does not count: behind a tunnel, it may always have led elsewhere.
static bool lc_is_given_address_foreign(struct lc_client *self) {
    bool found = false;
    (void)pthread_mutex_lock(&self->mu);
    for (uint32_t i = 0; i < self->node_count && !found; i++) {
        found = self->nodes[i]->named && lc__link_is_foreign(self->nodes[i]->link);
    }
    (void)pthread_mutex_unlock(&self->mu);
    return found;
}

// Fills in the link, node and deadline of `base` for each node that it tries.
static enum status lc_call_nodes(struct lc_client *self, const struct lc_blocking *base,
                                 ProtobufCMessage **out_response, struct err *err) {
    const struct lc_admin_call *call = &base->admin;
    ASSERT(!lc__is_own_thread(self));
    struct lc_node *nodes[LC_NODES_MAX + 1];
    const uint32_t listed = lc_admin_nodes(self, call, nodes);
    uint32_t count = listed;
    const uint32_t timeout_ms = call->timeout_ms;
    uint64_t until_ns = lc__now_ns() + timeout_ms * LC_MS;
    enum status st = err_set(err, STATUS_UNAVAILABLE, "no node can be reached");
    if (call->node != 0) { st = err_set(err, st, "node %u is not responding", call->node); }
    if (count == 0) { st = err_set(err, STATUS_NOT_FOUND, "unknown node %u", call->node); }
    const bool repeatable = lc_is_repeatable(call);
    struct lc_link *links[LC_NODES_MAX + 1];
    uint32_t failed = 0;
    for (uint32_t i = 0; i < count && (repeatable || lc__now_ns() < until_ns); i++) {
        const uint64_t connect_ns = lc__now_ns() + timeout_ms * LC_MS / LC_CONNECT_SHARE;
        const bool has_next = i + 1 < count;
        const bool may_move = has_next && call->node == 0;
        // Waits for the connection: a change that is not sent need not be feared.
        if ((has_next && lc__failover_connect(nodes[i], lc__now_ns(), connect_ns) != LC_READY) ||
            lc__link_wait(nodes[i]->link, connect_ns) != LC_READY) {
            links[failed++] = nodes[i]->link;
            continue;
        }
        // A greeting can only rule an address out: a proxy may send the next call to another node.
        const uint32_t greeted = lc__link_node(nodes[i]->link);
        if (call->node != 0 && greeted != 0 && greeted != call->node) {
            return err_set(err, STATUS_UNAVAILABLE,
                           "the address that node %u advertises leads to node %u", call->node,
                           greeted);
        }
        // The connection may be older than a freeze.
        if (!may_move || repeatable || lc_check(nodes[i], until_ns)) {
            struct lc_blocking blocking = *base;
            blocking.link = nodes[i]->link;
            blocking.node = repeatable && may_move ? nodes[i] : NULL;
            blocking.deadline_ns = until_ns;
            const uint64_t sent_ns = lc__now_ns();
            st = lc_admin_at(&blocking, call, out_response, err);
            if ((st == STATUS_DEADLINE_EXCEEDED || st == STATUS_UNAVAILABLE) &&
                lc__now_ns() - sent_ns > timeout_ms * LC_MS / 2) {
                lc__standby_timed_out(nodes[i], call->keyspace);
            }
            if (!lc_may_resend(call, st)) { break; }
        }
        // The nodes that seem to serve may be on the far side of a partition.
        if (may_move && count == listed && lc_is_replaced(nodes[i])) { nodes[count++] = nodes[i]; }
    }
    if (failed < count) { return st; }
    if (call->out_reason != NULL && lc_is_given_address_foreign(self)) {
        (void)snprintf(call->out_reason, LC_REASON_SIZE, PROTO_REASON_WRONG_CLUSTER);
    }
    return lc_unreached(links, count, st, err);
}

enum status lc__call_packed(struct lc_client *self, const struct lc_admin_call *call,
                            struct slice request, ProtobufCMessage **out_response,
                            struct err *err) {
    char reason[LC_REASON_SIZE] = "";
    struct lc_error error = {0};
    struct lc_blocking base = {
        .request = request, .admin = *call, .out_certificate = &error.certificate};
    struct lc_admin_call *attempt = &base.admin;
    if (attempt->out_reason == NULL) { attempt->out_reason = reason; }
    if (attempt->timeout_ms == 0) { attempt->timeout_ms = self->timeout_ms; }
    const uint64_t until_ns = lc__now_ns() + attempt->timeout_ms * LC_MS;
    for (;;) {
        error.certificate = 0;
        const enum status st = error.status = lc_call_nodes(self, &base, out_response, err);
        const bool is_limited =
            st == STATUS_OVERLOADED && strcmp(attempt->out_reason, PROTO_REASON_RATE_LIMITED) == 0;
        if (!is_limited && lc__stale_review(self, error).status == st) { return st; }
        const uint64_t pause_ns = is_limited ? LC_RATE_PAUSE_MS * LC_MS : 0;
        const uint64_t retry_ns = lc__now_ns() + pause_ns;
        // A retry just before the deadline could time out, which would hide the cause.
        if (retry_ns + (is_limited ? LC_RATE_ATTEMPT_MS_MIN : 1) * LC_MS > until_ns) { return st; }
        system_sleep_ns(pause_ns);
        attempt->timeout_ms = (uint32_t)((until_ns - retry_ns) / LC_MS);
    }
}

// The map lists no nodes for a user without grants, so a node that seems unknown may be hidden.
static enum status lc_explain_unknown_node(struct lc_client *self, const struct lc_admin_call *call,
                                           struct err *err) {
    struct lc_node *nodes[LC_NODES_MAX];
    if (call->node == 0 || lc_admin_nodes(self, call, nodes) > 0) { return STATUS_NOT_FOUND; }
    const Lightcone__V1__NodeListRequest request = LIGHTCONE__V1__NODE_LIST_REQUEST__INIT;
    const struct lc_admin_call list = {"NodeList", .request = &request.base,
                                       .timeout_ms = call->timeout_ms};
    ProtobufCMessage *response = NULL;
    struct err refusal = {0};
    const enum status st = lc__call_packed(self, &list, SLICE_EMPTY, &response, &refusal);
    if (st == STATUS_OK) { protobuf_c_message_free_unpacked(response, NULL); }
    return st == STATUS_PERMISSION_DENIED ? err_set(err, st, "%s", refusal.message)
                                          : STATUS_NOT_FOUND;
}

enum status lc_admin(struct lc_client *self, const struct lc_admin_call *call,
                     ProtobufCMessage **out_response, struct err *err) {
    uint8_t *memory = NULL;
    const struct slice request = lc_pack(call->request, &memory);
    struct lc_admin_call routed = *call;
    routed.keyspace = lc_keyspace_of(call);
    const enum status st = lc__call_packed(self, &routed, request, out_response, err);
    mem_free(memory);
    return st == STATUS_NOT_FOUND ? lc_explain_unknown_node(self, call, err) : st;
}

enum status lc_outbox_show(struct lc_client *self, const Lightcone__V1__OutboxShowRequest *request,
                           Lightcone__V1__OutboxShowResponse **out_response, struct err *err) {
    const struct lc_admin_call call = {"Outbox/Show", .request = &request->base};
    ProtobufCMessage *response = NULL;
    const enum status st = lc_admin(self, &call, &response, err);
    if (st == STATUS_OK) { *out_response = (void *)response; }
    return st;
}

// The addresses of a call without a client.
struct lc_targets {
    struct lc_credentials credentials;
    const char *addresses[LC_TARGETS_MAX];
    struct lc_link *links[LC_TARGETS_MAX];
    uint32_t count;
    bool is_resolved;  // or is not to be
};

// Adds a link for each address of each name.
static void lc_targets_resolve(struct lc_targets *self, uint64_t until_ns) {
    struct lc_lookup *lookups[LC_TARGETS_MAX];
    const uint32_t count = self->count;
    self->is_resolved = true;
    for (uint32_t i = 0; i < count; i++) {
        lookups[i] = lc__is_name(self->addresses[i]) ? lc__lookup_start(self->addresses[i]) : NULL;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct lc_addresses *found = NULL;
        while (lookups[i] != NULL && (found = lc__lookup_result(lookups[i])) == NULL &&
               lc__now_ns() < until_ns) {
            system_sleep_ns(LC_MS);
        }
        for (uint32_t k = 0; found != NULL && k < found->count && self->count < LC_TARGETS_MAX;
             k++) {
            self->addresses[self->count] = self->addresses[i];
            self->links[self->count++] = lc__link_create(found->items[k], &self->credentials);
        }
        lc__lookup_release(lookups[i]);
    }
}

// These calls are about one node's own copy, and are needed just when that node does not serve.
static bool lc_is_for_a_survivor(const struct lc_admin_call *call) {
    const ProtobufCMessageDescriptor *type = call->request->descriptor;
    return type == &lightcone__v1__node_rescue_request__descriptor ||
           type == &lightcone__v1__cluster_unsafe_recover_request__descriptor;
}

// Returns the place of the best address, or `count`.
static uint32_t lc_targets_choose(struct lc_targets *self, const struct lc_admin_call *call,
                                  uint64_t until_ns) {
    if (lc_is_for_a_survivor(call)) { return lc_first_ready(self->links, self->count, until_ns); }
    const uint32_t best = lc__first_serving(self->links, self->count, until_ns);
    // If nothing connects, gRPC has already tried all addresses of a name.
    bool is_unfit = best < self->count && lc__link_health(self->links[best]) != LC_SERVING;
    for (uint32_t i = 0; best == self->count && i < self->count; i++) {
        is_unfit = is_unfit || lc__link_is_foreign(self->links[i]);
    }
    if (self->is_resolved || !is_unfit) { return best; }
    const uint32_t before = self->count;
    lc_targets_resolve(self, lc_share_end_ns(until_ns));
    return self->count == before ? best : lc__first_serving(self->links, self->count, until_ns);
}

static void lc_targets_remove(struct lc_targets *self, uint32_t at) {
    lc__link_destroy(self->links[at]);
    for (self->count--; at < self->count; at++) {
        self->links[at] = self->links[at + 1];
        self->addresses[at] = self->addresses[at + 1];
    }
}

static enum status lc_targets_call(struct lc_targets *self, const struct lc_admin_call *call,
                                   ProtobufCMessage **out_response, struct err *err) {
    uint8_t *memory = NULL;
    struct lc_blocking blocking = {
        .request = lc_pack(call->request, &memory),
        .deadline_ns = lc__now_ns() + (call->timeout_ms == 0 ? 10000 : call->timeout_ms) * LC_MS};
    enum status st = err_set(err, STATUS_UNAVAILABLE, "%s%s cannot be reached", self->addresses[0],
                             self->count > 1 ? " and the other addresses" : "");
    const uint32_t given = self->count;
    for (uint32_t i; (i = lc_targets_choose(self, call, blocking.deadline_ns)) < self->count;) {
        blocking.link = self->links[i];
        st = lc_admin_at(&blocking, call, out_response, err);
        if (st != STATUS_OK) { err_wrap(err, "%.100s", self->addresses[i]); }
        if (!lc_may_resend(call, st)) { break; }
        lc_targets_remove(self, i);
    }
    mem_free(memory);
    return blocking.link == NULL ? lc_unreached(self->links, given, st, err) : st;
}

static enum status lc_admin_without_client(struct lc_targets *self,
                                           const struct lc_admin_call *call,
                                           ProtobufCMessage **out_response, struct err *err) {
    enum status st = lc__credentials_init(&self->credentials, call->certs, NULL, err);
    if (st != STATUS_OK) {
        lc__credentials_deinit(&self->credentials);
        return st;
    }
    rpc_core_init();
    grpc_init();
    for (uint32_t i = 0; i < self->count; i++) {
        self->links[i] = lc__link_create(self->addresses[i], &self->credentials);
    }
    st = lc_targets_call(self, call, out_response, err);
    while (self->count > 0) {
        lc_targets_remove(self, self->count - 1);
    }
    lc__credentials_deinit(&self->credentials);
    grpc_shutdown();
    return st;
}

enum status lc_admin_first(const char *const *addresses, uint32_t count,
                           const struct lc_admin_call *call, ProtobufCMessage **out_response,
                           struct err *err) {
    ASSERT(count > 0 && count <= LC_ADDRESSES_MAX);
    struct lc_targets targets = {.count = count};
    memcpy(targets.addresses, addresses, count * sizeof(*addresses));
    return lc_admin_without_client(&targets, call, out_response, err);
}

enum status lc_admin_direct(const char *address, const struct lc_admin_call *call,
                            ProtobufCMessage **out_response, struct err *err) {
    struct lc_targets targets = {.addresses = {address}, .count = 1, .is_resolved = true};
    return lc_admin_without_client(&targets, call, out_response, err);
}

// --- Keyspaces ---

static uint32_t lc_keyspace_id(struct lc_client *self, const char *name) {
    uint32_t id = 0;
    (void)pthread_mutex_lock(&self->mu);
    for (uint32_t i = 0; i < self->keyspace_count && id == 0; i++) {
        if (strcmp(self->keyspaces[i].name, name) == 0) { id = self->keyspaces[i].id; }
    }
    (void)pthread_mutex_unlock(&self->mu);
    return id;
}

// A user's map lacks the keyspaces that the user has no grant for. A call that names the keyspace
// brings out the node's refusal.
static enum status lc_keyspace_check_grant(struct lc_client *self, const char *name,
                                           struct err *err) {
    if (self->credentials.dir[0] == '\0') { return STATUS_OK; }
    Lightcone__V1__TopicListRequest request = LIGHTCONE__V1__TOPIC_LIST_REQUEST__INIT;
    Lightcone__V1__TopicListResponse *response = NULL;
    char keyspace[LC_PATH_SIZE];  // Grants cover all homes, so a mistyped home is no refusal.
    (void)snprintf(keyspace, sizeof(keyspace), "%.*s", (int)strcspn(name, "@"), name);
    request.keyspace = keyspace;
    struct err refusal;
    const enum status st = lc_admin_topic_list(self, 0, &request, &response, &refusal);
    lightcone__v1__topic_list_response__free_unpacked(response, NULL);
    return lc__is_refusal(st) ? err_set(err, st, "%s", refusal.message) : STATUS_OK;
}

static enum status lc_keyspace_fetch(struct lc_client *self, const char *name, bool fresh,
                                     uint32_t *out_id, struct err *err) {
    Lightcone__V1__MapGetResponse *response = NULL;
    enum status st = lc__stale_get_map(self, fresh, &response, err);
    if (st != STATUS_OK) { return st; }
    for (size_t i = 0; i < response->n_keyspaces && *out_id == 0; i++) {
        if (strcmp(response->keyspaces[i]->name, name) == 0) {
            *out_id = response->keyspaces[i]->id;
        }
    }
    lc__home_named(self, *out_id, name);
    if (*out_id == 0) { st = lc__home_choose(self, name, response, out_id, err); }
    lightcone__v1__map_get_response__free_unpacked(response, NULL);
    // The rest of the new map comes by itself.
    (void)pthread_mutex_lock(&self->mu);
    self->map_wanted = true;
    (void)pthread_mutex_unlock(&self->mu);
    if (*out_id != 0 || st != STATUS_OK) { return st; }
    return err_set(err, STATUS_NOT_FOUND, "no keyspace '%s'", name);
}

enum status lc_keyspace(struct lc_client *self, const char *name, uint32_t *out_id,
                        struct err *err) {
    lc__stale_refresh_names(self);
    *out_id = lc_keyspace_id(self, name);
    lc__home_named(self, *out_id, name);
    if (*out_id == 0) { *out_id = lc__home_cached(self, name); }
    if (*out_id != 0) { return STATUS_OK; }
    enum status st = lc_keyspace_fetch(self, name, false, out_id, err);
    if (st != STATUS_NOT_FOUND) { return st; }
    st = lc_keyspace_fetch(self, name, true, out_id, err);
    if (st != STATUS_NOT_FOUND && st != STATUS_UNAVAILABLE) { return st; }
    const enum status refusal = lc_keyspace_check_grant(self, name, err);
    return refusal != STATUS_OK ? refusal : st;
}
