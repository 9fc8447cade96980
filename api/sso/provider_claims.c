// SPDX-License-Identifier: Apache-2.0
// Before the signature is checked, only the issuer is read, to select the provider.
#include "api/sso/provider.h"
#include "controlplane/catalog/catalog_access.h"
#include "dataplane/base/civil.h"
#include "dataplane/base/mem.h"

#include <openssl/sha.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SHORT_HASH_SIZE = 10, SECOND_US = 1000000 };

// Follows a path such as "realm_access.roles". Names can have dots of their own, as in
// "kubernetes.io.namespace", so the longest name that exists is taken at each level.
static const json_t *find_claim(const json_t *object, const char *path) {
    char *rest = mem_strdup(path);
    const json_t *value = json_object_get(object, rest);
    for (char *dot = strrchr(rest, '.'); value == NULL && dot != NULL; dot = strrchr(rest, '.')) {
        *dot = '\0';
        const json_t *inner = json_object_get(object, rest);
        if (json_is_object(inner)) { value = find_claim(inner, path + (dot - rest) + 1); }
    }
    mem_free(rest);
    return value;
}

// Several claims are a list, or a single value without one.
static size_t count_of(const json_t *claim) {
    if (json_is_array(claim)) { return json_array_size(claim); }
    return claim != NULL && !json_is_null(claim) ? 1 : 0;
}

// Returns NULL unless the item is a string.
static const char *item_of(const json_t *claim, size_t index) {
    return json_string_value(json_is_array(claim) ? json_array_get(claim, index) : claim);
}

static bool has_audience(const struct sso_provider *provider, const json_t *payload) {
    const json_t *claim = json_object_get(payload, "aud");
    for (size_t i = 0; i < count_of(claim); i++) {
        if (json_object_get(provider->audiences, item_of(claim, i)) != NULL) { return true; }
    }
    return false;
}

static uint64_t time_us(const json_t *claim) {
    const double us = json_number_value(claim) * SECOND_US;
    if (us <= 0) { return 0; }
    return us < (double)CIVIL_US_MAX ? (uint64_t)us : CIVIL_US_MAX;
}

static enum sso_fault take_period(const json_t *payload, struct sso_claims *out) {
    const json_t *expires = json_object_get(payload, "exp");
    const json_t *not_before = json_object_get(payload, "nbf");
    if (!json_is_number(expires)) { return SSO_NO_EXPIRY; }
    if (not_before != NULL && !json_is_number(not_before)) { return SSO_MALFORMED; }
    out->expires_us = time_us(expires);
    out->not_before_us = time_us(not_before);
    return SSO_OK;
}

// --- Names ---

// Returns NULL if no grant could have this name.
static char *qualify(const char *prefix, const struct sso_provider *provider, const char *claim) {
    char name[CATALOG_GRANTEE_SIZE];
    const int size = snprintf(name, sizeof(name), "%s%s:%s", prefix, provider->name, claim);
    const bool is_valid = claim[0] != '\0' && size > 0 && (size_t)size < sizeof(name) &&
                          catalog_grantee_is_valid(slice_from_string(name));
    return is_valid ? mem_strdup(name) : NULL;
}

// A name with '~' always gets a hash, so that none can pass for the short form of another.
static void shorten(const char *name, char out[SSO_SHORT_NAME_SIZE]) {
    size_t size = 0;
    while (name[size] >= ' ' && name[size] < '~' && size < SSO_SHORT_NAME_SIZE - 1) {
        out[size] = name[size];
        size++;
    }
    out[size] = '\0';
    if (name[size] == '\0') { return; }
    const size_t start_size_max = SSO_SHORT_NAME_SIZE - 2 - 2 * SHORT_HASH_SIZE;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    (void)SHA256((const uint8_t *)name, strlen(name), digest);
    if (size > start_size_max) { size = start_size_max; }
    out[size++] = '~';
    for (size_t i = 0; i < SHORT_HASH_SIZE; i++) {
        (void)snprintf(out + size + 2 * i, 3, "%02x", digest[i]);
    }
}

