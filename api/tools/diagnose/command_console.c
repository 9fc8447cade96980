// SPDX-License-Identifier: Apache-2.0
// Each source of the page is a command of this program, run as a process of its own: so it shows
// what the user would see, reads renewed certificates, and can be ended while it waits for a node.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/session.h"
#include "api/tools/diagnose/console/console.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    REQUEST_TIMEOUT_MS = 3000,  // without --timeout
    REQUESTS_OF_COMMAND = 20,   // a command is ended after the time of so many
    LOOK_MS = 5,
    INTERRUPT_LOOK_MS = 100,
    WORDS_MAX = 16,
    SAID_SIZE_MAX = 1 << 16,
};

// Only commands that change nothing belong here. If one can exit with CLI_PARTIAL, its JSON must
// say what is missing, and the page must show that.
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})
static const struct console_source sources[] = {
    {.name = "about"},
    {"status", .what = WORDS("cluster", "status")},
    {"nodes", .what = WORDS("node", "list")},
    {"node", UINT32_MAX, .what = WORDS("node", "show")},
    {"clocks", .what = WORDS("node", "skew")},
    {"keyspaces", .what = WORDS("keyspace", "list", "--sizes")},
    {"homes", .what = WORDS("keyspace", "list", "--lag")},
    {"shards", .what = WORDS("shard", "list", "--tuples")},
    {"locate", .what = WORDS("shard", "list", "--tuples"), .takes_keyspace = true,
     .takes_key = true},
    {"shard", UINT64_MAX - 1, .what = WORDS("shard", "show", "--frontiers")},
    {"worst", .what = WORDS("shard", "list", "--worst", "--limit=100000")},
    {"hot", .what = WORDS("shard", "hot", "--limit=100000", "--tuples")},
    {"heat", .what = WORDS("shard", "hot", "--history", "--tuples")},
    {"keyspace-heat", .what = WORDS("shard", "hot", "--history", "--tuples"),
     .takes_keyspace = true},
    {"collections", .what = WORDS("doc", "collections", "--steps=200"), .takes_keyspace = true},
    {"operations", .what = WORDS("op", "list")},
    {"outbox", .what = WORDS("outbox", "topics", "list")},
    {"jobs", .what = WORDS("job", "list")},
    {.name = NULL},
};

// Does not change while the console runs.
struct asking {
    struct session_addresses addresses;
    uint32_t timeout_ms;
};

// --- Running a command

static enum status wait_for(const struct asking *self, pid_t pid, struct err *err) {
    const uint64_t limit_ms = (uint64_t)self->timeout_ms * REQUESTS_OF_COMMAND;
    struct wait wait = wait_start(limit_ms, LOOK_MS);
    int how = -1;
    while (waitpid(pid, &how, WNOHANG) == 0) {
        if (interrupt_came() || !wait_again(&wait)) {
            char text[TEXT_SIZE];
            (void)kill(pid, SIGKILL);
            (void)waitpid(pid, NULL, 0);
            if (interrupt_came()) {
                return err_set(err, STATUS_UNAVAILABLE, "the console is shutting down");
            }
            return err_set(err, STATUS_DEADLINE_EXCEEDED, "no result within %s",
                           units_format_duration(limit_ms * 1000000, text));
        }
    }
    if (!WIFEXITED(how)) {
        return err_set(err, STATUS_IO, "the command was terminated by signal %d", WTERMSIG(how));
    }
    if (WEXITSTATUS(how) == CLI_OK || WEXITSTATUS(how) == CLI_PARTIAL) { return STATUS_OK; }
    return err_set(err, STATUS_IO, "the command exited with code %d", WEXITSTATUS(how));
}

// The browser's text is either attached to its option or follows "--", so it is never an option.
static enum status run_source(const struct asking *self, const struct console_request *request,
                              const int outputs[2], struct err *err) {
    pid_t pid = 0;
    const char *words[WORDS_MAX] = {"--format=json"};
    size_t count = 1;
    for (const char *const *word = request->source->what; *word != NULL; word++) {
        words[count++] = *word;
    }
    if (request->key != NULL) { words[count++] = arena_format("--key=%s", request->key); }
    if (request->number != 0) { words[count++] = arena_format("%" PRIu64, request->number); }
    if (request->keyspace != NULL) {
        words[count++] = "--";
        words[count] = request->keyspace;
    }
    const struct session_spawn order = {words, .timeout_ms = self->timeout_ms,
                                        .outputs = {outputs[0], outputs[1]}};
    if (outputs[0] < 0 || outputs[1] < 0) {
        return err_set(err, STATUS_IO, "cannot run lightcone: %s", strerror(EMFILE));
    }
    const enum status st = session_spawn(&self->addresses, &order, &pid, err);
    return st == STATUS_OK ? wait_for(self, pid, err) : st;
}

