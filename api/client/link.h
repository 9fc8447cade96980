// SPDX-License-Identifier: Apache-2.0
// link.h - the connection to one node. Its channel is replaced when certificates change, or when
// the node switches between plaintext and TLS.
// See:        api/client/README.md "TLS and tokens", "One cluster" and "Choosing a node"
#pragma once

#include "api/client/call.h"
#include "api/client/lightcone.h"
#include "dataplane/base/bytes.h"
#include "dataplane/tls/tls_set.h"

#include <grpc/grpc.h>

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>

// --- The ID of the first cluster that the client reached ---
// Invariants: once known, the ID never changes.
// Ownership:  reference-counted; it must outlive the calls that it has opened.
// Thread:     any.

enum { LC_CLUSTER_ID_SIZE = 16 };
#define LC_FOREIGN "the node belongs to another cluster than the one that was reached first"

struct lc_cluster;
struct lc_credentials;

// Returns a new cluster, or the one of lc_share_cluster.
struct lc_cluster *lc__cluster_acquire(void);
void lc__cluster_release(struct lc_cluster *self);
// Returns false if a node with this ID belongs to another cluster. Adopts the first ID. An empty
// one, from a node that has not joined, is admitted.
bool lc__cluster_admits(struct lc_cluster *self, struct slice id);
bool lc__cluster_is_same(const struct lc_cluster *a, const struct lc_cluster *b);
// Sets the operation that opens a call, with its metadata. That has the ID if it is known.
void lc__cluster_open(struct lc_credentials *credentials, struct lc_ending *ending);

// --- Certificates and token ---
// Invariants: with a folder there is always a checked set; files that fail the check are ignored.
// Ownership:  owns the token, and a reference to the latest set.
// Thread:     any; `mu` guards the fields that follow it.

enum { LC_TOKEN_SIZE_MAX = 15 << 10, LC_FILE_COUNT = 7 };  // A node accepts 16 KiB of headers.

// Changes whenever a file does.
struct lc_stamp {
    uint64_t inode;
    int64_t size;
    int64_t changed_ns;
};

struct lc_credentials {
    char dir[PATH_MAX];  // empty = plain text
    bool prefer;         // use plaintext if a node has no TLS
    bool has_token;
    char *token_file;  // NULL = none
    struct lc_cluster *cluster;
    _Atomic uint64_t epoch;  // not shared with the cluster, so that a new client outlives a reset
    atomic_bool is_background;
    pthread_mutex_t mu;
    struct tls_set *set;
    struct lc_stamp stamps[LC_FILE_COUNT];
    int64_t rejected_s;       // when the files with these stamps last failed the check, or 0
    atomic_uint certificate;  // counts the client certificates so far, from 1
    char *token;
    struct grpc_call_credentials *bearer;  // of `token`; made on first use, when gRPC is running
    _Atomic uint64_t token_read_ns;        // like `renewals`, it may be read without the mutex
    atomic_uint renewals;                  // counts the changes of the token
};

// Takes certs and token as lc_connect_tls does. Call lc__credentials_deinit after a failure, too.
NODISCARD enum status lc__credentials_init(struct lc_credentials *self, const char *certs,
                                           const char *token, struct err *err);
void lc__credentials_deinit(struct lc_credentials *self);
// Returns a reference to the latest good set, after reading files that have changed. NULL without
// a folder. Also sets the number of its certificate.
struct tls_set *lc__credentials_set(struct lc_credentials *self, uint32_t *out_certificate);
// Rereads the token file, if there is one. One that is unusable is being replaced, and is ignored.
void lc__credentials_reread_token(struct lc_credentials *self);
// Returns whether the token file has been renewed since this call was made. Rereads it when due.
bool lc__credentials_have_newer_token(struct lc_credentials *self, const struct lc_ending *call,
                                      uint64_t now_ns);
// Attaches the latest token to a call over TLS that has not started. Returns its `renewals`.
uint32_t lc__credentials_attach_token(struct lc_credentials *self, grpc_call *call);

// --- Resolving a DNS name to all its addresses, on a detached thread ---
// Invariants: a lookup that is abandoned frees itself when the resolver returns.
// Ownership:  the caller owns a lookup until lc__lookup_release.
// Thread:     any.

enum { LC_NUMERIC_ADDRESS_SIZE = 80 };

struct lc_addresses {
    char items[LC_ADDRESSES_MAX][LC_NUMERIC_ADDRESS_SIZE];
    uint32_t count;
};

struct lc_lookup;

// Returns whether the host of "host:port" is a name rather than an IP address.
bool lc__is_name(const char *address);
struct lc_lookup *lc__lookup_start(const char *address);
// Returns NULL until the lookup has ended. The list is empty unless there are several addresses.
const struct lc_addresses *lc__lookup_result(const struct lc_lookup *self);
// NULL is allowed.
void lc__lookup_release(struct lc_lookup *self);

// --- Diagnosing a failed connection with short test connections, since gRPC gives no cause ---
// Invariants: a finding other than ABSENT and SILENT rests on what the node sent, never on a closed
//             connection alone. No call and no token is sent.
// Ownership:  borrows all that it is given.
// Thread:     any that blocks SIGPIPE; waits for up to three seconds, and for the name's lookup.

enum lc_finding {
    LC_FOUND_ABSENT,     // nothing listens, or no gRPC server
    LC_FOUND_SILENT,     // the time ran out
    LC_FOUND_PLAIN,      // the node uses plaintext
    LC_FOUND_TLS,        // it uses TLS, and with a set: both ends accept each other
    LC_FOUND_UNTRUSTED,  // the set does not accept its certificate
    LC_FOUND_REFUSED,    // it does not accept the set's certificate
};

