// SPDX-License-Identifier: Apache-2.0
// A node that implements Hello also checks the cluster of every call. Releases up to 0.3 do
// neither, so there the greeting is the only check, and takes three calls:
//
//   Hello --UNIMPLEMENTED--> MapGet, for the cluster ID --> Health/Check
#include "api/client/client_internal.h"
#include "api/client/link.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/assert.h"

enum step { HELLO, MAP, HEALTH };
static const uint64_t TIMEOUT_NS = UINT64_C(30000000000);
static const uint64_t SOON_NS = UINT64_C(100000000);
static const uint64_t FOREIGN_NS = UINT64_C(1000000000);  // a proxy may choose another node

static void start(struct lc_greeting *self, enum step step, grpc_channel *channel,
                  struct lc_credentials *credentials) {
    static const char *const paths[] = {[HELLO] = "/lightcone.v1.Data/Hello",
                                        [MAP] = "/lightcone.v1.Admin/MapGet",
                                        [HEALTH] = "/grpc.health.v1.Health/Check"};
    // MapGetRequest{since_version: 2^63 - 1}, which leaves out the shards.
    const struct slice no_shards = SLICE_LITERAL("\x08\xff\xff\xff\xff\xff\xff\xff\xff\x7f");
    self->step = step;
    self->cq = grpc_completion_queue_create_for_pluck(NULL);
    self->out = lc__byte_buffer(step == MAP ? no_shards : SLICE_EMPTY);
    self->call = grpc_channel_create_call(channel, NULL, 0, self->cq,
                                          grpc_slice_from_static_string(paths[step]), NULL,
                                          lc__timespec(lc__now_ns() + TIMEOUT_NS), NULL);
    lc__cluster_open(credentials, &self->ending);
    const grpc_call_error error =
        grpc_call_start_batch(self->call, LC_UNARY_OPS(self), LC_UNARY_OP_COUNT, self, NULL);
    ASSERT(error == GRPC_CALL_OK);
}

static bool has_ended(struct lc_greeting *self, uint64_t until_ns) {
    return grpc_completion_queue_pluck(self->cq, self, lc__timespec(until_ns), NULL).type ==
           GRPC_OP_COMPLETE;
}

static void release(struct lc_greeting *self) {
    grpc_byte_buffer_destroy(self->out);
    grpc_byte_buffer_destroy(self->in);
    lc__ending_clear(&self->ending);
    grpc_call_unref(self->call);
    grpc_completion_queue_shutdown(self->cq);
    grpc_completion_queue_destroy(self->cq);
    self->call = NULL;
    self->in = NULL;
}

void lc__greeting_reset(struct lc_greeting *self) {
    if (self->call != NULL) {
        (void)grpc_call_cancel(self->call, NULL);
        (void)has_ended(self, UINT64_MAX);
        release(self);
    }
    *self = (struct lc_greeting){.verdict = LC_VERDICT_PENDING};
}

bool lc__is_serving(grpc_byte_buffer *response) {
    if (response == NULL) { return false; }
    grpc_slice flat = lc__flat(response);
    const bool serving = slice_equal(lc__slice(&flat), SLICE_LITERAL("\x08\x01"));
    grpc_slice_unref(flat);
    return serving;
}

// Each of these returns LC_VERDICT_PENDING if the next step is needed.

static enum lc_verdict evaluate_response(struct lc_greeting *self, struct lc_cluster *cluster) {
    struct proto_fields fields = {0};
    grpc_slice flat = lc__flat(self->in);
    const bool decoded = proto_fields_of(lc__slice(&flat), &fields);
    const bool admitted =
        decoded && lc__cluster_admits(
                       cluster, fields.bytes[self->step == HELLO ? PB_HELLO_RESPONSE_CLUSTER_ID
                                                                 : PB_MAP_GET_RESPONSE_CLUSTER_ID]);
    grpc_slice_unref(flat);
    if (!admitted) { return decoded ? LC_VERDICT_FOREIGN : LC_VERDICT_FAILED; }
    if (self->step == MAP) { return LC_VERDICT_PENDING; }
    self->node = (uint32_t)fields.values[PB_HELLO_RESPONSE_NODE];
    self->serving = fields.values[PB_HELLO_RESPONSE_SERVING] != 0;
    return LC_VERDICT_OURS;
}

static enum lc_verdict evaluate_error(struct lc_greeting *self) {
    struct lc_error error;
    lc__error_of_call(&self->ending, &error);
    if (slice_equal(error.reason, SLICE_LITERAL(PROTO_REASON_WRONG_CLUSTER))) {
        self->was_reset = slice_equal(error.field, SLICE_LITERAL(PROTO_EPOCH_KEY));
        return LC_VERDICT_FOREIGN;
    }
    if (self->step == HELLO && error.status == STATUS_NOT_SUPPORTED) { return LC_VERDICT_PENDING; }
    const bool may_pass = lc__was_told(&self->ending) ? error.status == STATUS_OVERLOADED
                                                      : lc__error_may_retry(&error);
    if (error.status == STATUS_OK || (may_pass && !error.has_action)) { return LC_VERDICT_FAILED; }
    // The node checks each call itself, has not joined, or refuses this user. Calls must reach it,
    // to initialize it or to learn why it refuses them.
    self->again_ns = lc__now_ns() + SOON_NS;
    return LC_VERDICT_OURS;
}

static enum lc_verdict evaluate(struct lc_greeting *self, struct lc_cluster *cluster) {
    if (self->step == HEALTH) {
        self->serving = lc__is_serving(self->in);
        return LC_VERDICT_OURS;
    }
    const bool answered = self->ending.code == GRPC_STATUS_OK && self->in != NULL;
    return answered ? evaluate_response(self, cluster) : evaluate_error(self);
}

bool lc__greeting_poll(struct lc_greeting *self, grpc_channel *channel,
                       struct lc_credentials *credentials) {
    if (self->call == NULL) {
        if (self->again_ns == UINT64_MAX || lc__now_ns() < self->again_ns) { return false; }
        // A known stranger is passed over while it is asked again.
        const bool foreign = self->verdict == LC_VERDICT_FOREIGN;
        *self = (struct lc_greeting){.verdict = foreign ? LC_VERDICT_FOREIGN : LC_VERDICT_PENDING,
                                     .was_reset = foreign && self->was_reset,
                                     .began_ns = lc__now_ns(),
                                     .again_ns = UINT64_MAX};
        start(self, HELLO, channel, credentials);
    }
    if (!has_ended(self, 0)) { return false; }
    const enum lc_verdict verdict = evaluate(self, credentials->cluster);
    release(self);
    if (verdict == LC_VERDICT_PENDING) {
        start(self, self->step == HELLO ? MAP : HEALTH, channel, credentials);
        return false;
    }
    if (verdict != LC_VERDICT_OURS) {
        self->again_ns = lc__now_ns() + (verdict == LC_VERDICT_FOREIGN ? FOREIGN_NS : SOON_NS);
    }
    self->verdict = verdict;
    return true;
}
