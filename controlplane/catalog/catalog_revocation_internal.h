// SPDX-License-Identifier: Apache-2.0
// catalog_revocation_internal.h - the steps of CHANGE_ACCESS that add and remove a revocation.
// Invariants: a step that fails changes nothing.
// Ownership:  arguments are borrowed.
// Thread:     as in catalog.h.
// See:        controlplane/catalog/catalog_revocation.h
#pragma once

#include "controlplane/catalog/catalog_access_change.h"

void catalog__revocation_encode(struct codec_writer *w, const struct catalog_revocation *self);
void catalog__revocation_decode(struct codec_reader *r, struct catalog_revocation *out);
NODISCARD enum status catalog__revocation_add(struct catalog *self,
                                              const struct catalog_revocation *item,
                                              struct catalog_receipt *receipt, struct err *err);
NODISCARD enum status catalog__revocation_remove(struct catalog *self, uint64_t id,
                                                 struct catalog_receipt *receipt, struct err *err);
