// SPDX-License-Identifier: Apache-2.0
// JSON is written with single quotes here. tests/cluster/security/sso_test.py signs with another
// library, and uses the token formats of real providers.
#include "api/sso/sso.h"

#include "api/sso/provider.h"
#include "dataplane/base/mem.h"
#include "tests/lib/test.h"
#include "tests/unit/api/sso/signer.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PROVIDER "idp: {issuer: 'https://idp', audience: [db, other], jwks_file: keys.json"
#define BASE     "'iss':'https://idp','aud':'db','exp':2000"
#define ANN      "{" BASE ",'sub':'ann'}"
#define EDDSA    "{'alg':'EdDSA','kid':'ed'}"
#define SECOND   UINT64_C(1000000)
#define NOW      (1000 * SECOND)

enum { PATH_SIZE = 600, TEXT_SIZE = 16384 };

static EVP_PKEY *rsa;
static EVP_PKEY *ed;
static struct scratch_dir dir;
static struct sso *sso;

void test_program_setup(void) {
    rsa = signer_key("RSA-2048");
    ed = signer_key("Ed25519");
}

static void write_file(const char *name, const char *text) {
    char path[PATH_SIZE];
    scratch_dir_join(&dir, name, path, sizeof(path));
    FILE *file = fopen(path, "we");
    assert_true(fputs(text, file) >= 0 && fclose(file) == 0);
    if (sso != NULL) { sso_reload(sso); }
}

// Takes a list of keys.
static void publish(const char *name, json_t *keys) {
    char text[TEXT_SIZE] = "";
    json_t *set = json_pack("{s:o}", "keys", keys);
    assert_true(json_dumpb(set, text, sizeof(text) - 1, 0) < sizeof(text));
    json_decref(set);
    write_file(name, text);
}

static enum status open_sso(struct err *err) {
    char path[PATH_SIZE];
    scratch_dir_join(&dir, "sso.yaml", path, sizeof(path));
    sso_destroy(sso);
    sso = NULL;
    return sso_create(path, &sso, err);
}

static int setup(void **state) {
    (void)state;
    scratch_dir_init(&dir);
    write_file("sso.yaml", PROVIDER "}");
    publish("keys.json", json_pack("[o,o]", signer_jwk(rsa, "rsa"), signer_jwk(ed, "ed")));
    return open_sso(NULL) != STATUS_OK;
}

