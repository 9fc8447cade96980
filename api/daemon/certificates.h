// SPDX-License-Identifier: Apache-2.0
// certificates.h - looks after the node's certificates: reloads them, and warns before they end.
// Invariants: files that are wrong change nothing.
// Ownership:  holds the keepers, which the node borrows.
// Thread:     the main thread.
// See:        docs/how-to/tls.md; tests/cluster/security/tls_test.py
#pragma once

#include "api/node/config.h"
#include "dataplane/tls/tls_keeper.h"

struct certificate_dir {
    const char *setting;
    const char *label;  // in logs and metrics
    const char *ca_label;
    struct tls_keeper *keeper;  // NULL = not set; the functions then do nothing
    uint64_t warning_due_ns;
    uint64_t reported_number;       // of the set
    enum tls_urgency node_urgency;  // at the latest look
    enum tls_urgency ca_urgency;
    struct err refusal;  // of the latest look
};

struct certificates {
    struct certificate_dir node;
    struct certificate_dir etcd;
    bool plain_peers;
    uint64_t look_due_ns;
    uint64_t handshakes_failed;  // when last logged
};

NODISCARD enum status certificates_open(struct certificates *self, const struct node_config *config,
                                        struct err *err);
void certificates_close(struct certificates *self);
// Switches to another directory if its files are valid. Does not turn TLS on or off.
// Returns whether the directory is now in use.
bool certificates_set_dir(struct certificate_dir *self, const char *dir);
// Looks at the files once a minute, and at once when the operator has asked.
void certificates_look(struct certificates *self, bool asked);
