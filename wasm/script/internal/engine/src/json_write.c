#include <math.h>
#include <stdlib.h>

#include "checked.h"
#include "json.h"

/* A value is written in one of three ways. The direct pass reads QuickJS's structures and runs no JavaScript, so it can
   be abandoned unnoticed. If it meets an unusual value, QuickJS starts again. If it has only had to skip getters, the
   computed pass starts again, and reads each property as JavaScript does.

   The functions that return a bool return false if they abandon the direct pass, or after an exception. */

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

static struct direct_pass {
    JSPlainShapes known;
    bool met_getter;
} direct;

__attribute__((noinline)) static void grow(uint32_t more) {
    uint64_t size = ((uint64_t)out.used + more) * 3 / 2 + 1024;
    out.at = size <= INT32_MAX ? realloc(out.at, size) : NULL;
    if (!out.at)
        __builtin_trap();
    out.size = size;
}

/* Returns the end of the output, with room for more bytes. */
JSON_INLINE uint8_t *reserve(uint32_t more) {
    if (__builtin_expect(more > out.size - out.used, false))
        grow(more);
    return out.at + out.used;
}

JSON_INLINE void put_byte(uint8_t c) {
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

static void put_code_unit(uint32_t unit) {
    put("\\u", 2);
    for (int shift = 12; shift >= 0; shift -= 4)
        put_byte("0123456789abcdef"[unit >> shift & 15]);
}

static void put_escape(uint8_t c) {
    static const char special[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";
    const char *known = memchr(special, c, sizeof special - 1);
    if (!known) {
        put_code_unit(c);
        return;
    }
    put_byte('\\');
    put_byte(letters[known - special]);
}

static void put_quoted(const uint8_t *at, const uint8_t *end) {
    put_byte('"');
    const uint8_t *pending = at;
    for (at = json_skip_plain(at, end); at < end; at = json_skip_plain(at + 1, end)) {
        if (*at < 0x80) {
            put(pending, at - pending);
            put_escape(*at);
            pending = at + 1;
        } else if (*at == 0xed && at[1] >= 0xa0) { /* an unpaired surrogate */
            put(pending, at - pending);
            put_code_unit(0xd000 | (at[1] & 0x3f) << 6 | (at[2] & 0x3f));
            pending = at + 3;
        }
    }
    put(pending, end - pending);
    put_byte('"');
}

static bool put_converted_string(JSContext *js, JSValueConst string) {
    size_t size;
    const uint8_t *text = (const uint8_t *)JS_ToCStringLen(js, &size, string);
    if (!text)
        return false;
    put_quoted(text, text + size);
    JS_FreeCString(js, (const char *)text);
    return true;
}

/* Copies a value with JS_TAG_STRING word by word, and starts again if it has a special byte. */
JSON_INLINE bool put_string(JSContext *js, JSValueConst string) {
    uint32_t size;
    const uint8_t *text = js_latin1_of(string, &size);
    if (!text)
        return put_converted_string(js, string);
    uint8_t *to = reserve(size + 2 + JS_READ_AHEAD);
    uint32_t plain = 0;
    uint64_t special;
    do {
        uint64_t word = json_word(text + plain);
        memcpy(to + 1 + plain, &word, 8);
        special = json_special_bytes(word);
        plain += special ? __builtin_ctzll(special) / 8 : 8;
    } while (!special && plain < size);
    if (plain < size)
        return put_converted_string(js, string);
    to[0] = '"';
    to[size + 1] = '"';
    out.used += size + 2;
    return true;
}

static bool put_new_name(JSContext *js, JSAtom atom, struct cached_name *name) {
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

JSON_INLINE bool put_name(JSContext *js, JSAtom atom) {
    struct cached_name *name = &names[atom % CACHED_NAMES];
    if (name->atom != atom)
        return put_new_name(js, atom, name);
    memcpy(reserve(MAX_CACHED_NAME), name->text, MAX_CACHED_NAME);
    out.used += name->size;
    return true;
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
        /* Neither clang nor the runtime replaces the slow division by a multiplication. */
        uint64_t tens = rest <= UINT32_MAX ? rest * 0xcccccccd >> 35 : rest / 10;
        *--at = '0' + (rest - 10 * tens);
        rest = tens;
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

static bool put_container(JSContext *js, JSValueConst value, int depth);

JSON_INLINE bool put_value(JSContext *js, JSValueConst value, int depth) {
    switch (JS_VALUE_GET_NORM_TAG(value)) {
    case JS_TAG_STRING:
        return put_string(js, value);
    case JS_TAG_STRING_ROPE:
        return put_converted_string(js, value);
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

/* Every value in a container is followed by a comma. The closing bracket replaces the last one. */
JSON_INLINE void put_close(uint8_t bracket) {
    out.used -= out.at[out.used - 1] == ',';
    put_byte(bracket);
}

JSON_INLINE bool put_member(JSContext *js, JSAtom name, JSValueConst value, int depth) {
    if (JS_IsUndefined(value))
        return true;
    bool written = put_name(js, name) && put_value(js, value, depth);
    put_byte(',');
    return written;
}

static bool put_array(JSContext *js, JSContents array, int depth) {
    put_byte('[');
    for (uint32_t i = 0; i < array.count; i++) {
        if (!put_value(js, array.values[i], depth))
            return false;
        put_byte(',');
    }
    put_close(']');
    return true;
}

static bool put_object(JSContext *js, JSContents object, int depth) {
    put_byte('{');
    for (uint32_t i = 0; i < object.count; i++)
        if (!put_member(js, object.members[i].name, object.values[i], depth))
            return false;
    put_close('}');
    return true;
}

static bool put_element(JSContext *js, uint32_t index, JSValueConst value, int depth) {
    return put_value(js, value, depth);
}

typedef bool element_writer(JSContext *js, uint32_t index, JSValueConst value, int depth);

JSON_INLINE bool put_array_by_index(JSContext *js, JSValueConst array, element_writer *write, int depth) {
    int64_t length;
    bool written = JS_GetLength(js, array, &length) == 0;
    put_byte('[');
    for (uint32_t i = 0; written && i < length; i++) {
        JSValue element = JS_GetPropertyUint32(js, array, i);
        written = !JS_IsException(element) && write(js, i, element, depth);
        JS_FreeValue(js, element);
        put_byte(',');
    }
    put_close(']');
    return written;
}

typedef bool member_writer(JSContext *js, JSAtom name, JSValueConst value, int depth);

JSON_INLINE bool put_object_by_name(JSContext *js, JSValueConst object, member_writer *write, int depth) {
    JSPropertyEnum *members;
    uint32_t count;
    if (JS_GetOwnPropertyNames(js, &members, &count, object, JS_GPN_STRING_MASK | JS_GPN_ENUM_ONLY) < 0)
        return false;
    put_byte('{');
    bool written = true;
    for (uint32_t i = 0; i < count && written; i++) {
        JSValue member = JS_GetProperty(js, object, members[i].atom);
        written = !JS_IsException(member) && write(js, members[i].atom, member, depth);
        JS_FreeValue(js, member);
    }
    JS_FreePropertyEnum(js, members, count);
    put_close('}');
    return written;
}

static bool put_container(JSContext *js, JSValueConst value, int depth) {
    if (depth > JSON_MAX_DEPTH)
        return false;
    JSContents contents;
    switch (js_inspect(js, value, &direct.known, &contents)) {
    case JS_LAYOUT_ARRAY:
        return put_array(js, contents, depth);
    case JS_LAYOUT_OBJECT:
        return put_object(js, contents, depth);
    case JS_LAYOUT_BY_INDEX:
        return put_array_by_index(js, value, put_element, depth);
    case JS_LAYOUT_BY_NAME:
        return put_object_by_name(js, value, put_member, depth);
    case JS_LAYOUT_COMPUTED:
        direct.met_getter = true;
        return true;
    default:
        return false;
    }
}

/* The computed pass cannot start again, or a getter would run twice. It hands single values to QuickJS instead. */

static JSValueConst computed_replacer;

/* Has QuickJS write {name: value}, so that toJSON receives the name, and keeps the value's text if there is any. */
static bool put_property_with_quickjs(JSContext *js, JSAtom name, JSValueConst value) {
    JSValue holder = JS_NewObjectProto(js, JS_NULL);
    JS_DefinePropertyValue(js, holder, name, JS_DupValue(js, value), JS_PROP_C_W_E);
    JSValue string = JS_JSONStringify(js, holder, computed_replacer, JS_UNDEFINED);
    JS_FreeValue(js, holder);
    if (JS_IsException(string))
        return false;
    size_t size;
    const char *text = checked((void *)JS_ToCStringLen(js, &size, string));
    if (size > strlen("{}")) {
        const char *at = text + strlen("{\"");
        while (*at != '"')
            at += *at == '\\' ? 2 : 1;
        at += strlen("\":");
        put(at, text + size - strlen("}") - at);
    }
    JS_FreeCString(js, text);
    JS_FreeValue(js, string);
    return true;
}

static bool put_computed_container(JSContext *js, JSValueConst value, int depth);

/* Writes the value of a member or an element, or nothing if JSON omits it. */
static bool put_computed(JSContext *js, JSAtom name, JSValueConst value, int depth) {
    if (JS_IsUndefined(value) || JS_IsSymbol(value))
        return true;
    if (JS_IsBigInt(value))
        return put_property_with_quickjs(js, name, value);
    if (!JS_IsObject(value))
        return put_value(js, value, depth);
    if (depth >= JSON_MAX_DEPTH || !js_is_plain_container(value))
        return put_property_with_quickjs(js, name, value);
    return put_computed_container(js, value, depth + 1);
}

static bool put_computed_member(JSContext *js, JSAtom name, JSValueConst value, int depth) {
    uint32_t before_name = out.used;
    if (!put_name(js, name))
        return false;
    uint32_t before_value = out.used;
    bool written = put_computed(js, name, value, depth);
    if (out.used == before_value)
        out.used = before_name;
    else
        put_byte(',');
    return written;
}

static bool put_computed_element(JSContext *js, uint32_t index, JSValueConst value, int depth) {
    if (JS_IsNumber(value) || JS_IsString(value)) /* it needs no name */
        return put_value(js, value, depth);
    uint32_t before_value = out.used;
    JSAtom name = JS_NewAtomUInt32(js, index);
    bool written = put_computed(js, name, value, depth);
    JS_FreeAtom(js, name);
    if (out.used == before_value)
        put("null", 4);
    return written;
}

static bool put_computed_container(JSContext *js, JSValueConst value, int depth) {
    if (JS_IsArray(value))
        return put_array_by_index(js, value, put_computed_element, depth);
    return put_object_by_name(js, value, put_computed_member, depth);
}

static bool put_with_quickjs(JSContext *js, JSValueConst value, JSValueConst replacer) {
    JSValue text = JS_JSONStringify(js, value, replacer, JS_UNDEFINED);
    if (JS_IsUndefined(text))
        text = JS_ThrowTypeError(js, "the result's json is a function or a symbol, which JSON cannot represent");
    bool written = !JS_IsException(text) && put_text(js, text);
    JS_FreeValue(js, text);
    return written;
}

const uint8_t *json_write(JSContext *js, JSValueConst value, JSValueConst replacer, uint32_t *size) {
    out.used = 0;
    direct = (struct direct_pass){0};
    bool written = put_value(js, value, 0);
    if (!written && direct.met_getter) /* a getter might have replaced the value that was refused */
        JS_FreeValue(js, JS_GetException(js));
    if (written && direct.met_getter) {
        out.used = 0;
        computed_replacer = replacer;
        written = put_computed_container(js, value, 1);
    } else if (!written && !JS_HasException(js)) {
        out.used = 0;
        written = put_with_quickjs(js, value, replacer);
    }
    *size = out.used;
    return written ? out.at : NULL;
}
