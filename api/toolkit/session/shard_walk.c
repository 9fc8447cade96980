// SPDX-License-Identifier: Apache-2.0
// Page after page, because a cluster may have more shards than fit a message.
#include "api/toolkit/session/shard_walk.h"

#include "api/toolkit/session/call.h"
#include "dataplane/base/mem.h"

enum { PAGE_SHARDS = 1000 };

struct listing {
    const Lightcone__V1__Shard **shards;
    size_t count;
};

static struct slice start_of(const Lightcone__V1__Shard *shard) {
    return slice_make(shard->start.data, shard->start.len);
}

// After a merge, a page starts with a shard that replaces the last ones of earlier pages.
static void take_page(struct listing *self, const Lightcone__V1__ShardListResponse *page) {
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

enum status shard_walk(const struct session *session, const char *keyspace, shard_walk_fn visit,
                       void *ctx, struct err *err) {
    Lightcone__V1__ShardListRequest request = LIGHTCONE__V1__SHARD_LIST_REQUEST__INIT;
    struct listing listing = {0};
    const size_t mark = arena_mark();
    if (keyspace != NULL) { request.keyspace = (char *)keyspace; }
    request.limit = PAGE_SHARDS;
    for (bool more = true; more;) {
        const Lightcone__V1__ShardListResponse *page = CALL(session, ShardList, &request, err);
        if (page == NULL) { break; }
        take_page(&listing, page);
        more = page->more != 0 && page->resume.len > 0;
        request.resume = page->resume;
    }
    const enum status st = err->status;
    for (size_t i = 0; i < listing.count && st == STATUS_OK; i++) {
        visit(ctx, listing.shards[i]);
    }
    arena_release(mark, NULL);
    mem_free(listing.shards);
    return st;
}

void shard_walk_totals_add(struct shard_walk_totals *self, const Lightcone__V1__Shard *shard) {
    self->shards++;
    self->size_mib += shard->size_mib;
    self->commits += shard->commits_per_second;
    self->crossing += shard->cross_shard_per_second;
}

static void add(void *totals, const Lightcone__V1__Shard *shard) {
    shard_walk_totals_add(totals, shard);
}

enum status shard_walk_sum(const struct session *session, const char *keyspace,
                           struct shard_walk_totals *out, struct err *err) {
    *out = (struct shard_walk_totals){0};
    return shard_walk(session, keyspace, add, out, err);
}

void shard_walk_totals_json(json_t *object, const struct shard_walk_totals *totals) {
    cli_json_u64(object, "shards", totals->shards);
    cli_json_u64(object, "size_mib", totals->size_mib);
    (void)json_object_set_new(object, "commits_per_second", json_real(totals->commits));
    (void)json_object_set_new(object, "cross_shard_per_second", json_real(totals->crossing));
}
