// SPDX-License-Identifier: Apache-2.0
// Each version is first traced to its commit, which also dates the commits whose outcome no client
// learned. Then every answer is held against the versions.
#include "tests/sim/expiry_judge.h"

#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdio.h>

static void fail(struct expiry_history *self, const struct expiry_call *call, const char *what,
                 uint32_t key) {
    if (self->failure[0] != 0) { return; }
    (void)snprintf(self->failure, sizeof(self->failure), "%s (call %td at %" PRIu64 ", key %u)",
                   what, call - self->calls, call->at, key);
}

static bool is_applied(const struct expiry_call *call) {
    return call->write_count > 0 && call->at != 0 &&
           (call->told == EXPIRY_SERVED || call->told == EXPIRY_UNKNOWN);
}

// --- The state of a key ---

struct state {
    const struct expiry_row *version;  // NULL = never written
    bool alive;
    bool expired;
    uint64_t changed;
};

// Goes by the versions up to `last`, at the time `now`.
static struct state state_of(const struct expiry_history *self, uint32_t key, uint64_t last,
                             uint64_t now) {
    const struct expiry_row *newest = NULL;
    for (uint32_t i = 0; i < self->version_count; i++) {
        const struct expiry_row *it = &self->versions[i];
        if (it->key == key && it->ts <= last && (newest == NULL || newest->ts < it->ts)) {
            newest = it;
        }
    }
    if (newest == NULL) { return (struct state){0}; }
    const bool expired = newest->value != 0 && newest->end != 0 && newest->end <= now;
    return (struct state){newest, newest->value != 0 && !expired, expired,
                          expired && newest->end > newest->ts ? newest->end : newest->ts};
}

static struct state state_before(const struct expiry_history *self, const struct expiry_call *call,
                                 uint32_t key) {
    return state_of(self, key, call->at - 1, call->at);
}

// --- Writes ---

static bool asks_for(const struct expiry_call *call, const struct expiry_row *version) {
    for (uint32_t i = 0; i < call->write_count; i++) {
        const struct expiry_row *write = &call->writes[i];
        if (write->key == version->key && write->value == version->value) { return true; }
    }
    return false;
}

// What had ended before its commit may be kept as a delete.
static bool explains(const struct expiry_call *call, const struct expiry_row *version) {
    if (!is_applied(call) || call->at != version->ts) { return false; }
    for (uint32_t i = 0; i < call->write_count; i++) {
        const struct expiry_row *write = &call->writes[i];
        if (write->key != version->key) { continue; }
        const uint64_t end = write->ttl != 0 ? call->at + write->ttl : write->end;
        if (end != 0 && end <= call->at) {
            return version->value == 0 || (version->end != 0 && version->end <= call->at);
        }
        return write->value == version->value && version->end == end;
    }
    return version->value == 0 && (call->cleared >> version->key & 1) != 0;
}

static bool is_explained(const struct expiry_history *self, const struct expiry_row *version) {
    for (uint32_t i = 0; i < self->call_count; i++) {
        if (explains(&self->calls[i], version)) { return true; }
    }
    return false;
}

static void date_unknown(struct expiry_history *self, const struct expiry_row *version) {
    if (version->value == 0 || is_explained(self, version)) { return; }
    for (size_t n = 0; n < self->call_count; n++) {
        struct expiry_call *call = &self->calls[n];
        if (call->told == EXPIRY_UNKNOWN && call->at == 0 && asks_for(call, version)) {
            call->at = version->ts;
            return;
        }
    }
}

static void judge_versions(struct expiry_history *self) {
    for (uint32_t i = 0; i < self->version_count; i++) {
        date_unknown(self, &self->versions[i]);
    }
    for (uint32_t i = 0; i < self->version_count && self->failure[0] == 0; i++) {
        const struct expiry_row *it = &self->versions[i];
        if (is_explained(self, it)) { continue; }
        (void)snprintf(self->failure, sizeof(self->failure),
                       "no commit asked for this version (key %u, value %u, at %" PRIu64
                       ", end %" PRIu64 ")",
                       it->key, it->value, it->ts, it->end);
    }
}

// --- Commits ---

// A key without a value may have been collected, and then has version 0.
static bool holds(const struct expiry_condition *condition, struct state state, uint64_t at) {
    switch (condition->test) {
    case EXPIRY_EXISTS:
        return state.alive;
    case EXPIRY_ABSENT:
        return !state.alive;
    case EXPIRY_VALUE:
        return state.alive && state.version->value == condition->operand;
    case EXPIRY_VERSION:
        return condition->operand == 0 ? !state.alive : state.changed == condition->operand;
    case EXPIRY_AT_MOST:
        return condition->operand == 0 ? !state.alive : state.changed <= condition->operand;
    case EXPIRY_BEFORE:
        return at < condition->operand;
    }
    return false;
}

