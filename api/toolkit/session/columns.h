// SPDX-License-Identifier: Apache-2.0
// columns.h - prints rows as a table or as JSON, from one description of their columns.
// Invariants: JSON members appear in the order of the description, and table columns in the order
//             of the layout. Cells are escaped for a terminal.
// Ownership:  the arena owns the rows; all arguments are copied.
// Thread:     the command's.
// See:        api/cli/README.md "Printing"; tests/unit/api/toolkit/columns_test.c
#pragma once

#include "api/toolkit/session/json_fields.h"

struct columns {
    json_t *json;         // the current row; add members that have no column to it directly
    const char *missing;  // fills the cells that a row lacks; "-" by default
    bool elastic;         // columns_show_record may cut values to the terminal's width
    // Private.
    struct cli *cli;
    json_t *rows;
    struct columns_cell *cells;
    size_t cell_count;
    size_t cell_capacity;
    size_t row_count;
};

// A row without cells, for a command that needs only the members of a description.
#define COLUMNS_MEMBERS_OF(object) (&(struct columns){.json = (object)})

struct columns *columns_create(struct cli *cli);
// Begins a row, and returns `self`.
struct columns *columns_row(struct columns *self);

// --- Describing a row. A column is written HEADING[:FORMAT][|TEXT]. TEXT replaces a value that is
// 0 or empty. The formats are:
//
//   (none)       a number, a text, an enum value's name, or "yes" or "no"
//   ns, us, ms   a duration in that unit
//   offset       a signed duration in microseconds
//   size, mib    a size in bytes, or in MiB
//   count        a number in groups of three digits
//   time, hex    as in json_fields.h, where they also apply to the cell
//   key          bytes, or a tuple with --tuples

// Adds a message's fields as json_fields does. An item with a column, `id[ID]`, also fills a cell.
void columns_fields(struct columns *self, const void *message, const char *list);

// These add a computed value as a cell and as a member. With a NULL `member`, it is only a cell.
void columns_number(struct columns *self, const char *column, const char *member, uint64_t number);
// NULL is null, and has no cell.
void columns_text(struct columns *self, const char *column, const char *member, const char *text);
// Follows cli_json_bytes, or key_add_json with the format "key".
void columns_bytes(struct columns *self, const char *column, const char *member,
                   struct slice bytes);

// These add a cell that has no member.
void columns_cell(struct columns *self, const char *heading, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// For text that is already safe on a terminal.
void columns_cell_escaped(struct columns *self, const char *heading, struct slice text);

// --- Printing. A layout orders the table's headings: ">ID, NAME, ~OWNER, ?TTL". The prefix ">"
// aligns a column right, "~" lets a narrow terminal cut it, and "?" omits it if no row fills it.

// Prints the table, or {"NAME": [rows]} followed by the members of `more`, which may be NULL.
// Takes ownership of `more`.
void columns_show(struct columns *self, const char *name, json_t *more, const char *layout);
// Prints the only row as lines of heading and cell, in the order of the description, or as JSON.
void columns_show_record(struct columns *self);

// For output of several parts. Returns a new reference to the rows, to nest them in an object.
json_t *columns_json(struct columns *self);
// These print the table, and nothing with --format json. The second begins with an empty line.
void columns_print(const struct columns *self, const char *layout);
void columns_print_below(const struct columns *self, const char *layout);
// Ends such output: prints the object with --format json. Takes ownership of it.
void columns_end(struct cli *cli, json_t *object);
