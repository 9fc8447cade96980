// SPDX-License-Identifier: Apache-2.0
// job_fields.h - the optional fields of JobSpec. The node's checks, the options of `job create`,
//                the job's command line and its JSON all come from this list.
// Invariants: the JSON has this order, so append only.
// See:        api/tools/job/README.md; tests/unit/api/cli/commands_test.c
#pragma once

// X(field, option, type, kinds, help, further members of struct proto_job_field)
// The type SHARED means that `job create` has the option as a global one, or with the key range.
#define PROTO_JOB_FIELDS(X)                                                                        \
    X(interval_ms, "interval", DURATION, STORES, "how often to save changes, from 1s to 2m", )     \
    X(keep_ms, "keep", DURATION, BACKUP,                                                           \
      "how far back any instant stays restorable (default: forever)", )                            \
    X(rate, "rate", RATE, BACKUP, "limit per second for base backups (default: 64MB)", )           \
    X(accept_gap, "accept-gap", FLAG, LEDGER,                                                      \
      "if changes may be missing, record a gap and continue", )                                    \
    X(topic, "topic", TOPIC, OUTBOX, "the topic to deliver", .is_required = true,                  \
      .is_withheld = true)                                                                         \
    X(concurrency, "concurrency", COUNT, OUTBOX, "maximum number of messages in flight", )         \
    X(trust_rejections, "trust-rejections", FLAG, OUTBOX, "as in `outbox send`", )                 \
    X(start, "start", SHARED, FEED, "", )                                                          \
    X(end, "end", SHARED, FEED, "", )                                                              \
    X(scan, "scan", FLAG, FEED, "send the current rows first", )                                   \
    X(old_values, "old", FLAG, FEED, "also send the value before each change", )                   \
    X(key_file, "key-file", FILE, BACKUP, "the encryption key", )                                  \
    X(s3_config, "s3-config", FILE, STORES, "the S3 settings", ONLY_TO(S3))                        \
    X(signing_key, "signing-key", FILE, LEDGER, "its .key file", .is_required = true)              \
    X(since, "since", FILE, LEDGER, "its last checkpoint, if its pin is gone", )                   \
    X(secret_file, "secret-file", FILE, SENDERS, "the webhook's signing secret", ONLY_TO(WEBHOOK), \
      .is_required = true)                                                                         \
    X(ca_file, "ca-file", FILE, SENDERS, "CA certificates to trust for the webhook",               \
      ONLY_TO(WEBHOOK))                                                                            \
    X(kafka_config, "kafka-config", FILE, SENDERS, "librdkafka settings", ONLY_TO(KAFKA))          \
    X(header_file, "header-file", FILE, SENDERS, "additional HTTP headers for the webhook",        \
      ONLY_TO(WEBHOOK), NEEDS_14)                                                                  \
    X(skip, "skip", IDS, FEED,                                                                     \
      "never send these events; `job list` shows the ID of one that is refused", NEEDS_14)         \
    X(tuples, "tuples", SHARED, SENDERS, "", NEEDS_14)                                             \
    X(timeout_ms, "timeout", SHARED, ALL, "", NEEDS_14)                                            \
    X(any_region, "any-region", FLAG, ALL,                                                         \
      "let runners take the job even outside the --regions of its keyspaces", NEEDS_14,            \
      .is_withheld = true)                                                                         \
    X(collection, "collection", NAME, FEED, "send the documents of this collection", NEEDS_14)
