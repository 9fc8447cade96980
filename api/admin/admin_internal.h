// SPDX-License-Identifier: Apache-2.0
// admin_internal.h - one call on its way from a poller to the loop and back.
// Invariants: see admin.h.
// Ownership:  the call's state belongs to the rpc call; the request lives in the call's arena.
// Thread:     see admin.h.
// See:        api/admin/README.md
#pragma once

#include "api/admin/admin.h"
#include "api/proto/lightcone.pb-c.h"
#include "api/proto/methods.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"

struct admin_call {
    struct loop_task task;  // first
    struct admin *admin;
    struct rpc_call *call;
    const struct admin_method *method;
    const struct proto_method *traits;
    ProtobufCMessage *request;
    // Calls that wait for something.
    struct router_call router;
    struct buf payload;
    struct buf answer;  // of a call that writes it in portions
    struct node_status_call status;
    uint64_t asked_ns;  // of a health check of the cluster
    uint32_t keyspace_id;
    uint32_t topic_id;
    uint64_t result_id;     // what a catalog command returned: an id or a version
    struct hlc_ts created;  // of a new keyspace
    struct catalog_place_shard place;
    enum catalog_survive previous_goal;  // of an altered keyspace other than a home
    bool keeps_goal;                     // the request alters no goal, regions or voters
    bool cancels_merge;
    uint64_t version;     // of the shard's entry in the catalogue when it was asked for
    void *progress;       // of a call that works in portions, in the call's arena
    enum status outcome;  // of the latest attempt of a call that tries until it succeeds
    // Waiting for the catalogue: asked at the end of each turn, answered at the deadline at the
    // latest.
    bool (*is_ready)(struct admin_call *call);
    void (*finish)(struct admin_call *call);
    uint64_t deadline_ns;
    struct admin_call *next;
};

enum admin_needs {
    ADMIN_NEEDS_NOTHING,  // also runs before the node has joined a cluster
    ADMIN_NEEDS_CORE,     // diagnosis and recovery, which must work without a catalog
    ADMIN_NEEDS_CATALOG,
};

struct admin_method {
    const char *path;
    void (*run)(struct admin_call *call);  // loop
    enum admin_needs needs;
};

struct admin {
    struct node *node;
    struct tls_keeper *tls;
    struct tls_keeper *etcd_tls;
    bool dev;
    struct admin_call *waiting;
    uint32_t blocked[SUPPORT_PEERS_MAX];
    uint32_t blocked_count;
};

// Expands to F(path, c_name, needs) for a row of PROTO_METHODS that this package serves.
#define ADMIN_IF_SERVED(F, Service, Method, name, Messages, ACCESS, EFFECT, HANDLER) \
    ADMIN_IF_##HANDLER(F, "/lightcone.v1." #Service "/" #Method, name)
#define ADMIN_IF_UNARY(F, path, name)
#define ADMIN_IF_STREAM(F, path, name)
#define ADMIN_IF_LOOP(F, path, name)    F(path, name, ADMIN_NEEDS_NOTHING)
#define ADMIN_IF_CORE(F, path, name)    F(path, name, ADMIN_NEEDS_CORE)
#define ADMIN_IF_CATALOG(F, path, name) F(path, name, ADMIN_NEEDS_CATALOG)

// The handlers.
#define ADMIN_DECLARE(path, name, needs) void admin__##name(struct admin_call *call);
#define ADMIN_DECLARE_OF(...)            ADMIN_IF_SERVED(ADMIN_DECLARE, __VA_ARGS__)
PROTO_METHODS(ADMIN_DECLARE_OF)

// Answers with a packed message.
void admin__reply(struct admin_call *call, const ProtobufCMessage *response);
void admin__fail(struct admin_call *call, enum status st, const char *field, const char *message);
void admin__fail_with(struct admin_call *call, struct rpc_error error);
// Fails the call unless st is OK, and returns whether it did.
bool admin__failed(struct admin_call *call, enum status st, const struct err *err);
// Fails the call because the catalogue lacks what `field` names; see node_core_not_found.
void admin__not_found(struct admin_call *call, const char *field, const char *what,
                      const char *name);
// Fails the call unless the catalog is fresh, and returns whether it did.
bool admin__refuse_stale(struct admin_call *call);
// Sends the command that call->payload holds to the catalogue.
void admin__propose(struct admin_call *call,
                    void (*done)(struct router_call *, const struct router_result *));
// The same, with the caller's own router call and deadline. It also gets the refusal of a retry.
void admin__propose_with(struct admin_call *call, struct router_call *router, uint64_t deadline_ns,
                         void (*done)(struct router_call *, const struct router_result *));
