// SPDX-License-Identifier: Apache-2.0
// The leader of a record keyspace's first shard advances its lease clock, and revokes the leases
// that are due. Leadership only avoids duplicate work: any number of keepers would be safe.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/replica/replica_table.h"

#define ROUND_NS       (1000 * ETCD_MS)
#define FIRST_ROUND_NS (125 * ETCD_MS)  // so that even a short-lived keeper advances the clock
#define REFRESH_NS     (250 * ETCD_MS)
#define PAGE_NS_MAX    (128 * ETCD_ATTEMPT_NS)
enum { EXPIRIES_MAX = 32, SLOW_EXPIRIES_MAX = 16, QUEUE_PAGE_ROWS = 128 };
_Static_assert(ROUND_NS < ETCD_LEASE_LEAD_MS * ETCD_MS, "a healthy clock never pauses");

struct expiry {
    struct etcd_revocation revocation;  // first
    struct expiry *prev;
    struct expiry *next;
};

// The work for one keyspace.
struct duty {
    struct duty *next;
    struct etcd *etcd;
    struct etcd_pruner *pruner;
    struct etcd_repair *repair;
    // The lease clock showed `base_ns` at the monotonic time `based_at_ns`.
    uint64_t base_ns;
    uint64_t based_at_ns;
    uint64_t limit_ns;  // where it pauses; 0 before the first read
    // A round reads the stored clock and the head of the queue, and stores the clock.
    struct etcd_op round;
    struct timer round_timer;
    uint64_t interval_ns;
    uint64_t next_round_ns;
    int64_t stored_ms;  // as read, and then as written
    // A sweep walks the queue up to the clock. It passes over leases that cannot be revoked now.
    struct etcd_op sweep;
    struct timer sweep_timer;
    struct bytes *resume;
    enum { SWEEP_IDLE, SWEEP_READING, SWEEP_HAS_ROWS } sweep_state;
    struct expiry *expiries;
    uint32_t expiry_count;
    struct etcd_stalls stalls;
};

struct etcd_keeper {
    struct timer timer;
    struct duty *duties;
};

// --- The lease clock ---

static uint64_t clock_ns(const struct duty *self, uint64_t now_ns) {
    const uint64_t running_ns = self->base_ns + (now_ns - self->based_at_ns);
    return min_u64(running_ns, self->limit_ns);
}

static int64_t clock_ms(const struct duty *self) {
    return (int64_t)(clock_ns(self, etcd_now(self->etcd)) / ETCD_MS);
}

// The stored value is published, so every later renewal will read at least that.
static void clock_adopt_stored(struct duty *self) {
    const uint64_t now_ns = etcd_now(self->etcd);
    const uint64_t stored_ns = (uint64_t)self->stored_ms * ETCD_MS;
    self->base_ns = max_u64(clock_ns(self, now_ns), stored_ns);
    self->based_at_ns = now_ns;
    self->limit_ns = stored_ns + ETCD_LEASE_LEAD_MS * ETCD_MS;
}

// --- Sweeps ---

static void sweep_rows(struct duty *self);
static void sweep_page(struct duty *self);

static void sweep_at(struct duty *self, int64_t deadline_ms) {
    const uint64_t now_ms = (uint64_t)clock_ms(self);
    if ((uint64_t)deadline_ms > now_ms + ETCD_LEASE_LEAD_MS) { return; }
    const uint64_t wait_ns = (max_u64((uint64_t)deadline_ms, now_ms) - now_ms) * ETCD_MS;
    timer_by(self->etcd->config.timers, &self->sweep_timer, etcd_now(self->etcd) + wait_ns);
}

static void sweep_end(struct duty *self) {
    etcd_op_deinit(&self->sweep);
    bytes_unref(self->resume);
    self->resume = NULL;
    self->sweep_state = SWEEP_IDLE;
}

static void expiry_destroy(struct duty *self, struct expiry *expiry) {
    DL_DELETE(self->expiries, expiry);
    self->expiry_count--;
    etcd__index_reset(&expiry->revocation.page);
    mem_free(expiry);
}

// Over slow links, a page may never fit in the usual time. A smaller page would fit, but then any
// outage could spread a lease's deletes over several revisions.
static bool gets_more_time(const struct duty *self, const struct etcd_revocation *revocation) {
    const struct etcd_op *op = &revocation->page.op;
    // An op can give up shortly before its deadline.
    const bool is_late = etcd_now(self->etcd) + revocation->page_ns / 4 >= op->deadline_ns;
    if (op->status == STATUS_OK || !is_late) { return false; }
    uint32_t others = 0;
    for (const struct expiry *it = self->expiries; it != NULL; it = it->next) {
        others += &it->revocation != revocation && it->revocation.page_ns > ETCD_ATTEMPT_NS;
    }
    return others < SLOW_EXPIRIES_MAX && revocation->page_ns < PAGE_NS_MAX;
}

