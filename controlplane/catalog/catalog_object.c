// SPDX-License-Identifier: Apache-2.0
// Design: one encoding per object, shared by commands, deltas, digests and the store, so that a
// field added in one place cannot be forgotten in another. Shards use shard_descriptor_encode.
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_options.h"
#include "controlplane/catalog/catalog_slot.h"
#include "dataplane/base/assert.h"
#include "txn/command/command_expiry.h"

#include <string.h>

void catalog__put_text(struct codec_writer *w, const char *text, size_t size) {
    codec_put_slice(w, slice_make(text, strnlen(text, size)));
}

void catalog__get_text(struct codec_reader *r, char *out, size_t size) {
    struct slice text = codec_get_slice(r, size - 1);
    memset(out, 0, size);
    if (text.size == 0) { return; }
    ASSERT(text.size < size);
    if (memchr(text.data, 0, text.size) != NULL) {
        codec_fail(r);
        return;
    }
    memcpy(out, text.data, text.size);
}

void catalog__put_nodes(struct codec_writer *w, const struct node_id *nodes, uint32_t count) {
    codec_put_varint(w, count);
    for (uint32_t i = 0; i < count; i++) {
        codec_put_u32(w, nodes[i].v);
    }
}

uint32_t catalog__get_nodes(struct codec_reader *r, struct node_id out[CATALOG_NODES_MAX]) {
    const uint64_t count = codec_get_count(r, sizeof(uint32_t));
    if (count > CATALOG_NODES_MAX) { codec_fail(r); }
    uint32_t i = 0;
    for (; i < count && r->status == STATUS_OK; i++) {
        out[i].v = codec_get_u32(r);
    }
    return i;
}

void catalog__put_node_self(struct codec_writer *w, const struct catalog_node *node) {
    codec_put_u32(w, node->id.v);
    codec_put_u64(w, node->incarnation);
    catalog__put_text(w, node->peer_address, sizeof(node->peer_address));
    catalog__put_text(w, node->rpc_address, sizeof(node->rpc_address));
    catalog__put_text(w, node->region, sizeof(node->region));
    catalog__put_text(w, node->zone, sizeof(node->zone));
    codec_put_u32(w, (uint32_t)node->latitude_microdegrees);
    codec_put_u32(w, (uint32_t)node->longitude_microdegrees);
}

void catalog__get_node_self(struct codec_reader *r, struct catalog_node *out) {
    out->id.v = codec_get_u32(r);
    out->incarnation = codec_get_u64(r);
    catalog__get_text(r, out->peer_address, sizeof(out->peer_address));
    catalog__get_text(r, out->rpc_address, sizeof(out->rpc_address));
    catalog__get_text(r, out->region, sizeof(out->region));
    catalog__get_text(r, out->zone, sizeof(out->zone));
    // Two's complement on every compiler that builds this (gcc and clang define it so).
    out->latitude_microdegrees = (int32_t)codec_get_u32(r);
    out->longitude_microdegrees = (int32_t)codec_get_u32(r);
}

bool catalog__has_services(const struct catalog_node *node) {
    static const struct catalog_node none;
    return !catalog_node_same_services(node, &none);
}

void catalog__put_services(struct codec_writer *w, const struct catalog_node *node) {
    for (uint32_t i = 0; i < CATALOG_SERVICES_MAX; i++) {
        catalog__put_text(w, node->services[i], sizeof(node->services[i]));
    }
}

void catalog__get_services(struct codec_reader *r, struct catalog_node *out) {
    for (uint32_t i = 0; i < CATALOG_SERVICES_MAX; i++) {
        catalog__get_text(r, out->services[i], sizeof(out->services[i]));
    }
}

void catalog__get_host(struct codec_reader *r, struct catalog_node *out) {
    catalog__get_text(r, out->host, sizeof(out->host));
    if (out->host[0] == '\0') { codec_fail(r); }
}

