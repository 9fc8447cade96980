// SPDX-License-Identifier: Apache-2.0
// The node validates a policy, so that the CLI and other clients get the same errors and warnings.
#include "api/cli/policy.h"

#include "api/cli/base/text.h"
#include "api/cli/base/wait.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <string.h>

static bool take_text(const struct cli *cli, const char *name, char **out) {
    const char *text = args_text(&cli->args, name);
    if (text == NULL || text[0] == '\0') { return false; }
    *out = (char *)text;
    return true;
}

Lightcone__V1__Policy *policy_from_options(const struct cli *cli, Lightcone__V1__Policy *out) {
    lightcone__v1__policy__init(out);
    out->voters = (uint32_t)args_number(&cli->args, "voters");
    const bool survive = take_text(cli, "survive", &out->survive);
    const bool regions = take_text(cli, "regions", &out->regions);
    const bool leaders = take_text(cli, "leaders", &out->leaders);
    const bool readers = take_text(cli, "read-regions", &out->read_regions);
    const bool age = args_has(&cli->args, "max-read-age");
    out->max_read_age_ms = args_number(&cli->args, "max-read-age") / 1000;
    out->no_max_read_age = age && out->max_read_age_ms == 0;
    return out->voters != 0 || survive || regions || leaders || readers || age ? out : NULL;
}

static bool matches(const char *actual, const char *wanted) {
    return wanted[0] == '\0' || strcmp(actual, wanted) == 0;
}

bool policy_includes(const Lightcone__V1__Policy *actual, const Lightcone__V1__Policy *wanted) {
    if (wanted == NULL) { return true; }
    return actual != NULL && (wanted->voters == 0 || actual->voters == wanted->voters) &&
           matches(actual->survive, wanted->survive) && matches(actual->regions, wanted->regions) &&
           matches(actual->leaders, wanted->leaders) &&
           matches(actual->read_regions[0] != '\0' ? actual->read_regions : "none",
                   wanted->read_regions) &&
           (wanted->max_read_age_ms == 0 || actual->max_read_age_ms == wanted->max_read_age_ms);
}

enum cli_exit policy_follow(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                            char *const *warnings, size_t warning_count) {
    for (size_t i = 0; i < warning_count; i++) {
        cli_warn(cli, "warning: %s", warnings[i]);
    }
    if (!args_flag(&cli->args, "wait")) { return CLI_OK; }
    Lightcone__V1__OpListRequest request = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char subject[] = "keyspace";
    request.subject = subject;
    request.name = keyspace->name;
    const struct wait limit = wait_start(args_number(&cli->args, "wait-seconds"), 0);
    const enum cli_exit exit = operation_wait(cli, &request, keyspace->version);
    if (exit != CLI_OK || !args_has(&cli->args, "leaders") || keyspace->policy == NULL ||
        strcmp(keyspace->policy->leaders, "any") == 0) {
        return exit;
    }
    return policy_wait_for_leaders(cli, keyspace, &limit);
}

void policy_print(struct cli *cli, const Lightcone__V1__Policy *policy) {
    (void)fprintf(cli->out, "%" PRIu32 " voter%s, survive %s, regions %s, leaders %s",
                  policy->voters, plural(policy->voters), policy->survive, policy->regions,
                  policy->leaders);
    if (policy->read_regions[0] != '\0') {
        (void)fprintf(cli->out, ", read regions %s", policy->read_regions);
    }
    if (policy->max_read_age_ms != 0) {
        char age[TEXT_SIZE];
        (void)fprintf(cli->out, ", max read age %s",
                      text_format_retention(policy->max_read_age_ms, age));
    }
    (void)fputc('\n', cli->out);
}

const char *policy_mode(const Lightcone__V1__Keyspace *keyspace) {
    if (keyspace->etcd) { return "etcd"; }
    return keyspace->strict ? "strict" : "-";
}
