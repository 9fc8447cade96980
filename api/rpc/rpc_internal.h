// SPDX-License-Identifier: Apache-2.0
// rpc_internal.h - the structs behind rpc.h, shared by the files of this package only.
// Invariants: a call's reference count is one for the handler (until it finished) plus one per
//             batch of operations in flight; the call returns to its method's pool at zero.
// Ownership:  a method owns its calls; a call owns its grpc_call, its payload and what gathered.
// Thread:     see rpc.h; fields that several threads touch say how they are guarded.
// See:        api/rpc/README.md
#pragma once

#include "api/rpc/admission.h"
#include "api/rpc/core_init.h"
#include "api/rpc/nested.h"
#include "api/rpc/setup.h"

#include <grpc/grpc.h>
#include <protobuf-c/protobuf-c.h>

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>

enum rpc_op {
    RPC_OP_ACCEPT,   // a posted accept
    RPC_OP_CLOSE,    // the call is over for the client: ended or cancelled
    RPC_OP_REQUEST,  // the only message of a call that is not bidirectional
    RPC_OP_READ,
    RPC_OP_UPLOAD,  // an incomplete message or a backlog needs a decision
    RPC_OP_WRITE,
    RPC_OP_FINISH,  // the status went out
    RPC_OP_COUNT
};

// What a completion queue hands back.
struct rpc_tag {
    struct rpc_call *call;
    enum rpc_op op;
};

// One message that came in, as contiguous bytes.
struct rpc_payload {
    grpc_byte_buffer *buffer;
    grpc_slice flat;  // a copy, when the message came in several pieces
    bool has_flat;
};

// Bump allocator for protobuf-c: one chunk chain per call.
struct rpc_chunk {
    struct rpc_chunk *next;
    size_t size;
    _Alignas(max_align_t) uint8_t data[];
};
struct rpc_arena {
    ProtobufCAllocator allocator;
    struct rpc_chunk *chunks;  // newest first
    size_t used;               // of the newest
    size_t total;
};

enum rpc_upload_state {
    RPC_UPLOAD_IDLE,
    RPC_UPLOAD_STARTED,   // the poller has to admit or refuse it
    RPC_UPLOAD_DRAINING,  // refused, but its stream has not ended yet
    RPC_UPLOAD_OVERRUN,   // the poller has to cancel that stream
    RPC_UPLOAD_DECIDED,
};

// The message that a pending read waits for. Guarded by the mutex of uploads.c.
struct rpc_upload {
    enum rpc_upload_state state;
    uint32_t size;      // constant once it has started
    uint64_t excess;    // bytes received, if it was refused
    uint64_t reserved;  // in RPC_POOL_UPLOADS; only the poller uses this
};

// What gRPC buffers for a stream that has no pending read. Guarded by the mutex of uploads.c.
struct rpc_backlog {
    uint64_t charged;  // in RPC_POOL_UPLOADS
    uint64_t excess;   // the rest, which that pool refused
    bool is_overrun;   // the poller has to cancel the stream
};

// An entry in the table of calls that can receive data. Guarded by the mutex of uploads.c.
struct rpc_reader {
    struct rpc_call *next;
    struct rpc_call *previous;
};

struct rpc_call {
    struct rpc_server *server;
    struct rpc_slot *slot;
    // Of the free list or the live streams, guarded by their mutex.
    struct rpc_call *next;
    struct rpc_call *previous;    // of the live streams
    struct rpc_call *next_reply;  // of its poller's replies
    bool listed;                  // in the live streams; guarded by their mutex
    atomic_bool drained;          // relaxed: only its own order matters
    // Of a recalled stream: the error is written first, and the status publishes it. OK = none.
    _Atomic enum status recall_status;
    struct rpc_error recall_error;
    struct rpc_tag tags[RPC_OP_COUNT];
    struct rpc_poller *poller;
    struct rpc_nesting nesting;       // zero unless the call is nested
    const struct rpc_bridge *bridge;  // NULL unless it is bridged
    atomic_bool wants_message;        // see rpc_bridge_wants_message
    grpc_call *call;
    gpr_timespec deadline;
    grpc_metadata_array metadata;
    grpc_call_details details;  // of unknown methods only
    struct rpc_payload payload;
    uint64_t owner;                 // in the pools
    const char *user;               // see rpc_caller
    uint64_t held[RPC_POOL_COUNT];  // see admission.c
    struct rpc_reader reader;
    struct rpc_upload upload;
    struct rpc_backlog backlog;
    // Released with release order, the last drop acquires: its thread sees all earlier writes.
    atomic_uint_fast32_t refs;
    atomic_bool cancelled;  // relaxed: a hint
    atomic_bool finishing;  // relaxed: a hint that a cancellation needs no callback
    int close_cancelled;    // written by the core before RPC_OP_CLOSE completes
    struct rpc_arena arena;

