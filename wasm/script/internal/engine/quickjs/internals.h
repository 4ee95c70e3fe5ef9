/* What the engine needs of QuickJS's private structures. None of these functions runs JavaScript. They do not report
   failed allocations, because the engine's allocator traps. */
#ifndef INTERNALS_H
#define INTERNALS_H

#include "quickjs.h"

/* Returns a string of ASCII text. The text must be followed by JS_READ_AHEAD readable bytes. */
enum { JS_READ_AHEAD = 8 };
JSValue js_ascii_string(JSContext *ctx, const uint8_t *text, uint32_t size);

/* Returns the characters of a value with JS_TAG_STRING, or NULL if they take two bytes each. They are followed by
   JS_READ_AHEAD readable bytes, because malloc keeps a footer at the end of its memory. */
const uint8_t *js_latin1_of(JSValueConst string, uint32_t *size);

/* These build containers as JSON.parse does, and take over the references to the names and the values. */
JSValue js_build_object(JSContext *ctx, const JSAtom *names, const JSValue *values, uint32_t count);
void js_append_members(JSContext *ctx, JSValueConst object, const JSAtom *names, const JSValue *values, uint32_t count);
JSValue js_build_array(JSContext *ctx, const JSValue *values, uint32_t count);
void js_append_elements(JSContext *ctx, JSValueConst array, const JSValue *values, uint32_t count);

/* Reports whether an object is an array or a plain object that certainly has no toJSON. */
bool js_is_plain_container(JSValueConst object);

/* How the contents of an object can be read for JSON. */
typedef enum {
    JS_LAYOUT_ARRAY,    /* straight from the values of JSContents */
    JS_LAYOUT_OBJECT,   /* straight from its members and values; a deleted member has the value undefined */
    JS_LAYOUT_BY_INDEX, /* an array that keeps its elements as properties, as a frozen one does */
    JS_LAYOUT_BY_NAME,  /* an object with names that must be sorted or left out */
    JS_LAYOUT_COMPUTED, /* an object or an array that may run a getter when it is read */
    JS_LAYOUT_OTHER,    /* another class, an array with holes, or an object that may have toJSON */
} JSLayout;

typedef struct {
    uint32_t reserved;
    JSAtom name;
} JSMember;

typedef struct {
    const JSMember *members;
    const JSValue *values;
    uint32_t count;
} JSContents;

/* The shapes that js_inspect has found to be plain. It starts as zeros. */
enum { JS_PLAIN_SHAPES = 8 };
typedef struct {
    const void *shapes[1 + JS_PLAIN_SHAPES];
} JSPlainShapes;

/* Returns the layout of an object. Both contents and known are valid only until JavaScript runs. */
JSLayout js_inspect(JSContext *ctx, JSValueConst object, JSPlainShapes *known, JSContents *contents);

/* Returns the number of values in an array or a plain object, or -1 if a member was deleted or redefined. */
int js_own_values(JSValue object, const JSValue **values);

/* JS_DupValue and JS_FreeValue for many values in one call. */
void js_copy_values(JSValue *to, const JSValue *values, uint32_t count);
void js_free_values(JSContext *ctx, const JSValue *values, uint32_t count);

/* Visits the instructions of a module that has not run yet. name is the operand if that is an atom. */
typedef struct { int opcode, pushes; JSAtom name; } JSInstruction;
void js_each_instruction(JSValue code, void (*visit)(JSInstruction));

#endif