static int teardown(void **state) {
    (void)state;
    sso_destroy(sso);
    sso = NULL;
    scratch_dir_deinit(&dir);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct slice requote(const char *text, char out[TEXT_SIZE]) {
    const size_t size = strlen(text);
    assert_true(size < TEXT_SIZE);
    for (size_t i = 0; i < size; i++) {
        out[i] = (char)(text[i] == '\'' ? '"' : text[i]);
    }
    return slice_make(out, size);
}

static char *token_of(EVP_PKEY *key, const char *algorithm, const char *header,
                      const char *payload) {
    char texts[2][TEXT_SIZE];
    return signer_token(key, algorithm, requote(header, texts[0]), requote(payload, texts[1]));
}

static enum sso_fault fault_of_text(const char *token) {
    struct sso_identity *identity = NULL;
    enum sso_fault fault = sso_sign_in(sso, slice_from_string(token), &identity);
    if (fault == SSO_OK) { fault = sso_check(sso, identity, NOW); }
    sso_identity_unref(identity);
    return fault;
}

static enum sso_fault fault_of(EVP_PKEY *key, const char *algorithm, const char *header,
                               const char *payload) {
    char *token = token_of(key, algorithm, header, payload);
    const enum sso_fault fault = fault_of_text(token);
    mem_free(token);
    return fault;
}

static struct sso_identity *sign_in(const char *payload) {
    struct sso_identity *identity = NULL;
    char *token = token_of(ed, "EdDSA", EDDSA, payload);
    assert_int_equal(sso_sign_in(sso, slice_from_string(token), &identity), SSO_OK);
    mem_free(token);
    return identity;
}

// `expected` is the user, and each group after a '|'.
static void check_names(const char *payload, const char *expected) {
    char text[TEXT_SIZE];
    struct sso_identity *identity = sign_in(payload);
    const struct sso_claims *claims = sso_identity_claims(identity);
    int size = snprintf(text, sizeof(text), "%s", claims->name);
    for (uint32_t i = 0; i < claims->group_count; i++) {
        size += snprintf(text + size, sizeof(text) - (size_t)size, "|%s", claims->groups[i]);
    }
    assert_string_equal(text, expected);
    sso_identity_unref(identity);
}

// --- Signatures ---

TEST(test_each_algorithm_needs_its_own_kind_of_key) {
    static const char *const names[] = {"RS256", "RS384", "RS512", "PS256", "PS384",
                                        "PS512", "ES256", "ES384", "ES512", "EdDSA"};
    EVP_PKEY *keys[] = {
        rsa, rsa, rsa, rsa, rsa, rsa, signer_key("P-256"), signer_key("P-384"), signer_key("P-521"),
        ed};
    enum { COUNT = sizeof(names) / sizeof(names[0]) };
    for (size_t used = 0; used < COUNT; used++) {
        publish("keys.json", json_pack("[o]", signer_jwk(keys[used], "k")));
        for (size_t claimed = 0; claimed < COUNT; claimed++) {
            char header[64];
            (void)snprintf(header, sizeof(header), "{'alg':'%s','kid':'k'}", names[claimed]);
            const enum sso_fault wrong =
                keys[claimed] == keys[used] ? SSO_WRONG_SIGNATURE : SSO_WRONG_ALGORITHM;
            assert_int_equal(fault_of(keys[used], names[used], header, ANN),
                             claimed == used ? SSO_OK : wrong);
        }
        if (keys[used] != rsa && keys[used] != ed) { EVP_PKEY_free(keys[used]); }
    }
}

TEST(test_headers) {
    static const struct {
        const char *header;
        const char *algorithm;
        enum sso_fault fault;
    } cases[] = {
        {"{'alg':'RS256'}", "RS256", SSO_OK},
        {"{'alg':'none'}", NULL, SSO_UNSIGNED},
        {"{'alg':'NoNe'}", "RS256", SSO_UNSIGNED},
        {"{'alg':'RS256','kid':'rsa'}", NULL, SSO_UNSIGNED},
        {"{'alg':'HS256','kid':'rsa'}", "RS256", SSO_WRONG_ALGORITHM},
        {"{'alg':'rs256','kid':'rsa'}", "RS256", SSO_WRONG_ALGORITHM},
        {"{'alg':'RS256','kid':'gone'}", "RS256", SSO_UNKNOWN_KEY},
        {"{'alg':'RS256','kid':1}", "RS256", SSO_MALFORMED},
        {"{'alg':'RS256','crit':['b64'],'b64':false}", "RS256", SSO_MALFORMED},
        {"{'alg':'none','alg':'RS256'}", "RS256", SSO_MALFORMED},
        {"{'kid':'rsa'}", "RS256", SSO_MALFORMED},
        {"['RS256']", "RS256", SSO_MALFORMED},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(fault_of(rsa, cases[i].algorithm, cases[i].header, ANN), cases[i].fault);
    }
}

// The last character has unused bits.
TEST(test_no_changed_or_shortened_token_passes) {
    char *token = token_of(ed, "EdDSA", EDDSA, ANN);
    assert_int_equal(fault_of_text(token), SSO_OK);
    for (char *c = token; c[1] != '\0'; c++) {
        const char before = *c;
        for (const char *other = "\0.=AB"; *other != 'B'; other++) {
            *c = *other;
            assert_true(*c == before || fault_of_text(token) != SSO_OK);
        }
        *c = before;
    }
    mem_free(token);
}

TEST(test_a_key_is_limited_to_its_algorithm_and_use) {
    static const struct {
        const char *more;
        enum sso_fault fault;
    } cases[] = {
        {"{'alg':'RS256','use':'sig','key_ops':['verify']}", SSO_OK},
        {"{'alg':'PS256'}", SSO_WRONG_ALGORITHM},
        {"{'use':'enc'}", SSO_UNKNOWN_KEY},
        {"{'key_ops':['encrypt']}", SSO_UNKNOWN_KEY},
        {"{'e':'AQ'}", SSO_UNKNOWN_KEY},
        {"{'kty':'oct','k':'c2VjcmV0'}", SSO_UNKNOWN_KEY},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[TEXT_SIZE];
        json_t *jwk = signer_jwk(rsa, "rsa");
        assert_int_equal(
            json_object_update_new(jwk, jose_parse_object(requote(cases[i].more, text))), 0);
        publish("keys.json", json_pack("[o,o]", jwk, signer_jwk(ed, "ed")));
        assert_int_equal(fault_of(rsa, "RS256", "{'alg':'RS256','kid':'rsa'}", ANN),
                         cases[i].fault);
    }
    EVP_PKEY *weak = signer_key("RSA-1024");
    publish("keys.json", json_pack("[o,o]", signer_jwk(weak, "rsa"), signer_jwk(ed, "ed")));
    assert_int_equal(fault_of(weak, "RS256", "{'alg':'RS256','kid':'rsa'}", ANN), SSO_UNKNOWN_KEY);
    EVP_PKEY_free(weak);
}

TEST(test_a_provider_cannot_sign_for_another) {
    EVP_PKEY *second = signer_key("Ed25519");
    publish("second.json", json_pack("[o]", signer_jwk(second, "ed")));
    write_file("sso.yaml", PROVIDER "}\ntwo: {issuer: two, audience: db, jwks_file: second.json}");
    assert_int_equal(
        fault_of(second, "EdDSA", EDDSA, "{'iss':'two','aud':'db','exp':2000,'sub':'a'}"), SSO_OK);
    assert_int_equal(fault_of(second, "EdDSA", EDDSA, ANN), SSO_WRONG_SIGNATURE);
    EVP_PKEY_free(second);
}

// --- Claims ---

TEST(test_claims) {
    static const struct {
        const char *payload;
        enum sso_fault fault;
    } cases[] = {
        {"{'iss':'https://idp','aud':['x','other'],'exp':1000.5,'sub':'a','groups':null}", SSO_OK},
        {"{'iss':'https://idp','aud':'db','exp':99999999999999999999999,'sub':'a'}", SSO_OK},
        {"{'iss':'https://idp/','aud':'db','exp':2000,'sub':'a'}", SSO_WRONG_ISSUER},
        {"{'aud':'db','exp':2000,'sub':'a'}", SSO_WRONG_ISSUER},
        {"{'iss':'https://idp','aud':'db2','exp':2000,'sub':'a'}", SSO_WRONG_AUDIENCE},
        {"{'iss':'https://idp','aud':[1,['db']],'exp':2000,'sub':'a'}", SSO_WRONG_AUDIENCE},
        {"{'iss':'https://idp','exp':2000,'sub':'a'}", SSO_WRONG_AUDIENCE},
        {"{'iss':'https://idp','aud':'db','sub':'a'}", SSO_NO_EXPIRY},
        {"{'iss':'https://idp','aud':'db','exp':'2000','sub':'a'}", SSO_NO_EXPIRY},
        {"{'iss':'https://idp','aud':'db','exp':1000,'sub':'a'}", SSO_EXPIRED},
        {"{'iss':'https://idp','aud':'db','exp':-1,'sub':'a'}", SSO_EXPIRED},
        {"{" BASE ",'sub':'a','nbf':1060}", SSO_OK},
        {"{" BASE ",'sub':'a','nbf':1061}", SSO_NOT_YET_VALID},
        {"{" BASE ",'sub':'a','nbf':'1'}", SSO_MALFORMED},
        {"{" BASE "}", SSO_NO_USER},
        {"{" BASE ",'sub':''}", SSO_NO_USER},
        {"{" BASE ",'sub':7}", SSO_NO_USER},
        {"{" BASE ",'sub':'a\\nuser=root'}", SSO_NO_USER},
        {"{" BASE ",'sub':'a\\u0022'}", SSO_NO_USER},
        {"{" BASE ",'sub':'a\\u0000b'}", SSO_MALFORMED},
        {"{" BASE ",'sub':'a','sub':'b'}", SSO_MALFORMED},
        {"{" BASE ",'sub':'a','groups':['x',1]}", SSO_WRONG_GROUPS},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(fault_of(ed, "EdDSA", EDDSA, cases[i].payload), cases[i].fault);
    }
}

TEST(test_only_an_alias_gives_a_name_without_the_prefix) {
    check_names("{" BASE ",'sub':'root','groups':['app','a\\tb','','Domain Admins','app']}",
                "idp:root|group:idp:Domain Admins|group:idp:app");
    check_names("{" BASE ",'sub':'group:idp:x','groups':'one'}", "idp:group:idp:x|group:idp:one");
    write_file("sso.yaml", PROVIDER ", aliases: {ann: app}}");
    check_names(ANN, "app");
    check_names("{" BASE ",'sub':'app'}", "idp:app");
}

TEST(test_nested_claims_and_email) {
    write_file("sso.yaml", PROVIDER ", user_claim: email, groups_claim: kubernetes.io.namespace}");
    check_names("{" BASE ",'email':'a@b','kubernetes.io':{'namespace':'shop'}}",
                "idp:a@b|group:idp:shop");
    check_names("{" BASE ",'email':'a@b','email_verified':true,'kubernetes':{'io':1}}", "idp:a@b");
    assert_int_equal(
        fault_of(ed, "EdDSA", EDDSA, "{" BASE ",'email':'a@b','email_verified':false}"),
        SSO_UNVERIFIED_EMAIL);
}

TEST(test_long_names_have_distinct_short_forms) {
    char payload[TEXT_SIZE];
    char before[SSO_SHORT_NAME_SIZE] = "";
    for (int size = 59; size <= 251; size++) {
        (void)snprintf(payload, sizeof(payload), "{" BASE ",'sub':'%0*d'}", size, 0);
        struct sso_identity *identity = sign_in(payload);
        const struct sso_claims *claims = sso_identity_claims(identity);
        assert_int_equal(strlen(claims->short_name), SSO_SHORT_NAME_SIZE - 1);
        assert_int_equal(strcmp(claims->name, claims->short_name) == 0, size == 59);
        assert_string_not_equal(claims->short_name, before);
        memcpy(before, claims->short_name, sizeof(before));
        sso_identity_unref(identity);
    }
    (void)snprintf(payload, sizeof(payload), "{" BASE ",'sub':'%0252d'}", 0);
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, payload), SSO_NO_USER);
    (void)snprintf(payload, sizeof(payload), "{" BASE ",'sub':'%s'}", before + strlen("idp:"));
    struct sso_identity *impostor = sign_in(payload);
    assert_string_not_equal(sso_identity_claims(impostor)->short_name, before);
    sso_identity_unref(impostor);
}

