// SPDX-License-Identifier: Apache-2.0
// node.c - opens what a node stands on and connects the core to it.
//
// Start order: data directory, stores, raft log, worker threads, transport, then the core as soon
// as there is an identity. Stop order is the
// reverse: leaderships are given away, the loop stops, then the workers, then the stores close.

#include "api/node/node.h"

#include "api/node/keyring.h"
#include "api/node/node_address.h"
#include "api/node/node_internal.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/node_limits.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/clock.h"
#include "dataplane/loop/thread.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_table.h"
#include "dataplane/tls/tls_keeper.h"
#include "storage/seglog/seglog_posix.h"
#include "txn/heat/heat.h"

#include <stdio.h>

#define NODE_LOG_RETRY_NS    UINT64_C(100000000)
#define NODE_HOUSEKEEPING_NS UINT64_C(200000000)
enum {
    NODE_DEFAULT_CACHE = 256 << 20,
    NODE_DEFAULT_WRITE_BUFFER = 64 << 20,
    NODE_CROWDED_SIZE = 1 << 20,  // of the queue to a peer: entries and chunks wait
    NODE_TRACE_EVENTS = 1 << 16,  // 2.6 MB
};

// --- env

// Support ends in the reading that shows the sleep: what compares it with a lease sees none.
static uint64_t env_monotonic(void *ctx) {
    struct node *self = ctx;
    const uint64_t now = loop_monotonic_ns();
    if (loop_sleeps_look(&self->sleeps, now, loop_suspended_ns) && self->core != NULL) {
        LOG_WARN("node.suspended", LOG_STR("what", "the machine was suspended; leases are reset"));
        support_woke(node_core_support(self->core), now);
    }
    return now;
}

static uint64_t machine_wall(void *ctx) {
    const struct node *self = ctx;
    return loop_wall_us() + (uint64_t)(self->dev_clock_ms * 1000);
}

static uint64_t env_wall(void *ctx) {
    struct node *self = ctx;
    return self->core != NULL ? node_core_wall_us(self->core) : machine_wall(ctx);
}

static uint64_t certificate_time(void *ctx) {
    struct node *self = ctx;
    return self->core != NULL ? node_core_certificate_time_us(self->core) : machine_wall(ctx);
}

static uint64_t env_bits(void *ctx) {
    return loop_random(((struct node *)ctx)->loop);
}

static void env_send_peer(void *ctx, struct node_id peer, enum peer_message_type type,
                          struct slice body) {
    transport_send(((struct node *)ctx)->transport, peer, type, body);
}

static bool env_crowded_peer(void *ctx, struct node_id peer) {
    struct transport_peer_stats stats;
    return transport_peer_stats(((struct node *)ctx)->transport, peer, &stats) == STATUS_OK &&
           stats.queue_bytes >= NODE_CROWDED_SIZE;
}

static struct env_queue env_queue_peer(void *ctx, struct node_id peer, bool direct) {
    (void)direct;
    return transport_peer_queue(((struct node *)ctx)->transport, peer);
}

// --- log writer

static void log_job_run(struct worker_job *job) {
    struct node_log_job *log_job = (struct node_log_job *)job;
    log_job->status = raftlog_group_try_write(log_job->group);
}

static void log_job_done(struct worker_job *job) {
    struct node_log_job *log_job = (struct node_log_job *)job;
    if (log_job->node->core != NULL) { node_core_on_sync_finished(log_job->node->core); }
    log_job->blocked = log_job->status == STATUS_NO_SPACE;
    if (log_job->blocked) {
        log_job->retry_ns = loop_monotonic_ns() + NODE_LOG_RETRY_NS;
    } else {
        raftlog_group_done(log_job->node->log, log_job->group);
    }
}

