// SPDX-License-Identifier: Apache-2.0
// query.h - runs one read-only SQL statement over collections, and prints its rows.
// Invariants: all documents come from one snapshot. An index changes what is read, but never the
//             result. No statement can write, or open a file.
// Ownership:  options are borrowed.
// Thread:     one query per process at a time, because SQLite's heap limit is global.
// See:        api/tools/query/README.md; docs/how-to/query.md
#pragma once

#include "api/tools/query/query_output.h"
#include "api/tools/query/query_source.h"

enum { QUERY_SQL_SIZE_MAX = 1 << 20 };

struct query_options {
    const char *sql;
    const char *const *parameters;  // "NAME=VALUE"
    size_t parameter_count;
    uint64_t at;                   // 0 = includes all writes that have been acknowledged
    uint64_t memory_max;           // in bytes
    uint32_t timeout_ms;           // of the whole query; 0 = none
    bool (*is_interrupted)(void);  // optional
    struct query_source source;
    struct query_output *output;
};

struct query_report {
    struct err err;
    char hint[1024];  // what to do about the error; empty = no advice
    uint64_t snapshot;
    uint64_t rows;
    uint64_t documents;  // that were read
    uint64_t requests;   // for documents
    uint64_t round_trips;
};

// Fills in the report in any case. After a failure, the output is incomplete.
NODISCARD enum status query_run(const struct query_options *options, struct query_report *report);
