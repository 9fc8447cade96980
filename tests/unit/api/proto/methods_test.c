// SPDX-License-Identifier: Apache-2.0
// The method table against the schema, and which requests may be resent.
#include "api/proto/methods.h"

#include "api/proto/lightcone.pb-c.h"
#include "tests/lib/test.h"

#include <stddef.h>

#define ROW(Service, Method, name, Messages, ...) \
    {"/lightcone.v1." #Service "/" #Method, #Messages "Request", #Messages "Response"},

static const struct {
    const char *path;
    const char *request;
    const char *response;
} ROWS[] = {PROTO_METHODS(ROW)};
enum { ROW_COUNT = sizeof(ROWS) / sizeof(ROWS[0]) };

// Each row names a different method of the schema, and there are as many rows as methods.
TEST(test_the_table_matches_the_schema) {
    assert_int_equal(ROW_COUNT, lightcone__v1__data__descriptor.n_methods +
                                    lightcone__v1__outbox__descriptor.n_methods +
                                    lightcone__v1__admin__descriptor.n_methods);
    for (size_t i = 0; i < ROW_COUNT; i++) {
        const ProtobufCMethodDescriptor *types =
            proto_method_types(proto_method_find(ROWS[i].path));
        assert_string_equal(types->input->short_name, ROWS[i].request);
        assert_string_equal(types->output->short_name, ROWS[i].response);
        for (size_t k = 0; k < i; k++) {
            assert_string_not_equal(ROWS[k].path, ROWS[i].path);
        }
    }
    assert_null(proto_method_find("/lightcone.v1.Admin/Read"));
}

static bool may_resend(const char *path, const ProtobufCMessage *request) {
    return proto_method_may_resend(proto_method_find(path), request);
}

// The client used to guess this from the end of a method's name.
TEST(test_reads_and_plans_may_be_resent_but_not_changes) {
    Lightcone__V1__NodeChangeRequest change = LIGHTCONE__V1__NODE_CHANGE_REQUEST__INIT;
    assert_true(may_resend("/lightcone.v1.Admin/ShardHeat", NULL));
    assert_true(may_resend("/lightcone.v1.Admin/KeyspaceFence", NULL));
    assert_false(may_resend("/lightcone.v1.Data/Commit", NULL));
    assert_false(may_resend("/lightcone.v1.Admin/NodeChange", NULL));
    assert_false(may_resend("/lightcone.v1.Admin/NodeChange", &change.base));
    change.plan = true;
    assert_true(may_resend("/lightcone.v1.Admin/NodeChange", &change.base));
}
