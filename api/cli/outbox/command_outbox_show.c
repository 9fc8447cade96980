// SPDX-License-Identifier: Apache-2.0
// Asks for one effect more than it shows, to tell whether the list is cut short.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"
#include "api/toolkit/session/range.h"

extern const struct cli_command commands_outbox_dead_list;

enum { PAGE_EFFECTS = 1000 };

struct shown {
    const struct cli *cli;
    struct table table;
    json_t *effects;  // NULL = a table is wanted
    uint64_t left;
    bool more;
    bool dead;
};

static struct slice slice_of(ProtobufCBinaryData bytes) {
    return slice_make(bytes.data, bytes.len);
}

static json_t *effect_json(const struct cli *cli, const Lightcone__V1__WaitingEffect *waiting) {
    const Lightcone__V1__Effect *effect = waiting->effect;
    json_t *object = json_object();
    json_t *headers = json_object();
    for (size_t i = 0; i < effect->n_headers; i++) {
        cli_json_string(headers, effect->headers[i]->key, effect->headers[i]->value);
    }
    key_add_json(cli, object, "key", slice_of(effect->key));
    (void)json_fields(object, waiting, "position id timestamp:time");
    (void)json_fields(object, effect, "not_before?:time");
    (void)json_fields(object, waiting, "buried(buried:time reason)");
    (void)json_object_set_new(object, "headers", headers);
    return json_fields(object, effect, "payload");
}

static void add(struct shown *self, const Lightcone__V1__WaitingEffect *waiting) {
    if (self->dead && waiting->buried == 0) { return; }  // an older node has ignored the wish
    self->more = self->left == 0;
    if (self->more) { return; }
    self->left--;
    if (self->effects != NULL) {
        (void)json_array_append_new(self->effects, effect_json(self->cli, waiting));
        return;
    }
    const uint64_t not_before = waiting->effect->not_before;
    const uint64_t due = not_before > waiting->timestamp ? not_before : waiting->timestamp;
    char text[TEXT_SIZE];
    key_add_cell(self->cli, &self->table, slice_of(waiting->effect->key));
    table_cell(&self->table, "%s", waiting->position);
    table_cell(&self->table, "%s", text_format_timestamp(self->dead ? waiting->buried : due, text));
    table_cell_bytes(&self->table, slice_of(waiting->effect->payload));
    if (self->dead) { table_cell(&self->table, "%s", waiting->reason); }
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
    const struct table_column columns[] = {{.title = "KEY", .elastic = true},
                                           {.title = "POSITION"},
                                           {.title = dead ? "DEAD SINCE" : "DUE"},
                                           {.title = "PAYLOAD", .elastic = true},
                                           {.title = "REASON", .elastic = true}};
    struct range range;
    enum cli_exit exit = range_init_for_key(cli, args_operand(&cli->args, 2), &range);
    if (exit != CLI_OK) { return exit; }
    struct shown shown = {.cli = cli,
                          .effects = cli->format == CLI_JSON ? json_array() : NULL,
                          .left = args_number(&cli->args, "limit"),
                          .dead = dead};
    table_init(&shown.table, columns, dead ? 5 : 4);
    exit = gather(cli, &range, &shown);
    if (exit == CLI_OK && shown.effects != NULL) {
        cli_print_json(cli, json_pack("{s:O,s:b}", "effects", shown.effects, "more", shown.more));
    } else if (exit == CLI_OK) {
        table_print(&shown.table, cli->out, cli_style(cli));
        if (shown.more) {
            cli_warn(cli, "more messages exist; use --limit or --start to see them");
        }
    }
    json_decref(shown.effects);
    table_deinit(&shown.table);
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
