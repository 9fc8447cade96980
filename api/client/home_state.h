// SPDX-License-Identifier: Apache-2.0
// home_state.h - reads the replication state of a home, for the CLI's backups.
// Invariants: as for `home_state` in ScanRequest and WatchRequest.
// Ownership:  a state lives as long as the row's value.
// Thread:     as for other scans and watches.
// See:        docs/internals/protocols/restore.md
#pragma once

#include "api/client/lightcone.h"
#include "api/proto/lightcone.fields.h"

enum { LC_FIELD_HOME_STATE = PB_SCAN_ROW_HOME_STATE };  // also in Change
enum { LC_WATCH_HOME_STATE = 1 << 30 };                 // for lc_watch_open_with

// Like lc_scan_open, with `home_state` set.
NODISCARD enum status lc_scan_open_home(struct lc_client *self,
                                        const struct lc_scan_options *options,
                                        struct lc_scan **out_scan, struct err *err);
// Returns the state of a row from such a scan or watch. It may be empty.
struct slice lc_row_home_state(const struct lc_row *row);
