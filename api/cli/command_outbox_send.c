// SPDX-License-Identifier: Apache-2.0
// A consumer that hands its deliveries to a sink. While the receiver is down, the sender leaves the
// topic to others for a growing pause, and returns with room for one effect until that gets
// through.
#include "api/cli/base/interrupt.h"
#include "api/cli/base/progress.h"
#include "api/cli/commands.h"
#include "api/cli/session/session.h"
#include "api/cli/sink/sink.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <poll.h>

enum { MS = 1000000, IDLE_MS = 100, DOWNS_MAX = 5, PAUSE_S_MAX = 16, NOTE_NS = 1000 * MS };

struct sender {
    struct cli *cli;
    struct session session;
    struct sink *sink;
    struct lc_subscription *subscription;
    uint32_t room;
    uint32_t count;
    struct parcel *parcels[SINK_PARCELS_MAX];
    struct lc_answer answers[SINK_PARCELS_MAX];
    uint32_t downs;  // parcels in a row that found the receiver down
    uint64_t outcomes[LC_WORKING];
    uint64_t note_ns;  // failures are told once a second
    struct err err;    // that ends the command
};

static void take(struct sender *self) {
    while (self->count < self->room) {
        struct lc_delivery *delivery = NULL;
        struct err err;
        const enum status st = lc_subscription_next(
            self->subscription, self->count == 0 ? IDLE_MS : 0, &delivery, &err);
        if (st == STATUS_UNAVAILABLE) {
            cli_warn(self->cli, "the topic is unavailable, retrying: %s", err.message);
        } else if (st != STATUS_OK) {
            self->err = err;
        }
        if (delivery == NULL) { return; }
        struct parcel *parcel = self->parcels[self->count++] = mem_alloc(sizeof(*parcel));
        const uint64_t now_ns = progress_now_ns();
        *parcel = (struct parcel){delivery, LC_WORKING, .begun_ns = now_ns, .renewed_ns = now_ns};
        self->sink->start(self->sink, parcel);
    }
}

static void retire(struct sender *self, struct parcel *parcel, uint64_t now_ns) {
    const struct lc_delivery *delivery = parcel->delivery;
    self->outcomes[parcel->outcome]++;
    self->downs = parcel->receiver_down ? self->downs + 1 : 0;
    if (parcel->outcome != LC_DONE && now_ns >= self->note_ns) {
        self->note_ns = now_ns + NOTE_NS;
        cli_warn(self->cli, "message %.*s, attempt %u, %s: %s", (int)delivery->id.size,
                 delivery->id.data, delivery->tries,
                 parcel->outcome == LC_LATER ? "deferred" : "refused", parcel->reason);
    }
    lc_delivery_free(parcel->delivery);
    mem_free(parcel);
}

// Answers for the parcels that have ended, and renews others three times in their visibility time.
static void answer(struct sender *self) {
    const uint64_t now_ns = progress_now_ns();
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct parcel *it = self->parcels[i];
        if (it->outcome == LC_WORKING &&
            (now_ns - it->renewed_ns) / MS < it->delivery->visibility_ms / 3) {
            continue;
        }
        it->renewed_ns = now_ns;
        self->answers[count++] =
            (struct lc_answer){it->delivery, it->outcome, it->later_ms, it->reason};
    }
    lc_answer(self->subscription, self->answers, count);
    count = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->parcels[i]->outcome == LC_WORKING) {
            self->parcels[count++] = self->parcels[i];
        } else {
            retire(self, self->parcels[i], now_ns);
        }
    }
    self->count = count;
}

static bool goes_on(const struct sender *self) {
    return self->err.status == STATUS_OK && !interrupt_came();
}

// Runs one subscription: until the receiver is down, or as a probe for one effect.
static void serve(struct sender *self, bool probes) {
    const uint32_t downs = self->downs;
    self->room = probes ? 1 : (uint32_t)args_number(&self->cli->args, "concurrency");
    self->subscription =
        lc_subscribe(self->session.client,
                     &(struct lc_subscribe_options){self->session.keyspace,
                                                    self->cli->args.operands[1], self->room, 0});
    for (bool takes = true; takes || self->count > 0;) {
        if (takes) { take(self); }
        if (self->count > 0) { self->sink->work(self->sink); }
        answer(self);
        takes = goes_on(self) && (probes ? self->downs == downs : self->downs < DOWNS_MAX);
    }
    if (!lc_subscription_close(self->subscription) && self->err.status == STATUS_OK) {
        cli_warn(self->cli,
                 "the last acknowledgments were not confirmed: those messages may be redelivered");
    }
}