enum {
    HAS_INTENT = 0x80,
    IS_FENCED = 0x40,
    HAS_CERTIFICATE = 0x20,
    HAS_SERVICES = 0x10,
    HAS_EXTENSION = 0x08
};
_Static_assert((int)CATALOG_NODE_STATE_COUNT <= (int)HAS_EXTENSION, "they share a byte");

// The extension is one byte: the slot shift, and this flag.
enum { HAS_HOST = 0x80 };
_Static_assert((int)CATALOG_SLOT_COUNT <= (int)HAS_HOST, "they share a byte");

static void get_extension(struct codec_reader *r, struct catalog_node *out) {
    const uint8_t extension = codec_get_u8(r);
    out->slot_shift = extension & (uint8_t)~HAS_HOST;
    if (extension == 0 || out->slot_shift >= CATALOG_SLOT_COUNT) { codec_fail(r); }
    if ((extension & HAS_HOST) != 0) { catalog__get_host(r, out); }
}

// A node without an intent and a certificate is encoded as version 1 has it.
void catalog__node_encode(struct codec_writer *w, const struct catalog_node *node) {
    catalog__put_node_self(w, node);
    const struct catalog_intent *intent = &node->intent;
    const bool has_intent = intent->since.v != 0 || intent->boot != 0 || intent->by[0] != '\0';
    const bool named = node->certificate[0] != '\0';
    const bool serves = catalog__has_services(node);
    const uint8_t extension = (uint8_t)(node->slot_shift | (node->host[0] != '\0' ? HAS_HOST : 0));
    codec_put_u8(w, (uint8_t)(node->state | (has_intent ? HAS_INTENT : 0) |
                              (node->fenced ? IS_FENCED : 0) | (named ? HAS_CERTIFICATE : 0) |
                              (serves ? HAS_SERVICES : 0) | (extension != 0 ? HAS_EXTENSION : 0)));
    codec_put_varint(w, node->version);
    if (named) { catalog__put_text(w, node->certificate, sizeof(node->certificate)); }
    if (serves) { catalog__put_services(w, node); }
    if (extension != 0) { codec_put_u8(w, extension); }
    if ((extension & HAS_HOST) != 0) { catalog__put_text(w, node->host, sizeof(node->host)); }
    if (!has_intent) { return; }
    codec_put_u64(w, intent->since.v);
    codec_put_u32(w, intent->boot);
    catalog__put_text(w, intent->by, sizeof(intent->by));
}

enum status catalog__node_decode(struct codec_reader *r, struct catalog_node *out) {
    struct catalog_node node = {.id = {0}};
    catalog__get_node_self(r, &node);
    uint8_t state = codec_get_u8(r);
    node.version = codec_get_varint(r);
    node.fenced = (state & IS_FENCED) != 0;
    if ((state & HAS_CERTIFICATE) != 0) {
        catalog__get_text(r, node.certificate, sizeof(node.certificate));
        if (node.certificate[0] == '\0') { codec_fail(r); }
    }
    if ((state & HAS_SERVICES) != 0) {
        catalog__get_services(r, &node);
        if (!catalog__has_services(&node)) { codec_fail(r); }
    }
    if ((state & HAS_EXTENSION) != 0) { get_extension(r, &node); }
    state &= (uint8_t) ~(IS_FENCED | HAS_CERTIFICATE | HAS_SERVICES | HAS_EXTENSION);
    if ((state & HAS_INTENT) != 0) {
        state -= HAS_INTENT;
        node.intent.since.v = codec_get_u64(r);
        node.intent.boot = codec_get_u32(r);
        catalog__get_text(r, node.intent.by, sizeof(node.intent.by));
    }
    if (node.id.v == 0 || node.id.v == UINT32_MAX || state >= CATALOG_NODE_STATE_COUNT) {
        codec_fail(r);
    }
    if (r->status != STATUS_OK) { return r->status; }
    node.state = (enum catalog_node_state)state;
    *out = node;
    return STATUS_OK;
}

