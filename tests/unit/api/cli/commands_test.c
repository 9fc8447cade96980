// SPDX-License-Identifier: Apache-2.0
// The table of commands is complete and consistent; help and completion show all of it.
#include "api/cli/commands.h"

#include "api/cli/dispatch.h"
#include "api/proto/job.h"
#include "dataplane/base/mem.h"

#include <regex.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const struct args_option *option_at(const struct cli_command *command, uint32_t i) {
    return &command->options.options[i];
}

static void check_option(const struct args_option *option) {
    assert_non_null(option->name);
    assert_non_null(option->help);
    assert_int_equal(option->kind == ARGS_FLAG, option->placeholder == NULL);
    assert_int_equal(option->kind == ARGS_CHOICE, option->choices != NULL);
    if (option->kind == ARGS_NUMBER) { assert_true(option->number_max > option->number_min); }
    if (option->kind == ARGS_NUMBER && option->fallback != NULL) {
        uint64_t number = 0;
        assert_int_equal(args_parse_value(option, option->fallback, &number, NULL), STATUS_OK);
        assert_true(number >= option->number_min && number <= option->number_max);
    }
    if (option->kind == ARGS_CHOICE) {
        assert_non_null(option->fallback);
        assert_true(args_is_choice(option->choices, option->fallback));
    }
}

// Goal: every command says what it is, what it takes, and shows an example of itself.
static void test_commands_all_are_described(void **state) {
    (void)state;
    for (size_t i = 0; commands_all[i] != NULL; i++) {
        const struct cli_command *command = commands_all[i];
        char name[64];
        (void)snprintf(name, sizeof(name), "lightcone %s%s%s", command->noun,
                       command->verb == NULL ? "" : " ",
                       command->verb == NULL ? "" : command->verb);
        print_message("%s\n", name);
        assert_true(command_table_has_noun(&commands_table, command->noun));
        assert_non_null(command->run);
        assert_non_null(command->operands);
        assert_true(command->operand_min <= command->operand_max);
        assert_int_equal(command->operand_max == 0, command->operands[0] == '\0');
        assert_int_not_equal(command->summary[strlen(command->summary) - 1], '.');
        assert_non_null(strstr(command->examples, name));
        assert_ptr_equal(command_table_find(&commands_table, command->noun, command->verb),
                         command);
        for (uint32_t k = 0; k < command->options.count; k++) {
            check_option(option_at(command, k));
        }
    }
    for (uint32_t i = 0; i < commands_globals.count; i++) {
        check_option(&commands_globals.options[i]);
    }
    for (size_t i = 0; commands_nouns[i].name != NULL; i++) {
        bool used = false;
        for (size_t k = 0; commands_all[k] != NULL; k++) {
            used = used || strcmp(commands_all[k]->noun, commands_nouns[i].name) == 0;
        }
        assert_true(used);
    }
}

static bool matches(const char *pattern, const char *text) {
    regex_t regex;
    assert_int_equal(regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB), 0);
    const bool found = regexec(&regex, text, 0, NULL, 0) == 0;
    regfree(&regex);
    return found;
}

static void check_units(const struct args_option *option) {
    static const char *const counts =
        "^(max-ops|concurrency|config-epoch|conflict-exit-code|from|id|keep|keys|limit|node|nodes|"
        "deliveries-max|duplicate-window|outstanding|port|refusals-max|replicas|shards|skip-lines|"
        "remove|steps|to|voters)$";
    static const char *const quantities =
        "(^|-)(age|bytes|days|delay|grace|interval|mb|ms|period|rate|retention|seconds|size|"
        "staleness|timeout|ttl|wait)(-|$)";
    if (option->kind == ARGS_FLAG) { return; }
    if (option->unit == UNITS_NONE) {
        if ((option->kind == ARGS_NUMBER && !matches(counts, option->name)) ||
            matches(quantities, option->name) || matches("how (long|often)", option->help) ||
            matches("^(DURATION|SIZE|BYTES|TIME|MS|S|SECONDS)([|]|$)", option->placeholder)) {
            fail_msg("--%s: set .unit, or add a plain number to `counts`", option->name);
        }
        return;
    }
    const bool is_size = option->unit >= UNITS_BYTES;
    char text[UNITS_TEXT_SIZE];
    uint64_t value = 0;
    assert_int_equal(option->kind, ARGS_NUMBER);
    assert_true(matches(is_size ? "^SIZE" : "^DURATION", option->placeholder));
    assert_true(option->fallback == NULL || matches("[smhdB]$", option->fallback));
    (void)units_format(option->number_max, option->unit, text);
    assert_int_equal(args_parse_value(option, text, &value, NULL), STATUS_OK);
    assert_int_equal(value, option->number_max);
    assert_int_equal(args_parse_value(option, is_size ? "1h" : "1MiB", &value, NULL),
                     STATUS_INVALID_ARGUMENT);
    if (!is_size && option->bare_unit != UNITS_NONE) {
        assert_non_null(strstr(option->help, units_name(option->bare_unit)));
    }
}

