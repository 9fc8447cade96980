// SPDX-License-Identifier: Apache-2.0
// A receiver's sessions with the senders of the other homes.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "txn/homes/homes_internal.h"

enum { BACKOFF_STEPS_MAX = 4 };
#define STALL_NS (6 * HOMES_TIMEOUT_NS)  // three attempts to join a page

static void drop_page(struct homes_receiver *self, struct homes_link *link) {
    struct homes_queued *first = link->pages;
    DL_DELETE(link->pages, first);
    crdt_progress_deinit(&first->progress);
    ASSERT(self->homes->stats.receiving_size >= first->owner->size);
    self->homes->stats.receiving_size -= first->owner->size;
    bytes_unref(first->owner);
    mem_free(first);
}

void homes__link_close(struct homes_receiver *self, struct homes_link *link) {
    while (link->pages != NULL) {
        drop_page(self, link);
    }
    homes__set_bytes(&link->cursor, SLICE_EMPTY);
    link->state = HOMES_LINK_OPEN;
    link->session = link->received = link->joined = link->blocked_ns = 0;
    link->scans = false;
}

void homes__link_pop(struct homes_receiver *self, struct homes_link *link) {
    ASSERT(link->pages != NULL);
    const struct homes_page *page = &link->pages->page;
    ASSERT(page->number == link->joined);
    link->active_ns = homes__now(self->homes);
    if (hlc_before(page->after, page->at)) { link->advanced_ns = link->active_ns; }
    // A link may wait for another that waits for this scan. Scanning too would raise more
    // baselines.
    for (uint32_t home = 0; page->scan && home < SHARD_HOME_NUMBERS; home++) {
        self->links[home].blocked_ns = 0;
    }
    if (page->scan && page->end.size == 0) {
        LOG_INFO("home.scan.finished", LOG_U64("keyspace", self->keyspace),
                 LOG_U64("source", link->source));
        link->scans = false;
    }
    drop_page(self, link);
    link->joined++;
    link->blocked_ns = link->subscribe_ns = 0;
}

void homes__link_block(struct homes_receiver *self, struct homes_link *link, uint32_t homes) {
    const uint64_t now_ns = homes__now(self->homes);
    MARK("homes.below_baseline");
    if (link->blocked_ns == 0) { link->blocked_ns = now_ns; }
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS; home++) {
        const uint64_t since_ns = max_u64(link->blocked_ns, self->links[home].advanced_ns);
        if ((homes >> home & 1) != 0 && now_ns >= since_ns + HOMES_TIMEOUT_NS) {
            link->state = HOMES_LINK_NEEDS_SCAN;
        }
    }
}

void homes__link_on_reply(struct homes_receiver *self, const struct homes_message *message,
                          struct bytes *owner) {
    const uint32_t home = shard_home_number(message->source);
    struct homes_link *link = &self->links[home];
    if (link->session == 0 || link->session != message->session) { return; }
    if (message->kind != HOMES_PAGE) {
        link->state = message->kind == HOMES_NEEDS_SCAN ? HOMES_LINK_NEEDS_SCAN : HOMES_LINK_LOST;
        return;
    }
    if (message->page.number != link->received) { return; }
    // The sender resends a dropped page. Each link may hold one, because links wait for each other.
    uint64_t *held = &self->homes->stats.receiving_size;
    if (link->pages != NULL && *held >= self->homes->config.limits.size_max) { return; }
    *held += owner->size;
    struct homes_queued *queued = mem_alloc(sizeof(*queued));
    *queued = (struct homes_queued){.owner = bytes_ref(owner), .page = message->page};
    const enum status st =
        crdt_progress_load(&queued->progress, queued->page.progress, home, queued->page.at);
    ASSERT(st == STATUS_OK);
    DL_APPEND(link->pages, queued);
    link->received++;
    link->active_ns = homes__now(self->homes);
    if (hlc_before(queued->page.after, queued->page.at)) { link->timeouts = 0; }
}

// The timeout grows, because a large page on a slow link looks like silence.
static bool has_timed_out(const struct homes_receiver *self, const struct homes_link *link) {
    const uint64_t timeout_ns =
        HOMES_TIMEOUT_NS + 4 * homes__round_trip_ns(self->homes, link->node);
    return homes__now(self->homes) >=
           link->active_ns + (timeout_ns << min_u64(link->timeouts, BACKOFF_STEPS_MAX));
}

