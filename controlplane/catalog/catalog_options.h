// SPDX-License-Identifier: Apache-2.0
// catalog_options.h - encodes, checks and changes the options of a keyspace.
// Invariants: a keyspace or command without options has no bytes for them.
// See:        tests/unit/controlplane/catalog/catalog_options_test.c
#pragma once

#include "controlplane/catalog/catalog_orders.h"

void catalog__options_encode(struct codec_writer *w, const struct shard_options *options);
struct shard_options catalog__options_decode(struct codec_reader *r);
// Both return OK or INVALID_ARGUMENT.
NODISCARD enum status catalog__options_check(const struct shard_options *options, struct err *err);
NODISCARD enum status catalog__compaction_check(bool has_records, struct err *err);
// Fills the unset options from those of a keyspace that is being replaced.
void catalog__options_inherit(struct shard_options *options, const struct catalog_keyspace *holder);
void catalog__options_alter(struct shard_options *options,
                            const struct catalog_alter_keyspace *command);