static void judge_applied(struct expiry_history *self, const struct expiry_call *call) {
    for (uint32_t i = 0; i < call->write_count; i++) {
        const struct state after = state_of(self, call->writes[i].key, call->at, call->at);
        if (after.version == NULL || after.version->ts != call->at) {
            fail(self, call, "a write of a commit is missing", call->writes[i].key);
        }
    }
    for (uint32_t i = 0; i < call->condition_count; i++) {
        const struct expiry_condition *condition = &call->conditions[i];
        if (!holds(condition, state_before(self, call, condition->key), call->at)) {
            fail(self, call, "a commit stands on a condition that did not hold", condition->key);
        }
    }
    for (uint32_t key = 0; key < EXPIRY_KEYS_MAX; key++) {
        if ((call->validated >> key & 1) != 0 &&
            state_before(self, call, key).changed > call->snapshot) {
            fail(self, call, "a commit stands on a read that had changed", key);
        }
        if ((call->cleared >> key & 1) != 0 && state_of(self, key, call->at, call->at).alive) {
            fail(self, call, "a range delete left a key", key);
        }
    }
}

static void judge_failed(struct expiry_history *self, const struct expiry_call *call) {
    const struct expiry_condition *condition = &call->conditions[call->failed_condition];
    const struct state state = state_before(self, call, condition->key);
    const bool may_be_collected =
        !state.alive && (condition->test == EXPIRY_VERSION || condition->test == EXPIRY_AT_MOST);
    if (holds(condition, state, call->at) && !may_be_collected) {
        fail(self, call, "a condition failed that held", condition->key);
    }
}

// --- Locks ---

static void judge_lock(struct expiry_history *self, const struct expiry_call *call) {
    bool former = false;
    for (size_t n = 0; n < self->call_count; n++) {
        const struct expiry_call *take = &self->calls[n];
        if (!take->takes || !is_applied(take) || take == call) { continue; }
        former = former || (call->token != 0 && call->token < take->at && take->at <= call->at);
        if (call->takes && is_applied(call) && take->told == EXPIRY_SERVED &&
            take->ended_ns < call->begun_ns && call->at <= take->at) {
            fail(self, call, "a fencing token does not grow", call->writes[0].key);
        }
    }
    if (former && is_applied(call)) {
        fail(self, call, "a commit of a former owner was applied", call->conditions[0].key);
    }
    self->fenced += former && call->told == EXPIRY_CONDITION_FAILED;
}

// --- Reads ---

static void judge_row(struct expiry_history *self, const struct expiry_call *call,
                      const struct expiry_row *row) {
    const struct state state = state_of(self, row->key, call->at, call->at);
    self->ended_rows += state.expired;
    if (row->value != 0 && state.expired) {
        fail(self, call, "a read shows a key past its end", row->key);
    } else if (row->value == 0 && state.alive) {
        fail(self, call, "a read misses a key before its end", row->key);
    } else if (row->value == 0 ? row->ts != 0 && row->ts != state.changed
                               : !state.alive || row->value != state.version->value ||
                                     row->ts != state.changed || row->end != state.version->end) {
        fail(self, call, "a read shows another version than lay there", row->key);
    } else if (call->strong && row->value != 0 && row->end != 0 && row->end <= call->clocks) {
        fail(self, call, "a strong read shows a key that had ended by every clock", row->key);
    }
}

static void note_ended(const struct expiry_history *self, const struct expiry_call *call,
                       struct state state, uint64_t *seen_ns) {
    if (!state.expired) { return; }
    uint64_t *seen = &seen_ns[state.version - self->versions];
    if (*seen == 0 || call->ended_ns < *seen) { *seen = call->ended_ns; }
}

// Rows tell a client that a key has ended, and so do conditions on it.
static void judge_returns(struct expiry_history *self) {
    uint64_t *seen_ns = mem_alloc_array(self->version_count + 1, sizeof(*seen_ns));
    const struct expiry_call *const end = self->calls + self->call_count;
    for (const struct expiry_call *call = self->calls; call < end; call++) {
        for (uint32_t i = 0; i < call->row_count; i++) {
            note_ended(self, call, state_of(self, call->rows[i].key, call->at, call->at), seen_ns);
        }
        for (uint32_t i = 0; i < call->condition_count; i++) {
            const bool failed =
                call->told == EXPIRY_CONDITION_FAILED && call->failed_condition == i;
            if (call->at == 0 || (call->told != EXPIRY_SERVED && !failed)) { continue; }
            note_ended(self, call, state_before(self, call, call->conditions[i].key), seen_ns);
        }
    }
    for (const struct expiry_call *call = self->calls; call < end; call++) {
        for (uint32_t i = 0; call->strong && i < call->row_count; i++) {
            const struct state state = state_of(self, call->rows[i].key, call->at, call->at);
            const uint64_t seen = state.alive ? seen_ns[state.version - self->versions] : 0;
            if (seen != 0 && seen < call->begun_ns) {
                fail(self, call, "a strong read shows a key that was seen ended",
                     call->rows[i].key);
            }
        }
    }
    mem_free(seen_ns);
}

bool expiry_judge(struct expiry_history *self) {
    self->failure[0] = 0;
    self->ended_rows = self->fenced = 0;
    judge_versions(self);
    for (size_t n = 0; n < self->call_count; n++) {
        const struct expiry_call *call = &self->calls[n];
        if (call->takes || call->token != 0) { judge_lock(self, call); }
        if (is_applied(call)) { judge_applied(self, call); }
        if (call->told == EXPIRY_CONDITION_FAILED && call->at != 0) { judge_failed(self, call); }
        for (uint32_t i = 0; i < call->row_count; i++) {
            judge_row(self, call, &call->rows[i]);
        }
    }
    judge_returns(self);
    return self->failure[0] == 0;
}
