// SPDX-License-Identifier: Apache-2.0
// The `cert` commands. Each lists the certificates that it made, and says what is next.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/cert/cert.h"
#include "api/toolkit/session/columns.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"
#include "dataplane/tls/tls_set.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define DEFAULT_DIR "certs"

enum { DAY_S = 86400, NAMES_MAX = 10000 };

static const char *const state_names[] = {
    [CERT_VALID] = "valid",           [CERT_OLD_CA] = "old-ca",
    [CERT_EXPIRED] = "expired",       [CERT_NOT_YET_VALID] = "not-yet-valid",
    [CERT_UNKNOWN_CA] = "unknown-ca", [CERT_WRONG_KEY] = "wrong-key",
    [CERT_UNUSABLE] = "unusable",
};

// One run of a command.
struct job {
    struct cli *cli;
    struct cert_request request;
    struct cert_list list;
    struct buf next;
    struct err err;
};

// --- Output

static const char *kind_of(const struct cert_info *info) {
    static const char *const names[] = {
        [TLS_NONE] = "other", [TLS_NODE] = "node", [TLS_USER] = "client"};
    return info->is_ca ? "ca" : names[info->name.kind];
}

static const char *name_of(const struct cert_info *info) {
    return info->name.kind != TLS_NONE ? info->name.name : info->subject;
}

static int64_t days_left(const struct job *job, const struct cert_info *info) {
    return (info->ends_s - job->request.now_s) / DAY_S;
}

static void describe(struct columns *out, const struct job *job, const struct cert_info *info) {
    char text[TEXT_SIZE];
    char uri[TLS_URI_SIZE];
    columns_bytes(out, "SOURCE", "source", slice_from_string(info->source));
    columns_text(out, "KIND", "kind", kind_of(info));
    columns_text(out, "CLUSTER", "cluster",
                 info->name.cluster[0] != '\0' ? info->name.cluster : NULL);
    columns_text(out, "NAME", "name", name_of(info));
    cli_json_string(out->json, "uri",
                    info->name.kind != TLS_NONE ? tls_name_format(&info->name, uri) : NULL);
    json_t *hosts = cli_json_array(out->json, "hosts");
    const char *joined = "";
    for (size_t i = 0; i < info->host_count; i++) {
        (void)json_array_append_new(hosts, json_string(info->hosts[i]));
        joined = arena_format("%s%s%s", joined, i == 0 ? "" : ",", info->hosts[i]);
    }
    columns_text(out, "HOSTS|-", NULL, joined);
    columns_text(out, "CA", "issuer", info->issuer);
    cli_json_string(out->json, "serial", info->serial);
    cli_json_string(out->json, "sha256", info->sha256);
    cli_json_string(out->json, "begins", tls_time_format(info->begins_s, text));
    cli_json_string(out->json, "expires", tls_time_format(info->ends_s, text));
    columns_cell(out, "EXPIRES", "%.10s", text);
    cli_json_set(out->json, "days_left", json_integer(days_left(job, info)));
    columns_cell(out, "DAYS", "%" PRId64, days_left(job, info));
    columns_text(out, "STATE", "state", state_names[info->state]);
    if (info->problem.status != STATUS_OK) {
        cli_json_bytes(out->json, "problem", slice_from_string(info->problem.message));
    }
}

static void show(struct job *job) {
    struct cli *cli = job->cli;
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < job->list.count; i++) {
        describe(columns_row(out), job, &job->list.items[i]);
    }
    json_t *more = json_object();
    if (job->next.size > 0) { cli_json_bytes(more, "next", buf_slice(&job->next)); }
    columns_show(out, "certificates", more,
                 "KIND, NAME, CLUSTER, CA, EXPIRES, >DAYS, STATE, ~SOURCE, ~HOSTS");
    for (size_t i = 0; i < job->list.count; i++) {
        const struct err *problem = &job->list.items[i].problem;
        if (problem->status != STATUS_OK) { cli_warn(cli, "%s", problem->message); }
    }
    if (cli->format == CLI_TABLE && job->next.size > 0 && !cli->quiet) {
        (void)fprintf(cli->out, "\nnext: %s\n", text_string(&job->next));
    }
}

