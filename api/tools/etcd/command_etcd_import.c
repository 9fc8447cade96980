// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/session.h"
#include "api/tools/etcd/etcd_import_internal.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <string.h>

enum { FILE_SIZE_MAX = 1 << 20 };

// Reads the file that an option names, without its final line break. Skips an absent option.
static enum cli_exit read_file(struct cli *cli, const char *option, const char **out) {
    const char *path = args_text(&cli->args, option);
    if (path == NULL) { return CLI_OK; }
    FILE *file = fopen(path, "re");
    if (file == NULL) { return cli_usage(cli, "--%s: %s: %s", option, path, strerror(errno)); }
    char *text = arena_alloc(FILE_SIZE_MAX + 1, 1);
    size_t size = fread(text, 1, FILE_SIZE_MAX, file);
    const bool is_whole = feof(file) != 0;
    (void)fclose(file);
    if (!is_whole) { return cli_usage(cli, "--%s: expected a readable file under 1 MiB", option); }
    while (size > 0 && (text[size - 1] == '\n' || text[size - 1] == '\r')) {
        text[--size] = '\0';
    }
    *out = text;
    return CLI_OK;
}

// Returns the HOST:PORT that follows the scheme, or NULL.
static const char *address_of(char *url, const char *scheme) {
    if (strncmp(url, scheme, strlen(scheme)) != 0) { return NULL; }
    char *address = url + strlen(scheme);
    char *end = address + strcspn(address, "/@");
    if (*end != '\0' && strcmp(end, "/") != 0) { return NULL; }
    *end = '\0';
    struct session_addresses parsed;
    return session_split(address, &parsed, NULL) == STATUS_OK ? address : NULL;
}

static enum cli_exit read_members(struct cli *cli, bool is_secure, struct etcd_source *out) {
    char *rest = arena_own(mem_strdup(args_text(&cli->args, "from")), mem_free);
    while (rest != NULL) {
        const char *address = address_of(strsep(&rest, ","), is_secure ? "https://" : "http://");
        if (address == NULL || out->member_count == ETCD_SOURCE_MEMBERS_MAX) {
            return cli_usage(cli,
                             "--from: expected up to %d URLs, either all "
                             "http://HOST:PORT or all https://HOST:PORT",
                             ETCD_SOURCE_MEMBERS_MAX);
        }
        out->members[out->member_count++] = address;
    }
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    const struct args *args = &cli->args;
    if (!args_has(args, "from")) { return cli_usage(cli, "--from is required"); }
    const bool is_secure = strncmp(args_text(args, "from"), "https:", strlen("https:")) == 0;
    if (args_has(args, "cert") != args_has(args, "key")) {
        return cli_usage(cli, "--cert and --key must be used together");
    }
    if (args_has(args, "user") != args_has(args, "password-file")) {
        return cli_usage(cli, "--user and --password-file must be used together");
    }
    if (!is_secure && (args_has(args, "cacert") || args_has(args, "cert"))) {
        return cli_usage(cli, "--cacert and --cert need https:// URLs in --from");
    }
    struct rpc_outbound_tls tls = {0};
    struct etcd_source source = {cli, .tls = is_secure ? &tls : NULL,
                                 .user = args_text(args, "user")};
    enum cli_exit exit = read_members(cli, is_secure, &source);
    if (exit == CLI_OK) { exit = read_file(cli, "cacert", &tls.ca); }
    if (exit == CLI_OK) { exit = read_file(cli, "cert", &tls.cert); }
    if (exit == CLI_OK) { exit = read_file(cli, "key", &tls.key); }
    if (exit == CLI_OK) { exit = read_file(cli, "password-file", &source.password); }
    if (exit == CLI_OK) {
        exit = etcd_import(&source, args->operands[0], args_flag(args, "follow"));
    }
    etcd_source_deinit(&source);
    return exit;
}

static const struct args_option options[] = {
    {.name = "from",
     .kind = ARGS_TEXT,
     .placeholder = "URL[,...]",
     .help = "client URLs of the etcd cluster (required)"},
    {.name = "follow",
     .kind = ARGS_FLAG,
     .help = "keep applying etcd's changes, and finish at Ctrl-C (SIGINT)"},
    {.name = "cacert",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "CA certificate of etcd (default: the system's CAs)"},
    {.name = "cert",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "client certificate for etcd"},
    {.name = "key", .kind = ARGS_TEXT, .placeholder = "FILE", .help = "private key of --cert"},
    {.name = "user",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "etcd user who may read all keys"},
    {.name = "password-file",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "file with the password of --user"},
};

const struct cli_command commands_etcd_import = {
    .noun = "etcd",
    .verb = "import",
    .operands = "KEYSPACE",
    .summary = "copy the keys and leases of a running etcd cluster",
    .details =
        "The keyspace must be empty and created with --etcd. Until the import has compared both "
        "sides in full, the keyspace is named restoring-KEYSPACE-etcdcopy and is not served. Stop "
        "etcd's writers before the import, or with --follow before you press Ctrl-C. To continue "
        "an interrupted import, run it again. Keys keep their versions, create revisions and "
        "leases, and each lease restarts at its full TTL. History, users and roles are not copied.",
    .examples = "  lightcone etcd import kube --from http://127.0.0.1:2379\n"
                "  lightcone etcd import kube --from https://etcd1:2379 --cacert ca.crt --follow\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
    .runs_until_stopped = true,
};
