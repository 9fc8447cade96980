// SPDX-License-Identifier: Apache-2.0
// Signatures, and the address and region that the settings lead to. Nothing here uses the network.
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/s3_internal.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdlib.h>

// Goal: the listing in AWS's examples for Signature Version 4 gets the published signature.
TEST(test_s3_sign_matches_the_published_example) {
    char empty[S3_SHA256_TEXT_SIZE];
    struct buf out;
    s3_sha256(SLICE_EMPTY, empty);
    const struct s3_header headers[] = {{"content-md5", NULL},
                                        {"host", "examplebucket.s3.amazonaws.com"},
                                        {"x-amz-content-sha256", empty},
                                        {"x-amz-date", "20130524T000000Z"}};
    buf_init(&out, TEXT_BUF_MAX);
    s3_sign(&(struct s3_signing){"GET", "/?max-keys=2&prefix=J", headers, 4, empty,
                                 "20130524T000000Z", "us-east-1", "ID",
                                 "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"},
            &out);
    assert_string_equal(text_string(&out),
                        "AWS4-HMAC-SHA256 Credential=ID/20130524/us-east-1/s3/aws4_request, "
                        "SignedHeaders=host;x-amz-content-sha256;x-amz-date, Signature="
                        "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
    buf_deinit(&out);
}

static enum status configure(const char *endpoint, const char *addressing, struct s3_config *out) {
    assert_int_equal(setenv("AWS_ENDPOINT_URL", endpoint, 1), 0);
    assert_int_equal(setenv("LIGHTCONE_S3_ADDRESSING", addressing, 1), 0);
    assert_int_equal(setenv("AWS_ACCESS_KEY_ID", "a", 1), 0);
    assert_int_equal(setenv("AWS_SECRET_ACCESS_KEY", "b", 1), 0);
    return s3_config_read(NULL, SLICE_LITERAL("b"), out, NULL);
}

// Goal: only services that refuse path-style requests get another address than in release 0.3.
TEST(test_s3_config_chooses_the_addressing) {
    static const struct {
        const char *endpoint, *addressing, *host, *path;  // no host: invalid
    } cases[] = {
        {"https://s3.eu-west-1.amazonaws.com", "", "s3.eu-west-1.amazonaws.com", "/b"},
        {"https://b.example:443/s3/", "auto", "b.example", "/s3/b"},
        {"http://[::1]:443", "", "[::1]:443", "/b"},
        {"https://oss-cn-beijing.aliyuncs.com", "", "b.oss-cn-beijing.aliyuncs.com", ""},
        {"https://cos.ap-beijing.myqcloud.com:443", "", "b.cos.ap-beijing.myqcloud.com", ""},
        {"https://cos.ap-beijing.myqcloud.com", "path", "cos.ap-beijing.myqcloud.com", "/b"},
        {"http://store.example:9000", "virtual", "b.store.example:9000", ""},
        {"http://127.0.0.1:9000", "virtual", NULL, NULL},
        {"http://store.example", "dns", NULL, NULL},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct s3_config config;
        assert_int_equal(configure(cases[i].endpoint, cases[i].addressing, &config),
                         cases[i].host != NULL ? STATUS_OK : STATUS_INVALID_ARGUMENT);
        if (cases[i].host != NULL) {
            assert_string_equal(text_string(&config.host), cases[i].host);
            assert_string_equal(text_string(&config.path), cases[i].path);
        }
        s3_config_deinit(&config);
    }
}

// Regression: AWS_DEFAULT_REGION was ignored.
TEST(test_s3_config_prefers_aws_region_to_the_default_region) {
    static const char *const cases[][3] = {
        {"", "", "us-east-1"}, {"", "second", "second"}, {"first", "second", "first"}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct s3_config config;
        assert_int_equal(setenv("AWS_REGION", cases[i][0], 1), 0);
        assert_int_equal(setenv("AWS_DEFAULT_REGION", cases[i][1], 1), 0);
        assert_int_equal(configure("http://store.example", "", &config), STATUS_OK);
        assert_string_equal(s3_config_region(&config), cases[i][2]);
        s3_config_deinit(&config);
    }
}
