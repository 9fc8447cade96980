// SPDX-License-Identifier: Apache-2.0
// Each document names the operation that wrote it, which gives every applied operation one commit
// timestamp. The checker then evaluates the operation on the stored state just before it.
#include "tests/sim/collection_checker.h"

#include "dataplane/base/array.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LOGICAL_BITS = 12 };

struct checker {
    struct model_history *history;
    struct model_document *documents;  // by version, parsed
    struct model_schema **schemas;     // likewise
};

struct state {
    struct model_document documents[MODEL_DOCUMENTS + 1];
};

// --- Histories

void model_history_deinit(struct model_history *self) {
    for (uint32_t i = 0; i < self->version_count; i++) {
        bytes_unref(self->versions[i].value);
    }
    mem_free(self->versions);
    mem_free(self->finds);
    mem_free(self->ops);
}

uint32_t model_history_add_op(struct model_history *self, const struct model_op *op) {
    ARRAY_RESERVE(self->ops, self->op_count, self->op_capacity, 64);
    self->ops[self->op_count++] = *op;
    return self->op_count;
}

void model_history_add_find(struct model_history *self, const struct model_find *find) {
    ARRAY_RESERVE(self->finds, self->find_count, self->find_capacity, 64);
    self->finds[self->find_count++] = *find;
}

void model_history_add_version(struct model_history *self, struct model_version version) {
    ARRAY_RESERVE(self->versions, self->version_count, self->version_capacity, 64);
    self->versions[self->version_count++] = version;
}

static __attribute__((format(printf, 2, 3))) void fail(const struct checker *self,
                                                       const char *format, ...) {
    if (self->history->violation[0] != 0) { return; }
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(self->history->violation, sizeof(self->history->violation), format, arguments);
    va_end(arguments);
}

// --- The stored state

// By key, and then newest first.
static int compare_versions(const void *left, const void *right) {
    const struct model_version *a = left;
    const struct model_version *b = right;
    const int order = slice_compare(model_key_slice(&a->key), model_key_slice(&b->key));
    return order != 0 ? order : (a->timestamp < b->timestamp) - (a->timestamp > b->timestamp);
}

static bool has_key(const struct model_version *version, const struct model_key *key) {
    return slice_equal(model_key_slice(&version->key), model_key_slice(key));
}

