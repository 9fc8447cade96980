// SPDX-License-Identifier: Apache-2.0
// operations_internal.h - the controller's state, its view of the cluster, and its plans.
// Invariants: a view lists the nodes in the catalog's order, and a set of nodes is a mask of
//             these positions; a view is valid until the catalog changes.
#pragma once

#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/operations/operations_explain.h"
#include "dataplane/shard/shard_quorum.h"

#define OPERATIONS_SECOND INT64_C(1000000000)
enum {
    OPERATIONS_TEXT_SIZE = 240,
    OPERATIONS_WINDOW = 256,            // shards for which a round searches nodes, for each cause
    OPERATIONS_INCOMING_MAX = 2,        // replicas on their way to one node
    OPERATIONS_SATURATED_PERCENT = 80,  // of a loop's time
};

// Times are signed: another node may have heard something before this node's clock began.
struct operations_node {
    struct node_id id;
    struct operations_health health;  // boot 0 = it has reported nothing
    bool was_heard;                   // by this node or by a voter of the catalog
    bool hears_us;
    bool is_far;          // from this node, by the measured round trip
    int64_t heard_ns;     // else since when it is known here
    int64_t reported_ns;  // of its latest heartbeat
    int64_t broken_ns;    // when it was last seen silent, or restarted
    int64_t unfit_ns;     // when it was last seen unfit to lead, or restarted
    int64_t near_ns;      // when its round trip was last short
    uint32_t step_count;
    struct operations_step steps[OPERATIONS_STEPS_MAX];
    struct operations_load load;
    double cost_us;              // loop time per request
    double excess_cost;          // its slowness, minus 1
    int64_t pressure_ns;         // grows while a move would relieve it; kept by the controller
    struct node_id bypasses[2];  // the broken link for which this leaving node is needed; 0 = none
};

struct operations_average {
    double value;
    uint32_t seconds;  // measured so far, up to the time constant
};

// A shard's request rate: measured while it is led here, otherwise as last reported.
struct operations_meter {
    uint64_t epoch;
    int64_t since_ns;                  // led here in that epoch
    double counted[HEAT_CLASS_COUNT];  // requests in the second being measured
    struct operations_average rate;
    double rates[HEAT_CLASS_COUNT];  // its parts, while it is led here
    // Reads served here that are no part of the rate: in the second being measured, and the last.
    double follower_reads_counted;
    uint32_t follower_reads;
};

struct operations_report {
    uint64_t epoch;  // 0 = none has arrived
    int64_t at_ns;
    uint64_t size;
    uint32_t load;
    double rates[HEAT_CLASS_COUNT];
    struct shard_id partner;
    enum operations_obstacle obstacle;
};

// A shard's place in a group of shards that commit together (operations_affinity.c).
struct operations_affinity {
    struct node_id reporter;  // its leader, as known also to nodes without a replica
    bool split_by_load;       // it began as the right half of such a split
    // Positions in `shards`, valid until the next operations_look. The lowest is the group's root.
    uint32_t root;
    uint32_t next;        // 0 = it is the last member
    struct node_id host;  // that should lead the group; 0 = the shard is balanced on its own
    int64_t host_ns;      // since when
    uint64_t hosts;       // of a root: the positions of the nodes that could lead all members
    bool may_split;       // with one more member, spreading the group would relieve its host
    int64_t calm_ns;      // of a root: when the group last had no reason to spread
    int64_t spread_until_ns;
    int64_t rests_until_ns;  // no balancing by count, so that a pause in the load moves nothing
    int64_t no_split_until_ns;
    int64_t harmless_ns;  // when the boundary at its start was last seen to do no harm
};

