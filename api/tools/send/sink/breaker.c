// SPDX-License-Identifier: Apache-2.0
// A status code cannot tell a bad message from a bad endpoint, so the evidence is what happens to
// other messages. In doubt the endpoint is blamed: that delays one key, whereas a wrong dead letter
// reorders it. Successes vouch for little when several messages fail beside them, because the start
// and the end of an outage look the same.
#include "api/tools/send/sink/breaker.h"

#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

enum {
    STREAK_MAX = 5,
    RECOVERIES_MIN = 2,  // one could be a gap between two outages
    PAUSE_S_MAX = 4,
    UNREACHABLE_PAUSE_S_MAX = 16,
    SECOND_MS = 1000,
    RELEASE_MS_MAX = 60 * SECOND_MS,
};
#define SECOND_NS    UINT64_C(1000000000)
#define HOLD_NS      (SECOND_NS / 4)    // for a turn to be sent, or for the results of others
#define ISOLATION_NS (600 * SECOND_NS)  // longer than any backoff

// A message that has failed. The evidence starts over when its result changes.
struct breaker_history {
    uint64_t message;
    enum breaker_result result;
    uint64_t first_sent_ns;
    uint64_t failed_ns;
    uint32_t backoff_ms;
    uint32_t recoveries;  // how often another message got through between two of its failures
    bool recovered;       // that happened between the last two
    bool is_slow;
    struct table_handle hh;
};

// --- History ---

static struct breaker_history *find(const struct breaker *self, uint64_t message) {
    struct breaker_history *history = NULL;
    HASH_FIND(hh, self->histories, &message, sizeof(message), history);
    return history;
}

static void forget(struct breaker *self, struct breaker_history *history) {
    if (history == NULL) { return; }
    HASH_DEL(self->histories, history);
    mem_free(history);
}

static struct breaker_history *remember(struct breaker *self, uint64_t message) {
    struct breaker_history *history = mem_alloc(sizeof(*history));
    *history = (struct breaker_history){.message = message, .backoff_ms = SECOND_MS / 2};
    HASH_ADD(hh, self->histories, message, sizeof(message), history);
    if (HASH_COUNT(self->histories) > BREAKER_HISTORY_MAX) { forget(self, self->histories); }
    return history;
}

void breaker_init(struct breaker *self, uint32_t concurrency) {
    *self = (struct breaker){.slow_slots = (concurrency + 1) / 2};
}

void breaker_deinit(struct breaker *self) {
    struct breaker_history *history = self->histories;
    HASH_CLEAR(hh, self->histories);
    while (history != NULL) {
        struct breaker_history *next = history->hh.next;
        mem_free(history);
        history = next;
    }
}

// --- The circuit ---

static bool other_keys_fail(const struct breaker *self, uint64_t key) {
    return self->streak > 0 && (self->streak_spans_keys || self->streak_key != key);
}

// An open circuit lets one probe through per pause, and a trickle of untried messages.
static bool take_turn(struct breaker *self, struct breaker_attempt *attempt, bool untried,
                      uint64_t now_ns) {
    if (self->pause_s == 0) { return true; }
    if (now_ns < self->suspended_ns) { return false; }
    if (now_ns >= self->probe_ns) {
        attempt->is_probe = true;
        self->probe_ns = now_ns + self->pause_s * SECOND_NS;
    } else if (!untried || now_ns < self->sample_ns) {
        return false;
    }
    self->sample_ns = now_ns + HOLD_NS;
    return true;
}

// A message that gets no turn is released, which brings up those behind it.
static enum breaker_action admit(struct breaker *self, struct breaker_attempt *attempt,
                                 uint64_t now_ns) {
    const struct breaker_history *history = find(self, attempt->message);
    attempt->is_slow = history != NULL && history->is_slow;
    if ((attempt->is_slow && self->slow_slots == 0) ||
        !take_turn(self, attempt, history == NULL, now_ns)) {
        attempt->delay_ms = SECOND_MS;
        return now_ns - attempt->received_ns < HOLD_NS ? BREAKER_WAIT : BREAKER_RELEASE;
    }
    self->slow_slots -= attempt->is_slow;
    attempt->sent_ns = now_ns;
    attempt->in_outage = other_keys_fail(self, attempt->key);
    return BREAKER_SEND;
}

static void open_circuit(struct breaker *self, const struct breaker_attempt *attempt) {
    const bool unreachable = attempt->result == BREAKER_UNREACHABLE;
    if (self->pause_s == 0) {
        self->pause_s = 1;
        self->probe_ns = self->sample_ns = attempt->ended_ns + SECOND_NS;
    } else if (attempt->is_probe) {
        self->pause_s = (uint32_t)min_u64(UINT64_C(2) * self->pause_s,
                                          unreachable ? UNREACHABLE_PAUSE_S_MAX : PAUSE_S_MAX);
        self->probe_ns = attempt->ended_ns + self->pause_s * SECOND_NS;
    }
    const uint32_t asked_s =
        attempt->result == BREAKER_UNAVAILABLE ? attempt->retry_after_ms / SECOND_MS : 0;
    if (asked_s > self->pause_s) {
        self->pause_s = asked_s;
        self->probe_ns = attempt->ended_ns + asked_s * SECOND_NS;
    }
    if (unreachable || asked_s > 0) { self->suspended_ns = self->probe_ns; }
}

