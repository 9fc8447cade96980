// SPDX-License-Identifier: Apache-2.0
// Consumers come and go, and their copies reach the receiver late, also after they have gone. The
// receiver refuses, puts off and stays silent, and says `done` to all below its last position: so
// an effect that overtakes another one loses it. The payload is the number of the mail.
#include "tests/sim/clients_deliveries.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "tests/lib/receiver.h"
#include "tests/sim/world.h"
#include "txn/outbox/outbox.h"

enum { TOPIC = 3, VALUE_SIZE = 32, MS = 1000000, POISON_EVERY = 5, REFUSALS_MAX = 2 };
enum { DELIVERIES_MAX = 3, MAILS_BEFORE_DELETION = 40 };
enum { STEP_LIMIT = TOPIC + 1, STEP_CREATE_DOOMED, STEP_DELETE };  // of the keeper

static struct sim_mail *mail_of(struct sim_world *world, const struct command_outbox_row *row) {
    struct sim_mail *mail = &world->deliveries.mails[row->emit.payload.data[0]];
    ASSERT(txn_id_equal(mail->txn, row->txn) && row->emit.ordinal == 0);
    return mail;
}

static struct command_act act_on(const struct sim_world *world, const struct sim_copy *copy,
                                 enum command_act_kind kind, uint8_t key[SIM_KEY_SIZE]) {
    return (struct command_act){
        kind,
        .effect = {sim_load_key(world, copy->mail->shard, 'M', copy->mail->key, key), TOPIC,
                   copy->position},
        .delivery.tries = copy->tries};
}

static bool may_be_dead(const struct sim_mail *mail) {
    return mail->refusals > 0 || mail->deliveries >= DELIVERIES_MAX;
}

// --- Producers and the keeper ---

static bool ask_emit(struct sim_actor *actor) {
    struct sim_world *world = actor->call.world;
    if (world->deliveries.count == SIM_MAILS_MAX) { return false; }
    const uint8_t number = (uint8_t)world->deliveries.count++;
    struct sim_mail *mail = &world->deliveries.mails[number];
    mail->txn = sim_actor_id(actor);
    mail->put_shard = (uint32_t)prng_below(&actor->prng, world->plan.shard_count);
    mail->shard = (uint32_t)prng_below(&actor->prng, world->plan.shard_count);
    mail->key = (uint16_t)prng_below(&actor->prng, SIM_MAIL_KEYS);
    uint8_t keys[2][SIM_KEY_SIZE];
    struct buf value;
    struct codec_writer w;
    buf_init(&value, VALUE_SIZE);
    codec_writer_init(&w, &value);
    mail->doomed = world->deliveries.keeper_step >= STEP_DELETE && prng_chance(&actor->prng, 1, 6);
    mail->round = world->deliveries.deletions.target;
    const uint32_t topic = mail->doomed ? world->deliveries.deletions.topics[mail->round] : TOPIC;
    command_emit_encode(&w, &(struct command_emit){.topic = topic, .payload = {&number, 1}});
    const struct command_mutation mutations[] = {
        {COMMAND_PUT, sim_load_key(world, mail->put_shard, 'O', number, keys[0]),
         .value = SLICE_EMPTY},
        {COMMAND_EMIT, sim_load_key(world, mail->shard, 'M', mail->key, keys[1]),
         .value = buf_slice(&value)}};
    sim_call_set_commit(&actor->call, &(struct command_commit){mail->txn, .mutation_count = 2,
                                                               .mutations = mutations});
    buf_deinit(&value);
    return true;
}