    // Streams: what goes out. guarded by mu, except write_buffer: it is of the write in flight.
    pthread_mutex_t mu;
    struct buf gathered;
    struct rpc_queued *queue;
    size_t queued_size;
    bool metadata_sent;
    bool learns_epoch;  // the client has named a valid epoch, and is told of a newer one
    uint64_t epoch;
    bool writing;
    bool flush_queued;  // it is among its poller's replies, which hold a reference
    bool broken;        // a write failed: nothing goes out any more
    bool finish_wanted;
    bool finish_started;
    uint64_t writing_since_ns;
    uint64_t write_sizes[2];  // of the latest message and the one before it
    grpc_byte_buffer *write_buffer;
    uint64_t unsent_size;  // charged for `gathered`, `queue` and write_buffer
    enum status finish_status;
    struct bytes *finish_detail;   // encoded ErrorDetail, NULL = none
    struct bytes *finish_message;  // text, NULL = none
    uint32_t finish_retry_ms;      // 0 = none
    enum status counted_as;        // instead of STATUS_OK
    uint64_t accepted_ns;
    uint64_t renewed_ns;  // a stream's age counts from here; the first poller's once it is listed

    _Alignas(max_align_t) uint8_t state[];  // the handler's, then the gate's
};

// One registered method with its pool.
struct rpc_slot {
    struct rpc_server *server;
    struct rpc_method method;
    struct rpc_meter meter;
    const struct rpc_gate *gate;  // NULL = none, as for the methods that do not exist
    const void *rule;
    enum rpc_pool pool;  // that counts its calls
    size_t pass_at;      // in the state of a call
    size_t state_size;   // with the pass
    void *handle;        // of the core; NULL = every method that is not registered
    uint32_t accept_count;
    pthread_mutex_t mu;
    struct rpc_call *free_calls;  // guarded by mu
    uint32_t call_count;          // allocated; guarded by mu
    uint32_t free_count;          // guarded by mu
    uint32_t call_count_max;
    uint32_t accepts_missing;  // not posted because the pool was empty; guarded by mu
};

struct rpc_poller {
    struct rpc_server *server;
    grpc_completion_queue *cq;
    pthread_t thread;
    uint32_t index;
    uint32_t burst;  // events since the first call of which burst_end was not told; its thread's
    // What wakes it: see poller.c.
    grpc_channel *lame;
    grpc_call *bell;
    struct rpc_tag bell_tag;
    _Atomic(struct rpc_call *) replies;  // newest first
    atomic_bool asleep;
    atomic_uint_fast32_t ringing;  // threads that are waking it
};

enum { RPC_SERVICE_NAME_SIZE = 128, RPC_HEALTH_CALLS_MAX = 1024 };

struct rpc_service {
    char name[RPC_SERVICE_NAME_SIZE];
    bool serving;
};

struct rpc_health {
    pthread_mutex_t mu;  // before call->mu
    struct rpc_service services[RPC_SERVICES_MAX];
    uint32_t service_count;
    struct rpc_watch *watches;
};

struct rpc_cluster {
    atomic_bool is_set;  // its release publishes the other fields, which then never change
    uint8_t id[RPC_CLUSTER_ID_SIZE];
    char hex[2 * RPC_CLUSTER_ID_SIZE + 1];
    uint32_t node;
    char region[RPC_REGION_SIZE];  // set before the server starts
};

struct rpc_epochs {
    _Atomic uint64_t newest;
    uint64_t started_ns;
    pthread_mutex_t mu;  // guards the rest
    bool is_set;
    struct catalog_epoch_list list;
};

enum { RPC_LISTENERS_MAX = 2 };

struct rpc_listener {
    struct rpc_server *server;
    struct rpc_listener_config config;  // address is not kept
    grpc_server *core;
    uint16_t port;
};

