// SPDX-License-Identifier: Apache-2.0
// Collections have no catalog. So this reads a page of keys, notes the collections among them, and
// skips to the next key that could reveal another. A keyspace whose other keys begin with very many
// different strings is read in full, unless --steps limits the search.
#include "api/cli/doc/doc.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/fan_out.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "txn/collection/collection_key.h"

#include <stdlib.h>
#include <string.h>

enum { PAGE_KEYS = 256 };

struct collection {
    char *name;
    bool has_documents;
    struct lc_indexes indexes;
    struct err err;
};

struct search {
    struct cli *cli;
    // Guarded by the lock of the fan-out.
    uint64_t steps_left;
    bool is_complete;
    struct collection *items;  // a name may repeat until they are merged
    uint32_t count;
    uint32_t capacity;
};

// One worker's position. Its keys have a keyspace prefix, as collection_key.h expects.
struct cursor {
    struct search *search;
    const struct fan_range *range;
    struct buf key;   // the latest that was read
    struct buf root;  // of the latest collection that was found
    struct buf next;
};

// --- Finding the names

static void note_key(struct cursor *self, struct slice user_key) {
    const struct collection_key key =
        collection_key_classify(range_full_key(0, user_key, &self->key));
    struct lc_element name;
    if ((key.kind != COLLECTION_KEY_DOCUMENT && key.kind != COLLECTION_KEY_SCHEMA) ||
        slice_equal(key.root, buf_slice(&self->root)) ||
        lc_tuple_get(shard_user_key(key.root), 0, &name) != STATUS_OK || name.size == 0 ||
        strlen(name.data) != name.size || !utf8_is_valid(slice_make(name.data, name.size))) {
        return;
    }
    (void)range_full_key(0, shard_user_key(key.root), &self->root);
    struct search *search = self->search;
    (void)pthread_mutex_lock(self->range->lock);
    ARRAY_RESERVE(search->items, search->count, search->capacity, 16);
    search->items[search->count++] =
        (struct collection){memcpy(mem_alloc(name.size + 1), name.data, name.size),
                            .has_documents = key.kind == COLLECTION_KEY_DOCUMENT};
    (void)pthread_mutex_unlock(self->range->lock);
}

// Under one name, the documents come first, and the schema last.
static void skip_ahead(struct cursor *self) {
    const struct slice key = buf_slice(&self->key);
    const struct slice root = collection_key_classify(key).root;
    struct buf *next = &self->next;
    enum status st = STATUS_OK;
    buf_reset(next);
    if (root.size > 0 && !slice_equal(root, buf_slice(&self->root))) {
        st = collection_key_document(next, root, SLICE_EMPTY);
        if (st == STATUS_OK && slice_compare(key, buf_slice(next)) >= 0) {
            buf_reset(next);
            st = collection_key_schema(next, root);
        }
    }
    if (st != STATUS_OK || slice_compare(key, buf_slice(next)) >= 0) {
        buf_reset(next);
        text_add(next, root.size > 0 ? root : key);
        text_add(next, root.size > 0 ? SLICE_LITERAL("\xff") : SLICE_LITERAL("\0"));
    }
    if (next->size > SHARD_KEY_SIZE_MAX) {
        buf_reset(next);
        range_prefix_end(key, next);
    }
    ASSERT(slice_compare(key, buf_slice(next)) < 0);
}

static bool take_step(const struct cursor *self) {
    struct search *search = self->search;
    (void)pthread_mutex_lock(self->range->lock);
    const bool may = search->steps_left > 0;
    search->steps_left -= may;
    search->is_complete &= may;
    (void)pthread_mutex_unlock(self->range->lock);
    return may;
}

static enum status read_page(struct cursor *self, struct slice end, bool *out_more,
                             struct err *err) {
    const struct session *session = self->search->cli->session;
    const struct lc_scan_options options = {.keyspace = session->keyspace,
                                            .start = shard_user_key(buf_slice(&self->next)),
                                            .end = end,
                                            .limit = PAGE_KEYS,
                                            .keys_only = true};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    uint32_t count = 0;
    enum status st = lc_scan_open(session->client, &options, &scan, err);
    while (st == STATUS_OK && (st = lc_scan_next(scan, &row, err)) == STATUS_OK && row != NULL) {
        note_key(self, row->key);
        count++;
    }
    lc_scan_close(scan);
    *out_more = st == STATUS_OK && count == PAGE_KEYS;
    return st;
}

