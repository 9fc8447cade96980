// SPDX-License-Identifier: Apache-2.0
// tables.h - the hash tables of uthash and the lists of utlist, on this project's allocator.
// Invariants: a table is walked in the order of insertion, the same on every run.
// Ownership:  items belong to the caller.
// Thread:     confined to the owner of a table.
// See:        docs/internals/dependencies.md
#pragma once

#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#define uthash_malloc(size)            mem_alloc(size)
#define uthash_free(p, size)           mem_free(p)
#define HASH_FUNCTION(key, size, hash) ((hash) = (unsigned)hash64(slice_make(key, size), 0))

#include <uthash.h>
#include <utlist.h>