struct lc_probe {
    const char *address;
    const struct tls_set *set;  // NULL = find out only whether the node uses TLS
    int stop_fd;                // ends the probe when it is readable
};

// Returns the addresses of "host:port" or "[host]:port", or NULL. Free them with freeaddrinfo.
struct addrinfo *lc__resolve(const char *address);
// Sets `why` with UNTRUSTED and REFUSED, to a message that follows the address.
enum lc_finding lc__probe(const struct lc_probe *probe, struct err *why);

// --- The greeting: a non-blocking check that a node is supported, and in the client's cluster ---
// Invariants: the verdict is for one connection, so the owner resets it when that ends.
// Ownership:  owns its call and completion queue. All zero is the initial state.
// Thread:     guarded by the link's mutex.

enum lc_verdict {
    LC_VERDICT_PENDING,
    LC_VERDICT_OURS,
    LC_VERDICT_FOREIGN,
    LC_VERDICT_UNSUPPORTED,  // its release or its cluster version is too old
    LC_VERDICT_FAILED,       // the node did not answer
};

struct lc_greeting {
    // Read-only.
    enum lc_verdict verdict;
    uint32_t node;  // 0 = not known
    bool serving;
    struct err refusal;  // why the verdict is FOREIGN or UNSUPPORTED
    uint64_t began_ns;
    // Private.
    uint32_t step;
    uint64_t again_ns;  // when to greet again; UINT64_MAX = never
    grpc_completion_queue *cq;
    grpc_call *call;
    grpc_byte_buffer *out;
    grpc_byte_buffer *in;
    struct lc_ending ending;
};

// Starts or continues the greeting on a READY channel. Returns true when it has a new verdict.
bool lc__greeting_poll(struct lc_greeting *self, grpc_channel *channel,
                       struct lc_credentials *credentials, bool sends_token);
void lc__greeting_reset(struct lc_greeting *self);
// Returns whether the verdict is FOREIGN or UNSUPPORTED.
bool lc__greeting_rejects(const struct lc_greeting *self);

// Returns whether a response, which may be NULL, is HealthCheckResponse{status: SERVING}.
bool lc__is_serving(grpc_byte_buffer *response);

// --- The link ---
// Invariants: a link with certificates is plain only by `prefer`, after the node has answered in
//             plain text; a plain channel has no token. Calls outlive the channel they began on. A
//             link is READY only once its connection has been greeted.
// Ownership:  owns its channel and the thread of its probe; the credentials outlive it.
// Thread:     any, also with the client's mutex held, but for what waits.

struct lc_link;

enum lc_route {
    LC_ROUTE_READ,
    LC_ROUTE_COMMIT,
    LC_ROUTE_TXN_STATUS,
    LC_ROUTE_DOC_GET,
    LC_ROUTE_DOC_WRITE,
    LC_ROUTE_DOC_FIND,
    LC_ROUTE_INDEX_LIST,
    LC_ROUTE_INDEX_CHANGE,
    LC_ROUTE_INDEX_VERIFY,
    LC_ROUTE_BATCH,
    LC_ROUTE_MAP,
    LC_ROUTE_HEALTH,
    LC_ROUTE_COUNT
};

enum lc_reach {
    LC_READY,
    LC_TRYING,  // connecting, or finding out why that failed
    LC_FAILED,
};

enum lc_health { LC_SILENT, LC_NOT_SERVING, LC_SERVING };

struct lc_link *lc__link_create(const char *address, struct lc_credentials *credentials);
void lc__link_destroy(struct lc_link *self);
// Sends future calls to another address.
void lc__link_move(struct lc_link *self, const char *address);

// Returns the state of the channel; with `connect`, an idle one begins to connect.
grpc_connectivity_state lc__link_state(struct lc_link *self, bool connect);
// Returns what the node last said on this connection, or LC_SILENT.
enum lc_health lc__link_health(const struct lc_link *self);
// Records a health check. A node counts as serving only 2 s after it last failed one.
void lc__link_checked(struct lc_link *self, bool serving);
// Returns the ID that the node gave in its greeting, or 0.
uint32_t lc__link_node(const struct lc_link *self);
// Returns the bytes received on this connection, or 0 if that is unknown.
uint64_t lc__link_received(struct lc_link *self);
// Reports that a call is waiting. Breaks the connection after 30 s of such reports and no response.
void lc__link_await(struct lc_link *self);
bool lc__link_is_foreign(struct lc_link *self);
// Queues the tag when the state is no longer `state`, or at until_ns.
void lc__link_watch(struct lc_link *self, grpc_connectivity_state state, uint64_t until_ns,
                    grpc_completion_queue *cq, void *tag);
// Connects, and waits for as long as the link is TRYING.
enum lc_reach lc__link_wait(struct lc_link *self, uint64_t until_ns);

// Wait for the link first. Unless it is READY, the call fails with UNAVAILABLE without being sent.
// Prepares `ending`.
grpc_call *lc__link_call(struct lc_link *self, const char *path, grpc_completion_queue *cq,
                         uint64_t deadline_ns, struct lc_ending *ending);
// Does the same for a frequent method, at less cost. Health checks and requests for the map, which
// names its cluster, need no greeting. An unsupported node is not asked for the map.
grpc_call *lc__link_route(struct lc_link *self, enum lc_route route, grpc_completion_queue *cq,
                          uint64_t deadline_ns, struct lc_ending *ending);

// Returns whether TLS or the greeting keeps the client from one of the links, and then sets err to
// the address and the cause. The status is UNAUTHENTICATED if TLS fails at all of them, and
// NOT_SUPPORTED if all are too old and the client has no epoch. Otherwise it is UNAVAILABLE.
bool lc__links_refusal(struct lc_link *const *links, uint32_t count, struct err *err);
