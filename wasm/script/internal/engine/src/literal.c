/* A literal is a number from JSON that JavaScript might write differently. To a script it is an ordinary number: a copy
   of the value still points to the text, and arithmetic yields a plain double.

   QuickJS does not count references to numbers. Literals are therefore collected between calls, by a conservative
   scan of the memory for their tag. */
#include <math.h>

#include "checked.h"
#include "dtoa.h"
#include "json.h"
#include "literal.h"

typedef struct literal {
    double value;         /* first, where JS_VALUE_GET_FLOAT64 reads it */
    struct literal *next; /* in its bucket; the newest is first */
    uint32_t call;        /* the last one that has parsed it */
    char text[];          /* ends with a NUL */
} literal;

enum { BUCKET_BITS = 12, BUCKETS = 1 << BUCKET_BITS };

static literal *buckets[BUCKETS]; /* by magnitude */
static uint32_t call;             /* counts the calls of the script */
static uint32_t allocated;        /* bytes since the last collection */

static literal **bucket_of(double value) {
    uint64_t bits;
    double magnitude = fabs(value);
    memcpy(&bits, &magnitude, sizeof bits);
    return &buckets[(bits ^ bits >> 32) * 0x9e3779b97f4a7c15 >> (64 - BUCKET_BITS)];
}

static const literal *literal_of(JSValue number) { return JS_IS_LITERAL(number) ? JS_VALUE_GET_PTR(number) : NULL; }

/* Reports whether several integers round to this double. */
static bool is_unsafe(double value) { return fabs(value) >= 0x1p53; }

/* Reports whether JavaScript is certain to write a value as this text. */
static bool is_canonical(double value, const uint8_t *text, uint32_t size) {
    if (size > JSON_EXACT_DIGITS || (fabs(value) < 1e-6 && size > 1))
        return false;
    for (uint32_t i = 0; i < size; i++)
        if (text[i] == 'e' || text[i] == 'E' || (text[i] == '.' && text[size - 1] == '0'))
            return false;
    return true;
}

JSValue js_literal_new(JSValue number, const uint8_t *text, uint32_t size) {
    double value = JS_VALUE_GET_TAG(number) == JS_TAG_INT ? JS_VALUE_GET_INT(number) : JS_VALUE_GET_FLOAT64(number);
    if (is_canonical(value, text, size))
        return number;
    literal **bucket = bucket_of(value);
    literal *l = *bucket;
    if (!l || strncmp(l->text, (const char *)text, size) != 0 || l->text[size] != 0) {
        l = checked(malloc(sizeof *l + size + 1));
        allocated += sizeof *l + size + 1;
        l->value = value;
        l->next = *bucket;
        memcpy(l->text, text, size);
        l->text[size] = 0;
        *bucket = l;
    }
    l->call = call;
    return JS_MKPTR(JS_LITERAL_TAG, l);
}

/* The magnitude of a number: its significant digits, among which may be a point, times 10^exponent. */
typedef struct {
    const char *at, *end;
    int64_t exponent;
} decimal;

static decimal decimal_of(const char *text) {
    const char *point = text + strcspn(text, ".eE"), *suffix = text + strcspn(text, "eE");
    decimal d = {text + strspn(text, "-0."), suffix, 0};
    while (d.end > d.at && (d.end[-1] == '0' || d.end[-1] == '.'))
        d.end--;
    if (d.at < d.end)
        d.exponent = (int64_t)(*suffix ? strtol(suffix + 1, NULL, 10) : 0) + (point - d.end) + (d.end > point);
    return d;
}

static bool same_magnitude(const char *one, const char *other) {
    decimal a = decimal_of(one), b = decimal_of(other);
    while (a.at < a.end && b.at < b.end && *a.at == *b.at) {
        a.at += a.at + 1 < a.end && a.at[1] == '.' ? 2 : 1;
        b.at += b.at + 1 < b.end && b.at[1] == '.' ? 2 : 1;
    }
    return a.at == a.end && b.at == b.end && a.exponent == b.exponent;
}

/* Reports whether JavaScript's text for the double is another number than the literal. */
static bool is_rounded(const literal *l) {
    if (isinf(l->value))
        return true;
    char shortest[64];
    JSDTOATempMem scratch;
    js_dtoa(shortest, l->value, 10, 0, JS_DTOA_FORMAT_FREE, &scratch);
    return !same_magnitude(l->text, shortest);
}