static void log_start(void *ctx, struct raftlog_group *group) {
    struct node *self = ctx;
    if (self->stopping) { return; }  // nothing of this group was acknowledged
    self->log_job.node = self;
    self->log_job.group = group;
    self->log_job.retry_ns = UINT64_MAX;
    self->log_job.syncs_seen = seglog_posix_syncs(self->segments.dir);
    self->log_job.written_before = seglog_posix_written_size(self->segments.dir);
    self->log_job.job = (struct worker_job){.run = log_job_run, .done = log_job_done};
    enum status st = worker_submit(self->log_writer, &self->log_job.job, self->loop);
    ASSERT(st == STATUS_OK);  // one group at a time
    if (self->core != NULL) { node_core_on_sync_started(self->core); }
}

static void log_durable(void *ctx, const struct log_completion *items, uint32_t count) {
    struct node *self = ctx;
    if (self->core != NULL) { node_core_on_durable(self->core, items, count); }
}

// --- disk

// The log writer hangs in the kernel or has long syncs; this runs on the loop and sees both. What
// was acknowledged is in the log, so stopping loses nothing, and the peers go on without this node.
static void watch_disk(struct node *self) {
    const uint64_t syncs = seglog_posix_syncs(self->segments.dir);
    if (syncs != self->log_job.syncs_seen) { node_core_on_sync_progress(self->core); }
    self->log_job.syncs_seen = syncs;
    node_core_on_sync_size(self->core, seglog_posix_written_size(self->segments.dir) -
                                           self->log_job.written_before);
    struct node_disk_status disk;
    node_core_disk(self->core, &disk);
    if (disk.state == self->disk) { return; }
    LOG_WARN("node.disk.changed", LOG_STR("from", node_disk_state_text(self->disk)),
             LOG_STR("to", node_disk_state_text(disk.state)),
             LOG_U64("pending_ms", disk.pending_ns / 1000000),
             LOG_U64("last_sync_ms", disk.last_ns / 1000000),
             LOG_U64("recover_ms", self->options.disk.recover_ns / 1000000),
             LOG_U64("node", self->self.id.v));
    self->disk = disk.state;
    if (disk.state == NODE_DISK_FAILED) {
        FATAL("the disk under %s/log has not finished a sync for %llu ms (disk.stop_ms)",
              self->data_dir, (unsigned long long)(disk.pending_ns / 1000000));
    }
}

// --- loop hooks

// Housekeeping has a time of its own: counted from the present turn, turns that follow each other
// closely would push it away for ever.
static void schedule(struct node *self) {
    uint64_t at = self->housekeeping_due_ns;
    if (self->core != NULL) {
        uint64_t core = node_core_deadline_ns(self->core);
        if (core < at) { at = core; }
    }
    loop_set_deadline(self->loop, at);
}

static void on_turn(void *ctx) {
    struct node *self = ctx;
    if (self->core != NULL) {
        node_core_turn(self->core);
        log_follow_hlc(node_core_log_hlc, self->core);
        watch_disk(self);
        node__log_turn(self);
        node__buffer_turn(self);
        node__roster_turn(self);
        // A follower gets the work of many clients in one message.
        const uint64_t entries = raftlog_stats(self->log).entries;
        thread_worked((uint32_t)(entries - self->entries_seen));
        self->entries_seen = entries;
    }
    if (self->transport != NULL) { transport_turn(self->transport); }
    if (self->options.turn != NULL) { self->options.turn(self->options.ctx); }
    if (self->core != NULL) {
        const uint64_t now = loop_monotonic_ns();
        const uint64_t busy_ns = now - loop_work_began_ns(self->loop);
        heat_note_busy(node_core_heat(self->core), now, busy_ns);
        replica_table_note_busy(node_core_table(self->core), now, busy_ns);
        node__space_turn(self, now);
        node_events_turn(&self->events, self, now);
    }
    schedule(self);
}