struct operations_shard {
    struct shard_id id;
    uint32_t mib;
    uint64_t config_epoch;  // of the latest members that it had without targets
    uint64_t steered;       // digest of the targets that this node's controller has ordered last
    uint32_t voters;        // among those members; 0 = unknown
    bool reduced;           // the latest change of that number lowered it, or may have
    bool moved;
    int64_t moved_ns;
    uint64_t ordered;  // catalog version of a move that this controller did not order; 0 = none
    int64_t ordered_ns;
    struct node_id leader;
    struct node_id previous;  // from which the leader has it; 0 = it is the first
    uint64_t term;
    int64_t led_ns;
    // Of the catalog when the previous leader was last seen. A later policy may have followed the
    // transfer, since both are noticed only at the next round.
    uint64_t led_version;
    uint64_t seen_version;  // of the catalog when any leader was last seen
    bool led_here;
    struct operations_meter meter;
    struct operations_report report;
    uint64_t follower_reads;  // that all nodes have reported since this one started
    int64_t measured_ns;      // when the first report of its epoch arrived
    int64_t hot_ns;           // since when it has been hot, also before a split; 0 = it is not
    int64_t awaits_ns;        // since when a split by size or load has been due; 0 = none is
    bool awaits_load_split;
    uint64_t yielded_epoch;  // in which a move was canceled for a split
    struct operations_affinity affinity;
    struct operations_move move;  // the latest order of any controller; shard 0 = none
    int64_t move_ns;              // when it was given or first heard of
    bool announces_move;          // this node gave it
    uint64_t epoch_before_move;   // its config_epoch before the latest move seen here; 0 = none
};

enum operations_expiry { OPERATIONS_EXPIRY_RUNS, OPERATIONS_EXPIRY_PAUSED, OPERATIONS_EXPIRY_NOW };

// A deleted keyspace, as this node has first seen its record.
struct operations_deleted {
    uint32_t keyspace;
    uint64_t version;
    uint64_t kept_ms;
    int64_t seen_ns;
    enum operations_expiry expiry;
};

// The recent peaks of all shards (operations_cold.c).
struct operations_cold {
    int64_t window_ns;  // ranges.cold_ms
    int64_t period;
    uint64_t version;  // of the catalog that `shards` matches
    uint32_t cursor;
    uint32_t count;
    struct operations_peaks *shards;
};

struct operations {
    struct node_id self;
    const struct catalog *catalog;
    int64_t now_ns;  // of the latest observation
    int64_t started_ns;
    int64_t awake_ns;                // since then no observation was late
    int64_t handed_ns;               // when leaders were last handed over by region or number
    int64_t even_ns;                 // when this node last had no load worth shedding
    int64_t shed_ns;                 // when it last shed some
    int64_t weighed_ns;              // when the controller last weighed moves by load
    int64_t slowness_ns;             // when the nodes' slowness was last updated
    struct operations_average busy;  // these three as in operations_load
    struct operations_average requests;
    double led_rate;
    struct shard_id load_split;  // as in the heartbeat
    bool tolerates_fault;
    uint32_t node_count;
    struct operations_node nodes[CATALOG_NODES_MAX];
    uint32_t shard_count;  // in the order of ids
    uint32_t shard_capacity;
    struct operations_shard *shards;
    uint64_t removal_version;  // of the catalog at the latest observation
    uint32_t merge_count;
    uint32_t merge_capacity;
    struct operations_merge *merges;
    struct operations_cold cold;
    uint32_t deleted_count;
    struct operations_deleted *deleted;  // in the order of ids
    uint32_t cursor;                     // where the window of the next round begins
};

// --- operations.c ---
// Returns node_count for a node that has not been observed yet.
uint32_t operations__node_position(const struct operations *self, struct node_id id);
// Both return a blank record for what has not been observed yet.
const struct operations_node *operations__node(const struct operations *self, struct node_id id);
const struct operations_shard *operations__shard(const struct operations *self, struct shard_id id);
// Returns NULL instead.
struct operations_shard *operations__find_shard(const struct operations *self, struct shard_id id);
void operations__steered(struct operations *self, const struct catalog_place_shard *place);
int64_t operations__setting_ns(const struct operations *self, enum catalog_key key);
int64_t operations__suspect_ns(const struct operations *self);
// Returns 0 while this node has not been awake for long enough to measure it.
int64_t operations__silence_ns(const struct operations *self, struct node_id id);
bool operations__is_alive(const struct operations *self, struct node_id id);
bool operations__is_drained(const struct operations *self, const struct catalog_node *node);
bool operations__may_lead(const struct operations *self, const struct catalog_node *node);
// Returns NULL for the catalog's own shard.
const struct catalog_keyspace *operations__keyspace(const struct operations *self,
                                                    const struct shard_descriptor *shard);

