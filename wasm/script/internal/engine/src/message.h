/* The first argument of a script: a message whose parts become JavaScript values when they are read. */
#ifndef MESSAGE_H
#define MESSAGE_H

#include "json.h"
#include "literal.h"
#include "marker.h"
#include "parsed.h"
#include "text.h"

/* The members of a message and of a result. The last three are the ways to give a payload. */
enum { SUBJECT, REPLY, HEADERS, DATA, TEXT, JSON, MEMBERS };
static const char *const member_names[MEMBERS] = {"subject", "reply", "headers", "data", "text", "json"};
static JSAtom member_atoms[MEMBERS];

static JSClassID message_class;

/* The message that the script is called for. parts is NULL between calls. */
static struct {
    const trellis_message_t *parts;
    JSValue object;
    JSValue data;      /* the array that msg.data returned, or undefined */
    JSValue rejection; /* the reason given to ctx.reject, or undefined */
    bool read_payload; /* before any rejection */
    bool read_other;   /* anything else that a publisher can influence */
} current;

static trellis_bytes read_payload(void) {
    current.read_payload |= JS_IsUndefined(current.rejection);
    return current.parts->payload;
}

/* Reports whether the result rests on the payload of a marker, or on any part of a probe. */
static bool has_read_marker(void) {
    return has_marker_reply(current.parts) && (current.read_payload || (current.read_other && is_probe(current.parts)));
}

/* Reports whether a method may read the current message, and throws if not. A method that was taken off its message,
   as in ({json}) => json(), reads the current one. */
static bool is_readable(JSValueConst self) {
    if (current.parts && (JS_VALUE_GET_PTR(self) == JS_VALUE_GET_PTR(current.object) || JS_IsUndefined(self)))
        return true;
    JS_ThrowTypeError(js, "a message can be read only during the call that received it");
    return false;
}

/* Assigning makes a member an own property, which counts as a change if the script returns the message. */
static JSValue set_member(JSContext *js, JSValueConst self, JSValueConst value, int member) {
    int defined = JS_DefinePropertyValue(js, self, member_atoms[member], JS_DupValue(js, value), JS_PROP_C_W_E);
    return defined < 0 ? JS_EXCEPTION : JS_UNDEFINED;
}

/* Headers and data can be modified in place, so reading them makes them own properties too. */
static JSValue keep_member(JSValueConst self, JSValue value, int member) {
    if (JS_IsException(value) || !JS_IsException(set_member(js, self, value, member)))
        return value;
    JS_FreeValue(js, value);
    return JS_EXCEPTION;
}

static JSValue get_member(JSContext *js, JSValueConst self, int member) {
    if (!is_readable(self))
        return JS_EXCEPTION;
    current.read_other = true;
    switch (member) {
    case SUBJECT:
        return new_string(current.parts->subject);
    case REPLY:
        return is_marker(current.parts) ? JS_NewString(js, "") : new_string(current.parts->reply);
    case HEADERS: {
        JSValue block = new_string(current.parts->header);
        return keep_member(self, call_prelude("parseHeaders", 1, &block), member);
    }
    default:
        if (JS_IsUndefined(current.data))
            current.data = new_array(read_payload());
        return keep_member(self, JS_DupValue(js, current.data), member);
    }
}

static JSValue message_text(JSContext *js, JSValueConst self, int count, JSValueConst *arguments) {
    if (!is_readable(self))
        return JS_EXCEPTION;
    return decode_with(string_of_utf8, read_payload(), &lossy.payload);
}

static JSValue message_json(JSContext *js, JSValueConst self, int count, JSValueConst *arguments) {
    if (!is_readable(self))
        return JS_EXCEPTION;
    if (is_probe(current.parts)) {
        JSValue value = json_parse(js, current.parts->payload.at, current.parts->payload.size);
        return JS_IsException(value) ? value : call_prelude("watched", 1, &value);
    }
    trellis_bytes payload = read_payload();
    make_room_for_parsed(payload.size);
    JSValue value = decode_with(json_parse, payload, &lossy.payload);
    remember_parsed(value, payload.size);
    return value;
}

static const JSCFunctionListEntry message_members[] = {
    JS_CGETSET_MAGIC_DEF("subject", get_member, set_member, SUBJECT),
    JS_CGETSET_MAGIC_DEF("reply", get_member, set_member, REPLY),
    JS_CGETSET_MAGIC_DEF("headers", get_member, set_member, HEADERS),
    JS_CGETSET_MAGIC_DEF("data", get_member, set_member, DATA),
    JS_CFUNC_DEF("text", 0, message_text),
    JS_CFUNC_DEF("json", 0, message_json),
};

/* Registers the class of messages, and returns its prototype. */
static JSValue define_messages(void) {
    for (int member = 0; member < MEMBERS; member++)
        member_atoms[member] = JS_NewAtom(js, member_names[member]);
    JS_NewClassID(JS_GetRuntime(js), &message_class);
    JS_NewClass(JS_GetRuntime(js), message_class, &(JSClassDef){.class_name = "Message"});
    JSValue prototype = JS_NewObject(js);
    JS_SetPropertyFunctionList(js, prototype, message_members, COUNT_OF(message_members));
    JS_SetClassProto(js, message_class, JS_DupValue(js, prototype));
    return prototype;
}

static void begin_message(const trellis_message_t *parts) {
    current.parts = parts;
    current.object = JS_NewObjectClass(js, message_class);
    current.data = JS_UNDEFINED;
    current.rejection = JS_UNDEFINED;
    current.read_payload = false;
    current.read_other = false;
}

static void end_message(void) {
    JS_FreeValue(js, current.object);
    JS_FreeValue(js, current.data);
    forget_parsed();
    JS_FreeValue(js, current.rejection);
    current.parts = NULL;
    lossy.payload = false;
    lossy.other = false;
    literals_end_call();
}

#endif