enum {
    HAS_OPTIONS = 1 << 5,
    WAS_RENAMED = 1 << 6,
    HAS_NAMED_AT = 1 << 7,
    IS_RESTORED = 1 << 9,
    HAS_GENERATIONS = 1 << 10,
    HAS_TTL = 1 << 11,
    HAS_RETENTION = 1 << 12,
    HAS_DELETION = 1 << 13,
    HAS_POLICY = 1 << 14,
    HAS_SETTINGS = 1 << 15
};

static bool has_settings(const struct catalog_keyspace *keyspace) {
    for (uint32_t i = 0; i < keyspace->topic_count; i++) {
        if (!command_topic_equal(&keyspace->settings[i], &COMMAND_TOPIC_DEFAULT)) { return true; }
    }
    return false;
}

static void put_history(struct codec_writer *w, const struct catalog_keyspace *home) {
    const struct catalog_home_history *history = &home->homes;
    codec_put_u8(w, (uint8_t)history->count);
    codec_put_u8(w, (uint8_t)(home->home_state << 1 | history->detached));
    for (uint32_t i = 0; i < history->count; i++) {
        catalog__put_text(w, history->regions[i], sizeof(history->regions[i]));
        codec_put_varint(w, history->inherited[i]);
    }
}

static void get_history(struct codec_reader *r, struct catalog_keyspace *home) {
    struct catalog_home_history *history = &home->homes;
    history->count = codec_get_u8(r);
    const uint8_t flags = codec_get_u8(r);
    history->detached = (flags & 1) != 0;
    home->home_state = (enum catalog_home_state)(flags >> 1);
    if (history->count > SHARD_HOME_NUMBERS || history->count <= shard_home_number(home->id) ||
        home->home_state >= CATALOG_HOME_STATE_COUNT) {
        codec_fail(r);
    }
    for (uint32_t i = 0; i < history->count && r->status == STATUS_OK; i++) {
        catalog__get_text(r, history->regions[i], sizeof(history->regions[i]));
        const uint64_t inherited = codec_get_varint(r);
        if (inherited >> history->count != 0) { codec_fail(r); }
        history->inherited[i] = (uint16_t)inherited;
    }
}

// The number of topics shares a word with that of replicas: without topics a keyspace is encoded as
// version 1 has it, and with default settings as version 3 has it.
void catalog__keyspace_encode(struct codec_writer *w, const struct catalog_keyspace *keyspace) {
    codec_put_u32(w, keyspace->id);
    catalog__put_text(w, keyspace->name, sizeof(keyspace->name));
    const uint32_t settings = has_settings(keyspace) ? HAS_SETTINGS : 0;
    const uint32_t policy = keyspace->policy.version != 0 ? HAS_POLICY : 0;
    const uint32_t deletion = catalog_keyspace_is_deleted(keyspace) ? HAS_DELETION : 0;
    const uint32_t retention = keyspace->retention_ms != 0 ? HAS_RETENTION : 0;
    const uint32_t ttl = keyspace->ttl_ms != 0 ? HAS_TTL : 0;
    const uint32_t generations = catalog_has_deleted_topics(keyspace) ? HAS_GENERATIONS : 0;
    const uint32_t restored = keyspace->restored ? IS_RESTORED : 0;
    const uint32_t named = keyspace->named_at.v != 0 ? HAS_NAMED_AT : 0;
    const uint32_t renamed = keyspace->previously_named_at.v != 0 ? WAS_RENAMED : 0;
    const uint32_t options = shard_has_options(&keyspace->options) ? HAS_OPTIONS : 0;
    codec_put_u32(w, keyspace->replicas | options | named | renamed | restored | generations | ttl |
                         retention | deletion | policy | settings | keyspace->topic_count << 16);
    codec_put_varint(w, keyspace->version);
    if (named != 0) { codec_put_u64(w, keyspace->named_at.v); }
    if (renamed != 0) { codec_put_u64(w, keyspace->previously_named_at.v); }
    if (shard_is_home(keyspace->id)) { put_history(w, keyspace); }
    if (retention != 0) { codec_put_varint(w, keyspace->retention_ms); }
    if (ttl != 0) { codec_put_varint(w, keyspace->ttl_ms); }
    if (options != 0) { catalog__options_encode(w, &keyspace->options); }
    if (deletion != 0) { catalog__deletion_encode(w, &keyspace->deletion); }
    if (policy != 0) {
        codec_put_varint(w, keyspace->policy.version);
        catalog__policy_encode(w, &keyspace->policy);
    }
    for (uint32_t i = 0; i < keyspace->topic_count; i++) {
        catalog__put_text(w, keyspace->topics[i], sizeof(keyspace->topics[i]));
        if (generations != 0) { codec_put_u32(w, keyspace->generations[i]); }
        if (settings != 0) { command_topic_encode(w, &keyspace->settings[i]); }
    }
}

