/* The engine's JavaScript context, and conversions between its values and the bytes of the guest kit. */
#ifndef VALUES_H
#define VALUES_H

#include "checked.h"
#include "internals.h"
#include "trellis.h"

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

static JSContext *js;

/* The object that prelude.js returns, and its member jsonReplacer. */
static JSValue prelude, json_replacer;

static uint32_t current_hook(void) { return trellis_load(trellis_state.question.at + 4) >> 16; }

static JSValue new_array(trellis_bytes b) { return JS_NewUint8ArrayCopy(js, b.size ? b.at : (uint8_t *)"", b.size); }

/* Returns a value as String() does, in UTF-8, or {0, 0} after an exception. Pass the result to free_text. */
static trellis_bytes text_of(JSValueConst value) {
    size_t size = 0;
    const char *text = JS_ToCStringLen(js, &size, value);
    return (trellis_bytes){(const uint8_t *)text, size};
}

static void free_text(trellis_bytes text) { JS_FreeCString(js, (const char *)text.at); }

/* Returns the content of a Uint8Array, or {0, 0} after an exception. It is valid until JavaScript runs. */
static trellis_bytes bytes_of(JSValueConst array) {
    size_t size = 0;
    const uint8_t *at = JS_GetUint8Array(js, &size, array);
    return (trellis_bytes){at, size};
}

/* Calls a function of the prelude, and frees the arguments. */
static JSValue call_prelude(const char *name, int count, JSValue *arguments) {
    JSValue function = JS_GetPropertyStr(js, prelude, name);
    JSValue result = JS_Call(js, function, JS_UNDEFINED, count, arguments);
    JS_FreeValue(js, function);
    for (int i = 0; i < count; i++)
        JS_FreeValue(js, arguments[i]);
    return result;
}

#endif
