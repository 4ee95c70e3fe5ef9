/* The natives and the verdict of a script that authenticates. login.js checks all values.

   The host resets the memory after each login, so nothing here is freed. */
#ifndef LOGIN_H
#define LOGIN_H

#include "native.h"

/* Returns the bytes of a string or a Uint8Array, or {0, 0} after an exception. */
static trellis_bytes content_of(JSValueConst value) {
    if (!JS_IsString(value))
        return bytes_of(value);
    trellis_bytes text = text_of(value);
    if (text.at && check_output(text))
        return text;
    free_text(text);
    return (trellis_bytes){0, 0};
}

/* Frees the result of content_of. Transforms compute digests too, and their memory is not reset after a call. */
static void free_content(JSValueConst value, trellis_bytes content) {
    if (JS_IsString(value))
        free_text(content);
}

/* Calls a host function of the kit's trellis_compute. Returns its digest in hexadecimal, or whether it has a match. */
NATIVE(compute) {
    uint32_t call = integer_of(arguments[0]);
    trellis_bytes key = content_of(arguments[1]), data = content_of(arguments[2]);
    bool valid = key.at && data.at;
    trellis_result r = valid ? trellis_compute(call, key, data) : (trellis_result){0};
    free_content(arguments[1], key);
    free_content(arguments[2], data);
    if (!valid)
        return JS_EXCEPTION;
    if (r.error.at)
        return throw_failure(r.error);
    if (call == TRELLIS_CALL_VERIFY_PASSWORD)
        return JS_NewBool(js, r.found);
    char text[64];
    for (uint32_t i = 0; i < sizeof text; i++)
        text[i] = "0123456789abcdef"[r.data.at[i / 2] >> (i % 2 ? 0 : 4) & 15];
    return JS_NewStringLen(js, text, sizeof text);
}

NATIVE(announce) {
    trellis_result r = trellis_announce(text_of(arguments[0]), text_of(arguments[1]));
    return r.error.at ? throw_failure(r.error) : JS_UNDEFINED;
}

/* Reports whether a string has only whole characters, and no control character. */
NATIVE(is_printable) {
    trellis_bytes text = text_of(arguments[0]);
    for (uint32_t i = 0; i < text.size; i++) {
        uint8_t c = text.at[i];
        if (c < 0x20 || c == 0x7f || (c == 0xc2 && text.at[i + 1] < 0xa0))
            return JS_FALSE;
    }
    return JS_NewBool(js, text.at && is_utf8(text));
}

static const JSCFunctionListEntry login_functions[] = {
    JS_CFUNC_DEF("isPrintable", 1, native_is_printable),
    JS_CFUNC_DEF("compute", 3, native_compute),
    JS_CFUNC_DEF("announce", 2, native_announce),
};

/* Takes the memory that a usual login needs. An instance whose memory grows during a login cannot be reset. */
static void reserve_login_memory(void) {
    enum { HEAP = 96 << 10, REQUESTS = 8 << 10, RESPONSES = 16 << 10 };
    trellis_service.request = (trellis_region){checked(malloc(REQUESTS)), REQUESTS, 0};
    trellis_service.response = (trellis_region){checked(malloc(RESPONSES)), RESPONSES, 0};
    void *volatile spare = malloc(HEAP);
    free(spare);
    /* A top level that ends just below the threshold would make every login collect garbage. */
    JS_SetGCThreshold(JS_GetRuntime(js), JS_GetGCThreshold(JS_GetRuntime(js)) + HEAP);
}

/* Returns the first argument of the script. */
static JSValue begin_login(trellis_bytes attempt) {
    static const uint32_t fields[] = {
        TRELLIS_ATTEMPT_USER, TRELLIS_ATTEMPT_PASSWORD, TRELLIS_ATTEMPT_TOKEN,
        TRELLIS_ATTEMPT_NAME, TRELLIS_ATTEMPT_REMOTE,   TRELLIS_ATTEMPT_TYPE,
        TRELLIS_ATTEMPT_NONCE, /* further members as JSON, or empty */
    };
    JSValue texts[COUNT_OF(fields)];
    for (uint32_t i = 0; i < COUNT_OF(fields); i++)
        texts[i] = new_string(trellis_field(attempt, fields[i]));
    random_left = 0; /* every login would draw what the top level has left */
    return call_prelude("beginLogin", COUNT_OF(texts), texts);
}

/* The members of the array that verdictOf returns. */
enum {
    LOGIN_REJECTION, LOGIN_USER, LOGIN_ACCOUNT, LOGIN_PUBLISH, LOGIN_SUBSCRIBE, LOGIN_RESPONSES, LOGIN_EXPIRES,
    LOGIN_DISPLAY_NAME, LOGIN_TAGS, LOGIN_MAX_PAYLOAD, LOGIN_MAX_SUBSCRIPTIONS, LOGIN_RIGHTS, LOGIN_MEMBERS
};

