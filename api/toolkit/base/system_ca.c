// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/system_ca.h"

#include <unistd.h>

const char *system_ca_file(void) {
    static const char *const paths[] = {
        "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu, Arch
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // RHEL, Fedora, Amazon Linux
        "/etc/ssl/ca-bundle.pem",                             // SUSE
    };
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        if (access(paths[i], F_OK) == 0) { return paths[i]; }
    }
    return paths[0];
}
