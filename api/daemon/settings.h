// SPDX-License-Identifier: Apache-2.0
// settings.h - the configuration of a running node: reports on it, and reloads it.
// Invariants: a reload applies each changed setting or logs why not; a bad file changes nothing.
// Ownership:  the source and the configuration are borrowed.
// Thread:     the main thread.
// See:        docs/reference/configuration.md; tests/cluster/node/config_test.py
#pragma once

#include "api/daemon/certificates.h"
#include "api/daemon/daemon.h"
#include "api/node/config.h"

struct settings {
    struct node_config_source source;
    const struct node_config *initial;
    struct node_config *effective;  // with command-line overrides and reloaded values
    uint64_t cgroup_limit;
    struct node_config_memory memory;
};

// Fits `config` to the memory limit, and warns about suspicious values.
void settings_init(struct settings *self, struct node_config_source source,
                   struct node_config *config);
void settings_deinit(struct settings *self);
// Returns limits.pollers, or its default for the available cores.
uint32_t settings_pollers(const struct settings *self);
// Returns read.offload_min, or 0 if reads are not offloaded.
uint32_t settings_read_offload_min(const struct settings *self);
void settings_log_memory(const struct settings *self);
// Rereads the file and the certificates, and reopens the audit log.
void settings_reload(const struct settings *self, const struct daemon *daemon,
                     struct certificates *certificates);
