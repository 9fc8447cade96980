// SPDX-License-Identifier: Apache-2.0
// Page after page, because a cluster may have more shards than fit a message.
#include "api/cli/shard_walk.h"

#include "dataplane/base/mem.h"

enum { PAGE_SHARDS = 1000 };

struct listing {
    Lightcone__V1__ShardListResponse **pages;
    size_t page_count;
    const Lightcone__V1__Shard **shards;
    size_t count;
};

static struct slice start_of(const Lightcone__V1__Shard *shard) {
    return slice_make(shard->start.data, shard->start.len);
}

// After a merge, a page starts with a shard that replaces the last ones of earlier pages.
static void take_page(struct listing *self, Lightcone__V1__ShardListResponse *page) {
    self->pages = mem_realloc(self->pages, (self->page_count + 1) * sizeof(void *));
    self->pages[self->page_count++] = page;
    if (page->n_shards == 0) { return; }
    while (self->count > 0 &&
           slice_compare(start_of(self->shards[self->count - 1]), start_of(page->shards[0])) >= 0) {
        self->count--;
    }
    self->shards = mem_realloc(self->shards, (self->count + page->n_shards) * sizeof(void *));
    for (size_t i = 0; i < page->n_shards; i++) {
        self->shards[self->count++] = page->shards[i];
    }
}

enum status shard_walk(struct lc_client *client, const char *keyspace, shard_walk_fn visit,
                       void *ctx, struct err *err) {
    Lightcone__V1__ShardListRequest request = LIGHTCONE__V1__SHARD_LIST_REQUEST__INIT;
    struct listing listing = {0};
    enum status st = STATUS_OK;
    if (keyspace != NULL) { request.keyspace = (char *)keyspace; }
    request.limit = PAGE_SHARDS;
    for (bool more = true; more;) {
        Lightcone__V1__ShardListResponse *page = NULL;
        st = lc_admin_shard_list(client, 0, &request, &page, err);
        if (st != STATUS_OK) { break; }
        take_page(&listing, page);
        more = page->more != 0 && page->resume.len > 0;
        request.resume = page->resume;
    }
    for (size_t i = 0; i < listing.count && st == STATUS_OK; i++) {
        visit(ctx, listing.shards[i]);
    }
    for (size_t i = 0; i < listing.page_count; i++) {
        lightcone__v1__shard_list_response__free_unpacked(listing.pages[i], NULL);
    }
    mem_free(listing.pages);
    mem_free(listing.shards);
    return st;
}

static void add(void *ctx, const Lightcone__V1__Shard *shard) {
    struct shard_walk_totals *totals = ctx;
    totals->shards++;
    totals->size_mib += shard->size_mib;
}

enum status shard_walk_sum(struct lc_client *client, const char *keyspace,
                           struct shard_walk_totals *out, struct err *err) {
    *out = (struct shard_walk_totals){0};
    return shard_walk(client, keyspace, add, out, err);
}

void shard_walk_totals_json(json_t *object, const struct shard_walk_totals *totals) {
    cli_json_u64(object, "shards", totals->shards);
    cli_json_u64(object, "size_mib", totals->size_mib);
}
