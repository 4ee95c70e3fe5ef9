#include <math.h>
#include <stdlib.h>

#include "json.h"

/* The functions that return a bool return false if they leave the value to QuickJS, or after an exception. */

static struct {
    uint8_t *at;
    uint32_t used, size;
} out;

/* Member names repeat from message to message, so their JSON is cached, with the colon. */
enum { CACHED_NAMES = 256, MAX_CACHED_NAME = 24 };

static struct cached_name {
    JSAtom atom;
    uint32_t size;
    uint8_t text[MAX_CACHED_NAME];
} names[CACHED_NAMES];

static JSAtom to_json;
static JSClassID plain_class;

__attribute__((noinline)) static void grow(uint32_t more) {
    uint64_t size = ((uint64_t)out.used + more) * 3 / 2 + 1024;
    out.at = size <= INT32_MAX ? realloc(out.at, size) : NULL;
    if (!out.at)
        __builtin_trap();
    out.size = size;
}

/* Returns the end of the output, with room for more bytes. */
static inline uint8_t *reserve(uint32_t more) {
    if (more > out.size - out.used)
        grow(more);
    return out.at + out.used;
}

static inline void put_byte(uint8_t c) {
    *reserve(1) = c;
    out.used++;
}

static inline void put(const void *text, uint32_t size) {
    memcpy(reserve(size), text, size);
    out.used += size;
}

/* Writes a value as String() does. */
static bool put_text(JSContext *js, JSValueConst value) {
    size_t size;
    const char *text = JS_ToCStringLen(js, &size, value);
    if (!text)
        return false;
    put(text, size);
    JS_FreeCString(js, text);
    return true;
}