struct rpc_server {
    struct rpc_config config;                          // address is not kept
    struct rpc_listener listeners[RPC_LISTENERS_MAX];  // its own comes first
    uint32_t listener_count;
    void (*burst_end)(void *ctx);  // NULL = no callback
    void *burst_ctx;
    struct rpc_slot *slots[RPC_METHODS_MAX + RPC_LISTENERS_MAX];
    uint32_t slot_count;
    struct rpc_poller pollers[RPC_POLLERS_MAX];
    pthread_t keepalive_thread;
    sem_t keepalive_stop;
    bool started;
    bool stopped;
    struct bytes *descriptors;
    struct rpc_health health;
    struct rpc_cluster cluster;
    struct rpc_epochs epochs;
    atomic_bool is_migrating;
    struct rpc_admission *admission;
    uint64_t upload_excess;  // of all calls; guarded by the mutex of uploads.c
    // Relaxed counters, but for stopping: released by rpc_stop, acquired by accepts.
    atomic_bool stopping;
    atomic_uint_fast64_t in_flight;
    atomic_uint_fast64_t posted;  // accepts whose events were not taken yet
    atomic_uint_fast64_t calls;
    atomic_uint_fast64_t refused;
    atomic_uint_fast64_t unknown;
    atomic_uint_fast64_t cancelled;
    uint64_t recalled_ns;      // when the streams were last looked at; the first poller's
    uint32_t renewal_count;    // in that pass
    pthread_mutex_t mu;        // before call->mu
    pthread_cond_t changed;    // shut_down, in_flight == 0 or posted == 0
    struct rpc_call *streams;  // live ones; guarded by mu
    uint32_t shut_down;        // listeners; guarded by mu
    struct rpc_tag shutdown_tag;
};

// core.c: the settings of the transport.
enum { RPC_ARGS_MAX = 28 };
size_t rpc__server_args(const struct rpc_listener *listener, grpc_arg args[RPC_ARGS_MAX]);
// Closes the connections of frozen clients, until `keepalive_stop` is posted.
void *rpc__close_silent(void *server);

// tls.c
// Without a keeper, the port is plaintext. Returns its number, or 0 if it cannot be bound.
int rpc__add_port(grpc_server *core, const char *address, struct tls_keeper *keeper);

// peer.c: whether the client has no certificate, or one that a handshake would still accept.
bool rpc__peer_is_valid(const struct rpc_call *call);

// listener.c
struct rpc_slot *rpc__listener_method(const struct rpc_listener *self, const char *path);

// queue.c: all but the first need the call's mutex, and leave the charge to the caller.
void rpc__enqueue(struct rpc_call *call, struct buf *message);
bool rpc__dequeue(struct rpc_call *call, struct buf *out_message);
void rpc__drop_queue(struct rpc_call *call);

// nested.c, for bridged calls
void rpc__bridge_destroy(struct rpc_call *call);

// pool.c: calls and their memory.
struct rpc_slot *rpc__slot_create(struct rpc_server *server, const struct rpc_method *method,
                                  enum rpc_pool pool);
void rpc__slot_destroy(struct rpc_slot *self);
struct rpc_call *rpc__call_create(struct rpc_slot *slot);
void rpc__call_destroy(struct rpc_call *call);
// Posts one more accept on cq, or notes that one is missing.
void rpc__post_accept(struct rpc_slot *self, struct rpc_poller *poller);
// Gives a call back that was never accepted.
void rpc__recycle(struct rpc_call *call);
void rpc__arena_init(struct rpc_arena *self);
// Empties it, but keeps one chunk.
void rpc__arena_reset(struct rpc_arena *self);
void rpc__arena_deinit(struct rpc_arena *self);

// accept.c: how many client connections were closed at once.
uint64_t rpc__accept_refused(void);
// Whether it has accepted a connection on a Unix socket, which only hooks.c listens on.
bool rpc__accept_saw_local(void);

// admission.c
struct rpc_admission *rpc__admission_create(void);
void rpc__admission_destroy(struct rpc_admission *self);
// Sets the call's owner.
void rpc__identify(struct rpc_call *call);
void rpc__count_refusal(struct rpc_call *call, enum rpc_pool pool);
void rpc__release_pools(struct rpc_call *call);

// cluster.c: checks the metadata `lightcone-cluster`. The error's message may point into `err`.
bool rpc__cluster_refuses(const struct rpc_call *call, struct err *err, struct rpc_error *out);
bool rpc__is_hex(struct slice text, size_t size);
void rpc__count_wrong_cluster(void);

// epoch.c: checks the metadata `lightcone-epoch`.
bool rpc__epoch_refuses(struct rpc_call *call, struct rpc_error *out);
bool rpc__migration_refuses(const struct rpc_call *call, struct rpc_error *out);
// Returns false if the response needs no such header.
bool rpc__epoch_header(const struct rpc_call *call, grpc_metadata *out);

