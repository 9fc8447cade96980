// SPDX-License-Identifier: Apache-2.0
// The configurations of several nodes on one host. Each test has its own working directory.
#include "api/node/config.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static struct node_config config;
static struct err err;

static int setup(void **state) {
    struct scratch_dir *dir = test_malloc(sizeof(*dir));
    scratch_dir_init(dir);
    *state = dir;
    return chdir(dir->path);
}

static int teardown(void **state) {
    scratch_dir_deinit(*state);
    test_free(*state);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void put(const char *path, const char *text) {
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    (void)fputs(text, file);
    assert_int_equal(fclose(file), 0);
}

static enum status load(const char *instance) {
    const struct node_config_source source = {.path = "./node.yaml", .instance = instance};
    return node_config_gather(&source, &config, &err);
}

static void expect_refusal(const char *instance, const char *fragment) {
    assert_int_equal(load(instance), STATUS_INVALID_ARGUMENT);
    if (strstr(err.message, fragment) == NULL) { fail_msg("%s", err.message); }
}

TEST(test_an_instance_has_its_own_ports_and_paths) {
    put("node.yaml", "data_dir: /var/lib/lightcone/\nnodes_per_host: 3\njoin: [m1:7400]\n"
                     "listen: {peer: '[::]:7400', rpc: 'm1:9995', etcd: 'm1:0'}\n"
                     "advertise.peer: m1:7400\naudit.file: /a.b/audit.log\ntls.dir: /tls\n");
    assert_int_equal(load("3"), STATUS_OK);
    assert_string_equal(config.data_dir, "/var/lib/lightcone-nodes/3");
    assert_string_equal(config.listen_peer, "[::]:7420");
    assert_string_equal(config.advertise_peer, "m1:7420");
    assert_string_equal(config.listen_rpc, "m1:10015");
    assert_string_equal(config.listen_http, "127.0.0.1:7419");
    assert_string_equal(config.listen_etcd, "m1:0");
    assert_string_equal(config.listen_etcd_http, "");
    assert_string_equal(config.audit_file, "/a.b/audit-3.log");
    assert_string_equal(config.join[0], "m1:7400");
    assert_string_equal(config.tls_dir, "/tls");
    assert_true(node_config_states_share(&config));
    assert_int_equal(load(NULL), STATUS_OK);
    assert_string_equal(config.data_dir, "/var/lib/lightcone/");
    assert_string_equal(config.listen_rpc, "m1:9995");
}

TEST(test_audit_files_without_an_extension) {
    put("node.yaml", "data_dir: d\nnodes_per_host: 2\naudit.file: /a.b/audit\n");
    assert_int_equal(load("2"), STATUS_OK);
    assert_string_equal(config.audit_file, "/a.b/audit-2");
    put("node.yaml", "data_dir: d\nnodes_per_host: 2\naudit.file: /dev/stdout\n");
    assert_int_equal(load("2"), STATUS_OK);
    assert_string_equal(config.audit_file, "/dev/stdout");
}

TEST(test_an_instance_without_a_share_or_a_port_is_refused) {
    put("node.yaml", "data_dir: d\nnodes_per_host: 3\nlisten.rpc: 127.0.0.1:65520\n");
    assert_int_equal(load("2"), STATUS_OK);
    expect_refusal("3", "instance 3: listen.rpc: \"127.0.0.1:65540\" is not");
    expect_refusal("4", "instance 4: nodes_per_host is 3");
    expect_refusal("99999999999999999999999", "nodes_per_host is 3");
    expect_refusal("1", "instances start at 2");
    expect_refusal("02", "or a file node-02.yaml");
    expect_refusal("2a", "or a file node-2a.yaml");
    expect_refusal("", "expected a number");
}

TEST(test_a_derived_path_must_fit) {
    char text[NODE_CONFIG_PATH_SIZE_MAX + 64];
    (void)snprintf(text, sizeof(text), "nodes_per_host: 2\ndata_dir: /%0*d\n",
                   NODE_CONFIG_PATH_SIZE_MAX - 9, 0);
    put("node.yaml", text);
    assert_int_equal(load(NULL), STATUS_OK);
    expect_refusal("2", "too long");
}

TEST(test_instances_with_their_own_files_share_the_host_equally) {
    put("node-a.yaml", "data_dir: a\n");
    put("node-2.yaml", "data_dir: two\nnodes_per_host: 5\n");
    assert_int_equal(mkdir("two", 0700), 0);
    assert_int_equal(load("a"), STATUS_OK);
    assert_string_equal(config.data_dir, "a");
    assert_int_equal(config.nodes_per_host, 2);
    assert_false(node_config_states_share(&config));
    assert_int_equal(load("2"), STATUS_OK);
    assert_string_equal(config.data_dir, "two");
    assert_string_equal(config.listen_rpc, "127.0.0.1:7401");
    assert_int_equal(config.nodes_per_host, 5);
}

TEST(test_the_files_of_other_hosts_take_no_share) {
    put("node-m1a.yaml", "data_dir: a\n");
    put("node-m2a.yaml", "data_dir: a/\n");
    put("node-m1b.yaml", "data_dir: b\n");
    put("node-m2b.yaml", "data_dir: ./b\n");
    put("node-m3c.yaml", "data_dir: c\n");
    put("node-old.yaml", "data_dir: [\n");
    assert_int_equal(load("m1a"), STATUS_OK);
    assert_int_equal(config.nodes_per_host, 1);
    assert_int_equal(mkdir("a", 0700), 0);
    assert_int_equal(load("m1a"), STATUS_OK);
    assert_int_equal(config.nodes_per_host, 1);
    assert_int_equal(mkdir("b", 0700), 0);
    assert_int_equal(load("m1a"), STATUS_OK);
    assert_int_equal(config.nodes_per_host, 2);
}
