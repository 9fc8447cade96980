// SPDX-License-Identifier: Apache-2.0
// Writeback in a backup directory. This program replaces the C library's sync_file_range.
#include "api/toolkit/store/store.h"
#include "tests/lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>

static int writeback_error;
static int writeback_count;

int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags) {
    (void)fd;
    (void)offset;
    (void)count;
    (void)flags;
    writeback_count++;
    errno = writeback_error;
    return writeback_error == 0 ? 0 : -1;
}

static enum status append_3_mib(int error) {
    static const uint8_t block[256 << 10];
    const char *root = getenv("TEST_TMPDIR");
    struct store *store = NULL;
    struct err err;
    writeback_error = error;
    writeback_count = 0;
    assert_int_equal(store_directory(root != NULL ? root : "/tmp", false, &store, &err), STATUS_OK);
    assert_int_equal(store->begin(store, (struct store_path){".", "writeback"}, &err), STATUS_OK);
    enum status st = STATUS_OK;
    for (int i = 0; i < 12 && st == STATUS_OK; i++) {
        st = store->append(store, slice_make(block, sizeof(block)), &err);
    }
    store->abort(store);
    store->close(store);
    return st;
}

TEST(test_store_directory_writes_back_as_it_goes) {
    assert_int_equal(append_3_mib(0), STATUS_OK);
    assert_int_equal(writeback_count, 3);
}

TEST(test_store_directory_reports_a_failed_writeback) {
    assert_int_equal(append_3_mib(EIO), STATUS_IO);
    assert_int_equal(append_3_mib(ENOSPC), STATUS_IO);
    assert_int_equal(append_3_mib(ENOSYS), STATUS_OK);
}
