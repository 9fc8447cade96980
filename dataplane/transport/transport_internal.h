// SPDX-License-Identifier: Apache-2.0
// transport_internal.h - the state behind transport.h, shared by the files of this package.
// Invariants: I1 a connection is in `connections` from its creation until transport__close. I2 a
//             peer's `out` is the one connection we dialled to it; `in` lists those it dialled.
//             I3 `dirty` lists exactly the connections whose flag says so; none of them is closed.
//             I4 peers are never freed before the transport is: a node id is never reused.
// Ownership:  the transport owns peers and connections; a connection frees itself when libuv has
//             closed its handle.
// Thread:     the loop's thread.
// See:        dataplane/transport/README.md
#pragma once

#include "dataplane/base/heap.h"
#include "dataplane/transport/transport.h"
#include "dataplane/transport/transport_address.h"
#include "dataplane/transport/transport_fragment.h"
#include "dataplane/transport/transport_input.h"
#include "dataplane/transport/transport_queue.h"
#include "dataplane/transport/transport_resolver.h"
#include "dataplane/transport/transport_tls.h"

#include <uv.h>

enum {
    TRANSPORT_FLYING_MAX = 16,  // frames in one write
    // Bytes that cannot be thrown out any more, and that support has to wait for.
    TRANSPORT_FLYING_BYTES_MAX = TRANSPORT_FRAGMENT_SIZE,
    TRANSPORT_WIRE_ROOM_SIZE = 64 << 10,   // one read when there is a filter
    TRANSPORT_WIRE_BYTES_MAX = 128 << 20,  // sealed bytes of one connection
    TRANSPORT_BACKOFF_MS_MIN = 20,
    TRANSPORT_BACKOFF_MS_MAX = 1000,
    // Keeps the dials of a full cluster to a replaced node within its successor's handshake limit.
    TRANSPORT_BACKOFF_MS_DISPLACED = 4000,
    TRANSPORT_LOG_LINES_PER_S = 20,  // about strangers
    TRANSPORT_SPARES_MAX = 8,        // spare connections of one peer
    TRANSPORT_PLAIN_MAX = 64,        // addresses at which the next attempt is plain
    TRANSPORT_LISTENERS_MAX = TRANSPORT_PLACES_MAX,
};

enum transport_state {
    TRANSPORT_RESOLVING,
    TRANSPORT_CONNECTING,
    TRANSPORT_GREETING,  // waits for the other side's hello
    TRANSPORT_OPEN,
    TRANSPORT_ENDING,  // writes what waits, reads no more, then closes
    TRANSPORT_CLOSED,
};

enum transport_role {
    TRANSPORT_ACCEPTED,
    TRANSPORT_TO_PEER,     // dialled to a peer, again and again
    TRANSPORT_TO_ADDRESS,  // dialled once for a join
    TRANSPORT_TO_SEED,     // dialled once to learn who lives there
};

struct transport_timer {
    struct heap_node node;  // first: the cast back is plain
    void (*fire)(struct transport_timer *self);
};

struct transport_peer {
    struct transport_timer redial;  // first
    struct transport *transport;
    struct node_id node;
    // Where it may be dialled, empty while unknown: as transport_set_peer said, and as the peer
    // itself announced under the latest boot.
    char given[TRANSPORT_ADDRESS_SIZE_MAX];
    char announced[TRANSPORT_ADDRESS_SIZE_MAX];
    uint32_t announced_boot;
    bool tries_announced;  // the next attempt is at that one
    uint32_t place;        // and at this one of the addresses that its name stands for
    uint32_t place_count;  // of the latest look-up
    bool removed;
    bool block_in;
    bool block_out;
    uint32_t boot;         // the latest seen, 0 = none
    uint64_t instance;     // that had this boot
    uint64_t condemned;    // instance that is refused, 0 = none
    uint64_t incarnation;  // the one that counts, 0 = none yet
    uint32_t version;      // the newest of the cluster's that its program speaks, 0 = not heard yet
    char certificate[TLS_WORD_SIZE];  // its name on record, empty = none
    uint32_t backoff_ms;
    bool is_displaced;       // another node answered the current attempt
    bool failure_is_logged;  // one line for a series of failed attempts
    struct transport_queue queue;
    struct transport_connection *out;
    struct transport_connection *in;  // newest first; all are OPEN
};

struct transport_connection {
    struct transport_timer timer;  // first: handshake, then idleness of strangers
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
    struct transport *transport;
    struct transport_connection_id id;
    enum transport_role role;
    enum transport_state state;
    struct transport_lookup *lookup;  // of the name to dial, while it runs
    struct transport_peer *peer;      // TO_PEER always, ACCEPTED once it has an identity, else NULL
    struct transport_hello hello;     // theirs, once OPEN
    char remote[TRANSPORT_ADDRESS_SIZE_MAX];
    uint64_t opened_ns;
    uint32_t place;   // in transport->connections
    bool is_writing;  // libuv holds `write`
    bool tcp_is_closed;
    bool is_dirty;
    bool awaits_turn;  // accepted, and not read from yet
    bool is_named;     // the user knows the id and hears of the end
    bool is_spare;     // opened beside another of `peer->in`, and has carried no message yet
    struct transport_connection *older;  // in `peer->in`
    struct transport_connection *dirty_next;

    struct transport_input input;
    uint64_t types_read;  // a bit for each type of message in the latest read
    struct transport_reassembly reassembly;
    struct transport_frame *large;    // being sent in fragments, or NULL
    size_t large_offset;              // of the next fragment in its payload
    struct transport_frame *control;  // hello or refusal that has to leave first
    struct transport_queue own;       // messages of a stranger's connection
    struct transport_frame *flying[TRANSPORT_FLYING_MAX];
    uint32_t flying_count;
    size_t unwritten;   // of `write`, as of the last turn
    uint64_t moved_ns;  // when that last changed

