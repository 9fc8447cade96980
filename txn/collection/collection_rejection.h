// SPDX-License-Identifier: Apache-2.0
// collection_rejection.h - why a document, a value or a definition was not accepted.
// Ownership:  a rejection holds its own text, and may be copied.
// Thread:     pure.
#pragma once

#include "dataplane/base/bytes.h"

enum { COLLECTION_INDEX_NAME_SIZE_MAX = 255, COLLECTION_MESSAGE_SIZE = 512 };

struct collection_rejection {
    const char *reason;                              // static, as in DocRejection; "" = none
    char index[COLLECTION_INDEX_NAME_SIZE_MAX + 1];  // its name; "" = none
    char message[COLLECTION_MESSAGE_SIZE];           // always valid UTF-8
};

// Fills in a rejection, unless it is NULL, and returns INVALID_ARGUMENT. The index may be empty.
enum status collection_reject(struct collection_rejection *self, const char *reason,
                              struct slice index, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

// Text for a message: valid UTF-8, shortened with "..." if necessary. Use it within one expression,
// as in `printf("%s", collection_show(json).text)`.
struct collection_shown {
    char text[80];
};
// Shows any bytes, such as JSON text or a name. Control characters and invalid bytes become "?".
struct collection_shown collection_show(struct slice bytes);