static void on_time(void *ctx) {
    struct node *self = ctx;
    uint64_t now = loop_monotonic_ns();
    if (self->core != NULL) { node_core_on_time(self->core); }
    if (self->log_job.blocked && now >= self->log_job.retry_ns) {
        log_start(self, self->log_job.group);
    }
    node__flush_on_time(self, now);
    node__sweep_on_time(self, now);
    node__repair_on_time(self, now);
    node__mark_on_time(self);
    node__versions_on_time(self);
    node__migration_on_time(self, now);
    node__support_on_time(self, now);
    node__join_on_time(self, now);
    node__peers_on_time(self, now);
    if (now >= self->housekeeping_due_ns) {
        self->housekeeping_due_ns = now + NODE_HOUSEKEEPING_NS;
    }
}

// Also of a node that could not be opened as a whole: what is missing then is what failed.
static void on_stop(void *ctx) {
    struct node *self = ctx;
    if (self->core != NULL) {
        replica_table_resign(node_core_table(self->core), false);
        node_core_turn(self->core);
    }
    if (self->transport != NULL) { transport_turn(self->transport); }
    self->stopping = true;
    if (self->reads.pool != NULL) { pool_stop(self->reads.pool); }
    if (self->log_writer != NULL) { worker_stop(self->log_writer); }
    if (self->segments.preparer != NULL) { worker_stop(self->segments.preparer); }
    if (self->data_store != NULL) { rocksdb_engine_stop_compacting(self->data_store); }
    if (self->store_writer != NULL) { worker_stop(self->store_writer); }
    if (self->flusher != NULL) { worker_stop(self->flusher); }
    if (self->metadata_writer != NULL) { worker_stop(self->metadata_writer); }
    if (self->sweeper != NULL) { worker_stop(self->sweeper); }
    if (self->repair.worker != NULL) { worker_stop(self->repair.worker); }
    if (self->transport != NULL) { transport_close(self->transport); }
}

static void on_message(void *ctx, struct node_id from, enum peer_message_type type,
                       struct bytes *owner, struct slice body) {
    struct node *self = ctx;
    if (self->core == NULL) { return; }
    loop_note_work(self->loop);
    enum status st = type == PEER_ADDRESSES
                         ? node__on_addresses(self, from, body)
                         : node_core_on_message(self->core, from, type, owner, body);
    if (st != STATUS_OK) {
        LOG_WARN("node.message.refused", LOG_U64("from", from.v), LOG_U64("type", type));
    }
}

// --- identity and core

static void on_catalog_changed(void *ctx) {
    struct node *self = ctx;
    const struct catalog *catalog = node_core_catalog(self->core);
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (node_id_equal(node->id, self->self.id) || node__is_removed(self, node->id)) {
            continue;
        }
        enum status st = transport_set_peer(self->transport, node->id, node->peer_address);
        if (st == STATUS_OK) {
            st = transport_set_peer_incarnation(self->transport, node->id, node->incarnation);
            transport_set_peer_certificate(self->transport, node->id, node->certificate);
        }
        if (st != STATUS_OK) {
            LOG_WARN("node.peer.address", LOG_U64("node", node->id.v), LOG_STATUS("status", st));
        }
    }
    node__revoked_follow(self);
    self->peers.is_pruned = false;
    if (self->options.catalog_changed != NULL) { self->options.catalog_changed(self->options.ctx); }
}

static void set_members(struct node *self) {
    struct transport_identity identity = {
        .cluster = self->cluster.cluster,
        .node = self->cluster.self,
        .boot = identity_boot(self->identity),
        .incarnation = self->self.incarnation,
    };
    transport_set_version_min(self->transport, identity_needed_version(self->identity));
    transport_set_identity(self->transport, &identity);
    for (uint32_t i = 0; i < self->cluster.member_count; i++) {
        const struct join_member *member = &self->cluster.members[i];
        if (node_id_equal(member->id, self->cluster.self) || node__is_removed(self, member->id)) {
            continue;
        }
        enum status st = transport_set_peer(self->transport, member->id, member->peer_address);
        if (st != STATUS_OK) {
            LOG_WARN("node.peer.address", LOG_U64("node", member->id.v), LOG_STATUS("status", st));
        }
    }
}

