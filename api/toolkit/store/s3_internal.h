// SPDX-License-Identifier: Apache-2.0
// s3_internal.h - the S3 client behind store_s3.c.
// See:        docs/how-to/backup.md; tests/unit/api/toolkit/s3_test.c;
//             tests/cluster/backup/s3_protocol_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <jansson.h>

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#define S3_SECOND_NS UINT64_C(1000000000)

// --- Credentials from a provider: a `credential_process`, or the container's endpoint.
// Invariants: all stores share one cache, so the provider is asked once at a time. Nobody waits for
//             it while usable credentials exist, except the thread that asks it.
// Ownership:  the caller releases the result.
// Thread:     any; a call may block for 15 s.

struct s3_credentials {
    uint64_t serial;  // grows with each valid output of the provider; 0 = none
    json_t *json;     // in the format of a `credential_process`
};

// Sets *latest to the provider's last valid output, if that has a higher serial number. `refused`
// is an access key that S3 has just rejected, or NULL. An error describes the last run, even if
// older credentials exist. A NULL `command` stands for the container's endpoint.
NODISCARD enum status s3_provider_credentials(const char *command, const char *endpoint,
                                              struct s3_credentials *latest, const char *refused,
                                              struct err *err);

#define S3_CONTAINER_VARIABLE "AWS_CONTAINER_CREDENTIALS_FULL_URI"
// Appends the response of the container's endpoint. An error quotes neither it nor the token.
NODISCARD enum status s3_container_get(struct buf *out, struct err *err);

// --- The address of a bucket, its credentials and the settings for transfers.
// Invariants: there is no default endpoint, and the address never changes. No message shows the
//             value of a setting.
// Ownership:  a config owns its values; the caller ends it, whatever the status.
// Thread:     any. The credentials and the region may change, and are guarded by `mutex`.

enum s3_setting {
    S3_ENDPOINT,  // without a slash at its end
    S3_ACCESS_KEY,
    S3_SECRET_KEY,
    S3_SESSION_TOKEN,
    S3_PROCESS,
    S3_SOURCE,  // "container"; S3_PROCESS takes precedence
    S3_SERVICE_ENDPOINT,
    S3_SSE,
    S3_SSE_KEY,
    S3_REGION,
    S3_DEFAULT_REGION,
    S3_CA_BUNDLE,
    S3_MAX_ATTEMPTS,
    S3_PAGE_SIZE,
    S3_ADDRESSING,
    S3_BUFFER_MB,
    S3_LOCK_SECONDS,
    S3_SETTING_COUNT
};

struct s3_config {
    char *values[S3_SETTING_COUNT];  // NULL = not set
    uint64_t attempts;
    uint64_t page_size;
    uint64_t buffer_mb;
    uint64_t lock_s;     // 0 = no locks
    const char *scheme;  // with its ://
    struct buf host;     // HOST[:PORT], including the bucket with virtual-host addressing
    struct buf path;     // of the bucket, without a slash at its end; may be empty
    char *file;          // that has the credentials; NULL = they are not in a regular file
    const char *ca_file;
    pthread_mutex_t mutex;
    _Atomic uint64_t serial;  // of the credentials from the provider
    uint64_t generation;      // counts the changes of the credentials and the region
};

// Reads NAME=VALUE lines, or the environment if `file` is NULL. `bucket` needs no escaping.
NODISCARD enum status s3_config_read(const char *file, struct slice bucket, struct s3_config *out,
                                     struct err *err);
void s3_config_deinit(struct s3_config *self);

// Reads the credentials again, from their file or provider. Keeps the old ones, and says why, if
// that fails or the file now names another endpoint. `refused` is as above.
NODISCARD enum status s3_config_renew(struct s3_config *self, const char *refused, struct err *err);

// The caller of these holds the mutex.

const char *s3_config_region(const struct s3_config *self);
// Switches to the region that the server expects, unless AWS_REGION is set.
void s3_config_suggest_region(struct s3_config *self, const char *region);

// --- AWS Signature Version 4 for S3.
// Invariants: the target and the headers are signed exactly as given.
// Ownership:  everything is borrowed for the call.
// Thread:     any.

enum { S3_SHA256_TEXT_SIZE = 65 };

struct s3_header {
    const char *name;   // in lowercase
    const char *value;  // NULL = omit the header
};

struct s3_signing {
    const char *method;
    const char *target;               // PATH[?QUERY], escaped, with the query sorted
    const struct s3_header *headers;  // sorted by name
    size_t header_count;
    const char *body_sha256;
    const char *time;  // such as 20130524T000000Z
    const char *region;
    const char *access_key;
    const char *secret_key;
};

