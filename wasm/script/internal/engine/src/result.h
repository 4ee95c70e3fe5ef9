/* Turns the value that a script returns into the result for its message. A function that returns a bool returns
   false after an exception. */
#ifndef RESULT_H
#define RESULT_H

#include "discarded.h"

enum { MAX_EXPANSION = 1024 };
enum { PLAIN_CLASS = 1 }; /* QuickJS does not export its class ids */

/* Throws a TypeError whose format has one %s for the type of a value. */
static bool refuse_type(const char *format, JSValueConst value) {
    JSValue type = call_prelude("typeName", 1, (JSValue[]){JS_DupValue(js, value)});
    trellis_bytes name = text_of(type);
    JS_ThrowTypeError(js, format, name.at ? (const char *)name.at : "another type");
    free_text(name);
    JS_FreeValue(js, type);
    return false;
}

static bool put_part(uint32_t part, trellis_bytes content) {
    if (!content.at)
        return false;
    trellis_part(part);
    trellis_put(content.at, content.size);
    return true;
}

static bool put_string(uint32_t part, JSValueConst string, const char *refusal) {
    if (!JS_IsString(string))
        return refuse_type(refusal, string);
    trellis_bytes text = text_of(string);
    bool written = text.at && check_output(text) && put_part(part, text);
    free_text(text);
    return written;
}

static bool put_headers(JSValueConst headers) {
    JSValue block =
        call_prelude("formatHeaders", 2, (JSValue[]){JS_DupValue(js, headers), new_string(current.parts->header)});
    bool written = !JS_IsException(block) && put_string(TRELLIS_HEADERS, block, "%s");
    JS_FreeValue(js, block);
    return written;
}

static bool put_data(JSValueConst data) {
    JSValue array = call_prelude("toBytes", 1, (JSValue[]){JS_DupValue(js, data)});
    bool written = !JS_IsException(array) && put_part(TRELLIS_PAYLOAD, bytes_of(array));
    JS_FreeValue(js, array);
    return written;
}

static bool put_json(JSValueConst value) {
    trellis_bytes text;
    text.at = json_write(js, value, json_replacer, &text.size);
    return text.at && check_not_lossy(text) && put_part(TRELLIS_PAYLOAD, text);
}

static bool put_member(int member, JSValueConst value) {
    switch (member) {
    case SUBJECT:
        return put_string(TRELLIS_SUBJECT, value, "the result's subject must be a string, not %s");
    case REPLY:
        return put_string(TRELLIS_REPLY, value, "the result's reply must be a string, not %s");
    case HEADERS:
        return put_headers(value);
    case DATA:
        return put_data(value);
    case TEXT:
        return put_string(TRELLIS_PAYLOAD, value, "the result's text must be a string, not %s");
    default:
        return put_json(value);
    }
}

static bool read_member(JSValueConst object, JSAtom name, JSValue *values) {
    for (int member = 0; member < MEMBERS; member++) {
        if (name != member_atoms[member])
            continue;
        values[member] = JS_GetProperty(js, object, name);
        if (JS_IsUndefined(values[member]))
            values[member] = JS_ThrowTypeError(js, "the result's %s is undefined", member_names[member]);
        return !JS_IsException(values[member]);
    }
    const char *text = JS_AtomToCString(js, name);
    JS_ThrowTypeError(js, "the result has the unknown member \"%.60s\"; it may have subject, reply, headers, and one "
                          "of json, text and data", text);
    JS_FreeCString(js, text);
    return false;
}

/* Adds the members that an instance of a class inherits, or that a proxy does not list. */
static bool read_inherited(JSValueConst object, JSValue *values) {
    if (JS_GetClassID(object) == message_class)
        return is_readable(object);
    JSValue prototype = JS_GetPrototype(js, object), plain = JS_GetClassProto(js, PLAIN_CLASS);
    bool is_plain = prototype == plain && !JS_IsProxy(object);
    bool read = !JS_IsException(prototype);
    JS_FreeValue(js, prototype);
    JS_FreeValue(js, plain);
    for (int member = 0; member < MEMBERS && read && !is_plain; member++) {
        int found = JS_IsUndefined(values[member]) ? JS_HasProperty(js, object, member_atoms[member]) : 0;
        read = found == 0 || (found > 0 && read_member(object, member_atoms[member], values));
    }
    return read;
}