static struct job begin(struct cli *cli) {
    struct job job = {cli, .request = {args_text(&cli->args, "dir"), .now_s = time(NULL)}};
    buf_init(&job.next, TEXT_BUF_MAX);
    return job;
}

static enum cli_exit end(struct job *job, enum cli_exit exit) {
    cert_list_deinit(&job->list);
    buf_deinit(&job->next);
    return exit;
}

static enum cli_exit report(struct job *job, enum status st) {
    if (st == STATUS_INVALID_ARGUMENT) {
        return end(job, cli_usage(job->cli, "%s", job->err.message));
    }
    if (st != STATUS_OK) {
        const char *hint = job->next.size > 0 ? text_string(&job->next) : NULL;
        return end(job, cli_fail_err(job->cli, &job->err, hint));
    }
    show(job);
    return end(job, CLI_OK);
}

// --- The next step, as commands to paste

static void add_quoted(struct buf *out, const char *word) {
    const char *plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@/";
    const char *quote = word[strspn(word, plain)] != '\0' ? "'" : "";
    text_add_string(out, quote);
    for (const char *at = word; *at != '\0'; at++) {
        text_add(out, *at == '\'' ? SLICE_LITERAL("'\\''") : slice_make(at, 1));
    }
    text_add_string(out, quote);
}

static void add_command(struct job *job, const char *words) {
    text_addf(&job->next, "\n    lightcone cert %s", words);
    if (strcmp(job->request.dir, DEFAULT_DIR) != 0) {
        text_add_string(&job->next, " --dir ");
        add_quoted(&job->next, job->request.dir);
    }
}

// Adds the commands that reissue what the CA of that name has not signed, and counts those.
static size_t add_reissue(struct job *job, const struct cert_list *list, const char *ca) {
    size_t count = 0;
    for (enum tls_kind kind = TLS_NODE; kind <= TLS_USER; kind++) {
        const size_t before = count;
        for (size_t i = 0; i < list->count; i++) {
            const struct cert_info *info = &list->items[i];
            if (info->name.kind != kind || strcmp(info->issuer, ca) == 0) { continue; }
            if (count++ == before) { add_command(job, kind_of(info)); }
            text_add_string(&job->next, " ");
            add_quoted(&job->next, info->name.name);
        }
    }
    return count;
}

// Adds what is left of a CA rotation. Returns false when none is in progress.
static bool add_exchange(struct job *job, const char *ca) {
    struct cert_list all = {0};
    size_t ca_count = 0;
    if (cert_read(job->request.dir, job->request.now_s, &all, NULL) == STATUS_OK) {
        for (size_t i = 0; i < all.count; i++) {
            ca_count += all.items[i].is_ca;
        }
    }
    if (ca_count > 1) {
        text_add_string(&job->next, "; once they all have it, run:");
        if (add_reissue(job, &all, ca) == 0) { add_command(job, "ca --retire"); }
    }
    cert_list_deinit(&all);
    return ca_count > 1;
}

// --- The commands

static enum cli_exit run_retire(struct job *job) {
    const enum status st = cert_ca_retire(&job->request, &job->list, &job->err);
    if (st == STATUS_OK) {
        text_add_string(&job->next,
                        "copy ca.crt to every node and client to complete the rotation");
    }
    if (st != STATUS_FAILED_PRECONDITION || job->list.count == 0) { return report(job, st); }
    struct buf message;
    buf_init(&message, TEXT_BUF_MAX);
    text_add_string(&message,
                    "these certificates were signed by an old CA and would stop working:");
    for (size_t i = 0; i < job->list.count; i++) {
        text_add_string(&message, " ");
        text_add_string(&message, job->list.items[i].source);
    }
    text_add_string(&job->next, "remove unused directories and reissue the other certificates:");
    (void)add_reissue(job, &job->list, "");
    const enum cli_exit exit =
        cli_fail_text(job->cli, st, text_string(&message), text_string(&job->next));
    buf_deinit(&message);
    return end(job, exit);
}

static enum cli_exit run_renew(struct job *job) {
    const enum status st = cert_ca_renew(&job->request, &job->list, &job->err);
    if (st == STATUS_OK) {
        text_add_string(&job->next, "copy ca.crt to every node and client");
        (void)add_exchange(job, job->list.items[job->list.count - 1].subject);
    }
    return report(job, st);
}