enum status node__start_core(struct node *self, struct err *err) {
    self->self.id = self->cluster.self;
    set_members(self);
    node__peers_load(self);
    struct node_core_config config;
    node_core_config_defaults(&config);
    config.self = self->self;
    config.boot = identity_boot(self->identity);
    config.member_count = self->cluster.member_count;
    for (uint32_t i = 0; i < config.member_count; i++) {
        config.members[i] = self->cluster.members[i].id;
    }
    config.founded_version = self->cluster.founded_version;
    config.cluster_version = self->cluster.version;
    config.spoken_version = node_spoken_version(self);
    config.needed_version = identity_needed_version(self->identity);
    config.support_record_ns = identity_support_ns(self->identity);
    config.rebuild = self->cluster.rebuild;
    config.env = &self->machine;
    config.trace_events = NODE_TRACE_EVENTS;
    node_memory_configure(&config, self->options.memory_mb);
    config.commit_size_max = self->options.commit_size_max;
    if (self->options.log_size != 0) { config.budgets.log_size = self->options.log_size; }
    config.clock_floor = self->mark.mark;
    if (hlc_before(hlc_from_wall(env_wall_us(&self->machine)), self->mark.mark)) {
        LOG_WARN("node.clock.behind", LOG_U64("mark_us", hlc_wall_us(self->mark.mark)));
    }
    config.jobs = pool_jobs(self->reads.pool);
    config.read_offload_min = self->options.cache_threads > 0 ? self->options.read_offload_min : 0;
    config.data = self->data_engine;
    config.log = self->log;
    config.log_engine = self->log_engine;
    if (self->options.support_duration_ms != 0) {
        config.support_duration_ns = self->options.support_duration_ms * 1000000;
        config.support_interval_ns = config.support_duration_ns / 10;
    }
    if (self->options.election_ms_min != 0) {
        config.election_ns_min = self->options.election_ms_min * 1000000;
    }
    if (self->options.clock_lead_ms_max != 0) {
        config.clock_lead_us_max = self->options.clock_lead_ms_max * 1000;
    }
    if (self->options.clock_doubt_us != 0) { config.clock_doubt_us = self->options.clock_doubt_us; }
    if (self->options.shard_bytes_max != 0) {
        config.shard_pending_size_max = self->options.shard_bytes_max;
        config.budgets.proposals_size =
            max_u64(config.budgets.proposals_size, self->options.shard_bytes_max);
    }
    if (self->options.calls_max != 0) { config.calls_max = self->options.calls_max; }
    config.disk = self->options.disk;
    config.admission = self->options.admission;
    config.catalog_changed = on_catalog_changed;
    config.ctx = self;
    enum status st = node_core_create(&config, &self->core, err);
    if (st != STATUS_OK) { return st; }
    node_corruption_set_rebuilding(self->core, self->repair.has_quarantine);
    if (self->keyring != NULL) { node_core_set_encrypted(self->core); }
    LOG_INFO("node.core.started", LOG_U64("node", self->self.id.v), LOG_U64("boot", config.boot));
    node__tell_started(self);
    if (self->options.ready != NULL) { self->options.ready(self->options.ctx); }
    schedule(self);
    return STATUS_OK;
}

// --- opening

static void copy_text(char *out, size_t size, const char *text) {
    (void)snprintf(out, size, "%s", text == NULL ? "" : text);
}

