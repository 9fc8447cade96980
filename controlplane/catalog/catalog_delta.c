// SPDX-License-Identifier: Apache-2.0
// Design: a delta is u8 format, varint since, varint version, the three id counters, the cluster's
// version (from format 2 on), the settings (format 3, when they have changed), then nodes,
// keyspaces and shards that changed after `since`, each as varint count and objects. It names the
// version it starts from, because the receiver may only claim the version it ends at when it held
// everything before: with a lost delta between, the delta is skipped.
// A delta is decoded twice, first without effect, so that a corrupt one changes nothing; a copy of
// the reader costs nothing, while an undo would have to be written and tested.
//
// When something was removed after `since`, a flag in the format announces the removals and the ids
// of the nodes and keyspaces that stay, in front of the objects. Another flag announces the grants
// and tokens, which come whole behind those, and another the jobs.
//
// A third flag announces the version up to which absorbed shards were forgotten. A delta from
// before that version has all shards, and they replace the receiver's. A last one announces the
// epochs, which come whole.
//
// LIMIT: a delta is one message: a full one of 16384 shards is about 2 MB with short keys.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"

enum { DELTA_FORMAT = 1, DELTA_FORMAT_VERSIONED = 2, DELTA_FORMAT_SETTINGS = 3 };

// Such a copy may have changes that the rebuilt catalog never saw, so it is replaced as a whole.
static bool precedes_rebuild(uint64_t copy, uint64_t version) {
    return catalog_generation(copy) < catalog_generation(version);
}

static void put_removals(const struct catalog *self, struct codec_writer *w) {
    catalog__removals_encode(w, &self->removals);
    codec_put_varint(w, self->node_count);
    for (uint32_t i = 0; i < self->node_count; i++) {
        codec_put_u32(w, self->nodes[i].id.v);
    }
    codec_put_varint(w, self->keyspace_count);
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        codec_put_u32(w, self->keyspaces[i].id);
    }
}

static void put_shards(const struct catalog *self, uint64_t since, struct codec_writer *w) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog__descriptor_count(self); i++) {
        count += catalog__descriptor_at(self, i)->map_version > since ? 1 : 0;
    }
    codec_put_varint(w, count);
    for (uint32_t i = 0; i < catalog__descriptor_count(self); i++) {
        const struct shard_descriptor *shard = catalog__descriptor_at(self, i);
        if (shard->map_version > since) { shard_descriptor_encode(w, shard); }
    }
}

void catalog_encode_delta(const struct catalog *self, uint64_t since, struct codec_writer *w) {
    if (precedes_rebuild(since, self->version)) { since = 0; }
    const bool settings = self->settings.version > since;
    const bool removes = self->removals.version > since;
    const bool access = self->access.version > since;
    const bool jobs = self->jobs.version > since;
    const uint64_t forgotten = self->absorbed.forgotten;
    const bool epochs = self->epochs.version > since;
    codec_put_u8(w, (settings ? DELTA_FORMAT_SETTINGS : DELTA_FORMAT_VERSIONED) |
                        (removes ? DELTA_REMOVES : 0) | (access ? DELTA_ACCESS : 0) |
                        (forgotten > 0 ? DELTA_FORGOTTEN : 0) | (epochs ? DELTA_EPOCHS : 0) |
                        (jobs ? DELTA_JOBS : 0));
    codec_put_varint(w, since);
    codec_put_varint(w, self->version);
    codec_put_u32(w, self->next_node);
    codec_put_u32(w, self->next_keyspace);
    codec_put_u64(w, self->next_shard);
    codec_put_u32(w, self->cluster_version);
    if (settings) { catalog__settings_encode(w, &self->settings); }
    if (epochs) { catalog__epochs_encode(w, &self->epochs); }
    if (removes) { put_removals(self, w); }
    if (access) { catalog__access_encode(w, &self->access); }
    if (jobs) { catalog__jobs_encode(w, &self->jobs); }
    if (forgotten > 0) { codec_put_varint(w, forgotten); }
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->node_count; i++) {
        count += self->nodes[i].version > since ? 1 : 0;
    }
    codec_put_varint(w, count);
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (self->nodes[i].version > since) { catalog__node_encode(w, &self->nodes[i]); }
    }
    count = 0;
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        count += self->keyspaces[i].version > since ? 1 : 0;
    }
    codec_put_varint(w, count);
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        if (self->keyspaces[i].version > since) {
            catalog__keyspace_encode(w, &self->keyspaces[i]);
        }
    }
    put_shards(self, since < forgotten ? 0 : since, w);
}

