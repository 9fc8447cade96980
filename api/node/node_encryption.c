// SPDX-License-Identifier: Apache-2.0
#include "api/node/node_encryption.h"

#include "api/node/keyring.h"
#include "api/node/node_internal.h"
#include "dataplane/obs/log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { DIR_SHOWN_SIZE_MAX = 80 };

const char *node_encryption_key_id(const struct node *self, char out[NODE_KEY_ID_SIZE]) {
    out[0] = '\0';
    if (self->keyring != NULL) {
        (void)snprintf(out, NODE_KEY_ID_SIZE, "%08" PRIx32, keyring_master_id(self->keyring));
    }
    return out;
}

const struct cipher *node__cipher(const struct node *self) {
    return self->keyring != NULL ? keyring_cipher(self->keyring) : NULL;
}

static enum status rotate(struct node *self, const struct cipher_key *master, struct err *err) {
    char from[NODE_KEY_ID_SIZE];
    char to[NODE_KEY_ID_SIZE];
    (void)node_encryption_key_id(self, from);
    enum status st = STATUS_OK;
    do {
        st = keyring_store(self->keyring, master, err);
    } while (node__make_space(self, st));
    if (strcmp(from, node_encryption_key_id(self, to)) != 0) {
        LOG_INFO("encryption.rotated", LOG_STR("from", from), LOG_STR("to", to));
    }
    return st;
}

void node_encryption_reload(struct node *self, bool is_requested) {
    if (self->keyring == NULL) { return; }
    struct master_keys keys;
    struct err err = {0};
    enum status st = master_keys_read(self->options.key_file, self->data_dir, &keys, &err);
    if (st == STATUS_OK) { st = keyring_check_rotation(self->keyring, &keys, &err); }
    if (st == STATUS_OK) { st = rotate(self, &keys.items[0], &err); }
    master_keys_deinit(&keys);
    if (st != STATUS_OK && (is_requested || strcmp(err.message, self->key_failure.message) != 0)) {
        LOG_ERROR("encryption.reload_failed", LOG_STR("reason", err.message));
    }
    self->key_failure = st == STATUS_OK ? (struct err){0} : err;
    node_verdict_note_reload(self, NODE_FILES_MASTER_KEYS, st);
}

// The first start may have crashed between the identity and the keys. `data` comes after both.
static bool has_stored_nothing(const struct node *self) {
    char path[NODE_PATH_SIZE_MAX + 8];
    (void)snprintf(path, sizeof(path), "%s/data", self->data_dir);
    struct join_cluster cluster;
    return !identity_cluster(self->identity, &cluster) && access(path, F_OK) != 0;
}

static enum status open_with(struct node *self, const struct master_keys *keys, struct err *err) {
    enum status st = STATUS_OK;
    do {
        st = identity_open_encrypted(self->data_dir, &self->identity, err);
    } while (node__make_space(self, st));
    if (st != STATUS_OK) { return st; }
    st = keyring_open(self->identity, keys, has_stored_nothing(self), &self->keyring, err);
    if (st != STATUS_OK) { err_wrap(err, "%.*s", DIR_SHOWN_SIZE_MAX, self->data_dir); }
    return st;
}

enum status node__open_encrypted(struct node *self, struct err *err) {
    struct master_keys keys;
    enum status st = master_keys_read(self->options.key_file, self->data_dir, &keys, err);
    if (st == STATUS_OK) { st = open_with(self, &keys, err); }
    master_keys_deinit(&keys);
    if (st != STATUS_OK) { return st; }
    node_encryption_reload(self, true);
    char id[NODE_KEY_ID_SIZE];
    LOG_INFO("encryption.enabled", LOG_STR("key_id", node_encryption_key_id(self, id)));
    return STATUS_OK;
}