static uint32_t seek(const struct checker *self, struct model_key key, uint64_t at) {
    const struct model_version wanted = {key, .timestamp = at};
    uint32_t low = 0;
    for (uint32_t high = self->history->version_count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (compare_versions(&self->history->versions[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

// Returns NULL if the key is absent or has expired.
static const struct model_version *live(const struct checker *self, struct model_key key,
                                        uint64_t at) {
    const uint32_t place = seek(self, key, at);
    if (place == self->history->version_count) { return NULL; }
    const struct model_version *it = &self->history->versions[place];
    return has_key(it, &key) && it->value != NULL && (it->expires == 0 || at < it->expires) ? it
                                                                                            : NULL;
}

static struct model_document document_at(const struct checker *self, uint32_t number, uint64_t at) {
    const struct model_version *it = live(self, model_document_key(number), at);
    return it != NULL ? self->documents[it - self->history->versions] : (struct model_document){0};
}

static const struct model_schema *schema_at(const struct checker *self, uint64_t at) {
    static const struct model_schema absent;
    const struct model_version *it = live(self, model_schema_key(), at);
    return it != NULL ? self->schemas[it - self->history->versions] : &absent;
}

static struct state state_at(const struct checker *self, uint64_t at) {
    struct state state = {0};
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        state.documents[number] = document_at(self, number, at);
    }
    return state;
}

// What a commit at that timestamp finds.
static struct state state_before(const struct checker *self, uint64_t at) {
    struct state state = state_at(self, at - 1);
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        state.documents[number].exists &= state.documents[number].expires != at;
    }
    return state;
}

// Returns the number of the version's document, or 0.
static uint32_t number_of(const struct model_version *version) {
    const struct model_key prefix = model_document_key(0);
    if (!slice_has_prefix(model_key_slice(&version->key), model_key_slice(&prefix))) { return 0; }
    return model_number(
        slice_make(version->key.bytes + prefix.size, version->key.size - prefix.size));
}

static void parse_versions(struct checker *self) {
    const struct model_key schema_key = model_schema_key();
    for (uint32_t i = 0; i < self->history->version_count; i++) {
        const struct model_version *it = &self->history->versions[i];
        bool is_valid = true;
        if (has_key(it, &schema_key)) {
            self->schemas[i] = mem_alloc(sizeof(struct model_schema));
            is_valid = model_schema_parse(bytes_slice(it->value), self->schemas[i]);
            is_valid &= it->expires == 0;
        } else if (number_of(it) != 0) {
            is_valid = model_document_parse(bytes_slice(it->value), &self->documents[i]);
            self->documents[i].version = it->timestamp;
            self->documents[i].expires = it->expires;
        }
        if (!is_valid) { fail(self, "the value at %" PRIu64 " is malformed", it->timestamp); }
    }
}

// --- Indexes

// Returns the number of the document's entries that are stored. Only an index that is not ready may
// lack one, or leave a unique one to another document.
static uint32_t check_entries(const struct checker *self, enum model_index index, uint32_t number,
                              uint64_t at) {
    const struct model_schema *schema = schema_at(self, at);
    const struct model_document document = document_at(self, number, at);
    const struct model_entries entries = model_derive(schema, index, &document, number);
    const char *problem = entries.has_wrong_type ? "has the wrong type" : NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; i < entries.count; i++) {
        const struct model_version *entry = live(self, entries.items[i].key, at);
        if (entry == NULL) {
            problem = "lacks an entry";
        } else if (model_number(bytes_slice(entry->value)) != number) {
            problem = "has the unique value of another document";
        } else if (entry->expires != document.expires) {
            problem = "expires at another time than its entry";
        } else {
            count++;
        }
    }
    if (problem != NULL && schema->is_ready[index]) {
        fail(self, "index %s (%u) at %" PRIu64 ": document %u of operation %u %s",
             model_definitions[index].name, schema->ids[index], at, number, document.op, problem);
    }
    return count;
}

// Counts the live entries of each ID. Backfill positions do not count.
static void count_entries(const struct checker *self, uint64_t at, uint32_t *out_counts) {
    const struct model_key prefix = model_index_key(0);
    for (uint32_t i = seek(self, prefix, UINT64_MAX); i < self->history->version_count;) {
        const struct model_key key = self->history->versions[i].key;
        if (!slice_has_prefix(model_key_slice(&key), model_key_slice(&prefix))) { break; }
        if (key.size > prefix.size + 2 && live(self, key, at) != NULL) {
            out_counts[key.bytes[prefix.size + 1]]++;
        }
        i = seek(self, key, 0);
    }
}

static void check_indexes(const struct checker *self, uint64_t at) {
    const struct model_schema *schema = schema_at(self, at);
    uint32_t counts[MODEL_IDS_MAX + 1] = {0};
    count_entries(self, at, counts);
    for (uint32_t index = 0; index < MODEL_INDEX_COUNT; index++) {
        for (uint32_t number = 1; schema->ids[index] != 0 && number <= MODEL_DOCUMENTS; number++) {
            counts[schema->ids[index]] -= check_entries(self, (enum model_index)index, number, at);
        }
    }
    for (uint32_t id = 0; id <= MODEL_IDS_MAX; id++) {
        if (counts[id] == 0 || memchr(schema->dropped, (int)id, schema->dropped_count) != NULL) {
            continue;
        }
        fail(self, "index %u at %" PRIu64 ": no document implies %u of its entries", id, at,
             counts[id]);
    }
}

static int compare_timestamps(const void *left, const void *right) {
    const uint64_t a = *(const uint64_t *)left;
    const uint64_t b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

// An entry expires with its document, so only commits can make the two differ.
static void check_all_indexes(const struct checker *self) {
    const uint32_t count = self->history->version_count;
    uint64_t *times = mem_alloc_array(count + 1, sizeof(*times));
    for (uint32_t i = 0; i < count; i++) {
        times[i] = self->history->versions[i].timestamp;
    }
    qsort(times, count, sizeof(*times), compare_timestamps);
    for (uint32_t i = 0; i < count; i++) {
        if (times[i] != times[i + 1]) { check_indexes(self, times[i]); }
    }
    mem_free(times);
}

// --- Writes

static const char *obstacle(const struct model_write *write, const struct model_document *old) {
    if (write->action == MODEL_INSERT && old->exists) { return "ALREADY_EXISTS"; }
    if (!old->exists && (write->action == MODEL_UPDATE || write->action == MODEL_DELETE)) {
        return "NOT_FOUND";
    }
    const bool fails =
        (write->if_p != 0 && (!old->exists || old->p != write->if_p)) ||
        (write->if_version != 0 && (!old->exists || old->version != write->if_version));
    return fails ? "CONDITION_FAILED" : NULL;
}

// Returns the reason if the document itself rejects the write.
static const char *apply(struct state *state, const struct model_write *write, uint64_t at) {
    struct model_document *document = &state->documents[write->number];
    const char *reason = obstacle(write, document);
    if (reason != NULL) { return reason; }
    if (write->action == MODEL_UPDATE) {
        document->op = write->values.op;
        document->n += write->values.n;
        if (strchr(write->patched, 'u') != NULL) { document->u = write->values.u; }
        if (strchr(write->patched, 'p') != NULL) { document->p = write->values.p; }
        if (strchr(write->patched, 't') != NULL) { document->tags = write->values.tags; }
    } else {
        *document = write->values;
        document->exists = write->action == MODEL_INSERT || write->action == MODEL_PUT;
    }
    if (write->ttl_ms != 0) { document->expires = at + (write->ttl_ms * 1000 << LOGICAL_BITS); }
    document->version = 0;
    return NULL;
}

static bool writes_to(const struct model_op *op, uint32_t number) {
    for (uint32_t i = 0; i < op->write_count; i++) {
        if (op->writes[i].number == number) { return true; }
    }
    return op->deletes_all;
}

// Returns why the operation cannot have committed at that timestamp, or NULL.
static const char *objection(const struct checker *self, const struct model_op *op, uint64_t at) {
    struct state state = op->deletes_all ? (struct state){0} : state_before(self, at);
    for (const struct model_write *it = op->writes; it < op->writes + op->write_count; it++) {
        const char *reason = apply(&state, it, at);
        if (reason != NULL) { return reason; }
        if (it->has_returned &&
            !model_document_equal(&it->returned, &state.documents[it->number])) {
            return "it returned another document";
        }
    }
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        const struct model_document stored = document_at(self, number, at);
        if (writes_to(op, number) && (!model_document_equal(&stored, &state.documents[number]) ||
                                      (stored.exists && stored.version != at))) {
            return "a stored document differs from its result";
        }
    }
    return NULL;
}

static void attribute_put(const struct checker *self, const struct model_document *document,
                          uint32_t number) {
    struct model_op *op =
        document->op - 1 < self->history->op_count ? &self->history->ops[document->op - 1] : NULL;
    if (op == NULL || !writes_to(op, number)) {
        fail(self, "nobody wrote document %u at %" PRIu64, number, document->version);
    } else if (op->end == MODEL_UNKNOWN) {
        op->end = MODEL_COMMITTED;
        op->timestamp = document->version;
    } else if (op->end != MODEL_COMMITTED) {
        fail(self, "operation %u failed, but applied at %" PRIu64, document->op, document->version);
    } else if (op->timestamp != document->version) {
        fail(self, "operation %u applied at %" PRIu64 ", and also at %" PRIu64, document->op,
             op->timestamp, document->version);
    }
}

// A delete does not name its operation, so any unknown one may explain it.
static void attribute_delete(const struct checker *self, uint32_t number, uint64_t at) {
    for (uint32_t i = 0; i < self->history->op_count; i++) {
        const struct model_op *op = &self->history->ops[i];
        const bool may_be =
            op->end == MODEL_UNKNOWN || (op->end == MODEL_COMMITTED && op->timestamp == at);
        if (may_be && writes_to(op, number) && objection(self, op, at) == NULL) { return; }
    }
    fail(self, "nobody deleted document %u at %" PRIu64, number, at);
}

static bool index_rejects(const struct model_schema *schema, enum model_index index,
                          const struct state *state, uint32_t number, const char *reason) {
    const struct model_entries own = model_derive(schema, index, &state->documents[number], number);
    if (own.has_wrong_type) { return strcmp(reason, "WRONG_TYPE") == 0; }
    for (uint32_t other = 1; own.items[0].is_unique && other <= MODEL_DOCUMENTS; other++) {
        const struct model_entries its =
            model_derive(schema, index, &state->documents[other], other);
        if (other != number &&
            slice_equal(model_key_slice(&own.items[0].key), model_key_slice(&its.items[0].key))) {
            return strcmp(reason, "DUPLICATE") == 0;
        }
    }
    return false;
}

static bool is_rejected_at(const struct checker *self, const struct model_op *op, uint64_t at) {
    struct state state = state_at(self, at);
    for (uint32_t i = 0; i < op->write_count && i <= op->position; i++) {
        const char *reason = apply(&state, &op->writes[i], at);
        if (reason != NULL) { return i == op->position && strcmp(reason, op->reason) == 0; }
    }
    for (uint32_t i = 0; i < op->write_count; i++) {
        if (i != op->position && op->position != MODEL_WRITES_MAX) { continue; }
        for (uint32_t index = 0; index < MODEL_INDEX_COUNT; index++) {
            if (index_rejects(schema_at(self, at), (enum model_index)index, &state,
                              op->writes[i].number, op->reason)) {
                return true;
            }
        }
    }
    return false;
}

// A rejection rests on one snapshot, which has all acknowledged writes of its document.
static bool is_justified(const struct checker *self, const struct model_op *op) {
    const uint64_t floor = op->position < op->write_count ? op->writes[op->position].floor : 0;
    if (is_rejected_at(self, op, op->timestamp) || is_rejected_at(self, op, floor)) { return true; }
    for (uint32_t i = 0; i < self->history->version_count; i++) {
        const struct model_version *it = &self->history->versions[i];
        const uint64_t times[] = {it->timestamp, it->expires};
        for (uint32_t j = 0; j < 2 && (number_of(it) != 0 || self->schemas[i] != NULL); j++) {
            if (floor < times[j] && times[j] < op->timestamp &&
                is_rejected_at(self, op, times[j])) {
                return true;
            }
        }
    }
    return false;
}

static void check_writes(const struct checker *self) {
    const struct model_history *history = self->history;
    for (uint32_t i = 0; i < history->version_count; i++) {
        if (!self->documents[i].exists) { continue; }
        attribute_put(self, &self->documents[i], number_of(&history->versions[i]));
    }
    for (uint32_t i = 0; i < history->op_count; i++) {
        const struct model_op *op = &history->ops[i];
        const char *why = op->end == MODEL_COMMITTED ? objection(self, op, op->timestamp) : NULL;
        if (why != NULL) {
            fail(self, "operation %u committed at %" PRIu64 ", but: %s", i + 1, op->timestamp, why);
        }
        if (op->end == MODEL_REJECTED && !is_justified(self, op)) {
            fail(self, "operation %u got %s for write %u without cause, by %" PRIu64, i + 1,
                 op->reason, op->position, op->timestamp);
        }
    }
    for (uint32_t i = 0; i < history->version_count; i++) {
        const struct model_version *it = &history->versions[i];
        if (it->value == NULL && number_of(it) != 0) {
            attribute_delete(self, number_of(it), it->timestamp);
        }
    }
}

// --- Finds

// Returns the document's lowest key in the find's range, or an empty one.
static struct model_key match(const struct model_find *find, const struct model_schema *schema,
                              const struct model_document *document, uint32_t number) {
    const struct model_entries entries =
        find->index == MODEL_INDEX_COUNT
            ? (struct model_entries){{{model_primary(number), .first = (int32_t)number}},
                                     .count = document->exists}
            : model_derive(schema, find->index, document, number);
    const bool is_bounded = find->lower != 0 || find->upper != 0;
    for (const struct model_entry *it = entries.items; it < entries.items + entries.count; it++) {
        if (!is_bounded || (it->first != 0 && it->first >= find->lower &&
                            (find->upper == 0 || it->first <= find->upper))) {
            return it->key;
        }
    }
    return (struct model_key){0};
}

// Removes the next match from `keys`, and returns its number or 0.
static uint32_t take_next(struct model_key *keys, bool is_reverse) {
    uint32_t best = 0;
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        const int order =
            slice_compare(model_key_slice(&keys[number]), model_key_slice(&keys[best]));
        if (keys[number].size > 0 && (best == 0 || (order > 0) == is_reverse)) { best = number; }
    }
    keys[best].size = 0;
    return best;
}

static const char *find_problem(const struct checker *self, const struct model_find *find,
                                struct state state) {
    const struct model_schema *schema = schema_at(self, find->snapshot);
    if (find->index != MODEL_INDEX_COUNT && !schema->is_ready[find->index]) {
        return "used an index that was not ready";
    }
    if (find->op != 0 &&
        apply(&state, &self->history->ops[find->op - 1].writes[0], find->snapshot) != NULL) {
        return "follows a write that should have been rejected";
    }
    struct model_key keys[MODEL_DOCUMENTS + 1] = {0};
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        keys[number] = match(find, schema, &state.documents[number], number);
    }
    for (uint32_t i = 0; i < find->count; i++) {
        const uint32_t number = take_next(keys, find->is_reverse);
        if (number == 0) { return "found too many documents"; }
        if (find->is_count_only) { continue; }
        if (number != find->numbers[i]) { return "found the wrong document"; }
        if (!model_document_equal(&find->documents[i], &state.documents[number]) ||
            find->documents[i].version != state.documents[number].version) {
            return "found the wrong version of a document";
        }
    }
    return find->is_complete && take_next(keys, false) != 0 ? "missed a document" : NULL;
}

