// SPDX-License-Identifier: Apache-2.0
// The secret keeps other users of the machine out. The check of Host keeps out a page whose name
// was made to resolve to loopback. A thread a connection lets one source wait for a silent node
// while the others answer.
#include "api/tools/diagnose/console/console.h"

#include "api/http/http.h"
#include "api/tools/diagnose/console/console_files.embed.h"
#include "dataplane/base/mem.h"

#include <microhttpd.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum {
    CONNECTIONS_MAX = 64,
    IDLE_S = 10,
    SECRET_SIZE = 32,  // hexadecimal digits
    URL_SIZE = 80,
    BODY_SIZE_MAX = 256 << 20,
};

static const char DIGITS[] = "0123456789";
static const char PLAIN_TEXT[] = "text/plain; charset=utf-8";

// With trusted types and no policy to make them, a browser refuses to parse any string as markup.
static const char *const HEADERS[][2] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
     "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
     "require-trusted-types-for 'script'; trusted-types 'none'"},
    {"Cache-Control", "no-store"},
    {"Cross-Origin-Opener-Policy", "same-origin"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
    {"Referrer-Policy", "no-referrer"},
    {"X-Content-Type-Options", "nosniff"},
    {"Allow", "GET"},
};

static const char *const TYPES[][2] = {
    {".html", "text/html; charset=utf-8"},
    {".css", "text/css; charset=utf-8"},
    {".js", "text/javascript; charset=utf-8"},
    {".svg", "image/svg+xml"},
};

struct console {
    struct console_config config;
    struct MHD_Daemon *daemon;
    char secret[SECRET_SIZE + 1];
    char url[URL_SIZE];
};

// --- Answers

static enum MHD_Result respond(struct MHD_Connection *connection, unsigned code, const char *type,
                               struct slice body) {
    struct MHD_Response *response =
        MHD_create_response_from_buffer(body.size, (void *)body.data, MHD_RESPMEM_MUST_COPY);
    if (response == NULL) { return MHD_NO; }
    enum MHD_Result result = MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    for (size_t i = 0; i < sizeof(HEADERS) / sizeof(HEADERS[0]) && result == MHD_YES; i++) {
        result = MHD_add_response_header(response, HEADERS[i][0], HEADERS[i][1]);
    }
    if (result == MHD_YES) { result = MHD_queue_response(connection, code, response); }
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result refuse(struct MHD_Connection *connection, unsigned code, const char *why) {
    return respond(connection, code, PLAIN_TEXT, slice_from_string(why));
}

static const char *type_of(const char *name) {
    const char *ending = strrchr(name, '.');
    for (size_t i = 0; ending != NULL && i < sizeof(TYPES) / sizeof(TYPES[0]); i++) {
        if (strcmp(ending, TYPES[i][0]) == 0) { return TYPES[i][1]; }
    }
    return PLAIN_TEXT;
}

static enum MHD_Result serve_file(struct MHD_Connection *connection, const char *name) {
    for (const struct console_files *file = console_files; file->name != NULL; file++) {
        if (strcmp(file->name, name) == 0) {
            return respond(connection, MHD_HTTP_OK, type_of(name),
                           slice_make(file->data, file->size));
        }
    }
    return refuse(connection, MHD_HTTP_NOT_FOUND, "no such file\n");
}

// Returns 0 unless the text is digits only, for a number of 1 to max.
static uint64_t number_of(const char *text, uint64_t max) {
    if (text[strspn(text, DIGITS)] != '\0') { return 0; }
    errno = 0;
    const uint64_t number = strtoull(text, NULL, 10);
    return errno == 0 && number <= max ? number : 0;
}

// Returns false if the parameter is missing, or has a NUL, at which a command would cut it.
static bool take_parameter(struct MHD_Connection *connection, const char *name, const char **out) {
    size_t size = 0;
    return MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, name, strlen(name), out,
                                         &size) == MHD_YES &&
           *out != NULL && strlen(*out) == size;
}

