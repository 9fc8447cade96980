// SPDX-License-Identifier: Apache-2.0
// breaker.h - a circuit breaker that attributes each failure to the message or to the endpoint.
// Invariants: while nothing succeeds, no failure counts against a message,
//             except BREAKER_INVALID. A message that has failed before cannot open the circuit
//             unless the endpoint is unreachable. Any success closes it.
// Ownership:  the caller owns the attempts; the breaker owns a bounded history of failed messages.
// Thread:     one. Sans-IO: times are arguments, from a monotonic clock, and above 0.
// See:        api/tools/send/sink/README.md; tests/unit/api/tools/breaker_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { BREAKER_HISTORY_MAX = 1 << 16 };

// What a sink can tell from one attempt.
enum breaker_result {
    BREAKER_PENDING,
    BREAKER_DELIVERED,
    BREAKER_INVALID,      // certainly the message: too large for Kafka
    BREAKER_REJECTED,     // probably the message: HTTP 400
    BREAKER_DENIED,       // a refusal that may concern either: HTTP 404
    BREAKER_FAILED,       // an error that may concern either: HTTP 500, a timeout
    BREAKER_UNAVAILABLE,  // not the message, but others may get through: HTTP 503
    BREAKER_UNREACHABLE,  // nothing can get through: no connection
    BREAKER_RESULT_COUNT,
};

enum breaker_action {
    BREAKER_WAIT,  // ask again
    BREAKER_SEND,
    BREAKER_ACKNOWLEDGE,
    BREAKER_RELEASE,  // redeliver after delay_ms; counts toward no limit
    BREAKER_RETRY,    // redeliver after delay_ms; counts toward deliveries_max
    BREAKER_REFUSE,   // also counts toward refusals_max
};

struct breaker_attempt {
    // Set on receipt.
    uint64_t message;  // a hash of the ID
    uint64_t key;      // a hash of the key
    uint64_t received_ns;
    // Set by the sink.
    enum breaker_result result;
    uint32_t retry_after_ms;
    // Read-only.
    uint64_t sent_ns;   // 0 = not yet
    uint64_t ended_ns;  // 0 = not yet
    uint32_t delay_ms;
    // Private.
    bool is_probe;
    bool is_slow;
    bool in_outage;
};

// The latest failures with one result.
struct breaker_latest {
    uint64_t message;
    uint64_t failed_ns;
    uint64_t other_failed_ns;  // of any other message
};

struct breaker {
    // Read-only.
    uint32_t pause_s;       // between probes; 0 = the circuit is closed
    uint64_t probe_ns;      // when the pause ends
    uint64_t suspended_ns;  // nothing is sent before; other senders should get the messages
    // Private.
    uint64_t sample_ns;  // when an untried message may be sent despite the pause
    uint64_t success_sent_ns;
    uint64_t success_ended_ns;
    uint32_t streak;  // messages that were first sent after the last success, and failed
    uint64_t streak_key;
    bool streak_spans_keys;
    uint32_t slow_slots;
    struct breaker_latest latest[BREAKER_RESULT_COUNT];
    struct breaker_history *histories;
};

void breaker_init(struct breaker *self, uint32_t concurrency);
void breaker_deinit(struct breaker *self);
// Returns the next action for a delivery. Call it until that is neither WAIT nor SEND.
enum breaker_action breaker_step(struct breaker *self, struct breaker_attempt *attempt,
                                 uint64_t now_ns);