// --- operations_load.c ---
// Restarts the measurement when the shard's leader or range has changed.
void operations__observe_load(const struct operations *self, const struct shard_descriptor *shard,
                              struct operations_shard *known);
void operations__hear_load(struct operations *self, struct operations_node *node,
                           const struct operations_heartbeat *heartbeat);
// Gives the right half of a split its share of what is known about the left one.
void operations__inherit_load(struct operations *self, const struct shard_descriptor *right);
// Returns whether the cluster version lets load move replicas.
bool operations__has_load_moves(const struct operations *self);

// What a replica or a node serves, in requests per second.
enum { OPERATIONS_LED, OPERATIONS_APPLIED, OPERATIONS_RATES };
struct operations_rates {
    double of[OPERATIONS_RATES];  // requests as leader, and writes as any replica
};
// Returns those of the shard's leader; zeros unless they were reported recently.
struct operations_rates operations__rates(const struct operations *self,
                                          const struct operations_shard *known);
// Returns the loop time of a node that serves these rates, without its background work.
uint32_t operations__busy(const struct operations *self, struct node_id node,
                          struct operations_rates rates);
// Returns whether `to` is nearly saturated and busier than `from`, whatever their rates say.
bool operations__is_busier(const struct operations *self, struct node_id to, struct node_id from);
// Returns whether this node leads the shard, and has measured its rate itself.
bool operations__is_measured(const struct operations_shard *known);
uint32_t operations__rate(const struct operations_shard *known);

// Returns the cost of the requests if no commit crossed nodes, and what they add if all do.
struct operations_cost {
    double base;
    double crossing;
};
struct operations_cost operations__cost(const double rates[HEAT_CLASS_COUNT]);
// Returns whether a load is worth a transfer of leaders.
bool operations__is_significant(const struct operations *self, double load);

// --- operations_slowness.c ---
void operations__update_slowness(struct operations *self);
// Returns the factor, at least 1, by which the balancers multiply the node's rates.
double operations__slowness(const struct operations *self, struct node_id node);

// --- operations_affinity.c ---
// Finds the groups of shards that commit together, and chooses their hosts.
void operations__find_groups(struct operations *self);
// Returns whether the split that made this shard should be undone.
bool operations__is_harmful(const struct operations *self, struct shard_id right);

// --- operations_leaders.c ---
// Returns how long a reason to move a leader by load must last.
int64_t operations__hysteresis_ns(const struct operations *self);
// Returns how well a node suits the keyspace's leaders; lower is better.
uint32_t operations__leader_rank(const struct operations *self,
                                 const struct catalog_keyspace *keyspace,
                                 const struct catalog_node *node);
// Returns how well a node suits as the successor of a leader that is moved; lower is better.
uint64_t operations__successor_rank(const struct operations *self,
                                    const struct shard_descriptor *shard, struct node_id id);
// Returns the positions in `nodes` of the fit voters in the shard's best leader region.
uint64_t operations__best_leaders(const struct operations *self,
                                  const struct shard_descriptor *shard);

// --- operations_deleted.c ---
void operations__observe_deleted(struct operations *self);
// Orders the first step that is due for a deleted keyspace; keyspace 0 when there is none.
void operations__retire(const struct operations *self, struct catalog_retire *out);
// operations_removed_home.c: returns the state of a deleted keyspace's grace period.
enum operations_expiry operations__expiry(const struct operations *self,
                                          const struct catalog_keyspace *keyspace);
// Returns whether the shard belongs to a removed home, and if so reports what a decommission means
// for that home. `reported` is the last such home.
struct operations_listener;
bool operations__preview_removed_home(const struct operations *self,
                                      const struct shard_descriptor *shard, uint32_t *reported,
                                      const struct operations_listener *to);

// --- operations_view.c ---
enum { OPERATIONS_BY_SIZE, OPERATIONS_BY_NUMBER, OPERATIONS_RESOURCES };

