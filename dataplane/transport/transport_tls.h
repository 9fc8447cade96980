// SPDX-License-Identifier: Apache-2.0
// transport_tls.h - the filter that implements TLS 1.3 between nodes, with certificates at both
// ends.
// Invariants: of a TLS connection no plain byte comes out before the other side has proved to be
//             a node of this cluster. An accepted one that begins in plain text passes unchanged,
//             and has no name.
// Ownership:  the keeper is borrowed; filters may outlive the context.
// Thread:     the loop's thread.
// See:        dataplane/transport/README.md; tests/unit/dataplane/transport/transport_tls_test.c
#pragma once

#include "dataplane/tls/tls_keeper.h"
#include "dataplane/transport/transport_frame.h"

enum { TRANSPORT_TLS_TEXT_SIZE = 200 };

struct transport_tls;

// A key seals records_max records before it is renewed; 0 = 2^23, well within what AES-GCM bears.
struct transport_tls *transport_tls_create(struct tls_keeper *keeper, uint32_t records_max);
// NULL is allowed.
void transport_tls_destroy(struct transport_tls *self);
// Makes a filter from the keeper's current set. It verifies certificates at the Unix time now_s.
struct transport_filter *transport_tls_filter(struct transport_tls *self, bool dialled,
                                              int64_t now_s);
void transport_filter_destroy(struct transport_filter *self);
// Takes bytes from the socket, cut anywhere. Appends their plain text to out_plain, and handshake
// replies to out_wire. Any failure closes the connection.
enum status transport_filter_open(struct transport_filter *self, struct slice wire,
                                  struct buf *out_plain, struct buf *out_wire);
// Takes plain bytes to send. They are held back until the handshake is done.
enum status transport_filter_seal(struct transport_filter *self, struct slice plain,
                                  struct buf *out_wire);

// Returns the name of the other node; NULL until it is verified.
const char *transport_tls_name(const struct transport_filter *self);
// Returns NULL until the other side has sent its certificate.
const struct tls_identity *transport_tls_identity(const struct transport_filter *self);
// Returns whether the other side has sent nothing so far.
bool transport_tls_is_unanswered(const struct transport_filter *self);
// After a failure of `open`: returns the reason, and writes the details.
enum transport_refusal transport_tls_failure(const struct transport_filter *self,
                                             char out_text[TRANSPORT_TLS_TEXT_SIZE]);
// Returns whether a reload has taken away the CA that signed the other side's certificate.
bool transport_tls_is_disowned(struct transport_tls *self, struct transport_filter *filter);
// Counts the keys that this side has renewed.
uint32_t transport_tls_renewals(const struct transport_filter *self);
