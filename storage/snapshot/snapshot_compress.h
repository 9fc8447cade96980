// SPDX-License-Identifier: Apache-2.0
// snapshot_compress.h - the codec of compressed chunks, which is zstd.
// Thread: its functions run on any thread.
// See:    storage/snapshot/README.md
#pragma once

#include "dataplane/base/bytes.h"

struct snapshot_codec {
    // Returns the size of the output, or 0 if that would exceed the capacity.
    size_t (*compress)(struct slice input, uint8_t *out, size_t capacity);
    // Returns false unless the input is well-formed, and expands to exactly `size` bytes.
    bool (*expand)(struct slice input, uint8_t *out, size_t size);
};

// Replaces the codec of the process, before any transfer. The simulator needs this: zstd's output
// depends on its version, and a seed must lead to the same run with every toolchain.
void snapshot_set_codec(const struct snapshot_codec *codec);
