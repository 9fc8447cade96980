// SPDX-License-Identifier: Apache-2.0
// Collection calls through liblightcone, from threads that share one client.
// goals/collection_calls.py describes the arguments.
//
//   collection_load URL OPERATION FILE CITY_SIZE SECONDS
#include "api/client/lightcone_collection.h"
#include "api/client/lightcone_url.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "tests/bench/program.h"
#include "tests/bench/random.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { THREADS = 64, PAGE = 100, FIELD_SIZE = 64, JSON_SIZE = 256 };

struct user {
    char key[FIELD_SIZE];
    char email[FIELD_SIZE];
    char city[FIELD_SIZE];
    char json[JSON_SIZE];
};

struct load {
    const struct operation *operation;
    struct lc_client *client;
    uint32_t keyspace;
    uint32_t city_size;
    struct user *users;
    size_t user_count;
    uint64_t end_ns;
    atomic_size_t started;
    atomic_size_t calls;
};

struct operation {
    const char *name;
    // Returns whether the result is right.
    bool (*call)(const struct load *self, const struct user *user, struct lc_doc_reply *reply);
    bool is_once_each;
};

static struct lc_doc_key key_of(const struct user *user) {
    return lc_doc_key_text(slice_from_string(user->key));
}

// Returns whether the reply has `count` documents, which all contain the text.
static bool all_contain(const struct lc_doc_reply *reply, uint32_t count, const char *text) {
    for (uint32_t i = 0; i < reply->doc.document_count; i++) {
        const struct slice json = reply->doc.documents[i].json;
        if (json.size == 0 || memmem(json.data, json.size, text, strlen(text)) == NULL) {
            return false;
        }
    }
    return reply->doc.document_count == count;
}

static bool write_one(const struct load *self, const struct user *user,
                      struct lc_doc_mutation mutation, struct lc_doc_reply *reply) {
    mutation.collection = "users";
    mutation.key = key_of(user);
    const struct lc_doc_write write = {self->keyspace, &mutation, .mutation_count = 1};
    return lc_doc_write_wait(self->client, &write, 0, reply) == STATUS_OK;
}

static bool find_by(const struct load *self, struct lc_doc_find find, const char *value,
                    struct lc_doc_reply *reply) {
    char json[JSON_SIZE];
    (void)snprintf(json, sizeof(json), "\"%s\"", value);
    const struct slice values[] = {slice_from_string(json)};
    find.keyspace = self->keyspace;
    find.collection = "users";
    find.values = values;
    find.value_count = 1;
    if (find.count_only) {
        return lc_doc_count(self->client, &find, 0, &reply->doc.count, NULL) == STATUS_OK;
    }
    return lc_doc_find_wait(self->client, &find, 0, reply) == STATUS_OK;
}

static bool call_insert(const struct load *self, const struct user *user,
                        struct lc_doc_reply *reply) {
    const struct lc_doc_mutation insert = {LC_DOC_INSERT, .json = slice_from_string(user->json)};
    return write_one(self, user, insert, reply);
}

static bool call_delete(const struct load *self, const struct user *user,
                        struct lc_doc_reply *reply) {
    return write_one(self, user, (struct lc_doc_mutation){.action = LC_DOC_DELETE}, reply);
}

static bool call_update(const struct load *self, const struct user *user,
                        struct lc_doc_reply *reply) {
    const struct lc_doc_mutation update = {
        LC_DOC_UPDATE, .json = SLICE_LITERAL("{\"name\":\"Ann C\"}"), .returns_document = true};
    return write_one(self, user, update, reply) && all_contain(reply, 1, user->email) &&
           all_contain(reply, 1, "Ann C");
}

static bool call_get(const struct load *self, const struct user *user, struct lc_doc_reply *reply) {
    const struct lc_doc_key key = key_of(user);
    const struct lc_doc_get get = {self->keyspace, "users", &key, .key_count = 1};
    return lc_doc_get_wait(self->client, &get, 0, reply) == STATUS_OK &&
           all_contain(reply, 1, user->email);
}

static bool call_lookup(const struct load *self, const struct user *user,
                        struct lc_doc_reply *reply) {
    return find_by(self, (struct lc_doc_find){.index = "email"}, user->email, reply) &&
           all_contain(reply, 1, user->email);
}

static bool call_page(const struct load *self, const struct user *user,
                      struct lc_doc_reply *reply) {
    return find_by(self, (struct lc_doc_find){.index = "city", .limit = PAGE}, user->city, reply) &&
           all_contain(reply, self->city_size < PAGE ? self->city_size : PAGE, user->city);
}

