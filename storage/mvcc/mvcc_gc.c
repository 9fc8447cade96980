// SPDX-License-Identifier: Apache-2.0
// A delete goes last: while an older version lies in some other file, the delete has to hide it. A
// key that is deleted thus goes in two compactions. A version that has expired at gc is a delete.
#include "storage/mvcc/mvcc_gc.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "storage/mvcc/mvcc_internal.h"

#include <string.h>

static bool is_behind(const struct mvcc_sieve *self, struct slice key) {
    return key.size > ENGINE_VERSION_SUFFIX_SIZE && key.size <= sizeof(self->first) &&
           self->gc.v != 0 && !hlc_before(self->gc, mvcc_key_ts(key));
}

static bool is_same_key(const struct mvcc_sieve *self, struct slice key) {
    return key.size == self->size &&
           memcmp(key.data, self->first, key.size - ENGINE_VERSION_SUFFIX_SIZE) == 0;
}

static bool is_delete(struct slice key, struct slice value, struct hlc_ts at) {
    struct mvcc_version version;
    if (mvcc_version_decode(value, mvcc_key_ts(key), &version) != STATUS_OK) { return false; }
    mvcc_expire(&version, at);
    return version.kind == MVCC_DELETE && !version.retained;
}

bool mvcc_sieve_counts(struct mvcc_sieve *self, struct slice key, struct slice value) {
    if (!is_behind(self, key)) { return true; }
    if (!is_same_key(self, key)) {
        memcpy(self->first, key.data, key.size);
        self->size = key.size;
    }
    return slice_equal(key, slice_make(self->first, self->size)) &&
           !is_delete(key, value, self->gc);
}

// What cannot be read counts as an older version.
static void look(struct mvcc_dropper *self, struct slice key) {
    ASSERT(self->view != NULL);
    ASSERT(is_behind(&self->sieve, key));
    uint8_t sought[MVCC_KEY_SIZE_MAX];
    memcpy(sought, key.data, key.size);
    mvcc__ts_encode(self->sieve.gc, sought + key.size - ENGINE_VERSION_SUFFIX_SIZE);
    engine_cursor_seek(self->view, slice_make(sought, key.size));
    self->looked = true;
    self->newest = HLC_ZERO;
    self->only_delete = false;
    if (!engine_cursor_valid(self->view)) { return; }
    const struct slice found = engine_cursor_key(self->view);
    self->newest = mvcc_key_ts(found);
    // Only a version of the same key, at or below gc, may justify a drop.
    ASSERT_SLOW(is_same_key(&self->sieve, found));
    ASSERT_SLOW(is_behind(&self->sieve, found));
    if (!is_delete(found, engine_cursor_value(self->view), self->sieve.gc)) { return; }
    engine_cursor_next(self->view);
    self->only_delete =
        (!engine_cursor_valid(self->view) && engine_cursor_status(self->view) == STATUS_OK) ||
        MUTANT(DELETE_GOES_FIRST);
}

bool mvcc_dropper_drops(struct mvcc_dropper *self, struct slice key, struct slice value) {
    if (!is_behind(&self->sieve, key)) { return false; }
    if (!is_same_key(&self->sieve, key)) { self->looked = false; }
    if (mvcc_sieve_counts(&self->sieve, key, value)) {
        return MUTANT(EXPIRED_TOO_EARLY) && is_delete(key, value, self->now);
    }
    if (!self->looked) { look(self, key); }
    if (hlc_before(mvcc_key_ts(key), self->newest)) { return true; }
    if (!hlc_equal(mvcc_key_ts(key), self->newest)) { return false; }
    if (!self->only_delete) { MARK("mvcc.delete_hides_older"); }
    return self->only_delete;
}