/* Writes a list of strings, and returns its length, or -1 if it is undefined. */
static int64_t put_texts(uint32_t number, JSValueConst list) {
    int64_t length = -1;
    if (!JS_IsUndefined(list))
        JS_GetLength(js, list, &length);
    for (uint32_t i = 0; i < length; i++)
        trellis_text(number, text_of(JS_GetPropertyUint32(js, list, i)));
    return length;
}

/* Writes the lists of a permission, in the order of permissionLists, unless it is undefined. */
static void put_subjects(uint32_t number, JSValueConst lists) {
    if (JS_IsUndefined(lists))
        return;
    uint32_t subjects = trellis_begin(number);
    int64_t allowed = put_texts(1, JS_GetPropertyUint32(js, lists, 0));
    put_texts(2, JS_GetPropertyUint32(js, lists, 1));
    if (allowed == 0)
        trellis_number(3, 1);
    put_texts(4, JS_GetPropertyUint32(js, lists, 2));
    put_texts(5, JS_GetPropertyUint32(js, lists, 3));
    put_texts(6, JS_GetPropertyUint32(js, lists, 4));
    trellis_end(subjects);
}

/* Writes a pair of a count and nanoseconds, unless it is undefined. */
static void put_responses(JSValueConst pair) {
    if (JS_IsUndefined(pair))
        return;
    uint32_t responses = trellis_begin(3);
    trellis_number(1, integer_of(JS_GetPropertyUint32(js, pair, 0)));
    trellis_number(2, integer_of(JS_GetPropertyUint32(js, pair, 1)));
    trellis_end(responses);
}

/* Writes a list with the kind, name and access of each right, unless it is undefined. */
static void put_rights(JSValueConst texts) {
    int64_t length = 0;
    if (!JS_IsUndefined(texts))
        JS_GetLength(js, texts, &length);
    for (uint32_t i = 0; i < length; i += 3) {
        uint32_t right = trellis_begin(4);
        for (uint32_t field = 0; field < 3; field++)
            trellis_text(field + 1, text_of(JS_GetPropertyUint32(js, texts, i + field)));
        trellis_end(right);
    }
}

static void put_identity(const JSValue *members) {
    trellis_bytes user = text_of(members[LOGIN_USER]);
    uint32_t identity = trellis_begin(2);
    trellis_text(1, user);
    if (!JS_IsUndefined(members[LOGIN_DISPLAY_NAME]))
        trellis_text(2, text_of(members[LOGIN_DISPLAY_NAME]));
    trellis_number(3, 1); /* monitoring shows this user, also for a token */
    trellis_text(4, text_of(members[LOGIN_ACCOUNT]));
    if (!JS_IsUndefined(members[LOGIN_PUBLISH]) || !JS_IsUndefined(members[LOGIN_SUBSCRIBE])) {
        uint32_t permissions = trellis_begin(5);
        put_subjects(1, members[LOGIN_PUBLISH]);
        put_subjects(2, members[LOGIN_SUBSCRIBE]);
        put_responses(members[LOGIN_RESPONSES]);
        put_rights(members[LOGIN_RIGHTS]);
        trellis_end(permissions);
    }
    if (!JS_IsUndefined(members[LOGIN_MAX_PAYLOAD]))
        trellis_number(6, integer_of(members[LOGIN_MAX_PAYLOAD]));
    if (!JS_IsUndefined(members[LOGIN_MAX_SUBSCRIPTIONS]))
        trellis_number(7, integer_of(members[LOGIN_MAX_SUBSCRIPTIONS]));
    if (!JS_IsUndefined(members[LOGIN_EXPIRES]))
        trellis_number(8, integer_of(members[LOGIN_EXPIRES]) * 1000000);
    put_texts(9, members[LOGIN_TAGS]);
    trellis_text(13, user);
    trellis_end(identity);
}

/* Writes a result of verdictOf. */
static void put_verdict(JSValueConst result) {
    if (JS_IsUndefined(result))
        return;
    JSValue members[LOGIN_MEMBERS];
    for (uint32_t i = 0; i < LOGIN_MEMBERS; i++)
        members[i] = JS_GetPropertyUint32(js, result, i);
    uint32_t verdict = trellis_begin(TRELLIS_VERDICT);
    if (JS_IsUndefined(members[LOGIN_REJECTION])) {
        trellis_number(1, 1);
        put_identity(members);
    } else {
        trellis_number(1, 2);
        trellis_text(4, text_of(members[LOGIN_REJECTION]));
    }
    trellis_end(verdict);
}

/* Returns the first argument of the export authorize. The host sends the whole request as JSON in one field. */
static JSValue begin_request(trellis_bytes request) {
    JSValue text = new_string(trellis_field(request, TRELLIS_REQUEST_SUBJECT));
    random_left = 0;
    return call_prelude("beginRequest", 1, &text);
}

/* Writes a result of decisionOf. */
static void put_decision(JSValueConst result) {
    if (JS_IsString(result))
        trellis_decide(0, JS_ToCString(js, result));
    else if (!JS_IsUndefined(result))
        trellis_decide(JS_ToBool(js, result) == 1, "");
}

#endif
