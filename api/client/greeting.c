// SPDX-License-Identifier: Apache-2.0
// Hello identifies the node. Its response also carries an epoch, which proves that the cluster is
// recent enough for this client. Only a client that still has no epoch asks for the node's release:
//
//   Hello --no epoch--> ClusterStatus
#include "api/client/client_internal.h"
#include "api/client/link.h"
#include "api/proto/lightcone.fields.h"
#include "api/proto/lightcone.pb-c.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"

#include <string.h>

#define RELEASE_REMEDY                                                                          \
    ", but this client needs 0.5 or later; upgrade the cluster, or use a client of the node's " \
    "release"

enum step { HELLO, RELEASE };
static const uint64_t TIMEOUT_NS = UINT64_C(30000000000);
// A node that is not serving may be stuck in its startup, and must remain open to inspection.
static const uint64_t STARTUP_TIMEOUT_NS = UINT64_C(1000000000);
static const uint64_t SOON_NS = UINT64_C(100000000);
static const uint64_t REJECTED_NS = UINT64_C(1000000000);  // a proxy may choose another node

static void start(struct lc_greeting *self, enum step step, grpc_channel *channel,
                  struct lc_credentials *credentials, bool sends_token) {
    static const char *const paths[] = {
        [HELLO] = "/lightcone.v1.Data/Hello", [RELEASE] = "/lightcone.v1.Admin/ClusterStatus"};
    const uint64_t timeout_ns = step == HELLO || self->serving ? TIMEOUT_NS : STARTUP_TIMEOUT_NS;
    self->step = step;
    self->cq = grpc_completion_queue_create_for_pluck(NULL);
    self->out = lc__byte_buffer(SLICE_EMPTY);
    self->call = grpc_channel_create_call(channel, NULL, 0, self->cq,
                                          grpc_slice_from_static_string(paths[step]), NULL,
                                          lc__timespec(lc__now_ns() + timeout_ns), NULL);
    if (sends_token) { (void)lc__credentials_attach_token(credentials, self->call); }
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

static enum lc_verdict reject_foreign(struct lc_greeting *self, const char *why) {
    (void)err_set(&self->refusal, STATUS_UNAVAILABLE, "%s", why);
    return LC_VERDICT_FOREIGN;
}

// Returns LC_VERDICT_PENDING if the release must be checked.
static enum lc_verdict evaluate_hello(struct lc_greeting *self,
                                      struct lc_credentials *credentials) {
    struct proto_fields fields = {0};
    grpc_slice flat = lc__flat(self->in);
    const bool decoded = proto_fields_of(lc__slice(&flat), &fields);
    const bool admitted = decoded && lc__cluster_admits(credentials->cluster,
                                                        fields.bytes[PB_HELLO_RESPONSE_CLUSTER_ID]);
    grpc_slice_unref(flat);
    if (!decoded) { return LC_VERDICT_FAILED; }
    if (!admitted) { return reject_foreign(self, LC_FOREIGN); }
    self->node = (uint32_t)fields.values[PB_HELLO_RESPONSE_NODE];
    self->serving = fields.values[PB_HELLO_RESPONSE_SERVING] != 0;
    lc__epoch_learn(&self->ending);
    return credentials->epoch != 0 ? LC_VERDICT_OURS : LC_VERDICT_PENDING;
}

// A node of 0.5 that is not serving may have an incomplete catalog, and thus too low a version. A
// later release enforces the version itself.
static enum lc_verdict evaluate_release(struct lc_greeting *self) {
    grpc_slice flat = lc__flat(self->in);
    Lightcone__V1__ClusterStatusResponse *status = lightcone__v1__cluster_status_response__unpack(
        NULL, GRPC_SLICE_LENGTH(flat), GRPC_SLICE_START_PTR(flat));
    grpc_slice_unref(flat);
    if (status == NULL) { return LC_VERDICT_FAILED; }
    enum status st = STATUS_OK;
    if (strcmp(status->version, "0.4") == 0) {
        st = err_set(&self->refusal, STATUS_NOT_SUPPORTED,
                     "the node runs release 0.4" RELEASE_REMEDY);
    } else if (strcmp(status->version, "0.5") == 0 && self->serving &&
               status->cluster_version < CLUSTER_VERSION_MIN) {
        st = err_set(&self->refusal, STATUS_NOT_SUPPORTED,
                     "the node runs release 0.5 at cluster version %u, but this client needs "
                     "version %d; run `lightcone cluster upgrade` with the CLI of 0.5",
                     status->cluster_version, CLUSTER_VERSION_MIN);
    }
    lightcone__v1__cluster_status_response__free_unpacked(status, NULL);
    return st == STATUS_OK ? LC_VERDICT_OURS : LC_VERDICT_UNSUPPORTED;
}

static enum lc_verdict evaluate_error(struct lc_greeting *self) {
    struct lc_error error;
    lc__error_of_call(&self->ending, &error);
    if (slice_equal(error.reason, SLICE_LITERAL(PROTO_REASON_WRONG_CLUSTER))) {
        const bool was_reset = slice_equal(error.field, SLICE_LITERAL(PROTO_EPOCH_KEY));
        return reject_foreign(self, was_reset ? PROTO_RESET_MESSAGE : LC_FOREIGN);
    }
    if (error.status == STATUS_NOT_SUPPORTED) {
        (void)err_set(
            &self->refusal, STATUS_NOT_SUPPORTED,
            "the server is not a Lightcone node, or runs release 0.3 or earlier" RELEASE_REMEDY);
        return LC_VERDICT_UNSUPPORTED;
    }
    const bool may_pass = lc__was_told(&self->ending) ? error.status == STATUS_OVERLOADED
                                                      : lc__error_may_retry(&error);
    if (error.status == STATUS_OK || (may_pass && !error.has_action)) { return LC_VERDICT_FAILED; }
    // The node checks each call itself, has not joined, or refuses this user. Calls must reach it,
    // to initialize it or to learn why it refuses them.
    self->again_ns = lc__now_ns() + SOON_NS;
    return LC_VERDICT_OURS;
}

static enum lc_verdict evaluate(struct lc_greeting *self, struct lc_credentials *credentials) {
    const bool answered = self->ending.code == GRPC_STATUS_OK && self->in != NULL;
    if (self->step == RELEASE) { return answered ? evaluate_release(self) : LC_VERDICT_OURS; }
    return answered ? evaluate_hello(self, credentials) : evaluate_error(self);
}

bool lc__greeting_rejects(const struct lc_greeting *self) {
    return self->verdict == LC_VERDICT_FOREIGN || self->verdict == LC_VERDICT_UNSUPPORTED;
}

bool lc__greeting_poll(struct lc_greeting *self, grpc_channel *channel,
                       struct lc_credentials *credentials, bool sends_token) {
    if (self->call == NULL) {
        if (self->again_ns == UINT64_MAX || lc__now_ns() < self->again_ns) { return false; }
        // A rejected node stays rejected while it is asked again.
        const bool rejected = lc__greeting_rejects(self);
        *self = (struct lc_greeting){.verdict = rejected ? self->verdict : LC_VERDICT_PENDING,
                                     .refusal = self->refusal,
                                     .began_ns = lc__now_ns(),
                                     .again_ns = UINT64_MAX};
        start(self, HELLO, channel, credentials, sends_token);
    }
    if (!has_ended(self, 0)) { return false; }
    const enum lc_verdict verdict = evaluate(self, credentials);
    release(self);
    if (verdict == LC_VERDICT_PENDING) {
        start(self, RELEASE, channel, credentials, sends_token);
        return false;
    }
    self->verdict = verdict;
    if (verdict != LC_VERDICT_OURS) {
        self->again_ns = lc__now_ns() + (lc__greeting_rejects(self) ? REJECTED_NS : SOON_NS);
    }
    return true;
}
