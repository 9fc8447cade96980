// SPDX-License-Identifier: Apache-2.0
// query_internal.h - what the files of the query package share.
// Ownership:  the query owns its tables, and these own their plans and cached pages. SQLite owns
//             the cursors.
// Thread:     the query's.
// See:        api/tools/query/README.md
#pragma once

#include "api/tools/query/query.h"
#include "txn/collection/collection_value.h"

#include <sqlite3.h>

// The indexed fields follow these columns. The hidden ID identifies a row to SQLite.
enum { QUERY_COLUMN_ID, QUERY_COLUMN_KEY, QUERY_COLUMN_DOC, QUERY_COLUMN_FIELDS };
enum { QUERY_EQUALS_MAX = 8, QUERY_TERMS_MAX = QUERY_EQUALS_MAX + 2 };
enum { QUERY_PAGE_ROWS_MIN = 32, QUERY_PAGE_ROWS_MAX = 1000, QUERY_WINDOW_FIRST = 16 };
// A join's constraint has this operator, plus its number. has() has the one below.
enum { QUERY_JOINS_MAX = 64, QUERY_JOIN_OP_FIRST = SQLITE_INDEX_CONSTRAINT_FUNCTION + 1 };

#define QUERY_TIME_COLLATION "TIME"

struct query {
    const struct query_options *options;
    struct query_report *report;
    sqlite3 *db;
    struct query_table *tables;
    struct query_table *retired;  // replaced by the same collections at a later snapshot
    uint64_t deadline_ns;         // 0 = none
    uint64_t flushed_ns;
    bool has_collated_in;
    bool has_nested_compound;
    bool has_integer_table;                    // a collection without string keys
    size_t cache_size;                         // in bytes
    size_t hashed_size;                        // likewise
    struct slice join_paths[QUERY_JOINS_MAX];  // each joined field, as a literal in the statement
    uint32_t join_count;
    struct query_cursor *last_read;  // the cursor that SQLite took a column from last
};

// Each records an error, unless there is one already, and returns the query's status.
enum status query__fail(struct query *self, enum status st, const char *hint, const char *format,
                        ...) __attribute__((format(printf, 4, 5)));
enum status query__fail_memory(struct query *self);
// Returns false, with an error, if the query must stop. Call it during all long work.
bool query__continues(void *query);

// --- query_sandbox.c

// Opens an in-memory database that can only run queries, and has the time collation and has().
NODISCARD enum status query__sandbox_open(struct query *self);
void query__sandbox_close(struct query *self);

// --- query_sql.c: the text of a statement

enum query_token_kind {
    QUERY_TOKEN_END,
    QUERY_TOKEN_WORD,    // a keyword, a name or a number
    QUERY_TOKEN_NAME,    // in quotes
    QUERY_TOKEN_STRING,  // likewise
    QUERY_TOKEN_SIGN,
};

struct query_token {
    enum query_token_kind kind;
    uint32_t depth;     // of parentheses; a parenthesis has that of its surroundings
    struct slice text;  // without quotes
};

// Returns an array for mem_free, with an END before the first token and one after the last.
struct query_token *query__tokenize(const char *sql);
// Returns where the token begins or ends in the statement, including its quotes.
const char *query__token_edge(const struct query_token *token, bool is_end);
// Whether the token is this keyword or sign.
bool query__token_is(const struct query_token *token, const char *text);
// Likewise for a list that ends with NULL.
bool query__token_in(const struct query_token *token, const char *const *words);
#define QUERY_TOKEN_IN(token, ...) query__token_in(token, (const char *const[]){__VA_ARGS__, NULL})
// Whether the right side of an IN has a COLLATE clause.
bool query__has_collated_in(const struct query_token *tokens);
// Whether a subquery or a WITH has a UNION, EXCEPT or INTERSECT.
bool query__has_nested_compound(const struct query_token *tokens);
bool query__ends_result_column(const struct query_token *token);
// Returns the shape of a computed result column, from the expression behind its name.
enum query_shape query__shape_of(const struct query_token *tokens, const char *name);

// --- query_time.c

// Reads what people and SQLite's date functions write, from 2027-01 to RFC 3339. UTC by default.
bool query__time_parse(struct slice text, int64_t *out_us);
// Appends "2027-01-08 16:30:00", with a fraction if there is one.
void query__time_format(struct buf *out, int64_t us);
// The collation. Text that is not a time fails the query.
int query__time_compare(void *query, int a_size, const void *a, int b_size, const void *b);
enum status query__time_refuse(struct query *self, struct slice text);
// Refuses a literal that a date function would turn into NULL, such as '-1 week'.
NODISCARD enum status query__time_check_literals(struct query *self,
                                                 const struct query_token *tokens);

// --- query_rewrite.c

