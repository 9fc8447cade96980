// SPDX-License-Identifier: Apache-2.0
// gather.h - one question of the Admin service to every node, and what each of them said.
// Invariants: every node of the catalogue has an answer or says why it has none; a node that is
//             silent costs a bounded time; whatever returns an exit code other than CLI_OK has
//             reported why.
// Ownership:  answers belong to the arena.
// Thread:     one.
// See:        api/cli/README.md
#pragma once

#include "api/toolkit/session/call.h"

struct gather {
    struct call_reply *answers;  // in order of node
    size_t count;
};

// Asks all nodes at once, or only call->node. Fails if the nodes are unknown, or if none answers.
NODISCARD enum cli_exit gather_ask(struct cli *cli, const struct call *call, struct gather *out);
// A remark for each node that did not answer.
void gather_note_silent(struct cli *cli, const struct gather *self);
// [{"node", "error"}], a member of those that answered without "error".
json_t *gather_nodes_json(const struct gather *self);
