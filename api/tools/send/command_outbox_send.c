// SPDX-License-Identifier: Apache-2.0
// A consumer that hands its deliveries to a sink, as directed by a circuit breaker. While that
// suspends sending, the sender unsubscribes and leaves the topic to others.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/retry.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/follow/follower.h"
#include "api/toolkit/session/call.h"
#include "api/tools/send/sink/sink.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>
#include <pthread.h>

enum { MS = 1000000, IDLE_MS = 100, HOLDING_MS = 10, NOTE_NS = 1000 * MS };
enum { REPORT_MS = 5000, OUTAGE_MS_MIN = 3000 };
// After a reconnect, new deliveries join those of the broken stream.
enum { HELD_MAX = 2 * SINK_PARCELS_MAX };

struct sender {
    struct cli *cli;
    struct sink *sink;
    struct breaker breaker;
    struct lc_subscription *subscription;
    uint32_t concurrency;
    bool trusts_rejections;
    uint32_t in_flight;  // parcels that were sent and are not answered
    uint32_t count;
    struct parcel *parcels[HELD_MAX];
    struct parcel *finished[HELD_MAX];
    struct lc_answer answers[HELD_MAX];
    uint64_t outcomes[LC_WORKING];
    uint64_t note_ns;  // uncounted failures are logged once per second
    struct retry topic;
    struct wait outage;  // over once the subscription would have failed again
    struct retry receiver;
    atomic_bool has_ended;
    char reason[ERR_MESSAGE_SIZE];  // of the last failure
    struct err err;                 // that ends the command
};

static bool goes_on(const struct sender *self) {
    return self->err.status == STATUS_OK && !interrupt_came();
}

static bool may_send(const struct sender *self) {
    return goes_on(self) && progress_now_ns() >= self->breaker.suspended_ns;
}

// A failover can redeliver a message that is still held. A second request for it could arrive after
// the key's next message.
static void hold(struct sender *self, struct lc_delivery *delivery) {
    const uint64_t message = hash64(delivery->id, 0);
    for (uint32_t i = 0; i < self->count; i++) {
        const struct parcel *it = self->parcels[i];
        if (it->attempt.message == message && slice_equal(it->delivery->key, delivery->key) &&
            slice_equal(it->delivery->position, delivery->position)) {
            if (delivery->tries > it->delivery->tries) { it->delivery->tries = delivery->tries; }
            lc_delivery_free(delivery);
            return;
        }
    }
    struct parcel *parcel = self->parcels[self->count++] = mem_alloc(sizeof(*parcel));
    const uint64_t now_ns = progress_now_ns();
    *parcel = (struct parcel){
        delivery,
        {.message = message, .key = hash64(delivery->key, 0), .received_ns = now_ns},
        .renewed_ns = now_ns};
}

// Reads the stream even when busy or stopping, because that is how a broken one gets replaced.
static void take(struct sender *self, uint32_t wait_ms) {
    for (; self->count < HELD_MAX && self->err.status == STATUS_OK; wait_ms = 0) {
        struct lc_delivery *delivery = NULL;
        struct err err;
        const enum status st = lc_subscription_next(self->subscription, wait_ms, &delivery, &err);
        if (st == STATUS_UNAVAILABLE && !follower_is_cut_off(self->cli->session, &err)) {
            err_wrap(&err, "the topic is unavailable");
            retry_fail(&self->topic, &err);
            self->outage = wait_start(3 * max_u64(self->cli->timeout_ms, OUTAGE_MS_MIN), 0);
        } else if (st != STATUS_OK) {
            self->err = err;
        } else if (delivery != NULL || wait_is_over(&self->outage)) {
            retry_succeed(&self->topic);
        }
        if (delivery == NULL) { return; }
        hold(self, delivery);
    }
}

static const char *consequence_of(const struct parcel *parcel, enum lc_answer_kind kind) {
    if (kind != LC_UNSTARTED) {
        return "counted: at the topic's limit it is dead-lettered, and later messages pass it";
    }
    return parcel->attempt.result == BREAKER_REJECTED
               ? "not counted: the receiver may be at fault, so the key waits; "
                 "see --trust-rejections"
               : "not counted: the receiver may be at fault";
}

static void note_outcome(struct sender *self, const struct parcel *parcel,
                         enum lc_answer_kind kind) {
    const struct lc_delivery *delivery = parcel->delivery;
    self->outcomes[kind == LC_UNSTARTED ? LC_LATER : kind]++;
    if (kind == LC_DONE) { return; }
    (void)snprintf(self->reason, sizeof(self->reason), "%s", parcel->reason);
    if (kind == LC_UNSTARTED && progress_now_ns() < self->note_ns) { return; }
    self->note_ns = progress_now_ns() + NOTE_NS;
    cli_warn(self->cli, "message %.*s, attempt %u, %s: %s (%s)", (int)delivery->id.size,
             delivery->id.data, delivery->tries, kind == LC_REFUSED ? "refused" : "deferred",
             parcel->reason, consequence_of(parcel, kind));
}

