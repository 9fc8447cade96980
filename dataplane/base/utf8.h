// SPDX-License-Identifier: Apache-2.0
// utf8.h - tells text from other bytes.
// Invariants: takes what RFC 3629 allows, and nothing else.
// Ownership:  inputs are borrowed.
// Thread:     pure.
// See:        tests/unit/api/toolkit/text_test.c
#pragma once

#include "dataplane/base/bytes.h"

bool utf8_is_valid(struct slice in);
// Returns the size of the first character; 0 = the bytes begin with none.
size_t utf8_character(struct slice in);