// --- Files ---

TEST(test_an_invalid_file_of_providers_names_its_mistake) {
    static const char *const cases[][2] = {
        {"", "line 1: expected lines"},
        {" \n", "expected lines"},
        {"# a comment\ntext", "line 2: expected lines"},
        {"a: {issuer: i, jwks_file: k}", "a: audience is required"},
        {"a: {issuer: i, audience: [], jwks_file: k}", "a: audience is required"},
        {"a: {audience: x, jwks_file: k}", "a: issuer is required"},
        {"a: {issuer: i, audience: x}", "a: jwks_file is required"},
        {"a:\n  issuer: i\n  isuer: j", "line 3: isuer: expected issuer, audience"},
        {"a: {issuer: i, issuer: j}", "at most once"},
        {"a: {issuer: [i]}", "issuer: expected a string"},
        {"a: {issuer: 'i}", "invalid YAML"},
        {"group: {}", "is not \"group\""},
        {"'a:b': {}", "a provider's name"},
        {PROVIDER ", aliases: {ann: root}}", "only a certificate can identify root"},
        {PROVIDER ", aliases: {ann: 'group:idp:x'}}", "expected a user name"},
        {PROVIDER "}\n" PROVIDER "}", "idp: already set"},
        {PROVIDER "}\nb" PROVIDER "}", "the same issuer"},
        {PROVIDER "}\n---\n{}", "one YAML document"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct err err;
        write_file("sso.yaml", cases[i][0]);
        assert_int_equal(open_sso(&err), STATUS_INVALID_ARGUMENT);
        if (strstr(err.message, cases[i][1]) == NULL) { fail_msg("%s", err.message); }
    }
}

TEST(test_broken_files_keep_their_last_valid_contents) {
    static const char *const broken[] = {"", "{\"keys\":[{\"kty\":\"RS", "<html>", "{}",
                                         "{\"keys\":{}}"};
    char path[PATH_SIZE];
    for (size_t i = 0; i < sizeof(broken) / sizeof(broken[0]); i++) {
        write_file("keys.json", broken[i]);
        assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_OK);
    }
    scratch_dir_join(&dir, "keys.json", path, sizeof(path));
    assert_int_equal(unlink(path), 0);
    write_file("sso.yaml", PROVIDER ", aliases: {ann: app}}");
    check_names(ANN, "app");
    write_file("sso.yaml", "idp: [");
    check_names(ANN, "app");
    publish("keys.json", json_array());
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_UNKNOWN_KEY);
    write_file("sso.yaml", "{}");
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_WRONG_ISSUER);
}

