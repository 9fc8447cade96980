// SPDX-License-Identifier: Apache-2.0
// The file has a fixed shape, so it is read from libyaml's events, without building a document.
// That rejects deep nesting and YAML aliases at their first event.
#include "api/sso/provider.h"
#include "controlplane/catalog/catalog_access.h"
#include "dataplane/base/mem.h"
#include "dataplane/tls/tls_name.h"

#include <string.h>
#include <yaml.h>

// After the first error, there are no further events.
struct reader {
    yaml_parser_t parser;
    yaml_event_t event;
    struct err err;
};

static void fail(struct reader *self, const char *subject, const char *problem) {
    if (self->err.status != STATUS_OK) { return; }
    (void)err_set(&self->err, STATUS_INVALID_ARGUMENT, "line %zu: %.64s%s%s",
                  self->event.start_mark.line + 1, subject, subject[0] != '\0' ? ": " : "",
                  problem);
}

static yaml_event_type_t next(struct reader *self) {
    if (self->err.status != STATUS_OK) { return YAML_NO_EVENT; }
    yaml_event_delete(&self->event);
    if (yaml_parser_parse(&self->parser, &self->event) == 0) {
        self->event.start_mark = self->parser.problem_mark;
        fail(self, "invalid YAML", self->parser.problem != NULL ? self->parser.problem : "unknown");
    }
    return self->event.type;
}

// Returns a copy of the current event's text, which is empty after an error.
static char *take_text(struct reader *self, const char *subject) {
    const bool is_scalar = self->event.type == YAML_SCALAR_EVENT;
    const char *text = is_scalar ? (const char *)self->event.data.scalar.value : "";
    if (text[0] == '\0' || strlen(text) != self->event.data.scalar.length) {
        fail(self, subject, "expected a string that is not empty");
    }
    return mem_strdup(self->err.status == STATUS_OK ? text : "");
}

// Returns a copy of a mapping's next key, and moves to its value. NULL at its end, or on an error.
static char *next_key(struct reader *self) {
    if (next(self) == YAML_MAPPING_END_EVENT) { return NULL; }
    char *key = take_text(self, "");
    (void)next(self);
    if (self->err.status == STATUS_OK) { return key; }
    mem_free(key);
    return NULL;
}

static void expect_mapping(struct reader *self, const char *subject) {
    if (self->event.type != YAML_MAPPING_START_EVENT) {
        fail(self, subject, "expected lines of the form `key: value`");
    }
}

// --- Settings ---

static void add_audience(struct reader *self, json_t *audiences) {
    char *text = take_text(self, "audience");
    (void)json_object_set_new(audiences, text, json_true());
    mem_free(text);
}

static json_t *read_audiences(struct reader *self) {
    json_t *audiences = json_object();
    if (self->event.type != YAML_SEQUENCE_START_EVENT) {
        add_audience(self, audiences);
        return audiences;
    }
    while (next(self) != YAML_SEQUENCE_END_EVENT && self->err.status == STATUS_OK) {
        add_audience(self, audiences);
    }
    return audiences;
}

static json_t *read_aliases(struct reader *self) {
    json_t *aliases = json_object();
    expect_mapping(self, "aliases");
    for (char *claim = next_key(self); claim != NULL; claim = next_key(self)) {
        char *user = take_text(self, claim);
        if (json_object_get(aliases, claim) != NULL) { fail(self, claim, "already set"); }
        if (!tls_word_is_valid(slice_from_string(user))) {
            fail(self, claim, "expected a user name of 1 to 63 letters, digits and ._-@");
        }
        if (strcmp(user, CATALOG_ROOT) == 0) {
            fail(self, claim, "only a certificate can identify root; grant the admin role instead");
        }
        (void)json_object_set_new(aliases, claim, json_string(user));
        mem_free(user);
        mem_free(claim);
    }
    return aliases;
}

// Returns NULL unless the setting is a string.
static char **text_setting(struct sso_provider *provider, const char *key) {
    if (strcmp(key, "issuer") == 0) { return &provider->issuer; }
    if (strcmp(key, "jwks_file") == 0) { return &provider->jwks_file; }
    if (strcmp(key, "user_claim") == 0) { return &provider->user_claim; }
    return strcmp(key, "groups_claim") == 0 ? &provider->groups_claim : NULL;
}

static void read_setting(struct reader *self, struct sso_provider *provider, const char *key) {
    char **text = text_setting(provider, key);
    if (text != NULL && *text == NULL) {
        *text = take_text(self, key);
    } else if (strcmp(key, "audience") == 0 && provider->audiences == NULL) {
        provider->audiences = read_audiences(self);
    } else if (strcmp(key, "aliases") == 0 && provider->aliases == NULL) {
        provider->aliases = read_aliases(self);
    } else {
        fail(self, key,
             "expected issuer, audience, jwks_file, user_claim, groups_claim or aliases, each at "
             "most once");
    }
}

