// SPDX-License-Identifier: Apache-2.0
// Leaders, coordinators and status checks all report these outcomes.
#include "txn/command/command_text.h"

#include "txn/command/command_merge.h"

const char *command_outcome_text(enum status status) {
    switch ((int)status) {
    case STATUS_INVALID_ARGUMENT:
        return "transaction id: already used for a different commit";
    case STATUS_RESOURCE_EXHAUSTED:
        return "delete_range: the range contains more than 10000 keys, so nothing was changed; "
               "delete it in batches, as `lightcone kv delete --start --end` does";
    case STATUS_FAILED_PRECONDITION:
        return COMMAND_TYPE_TEXT;
    case STATUS_CANCELLED:
        return "transaction id: already settled as aborted; retry with a new id";
    case STATUS_ABORTED_RETRY:
        return "a key that the transaction read has a newer version";
    default:
        return "";
    }
}
