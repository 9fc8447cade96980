// SPDX-License-Identifier: Apache-2.0
// engine_fault.h - reports failed reads to operators, and to the code that can repair them.
// Invariants: a store reports a failed read itself, whatever its caller does with the error.
// Ownership:  arguments are borrowed for the call.
// Thread:     any.
// See:        docs/internals/protocols/replication.md "Corruption"; docs/how-to/corruption.md
#pragma once

#include "storage/engine/engine.h"

enum { ENGINE_FAULT_KEY_SIZE_MAX = 17 };

// The segment log sets the key, and RocksDB the status.
struct engine_fault {
    enum status status;  // STATUS_CORRUPT, or STATUS_IO, which may be temporary
    size_t key_size;
    uint8_t key[ENGINE_FAULT_KEY_SIZE_MAX];
};

// Logs and counts a failed read. `store` is "log" or "data"; `detail` names the file.
void engine_fault_report(const char *store, enum status status, const char *detail);

// Removes one pending fault. Returns false if there is none.
static inline bool engine_take_fault(struct engine *e, struct engine_fault *out) {
    *out = (struct engine_fault){0};
    return e->ops->take_fault != NULL && e->ops->take_fault(e, out);
}