static void on_expired(struct etcd_op *op) {
    struct duty *self = op->ctx;
    struct etcd_revocation *revocation = (struct etcd_revocation *)op;
    if (gets_more_time(self, revocation)) {
        revocation->page_ns *= 2;
        etcd__revoke(revocation, on_expired);
        return;
    }
    expiry_destroy(self, (struct expiry *)op);
    if (self->sweep_state == SWEEP_HAS_ROWS) { sweep_rows(self); }
}

static void expire(struct duty *self, int64_t id) {
    ASSERT(self->expiry_count < EXPIRIES_MAX);
    for (const struct expiry *it = self->expiries; it != NULL; it = it->next) {
        if (it->revocation.lease.id == id) { return; }
    }
    struct expiry *expiry = mem_alloc(sizeof(*expiry));
    expiry->revocation = (struct etcd_revocation){
        .lease.id = id, .due_ms = clock_ms(self), .page_ns = ETCD_ATTEMPT_NS};
    etcd__system_op_init(&expiry->revocation.page.op, self->etcd, self->sweep.keyspace, self);
    expiry->revocation.page.stalls = &self->stalls;
    DL_APPEND(self->expiries, expiry);
    self->expiry_count++;
    etcd__revoke(&expiry->revocation, on_expired);
}

static void sweep_rows(struct duty *self) {
    struct etcd_row row;
    while (self->expiry_count < EXPIRIES_MAX && etcd_op_next_row(&self->sweep, &row)) {
        const struct etcd_lease lease = etcd_lease_of_queue_key(row.key);
        if (lease.deadline_ms > clock_ms(self)) {
            sweep_end(self);
            if ((uint64_t)lease.deadline_ms <= self->limit_ns / ETCD_MS) {
                sweep_at(self, lease.deadline_ms);
            }
            return;
        }
        expire(self, lease.id);
    }
    if (self->expiry_count == EXPIRIES_MAX) { return; }
    if (self->resume != NULL) {
        sweep_page(self);
    } else {
        sweep_end(self);
    }
}

static void on_sweep_page(struct etcd_op *op) {
    struct duty *self = op->ctx;
    if (op->status != STATUS_OK) {
        sweep_end(self);
        return;
    }
    bytes_unref(self->resume);
    self->resume = op->more ? bytes_copy(op->resume) : NULL;
    self->sweep_state = SWEEP_HAS_ROWS;
    sweep_rows(self);
}

static void on_sweep_floor(struct etcd_op *op) {
    struct duty *self = op->ctx;
    if (op->status != STATUS_OK) {
        sweep_end(self);
        return;
    }
    etcd__reserved_scan(op, ETCD_KEY_QUEUE, bytes_slice(self->resume), QUEUE_PAGE_ROWS,
                        on_sweep_page);
}

static void sweep_page(struct duty *self) {
    self->sweep_state = SWEEP_READING;
    self->sweep.deadline_ns = etcd_now(self->etcd) + ETCD_ATTEMPT_NS;
    etcd_op_floor(&self->sweep, on_sweep_floor);
}

static void on_sweep_timer(void *ctx) {
    struct duty *self = ctx;
    if (self->sweep_state == SWEEP_IDLE) { sweep_page(self); }
}

// --- Rounds ---

static void round_end(struct duty *self) {
    etcd_op_deinit(&self->round);
    timer_by(self->etcd->config.timers, &self->round_timer, self->next_round_ns);
}

static void on_clock_written(struct etcd_op *op) {
    if (op->status == STATUS_OK) { clock_adopt_stored(op->ctx); }
    round_end(op->ctx);
}

static void on_queue_head(struct etcd_op *op) {
    struct duty *self = op->ctx;
    if (op->status != STATUS_OK || (op->count == 0 && !op->more)) {
        round_end(self);
        return;
    }
    struct etcd_row row;
    sweep_at(self, etcd_op_next_row(op, &row) ? etcd_lease_of_queue_key(row.key).deadline_ms : 0);
    self->stored_ms = clock_ms(self);
    uint8_t key[ETCD_RESERVED_KEY_SIZE];
    uint8_t value[ETCD_NUMBER_SIZE];
    const struct command_span read = {.start =
                                          etcd_reserved_key(op->keyspace, ETCD_KEY_CLOCK, key)};
    const struct command_mutation put = {COMMAND_PUT, read.start,
                                         .value = etcd_number_encode(self->stored_ms, value)};
    struct command_commit commit = {.snapshot = op->ts,
                                    .read_count = 1,
                                    .reads = &read,
                                    .mutation_count = 1,
                                    .mutations = &put};
    etcd_op_commit(op, &commit, on_clock_written);
}

static void on_clock_read(struct etcd_op *op) {
    struct duty *self = op->ctx;
    if (op->status != STATUS_OK) {
        round_end(self);
        return;
    }
    self->stored_ms = etcd__leases_take(op, NULL, 0);
    clock_adopt_stored(self);
    etcd__reserved_scan(op, ETCD_KEY_QUEUE, SLICE_EMPTY, 1, on_queue_head);
}