// Goal: a numeric option accepts units unless it is listed as a plain count.
static void test_commands_durations_and_sizes_accept_units(void **state) {
    (void)state;
    for (size_t i = 0; commands_all[i] != NULL; i++) {
        for (uint32_t k = 0; k < commands_all[i]->options.count; k++) {
            check_units(option_at(commands_all[i], k));
        }
    }
    for (uint32_t i = 0; i < commands_globals.count; i++) {
        check_units(&commands_globals.options[i]);
    }
}

static uint64_t value_of(const struct cli_command *command, const char *name, const char *text) {
    char word[64];
    char *words[] = {word};
    struct args args;
    (void)snprintf(word, sizeof(word), "--%s=%s", name, text);
    args_init(&args, commands_globals);
    args_add_table(&args, command->options);
    assert_int_equal(args_parse(&args, 1, words, NULL), STATUS_OK);
    const uint64_t value = args_number(&args, name);
    args_deinit(&args);
    return value;
}

// Goal: the spellings that releases 0.1 and 0.2 accepted keep their meaning.
static void test_commands_released_spellings_keep_their_meaning(void **state) {
    (void)state;
    static const struct {
        const char *noun, *verb, *option, *released, *with_unit;
        uint64_t value;
    } cases[] = {
        {"kv", "get", "timeout", "1500", "1.5s", 1500},
        {"kv", "get", "timeout", "1M", "16m40s", 1000000},
        {"kv", "import", "retry", "60k", "1m", 60000},
        {"kv", "put", "ttl", "1500us", "1.5ms", 1500},
        {"bench", NULL, "seconds", "90", "1m30s", 90000},
        {"bench", NULL, "warmup", "2", "2000ms", 2000},
        {"bench", NULL, "value-size", "1024", "1KiB", 1024},
        {"backup", "create", "rate", "10M", "10MB/s", 10000000},
        {"shard", "move", "wait-seconds", "86400", "1d", 86400000},
        {"cert", "node", "days", "2", "48h", 2},
        {"backup", "create", "rate", "50M", "50MB", 50000000},
        {"backup", "create", "object-size", "1k", "1kB", 1000},
        {"outbox", "topics alter", "bytes-max", "1G", "1GB", 1000000000},
        {"lock", NULL, "wait", "0", "0s", 0},
        {"lock", NULL, "grace", "0", "0s", 0},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct cli_command *command =
            command_table_find(&commands_table, cases[i].noun, cases[i].verb);
        assert_int_equal(value_of(command, cases[i].option, cases[i].released), cases[i].value);
        assert_int_equal(value_of(command, cases[i].option, cases[i].with_unit), cases[i].value);
    }
}

// Goal: looking up is exact.
static void test_commands_find_is_exact(void **state) {
    (void)state;
    assert_ptr_equal(command_table_find(&commands_table, "kv", "get"), &commands_kv_get);
    assert_ptr_equal(command_table_find(&commands_table, "bench", NULL), &commands_bench);
    assert_null(command_table_find(&commands_table, "kv", NULL));
    assert_null(command_table_find(&commands_table, "kv", "ge"));
    assert_null(command_table_find(&commands_table, "bench", "x"));
    assert_null(command_table_find(&commands_table, NULL, NULL));
    assert_true(command_table_stands_alone(&commands_table, "bench"));
    assert_false(command_table_stands_alone(&commands_table, "kv"));
}

static char *output_of(const char *const *words, int count) {
    char *text = NULL;
    char *argv[8] = {NULL};
    size_t size = 0;
    for (int i = 0; i < count; i++) {
        argv[i] = (char *)words[i];
    }
    struct cli cli = {.in = stdin, .out = open_memstream(&text, &size), .err = stderr};
    assert_int_equal(cli_run(&cli, count, argv), CLI_OK);
    assert_int_equal(fclose(cli.out), 0);
    return text;
}

// Goal: help lines fit 80 columns and name every option of the command.
static void test_help_of_every_command_fits_and_is_complete(void **state) {
    (void)state;
    for (size_t i = 0; commands_all[i] != NULL; i++) {
        const struct cli_command *command = commands_all[i];
        const char *words[] = {"lightcone", "help", command->noun, command->verb};
        char *text = output_of(words, command->verb == NULL ? 3 : 4);
        for (uint32_t k = 0; k < command->options.count; k++) {
            char option[64];
            (void)snprintf(option, sizeof(option), "  --%s", option_at(command, k)->name);
            assert_non_null(strstr(text, option));
        }
        char *rest = text;
        char *line = NULL;
        while ((line = strsep(&rest, "\n")) != NULL) {
            if (strlen(line) > 80) { fail_msg("%s %s: %s", command->noun, words[3], line); }
        }
        mem_free(text);
    }
}