TEST(test_any_list_of_keys_replaces_the_last) {
    struct sso_identity *identity = sign_in(ANN);
    publish("keys.json", json_pack("[{s:s}]", "kty", "oct"));
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_UNKNOWN_KEY);
    assert_int_equal(sso_check(sso, identity, NOW), SSO_WITHDRAWN);
    sso_identity_unref(identity);
    publish("keys.json", json_pack("[o]", signer_jwk(rsa, "rsa")));
    json_t *many = json_array();
    for (int i = 0; i <= JOSE_KEYS_MAX; i++) {
        assert_int_equal(json_array_append_new(many, signer_jwk(ed, i == 0 ? "ed" : "other")), 0);
    }
    publish("keys.json", many);
    assert_int_equal(fault_of(rsa, "RS256", "{'alg':'RS256','kid':'rsa'}", ANN), SSO_UNKNOWN_KEY);
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_OK);
}

TEST(test_a_file_of_comments_has_no_providers) {
    static const char *const texts[] = {"#" PROVIDER "}\n", "---\n#" PROVIDER "}\n"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        write_file("sso.yaml", PROVIDER "}");
        assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_OK);
        write_file("sso.yaml", texts[i]);
        assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_WRONG_ISSUER);
        assert_int_equal(open_sso(NULL), STATUS_OK);
    }
}

