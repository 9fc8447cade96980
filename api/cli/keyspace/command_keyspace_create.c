// SPDX-License-Identifier: Apache-2.0
// Cuts come from the spread of ordinary text (--shards), from keys on the
// line (--split-at), or from the keys of a file that is about to be imported (--sample).
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows_file.h"
#include "api/toolkit/formats/sample.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/lifetime.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"
#include "dataplane/shard/shard_text.h"

#include <inttypes.h>
#include <stdlib.h>

enum { KEYSPACE_SHARDS_MAX = 4096, REPLICAS_WANTED = 3, CUTS_SHOWN = 16 };

// The cuts of the new keyspace.
struct cuts {
    struct buf *items;
    size_t count;
};

static void cuts_add(struct cuts *self, struct slice key) {
    self->items = mem_realloc(self->items, (self->count + 1) * sizeof(*self->items));
    buf_init(&self->items[self->count], TEXT_BUF_MAX);
    text_add(&self->items[self->count++], key);
}

static void cuts_deinit(struct cuts *self) {
    for (size_t i = 0; i < self->count; i++) {
        buf_deinit(&self->items[i]);
    }
    mem_free(self->items);
    *self = (struct cuts){0};
}

// --- Cuts from the line

static int by_bytes(const void *a, const void *b) {
    return slice_compare(buf_slice(a), buf_slice(b));
}

static enum cli_exit cuts_from_line(struct cli *cli, struct cuts *out) {
    const char *text = NULL;
    for (size_t i = 0; (text = args_list(&cli->args, "split-at", i)) != NULL; i++) {
        struct buf key;
        buf_init(&key, TEXT_BUF_MAX);
        enum cli_exit exit = session_key(cli, text, false, &key);
        if (exit == CLI_OK && key.size == 0) {
            exit = cli_usage(cli, "--split-at: a split key cannot be empty");
        }
        if (exit == CLI_OK) { cuts_add(out, buf_slice(&key)); }
        buf_deinit(&key);
        if (exit != CLI_OK) { return exit; }
    }
    if (out->count > 1) { qsort(out->items, out->count, sizeof(*out->items), by_bytes); }
    for (size_t i = 1; i < out->count; i++) {
        if (by_bytes(&out->items[i - 1], &out->items[i]) == 0) {
            return cli_usage(cli, "--split-at: duplicate split key");
        }
    }
    return CLI_OK;
}

// --- Cuts from a file

static enum status sample_file(struct rows *rows, struct sample *sample, struct err *err) {
    for (;;) {
        struct rows_row row;
        bool end = false;
        enum status st = rows_next(rows, &row, &end, err);
        if (st != STATUS_OK || end) { return st; }
        sample_add(sample, row.key);
    }
}

static void take_cuts(struct sample *sample, uint32_t shards, struct cuts *out) {
    struct slice *keys = mem_alloc_array(shards, sizeof(*keys));
    size_t count = sample_cuts(sample, shards, keys);
    for (size_t i = 0; i < count; i++) {
        cuts_add(out, keys[i]);
    }
    mem_free(keys);
}

static enum cli_exit cuts_from_file(struct cli *cli, const char *path, struct cuts *out) {
    uint32_t shards = (uint32_t)args_number(&cli->args, "shards");
    if (shards < 2) { return cli_usage(cli, "--sample requires --shards of 2 or more"); }
    struct rows_file file;
    const enum cli_exit exit =
        rows_file_open(cli, "--sample: ", path, args_text(&cli->args, "sample-format"), &file);
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    struct sample sample;
    sample_init(&sample);
    const enum status st = sample_file(&file.rows, &sample, &err);
    if (st == STATUS_OK) { take_cuts(&sample, shards, out); }
    if (st == STATUS_OK && out->count + 1 < shards) {
        cli_warn(cli, "%zu shard%s instead of %" PRIu32 ": the file has too few distinct keys",
                 out->count + 1, plural(out->count + 1), shards);
    }
    sample_deinit(&sample);
    rows_file_close(&file);
    return st == STATUS_OK ? CLI_OK : rows_file_fail(cli, &file, &err, NULL);
}

static enum cli_exit find_cuts(struct cli *cli, struct cuts *out) {
    const char *sample = args_text(&cli->args, "sample");
    bool at_keys = args_has(&cli->args, "split-at");
    if (at_keys && (sample != NULL || args_has(&cli->args, "shards"))) {
        return cli_usage(cli, "--split-at cannot be used with --shards or --sample");
    }
    const bool binary = args_flag(&cli->args, "binary-keys");
    if (binary && (at_keys || sample != NULL)) {
        return cli_usage(cli, "--binary-keys cannot be used with --split-at or --sample");
    }
    if (sample != NULL) { return cuts_from_file(cli, sample, out); }
    const uint32_t shards = (uint32_t)args_number(&cli->args, "shards");
    // Released nodes ignore `text_keys`, and the report lists the keys.
    for (uint32_t i = 0; !binary && i + 1 < shards; i++) {
        cuts_add(out, shard_text_split(i, shards, (uint8_t[SHARD_TEXT_SPLIT_SIZE]){0}));
    }
    return cuts_from_line(cli, out);
}