static uint64_t get_duration(struct codec_reader *r, uint64_t ms_max) {
    const uint64_t ms = codec_get_varint(r);
    if (ms == 0 || ms > ms_max) { codec_fail(r); }
    return ms;
}

static struct hlc_ts get_time(struct codec_reader *r) {
    const struct hlc_ts time = {codec_get_u64(r)};
    if (time.v == 0) { codec_fail(r); }
    return time;
}

enum status catalog__keyspace_decode(struct codec_reader *r, struct catalog_keyspace *out) {
    struct catalog_keyspace keyspace = {.id = codec_get_u32(r)};
    catalog__get_text(r, keyspace.name, sizeof(keyspace.name));
    const uint32_t counts = codec_get_u32(r);
    keyspace.replicas =
        counts % IS_RESTORED & ~(uint32_t)(HAS_NAMED_AT | WAS_RENAMED | HAS_OPTIONS);
    keyspace.restored = (counts & IS_RESTORED) != 0;
    keyspace.topic_count = counts >> 16;
    keyspace.version = codec_get_varint(r);
    if ((counts & HAS_NAMED_AT) != 0) { keyspace.named_at = get_time(r); }
    if ((counts & WAS_RENAMED) != 0) { keyspace.previously_named_at = get_time(r); }
    if (shard_is_home(keyspace.id)) { get_history(r, &keyspace); }
    if ((counts & HAS_RETENTION) != 0) {
        keyspace.retention_ms = get_duration(r, CATALOG_RETENTION_MS_MAX);
    }
    if ((counts & HAS_TTL) != 0) { keyspace.ttl_ms = get_duration(r, COMMAND_TTL_MS_MAX); }
    if ((counts & HAS_OPTIONS) != 0) {
        keyspace.options = catalog__options_decode(r);
        if (!shard_has_options(&keyspace.options)) { codec_fail(r); }
    }
    if ((counts & HAS_DELETION) != 0) { catalog__deletion_decode(r, &keyspace.deletion); }
    if ((counts & HAS_POLICY) != 0) {
        keyspace.policy.version = codec_get_varint(r);
        catalog__policy_decode(r, &keyspace.policy);
        if (keyspace.policy.version == 0) { codec_fail(r); }
    }
    if (keyspace.topic_count > CATALOG_TOPICS_MAX) { codec_fail(r); }
    for (uint32_t i = 0; i < keyspace.topic_count && r->status == STATUS_OK; i++) {
        catalog__get_text(r, keyspace.topics[i], sizeof(keyspace.topics[i]));
        if ((counts & HAS_GENERATIONS) != 0) { keyspace.generations[i] = codec_get_u32(r); }
        keyspace.settings[i] =
            (counts & HAS_SETTINGS) != 0 ? command_topic_decode(r) : COMMAND_TOPIC_DEFAULT;
    }
    if (keyspace.id == 0 || keyspace.id == UINT32_MAX || keyspace.name[0] == '\0' ||
        keyspace.replicas == 0 || keyspace.replicas > SHARD_REPLICAS_MAX) {
        codec_fail(r);
    }
    if (r->status != STATUS_OK) { return r->status; }
    *out = keyspace;
    return STATUS_OK;
}
