// SPDX-License-Identifier: Apache-2.0
// change_json.h - changes and their writers, as `watch`, `history` and the ledger show them.
// Invariants: text from here has no control characters, whatever a user or note contains.
// Ownership:  the caller owns returned objects.
// Thread:     the command's.
// See:        docs/how-to/ledger.md; tests/clients/conformance/history_test.py
#pragma once

#include "api/client/lightcone_history.h"
#include "api/toolkit/session/range.h"

// Returns an object with only "kind" and "timestamp".
json_t *change_json_event(const char *kind, uint64_t timestamp);
// Returns one line of `watch --format json`.
json_t *change_json(struct cli *cli, const char *kind, const struct lc_change *change,
                    struct lc_writers writers);
// Appends that line with the further members of `more`, which it releases and which may be NULL. In
// the range of a collection, the key and the documents are JSON values.
struct change_line {
    const struct range *range;
    const char *kind;
    const struct lc_change *change;
    struct lc_writers writers;
    json_t *more;
};
void change_json_add_line(struct cli *cli, struct buf *out, const struct change_line *line);
// Sets "writers", unless there are none.
void change_json_writers(json_t *object, struct lc_writers writers);
// Appends `user="shop" txn=HEX note="ticket 7"` for each writer, or "-" if there are none.
void change_text_writers(struct buf *out, struct lc_writers writers);
// Appends the value as json_dumps would, but safe to show in a terminal. Releases the value.
void change_json_dump(struct buf *out, json_t *value, size_t flags);
// Likewise appends the members of an object to an open one that has some, and closes that.
void change_json_close(struct buf *out, json_t *members);