struct catalog_delta_head {
    uint64_t since;
    uint64_t version;
    uint32_t next_node;
    uint32_t next_keyspace;
    uint64_t next_shard;
    uint32_t cluster_version;
    uint64_t forgotten;
    struct catalog__settings settings;
    struct catalog_epochs epochs;
    struct catalog__removals removals;  // owned
    struct catalog__access access;      // owned
    struct catalog__jobs jobs;          // owned
    struct slice nodes;                 // with removals: the ids that stay, as u32
    struct slice keyspaces;
    struct shard_descriptor *group;  // takes the catalogue's own shard; may be NULL
};

static void catalog_delta_head_deinit(struct catalog_delta_head *self) {
    mem_free(self->removals.shards);
    mem_free(self->jobs.items);
    catalog__access_deinit(&self->access);
}

static struct slice get_ids(struct codec_reader *r) {
    return codec_get_raw(r, codec_get_count(r, sizeof(uint32_t)) * sizeof(uint32_t));
}

static bool has_id(struct slice ids, uint32_t id) {
    for (size_t at = 0; at < ids.size; at += sizeof(id)) {
        if (codec_load_u32(ids.data + at) == id) { return true; }
    }
    return false;
}

static struct catalog_delta_head catalog_delta_head(struct codec_reader *r) {
    const uint8_t first = codec_get_u8(r);
    const uint8_t format = first % DELTA_JOBS;
    if (format < DELTA_FORMAT || format > DELTA_FORMAT_SETTINGS) { codec_fail(r); }
    struct catalog_delta_head head = {.since = codec_get_varint(r)};
    head.version = codec_get_varint(r);
    head.next_node = codec_get_u32(r);
    head.next_keyspace = codec_get_u32(r);
    head.next_shard = codec_get_u64(r);
    const bool versioned = format >= DELTA_FORMAT_VERSIONED;
    head.cluster_version = versioned ? codec_get_u32(r) : CATALOG_LEGACY_FIRST_VERSION;
    if ((first & catalog__legacy_unknown_delta_flags(head.cluster_version)) != 0) { codec_fail(r); }
    if (format == DELTA_FORMAT_SETTINGS) { catalog__settings_decode(r, &head.settings); }
    if ((first & DELTA_EPOCHS) != 0) {
        catalog__epochs_decode(r, &head.epochs);
        if (head.epochs.version > head.version) { codec_fail(r); }
    }
    if (first >= DELTA_REMOVES) {
        catalog__removals_decode(r, &head.removals);
        head.nodes = get_ids(r);
        head.keyspaces = get_ids(r);
    }
    if ((first & DELTA_ACCESS) != 0) {
        catalog__access_decode(r, &head.access);
        if (head.access.version > head.version) { codec_fail(r); }
    }
    if ((first & DELTA_JOBS) != 0) {
        catalog__jobs_decode(r, &head.jobs);
        if (head.jobs.version > head.version) { codec_fail(r); }
    }
    if ((first & DELTA_FORGOTTEN) != 0) {
        head.forgotten = codec_get_varint(r);
        if (head.forgotten > head.version) { codec_fail(r); }
    }
    if (head.settings.version > head.version || head.removals.version > head.version) {
        codec_fail(r);
    }
    if (head.next_node == 0 || head.next_keyspace == 0 ||
        head.next_shard < CATALOG_FIRST_DATA_SHARD) {
        codec_fail(r);
    }
    return head;
}

