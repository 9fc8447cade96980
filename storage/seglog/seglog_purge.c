// SPDX-License-Identifier: Apache-2.0
// A purge condemns all files up to the newest id. The ordinary steps then seal, reclaim and delete
// them, so no crash case is new. A condemned spare becomes active, and is sealed in its turn.
#include "storage/seglog/seglog_internal.h"

uint32_t seglog_purge(struct seglog *self) {
    seglog__lock(self);
    const uint32_t ticket = self->purge_id = self->last_id;
    seglog__unlock_changed(self);
    return ticket;
}

static enum status refuse_old_file(void *ctx, const char *name) {
    const uint32_t id = seglog__id(name);
    return id != 0 && id <= *(uint32_t *)ctx ? STATUS_ALREADY_EXISTS : STATUS_OK;
}

bool seglog_is_purged(struct seglog *self, uint32_t ticket) {
    if (self->dir->list(self->dir, refuse_old_file, &ticket) != STATUS_OK) { return false; }
    self->dir->sync_names(self->dir);
    return true;
}
