// SPDX-License-Identifier: Apache-2.0
// diagnostics.h - keeps a node's recent log lines on disk, and serves them and its settings.
// See:        api/diagnostics/README.md; tests/unit/api/diagnostics/retained_log_test.c
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/obs/log.h"

// --- Rotating text files in DATA_DIR/events ---
// Invariants: the files form one stream of lines, and each is named after its position in it, so a
//             cursor survives rotation. A torn last line is never returned or appended to.
// Ownership:  the data directory's descriptor is borrowed. Nothing stays open between calls.
// Thread:     one; every call blocks on the disk.

#define LOG_FILES_DIR "events"
enum { LOG_FILES_PAGE_SIZE = 1 << 20 };

struct log_files {
    int data_dir_fd;
    uint64_t size_max;  // of all files together
};

// See NodeLogResponse in lightcone.proto.
struct log_page {
    struct buf lines;
    uint64_t next_cursor;
    bool skipped;
    struct err disk_error;
};

// Appends complete lines, and deletes the oldest files to make room. Sets *out_size to the size of
// the lines that were written, even on failure.
NODISCARD enum status log_files_append(const struct log_files *self, struct slice lines,
                                       size_t *out_size, struct err *err);
// Fills an empty page with lines from the cursor on. Skips a file that cannot be read.
void log_files_read(const struct log_files *self, uint64_t cursor, struct log_page *page);
// Appends to the newest file, without locking or rotating. Async-signal-safe; ignores errors.
void log_files_append_last(const struct log_files *self, struct slice line);

// --- The retained log ---
// Invariants: until a crash, only the log's own thread touches its files. Every wait for that
//             thread has a timeout. Nothing is written before retained_log_start.
// Ownership:  lines are copied. If the disk hangs, destroy abandons the thread and its memory.
// Thread:     create, start and destroy: the owner. The rest: any.

struct retained_log;

// With a size of 0, there are no files, and only the newest lines stay in memory.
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

// --- Admin.NodeLog and Admin.NodeInspect ---
// Invariants: neither uses the shard loop, the catalog or the hybrid clock, or blocks a poller.
// Ownership:  the node's configuration is copied; the log and the server are borrowed.
// Thread:     each call runs on its own short-lived thread. Setters: any. The rest: the owner.

struct diagnostics;
struct node_config;
struct rpc_server;

struct diagnostics_options {
    struct retained_log *log;          // NULL = disabled
    const struct node_config *config;  // NULL = no settings are reported
    bool (*write_metrics)(void *ctx, struct buf *out);
    void *ctx;
};

// Registers the methods. Call it before rpc_start.
struct diagnostics *diagnostics_create(const struct diagnostics_options *options,
                                       struct rpc_server *server);
// Call it between rpc_stop and rpc_destroy. NULL is allowed.
void diagnostics_destroy(struct diagnostics *self);
void diagnostics_set_node(struct diagnostics *self, uint32_t node);
void diagnostics_set_config(struct diagnostics *self, const struct node_config *config);
