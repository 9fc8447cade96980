// SPDX-License-Identifier: Apache-2.0
// sink.h - where `outbox send` takes effects: a webhook, a file, Kafka.
// Invariants: a parcel is done only when its receiver has it durably, or has said so; each one ends
//             within about timeout_ms.
// Ownership:  the sender owns the parcels, and destroys a sink when all have ended.
// Thread:     the main thread.
// See:        api/cli/sink/README.md
#pragma once

#include "api/client/lightcone_stream.h"

#include <stdio.h>

// A delivery on its way.
struct parcel {
    struct lc_delivery *delivery;
    enum lc_answer_kind outcome;  // LC_WORKING until it has ended
    uint32_t later_ms;
    bool receiver_down;  // any other effect would have failed as well
    char reason[ERR_MESSAGE_SIZE];
    uint64_t begun_ns;
    uint64_t renewed_ns;
};

static inline void parcel_fail(struct parcel *self, enum lc_answer_kind outcome,
                               const char *reason) {
    self->outcome = outcome;
    self->receiver_down = outcome == LC_LATER;
    (void)snprintf(self->reason, sizeof(self->reason), "%s", reason);
}

enum { SINK_PARCELS_MAX = 4096, SINK_WAIT_MS = 2 };

struct sink {
    void (*start)(struct sink *self, struct parcel *parcel);
    // Works on the parcels that were started, and waits up to SINK_WAIT_MS when none ends.
    void (*work)(struct sink *self);
    void (*destroy)(struct sink *self);
};

struct sink_options {
    const char *target;   // URL, path, or BROKERS/TOPIC
    const char *secrets;  // the path of the secret, or of Kafka's settings; may be NULL
    const char
        *authorities;  // of a webhook: the path of certificates to trust; NULL = the system's
    uint32_t timeout_ms;
};
// Each returns NULL with err for options that cannot work.
struct sink *sink_webhook(const struct sink_options *options, struct err *err);
struct sink *sink_file(const struct sink_options *options, struct err *err);
struct sink *sink_kafka(const struct sink_options *options, struct err *err);