// The snapshot may be below an acknowledged write only if that does not change the result.
static bool is_stale(const struct checker *self, const struct model_find *find) {
    const struct model_schema *schema = schema_at(self, find->snapshot);
    for (uint32_t number = 1; find->is_complete && number <= MODEL_DOCUMENTS; number++) {
        if (find->floors[number] <= find->snapshot) { continue; }
        const struct model_document seen = document_at(self, number, find->snapshot);
        const struct model_document acknowledged = document_at(self, number, find->floors[number]);
        const bool was_found = match(find, schema, &seen, number).size > 0;
        if (was_found != (match(find, schema, &acknowledged, number).size > 0) ||
            (was_found && !find->is_count_only)) {
            return true;
        }
    }
    return find->snapshot < find->floors[0];
}

static void check_find(const struct checker *self, const struct model_find *find) {
    const struct model_op *op = find->op != 0 ? &self->history->ops[find->op - 1] : NULL;
    const char *problem = find_problem(self, find, state_at(self, find->snapshot));
    const char *when = "";
    if (problem == NULL && is_stale(self, find)) { problem = "missed an acknowledged write"; }
    if (problem == NULL && op != NULL && op->end == MODEL_COMMITTED) {
        problem = find_problem(self, find, state_before(self, op->timestamp));
        when = ", as of its commit";
    }
    if (problem != NULL) {
        fail(self, "a find in index %s at %" PRIu64 " (transaction %u) %s%s",
             find->index == MODEL_INDEX_COUNT ? "(none)" : model_definitions[find->index].name,
             find->snapshot, find->op, problem, when);
    }
}

const char *model_history_check(struct model_history *self) {
    const uint32_t count = self->version_count;
    struct checker checker = {self, mem_alloc_array(count + 1, sizeof(struct model_document)),
                              (struct model_schema **)mem_alloc_array(count + 1, sizeof(void *))};
    self->violation[0] = 0;
    if (count > 0) { qsort(self->versions, count, sizeof(self->versions[0]), compare_versions); }
    parse_versions(&checker);
    if (self->violation[0] == 0) {
        check_writes(&checker);
        check_all_indexes(&checker);
        for (uint32_t i = 0; i < self->find_count; i++) {
            check_find(&checker, &self->finds[i]);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        mem_free(checker.schemas[i]);
    }
    mem_free((void *)checker.schemas);
    mem_free(checker.documents);
    return self->violation[0] != 0 ? self->violation : NULL;
}
