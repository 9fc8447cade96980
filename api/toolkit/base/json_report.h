// SPDX-License-Identifier: Apache-2.0
// json_report.h - collects a command's warnings and its error into one JSON object.
// Invariants: nothing is dropped. The object is printed early if it is full, if a second error
//             follows, or if a signal terminates the process.
// Ownership:  the process has one report. It takes over the JSON values, and borrows the stream.
// Thread:     any.
// See:        api/toolkit/base/README.md; tests/unit/api/cli/cli_test.c
#pragma once

#include <jansson.h>

#include <stdio.h>

enum { JSON_REPORT_WARNINGS_SIZE_MAX = 4 << 20 };

void json_report_add_warning(FILE *stream, json_t *warning);
void json_report_add_error(FILE *stream, json_t *error);
// Prints the report unless it is empty, and clears it.
void json_report_print(FILE *stream);
// Makes a terminating signal print the report on standard error.
void json_report_print_on_signal(void);