struct operations_place {
    const struct catalog_node *node;
    enum catalog_node_state state;  // a preview changes it
    uint32_t region;                // position of the first node there
    uint32_t zone;                  // likewise
    uint32_t host;                  // likewise
    bool alive;
    bool unhealthy;
    bool impaired;        // it adds to no safety margin
    bool full;            // replicas are to leave its disk
    const char *refusal;  // why it gets no replica; NULL = it may
    uint32_t holds;       // replicas that it has or is to get
    uint32_t incoming;
    uint32_t outgoing;
    uint32_t sending;                  // copies of the shards that it leads
    double use[OPERATIONS_RESOURCES];  // as if all that is ordered were done
    struct operations_rates rates;     // likewise
};

struct operations_view {
    const struct operations *operations;
    uint32_t count;
    struct operations_place places[CATALOG_NODES_MAX];
    double mean[OPERATIONS_RESOURCES];
    uint32_t way_us[CATALOG_NODES_MAX][CATALOG_NODES_MAX];  // plus 1; 0 = not worked out yet
};

static inline uint64_t operations__bit(uint32_t position) {
    return UINT64_C(1) << position;
}
static inline uint32_t operations__first(uint64_t set) {
    return (uint32_t)__builtin_ctzll(set);
}
static inline uint32_t operations__count(uint64_t set) {
    return (uint32_t)__builtin_popcountll(set);
}

// The caller frees it with mem_free.
struct operations_view *operations__view(const struct operations *self);
// The same without what the nodes hold, which takes a pass over all shards.
struct operations_view *operations__view_of_nodes(const struct operations *self);
// Returns the set of just this node; it is empty for a node that the catalog lacks.
uint64_t operations__set_of(const struct operations_view *view, struct node_id id);
uint64_t operations__members(const struct operations_view *view,
                             const struct shard_descriptor *shard, enum shard_role role);
struct shard_tally operations__tally(const struct operations_view *view, uint64_t voters);
struct shard_tally operations__tally_now(const struct operations_view *view,
                                         const struct shard_descriptor *shard);
// Returns the shard's share of a mean node.
double operations__weight(const struct operations_view *view, const struct shard_descriptor *shard,
                          uint32_t resource);
// Returns the node that leads the shard, or will once its members are these; it may be empty.
uint64_t operations__leader_among(const struct operations_view *view,
                                  const struct shard_descriptor *shard, uint64_t members);
// Counts a move at both ends.
void operations__count_move(struct operations_view *view, const struct shard_descriptor *shard,
                            uint64_t members);

// --- operations_desired.c ---
// What one shard is to be like.
struct operations_desired {
    uint32_t voters;
    enum catalog_survive survive;  // never AUTO
    bool rests;                    // an order by hand stands above the policy
    bool pinned;                   // it is in cooldown, and not even `survive` moves it
    bool nowhere;                  // no node is in a region that the policy allows
    bool wants_learner;
    uint64_t outside;   // nodes in regions that are not allowed
    uint64_t eligible;  // nodes that may keep a voter, even if they are silent for now
    uint64_t takers;    // nodes that may get a replica of it
    enum operations_cause unfit[CATALOG_NODES_MAX];  // why a replica is to leave a node
    uint8_t rank[CATALOG_NODES_MAX];                 // of its region among those for leaders
};
// Smaller is better; the first that differs decides.
struct operations_score {
    uint32_t exposed;   // voters above the bound of a domain that may be lost
    uint32_t stacked;   // voters above that bound on one host
    uint32_t away;      // rank of the best region that has a voter
    uint32_t far;       // from there to the nearest majority, in classes of 10 ms
    uint32_t crowded;   // voters that share a zone
    uint32_t cohosted;  // voters that share a host
};
void operations__desired(const struct operations_view *view, const struct shard_descriptor *shard,
                         struct operations_desired *out);
struct operations_score operations__score(struct operations_view *view,
                                          const struct operations_desired *desired,
                                          uint64_t voters);
// Compares only the terms that say which failures the shard survives.
int operations__compare_safety(struct operations_score a, struct operations_score b);
int operations__compare(struct operations_score a, struct operations_score b);

// --- operations_goal.c ---
enum { OPERATIONS_DOMAINS_MIN = 3 };  // a majority survives the loss of one of so many
// Returns the nodes in the regions of a policy's list, except decommissioned ones. An empty list
// stands for all regions.
uint64_t operations__nodes_in(const struct operations_view *view, const char *regions);
// Returns a node's failure domain, as the position of the first node in it.
uint32_t operations__domain_of(const struct operations_view *view, uint32_t node,
                               enum catalog_survive survive);
