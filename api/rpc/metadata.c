// SPDX-License-Identifier: Apache-2.0
// A call has a handful of headers, so a search through all of them is the cheapest.
#include "api/rpc/metadata.h"

#include "api/rpc/rpc_internal.h"

static struct slice view(const grpc_slice *text) {
    return slice_make(GRPC_SLICE_START_PTR(*text), GRPC_SLICE_LENGTH(*text));
}

struct slice rpc_call_metadata(const struct rpc_call *call, struct slice name) {
    const grpc_metadata *found = NULL;
    for (size_t i = 0; i < call->metadata.count; i++) {
        const grpc_metadata *item = &call->metadata.metadata[i];
        if (!slice_equal(view(&item->key), name)) { continue; }
        if (found != NULL) { return SLICE_EMPTY; }
        found = item;
    }
    return found != NULL ? view(&found->value) : SLICE_EMPTY;
}

size_t rpc_call_metadata_count(const struct rpc_call *call, struct slice name) {
    size_t count = 0;
    for (size_t i = 0; i < call->metadata.count; i++) {
        count += slice_equal(view(&call->metadata.metadata[i].key), name);
    }
    return count;
}