static enum status search_range(void *search, const struct fan_range *range, struct err *err) {
    ARENA_SCOPE;
    // A name is a packed string.
    const struct slice low = SLICE_LITERAL("\x02");
    const struct slice high = SLICE_LITERAL("\x03");
    const struct slice end = fan_range_continues(range, high) ? high : range->end;
    struct cursor self = {search, .range = range};
    struct buf *const buffers[] = {&self.key, &self.root, &self.next};
    for (size_t i = 0; i < 3; i++) {
        buf_init(buffers[i], TEXT_BUF_MAX);
    }
    (void)range_full_key(0, slice_compare(range->start, low) > 0 ? range->start : low, &self.next);
    enum status st = STATUS_OK;
    for (bool more = true; more && slice_compare(shard_user_key(buf_slice(&self.next)), end) < 0;) {
        st = read_page(&self, end, &more, err);
        more = more && take_step(&self);
        if (more) { skip_ahead(&self); }
    }
    for (size_t i = 0; i < 3; i++) {
        buf_deinit(buffers[i]);
    }
    return st;
}

static int by_name(const void *a, const void *b) {
    return strcmp(((const struct collection *)a)->name, ((const struct collection *)b)->name);
}

// A collection may span the ranges of several workers.
static void merge_repeats(struct search *self) {
    if (self->count == 0) { return; }
    qsort(self->items, self->count, sizeof(*self->items), by_name);
    struct collection *last = self->items;
    for (const struct collection *it = last + 1; it < self->items + self->count; it++) {
        if (by_name(last, it) != 0) {
            *++last = *it;
            continue;
        }
        last->has_documents |= it->has_documents;
        mem_free(it->name);
    }
    self->count = (uint32_t)(last + 1 - self->items);
}

// --- The command

static void list_indexes(void *search, size_t index) {
    const struct search *self = search;
    struct collection *it = &self->items[index];
    const struct session *session = self->cli->session;
    const struct lc_collection collection = {session->keyspace, it->name, self->cli->timeout_ms};
    it->err.status = lc_index_list(session->client, &collection, NULL, &it->indexes, &it->err);
}

static void describe(struct columns *out, const struct collection *collection) {
    columns_text(out, "COLLECTION", "name", collection->name);
    json_t *list = cli_json_array(out->json, "indexes");
    struct buf *cell = doc_buffer();
    for (uint32_t i = 0; i < collection->indexes.count; i++) {
        const struct lc_index *index = &collection->indexes.items[i];
        json_t *object = json_object();
        doc_describe_index(COLUMNS_MEMBERS_OF(object), index);
        (void)json_array_append_new(list, object);
        text_addf(cell, "%s%s%s", i > 0 ? ", " : "", index->name,
                  index->ready ? "" : " (incomplete)");
    }
    columns_bytes(out, "INDEXES|-", NULL, buf_slice(cell));
}

static enum cli_exit show(struct search *self) {
    struct columns *out = columns_create(self->cli);
    for (struct collection *it = self->items; it < self->items + self->count; it++) {
        if (it->err.status != STATUS_OK) {
            err_wrap(&it->err, "collection \"%.80s\"", it->name);
            return cli_fail_err(self->cli, &it->err, NULL);
        }
        if (it->has_documents || it->indexes.count > 0) { describe(columns_row(out), it); }
    }
    columns_show(out, "collections", json_pack("{s:b}", "complete", self->is_complete),
                 "COLLECTION, ~INDEXES");
    if (self->is_complete) { return CLI_OK; }
    cli_warn_always(self->cli, "the search stopped early, so collections may be missing; "
                               "omit --steps to search to the end");
    return CLI_PARTIAL;
}

static enum cli_exit run(struct cli *cli) {
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit != CLI_OK) { return exit; }
    const uint64_t steps = args_number(&cli->args, "steps");
    struct search self = {cli, steps != 0 ? steps : UINT64_MAX, .is_complete = true};
    struct err err = {0};
    if (fan_out(cli->session, search_range, &self, &err) == STATUS_OK) {
        merge_repeats(&self);
        parallel_for(self.count, list_indexes, &self);
        exit = show(&self);
    } else {
        exit = cli_fail_err(cli, &err, NULL);
    }
    for (uint32_t i = 0; i < self.count; i++) {
        mem_free(self.items[i].name);
        lc_indexes_free(&self.items[i].indexes);
    }
    mem_free(self.items);
    return exit;
}

static const struct args_option options[] = {
    {.name = "steps",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "limit the search to this many steps, and exit with 4 if it stops early; a step "
             "passes a large collection, or 256 other keys (default: no limit)",
     .number_min = 1,
     .number_max = UINT32_MAX},
};

const struct cli_command commands_doc_collections = {
    .noun = "doc",
    .verb = "collections",
    .operands = "KEYSPACE",
    .summary = "list a keyspace's collections and their indexes",
    .details = "A collection exists while it has a document or an index. The command searches the "
               "keys for them, so it needs the reader role on the whole keyspace.",
    .examples = "  lightcone doc collections shop\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