// uploads.c: a call is a reader from its admission until its status has been sent.
void rpc__reader_add(struct rpc_call *call);
void rpc__reader_remove(struct rpc_call *call);
// Releases the reservation of a completed read.
void rpc__upload_end(struct rpc_call *call);
void rpc__on_upload(struct rpc_call *call);
// Whether both hooks ran for the process's first message, and found its buffer inside this call.
bool rpc__uploads_saw(const grpc_call *call);

// nested.c: the caller then drops the reference to the parent.
void rpc__nested_destroy(struct rpc_call *call);

// payload.c
// NOT_SUPPORTED for compressed messages. An absent message is INVALID_ARGUMENT.
NODISCARD enum status rpc__payload_view(struct rpc_payload *self, struct slice *out);
void rpc__payload_reset(struct rpc_payload *self);
grpc_byte_buffer *rpc__byte_buffer(struct slice message);
// Leaves `message` empty, and takes its memory if that is large.
grpc_byte_buffer *rpc__byte_buffer_steal(struct buf *message);

// call.c
void rpc__call_opened(struct rpc_call *call);
void rpc__on_close(struct rpc_call *call);
void rpc__on_read(struct rpc_call *call, bool ok);
// Drops the message that was sent.
void rpc__written(struct rpc_call *call);
void rpc__on_write(struct rpc_call *call, bool ok);
void rpc__receive(struct rpc_call *call, enum rpc_op completion);
void rpc__start(struct rpc_call *call, const grpc_op *ops, size_t count, enum rpc_op op);

// Sends what rpc_reply_later or rpc_flush_later left with the poller.
void rpc__reply_now(struct rpc_call *call);

// poller.c
void rpc__poller_init(struct rpc_poller *self, struct rpc_server *server, uint32_t index);
// After the last call; its thread ends.
void rpc__poller_shutdown(struct rpc_poller *self);
void rpc__poller_deinit(struct rpc_poller *self);
void *rpc__poll(void *poller);
// Leaves a call that has been answered with its poller, which has to be woken.
void rpc__poller_push(struct rpc_poller *self, struct rpc_call *call);

// server.c
void rpc__on_accept(struct rpc_call *call, bool ok);
void rpc__on_request(struct rpc_call *call);
// Starts the handler of a call that the pools have admitted, if the gate admits it too.
void rpc__open(struct rpc_call *call, struct slice request);
// Fails a call whose handler has not started.
void rpc__refuse_overload(struct rpc_call *call, enum rpc_pool pool);
// As rpc_register, with the pool that counts the method's calls.
void rpc__register_in(struct rpc_server *self, const struct rpc_method *method, enum rpc_pool pool);

// streams.c: the list of live streams.
void rpc__stream_add(struct rpc_call *call);
void rpc__stream_remove(struct rpc_call *call);
// Tells the handler that the server stops; once.
void rpc__stream_drain(struct rpc_call *call);
// Asks the handler to end the stream with this error, whose text must be a string literal.
void rpc__stream_recall(struct rpc_call *call, const struct rpc_error *reason);
void rpc__streams_drain(struct rpc_server *server);
// Cancels streams whose deadline passed or whose reader stopped reading, and recalls others.
void rpc__streams_sweep(struct rpc_server *server, uint64_t now_ns);

// health.c, reflection.c: the services every server has.
void rpc__health_init(struct rpc_server *server);
void rpc__health_deinit(struct rpc_server *server);
// Knows the service of a method path.
void rpc__health_add(struct rpc_server *server, const char *path);
void rpc__health_register(struct rpc_listener *listener);
// Sends NOT_SERVING to all watchers.
void rpc__health_stop(struct rpc_server *server);
void rpc__reflection_register(struct rpc_server *server);

// descriptors.c: questions to a serialized FileDescriptorSet.
struct rpc_files {
    struct slice set;
};
// The file (a serialized FileDescriptorProto) of that name, or with that symbol; empty = none.
struct slice rpc__file_by_name(const struct rpc_files *self, struct slice name);
struct slice rpc__file_by_symbol(const struct rpc_files *self, struct slice symbol);
// Calls visit for each imported file name.
void rpc__file_imports(struct slice file, void (*visit)(void *ctx, struct slice name), void *ctx);
// Calls visit for each service of each file with its full name.
void rpc__file_services(const struct rpc_files *self, void (*visit)(void *ctx, struct slice name),
                        void *ctx);
