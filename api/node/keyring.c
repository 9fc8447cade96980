// SPDX-License-Identifier: Apache-2.0
//   file = envelope(u64 owner | u32 ID of the master key | wrapped data key)
//
// The owner is a random number from the identity. It exposes the files of another node, which the
// same master key would unwrap to the wrong data key.
#include "api/node/keyring.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"

#include <inttypes.h>
#include <string.h>

enum {
    FORMAT_VERSION = 1,
    FORMAT_KIND = 'K',
    ID_OFFSET = sizeof(uint64_t),
    WRAPPED_OFFSET = ID_OFFSET + sizeof(uint32_t),
    RECORD_SIZE = WRAPPED_OFFSET + CIPHER_WRAPPED_SIZE,
    FILE_SIZE_MAX = 4096,
    FILE_COUNT = 2,
};

static const char *const FILES[FILE_COUNT] = {KEYRING_FILE, KEYRING_FILE_COPY};

struct keyring {
    const struct identity *identity;
    uint64_t owner;
    struct cipher *cipher;
    uint8_t record[RECORD_SIZE];  // what both files should hold
    _Atomic uint32_t master_id;
};

// Returns NULL on success, and otherwise completes the sentence "the file is".
static const char *read_record(const struct keyring *self, const char *name,
                               uint8_t out[RECORD_SIZE]) {
    uint8_t version = 0;
    uint8_t kind = 0;
    struct slice payload = SLICE_EMPTY;
    struct buf file;
    buf_init(&file, FILE_SIZE_MAX);
    enum status st = identity_read_file(self->identity, name, &file, NULL);
    if (st == STATUS_OK) {
        st = codec_open(buf_slice(&file), FORMAT_VERSION, &version, &kind, &payload);
    }
    const bool is_valid = st == STATUS_OK && kind == FORMAT_KIND && payload.size == RECORD_SIZE;
    if (is_valid) { memcpy(out, payload.data, RECORD_SIZE); }
    buf_deinit(&file);
    if (is_valid) { return codec_load_u64(out) == self->owner ? NULL : "another node's"; }
    if (st == STATUS_NOT_FOUND) { return "missing"; }
    return st == STATUS_IO ? "unreadable" : "corrupt";
}

static enum status unwrap(struct keyring *self, const struct master_keys *keys, struct err *err) {
    const char *problems[FILE_COUNT];
    for (size_t file = 0; file < FILE_COUNT; file++) {
        problems[file] = read_record(self, FILES[file], self->record);
        if (problems[file] != NULL) { continue; }
        self->master_id = codec_load_u32(self->record + ID_OFFSET);
        for (uint32_t i = 0; i < keys->count; i++) {
            self->cipher =
                cipher_unwrap(self->record + WRAPPED_OFFSET, &keys->items[i], self->owner);
            if (self->cipher != NULL) { return STATUS_OK; }
        }
    }
    if (problems[0] == NULL || problems[1] == NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "wrong master key: the data needs key %08" PRIx32
                       ", which is not in encryption.key_file (its first key is %08" PRIx32
                       "); add the right key as another line",
                       self->master_id, cipher_key_id(&keys->items[0]));
    }
    const bool are_missing =
        strcmp(problems[0], "missing") == 0 && strcmp(problems[1], "missing") == 0;
    return err_set(err, are_missing ? STATUS_NOT_FOUND : STATUS_FAILED_PRECONDITION,
                   "cannot load the data key: `%s` is %s, and `%s` is %s; restore one of them, or "
                   "replace the node",
                   FILES[0], problems[0], FILES[1], problems[1]);
}

enum status keyring_open(const struct identity *identity, const struct master_keys *keys,
                         bool may_create, struct keyring **out, struct err *err) {
    ASSERT(keys->count > 0);
    struct keyring *self = mem_alloc(sizeof(*self));
    self->identity = identity;
    self->owner = identity_encryption_id(identity);
    ASSERT(self->owner != 0);
    enum status st = unwrap(self, keys, err);
    if (st == STATUS_NOT_FOUND && may_create) {
        self->cipher = cipher_create();
        st = keyring_store(self, &keys->items[0], err);
    }
    if (st != STATUS_OK) {
        keyring_close(self);
        return st;
    }
    *out = self;
    return STATUS_OK;
}

void keyring_close(struct keyring *self) {
    if (self == NULL) { return; }
    cipher_destroy(self->cipher);
    mem_free(self);
}

// The two IDs differ while a rotation is incomplete.
static bool uses_key(const struct keyring *self, uint32_t id) {
    return id == self->master_id || id == codec_load_u32(self->record + ID_OFFSET);
}

enum status keyring_check_rotation(const struct keyring *self, const struct master_keys *keys,
                                   struct err *err) {
    for (uint32_t i = 0; i < keys->count; i++) {
        if (uses_key(self, cipher_key_id(&keys->items[i]))) { return STATUS_OK; }
    }
    for (uint32_t i = 0; i < keys->lost_count; i++) {
        if (uses_key(self, keys->lost_ids[i])) { return STATUS_OK; }
    }
    const uint32_t id = self->master_id;
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "encryption.key_file lacks master key %08" PRIx32
                   ", which the node uses; add it as another line, or if no copy is left, add the "
                   "line `lost %08" PRIx32 "`",
                   id, id);
}

static enum status store_record(const struct keyring *self, const char *name, struct err *err) {
    uint8_t stored[RECORD_SIZE];
    if (read_record(self, name, stored) == NULL && memcmp(stored, self->record, RECORD_SIZE) == 0) {
        return STATUS_OK;
    }
    struct buf file;
    buf_init(&file, FILE_SIZE_MAX);
    enum status st =
        codec_seal(&file, FORMAT_VERSION, FORMAT_KIND, slice_make(self->record, RECORD_SIZE));
    ASSERT(st == STATUS_OK);
    st = identity_replace_file(self->identity, name, buf_slice(&file), err);
    buf_deinit(&file);
    return st;
}

enum status keyring_store(struct keyring *self, const struct cipher_key *master, struct err *err) {
    struct cipher *unwrapped = cipher_unwrap(self->record + WRAPPED_OFFSET, master, self->owner);
    if (unwrapped == NULL) {
        codec_store_u64(self->record, self->owner);
        codec_store_u32(self->record + ID_OFFSET, cipher_key_id(master));
        cipher_wrap(self->cipher, master, self->owner, self->record + WRAPPED_OFFSET);
    }
    cipher_destroy(unwrapped);
    for (size_t file = 0; file < FILE_COUNT; file++) {
        const enum status st = store_record(self, FILES[file], err);
        if (st != STATUS_OK) { return st; }
    }
    self->master_id = cipher_key_id(master);
    return STATUS_OK;
}

const struct cipher *keyring_cipher(const struct keyring *self) {
    return self->cipher;
}

uint32_t keyring_master_id(const struct keyring *self) {
    return self->master_id;
}
