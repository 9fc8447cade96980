// SPDX-License-Identifier: Apache-2.0
// catalog.h - the control plane's replicated state: nodes, keyspaces and the shard map.
// Invariants: every change is a command, applied in log order; version grows by one per command
//             that changes something; ids are never reused; keyspace ranges never overlap; each
//             object remembers the version of its last change, so that any node that holds the
//             catalogue can make a delta from any version; leader hints are no part of it.
// Ownership:  the catalogue owns its contents; pointers returned are valid until the next change.
// Thread:     confined to the shard loop; readers on other threads get copies by message.
// See:        controlplane/catalog/README.md; tests/unit/controlplane/catalog
#pragma once

#include "dataplane/base/cluster_version.h"
#include "dataplane/base/err.h"
#include "dataplane/port/state_machine.h"
#include "dataplane/shard/shard_home.h"
#include "dataplane/shard/shard_keyspace.h"
#include "dataplane/shard/shard_map.h"
#include "storage/engine/engine.h"
#include "txn/command/command_topic.h"

enum {
    CATALOG_NAME_SIZE_MAX = 128,     // of the array: region and zone, one less in bytes
    CATALOG_ADDRESS_SIZE_MAX = 256,  // of the array: an address has one byte less
    CATALOG_KEYSPACE_NAME_SIZE_MAX = 63,
    CATALOG_NODES_MAX = 64,
    CATALOG_SERVICES_MAX = 2,
    CATALOG_KEYSPACES_MAX = 1024,
    CATALOG_TOPICS_MAX = COMMAND_TOPICS_MAX,  // of a keyspace
    CATALOG_ALL_TOPICS_MAX = 4096,            // so that the catalogue fits one message
    CATALOG_SHARDS_MAX = 16384,               // of all keyspaces
    CATALOG_KEYSPACE_SHARDS_MAX = 4096,
    CATALOG_SPLITS_SIZE_MAX = 1 << 20,  // bytes of all explicit splits of one command
    CATALOG_REPLICAS_DEFAULT_MAX = 3,
    CATALOG_RETENTION_MS = 4 * 3600 * 1000,  // of new keyspaces
    CATALOG_RAISE_NODES_MAX = CATALOG_NODES_MAX + SHARD_REPLICAS_MAX,
    CATALOG_FIRST_DATA_SHARD = 16,  // 1 is SHARD_CATALOG, the rest below is kept for later groups
};

enum catalog_node_state {
    CATALOG_NODE_JOINING,
    CATALOG_NODE_LIVE,
    CATALOG_NODE_SUSPECT,
    CATALOG_NODE_DRAINED,
    CATALOG_NODE_DECOMMISSIONED,
    CATALOG_NODE_LEAVING,  // gives its replicas away
    CATALOG_NODE_DEAD,     // silent for so long that its replicas are replaced
    CATALOG_NODE_STATE_COUNT
};

enum { CATALOG_BY_SIZE = 64, CATALOG_REGIONS_SIZE = 256, CATALOG_CERTIFICATE_SIZE = 64 };

// Where the state of a node comes from; all zero for a node that is live.
struct catalog_intent {
    struct hlc_ts since;
    uint32_t boot;             // of the node, when it was drained
    char by[CATALOG_BY_SIZE];  // the operator's name; empty = the driver
};

// What a shard is to outlast: no such domain holds more than (voters - 1) / 2 voters.
enum catalog_survive {
    CATALOG_SURVIVE_AUTO,  // the widest domain of which there are three
    CATALOG_SURVIVE_NODE,
    CATALOG_SURVIVE_ZONE,
    CATALOG_SURVIVE_REGION,
    CATALOG_SURVIVE_COUNT
};

// Where the shards of a keyspace are to be. Lists of regions are names with commas between them.
struct catalog_policy {
    uint64_t version;  // of its last change; 0 = there was none, and the rest is zero
    uint32_t voters;   // 0 = the keyspace's replicas
    enum catalog_survive survive;
    char allowed[CATALOG_REGIONS_SIZE];         // empty = all
    char leaders[CATALOG_REGIONS_SIZE];         // the best first; empty = any
    char readers[CATALOG_REGIONS_SIZE];         // get a learner if they have no voter
    char former_readers[CATALOG_REGIONS_SIZE];  // were removed from `readers`; their learners go
    uint64_t max_read_age_ms;                   // of follower reads; 0 = no limit
};

