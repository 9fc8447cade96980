// SPDX-License-Identifier: Apache-2.0
// settings.h - the configuration and certificates of a running node.
// Thread:     the main thread.
// See:        docs/reference/configuration.md; docs/how-to/tls.md
#pragma once

#include "api/daemon/daemon.h"
#include "api/daemon/sizing.h"
#include "api/node/config.h"
#include "dataplane/tls/tls_keeper.h"

// --- Reloading certificates, and warning before they expire ---
// Invariants: files that are wrong change nothing.
// Ownership:  holds the keepers, which the node borrows.

struct certificate_dir {
    const char *setting;
    const char *label;  // in logs and metrics
    const char *ca_label;
    struct tls_keeper *keeper;  // NULL = not set; the functions then do nothing
    uint64_t warning_due_ns;
    uint64_t reported_number;       // of the set
    enum tls_urgency node_urgency;  // at the latest check
    enum tls_urgency ca_urgency;
    struct err refusal;      // of the latest check
    enum status dir_status;  // of the latest certificates_set_dir
};

struct certificates {
    struct certificate_dir node;
    struct certificate_dir etcd;
    bool plain_peers;
    uint64_t check_due_ns;
    uint64_t retry_due_ns;       // for files that were refused
    uint64_t handshakes_failed;  // when last logged
};

NODISCARD enum status certificates_open(struct certificates *self, const struct node_config *config,
                                        struct err *err);
void certificates_close(struct certificates *self);
// Switches to another directory if its files are valid. Does not turn TLS on or off.
// Returns whether the directory is now in use.
bool certificates_set_dir(struct certificate_dir *self, const char *dir);
// Checks the files once a minute, more often while they are refused, and at once when the operator
// has asked.
void certificates_look(struct certificates *self, bool asked);
// Returns why the files or a new directory were last refused, or STATUS_OK.
NODISCARD enum status certificates_status(const struct certificates *self);

// --- Reporting and reloading settings ---
// Invariants: a reload applies each changed setting or logs why not; a bad file changes nothing.
// Ownership:  the source and the configuration are borrowed.

struct settings {
    struct node_config_source source;
    const struct node_config *initial;
    struct node_config *effective;  // with command-line overrides and reloaded values
    uint64_t cgroup_limit;
    uint64_t host_mb;
    uint64_t cores;
    struct node_config_memory memory;
    struct sizing_threads threads;
};

// Fits `config` to the machine, and warns about suspicious values.
void settings_init(struct settings *self, struct node_config_source source,
                   struct node_config *config);
void settings_deinit(struct settings *self);
// Logs the threads and memory in use.
void settings_log_sizes(const struct settings *self);
// Rereads the file and the certificates, and reopens the audit log.
void settings_reload(const struct settings *self, const struct daemon *daemon,
                     struct certificates *certificates);
