// SPDX-License-Identifier: Apache-2.0
// Refusing a note where provenance is off would make that setting break applications, and would
// reject the retry of a commit that has been applied.
#include "api/access/access_stamp.h"

#include "api/access/access_caller.h"
#include "dataplane/base/utf8.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define NODE_PREFIX "node/"

static_assert(sizeof(NODE_PREFIX) + TLS_WORD_SIZE <= COMMAND_STAMP_USER_SIZE_MAX, "any name fits");

enum status access_stamp(struct rpc_call *call, bool provenance, struct slice note,
                         struct command_stamp *out, struct err *err) {
    out->size = 0;
    if (!provenance && note.size == 0) { return STATUS_OK; }
    if (note.size > COMMAND_STAMP_NOTE_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the note has %zu bytes; the limit is %d",
                       note.size, COMMAND_STAMP_NOTE_SIZE_MAX);
    }
    if (note.size > 0 && (!utf8_is_valid(note) || memchr(note.data, 0, note.size) != NULL)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the note must be UTF-8 without NUL bytes");
    }
    const struct access_caller *caller = call != NULL ? access_caller_of(call) : NULL;
    const char *user = caller != NULL ? caller->name : "";
    char node[COMMAND_STAMP_USER_SIZE_MAX];
    if (caller != NULL && caller->proof == ACCESS_NODE_CERTIFICATE) {
        (void)snprintf(node, sizeof(node), NODE_PREFIX "%s", caller->name);
        user = node;
    }
    command_stamp_init(out, slice_from_string(user), note);
    return STATUS_OK;
}
