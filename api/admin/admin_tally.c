// SPDX-License-Identifier: Apache-2.0
// Outbox.Tally: adds up the counts of all shards of a keyspace.
#include "api/admin/admin_access.h"
#include "api/admin/admin_round.h"

#include <string.h>

struct tally {
    bool is_limited;  // to the topics that the caller consumes
    struct admin_walk *walk;
    struct command_outbox next;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    struct command_tally topics[COMMAND_TOPICS_MAX];
};

static Lightcone__V1__TopicTally *convert(struct admin_call *call, const char *name, bool is_paused,
                                          struct command_tally *from) {
    const uint64_t wall_us = node_core_wall_us(admin__core(call));
    const uint64_t oldest_us = hlc_wall_us(from->oldest);
    Lightcone__V1__TopicTally *to = ADMIN_NEW(call, topic_tally);
    to->topic = admin__text(call, name);
    to->effects = from->sums[COMMAND_SUM_EFFECTS];
    to->bytes = from->sums[COMMAND_SUM_BYTES];
    to->dead = from->sums[COMMAND_SUM_DEAD];
    to->keys_ready = from->sums[COMMAND_SUM_READY];
    to->keys_sent = from->sums[COMMAND_SUM_SENT];
    to->keys_parked = from->sums[COMMAND_SUM_PARKED];
    to->keys_not_due = from->sums[COMMAND_SUM_NOT_DUE];
    to->oldest_age_us = oldest_us != 0 && oldest_us < wall_us ? wall_us - oldest_us : 0;
    if (!is_paused && from->due_us != 0 && from->due_us < wall_us) {
        to->due_age_us = wall_us - from->due_us;
    }
    to->consumers = from->consumers;
    to->reason = from->reason;
    return to;
}

static bool consumes(struct admin_call *call, const struct catalog_keyspace *keyspace,
                     const char *topic) {
    return admin__covers(call, access_span_of_topic(keyspace->id, slice_from_string(topic)),
                         ACCESS_CONSUME);
}

// An empty `topic` stands for any of the keyspace's topics.
static bool only_consumes(struct admin_call *call, const struct catalog_keyspace *keyspace,
                          const char *topic) {
    if (admin__is_operator(call) ||
        admin__covers(call, (struct access_span){.keyspace = keyspace->id}, ACCESS_READ)) {
        return false;
    }
    if (topic[0] != '\0') { return consumes(call, keyspace, topic); }
    for (uint32_t i = 0; i < keyspace->topic_count; i++) {
        if (catalog_topic_at(keyspace, i) != 0 && consumes(call, keyspace, keyspace->topics[i])) {
            return true;
        }
    }
    return false;
}

static void reply(struct admin_call *call, struct tally *self) {
    const struct catalog_keyspace *keyspace = admin__keyspace_of(call, "", call->keyspace_id);
    if (keyspace == NULL) { return; }
    Lightcone__V1__TopicTally *topics[COMMAND_TOPICS_MAX];
    Lightcone__V1__OutboxTallyResponse response = LIGHTCONE__V1__OUTBOX_TALLY_RESPONSE__INIT;
    for (uint32_t i = 0; i < keyspace->topic_count; i++) {
        const uint32_t id = catalog_topic_at(keyspace, i);
        if (id == 0 || (call->topic_id != 0 && id != call->topic_id)) { continue; }
        if (self->is_limited && !consumes(call, keyspace, keyspace->topics[i])) { continue; }
        topics[response.n_topics++] =
            convert(call, keyspace->topics[i], keyspace->settings[i].paused, &self->topics[i]);
    }
    if (call->topic_id != 0 && response.n_topics == 0) {
        admin__fail(call, STATUS_NOT_FOUND, "topic", "the topic was deleted");
        return;
    }
    response.topics = topics;
    admin__reply(call, &response.base);
}

static void ask(struct admin_call *call);

static void told(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    if (call == NULL) { return; }
    struct tally *self = call->progress;
    struct slice *key = &self->next.from.key;
    if (command_tally_add(result->payload, self->topics, &self->next) != STATUS_OK) {
        admin__fail(call, STATUS_CORRUPT, NULL, "cannot decode the leader's response");
    } else if (key->size == 0) {
        reply(call, self);
    } else {
        key->data = memcpy(self->key, key->data, key->size);
        admin__go_on(call, ask);
    }
}

static void ask(struct admin_call *call) {
    const struct tally *self = call->progress;
    call->router = (struct router_call){COMMAND_TALLY, self->next.from.key,
                                        .deadline_ns = admin__deadline_ns(call), .done = told};
    admin__walk_step(self->walk, &call->router);
}

void admin__outbox_tally(struct admin_call *call) {
    const Lightcone__V1__OutboxTallyRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace =
        admin__keyspace_granted(call, request->keyspace, request->keyspace_id);
    if (keyspace == NULL) { return; }
    const struct access_span all = {.keyspace = keyspace->id};
    const bool is_limited = only_consumes(call, keyspace, request->topic);
    if (!is_limited && !admin__is_operator(call) && !admin__permit(call, all, ACCESS_READ)) {
        return;
    }
    call->keyspace_id = keyspace->id;
    if (request->topic[0] != '\0') {
        call->topic_id = admin__topic_of(call, keyspace, request->topic);
        if (call->topic_id == 0) { return; }
    }
    struct tally *self = call->progress = admin__alloc(call, sizeof(*self));
    self->is_limited = is_limited && call->topic_id == 0;
    shard_keyspace_prefix(call->keyspace_id, self->key);
    self->next.from.key = slice_make(self->key, SHARD_KEYSPACE_PREFIX_SIZE);
    self->walk = admin__walk_create(call, GATEWAY_RATE_NEW);
    ask(call);
}
