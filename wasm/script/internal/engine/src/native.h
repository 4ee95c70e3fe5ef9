/* The functions on which prelude.js builds the second argument of a script. Only the prelude can call them. It checks
   grants and passes the right types: a string for each name, and a Uint8Array for each value. */
#ifndef NATIVE_H
#define NATIVE_H

#include "message.h"

TRELLIS_IMPORT("log") void host_log(int32_t level, const uint8_t *text, uint32_t size);
TRELLIS_IMPORT("random") void host_random(const uint8_t *into, uint32_t size);
TRELLIS_IMPORT("count") int32_t host_count(const uint8_t *name, uint32_t size, int64_t n);
TRELLIS_IMPORT("state_get") int32_t host_state_get(const uint8_t *key, uint32_t size, uint8_t *into, uint32_t room);
TRELLIS_IMPORT("state_put") int32_t host_state_put(const uint8_t *key, uint32_t size, const uint8_t *from, uint32_t n);

#define NATIVE(name) static JSValue native_##name(JSContext *js, JSValueConst self, int count, JSValueConst *arguments)

static int64_t integer_of(JSValueConst number) {
    int64_t n = 0;
    JS_ToInt64(js, &n, number);
    return n;
}

static JSValue throw_outside_call(void) {
    return JS_ThrowTypeError(js, "ctx can be used only during the call that received it");
}

static JSValue throw_failure(trellis_bytes reason) {
    return JS_ThrowPlainError(js, "%.*s", (int)reason.size, reason.at);
}

NATIVE(reject) {
    if (!current.parts)
        return throw_outside_call();
    JSValue reason = JS_ToString(js, arguments[0]);
    if (JS_IsException(reason))
        return reason;
    JS_FreeValue(js, current.rejection);
    current.rejection = reason;
    return JS_UNDEFINED;
}

/* Returns the hook's number, the account, the connection type and the subscriber, by index. */
NATIVE(batch) {
    current.read_other = true;
    if (!current.parts)
        return throw_outside_call();
    trellis_message_t context;
    trellis_parts(trellis_state.question.at + TRELLIS_HEADER, &context);
    const trellis_bytes texts[] = {context.subject, context.reply, context.header};
    int64_t index = integer_of(arguments[0]);
    return index == 0 ? JS_NewInt32(js, current_hook()) : new_string(texts[index - 1]);
}

NATIVE(publisher) {
    current.read_other = true;
    if (!current.parts)
        return throw_outside_call();
    trellis_publisher_t p;
    trellis_publisher(&p);
    JSValue tags = JS_NewArray(js);
    uint32_t index = 0;
    for (trellis_bytes tag = trellis_next_tag(&p); tag.at; tag = trellis_next_tag(&p))
        JS_SetPropertyUint32(js, tags, index++, new_string(tag));
    const char *names[] = {"user", "account", "tags", "address", "client_id"};
    const JSValue values[] = {
        new_string(p.user), new_string(p.account), tags, new_string(p.address), new_string(p.client_id),
    };
    return JS_NewObjectFromStr(js, COUNT_OF(names), names, values);
}

/* Notes that the result rests on a service. A call without its grant fails for every message, like a throw. */
static void note_service(trellis_bytes error) {
    static const char denied[] = "not granted", grant[] = " grants.";
    bool lacks_grant = error.at && memmem(error.at, error.size, denied, strlen(denied)) &&
                       memmem(error.at, error.size, grant, strlen(grant));
    if (!lacks_grant)
        current.read_other = true;
}

NATIVE(lookup) {
    trellis_bytes bucket = text_of(arguments[0]), key = text_of(arguments[1]);
    trellis_result r = trellis_lookup(bucket, key);
    note_service(r.error);
    free_text(bucket);
    free_text(key);
    if (r.error.at)
        return throw_failure(r.error);
    return r.found ? new_array(r.data) : JS_UNDEFINED;
}

NATIVE(increment) {
    trellis_bytes key = text_of(arguments[0]);
    trellis_result r = trellis_increment(key, integer_of(arguments[1]), integer_of(arguments[2]));
    note_service(r.error);
    free_text(key);
    return r.error.at ? throw_failure(r.error) : JS_NewInt64(js, r.count);
}

NATIVE(ask) {
    trellis_bytes body = bytes_of(arguments[1]);
    if (!body.at)
        return JS_EXCEPTION;
    trellis_bytes subject = text_of(arguments[0]);
    trellis_result r = trellis_ask(subject, body);
    note_service(r.error);
    free_text(subject);
    return r.error.at ? throw_failure(r.error) : new_array(r.data);
}

/* The index of the current message in the frame. */
static uint32_t message_index;

