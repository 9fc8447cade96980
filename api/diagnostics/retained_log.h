// SPDX-License-Identifier: Apache-2.0
// retained_log.h - keeps a node's recent log lines in its data directory, and reads them back.
// Invariants: until a crash, only the log's own thread touches its files. Every wait for that
//             thread has a timeout. Nothing is written before retained_log_start.
// Ownership:  lines are copied. If the disk hangs, destroy abandons the thread and its memory.
// Thread:     create, start and destroy: the owner. The rest: any.
// See:        api/diagnostics/README.md; tests/unit/api/diagnostics/retained_log_test.c
#pragma once

#include "api/diagnostics/log_files.h"
#include "dataplane/obs/log.h"

struct retained_log;

struct retained_log *retained_log_create(uint64_t size_max);
// Starts writing. The caller must hold the lock of the data directory. A failure is only logged.
void retained_log_start(struct retained_log *self, const char *data_dir);
// Waits up to a second for the remaining lines to be written.
void retained_log_destroy(struct retained_log *self);

// A log_sink_fn for log_set_copy.
void retained_log_add(void *log, enum log_level level, const char *line, size_t size);
// A stop_hook_fn: adds a `node.fatal` event, and waits briefly for it to be written.
void retained_log_fatal(void *log, const char *reason);
// Writes a line directly, for a process that is about to die. Async-signal-safe, but it may block.
void retained_log_add_last(const struct retained_log *self, struct slice line);

// The last page includes the unwritten lines, and has only those if the disk does not respond in
// time. The caller frees `out->lines`.
void retained_log_read(struct retained_log *self, uint64_t cursor, uint64_t timeout_ns,
                       struct log_page *out);
