// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/columns.h"

#include "api/toolkit/base/arena.h"
#include "tests/lib/test.h"

#include <stdio.h>

// Compares what `show` prints. JSON is compared without white space, and with single quotes.
static void check(void (*show)(struct cli *cli), enum cli_format format, const char *expected) {
    char text[512] = "";
    struct cli cli = {.out = fmemopen(text, sizeof(text), "w"), .format = format};
    show(&cli);
    arena_release(0, NULL);
    assert_int_equal(fclose(cli.out), 0);
    char *end = text;
    for (const char *at = text; *at != '\0'; at++) {
        if (format == CLI_JSON && (*at == ' ' || *at == '\n')) { continue; }
        *end++ = (char)(*at == '"' ? '\'' : *at);
    }
    *end = '\0';
    assert_string_equal(text, expected);
}

static void show_peers(struct cli *cli) {
    Lightcone__V1__SkewPeer peers[] = {LIGHTCONE__V1__SKEW_PEER__INIT,
                                       LIGHTCONE__V1__SKEW_PEER__INIT};
    peers[0].node = 12;
    peers[0].measured = true;
    peers[0].age_us = 5000;
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < 2; i++) {
        columns_fields(columns_row(out), &peers[i],
                       "measured(age_us[AGE:us]) id=node[PEER|none] agrees");
        columns_text(out, "NOTE", "note", i == 0 ? "a\tb" : NULL);
        columns_cell(out, "ROW", "#%zu", i);
    }
    columns_show(out, "peers", json_pack("{s:b}", "more", 0), ">PEER, ?UNUSED, ROW, ?NOTE, AGE");
}

TEST(test_columns_print_one_description_in_both_formats) {
    check(show_peers, CLI_TABLE,
          "PEER  ROW  NOTE  AGE\n"
          "  12  #0   a\\tb  5.00 ms\n"
          "none  #1   -     -\n");
    check(show_peers, CLI_JSON,
          "{'peers':[{'age_us':5000,'id':12,'agrees':false,'note':'a\\tb'},"
          "{'id':0,'agrees':false,'note':null}],'more':false}");
}

static void show_nothing(struct cli *cli) {
    columns_show(columns_create(cli), "rows", NULL, ">ID, ?TTL, LAST SEEN");
}

TEST(test_columns_without_rows_keep_their_headings) {
    check(show_nothing, CLI_TABLE, "ID  LAST SEEN\n");
    check(show_nothing, CLI_JSON, "{'rows':[]}");
}

static void show_record(struct cli *cli) {
    Lightcone__V1__Node node = LIGHTCONE__V1__NODE__INIT;
    node.state = LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED;
    struct columns *out = columns_row(columns_create(cli));
    columns_fields(out, &node, "state[state] host?[host]");
    columns_number(out, "keys:count", "keys", 1234);
    columns_bytes(out, "key:key", "key", SLICE_LITERAL("\xff"));
    columns_fields(COLUMNS_MEMBERS_OF(out->json), &node, "id[ID]");
    columns_cell(out, "note", "one");
    columns_cell(out, "note", "two");
    columns_show_record(out);
}

TEST(test_columns_print_a_record_as_one_line_per_cell) {
    check(show_record, CLI_TABLE,
          "state  drained\nkeys   1 234\nkey    \\xff\nnote   one\nnote   two\n");
    check(show_record, CLI_JSON, "{'state':'drained','keys':1234,'key_base64':'/w==','id':0}");
}
