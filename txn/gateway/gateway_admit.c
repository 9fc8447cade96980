// SPDX-License-Identifier: Apache-2.0
// Calls that wait until this node knows whether its clock is one of the majority's: a round trip
// after its start or a step of the clock, a few seconds where nobody answers. A refusal would be
// honest too, but no client could make more of it than to ask again.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "txn/gateway/gateway_internal.h"

#include <string.h>

enum { ADMIT_MIN = 64 };

bool gateway__admit_add(struct gateway *self, struct router_call *call) {
    struct gateway_admit *admit = &self->admit;
    if (admit->end - admit->first == self->config.txns_max) { return false; }
    if (admit->end == admit->capacity) {
        const uint32_t waiting = admit->end - admit->first;
        if (admit->first > 0) {
            memmove(admit->calls, admit->calls + admit->first, waiting * sizeof(admit->calls[0]));
        } else {
            admit->capacity = admit->capacity == 0 ? ADMIT_MIN : 2 * admit->capacity;
            admit->calls = mem_realloc(admit->calls, admit->capacity * sizeof(admit->calls[0]));
        }
        admit->first = 0;
        admit->end = waiting;
    }
    MARK("gateway.held");
    story_turn(call->story, gateway__now(self), COMMAND_WAIT_CLOCK);
    call->id = GATEWAY_ID_ADMIT;
    admit->calls[admit->end++] = call;
    if (call->deadline_ns < admit->deadline_ns) { admit->deadline_ns = call->deadline_ns; }
    return true;
}

bool gateway__admit_remove(struct gateway *self, const struct router_call *call) {
    struct gateway_admit *admit = &self->admit;
    for (uint32_t i = admit->first; i < admit->end; i++) {
        if (admit->calls[i] != call) { continue; }
        admit->end--;
        memmove(&admit->calls[i], &admit->calls[i + 1], (admit->end - i) * sizeof(admit->calls[0]));
        return true;
    }
    return false;
}

static struct router_call *take_first(struct gateway_admit *admit) {
    struct router_call *call = admit->calls[admit->first++];
    if (admit->first == admit->end) {
        admit->first = 0;
        admit->end = 0;
        admit->deadline_ns = UINT64_MAX;
    }
    call->id = 0;
    return call;
}

// What is released may start or cancel other calls.
bool gateway__admit_turn(struct gateway *self) {
    struct gateway_admit *admit = &self->admit;
    char text[GATEWAY_TEXT_SIZE];
    bool any = false;
    while (admit->first < admit->end &&
           self->config.may_coordinate(self->config.ctx, text) != GATEWAY_WAIT) {
        gateway__start(self, take_first(admit));
        any = true;
    }
    return any;
}

void gateway__admit_on_time(struct gateway *self, uint64_t now_ns) {
    struct gateway_admit *admit = &self->admit;
    char text[GATEWAY_TEXT_SIZE];
    if (now_ns < admit->deadline_ns) { return; }
    (void)self->config.may_coordinate(self->config.ctx, text);
    // In order of arrival, so most of those before the one that is late are late as well.
    uint32_t i = admit->first;
    while (i < admit->end) {
        struct router_call *call = admit->calls[i];
        if (call->deadline_ns > now_ns) {
            i++;
            continue;
        }
        const bool found = gateway__admit_remove(self, call);
        ASSERT(found);
        gateway__end_call(call, STATUS_DEADLINE_EXCEEDED, text);
        i = admit->first;  // whatever the callback did
    }
    admit->deadline_ns = UINT64_MAX;
    for (i = admit->first; i < admit->end; i++) {
        const uint64_t deadline_ns = admit->calls[i]->deadline_ns;
        if (deadline_ns < admit->deadline_ns) { admit->deadline_ns = deadline_ns; }
    }
}

void gateway__admit_close(struct gateway *self) {
    while (self->admit.first < self->admit.end) {
        gateway__end_call(take_first(&self->admit), STATUS_CANCELLED, "the node is stopping");
    }
    mem_free(self->admit.calls);
    self->admit.calls = NULL;
}
