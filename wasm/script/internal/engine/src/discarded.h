/* Refuses a result that discards what the script has changed in its message, as a mask with a forgotten return does.
   The functions named check return false after an exception. */
#ifndef DISCARDED_H
#define DISCARDED_H

#include "message.h"

static bool same_bytes(trellis_bytes a, trellis_bytes b) { return a.size == b.size && !memcmp(a.at, b.at, a.size); }

static bool has_own(int member) { return JS_GetOwnProperty(js, NULL, current.object, member_atoms[member]) > 0; }

static bool is_original(int member, JSValueConst value) {
    if (member > DATA)
        return false;
    if (member == DATA)
        return value == current.data && same_bytes(bytes_of(value), current.parts->payload);
    if (member == HEADERS) {
        JSValue arguments[] = {JS_DupValue(js, value), new_string(current.parts->header)};
        return call_prelude("sameHeaders", COUNT_OF(arguments), arguments) == JS_TRUE;
    }
    JSValue original = get_member(js, current.object, member);
    bool same = JS_IsStrictEqual(js, value, original);
    JS_FreeValue(js, original);
    return same;
}

/* Checks the parts that a result leaves out. given has a bit for each member of the result. */
static bool check_omitted(uint32_t given) {
    for (int member = 0; member < (given >> DATA ? DATA : MEMBERS); member++) {
        if (given & 1 << member || !has_own(member))
            continue;
        JSValue value = JS_GetProperty(js, current.object, member_atoms[member]);
        bool unchanged = !JS_IsException(value) && is_original(member, value);
        JS_FreeValue(js, value);
        if (!unchanged) {
            JS_ThrowTypeError(js, "the script has changed msg.%s, but does not return it", member_names[member]);
            return false;
        }
    }
    return true;
}

static JSValue json_string(JSValueConst value) {
    uint32_t size;
    const uint8_t *text = json_write(js, value, json_replacer, &size);
    return text ? string_of_utf8(js, text, size) : JS_EXCEPTION;
}

static bool equals_payload(JSValueConst value) {
    JSValue after = json_string(value);
    JSValue original = decode_with(json_parse, current.parts->payload, &lossy.payload);
    JSValue before = json_string(original);
    bool equal = JS_IsString(after) && JS_IsStrictEqual(js, before, after);
    JS_FreeValue(js, original);
    JS_FreeValue(js, before);
    JS_FreeValue(js, after);
    return equal;
}

/* Checks the values of msg.json() if a result passes on only the original payload. */
static bool check_parsed(void) {
    if (matches_snapshot())
        return true;
    parsed.wants_snapshot = true;
    bool unchanged = true;
    for (uint32_t i = 0; i < parsed.count && unchanged; i++) {
        JSValue value = JS_DupValue(js, parsed.values[i]); /* a getter in it can call json() */
        unchanged = equals_payload(value);
        JS_FreeValue(js, value);
    }
    if (!unchanged)
        JS_ThrowTypeError(js, "the script has changed the value of msg.json(), which is a copy; return { json: value } "
                              "to apply the change, or { text: msg.text() } to discard it");
    return unchanged;
}

#endif
