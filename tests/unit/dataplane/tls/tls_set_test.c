// SPDX-License-Identifier: Apache-2.0
#include "dataplane/tls/tls_set.h"

#include "tests/lib/test.h"
#include "tests/unit/dataplane/base/death.h"

#include <openssl/ssl.h>

#include <stdlib.h>
#include <unistd.h>

enum { USABLE = 10, GONE = 11 };

static void use_openssl_late(void) {
    _exit(SSL_CTX_new(TLS_client_method()) != NULL ? USABLE : GONE);
}

// Exit handlers run in reverse order, so ours follows any that OpenSSL registers on first use.
static void use_openssl_and_exit(void *ctx) {
    (void)ctx;
    tls_set_unref(NULL);  // links the module
    (void)atexit(use_openssl_late);
    SSL_CTX_free(SSL_CTX_new(TLS_client_method()));
    exit(0);
}

// Goal: a gRPC thread that starts a handshake while the program exits does not crash it.
// Regression: OpenSSL freed its locks at exit while a gRPC thread still used them.
TEST(test_tls_stays_usable_while_the_program_exits) {
    assert_int_equal(death_of(use_openssl_and_exit, NULL).exit_status, USABLE);
}
