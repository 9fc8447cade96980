// SPDX-License-Identifier: Apache-2.0
// A file is collected in memory and sent in one PUT, which S3 applies atomically. Large backups
// upload several files at once rather than use multipart uploads, whose parts would stay in the
// bucket, invisible but billed, after a crash.
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/s3_internal.h"
#include "api/toolkit/store/store.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <string.h>

#define UNRESERVED "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~"

enum { OBJECT_SIZE_MAX = 128000000, PREFETCHES_MAX = 512, DELETE_BATCH_MAX = 1000 };

// An upload, a deletion or a prefetched range.
struct job {
    struct s3_transfer transfer;
    struct buf target;
    struct buf body;
    struct job *next;
};

// The oldest first.
struct jobs {
    struct job *first;
    size_t count;
    size_t size;  // of their bodies and ranges
};

struct bucket {
    struct store store;  // first
    struct s3_config config;
    struct s3_client *client;
    struct s3_pool *pool;
    struct s3_lock *lock;  // NULL = none
    struct jobs uploads;
    struct jobs prefetches;
    struct buf prefix;  // empty, or with a slash after it
    struct buf target;  // of the current request
    struct buf response;
    struct buf writing;  // the target of `body`
    struct buf body;
    bool has_version_ids;  // in the response to the last `commit` or `put_if`
};

// --- Targets

static void add_escaped(struct buf *out, const char *text, const char *plain) {
    for (; *text != '\0'; text++) {
        text_addf(out, strchr(plain, *text) != NULL ? "%c" : "%%%02X", (unsigned char)*text);
    }
}

static const char *object_target(struct bucket *self, struct store_path path, struct buf *out) {
    const char *parts[] = {"/", text_string(&self->prefix), path.folder,
                           path.folder[0] != '\0' ? "/" : "", path.file};
    buf_reset(out);
    text_add(out, buf_slice(&self->config.path));
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        add_escaped(out, parts[i], UNRESERVED "/");
    }
    return text_string(out);
}

// Starts the target of a request to the bucket itself.
static struct buf *begin_query(struct bucket *self) {
    struct buf *out = &self->target;
    buf_reset(out);
    text_add(out, buf_slice(&self->config.path));
    text_add_string(out, out->size > 0 ? "?" : "/?");
    return out;
}

static const char *page_target(struct bucket *self, const char *folder, const char *token) {
    struct buf *out = begin_query(self);
    if (token[0] != '\0') {
        text_add_string(out, "continuation-token=");
        add_escaped(out, token, UNRESERVED);
        text_add_string(out, "&");
    }
    text_addf(out,
              "delimiter=%%2F&list-type=2&max-keys=%" PRIu64 "&prefix=", self->config.page_size);
    add_escaped(out, text_string(&self->prefix), UNRESERVED);
    add_escaped(out, folder, UNRESERVED);
    text_add_string(out, folder[0] != '\0' ? "%2F" : "");
    return text_string(out);
}

// --- Background transfers

static size_t job_size(const struct job *job) {
    return job->body.size + job->transfer.request.size;
}

static struct job *job_create(void) {
    struct job *job = mem_alloc(sizeof(*job));
    buf_init(&job->transfer.response, TEXT_BUF_MAX);
    buf_init(&job->target, TEXT_BUF_MAX);
    buf_init(&job->body, TEXT_BUF_MAX);
    return job;
}

static void job_start(struct bucket *self, struct jobs *jobs, struct job *job) {
    struct job **link = &jobs->first;
    while (*link != NULL) {
        link = &(*link)->next;
    }
    *link = job;
    jobs->count++;
    jobs->size += job_size(job);
    s3_pool_start(self->pool, &job->transfer);
}

static void job_remove(struct bucket *self, struct jobs *jobs, struct job **link) {
    struct job *job = *link;
    ASSERT(job != NULL);
    s3_pool_wait(self->pool, &job->transfer);
    *link = job->next;
    jobs->count--;
    jobs->size -= job_size(job);
    buf_deinit(&job->transfer.response);
    buf_deinit(&job->target);
    buf_deinit(&job->body);
    mem_free(job);
}