static void on_round_floor(struct etcd_op *op) {
    if (op->status != STATUS_OK) {
        round_end(op->ctx);
        return;
    }
    etcd__leases_read(op, NULL, 0, on_clock_read);
}

static void on_round_timer(void *ctx) {
    struct duty *self = ctx;
    const uint64_t now_ns = etcd_now(self->etcd);
    self->next_round_ns = now_ns + self->interval_ns;
    self->interval_ns = min_u64(2 * self->interval_ns, ROUND_NS);
    self->round.deadline_ns = now_ns + ETCD_ATTEMPT_NS;
    etcd_op_floor(&self->round, on_round_floor);
}

// --- Keyspaces ---

static struct duty *duty_create(struct etcd *etcd, uint32_t keyspace) {
    struct duty *self = mem_alloc(sizeof(*self));
    self->etcd = etcd;
    self->pruner = etcd__pruner_create(etcd, keyspace);
    self->repair = etcd__repair_create(etcd, keyspace);
    etcd__system_op_init(&self->round, etcd, keyspace, self);
    etcd__system_op_init(&self->sweep, etcd, keyspace, self);
    self->round.is_required = self->sweep.is_required = true;
    self->round_timer = (struct timer){.fire = on_round_timer, .ctx = self};
    self->sweep_timer = (struct timer){.fire = on_sweep_timer, .ctx = self};
    self->interval_ns = FIRST_ROUND_NS;
    on_round_timer(self);
    return self;
}

static void duties_destroy(struct duty *first) {
    while (first != NULL) {
        struct duty *self = first;
        first = self->next;
        while (self->expiries != NULL) {
            expiry_destroy(self, self->expiries);
        }
        sweep_end(self);
        etcd_op_deinit(&self->round);
        timer_stop(self->etcd->config.timers, &self->round_timer);
        timer_stop(self->etcd->config.timers, &self->sweep_timer);
        etcd__pruner_destroy(self->pruner);
        etcd__repair_destroy(self->repair);
        mem_free(self);
    }
}

// Returns the first shard of the next record keyspace, or NULL.
static const struct shard_descriptor *first_shard_from(struct etcd *etcd, uint32_t keyspace) {
    uint8_t key[SHARD_KEYSPACE_PREFIX_SIZE];
    const struct shard_descriptor *shard =
        shard_map_at_or_after(etcd->config.map, shard_full_key(keyspace, SLICE_EMPTY, key));
    return shard != NULL && shard_key_has_record(bytes_slice(shard->start)) ? shard : NULL;
}

static bool is_keeper(const struct etcd_config *config, struct shard_id first, uint32_t keyspace) {
    const struct replica *replica = replica_table_find(config->table, first);
    return replica != NULL && replica_is_leader(replica) &&
           (config->is_in_use == NULL || config->is_in_use(config->ctx, keyspace));
}

static struct duty *duty_take(struct duty **list, uint32_t keyspace) {
    while (*list != NULL && (*list)->round.keyspace != keyspace) {
        list = &(*list)->next;
    }
    struct duty *found = *list;
    if (found != NULL) { *list = found->next; }
    return found;
}

static void refresh_duties(void *ctx) {
    struct etcd *etcd = ctx;
    struct etcd_keeper *self = etcd->keeper;
    struct duty *former = self->duties;
    struct duty **tail = &self->duties;
    const struct shard_descriptor *shard = first_shard_from(etcd, SHARD_RECORD_TAG << 24);
    timer_by(etcd->config.timers, &self->timer,
             etcd_now(etcd) + (shard != NULL ? REFRESH_NS : ROUND_NS));
    while (shard != NULL) {
        const uint32_t keyspace = shard_keyspace_of(bytes_slice(shard->start));
        if (is_keeper(&etcd->config, shard->id, keyspace)) {
            struct duty *duty = duty_take(&former, keyspace);
            *tail = duty != NULL ? duty : duty_create(etcd, keyspace);
            tail = &(*tail)->next;
        }
        shard = first_shard_from(etcd, keyspace + 1);
    }
    *tail = NULL;
    duties_destroy(former);
}

bool etcd__is_keeper(const struct etcd *etcd, uint32_t keyspace) {
    const struct duty *duty;
    LL_SEARCH_SCALAR(etcd->keeper->duties, duty, round.keyspace, keyspace);
    return duty != NULL;
}

void etcd__keeper_create(struct etcd *etcd) {
    etcd->keeper = mem_alloc(sizeof(*etcd->keeper));
    etcd->keeper->timer = (struct timer){.fire = refresh_duties, .ctx = etcd};
    timer_by(etcd->config.timers, &etcd->keeper->timer, etcd_now(etcd) + REFRESH_NS);
}

void etcd__keeper_destroy(struct etcd *etcd) {
    timer_stop(etcd->config.timers, &etcd->keeper->timer);
    duties_destroy(etcd->keeper->duties);
    mem_free(etcd->keeper);
}
