/* QuickJS, with the functions of internals.h. Check them against its source when you change its version. */
#include "internals.h"

/* These functions of QuickJS run for every value, and a call is expensive in metered WebAssembly. */
struct JSProperty;
__attribute__((always_inline)) static void *js_arena_malloc(JSRuntime *rt, size_t size);
__attribute__((always_inline)) static void free_property(JSRuntime *rt, struct JSProperty *property, int flags);

static bool js_spread_plain(JSContext *ctx, JSValueConst target, JSValueConst source);

#include <quickjs.c>

_Static_assert(sizeof(JSProperty) == sizeof(JSValue), "properties are read as values");
_Static_assert(sizeof(JSShapeProperty) == sizeof(JSMember), "a shape's properties are read as members");
_Static_assert(offsetof(JSShapeProperty, atom) == offsetof(JSMember, name), "a member's name is the property's atom");
_Static_assert(sizeof(JSString) % 8 == 0 && JS_ARENA_ALIGN == 8, "a short string has room for whole words");

/* For a few words, a loop is faster than memory.copy, which is a call into the host. */
__attribute__((no_builtin)) JSValue js_ascii_string(JSContext *ctx, const uint8_t *text, uint32_t size) {
    enum { MAX_SHORT = 64 };
    if (size == 0)
        return js_empty_string(ctx->rt);
    if (size > MAX_SHORT)
        return js_new_string8_len(ctx, (const char *)text, size);
    JSString *string = js_alloc_string_rt(ctx->rt, size, 0);
    uint8_t *to = (uint8_t *)(string + 1);
#pragma nounroll
    for (uint32_t i = 0; i < size; i += 8)
        __builtin_memcpy(to + i, text + i, 8);
    to[size] = 0;
    return JS_MKPTR(JS_TAG_STRING, string);
}

const uint8_t *js_latin1_of(JSValueConst string, uint32_t *size) {
    JSString *p = JS_VALUE_GET_STRING(string);
    *size = p->len;
    return p->is_wide_char ? NULL : str8(p);
}

static bool has_names(JSShape *shape, const JSAtom *names, uint32_t count) {
    if ((uint32_t)shape->prop_count != count)
        return false;
    const JSShapeProperty *properties = get_shape_prop(shape);
    for (uint32_t i = 0; i < count; i++)
        if (properties[i].atom != names[i] || properties[i].flags != JS_PROP_C_W_E)
            return false;
    return true;
}

/* Looks in QuickJS's table for the shape of a plain object with these names. No shape has a name twice. */
static JSShape *find_shape(JSContext *ctx, const JSAtom *names, uint32_t count) {
    JSRuntime *rt = ctx->rt;
    JSObject *prototype = JS_VALUE_GET_OBJ(ctx->class_proto[JS_CLASS_OBJECT]);
    uint32_t hash = shape_initial_hash(prototype);
    for (uint32_t i = 0; i < count; i++)
        hash = shape_hash(rt, hash, names[i], JS_PROP_C_W_E);
    JSShape *shape = rt->shape_hash[get_shape_hash(hash, rt->shape_hash_bits)];
    for (; shape; shape = shape->shape_hash_next)
        if (shape->hash == hash && shape->proto == prototype && has_names(shape, names, count))
            return shape;
    return NULL;
}

static uint32_t length_of_names(JSRuntime *rt, JSShape *shape) {
    uint32_t length = 0;
    for (int i = 0; i < shape->prop_count; i++) {
        JSAtom name = get_shape_prop(shape)[i].atom;
        if (!__JS_AtomIsTaggedInt(name))
            length += rt->atom_array[name]->len;
    }
    return length;
}

/* QuickJS frees a shape with its last object. This keeps a shape for later messages once it has been built twice. The
   limits bound the memory, also where new names get the atoms of freed ones, and so seem to repeat. */
static void retain_if_repeated(JSRuntime *rt, JSShape *shape) {
    enum { CANDIDATES = 256, RETAINED = 32, MAX_LENGTH_OF_NAMES = 512 };
    static uint32_t candidates[CANDIDATES]; /* hashes */
    static JSShape *retained[RETAINED];
    static uint32_t oldest;
    uint32_t *candidate = &candidates[shape->hash % CANDIDATES];
    if (*candidate != shape->hash) {
        *candidate = shape->hash;
        return;
    }
    if (length_of_names(rt, shape) > MAX_LENGTH_OF_NAMES)
        return;
    js_free_shape_null(rt, retained[oldest]);
    retained[oldest] = js_dup_shape(shape);
    oldest = (oldest + 1) % RETAINED;
}