static void note_receiver(struct sender *self) {
    if (self->breaker.pause_s > 0) {
        struct err err = {0};
        (void)err_set(&err, STATUS_UNAVAILABLE, "the receiver is down (probing every %u s): %s",
                      self->breaker.pause_s, self->reason);
        retry_fail(&self->receiver, &err);
    } else if (self->receiver.failures > 0) {
        cli_warn(self->cli, "the receiver has recovered");
        retry_succeed(&self->receiver);
    }
}

// Returns an answer of kind LC_WORKING while the parcel is to be held.
static struct lc_answer step(struct sender *self, struct parcel *parcel, uint64_t now_ns) {
    static const enum lc_answer_kind kinds[] = {
        [BREAKER_WAIT] = LC_WORKING,     [BREAKER_SEND] = LC_WORKING,
        [BREAKER_ACKNOWLEDGE] = LC_DONE, [BREAKER_RELEASE] = LC_UNSTARTED,
        [BREAKER_RETRY] = LC_LATER,      [BREAKER_REFUSE] = LC_REFUSED,
    };
    const bool sent = parcel->attempt.sent_ns != 0;
    if (!sent && (!may_send(self) || self->in_flight == self->concurrency)) {
        return (struct lc_answer){parcel->delivery, self->in_flight > 0 ? LC_WORKING : LC_UNSTARTED,
                                  1, NULL};
    }
    if (self->trusts_rejections && parcel->attempt.result == BREAKER_REJECTED) {
        parcel->attempt.result = BREAKER_INVALID;
    }
    const enum breaker_action action = breaker_step(&self->breaker, &parcel->attempt, now_ns);
    if (action == BREAKER_SEND) {
        self->in_flight++;
        self->sink->start(self->sink, parcel);
    } else if (sent && action != BREAKER_WAIT) {
        self->in_flight--;
        note_outcome(self, parcel, kinds[action]);
    }
    return (struct lc_answer){parcel->delivery, kinds[action], parcel->attempt.delay_ms,
                              parcel->reason};
}

// Answers for the parcels that have ended, and renews others three times in their visibility time.
static void step_all(struct sender *self) {
    const uint64_t now_ns = progress_now_ns();
    uint32_t answer_count = 0;
    uint32_t finished_count = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct parcel *it = self->parcels[i];
        const struct lc_answer answer = step(self, it, now_ns);
        if (answer.kind != LC_WORKING) {
            self->finished[finished_count++] = it;
        } else {
            self->parcels[i - finished_count] = it;
            if ((now_ns - it->renewed_ns) / MS < it->delivery->visibility_ms / 3) { continue; }
            it->renewed_ns = now_ns;
        }
        self->answers[answer_count++] = answer;
    }
    self->count -= finished_count;
    lc_answer(self->subscription, self->answers, answer_count);
    for (uint32_t i = 0; i < finished_count; i++) {
        lc_delivery_free(self->finished[i]->delivery);
        mem_free(self->finished[i]);
    }
}

// The sink does the waiting while it has work.
static uint32_t wait_ms_of(const struct sender *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct breaker_attempt *it = &self->parcels[i]->attempt;
        if (it->sent_ns != 0 && it->result == BREAKER_PENDING) { return 0; }
    }
    return self->count > 0 ? HOLDING_MS : IDLE_MS;
}

// Runs one subscription, until sending is suspended or the command ends.
static void serve(struct sender *self) {
    const struct lc_subscribe_options options = {self->cli->session->keyspace,
                                                 self->cli->args.operands[1], self->concurrency, 0};
    self->subscription = lc_subscribe(self->cli->session->client, &options);
    while (may_send(self) || self->count > 0) {
        take(self, wait_ms_of(self));
        step_all(self);
        self->sink->work(self->sink);
        step_all(self);
        note_receiver(self);
    }
    if (!lc_subscription_close(self->subscription) && self->err.status == STATUS_OK) {
        cli_warn(self->cli,
                 "the last acknowledgments were not confirmed: those messages may be redelivered");
    }
}

// The oldest message may be scheduled for later, but the due age starts over at each retry.
static uint64_t backlog_age_us(const Lightcone__V1__TopicTally *tally) {
    return tally->keys_not_due > 0 && tally->keys_parked == 0 ? tally->due_age_us
                                                              : tally->oldest_age_us;
}

