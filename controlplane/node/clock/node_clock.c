// SPDX-License-Identifier: Apache-2.0
// node_clock.c - the wall clock that a node goes by, and the mark that its successor starts at.
//
// The core never reads the machine's wall clock, only confirmed time (hlc_time.h). The support
// exchanges carry the machine's clock, or nodes would confirm each other's corrections.
//
// The mark: timestamps that were given out (tokens, begins of transactions) must not come after
// those that a restart gives out, when the clock was set back in between. What leaders assign and
// serve is covered by the ceilings in their logs; the mark is for the rest. It is kept a part of
// the permitted lead ahead of what was used, so that a node that starts at it is believed at once.
// A mark far ahead of the time may stem from a wrong clock, so it is withheld from the HLC. The
// stored mark still only grows: peers take a lower one for an old copy of the data directory.
//
// LIMIT: the mark is made durable beside the work, not before it. A timestamp that was given out
// right after a long silence, within the few milliseconds that the first mark takes, is forgotten
// by a crash in between. If the clock is also set back, that token may get CLOCK_AHEAD.

#include "controlplane/node/clock/node_clock.h"

#include "controlplane/node/clock/node_clock_internal.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"

#define IDLE_MARK_US UINT64_C(60000000)
enum { MARK_PART = 4, MARK_OF = 5, LEADING_MARGIN_DIVISOR = 8, STAMP_NEAR_US = 16 };

static uint64_t outer_now(const struct node_clock *self) {
    return env_now(self->config.env);
}

static void note_step(struct node_clock *self, uint64_t now_ns) {
    MARK("node.clock.stepped");
    metrics_count(METRIC_clock_jumps_total, NULL);
    hlc_skew_forget(&self->skew, now_ns);
    self->skew_dirty = true;
    if (self->config.support->next_request_ns > now_ns) {
        self->config.support->next_request_ns = now_ns;
    }
}

static void publish_time(struct node_clock *self) {
    self->config.support->wall_shift_us = (int64_t)(self->time.time_us - self->time.wall_us);
    self->config.hlc->lag_us = hlc_time_lag_us(&self->time);
    // Until the peers had time to answer, any of their clocks may be far ahead.
    self->config.hlc->in_doubt =
        !self->time.was_confirmed &&
        (!self->skew.settled || hlc_time_doubt_us(&self->time) > self->config.clock_doubt_us);
}

uint64_t node_clock_wall_us(struct node_clock *self) {
    const uint64_t now_ns = outer_now(self);
    const bool stepped = hlc_time_read(&self->time, now_ns, env_wall_us(self->config.env));
    if (stepped) { note_step(self, now_ns); }
    if (!self->time.confirmed) { publish_time(self); }
    return self->time.time_us;
}

static uint64_t mark_margin_us(const struct node_clock *self) {
    return self->config.clock_lead_us_max / MARK_OF * MARK_PART;
}

static void release_mark(struct node_clock *self) {
    struct node_clock_mark *mark = &self->mark;
    const struct hlc_ts now = hlc_peek(self->config.hlc, self->time.time_us);
    const bool reached = hlc_wall_us(mark->withheld) <= hlc_wall_us(now) + mark_margin_us(self);
    const bool alone = self->time.confirmed && self->skew.verdict.node_count == 1;
    if (!reached && !alone && !MUTANT(MARK_UNCHECKED)) { return; }
    hlc_adopt(self->config.hlc, mark->withheld);
    mark->covered = hlc_larger(mark->covered, mark->withheld);
    mark->withheld = HLC_ZERO;
}

static void note_jump(struct node_clock *self, uint64_t before_us) {
    if (self->config.clock_floor.v == 0 || self->time.time_us <= before_us) { return; }
    self->jump_us += self->time.time_us - before_us;
    self->jumped_ns = outer_now(self);
}

void node_clock__judge(struct node_clock *self) {
    const uint64_t before_us =
        node_clock_wall_us(self);  // first, since a step voids the measurements
    const uint64_t now_ns = outer_now(self);
    self->skew_state = hlc_skew_judge(&self->skew, now_ns);
    const bool lagged = !self->time.was_confirmed;
    hlc_time_judge(&self->time, &self->skew, now_ns);
    if (lagged) { note_jump(self, before_us); }
    publish_time(self);
    if (self->mark.withheld.v != 0) { release_mark(self); }
    if (self->mark.stored.v != 0 && self->time.time_us > before_us + self->config.clock_doubt_us) {
        LOG_WARN("node.clock.advanced", LOG_U64("by_s", (self->time.time_us - before_us) / 1000000),
                 LOG_U64("clocks", self->skew.verdict.measured_count));
    }
}

struct node_clock_status node_clock_status(const struct node_clock *self) {
    return (struct node_clock_status){.confirmed = self->time.confirmed,
                                      .in_doubt = self->config.hlc->in_doubt && self->skew.settled};
}

