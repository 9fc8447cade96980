// SPDX-License-Identifier: Apache-2.0
// Passes the catalog's revocations to the ports, and keeps a copy in a file of its own. Root and
// peers are admitted before there is a catalog, so the list must outlive a store repair.
// The flush that confirms a change to the grants also writes the file.
#include "api/node/node_internal.h"
#include "controlplane/catalog/catalog_access.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/tls/tls_keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define FILE_NAME "revoked"
enum { FORMAT = 1, KIND = 0xC9, FILE_SIZE_MAX = 256 << 10 };

static void enforce(struct node *self, const struct catalog_revocations *list) {
    struct tls_revocation *rules = mem_alloc_array(list->count + 1, sizeof(*rules));
    for (uint32_t i = 0; i < list->count; i++) {
        rules[i] = list->items[i].rule;
    }
    tls_revoked_take(tls_keeper_revoked(self->options.tls), rules, list->count);
    self->revoked.version = list->version;
    transport_close_revoked(self->transport);
}

static enum status load(struct node *self, struct slice file) {
    uint8_t format = 0;
    uint8_t kind = 0;
    struct slice body;
    if (codec_open(file, FORMAT, &format, &kind, &body) != STATUS_OK || kind != KIND) {
        return STATUS_CORRUPT;
    }
    struct catalog_revocations list;
    struct codec_reader r;
    codec_reader_init(&r, body);
    catalog_revocations_decode(&r, &list);
    const enum status st = codec_finish(&r);
    if (st == STATUS_OK) { enforce(self, &list); }
    mem_free(list.items);
    return st;
}

void node__revoked_load(struct node *self) {
    if (self->options.tls == NULL) { return; }
    char path[NODE_PATH_SIZE_MAX + sizeof(FILE_NAME)];
    (void)snprintf(path, sizeof(path), "%s/" FILE_NAME, self->data_dir);
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 && errno == ENOENT) { return; }
    uint8_t *file = mem_alloc(FILE_SIZE_MAX);
    const ssize_t size = fd >= 0 ? read(fd, file, FILE_SIZE_MAX) : -1;
    const enum status st = size >= 0 ? load(self, slice_make(file, (size_t)size)) : STATUS_IO;
    if (st != STATUS_OK) {
        LOG_WARN("node.revoked.unreadable", LOG_STR("path", path), LOG_STATUS("status", st));
    }
    if (fd >= 0) { (void)close(fd); }
    mem_free(file);
}

static struct bytes *encode(const struct catalog_revocations *list) {
    struct buf body;
    struct buf file;
    struct codec_writer w;
    buf_init(&body, FILE_SIZE_MAX);
    buf_init(&file, FILE_SIZE_MAX);
    codec_writer_init(&w, &body);
    catalog_revocations_encode(&w, list);
    ASSERT(w.status == STATUS_OK);
    const enum status st = codec_seal(&file, FORMAT, KIND, buf_slice(&body));
    ASSERT(st == STATUS_OK);
    struct bytes *result = bytes_copy(buf_slice(&file));
    buf_deinit(&body);
    buf_deinit(&file);
    return result;
}

void node__revoked_follow(struct node *self) {
    const struct catalog *catalog = node_core_catalog(self->core);
    const struct catalog_revocations *list = catalog_revocations(catalog);
    if (self->options.tls == NULL || list->version == self->revoked.version) { return; }
    // After a recovery, even the current catalog may be behind the file.
    if (catalog_version(catalog) < self->revoked.version &&
        !(node_core_is_confirmed_current(self->core) &&
          node_grants_are_trusted(node_core_grants(self->core)))) {
        return;
    }
    enforce(self, list);
    bytes_unref(self->revoked.unsaved);
    self->revoked.unsaved = encode(list);
}

void node__revoked_save_begin(struct node *self) {
    ASSERT(self->revoked.saving == NULL);
    node__revoked_follow(self);
    self->revoked.saving = self->revoked.unsaved;
    self->revoked.unsaved = NULL;
}

void node__revoked_save(struct node *self) {
    if (self->revoked.saving == NULL) { return; }
    const struct slice file = bytes_slice(self->revoked.saving);
    struct err err;
    enum status st = STATUS_OK;
    do {
        st = identity_replace_file(self->identity, FILE_NAME, file, &err);
    } while (node__make_space(self, st));
    if (st != STATUS_OK) {
        LOG_WARN("node.revoked.not_stored", LOG_STATUS("status", st), LOG_STR("why", err.message));
        return;
    }
    bytes_unref(self->revoked.saving);
    self->revoked.saving = NULL;
}

bool node__revoked_save_done(struct node *self) {
    struct bytes *failed = self->revoked.saving;
    if (failed == NULL) { return true; }
    if (self->revoked.unsaved == NULL) { self->revoked.unsaved = bytes_ref(failed); }
    bytes_unref(failed);
    self->revoked.saving = NULL;
    return false;
}