static bool call_count(const struct load *self, const struct user *user,
                       struct lc_doc_reply *reply) {
    return find_by(self, (struct lc_doc_find){.index = "city", .count_only = true}, user->city,
                   reply) &&
           reply->doc.count == self->city_size;
}

static const struct operation operations[] = {
    {"insert", call_insert, true}, {"delete", call_delete, true},  {"update", call_update, false},
    {"get", call_get, false},      {"lookup", call_lookup, false}, {"page", call_page, false},
    {"count", call_count, false},
};

// Returns NULL at the end.
static const struct user *next_user(struct load *self, struct prng *prng) {
    const size_t number = atomic_fetch_add(&self->started, 1);
    if (self->operation->is_once_each) {
        return number < self->user_count ? &self->users[number] : NULL;
    }
    if (number > 0 && program_now_ns() > self->end_ns) { return NULL; }
    return &self->users[prng_below(prng, self->user_count)];
}

static void *work(void *ctx) {
    struct load *self = ctx;
    struct prng prng;
    prng_init(&prng, random_seed());
    for (const struct user *user = NULL; (user = next_user(self, &prng)) != NULL;) {
        struct lc_doc_reply reply = {0};
        if (!self->operation->call(self, user, &reply)) {
            (void)fprintf(stderr, "collection_load: wrong result of %s for document %s: %s\n",
                          self->operation->name, user->key, status_name(reply.doc.result.status));
            _Exit(1);
        }
        lc_doc_reply_free(&reply);
        atomic_fetch_add(&self->calls, 1);
    }
    return NULL;
}

static bool read_user(FILE *file, struct user *out) {
    return fscanf(file, "%63[^\t]\t%63[^\t]\t%63[^\t]\t%255[^\n]\n", out->key, out->email,
                  out->city, out->json) == 4;
}

static bool read_users(struct load *self, const char *path) {
    FILE *file = fopen(path, "r");
    if (file == NULL) { return false; }
    size_t count = 0;
    for (struct user user; read_user(file, &user);) {
        count++;
    }
    self->users = mem_alloc_array(count + 1, sizeof(*self->users));
    if (fseek(file, 0, SEEK_SET) == 0) {
        while (self->user_count < count && read_user(file, &self->users[self->user_count])) {
            self->user_count++;
        }
    }
    (void)fclose(file);
    return self->user_count > 0;
}

static void run(struct load *self, uint32_t window_ms) {
    pthread_t threads[THREADS];
    const uint64_t began_ns = program_now_ns();
    const clock_t cpu = clock();
    self->end_ns = began_ns + window_ms * UINT64_C(1000000);
    for (size_t i = 0; i < THREADS; i++) {
        if (pthread_create(&threads[i], NULL, work, self) != 0) { FATAL("cannot start a thread"); }
    }
    for (size_t i = 0; i < THREADS; i++) {
        (void)pthread_join(threads[i], NULL);
    }
    const double calls = (double)atomic_load(&self->calls);
    (void)printf("{\"calls\": %.0f, \"ops_s\": %.1f, \"client_cpu_us_per_op\": %.2f}\n", calls,
                 1e9 * calls / (double)(program_now_ns() - began_ns),
                 1e6 * (double)(clock() - cpu) / CLOCKS_PER_SEC / calls);
}

int main(int argc, char **argv) {
    static struct load load;
    uint32_t window_ms = 0;
    for (size_t i = 0; argc == 6 && i < sizeof(operations) / sizeof(operations[0]); i++) {
        if (strcmp(argv[2], operations[i].name) == 0) { load.operation = &operations[i]; }
    }
    if (load.operation == NULL || !program_number(argv[4], 1, UINT32_MAX, &load.city_size) ||
        !program_seconds(argv[5], &window_ms) || !read_users(&load, argv[3])) {
        (void)fputs("usage: collection_load URL OPERATION FILE CITY_SIZE SECONDS\n", stderr);
        return 2;
    }
    struct err err;
    if (lc_connect_url(&(struct lc_url_options){.url = argv[1]}, &load.client, &load.keyspace,
                       &err) != STATUS_OK) {
        (void)fprintf(stderr, "collection_load: %s\n", err.message);
        return 1;
    }
    run(&load, window_ms);
    lc_close(load.client);
    mem_free(load.users);
    return 0;
}