TEST(test_keys_may_arrive_after_the_start) {
    write_file("sso.yaml", "idp: {issuer: 'https://idp', audience: db, jwks_file: late.json}");
    assert_int_equal(open_sso(NULL), STATUS_OK);
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_UNKNOWN_KEY);
    publish("late.json", json_pack("[o]", signer_jwk(ed, "ed")));
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_OK);
}

TEST(test_an_identity_lasts_as_long_as_its_key_and_its_names) {
    struct sso_identity *identity = sign_in(ANN);
    publish("keys.json", json_pack("[o]", signer_jwk(ed, "ed")));
    write_file("sso.yaml", PROVIDER ", aliases: {bob: app}}");
    assert_int_equal(sso_check(sso, identity, NOW), SSO_OK);
    assert_int_equal(sso_check(sso, identity, 2000 * SECOND), SSO_EXPIRED);
    write_file("sso.yaml", PROVIDER ", aliases: {ann: app}}");
    assert_int_equal(sso_check(sso, identity, NOW), SSO_WITHDRAWN);
    sso_identity_unref(identity);
    identity = sign_in(ANN);
    publish("keys.json", json_pack("[o]", signer_jwk(rsa, "rsa")));
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_UNKNOWN_KEY);
    assert_int_equal(sso_check(sso, identity, NOW), SSO_WITHDRAWN);
    sso_identity_unref(identity);
}