// Cancels the jobs whose targets have this prefix.
static void cancel_jobs(struct bucket *self, struct jobs *jobs, const char *prefix) {
    for (struct job *it = jobs->first; it != NULL; it = it->next) {
        it->transfer.cancelled = strncmp(it->transfer.request.target, prefix, strlen(prefix)) == 0;
    }
    for (struct job **link = &jobs->first; *link != NULL;) {
        if ((*link)->transfer.cancelled) {
            job_remove(self, jobs, link);
        } else {
            link = &(*link)->next;
        }
    }
}

static bool has_memory_for(const struct bucket *self, size_t size) {
    return self->uploads.size + self->prefetches.size + self->body.size + size <=
           self->config.buffer_mb * 1000000;
}

// --- Writing

static enum status check_lock(const struct bucket *self, struct err *err) {
    if (self->lock == NULL || !s3_lock_is_lost(self->lock)) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "another process has taken over the lock %.200s", s3_lock_target(self->lock));
}

// A failed upload stays first, so that those after it never count as durable.
static enum status await_upload(struct bucket *self, struct err *err) {
    const struct s3_transfer *oldest = &self->uploads.first->transfer;
    s3_pool_wait(self->pool, oldest);
    if (oldest->err.status != STATUS_OK) {
        return err_set(err, oldest->err.status, "%s", oldest->err.message);
    }
    job_remove(self, &self->uploads, &self->uploads.first);
    return STATUS_OK;
}

static enum status begin(struct store *store, struct store_path path, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    (void)object_target(self, path, &self->writing);
    return check_lock(self, err);
}

static enum status append(struct store *store, struct slice bytes, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->uploads.count > 0 && !has_memory_for(self, bytes.size)) {
        st = await_upload(self, err);
    }
    if (st != STATUS_OK) { return st; }
    st = buf_append(&self->body, bytes);
    return st == STATUS_OK ? st : err_set(err, st, "out of memory: lower --object-size");
}

static enum status put(struct bucket *self, const struct s3_request *request, struct err *err) {
    const enum status st = s3_client_call(self->client, request, &self->response, err);
    if (st == STATUS_OK) {
        self->has_version_ids = s3_client_header(self->client, "x-amz-version-id")[0] != '\0';
    }
    return st;
}

static enum status commit(struct store *store, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    const struct s3_request request = {
        .method = "PUT", .target = text_string(&self->writing), .body = buf_slice(&self->body)};
    const enum status st = put(self, &request, err);
    buf_reset(&self->body);
    return st;
}

static void abort_file(struct store *store) {
    buf_reset(&((struct bucket *)store)->body);
}

static void upload(struct store *store) {
    struct bucket *self = (struct bucket *)store;
    struct job *job = job_create();
    text_add(&job->target, buf_slice(&self->writing));
    job->body = self->body;
    buf_init(&self->body, TEXT_BUF_MAX);
    // The next file is probably as large. Its pages cost nothing until they are written.
    (void)!buf_reserve(&self->body, job->body.size + job->body.size / 16);
    job->transfer.request = (struct s3_request){
        .method = "PUT", .target = text_string(&job->target), .body = buf_slice(&job->body)};
    job_start(self, &self->uploads, job);
}

static void upload_new(struct store *store, struct store_path path, struct slice bytes) {
    struct bucket *self = (struct bucket *)store;
    struct job *job = job_create();
    text_add(&job->body, bytes);
    job->transfer.request = (struct s3_request){.method = "PUT",
                                                .target = object_target(self, path, &job->target),
                                                .body = buf_slice(&job->body),
                                                .if_absent = true};
    job_start(self, &self->uploads, job);
}

static void note_version(struct bucket *self) {
    (void)snprintf(self->store.version, STORE_VERSION_SIZE, "%s",
                   s3_client_header(self->client, "etag"));
}

static enum status put_if(struct store *store, struct store_path path, struct slice bytes,
                          const char *version, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    const struct s3_request request = {.method = "PUT",
                                       .target = object_target(self, path, &self->target),
                                       .body = bytes,
                                       .if_absent = version[0] == '\0',
                                       .if_match = version[0] != '\0' ? version : NULL};
    const enum status st = put(self, &request, err);
    if (st == STATUS_OK) { note_version(self); }
    if (st == STATUS_IO && s3_client_was_unsupported(self->client)) { return STATUS_NOT_SUPPORTED; }
    return st == STATUS_NOT_FOUND ? STATUS_CONDITION_FAILED : st;
}

