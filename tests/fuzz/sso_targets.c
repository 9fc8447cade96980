// SPDX-License-Identifier: Apache-2.0
// Single sign-on: tokens, key sets and the file of providers. A fuzzer cannot sign, so one target
// signs its input, to reach the code behind the signature.
#include "api/sso/provider.h"
#include "controlplane/catalog/catalog_access.h"
#include "dataplane/base/mem.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/api/sso/signer.h"

#include <string.h>

#define PROVIDERS                                                          \
    "idp:\n  issuer: i\n  audience: [db, other]\n  jwks_file: keys.json\n" \
    "  groups_claim: realm.access.roles\n  aliases: {ann: app}\n"          \
    "mail: {issuer: m, audience: db, jwks_file: keys.json, user_claim: email}\n"
#define CLAIMS                                                                         \
    "{\"iss\":\"i\",\"aud\":[\"db\"],\"exp\":2e9,\"nbf\":1,\"sub\":\"bob\",\"email\":" \
    "\"a@b\",\"email_verified\":true,\"realm.access\":{\"roles\":[\"x\",\"y z\"]}}"

enum { KEY_COUNT = 3, KEYS_SIZE_MAX = 4096 };
static const char *const TYPES[KEY_COUNT] = {"P-256", "RSA-2048", "Ed25519"};
static const char *const ALGORITHMS[KEY_COUNT] = {"ES256", "RS256", "EdDSA"};
static const char *const HEADERS[KEY_COUNT] = {"{\"alg\":\"ES256\",\"kid\":\"P-256\"}",
                                               "{\"alg\":\"RS256\"}", "{\"alg\":\"EdDSA\"}"};

struct world {
    EVP_PKEY *keys[KEY_COUNT];
    char *tokens[KEY_COUNT];
    char key_set[KEYS_SIZE_MAX];
    struct sso_providers *providers;
};

static void must(enum status st) {
    ASSERT(st == STATUS_OK);
}

static const struct world *world(void) {
    static struct world self;
    if (self.providers != NULL) { return &self; }
    json_t *set = json_pack("{s:[]}", "keys");
    for (size_t i = 0; i < KEY_COUNT; i++) {
        self.keys[i] = signer_key(TYPES[i]);
        self.tokens[i] = signer_token(self.keys[i], ALGORITHMS[i], slice_from_string(HEADERS[i]),
                                      SLICE_LITERAL(CLAIMS));
        (void)json_array_append_new(json_object_get(set, "keys"),
                                    signer_jwk(self.keys[i], TYPES[i]));
    }
    (void)json_dumpb(set, self.key_set, sizeof(self.key_set) - 1, 0);
    json_decref(set);
    must(sso_providers_parse(SLICE_LITERAL(PROVIDERS), &self.providers, NULL));
    for (uint32_t i = 0; i < self.providers->count; i++) {
        must(
            jose_keys_parse(slice_from_string(self.key_set), &self.providers->items[i].keys, NULL));
    }
    return &self;
}

// Returns whether the token passes.
static bool check_token(struct slice token) {
    struct sso_claims claims;
    if (sso_providers_verify(world()->providers, token, &claims) != SSO_OK) { return false; }
    ASSERT(catalog_grantee_is_valid(slice_from_string(claims.name)));
    ASSERT(strncmp(claims.name, "idp:", 4) == 0 || strncmp(claims.name, "mail:", 5) == 0 ||
           strcmp(claims.name, "app") == 0);
    for (const char *c = claims.short_name; *c != '\0'; c++) {
        ASSERT(*c >= ' ' && *c <= '~');
    }
    for (uint32_t i = 0; i < claims.group_count; i++) {
        ASSERT(strncmp(claims.groups[i], "group:", 6) == 0);
        ASSERT(catalog_grantee_is_valid(slice_from_string(claims.groups[i])));
    }
    sso_claims_deinit(&claims);
    return true;
}

// Only what was signed here may pass.
static void run_token(struct slice in) {
    if (!check_token(in)) { return; }
    bool was_signed = false;
    for (size_t i = 0; i < KEY_COUNT; i++) {
        const char *token = world()->tokens[i];
        was_signed |=
            slice_has_prefix(in, slice_make(token, (size_t)(strrchr(token, '.') + 1 - token)));
    }
    ASSERT(was_signed);
}

static void seed_token(const struct fuzz_seeds *seeds) {
    for (size_t i = 0; i < KEY_COUNT; i++) {
        const bool passes = check_token(slice_from_string(world()->tokens[i]));
        ASSERT(passes);
        fuzz_seed(seeds, slice_from_string(world()->tokens[i]));
    }
}

// The input is a header, a newline and a payload.
static void run_claims(struct slice in) {
    const uint8_t *end = in.size > 0 ? memchr(in.data, '\n', in.size) : NULL;
    if (end == NULL) { return; }
    const size_t size = (size_t)(end - in.data);
    char *token = signer_token(world()->keys[0], ALGORITHMS[0], slice_make(in.data, size),
                               slice_make(end + 1, in.size - size - 1));
    (void)check_token(slice_from_string(token));
    mem_free(token);
}

static void seed_claims(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL("{\"alg\":\"ES256\",\"kid\":\"P-256\"}\n" CLAIMS));
}

static void run_keys(struct slice in) {
    struct jose_keys *keys = NULL;
    if (jose_keys_parse(in, &keys, NULL) != STATUS_OK) { return; }
    for (size_t i = 0; i < KEY_COUNT; i++) {
        struct jose_token token;
        if (jose_token_init(&token, slice_from_string(world()->tokens[i])) == SSO_OK) {
            (void)!jose_token_verify(&token, keys);
        }
        jose_token_deinit(&token);
    }
    jose_keys_unref(keys);
}

static void seed_keys(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, slice_from_string(world()->key_set));
}

static void run_providers(struct slice in) {
    struct sso_providers *providers = NULL;
    if (sso_providers_parse(in, &providers, NULL) != STATUS_OK) { return; }
    for (uint32_t i = 0; i < providers->count; i++) {
        struct sso_claims claims;
        providers->items[i].keys = jose_keys_ref(world()->providers->items[0].keys);
        if (sso_providers_verify(providers, slice_from_string(world()->tokens[1]), &claims) ==
            SSO_OK) {
            ASSERT(strcmp(claims.name, CATALOG_ROOT) != 0);
            sso_claims_deinit(&claims);
        }
    }
    sso_providers_unref(providers);
}

static void seed_providers(const struct fuzz_seeds *seeds) {
    fuzz_seed(seeds, SLICE_LITERAL(PROVIDERS));
}

const struct fuzz_target fuzz_sso_targets[] = {
    {"sso_token", run_token, seed_token, true},
    {"sso_claims", run_claims, seed_claims, true},
    {"sso_keys", run_keys, seed_keys, true},
    {"sso_providers", run_providers, seed_providers, true},
    {NULL, NULL, NULL, false},
};
