// SPDX-License-Identifier: Apache-2.0
// doc_decode_internal.h - what the decoders of the collection calls share.
// Invariants: each function fills the refusal if it fails.
// Ownership:  results live as long as the call. Keys are built in scratch->merges.
// Thread:     whoever has the request.
// See:        api/data/doc.h
#pragma once

#include "api/data/doc.h"

struct doc_decoder {
    struct data_scratch *scratch;
    struct data_doc *doc;
    struct data_doc_origin origin;
    struct data_refusal *refusal;
    uint32_t keyspace;
    struct access_list access;
};

// Refuses a field with INVALID_ARGUMENT.
#define DOC_INVALID(self, field, limit, ...) \
    data__refuse((self)->refusal, STATUS_INVALID_ARGUMENT, field, limit, __VA_ARGS__)

// Returns how often a message has a field.
size_t data__doc_count(struct slice message, uint32_t number);
// Sets self->keyspace.
NODISCARD enum status data__doc_keyspace(struct doc_decoder *self,
                                         const struct data_common *common);
// Checks the collection's name, and that the caller's grants cover the collection.
NODISCARD enum status data__doc_root(struct doc_decoder *self, struct slice name,
                                     enum access_use use, struct slice *out_root);
// Turns a DocKey into the stored key of its document, whose end is the primary.
NODISCARD enum status data__doc_key(struct doc_decoder *self, struct slice root,
                                    struct slice message, struct slice *out_key,
                                    struct slice *out_primary);
// Adds a valid DocKey of the last collection to the audit log, if that collection is audited.
NODISCARD enum status data__doc_audit_key(struct doc_decoder *self, struct slice message);
// Validates JSON text, and trims the blanks around it.
NODISCARD enum status data__doc_value(struct slice *json, struct data_refusal *refusal);
enum status data__doc_rejected(struct data_refusal *refusal, const char *field,
                               const struct collection_rejection *why);

// doc_decode_write.c
NODISCARD enum status data__doc_decode_write(struct doc_decoder *self, struct slice request);