static enum MHD_Result serve_data(const struct console *self, struct MHD_Connection *connection,
                                  const char *path) {
    const struct slice name = slice_make(path, strcspn(path, "/"));
    const char *rest = path + name.size;
    const struct console_source *source = self->config.sources;
    while (source->name != NULL && !slice_equal(name, slice_from_string(source->name))) {
        source++;
    }
    if (source->name == NULL || (source->number_max == 0 && rest[0] != '\0')) {
        return refuse(connection, MHD_HTTP_NOT_FOUND, "no such data\n");
    }
    struct console_request request = {
        source, .number = rest[0] == '/' ? number_of(rest + 1, source->number_max) : 0};
    if (source->number_max != 0 && request.number == 0) {
        return refuse(connection, MHD_HTTP_BAD_REQUEST, "the path must end with an id\n");
    }
    if ((source->takes_keyspace && !take_parameter(connection, "keyspace", &request.keyspace)) ||
        (source->takes_key && !take_parameter(connection, "key", &request.key))) {
        return refuse(connection, MHD_HTTP_BAD_REQUEST, "a parameter is missing or has a NUL\n");
    }
    struct buf body;
    buf_init(&body, BODY_SIZE_MAX);
    // The time that a source takes is no silence of the browser.
    (void)MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
    const bool has_data = self->config.read(self->config.ctx, &request, &body);
    (void)MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, (unsigned)IDLE_S);
    const enum MHD_Result result =
        respond(connection, has_data ? MHD_HTTP_OK : MHD_HTTP_BAD_GATEWAY, "application/json",
                buf_slice(&body));
    buf_deinit(&body);
    return result;
}

// --- Guards

// Takes any port, since the near end of a tunnel may have another one.
static bool is_loopback(const char *host) {
    static const char *const names[] = {"127.0.0.1", "localhost", "[::1]"};
    for (size_t i = 0; host != NULL && i < sizeof(names) / sizeof(names[0]); i++) {
        const size_t size = strlen(names[i]);
        if (strncasecmp(host, names[i], size) != 0) { continue; }
        return host[size] == '\0' ||
               (host[size] == ':' && number_of(host + size + 1, UINT16_MAX) != 0);
    }
    return false;
}

// Returns what follows "/SECRET/"; NULL when the path does not begin so.
static const char *behind_secret(const struct console *self, const char *path) {
    const bool fits = strlen(path) >= SECRET_SIZE + 2 && path[0] == '/' &&
                      path[SECRET_SIZE + 1] == '/' &&
                      CRYPTO_memcmp(path + 1, self->secret, SECRET_SIZE) == 0;
    return fits ? path + SECRET_SIZE + 2 : NULL;
}

// lint: allow parameters: the library's callback
static enum MHD_Result on_request(void *ctx, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *upload,
                                  size_t *upload_size,  // NOLINT(readability-non-const-parameter)
                                  void **state) {
    (void)version, (void)upload, (void)upload_size, (void)state;
    static const char DATA[] = "data/";
    const struct console *self = ctx;
    if (!is_loopback(MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "Host"))) {
        return refuse(connection, MHD_HTTP_FORBIDDEN, "Host must be 127.0.0.1 or localhost\n");
    }
    const char *name = behind_secret(self, path);
    if (name == NULL) {
        return refuse(
            connection, MHD_HTTP_FORBIDDEN,
            "open the full URL printed by `lightcone console`; it changes on every start\n");
    }
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0) {
        return refuse(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET is allowed\n");
    }
    if (strncmp(name, DATA, strlen(DATA)) == 0) {
        return serve_data(self, connection, name + strlen(DATA));
    }
    return serve_file(connection, name[0] == '\0' ? "index.html" : name);
}

// --- Start and stop

enum status console_start(const struct console_config *config, struct console **out,
                          struct err *err) {
    uint64_t bits[2];
    if (RAND_bytes((unsigned char *)bits, sizeof(bits)) != 1) {
        return err_set(err, STATUS_IO, "cannot get random bytes for the secret");
    }
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(config->port),
                                  .sin_addr = {htonl(INADDR_LOOPBACK)}};
    const int fd = http_listen((struct sockaddr *)&address, sizeof(address));
    const uint16_t port = ntohs(address.sin_port);
    if (fd < 0) {
        return err_set(err, STATUS_IO, "cannot listen on 127.0.0.1:%u: %s", port, strerror(errno));
    }
    struct console *self = mem_alloc(sizeof(*self));
    self->config = *config;
    (void)snprintf(self->secret, sizeof(self->secret), "%016" PRIx64 "%016" PRIx64, bits[0],
                   bits[1]);
    (void)snprintf(self->url, sizeof(self->url), "http://127.0.0.1:%u/%s/", port, self->secret);
    self->daemon = MHD_start_daemon(
        MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC, 0, NULL, NULL,
        on_request, self, MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)CONNECTIONS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_S, MHD_OPTION_END);
    if (self->daemon == NULL) {
        (void)close(fd);
        mem_free(self);
        return err_set(err, STATUS_IO,
                       "cannot serve HTTP: out of memory, file descriptors or threads");
    }
    *out = self;
    return STATUS_OK;
}

const char *console_url(const struct console *self) {
    return self->url;
}

void console_stop(struct console *self) {
    MHD_stop_daemon(self->daemon);
    mem_free(self);
}