void js_append_members(JSContext *ctx, JSValueConst object, const JSAtom *names, const JSValue *values,
                       uint32_t count) {
    JSObject *p = JS_VALUE_GET_OBJ(object);
    for (uint32_t i = 0; i < count; i++) {
        JSProperty *property;
        if (find_own_property(&property, p, names[i])) /* the last value counts, at the place of the first */
            JS_FreeValue(ctx, property->u.value);
        else
            property = add_property(ctx, p, names[i], JS_PROP_C_W_E);
        if (!property) /* QuickJS's limit on members is beyond the memory of an instance */
            __builtin_trap();
        property->u.value = values[i];
        JS_FreeAtom(ctx, names[i]);
    }
}

JSValue js_build_object(JSContext *ctx, const JSAtom *names, const JSValue *values, uint32_t count) {
    JSShape *shape = find_shape(ctx, names, count);
    if (!shape) {
        JSValue object = JS_NewObject(ctx);
        js_append_members(ctx, object, names, values, count);
        retain_if_repeated(ctx->rt, JS_VALUE_GET_OBJ(object)->shape);
        return object;
    }
    for (uint32_t i = 0; i < count; i++)
        JS_FreeAtom(ctx, names[i]);
    return JS_NewObjectFromShape(ctx, js_dup_shape(shape), JS_CLASS_OBJECT, (JSProperty *)values);
}

void js_append_elements(JSContext *ctx, JSValueConst array, const JSValue *values, uint32_t count) {
    JSObject *p = JS_VALUE_GET_OBJ(array);
    uint32_t length = p->u.array.count + count;
    if (length > p->u.array.u1.size)
        expand_fast_array(ctx, p, length);
    JSValue *to = p->u.array.u.values + p->u.array.count;
#pragma nounroll
    for (uint32_t i = 0; i < count; i++)
        to[i] = values[i];
    p->u.array.count = length;
    p->prop[0].u.value = js_int32(length);
}

JSValue js_build_array(JSContext *ctx, const JSValue *values, uint32_t count) {
    JSValue array = JS_NewArray(ctx);
    js_append_elements(ctx, array, values, count);
    return array;
}

static bool may_have_to_json(JSObject *p) {
    for (; p; p = p->shape->proto) {
        if (p->is_exotic && p->class_id != JS_CLASS_ARRAY) /* such as a proxy, which only its trap could answer for */
            return true;
        if (find_own_property1(p, JS_ATOM_toJSON))
            return true;
    }
    return false;
}

bool js_is_plain_container(JSValueConst object) {
    JSObject *p = JS_VALUE_GET_OBJ(object);
    return (p->class_id == JS_CLASS_ARRAY || p->class_id == JS_CLASS_OBJECT) && !may_have_to_json(p);
}

static JSLayout layout_of_members(JSContext *ctx, JSShape *shape) {
    JSLayout layout = JS_LAYOUT_OBJECT;
    for (int i = 0; i < shape->prop_count; i++) {
        const JSShapeProperty *property = &get_shape_prop(shape)[i];
        if (property->atom == JS_ATOM_NULL) /* deleted */
            continue;
        bool is_string = JS_AtomGetKind(ctx, property->atom) == JS_ATOM_KIND_STRING;
        bool is_listed = is_string && (property->flags & JS_PROP_ENUMERABLE);
        if (is_listed && (property->flags & JS_PROP_TMASK))
            return JS_LAYOUT_COMPUTED;
        uint32_t index;
        if (!is_listed || JS_AtomIsArrayIndex(ctx, &index, property->atom))
            layout = JS_LAYOUT_BY_NAME;
    }
    return layout;
}

static JSLayout layout_of_slow_array(JSObject *p) {
    int elements = 0;
    for (int i = 0; i < p->shape->prop_count; i++) {
        const JSShapeProperty *property = &get_shape_prop(p->shape)[i];
        if (property->flags & JS_PROP_TMASK)
            return JS_LAYOUT_COMPUTED;
        elements += __JS_AtomIsTaggedInt(property->atom);
    }
    bool has_holes = p->prop[0].u.value != js_int32(elements); /* a hole is looked up in the prototypes */
    return has_holes ? JS_LAYOUT_OTHER : JS_LAYOUT_BY_INDEX;
}