// --- The cache ---

TEST(test_a_token_is_verified_once) {
    for (int i = 0; i < 100; i++) {
        assert_int_equal(fault_of(ed, "EdDSA", EDDSA, ANN), SSO_OK);
        sso_reload(sso);
    }
    assert_int_equal(sso_stats(sso).verifications, 1);
    const uint64_t size = sso_stats(sso).cache_size;
    assert_int_equal(fault_of(rsa, "RS256", EDDSA, ANN), SSO_WRONG_SIGNATURE);
    assert_int_equal(sso_stats(sso).cache_size, size);
}

TEST(test_an_oversized_token_is_not_parsed) {
    char payload[TEXT_SIZE];
    (void)snprintf(payload, sizeof(payload), "{" BASE ",'sub':'a','jti':'%012300d'}", 0);
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, payload), SSO_MALFORMED);
    assert_int_equal(sso_stats(sso).verifications, 0);
    (void)snprintf(payload, sizeof(payload), "{" BASE ",'sub':'a','jti':'%012000d'}", 0);
    assert_int_equal(fault_of(ed, "EdDSA", EDDSA, payload), SSO_OK);
}

TEST(test_the_cache_is_bounded) {
    enum { PADDING = 10000 };
    struct sso_identity *first = sign_in(ANN);
    for (int i = 0; i < 2 * SSO_CACHE_SIZE_MAX / PADDING; i++) {
        char payload[TEXT_SIZE];
        (void)snprintf(payload, sizeof(payload), "{" BASE ",'sub':'a','jti':'%0*d'}", PADDING, i);
        sso_identity_unref(sign_in(payload));
        assert_true(sso_stats(sso).cache_size <= SSO_CACHE_SIZE_MAX);
    }
    assert_true(sso_stats(sso).cache_size > SSO_CACHE_SIZE_MAX / 2);
    assert_int_equal(sso_check(sso, first, NOW), SSO_OK);
    sso_identity_unref(first);
}

static atomic_bool is_over;

static void *keep_signing_in(void *token) {
    bool passes = true;
    while (passes && !is_over) {
        passes = fault_of_text(token) == SSO_OK;
    }
    return passes ? token : NULL;
}

TEST(test_a_rotation_refuses_no_token_of_a_key_that_stays) {
    pthread_t threads[2];
    char *token = token_of(ed, "EdDSA", EDDSA, ANN);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, keep_signing_in, token), 0);
    }
    for (int i = 0; i < 200; i++) {
        publish("keys.json",
                json_pack("[o,o]", signer_jwk(rsa, i % 2 ? "a" : "b"), signer_jwk(ed, "ed")));
    }
    is_over = true;
    for (size_t i = 0; i < 2; i++) {
        void *result = NULL;
        assert_int_equal(pthread_join(threads[i], &result), 0);
        assert_non_null(result);
    }
    mem_free(token);
}