// --- create

static void print_cuts(struct cli *cli, const struct cuts *cuts) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t i = 0; i < cuts->count && i < CUTS_SHOWN; i++) {
        text_add_string(&text, " ");
        key_escape(&text, buf_slice(&cuts->items[i]));
    }
    (void)fprintf(cli->out, "%zu shards, split at%s%s\n", cuts->count + 1, text_string(&text),
                  cuts->count > CUTS_SHOWN ? " ..." : "");
    buf_deinit(&text);
}

static void report(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                   const struct cuts *cuts, bool with_policy) {
    uint32_t wanted = args_has(&cli->args, "replicas") ? keyspace->replicas : REPLICAS_WANTED;
    if (with_policy) { wanted = keyspace->policy->voters; }
    const bool alone = keyspace->replicas == 1 && wanted > 1;
    char warning[ERR_MESSAGE_SIZE];
    (void)snprintf(
        warning, sizeof(warning),
        "%" PRIu32 " of %" PRIu32
        " replicas, because there are too few nodes: losing a node loses its shards; replicas are "
        "added automatically once enough nodes join",
        keyspace->replicas, wanted);
    if (cli->format == CLI_TABLE) {
        (void)fprintf(cli->out, "keyspace %s, id %" PRIu32 ", %" PRIu32 " replica%s\n",
                      keyspace->name, keyspace->id, keyspace->replicas, plural(keyspace->replicas));
        if (keyspace->strict) { (void)fprintf(cli->out, "mode %s\n", policy_mode(keyspace)); }
        if (with_policy) { policy_print(cli, keyspace->policy); }
        if (keyspace->ttl_ms != 0) {
            char ttl[TEXT_SIZE];
            (void)fprintf(cli->out, "ttl %s\n", lifetime_format_ttl(keyspace->ttl_ms, ttl));
        }
        keyspace_options_print(cli, "options", keyspace);
        if (cuts->count > 0 && !args_has(&cli->args, "split-at")) { print_cuts(cli, cuts); }
        if (alone) { cli_warn(cli, "%s", warning); }
        return;
    }
    json_t *splits = json_array();
    for (size_t i = 0; i < cuts->count; i++) {
        json_t *split = json_object();
        cli_json_bytes(split, "key", buf_slice(&cuts->items[i]));
        (void)json_array_append_new(splits, split);
    }
    json_t *object =
        json_pack("{s:o,s:o}", "keyspace", admin_json_keyspace(keyspace), "splits", splits);
    cli_json_u64(object, "replicas_wanted", wanted);
    if (alone) { cli_json_string(object, "warning", warning); }
    cli_print_json(cli, object);
}

static enum cli_exit create(struct cli *cli, const struct cuts *cuts, uint64_t ttl_ms) {
    enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    struct err err = {0};
    ProtobufCBinaryData *splits = mem_alloc_array(cuts->count + 1, sizeof(*splits));
    for (size_t i = 0; i < cuts->count; i++) {
        splits[i] = (ProtobufCBinaryData){cuts->items[i].size, cuts->items[i].data};
    }
    request.name = (char *)args_operand(&cli->args, 0);
    request.replicas = (uint32_t)args_number(&cli->args, "replicas");
    request.shard_count =
        args_flag(&cli->args, "binary-keys") ? (uint32_t)args_number(&cli->args, "shards") : 0;
    request.splits = splits;
    request.n_splits = cuts->count;
    request.ttl_ms = ttl_ms;
    request.strict = args_flag(&cli->args, "strict");
    request.no_strict = args_flag(&cli->args, "no-strict");
    request.etcd = args_flag(&cli->args, "etcd");
    request.everywhere = args_flag(&cli->args, "everywhere");
    // The mode is permanent, so it must not depend on the default of the node's release.
    request.strict |= !request.no_strict && !request.etcd && !request.everywhere;
    if (args_has(&cli->args, "homes")) { request.homes = (char *)args_text(&cli->args, "homes"); }
    Lightcone__V1__Policy policy;
    request.policy = policy_from_options(cli, &policy);
    Lightcone__V1__KeyspaceOptions options;
    request.options = keyspace_options_parse(cli, &options);
    const Lightcone__V1__KeyspaceCreateResponse *response =
        CALL(cli->session, KeyspaceCreate, &request, &err);
    if (response == NULL) {
        exit = cli_fail_err(cli, &err,
                            err.status == STATUS_ALREADY_EXISTS ? "lightcone keyspace list" : NULL);
    } else if (response->n_homes > 0) {
        exit = homes_report(cli, response->homes, response->n_homes, response->warnings,
                            response->n_warnings);
    } else {
        exit = policy_follow(cli, response->keyspace, response->warnings, response->n_warnings);
        if (exit != CLI_OK) { cli_warn(cli, "keyspace %s was created", request.name); }
        if (exit == CLI_OK) { report(cli, response->keyspace, cuts, request.policy != NULL); }
    }
    mem_free(splits);
    return exit;
}

