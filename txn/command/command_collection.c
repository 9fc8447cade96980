// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_collection.h"

#include "dataplane/codec/tuple.h"

// Packed strings.
#define DOCUMENT SLICE_LITERAL("\2doc\0")
#define INDEX    SLICE_LITERAL("\2index\0")
#define SCHEMA   SLICE_LITERAL("\2schema\0")

enum { NAME_AT = SHARD_KEYSPACE_PREFIX_SIZE };
enum { CODE_POSITIVE_MIN = 0x15, CODE_POSITIVE_MAX = 0x1c };  // integers of one to eight bytes

static struct slice after(struct slice bytes, size_t size) {
    return slice_make(bytes.data + size, bytes.size - size);
}

// Returns what follows the packed string that the user key begins with, or nothing.
static struct slice after_name(struct slice key) {
    if (key.size <= NAME_AT || key.data[NAME_AT] != TUPLE_CODE_STRING) { return SLICE_EMPTY; }
    const size_t size = tuple_string_size(after(key, NAME_AT));
    return size > 0 ? after(key, NAME_AT + size) : SLICE_EMPTY;
}

bool command_is_schema_key(struct slice key) {
    return slice_equal(after_name(key), SCHEMA);
}

bool command_is_collection_key(struct slice key) {
    const struct slice rest = after_name(key);
    if (rest.size == 0) { return false; }
    const struct slice word = slice_make(rest.data, tuple_string_size(rest));
    if (slice_equal(word, INDEX) && rest.size > word.size) {
        const uint8_t code = rest.data[word.size];
        return code >= CODE_POSITIVE_MIN && code <= CODE_POSITIVE_MAX;
    }
    return slice_equal(word, DOCUMENT) || slice_equal(rest, SCHEMA);
}

// A bound without a user key is the start or the end of the keyspace.
bool command_may_hold_collection(struct slice low, struct slice high) {
    return (low.size <= NAME_AT || low.data[NAME_AT] <= TUPLE_CODE_STRING) &&
           (high.size <= NAME_AT || high.data[NAME_AT] >= TUPLE_CODE_STRING);
}

// Only a bound between a collection's first document and its schema can cut it.
struct slice command_collection_cut_by(struct slice bound) {
    const struct slice rest = after_name(bound);
    const bool is_inside = slice_compare(rest, DOCUMENT) > 0 && slice_compare(rest, SCHEMA) <= 0;
    return is_inside ? slice_make(bound.data, bound.size - rest.size) : SLICE_EMPTY;
}

bool command_changes_collection(const struct command_mutation *mutation) {
    if (mutation->kind != COMMAND_DELETE_RANGE) {
        return command_is_collection_key(mutation->key) && !command_is_of_effect(mutation->kind);
    }
    return command_collection_cut_by(mutation->key).size > 0 ||
           command_collection_cut_by(mutation->value).size > 0;
}
