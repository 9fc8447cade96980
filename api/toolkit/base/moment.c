// SPDX-License-Identifier: Apache-2.0
// A timestamp counts 4096 a microsecond. Between 2001 and 2096 the number of digits therefore tells
// it from a Unix time, and tells the units of those apart.
#include "api/toolkit/base/moment.h"

#include "dataplane/base/units.h"
#include "dataplane/hlc/hlc.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define DIGITS    "0123456789"
#define SECOND_US UINT64_C(1000000)
#define SINCE_S   UINT64_C(1000000000)
#define UNTIL_S   UINT64_C(4000000000)

// Takes ".123" from the front of *text; digits below a microsecond are dropped.
static uint64_t take_fraction(const char **text) {
    const size_t count = **text == '.' || **text == ',' ? strspn(*text + 1, DIGITS) : 0;
    uint64_t us = 0;
    for (size_t i = 1; i <= 6; i++) {
        us = 10 * us + (i <= count ? (uint64_t)((*text)[i] - '0') : 0);
    }
    *text += count > 0 ? count + 1 : 0;
    return us;
}

// Each of these returns microseconds since 1970, or 0.

static uint64_t from_unix(const char *text) {
    static const char *const units[] = {"s", "ms", "us", "ns"};
    const char *unit = text + strspn(text, DIGITS);
    const uint64_t number = strtoull(text, NULL, 10);
    const uint64_t fraction = number < UNTIL_S ? take_fraction(&unit) : 0;
    for (uint64_t i = 0, rate = 1; i < sizeof(units) / sizeof(units[0]); i++, rate *= 1000) {
        if (number / rate >= SINCE_S && number / rate < UNTIL_S &&
            (*unit == '\0' || strcmp(unit, units[i]) == 0)) {
            return number / rate * SECOND_US + number % rate * SECOND_US / rate + fraction;
        }
    }
    return 0;
}

// "1h30m" before now.
static uint64_t from_age(const char *text, uint64_t now_us) {
    const struct units_range range = {.unit = UNITS_US, .max = now_us, .needs_unit = true};
    uint64_t us = 0;
    return units_parse(text, range, &us, NULL) == STATUS_OK ? now_us - us : 0;
}

static uint64_t from_calendar(const char *text, const char **why) {
    struct tm given = {0};
    struct tm zone = {0};
    const char *at = strptime(text, "%Y-%m-%d", &given);
    if (at != NULL && *at != '\0') {
        at = strchr("Tt ", *at) != NULL ? strptime(at + 1, "%H:%M", &given) : NULL;
    }
    if (at != NULL && *at == ':') { at = strptime(at, ":%S", &given); }
    if (at == NULL) { return 0; }
    const uint64_t fraction = take_fraction(&at);
    at += strspn(at, " ");
    *why = "expected a time of day and a time zone, such as 2026-11-20T12:00:00Z or "
           "2026-11-20T13:00:00+01:00";
    if (strcasecmp(at, "z") != 0 && strcmp(at, "UTC") != 0) {
        at = strptime(at, "%z", &zone);
        if (at == NULL || *at != '\0' || labs(zone.tm_gmtoff) >= 24L * 3600) { return 0; }
    }
    const int day = given.tm_mday;
    const time_t seconds = timegm(&given) - zone.tm_gmtoff;
    *why = "expected a valid date between 1970 and 2096";
    return given.tm_mday == day && seconds > 0 && (uint64_t)seconds < UNTIL_S
               ? (uint64_t)seconds * SECOND_US + fraction
               : 0;
}

static bool is_compact_date(const char *month_day_hour) {
    int fields[3];
    for (size_t i = 0; i < 3; i++) {
        fields[i] = 10 * (month_day_hour[2 * i] - '0') + month_day_hour[2 * i + 1] - '0';
    }
    return fields[0] >= 1 && fields[0] <= 12 && fields[1] >= 1 && fields[1] <= 31 && fields[2] < 24;
}

// Returns why the text can mean two different times, or NULL.
static const char *ambiguity_of(const char *text) {
    // The cluster prints six decimals, and a counter without leading zeros.
    const char *counter = strstr(text, "Z+");
    const char *point = strchr(text, '.');
    if (counter != NULL && strcmp(counter, "Z+0") != 0 && strchr(counter, ':') == NULL &&
        (counter[2] == '0' || point == NULL || counter - point != 7)) {
        return "Z means UTC, and a number after it is a logical counter; for another time zone, "
               "omit the Z";
    }
    // YYYYMMDDhh or YYMMDDhhmm. As Unix times, these start in 2033.
    if (strlen(text) == 10 && strspn(text, DIGITS) == 10 && text[0] == '2' &&
        ((text[1] == '0' && is_compact_date(text + 4)) ||
         (is_compact_date(text + 2) && text[8] < '6'))) {
        return "it could be a date or a Unix time; write a date like 2030-01-01T00:00Z, or append "
               "s to a Unix time";
    }
    return NULL;
}

enum status moment_check_ambiguity(const char *text, struct err *err) {
    const char *why = ambiguity_of(text);
    if (why == NULL) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.60s\" is ambiguous: %s", text, why);
}

enum status moment_parse(const char *text, uint64_t now_us, uint64_t *out, struct err *err) {
    if (moment_check_ambiguity(text, err) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
    const char *why =
        "expected a time such as 2026-11-20T13:00:00+01:00, a Unix time such as 1795176000s, or a "
        "relative time such as -5m";
    struct hlc_ts own = HLC_ZERO;
    // 0 and 1 name the beginning of all history.
    if (hlc_parse(slice_from_string(text), &own) == STATUS_OK &&
        (strchr(text, 'T') != NULL || own.v <= 1 || hlc_wall_us(own) >= SINCE_S * SECOND_US)) {
        *out = own.v;
        return STATUS_OK;
    }
    uint64_t us = now_us;
    if (text[0] == '-') {
        us = from_age(text + 1, now_us);
    } else if (strchr(text, '-') != NULL) {
        us = from_calendar(text, &why);
    } else if (strcmp(text, "now") != 0) {
        us = from_unix(text[0] == '@' ? text + 1 : text);
    }
    if (us == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.60s\" is not a valid timestamp: %s", text,
                       why);
    }
    *out = hlc_from_wall(us).v;
    return STATUS_OK;
}