// --- Providers ---

static void read_provider(struct reader *self, struct sso_provider *provider) {
    const char *name = provider->name;
    if (!tls_word_is_valid(slice_from_string(name)) || strcmp(name, SSO_GROUP_PREFIX) == 0) {
        fail(self, name,
             "a provider's name has 1 to 63 letters, digits and ._-@, and is not "
             "\"" SSO_GROUP_PREFIX "\"");
    }
    expect_mapping(self, name);
    const yaml_mark_t start = self->event.start_mark;
    for (char *key = next_key(self); key != NULL; key = next_key(self)) {
        read_setting(self, provider, key);
        mem_free(key);
    }
    self->event.start_mark = start;
    if (provider->issuer == NULL) { fail(self, name, "issuer is required"); }
    if (json_object_size(provider->audiences) == 0) { fail(self, name, "audience is required"); }
    if (provider->jwks_file == NULL) { fail(self, name, "jwks_file is required"); }
    if (provider->user_claim == NULL) { provider->user_claim = mem_strdup("sub"); }
    if (provider->groups_claim == NULL) { provider->groups_claim = mem_strdup("groups"); }
}

static void check_unique(struct reader *self, const struct sso_providers *list) {
    const struct sso_provider *last = &list->items[list->count - 1];
    for (const struct sso_provider *it = list->items; it < last; it++) {
        if (self->err.status != STATUS_OK) { return; }
        if (strcmp(it->name, last->name) == 0) { fail(self, last->name, "already set"); }
        if (strcmp(it->issuer, last->issuer) == 0) {
            fail(self, last->name, "another provider has the same issuer");
        }
    }
}

static void read_providers(struct reader *self, struct sso_providers *list) {
    expect_mapping(self, "");
    for (char *name = next_key(self); name != NULL; name = next_key(self)) {
        if (list->count == SSO_PROVIDERS_MAX) {
            _Static_assert(SSO_PROVIDERS_MAX == 16, "the message names the limit");
            fail(self, name, "at most 16 providers are allowed");
            mem_free(name);
            return;
        }
        list->items[list->count].name = name;
        read_provider(self, &list->items[list->count++]);
        check_unique(self, list);
    }
}

// An empty file may be one that is being written, so trusting nobody takes `{}` or a comment.
static void read_file(struct reader *self, struct slice text, struct sso_providers *list) {
    (void)next(self);  // the stream starts
    if (next(self) == YAML_DOCUMENT_START_EVENT) { (void)next(self); }
    const bool has_comment = text.size > 0 && memchr(text.data, '#', text.size) != NULL;
    if (has_comment && self->event.type == YAML_STREAM_END_EVENT) { return; }
    const bool is_blank = self->event.type == YAML_SCALAR_EVENT &&
                          self->event.data.scalar.length == 0;  // nothing follows `---`
    if (!has_comment || !is_blank) { read_providers(self, list); }
    (void)next(self);  // the document ends
    if (next(self) != YAML_STREAM_END_EVENT) { fail(self, "", "expected only one YAML document"); }
}

enum status sso_providers_parse(struct slice text, struct sso_providers **out, struct err *err) {
    struct reader reader = {0};
    if (yaml_parser_initialize(&reader.parser) == 0) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "out of memory");
    }
    yaml_parser_set_input_string(&reader.parser, text.size > 0 ? text.data : (const uint8_t *)"",
                                 text.size);
    struct sso_providers *self = mem_alloc(sizeof(*self));
    atomic_init(&self->refs, 1);
    read_file(&reader, text, self);
    yaml_event_delete(&reader.event);
    yaml_parser_delete(&reader.parser);
    if (reader.err.status != STATUS_OK) {
        sso_providers_unref(self);
        return err_set(err, reader.err.status, "%s", reader.err.message);
    }
    *out = self;
    return STATUS_OK;
}

struct sso_providers *sso_providers_ref(struct sso_providers *self) {
    (void)atomic_fetch_add_explicit(&self->refs, 1, memory_order_relaxed);
    return self;
}

void sso_providers_unref(struct sso_providers *self) {
    if (self == NULL || atomic_fetch_sub_explicit(&self->refs, 1, memory_order_acq_rel) > 1) {
        return;
    }
    for (struct sso_provider *it = self->items; it < self->items + self->count; it++) {
        mem_free(it->name);
        mem_free(it->issuer);
        mem_free(it->jwks_file);
        mem_free(it->user_claim);
        mem_free(it->groups_claim);
        json_decref(it->audiences);
        json_decref(it->aliases);
        jose_keys_unref(it->keys);
    }
    mem_free(self);
}
