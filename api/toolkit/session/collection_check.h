// SPDX-License-Identifier: Apache-2.0
// collection_check.h - tells a misspelled collection from one that is in use.
// Ownership:  arguments are borrowed.
// Thread:     the command's.
#pragma once

#include "api/client/lightcone_collection.h"

// NOT_FOUND, with a similar name if there is one, if the collection has neither a document nor an
// index.
NODISCARD enum status collection_check_exists(struct lc_client *client,
                                              const struct lc_collection *collection,
                                              struct lc_snapshot snapshot, struct err *err);
