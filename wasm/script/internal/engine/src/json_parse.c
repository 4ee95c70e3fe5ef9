#include "json.h"

/* A function of the parser returns JS_EXCEPTION, without throwing, if it leaves the text to QuickJS. */
typedef struct {
    JSContext *js;
    const uint8_t *at, *end;
} parser;

/* Member names repeat from message to message, so their atoms are cached. */
enum { CACHED_NAMES = 256, MAX_CACHED_NAME = 27 };

static struct cached_name {
    JSAtom atom;
    uint8_t size, text[MAX_CACHED_NAME];
} names[CACHED_NAMES];

/* QuickJS wants text that ends with a NUL, which the conversion to a string and back provides. */
static JSValue parse_with_quickjs(JSContext *js, const uint8_t *text, uint32_t size) {
    JSValue string = JS_NewStringLen(js, (const char *)text, size);
    size_t length;
    const char *terminated = JS_ToCStringLen(js, &length, string);
    JS_FreeValue(js, string);
    if (!terminated)
        return JS_EXCEPTION;
    JSValue value = JS_ParseJSON(js, terminated, length, "<payload>");
    JS_FreeCString(js, terminated);
    return value;
}

/* Has QuickJS parse the token from start to the current position. */
static JSValue parse_token(parser *p, const uint8_t *start) {
    JSValue value = parse_with_quickjs(p->js, start, p->at - start);
    if (JS_IsException(value))
        JS_FreeValue(p->js, JS_GetException(p->js));
    return value;
}

/* Skips white space and returns the next byte, or 0 at the end. */
static inline uint8_t peek(parser *p) {
    for (; p->at < p->end; p->at++) {
        uint8_t c = *p->at;
        if (c > ' ' || (c != ' ' && c != '\n' && c != '\r' && c != '\t'))
            return c;
    }
    return 0;
}

static inline bool consume(parser *p, uint8_t expected) {
    if (peek(p) != expected)
        return false;
    p->at++;
    return true;
}

static JSValue parse_string(parser *p) {
    const uint8_t *quote = p->at;
    const uint8_t *at = quote + 1;
    bool escaped = false;
    for (;;) {
        at = json_skip_plain(at, p->end);
        if (at == p->end || *at < ' ')
            return JS_EXCEPTION;
        if (*at == '"')
            break;
        if (*at == '\\' && at + 1 < p->end) {
            escaped = true;
            at++;
        }
        at++;
    }
    p->at = at + 1;
    return escaped ? parse_token(p, quote) : JS_NewStringLen(p->js, (const char *)quote + 1, at - quote - 1);
}

static inline bool is_cached(const struct cached_name *name, const uint8_t *text, uint32_t size) {
    if (name->size != size)
        return false;
    for (uint32_t i = 0; i < size; i++)
        if (name->text[i] != text[i])
            return false;
    return true;
}

/* Returns a member's name, which the caller frees, or JS_ATOM_NULL. */
static JSAtom parse_name(parser *p) {
    if (peek(p) != '"')
        return JS_ATOM_NULL;
    const uint8_t *text = p->at + 1;
    const uint8_t *end = json_skip_plain(text, p->end);
    uint32_t size = end - text;
    if (end == p->end || *end != '"' || size == 0 || size > MAX_CACHED_NAME) {
        JSValue string = parse_string(p);
        JSAtom atom = JS_IsException(string) ? JS_ATOM_NULL : JS_ValueToAtom(p->js, string);
        JS_FreeValue(p->js, string);
        return atom;
    }
    p->at = end + 1;
    struct cached_name *name = &names[(size * 59 + text[0] * 31 + text[size / 2] * 7 + end[-1]) % CACHED_NAMES];
    if (!is_cached(name, text, size)) {
        JS_FreeAtom(p->js, name->atom);
        name->atom = JS_NewAtomLen(p->js, (const char *)text, size);
        name->size = size;
        memcpy(name->text, text, size);
    }
    return JS_DupAtom(p->js, name->atom);
}

