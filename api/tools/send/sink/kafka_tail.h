// SPDX-License-Identifier: Apache-2.0
// kafka_tail.h - searches the end of a Kafka topic's first partition, without a consumer group.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        api/tools/send/sink/README.md
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <librdkafka/rdkafka.h>

struct kafka_tail {
    const rd_kafka_conf_t *settings;  // the producer's
    const char *topic;
    uint32_t timeout_ms;  // for each record
};

// As `find_last` in struct sink.
NODISCARD enum status kafka_tail_find(const struct kafka_tail *self, struct slice text,
                                      struct buf *out, struct err *err);
