// SPDX-License-Identifier: Apache-2.0
// openssl_init.h - turns off OpenSSL's cleanup at exit, in any program that links a file which
//                  includes this header. A static library would drop an object file of its own.
// See:        dataplane/tls/README.md
#pragma once

#include <openssl/crypto.h>

// By default OpenSSL frees its locks at exit, while the threads of gRPC and RocksDB may still use
// them. Only the first call into OpenSSL can turn that off, so this runs before main.
__attribute__((constructor)) static void keep_openssl_until_the_end(void) {
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}