static bool ask_keeper(struct sim_actor *actor) {
    struct sim_world *world = actor->call.world;
    struct sim_deliveries *load = &world->deliveries;
    uint8_t keys[2][SIM_KEY_SIZE];
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_CATALOG, SLICE_EMPTY);
    if (load->keeper_step < TOPIC) {
        const uint8_t name = (uint8_t)('0' + load->keeper_step);
        catalog_create_topic_encode(&w,
                                    &(struct catalog_create_topic){world->keyspace, {&name, 1}});
    } else if (load->keeper_step == TOPIC) {
        catalog_alter_topic_encode(
            &w, &(struct catalog_alter_topic){world->keyspace,
                                              TOPIC,
                                              UINT8_MAX,
                                              {false, REFUSALS_MAX, 700, .bytes_max = UINT32_MAX}});
    } else if (load->keeper_step == STEP_LIMIT) {
        struct catalog_alter_topic limit = {world->keyspace, TOPIC, CATALOG_SET_DELIVERIES_MAX,
                                            COMMAND_TOPIC_DEFAULT};
        limit.settings.deliveries_max = DELIVERIES_MAX;
        catalog_alter_topic_encode(&w, &limit);
    } else if (load->keeper_step == STEP_CREATE_DOOMED) {
        catalog_create_topic_encode(
            &w, &(struct catalog_create_topic){world->keyspace, SLICE_LITERAL("doomed")});
    } else if (load->keeper_step == STEP_DELETE &&
               (load->count >= MAILS_BEFORE_DELETION || world->clients_stop)) {
        catalog_delete_topic_encode(
            &w, &(struct catalog_delete_topic){world->keyspace, .topic = SIM_DOOMED_TOPIC});
    } else if (load->dead.mail != NULL) {
        const struct command_act act = act_on(world, &load->dead, COMMAND_BACK, keys[0]);
        w = sim_call_set(&actor->call, COMMAND_ACTS, act.effect.key);
        command_act_encode(&w, &act);
        load->dead.mail = NULL;
    } else {
        const struct sim_line line = {(uint32_t)prng_below(&actor->prng, world->plan.shard_count),
                                      .topic = TOPIC | COMMAND_TOPIC_DEAD};
        struct command_outbox request = sim_effects_request(world, line, keys);
        if (world->plan.split_every_ns != 0) {  // a page ends at the border of its shard
            request.from.key = sim_load_key(world, line.shard, 'M',
                                            (uint16_t)prng_below(&actor->prng, 3), keys[0]);
        }
        w = sim_call_set(&actor->call, COMMAND_OUTBOX, request.from.key);
        command_outbox_encode(&w, &request);
    }
    return true;
}

static bool has_record(const struct sim_node *node, struct command_effect effect, uint32_t mark) {
    ENGINE_MAY_BLOCK("a checker");
    uint8_t key[OUTBOX_KEY_SIZE_MAX];
    struct buf value;
    effect.topic |= mark;
    buf_init(&value, COMMAND_OUTBOX_PAGE_SIZE);
    const enum status st =
        engine_get(node->data, ENGINE_EFFECT, outbox_key_encode(&effect, key), &value);
    buf_deinit(&value);
    return st == STATUS_OK;
}

static void judge_dead(struct sim_world *world, struct shard_id shard,
                       const struct command_outbox_row *row) {
    const struct command_effect effect = {row->key, TOPIC, row->position};
    if (!may_be_dead(mail_of(world, row))) {
        sim_fail(world, "deliveries: one is dead without a refusal, and below the delivery limit");
    }
    for (const struct sim_node *it = world->nodes; it < world->nodes + world->plan.node_count;
         it++) {
        const struct replica *replica =
            it->up ? replica_table_find(node_core_table(it->core), shard) : NULL;
        if (replica != NULL && replica_is_leader(replica) && has_record(it, effect, 0) &&
            has_record(it, effect, COMMAND_TOPIC_DEAD)) {
            sim_fail(world, "deliveries: one is dead and waits");
        }
    }
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_deliveries *load = &actor->call.world->deliveries;
    if (result == NULL ||
        (result->status != STATUS_OK && result->status != STATUS_ALREADY_EXISTS)) {
        return;
    }
    struct codec_reader r;
    struct command_outbox_row row;
    codec_reader_init(&r, result->payload);
    if (actor->call.call.kind == COMMAND_CATALOG && load->keeper_step++ == STEP_DELETE) {
        sim_actor_start(&load->deletions.actor);
    }
    if (actor->call.call.kind == COMMAND_OUTBOX && command_outbox_next(&r, &row)) {
        load->dead =
            (struct sim_copy){.mail = mail_of(actor->call.world, &row), .position = row.position};
        judge_dead(actor->call.world, result->certificate.shard, &row);
    }
}

// --- The worker ---

