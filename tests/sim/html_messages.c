// SPDX-License-Identifier: Apache-2.0
// Converts recorded messages to one table per message type.
#include "dataplane/base/minmax.h"
#include "dataplane/base/plural.h"
#include "tests/sim/html.h"

#include <inttypes.h>

static const char *const kinds[SIM_TRAFFIC_COUNT] = {"election", "replication", "request",
                                                     "liveness", "background"};

static const char *const outcomes[SIM_TRANSIT_COUNT] = {
    "delivered", "in flight when the run ended", "lost in the network", "lost to a partition",
    "lost because the receiver was down or had restarted"};

static const struct raft_type {
    const char *name;
    const char *rejection;
    const char *fields[3];  // the names of index, commit and entry_count, as far as they apply
} raft_types[RAFT_MESSAGE_TYPE_COUNT] = {
    [RAFT_PREVOTE_REQUEST] = {"PreVote", NULL, {"last index"}},
    [RAFT_PREVOTE_REPLY] = {"PreVote granted", "PreVote rejected", {NULL}},
    [RAFT_VOTE_REQUEST] = {"RequestVote", NULL, {"last index"}},
    [RAFT_VOTE_REPLY] = {"RequestVote granted", "RequestVote rejected", {NULL}},
    [RAFT_APPEND_REQUEST] = {"AppendEntries", NULL, {"previous index", "commit", "entries"}},
    [RAFT_APPEND_REPLY] = {"AppendEntries accepted", "AppendEntries rejected", {"index"}},
    [RAFT_TIMEOUT_NOW] = {"TimeoutNow", NULL, {NULL}},
    [RAFT_SNAPSHOT_OFFER] = {"InstallSnapshot", NULL, {"index"}},
};

static const char *type_name(const struct sim_recorded_message *message) {
    if (message->type != PEER_RAFT) { return sim_net_type_name(message->type); }
    const struct raft_type *type = &raft_types[message->raft_type];
    return message->reject && type->rejection != NULL ? type->rejection : type->name;
}

static json_t *field_names(const struct sim_recorded_message *message) {
    if (message->type != PEER_RAFT) { return json_array(); }
    const char *const *names = raft_types[message->raft_type].fields;
    return json_pack("[s s s* s* s*]", "shard", "term", names[0], names[1], names[2]);
}

static void add_message(json_t *types, const char *kind, const struct sim_recorded_message *m) {
    json_t *type = json_object_get(types, type_name(m));
    if (type == NULL) {
        type = json_pack("{ss so s[]}", "kind", kind, "fields", field_names(m), "rows");
        json_object_set_new(types, type_name(m), type);
    }
    const json_int_t sent = sim_html_time(m->sent_ns);
    json_t *row = json_pack("[I I i i i]", sent, sim_html_time(m->ended_ns) - sent,
                            sim_html_lane(m->from), sim_html_lane(m->to), (int)m->outcome);
    const uint64_t values[] = {m->shard.v, m->term, m->index, m->commit, m->entry_count};
    const size_t field_count = json_array_size(json_object_get(type, "fields"));
    for (size_t i = 0; i < field_count && i < sizeof(values) / sizeof(*values); i++) {
        json_array_append_new(row, json_integer((json_int_t)values[i]));
    }
    json_array_append_new(json_object_get(type, "rows"), row);
}

static void add_ring(json_t *types, const char *kind, const struct sim_message_ring *ring,
                     json_t *notes) {
    const uint64_t first = ring->count - min_u64(ring->count, SIM_RECORDED_MESSAGES_MAX);
    for (uint64_t i = first; i < ring->count; i++) {
        add_message(types, kind, &ring->items[i % SIM_RECORDED_MESSAGES_MAX]);
    }
    if (first == 0) { return; }
    const uint64_t until_ms = ring->items[first % SIM_RECORDED_MESSAGES_MAX].sent_ns / 1000000 + 1;
    json_array_append_new(notes, json_sprintf("Omitted: %" PRIu64 " %s message%s before %.3f s. "
                                              "Use --html-until %" PRIu64 " for that period.",
                                              first, kind, plural(first), (double)until_ms / 1e3,
                                              until_ms));
}

json_t *sim_html_messages(const struct sim_recording *recording, json_t *notes) {
    json_t *types = json_object();
    for (uint32_t i = 0; i < SIM_TRAFFIC_COUNT; i++) {
        add_ring(types, kinds[i], &recording->traffic[i], notes);
    }
    if (recording->messages_until_ns < recording->to_ns) {
        json_array_append_new(notes, json_sprintf("Omitted: all messages after %.3f s.",
                                                  (double)recording->messages_until_ns / 1e9));
    }
    if (recording->unaddressed > 0) {
        json_array_append_new(notes,
                              json_sprintf("Omitted: %" PRIu64
                                           " message%s to IDs that no node had at the time.",
                                           recording->unaddressed, plural(recording->unaddressed)));
    }
    json_t *names = json_array();
    for (uint32_t i = 0; i < SIM_TRANSIT_COUNT; i++) {
        json_array_append_new(names, json_string(outcomes[i]));
    }
    return json_pack("{so so}", "outcomes", names, "types", types);
}
