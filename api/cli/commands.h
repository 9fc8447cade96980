// SPDX-License-Identifier: Apache-2.0
// commands.h - the one table of commands and of global options: parsing, help and completion all
// read it.
// Invariants: commands of one noun stand together; a noun has either verbs or none.
// Ownership:  constants.
// Thread:     any.
// See:        api/cli/README.md "Adding a command"; tests/unit/api/cli/commands_test.c
#pragma once

#include "api/cli/help/command_table.h"

enum {
    COMMANDS_GLOBAL_ADDRESS,
    COMMANDS_GLOBAL_CERTS,
    COMMANDS_GLOBAL_FORMAT,
    COMMANDS_GLOBAL_TIMEOUT,
    COMMANDS_GLOBAL_QUIET,
    COMMANDS_GLOBAL_ESCAPE,
    COMMANDS_GLOBAL_TUPLES,
    COMMANDS_GLOBAL_HELP,
    COMMANDS_GLOBAL_COUNT
};

extern const struct args_table commands_globals;

// Terminated by NULL.
extern const struct cli_command *const commands_all[];

// Terminated by a NULL name.
extern const struct command_noun commands_nouns[];

extern const struct command_table commands_table;

// One a file, in the order of the help.
#define COMMANDS(X)          \
    X(dev_up)                \
    X(dev_down)              \
    X(dev_status)            \
    X(dev_kill)              \
    X(dev_start)             \
    X(dev_partition)         \
    X(dev_heal)              \
    X(dev_skew)              \
    X(dev_relay)             \
    X(cluster_init)          \
    X(cluster_status)        \
    X(cluster_settings)      \
    X(cluster_upgrade)       \
    X(cluster_purge)         \
    X(cluster_recover)       \
    X(node_list)             \
    X(node_show)             \
    X(node_skew)             \
    X(node_drain)            \
    X(node_undrain)          \
    X(node_decommission)     \
    X(keyspace_create)       \
    X(keyspace_list)         \
    X(keyspace_show)         \
    X(keyspace_alter)        \
    X(keyspace_delete)       \
    X(keyspace_restore)      \
    X(keyspace_erase)        \
    X(shard_list)            \
    X(shard_hot)             \
    X(shard_show)            \
    X(shard_why)             \
    X(shard_place)           \
    X(shard_move)            \
    X(shard_cancel)          \
    X(shard_split)           \
    X(shard_merge)           \
    X(shard_transfer)        \
    X(shard_transfer_leader) \
    X(shard_unsafe_recover)  \
    X(job_create)            \
    X(job_list)              \
    X(job_show)              \
    X(job_pause)             \
    X(job_resume)            \
    X(job_delete)            \
    X(job_run)               \
    X(backup_create)         \
    X(backup_follow)         \
    X(backup_status)         \
    X(backup_stop)           \
    X(backup_list)           \
    X(backup_verify)         \
    X(backup_prune)          \
    X(backup_restore)        \
    X(ledger_keygen)         \
    X(ledger_follow)         \
    X(ledger_verify)         \
    X(ledger_prove)          \
    X(ledger_erase)          \
    X(etcd_import)           \
    X(pin_list)              \
    X(pin_release)           \
    X(cert_ca)               \
    X(cert_node)             \
    X(cert_client)           \
    X(cert_show)             \
    X(cert_revoke)           \
    X(cert_revoked)          \
    X(grant_add)             \
    X(grant_remove)          \
    X(grant_list)            \
    X(token_create)          \
    X(token_revoke)          \
    X(token_list)            \
    X(whoami)                \
    X(op_list)               \
    X(op_why)                \
    X(op_cancel)             \
    X(kv_get)                \
    X(kv_put)                \
    X(kv_delete)             \
    X(kv_incr)               \
    X(kv_add)                \
    X(kv_remove)             \
    X(kv_members)            \
    X(kv_register)           \
    X(kv_scan)               \
    X(kv_count)              \
    X(kv_import)             \
    X(kv_export)             \
    X(kv_checksum)           \
    X(kv_verify)             \
    X(doc_get)               \
    X(doc_insert)            \
    X(doc_put)               \
    X(doc_update)            \
    X(doc_delete)            \
    X(doc_find)              \
    X(doc_count)             \
    X(doc_collections)       \
    X(doc_index_list)        \
    X(doc_index_create)      \
    X(doc_index_drop)        \
    X(doc_index_verify)      \
    X(query)                 \
    X(txn_run)               \
    X(txn_list)              \
    X(txn_why)               \
    X(txn_status)            \
    X(outbox_topics_create)  \
    X(outbox_topics_list)    \
    X(outbox_topics_alter)   \
    X(outbox_topics_delete)  \
    X(outbox_show)           \
    X(outbox_send)           \
    X(outbox_pause)          \
    X(outbox_resume)         \
    X(outbox_skip)           \
    X(outbox_cancel)         \
    X(outbox_dead_list)      \
    X(outbox_dead_back)      \
    X(outbox_dead_drop)      \
    X(watch)                 \
    X(feed_send)             \
    X(lock)                  \
    X(elect)                 \
    X(history)               \
    X(trace)                 \
    X(shell)                 \
    X(console)               \
    X(report)                \
    X(logs_merge)            \
    X(debug_bundle)          \
    X(bench)                 \
    X(completion_bash)       \
    X(completion_zsh)        \
    X(completion_fish)       \
    X(man)                   \
    X(help)                  \
    X(version)

#define COMMANDS_DECLARE(name) extern const struct cli_command commands_##name;
COMMANDS(COMMANDS_DECLARE)
#undef COMMANDS_DECLARE
