// SPDX-License-Identifier: Apache-2.0
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/assert.h"

#include <openssl/evp.h>

#include <pthread.h>
#include <string.h>

static EVP_MD *sha256;

// Looking the algorithm up costs more than hashing a record.
static void fetch_sha256(void) {
    sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
}

struct ledger_hash ledger_hash_of(struct slice first, struct slice second) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, fetch_sha256);
    struct ledger_hash hash;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    if (ctx == NULL || EVP_DigestInit_ex(ctx, sha256, NULL) != 1 ||
        EVP_DigestUpdate(ctx, first.data, first.size) != 1 ||
        EVP_DigestUpdate(ctx, second.data, second.size) != 1 ||
        EVP_DigestFinal_ex(ctx, hash.bytes, NULL) != 1) {
        FATAL("OpenSSL cannot compute SHA-256");
    }
    EVP_MD_CTX_free(ctx);
    return hash;
}

struct ledger_hash ledger_hash_leaf(struct slice entry) {
    return ledger_hash_of(SLICE_LITERAL("\0"), entry);
}

struct ledger_hash ledger_hash_node(struct ledger_hash left, struct ledger_hash right) {
    const struct ledger_hash both[] = {left, right};
    return ledger_hash_of(SLICE_LITERAL("\1"), slice_make(both, sizeof(both)));
}

struct ledger_hash ledger_hash_subtree(const struct ledger_hash *hashes, size_t count) {
    ASSERT(count <= LEDGER_TILE_WIDTH);
    ASSERT(__builtin_popcountll(count) == 1);
    struct ledger_hash parents[LEDGER_TILE_WIDTH / 2];
    for (; count > 1; count /= 2, hashes = parents) {
        for (size_t i = 0; i < count / 2; i++) {
            parents[i] = ledger_hash_node(hashes[2 * i], hashes[2 * i + 1]);
        }
    }
    return hashes[0];
}

bool ledger_hash_equal(struct ledger_hash a, struct ledger_hash b) {
    return memcmp(a.bytes, b.bytes, LEDGER_HASH_SIZE) == 0;
}
