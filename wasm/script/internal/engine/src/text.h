/* Converts between UTF-8 and strings, and refuses output that the conversion has damaged.

   Decoding replaces invalid bytes instead of throwing: a script that passes on whatever it cannot parse would
   otherwise pass on JSON with one Latin-1 byte unmasked. */
#ifndef TEXT_H
#define TEXT_H

#include "values.h"

static const uint8_t replacement[] = {0xef, 0xbf, 0xbd}; /* U+FFFD */

/* Which input of this call has had invalid bytes replaced. */
static struct {
    bool payload, other;
} lossy;

/* Returns the size of the character at at, or the negated number of bytes that one U+FFFD replaces. */
static inline int character_size(const uint8_t *at, const uint8_t *end) {
    if (*at < 0x80)
        return 1;
    if (*at < 0xc2 || *at > 0xf4)
        return -1;
    int size = 2 + (*at >= 0xe0) + (*at >= 0xf0);
    uint8_t low = *at == 0xe0 ? 0xa0 : *at == 0xf0 ? 0x90 : 0x80;
    uint8_t high = *at == 0xed ? 0x9f : *at == 0xf4 ? 0x8f : 0xbf;
    for (int i = 1; i < size; i++) {
        if (at + i == end || at[i] < low || at[i] > high)
            return -i;
        low = 0x80;
        high = 0xbf;
    }
    return size;
}

static inline const uint8_t *skip_ascii_words(const uint8_t *at, const uint8_t *end) {
    for (; end - at > 8; at += 8) {
        uint64_t word;
        memcpy(&word, at, 8);
        if (word & 0x8080808080808080)
            break;
    }
    return at;
}

static bool is_utf8(trellis_bytes text) {
    const uint8_t *at = text.at, *end = at + text.size;
    for (; end - at >= 32; at += 32) { /* most texts are ASCII throughout */
        uint64_t words[4];
        memcpy(words, at, 32);
        if ((words[0] | words[1] | words[2] | words[3]) & 0x8080808080808080)
            break;
    }
    while (at < end) {
        at = skip_ascii_words(at, end);
        int size = character_size(at, end);
        if (size < 0)
            return false;
        at += size;
    }
    return true;
}

typedef JSValue utf8_reader(JSContext *js, const uint8_t *text, uint32_t size);

static JSValue string_of_utf8(JSContext *js, const uint8_t *text, uint32_t size) {
    return JS_NewStringLen(js, (const char *)text, size);
}

/* Reads text with U+FFFD for invalid bytes, as the Encoding Standard has it. Sets *replaced if the value has any. */
static JSValue decode_with(utf8_reader *read, trellis_bytes text, bool *replaced) {
    if (is_utf8(text))
        return read(js, text.at, text.size);
    uint8_t *valid = checked(calloc(text.size, sizeof replacement));
    uint32_t used = 0;
    for (const uint8_t *at = text.at, *end = at + text.size; at < end;) {
        int size = character_size(at, end);
        uint32_t written = size < 0 ? sizeof replacement : (uint32_t)size;
        memcpy(valid + used, size < 0 ? replacement : at, written);
        used += written;
        at += abs(size);
    }
    JSValue value = read(js, valid, used);
    free(valid);
    *replaced |= !JS_IsException(value);
    return value;
}

static JSValue new_string(trellis_bytes text) { return decode_with(string_of_utf8, text, &lossy.other); }

/* Throws and returns false if text has a U+FFFD that may stand for bytes of the input. */
static bool check_not_lossy(trellis_bytes text) {
    if (!lossy.payload && !lossy.other)
        return true;
    static const char in_url[] = "%EF%BF%BD";
    if (!memmem(text.at, text.size, replacement, sizeof replacement) &&
        !memmem(text.at, text.size, in_url, strlen(in_url)))
        return true;
    JS_ThrowTypeError(js, "%s is not valid UTF-8, and cannot be passed on as text",
                      lossy.payload ? "the payload" : "a part of the message");
    return false;
}

/* Throws and returns false unless the result of text_of may leave the script. */
static bool check_output(trellis_bytes text) {
    if (is_utf8(text))
        return check_not_lossy(text);
    JS_ThrowTypeError(js, "the text has half of a character (a lone surrogate), which UTF-8 cannot represent");
    return false;
}

#endif
