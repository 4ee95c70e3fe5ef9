#include "json.h"

/* A function of the parser returns JS_EXCEPTION, without throwing, if it leaves the text to QuickJS. */
typedef struct {
    JSContext *js;
    const uint8_t *at, *end;
} parser;

/* Member names repeat from message to message, so their atoms are cached. */
enum { CACHED_NAMES = 256, MAX_CACHED_NAME = 27 };

static struct cached_name {
    uint64_t head; /* the first eight bytes, padded with zeros */
    JSAtom atom;
    uint8_t size, tail[MAX_CACHED_NAME - 8];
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
static uint8_t skip_space(parser *p) {
    for (; p->at < p->end; p->at++) {
        uint8_t c = *p->at;
        if (c > ' ' || (c != ' ' && c != '\n' && c != '\r' && c != '\t'))
            return c;
    }
    return 0;
}

JSON_INLINE uint8_t peek(parser *p) { return p->at < p->end && *p->at > ' ' ? *p->at : skip_space(p); }

JSON_INLINE bool is_at(parser *p, uint8_t c) { return p->at < p->end && *p->at == c; }

JSON_INLINE bool consume(parser *p, uint8_t expected) {
    if (__builtin_expect(!is_at(p, expected), false) && skip_space(p) != expected)
        return false;
    p->at++;
    return true;
}

/* Parses any string, which is known to be plain up to at. */
static JSValue parse_rest_of_string(parser *p, const uint8_t *at) {
    const uint8_t *quote = p->at;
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

JSON_INLINE JSValue parse_string(parser *p) {
    const uint8_t *text = p->at + 1;
    const uint8_t *end = json_skip_plain(text, p->end);
    if (p->end - end < JS_READ_AHEAD || *end != '"')
        return parse_rest_of_string(p, end);
    p->at = end + 1;
    return js_ascii_string(p->js, text, end - text);
}

JSON_INLINE uint64_t head_of(parser *p, const uint8_t *text, uint32_t size) {
    if (size >= 8)
        return json_word(text);
    if (p->end - text >= 8)
        return json_word(text) & ((1ull << 8 * size) - 1);
    uint64_t head = 0; /* the payload ends within the word */
    memcpy(&head, text, size);
    return head;
}

JSON_INLINE bool is_cached(const struct cached_name *name, uint64_t head, const uint8_t *text, uint32_t size) {
    if (name->head != head || name->size != size)
        return false;
    for (uint32_t i = 8; i < size; i++)
        if (name->tail[i - 8] != text[i])
            return false;
    return true;
}

/* Returns a member's name, which the caller frees, or JS_ATOM_NULL. */
JSON_INLINE JSAtom parse_name(parser *p) {
    if (peek(p) != '"')
        return JS_ATOM_NULL;
    const uint8_t *text = p->at + 1;
    const uint8_t *end = json_skip_plain(text, p->end);
    uint32_t size = end - text;
    if (end == p->end || *end != '"' || size == 0 || size > MAX_CACHED_NAME) {
        JSValue string = parse_rest_of_string(p, end);
        JSAtom atom = JS_IsException(string) ? JS_ATOM_NULL : JS_ValueToAtom(p->js, string);
        JS_FreeValue(p->js, string);
        return atom;
    }
    p->at = end + 1;
    uint64_t head = head_of(p, text, size);
    uint64_t hash = (head + size * 59 + text[size / 2] * 31 + end[-1]) * 0x9e3779b97f4a7c15;
    struct cached_name *name = &names[(hash >> 56) % CACHED_NAMES];
    if (!is_cached(name, head, text, size)) {
        JS_FreeAtom(p->js, name->atom);
        name->atom = JS_NewAtomLen(p->js, (const char *)text, size);
        name->head = head;
        name->size = size;
        if (size > 8)
            memcpy(name->tail, text + 8, size - 8);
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

JSON_INLINE JSValue parse_number(parser *p) {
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
    if (fraction == 0 && number <= INT32_MAX && !negative)
        return JS_NewInt32(p->js, number);
    double value = (double)(int64_t)number / json_powers[fraction];
    /* JavaScript writes a short fraction as it stands, unless it ends with a zero or needs an exponent. */
    if (fraction > 0 && p->at[-1] != '0' && value >= 1e-6 && p->at - start <= JSON_EXACT_DIGITS)
        return JS_NewFloat64(p->js, negative ? -value : value);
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

static JSValue parse_object(parser *p, int depth);
static JSValue parse_array(parser *p, int depth);

JSON_INLINE JSValue parse_value(parser *p, int depth) {
    switch (peek(p)) {
    case '"':
        return parse_string(p);
    case '{':
        return parse_object(p, depth + 1);
    case '[':
        return parse_array(p, depth + 1);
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

/* A container is made in one step from its first values, and a long one gets the rest in batches of the same size. At
   JSON_MAX_DEPTH, the batches must fit into UNCHECKED_STACK of engine.c. */
enum { BATCH = 32 };

typedef enum { CONTINUES, CLOSED, INVALID } container_state;

/* Reads what follows a value in a container that ends with the byte close. */
JSON_INLINE container_state parse_separator(parser *p, uint8_t close) {
    uint8_t c = peek(p);
    if (c != ',' && c != close)
        return INVALID;
    p->at++;
    return c == ',' ? CONTINUES : CLOSED;
}

JSON_INLINE container_state open_container(parser *p, uint8_t close, int depth) {
    if (depth > JSON_MAX_DEPTH)
        return INVALID;
    p->at++;
    if (peek(p) != close)
        return CONTINUES;
    p->at++;
    return CLOSED;
}

JSON_INLINE JSValue close_container(parser *p, JSValue container, container_state state) {
    if (state == CLOSED)
        return container;
    JS_FreeValue(p->js, container);
    return JS_EXCEPTION;
}

static JSValue parse_object(parser *p, int depth) {
    container_state state = open_container(p, '}', depth);
    JSValue object = JS_UNDEFINED;
    do {
        JSAtom atoms[BATCH];
        JSValue values[BATCH];
        uint32_t count = 0;
        for (; state == CONTINUES && count < BATCH; count++) {
            JSAtom name = parse_name(p);
            JSValue value = name != JS_ATOM_NULL && consume(p, ':') ? parse_value(p, depth) : JS_EXCEPTION;
            if (JS_IsException(value)) {
                JS_FreeAtom(p->js, name);
                state = INVALID;
                break;
            }
            atoms[count] = name;
            values[count] = value;
            state = parse_separator(p, '}');
        }
        if (JS_IsUndefined(object))
            object = js_build_object(p->js, atoms, values, count);
        else
            js_append_members(p->js, object, atoms, values, count);
    } while (state == CONTINUES);
    return close_container(p, object, state);
}

static JSValue parse_array(parser *p, int depth) {
    container_state state = open_container(p, ']', depth);
    JSValue array = JS_UNDEFINED;
    do {
        JSValue values[BATCH];
        uint32_t count = 0;
        for (; state == CONTINUES && count < BATCH; count++) {
            values[count] = parse_value(p, depth);
            if (JS_IsException(values[count])) {
                state = INVALID;
                break;
            }
            state = parse_separator(p, ']');
        }
        if (JS_IsUndefined(array))
            array = js_build_array(p->js, values, count);
        else
            js_append_elements(p->js, array, values, count);
    } while (state == CONTINUES);
    return close_container(p, array, state);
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
