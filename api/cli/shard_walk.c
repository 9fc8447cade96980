// SPDX-License-Identifier: Apache-2.0
// Page after page, because a cluster may have more shards than fit a message.
#include "api/cli/shard_walk.h"

#include "api/cli/base/text.h"

enum { PAGE_SHARDS = 1000 };

enum status shard_walk(struct lc_client *client, const char *keyspace, shard_walk_fn visit,
                       void *ctx, struct err *err) {
    struct buf resume;
    buf_init(&resume, TEXT_BUF_MAX);
    enum status st = STATUS_OK;
    for (bool more = true; more;) {
        Lightcone__V1__ShardListRequest request = LIGHTCONE__V1__SHARD_LIST_REQUEST__INIT;
        Lightcone__V1__ShardListResponse *page = NULL;
        if (keyspace != NULL) { request.keyspace = (char *)keyspace; }
        request.limit = PAGE_SHARDS;
        request.resume = (ProtobufCBinaryData){resume.size, resume.data};
        st = lc_admin_shard_list(client, 0, &request, &page, err);
        if (st != STATUS_OK) { break; }
        for (size_t i = 0; i < page->n_shards; i++) {
            visit(ctx, page->shards[i]);
        }
        more = page->more != 0 && page->resume.len > 0;
        buf_reset(&resume);
        text_add(&resume, slice_make(page->resume.data, page->resume.len));
        lightcone__v1__shard_list_response__free_unpacked(page, NULL);
    }
    buf_deinit(&resume);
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