struct catalog_node {
    struct node_id id;
    uint64_t incarnation;  // random identity of the data directory: a wiped node is another node
    char peer_address[CATALOG_ADDRESS_SIZE_MAX];  // host:port for nodes
    char rpc_address[CATALOG_ADDRESS_SIZE_MAX];   // host:port for clients
    char region[CATALOG_NAME_SIZE_MAX];           // may be empty
    char zone[CATALOG_NAME_SIZE_MAX];             // may be empty
    int32_t latitude_microdegrees;
    int32_t longitude_microdegrees;
    enum catalog_node_state state;
    uint64_t version;  // of its last change
    struct catalog_intent intent;
    bool fenced;  // decommissioned by a recovery: no node listens to it any more
    // The node's name in its certificate; empty without TLS. The first
    // name that it registers stays, but "*" gives way to a name.
    char certificate[CATALOG_CERTIFICATE_SIZE];
    uint8_t slot_shift;  // see catalog_slot.h
    // The host:port of further client services, which the API layer numbers; empty = not served.
    char services[CATALOG_SERVICES_MAX][CATALOG_ADDRESS_SIZE_MAX];
    // Needs CLUSTER_VERSION_HOST_DOMAINS. Usually empty, so read it through catalog_host.h.
    char host[CATALOG_ADDRESS_SIZE_MAX];
};
// Tells whether registering with this name would change the record's.
bool catalog_node_takes_name(const struct catalog_node *self, const char *certificate);
bool catalog_node_same_services(const struct catalog_node *a, const struct catalog_node *b);

// What hides a keyspace until it is restored or erased.
struct catalog_deletion {
    uint64_t version;  // that deleted it; 0 = it is not deleted, and the rest is zero
    uint64_t kept_ms;  // how long it has been kept at least
    struct hlc_ts since;
    char by[CATALOG_BY_SIZE];
};

// The homes that an active-active keyspace has ever had (catalog_homes.h).
struct catalog_home_history {
    uint32_t count;  // home numbers used; 0 = an ordinary keyspace
    bool detached;   // an unsafe recovery may have lost commits, so replication has ended for good
    char regions[SHARD_HOME_NUMBERS][CATALOG_KEYSPACE_NAME_SIZE_MAX];  // by number
    uint16_t inherited[SHARD_HOME_NUMBERS];                            // as in shard_homes
};

// By value on disk.
enum catalog_home_state {
    CATALOG_HOME_OPEN,          // also of an ordinary keyspace
    CATALOG_HOME_INITIALIZING,  // it replicates, but refuses clients until it has the data
    CATALOG_HOME_REMOVED,       // by force; it is deleted, and may have commits that others lack
    CATALOG_HOME_ONLY_COPY,     // the same, but no other was complete, so it does not expire
    CATALOG_HOME_STATE_COUNT
};

struct catalog_keyspace {
    uint32_t id;  // 1 and up; the big-endian prefix of its keys
    char name[CATALOG_NAME_SIZE_MAX];
    uint32_t replicas;
    uint64_t version;
    struct catalog_policy policy;
    struct catalog_deletion deletion;
    uint64_t retention_ms;  // how long overwritten versions are kept; 0 = for ever
    uint64_t ttl_ms;        // how long after its commit a plain put ends; 0 = never
    uint32_t topic_count;   // slots, including free ones
    char topics[CATALOG_TOPICS_MAX][CATALOG_KEYSPACE_NAME_SIZE_MAX + 1];  // by slot; "" = free
    struct command_topic settings[CATALOG_TOPICS_MAX];
    uint32_t generations[CATALOG_TOPICS_MAX];  // topics deleted from each slot
    bool restored;                             // its first shard boundaries came from a backup
    struct catalog_home_history homes;
    enum catalog_home_state home_state;
    struct hlc_ts named_at;  // of its last creation, rename, deletion or undeletion; zero = unknown
    struct hlc_ts previously_named_at;  // the value that this replaced
    struct shard_options options;
};
// Returns the id of a topic of the outbox; 0 = there is none of this name.
uint32_t catalog_topic(const struct catalog_keyspace *keyspace, struct slice name);
// Returns the id of the topic in a slot; 0 = the slot is free.
uint32_t catalog_topic_at(const struct catalog_keyspace *keyspace, uint32_t slot);
// Returns false for a topic that this copy of the catalog has yet to hear of.
bool catalog_topic_is_deleted(const struct catalog_keyspace *keyspace, uint32_t topic);
bool catalog_has_deleted_topics(const struct catalog_keyspace *keyspace);

struct catalog;

// Empty, at version 0.
struct catalog *catalog_create(void);
void catalog_destroy(struct catalog *self);