// Sets call->version from the catalog's answer. After a failure, returns false and sets `err` to
// the answer's message or `fallback`, without ending the call.
bool admin__take_version(struct admin_call *call, const struct router_result *result,
                         const char *fallback, struct err *err);
// Returns until when the call may wait for a shard.
uint64_t admin__deadline_ns(const struct admin_call *call);
// Sends the request that call->payload holds to the shard of the key.
void admin__read(struct admin_call *call, enum command_kind kind, struct slice key,
                 void (*done)(struct router_call *, const struct router_result *));
// Takes the shard's answer. NULL: the call has failed.
struct admin_call *admin__told(struct router_call *router, const struct router_result *result);
// Goes on in a turn of its own, so that other calls are served in between.
void admin__go_on(struct admin_call *call, void (*next)(struct admin_call *call));
// finish(call) runs at the end of the turn in which is_ready(call) is true, or after ADMIN_WAIT_NS.
void admin__wait(struct admin_call *call, bool (*is_ready)(struct admin_call *call),
                 void (*finish)(struct admin_call *call));
// Waits as admin__wait does, and leaves half of the call's time for the work.
void admin__wait_before(struct admin_call *call, bool (*is_ready)(struct admin_call *call),
                        void (*work)(struct admin_call *call));
struct node_core *admin__core(const struct admin_call *call);

// Conversions; memory comes from the call's arena.
void *admin__alloc(struct admin_call *call, size_t size);
// Returns an initialized message, such as ADMIN_NEW(call, shard_replica).
#define ADMIN_NEW(call, type) admin__new(call, &lightcone__v1__##type##__descriptor)
void *admin__new(struct admin_call *call, const ProtobufCMessageDescriptor *type);
char *admin__text(struct admin_call *call, const char *text);
ProtobufCBinaryData admin__bytes(struct admin_call *call, struct slice bytes);
void admin__add_warning(struct admin_call *call, char ***warnings, size_t *count, const char *text);
// Copies a text of the request into an array. INVALID_ARGUMENT: it is too long, or not printable.
NODISCARD enum status admin__take_text(const char *field, const char *text, char *out, size_t size,
                                       struct err *err);
// Writes the caller's name, or what the request says where the caller has proved none.
NODISCARD enum status admin__access_by(struct admin_call *call, const char *said,
                                       char out[CATALOG_BY_SIZE], struct err *err);
Lightcone__V1__ReplicaHealth admin__health(enum raft_health health);
Lightcone__V1__Node *admin__node(struct admin_call *call, const struct catalog_node *node);
Lightcone__V1__Keyspace *admin__keyspace(struct admin_call *call,
                                         const struct catalog_keyspace *keyspace);
Lightcone__V1__ShardReplica *admin__replica(struct admin_call *call,
                                            const struct shard_replica *replica);
// With the leader hint of the routing map.
Lightcone__V1__Shard *admin__shard(struct admin_call *call, const struct shard_descriptor *shard);

// admin_operations.c
// Returns the keyspace's voters on unfit nodes and, `with_policy`, what its policy needs and the
// cluster lacks.
char **admin__keyspace_warnings(struct admin_call *call, const struct catalog_keyspace *keyspace,
                                bool with_policy, size_t *out_count);
void admin__remarks(struct admin_call *call, Lightcone__V1__ClusterStatusResponse *response);
// admin_policy.c
// Copies the fields that are set into the command. INVALID_ARGUMENT.
NODISCARD enum status admin__take_policy(const Lightcone__V1__Policy *given,
                                         struct catalog_alter_keyspace *out, struct err *err);
Lightcone__V1__Policy *admin__policy(struct admin_call *call,
                                     const struct catalog_keyspace *keyspace);
// admin_upgrade.c
// The newest cluster version that a node's program speaks; 0 = this node has not heard yet.
uint32_t admin__spoken_version(struct admin_call *call, struct node_id node);
// admin_keyspace.c
// Finds a keyspace by name, or without one by id. NULL: the call has failed.
const struct catalog_keyspace *admin__keyspace_of(struct admin_call *call, const char *name,
                                                  uint32_t id);
// Puts the keyspace's prefix before a field of the request. False: the call has failed.
bool admin__full_key(struct admin_call *call, uint32_t keyspace, ProtobufCBinaryData key,
                     const char *field, struct slice *out);
// Takes the answer to admin__propose, and sets call->result_id. NULL: the call has failed.
struct admin_call *admin__proposed(struct router_call *router, const struct router_result *result);
// The same, but ALREADY_EXISTS waits for is_visible, because the caller will use what exists.
struct admin_call *admin__created(struct router_call *router, const struct router_result *result,
                                  bool (*is_visible)(struct admin_call *call));
