// SPDX-License-Identifier: Apache-2.0
// subscription_answers.h - a consumer's answers on their way, gathered by shard.
// Invariants: memory and calls are bounded; an answer beyond the bounds is lost, and its effect
//             comes again.
// Ownership:  owns its calls.
// Thread:     the shard loop.
// See:        txn/subscription/README.md
#pragma once

#include "txn/subscription/subscription.h"

// Zeroed at first, but for the first two fields.
struct subscription_answers {
    const struct subscriptions *table;
    struct timer *wake;  // is set when there is something to send, or a call has ended
    struct subscription_outlet *outlets;  // NULL = no answer is on its way
    size_t size;
    uint64_t count;      // of the consumer's answers
    uint64_t confirmed;  // as of the latest send
    bool lost;           // one of those
};

void subscription_answers_add(struct subscription_answers *self, const struct command_act *act);
// Adds an act of the gateway itself, which is never confirmed.
void subscription_answers_report(struct subscription_answers *self, const struct command_act *act);
void subscription_answers_send(struct subscription_answers *self);
void subscription_answers_deinit(struct subscription_answers *self);
