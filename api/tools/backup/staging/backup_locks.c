// SPDX-License-Identifier: Apache-2.0
// Only its mark identifies a lock: a session token or a UUID can have the same form.
#include "api/client/admin.h"
#include "api/client/lightcone_lock.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/lock_value.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "txn/command/command_meta.h"

#include <inttypes.h>

static bool is_lock(const struct store_row *row, uint64_t written) {
    const uint64_t ttl_max = (LC_LOCK_TTL_MS_MAX * UINT64_C(1000)) << HLC_LOGICAL_BITS;
    return row->expires_at != 0 && row->expires_at <= written + ttl_max &&
           lock_value_has_form(row->value) && lock_value_is_marked(row->value);
}

bool backup_locks_is_marked(const struct store_row *row) {
    return is_lock(row, row->version);
}

bool backup_locks_skip(struct backup_locks *self, const struct store_row *restored,
                       const struct store_row *present) {
    const bool locked = is_lock(restored, self->timestamp) || backup_locks_is_marked(present);
    self->marked += locked;
    return locked;
}

static bool is_reserved(const struct store_row *row) {
    return row->type == LC_RECORD && slice_has_prefix(row->key, COMMAND_RESERVED_PREFIX);
}

static bool is_leased(const struct store_row *row) {
    if (row->type != LC_RECORD) { return false; }
    struct codec_reader r;
    codec_reader_init(&r, row->value);
    return command_meta_decode(&r).lease != 0;
}

bool backup_locks_skip_record(struct backup_locks *self, const struct store_row *restored,
                              const struct store_row *present) {
    if (is_reserved(restored) || is_reserved(present)) { return true; }
    const bool leased = is_leased(restored) || is_leased(present);
    self->leased += leased;
    return leased;
}

void backup_locks_reset(struct backup_locks *self) {
    self->marked = self->leased = 0;
}

void backup_locks_print(const struct backup_locks *self, FILE *out) {
    if (self->marked > 0) { (void)fprintf(out, "locks not restored: %" PRIu64 "\n", self->marked); }
    if (self->leased > 0) {
        (void)fprintf(out, "keys with leases not restored: %" PRIu64 "\n", self->leased);
    }
}

void backup_locks_json(const struct backup_locks *self, json_t *object) {
    cli_json_u64(object, "locks", self->marked);
    if (self->leased > 0) { cli_json_u64(object, "leased_keys", self->leased); }
    // Released members stay in the output.
    cli_json_u64(object, "possible_locks", 0);
    (void)cli_json_array(object, "possible_lock_keys");
}
