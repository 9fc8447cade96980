// SPDX-License-Identifier: Apache-2.0
// node_encryption.h - the master key of a running node.
// See:        api/node/README.md; docs/how-to/encryption.md
#pragma once

#include <stdbool.h>

struct node;

enum { NODE_KEY_ID_SIZE = sizeof("01234567") };

// Any thread. Returns `out`, which holds the ID of the master key, or "" without encryption.
const char *node_encryption_key_id(const struct node *self, char out[NODE_KEY_ID_SIZE]);
// The owner's thread; it blocks on the disk. Reads the key file again, and rotates to its first
// key if keyring_check_rotation allows it. A failure keeps the present key, and is a health finding
// until a reload succeeds. It is logged if it is new, or if `is_requested`.
void node_encryption_reload(struct node *self, bool is_requested);