static void describe_self(struct node *self) {
    const struct node_options *options = &self->options;
    self->self.incarnation = identity_incarnation(self->identity);
    copy_text(self->self.peer_address, sizeof(self->self.peer_address),
              transport_address(self->transport));
    copy_text(self->self.region, sizeof(self->self.region), options->region);
    copy_text(self->self.zone, sizeof(self->self.zone), options->zone);
    copy_text(self->self.host, sizeof(self->self.host), options->host);
    copy_text(self->self.certificate, sizeof(self->self.certificate),
              options->tls != NULL ? tls_keeper_name(options->tls)->name : NULL);
    self->self.latitude_microdegrees = options->latitude_microdegrees;
    self->self.longitude_microdegrees = options->longitude_microdegrees;
    self->self.state = CATALOG_NODE_LIVE;
}

bool node_stored_cluster(const struct node *self, struct join_cluster *out) {
    return identity_cluster(self->identity, out);
}

static bool is_founded(const struct node *self) {
    struct join_cluster cluster;
    return node_stored_cluster(self, &cluster);
}

static uint64_t buffer_size(uint64_t configured) {
    return configured != 0 ? configured : NODE_DEFAULT_WRITE_BUFFER;
}

static enum status open_data(struct node *self, struct err *err) {
    char path[NODE_PATH_SIZE_MAX + 8];
    (void)snprintf(path, sizeof(path), "%s/data", self->data_dir);
    struct rocksdb_engine_options options = {
        .use = ROCKSDB_ENGINE_DATA,
        .path = path,
        // A member of a cluster had a store once: a new empty one would forget acknowledged writes.
        .create_if_missing = !is_founded(self),
        .cache_size = self->options.cache_size != 0 ? self->options.cache_size : NODE_DEFAULT_CACHE,
        .write_buffer_size = buffer_size(self->options.write_buffer_size),
        .compactions_max = self->options.compaction_threads,
        .ballast = self->space.data,
        .cipher = node__cipher(self),
    };
    return node__data_open(self, &options, err);
}

static enum status open_stores(struct node *self, struct err *err) {
    enum status st = open_data(self, err);
    if (st == STATUS_OK && self->options.rebuilds_log) { st = node__log_rebuild(self, err); }
    if (st == STATUS_OK) {
        st = node__log_open(self, buffer_size(self->options.log_write_buffer_size), err);
    }
    if (st != STATUS_OK) { return st; }
    struct raftlog_config config = {
        .engine = self->log_engine,
        .writer = {self, log_start},
        .durable = log_durable,
        .durable_ctx = self,
    };
    st = raftlog_open(&config, &self->log, err);
    if (st == STATUS_OK && self->repair.is_due) { st = open_data(self, err); }
    if (st != STATUS_OK) { return st; }
    st = node__buffer_open(self, buffer_size(self->options.write_buffer_size), err);
    return st == STATUS_OK && self->options.rebuilds_log ? node__log_rebuild(self, err) : st;
}

static enum status open_threads(struct node *self, struct err *err) {
    struct loop_config loop = {.name = "shard", .hooks = {self, on_turn, on_time, on_stop}};
    enum status st = loop_create(&loop, &self->loop, err);
    if (st != STATUS_OK) { return st; }
    struct worker_config writer = {.name = "logwriter", .jobs_max = 4};
    st = worker_create(&writer, &self->log_writer, err);
    if (st != STATUS_OK) { return st; }
    struct worker_config flusher = {.name = "flusher", .jobs_max = 1};
    st = worker_create(&flusher, &self->flusher, err);
    if (st != STATUS_OK) { return st; }
    struct worker_config metadata = {.name = "metadata", .jobs_max = 8};
    st = worker_create(&metadata, &self->metadata_writer, err);
    if (st != STATUS_OK) { return st; }
    st = node__reads_open(self, err);
    if (st != STATUS_OK) { return st; }
    struct worker_config repair = {.name = "repair", .jobs_max = 1};
    st = worker_create(&repair, &self->repair.worker, err);
    if (st != STATUS_OK) { return st; }
    struct worker_config sweeper = {.name = "sweeper", .jobs_max = 1 + NODE_REWRITES_MAX};
    return worker_create(&sweeper, &self->sweeper, err);
}

