// SPDX-License-Identifier: Apache-2.0
// text_trim.h - text without the white space at its ends.
// Ownership:  the result points into the input.
// Thread:     pure, any thread.
// See:        dataplane/base/README.md
#pragma once

#include "dataplane/base/bytes.h"

#include <ctype.h>

static inline struct slice text_trim(struct slice text) {
    while (text.size > 0 && isspace(text.data[0]) != 0) {
        text = slice_make(text.data + 1, text.size - 1);
    }
    while (text.size > 0 && isspace(text.data[text.size - 1]) != 0) {
        text.size--;
    }
    return text;
}
