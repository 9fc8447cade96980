// SPDX-License-Identifier: Apache-2.0
// s3_error.h - turns an error response of S3 into a status and advice.
// Invariants: a message shows the code of a response but not its text, which may quote credentials.
// Ownership:  plain values.
// Thread:     any.
// See:        docs/how-to/backup.md "Errors"; tests/cluster/backup/s3_protocol_test.py
#pragma once

#include "api/cli/backup/store/s3_xml.h"
#include "dataplane/base/err.h"

struct s3_error {
    long http;
    char code[S3_CODE_SIZE];
    char region[S3_CODE_SIZE];  // that the server expects, if the request had another
    bool of_listing;
    bool renewable;  // the credentials come from a file that is read again
};

// NOT_FOUND: no such key. CONDITION_FAILED: the object exists. NOT_SUPPORTED: it is archived.
// UNAUTHENTICATED: credentials that cannot be renewed were refused.
// UNAVAILABLE: worth retrying at once. IO: anything else.
NODISCARD enum status s3_error_explain(const struct s3_error *self, struct err *err);
// Returns whether the credentials are invalid. A plain 403 may end without new ones.
bool s3_error_blames_credentials(const struct s3_error *self);