    struct transport_filter *filter;  // NULL: plain
    struct buf plain;                 // what the filter opened
    struct buf wire;                  // being written
    struct buf wire_next;             // sealed, to be written next
};

struct transport_secure {
    struct transport_tls *tls;  // NULL = plain text
    struct transport_timer turn;
    struct transport_timer look;
    bool turn_is_set;
    uint64_t paid_ns;  // the handshakes so far have used up the time until then
    char plain[TRANSPORT_PLAIN_MAX][TRANSPORT_ADDRESS_SIZE_MAX];
    uint32_t plain_next;
};

struct transport {
    struct transport_config config;  // texts in it are not kept
    struct loop *loop;
    uv_loop_t *uv;
    uv_tcp_t listeners[TRANSPORT_LISTENERS_MAX];
    uint32_t listener_count;
    uv_timer_t timer;
    uint32_t handles;  // listeners and timer not yet closed
    struct transport_resolver *resolver;
    bool is_closing;
    bool is_abandoned;             // create failed: freed by the last closing handle
    struct transport_hello hello;  // ours; purpose is set for each connection
    uint32_t version_min;          // that other nodes have to speak
    struct heap timers;
    uint64_t armed_ns;  // what the timer is set to, UINT64_MAX = nothing
    struct transport_peer *peers[TRANSPORT_PEERS_MAX];  // by node id
    uint32_t peers_count;
    uint32_t peers_removed;  // among them
    struct transport_connection **connections;
    uint32_t connections_count;
    uint32_t connections_capacity;
    uint32_t connections_alive;  // closed ones that libuv still holds included
    uint64_t connection_ids;
    struct transport_connection *dirty;
    struct transport_pool pool;
    struct transport_secure secure;
    struct transport_stats stats;
    uint64_t log_second;
    uint32_t log_lines;
    uint64_t seed_log_due_ns;  // one line a minute about seeds that do not suit
    uint8_t wire_room[TRANSPORT_WIRE_ROOM_SIZE];
};

// True when a line about a stranger may be logged: they must not fill the disk.
bool transport__may_log(struct transport *self);
// The same of a connection that was dialled: one line for a series of failures.
bool transport__may_log_dialled(const struct transport_connection *conn);

// transport_timer.c
void transport__timer_init(struct transport *self);
void transport__timer_set(struct transport *self, struct transport_timer *timer, uint32_t ms);
void transport__timer_unset(struct transport *self, struct transport_timer *timer);

// transport_peer.c
struct transport_peer *transport__peer_find(const struct transport *self, struct node_id node);
// Finds or adds; NULL at the maximum.
struct transport_peer *transport__peer_get(struct transport *self, struct node_id node);
void transport__peer_free(struct transport_peer *peer);
void transport__peer_dial(struct transport_peer *peer);
void transport__peer_redial_now(struct transport_peer *peer);
// A stranger's hello proved who lives where it came from: it is a peer, if it is of this cluster.
void transport__peer_met(struct transport *self, const struct transport_hello *hello);
// The dialled connection is gone: tries again later.
void transport__peer_disconnected(struct transport_peer *peer, uint64_t open_ns, enum status why);
// Which of the `count` addresses behind its name is to be dialled now.
uint32_t transport__peer_place(struct transport_peer *peer, uint32_t count);
// A hello named this boot: what belongs to an older one is closed.
void transport__peer_learn(struct transport_peer *peer, const struct transport_hello *hello);

// transport_connection.c
struct transport_connection *transport__connection_create(struct transport *self,
                                                          enum transport_role role);
void transport__connection_dial(struct transport_connection *conn, const char *address);
void transport__connection_accepted(struct transport_connection *conn);
// Puts the frame holding this hello or refusal before everything else.
void transport__connection_control(struct transport_connection *conn,
                                   struct transport_frame *frame);
// Something waits: it is written at the next turn.
void transport__connection_touch(struct transport_connection *conn);
void transport__connection_flush(struct transport_connection *conn);
// Records how far the pending write is, since libuv reports only its end.
void transport__connection_note_progress(struct transport_connection *conn);
// Writes what waits, then closes.
void transport__connection_end(struct transport_connection *conn);
// Closes now. `text` is for the log; NULL when the caller has logged it.
void transport__connection_close(struct transport_connection *conn, enum status why,
                                 const char *text);
// Closes for bytes that no correct peer sends.
void transport__connection_corrupt(struct transport_connection *conn, const char *text);
bool transport__connection_is_stranger(const struct transport_connection *conn);

// transport_handshake.c
void transport__handshake_begin(struct transport_connection *conn);  // dialled: says hello
void transport__handshake_frame(struct transport_connection *conn, struct slice payload);
// Before the first message of a spare connection: closes the peer's older ones.
void transport__handshake_promote(struct transport_connection *conn);

// transport_receive.c
void transport__receive_start(struct transport_connection *conn);

// transport_secure.c
void transport__secure_init(struct transport *self);
void transport__secure_deinit(struct transport *self);
// With TLS: reads from an accepted connection in its turn; gives a dialled one its filter.
void transport__secure_accepted(struct transport_connection *conn);
void transport__secure_connected(struct transport_connection *conn);
// The other side has closed the connection. Returns a likely cause, or NULL.
const char *transport__secure_broken(struct transport_connection *conn);
// The filter has refused the bytes.
void transport__secure_failed(struct transport_connection *conn);
// Judges a connection whose hello names this peer, which may be NULL.
enum transport_refusal transport__secure_judge(const struct transport_connection *conn,
                                               const struct transport_peer *peer);