/* Adds a publication to the answer. The arguments are its subject, header block, payload, QoS and retain flag. */
NATIVE(publish) {
    enum { PUBLICATION = 254 };
    current.read_other = true;
    if (!current.parts)
        return throw_outside_call();
    trellis_bytes payload = bytes_of(arguments[2]);
    if (!payload.at)
        return JS_EXCEPTION;
    trellis_bytes subject = text_of(arguments[0]), header = text_of(arguments[1]);
    trellis_item(PUBLICATION | integer_of(arguments[3]) << 8 | JS_ToBool(js, arguments[4]) << 16);
    trellis_store(trellis_state.answer.at + trellis_state.item + 4, message_index);
    const trellis_bytes parts[] = {subject, {0, 0}, header, payload};
    for (uint32_t part = 0; part < COUNT_OF(parts); part++) {
        trellis_state.length = trellis_state.item + 8 + 4 * part;
        trellis_put(parts[part].at, parts[part].size);
    }
    free_text(subject);
    free_text(header);
    return JS_UNDEFINED;
}

NATIVE(state_get) {
    current.read_other = true;
    static trellis_region value;
    trellis_bytes key = text_of(arguments[0]);
    int32_t size = host_state_get(key.at, key.size, value.at, value.size);
    while (size > (int32_t)value.size) { /* another instance may enlarge the value meanwhile */
        trellis_grow(&value, size);
        size = host_state_get(key.at, key.size, value.at, value.size);
    }
    free_text(key);
    return size < 0 ? JS_UNDEFINED : new_array((trellis_bytes){value.at, size});
}

NATIVE(state_put) {
    current.read_other = true;
    trellis_bytes value = bytes_of(arguments[1]);
    if (!value.at)
        return JS_EXCEPTION;
    trellis_bytes key = text_of(arguments[0]);
    bool stored = host_state_put(key.at, key.size, value.at, value.size);
    free_text(key);
    return JS_NewBool(js, stored);
}

NATIVE(count) {
    current.read_other = true;
    trellis_bytes name = text_of(arguments[0]);
    bool counted = host_count(name.at, name.size, integer_of(arguments[1]));
    free_text(name);
    return JS_NewBool(js, counted);
}

NATIVE(log) {
    trellis_bytes line = text_of(arguments[1]);
    host_log(integer_of(arguments[0]), line.at, line.size);
    free_text(line);
    return JS_UNDEFINED;
}

/* Returns the payload of a message for the log, which does not count as reading it. */
NATIVE(peek) { return is_readable(arguments[0]) ? new_array(current.parts->payload) : JS_EXCEPTION; }

/* Notes that the script has looked into the JSON value of a probe. */
NATIVE(looked) {
    current.read_payload = true;
    return JS_UNDEFINED;
}

NATIVE(random) {
    trellis_bytes into = bytes_of(arguments[0]);
    if (!into.at)
        return JS_EXCEPTION;
    host_random(into.at, into.size);
    return JS_UNDEFINED;
}

/* Random numbers are fetched in blocks, because a call of the host costs far more than one number. */
static uint32_t random_left;

NATIVE(random_number) {
    static uint64_t block[32];
    if (random_left == 0) {
        host_random((uint8_t *)block, sizeof block);
        random_left = COUNT_OF(block);
    }
    random_left--;
    return JS_NewFloat64(js, (double)(block[random_left] >> 11) * 0x1p-53);
}

NATIVE(encode) {
    trellis_bytes text = text_of(arguments[0]);
    JSValue array = text.at && check_output(text) ? new_array(text) : JS_EXCEPTION;
    free_text(text);
    return array;
}

/* Invalid UTF-8 throws if the second argument is true, and otherwise becomes U+FFFD. The third says that the script
   gets the text, which may be a part of the message once it has read msg.data. */
NATIVE(decode) {
    trellis_bytes bytes = bytes_of(arguments[0]);
    if (!bytes.at)
        return JS_EXCEPTION;
    bool replaced = false;
    JSValue string = decode_with(string_of_utf8, bytes, &replaced);
    if (!replaced || !JS_ToBool(js, arguments[1])) {
        lossy.other |= replaced && JS_ToBool(js, arguments[2]) && current.parts && !JS_IsUndefined(current.data);
        return string;
    }
    JS_FreeValue(js, string);
    return JS_ThrowTypeError(js, "the data is not valid UTF-8");
}

static const JSCFunctionListEntry native_functions[] = {
    JS_CFUNC_DEF("reject", 1, native_reject),
    JS_CFUNC_DEF("batch", 1, native_batch),
    JS_CFUNC_DEF("publisher", 0, native_publisher),
    JS_CFUNC_DEF("lookup", 2, native_lookup),
    JS_CFUNC_DEF("increment", 3, native_increment),
    JS_CFUNC_DEF("ask", 2, native_ask),
    JS_CFUNC_DEF("publish", 5, native_publish),
    JS_CFUNC_DEF("stateGet", 1, native_state_get),
    JS_CFUNC_DEF("statePut", 2, native_state_put),
    JS_CFUNC_DEF("count", 2, native_count),
    JS_CFUNC_DEF("log", 2, native_log),
    JS_CFUNC_DEF("peek", 1, native_peek),
    JS_CFUNC_DEF("looked", 0, native_looked),
    JS_CFUNC_DEF("random", 1, native_random),
    JS_CFUNC_DEF("randomNumber", 0, native_random_number),
    JS_CFUNC_DEF("encode", 1, native_encode),
    JS_CFUNC_DEF("decode", 3, native_decode),
};

#endif
