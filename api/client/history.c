// SPDX-License-Identifier: Apache-2.0
// Each page is a call of its own, which continues below the last version of the previous one.
#include "api/client/history.h"

#include "api/client/call.h"
#include "api/client/client_internal.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { PAGE_VERSIONS = 1000 };

enum status lc_history_check(const Lightcone__V1__KeyHistoryRequest *request,
                             const Lightcone__V1__KeyHistoryResponse *page, struct err *err) {
    const size_t count = page->n_versions;
    if (page->more && (count == 0 || page->versions[count - 1]->timestamp >= request->before)) {
        return err_set(err, STATUS_CORRUPT, "a page of the history makes no progress");
    }
    return STATUS_OK;
}

struct lc_writers lc_history_writers(const Lightcone__V1__KeyVersion *version,
                                     struct lc_writer *out) {
    for (size_t i = 0; i < version->n_writers; i++) {
        const Lightcone__V1__Writer *writer = version->writers[i];
        out[i] = (struct lc_writer){.user = slice_from_string(writer->user),
                                    .note = slice_from_string(writer->note)};
        if (writer->txn_id.len == LC_TXN_ID_SIZE) {
            memcpy(out[i].txn, writer->txn_id.data, LC_TXN_ID_SIZE);
        }
    }
    return (struct lc_writers){out, (uint32_t)version->n_writers};
}

static bool visit_version(const Lightcone__V1__KeyVersion *version, struct slice key,
                          lc_version_fn visit, void *ctx) {
    struct lc_row row = {.found = version->kind != LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_DELETE,
                         .key = key,
                         .value = slice_make(version->value.data, version->value.len),
                         .version = version->timestamp};
    const int typed = (int)version->kind - LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_COUNTER;
    if (typed >= 0) { row.type = (enum lc_merge_type)(LC_COUNTER + typed); }
    lc__row_set_end(&row, version->expires_at);
    struct lc_writer *writers = mem_alloc((version->n_writers + 1) * sizeof(*writers));
    const bool continues = visit(ctx, &row, lc_history_writers(version, writers));
    mem_free(writers);
    return continues;
}

enum status lc_history(struct lc_client *self, const struct lc_history_options *options,
                       lc_version_fn visit, void *ctx, struct err *err) {
    if (lc__is_unix_time(options->before)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, LC_UNIX_TIME_TEXT);
    }
    Lightcone__V1__KeyHistoryRequest request = LIGHTCONE__V1__KEY_HISTORY_REQUEST__INIT;
    request.keyspace_id = options->keyspace;
    request.key = (ProtobufCBinaryData){options->key.size, (uint8_t *)options->key.data};
    request.limit = PAGE_VERSIONS;
    request.before = options->before != 0 ? options->before : UINT64_MAX;
    request.full = true;
    const struct lc_admin_call call = {"KeyHistory", &request.base,
                                       .timeout_ms = options->timeout_ms};
    enum status st = STATUS_OK;
    for (bool continues = true; continues;) {
        ProtobufCMessage *response = NULL;
        st = lc_admin(self, &call, &response, err);
        if (st != STATUS_OK) { break; }
        const Lightcone__V1__KeyHistoryResponse *page = (const void *)response;
        st = lc_history_check(&request, page, err);
        continues = st == STATUS_OK;
        for (size_t i = 0; continues && i < page->n_versions; i++) {
            continues = visit_version(page->versions[i], options->key, visit, ctx);
            request.before = page->versions[i]->timestamp;
        }
        continues = continues && page->more;
        protobuf_c_message_free_unpacked(response, NULL);
    }
    return st;
}