static enum status open_transport(struct node *self, struct err *err) {
    const char *advertised = self->options.peer_advertise;
    const enum status st = identity_bind(
        self->identity, advertised != NULL ? advertised : self->options.peer_listen, err);
    if (st != STATUS_OK) { return st; }
    struct transport_config config = {
        .loop = self->loop,
        .identity = {.boot = identity_boot(self->identity),
                     .incarnation = identity_incarnation(self->identity)},
        .handlers = {.ctx = self,
                     .on_message = on_message,
                     .on_join = node__on_join,
                     .on_closed = node__on_join_closed,
                     .on_peer = node__on_peer,
                     .on_address = node__on_address,
                     .on_refused = node__on_refused,
                     .is_removed = node__is_removed},
        .listen_address = self->options.peer_listen,
        .advertise_address = self->options.peer_advertise,
        .insecure = self->options.insecure,
        .tls = self->options.tls,
        .plain_peers = self->options.plain_peers,
        .spoken_version = node_spoken_version(self),
        .wall_us = certificate_time,
        .all_queues_bytes_max = memory_share(MEMORY_PEERS, self->options.memory_mb),
    };
    return transport_create(&config, &self->transport, err);
}

static enum status open_directory(struct node *self, struct err *err) {
    if (self->options.key_file != NULL) { return node__open_encrypted(self, err); }
    enum status st = STATUS_OK;
    do {
        st = identity_open(self->data_dir, &self->identity, err);
    } while (node__make_space(self, st));
    return st;
}

enum status node_create(const struct node_options *options, struct node **out_node,
                        struct err *err) {
    struct node *self = mem_alloc(sizeof(*self));
    self->options = *options;
    copy_text(self->data_dir, sizeof(self->data_dir), options->data_dir);
    self->started_ns = loop_monotonic_ns();
    self->env =
        (struct env){self,          env_monotonic,          env_wall,         env_bits,
                     env_send_peer, &self->cluster.version, env_crowded_peer, env_queue_peer};
    self->machine = self->env;
    self->machine.wall_us = machine_wall;
    self->mark.fd = -1;
    buf_init(&self->peers.job.bytes, NODE_PEERS_SIZE_MAX);
    node__space_init(self);
    enum status st = open_directory(self, err);
    if (st == STATUS_OK) {
        st = identity_check_version(self->identity, node_spoken_version(self), err);
    }
    if (st == STATUS_OK && options->locked != NULL) {
        options->locked(options->ctx, self->data_dir);
    }
    if (st == STATUS_OK) { st = node_mark_open(&self->mark, self->data_dir, err); }
    log_stamp_above(self->mark.mark.v);
    if (self->mark.damaged) { LOG_WARN("node.clock.mark_damaged"); }
    if (st == STATUS_OK) { st = open_threads(self, err); }
    if (st == STATUS_OK) {
        st = open_stores(self, err);
        if (st == STATUS_CORRUPT) {
            LOG_ERROR("node.store.refused", LOG_STR("what_to_do", "see docs/how-to/corruption.md"));
        }
    }
    if (st == STATUS_OK) { st = open_transport(self, err); }
    if (st != STATUS_OK) {
        self->options.turn = NULL;  // its owner has no node
        node_stop(self);
        node_destroy(self);
        return st;
    }
    describe_self(self);
    node__revoked_load(self);
    *out_node = self;
    return STATUS_OK;
}

void node_set_rpc_address(struct node *self, const char *address) {
    copy_text(self->self.rpc_address, sizeof(self->self.rpc_address), address);
}

void node_set_service_address(struct node *self, uint32_t service, const char *address) {
    ASSERT(service < CATALOG_SERVICES_MAX);
    copy_text(self->self.services[service], sizeof(self->self.services[service]), address);
}

static void doubt_address(const struct node *self, const char *setting, const char *address) {
    const char *why = node_address_doubt(address, self->options.join, self->options.join_count);
    if (why == NULL) { return; }
    LOG_WARN("node.address.doubtful", LOG_STR("address", address), LOG_STR("why", why),
             LOG_STR("set", setting));
}

