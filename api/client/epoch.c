// SPDX-License-Identifier: Apache-2.0
#include "api/client/epoch.h"

#include "api/client/client_internal.h"

#include <stdlib.h>
#include <string.h>

enum { DIGITS = 16 };
static const uint64_t REFRESH_NS = UINT64_C(5000000000);

grpc_metadata lc__epoch_header(uint64_t epoch) {
    _Static_assert(DIGITS <= GRPC_SLICE_INLINED_SIZE, "the slice needs no unref");
    char digits[DIGITS];
    for (uint32_t i = DIGITS; i > 0; i--, epoch >>= 4) {
        digits[i - 1] = "0123456789abcdef"[epoch & 15];
    }
    return (grpc_metadata){.key = grpc_slice_from_static_string(PROTO_EPOCH_KEY),
                           .value = grpc_slice_from_copied_buffer(digits, DIGITS)};
}

void lc__epoch_learn(const struct lc_ending *ending) {
    for (size_t i = 0; ending->epoch != NULL && i < ending->initial.count; i++) {
        const grpc_metadata *header = &ending->initial.metadata[i];
        const struct slice value = lc__slice(&header->value);
        if (grpc_slice_str_cmp(header->key, PROTO_EPOCH_KEY) != 0 || value.size != DIGITS) {
            continue;
        }
        char digits[DIGITS + 1] = "";
        memcpy(digits, value.data, DIGITS);
        const uint64_t epoch = strtoull(digits, NULL, 16);
        uint64_t known = *ending->epoch;
        while (known < epoch && !atomic_compare_exchange_weak(ending->epoch, &known, epoch)) {}
    }
}

void lc__epoch_refresh(struct lc_node *node) {
    struct lc_client *self = node->client;
    const uint64_t now_ns = lc__now_ns();
    if (now_ns < self->epoch_due_ns) { return; }
    const bool is_first = self->epoch_due_ns == 0;
    self->epoch_due_ns = now_ns + REFRESH_NS;
    if (!is_first) { lc__health_ask(node, now_ns); }
}

uint64_t lc_client_epoch(struct lc_client *self) {
    return self->credentials.epoch;
}

enum status lc_client_check_epoch(struct lc_client *self, uint64_t epoch, struct err *err) {
    if (epoch == 0) { return STATUS_OK; }
    Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    request.since_version = INT64_MAX;
    char reason[LC_REASON_SIZE] = "";
    const struct lc_admin_call call = {"MapGet", &request.base, .out_reason = reason,
                                       .epoch = epoch};
    ProtobufCMessage *response = NULL;
    struct err cause = {0};
    const enum status st = lc_admin(self, &call, &response, &cause);
    protobuf_c_message_free_unpacked(response, NULL);
    if (st == STATUS_OK) { return st; }
    const bool is_refused = strcmp(reason, PROTO_REASON_WRONG_CLUSTER) == 0;
    return err_set(err, is_refused ? STATUS_WRONG_CLUSTER : st, "%s", cause.message);
}
