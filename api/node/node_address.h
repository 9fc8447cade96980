// SPDX-License-Identifier: Apache-2.0
// node_address.h - whether others can reach what a node announces, as far as it can tell.
// Invariants: what is doubted is never refused: a tunnel may lead there.
// Ownership:  everything is borrowed; the text returned is static.
// Thread:     pure.
// See:        docs/reference/configuration.md "Configuration";
//             tests/unit/api/node/node_address_test.c
#pragma once

#include <stdint.h>

// Why nobody may be able to dial what is announced, or NULL. `join` says where the others are.
const char *node_address_doubt(const char *announced, const char *const *join, uint32_t join_count);
