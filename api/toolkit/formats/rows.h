// SPDX-License-Identifier: Apache-2.0
// rows.h - keys and values of an import file, and the JSON line of a row that reads back the same.
// Invariants: a row has a key of 1 to 4096 bytes and a value of at most 1 MiB, or 1.5 MiB for
//             records. A file with two possible meanings is refused with both.
// Ownership:  borrows the stream and the options' texts; a row is valid until the next call.
// Thread:     confined to its owner.
// See:        docs/how-to/import-export.md "Import"; tests/unit/api/toolkit/rows_test.c
#pragma once

#include "api/toolkit/formats/key_template.h"
#include "api/toolkit/formats/keyset.h"
#include "api/toolkit/formats/lines.h"
#include "api/toolkit/formats/warnings.h"
#include "txn/collection/collection_value.h"
#include "txn/command/command_meta.h"

enum {
    ROWS_KEY_SIZE_MAX = 4096,
    ROWS_VALUE_SIZE_MAX = 1 << 20,
    ROWS_RECORD_SIZE_MAX = COMMAND_RECORD_VALUE_SIZE_MAX,
};

enum rows_format {
    ROWS_AUTO,
    ROWS_JSONL,   // objects, one after the other
    ROWS_DEBIAN,  // paragraphs of "Field: value"; key = Package=Version, value = the paragraph
    ROWS_JSON,    // objects in an array
    ROWS_CSV,
    ROWS_TSV,
    ROWS_FORMAT_COUNT
};
#define ROWS_FORMATS "auto|jsonl|json|csv|tsv|debian"

enum rows_quotes { ROWS_QUOTES_AUTO, ROWS_QUOTES_CSV, ROWS_QUOTES_NONE };
// AUTO is like LITERAL, but refuses a file that looks like PostgreSQL's COPY text format.
enum rows_backslashes { ROWS_BACKSLASHES_AUTO, ROWS_BACKSLASHES_COPY, ROWS_BACKSLASHES_LITERAL };

// A field whose type an index or the user declares.
struct rows_field {
    const char *path;
    enum collection_type type;
    bool is_array;
    bool is_from_user;  // such fields come first, and each needs a column
};

struct rows_collection {
    struct slice prefix;  // of its documents' keys
    const struct rows_field *fields;
    size_t field_count;
    bool has_text_keys, has_integer_keys, has_uuid_keys;  // before the import
};

// What is left zero is found in the file.
struct rows_options {
    const char *key_column;   // or member of a JSON object
    struct key_template key;  // instead of key_column
    const char *value_column;
    char delimiter;
    enum rows_quotes quotes;
    enum rows_backslashes backslashes;
    bool no_header;  // the columns are named 1, 2, ...
    uint64_t skip_lines;
    bool keep_spaces;  // around unquoted keys, and in aligned columns
    bool tuples;       // a CSV or TSV key that starts with ( or [ is a tuple
    bool records;      // the rows are for a record keyspace
    // Makes each row a document, under its whole stored key. May be NULL.
    const struct rows_collection *collection;
};

struct rows_row {
    struct slice key;
    struct slice value;
    uint64_t line;  // where it begins
    uint8_t type;   // an lc_merge_type; 0 = a plain value
    bool names_end;
    uint64_t expires_at;  // if it does; 0 = never
    bool as_tuple;        // for writing: decode the key, if it is a tuple
    bool is_document;     // for writing: the key is a document's own, and the value a JSON object
};

struct rows {
    struct rows_options options;  // the caller may set them before the first row
    enum rows_format format;      // read-only; known after the first row
    struct lines lines;
    uint64_t count;          // read-only
    uint64_t ends_left_out;  // read-only: objects whose "expires_at" a value column has passed over
    uint64_t fields_hash;    // read-only: of the fields that the template made the last key from
    const char *lacking_field;  // read-only: the first indexed path that has no column, or NULL
    // private
    bool is_string[KEY_TEMPLATE_FIELDS_MAX];  // those fields in the first row
    const struct rows_field *key_field;       // what the user declares for the key column, or NULL
    bool has_uuid_keys;                       // the key column is read as UUIDs
    struct buf key;
    struct buf value;
    struct buf scratch;
    struct rows_table *table;  // CSV and TSV
    bool in_array;             // JSON
    struct keyset packages;    // Debian
    // read-only
    struct warnings warnings;
};

// Reads one of ROWS_FORMATS.
NODISCARD enum status rows_parse_format(const char *text, enum rows_format *out_format);
const char *rows_format_name(enum rows_format format);

void rows_init(struct rows *self, FILE *file, enum rows_format format);
void rows_deinit(struct rows *self);

// Returns the next row, or sets *out_end. INVALID_ARGUMENT names the line and what is wrong with
// it.
NODISCARD enum status rows_next(struct rows *self, struct rows_row *out_row, bool *out_end,
                                struct err *err);
// Appends how the file was read, for a person.
void rows_describe(const struct rows *self, struct buf *out);
// Returns whether the file is a sequence of puts, {"key", "value"}, where a key may come again.
bool rows_are_puts(const struct rows *self);
// Returns whether `kv export` may have written the file. There, a row without an expiry time is
// permanent.
bool rows_may_be_export(const struct rows *self);

// Appends one line of JSON without its newline.
void rows_write_jsonl(struct buf *out, const struct rows_row *row);
// Returns "counter", "set" and so on; NULL for a plain value.
const char *rows_type_name(uint32_t type);