// Returns over how many nodes, zones or regions a set of nodes is spread.
uint32_t operations__domain_count(const struct operations_view *view, uint64_t nodes,
                                  enum catalog_survive survive);
// Returns whether the loss of one such domain would cost the shard its quorum.
bool operations__is_exposed(const struct operations_view *view,
                            const struct shard_descriptor *shard, enum catalog_survive survive);
// Returns what `auto` means on these nodes.
enum catalog_survive operations__widest_goal(const struct operations_view *view, uint64_t nodes);
// Returns a node of the region whose loss would stop the shard, if the keyspace may use enough
// regions to avoid that; otherwise NULL.
const struct catalog_node *operations__critical_region(const struct operations_view *view,
                                                       const struct shard_descriptor *shard);
// Returns the keyspace with the widest explicit survival goal, which the catalog has to meet
// too; NULL if there is none.
const struct catalog_keyspace *operations__strictest(const struct catalog *catalog);
// Returns whether a member other than a read replica is outside the allowed regions.
bool operations__violates_regions(const struct operations_view *view,
                                  const struct shard_descriptor *shard);
// Returns a node that would become a voter, or a learner other than a read replica, in a region
// that a repair may not use; NULL if there is none. Members that are outside already may stay.
const struct catalog_node *operations__added_outside(const struct operations_view *view,
                                                     const struct shard_descriptor *shard,
                                                     uint64_t voters, uint64_t learners);
// Returns whether the shard's voters violate a survival goal other than `auto`.
bool operations__violates_goal(const struct operations_view *view,
                               const struct shard_descriptor *shard);
// Describes the loss that the shard should survive and would not. Returns false if there is none.
bool operations__describe_exposure(const struct operations_view *view,
                                   const struct shard_descriptor *shard,
                                   char out[OPERATIONS_TEXT_SIZE]);

// --- operations_hosts.c ---
// Returns how many of a shard's voters one failure domain may hold.
uint32_t operations__bound(uint32_t voters);
// Returns how many of the nodes exceed that bound on their hosts.
uint32_t operations__stacked(const struct operations_view *view, uint64_t nodes, uint32_t voters);
// Returns how many voters exceed it in the best placement on these nodes.
uint32_t operations__least_stacked(const struct operations_view *view, uint64_t nodes,
                                   uint32_t voters);
// Returns whether the nodes are on at least three hosts.
bool operations__has_enough_hosts(const struct operations_view *view, uint64_t nodes);
// Returns a node of the host that holds a quorum of several voters, or NULL.
const struct catalog_node *operations__critical_host(const struct operations_view *view,
                                                     uint64_t voters);
// Writes "a quorum on host NAME". Returns false if there is no such host.
bool operations__describe_critical_host(const struct operations_view *view, uint64_t voters,
                                        char *out, size_t size);

// --- operations_plan.c ---
struct operations_plan {
    enum operations_cause cause;  // NONE: the shard is as it should be
    bool ready;                   // it can be ordered now
    bool blocked;                 // no better members can be had; neither: it waits for its turn
    bool unknown_region;          // it is blocked, and its policy names a region without nodes
    uint64_t voters;
    uint64_t learners;
    char why[OPERATIONS_TEXT_SIZE];
};
// Plans for a shard without targets.
void operations__plan(struct operations_view *view, const struct shard_descriptor *shard,
                      struct operations_plan *out);

// --- operations_balance.c ---
// Updates the pressure on each node. The controller calls it once per round.
void operations__weigh_load(struct operations *self, struct operations_view *view);
// Returns the shard of the window whose move pays best, with its plan; NULL when none pays. The
// cause is LOAD or BALANCE.
const struct shard_descriptor *operations__balance(struct operations_view *view,
                                                   enum operations_cause cause,
                                                   const struct catalog_steer *ordered,
                                                   struct operations_plan *out);
// Returns the nodes to which load could move this node's replica together with its leadership.
uint64_t operations__successors(struct operations_view *view, const struct shard_descriptor *shard);
bool operations__is_ordered(const struct catalog_steer *steer, struct shard_id shard);

