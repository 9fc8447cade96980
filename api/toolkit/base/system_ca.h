// SPDX-License-Identifier: Apache-2.0
// system_ca.h - finds the system's CA certificates. Bundled libraries know only Debian's path.
// Invariants: never NULL. Without any such file it returns Debian's path, for the error message.
// Ownership:  the result is a constant.
// Thread:     any.
// See:        tests/release/package/tarball_test.py
#pragma once

const char *system_ca_file(void);
