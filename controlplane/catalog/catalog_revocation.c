// SPDX-License-Identifier: Apache-2.0
// A later cutoff replaces an earlier one only when the list is full. Otherwise, removing a mistaken
// entry would also bring back the certificates that were revoked before it.
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_revocation_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>

const struct catalog_revocations *catalog_revocations(const struct catalog *self) {
    return &self->access.revocations;
}

const struct catalog_revocation *catalog_revocation(const struct catalog *self, uint64_t id) {
    const struct catalog_revocations *list = &self->access.revocations;
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].id == id) { return &list->items[i]; }
    }
    return NULL;
}

// --- Bytes ---

void catalog__revocation_encode(struct codec_writer *w, const struct catalog_revocation *self) {
    codec_put_varint(w, self->id);
    catalog__put_text(w, self->rule.subject, sizeof(self->rule.subject));
    codec_put_raw(w, slice_make(self->rule.key, sizeof(self->rule.key)));
    codec_put_varint(w, self->rule.cutoff_s);
    catalog__put_text(w, self->by, sizeof(self->by));
    codec_put_u64(w, self->at.v);
}

void catalog__revocation_decode(struct codec_reader *r, struct catalog_revocation *out) {
    *out = (struct catalog_revocation){.id = codec_get_varint(r)};
    catalog__get_text(r, out->rule.subject, sizeof(out->rule.subject));
    const struct slice key = codec_get_raw(r, sizeof(out->rule.key));
    if (r->status == STATUS_OK) { memcpy(out->rule.key, key.data, key.size); }
    out->rule.cutoff_s = codec_get_varint(r);
    catalog__get_text(r, out->by, sizeof(out->by));
    out->at.v = codec_get_u64(r);
    if (!tls_subject_is_valid(out->rule.subject)) { codec_fail(r); }
}

void catalog_revocations_encode(struct codec_writer *w, const struct catalog_revocations *self) {
    ASSERT(self->count <= CATALOG_REVOCATIONS_MAX + 1);
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->last_id);
    codec_put_varint(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        catalog__revocation_encode(w, &self->items[i]);
    }
}

void catalog_revocations_decode(struct codec_reader *r, struct catalog_revocations *out) {
    *out = (struct catalog_revocations){.version = codec_get_varint(r)};
    out->last_id = codec_get_varint(r);
    const uint64_t count = codec_get_varint(r);
    if (count > CATALOG_REVOCATIONS_MAX + 1 || out->last_id > out->version) {
        codec_fail(r);
        return;
    }
    out->items = mem_alloc_array(count + 1, sizeof(*out->items));
    for (uint64_t before = 0; out->count < count && r->status == STATUS_OK;) {
        struct catalog_revocation *it = &out->items[out->count++];
        catalog__revocation_decode(r, it);
        if (it->id <= before || it->id > out->last_id) { codec_fail(r); }
        before = it->id;
    }
}

// --- Changes ---

static void drop(struct catalog_revocations *list, const struct catalog_revocation *item) {
    const size_t index = (size_t)(item - list->items);
    list->count--;
    memmove(&list->items[index], item + 1, (list->count - index) * sizeof(*item));
}

enum status catalog__revocation_add(struct catalog *self, const struct catalog_revocation *item,
                                    struct catalog_receipt *receipt, struct err *err) {
    struct catalog_revocations *list = &self->access.revocations;
    const struct tls_revocation *rule = &item->rule;
    const struct catalog_revocation *superseded = NULL;
    for (uint32_t i = list->count; i > 0; i--) {
        const struct catalog_revocation *it = &list->items[i - 1];
        if (strcmp(it->rule.subject, rule->subject) != 0) { continue; }
        if (it->rule.cutoff_s == rule->cutoff_s &&
            memcmp(it->rule.key, rule->key, sizeof(rule->key)) == 0) {
            receipt->id = it->id;
            return STATUS_OK;
        }
        if (it->rule.cutoff_s != 0 && it->rule.cutoff_s < rule->cutoff_s) { superseded = it; }
    }
    const bool has_reserve =
        rule->cutoff_s != 0 && strcmp(rule->subject, CATALOG_ROOT_SUBJECT) == 0;
    if (list->count >= CATALOG_REVOCATIONS_MAX + (uint32_t)has_reserve) {
        if (superseded == NULL) {
            return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                           "a cluster can have at most %d revocations; remove those of expired "
                           "certificates with `lightcone cert revoked --remove ID`",
                           CATALOG_REVOCATIONS_MAX);
        }
        drop(list, superseded);
    }
    list->items = mem_realloc(list->items, (list->count + 1) * sizeof(*item));
    list->items[list->count] = *item;
    list->items[list->count++].id = receipt->id = ++list->last_id;
    list->version = receipt->version;
    return STATUS_OK;
}

enum status catalog__revocation_remove(struct catalog *self, uint64_t id,
                                       struct catalog_receipt *receipt, struct err *err) {
    const struct catalog_revocation *item = catalog_revocation(self, id);
    if (item == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "there is no revocation %" PRIu64, id);
    }
    drop(&self->access.revocations, item);
    self->access.revocations.version = receipt->version;
    receipt->id = id;
    return STATUS_OK;
}
