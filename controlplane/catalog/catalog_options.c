// SPDX-License-Identifier: Apache-2.0
// The options are a part of the keyspace's record, so they follow renames and reach all homes.
#include "controlplane/catalog/catalog_options.h"

#include "controlplane/catalog/catalog_internal.h"

enum { MAX_SIZE_MIN = 1 << 20, PROVENANCE = 1, MANUAL_COMPACTION = 2 };

void catalog__options_encode(struct codec_writer *w, const struct shard_options *options) {
    codec_put_u8(w, (options->provenance ? PROVENANCE : 0) |
                        (options->manual_compaction ? MANUAL_COMPACTION : 0));
    codec_put_varint(w, options->max_size);
    codec_put_varint(w, options->max_ops);
    codec_put_varint(w, options->max_bandwidth);
}

struct shard_options catalog__options_decode(struct codec_reader *r) {
    const uint8_t flags = codec_get_u8(r);
    if (flags > (PROVENANCE | MANUAL_COMPACTION)) { codec_fail(r); }
    struct shard_options options = {.provenance = (flags & PROVENANCE) != 0,
                                    .manual_compaction = (flags & MANUAL_COMPACTION) != 0};
    options.max_size = codec_get_varint(r);
    options.max_ops = codec_get_varint(r);
    options.max_bandwidth = codec_get_varint(r);
    return options;
}

enum status catalog__options_check(const struct shard_options *options, struct err *err) {
    if (options->max_size > SHARD_LIMIT_MAX || options->max_ops > SHARD_LIMIT_MAX ||
        options->max_bandwidth > SHARD_LIMIT_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a limit must be at most 2^53, or none");
    }
    if (options->max_size != 0 && options->max_size < MAX_SIZE_MIN) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "max_size: must be at least 1 MiB, or none");
    }
    return STATUS_OK;
}

enum status catalog__compaction_check(bool has_records, struct err *err) {
    if (!has_records) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "compaction: only for etcd keyspaces; use --retention to keep history longer");
    }
    return STATUS_OK;
}

void catalog__options_inherit(struct shard_options *options,
                              const struct catalog_keyspace *holder) {
    const struct shard_options *replaced = &holder->options;
    if (shard_has_records(holder->id)) { options->manual_compaction = replaced->manual_compaction; }
    options->provenance |= replaced->provenance;
    if (options->max_size == 0) { options->max_size = replaced->max_size; }
    if (options->max_ops == 0) { options->max_ops = replaced->max_ops; }
    if (options->max_bandwidth == 0) { options->max_bandwidth = replaced->max_bandwidth; }
}

void catalog__options_alter(struct shard_options *options,
                            const struct catalog_alter_keyspace *command) {
    const struct shard_options *given = &command->options;
    const uint16_t sets = command->sets;
    if ((sets & CATALOG_ALTER_PROVENANCE) != 0) { options->provenance = given->provenance; }
    if ((sets & CATALOG_ALTER_MAX_SIZE) != 0) { options->max_size = given->max_size; }
    if ((sets & CATALOG_ALTER_MAX_OPS) != 0) { options->max_ops = given->max_ops; }
    if ((sets & CATALOG_ALTER_MAX_BANDWIDTH) != 0) {
        options->max_bandwidth = given->max_bandwidth;
    }
    if ((sets & CATALOG_ALTER_COMPACTION) != 0) {
        options->manual_compaction = given->manual_compaction;
    }
}