// Version IDs count only if the bucket does not answer, since R2 sends them although it keeps no
// versions. Their absence proves nothing: suspended versioning keeps the earlier versions.
static enum status keeps_versions(struct store *store, bool *out, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    text_add_string(begin_query(self), "versioning=");
    const struct s3_request request = {.method = "GET", .target = text_string(&self->target)};
    struct err cause = {0};
    const enum status st = s3_client_call(self->client, &request, &self->response, &cause);
    const char *xml = text_string(&self->response);
    *out = st == STATUS_OK && strstr(xml, "<VersioningConfiguration") != NULL
               ? strstr(xml, "<Status>") != NULL
               : self->has_version_ids;
    if (st == STATUS_OK || *out || s3_client_was_unsupported(self->client)) { return STATUS_OK; }
    return err_set(err, st,
                   "cannot tell whether the bucket keeps old versions (s3:GetBucketVersioning): %s",
                   cause.message);
}

static enum status await_uploads(struct store *store, size_t *pending, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->uploads.count > 0 &&
           (self->uploads.count > *pending ||
            s3_pool_is_done(self->pool, &self->uploads.first->transfer))) {
        st = await_upload(self, err);
    }
    *pending = self->uploads.count;
    return st;
}

static void cancel_uploads(struct store *store) {
    struct bucket *self = (struct bucket *)store;
    cancel_jobs(self, &self->uploads, "");
}

// --- Reading

static bool prefetch(struct store *store, struct store_path path, struct store_range range) {
    struct bucket *self = (struct bucket *)store;
    ASSERT(range.size > 0);
    if (self->prefetches.count == PREFETCHES_MAX || !has_memory_for(self, range.size)) {
        return false;
    }
    struct job *job = job_create();
    job->transfer.request = (struct s3_request){.method = "GET",
                                                .target = object_target(self, path, &job->target),
                                                .offset = range.offset,
                                                .size = range.size};
    job_start(self, &self->prefetches, job);
    return true;
}

static void cancel_prefetches(struct store *store, const char *folder) {
    struct bucket *self = (struct bucket *)store;
    const struct store_path path = {folder, ""};
    cancel_jobs(self, &self->prefetches,
                folder[0] != '\0' ? object_target(self, path, &self->target) : "");
}

// Serves the start of a request from a prefetched range, and leaves the rest in `request`.
static enum status take_prefetched(struct bucket *self, struct s3_request *request, struct buf *out,
                                   struct err *err) {
    struct job **link = &self->prefetches.first;
    while (*link != NULL && ((*link)->transfer.request.offset != request->offset ||
                             (*link)->transfer.request.size > request->size ||
                             strcmp((*link)->transfer.request.target, request->target) != 0)) {
        link = &(*link)->next;
    }
    if (*link == NULL) { return STATUS_OK; }
    const struct s3_transfer *it = &(*link)->transfer;
    const bool ended_earlier = s3_pool_is_done(self->pool, it);
    s3_pool_wait(self->pool, it);
    enum status st = it->err.status;
    if (st == STATUS_OK) {
        text_add(out, buf_slice(&it->response));
        request->offset += it->response.size;
        request->size = it->response.size < it->request.size ? 0 : request->size - it->request.size;
    } else if (st == STATUS_NOT_FOUND || (st == STATUS_UNAVAILABLE && !ended_earlier)) {
        (void)err_set(err, st, "%s", it->err.message);
    } else {
        st = STATUS_OK;  // the cause may have passed, so the caller tries again
    }
    job_remove(self, &self->prefetches, link);
    return st;
}

static enum status get(struct store *store, struct store_path path, struct store_range range,
                       struct buf *out, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    struct s3_request request = {.method = "GET",
                                 .target = object_target(self, path, &self->target),
                                 .offset = range.offset,
                                 .size = range.size};
    store->refused = false;
    enum status st = take_prefetched(self, &request, out, err);
    if (st != STATUS_OK || request.size == 0) { return st; }
    st = s3_client_call(self->client, &request, &self->response, err);
    if (st == STATUS_OK && request.offset == 0 && self->response.size == 0) {
        request.size = 0;  // the response to a range of an empty object has no ETag
        st = s3_client_call(self->client, &request, &self->response, err);
    }
    note_version(self);
    store->refused = s3_client_was_refused(self->client);
    if (st == STATUS_OK) { text_add(out, buf_slice(&self->response)); }
    return st;
}

// --- Folders