// Appends a valid statement, changed so that comparisons with a time compare instants, and those
// with a number compare numbers, and joins on fields can be hashed. Returns whether that took a
// change. `sql` must last as long as the query runs.
bool query__rewrite(struct query *query, const char *sql, struct buf *out);

// --- query_join.c

// xFindFunction, for the calls that the rewrite adds to joins.
int query__join_find_function(const struct query *query, const char *name,
                              void (**out)(sqlite3_context *, int, sqlite3_value **));

// --- query_convert.c: the SQL functions that the rewrite inserts

#define QUERY_AS_TIME           "lightcone_time"
#define QUERY_AS_ORDERED_TIME   "lightcone_ordered_time"
#define QUERY_AS_UTC            "lightcone_utc"
#define QUERY_AS_NUMBER         "lightcone_number"
#define QUERY_AS_ORDERED_NUMBER "lightcone_ordered_number"
#define QUERY_AS_DIGITS         "lightcone_digits"
#define QUERY_NO_NUMBER         "lightcone_no_number"
#define QUERY_NO_DIGITS         "lightcone_no_digits"

// Returns nonzero if SQLite fails.
// Whether the text is digits, with an optional sign and decimal point.
bool query__spells_number(struct slice text);
int query__convert_register(struct query *self);

// --- query_table.c: the columns of a collection

struct query_column {
    char *name;
    const char *path;
    enum collection_type type;
    bool is_array;
};

// A ready index.
struct query_index {
    const struct lc_index *definition;
    uint8_t number;  // its position in the table, from 1
    // The column of each leading field, up to the first whose type differs from its column's.
    int columns[QUERY_EQUALS_MAX + 1];
    enum collection_type types[QUERY_EQUALS_MAX + 1];
    uint32_t column_count;
    int array_position;  // -1 = it has no array field
};

// How much of what was read ahead has been used.
struct query_usage {
    uint64_t read, used;
};

struct query_table {
    sqlite3_vtab base;
    struct query *query;
    struct query_table *next;
    char *name;
    struct lc_indexes definitions;
    bool has_numeric_keys;  // none is a string, so the column has numeric affinity
    struct query_column *columns;
    int column_count;
    struct query_index *indexes;
    uint32_t index_count;
    struct query_plan **plans;  // by SQLite's idxNum
    size_t plan_count, plan_capacity;
    // For query_fetch.c.
    struct query_cached *cache;
    uint64_t search_count;
    uint32_t page_rows;            // the limit of a find
    uint32_t keys_max;             // in a get
    uint32_t window;               // how many probes to read at once
    struct query_usage ahead;      // the last round's probes
    struct query_usage neighbors;  // all documents that were read because they are near a key
    uint64_t neighbors_size, lone_gets;
    bool has_checked_uuids, has_uuid_keys;
};

// Takes the definitions.
struct query_table *query__table_create(struct query *query, const char *name,
                                        struct lc_indexes definitions);
void query__table_destroy(struct query_table *self);
// Appends its CREATE TABLE statement.
void query__table_declare(const struct query_table *self, struct buf *out);
// Appends the column's name, as one would write it in SQL.
void query__table_add_name(const struct query_table *self, int column, struct buf *out);
// Returns the shape of a column that query__table_declare gave this type.
enum query_shape query__table_shape(const char *declared_type);

// --- query_value.c. A result may point into `scratch`, which is reset first.

struct query_value query__value_of_sql(sqlite3_value *value);
struct query_value query__value_of_key(struct lc_doc_key key, struct buf *scratch);
// Whether query__value_of_key shows a UUID as this text. If so, `out_packed` becomes that key.
bool query__value_parse_uuid(struct slice text, struct buf *out_packed);
// As `->>` converts a valid JSON value.
struct query_value query__value_of_json(struct slice json, struct buf *scratch);
// Likewise, but a value that fits the type is converted as its index does.
struct query_value query__value_of_field(enum collection_type type, struct slice json,
                                         struct buf *scratch);
// Makes a JSON array of all values that an array index finds at a path of a valid document.
struct slice query__value_elements(struct slice document, struct slice path, struct buf *scratch);
// A long double holds every 64-bit integer exactly, on amd64 and on arm64.
static inline long double query__value_number(const struct query_value *value) {
    return value->kind == QUERY_INTEGER ? (long double)value->integer : (long double)value->real;
}
bool query__value_equal(const struct query_value *a, const struct query_value *b);
void query__value_return(sqlite3_context *context, const struct query_value *value);
// The SQL function has(array, value).
void query__value_has(sqlite3_context *context, int count, sqlite3_value **arguments);

// --- query_plan.c: which index to read

