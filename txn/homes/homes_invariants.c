// SPDX-License-Identifier: Apache-2.0
// The invariants of senders and receivers, between two turns.
#include "txn/homes/homes_internal.h"

static const char *link_violation(const struct homes_link *link) {
    uint64_t number = link->joined;
    for (const struct homes_queued *it = link->pages; it != NULL; it = it->next) {
        if (it->page.number != number++) { return "a link's pages have a gap"; }
    }
    return number == link->received ? NULL : "a link has lost a page";
}

static const char *receiver_violation(const struct homes_receiver *self) {
    const struct homes_link *link = self->join.link;
    if (link != NULL && self->phase < HOMES_COMPARING) { return "an idle receiver has a join"; }
    if (link != NULL && self->join.page_count > link->received - link->joined) {
        return "a join has pages that its link lacks";
    }
    const char *found =
        self->phase == HOMES_LOADING ? NULL : crdt_progress_violation(&self->progress);
    for (uint32_t home = 0; home < SHARD_HOME_NUMBERS && found == NULL; home++) {
        found = link_violation(&self->links[home]);
    }
    return found;
}

static const char *sender_violation(const struct homes_sender *self) {
    if ((self->window == NULL) != (self->window_size == 0)) {
        return "a window's size does not match its pages";
    }
    const bool sends = self->phase == HOMES_SCANNING || self->phase == HOMES_STREAMING;
    return sends ? crdt_progress_violation(&self->progress) : NULL;
}

const char *homes_violation(const struct homes *self) {
    const char *found = NULL;
    for (struct homes_receiver *it = self->receivers; it != NULL && found == NULL;
         it = it->hh.next) {
        found = receiver_violation(it);
    }
    for (struct homes_sender *it = self->senders; it != NULL && found == NULL; it = it->hh.next) {
        found = sender_violation(it);
    }
    return found;
}
