// SPDX-License-Identifier: Apache-2.0
// LIMIT: a read does not return the type, so a plain value that has the form of a set passes for
// one.
#include "api/cli/elements.h"

#include "dataplane/codec/codec.h"

bool elements_next(struct slice *rest, struct slice *out) {
    struct codec_reader r;
    codec_reader_init(&r, *rest);
    *out = codec_get_slice(&r, rest->size);
    if (r.status != STATUS_OK) { return false; }
    *rest = codec_get_raw(&r, codec_remaining(&r));
    return true;
}

enum status elements_check(struct slice value, struct err *err) {
    struct slice element = SLICE_EMPTY;
    for (struct slice last = SLICE_EMPTY; value.size > 0; last = element) {
        if (!elements_next(&value, &element) || slice_compare(last, element) >= 0) {
            return err_set(err, STATUS_CONDITION_FAILED, "the key's value is not a set");
        }
    }
    return STATUS_OK;
}