static enum status list(struct store *store, const char *folder, json_t *names, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    json_t *seen = json_object();  // tokens, in case the server goes in circles
    struct buf token;
    enum status st = STATUS_OK;
    buf_init(&token, TEXT_BUF_MAX);
    do {
        const struct s3_request request = {
            .method = "GET", .target = page_target(self, folder, text_string(&token))};
        st = s3_client_call(self->client, &request, &self->response, err);
        store->refused = s3_client_was_refused(self->client);
        const struct slice page = buf_slice(&self->response);
        if (st == STATUS_OK && (s3_xml_listing(page, names, &token) != STATUS_OK ||
                                json_object_get(seen, text_string(&token)) != NULL)) {
            st = err_set(err, STATUS_IO,
                         "the response is not a valid S3 listing: check AWS_ENDPOINT_URL");
        }
        (void)json_object_set_new(seen, text_string(&token), json_true());
    } while (st == STATUS_OK && token.size > 0);
    (void)json_object_del(names, folder[0] != '\0' ? STORE_LOCK_FILE : "");
    buf_deinit(&token);
    json_decref(seen);
    return st;
}

static void unlock(struct bucket *self) {
    if (self->lock != NULL) { s3_lock_release(self->lock); }
    self->lock = NULL;
}

static bool holds_lock(const struct bucket *self, const char *target) {
    return self->lock != NULL && !s3_lock_is_lost(self->lock) &&
           strcmp(s3_lock_target(self->lock), target) == 0;
}

static enum status lock(struct store *store, const char *folder, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    const char *target =
        object_target(self, (struct store_path){folder, STORE_LOCK_FILE}, &self->target);
    if (self->config.lock_s == 0 || holds_lock(self, target)) { return STATUS_OK; }
    unlock(self);
    const enum status st = s3_lock_acquire(&self->config, target, &self->lock, err);
    return st == STATUS_FAILED_PRECONDITION ? err_set(err, st, "backup %s is being written", folder)
                                            : st;
}

// --- Deleting