// Runs on its own thread, because a tally reads the whole backlog.
static void *report_positions(void *sender) {
    struct sender *self = sender;
    struct retry retry = {self->cli, .stopping = &self->has_ended};
    Lightcone__V1__OutboxTallyRequest request = LIGHTCONE__V1__OUTBOX_TALLY_REQUEST__INIT;
    request.keyspace_id = self->cli->session->keyspace;
    request.topic = self->cli->args.operands[1];
    for (uint64_t position = 0; !self->has_ended;) {
        ARENA_SCOPE;
        struct err err = {0};
        const uint64_t now_us = system_time_ns(CLOCK_REALTIME) / 1000;
        const Lightcone__V1__OutboxTallyResponse *tally =
            CALL(self->cli->session, OutboxTally, &request, &err);
        if (tally == NULL) {
            err_wrap(&err, "cannot measure the backlog");
            retry_pause(&retry, &err);
            continue;
        }
        const uint64_t age_us = tally->n_topics > 0 ? backlog_age_us(tally->topics[0]) : 0;
        position = max_u64(position, hlc_from_wall(now_us - min_u64(age_us, now_us)).v);
        retry_succeed(&retry);
        runner_report_position(position);
        struct wait pause = wait_start(REPORT_MS, IDLE_MS);
        while (!self->has_ended && wait_again(&pause)) {}
    }
    retry_deinit(&retry);
    return NULL;
}

static void send_all(struct sender *self) {
    pthread_t reporter;
    const bool reports = runner_is_present();
    if (reports && pthread_create(&reporter, NULL, report_positions, self) != 0) {
        FATAL("cannot start a thread");
    }
    self->concurrency = (uint32_t)args_number(&self->cli->args, "concurrency");
    self->trusts_rejections = args_flag(&self->cli->args, "trust-rejections");
    breaker_init(&self->breaker, self->concurrency);
    while (goes_on(self)) {
        if (may_send(self)) {
            serve(self);
        } else {
            wait_pause(IDLE_MS);
        }
    }
    breaker_deinit(&self->breaker);
    self->has_ended = true;
    if (reports) { (void)pthread_join(reporter, NULL); }
    retry_deinit(&self->topic);
    retry_deinit(&self->receiver);
}

static enum cli_exit report(const struct sender *self) {
    struct cli *cli = self->cli;
    const uint64_t *counts = self->outcomes;
    if (self->err.status != STATUS_OK) { return cli_fail_err(cli, &self->err, NULL); }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:I,s:I,s:I}", "done", (json_int_t)counts[LC_DONE], "later",
                                      (json_int_t)counts[LC_LATER], "refused",
                                      (json_int_t)counts[LC_REFUSED]));
    } else {
        (void)fprintf(cli->out,
                      "%" PRIu64 " delivered, %" PRIu64 " deferred, %" PRIu64 " refused\n",
                      counts[LC_DONE], counts[LC_LATER], counts[LC_REFUSED]);
    }
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct sender *self = mem_alloc(sizeof(*self));
    self->cli = self->topic.cli = self->receiver.cli = cli;
    enum cli_exit exit = sink_open(cli, false, &self->sink);
    if (exit == CLI_OK) {
        const struct session_options how = {
            .keyspace = cli->args.operands[0], .patient = true, .needs_full_name = true};
        exit = session_connect(cli, &how);
    }
    if (exit == CLI_OK) {
        interrupt_catch();
        cli_warn(cli, "delivering messages from %s; press Ctrl-C to stop", cli->args.operands[1]);
        send_all(self);
        interrupt_release();
        exit = report(self);
    }
    if (self->sink != NULL) { self->sink->destroy(self->sink); }
    mem_free(self);
    return exit;
}

static const struct args_option options[] = {
    SINK_OPTIONS,
    {.name = "trust-rejections",
     .kind = ARGS_FLAG,
     .help = "always count HTTP 400, 409, 413, 415, 422, 431 and invalid Kafka records toward the "
             "dead-letter limits, even while no other message succeeds"},
    {.name = "concurrency",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of messages in flight",
     .fallback = "32",
     .number_min = 1,
     .number_max = SINK_PARCELS_MAX},
};

const struct cli_command commands_outbox_send = {
    .noun = "outbox",
    .verb = "send",
    .operands = "KEYSPACE TOPIC",
    .summary = "deliver a topic to a webhook, a file or Kafka",
    .details =
        "Runs until interrupted. Multiple senders share the work and take over if one fails. "
        "Delivery is at least once, so the receiver should deduplicate by message id or by the "
        "last position of each key. --timeout applies to each request to the receiver. A failure "
        "counts toward the topic's dead-letter limits only if the message, not the receiver, "
        "appears to be at fault. For strict order, set the topic's --refusals-max and "
        "--deliveries-max to 0.",
    .examples = "  lightcone outbox send shop mail --webhook https://mail.example --secret-file F\n"
                "  lightcone outbox send shop audit --file audit.jsonl\n"
                "  lightcone outbox send shop orders --kafka broker1:9092,broker2:9092/orders\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
    .runs_until_stopped = true,
};
