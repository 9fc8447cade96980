// SPDX-License-Identifier: Apache-2.0
// Every format only added fields around the node's own, so those are copied without being decoded.
//
//   format 1: node
//   format 2: required version | cluster version | first version | node
//             | liveness lease (if version 3 is required) | rebuild order (optional)
#include "api/node/migrate/migrate_identity.h"

#include "api/node/identity.h"
#include "dataplane/base/cluster_version.h"

enum { FORMAT_UNVERSIONED = 1, VERSION_FIRST = 1, VERSION_WITH_LEASE = 3 };

bool migrate_identity(struct slice file, struct buf *out) {
    uint8_t format = 0;
    uint8_t kind = 0;
    struct slice old_payload;
    if (codec_open(file, IDENTITY_FORMAT, &format, &kind, &old_payload) != STATUS_OK) {
        return false;
    }
    struct codec_reader r;
    codec_reader_init(&r, old_payload);
    const uint64_t required = format == FORMAT_UNVERSIONED ? VERSION_FIRST : codec_get_varint(&r);
    if (r.status != STATUS_OK || required >= CLUSTER_VERSION_MIN) { return false; }

    struct buf payload;
    buf_init(&payload, IDENTITY_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&payload);
    codec_put_varint(&w, CLUSTER_VERSION_MIN);
    if (format == FORMAT_UNVERSIONED) {
        codec_put_varint(&w, VERSION_FIRST);
        codec_put_varint(&w, VERSION_FIRST);
    }
    codec_put_raw(&w, codec_get_raw(&r, codec_remaining(&r)));
    if (required < VERSION_WITH_LEASE) { codec_put_varint(&w, 0); }
    buf_reset(out);
    const bool fits = w.status == STATUS_OK &&
                      codec_seal(out, IDENTITY_FORMAT, kind, buf_slice(&payload)) == STATUS_OK;
    buf_deinit(&payload);
    return fits;
}