// Appends the value of the Authorization header.
void s3_sign(const struct s3_signing *request, struct buf *out);
// Returns the hash in hexadecimal.
void s3_sha256(struct slice bytes, char out[S3_SHA256_TEXT_SIZE]);

// --- The XML of S3: a page of a listing, a batch of deletions, and an error.
// Invariants: an incomplete document, or one of another kind, never passes as the last page.
// Ownership:  results go into the caller's objects.
// Thread:     any.
// See:        tests/unit/api/toolkit/backup_format_test.c; tests/fuzz/backup_targets.c

enum { S3_CODE_SIZE = 64 };

// Adds the last segment of each key (false) and common prefix (true) to the object `names`. Sets
// `token` to the continuation token, which is empty on the last page. CORRUPT.
NODISCARD enum status s3_xml_listing(struct slice xml, json_t *names, struct buf *token);
// Appends a key to the body of a DeleteObjects request.
void s3_xml_add_key(struct buf *out, const char *key);
// Returns whether a response to DeleteObjects is complete, and reports no failure.
bool s3_xml_deleted_all(struct slice xml);
// Returns an error's code, such as NoSuchBucket, or "". It has only letters and digits.
void s3_xml_error(struct slice xml, char out[S3_CODE_SIZE]);
// Returns the region that an error names, or else `fallback`, up to its first invalid character.
void s3_xml_region(struct slice xml, const char *fallback, char out[S3_CODE_SIZE]);

// --- Signed requests to an S3 bucket over one connection, with retries.
// Invariants: requests go only to the configured address; redirects are errors.
// Ownership:  a client borrows its config, which it may share with others.
// Thread:     one at a time; a request blocks.

struct s3_request {
    const char *method;  // every request must be safe to retry
    const char *target;  // /PATH?QUERY, escaped, with the query sorted
    struct slice body;
    uint64_t offset;
    size_t size;                   // of the range to get; 0 = no range
    bool if_absent;                // asks the server not to overwrite an object
    const char *if_match;          // asks it to overwrite only this ETag; may be NULL
    bool optional;                 // gives up within seconds
    const atomic_bool *cancelled;  // another thread may set it; may be NULL
};

struct s3_client;
struct s3_client *s3_client_create(struct s3_config *config);
void s3_client_destroy(struct s3_client *self);
// Replaces the initialized buffer `out` with the response. The errors are those of
// s3_error_explain, and UNAVAILABLE means that all attempts failed.
NODISCARD enum status s3_client_call(struct s3_client *self, const struct s3_request *request,
                                     struct buf *out, struct err *err);
// Returns a header of the last response, or "". It is valid until the next call.
const char *s3_client_header(const struct s3_client *self, const char *name);
// Returns whether the last call failed for invalid credentials.
bool s3_client_was_refused(const struct s3_client *self);
// Returns whether it failed because the server does not implement the request or a header.
bool s3_client_was_unsupported(const struct s3_client *self);

// --- Runs S3 requests in the background, each on its own thread and connection.
// Invariants: transfers start in order, at most S3_POOL_THREADS at a time.
// Ownership:  the caller owns a transfer, but must not change or free it until it is done.
// Thread:     one caller.
// See:        api/toolkit/store/README.md

enum { S3_POOL_THREADS = 32 };

struct s3_transfer {
    struct s3_request request;
    atomic_bool cancelled;  // set it to make the transfer end within about a second
    // The results.
    struct buf response;
    struct err err;
    // Private.
    bool done;
    struct s3_transfer *next;
};

struct s3_pool;
struct s3_pool *s3_pool_create(struct s3_config *config);
// All transfers must be done.
void s3_pool_destroy(struct s3_pool *self);
void s3_pool_start(struct s3_pool *self, struct s3_transfer *transfer);
bool s3_pool_is_done(struct s3_pool *self, const struct s3_transfer *transfer);
void s3_pool_wait(struct s3_pool *self, const struct s3_transfer *transfer);

// --- A lease in an S3 object, which turns away a second writer of a folder.
// Invariants: the lease is advisory. A paused holder may write after it has lost the lease, so
//             no data may depend on it.
// Ownership:  a lock borrows its config.
// Thread:     one caller; a thread of the lock renews the lease.
// See:        docs/how-to/backup.md "Locks"

struct s3_lock;
// Waits until the lease of a crashed holder has expired, unless it has a lower $LIGHTCONE_FENCE.
// FAILED_PRECONDITION: the holder is alive. Succeeds without a lease if the bucket refuses the
// object.
NODISCARD enum status s3_lock_acquire(struct s3_config *config, const char *target,
                                      struct s3_lock **out, struct err *err);
void s3_lock_release(struct s3_lock *self);
const char *s3_lock_target(const struct s3_lock *self);
// Returns whether another process has taken over.
bool s3_lock_is_lost(const struct s3_lock *self);