bool node_clock_trust(struct node_clock *self) {
    node_skew_turn(self, true);
    if (self->skew_state == HLC_SKEW_QUARANTINED) { return false; }
    const uint64_t before_us = self->time.time_us;
    hlc_time_trust(&self->time);
    note_jump(self, before_us);
    node_skew_turn(self, true);
    return true;
}

uint64_t node_clock_certificate_time_us(struct node_clock *self) {
    (void)node_clock_wall_us(self);
    return self->time.was_confirmed ? self->time.time_us : self->time.wall_us;
}

uint64_t node_clock_epoch_time_us(struct node_clock *self) {
    // One wrong clock must not put all later epochs into the future. But until it is confirmed, the
    // node's time may be that of old files, which would order the epoch too early.
    return self->time.was_confirmed ? node_clock_wall_us(self) : env_wall_us(self->config.env);
}

uint64_t node_clock_recent_jump_us(const struct node_clock *self, uint64_t period_us) {
    return (outer_now(self) - self->jumped_ns) / 1000 < period_us ? self->jump_us : 0;
}

struct node_clock *node_clock_create(const struct node_clock_config *config) {
    struct node_clock *self = mem_alloc(sizeof(*self));
    self->config = *config;
    const struct hlc_ts found = self->config.clock_floor;
    const uint64_t margin_us = mark_margin_us(self);
    self->mark = (struct node_clock_mark){.stored = found, .withheld = found};
    hlc_time_init(&self->time, outer_now(self), env_wall_us(self->config.env),
                  hlc_wall_us(found) > margin_us ? hlc_wall_us(found) - margin_us : 0);
    release_mark(self);
    node_skew__init(self);
    return self;
}

void node_clock_destroy(struct node_clock *self) {
    mem_free(self);
}

// Reads on from where the wall clock was read last, since reading it again may take note of a step.
// A microsecond less than that, for it was rounded: no event may lie beyond what the next message
// will carry.
struct hlc_ts node_clock_trace_now(void *ctx) {
    const struct node_clock *self = ctx;
    const struct hlc_time *clock = &self->time;
    const uint64_t now_ns = outer_now(self);
    const uint64_t elapsed_us = now_ns > clock->read_ns ? (now_ns - clock->read_ns) / 1000 : 0;
    const uint64_t wall_us = clock->time_us + elapsed_us;
    return hlc_larger(self->config.hlc->last, hlc_from_wall(wall_us > 0 ? wall_us - 1 : 0));
}

// A stamp that is further ahead came from the wall clock, which the next message carries anyway.
uint64_t node_clock_log_hlc(struct node_clock *self, uint64_t stamped) {
    const struct hlc_ts stamp = {stamped};
    if (hlc_before(stamp, hlc_add_us(self->config.hlc->last, STAMP_NEAR_US))) {
        hlc_adopt(self->config.hlc, stamp);
    }
    return hlc_larger(node_clock_trace_now(self), (struct hlc_ts){1}).v;
}

struct hlc_ts node_clock_mark(const struct node_clock *self) {
    return self->mark.stored;
}

bool node_clock_mark_wanted(struct node_clock *self, uint64_t calls, struct hlc_ts *out_mark) {
    // A clock that is wrong must not be remembered.
    if (self->skew.state == HLC_SKEW_QUARANTINED) { return false; }
    struct node_clock_mark *mark = &self->mark;
    // Without a mark now and then, the next boot would take idleness for downtime.
    const bool stale =
        self->time.time_us > hlc_wall_us(mark->covered) + IDLE_MARK_US && !MUTANT(IDLE_MARK);
    struct hlc_ts used = self->config.hlc->last;
    if (calls != mark->calls || stale) {
        used = hlc_peek(self->config.hlc, node_clock_wall_us(self));
        mark->calls = calls;
    }
    // No clock drives an HLC this far ahead, but each boot of a crash loop would add the margin.
    const uint64_t believed_us = self->time.time_us + 2 * self->config.clock_lead_us_max;
    const bool leads = hlc_wall_us(used) > believed_us + self->config.hlc->lag_us;
    const uint64_t margin_us = mark_margin_us(self) / (leads ? LEADING_MARGIN_DIVISOR : 1);
    if (!hlc_before(mark->covered, hlc_add_us(used, margin_us / 2))) { return false; }
    mark->covering = hlc_add_us(used, margin_us);
    *out_mark = hlc_larger(mark->covering, (struct hlc_ts){mark->stored.v + 1});
    if (MUTANT(MARK_LOWERED)) { *out_mark = mark->covering; }
    return hlc_before(*out_mark, HLC_MAX);
}

void node_clock_mark_kept(struct node_clock *self, struct hlc_ts mark) {
    self->mark.stored = hlc_larger(self->mark.stored, mark);
    self->mark.covered = hlc_larger(self->mark.covered, self->mark.covering);
}
