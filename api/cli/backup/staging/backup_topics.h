// SPDX-License-Identifier: Apache-2.0
// backup_topics.h - infers which topics existed at a time between the definitions in a log.
// Invariants: a name belongs to the topic that had the newest message by that time.
// Ownership:  the history holds references until backup_topics_finish.
// Thread:     one.
// See:        docs/internals/protocols/outbox.md; tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/cli/backup/backup_definition.h"
#include "api/cli/backup/format/backup_rows.h"

struct backup_topics {
    json_t *newest;   // by topic id, the commit timestamp of its newest message
    json_t *earlier;  // the definition before the current one, or NULL
    json_t *later;    // the one after it, or NULL
    uint64_t earlier_at;
    uint64_t current_at;
};

void backup_topics_note(struct backup_topics *self, const struct backup_row *record);
// Updates the topics of the current definition. Its "deleted" member becomes a definition of the
// topics that were deleted around that time, which are restored only if they have messages.
void backup_topics_finish(struct backup_topics *self, json_t *definition);
