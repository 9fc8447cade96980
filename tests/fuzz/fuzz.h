// SPDX-License-Identifier: Apache-2.0
// fuzz.h - parsers that get bytes from outside, one target each.
// Invariants: a target returns whatever the bytes are; what was decoded encodes to what decodes
//             again. Anything else ends the process.
// Ownership:  input is borrowed; a target leaves nothing behind.
// Thread:     one.
// See:        tests/fuzz/README.md
#pragma once

#include "dataplane/base/assert.h"
#include "dataplane/base/bytes.h"

// What a corpus begins with.
struct fuzz_seeds {
    void (*add)(void *ctx, struct slice input);
    void *ctx;
};
static inline void fuzz_seed(const struct fuzz_seeds *seeds, struct slice input) {
    seeds->add(seeds->ctx, input);
}
// The same, and empties the buffer.
void fuzz_seed_buf(const struct fuzz_seeds *seeds, struct buf *buf);

struct fuzz_target {
    const char *name;
    void (*run)(struct slice input);
    void (*seed)(const struct fuzz_seeds *seeds);  // NULL = none but the empty input
    bool is_slow;                                  // an input takes milliseconds
};

// Each table ends with a target without name.
extern const struct fuzz_target fuzz_wire_targets[];
extern const struct fuzz_target fuzz_command_targets[];
extern const struct fuzz_target fuzz_state_targets[];
extern const struct fuzz_target fuzz_text_targets[];
extern const struct fuzz_target fuzz_request_targets[];
extern const struct fuzz_target fuzz_doc_targets[];
extern const struct fuzz_target fuzz_router_targets[];
extern const struct fuzz_target fuzz_backup_targets[];
extern const struct fuzz_target fuzz_segment_targets[];
extern const struct fuzz_target fuzz_etcd_targets[];
extern const struct fuzz_target fuzz_ledger_targets[];
extern const struct fuzz_target fuzz_json_targets[];
extern const struct fuzz_target fuzz_sso_targets[];

const struct fuzz_target *fuzz_find(const char *name);
void fuzz_each(void (*visit)(void *ctx, const struct fuzz_target *target), void *ctx);

// Makes a folder a target in the directory, with what its corpus begins with.
void fuzz_write_seeds(const char *directory);

// Text for parsers that want a C string; bytes behind a NUL are not seen. mem_free it.
char *fuzz_text(struct slice input);

// Returns a Data service that only decodes, with the keyspace "t".
struct data *fuzz_data_service(void);
