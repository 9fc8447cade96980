// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/dev/dev_cluster.h"
#include "api/toolkit/session/session.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>
#include <string.h>

static const char DEFAULT_ADDRESS[] = "127.0.0.1:7401";
static const char URL_VARIABLE[] = "LIGHTCONE_URL";

// An empty variable counts as unset.
static const char *variable(const char *name) {
    const char *text = getenv(name);
    return text != NULL && text[0] != '\0' ? text : NULL;
}

// Releases pass an address such as dns:///host:port on to gRPC.
static bool is_url(const char *text) {
    return strstr(text, "://") != NULL && strncmp(text, "dns:", strlen("dns:")) != 0;
}

static const char *given_address(const struct cli *cli) {
    return cli->address != NULL ? cli->address : variable("LIGHTCONE_ADDRESS");
}

// Returns whether every address of the URL is in the list.
static bool is_within(const struct lc_url *url, const char *local) {
    char copy[LC_URL_ADDRESSES_SIZE];
    char list[LC_URL_ADDRESSES_SIZE + 2];
    memcpy(copy, url->addresses, sizeof(copy));
    (void)snprintf(list, sizeof(list), ",%s,", local);
    for (char *rest = copy; rest != NULL;) {
        char wanted[LC_URL_ADDRESSES_SIZE + 2];
        const char *address = strsep(&rest, ",");
        const bool by_name = strncmp(address, "localhost:", strlen("localhost:")) == 0;
        (void)snprintf(wanted, sizeof(wanted), ",%s%s,", by_name ? "127.0.0.1" : "",
                       by_name ? strchr(address, ':') : address);
        if (strstr(list, wanted) == NULL) { return false; }
    }
    return true;
}

static enum cli_exit take_url(struct cli *cli, const char *text, struct target *self) {
    struct err err = {0};
    if (lc__url_parse(text, &self->url, &err) != STATUS_OK) {
        return cli_usage(cli, "%s: %s", self->origin, err.message);
    }
    self->addresses = self->url.addresses;
    self->keyspace = self->url.keyspace;
    if (self->url.certs[0] != '\0') { self->certs = self->url.certs; }
    return CLI_OK;
}

// A running development cluster is the target unless a URL names one. It lends its certificates
// only for its own nodes, and only if the user has given none.
static void consider_dev_cluster(struct target *self) {
    char dir[DEV_PATH_SIZE];
    struct dev_cluster cluster;
    if (dev_cluster_directory(NULL, dir, NULL) != STATUS_OK ||
        !dev_cluster_running_addresses(dir, self->dev_addresses, sizeof(self->dev_addresses))) {
        return;
    }
    if (self->keyspace == NULL) {
        self->addresses = self->dev_addresses;
    } else if (!is_within(&self->url, self->dev_addresses)) {
        return;
    }
    if (self->certs == NULL && variable("LIGHTCONE_CERTS") == NULL &&
        dev_cluster_load(&cluster, dir, NULL) == STATUS_OK && cluster.secure) {
        // With a token, the user is the token's and not root.
        const bool has_token =
            variable("LIGHTCONE_TOKEN") != NULL || variable("LIGHTCONE_TOKEN_FILE") != NULL;
        dev_cluster_certs(&cluster, has_token ? "" : DEV_ROOT, self->dev_certs);
        self->certs = self->dev_certs;
    }
}

static enum cli_exit choose_implicitly(struct cli *cli, struct target *self) {
    const char *url = variable(URL_VARIABLE);
    if (url != NULL) {
        self->origin = URL_VARIABLE;
        if (take_url(cli, url, self) != CLI_OK) { return CLI_USAGE; }
    }
    consider_dev_cluster(self);
    return CLI_OK;
}

enum cli_exit target_choose(struct cli *cli, struct target *out) {
    const char *given = given_address(cli);
    *out = (struct target){.origin = cli->address != NULL ? "--address" : "LIGHTCONE_ADDRESS",
                           .addresses = given != NULL ? given : DEFAULT_ADDRESS};
    enum cli_exit exit = CLI_OK;
    if (given == NULL) {
        exit = choose_implicitly(cli, out);
    } else if (is_url(given)) {
        exit = take_url(cli, given, out);
    }
    if (exit != CLI_OK || cli->certs == NULL) { return exit; }
    out->certs = cli->certs;
    // An empty value is most likely a variable that a script forgot to set.
    return cli->certs[0] != '\0' ? CLI_OK : cli_usage(cli, "--certs: expected a directory");
}

const char *target_overriding_variable(const char *addresses) {
    const char *name = variable("LIGHTCONE_ADDRESS") != NULL ? "LIGHTCONE_ADDRESS" : URL_VARIABLE;
    const char *text = variable(name);
    struct lc_url url = {0};
    if (text == NULL) { return NULL; }
    if (!is_url(text) || lc__url_parse(text, &url, NULL) != STATUS_OK) {
        (void)snprintf(url.addresses, sizeof(url.addresses), "%s", text);
    }
    return is_within(&url, addresses) ? NULL : name;
}

// Returns NULL if there is none. In DIR|KEYSPACE, a dot is a directory.
static char **keyspace_operand(struct cli *cli) {
    const char *form = cli->command->operands;
    for (size_t i = 0; i < cli->args.operand_count; i++) {
        form += strspn(form, " [");
        if (strncmp(form, "KEYSPACE", strlen("KEYSPACE")) == 0) { return &cli->args.operands[i]; }
        form += strcspn(form, " ");
    }
    return NULL;
}

static bool is_home_of(const char *home, const char *keyspace) {
    const size_t size = strlen(keyspace);
    return strncmp(home, keyspace, size) == 0 && home[size] == '@';
}

enum cli_exit target_resolve_keyspace(struct cli *cli) {
    char **operand = keyspace_operand(cli);
    if (operand == NULL) { return CLI_OK; }
    const bool is_dot = strcmp(*operand, ".") == 0;
    const char *given = given_address(cli);
    const char *url = given != NULL ? given : variable(URL_VARIABLE);
    if (url == NULL || (given != NULL && !is_url(given))) {
        if (!is_dot) { return CLI_OK; }
        return cli_usage(cli,
                         "the keyspace \".\" stands for the one in a " LC_URL_SCHEME " URL, but %s",
                         given == NULL          ? "LIGHTCONE_URL is not set"
                         : cli->address != NULL ? "--address is not a URL"
                                                : "LIGHTCONE_ADDRESS is set and is not a URL");
    }
    struct target target;
    const enum cli_exit exit = target_choose(cli, &target);
    if (exit != CLI_OK || target.keyspace == NULL) { return exit; }
    if (is_dot) {
        mem_free(*operand);
        *operand = mem_strdup(target.keyspace);
    } else if (strcmp(*operand, target.keyspace) != 0 && strcmp(*operand, "*") != 0 &&
               !is_home_of(*operand, target.keyspace)) {
        cli_warn(cli, "warning: using keyspace %.127s, although the URL names %s", *operand,
                 target.keyspace);
    }
    return CLI_OK;
}
