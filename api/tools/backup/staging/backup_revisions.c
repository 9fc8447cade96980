// SPDX-License-Identifier: Apache-2.0
// Writing etcd keys in the order of their revisions would not do: an in-place restore writes only
// some of them, and the keys of one transaction share a revision. So each key stores its own.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/cluster_version.h"
#include "txn/command/command_meta.h"

// Returns false unless the row is a user's etcd key. Its metadata then has a mod revision.
static bool decode(const struct store_row *row, struct command_meta *meta, struct slice *value) {
    if (row->type != LC_RECORD || slice_has_prefix(row->key, COMMAND_RESERVED_PREFIX)) {
        return false;
    }
    struct codec_reader r;
    codec_reader_init(&r, row->value);
    *meta = command_meta_decode(&r);
    *value = codec_get_raw(&r, codec_remaining(&r));
    if (meta->mod_revision == 0) {
        meta->mod_revision = command_revision_of((struct hlc_ts){row->version});
    }
    return r.status == STATUS_OK && meta->version != 0;
}

void backup_revision_keep(const struct session *to, struct store_row *row, struct buf *scratch) {
    struct command_meta meta;
    struct slice value;
    if (to->cluster_version < CLUSTER_VERSION_MOD_REVISIONS || !decode(row, &meta, &value)) {
        return;
    }
    buf_reset(scratch);
    text_add(scratch, command_meta_store(&meta, (uint8_t[COMMAND_META_SIZE_MAX]){0}));
    text_add(scratch, value);
    row->value = buf_slice(scratch);
}

bool backup_revisions_equal(const struct store_row *a, const struct store_row *b) {
    struct command_meta x;
    struct command_meta y;
    struct slice values[2];
    return slice_equal(a->key, b->key) && decode(a, &x, &values[0]) && decode(b, &y, &values[1]) &&
           x.create_revision == y.create_revision && x.mod_revision == y.mod_revision &&
           x.version == y.version && x.lease == y.lease && slice_equal(values[0], values[1]);
}