static enum cli_exit run_ca(struct cli *cli) {
    const bool renews = args_flag(&cli->args, "renew");
    const bool retires = args_flag(&cli->args, "retire");
    if (retires && (renews || args_has(&cli->args, "days"))) {
        return cli_usage(cli, "--retire cannot be used with --renew or --days");
    }
    if (!renews && !retires && cli->args.operand_count == 0) {
        return cli_usage(cli, "expected CLUSTER, a cluster name such as prod-eu");
    }
    struct job job = begin(cli);
    job.request.cluster = args_operand(&cli->args, 0);
    job.request.days = (uint32_t)args_number(&cli->args, "days");
    if (renews) { return run_renew(&job); }
    if (retires) { return run_retire(&job); }
    const enum status st = cert_ca_create(&job.request, &job.list, &job.err);
    if (st == STATUS_OK) {
        text_add_string(&job.next,
                        "keep ca.key secret and off the nodes, then issue certificates:");
        add_command(&job, "node n1 n2 n3");
        add_command(&job, "client root");
    } else if (st == STATUS_ALREADY_EXISTS) {
        text_add_string(&job.next, "use a different --dir for another cluster, or rotate this CA:");
        add_command(&job, "ca --renew");
    }
    return report(&job, st);
}

static enum cli_exit issue(struct cli *cli, enum tls_kind kind) {
    struct job job = begin(cli);
    struct cert_request *request = &job.request;
    const char **hosts = NULL;
    while (kind == TLS_NODE && args_list(&cli->args, "host", request->host_count) != NULL) {
        hosts = mem_realloc(hosts, (request->host_count + 1) * sizeof(*hosts));
        hosts[request->host_count] = args_list(&cli->args, "host", request->host_count);
        request->host_count++;
    }
    request->hosts = hosts;
    request->kind = kind;
    request->starts_now = args_flag(&cli->args, "no-backdate");
    request->days = (uint32_t)args_number(&cli->args, "days");
    request->names = (const char *const *)cli->args.operands;
    request->name_count = cli->args.operand_count;
    const enum status st = cert_issue(request, &job.list, &job.err);
    mem_free(hosts);
    if (st != STATUS_OK) { return report(&job, st); }
    const struct cert_info *first = &job.list.items[0];
    if (days_left(&job, first) + 1 < request->days) {
        cli_warn(cli, "the CA expires in %" PRId64 " day%s, and so do the certificates it signs",
                 days_left(&job, first), plural((uint64_t)days_left(&job, first)));
    }
    text_add_string(
        &job.next,
        kind == TLS_NODE
            ? "copy each directory to its node and set tls.dir to it"
            : "copy each directory to its user, for use with --certs or LIGHTCONE_CERTS");
    if (!add_exchange(&job, first->issuer) && kind == TLS_USER &&
        (job.list.count > 1 || strcmp(first->name.name, "root") != 0)) {
        text_add_string(&job.next, "; users other than root need `lightcone grant add`");
    }
    return report(&job, st);
}

static enum cli_exit run_node(struct cli *cli) {
    return issue(cli, TLS_NODE);
}

static enum cli_exit run_client(struct cli *cli) {
    return issue(cli, TLS_USER);
}

static enum cli_exit run_show(struct cli *cli) {
    const char *what = args_operand(&cli->args, 0);
    if (what != NULL && args_has(&cli->args, "dir")) {
        return cli_usage(cli, "specify either --dir or an operand, not both");
    }
    struct job job = begin(cli);
    const int64_t now_s = job.request.now_s;
    if (what != NULL && strchr(what, ':') != NULL && strchr(what, '/') == NULL &&
        access(what, F_OK) != 0) {
        return report(&job, cert_fetch(what, now_s, cli->timeout_ms, &job.list, &job.err));
    }
    return report(&job,
                  cert_read(what != NULL ? what : job.request.dir, now_s, &job.list, &job.err));
}

#define OPTION_DIR                                                                       \
    {                                                                                    \
        .name = "dir", .kind = ARGS_TEXT, .placeholder = "DIR", .fallback = DEFAULT_DIR, \
        .help = "directory that contains the CA"                                         \
    }