static enum status read_output(int fd, struct buf *out, struct err *err) {
    const off_t size = lseek(fd, 0, SEEK_END);
    if (size <= 0 || buf_reserve(out, (size_t)size) != STATUS_OK ||
        pread(fd, buf_room(out, (size_t)size), (size_t)size, 0) != size) {
        return err_set(err, STATUS_IO, "a result of %lld bytes cannot be shown", (long long)size);
    }
    buf_filled(out, (size_t)size);
    return STATUS_OK;
}

// Returns the error that the command has reported, or NULL. Libraries may have logged around it.
static json_t *reported_error(int fd) {
    struct buf said;
    buf_init(&said, SAID_SIZE_MAX);
    const char *start =
        read_output(fd, &said, NULL) == STATUS_OK ? memmem(said.data, said.size, "{\n", 2) : NULL;
    json_t *error = start == NULL
                        ? NULL
                        : json_loadb(start, said.size - (size_t)(start - (const char *)said.data),
                                     JSON_DISABLE_EOF_CHECK, NULL);
    buf_deinit(&said);
    return error;
}

static int append_json(const char *text, size_t size, void *body) {
    return buf_append(body, slice_make(text, size)) == STATUS_OK ? 0 : -1;
}

// Appends the value, and drops it.
static void add_json(struct buf *body, json_t *value) {
    (void)json_dump_callback(value, append_json, body, JSON_COMPACT);
    json_decref(value);
}

static bool read_source(void *ctx, const struct console_request *request, struct buf *body) {
    ARENA_SCOPE;
    const struct asking *self = ctx;
    if (request->source->what == NULL) {
        add_json(body, json_pack("{s:s?}", "addresses", session_address_list(&self->addresses)));
        return true;
    }
    const int outputs[2] = {memfd_create("out", MFD_CLOEXEC), memfd_create("err", MFD_CLOEXEC)};
    struct err err = {0};
    enum status st = run_source(self, request, outputs, &err);
    if (st == STATUS_OK) { st = read_output(outputs[0], body, &err); }
    if (st != STATUS_OK) {
        json_t *reported = reported_error(outputs[1]);
        add_json(body, reported != NULL ? reported
                                        : json_pack("{s:{s:s,s:s}}", "error", "status",
                                                    status_name(st), "message", err.message));
    }
    for (size_t i = 0; i < 2; i++) {
        if (outputs[i] >= 0) { (void)close(outputs[i]); }
    }
    return st == STATUS_OK;
}

// --- The command

static enum cli_exit serve(struct cli *cli, struct asking *asking) {
    const struct console_config config = {.port = (uint16_t)args_number(&cli->args, "port"),
                                          .sources = sources,
                                          .read = read_source,
                                          .ctx = asking};
    struct console *console = NULL;
    struct err err = {0};
    if (console_start(&config, &console, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err,
                            config.port != 0 ? "omit --port to use any free port" : NULL);
    }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:s}", "url", console_url(console)));
    } else {
        (void)fprintf(cli->out, "%s\n", console_url(console));
    }
    (void)fflush(cli->out);
    const enum cli_exit exit = cli_written(cli);
    cli_note(cli, "open this URL in a browser and keep it secret; press Ctrl-C to stop");
    while (exit == CLI_OK && !interrupt_came()) {
        wait_pause(INTERRUPT_LOOK_MS);
    }
    console_stop(console);
    return exit;
}

// The addresses are settled once, so that the page never turns to another cluster.
static enum cli_exit run(struct cli *cli) {
    struct asking asking = {.timeout_ms = cli->has_timeout ? cli->timeout_ms : REQUEST_TIMEOUT_MS};
    enum cli_exit exit = session_addresses(cli, &asking.addresses);
    if (exit != CLI_OK) { return exit; }
    interrupt_catch();
    exit = serve(cli, &asking);
    interrupt_release();
    return exit;
}

static const struct args_option options[] = {
    {.name = "port",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "port to listen on at 127.0.0.1 (default: any free port)",
     .number_min = 1,
     .number_max = UINT16_MAX},
};

const struct cli_command commands_console = {
    .noun = "console",
    .operands = "",
    .summary = "serve a read-only web console",
    .details =
        "Prints a local URL and serves the console there until you press Ctrl-C. The console uses "
        "your credentials to show health, traffic, nodes, capacity, keyspaces, shards and more. "
        "The URL contains a secret that changes on every start. List several nodes in --address so "
        "that the console survives a node failure. For this command, --timeout defaults to 3s.",
    .examples = "  lightcone console\n"
                "  lightcone console --port 7380 --address n1:7401,n2:7401 --certs certs/ada\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .runs_until_stopped = true,
};
