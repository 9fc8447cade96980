// SPDX-License-Identifier: Apache-2.0
// Asks for one effect more than it shows, to tell whether the list is cut short.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/minmax.h"

extern const struct cli_command commands_outbox_dead_list;

enum { PAGE_EFFECTS = 1000 };

struct shown {
    struct columns *out;
    uint64_t left;
    bool more;
    bool dead;
};

static struct slice slice_of(ProtobufCBinaryData bytes) {
    return slice_make(bytes.data, bytes.len);
}

static void describe(struct columns *out, const Lightcone__V1__WaitingEffect *waiting) {
    const Lightcone__V1__Effect *effect = waiting->effect;
    json_t *headers = json_object();
    for (size_t i = 0; i < effect->n_headers; i++) {
        cli_json_string(headers, effect->headers[i]->key, effect->headers[i]->value);
    }
    columns_bytes(out, "KEY:key", "key", slice_of(effect->key));
    columns_fields(out, waiting, "position[POSITION] id timestamp:time");
    columns_fields(out, effect, "not_before?:time");
    columns_number(out, "DUE:time", NULL, max_u64(effect->not_before, waiting->timestamp));
    columns_fields(out, waiting, "buried(buried:time[DEAD SINCE] reason[REASON])");
    cli_json_set(out->json, "headers", headers);
    columns_fields(out, effect, "payload[PAYLOAD]");
}

static void add(struct shown *self, const Lightcone__V1__WaitingEffect *waiting) {
    self->more = self->left == 0;
    if (self->more) { return; }
    self->left--;
    describe(columns_row(self->out), waiting);
}

static enum cli_exit gather(struct cli *cli, const struct range *range, struct shown *shown) {
    const enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__OutboxShowRequest request = LIGHTCONE__V1__OUTBOX_SHOW_REQUEST__INIT;
    const size_t mark = arena_mark();
    request.keyspace = (char *)(uintptr_t)args_operand(&cli->args, 0);
    request.topic = (char *)(uintptr_t)args_operand(&cli->args, 1);
    request.start = (ProtobufCBinaryData){range->start.size, range->start.data};
    request.end = (ProtobufCBinaryData){range->end.size, range->end.data};
    request.dead = shown->dead;
    request.ready = !shown->dead && args_flag(&cli->args, "ready");
    do {
        struct err err;
        request.limit = shown->left < PAGE_EFFECTS ? (uint32_t)shown->left + 1 : PAGE_EFFECTS;
        const Lightcone__V1__OutboxShowResponse *page =
            CALL(cli->session, OutboxShow, &request, &err);
        if (page == NULL) {
            return cli_fail_err(
                cli, &err, err.status == STATUS_NOT_FOUND ? "lightcone outbox topics list" : NULL);
        }
        arena_release(mark, page);
        request.resume = page->resume;
        for (size_t i = 0; i < page->n_effects; i++) {
            add(shown, page->effects[i]);
        }
    } while (request.resume.len > 0 && !shown->more);
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    const bool dead = cli->command == &commands_outbox_dead_list;
    struct range range;
    enum cli_exit exit = range_init_for_key(cli, args_operand(&cli->args, 2), &range);
    if (exit != CLI_OK) { return exit; }
    struct shown shown = {
        .out = columns_create(cli), .left = args_number(&cli->args, "limit"), .dead = dead};
    exit = gather(cli, &range, &shown);
    if (exit == CLI_OK) {
        columns_show(shown.out, "effects", json_pack("{s:b}", "more", shown.more),
                     dead ? "~KEY, POSITION, DEAD SINCE, ~PAYLOAD, ~REASON"
                          : "~KEY, POSITION, DUE, ~PAYLOAD");
        if (shown.more && cli->format == CLI_TABLE) {
            cli_warn(cli, "more messages exist; use --limit or --start to see them");
        }
    }
    range_deinit(&range);
    return exit;
}

static const struct args_option options[] = {
    {.name = "ready",
     .kind = ARGS_FLAG,
     .help = "show only the first message of each key, and only if it is due"},
    {.name = "limit",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of messages to show",
     .fallback = "100",
     .number_min = 1,
     .number_max = 100000},
    RANGE_OPTIONS,
};

const struct cli_command commands_outbox_show = {
    .noun = "outbox",
    .verb = "show",
    .operands = "KEYSPACE TOPIC [KEY]",
    .summary = "list the pending messages in a topic",
    .details =
        "Messages are sorted by key, then by commit order. A message remains pending until a "
        "consumer acknowledges it or a transaction consumes it by position. JSON output also "
        "includes ids and headers.",
    .examples = "  lightcone outbox show shop mail --ready\n"
                "  echo 'consume mail order/7 6636a0c2b5e410000000' | lightcone txn run shop -\n",
    .operand_min = 2,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};

const struct cli_command commands_outbox_dead_list = {
    .noun = "outbox",
    .verb = "dead list",
    .operands = "KEYSPACE TOPIC [KEY]",
    .summary = "list dead letters and why they failed",
    .details =
        "A dead letter is a message that reached its topic's --deliveries-max or --refusals-max. "
        "It is kept until you run `outbox dead back` or `outbox dead drop`.",
    .examples = "  lightcone outbox dead list shop mail\n",
    .operand_min = 2,
    .operand_max = 3,
    .options = {options + 1, sizeof(options) / sizeof(options[0]) - 1},  // without --ready
    .uses_data = true,
    .run = run,
};
