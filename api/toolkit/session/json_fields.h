// SPDX-License-Identifier: Apache-2.0
// json_fields.h - prints the listed fields of a protobuf message as JSON members, in that order.
// Invariants: a field that is not listed never appears, so the schema can grow without changing
//             the output. A list that does not fit the message is a bug, and aborts.
// Ownership:  the caller owns the object.
// Thread:     any.
// See:        api/cli/README.md "Printing"; tests/unit/api/toolkit/json_fields_test.c
#pragma once

#include "api/proto/lightcone.pb-c.h"
#include "api/toolkit/base/cli.h"

// The items of a list are separated by spaces:
//
//   field         a number, bool, string or array. Bytes follow cli_json_bytes. An enum value is
//                 lowercase, without its prefix; UNSPECIFIED is "unknown", and a newer value "?"
//   name=field    the same under another name
//   field?        omitted if it is 0, false, empty or unset. "?" comes before ":" and "{"
//   field:time    a timestamp, as in cli_json_timestamp
//   field:hex     bytes in hex, or a 64-bit number as 16 hex digits
//   field:null    null if it is 0, false or empty
//   field{list}   a message or an array of messages; null if unset. The types of
//                 admin_json_describe need no list
//   field(list)   the items of the list, but only if the field is set
//   name={list}   a nested object with fields of the same message
//   field[COLUMN] a singular field that is also a column, as in columns.h. "[" comes after ":"

// Adds members to `object`, and returns it.
json_t *json_fields(json_t *object, const void *message, const char *list);
// Returns a new object.
json_t *json_of(const void *message, const char *list);

// --- For columns.c

struct json_fields_value {
    bool is_text;
    struct slice text;
    uint64_t number;
    const char *format;  // "time" or "hex" if the item says so; otherwise NULL
};

struct json_fields_visitor {
    void (*visit)(void *ctx, const char *column, const struct json_fields_value *value);
    void *ctx;
};

// Like json_fields, and visits each field that has a column, unless the field is omitted or nested.
void json_fields_visit(json_t *object, const void *message, const char *list,
                       const struct json_fields_visitor *visitor);
