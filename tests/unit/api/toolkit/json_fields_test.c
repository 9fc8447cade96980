// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/json_fields.h"

#include "tests/lib/test.h"

#include <stdint.h>

// `expected` has single quotes for double ones.
static void check(const void *message, const char *list, const char *expected) {
    json_t *object = json_of(message, list);
    char text[256] = "";
    (void)json_dumpb(object, text, sizeof(text) - 1, JSON_COMPACT);
    for (char *at = text; *at != '\0'; at++) {
        if (*at == '"') { *at = '\''; }
    }
    assert_string_equal(text, expected);
    json_decref(object);
}

TEST(test_json_fields_follow_the_list) {
    Lightcone__V1__PeerLink link = LIGHTCONE__V1__PEER_LINK__INIT;
    Lightcone__V1__NodeShowResponse show = LIGHTCONE__V1__NODE_SHOW_RESPONSE__INIT;
    link.node = 2;
    link.wall_offset_us = -5;
    show.peers = (Lightcone__V1__PeerLink *[]){&link};
    show.n_peers = 1;
    show.uptime_ms = UINT64_C(1) << 53;
    check(&show, "peers{wall_offset_us id=node connected} disk={state=disk_state} uptime_ms",
          "{'peers':[{'wall_offset_us':-5,'id':2,'connected':false}],'disk':{'state':''},"
          "'uptime_ms':9007199254740992,'uptime_ms_string':'9007199254740992'}");
}

TEST(test_json_fields_treat_unset_fields_as_asked) {
    Lightcone__V1__NodeShowResponse show = LIGHTCONE__V1__NODE_SHOW_RESPONSE__INIT;
    check(&show, "version? peers?{node} traffic?{failed} hlc?:time uptime_ms(version)", "{}");
    check(&show, "version:null traffic{failed} peers{node} hlc:time",
          "{'version':null,'traffic':null,'peers':[],'hlc':'0','hlc_text':null}");
    show.uptime_ms = 255;
    check(&show, "uptime_ms(version) uptime_ms:hex",
          "{'version':'','uptime_ms':'00000000000000ff'}");
}

TEST(test_json_fields_name_enum_values) {
    Lightcone__V1__Node node = LIGHTCONE__V1__NODE__INIT;
    check(&node, "state", "{'state':'unknown'}");
    node.state = LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED;
    check(&node, "state", "{'state':'drained'}");
    node.state = (Lightcone__V1__NodeState)99;
    check(&node, "state", "{'state':'?'}");
}

TEST(test_json_fields_encode_bytes) {
    Lightcone__V1__Shard shard = LIGHTCONE__V1__SHARD__INIT;
    shard.start = (ProtobufCBinaryData){1, (uint8_t[]){'a'}};
    shard.end = (ProtobufCBinaryData){1, (uint8_t[]){0xff}};
    check(&shard, "start end hex=end:hex", "{'start':'a','end_base64':'/w==','hex':'ff'}");
}