static bool ask_worker(struct sim_actor *actor) {
    struct sim_world *world = actor->call.world;
    const struct sim_copy *copy = &world->deliveries.accepted;
    if (copy->mail == NULL) { return false; }
    uint8_t keys[2][SIM_KEY_SIZE];
    const struct command_act skip = act_on(world, copy, COMMAND_SKIP, keys[0]);
    if (prng_chance(&actor->prng, 1, 8)) {
        struct codec_writer w = sim_call_set(&actor->call, COMMAND_ACTS, skip.effect.key);
        command_act_encode(&w, &skip);
        return true;
    }
    struct buf value;
    buf_init(&value, VALUE_SIZE);
    struct codec_writer w = codec_rewrite(&value);
    command_consume_encode(&w, &(struct command_consume){TOPIC, copy->position});
    const struct command_mutation mutations[] = {
        {COMMAND_CONSUME, skip.effect.key, .value = buf_slice(&value)},
        {COMMAND_PUT, sim_load_key(world, copy->mail->put_shard, 'O', SIM_MAILS_MAX, keys[1]),
         .value = SLICE_EMPTY}};
    struct command_commit commit = {sim_actor_id(actor), .mutations = mutations};
    commit.mutation_count = (uint32_t)prng_between(&actor->prng, 1, 2);
    sim_call_set_commit(&actor->call, &commit);
    buf_deinit(&value);
    return true;
}

static void told_worker(struct sim_actor *actor, const struct router_result *result) {
    struct sim_copy *copy = &actor->call.world->deliveries.accepted;
    uint8_t key[SIM_KEY_SIZE];
    const struct command_act done = act_on(actor->call.world, copy, COMMAND_DONE, key);
    copy->mail = NULL;
    if (result == NULL || !sim_stream_is_open(&copy->consumer->stream)) { return; }
    subscription_answer(copy->consumer->subscription, &done);
    sim_node_touch(copy->consumer->stream.node);
}

// Returns whether the acknowledgment waits for the worker. Otherwise the two may race.
static bool offer_to_worker(struct sim_world *world, const struct sim_copy *copy) {
    struct sim_deliveries *load = &world->deliveries;
    if (world->clients_stop || load->accepted.mail != NULL ||
        !prng_chance(&load->worker.prng, copy->tries > 1 ? 3 : 1, 4)) {
        return false;
    }
    load->accepted = *copy;
    sim_actor_start(&load->worker);
    return prng_chance(&load->worker.prng, 3, 4);
}

// --- The receiver ---

static enum command_act_kind receive(struct sim_world *world, const struct sim_copy *copy) {
    struct sim_mail *mail = copy->mail;
    struct command_position *last = &world->deliveries.last[mail->shard][mail->key];
    struct prng *prng = &copy->consumer->stream.prng;
    const bool poison = (mail - world->deliveries.mails) % POISON_EVERY == 0;
    const bool busy = prng_chance(prng, 1, 5);
    mail->worked_by_id += receiver_by_id(&mail->seen_ns, world->now_ns) == RECEIVER_WORKED;
    const enum receiver_verdict verdict =
        receiver_by_position(last, copy->position, busy || (poison && !world->clients_stop));
    mail->worked += verdict == RECEIVER_WORKED;
    // A dead letter that is sent back may have been accepted as a late copy: only its id tells.
    if (mail->worked_by_id > 1 || (mail->worked > 1 && !may_be_dead(mail))) {
        sim_fail(world, "deliveries: one was accepted twice");
    }
    if (verdict != RECEIVER_FAILED) { return COMMAND_DONE; }
    if (busy) { return prng_chance(prng, 1, 2) ? COMMAND_LATER : COMMAND_WORKING; }
    mail->refusals++;
    return COMMAND_REFUSED;
}

static void travel(struct sim_world *world, struct sim_copy *copy) {
    struct prng *prng = &copy->consumer->stream.prng;
    const uint64_t most = !world->clients_stop && prng_chance(prng, 1, 8) ? 1500 * MS : 5 * MS;
    sim_world_put(world, &copy->event, world->now_ns + prng_between(prng, 1, most));
}

static void on_copy(struct sim_world *world, struct sim_event *event) {
    struct sim_copy *copy = (struct sim_copy *)event;
    struct sim_consumer *consumer = copy->consumer;
    uint8_t key[SIM_KEY_SIZE];
    struct command_act act = act_on(world, copy, receive(world, copy), key);
    if (act.kind == COMMAND_LATER) {
        act.later_ms = 300 * (uint32_t)prng_below(&consumer->stream.prng, 4);
    }
    SIM_NOTE(world, NULL, SIM_TRACE_PHASE, "mail, answer, position",
             copy->mail - world->deliveries.mails, act.kind, copy->position.commit.v);
    if (act.kind == COMMAND_WORKING) { travel(world, copy); }
    if (act.kind == COMMAND_DONE && offer_to_worker(world, copy)) { return; }
    if (!sim_stream_is_open(&consumer->stream)) { return; }
    if (act.kind == COMMAND_LATER && prng_chance(&consumer->stream.prng, 1, 3)) {
        act.kind = COMMAND_UNSTARTED;
    }
    subscription_answer(consumer->subscription, &act);
    if (prng_chance(&consumer->stream.prng, 1, 4)) {
        subscription_answer(consumer->subscription, &act);
    }
    sim_node_touch(consumer->stream.node);
}