// Many providers let users enter any address until they confirm it.
static bool is_unverified_email(const struct sso_provider *provider, const json_t *payload) {
    const json_t *verified = json_object_get(payload, "email_verified");
    return strcmp(provider->user_claim, "email") == 0 && verified != NULL &&
           !json_is_true(verified);
}

static enum sso_fault take_user(const struct sso_provider *provider, const json_t *payload,
                                struct sso_claims *out) {
    const char *claim = json_string_value(find_claim(payload, provider->user_claim));
    if (claim == NULL) { return SSO_NO_USER; }
    if (is_unverified_email(provider, payload)) { return SSO_UNVERIFIED_EMAIL; }
    const char *alias = json_string_value(json_object_get(provider->aliases, claim));
    out->name = alias != NULL ? mem_strdup(alias) : qualify("", provider, claim);
    if (out->name == NULL) { return SSO_NO_USER; }
    shorten(out->name, out->short_name);
    return SSO_OK;
}

static int compare_names(const void *a, const void *b) {
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void sort_groups(struct sso_claims *self) {
    const uint32_t count = self->group_count;
    qsort(self->groups, count, sizeof(*self->groups), compare_names);
    self->group_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (self->group_count > 0 &&
            strcmp(self->groups[self->group_count - 1], self->groups[i]) == 0) {
            mem_free(self->groups[i]);
        } else {
            self->groups[self->group_count++] = self->groups[i];
        }
    }
}

bool sso_claims_has_group(const struct sso_claims *self, const char *name) {
    return bsearch(&name, self->groups, self->group_count, sizeof(*self->groups), compare_names) !=
           NULL;
}

// A group whose name cannot have grants is left out.
static enum sso_fault take_groups(const struct sso_provider *provider, const json_t *payload,
                                  struct sso_claims *out) {
    const json_t *claim = find_claim(payload, provider->groups_claim);
    out->groups = mem_alloc_array(count_of(claim) + 1, sizeof(*out->groups));
    for (size_t i = 0; i < count_of(claim); i++) {
        if (item_of(claim, i) == NULL) { return SSO_WRONG_GROUPS; }
        char *group = qualify(SSO_GROUP_PREFIX ":", provider, item_of(claim, i));
        if (group != NULL) { out->groups[out->group_count++] = group; }
    }
    sort_groups(out);
    return SSO_OK;
}

// --- Tokens ---

static enum sso_fault verify(const struct sso_providers *self, const struct jose_token *token,
                             struct sso_claims *out) {
    const char *issuer = json_string_value(json_object_get(token->payload, "iss"));
    const struct sso_provider *provider = NULL;
    for (uint32_t i = 0; issuer != NULL && i < self->count; i++) {
        if (strcmp(issuer, self->items[i].issuer) == 0) { provider = &self->items[i]; }
    }
    if (provider == NULL) { return SSO_WRONG_ISSUER; }
    enum sso_fault fault = jose_token_verify(token, provider->keys);
    if (fault == SSO_OK && !has_audience(provider, token->payload)) { fault = SSO_WRONG_AUDIENCE; }
    if (fault == SSO_OK) { fault = take_period(token->payload, out); }
    if (fault == SSO_OK) { fault = take_user(provider, token->payload, out); }
    if (fault == SSO_OK) { fault = take_groups(provider, token->payload, out); }
    return fault;
}

enum sso_fault sso_providers_verify(const struct sso_providers *self, struct slice token,
                                    struct sso_claims *out) {
    struct jose_token parsed;
    struct sso_claims claims = {0};
    enum sso_fault fault = jose_token_init(&parsed, token);
    if (fault == SSO_OK) { fault = verify(self, &parsed, &claims); }
    jose_token_deinit(&parsed);
    if (fault == SSO_OK) {
        *out = claims;
    } else {
        sso_claims_deinit(&claims);
    }
    return fault;
}

void sso_claims_deinit(struct sso_claims *self) {
    for (uint32_t i = 0; i < self->group_count; i++) {
        mem_free(self->groups[i]);
    }
    mem_free(self->groups);
    mem_free(self->name);
}