// What a delta says about an object must fit its own head: else ids could be given out twice.
static bool catalog_delta_fits(const struct catalog_delta_head *head, uint64_t version,
                               bool below) {
    return below && version > 0 && version <= head->version;
}

static void catalog_delta_node(struct catalog *self, const struct catalog_delta_head *head,
                               struct codec_reader *r) {
    struct catalog_node node;
    if (catalog__node_decode(r, &node) != STATUS_OK) { return; }
    if (!catalog_delta_fits(head, node.version, node.id.v < head->next_node)) {
        codec_fail(r);
        return;
    }
    if (self == NULL) { return; }
    const struct catalog_node *held = catalog_node(self, node.id);
    if (held != NULL && held->version >= node.version) { return; }
    if (catalog__put_node(self, &node) != STATUS_OK) { codec_fail(r); }
}

static void catalog_delta_keyspace(struct catalog *self, const struct catalog_delta_head *head,
                                   struct codec_reader *r) {
    struct catalog_keyspace keyspace;
    if (catalog__keyspace_decode(r, &keyspace) != STATUS_OK) { return; }
    if (!catalog_delta_fits(head, keyspace.version,
                            shard_keyspace_serial(keyspace.id) < head->next_keyspace)) {
        codec_fail(r);
        return;
    }
    if (self == NULL) { return; }
    const struct catalog_keyspace *held = catalog_keyspace_by_id(self, keyspace.id);
    const struct catalog_keyspace *named =
        catalog_keyspace_by_name(self, slice_from_string(keyspace.name));
    if (held != NULL && held->version >= keyspace.version) { return; }
    // The name's former holder has changed too, and comes later in this delta.
    if (named != NULL && named->id > keyspace.id && !catalog_keyspace_is_deleted(&keyspace)) {
        catalog__drop_keyspace(self, named->id);
    }
    if (catalog__put_keyspace(self, &keyspace) != STATUS_OK) { codec_fail(r); }
}

static void catalog_delta_shard(struct catalog *self, const struct catalog_delta_head *head,
                                struct codec_reader *r) {
    struct shard_descriptor shard = {.id = {0}};
    if (shard_descriptor_decode(r, &shard) != STATUS_OK) { return; }
    bool fits = catalog_delta_fits(head, shard.map_version, shard.id.v < head->next_shard) &&
                shard.replica_count >= 1;
    if (!fits) { codec_fail(r); }
    if (fits && self != NULL) {
        const struct shard_descriptor *held = catalog__shard(self, shard.id);
        if ((held == NULL || held->map_version < shard.map_version) &&
            catalog__put_shard(self, &shard) != STATUS_OK) {
            codec_fail(r);
        }
    }
    if (fits && head->group != NULL && shard_id_equal(shard.id, SHARD_CATALOG)) {
        shard_descriptor_deinit(head->group);
        shard_descriptor_copy(head->group, &shard);
    }
    shard_descriptor_deinit(&shard);
}

// Reads everything behind the head; `self` NULL = only look.
static enum status catalog_delta_walk(struct catalog *self, const struct catalog_delta_head *head,
                                      struct codec_reader *r) {
    uint64_t nodes = codec_get_count(r, 1);
    for (uint64_t i = 0; i < nodes && r->status == STATUS_OK; i++) {
        catalog_delta_node(self, head, r);
    }
    uint64_t keyspaces = codec_get_count(r, 1);
    for (uint64_t i = 0; i < keyspaces && r->status == STATUS_OK; i++) {
        catalog_delta_keyspace(self, head, r);
    }
    uint64_t shards = codec_get_count(r, 1);
    for (uint64_t i = 0; i < shards && r->status == STATUS_OK; i++) {
        catalog_delta_shard(self, head, r);
    }
    return codec_finish(r);
}