// --- Consumers ---

static void deliver(void *ctx, const struct command_outbox_row *row, uint32_t tries) {
    struct sim_consumer *self = ctx;
    struct sim_world *world = self->stream.world;
    struct sim_copy *copy = world->deliveries.copies;
    ASSERT(tries > 0);
    world->seen.features[SIM_FEATURE_DELIVERIES] = true;
    struct sim_mail *mail = mail_of(world, row);
    if (mail->doomed) { sim_fail(world, "deliveries: one came from another topic"); }
    if (tries <= row->retry.counts.last) { sim_fail(world, "deliveries: a count went back"); }
    if (row->retry.counts.failures > mail->deliveries) {
        sim_fail(world, "deliveries: one failed more often than it was delivered");
    }
    real_time_saw(&world->scenarios.real_time, row->position.commit);
    mail->deliveries++;
    if (self->silences > 0 && prng_chance(&self->stream.prng, 1, 10)) {
        self->silences--;
        return;
    }
    for (; heap_has(&copy->event.heap); copy++) {
        ASSERT(copy + 1 < world->deliveries.copies + SIM_COPIES_MAX);
    }
    *copy = (struct sim_copy){{.fire = on_copy}, self, mail, row->position, tries};
    travel(world, copy);
}

// Having this callback makes a subscription reclaim its messages.
static void on_progress(void *ctx) {
    (void)ctx;
}

static void subscribe(struct sim_stream *stream) {
    struct sim_consumer *self = (struct sim_consumer *)stream;
    const uint32_t room = 1U << prng_below(&stream->prng, 5);
    self->silences = room / 4;
    self->subscription = subscription_open(
        node_core_subscriptions(stream->node->core),
        &(struct subscription_config){
            stream->world->keyspace, TOPIC, room, 16 * room, deliver, self,
            self == stream->world->deliveries.consumers ? NULL : on_progress, NULL});
}

static void unsubscribe(struct sim_stream *stream) {
    subscription_close(((struct sim_consumer *)stream)->subscription, NULL);
}

// --- Life ---

void sim_deliveries_init(struct sim_world *world) {
    struct sim_deliveries *load = &world->deliveries;
    for (uint32_t i = 0; i < SIM_SENDERS; i++) {
        load->producers[i] = (struct sim_actor){.ask = ask_emit, .told = told};
        sim_actor_init(&load->producers[i], world, "mails", i);
    }
    load->keeper = (struct sim_actor){.ask = ask_keeper, .told = told};
    sim_actor_init(&load->keeper, world, "keeper", 0);
    load->worker = (struct sim_actor){.ask = ask_worker, .told = told_worker};
    sim_actor_init(&load->worker, world, "worker", 0);
    sim_deletions_init(&load->deletions, world);
}

void sim_deliveries_deinit(struct sim_world *world) {
    struct sim_deliveries *load = &world->deliveries;
    for (uint32_t i = 0; i < SIM_SENDERS; i++) {
        sim_actor_deinit(&load->producers[i]);
    }
    sim_actor_deinit(&load->keeper);
    sim_actor_deinit(&load->worker);
    sim_actor_deinit(&load->deletions.actor);
    for (uint32_t i = 0; i < SIM_CONSUMERS; i++) {
        sim_world_cancel(world, &load->consumers[i].stream.step);
    }
    for (uint32_t i = 0; i < SIM_COPIES_MAX; i++) {
        sim_world_cancel(world, &load->copies[i].event);
    }
}

void sim_deliveries_start(struct sim_world *world) {
    struct sim_deliveries *load = &world->deliveries;
    for (uint32_t i = 0; i < SIM_SENDERS; i++) {
        sim_actor_start(&load->producers[i]);
    }
    sim_actor_start(&load->keeper);
    for (uint32_t i = 0; i < SIM_CONSUMERS; i++) {
        load->consumers[i].stream = (struct sim_stream){.open = subscribe, .close = unsubscribe};
        sim_stream_start(&load->consumers[i].stream, world, "consumer", i);
    }
}

// --- The judge ---

