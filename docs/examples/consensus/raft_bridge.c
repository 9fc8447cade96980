// SPDX-License-Identifier: Apache-2.0
//
// A minimal driver for dataplane/raft, which raft_node.py calls through ctypes. Syncs complete
// instantly, and the entire log stays in the core's cache, so there is no log store. Nodes exchange
// no liveness leases, so the core falls back to classic heartbeats.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/prng.h"
#include "dataplane/raft/raft.h"

#include <string.h>

enum { LOG_MAX = 4096, MESSAGE_SIZE_MAX = 1 << 20, NS_PER_MS = 1000000 };

typedef void (*bridge_send_fn)(uint32_t to, const uint8_t *data, size_t size);

struct bridge {
    struct raft_core *core;
    struct support support;
    struct log_store unused_store;
    struct prng prng;
    uint64_t now_ns;
    bridge_send_fn send;
};

static void send_message(struct bridge *self, struct raft_message message, uint64_t first_index) {
    struct log_entry entries[RAFT_APPEND_ENTRIES_MAX];
    for (uint32_t i = 0; i < message.entry_count; i++) {
        entries[i] = *raft_entry(self->core, first_index + i);
    }
    message.entries = entries;
    message.sequence = support_next_sequence(&self->support);

    struct buf wire;
    buf_init(&wire, MESSAGE_SIZE_MAX);
    struct codec_writer writer = codec_rewrite(&wire);
    raft_message_encode(&writer, &message);
    ASSERT(writer.status == STATUS_OK);
    self->send(message.to.v, wire.data, wire.size);
    buf_deinit(&wire);
}

static void step(struct bridge *self, struct raft_event event) {
    struct raft_action items[RAFT_ACTIONS_MAX];
    struct raft_actions actions = {.items = items, .count_max = RAFT_ACTIONS_MAX};
    event.now_ns = self->now_ns;
    event.random = prng_next(&self->prng);
    const enum status st = raft_core_step(self->core, &event, &actions);
    ASSERT_IF(st != STATUS_OK, event.type == RAFT_EVENT_MESSAGE);  // It may reject a liar's.
    raft_check(self->core);

    uint64_t synced = 0;
    for (uint32_t i = 0; i < actions.count; i++) {
        if (items[i].type == RAFT_ACTION_PERSIST) {
            synced = items[i].u.persist.sequence;
        } else if (items[i].type == RAFT_ACTION_SEND) {
            send_message(self, items[i].u.send.message, items[i].u.send.first_index);
        }
    }
    if (synced != 0) {
        step(self,
             (struct raft_event){.type = RAFT_EVENT_PERSISTED, .u.persisted_sequence = synced});
    }
}

// Appends a command if this node is the leader.
void bridge_propose(struct bridge *self, const char *command) {
    if (!raft_is_leader(self->core)) { return; }
    struct log_entry entry = {
        .index = raft_last_index(self->core) + 1,
        .term = raft_term(self->core),
        .kind = LOG_ENTRY_COMMAND,
        .payload = slice_make(command, strlen(command) + 1),
    };
    if (entry.index > LOG_MAX - RAFT_APPEND_ENTRIES_MAX) { FATAL("the example's log is full"); }
    log_entry_seal(&entry);
    step(self, (struct raft_event){.type = RAFT_EVENT_PROPOSE, .u.propose = {&entry, 1}});
    log_entry_unref(&entry);
}

void bridge_receive(struct bridge *self, uint32_t from, const uint8_t *data, size_t size) {
    struct bytes *wire = bytes_copy(slice_make(data, size));
    struct codec_reader reader;
    codec_reader_init(&reader, bytes_slice(wire));
    struct log_entry entries[RAFT_APPEND_ENTRIES_MAX];
    struct raft_message message;
    if (raft_message_decode(&reader, wire, &message, entries, RAFT_APPEND_ENTRIES_MAX) ==
        STATUS_OK) {
        message.from = (struct node_id){from};
        message.to = self->support.config.self;
        step(self, (struct raft_event){.type = RAFT_EVENT_MESSAGE, .u.message = &message});
        for (uint32_t i = 0; i < message.entry_count; i++) {
            log_entry_unref(&entries[i]);
        }
    }
    bytes_unref(wire);
    // A new leader must commit an entry of its own term.
    if (raft_last_term(self->core) < raft_term(self->core)) { bridge_propose(self, ""); }
}

void bridge_tick(struct bridge *self, uint32_t elapsed_ms) {
    self->now_ns += (uint64_t)elapsed_ms * NS_PER_MS;
    step(self, (struct raft_event){.type = RAFT_EVENT_TICK});
}

// Returns the command at an index, or NULL if it is not committed yet.
const char *bridge_committed(const struct bridge *self, uint64_t index) {
    if (index > raft_commit_index(self->core)) { return NULL; }
    return (const char *)raft_entry(self->core, index)->payload.data;
}

// Nodes are numbered from 1 to count. Node 1 campaigns immediately.
struct bridge *bridge_create(uint32_t node, uint32_t count, uint64_t seed, bridge_send_fn send) {
    ASSERT(count <= RAFT_VOTERS_MAX);
    struct bridge *self = mem_alloc(sizeof(*self));
    self->send = send;
    prng_init(&self->prng, seed);
    const struct support_config leases = {
        .self = {node},
        .boot = 1,
        .duration_ns = 400ULL * NS_PER_MS,
        .interval_ns = 100ULL * NS_PER_MS,
    };
    support_init(&self->support, &leases);

    struct raft_config_entry voters = {.membership = {.config_epoch = 1, .count = count}};
    for (uint32_t i = 0; i < count; i++) {
        voters.membership.members[i] = (struct raft_member){.node = {i + 1}, .incarnation = 1};
    }
    const struct raft_config config = {
        .shard = {1},
        .self = {node},
        .incarnation = 1,
        .configs = &voters,
        .config_count = 1,
        .support = &self->support,
        .log = &self->unused_store,
        .election_ns_min = 150ULL * NS_PER_MS,
        .resend_ns = 100ULL * NS_PER_MS,
        .inflight_messages_max = 256,
        .append_size_max = MESSAGE_SIZE_MAX / 2,
        .cache_count_max = LOG_MAX,
        .cache_size_max = UINT64_MAX,
    };
    const enum status st = raft_create(&config, 0, prng_next(&self->prng), &self->core);
    ASSERT(st == STATUS_OK);
    if (node == 1) { step(self, (struct raft_event){.type = RAFT_EVENT_CAMPAIGN}); }
    return self;
}

void bridge_destroy(struct bridge *self) {
    raft_destroy(self->core);
    mem_free(self);
}
