// SPDX-License-Identifier: Apache-2.0
// transport_frame.h - the bytes on the wire: frames, the items in them, hello and refusal.
// Invariants: a frame that passes transport_frame_check is what some sender sealed; a decoder never
//             reads outside its input and accepts only what an encoder can have written.
// Ownership:  encoders append to the caller's buf; decoded views point into the input.
// Thread:     pure functions.
// See:        dataplane/transport/README.md; tests/unit/dataplane/transport/transport_frame_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/status.h"
#include "dataplane/codec/codec.h"
#include "dataplane/shard/shard.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// frame   = u32 payload size | u32 crc32c of (size, payload) | payload
// payload = one or more items: u8 type | varint body size | body
// The types of port/env.h are messages; those from 240 on belong to this package. A connection
// starts with one frame holding one HELLO in each direction, the dialling side first.
enum {
    TRANSPORT_FRAME_HEADER_SIZE = 8,
    TRANSPORT_PAYLOAD_SIZE_MAX = 64 << 20,
    TRANSPORT_HELLO_PAYLOAD_SIZE_MAX = 4096 - TRANSPORT_FRAME_HEADER_SIZE,
    TRANSPORT_MESSAGE_SIZE_MAX = 20 << 20,
    // Without an identity: what a stranger may make us hold.
    TRANSPORT_JOIN_PAYLOAD_SIZE_MAX = 1 << 20,
    TRANSPORT_JOIN_MESSAGE_SIZE_MAX = TRANSPORT_JOIN_PAYLOAD_SIZE_MAX - 16,
    TRANSPORT_ADDRESS_SIZE_MAX = 256,  // with the NUL
    TRANSPORT_REFUSAL_TEXT_SIZE_MAX = 160,
    TRANSPORT_VERSION = 1,
    TRANSPORT_ITEM_HELLO = 240,
    TRANSPORT_ITEM_REFUSAL = 241,
};

// Why a connection is refused after its hello: X(NAME, text). Part of the protocol by value.
#define TRANSPORT_REFUSAL_LIST(X)                                                            \
    X(NONE, "accepted")                                                                      \
    X(VERSION, "unsupported protocol version")                                               \
    X(CLUSTER, "the cluster ids differ")                                                     \
    X(SELF, "both nodes have the same node id")                                              \
    X(OLD_BOOT, "that node has restarted since")                                             \
    X(INCARNATION, "that node id belongs to another data directory")                         \
    X(REMOVED, "that node was removed from the cluster")                                     \
    X(NOT_READY, "this node has no identity yet")                                            \
    X(NO_IDENTITY, "a peer connection needs a cluster id and a node id")                     \
    X(WRONG_NODE, "a different node responded at that address")                              \
    X(TOO_MANY, "too many peers")                                                            \
    X(TOO_OLD, "that binary does not support the cluster version: it needs a newer release") \
    X(OLD_COPY, "that data directory is an old copy of the node's data")                     \
    X(PLAIN, "this node requires TLS: set tls.dir on the other node")                        \
    X(CERTIFICATE, "that node id is registered with a different certificate name")           \
    X(NO_CERTIFICATE, "the peer presented no certificate")                                   \
    X(EXPIRED, "the peer's certificate has expired")                                         \
    X(NOT_YET_VALID, "the peer's certificate is not valid yet")                              \
    X(UNKNOWN_CA, "no CA in ca.crt has signed the peer's certificate")                       \
    X(OTHER_CLUSTER, "the peer's certificate belongs to another cluster")                    \
    X(NOT_A_NODE, "the peer's certificate is not a node certificate")                        \
    X(TLS, "TLS failed")                                                                     \
    X(REVOKED, "the peer's certificate was revoked")

enum transport_refusal {
#define TRANSPORT_REFUSAL_ENUM(name, text) TRANSPORT_REFUSAL_##name,
    TRANSPORT_REFUSAL_LIST(TRANSPORT_REFUSAL_ENUM)
#undef TRANSPORT_REFUSAL_ENUM
        TRANSPORT_REFUSAL_COUNT
};

const char *transport_refusal_name(enum transport_refusal refusal);
const char *transport_refusal_text(enum transport_refusal refusal);
// The status that a refusal amounts to.
enum status transport_refusal_status(enum transport_refusal refusal);

enum transport_purpose { TRANSPORT_PEER, TRANSPORT_JOIN, TRANSPORT_PURPOSE_COUNT };

struct transport_hello {
    enum transport_purpose purpose;  // the accepting side repeats the dialling side's
    struct cluster_id cluster;
    struct node_id node;
    uint32_t boot;
    uint64_t incarnation;
    // Random per process: tells a node that it has dialled itself. Its lower half names the newest
    // cluster version that the program speaks, since the first release takes no further field.
    uint64_t instance;
    char address[TRANSPORT_ADDRESS_SIZE_MAX];  // to dial the sender, printable, may be empty
};

// Writes the header in front of a frame whose payload is in place; frame.size >= the header's.
void transport_frame_seal(uint8_t *frame, size_t frame_size);

// Reads the payload size of a header. STATUS_CORRUPT when it is 0 or over payload_max.
NODISCARD enum status transport_frame_size(const uint8_t *header, uint32_t payload_max,
                                           uint32_t *out_payload_size);

// Checks a whole frame's checksum; STATUS_CORRUPT when it is wrong.
NODISCARD enum status transport_frame_check(struct slice frame);

struct transport_item {
    uint8_t type;
    struct slice body;
};

// The next item; the reader's status turns STATUS_CORRUPT on a malformed one.
struct transport_item transport_item_get(struct codec_reader *reader);
// Bytes that an item takes.
size_t transport_item_size(size_t body_size);
NODISCARD enum status transport_item_put(struct buf *out, uint8_t type, struct slice body);
// Walks a payload without using it: STATUS_CORRUPT unless it is one or more whole items.
NODISCARD enum status transport_payload_check(struct slice payload);

// Appends the item of a hello or refusal.
NODISCARD enum status transport_hello_put(struct buf *out, const struct transport_hello *hello);
// STATUS_NOT_SUPPORTED for another version, STATUS_CORRUPT for what is no hello.
NODISCARD enum status transport_hello_get(struct slice body, struct transport_hello *out);

uint64_t transport_instance(uint64_t random, uint32_t cluster_version);
// The newest cluster version that the sender speaks; 1 when it names none.
uint32_t transport_hello_version(const struct transport_hello *hello);

// A sender of 0 is left out.
NODISCARD enum status transport_refusal_put(struct buf *out, enum transport_refusal refusal,
                                            struct node_id sender);
// out_text is a view; a reason newer than this program reads as TRANSPORT_REFUSAL_COUNT.
NODISCARD enum status transport_refusal_get(struct slice body, enum transport_refusal *out,
                                            struct slice *out_text, struct node_id *out_sender);

// What is known of the node that a hello names; zero when nothing.
struct transport_known {
    uint32_t boot;
    uint64_t instance;   // that had this boot
    uint64_t condemned;  // instance that runs on an old copy
    uint64_t incarnation;
    bool removed;
    uint32_t version_min;  // of the cluster: what every node has to speak
};

// Decides about the other side's hello: `own` is ours, known is what we know of their node.
enum transport_refusal transport_hello_judge(const struct transport_hello *own,
                                             const struct transport_hello *theirs,
                                             const struct transport_known *known);