// The judge goes by the map of the first node, which the steward may replace meanwhile.
static bool is_drained(struct sim_world *world) {
    const struct sim_node *first = &world->nodes[0];
    bool drained = first->up && first->core != NULL &&
                   catalog_keyspace_count(node_core_catalog(first->core)) > 0;
    for (uint32_t i = 0; i < world->plan.shard_count && drained; i++) {
        uint8_t space[2][SIM_KEY_SIZE];
        const struct slice end = sim_shard_start(world, i + 1, space[1]);
        // The keys of mails lie above those of all other effects.
        for (struct slice key = sim_load_key(world, i, 'M', 0, space[0]);
             drained && slice_compare(key, end) < 0; key = sim_piece_end(world, key, end)) {
            struct shard_id shard;
            struct outbox_walk walk;
            struct apply *state = sim_state_of(world, key, &shard);
            outbox_walk_open(&walk, apply_effects(state, shard),
                             (struct command_effect){.key = key});
            const enum status st = outbox_walk_next(&walk);
            drained =
                st == STATUS_NOT_FOUND || (st == STATUS_OK && slice_compare(walk.at.key, end) >= 0);
            outbox_walk_close(&walk);
        }
    }
    return drained;
}

// The checker reads the stores directly, where a committed write may still await its resolution.
// Returns the first mail that was delivered and has no commit, or else the number of mails.
static uint64_t first_unresolved(struct sim_world *world) {
    if (!is_drained(world)) { return 0; }
    for (uint16_t i = 0; i < world->deliveries.count; i++) {
        const struct sim_mail *mail = &world->deliveries.mails[i];
        struct mvcc_version version;
        if (mail->deliveries > 0 && !sim_load_find(world, mail->put_shard, 'O', i, &version)) {
            return i;
        }
    }
    return world->deliveries.count;
}

static bool is_resolved(struct sim_world *world) {
    return first_unresolved(world) == world->deliveries.count;
}

static void await_resolution(struct sim_world *world) {
    const struct sim_wait wait = {"the commit of every delivered message", is_resolved,
                                  .under_load = true, .progress = first_unresolved};
    if (sim_await_with(world, wait)) { return; }
    SIM_NOTE(world, NULL, SIM_TRACE_PHASE, "mail without a commit", world->liveness.progress, 0, 0);
}

void sim_deliveries_turn(const struct sim_node *node) {
    struct sim_world *world = node->world;
    if (world->deliveries.count == 0) { return; }
    const struct catalog *catalog = node_core_catalog(node->core);
    if (catalog_keyspace_by_id(catalog, world->keyspace) != NULL &&
        catalog_topic_settings(catalog, world->keyspace, TOPIC).visibility_ms ==
            COMMAND_TOPIC_DEFAULT.visibility_ms) {
        world->deliveries.unconfigured_ns = world->now_ns;
    }
}

// A delivery keeps the default timeout if its node had yet to learn the topic's settings.
static uint64_t visibility_timeout_ns(struct sim_world *world) {
    const uint64_t timeout_ns = (uint64_t)COMMAND_TOPIC_DEFAULT.visibility_ms * MS;
    return world->now_ns - world->deliveries.unconfigured_ns < timeout_ns ? timeout_ns : 0;
}

void sim_deliveries_finish(struct sim_world *world) {
    struct sim_deliveries *load = &world->deliveries;
    load->keeper.outlasts = true;
    // The plan's deadline may be shorter than a strict read over a detour.
    load->keeper.budget_ns = max_u64(SIM_FINAL_BUDGET_NS, world->plan.deadline_ns_max);
    if (!load->keeper.call.active) { sim_actor_start(&load->keeper); }
    struct sim_actor *deleter = &load->deletions.actor;
    deleter->outlasts = true;
    if (load->keeper_step > STEP_DELETE && !deleter->call.active) { sim_actor_start(deleter); }
    (void)sim_await_with(world, (struct sim_wait){"outbox drained", is_drained,
                                                  .pending_timeout_ns = visibility_timeout_ns});
    await_resolution(world);
    load->keeper.outlasts = false;
    deleter->outlasts = false;
    for (uint16_t i = 0; i < load->count && !world->failed; i++) {
        const struct sim_mail *mail = &load->mails[i];
        struct mvcc_version version;
        const bool committed = sim_load_find(world, mail->put_shard, 'O', i, &version);
        if (committed && !mail->doomed && mail->worked == 0) {
            sim_fail(world, "deliveries: mail %u is lost", i);
        }
        if (committed && mail->doomed && load->deletions.unforced[mail->round]) {
            sim_fail(world, "deliveries: mail %u was discarded without force", i);
        }
    }
}
