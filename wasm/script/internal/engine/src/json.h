/* JSON for message payloads. Both functions give the results of JavaScript's own, and are several times faster on
   plain data. They leave everything else, and every error, to QuickJS. */
#ifndef JSON_H
#define JSON_H

#include <stdint.h>
#include <string.h>

#include "internals.h"

/* Nesting beyond this depth is left to QuickJS, which checks the stack and finds cycles. */
enum { JSON_MAX_DEPTH = 64 };

/* A decimal number with at most this many digits is converted exactly by one division. */
enum { JSON_EXACT_DIGITS = 15 };

static const double json_powers[JSON_EXACT_DIGITS + 1] = {
    1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
};

/* A call is expensive in metered WebAssembly, so the steps for one value are inlined into the loops. */
#define JSON_INLINE static inline __attribute__((always_inline))

JSON_INLINE uint64_t json_word(const uint8_t *at) {
    uint64_t word;
    memcpy(&word, at, 8);
    return word;
}

/* A byte is special if it is a quote, a backslash, a control character or not ASCII. The lowest bit of the result is in
   the word's first special byte: a borrow affects only the bytes after that one. */
JSON_INLINE uint64_t json_special_bytes(uint64_t word) {
    const uint64_t ones = 0x0101010101010101;
    return (word | (word - ones * ' ') | ((word ^ ones * '"') - ones) | ((word ^ ones * '\\') - ones)) & ones * 0x80;
}

/* Returns the first special byte from at, or else end. */
JSON_INLINE const uint8_t *json_skip_plain(const uint8_t *at, const uint8_t *end) {
    for (; end - at >= 8; at += 8) {
        uint64_t special = json_special_bytes(json_word(at));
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
