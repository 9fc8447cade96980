// SPDX-License-Identifier: Apache-2.0
// libc does the hard conversions, but never sees or supplies a decimal point, which depends on the
// locale.
#include "dataplane/codec/json_number.h"

#include "dataplane/base/assert.h"

#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    DECISIVE_DIGITS = 768,  // Later ones only break a tie between two doubles.
    EXACT_POWER_MAX = 22,   // of ten, in a double
    INT64_DIGITS = 19,
};
#define EXPONENT_HUGE INT64_C(100000000000000000)

// The value is the digits, read as an integer, times ten to the exponent.
struct decimal {
    bool is_negative;
    bool is_huge;          // The exponent has been clamped.
    const uint8_t *first;  // nonzero, as is the last digit; a point may lie between them
    int64_t count;         // 0 for zero
    int64_t exponent;
};

static int64_t parse_exponent(const uint8_t *at, const uint8_t *end, bool *out_is_huge) {
    const bool is_negative = *at == '-';
    int64_t exponent = 0;
    for (at += *at == '-' || *at == '+'; at < end && exponent < EXPONENT_HUGE; at++) {
        exponent = exponent * 10 + (*at - '0');
    }
    *out_is_huge = at < end;
    return is_negative ? -exponent : exponent;
}

static struct decimal decimal_parse(struct slice number) {
    struct decimal self = {.is_negative = number.data[0] == '-'};
    const uint8_t *const end = number.data + number.size;
    const uint8_t *at = number.data + self.is_negative;
    const uint8_t *point = NULL;
    const uint8_t *last = NULL;
    for (; at < end && (*at | 0x20) != 'e'; at++) {
        if (*at == '.') {
            point = at;
        } else if (*at != '0') {
            self.first = self.first != NULL ? self.first : at;
            last = at;
        }
    }
    if (last == NULL) { return self; }
    if (point == NULL) { point = at; }
    self.count = last - self.first + 1 - (self.first < point && point < last);
    self.exponent = point - last - (last < point);
    if (at < end) { self.exponent += parse_exponent(at + 1, end, &self.is_huge); }
    return self;
}

static unsigned take_digit(struct decimal *self) {
    self->first += *self->first == '.';
    self->count--;
    return (unsigned)(*self->first++ - '0');
}

static uint64_t take_all(struct decimal *self) {
    uint64_t digits = 0;
    while (self->count > 0) {
        digits = digits * 10 + take_digit(self);
    }
    return digits;
}

bool json_number_is_integer(struct slice number) {
    return decimal_parse(number).exponent >= 0;
}

bool json_number_to_int64(struct slice number, int64_t *out) {
    struct decimal decimal = decimal_parse(number);
    if (decimal.exponent < 0 || decimal.count + decimal.exponent > INT64_DIGITS) { return false; }
    uint64_t magnitude = take_all(&decimal);
    for (int64_t i = 0; i < decimal.exponent; i++) {
        magnitude *= 10;
    }
    if (magnitude > (uint64_t)INT64_MAX + decimal.is_negative) { return false; }
    *out = (int64_t)(decimal.is_negative ? 0 - magnitude : magnitude);
    return true;
}

