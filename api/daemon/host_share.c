// SPDX-License-Identifier: Apache-2.0
// Each running node locks one region of a shared file, with a byte for each MiB that it claims. The
// kernel drops a lock with its process, so no claim is ever stale, and the file stays empty.
#include "api/daemon/host_share.h"

#include "dataplane/base/minmax.h"

#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

enum { REGIONS_MAX = 256, REGION_BITS = 40 };

static struct flock region(uint32_t index, uint64_t size) {
    return (struct flock){.l_type = F_WRLCK,
                          .l_whence = SEEK_SET,
                          .l_start = (off_t)index << REGION_BITS,
                          .l_len = (off_t)size};
}

// Returns the sum of the other claims. Of nodes that start at once, the last one sees all.
static uint64_t claim(int fd, uint64_t memory_mb) {
    for (uint32_t i = 0; i < REGIONS_MAX; i++) {
        struct flock own = region(i, memory_mb);
        if (fcntl(fd, F_OFD_SETLK, &own) == 0) { break; }
    }
    uint64_t others_mb = 0;
    for (uint32_t i = 0; i < REGIONS_MAX; i++) {
        struct flock other = region(i, 1);
        if (fcntl(fd, F_OFD_GETLK, &other) == 0 && other.l_type != F_UNLCK) {
            others_mb += (uint64_t)other.l_len;
        }
    }
    return others_mb;
}

static uint64_t needed_mb(const struct node_config *config, uint64_t host_mb) {
    const uint64_t share_mb =
        config->memory_mb != 0 ? config->memory_mb : host_mb / config->nodes_per_host;
    return max_u64(max_u64(share_mb, config->cache_mb), NODE_CONFIG_MEMORY_MB_MIN);
}

enum status host_share_claim(struct host_share *self, const char *path,
                             const struct node_config *config, uint64_t host_mb, struct err *err) {
    const uint64_t own_mb = needed_mb(config, host_mb);
    self->fd = path != NULL ? open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600) : -1;
    const uint64_t others_mb = self->fd >= 0 ? claim(self->fd, own_mb) : 0;
    if (config->nodes_per_host > 1 && own_mb * config->nodes_per_host > host_mb) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "%" PRIu64 " nodes of %" PRIu64 " MiB each exceed the host's %" PRIu64
                       " MiB; lower nodes_per_host, or remove limits.memory_mb and "
                       "limits.cache_mb, which apply to each node",
                       config->nodes_per_host, own_mb, host_mb);
    }
    if (others_mb > 0 && own_mb + others_mb > host_mb) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "this node needs %" PRIu64 " MiB, but running nodes have %" PRIu64
                       " of the host's %" PRIu64
                       " MiB; set nodes_per_host or limits.memory_mb for them, and restart them",
                       own_mb, others_mb, host_mb);
    }
    return STATUS_OK;
}

void host_share_release(struct host_share *self) {
    if (self->fd >= 0) { (void)close(self->fd); }
    self->fd = -1;
}

uint64_t host_share_physical_mb(void) {
    return ((uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE)) >> 20;
}
