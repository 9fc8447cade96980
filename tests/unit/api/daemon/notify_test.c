// SPDX-License-Identifier: Apache-2.0
// The forms of $NOTIFY_SOCKET. tests/release/package runs the node under a real systemd.
#include "api/daemon/os.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

// Listens as a manager under `name`, and expects one state there.
static void check_arrives(const char *name) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name));
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", name);
    if (name[0] == '@') { address.sun_path[0] = '\0'; }
    const int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
    assert_true(notify_manager("READY=1"));
    char got[32] = "";
    assert_int_equal(recv(fd, got, sizeof(got) - 1, MSG_DONTWAIT), 7);
    assert_string_equal(got, "READY=1");
    assert_int_equal(close(fd), 0);
    assert_false(notify_manager("STOPPING=1"));
}

TEST(test_notify_reaches_a_socket_with_a_path) {
    char folder[] = "/tmp/notify-XXXXXX";
    char name[64];
    assert_non_null(mkdtemp(folder));
    (void)snprintf(name, sizeof(name), "%s/socket", folder);
    check_arrives(name);
    assert_int_equal(unlink(name), 0);
    assert_int_equal(rmdir(folder), 0);
}

TEST(test_notify_reaches_an_abstract_socket) {
    char name[64];
    (void)snprintf(name, sizeof(name), "@lightcone-notify-test-%ld", (long)getpid());
    check_arrives(name);
}

TEST(test_notify_without_a_usable_name_sends_nothing) {
    char too_long[4096] = "";
    memset(too_long, '/', sizeof(too_long) - 1);
    const char *names[] = {"", "relative", too_long};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        assert_int_equal(setenv("NOTIFY_SOCKET", names[i], 1), 0);
        assert_false(notify_manager("READY=1"));
    }
    assert_int_equal(unsetenv("NOTIFY_SOCKET"), 0);
    assert_false(notify_manager("READY=1"));
}
