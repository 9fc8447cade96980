// SPDX-License-Identifier: Apache-2.0
// etcd_import.h - the phases of `lightcone etcd import`.
// Invariants: the keyspace is served only after a full comparison has found no difference, and
//             only if etcd has since changed by nothing but the end of leases.
// Ownership:  arguments are borrowed.
// Thread:     the main thread, because it handles SIGINT.
// See:        api/cli/etcd/README.md; tests/cluster/etcd/import_test.py
#pragma once

#include "api/cli/etcd/etcd_source.h"

// Reports the result or the failure.
enum cli_exit etcd_import(struct etcd_source *source, const char *keyspace, bool follows);
