// SPDX-License-Identifier: Apache-2.0
// Revokes certificates, and lists or removes revocations.
#include "api/cli/access/access_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/cert/cert.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "dataplane/base/hex.h"
#include "dataplane/base/plural.h"
#include "dataplane/tls/tls_keeper.h"
#include "dataplane/tls/tls_set.h"

#include <inttypes.h>

#define FIELDS "id[ID] subject[SUBJECT] key_sha256 older_than_s:null by[BY|-] at:time[AT]"

enum { SCOPE_SIZE = 64 };

static const char *scope_of(const Lightcone__V1__Revocation *item, char out[SCOPE_SIZE]) {
    if (item->older_than_s == 0) {
        (void)snprintf(out, SCOPE_SIZE, "key %.16s", item->key_sha256);
    } else {
        (void)snprintf(out, SCOPE_SIZE, "certificates older than %s",
                       tls_time_format((int64_t)item->older_than_s, (char[TLS_TIME_SIZE]){0}));
    }
    return out;
}

static enum cli_exit change(struct cli *cli, Lightcone__V1__CertRevokeRequest *request) {
    const Lightcone__V1__CertRevokeResponse *response =
        ASK(cli, CertRevoke, request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    const Lightcone__V1__Revocation *item = response->revocation;
    const uint32_t tokens = response->tokens_created;
    const uint32_t grants = response->grants_created;
    if (item == NULL) { return CLI_OK; }
    if (cli->format == CLI_TABLE) {
        (void)fprintf(cli->out, "%s revocation %" PRIu64 ": %s, %s\n",
                      request->add != NULL ? "added" : "removed", item->id, item->subject,
                      scope_of(item, (char[SCOPE_SIZE]){0}));
    }
    if (request->add != NULL && tokens + grants > 0) {
        cli_warn(
            cli,
            "%s created %" PRIu32 " token%s and %" PRIu32
            " grant%s, which stay valid: review `lightcone token list` and `lightcone grant list`",
            item->subject, tokens, plural(tokens), grants, plural(grants));
    }
    access_show_change(
        cli, json_fields(json_of(item, FIELDS), response, "tokens_created grants_created"),
        response);
    return CLI_OK;
}

// --- cert revoke ---

static enum cli_exit run_revoke(struct cli *cli) {
    static const char hint[] =
        "expected the certificate of a user or node, such as certs/alice/client.crt";
    struct tls_identity identity;
    struct bytes *pem = NULL;
    struct err err;
    if (cert_read_chain(cli->args.operands[0], &pem, &err) != STATUS_OK) {
        return cli_fail_text(cli, STATUS_INVALID_ARGUMENT, err.message, hint);
    }
    if (!tls_identity_parse(bytes_slice(pem), &identity) || identity.subject[0] == '\0') {
        bytes_unref(pem);
        return cli_fail_text(cli, STATUS_INVALID_ARGUMENT, "the certificate has no valid name",
                             hint);
    }
    Lightcone__V1__Revocation add = LIGHTCONE__V1__REVOCATION__INIT;
    Lightcone__V1__CertRevokeRequest request = LIGHTCONE__V1__CERT_REVOKE_REQUEST__INIT;
    add.subject = identity.subject;
    add.key_sha256 = hex_format(identity.key, TLS_KEY_HASH_SIZE, (char[TLS_KEY_TEXT_SIZE]){0});
    add.older_than_s = args_flag(&cli->args, "older-than") ? identity.not_before_s : 0;
    request.add = &add;
    request.certificate = (ProtobufCBinaryData){pem->size, pem->data};
    request.force = args_flag(&cli->args, "force");
    const enum cli_exit exit = change(cli, &request);
    bytes_unref(pem);
    return exit;
}

static const struct args_option revoke_options[] = {
    {.name = "older-than",
     .kind = ARGS_FLAG,
     .help = "keep FILE valid, and revoke all earlier certificates of its user or node"},
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "proceed even if a live node is cut off, or the cluster does not accept FILE"},
};

const struct cli_command commands_cert_revoke = {
    .noun = "cert",
    .verb = "revoke",
    .operands = "FILE",
    .summary = "revoke the certificate of a user or node",
    .details = "Nodes reject every certificate with the public key of FILE, and end its streams "
               "and peer connections. If you have no copy of the lost certificate, issue a new "
               "one and pass it with --older-than. You cannot revoke the certificate that you "
               "are using. Tokens and grants are not affected.",
    .examples = "  lightcone cert revoke certs/alice/client.crt\n"
                "  lightcone cert revoke --older-than certs/root/client.crt\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {revoke_options, 2},
    .run = run_revoke,
};

// --- cert revoked ---

static enum cli_exit run_revoked(struct cli *cli) {
    if (args_has(&cli->args, "remove")) {
        Lightcone__V1__CertRevokeRequest request = LIGHTCONE__V1__CERT_REVOKE_REQUEST__INIT;
        request.remove = args_number(&cli->args, "remove");
        return change(cli, &request);
    }
    const Lightcone__V1__RevocationListResponse *list =
        ASK(cli, RevocationList, NULL, NULL, .direct = true);
    if (list == NULL) { return cli->failure; }
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < list->n_revocations; i++) {
        columns_fields(columns_row(out), list->revocations[i], FIELDS);
        columns_cell(out, "REVOKED", "%s", scope_of(list->revocations[i], (char[SCOPE_SIZE]){0}));
    }
    columns_show(out, "revocations", NULL, ">ID, SUBJECT, REVOKED, ~BY, ~AT");
    return CLI_OK;
}

static const struct args_option revoked_options[] = {
    {.name = "remove",
     .kind = ARGS_NUMBER,
     .placeholder = "ID",
     .number_min = 1,
     .number_max = UINT32_MAX,
     .help = "remove this revocation, which makes its certificates valid again"},
};

const struct cli_command commands_cert_revoked = {
    .noun = "cert",
    .verb = "revoked",
    .operands = "",
    .summary = "list or remove certificate revocations",
    .details = "A cluster holds up to 1,024 revocations, and keeps each until you remove it.",
    .examples = "  lightcone cert revoked\n"
                "  lightcone cert revoked --remove 3\n",
    .options = {revoked_options, 1},
    .run = run_revoked,
};