/* Throws if a computed number may be a long integer of this call that has lost its digits, as in Math.abs(id). */
static JSValue check_computed(JSContext *js, JSValue number) {
    double value = JS_VALUE_GET_TAG(number) == JS_TAG_INT ? 0 : JS_VALUE_GET_FLOAT64(number);
    if (!is_unsafe(value))
        return JS_UNDEFINED;
    for (const literal *l = *bucket_of(value); l && l->call == call; l = l->next)
        if (fabs(l->value) == fabs(value) && is_rounded(l))
            return JS_ThrowRangeError(js, "a calculation has rounded %.60s; calculate with BigInt(value)", l->text);
    return JS_UNDEFINED;
}

bool js_literals_differ(JSValue one, JSValue other) {
    const literal *a = literal_of(one), *b = literal_of(other);
    return a && b && (a->value != b->value || (is_unsafe(a->value) && !same_magnitude(a->text, b->text)));
}

JSValue js_literal_json(JSContext *js, JSValue number) {
    const literal *l = literal_of(number);
    return l ? JS_NewString(js, l->text) : check_computed(js, number);
}

JSValue js_literal_string(JSContext *js, JSValue number) {
    const literal *l = literal_of(number);
    if (!l)
        return isinf(JS_VALUE_GET_FLOAT64(number)) ? JS_UNDEFINED : check_computed(js, number);
    bool is_long_integer = is_unsafe(l->value) && !strpbrk(l->text, ".eE");
    return is_long_integer || is_rounded(l) ? JS_NewString(js, l->text) : JS_UNDEFINED;
}

/* Returns a literal without an exponent and with that many decimal places, or undefined if it needs more. */
static JSValue expand(JSContext *js, const literal *l, int fraction) {
    enum { MAX_EXPONENT = 10000 };
    decimal d = decimal_of(l->text);
    if (d.exponent > MAX_EXPONENT)
        return JS_ThrowRangeError(js, "the exponent of %.60s exceeds %d", l->text, MAX_EXPONENT);
    if (d.exponent < -fraction)
        return JS_UNDEFINED;
    uint32_t zeros = d.exponent + fraction;
    uint32_t size = (d.end - d.at) + zeros + fraction + sizeof "-0.";
    char *text = checked(malloc(size));
    char *at = text + size;
    for (uint32_t place = 0; d.end > d.at || place <= (uint32_t)fraction; place++) {
        if (place == (uint32_t)fraction && fraction > 0) {
            at--;
            *at = '.';
        }
        at--;
        *at = '0';
        if (place >= zeros && d.end > d.at) {
            d.end -= d.end[-1] == '.' ? 2 : 1;
            *at = *d.end;
        }
    }
    if (l->value < 0) {
        at--;
        *at = '-';
    }
    JSValue string = JS_NewStringLen(js, at, text + size - at);
    free(text);
    return string;
}

JSValue js_literal_integer(JSContext *js, JSValue number) {
    const literal *l = literal_of(number);
    if (!l)
        return check_computed(js, number);
    JSValue digits = expand(js, l, 0);
    return JS_IsUndefined(digits) ? JS_ThrowRangeError(js, "cannot convert to BigInt: not an integer") : digits;
}

JSValue js_literal_fixed(JSContext *js, JSValue number, int fraction) {
    const literal *l = literal_of(number);
    if (!l)
        return check_computed(js, number);
    return is_unsafe(l->value) || is_rounded(l) ? expand(js, l, fraction) : JS_UNDEFINED;
}

/* Frees the literals that no word between the stack and end points to. */
static void collect(uintptr_t end) {
    enum { ALIGNMENT = 16, PER_BYTE = 8 * ALIGNMENT }; /* a mark bit for each address that malloc can return */
    uint8_t *marks = checked(calloc(end / PER_BYTE, 1));
    for (const JSValue *word = (JSValue *)STACK_SIZE; word < (JSValue *)end; word++) {
        uintptr_t at = (uintptr_t)literal_of(*word);
        if (at != 0 && at < end)
            marks[at / PER_BYTE] |= 1 << (at / ALIGNMENT % 8);
    }
    for (int i = 0; i < BUCKETS; i++) {
        for (literal **link = &buckets[i]; *link;) {
            literal *l = *link;
            uintptr_t at = (uintptr_t)l;
            if (marks[at / PER_BYTE] & 1 << (at / ALIGNMENT % 8)) {
                link = &l->next;
                continue;
            }
            *link = l->next;
            free(l);
        }
    }
    free(marks);
}

void literals_end_call(void) {
    enum { WASM_PAGE = 65536, SCANNED_PER_ALLOCATED = 16 }; /* the ratio keeps the cost per literal constant */
    call++;
    uintptr_t end = __builtin_wasm_memory_size(0) * WASM_PAGE;
    if (allocated < (end - STACK_SIZE) / SCANNED_PER_ALLOCATED)
        return;
    collect(end);
    allocated = 0;
}