/* Appends a run of digits to *number, and returns how many there are. */
static inline uint32_t parse_digits(parser *p, uint64_t *number) {
    const uint8_t *at = p->at;
    for (; at < p->end && *at >= '0' && *at <= '9'; at++)
        *number = *number * 10 + (*at - '0');
    uint32_t count = at - p->at;
    p->at = at;
    return count;
}

static inline bool is_at(parser *p, uint8_t c) { return p->at < p->end && *p->at == c; }

static JSValue parse_number(parser *p) {
    const uint8_t *start = p->at;
    bool negative = is_at(p, '-');
    p->at += negative;
    uint64_t number = 0;
    uint32_t whole = parse_digits(p, &number);
    if (whole == 0 || (whole > 1 && start[negative] == '0'))
        return JS_EXCEPTION;
    uint32_t fraction = 0;
    if (is_at(p, '.')) {
        p->at++;
        fraction = parse_digits(p, &number);
        if (fraction == 0)
            return JS_EXCEPTION;
    }
    if (is_at(p, 'e') || is_at(p, 'E')) {
        p->at++;
        p->at += is_at(p, '+') || is_at(p, '-');
        return parse_digits(p, &number) == 0 ? JS_EXCEPTION : parse_token(p, start);
    }
    if (whole + fraction > JSON_EXACT_DIGITS)
        return parse_token(p, start);
    double value = (double)(int64_t)number / json_powers[fraction];
    JSValue parsed = JS_NewNumber(p->js, negative ? -value : value);
    return fraction == 0 && number != 0 ? parsed : js_literal_new(parsed, start, p->at - start);
}

static JSValue parse_literal(parser *p, const char *word, JSValue value) {
    for (; *word; word++) {
        if (!is_at(p, *word))
            return JS_EXCEPTION;
        p->at++;
    }
    return value;
}

static JSValue parse_value(parser *p, int depth);

static bool parse_member(parser *p, JSValue object, int depth) {
    JSAtom name = parse_name(p);
    if (name == JS_ATOM_NULL)
        return false;
    JSValue value = consume(p, ':') ? parse_value(p, depth) : JS_EXCEPTION;
    bool parsed = !JS_IsException(value) && JS_DefinePropertyValue(p->js, object, name, value, JS_PROP_C_W_E) >= 0;
    JS_FreeAtom(p->js, name);
    return parsed;
}

static bool parse_element(parser *p, JSValue array, uint32_t index, int depth) {
    JSValue value = parse_value(p, depth);
    return !JS_IsException(value) && JS_DefinePropertyValueUint32(p->js, array, index, value, JS_PROP_C_W_E) >= 0;
}

/* Parses an object or an array, which ends with the byte close. */
static JSValue parse_container(parser *p, uint8_t close, int depth) {
    if (depth > JSON_MAX_DEPTH)
        return JS_EXCEPTION;
    p->at++;
    JSValue container = close == '}' ? JS_NewObject(p->js) : JS_NewArray(p->js);
    if (consume(p, close))
        return container;
    for (uint32_t index = 0;; index++) {
        bool parsed = close == '}' ? parse_member(p, container, depth) : parse_element(p, container, index, depth);
        if (parsed && consume(p, ','))
            continue;
        if (parsed && consume(p, close))
            return container;
        JS_FreeValue(p->js, container);
        return JS_EXCEPTION;
    }
}

static JSValue parse_value(parser *p, int depth) {
    switch (peek(p)) {
    case '"':
        return parse_string(p);
    case '{':
        return parse_container(p, '}', depth + 1);
    case '[':
        return parse_container(p, ']', depth + 1);
    case 't':
        return parse_literal(p, "true", JS_TRUE);
    case 'f':
        return parse_literal(p, "false", JS_FALSE);
    case 'n':
        return parse_literal(p, "null", JS_NULL);
    default:
        return parse_number(p);
    }
}

JSValue json_parse(JSContext *js, const uint8_t *text, uint32_t size) {
    parser p = {js, text, text + size};
    JSValue value = parse_value(&p, 0);
    peek(&p);
    if (!JS_IsException(value) && p.at == p.end)
        return value;
    JS_FreeValue(js, value);
    return parse_with_quickjs(js, text, size);
}
