// SPDX-License-Identifier: Apache-2.0
// zone: u64 earliest | u64 latest | slice end
#include "txn/changes/changes_zones.h"

#include "dataplane/base/assert.h"
#include "dataplane/codec/codec.h"

enum { ENCODED_SIZE_MAX = 4 << 20 };

void changes_zones_init(struct changes_zones *self, struct hlc_ts until, size_t *total) {
    *self = (struct changes_zones){.until = until};
    self->total = total;
    buf_init(&self->encoded, ENCODED_SIZE_MAX);
}

void changes_zones_clear(struct changes_zones *self) {
    if (self->total == NULL) { return; }
    *self->total -= self->encoded.size;
    buf_deinit(&self->encoded);
    *self = (struct changes_zones){0};
}

void changes_zones_add(struct changes_zones *self, struct changes_zone zone, struct slice end) {
    if (self->until.v == 0 || self->is_complete) { return; }
    const size_t before = self->encoded.size;
    struct codec_writer w;
    codec_writer_init(&w, &self->encoded);
    codec_put_u64(&w, zone.earliest.v);
    codec_put_u64(&w, zone.latest.v);
    codec_put_slice(&w, end);
    *self->total += self->encoded.size - before;
    if (w.status != STATUS_OK) { changes_zones_clear(self); }
}

struct slice changes_zones_skip(struct changes_zones *self, struct changes_zone window,
                                struct slice at) {
    while (self->is_complete && self->offset < self->encoded.size) {
        ASSERT(!hlc_before(self->until, window.latest));
        struct codec_reader r;
        codec_reader_init(
            &r, slice_make(self->encoded.data + self->offset, self->encoded.size - self->offset));
        const uint64_t earliest = codec_get_u64(&r);
        const uint64_t latest = codec_get_u64(&r);
        const struct slice end = codec_get_slice(&r, ENCODED_SIZE_MAX);
        ASSERT(r.status == STATUS_OK);
        if (slice_compare(at, end) < 0) {
            if (earliest <= window.latest.v && window.earliest.v <= latest) { break; }
            at = end;
        }
        self->offset = self->encoded.size - codec_remaining(&r);
    }
    return at;
}