// The state before the first command, version 1: the group SHARD_CATALOG over these members, whose
// ids are taken (each registers later with its id and its incarnation), and the cluster's version
// that all founding nodes spoke. The order of members does not matter. No effect on a catalogue
// that is beyond version 0, so it may be called at each start, before or after
// catalog_machine_create, which puts what the store holds in its place.
void catalog_bootstrap(struct catalog *self, const struct node_id *members, uint32_t count,
                       uint32_t cluster_version);

uint64_t catalog_version(const struct catalog *self);
// Which forms of entries, records and messages the cluster uses (cluster_version.h); not to be
// confused with the version of the catalogue's contents. It only grows.
uint32_t catalog_cluster_version(const struct catalog *self);
// The shard map for routing. It follows the catalogue, and carries leader hints besides: router
// and routing may note leaders in it without changing what is replicated.
struct shard_map *catalog_shard_map(struct catalog *self);
// Returns the keyspace's first shard in that map, with its leader hint; NULL if there is none.
const struct shard_descriptor *catalog_first_shard(const struct catalog *self, uint32_t keyspace);
const struct catalog_node *catalog_node(const struct catalog *self, struct node_id id);
// In the order of ids; position counts from 0.
const struct catalog_node *catalog_node_at(const struct catalog *self, uint32_t position);
uint32_t catalog_node_count(const struct catalog *self);
// A deleted keyspace has given its name up; by id and by position it is found until it is erased.
const struct catalog_keyspace *catalog_keyspace_by_name(const struct catalog *self,
                                                        struct slice name);
const struct catalog_keyspace *catalog_keyspace_by_id(const struct catalog *self, uint32_t id);
const struct catalog_keyspace *catalog_keyspace_by_key(const struct catalog *self,
                                                       struct slice key);
const struct catalog_keyspace *catalog_keyspace_at(const struct catalog *self, uint32_t position);
uint32_t catalog_keyspace_count(const struct catalog *self);
// Shards as the catalogue has them, in the order of ids: leader is the first leader, not a hint.
const struct shard_descriptor *catalog_shard_at(const struct catalog *self, uint32_t position);
uint32_t catalog_shard_count(const struct catalog *self);
// By id, or NULL. Unlike the routing map, it shows targets.
const struct shard_descriptor *catalog_shard(const struct catalog *self, struct shard_id id);
// Digest of the whole replicated state: equal on two nodes that have applied the same.
uint64_t catalog_digest(const struct catalog *self);
// Aborts when an invariant of the contents does not hold; for tests and the simulator.
void catalog_check(const struct catalog *self);

// Everything changed after `since`; 0 = all. Ask for it with one's own catalog_version().
void catalog_encode_delta(const struct catalog *self, uint64_t since, struct codec_writer *w);
// Applies a delta: objects not newer than those held are skipped; the version advances only when
// the delta starts at or below the version held, so that no gap can hide. Deltas may thus be lost,
// repeated and reordered. STATUS_CORRUPT: nothing was changed; only of a delta that decodes, but
// contradicts itself or what is held, a part may have been taken, and never the version.
// A catalogue that a catalog_machine feeds learns from its log alone: deltas are checked, and
// skipped with STATUS_OK. A delta behind a gap is skipped as a whole: it
// could bring back what has been removed.
NODISCARD enum status catalog_apply_delta(struct catalog *self, struct slice delta);
// Finds the catalogue's own group in a delta, whatever it starts from. The caller owns *out.
bool catalog_delta_group(struct slice delta, struct shard_descriptor *out);

// --- Commands: proposed to SHARD_CATALOG as payload, applied deterministically ------------------
enum catalog_command_kind {
    CATALOG_REGISTER_NODE = 1,
    CATALOG_CREATE_KEYSPACE,
    CATALOG_PLACE_SHARD,
    CATALOG_CANCEL_SHARD,
    CATALOG_REPORT_SHARD,
    CATALOG_RAISE_VERSION,
    CATALOG_CREATE_TOPIC,
    CATALOG_ALTER_TOPIC,
    CATALOG_SET,             // catalog_settings.h
    CATALOG_SET_NODE_STATE,  // catalog_orders.h, as are the next two
    CATALOG_STEER_SHARDS,
    CATALOG_ALTER_KEYSPACE,
    CATALOG_RETIRE_KEYSPACE,  // catalog_removal.h
    CATALOG_RECOVER_SHARD,    // catalog_legacy.h
    CATALOG_CHANGE_ACCESS,    // catalog_access.h
    CATALOG_DELETE_TOPIC,
    CATALOG_COMMAND_KIND_COUNT,
    CATALOG_TAKE_ID = 32,  // catalog_range.h
    CATALOG_REPORT_SPLIT,
    CATALOG_REBUILD,              // catalog_legacy_recover.c
    CATALOG_MERGE,                // catalog_merge.h
    CATALOG_SET_HOMES,            // catalog_homes.h
    CATALOG_RECOVER_RANGES = 48,  // catalog_recover.h, like the next
    CATALOG_REPLACE,
    CATALOG_ADD_EPOCH = 50,   // catalog_epochs.h
    CATALOG_CHANGE_JOB = 64,  // catalog_jobs.h
};