static void note_success(struct breaker *self, const struct breaker_attempt *attempt) {
    forget(self, find(self, attempt->message));
    self->success_sent_ns = max_u64(self->success_sent_ns, attempt->sent_ns);
    self->success_ended_ns = attempt->ended_ns;
    self->streak = self->pause_s = 0;
    self->suspended_ns = 0;
}

static void note_failure(struct breaker *self, const struct breaker_attempt *attempt) {
    struct breaker_history *history = find(self, attempt->message);
    const bool untried = history == NULL;
    if (attempt->result == BREAKER_UNREACHABLE ||
        (untried && attempt->sent_ns >= self->success_ended_ns)) {
        self->streak_spans_keys = other_keys_fail(self, attempt->key);
        self->streak_key = attempt->key;
        self->streak += self->streak < STREAK_MAX;
    }
    if (self->streak == STREAK_MAX) { open_circuit(self, attempt); }

    if (history == NULL) { history = remember(self, attempt->message); }
    const bool repeats = history->result == attempt->result;
    if (!repeats) { history->first_sent_ns = attempt->sent_ns; }
    history->recovered = repeats && self->success_sent_ns >= history->failed_ns;
    history->recoveries = repeats ? history->recoveries + history->recovered : 0;
    history->result = attempt->result;
    history->failed_ns = attempt->ended_ns;
    history->backoff_ms = (uint32_t)min_u64(UINT64_C(2) * history->backoff_ms, RELEASE_MS_MAX);
    history->is_slow = attempt->ended_ns - attempt->sent_ns > SECOND_NS / 2;

    struct breaker_latest *latest = &self->latest[attempt->result];
    if (latest->message != attempt->message) { latest->other_failed_ns = latest->failed_ns; }
    latest->message = attempt->message;
    latest->failed_ns = attempt->ended_ns;
}

// --- Attribution ---

// No other message has had this result lately.
static bool is_isolated(const struct breaker *self, const struct breaker_attempt *attempt) {
    const struct breaker_latest *latest = &self->latest[attempt->result];
    return latest->message == attempt->message &&
           (latest->other_failed_ns == 0 ||
            latest->other_failed_ns + ISOLATION_NS < attempt->ended_ns);
}

// A success beside a failure may be the last one before an outage. An outage gives all requests
// the same answer, so two kinds of refusal beside it show that the receiver evaluates each message.
static bool is_selective(const struct breaker *self, const struct breaker_attempt *attempt) {
    return self->success_ended_ns > attempt->sent_ns &&
           self->latest[BREAKER_REJECTED].failed_ns > attempt->sent_ns &&
           self->latest[BREAKER_DENIED].failed_ns > attempt->sent_ns;
}

// Decides on a message that has just had the same result again.
static bool keeps_failing(const struct breaker_history *history) {
    return history->recovered && history->recoveries >= RECOVERIES_MIN;
}

static enum breaker_action attribute(const struct breaker *self, struct breaker_attempt *attempt,
                                     uint64_t now_ns) {
    const struct breaker_history *history = find(self, attempt->message);
    const uint32_t backoff_ms = history != NULL ? history->backoff_ms : SECOND_MS;
    // The hash is the jitter, so that messages that failed together do not return together.
    attempt->delay_ms = attempt->retry_after_ms > 0
                            ? attempt->retry_after_ms
                            : backoff_ms - (uint32_t)(attempt->message % (backoff_ms / 4));
    if (history == NULL || attempt->in_outage || attempt->result >= BREAKER_UNAVAILABLE) {
        return BREAKER_RELEASE;
    }
    const bool first = history->first_sent_ns == attempt->sent_ns;
    const bool isolated = is_isolated(self, attempt);
    if (first && isolated && now_ns - attempt->ended_ns < HOLD_NS) { return BREAKER_WAIT; }
    const bool is_bad = first ? isolated && is_selective(self, attempt) : keeps_failing(history);
    if (!is_bad || other_keys_fail(self, attempt->key)) { return BREAKER_RELEASE; }
    attempt->delay_ms = attempt->retry_after_ms;  // 0 = the topic's backoff
    return attempt->result == BREAKER_FAILED ? BREAKER_RETRY : BREAKER_REFUSE;
}

enum breaker_action breaker_step(struct breaker *self, struct breaker_attempt *attempt,
                                 uint64_t now_ns) {
    if (attempt->sent_ns == 0) { return admit(self, attempt, now_ns); }
    if (attempt->result == BREAKER_PENDING) { return BREAKER_WAIT; }
    if (attempt->ended_ns == 0) {
        attempt->ended_ns = now_ns;
        self->slow_slots += attempt->is_slow;
        if (attempt->result == BREAKER_INVALID) { return BREAKER_REFUSE; }
        if (attempt->result == BREAKER_DELIVERED) {
            note_success(self, attempt);
            return BREAKER_ACKNOWLEDGE;
        }
        note_failure(self, attempt);
    }
    return attribute(self, attempt, now_ns);
}