static void put_escape(uint8_t c) {
    static const char special[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt", hex[] = "0123456789abcdef";
    const char *known = memchr(special, c, sizeof special - 1);
    put_byte('\\');
    if (known) {
        put_byte(letters[known - special]);
        return;
    }
    put("u00", 3);
    put_byte(hex[c >> 4]);
    put_byte(hex[c & 15]);
}

static bool put_quoted(const uint8_t *at, const uint8_t *end) {
    put_byte('"');
    const uint8_t *pending = at;
    for (at = json_skip_plain(at, end); at < end; at = json_skip_plain(at + 1, end)) {
        if (*at == 0xed && at[1] >= 0xa0) /* an unpaired surrogate */
            return false;
        if (*at >= 0x80)
            continue;
        put(pending, at - pending);
        put_escape(*at);
        pending = at + 1;
    }
    put(pending, end - pending);
    put_byte('"');
    return true;
}

static bool put_string(JSContext *js, JSValueConst string) {
    size_t size;
    const uint8_t *text = (const uint8_t *)JS_ToCStringLen(js, &size, string);
    if (!text)
        return false;
    bool written = put_quoted(text, text + size);
    JS_FreeCString(js, (const char *)text);
    return written;
}

static bool put_name(JSContext *js, JSAtom atom) {
    struct cached_name *name = &names[atom % CACHED_NAMES];
    if (name->atom == atom) {
        memcpy(reserve(MAX_CACHED_NAME), name->text, MAX_CACHED_NAME);
        out.used += name->size;
        return true;
    }
    uint32_t start = out.used;
    JSValue string = JS_AtomToString(js, atom);
    bool written = put_string(js, string);
    JS_FreeValue(js, string);
    put_byte(':');
    if (written && out.used - start <= MAX_CACHED_NAME) {
        JS_FreeAtom(js, name->atom);
        name->atom = JS_DupAtom(js, atom);
        name->size = out.used - start;
        memcpy(name->text, out.at + start, name->size);
    }
    return written;
}

/* Writes number / 10^fraction. */
static void put_decimal(int64_t number, int fraction) {
    if (number < 0)
        put_byte('-');
    uint64_t rest = llabs(number);
    int digits = fraction + 1;
    while (digits <= JSON_EXACT_DIGITS && (double)(int64_t)rest >= json_powers[digits])
        digits++;
    uint32_t size = digits + (fraction > 0);
    uint8_t *at = reserve(size) + size;
    for (int written = 0; written < digits; written++) {
        if (written == fraction && fraction > 0)
            *--at = '.';
        *--at = '0' + rest % 10;
        rest /= 10;
    }
    out.used += size;
}

static bool put_float(JSContext *js, JSValueConst value) {
    enum { MAX_FRACTION = 6 }; /* JavaScript writes numbers below 1e-6 with an exponent */
    JSValue literal = js_literal_json(js, value);
    if (!JS_IsUndefined(literal)) {
        bool written = !JS_IsException(literal) && put_text(js, literal);
        JS_FreeValue(js, literal);
        return written;
    }
    double number = JS_VALUE_GET_FLOAT64(value);
    if (!isfinite(number)) {
        put("null", 4);
        return true;
    }
    /* The fewest digits that read back as the same number are those that JavaScript writes. */
    for (int fraction = 0; fraction <= MAX_FRACTION; fraction++) {
        double scaled = __builtin_rint(number * json_powers[fraction]);
        if (fabs(scaled) < json_powers[JSON_EXACT_DIGITS] && scaled / json_powers[fraction] == number) {
            put_decimal((int64_t)scaled, fraction);
            return true;
        }
    }
    return put_text(js, value);
}

static bool put_value(JSContext *js, JSValueConst value, int depth);

static bool put_array(JSContext *js, JSValueConst array, int depth) {
    int64_t length;
    if (JS_GetLength(js, array, &length) < 0)
        return false;
    put_byte('[');
    for (uint32_t i = 0; i < length; i++) {
        if (i > 0)
            put_byte(',');
        JSValue element = JS_GetPropertyUint32(js, array, i);
        bool written = put_value(js, element, depth);
        JS_FreeValue(js, element);
        if (!written)
            return false;
    }
    put_byte(']');
    return true;
}

static bool put_object(JSContext *js, JSValueConst object, int depth) {
    JSPropertyEnum *members;
    uint32_t count;
    if (JS_GetOwnPropertyNames(js, &members, &count, object, JS_GPN_STRING_MASK | JS_GPN_ENUM_ONLY) < 0)
        return false;
    put_byte('{');
    uint32_t start = out.used;
    bool written = true;
    for (uint32_t i = 0; i < count && written; i++) {
        JSValue member = JS_GetProperty(js, object, members[i].atom);
        if (JS_IsUndefined(member))
            continue;
        if (out.used > start)
            put_byte(',');
        written = put_name(js, members[i].atom) && put_value(js, member, depth);
        JS_FreeValue(js, member);
    }
    JS_FreePropertyEnum(js, members, count);
    put_byte('}');
    return written;
}

static bool put_container(JSContext *js, JSValueConst value, int depth) {
    bool is_plain = JS_GetClassID(value) == plain_class;
    if (depth > JSON_MAX_DEPTH || (!is_plain && !JS_IsArray(value)) || JS_HasProperty(js, value, to_json))
        return false;
    return is_plain ? put_object(js, value, depth) : put_array(js, value, depth);
}

static bool put_value(JSContext *js, JSValueConst value, int depth) {
    switch (JS_VALUE_GET_NORM_TAG(value)) {
    case JS_TAG_STRING:
    case JS_TAG_STRING_ROPE:
        return put_string(js, value);
    case JS_TAG_INT:
        put_decimal(JS_VALUE_GET_INT(value), 0);
        return true;
    case JS_TAG_FLOAT64:
        return put_float(js, value);
    case JS_TAG_BOOL:
        if (JS_VALUE_GET_BOOL(value))
            put("true", 4);
        else
            put("false", 5);
        return true;
    case JS_TAG_NULL:
        put("null", 4);
        return true;
    case JS_TAG_OBJECT:
        return put_container(js, value, depth + 1);
    default:
        return false;
    }
}

static bool put_with_quickjs(JSContext *js, JSValueConst value, JSValueConst replacer) {
    JSValue text = JS_JSONStringify(js, value, replacer, JS_UNDEFINED);
    if (JS_IsUndefined(text))
        text = JS_ThrowTypeError(js, "the result's json is a function or a symbol, which JSON cannot represent");
    out.used = 0;
    bool written = !JS_IsException(text) && put_text(js, text);
    JS_FreeValue(js, text);
    return written;
}

const uint8_t *json_write(JSContext *js, JSValueConst value, JSValueConst replacer, uint32_t *size) {
    if (to_json == JS_ATOM_NULL) {
        to_json = JS_NewAtom(js, "toJSON");
        JSValue plain = JS_NewObject(js);
        plain_class = JS_GetClassID(plain);
        JS_FreeValue(js, plain);
    }
    out.used = 0;
    bool written = put_value(js, value, 0) || (!JS_HasException(js) && put_with_quickjs(js, value, replacer));
    *size = out.used;
    return written ? out.at : NULL;
}
