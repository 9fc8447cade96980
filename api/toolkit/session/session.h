// SPDX-License-Identifier: Apache-2.0
// session.h - from the command line to liblightcone and back: addresses, connections, results and
// errors as text and JSON.
// Invariants: whatever returns an exit code other than CLI_OK has reported why. Locating or opening
//             a session fails below CLUSTER_VERSION_MIN, unless the command allows any version.
// Ownership:  the dispatcher owns cli->session. Whoever opens another session closes it.
// Thread:     one; callbacks of requests run on the client's thread.
// See:        api/client/lightcone.h; api/toolkit/session/README.md
#pragma once

#include "api/client/admin.h"
#include "api/client/lightcone.h"
#include "api/client/url.h"
#include "api/toolkit/base/cli.h"

#include <limits.h>
#include <stdatomic.h>
#include <sys/types.h>

enum { SESSION_ADDRESSES_SIZE = 1024 };

struct session_addresses {
    char text[SESSION_ADDRESSES_SIZE];  // private
    const char *items[LC_ADDRESSES_MAX];
    uint32_t count;
    const char *certs;          // as lc_connect_tls takes them
    char certs_text[PATH_MAX];  // private
    uint32_t timeout_ms;        // the default of a direct call
};

// The addresses and certificates that target_choose picks.
NODISCARD enum cli_exit session_addresses(struct cli *cli, struct session_addresses *out);
// Splits "host:port,host:port". INVALID_ARGUMENT says what is wrong.
NODISCARD enum status session_split(const char *text, struct session_addresses *out,
                                    struct err *err);

enum session_route {
    SESSION_AS_GIVEN,  // through the node of --address when that was given, else to the leaders
    SESSION_GATEWAY,   // through the first node that answers
    SESSION_LEADERS,   // to the leaders
};

struct session_options {
    enum lc_mode mode;
    enum session_route route;
    uint32_t outstanding_max;
    const char *keyspace;  // NULL = none is needed
    bool patient;          // waits for as long as no node answers
    bool needs_full_name;  // rejects the bare name of an active-active keyspace
    bool raw;              // see lc_set_raw
    bool background;       // see lc_set_background; a pipeline that yields needs it
    bool keeps_node;       // even an isolated one, because the command is about its own copy
};

// What a command prints when it first retries a request.
struct session_notice {
    struct cli *cli;
    const char *keyspace;
    const char *advice;  // may be NULL
    atomic_bool shown;
};

struct session {
    struct lc_client *client;
    uint32_t keyspace;
    uint32_t cluster_version;       // 0 = not known
    struct session_notice *notice;  // borrowed; NULL = retries are silent
    const char *home;               // the full name, if the keyspace is a home; the client owns it
    struct session_addresses *addresses;  // for direct calls; cli->session owns them
    struct cli *cli;                      // for CALL_PREFERS_FRESH
};

// Finds the addresses of cli->session, once, and puts those of nodes with a quorum first. Direct
// calls need no more than that.
NODISCARD enum cli_exit session_locate(struct cli *cli);
// Connects cli->session, unless it is connected. NULL means the default options.
NODISCARD enum cli_exit session_connect(struct cli *cli, const struct session_options *options);
// Closes cli->session. Only the dispatcher calls it.
void session_end(struct cli *cli);

// Opens an additional session, for a command that needs several.
NODISCARD enum cli_exit session_open(struct cli *cli, const struct session_options *options,
                                     struct session *out);
void session_close(struct session *self);
// Prints the session's notice, once. The workers of a fan-out may call it.
void session_note_retry(const struct session *self, const struct err *cause);

// Frees the reply and returns `st`. After a failure, the error is `prefix` and the reply's message.
enum status session_end_reply(struct lc_reply *reply, enum status st, const char *prefix,
                              struct err *err);

// Reports a failed direct call, with the hint that fits it.
enum cli_exit session_try_failed(struct cli *cli, const struct err *err);

// --- Another command of this program, as a child process in its own process group

struct session_spawn {
    const char *const *words;      // terminated by NULL
    const char *const *variables;  // likewise, "NAME=VALUE"; optional. The rest is inherited
    uint32_t timeout_ms;
    int outputs[2];    // its stdout and stderr
    int inherited[2];  // further descriptors; 0 = none
};
NODISCARD enum status session_spawn(const struct session_addresses *addresses,
                                    const struct session_spawn *spawn, pid_t *out, struct err *err);
// Returns "host:port,host:port", in the arena.
const char *session_address_list(const struct session_addresses *self);

// --- Operands

// "NODE", "SHARD": a whole number of 1 to max.
NODISCARD enum cli_exit session_number(struct cli *cli, size_t operand, const char *name,
                                       uint64_t max, uint64_t *out);
// A key with escapes, a tuple with --tuples, or the text as it is when `literal`. Appended.
// Refuses a key that looks like a tuple, unless --tuples or `literal` says what it is.
NODISCARD enum cli_exit session_key(struct cli *cli, const char *text, bool literal,
                                    struct buf *out);
#define SESSION_OPTION_LITERAL                                                   \
    {                                                                            \
        .name = "literal", .kind = ARGS_FLAG,                                    \
        .help = "do not interpret escapes or tuples in keys on the command line" \
    }
// 32 hexadecimal digits, not all zero.
NODISCARD enum cli_exit session_txn_id(struct cli *cli, const char *text,
                                       uint8_t out[LC_TXN_ID_SIZE]);

// --- Results

// Reports a result that is not OK. hint may be NULL.
enum cli_exit session_fail(struct cli *cli, const struct lc_result *result, const char *hint);
// {"hlc", "served_by", "certificate": {...}}
json_t *session_header_json(const struct lc_result *result);
json_t *session_certificate_json(const struct lc_certificate *certificate);
// "session_token": what a later --session takes; and "home", where it is valid.
void session_json_token(json_t *object, const struct session *session);
// One line: by which evidence, how old; of a result also which node answered.
void session_note_header(struct cli *cli, const struct lc_result *result);
void session_note_certificate(struct cli *cli, const struct lc_certificate *certificate);
void session_txn_text(const uint8_t txn[LC_TXN_ID_SIZE], char out[2 * LC_TXN_ID_SIZE + 1]);

// --- Which cluster a command talks to, and the keyspace of its URL.
// Invariants: a cluster that the user has named wins over one that happens to run on this machine.
// Ownership:  results point into the caller's struct, the command line or the environment.
// Thread:     any.
// See:        docs/how-to/use-the-cli.md "Connect"; tests/cluster/cli/url_test.py

struct target {
    const char *origin;     // "--address", or the name of a variable
    const char *addresses;  // "host:port,host:port"; not checked yet
    const char *certs;      // NULL = the library's default
    const char *keyspace;   // NULL = no URL is in use
    // Private.
    struct lc_url url;
    char dev_addresses[LC_URL_ADDRESSES_SIZE];
    char dev_certs[PATH_MAX];
};

// Takes the first of --address, $LIGHTCONE_ADDRESS, $LIGHTCONE_URL, a running development cluster
// and 127.0.0.1:7401. Certificates come from --certs, the URL in use, $LIGHTCONE_CERTS or the
// development cluster.
NODISCARD enum cli_exit target_choose(struct cli *cli, struct target *out);
// Returns the variable that sends commands to other nodes than these, or NULL.
const char *target_overriding_variable(const char *addresses);
// Call before the command runs. Replaces a KEYSPACE operand of "." with the URL's keyspace, and
// warns about one that differs from it.
NODISCARD enum cli_exit target_resolve_keyspace(struct cli *cli);
