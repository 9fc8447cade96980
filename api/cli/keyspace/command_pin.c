// SPDX-License-Identifier: Apache-2.0
// Pins are stored in the shards. The list joins those of one id.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/job/job.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_pin.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

struct found {
    Lightcone__V1__Pin pin;  // the earliest `at` and the latest `until`
    uint32_t shards;
};

struct pins {
    struct found *items;
    size_t count;
};

static void gather(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct pins *self = ctx;
    for (size_t i = 0; i < shard->n_pins; i++) {
        const Lightcone__V1__Pin *pin = shard->pins[i];
        size_t at = 0;
        while (at < self->count && self->items[at].pin.id != pin->id) {
            at++;
        }
        if (at == self->count) {
            self->items = mem_realloc(self->items, ++self->count * sizeof(*self->items));
            self->items[at] = (struct found){.pin = *pin};
            self->items[at].pin.owner = mem_strdup(pin->owner);
        }
        struct found *found = &self->items[at];
        if (pin->at < found->pin.at) { found->pin.at = pin->at; }
        if (pin->until > found->pin.until) { found->pin.until = pin->until; }
        found->shards++;
    }
}

static void show(struct cli *cli, const struct pins *pins) {
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < pins->count; i++) {
        columns_fields(columns_row(out), &pins->items[i].pin, RETAIN_PIN_FIELDS);
        columns_text(out, "OWNER", NULL, retain_owner_text(&pins->items[i].pin));
        columns_number(out, "SHARDS", "shards", pins->items[i].shards);
    }
    columns_show(out, "pins", NULL, "ID, RETAINS FROM, EXPIRES, >SHARDS, ~OWNER");
}

static enum cli_exit release(struct cli *cli, const struct session *session,
                             const struct pins *pins, uint64_t id) {
    struct err err = {0};
    for (size_t i = 0; i < pins->count; i++) {
        if (pins->items[i].pin.id != id) { continue; }
        const struct slice owner = slice_from_string(pins->items[i].pin.owner);
        if (shard_is_feed_owner(owner) && !args_flag(&cli->args, "force") &&
            job_backlog_check(session, &(struct job_backlog){.pin = id}, &err) != STATUS_OK) {
            return cli_fail_err(cli, &err,
                                "let the feed catch up, or abandon its changes with --force");
        }
        if (retain_release(session, id, &err) != STATUS_OK) {
            return cli_fail_err(cli, &err, NULL);
        }
        if (cli->format == CLI_JSON) {
            show(cli, &(struct pins){&pins->items[i], 1});
        } else {
            (void)fprintf(cli->out, "released pin %016" PRIx64 " (%s)\n", id,
                          arena_escape(slice_from_string(retain_owner_text(&pins->items[i].pin))));
        }
        return CLI_OK;
    }
    return cli_fail_text(cli, STATUS_NOT_FOUND, "no shard has this pin",
                         "lightcone pin list KEYSPACE");
}

// Lists the pins, or releases the one with that id.
static enum cli_exit run_with(struct cli *cli, uint64_t id) {
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0),
                                                       .needs_full_name = true});
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    struct pins pins = {0};
    struct err err = {0};
    request.keyspace_id = cli->session->keyspace;
    if (retain_walk(cli->session, request, gather, &pins, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else if (id != 0) {
        exit = release(cli, cli->session, &pins, id);
    } else {
        show(cli, &pins);
    }
    for (size_t i = 0; i < pins.count; i++) {
        mem_free(pins.items[i].pin.owner);
    }
    mem_free(pins.items);
    return exit;
}

static enum cli_exit run_list(struct cli *cli) {
    return run_with(cli, 0);
}

static enum cli_exit run_release(struct cli *cli) {
    const char *text = args_operand(&cli->args, 1);
    const size_t size = strspn(text, "0123456789abcdefABCDEF");
    const uint64_t id = text[size] == '\0' && size <= 16 ? strtoull(text, NULL, 16) : 0;
    return id != 0 ? run_with(cli, id)
                   : cli_usage(cli, "ID: expected a pin id as shown by `pin list`");
}

const struct cli_command commands_pin_list = {
    .noun = "pin",
    .verb = "list",
    .operands = "KEYSPACE",
    .summary = "list the pins that delay garbage collection",
    .details =
        "A pin retains old versions beyond the retention period. A backup creates a pin and "
        "releases it on completion. An interrupted backup keeps its pin for a day so that it can "
        "be resumed. A continuous backup, ledger or feed has one pin, which the first shard stores "
        "for the whole keyspace.",
    .examples = "  lightcone pin list users\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run_list,
};

static const struct args_option release_options[] = {
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "release a feed's pin even if the keyspace has changed since its position"},
};

const struct cli_command commands_pin_release = {
    .noun = "pin",
    .verb = "release",
    .operands = "KEYSPACE ID",
    .summary = "release a pin to allow garbage collection",
    .details = "A backup that still needs the pinned versions fails and must start over.",
    .examples = "  lightcone pin release users 5f3c9a0e71d2b648\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {release_options, sizeof(release_options) / sizeof(release_options[0])},
    .run = run_release,
};