// Comes before the objects, which may need the room.
static void take_removals(struct catalog *self, struct catalog_delta_head *head) {
    for (uint32_t i = self->node_count; i > 0; i--) {
        const struct node_id id = self->nodes[i - 1].id;
        if (!has_id(head->nodes, id.v)) { catalog__drop_node(self, id); }
    }
    for (uint32_t i = self->keyspace_count; i > 0; i--) {
        const uint32_t id = self->keyspaces[i - 1].id;
        if (!has_id(head->keyspaces, id)) { catalog__drop_keyspace(self, id); }
    }
    catalog__take_removals(self, &head->removals);
}

static enum status take(struct catalog *self, struct catalog_delta_head *head,
                        struct codec_reader *r) {
    const bool follows = head->since <= self->version && head->version > self->version;
    if (head->since > self->version) { MARK("catalog.delta.gap"); }
    if (!follows) { return STATUS_OK; }
    if (head->since == 0 && precedes_rebuild(self->version, head->version)) {
        catalog__reset(self);
    }
    if (head->removals.version > self->removals.version) { take_removals(self, head); }
    if (head->forgotten > self->version && !MUTANT(MERGE_MISSED)) { catalog__clear_shards(self); }
    const enum status st = catalog_delta_walk(self, head, r);
    if (st == STATUS_OK) { self->absorbed.forgotten = head->forgotten; }
    catalog__prune_absorbed(self);
    if (st != STATUS_OK) { return st; }
    if (head->next_node > self->next_node) { self->next_node = head->next_node; }
    if (head->next_keyspace > self->next_keyspace) { self->next_keyspace = head->next_keyspace; }
    if (head->next_shard > self->next_shard) { self->next_shard = head->next_shard; }
    if (head->cluster_version > self->cluster_version) {
        self->cluster_version = head->cluster_version;
    }
    if (head->epochs.version > self->epochs.version) { self->epochs = head->epochs; }
    if (head->settings.version > self->settings.version) { self->settings = head->settings; }
    if (head->access.version > self->access.version) { catalog__take_access(self, &head->access); }
    if (head->jobs.version > self->jobs.version) { catalog__take_jobs(self, &head->jobs); }
    self->version = head->version;
    shard_map_note_version(self->map, head->version);
    return STATUS_OK;
}

enum status catalog_apply_delta(struct catalog *self, struct slice delta) {
    struct codec_reader r;
    codec_reader_init(&r, delta);
    struct catalog_delta_head head = catalog_delta_head(&r);
    struct codec_reader again = r;
    enum status st = catalog_delta_walk(NULL, &head, &r);
    if (st == STATUS_OK && self->machine_fed) {
        MARK("catalog.delta.machine_fed");
        // Without a quorum the log stands still, and clients with a newer epoch would be refused.
        if (head.epochs.version > self->heard_epochs.version) { self->heard_epochs = head.epochs; }
    } else if (st == STATUS_OK) {
        st = take(self, &head, &again);
    }
    catalog_delta_head_deinit(&head);
    return st;
}

bool catalog_delta_group(struct slice delta, struct shard_descriptor *out) {
    struct codec_reader r;
    codec_reader_init(&r, delta);
    struct catalog_delta_head head = catalog_delta_head(&r);
    *out = (struct shard_descriptor){.id = {0}};
    head.group = out;
    if (catalog_delta_walk(NULL, &head, &r) != STATUS_OK) { shard_descriptor_deinit(out); }
    catalog_delta_head_deinit(&head);
    return out->id.v != 0;
}

struct catalog *catalog_copy(const struct catalog *self) {
    struct catalog *copy = catalog_create();
    struct buf delta;
    buf_init(&delta, INT32_MAX);
    struct codec_writer w = codec_rewrite(&delta);
    catalog_encode_delta(self, 0, &w);
    ASSERT(w.status == STATUS_OK);
    const enum status st = catalog_apply_delta(copy, buf_slice(&delta));
    ASSERT(st == STATUS_OK);
    buf_deinit(&delta);
    return copy;
}
