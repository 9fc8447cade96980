// SPDX-License-Identifier: Apache-2.0
// shard_staging.h - recognizes the keyspace that a restore or an etcd import is still filling.
// Invariants: it matches the names that every release generates, and no others.
// Ownership:  values.
// Thread:     pure.
// See:        api/cli/backup/backup_staging.c; txn/etcd/etcd_layout.h
#pragma once

#include <stdbool.h>
#include <string.h>

// The name is restoring-TARGET-SUFFIX, followed by @REGION for a home.
static inline bool shard_is_staging(const char *keyspace) {
    static const char prefix[] = "restoring-";
    enum { SUFFIX_SIZE = 8 };
    const size_t size = strcspn(keyspace, "@");
    if (size <= sizeof(prefix) + SUFFIX_SIZE || strncmp(keyspace, prefix, strlen(prefix)) != 0) {
        return false;
    }
    const char *suffix = keyspace + size - SUFFIX_SIZE;
    return suffix[-1] == '-' && (strspn(suffix, "0123456789abcdef") == SUFFIX_SIZE ||
                                 strncmp(suffix, "etcdcopy", SUFFIX_SIZE) == 0);
}
