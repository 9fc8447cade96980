// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

#include <string.h>

// Stored in dead letters, where a later restore recognizes it. Do not reword it.
#define UNDONE "its commit was undone by a restore"
enum { PAGE_EFFECTS = 512 };

struct amending {
    const struct session *session;
    struct backup_effects *effects;
    const Lightcone__V1__TopicListResponse *list;
};

static bool revives(const struct backup_effects *effects) {
    return effects->amendment == LIGHTCONE__V1__AMENDMENT__AMENDMENT_BACK;
}

static bool was_pending(const Lightcone__V1__WaitingEffect *it, uint64_t at) {
    for (size_t i = 0; i + 1 < it->n_earlier_periods; i += 2) {
        if (it->earlier_periods[i] <= at && at < it->earlier_periods[i + 1]) { return true; }
    }
    return it->timestamp <= at && (it->buried == 0 || at < it->buried);
}

// The commit's time is not enough: a restore to a time when it was undone has to undo it again.
static bool is_chosen(const struct backup_effects *effects,
                      const Lightcone__V1__WaitingEffect *it) {
    const struct backup_pending *saved = effects->saved;
    const bool was_consumed =
        saved != NULL && was_pending(it, saved->at) && !backup_pending_has(saved, it);
    if (revives(effects)) {
        return !was_consumed && was_pending(it, effects->until) && strcmp(it->reason, UNDONE) == 0;
    }
    return it->timestamp <= effects->until && (was_consumed || !was_pending(it, effects->after));
}

static enum status amend_page(const struct session *session, struct backup_effects *effects,
                              char *topic, const Lightcone__V1__OutboxShowResponse *page,
                              struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__OutboxAmendRequest request = LIGHTCONE__V1__OUTBOX_AMEND_REQUEST__INIT;
    Lightcone__V1__EffectRef refs[PAGE_EFFECTS];
    Lightcone__V1__EffectRef *list[PAGE_EFFECTS];
    request.keyspace = (char *)effects->keyspace;
    request.amendment = effects->amendment;
    request.reason = UNDONE;
    request.effects = list;
    for (size_t i = 0; i < page->n_effects && i < PAGE_EFFECTS; i++) {
        const Lightcone__V1__WaitingEffect *it = page->effects[i];
        if (!is_chosen(effects, it)) { continue; }
        lightcone__v1__effect_ref__init(&refs[i]);
        refs[i].topic = topic;
        refs[i].key = it->effect->key;
        refs[i].position = it->position;
        list[request.n_effects++] = &refs[i];
    }
    if (request.n_effects == 0) { return STATUS_OK; }
    Lightcone__V1__OutboxAmendResponse *response =
        CALL(session, OutboxAmend, &request, err, CALL_RETRY);
    if (response == NULL) { return err->status; }
    const bool locked = response->locked > 0;
    effects->amended += response->amended;
    return locked ? err_set(err, STATUS_ABORTED_RETRY,
                            "an outbox message is locked by a prepared transaction")
                  : STATUS_OK;
}

static void visit_page(struct backup_effects *effects, const char *topic,
                       const Lightcone__V1__OutboxShowResponse *page, pthread_mutex_t *lock) {
    (void)pthread_mutex_lock(lock);
    for (size_t i = 0; i < page->n_effects; i++) {
        if (!is_chosen(effects, page->effects[i])) { continue; }
        effects->visit(effects->ctx, topic, page->effects[i]);
        effects->amended++;
    }
    (void)pthread_mutex_unlock(lock);
}

static enum status amend_topic(const struct session *session, struct backup_effects *effects,
                               char *topic, const struct fan_range *range, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__OutboxShowRequest request = LIGHTCONE__V1__OUTBOX_SHOW_REQUEST__INIT;
    enum status st = STATUS_OK;
    request.keyspace_id = session->keyspace;
    request.topic = topic;
    request.start = (ProtobufCBinaryData){range->start.size, (uint8_t *)range->start.data};
    request.end = (ProtobufCBinaryData){range->end.size, (uint8_t *)range->end.data};
    request.dead =
        revives(effects) || effects->amendment == LIGHTCONE__V1__AMENDMENT__AMENDMENT_DROP;
    request.limit = PAGE_EFFECTS;
    const size_t mark = arena_mark();
    do {
        const Lightcone__V1__OutboxShowResponse *page =
            CALL(session, OutboxShow, &request, err, CALL_RETRY);
        if (page == NULL) { return err->status; }
        arena_release(mark, page);
        request.resume = page->resume;
        if (effects->visit != NULL) {
            visit_page(effects, topic, page, range->lock);
        } else {
            st = amend_page(session, effects, topic, page, err);
        }
    } while (st == STATUS_OK && request.resume.len > 0);
    return st;
}

// Returns false if nothing is left.
static bool narrow(struct fan_range *self, const struct backup_scope *to) {
    const struct slice start = backup_scope_start(to);
    const struct slice end = backup_scope_end(to);
    if (slice_compare(start, self->start) > 0) { self->start = start; }
    if (end.size > 0 && (self->end.size == 0 || slice_compare(end, self->end) < 0)) {
        self->end = end;
    }
    return self->end.size == 0 || slice_compare(self->start, self->end) < 0;
}

static enum status amend_range(void *ctx, const struct fan_range *shards, struct err *err) {
    const struct amending *self = ctx;
    struct fan_range range = *shards;
    enum status st = STATUS_OK;
    if (self->effects->range != NULL && !narrow(&range, self->effects->range)) { return st; }
    for (size_t i = 0; i < self->list->n_topics && st == STATUS_OK; i++) {
        st = amend_topic(self->session, self->effects, self->list->topics[i]->name, &range, err);
    }
    return st;
}

enum status backup_effects_amend(const struct session *session, struct backup_effects *effects,
                                 struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__TopicListRequest request = LIGHTCONE__V1__TOPIC_LIST_REQUEST__INIT;
    request.keyspace = (char *)effects->keyspace;
    Lightcone__V1__TopicListResponse *list = CALL(session, TopicList, &request, err, CALL_RETRY);
    if (list == NULL) { return err->status; }
    enum status st = STATUS_OK;
    effects->topic_count = list->n_topics;
    if (list->n_topics > 0 && effects->after < effects->until) {
        st = fan_out(session, amend_range, &(struct amending){session, effects, list}, err);
    }
    return st;
}
