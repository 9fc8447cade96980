// SPDX-License-Identifier: Apache-2.0
// sink.h - the destinations of `outbox send` and `feed send`: a webhook, a file or Kafka.
// Invariants: a parcel is done only when its receiver has it durably, or has said so; each one ends
//             within about timeout_ms.
// Ownership:  the sender owns the parcels, and destroys a sink when all have ended.
// Thread:     the main thread.
// See:        api/tools/send/sink/README.md
#pragma once

#include "api/client/lightcone_stream.h"
#include "api/toolkit/base/cli.h"
#include "api/tools/send/sink/breaker.h"

#include <stdio.h>

// A delivery on its way.
struct parcel {
    struct lc_delivery *delivery;
    struct breaker_attempt attempt;  // the sink sets its result
    char reason[ERR_MESSAGE_SIZE];
    uint64_t renewed_ns;
    bool is_feed;        // the payload is complete, and needs no outbox metadata
    uint32_t partition;  // of Kafka, counted from 1; 0 = the key decides
    bool is_tombstone;   // for Kafka: the record has a null value
    bool goes_alone;     // for Kafka: the record shares no batch, so a rejection concerns only it
    bool may_be_too_large;  // set by a webhook: a smaller request might have succeeded
};

static inline void parcel_fail(struct parcel *self, enum breaker_result result,
                               const char *reason) {
    self->attempt.result = result;
    (void)snprintf(self->reason, sizeof(self->reason), "%s", reason);
}

enum { SINK_PARCELS_MAX = 4096, SINK_WAIT_MS = 2 };

struct sink {
    void (*start)(struct sink *self, struct parcel *parcel);
    // Works on the parcels that were started, if any, and waits up to SINK_WAIT_MS when none ends.
    void (*work)(struct sink *self);
    void (*destroy)(struct sink *self);
    // NULL unless the destination has partitions. It waits for the answer.
    enum status (*count_partitions)(struct sink *self, uint32_t *out_count, struct err *err);
    // NULL if write-only. Appends to `out` the last line, or record of the first partition, that
    // has the text, if it is near the end. IO: the sender is unable to read its destination.
    enum status (*find_last)(struct sink *self, struct slice text, struct buf *out,
                             struct err *err);
    bool takes_lines;  // a feed's payload must be JSON lines
};

struct sink_options {
    const char *target;   // URL, path, or BROKERS/TOPIC
    const char *secrets;  // the path of the secret, or of Kafka's settings; may be NULL
    const char
        *authorities;  // of a webhook: the path of certificates to trust; NULL = the system's
    uint32_t timeout_ms;
    struct cli *cli;      // for warnings that concern no single message
    const char *headers;  // of a webhook: the path of additional HTTP headers; may be NULL
    // For Kafka: once a parcel fails, so do the later ones of its partition that are under way.
    // This holds only after a delivery to that partition, and not for parcels that go alone.
    bool is_gapless;
};
// Each returns NULL with err for options that cannot work.
struct sink *sink_webhook(const struct sink_options *options, struct err *err);
struct sink *sink_file(const struct sink_options *options, struct err *err);
struct sink *sink_kafka(const struct sink_options *options, struct err *err);

// Opens the sink that the SINK_OPTIONS name.
NODISCARD enum cli_exit sink_open(struct cli *cli, bool is_gapless, struct sink **out);

#define SINK_OPTION(option, operand, text) \
    { .name = (option), .kind = ARGS_TEXT, .placeholder = (operand), .help = (text) }
#define SINK_OPTIONS                                                                               \
    SINK_OPTION("webhook", "URL",                                                                  \
                "POST to this URL; 2xx is an acknowledgment, and anything else is retried"),       \
        SINK_OPTION("secret-file", "FILE",                                                         \
                    "file containing the Standard Webhooks signing secret, in base64 with an "     \
                    "optional whsec_ prefix"),                                                     \
        SINK_OPTION("header-file", "FILE",                                                         \
                    "file of additional HTTP headers for the webhook, one NAME: VALUE per line"),  \
        SINK_OPTION("ca-file", "FILE",                                                             \
                    "CA certificates to trust for the webhook instead of the system trust store"), \
        SINK_OPTION("file", "PATH", "append JSON lines to this file and sync them to disk"),       \
        SINK_OPTION("kafka", "BROKERS/TOPIC", "produce to this Kafka topic, partitioned by key"),  \
        SINK_OPTION("kafka-config", "FILE",                                                        \
                    "file of librdkafka settings, one NAME=VALUE per line")
