// SPDX-License-Identifier: Apache-2.0
// identity.h - the data directory of a node: its lock, and the file that says who the node is.
// Invariants: at most one process has a directory open; the boot number grows by one with each
//             open, durably before the open returns; once founded, neither the cluster nor the
//             incarnation is ever replaced; a file that cannot be trusted is never overwritten.
// Ownership:  identity_close gives the lock back and frees the identity.
// Thread:     any one; identity_found blocks on the disk.
// See:        api/node/README.md; tests/unit/api/node/identity_test.c
#pragma once

#include "api/node/join.h"

struct identity;

// Names inside the directory that belong to the identity; everything else is the stores'.
#define IDENTITY_FILE      "identity"
#define IDENTITY_FILE_TEMP "identity.tmp"
#define IDENTITY_LOCK      "LOCK"
#define IDENTITY_OLD_COPY  "old-copy"  // its presence says that the directory was found to be one

// The envelope of the file (codec_seal). Its payload begins with the version that programs need.
enum { IDENTITY_FORMAT = 2, IDENTITY_FORMAT_KIND = 'I', IDENTITY_SIZE_MAX = 16 << 10 };
// An encrypted directory has another kind, and needs that version even before it has a cluster.
enum {
    IDENTITY_FORMAT_KIND_ENCRYPTED = 'E',
    IDENTITY_ENCRYPTED_VERSION = CLUSTER_VERSION_ENCRYPTION
};

// Opens a data directory, creating it (not its parents) and its identity when there is none, and
// raises the boot number. err names the directory or file and what is wrong with it:
// FAILED_PRECONDITION  locked by another process; not a directory; files of somebody else in it;
//                      an old copy; encrypted
// CORRUPT              the identity does not decode, as one that needs migration does not
// NOT_SUPPORTED        the cluster's version is too new for this program
// IO                   not readable or not writable; NO_SPACE: the disk is full
NODISCARD enum status identity_open(const char *data_dir, struct identity **out_identity,
                                    struct err *err);
// The same for a directory that is encrypted, or new. FAILED_PRECONDITION for any other.
NODISCARD enum status identity_open_encrypted(const char *data_dir, struct identity **out_identity,
                                              struct err *err);
void identity_close(struct identity *self);

// The steps of identity_open, for migration. None of them raises the boot number.
// Opens an existing directory, and neither locks, reads nor changes it.
NODISCARD enum status identity_inspect(const char *data_dir, struct identity **out_identity,
                                       struct err *err);
// FAILED_PRECONDITION if another process has the lock.
NODISCARD enum status identity_lock(struct identity *self, struct err *err);
NODISCARD enum status identity_write_pid(struct identity *self, struct err *err);
// Makes the directory's entries durable.
void identity_sync(const struct identity *self);
// Appends the file to `out`. NOT_FOUND, without a message, if there is none.
NODISCARD enum status identity_read_bytes(const struct identity *self, struct buf *out,
                                          struct err *err);
// The same for another small file of the directory.
NODISCARD enum status identity_read_file(const struct identity *self, const char *name,
                                         struct buf *out, struct err *err);
// Takes the identity from these bytes instead of the file.
NODISCARD enum status identity_load_bytes(struct identity *self, struct slice bytes,
                                          struct err *err);

// Replaces a file of the directory atomically and durably, through NAME.tmp. After IO or NO_SPACE,
// the file is unchanged. Threads may replace different files concurrently.
NODISCARD enum status identity_replace_file(const struct identity *self, const char *name,
                                            struct slice bytes, struct err *err);

// The other nodes know of a later state of this directory: it is never opened again, unless another
// process has opened it since, which then is the later state.
void identity_condemn(struct identity *self);

// Gives a node that has not joined a new incarnation if its peer address has changed, because the
// directory may be one of several copies from a machine image. With the same address it keeps the
// incarnation, for which a cluster may have reserved an ID. Errors as for identity_keep_versions.
NODISCARD enum status identity_bind(struct identity *self, const char *address, struct err *err);
// Random, of the directory; never 0.
uint64_t identity_incarnation(const struct identity *self);
// Random, and never replaced; 0 = the directory is not encrypted.
uint64_t identity_encryption_id(const struct identity *self);
// How often the directory was opened, this time included; from 1.
uint32_t identity_boot(const struct identity *self);
// False while the node belongs to no cluster.
bool identity_cluster(const struct identity *self, struct join_cluster *out_cluster);
// What programs have to speak that open the directory from now on, and the cluster's version as far
// as it is known here (cluster_version.h); neither ever falls. Durable before it returns; IO or
// NO_SPACE when the disk refuses: then it is as before. For a founded identity.
NODISCARD enum status identity_keep_versions(struct identity *self, uint32_t needed, uint32_t known,
                                             struct err *err);
uint32_t identity_needed_version(const struct identity *self);
// NOT_SUPPORTED when the directory needs a newer cluster version than `spoken`.
NODISCARD enum status identity_check_version(const struct identity *self, uint32_t spoken,
                                             struct err *err);
// Returns the record of support (support.h); 0 = none.
uint64_t identity_support_ns(const struct identity *self);
// Keeps another one, as identity_keep_versions does.
NODISCARD enum status identity_keep_support(struct identity *self, uint64_t support_ns,
                                            struct err *err);
// Stores the order to rebuild the cluster, likewise.
NODISCARD enum status identity_keep_rebuild(struct identity *self,
                                            const struct catalog_rebuild *order, struct err *err);
// Writes down the cluster, durably before it returns. ALREADY_EXISTS when there is one, IO or
// NO_SPACE when the disk refuses; the identity is as before then.
NODISCARD enum status identity_found(struct identity *self, const struct join_cluster *cluster,
                                     struct err *err);
