// SPDX-License-Identifier: Apache-2.0
// Outbox.Tally, Show and Amend. Tally and Amend take a keyspace's name, so the id is looked up
// afresh: a cached name may belong to another keyspace by now.
#include "api/client/bypass.h"
#include "api/client/client_internal.h"
#include "api/client/lightcone_queue.h"
#include "api/client/stale.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"

#include <stdio.h>
#include <string.h>

enum { PAGE_MESSAGES = 1000, LOCKED_PAUSE_NS = 20000000 };

static enum status fetch_keyspace(struct lc_client *self, uint32_t id, bool fresh,
                                  struct lc_keyspace_entry *out, struct err *err) {
    Lightcone__V1__MapGetResponse *map = NULL;
    const enum status st = lc__stale_get_map(self, fresh, &map, err);
    if (st != STATUS_OK) { return st; }
    *out = (struct lc_keyspace_entry){.id = id};
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        if (map->keyspaces[i]->id != id) { continue; }
        (void)snprintf(out->name, sizeof(out->name), "%s", map->keyspaces[i]->name);
    }
    lightcone__v1__map_get_response__free_unpacked(map, NULL);
    if (out->name[0] != '\0') { return st; }
    lc__stale_forget_names(self);
    return err_set(err, STATUS_NOT_FOUND, "no keyspace with id %u", id);
}

static enum status find_keyspace(struct lc_client *self, uint32_t id, struct lc_keyspace_entry *out,
                                 struct err *err) {
    const enum status st = fetch_keyspace(self, id, false, out, err);
    return st == STATUS_NOT_FOUND ? fetch_keyspace(self, id, true, out, err) : st;
}

enum status lc_topic_backlog(struct lc_client *self, struct lc_topic topic, struct lc_backlog *out,
                             struct err *err) {
    struct lc_keyspace_entry keyspace;
    Lightcone__V1__OutboxTallyRequest request = LIGHTCONE__V1__OUTBOX_TALLY_REQUEST__INIT;
    request.keyspace = keyspace.name;
    request.topic = (char *)topic.name;
    const struct lc_admin_call call = {"Outbox/Tally", .request = &request.base};
    ProtobufCMessage *response = NULL;
    enum status st = find_keyspace(self, topic.keyspace, &keyspace, err);
    if (st == STATUS_OK) { st = lc_admin(self, &call, &response, err); }
    if (st != STATUS_OK) { return st; }
    const Lightcone__V1__OutboxTallyResponse *tally = (const void *)response;
    bool found = false;
    for (size_t i = 0; i < tally->n_topics && !found; i++) {
        const Lightcone__V1__TopicTally *it = tally->topics[i];
        found = strcmp(it->topic, topic.name) == 0;
        if (found) { *out = (struct lc_backlog){it->effects, it->dead, it->bytes}; }
    }
    protobuf_c_message_free_unpacked(response, NULL);
    return found ? st : err_not_found(err, "topic", slice_from_string(topic.name));
}

// --- Listing ---

struct pages {
    struct lc_client *client;
    Lightcone__V1__OutboxShowRequest request;
    Lightcone__V1__OutboxShowResponse *page;
    enum status status;
};

static struct pages pages_of(struct lc_client *client, struct lc_topic topic) {
    struct pages self = {client, .request = LIGHTCONE__V1__OUTBOX_SHOW_REQUEST__INIT};
    self.request.keyspace_id = topic.keyspace;
    self.request.topic = (char *)topic.name;
    self.request.limit = PAGE_MESSAGES;
    return self;
}

// Returns false after the last page or an error.
static bool pages_next(struct pages *self, struct err *err) {
    Lightcone__V1__OutboxShowResponse *before = self->page;
    if (self->status != STATUS_OK || (before != NULL && before->resume.len == 0)) { return false; }
    if (before != NULL) { self->request.resume = before->resume; }
    self->page = NULL;
    self->status = lc_outbox_show(self->client, &self->request, &self->page, err);
    lightcone__v1__outbox_show_response__free_unpacked(before, NULL);
    ASSERT((self->page != NULL) == (self->status == STATUS_OK));
    return self->page != NULL;
}

static enum status pages_end(struct pages *self) {
    lightcone__v1__outbox_show_response__free_unpacked(self->page, NULL);
    return self->status;
}