enum status node_start(struct node *self, struct err *err) {
    doubt_address(self, "advertise.peer", self->self.peer_address);
    doubt_address(self, "advertise.rpc", self->self.rpc_address);
    enum status st = STATUS_OK;
    if (identity_cluster(self->identity, &self->cluster)) {
        st = node__start_core(self, err);
    } else if (self->options.alone) {
        node__consent_ask(self);  // it is connected to nobody yet
        st = node_init_cluster(self, 1, err);
    }
    if (st != STATUS_OK) { return st; }
    if (self->core != NULL) {  // the stored catalog may be ahead of the file
        node__revoked_save_begin(self);
        node__revoked_save(self);
        (void)node__revoked_save_done(self);
    }
    schedule(self);
    st = loop_start(self->loop, err);
    self->loop_started = st == STATUS_OK;
    return st;
}

void node_stop(struct node *self) {
    if (self->loop == NULL || self->stopping) { return; }
    loop_stop(self->loop);
    if (self->loop_started) {
        loop_join(self->loop);
        self->loop_started = false;
    } else {
        // It never ran. Sockets and threads are given back in its turns, and tasks that were posted
        // belong to a caller that waits for their answers.
        loop_run(self->loop);
        log_follow_hlc(NULL, NULL);
    }
}

void node_destroy(struct node *self) {
    ASSERT(self->loop == NULL || self->stopping);
    node__sweep_end(self);
    if (self->core != NULL) {
        (void)node_core_store_catalog(self->core);  // closing the store flushes it
        node__log_finish(self);
        node_core_destroy(self->core);
    }
    node__jobs_destroy(self->jobs);
    pool_destroy(self->reads.pool);
    if (self->log != NULL) { raftlog_destroy(self->log); }
    worker_destroy(self->log_writer);
    worker_destroy(self->store_writer);
    worker_destroy(self->flusher);
    worker_destroy(self->metadata_writer);
    worker_destroy(self->sweeper);
    node__rewrites_destroy(self);
    worker_destroy(self->repair.worker);
    transport_destroy(self->transport);
    loop_destroy(self->loop);
    if (self->data_engine != NULL) { engine_close(self->data_engine); }
    if (self->data_store != NULL) { engine_close(self->data_store); }
    node__log_close(self);
    node__space_deinit(self);
    for (uint32_t i = 0; i < self->joiner_count; i++) {
        buf_deinit(&self->joiners[i].payload);
    }
    buf_deinit(&self->peers.job.bytes);
    bytes_unref(self->revoked.unsaved);
    bytes_unref(self->revoked.saving);
    node_mark_close(&self->mark);
    keyring_close(self->keyring);
    if (self->identity != NULL) { identity_close(self->identity); }
    mem_free(self);
}

struct loop *node_loop(struct node *self) {
    return self->loop;
}
const struct env *node_env(const struct node *self) {
    return &self->env;
}
void node_set_dev_clock(struct node *self, int64_t offset_ms) {
    self->dev_clock_ms = offset_ms;
    log_shift_clock(offset_ms * 1000);
}
int64_t node_dev_clock(const struct node *self) {
    return self->dev_clock_ms;
}
struct node_core *node_core_get(struct node *self) {
    return self->core;
}
struct transport *node_transport(struct node *self) {
    return self->transport;
}
uint32_t node_spoken_version(const struct node *self) {
    return self->options.spoken_version != 0 ? self->options.spoken_version : CLUSTER_VERSION_MAX;
}
const struct catalog_node *node_self(const struct node *self) {
    return &self->self;
}
const struct join_cluster *node_cluster(const struct node *self) {
    return &self->cluster;
}
uint64_t node_uptime_ms(const struct node *self) {
    return (loop_monotonic_ns() - self->started_ns) / 1000000;
}