static void end_failed_session(struct homes_receiver *self, struct homes_link *link) {
    const bool needs_scan = link->state == HOMES_LINK_NEEDS_SCAN;
    if (link->state == HOMES_LINK_OPEN) {
        if (link->pages != NULL) { return; }
        if (!homes__is_reachable(self->homes, link->node)) {
            link->timeouts = 0;
        } else if (has_timed_out(self, link)) {
            link->timeouts++;
        } else {
            return;
        }
    }
    homes__link_close(self, link);
    if (link->timeouts == 0) { link->node.v = 0; }
    link->scans = needs_scan;
    link->subscribe_ns = homes__now(self->homes) + HOMES_PAUSE_NS;
}

static void open_session(struct homes_receiver *self, struct homes_link *link) {
    link->node = homes__choose_node(self->homes, link->source, SLICE_EMPTY, link->node);
    if (link->node.v == 0) { return; }
    link->session = env_random(self->homes->config.watches->env) | 1;
    link->active_ns = homes__now(self->homes);
    if (link->scans) {
        MARK("homes.scan");
        LOG_INFO("home.scan.started", LOG_U64("keyspace", self->keyspace),
                 LOG_U64("source", link->source));
        self->homes->stats.scans++;
    }
}

// Returns the start of the span that is furthest behind, so that an interrupted scan continues.
static struct slice scan_start(const struct crdt_progress *progress,
                               const struct homes_link *link) {
    const uint32_t home = shard_home_number(link->source);
    const struct hlc_ts lowest = crdt_progress_min(progress).of[home];
    struct slice start = SLICE_EMPTY;
    for (const struct crdt_span *span = progress->spans; hlc_before(lowest, span->vector.of[home]);
         span++) {
        start = span->end;
    }
    return link->scans ? start : SLICE_EMPTY;
}

// A scan stalls if either home has lost a shard. It must not keep the other homes pinned then.
static bool is_scan_advancing(const struct homes_receiver *self, const struct homes_link *link) {
    if (!link->scans || link->session == 0) { return false; }
    return link->pages == NULL ? link->timeouts == 0
                               : homes__now(self->homes) < link->active_ns + STALL_NS;
}

// A stream may have to wait for the scan of another home, so its sender has to know of that scan.
static bool reports_scan(const struct homes_receiver *self, const struct homes_link *link) {
    if (link->received == 0) { return link->scans; }
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS; home++) {
        if (is_scan_advancing(self, &self->links[home])) { return true; }
    }
    return false;
}

static void subscribe(struct homes_receiver *self, struct homes_link *link) {
    link->subscribe_ns = homes__now(self->homes) + HOMES_HEARTBEAT_NS;
    if (link->session == 0) { open_session(self, link); }
    if (link->session == 0) { return; }
    const struct homes_message message = {
        HOMES_SUBSCRIBE, link->source, self->keyspace, link->session,
        .subscribe = {reports_scan(self, link), link->received, link->joined,
                      crdt_progress_min(&self->progress), scan_start(&self->progress, link)}};
    homes__send(self->homes, link->node, &message);
}

void homes__links_maintain(struct homes_receiver *self) {
    const struct homes_config *config = &self->homes->config;
    const struct shard_homes homes = config->homes_of(config->ctx, self->keyspace);
    uint32_t sources[SHARD_HOME_NUMBERS] = {0};
    for (uint32_t i = 0; i < homes.count; i++) {
        sources[shard_home_number(homes.keyspaces[i])] = homes.keyspaces[i];
    }
    sources[shard_home_number(self->keyspace)] = 0;
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS; home++) {
        struct homes_link *link = &self->links[home];
        if (link != self->join.link) {
            if (link->source != sources[home]) { homes__link_close(self, link); }
            link->source = sources[home];
            if (link->session != 0) { end_failed_session(self, link); }
        }
        if (link->source == 0) { continue; }
        if (homes__now(self->homes) >= link->subscribe_ns) { subscribe(self, link); }
        timer_by(self->homes->timers, &self->timer, link->subscribe_ns);
    }
}