static double magnitude_of(struct decimal decimal) {
    static const double POWERS[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                    1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                    1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    // With two exact operands, the one rounding is correct (Clinger, 1990).
    if (decimal.count <= DBL_DIG && llabs(decimal.exponent) <= EXACT_POWER_MAX) {
        const double digits = (double)take_all(&decimal);
        return decimal.exponent < 0 ? digits / POWERS[-decimal.exponent]
                                    : digits * POWERS[decimal.exponent];
    }
    char text[DECISIVE_DIGITS + JSON_NUMBER_TEXT_SIZE];
    size_t size = 0;
    while (decimal.count > 0 && size < DECISIVE_DIGITS) {
        text[size++] = (char)('0' + take_digit(&decimal));
    }
    if (decimal.count > 0) {
        text[size++] = '1';
        decimal.exponent += decimal.count - 1;
    }
    (void)snprintf(text + size, sizeof(text) - size, "e%" PRId64, decimal.exponent);
    return strtod(text, NULL);
}

double json_number_to_double(struct slice number) {
    const struct decimal decimal = decimal_parse(number);
    return decimal.is_negative ? -magnitude_of(decimal) : magnitude_of(decimal);
}

bool json_number_equal(struct slice a, struct slice b) {
    struct decimal left = decimal_parse(a);
    struct decimal right = decimal_parse(b);
    if (left.is_huge || right.is_huge) { return slice_equal(a, b); }
    if (left.count != right.count || left.exponent != right.exponent) { return false; }
    if (left.count > 0 && left.is_negative != right.is_negative) { return false; }
    while (left.count > 0) {
        if (take_digit(&left) != take_digit(&right)) { return false; }
    }
    return true;
}

// --- Printing

static bool reads_back(uint64_t digits, int exponent, double value) {
    char text[2 * JSON_NUMBER_TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%" PRIu64 "e%d", digits, exponent);
    return strtod(text, NULL) == value;
}

// The value is positive. Rounding a normal one to DBL_DIG digits pads any shorter form with zeros.
static uint64_t shortest_digits(double value, int *out_exponent) {
    for (int count = value < DBL_MIN ? 1 : DBL_DIG;; count++) {
        char text[2 * JSON_NUMBER_TEXT_SIZE];
        (void)snprintf(text, sizeof(text), "%.*e", count - 1, value);
        uint64_t digits = 0;
        const char *at = text;
        for (; *at != 'e'; at++) {
            if (*at >= '0' && *at <= '9') { digits = digits * 10 + (uint64_t)(*at - '0'); }
        }
        *out_exponent = (int)strtol(at + 1, NULL, 10) - (count - 1);
        if (count == DBL_DECIMAL_DIG || reads_back(digits, *out_exponent, value)) { return digits; }
        // Doubles are twice as far apart above a power of two as below it.
        if (reads_back(digits + 1, *out_exponent, value)) { return digits + 1; }
    }
}

// Chooses between plain and exponential notation as JavaScript does.
struct slice json_number_print(double value, char text[JSON_NUMBER_TEXT_SIZE]) {
    static const char ZEROS[] = "00000000000000000000";
    ASSERT(isfinite(value));
    int exponent = 0;
    uint64_t significand = value == 0 ? 0 : shortest_digits(value < 0 ? -value : value, &exponent);
    for (; significand != 0 && significand % 10 == 0; significand /= 10) {
        exponent++;
    }
    char digits[sizeof("18446744073709551615")];
    const int count = snprintf(digits, sizeof(digits), "%" PRIu64, significand);
    const int point = count + exponent;
    const char *sign = value < 0 ? "-" : "";
    const size_t room = JSON_NUMBER_TEXT_SIZE;
    int size = 0;
    if (point > 21 || point < -5) {
        size = snprintf(text, room, "%s%c%s%se%d", sign, digits[0], count > 1 ? "." : "",
                        digits + 1, point - 1);
    } else if (exponent >= 0) {
        size = snprintf(text, room, "%s%s%.*s", sign, digits, exponent, ZEROS);
    } else if (point > 0) {
        size = snprintf(text, room, "%s%.*s.%s", sign, point, digits, digits + point);
    } else {
        size = snprintf(text, room, "%s0.%.*s%s", sign, -point, ZEROS, digits);
    }
    ASSERT(size < JSON_NUMBER_TEXT_SIZE);
    return slice_make(text, (size_t)size);
}

bool json_number_survives(struct slice number, double value) {
    char text[JSON_NUMBER_TEXT_SIZE];
    return isfinite(value) && json_number_equal(number, json_number_print(value, text));
}