// --- operations_moves.c ---
// Records an order of this node's controller. Without members, it cancels a move.
void operations__note_move(struct operations *self, const struct operations_view *view,
                           const struct shard_descriptor *shard, enum operations_cause cause,
                           uint64_t members);
void operations__report_moves(const struct operations *self,
                              struct operations_heartbeat *heartbeat);
void operations__hear_moves(struct operations *self, const struct operations_heartbeat *heartbeat);
// Returns whether an operator has moved the shard within placement.rest_ms.
bool operations__is_placed_by_hand(const struct operations *self,
                                   const struct shard_descriptor *shard);
bool operations__is_too_large(const struct operations *self, const struct shard_descriptor *shard);
void operations__observe_split(const struct operations *self, const struct shard_descriptor *shard,
                               struct operations_shard *known);
// Returns whether rebalancing should leave the shard alone, so that it can split.
bool operations__splits_first(const struct operations *self, const struct operations_shard *known);
// Returns whether the shard's move should be canceled, so that it can split.
bool operations__delays_split(const struct operations *self, const struct shard_descriptor *shard);
// Describes the order that the shard is carrying out, or else the one that last moved it. Returns
// false if there is none.
bool operations__describe_move(const struct operations *self, const struct shard_descriptor *shard,
                               char *out, size_t size);

// --- operations_controller.c ---
struct operations_round {
    struct operations *operations;
    struct operations_view *view;
    struct operations_orders *orders;
};
// Orders the plan's members. A plan without any cancels the shard's move and planned merge.
void operations__order(const struct operations_round *self, const struct shard_descriptor *shard,
                       const struct operations_plan *plan);
// Returns for how long a node may be silent before it is dead.
int64_t operations__grace_ns(const struct operations *self, const struct catalog_node *node);

// --- operations_merge.c ---
void operations__forget_merges(struct operations *self);
void operations__advance_merges(const struct operations_round *round);
NODISCARD enum status operations__check_merge(const struct operations_view *view,
                                              const struct shard_descriptor *right,
                                              struct err *err);
void operations__describe_merge(const struct operations_view *view,
                                const struct shard_descriptor *right, char *out, size_t size);

// --- operations_cold.c ---
void operations__record_peaks(struct operations *self);
void operations__choose_merge(const struct operations_round *round);

// --- operations_explain.c ---
// Returns the progress that a live node has reported for the shard, or NULL.
const char *operations__step(const struct operations *self, struct shard_id shard);
void operations__say(void (*listener)(void *ctx, const char *text), void *ctx, const char *format,
                     ...) __attribute__((format(printf, 3, 4)));

// --- Read replicas
// Read replicas: the learners that a policy's read regions call for.
// Invariants: a read region with a fit voter needs no learner, and one without needs exactly one.
//             Learners outside present and former read regions are the operator's.
// See:        docs/how-to/placement.md; tests/unit/controlplane/operations

// Sets of nodes, as in a view.
struct operations_readers {
    const char *regions;  // as in the policy
    uint64_t nodes;       // in a read region
    uint64_t former;      // in a former one
    uint64_t fit;         // of `nodes`, may keep a replica
    uint64_t takers;      // of `fit`, may get one
};

struct operations_readers operations__readers(const struct operations_view *view,
                                              const struct shard_descriptor *shard);
// Returns all nodes that share a region with one of `nodes`.
uint64_t operations__regions_of(const struct operations_view *view, uint64_t nodes);
// Returns the learners that the shard should have next to `voters`.
uint64_t operations__choose_learners(const struct operations_view *view,
                                     const struct shard_descriptor *shard,
                                     const struct operations_desired *desired, uint64_t voters);
// Returns whether a read region has no fit replica. If so, sets `why` and `unknown_region`.
bool operations__lacks_reader(const struct operations_view *view,
                              const struct shard_descriptor *shard, struct operations_plan *out);
// Names the replica that serves each read region.
void operations__explain_readers(const struct operations_view *view,
                                 const struct shard_descriptor *shard,
                                 const struct operations_listener *to);
// Warns of the read regions that lose their replicas when `nodes` are drained or decommissioned.
void operations__preview_readers(const struct operations_view *view, uint64_t nodes,
                                 bool are_leaving, const struct operations_listener *to);