/* Stores the own properties of an object in values, by member. */
static bool read_members(JSValueConst object, JSValue *values) {
    JSPropertyEnum *names;
    uint32_t count;
    if (JS_GetOwnPropertyNames(js, &names, &count, object, JS_GPN_STRING_MASK) < 0)
        return false;
    bool read = true;
    for (uint32_t i = 0; i < count && read; i++)
        read = read_member(object, names[i].atom, values);
    JS_FreePropertyEnum(js, names, count);
    return read;
}

/* Leaves at most one payload. In {...msg, json}, the data that came from the message gives way. */
static bool choose_payload(JSValue *values) {
    int others = !JS_IsUndefined(values[TEXT]) + !JS_IsUndefined(values[JSON]);
    if (others > 0 && JS_IsStrictEqual(js, values[DATA], current.data)) {
        JS_FreeValue(js, values[DATA]);
        values[DATA] = JS_UNDEFINED;
    }
    if (others + !JS_IsUndefined(values[DATA]) <= 1)
        return true;
    JS_ThrowTypeError(js, "the result has more than one of json, text and data");
    return false;
}

/* A new payload may be made of the decoded one in any encoding, so looking for U+FFFD in it is not enough. */
static bool check_payload(int member, JSValueConst value) {
    if (!lossy.payload || member < DATA || JS_IsStrictEqual(js, value, current.data))
        return true;
    JS_ThrowTypeError(js, "the payload is not valid UTF-8, and text() or json() has lost some of its bytes; "
                          "read msg.data to make a new payload");
    return false;
}

/* Sets *new_payload if the object has a payload other than the message's. */
static bool put_replacement(JSValueConst object, bool *new_payload) {
    if (JS_GetClassID(object) != PLAIN_CLASS && JS_GetClassID(object) != message_class && !JS_IsProxy(object))
        return refuse_type("a script returns undefined, null, an object or an array of objects, not %s", object);
    JSValue values[MEMBERS];
    for (int member = 0; member < MEMBERS; member++)
        values[member] = JS_UNDEFINED;
    bool written = read_members(object, values) && read_inherited(object, values) && choose_payload(values);
    *new_payload |= !JS_IsUndefined(values[TEXT]) || !JS_IsUndefined(values[JSON]) ||
                    (!JS_IsUndefined(values[DATA]) && (parsed.count == 0 || !is_original(DATA, values[DATA])));
    trellis_replace();
    uint32_t given = 0;
    for (int member = 0; member < MEMBERS; member++) {
        if (JS_IsUndefined(values[member]))
            continue;
        written = written && put_member(member, values[member]) && check_payload(member, values[member]);
        given |= 1 << member;
        JS_FreeValue(js, values[member]);
    }
    return written && check_omitted(given);
}

static bool put_unchanged(void) {
    trellis_keep();
    return check_omitted(0) && check_parsed();
}

static bool put_replacements(JSValueConst array) {
    int64_t count;
    if (JS_GetLength(js, array, &count) < 0)
        return false;
    if (count > MAX_EXPANSION) {
        JS_ThrowRangeError(js, "the result has %lld messages, the limit is %d", count, MAX_EXPANSION);
        return false;
    }
    if (count == 0)
        trellis_drop();
    bool written = true, new_payload = false; /* a part may be the original beside a changed copy */
    for (uint32_t i = 0; i < count && written; i++) {
        JSValue element = JS_GetPropertyUint32(js, array, i);
        written = !JS_IsException(element) && put_replacement(element, &new_payload);
        JS_FreeValue(js, element);
    }
    return written && (count == 0 || new_payload || check_parsed());
}

static bool put_single(JSValueConst object) {
    bool new_payload = false;
    return put_replacement(object, &new_payload) && (new_payload || check_parsed());
}

static void put_rejection(void) {
    trellis_bytes reason = text_of(current.rejection);
    trellis_reject("");
    trellis_put(reason.at, reason.size);
    free_text(reason);
}

/* Records the result for the current message. After an exception or has_read_marker it has recorded nothing. */
static bool put_result(JSValueConst value) {
    uint32_t used = trellis_state.answer.used, count = trellis_state.count;
    bool written = true;
    if (!JS_IsUndefined(current.rejection))
        put_rejection();
    else if (JS_IsUndefined(value))
        written = put_unchanged();
    else if (JS_IsNull(value))
        trellis_drop();
    else
        written = JS_IsArray(value) ? put_replacements(value) : put_single(value);
    if (!written || has_read_marker()) { /* a getter or toJSON can read it this late */
        trellis_state.answer.used = used;
        trellis_state.count = count;
    }
    return written;
}

#endif
