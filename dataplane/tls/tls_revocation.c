// SPDX-License-Identifier: Apache-2.0
#include "dataplane/tls/tls_name.h"

#include <string.h>

bool tls_revocation_covers(const struct tls_revocation *self, const struct tls_identity *identity) {
    const bool has_key = memcmp(self->key, identity->key, sizeof(self->key)) == 0;
    if (self->cutoff_s == 0) { return has_key; }
    if (strcmp(self->subject, identity->subject) != 0) { return false; }
    if (identity->not_before_s != self->cutoff_s) {
        return identity->not_before_s < self->cutoff_s;
    }
    return !has_key;
}

bool tls_subject_is_valid(const char *subject) {
    static const char *const kinds[] = {TLS_SUBJECT_USER, TLS_SUBJECT_NODE,
                                        TLS_SUBJECT_COMMON_NAME};
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        const size_t size = strlen(kinds[i]);
        if (strncmp(subject, kinds[i], size) == 0 &&
            tls_word_is_valid(slice_from_string(subject + size))) {
            return true;
        }
    }
    return strcmp(subject, TLS_SUBJECT_NODE "*") == 0;
}
