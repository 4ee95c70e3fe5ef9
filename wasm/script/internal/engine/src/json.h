/* JSON for message payloads. Both functions give the results of JavaScript's own, and are several times faster on
   plain data. They leave everything else, and every error, to QuickJS. */
#ifndef JSON_H
#define JSON_H

#include <stdint.h>
#include <string.h>

#include "quickjs.h"

/* Nesting beyond this depth is left to QuickJS, which checks the stack and finds cycles. */
enum { JSON_MAX_DEPTH = 64 };

/* A decimal number with at most this many digits is converted exactly by one division. */
enum { JSON_EXACT_DIGITS = 15 };

static const double json_powers[JSON_EXACT_DIGITS + 1] = {
    1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
};

/* Returns the first byte from at that is a quote, a backslash, a control character or not ASCII, or else end. */
static inline const uint8_t *json_skip_plain(const uint8_t *at, const uint8_t *end) {
    const uint64_t ones = 0x0101010101010101;
    for (; end - at >= 8; at += 8) {
        uint64_t word;
        memcpy(&word, at, 8);
        /* A byte's top bit is set if the byte is special. A borrow affects only the bytes after a special one. */
        uint64_t special = word | (word - ones * ' ') | ((word ^ ones * '"') - ones) | ((word ^ ones * '\\') - ones);
        special &= ones * 0x80;
        if (special)
            return at + __builtin_ctzll(special) / 8;
    }
    while (at < end && *at >= ' ' && *at < 0x80 && *at != '"' && *at != '\\')
        at++;
    return at;
}

/* JSON.parse of valid UTF-8. */
JSValue json_parse(JSContext *js, const uint8_t *text, uint32_t size);

/* JSON.stringify as UTF-8 text, which is valid until the next call. It returns NULL after an exception. The replacer
   must not change plain data, for which it is not called. */
const uint8_t *json_write(JSContext *js, JSValueConst value, JSValueConst replacer, uint32_t *size);

#endif
