// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/reason.h"
#include "api/toolkit/session/row_scan.h"
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"

#include <stdlib.h>
#include <string.h>

enum { READ_KEYS_MAX = 512 };

struct backup_keys_item {
    struct table_handle hh;
    uint8_t data[];
};

static struct slice key_of(const struct backup_keys_item *item) {
    return slice_make(item->data, item->hh.keylen);
}

bool backup_keys_are_all(const struct backup_keys *self) {
    return self->size_left == 0;
}

void backup_keys_set_all(struct backup_keys *self) {
    struct backup_keys_item *item = self->items;
    HASH_CLEAR(hh, self->items);
    while (item != NULL) {
        struct backup_keys_item *following = item->hh.next;
        mem_free(item);
        item = following;
    }
    self->size_left = 0;
}

void backup_keys_add(struct backup_keys *self, struct slice key) {
    struct backup_keys_item *item = NULL;
    const size_t size = sizeof(*item) + key.size;
    HASH_FIND(hh, self->items, key.data, (unsigned)key.size, item);
    if (item != NULL) { return; }
    if (size >= self->size_left) {
        backup_keys_set_all(self);
        return;
    }
    self->size_left -= size;
    item = mem_alloc(size);
    memcpy(item->data, key.data, key.size);
    HASH_ADD_KEYPTR(hh, self->items, item->data, (unsigned)key.size, item);
}

// --- Their rows

struct reader {
    struct store_source source;  // first
    struct lc_client *client;
    struct lc_read read;
    const struct backup_keys_item *first;
    const struct backup_keys_item *next;
    struct lc_reply reply;
    uint32_t index;  // of `next` in the reply
    uint32_t keys_max;
};

// Halves the batch if its values exceed the size of an answer.
static enum status read_batch(struct reader *self, struct err *err) {
    struct slice keys[READ_KEYS_MAX];
    struct lc_read read = self->read;
    uint64_t begin_ns = progress_now_ns();
    read.keys = keys;
    for (const struct backup_keys_item *it = self->next;
         it != NULL && read.key_count < self->keys_max; it = it->hh.next) {
        keys[read.key_count++] = key_of(it);
    }
    self->index = 0;
    for (;;) {
        lc_reply_free(&self->reply);
        const enum status st = lc_read_wait(self->client, &read, 0, &self->reply);
        const struct lc_result *result = &self->reply.result;
        if (st == STATUS_OK) {
            return result->row_count == read.key_count
                       ? STATUS_OK
                       : err_set(err, STATUS_CORRUPT, "a read returned the wrong number of rows");
        }
        if (reason_is_rate_limit(st, result->message)) { begin_ns = progress_now_ns(); }
        if (st == STATUS_RESOURCE_EXHAUSTED && read.key_count > 1) {
            read.key_count /= 2;
            self->keys_max = read.key_count;
        } else if (!row_scan_retries(st, begin_ns)) {
            return err_set(err, st, "%.*s", (int)result->message.size,
                           (const char *)result->message.data);
        }
    }
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct reader *self = (struct reader *)source;
    *out = (struct store_row){0};
    for (; self->next != NULL && out->key.size == 0; self->next = self->next->hh.next) {
        const enum status st =
            self->index < self->reply.result.row_count ? STATUS_OK : read_batch(self, err);
        if (st != STATUS_OK) { return st; }
        const struct lc_row *row = &self->reply.result.rows[self->index++];
        if (!row->found) { continue; }
        *out = (struct store_row){key_of(self->next), row->value, row->version, row->type,
                                  .expires_at = lc_row_expires_at(row)};
    }
    return STATUS_OK;
}

static void rewind_reader(struct store_source *source) {
    struct reader *self = (struct reader *)source;
    self->next = self->first;
    self->index = self->reply.result.row_count;
}

static void close_reader(struct store_source *source) {
    struct reader *self = (struct reader *)source;
    lc_reply_free(&self->reply);
    mem_free(self);
}

static int by_key(const void *a, const void *b) {
    return slice_compare(key_of(*(void *const *)a), key_of(*(void *const *)b));
}

static void sort_items(struct backup_keys *self) {
    if (self->items == NULL) { return; }
    void **sorted = mem_alloc_array(HASH_COUNT(self->items), sizeof(void *));
    size_t count = 0;
    for (struct backup_keys_item *it = self->items; it != NULL; it = it->hh.next) {
        sorted[count++] = it;
    }
    qsort(sorted, count, sizeof(void *), by_key);
    HASH_CLEAR(hh, self->items);
    for (size_t i = 0; i < count; i++) {
        struct backup_keys_item *item = sorted[i];
        HASH_ADD_KEYPTR(hh, self->items, item->data, item->hh.keylen, item);
    }
    mem_free(sorted);
}

struct store_source *backup_keys_open(struct backup_keys *self, const struct backup_scope *range,
                                      const struct session *session,
                                      struct backup_manifest *snapshot) {
    if (backup_keys_are_all(self)) { return backup_scope_open(range, session, snapshot); }
    sort_items(self);
    struct reader *reader = mem_alloc(sizeof(*reader));
    *reader = (struct reader){.source = {next, rewind_reader, close_reader},
                              .client = session->client,
                              .read = {.keyspace = session->keyspace,
                                       .consistency = snapshot != NULL ? LC_AT : LC_STRONG,
                                       .at = snapshot != NULL ? snapshot->timestamp : 0},
                              .first = self->items,
                              .next = self->items,
                              .keys_max = READ_KEYS_MAX};
    return &reader->source;
}
