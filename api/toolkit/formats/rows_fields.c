// SPDX-License-Identifier: Apache-2.0
// The fields "type" and "expires_at", which JSON and CSV exports share.
#include "api/toolkit/base/moment.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows_internal.h"

#include <string.h>

enum { TYPE_GROW_COUNTER = 2 };  // the last type that can expire

const char *rows_type_name(uint32_t type) {
    static const char *const names[] = {NULL,       "counter", "grow_counter",
                                        "grow_set", "set",     "register"};
    return type < sizeof(names) / sizeof(names[0]) ? names[type] : NULL;
}

uint8_t rows__parse_type(struct slice name) {
    for (uint8_t i = 1; rows_type_name(i) != NULL; i++) {
        if (slice_equal(name, slice_from_string(rows_type_name(i)))) { return i; }
    }
    return 0;
}

const char *rows__format_expiry(const struct rows_row *row, char out[TEXT_SIZE]) {
    if (row->expires_at != 0) { return text_format_timestamp(row->expires_at, out); }
    return row->names_end ? "never" : NULL;
}

enum status rows__parse_expiry(struct slice field, struct rows_row *row, struct err *err) {
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%.*s", (int)field.size, (const char *)field.data);
    row->names_end = true;
    if (moment_check_ambiguity(text, err) != STATUS_OK) {
        err_wrap(err, "\"expires_at\"");
        return STATUS_INVALID_ARGUMENT;
    }
    if (strcmp(text, "never") != 0 &&
        (field.size >= sizeof(text) || moment_parse(text, 0, &row->expires_at, NULL) != STATUS_OK ||
         row->expires_at == 1)) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "\"expires_at\" is not a valid time: expected \"2030-01-01T00:00:00Z\", a Unix time,"
            " or \"never\"");
    }
    if (row->type == 0 || (row->type <= TYPE_GROW_COUNTER && row->expires_at != 0)) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "a %s cannot have \"expires_at\": %s; omit the field", rows_type_name(row->type),
                   text);
}
