// SPDX-License-Identifier: Apache-2.0
// config_internal.h - the table of settings, between the reader of YAML and the checks of values.
// Invariants: names are unique; no name is the section of another.
// Ownership:  static data.
// Thread:     as config.h.
// See:        api/node/config_schema.c
#pragma once

#include "api/node/config.h"

enum config__type {
    CONFIG__PATH,
    CONFIG__LISTEN,   // host:port, port 0 allowed
    CONFIG__ADDRESS,  // host:port
    CONFIG__NAME,     // printable ASCII without spaces, may be empty
    CONFIG__NUMBER,   // uint64_t
    CONFIG__DEGREES,  // int32_t microdegrees
    CONFIG__FLAG,     // bool
    CONFIG__SWITCH,   // enum node_config_switch; defaults to auto
    CONFIG__LEVEL,    // enum log_level
    CONFIG__JOIN,     // join and join_count
    CONFIG__TYPE_COUNT
};

struct config__setting {
    const char *name;  // section.key, or key
    enum config__type type;
    uint64_t offset;   // in struct node_config
    uint64_t min;      // NUMBER: smallest value; DEGREES: unused
    uint64_t max;      // NUMBER: largest value; DEGREES: of the absolute value; texts: array size
    bool optional;     // a path or address that may be left unset
    bool reloadable;   // api/daemon/watch.c applies it on SIGHUP
    const char *help;  // for docs/reference/configuration.md
};

extern const struct config__setting CONFIG__SETTINGS[];
extern const uint32_t CONFIG__SETTING_COUNT;

// One scalar of the file.
struct config__scalar {
    const char *text;  // NUL-terminated
    uint64_t size;     // bytes, a NUL inside counts
    bool plain;        // not quoted
};

// Puts the value into the place of the setting; INVALID_ARGUMENT says what is wrong with it,
// without the name of the setting. For JOIN: appends one.
NODISCARD enum status config__set(const struct config__setting *setting,
                                  const struct config__scalar *value, struct node_config *out,
                                  struct err *err);
// What the type wants, for "expected a number".
const char *config__type_text(enum config__type type);
// Returns how many strings make up the setting's value: 0 unless it is text or a list.
uint32_t config__text_count(const struct config__setting *setting,
                            const struct node_config *config);
const char *config__text(const struct config__setting *setting, const struct node_config *config,
                         uint32_t index);
// `field` points into the configuration.
bool config__is_explicit(const struct node_config *self, const uint64_t *field);
// Returns whether the instance has a file of its own, and that file's path.
bool config__find_own_file(const struct node_config_source *source,
                           char out[NODE_CONFIG_PATH_SIZE_MAX]);
// Sets the default of nodes_per_host from the data directories that such files beside `path` name.
void config__count_host_nodes(const char *path, struct node_config *config);
// Turns the configuration of the host's first node into that of a numbered instance.
NODISCARD enum status config__derive_instance(const char *name, struct node_config *config,
                                              struct err *err);
// Appends the first indenting tab, invisible or look-alike character outside comments to the error.
void config__explain_characters(struct slice text, struct err *err);