#define OPTION_DAYS(days)                                                                          \
    {                                                                                              \
        .name = "days", .kind = ARGS_NUMBER, .placeholder = "DURATION", .unit = UNITS_DAYS,        \
        .bare_unit = UNITS_DAYS, .fallback = (days), .number_min = 1, .number_max = CERT_DAYS_MAX, \
        .help = "validity period of the certificate, in whole days"                                \
    }

static const struct args_option ca_options[] = {
    OPTION_DIR,
    OPTION_DAYS("3650d"),
    {.name = "renew",
     .kind = ARGS_FLAG,
     .help = "start a rotation: add a new CA that signs all future certificates"},
    {.name = "retire", .kind = ARGS_FLAG, .help = "finish a rotation: stop trusting the old CAs"},
};

// A client has the first three, `show` the first.
static const struct args_option node_options[] = {
    OPTION_DIR,
    OPTION_DAYS("365d"),
    {.name = "no-backdate",
     .kind = ARGS_FLAG,
     .help =
         "start the validity now instead of a day ago, to be newer than all other certificates"},
    {.name = "host",
     .kind = ARGS_LIST,
     .placeholder = "HOST",
     .help = "additional DNS name or IP address to include in the certificate; may be repeated"},
};

const struct cli_command commands_cert_ca = {
    .noun = "cert",
    .verb = "ca",
    .operands = "[CLUSTER]",
    .summary = "create or rotate the cluster's certificate authority",
    .details =
        "Writes ca.crt and ca.key. Every certificate that the CA signs contains the name CLUSTER. "
        "CA rotation has three steps. First, --renew adds a new CA to every ca.crt. Next, `cert "
        "node` and `cert client` reissue the certificates. Finally, --retire removes the old CA. "
        "After each step, distribute the files to all nodes and clients.",
    .examples = "  lightcone cert ca prod-eu\n"
                "  lightcone cert ca --renew\n"
                "  lightcone cert ca --retire\n",
    .operand_max = 1,
    .options = {ca_options, sizeof(ca_options) / sizeof(ca_options[0])},
    .run = run_ca,
};

const struct cli_command commands_cert_node = {
    .noun = "cert",
    .verb = "node",
    .operands = "NAME...",
    .summary = "issue or renew node certificates",
    .details =
        "Writes ca.crt, node.crt and node.key to the subdirectory NAME, for use as the node's "
        "tls.dir. The name '*' creates one certificate for all nodes in the subdirectory `any`. "
        "Lightcone's clients verify the name node.lightcone, so --host is needed only for other "
        "clients. Without --host, a renewed certificate keeps its existing hosts.",
    .examples = "  lightcone cert node n1 n2 n3\n"
                "  lightcone cert node n4 --host db4.example.com --host 192.0.2.4\n"
                "  lightcone cert node '*'  # for Kubernetes pods\n",
    .operand_min = 1,
    .operand_max = NAMES_MAX,
    .options = {node_options, 4},
    .run = run_node,
};

const struct cli_command commands_cert_client = {
    .noun = "cert",
    .verb = "client",
    .operands = "NAME...",
    .summary = "issue or renew client certificates",
    .details =
        "Writes ca.crt, client.crt and client.key to the subdirectory NAME, for use with --certs. "
        "The user root has full access. Other users need grants.",
    .examples = "  lightcone cert client root\n"
                "  lightcone cert client app --days 90\n",
    .operand_min = 1,
    .operand_max = NAMES_MAX,
    .options = {node_options, 3},
    .run = run_client,
};

const struct cli_command commands_cert_show = {
    .noun = "cert",
    .verb = "show",
    .operands = "[DIR|FILE|HOST:PORT]",
    .summary = "list certificates with their names and expiry times",
    .details =
        "Shows the certificates in a directory and its subdirectories, in a file, or presented by "
        "a node. The state is valid, expired or not-yet-valid. For a directory, it can also be "
        "old-ca (a newer CA exists), unknown-ca (not signed by the accompanying ca.crt), "
        "wrong-key (the private key is missing or does not match) or unusable. Directories "
        "get the same checks as in a node or client, and each failure is explained.",
    .examples = "  lightcone cert show\n"
                "  lightcone cert show /etc/lightcone/tls\n"
                "  lightcone cert show 127.0.0.1:7401  # the certificate a node is using\n",
    .operand_max = 1,
    .options = {node_options, 1},
    .run = run_show,
};