// Goal: the completion script is valid bash and completes nouns, verbs, options and choices.
static void test_completion_bash_completes(void **state) {
    (void)state;
    static const char check[] =
        "try() { COMP_WORDS=(\"$@\"); COMP_CWORD=$(($# - 1)); COMPREPLY=(); _lightcone\n"
        "echo \"${COMPREPLY[*]}\"; }\n"
        "[[ $(try lightcone ke) == keyspace ]] || exit 11\n"
        "[[ $(try lightcone kv de) == delete ]] || exit 12\n"
        "[[ $(try lightcone --format json shard transfer-) == transfer-leader ]] || exit 13\n"
        "[[ $(try lightcone kv scan ks --rev) == --reverse ]] || exit 14\n"
        "[[ $(try lightcone kv scan ks --add) == --address ]] || exit 15\n"
        "[[ $(try lightcone kv import a b --format '') == 'auto jsonl json csv tsv debian' ]] "
        "|| exit 16\n"
        "[[ $(try lightcone kv get --format '') == 'table json' ]] || exit 17\n"
        "[[ $(try lightcone bench --op m) == mixed ]] || exit 18\n"
        "[[ $(try lightcone help no) == node ]] || exit 19\n"
        "[[ -z $(try lightcone kv get '') ]] || exit 20\n";
    const char *words[] = {"lightcone", "completion", "bash"};
    char *script = output_of(words, 3);
    FILE *bash = popen("bash", "w");  // NOLINT(cert-env33-c): the script is for this very shell
    assert_non_null(bash);
    assert_true(fputs(script, bash) >= 0);
    assert_true(fputs(check, bash) >= 0);
    assert_int_equal(pclose(bash), 0);
    mem_free(script);
}

static bool has_option(struct args_table table, const char *name) {
    for (uint32_t i = 0; i < table.count; i++) {
        if (strcmp(table.options[i].name, name) == 0) { return true; }
    }
    return false;
}

static bool has_job_field(uint32_t kind, const char *option) {
    for (const struct proto_job_field *it = proto_job_fields; it->name != NULL; it++) {
        if ((it->kinds >> kind & 1) != 0 && strcmp(it->option, option) == 0) { return true; }
    }
    return false;
}

// Goal: a job's command takes all of the job's options, and has no other unless it is listed here.
static void test_commands_of_jobs_agree_with_their_fields(void **state) {
    (void)state;
    static const struct {
        const struct cli_command *command;
        const char *others;
    } kinds[] = {
        [LIGHTCONE__V1__JOB_KIND__JOB_KIND_BACKUP] = {&commands_backup_follow,
                                                      "to|all|compress|check-interval"},
        [LIGHTCONE__V1__JOB_KIND__JOB_KIND_LEDGER] = {&commands_ledger_follow, "to|once|no-create"},
        [LIGHTCONE__V1__JOB_KIND__JOB_KIND_OUTBOX] = {&commands_outbox_send, "webhook|file|kafka"},
        [LIGHTCONE__V1__JOB_KIND__JOB_KIND_FEED] = {&commands_feed_send,
                                                    "webhook|file|kafka|prefix|literal|after"},
    };
    for (uint32_t kind = 1; kind < sizeof(kinds) / sizeof(kinds[0]); kind++) {
        const struct args_table table = kinds[kind].command->options;
        for (const struct proto_job_field *it = proto_job_fields; it->name != NULL; it++) {
            if ((it->kinds >> kind & 1) != 0 && !it->is_withheld &&
                !has_option(table, it->option) && !has_option(commands_globals, it->option)) {
                fail_msg("the command of %s jobs lacks --%s", kinds[kind].command->noun,
                         it->option);
            }
        }
        for (uint32_t i = 0; i < table.count; i++) {
            const char *name = table.options[i].name;
            if (!has_job_field(kind, name) && !args_is_choice(kinds[kind].others, name)) {
                fail_msg("%s jobs lack --%s", kinds[kind].command->noun, name);
            }
        }
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commands_all_are_described),
        cmocka_unit_test(test_commands_durations_and_sizes_accept_units),
        cmocka_unit_test(test_commands_released_spellings_keep_their_meaning),
        cmocka_unit_test(test_commands_find_is_exact),
        cmocka_unit_test(test_commands_of_jobs_agree_with_their_fields),
        cmocka_unit_test(test_help_of_every_command_fits_and_is_complete),
        cmocka_unit_test(test_completion_bash_completes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