static enum cli_exit run_create(struct cli *cli) {
    if (keyspace_options_check(cli) != CLI_OK) { return CLI_USAGE; }
    const char *homes = args_text(&cli->args, "homes");
    if (homes != NULL && (homes[0] == '\0' || !args_flag(&cli->args, "everywhere"))) {
        return cli_usage(cli, "--homes requires --everywhere and at least one region");
    }
    struct cuts cuts = {0};
    enum cli_exit exit = find_cuts(cli, &cuts);
    if (exit == CLI_OK) { exit = create(cli, &cuts, lifetime_ttl(cli).amount); }
    cuts_deinit(&cuts);
    return exit;
}

static const struct args_option create_options[] = {
    {.name = "shards",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "initial number of shards, split evenly over alphanumeric keys (default 1)",
     .number_min = 1,
     .number_max = KEYSPACE_SHARDS_MAX},
    {.name = "binary-keys",
     .kind = ARGS_FLAG,
     .help = "with --shards: split evenly over all values of the first two key bytes"},
    {.name = "replicas",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help =
         "number of replicas per shard; must be odd (default 3, or 1 with fewer than three nodes)",
     .number_min = 1,
     .number_max = 7},
    {.name = "strict",
     .kind = ARGS_FLAG,
     .help = "make the keyspace strictly serializable, which is the default"},
    {.name = "no-strict",
     .kind = ARGS_FLAG,
     .help = "make the keyspace serializable only, so that its calls do not depend on its first "
             "shard; a snapshot may then show a write without an earlier one on another shard"},
    {.name = "etcd",
     .kind = ARGS_FLAG,
     .help = "create an etcd keyspace, which can serve the etcd API and is always strict"},
    {.name = "everywhere",
     .kind = ARGS_FLAG,
     .help = "create an active-active keyspace, in which each region commits to its own home"},
    {.name = "homes",
     .kind = ARGS_TEXT,
     .placeholder = "A,B",
     .help = "with --everywhere: up to 8 regions that get a home (default all)"},
    POLICY_OPTIONS,
    KEYSPACE_OPTIONS,
    LIFETIME_TTL_OPTION(
        "default TTL for puts; not for counters, sets or registers (default never)"),
    {.name = "split-at",
     .kind = ARGS_LIST,
     .placeholder = "KEY",
     .help = "split the keyspace at this key; may be repeated, and accepts the same escapes "
             "as `kv get`"},
    {.name = "sample",
     .kind = ARGS_TEXT,
     .placeholder = "FILE|-",
     .help = "choose split keys that spread the keys in this import file evenly over --shards"},
    {.name = "sample-format",
     .kind = ARGS_CHOICE,
     .placeholder = "FORMAT",
     .help = "format of the --sample file: " ROWS_FORMATS,
     .fallback = "auto",
     .choices = ROWS_FORMATS},
    ROWS_FILE_OPTIONS,
};

const struct cli_command commands_keyspace_create = {
    .noun = "keyspace",
    .verb = "create",
    .operands = "NAME",
    .summary = "create a keyspace",
    .details =
        "NAME may contain lowercase letters, digits, '_' and '-'. Shards are placed on live nodes "
        "and spread across regions. If your keys share a prefix, such as user/, use --sample or "
        "--split-at to spread them over the initial shards. A placement policy applies from the "
        "first write. A keyspace is strictly serializable unless it has --no-strict or "
        "--everywhere. That choice and --etcd cannot be changed later.",
    .examples =
        "  lightcone keyspace create users --shards 8\n"
        "  lightcone keyspace create words --split-at g --split-at p\n"
        "  lightcone keyspace create sessions --ttl 30m\n"
        "  lightcone keyspace create orders --leaders eu-west --wait\n"
        "  lightcone keyspace create carts --everywhere\n"
        "  lightcone keyspace create metrics --shards 64 --no-strict\n"
        "  apt-cache dumpavail | lightcone keyspace create packages --shards 8 --sample -\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {create_options, sizeof(create_options) / sizeof(create_options[0])},
    .run = run_create,
};