// Returns whether every node has call->version of the catalog.
bool admin__all_hold(struct admin_call *call);
// admin_actions.c: logs a successful call if it was destructive.
void admin__log_action(const struct admin_call *call, const void *response);
// Logs a destructive call that fails, if it may have taken effect.
void admin__log_failure(const struct admin_call *call, enum status st);
// Proposes a command whose result is a version of the catalogue, and sets call->version. Waits as
// admin__wait does until all nodes hold that version, then calls reply.
void admin__change(struct admin_call *call, void (*reply)(struct admin_call *call));
// admin_delete.c
// Returns the keyspace of that name which was deleted last, or NULL.
const struct catalog_keyspace *admin__deleted_last(const struct catalog *catalog, const char *name);
// Returns NULL for a keyspace that is not deleted.
Lightcone__V1__Deletion *admin__deletion(struct admin_call *call,
                                         const struct catalog_keyspace *keyspace);
// admin_jobs.c
// FAILED_PRECONDITION if a job still knows the keyspace only by its name.
NODISCARD enum status admin__jobs_check_rename(const struct catalog *catalog, uint32_t keyspace,
                                               struct err *err);
// admin_recover.c
// Copies a request's lost nodes. False: the call has failed.
bool admin__take_gone(struct admin_call *call, const uint32_t *nodes, size_t count,
                      struct catalog_gone *out);
// Records who orders a recovery, and why. INVALID_ARGUMENT.
NODISCARD enum status admin__sign_recovery(struct admin_call *call, const char *by,
                                           const char *reason, struct shard_recovery *recovery,
                                           struct err *err);
// admin_rescue.c
// Returns NULL for a shard that was never recovered.
Lightcone__V1__ShardRecovery *admin__recovery(struct admin_call *call,
                                              const struct shard_descriptor *shard);
// admin_topic.c
// Returns the id of a topic. 0: the call has failed.
uint32_t admin__topic_of(struct admin_call *call, const struct catalog_keyspace *keyspace,
                         const char *name);
// admin_shard.c
// Finds the keyspace that a request names by name or id; 0 = all. False: the call has failed.
bool admin__keyspace_asked(struct admin_call *call, const char *name, uint32_t id,
                           uint32_t *out_id);
// Returns 0 for the catalogue's shard.
uint32_t admin__shard_keyspace(const struct shard_descriptor *shard);
// Tells whether the shard is the catalogue's, or one of a keyspace that is not deleted.
bool admin__shard_is_shown(const struct catalog *catalog, const struct shard_descriptor *shard);
// admin_merge.c
// Fails the call. For a shard that was merged, the message says where its keys are.
void admin__shard_not_found(struct admin_call *call, uint64_t id);
// admin_skew.c
Lightcone__V1__SkewState admin__skew_state(const struct node_core *core);
// admin_strings.c
// Returns the name of a string field that contains a NUL byte, or NULL.
const char *admin__field_with_nul(const ProtobufCMessageDescriptor *type, struct slice encoded);
// admin_traffic.c
Lightcone__V1__NodeTraffic *admin__traffic(struct admin_call *call);
// admin_txn.c
ProtobufCBinaryData admin__txn_id(struct admin_call *call, struct txn_id txn);
Lightcone__V1__TxnWaiter *admin__txn_waiter(struct admin_call *call,
                                            const struct waitroom_waiter *waiter);
Lightcone__V1__TxnWaiter *admin__txn_queued(struct admin_call *call,
                                            const struct gateway_queued *queued);
struct admin_txn_shown {
    uint32_t waiter_count;  // how many there are
    uint32_t waiters_max;   // how many are shown
    uint32_t locks_max;
};
Lightcone__V1__TxnHolder *admin__txn_holder(struct admin_call *call, struct shard_id shard,
                                            const struct lock_holder *holder,
                                            struct admin_txn_shown shown);
Lightcone__V1__TxnDriven *admin__txn_driven(struct admin_call *call,
                                            const struct gateway_view *view);
Lightcone__V1__TxnHeldKey *admin__txn_held(struct admin_call *call,
                                           const struct participant_claim_view *held);
// False when the request was for another node: it has failed.
bool admin__txn_is_asked_here(struct admin_call *call, uint32_t node);
// The id of a request; false when it is none: the call has failed.
bool admin__txn_id_of(struct admin_call *call, ProtobufCBinaryData id, struct txn_id *out);
Lightcone__V1__TxnState admin__txn_state(enum command_txn_state state);
