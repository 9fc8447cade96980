// SPDX-License-Identifier: Apache-2.0
// rocksdb_env.h - makes RocksDB encrypt the files of a store, which its C API cannot do.
// Invariants: every file that RocksDB writes starts with a header of cipher.h, except the empty
//             LOCK. There is no info log, which would bypass the encryption and can quote keys.
// Ownership:  the cipher is borrowed. Destroy the result after the store and its options.
// Thread:     any.
// See:        storage/engine/README.md; tests/unit/storage/engine/rocksdb_encryption_test.c
#pragma once

#include "storage/cipher/cipher.h"

#include <rocksdb/c.h>

struct rocksdb_env;

struct rocksdb_env *rocksdb_env__install(rocksdb_options_t *options, const struct cipher *cipher);
// NULL is allowed.
void rocksdb_env__destroy(struct rocksdb_env *self);