static void send_all(struct sender *self) {
    for (uint32_t pause_s = 0; goes_on(self);) {
        serve(self, pause_s > 0);
        if (self->downs < DOWNS_MAX) {
            if (pause_s > 0) { cli_warn(self->cli, "the receiver has recovered"); }
            pause_s = 0;
            continue;
        }
        if (pause_s < PAUSE_S_MAX) { pause_s = pause_s == 0 ? 1 : 2 * pause_s; }
        if (goes_on(self)) {
            cli_warn(self->cli, "the receiver is down: retrying in %u s", pause_s);
        }
        for (uint32_t ms = 0; ms < 1000 * pause_s && goes_on(self); ms += IDLE_MS) {
            (void)poll(NULL, 0, IDLE_MS);
        }
    }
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

static enum cli_exit open_sink(struct cli *cli, struct sink **out) {
    const struct args *args = &cli->args;
    const bool webhook = args_has(args, "webhook");
    const bool kafka = args_has(args, "kafka");
    if (webhook + kafka + args_has(args, "file") != 1) {
        return cli_usage(cli, "specify exactly one of --webhook, --file or --kafka");
    }
    if (webhook != args_has(args, "secret-file")) {
        return cli_usage(cli, "--webhook and --secret-file must be used together");
    }
    if (!webhook && args_has(args, "ca-file")) {
        return cli_usage(cli, "--ca-file requires --webhook");
    }
    if (!kafka && args_has(args, "kafka-config")) {
        return cli_usage(cli, "--kafka-config requires --kafka");
    }
    const struct sink_options options = {args_text(args, webhook ? "webhook"
                                                         : kafka ? "kafka"
                                                                 : "file"),
                                         args_text(args, webhook ? "secret-file" : "kafka-config"),
                                         args_text(args, "ca-file"), cli->timeout_ms};
    struct err err = {0};
    *out = (webhook ? sink_webhook : kafka ? sink_kafka : sink_file)(&options, &err);
    return *out != NULL ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static enum cli_exit run(struct cli *cli) {
    struct sender *self = mem_alloc(sizeof(*self));
    self->cli = cli;
    enum cli_exit exit = open_sink(cli, &self->sink);
    if (exit == CLI_OK) {
        const struct session_options how = {.keyspace = cli->args.operands[0], .patient = true};
        exit = session_open(cli, &how, &self->session);
    }
    if (exit == CLI_OK) {
        interrupt_catch();
        cli_warn(cli, "delivering messages from %s; press Ctrl-C to stop", cli->args.operands[1]);
        send_all(self);
        interrupt_release();
        session_close(&self->session);
        exit = report(self);
    }
    if (self->sink != NULL) { self->sink->destroy(self->sink); }
    mem_free(self);
    return exit;
}

static const struct args_option options[] = {
    {.name = "webhook",
     .kind = ARGS_TEXT,
     .placeholder = "URL",
     .help = "POST each payload to this URL; 2xx acknowledges the message; 408, 425, 429, 5xx and "
             "timeouts are retried; any other status counts as a refusal"},
    {.name = "secret-file",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "file containing the Standard Webhooks signing secret, in base64 with an optional "
             "whsec_ prefix"},
    {.name = "ca-file",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "CA certificates to trust for the webhook instead of the system trust store"},
    {.name = "file",
     .kind = ARGS_TEXT,
     .placeholder = "PATH",
     .help = "append messages to this file as JSON lines and sync them to disk"},
    {.name = "kafka",
     .kind = ARGS_TEXT,
     .placeholder = "BROKERS/TOPIC",
     .help = "produce each payload to this Kafka topic, using the message's key"},
    {.name = "kafka-config",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "file of librdkafka settings, one NAME=VALUE per line"},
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
        "last position of each key. --timeout applies to each request to the receiver.",
    .examples = "  lightcone outbox send shop mail --webhook https://mail.example --secret-file F\n"
                "  lightcone outbox send shop audit --file audit.jsonl\n"
                "  lightcone outbox send shop orders --kafka broker1:9092,broker2:9092/orders\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