enum query_op { QUERY_EQ, QUERY_IS, QUERY_IN, QUERY_HAS, QUERY_GT, QUERY_GE, QUERY_LT, QUERY_LE };

// A constraint whose value SQLite passes to each search.
struct query_term {
    enum query_op op;
    int column;
    int constraint;  // its position in sqlite3_index_info
    bool is_literal;
};

struct query_hash_entry {
    uint64_t hash;
    struct query_page *page;  // a reference
    uint64_t row, ordinal;
};

// The rows that a plan's latest probes find, by the hash of a joined field.
struct query_hash {
    uint8_t *probes;
    size_t probes_size;
    uint64_t visits;  // rows that searches with these probes have passed
    bool is_built;
    bool has_failed;  // the rows do not fit, or one is not JSON; all searches then read them again
    struct query_hash_entry *entries;
    size_t count, capacity;
    size_t size;  // in bytes, with the pages
};

struct query_plan {
    const struct query_index *index;  // NULL = by key if there is a term, or else all documents
    struct query_term terms[QUERY_TERMS_MAX];  // equalities in field order, then bounds
    uint32_t equal_count, term_count;
    bool is_ordered;  // SQLite relies on the index's order
    bool is_reverse;
    bool count_only;  // no column is used
    bool has_join;    // a search's last value is that of a joined field
    uint32_t join;
    struct query_hash hash;
};

// xBestIndex
int query__plan_choose(sqlite3_vtab *table, sqlite3_index_info *info);
// Appends a line of EXPLAIN QUERY PLAN, in terms of collections and their indexes.
void query__plan_explain(struct buf *out, const char *detail);

// --- query_probe.c: which documents to read

// A probe is one key or one range, as a string of bytes that also serves as its key in the cache.
struct query_probes {
    struct buf text;      // each probe follows its size
    struct slice *items;  // after query__probes_finish
    size_t count;
    struct buf scratch;
    bool has_uuid_keys;  // text may also stand for a key of the type UUID
};

void query__probes_init(struct query_probes *self);
void query__probes_deinit(struct query_probes *self);
void query__probes_reset(struct query_probes *self);
// Adds probes for a superset of the documents that satisfy the plan's terms with these values.
// Returns how many of the equalities narrow them.
uint32_t query__probes_add(struct query_probes *self, const struct query_plan *plan,
                           const struct query_value *values);
// Lists the probes in the order in which they were added, or else so that none overlap.
void query__probes_finish(struct query_probes *self, bool disjoint);
// Lists only this key.
void query__probes_set_key(struct query_probes *self, struct lc_doc_key key);
// Returns false for a range. The key points into the probe.
bool query__probe_key(struct slice probe, struct lc_doc_key *out);
// The result points into the probe and `values`.
struct lc_doc_find query__probe_find(const struct query_table *table, struct slice probe,
                                     struct slice values[QUERY_TERMS_MAX]);

// --- query_cursor.c: the virtual table

struct query_cursor {
    sqlite3_vtab_cursor base;
    struct query_table *table;
    struct query_plan *plan;
    struct query_probes probes;
    size_t probe;             // the current one; probes.count = the search has ended
    struct query_page *page;  // NULL = the probe has not been read
    uint64_t row, row_end;    // the probe's part of the page
    uint64_t ordinal;         // of the row within the search
    uint64_t columns_read;    // of this row, one bit each
    struct slice document;    // this row's, once it has been validated
    bool is_hashed;           // the rows come from the plan's hash table
    uint64_t hash;
    size_t entry;
    struct buf scratch;
};

extern const sqlite3_module query__module;
// Moves on until the cursor is at a document of its probes, or at its end. Returns SQLite's code.
int query__cursor_settle(struct query_cursor *self, const struct query_value *values);

// --- query_hash.c: joins on fields without an index

// Starts a search whose probes are listed. Returns false if it must read them itself.
bool query__hash_search(struct query_cursor *cursor, sqlite3_value *value);
// Moves the cursor to the row of its entry, or to its end.
void query__hash_settle(struct query_cursor *cursor);
void query__hash_clear(struct query_hash *self, struct query *query);

// --- query_fetch.c: pages, from the cache or the source

// Sets the table's has_uuid_keys, if this text is the first UUID that is compared with its keys.
NODISCARD enum status query__fetch_check_uuids(struct query_table *table, struct slice text);
// Moves the cursor to the next page of its probe. `values` are those of the search while SQLite
// still holds them, or else NULL.
NODISCARD enum status query__fetch(struct query_cursor *cursor, const struct query_value *values);
void query__fetch_clear_cache(struct query_table *table);

// --- query_guess.c

// Adds the probes that the cursor's next searches are likely to make, as the inner loop of a join.
void query__guess(const struct query_cursor *cursor, const struct query_value *values,
                  struct query_probes *out);