// state and version of the node are not part of the command.
struct catalog_register_node {
    struct catalog_node node;  // id 0 = give one; otherwise it must match the incarnation on record
};
struct catalog_create_keyspace {
    char name[CATALOG_NAME_SIZE_MAX];  // [a-z0-9_-], 1 to CATALOG_KEYSPACE_NAME_SIZE_MAX bytes
    uint32_t replicas;                 // odd; 0 = min(3, live nodes), made odd
    uint32_t shard_count;  // 1 to CATALOG_KEYSPACE_SHARDS_MAX; used when split_count is 0 (then
                           // even byte ranges)
    uint32_t split_count;  // explicit split keys, ascending, user keys
    const struct slice *splits;
    uint64_t ttl_ms;               // 0 = none
    struct catalog_policy policy;  // voters 0 = there is none
    uint32_t unfit_count;
    struct node_id unfit[CATALOG_NODES_MAX];  // get replicas only if no other node can
    char homes[CATALOG_REGIONS_SIZE];         // the regions of an active-active keyspace, or empty
    uint8_t mode;                             // 0, SHARD_STRICT_TAG or SHARD_RECORD_TAG
    struct shard_options options;
};
// Intent: the members that a shard is to have. The shard's leader goes there step by step and
// reports; until then no other intent is taken, but for the same one again.
struct catalog_place_shard {
    struct shard_id shard;
    uint64_t config_epoch;  // of the descriptor that the decision was based on
    uint32_t target_count;  // an odd number of voters among them
    struct shard_target targets[SHARD_REPLICAS_MAX];
};
// Back to the members before the operation; refused once two configurations overlap.
struct catalog_cancel_shard {
    struct shard_id shard;
};
// What the shard's log says: a committed configuration. Only a larger config_epoch than the one
// held changes the members; targets end when they are reached.
struct catalog_report_shard {
    struct shard_id shard;
    uint64_t config_epoch;
    struct node_id leader;  // who reports
    uint32_t replica_count;
    struct shard_replica replicas[SHARD_MEMBERS_MAX];
};
// From now on the cluster uses what a version brought. The proposer has made sure that the nodes
// named will never again run a program that does not speak it; a node that joined meanwhile is
// missing among them, and the command is refused.
struct catalog_raise_version {
    uint32_t cluster_version;
    uint32_t node_count;  // founding members that have not registered yet included
    struct node_id nodes[CATALOG_RAISE_NODES_MAX];
};
struct catalog_create_topic {
    uint32_t keyspace;
    struct slice name;  // as that of a keyspace
};
void catalog_create_topic_encode(struct codec_writer *w, const struct catalog_create_topic *self);
// Checks the name (INVALID_ARGUMENT).
NODISCARD enum status catalog_create_topic_check(const struct catalog_create_topic *self,
                                                 struct err *err);
enum catalog_setting {
    CATALOG_SET_PAUSED = 1,
    CATALOG_SET_REFUSALS_MAX = 2,
    CATALOG_SET_VISIBILITY = 4,
    CATALOG_SET_BYTES_MAX = 8,
    CATALOG_SET_DELIVERIES_MAX = 16,
};
struct catalog_alter_topic {
    uint32_t keyspace;
    uint32_t topic;
    uint8_t sets;  // of catalog_setting: the others stay
    struct command_topic settings;
};
void catalog_alter_topic_encode(struct codec_writer *w, const struct catalog_alter_topic *self);
// Checks the settings (INVALID_ARGUMENT) and the topic (NOT_FOUND).
NODISCARD enum status catalog_alter_topic_check(const struct catalog *catalog,
                                                const struct catalog_alter_topic *self,
                                                struct err *err);
