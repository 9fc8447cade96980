// SPDX-License-Identifier: Apache-2.0
// Options are printed as they are typed.
#include "api/cli/keyspace/keyspace_options.h"

#include <string.h>

enum cli_exit keyspace_options_check(struct cli *cli) {
    const char *text = args_text(&cli->args, "compaction");
    if (text != NULL && !args_is_choice("manual|auto", text)) {
        return cli_usage(cli, "--compaction: expected manual or auto");
    }
    text = args_text(&cli->args, "provenance");
    if (text == NULL || args_is_choice("on|off", text)) { return CLI_OK; }
    return cli_usage(cli, "--provenance: expected on or off");
}

Lightcone__V1__KeyspaceOptions *keyspace_options_parse(const struct cli *cli,
                                                       Lightcone__V1__KeyspaceOptions *out) {
    const struct args *args = &cli->args;
    const char *provenance = args_text(args, "provenance");
    lightcone__v1__keyspace_options__init(out);
    out->provenance = provenance != NULL && strcmp(provenance, "on") == 0;
    out->no_provenance = provenance != NULL && !out->provenance;
    out->max_size = args_number(args, "max-size");
    out->no_max_size = args_has(args, "max-size") && out->max_size == 0;
    out->max_ops = args_number(args, "max-ops");
    out->no_max_ops = args_has(args, "max-ops") && out->max_ops == 0;
    out->max_bandwidth = args_number(args, "max-bandwidth");
    out->no_max_bandwidth = args_has(args, "max-bandwidth") && out->max_bandwidth == 0;
    const char *compaction = args_text(args, "compaction");
    out->manual_compaction = compaction != NULL && strcmp(compaction, "manual") == 0;
    out->no_manual_compaction = compaction != NULL && !out->manual_compaction;
    return protobuf_c_message_get_packed_size(&out->base) > 0 ? out : NULL;
}

static void add_limit(const char *name, uint64_t limit, enum units_unit unit, char *out) {
    if (limit == 0) { return; }
    const size_t size = strlen(out);
    char text[UNITS_TEXT_SIZE];
    (void)snprintf(out + size, KEYSPACE_OPTIONS_TEXT_SIZE - size, "%s%s %s", size > 0 ? ", " : "",
                   name, units_format(limit, unit, text));
}

const char *keyspace_options_format(const Lightcone__V1__KeyspaceOptions *options,
                                    char out[KEYSPACE_OPTIONS_TEXT_SIZE]) {
    if (options == NULL) { return "none"; }
    (void)snprintf(out, KEYSPACE_OPTIONS_TEXT_SIZE, "%s%s%s",
                   options->provenance ? "provenance on" : "",
                   options->provenance && options->manual_compaction ? ", " : "",
                   options->manual_compaction ? "compaction manual" : "");
    add_limit("max-size", options->max_size, UNITS_BYTES, out);
    add_limit("max-ops", options->max_ops, UNITS_NONE, out);
    add_limit("max-bandwidth", options->max_bandwidth, UNITS_BYTES, out);
    return out;
}

void keyspace_options_print(struct cli *cli, const char *label,
                            const Lightcone__V1__Keyspace *keyspace) {
    if (keyspace->options == NULL) { return; }
    char text[KEYSPACE_OPTIONS_TEXT_SIZE];
    (void)fprintf(cli->out, "%s %s\n", label, keyspace_options_format(keyspace->options, text));
}
