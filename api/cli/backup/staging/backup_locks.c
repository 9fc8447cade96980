// SPDX-License-Identifier: Apache-2.0
// Older clients do not mark their locks. A session token can have the same form, so such keys are
// listed for the operator.
#include "api/cli/backup/staging/backup_staging.h"
#include "api/cli/base/json_text.h"
#include "api/client/admin.h"
#include "api/client/lightcone_lock.h"
#include "dataplane/base/lock_value.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "txn/command/command_meta.h"

#include <inttypes.h>

enum { KEYS_LISTED_MAX = 100 };

static bool may_be_lock(const struct backup_row *row, uint64_t written) {
    const uint64_t ttl_max = (LC_LOCK_TTL_MS_MAX * UINT64_C(1000)) << HLC_LOGICAL_BITS;
    return row->expires_at != 0 && row->expires_at <= written + ttl_max &&
           lock_value_has_form(row->value);
}

bool backup_locks_is_marked(const struct backup_row *row) {
    return may_be_lock(row, row->version) && lock_value_is_marked(row->value);
}

static void list_key(struct backup_locks *self, struct slice key) {
    if (self->keys == NULL) { self->keys = json_array(); }
    (void)json_array_append_new(self->keys, json_text_escaped(key));
}

bool backup_locks_skip(struct backup_locks *self, const struct backup_row *restored,
                       const struct backup_row *present) {
    const bool was = may_be_lock(restored, self->timestamp);
    const bool is = may_be_lock(present, present->version);
    if ((was && lock_value_is_marked(restored->value)) ||
        (is && lock_value_is_marked(present->value))) {
        self->marked++;
        return true;
    }
    if (self->include_unmarked || !(was || is)) { return false; }
    if (self->unmarked++ < KEYS_LISTED_MAX) { list_key(self, was ? restored->key : present->key); }
    return true;
}

static bool is_reserved(const struct backup_row *row) {
    return row->type == LC_RECORD && slice_has_prefix(row->key, COMMAND_RESERVED_PREFIX);
}

static bool is_leased(const struct backup_row *row) {
    if (row->type != LC_RECORD) { return false; }
    struct codec_reader r;
    codec_reader_init(&r, row->value);
    return command_meta_decode(&r).lease != 0;
}

bool backup_locks_skip_record(struct backup_locks *self, const struct backup_row *restored,
                              const struct backup_row *present) {
    if (is_reserved(restored) || is_reserved(present)) { return true; }
    const bool leased = is_leased(restored) || is_leased(present);
    self->leased += leased;
    return leased;
}

void backup_locks_reset(struct backup_locks *self) {
    json_decref(self->keys);
    self->keys = NULL;
    self->marked = self->unmarked = self->leased = 0;
}

void backup_locks_print(const struct backup_locks *self, FILE *out) {
    if (self->marked > 0) { (void)fprintf(out, "locks not restored: %" PRIu64 "\n", self->marked); }
    if (self->leased > 0) {
        (void)fprintf(out, "keys with leases not restored: %" PRIu64 "\n", self->leased);
    }
    if (self->unmarked == 0) { return; }
    (void)fprintf(out,
                  "keys not restored, since they look like locks of older clients: %" PRIu64
                  " (--include-locks restores them)\n",
                  self->unmarked);
    for (size_t i = 0; i < json_array_size(self->keys); i++) {
        (void)fprintf(out, "  %s\n", json_string_value(json_array_get(self->keys, i)));
    }
    if (self->unmarked > KEYS_LISTED_MAX) { (void)fputs("  ...\n", out); }
}

void backup_locks_json(const struct backup_locks *self, json_t *object) {
    cli_json_u64(object, "locks", self->marked);
    if (self->leased > 0) { cli_json_u64(object, "leased_keys", self->leased); }
    cli_json_u64(object, "possible_locks", self->unmarked);
    (void)json_object_set_new(object, "possible_lock_keys",
                              self->keys != NULL ? json_incref(self->keys) : json_array());
}
