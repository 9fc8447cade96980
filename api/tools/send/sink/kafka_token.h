// SPDX-License-Identifier: Apache-2.0
// kafka_token.h - OAuth tokens for Kafka, from the program that `token_process` names.
// Invariants: no message shows anything that the program has printed.
// Thread:     the one that polls the producer.
// See:        docs/how-to/outbox-senders.md "Kafka"; tests/cluster/streams/kafka_login_test.py
#pragma once

#include <librdkafka/rdkafka.h>

// Runs the command, and gives the producer the token. A failure reaches the producer's error
// callback, and librdkafka asks again after 10 s.
void kafka_token_refresh(rd_kafka_t *producer, const char *command);