JSLayout js_inspect(JSContext *ctx, JSValueConst object, JSPlainShapes *known, JSContents *contents) {
    JSObject *p = JS_VALUE_GET_OBJ(object);
    JSShape *shape = p->shape;
    bool is_array = p->class_id == JS_CLASS_ARRAY;
    if (!is_array && p->class_id != JS_CLASS_OBJECT)
        return JS_LAYOUT_OTHER;
    /* Nearly all arrays have one shape, which gets a slot of its own. */
    const void **slot = &known->shapes[is_array ? 0 : 1 + shape->hash % JS_PLAIN_SHAPES];
    if (*slot != shape) {
        if (may_have_to_json(p))
            return JS_LAYOUT_OTHER;
        JSLayout layout = is_array ? JS_LAYOUT_ARRAY : layout_of_members(ctx, shape);
        if (layout == JS_LAYOUT_BY_NAME || layout == JS_LAYOUT_COMPUTED)
            return layout;
        *slot = shape;
    }
    if (!is_array) {
        *contents = (JSContents){(const JSMember *)get_shape_prop(shape), &p->prop->u.value, shape->prop_count};
        return JS_LAYOUT_OBJECT;
    }
    if (!p->fast_array || p->prop[0].u.value != js_int32(p->u.array.count))
        return layout_of_slow_array(p);
    *contents = (JSContents){NULL, p->u.array.u.values, p->u.array.count};
    return JS_LAYOUT_ARRAY;
}

void js_copy_values(JSValue *to, const JSValue *values, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        to[i] = js_dup(values[i]);
}

/* Does {...source} in one step, if the target is still empty and would end up with the source's shape. */
static bool js_spread_plain(JSContext *ctx, JSValueConst target, JSValueConst source) {
    JSObject *to = JS_VALUE_GET_OBJ(target), *from = JS_VALUE_GET_OBJ(source);
    JSShape *shape = from->shape;
    if (to->class_id != JS_CLASS_OBJECT || to->shape->prop_count > 0 || to->shape->proto != shape->proto)
        return false;
    if (from->class_id != JS_CLASS_OBJECT || !shape->is_hashed) /* only a hashed shape is copied before it changes */
        return false;
    for (int i = 0; i < shape->prop_count; i++) {
        const JSShapeProperty *property = &get_shape_prop(shape)[i];
        if (property->flags != JS_PROP_C_W_E || JS_AtomGetKind(ctx, property->atom) != JS_ATOM_KIND_STRING)
            return false;
    }
    js_free(ctx, to->prop);
    to->prop = js_malloc(ctx, sizeof(JSProperty) * shape->prop_size);
    js_copy_values(&to->prop->u.value, &from->prop->u.value, shape->prop_count);
    js_free_shape(ctx->rt, to->shape);
    to->shape = js_dup_shape(shape);
    return true;
}

void js_free_values(JSContext *ctx, const JSValue *values, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        JS_FreeValue(ctx, values[i]);
}

int js_own_values(JSValue object, const JSValue **values) {
    JSObject *p = JS_VALUE_GET_OBJ(object);
    if (p->class_id == JS_CLASS_ARRAY) {
        *values = p->u.array.u.values;
        return p->fast_array ? (int)p->u.array.count : -1;
    }
    *values = &p->prop->u.value;
    return p->shape->is_hashed ? p->shape->prop_count : -1;
}

void js_each_instruction(JSValue code, void (*visit)(JSInstruction)) {
    if (JS_VALUE_GET_TAG(code) == JS_TAG_MODULE)
        code = ((JSModuleDef *)JS_VALUE_GET_PTR(code))->func_obj;
    if (JS_VALUE_GET_TAG(code) != JS_TAG_FUNCTION_BYTECODE)
        return;
    JSFunctionBytecode *b = JS_VALUE_GET_PTR(code);
    for (const uint8_t *pc = b->byte_code_buf; pc < b->byte_code_buf + b->byte_code_len;) {
        const JSOpCode *info = &short_opcode_info(*pc);
        visit((JSInstruction){*pc, info->n_push, info->fmt == OP_FMT_atom ? get_u32(pc + 1) : JS_ATOM_NULL});
        pc += info->size;
    }
    for (int i = 0; i < b->cpool_count; i++)
        js_each_instruction(b->cpool[i], visit);
}