enum status lc_topic_dead_letters(struct lc_client *self, struct lc_topic topic,
                                  lc_dead_letter_fn visit, void *ctx, struct err *err) {
    struct pages pages = pages_of(self, topic);
    pages.request.dead = true;
    for (bool more = true; more && pages_next(&pages, err);) {
        for (size_t i = 0; more && i < pages.page->n_effects; i++) {
            const Lightcone__V1__WaitingEffect *it = pages.page->effects[i];
            if (it->effect == NULL) { continue; }
            const struct lc_dead_letter letter = {
                .key = slice_make(it->effect->key.data, it->effect->key.len),
                .payload = slice_make(it->effect->payload.data, it->effect->payload.len),
                .id = it->id,
                .position = it->position,
                .reason = it->reason,
                .buried_at = it->buried};
            more = visit(ctx, &letter);
        }
    }
    return pages_end(&pages);
}

// --- Canceling ---

// Removing a message twice does no harm, so the call may be sent again.
static enum status amend(struct lc_client *self, const Lightcone__V1__OutboxAmendRequest *request,
                         uint64_t *amended, struct err *err) {
    const struct lc_admin_call call = {"Outbox/Amend", &request->base, .may_repeat = true};
    const uint64_t until_ns = lc__now_ns() + self->timeout_ms * UINT64_C(1000000);
    while (lc__now_ns() < until_ns) {
        ProtobufCMessage *message = NULL;
        const enum status st = lc_admin(self, &call, &message, err);
        if (st != STATUS_OK) { return st; }
        const Lightcone__V1__OutboxAmendResponse response =
            *(const Lightcone__V1__OutboxAmendResponse *)(void *)message;
        protobuf_c_message_free_unpacked(message, NULL);
        *amended += response.amended;
        if (response.locked == 0) { return STATUS_OK; }
        system_sleep_ns(LOCKED_PAUSE_NS);
    }
    return err_set(err, STATUS_DEADLINE_EXCEEDED, "a transaction still holds the key's messages");
}

static enum status cancel_page(const struct pages *pages, char *keyspace, uint64_t *canceled,
                               struct err *err) {
    const ProtobufCBinaryData key = pages->request.start;
    const size_t count = pages->page->n_effects;
    Lightcone__V1__EffectRef *refs = mem_alloc_array(count + 1, sizeof(*refs));
    Lightcone__V1__OutboxAmendRequest request = LIGHTCONE__V1__OUTBOX_AMEND_REQUEST__INIT;
    request.keyspace = keyspace;
    request.amendment = LIGHTCONE__V1__AMENDMENT__AMENDMENT_SKIP;
    request.effects = mem_alloc_array(count + 1, sizeof(Lightcone__V1__EffectRef *));
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__WaitingEffect *it = pages->page->effects[i];
        if (it->effect == NULL ||
            !slice_equal(slice_make(key.data, key.len),
                         slice_make(it->effect->key.data, it->effect->key.len))) {
            continue;
        }
        lightcone__v1__effect_ref__init(&refs[i]);
        refs[i].topic = pages->request.topic;
        refs[i].key = key;
        refs[i].position = it->position;
        request.effects[request.n_effects++] = &refs[i];
    }
    const enum status st =
        request.n_effects > 0 ? amend(pages->client, &request, canceled, err) : STATUS_OK;
    mem_free(request.effects);
    mem_free(refs);
    return st;
}

enum status lc_topic_cancel(struct lc_client *self, struct lc_topic topic, struct slice key,
                            uint64_t *out_canceled, struct err *err) {
    uint8_t end[SHARD_USER_KEY_SIZE_MAX];
    *out_canceled = 0;
    if (lc__bypasses()) { return lc__bypass_err(err); }
    if (key.size == 0 || key.size > sizeof(end)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the key must be 1 to %zu bytes", sizeof(end));
    }
    struct pages pages = pages_of(self, topic);
    pages.request.start = (ProtobufCBinaryData){key.size, (uint8_t *)key.data};
    pages.request.end = (ProtobufCBinaryData){lc__key_end(key, end).size, end};
    struct lc_keyspace_entry keyspace;
    pages.status = find_keyspace(self, topic.keyspace, &keyspace, err);
    while (pages_next(&pages, err)) {
        pages.status = cancel_page(&pages, keyspace.name, out_canceled, err);
    }
    return pages_end(&pages);
}