// All that is left of an empty folder is its lock, if a writer crashed.
static enum status remove_file(struct store *store, struct store_path path, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    if (path.file[0] == '\0') { path.file = STORE_LOCK_FILE; }
    const struct s3_request request = {.method = "DELETE",
                                       .target = object_target(self, path, &self->target)};
    if (holds_lock(self, request.target)) { unlock(self); }
    const enum status st = s3_client_call(self->client, &request, &self->response, err);
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

// Some of the files of one call to remove_many.
struct batch {
    const char *folder;
    const json_t *files;
    size_t start;
    size_t end;
};

static const char *file_at(const struct batch *batch, size_t index) {
    return json_string_value(json_array_get(batch->files, index));
}

// NOT_SUPPORTED: the server has rejected the request, or some of the keys.
static enum status delete_at_once(struct bucket *self, const struct batch *batch, struct err *err) {
    struct buf xml;
    buf_init(&xml, TEXT_BUF_MAX);
    text_add_string(&xml, "<Delete><Quiet>true</Quiet>");
    for (size_t i = batch->start; i < batch->end; i++) {
        text_add_string(&xml, "<Object><Key>");
        s3_xml_add_key(&xml, text_string(&self->prefix));
        s3_xml_add_key(&xml, batch->folder);
        text_add_string(&xml, "/");
        s3_xml_add_key(&xml, file_at(batch, i));
        text_add_string(&xml, "</Key></Object>");
    }
    text_add_string(&xml, "</Delete>");
    text_add_string(begin_query(self), "delete=");
    const struct s3_request request = {
        .method = "POST", .target = text_string(&self->target), .body = buf_slice(&xml)};
    const enum status st = s3_client_call(self->client, &request, &self->response, err);
    buf_deinit(&xml);
    if (st == STATUS_UNAVAILABLE) { return st; }
    return st == STATUS_OK && s3_xml_deleted_all(buf_slice(&self->response)) ? STATUS_OK
                                                                             : STATUS_NOT_SUPPORTED;
}

static enum status delete_each(struct bucket *self, const struct batch *batch, struct err *err) {
    struct jobs jobs = {0};
    for (size_t i = batch->start; i < batch->end; i++) {
        struct job *job = job_create();
        const struct store_path path = {batch->folder, file_at(batch, i)};
        job->transfer.request = (struct s3_request){
            .method = "DELETE", .target = object_target(self, path, &job->target)};
        job_start(self, &jobs, job);
    }
    enum status st = STATUS_OK;
    while (st == STATUS_OK && jobs.count > 0) {
        const struct s3_transfer *oldest = &jobs.first->transfer;
        s3_pool_wait(self->pool, oldest);
        if (oldest->err.status != STATUS_OK && oldest->err.status != STATUS_NOT_FOUND) {
            st = err_set(err, oldest->err.status, "%s", oldest->err.message);
        }
        job_remove(self, &jobs, &jobs.first);
    }
    cancel_jobs(self, &jobs, "");
    return st;
}

// Single requests work on servers without DeleteObjects, and retry or explain a failed key.
static enum status remove_many(struct store *store, const char *folder, const json_t *files,
                               struct err *err) {
    struct bucket *self = (struct bucket *)store;
    enum status st = STATUS_OK;
    for (struct batch batch = {folder, files, .start = 0};
         st == STATUS_OK && batch.start < json_array_size(files); batch.start = batch.end) {
        batch.end = min_u64(batch.start + DELETE_BATCH_MAX, json_array_size(files));
        st = batch.end - batch.start > 1 ? delete_at_once(self, &batch, err) : STATUS_NOT_SUPPORTED;
        if (st == STATUS_NOT_SUPPORTED) { st = delete_each(self, &batch, err); }
    }
    return st;
}

// --- The store

static void close_store(struct store *store) {
    struct bucket *self = (struct bucket *)store;
    cancel_uploads(store);
    cancel_prefetches(store, "");
    unlock(self);
    s3_pool_destroy(self->pool);
    s3_client_destroy(self->client);
    s3_config_deinit(&self->config);
    buf_deinit(&self->prefix);
    buf_deinit(&self->target);
    buf_deinit(&self->response);
    buf_deinit(&self->writing);
    buf_deinit(&self->body);
    mem_free(self);
}

// Other tools take credentials in the URL's query. They must not end up in the names of objects.
static enum status parse_location(struct bucket *self, const char *at, struct err *err) {
    size_t size = strcspn(at, "/");
    bool valid =
        size > 0 && at[0] != '.' && strspn(at, UNRESERVED) == size && strchr(at, '?') == NULL;
    for (at += size; valid && *at != '\0'; at += size) {
        size = strcspn(++at, "/");
        if (size == 0) { continue; }
        valid = strspn(at, ".") != size;
        text_add(&self->prefix, slice_make(at, size));
        text_add_string(&self->prefix, "/");
    }
    if (valid) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "expected s3://BUCKET/PREFIX, without credentials, port, query or \"..\"");
}

enum status store_s3(const char *location, const char *config, struct store **out,
                     struct err *err) {
    struct bucket *self = mem_alloc(sizeof(*self));
    self->store = (struct store){.begin = begin,
                                 .append = append,
                                 .commit = commit,
                                 .abort = abort_file,
                                 .upload = upload,
                                 .await_uploads = await_uploads,
                                 .cancel_uploads = cancel_uploads,
                                 .put_if = put_if,
                                 .upload_new = upload_new,
                                 .keeps_versions = keeps_versions,
                                 .get = get,
                                 .prefetch = prefetch,
                                 .cancel_prefetches = cancel_prefetches,
                                 .list = list,
                                 .remove = remove_file,
                                 .remove_many = remove_many,
                                 .lock = lock,
                                 .close = close_store,
                                 .advisory_locks = true,
                                 .object_size_max = OBJECT_SIZE_MAX};
    buf_init(&self->response, TEXT_BUF_MAX);
    buf_init(&self->prefix, TEXT_BUF_MAX);
    buf_init(&self->target, TEXT_BUF_MAX);
    buf_init(&self->writing, TEXT_BUF_MAX);
    buf_init(&self->body, TEXT_BUF_MAX);
    self->client = s3_client_create(&self->config);
    self->pool = s3_pool_create(&self->config);
    enum status st = parse_location(self, location, err);
    if (st == STATUS_OK) {
        st = s3_config_read(config, slice_make(location, strcspn(location, "/")), &self->config,
                            err);
    }
    if (st != STATUS_OK) {
        close_store(&self->store);
        return st;
    }
    self->store.endpoint = text_string(&self->config.host);
    *out = &self->store;
    return STATUS_OK;
}