// Stored by value: append only.
enum catalog_topic_step {
    CATALOG_TOPIC_FORCE,   // deletes unconditionally
    CATALOG_TOPIC_CLOSE,   // also renews the closure
    CATALOG_TOPIC_FINISH,  // deletes if the topic has been closed ever since `version`
    CATALOG_TOPIC_REOPEN,
    CATALOG_TOPIC_STEP_COUNT
};
struct catalog_delete_topic {
    uint32_t keyspace;
    uint32_t topic;
    enum catalog_topic_step step;
    uint64_t version;
};
void catalog_delete_topic_encode(struct codec_writer *w, const struct catalog_delete_topic *self);
// Checks the topic (NOT_FOUND). Deleting an id again succeeds.
NODISCARD enum status catalog_delete_topic_check(const struct catalog *catalog,
                                                 const struct catalog_delete_topic *self,
                                                 struct err *err);
// Returns the default for a topic that is unknown here, and sets `deleted`.
struct command_topic catalog_topic_settings(const struct catalog *self, uint32_t keyspace,
                                            uint32_t topic);
void catalog_register_node_encode(struct codec_writer *w, const struct catalog_register_node *self);
void catalog_create_keyspace_encode(struct codec_writer *w,
                                    const struct catalog_create_keyspace *self);
void catalog_place_shard_encode(struct codec_writer *w, const struct catalog_place_shard *self);
void catalog_cancel_shard_encode(struct codec_writer *w, const struct catalog_cancel_shard *self);
void catalog_report_shard_encode(struct codec_writer *w, const struct catalog_report_shard *self);
void catalog_raise_version_encode(struct codec_writer *w, const struct catalog_raise_version *self);
// INVALID_ARGUMENT names the field and the limit.
NODISCARD enum status catalog_register_node_check(const struct catalog_register_node *self,
                                                  struct err *err);
NODISCARD enum status catalog_create_keyspace_check(const struct catalog_create_keyspace *self,
                                                    struct err *err);
// Against a catalogue, as applying it would: NOT_FOUND (shard), INVALID_ARGUMENT (which target and
// why), FAILED_PRECONDITION (another config_epoch, an operation under way), ALREADY_EXISTS (the
// members are these already). OK without a change when just this operation is under way.
NODISCARD enum status catalog_place_shard_check(const struct catalog *catalog,
                                                const struct catalog_place_shard *self,
                                                struct err *err);
// Returns whether the shard already has the command's targets.
bool catalog_place_shard_is_current(const struct shard_descriptor *shard,
                                    const struct catalog_place_shard *command);

// Applies one encoded command and puts the encoded result into *out_result (replaced; its maximum
// must be 1 KiB or more). The outcome is a function of the catalogue and the command alone.
// OK, ALREADY_EXISTS (with the id of what exists), INVALID_ARGUMENT (garbage too), NOT_FOUND,
// FAILED_PRECONDITION (not enough nodes, another incarnation or config_epoch, a node that is not
// known to speak a version), RESOURCE_EXHAUSTED
// (the catalogue is full). Anything but OK leaves the state unchanged.
NODISCARD enum status catalog_apply(struct catalog *self, struct slice command,
                                    struct buf *out_result);

// Result of a command: encoded { varint id (node, keyspace or shard; for settings the new version),
// slice detail }; the detail is a sentence for people, and for OK empty or a catalog_receipt.
struct catalog_result {
    uint64_t id;
    struct slice detail;
};
NODISCARD enum status catalog_result_decode(struct slice encoded, struct catalog_result *out);

// --- The state machine of SHARD_CATALOG, on nodes that hold a replica of it ---------------------
// Persists every change and the applied index in one batch of `engine` (no sync) at end(); loads
// the whole state at creation.
struct catalog_machine;
struct catalog_machine_config {
    struct catalog *catalog;  // the node's copy, empty or just bootstrapped; outlives the machine
    struct engine *engine;    // ENGINE_LOCAL, keys that begin with bytes 0xC0 to 0xC3
    bool joins;  // the node becomes a member now: nothing is loaded, and a snapshot is awaited
    void (*changed)(void *ctx);  // after end() of a turn that changed something; may be NULL
    void *ctx;
};
// STATUS_CORRUPT when what the store holds is not a whole catalogue, STATUS_IO when it cannot be
// read; the catalogue is unusable then.
NODISCARD enum status catalog_machine_create(const struct catalog_machine_config *config,
                                             struct catalog_machine **out_machine, struct err *err);
void catalog_machine_destroy(struct catalog_machine *self);
const struct state_machine *catalog_machine_port(struct catalog_machine *self);
