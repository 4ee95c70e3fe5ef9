/* Runs the asynchronous part of a call. As in Node.js, a rejection that nothing handles is an error. */
#ifndef PROMISES_H
#define PROMISES_H

#include "values.h"

/* The rejected promises of this call that have no handler. */
static struct {
    JSValue *at;
    uint32_t count, capacity;
} unhandled;

static void add_unhandled(JSValueConst promise) {
    if (unhandled.count == unhandled.capacity) {
        unhandled.capacity = 2 * unhandled.capacity + 8;
        unhandled.at = checked(realloc(unhandled.at, unhandled.capacity * sizeof(JSValue)));
    }
    unhandled.at[unhandled.count] = JS_DupValue(js, promise);
    unhandled.count++;
}

static void remove_unhandled(JSValueConst promise) {
    for (uint32_t i = 0; i < unhandled.count; i++) {
        if (unhandled.at[i] != promise)
            continue;
        unhandled.count--;
        unhandled.at[i] = unhandled.at[unhandled.count];
        JS_FreeValue(js, promise);
        return;
    }
}

static void track_rejection(JSContext *js, JSValueConst promise, JSValueConst reason, bool handled, void *opaque) {
    if (handled)
        remove_unhandled(promise);
    else
        add_unhandled(promise);
}

/* Stores an error in *first, or frees it if there is one already. */
static void keep_first(JSValue *first, JSValue error) {
    if (JS_IsUninitialized(*first))
        *first = error;
    else
        JS_FreeValue(js, error);
}

/* Returns the value of a promise, or stores its error. It frees the promise. */
static JSValue unwrap(JSValue promise, JSValue *thrown) {
    JSPromiseStateEnum state = JS_PromiseState(js, promise);
    JSValue result = JS_PromiseResult(js, promise);
    JS_FreeValue(js, promise);
    if (state == JS_PROMISE_FULFILLED)
        return result;
    if (state == JS_PROMISE_PENDING)
        result = JS_NewTypeError(js, "the script waits for a promise that nothing can settle");
    keep_first(thrown, result);
    return JS_UNDEFINED;
}

/* Runs the queued jobs, and returns the value that a promise settles with. Any other value is returned as it is. */
static JSValue settle(JSValue value) {
    JSValue thrown = JS_IsException(value) ? JS_GetException(js) : JS_UNINITIALIZED;
    while (JS_IsJobPending(JS_GetRuntime(js))) {
        JSContext *of_job;
        int status = JS_ExecutePendingJob(JS_GetRuntime(js), &of_job);
        if (status < 0)
            keep_first(&thrown, JS_GetException(js));
    }
    if (JS_IsPromise(value))
        value = unwrap(value, &thrown);
    for (uint32_t i = 0; i < unhandled.count; i++)
        unwrap(unhandled.at[i], &thrown);
    unhandled.count = 0;
    if (JS_IsUninitialized(thrown))
        return value;
    JS_FreeValue(js, value);
    return JS_Throw(js, thrown);
}

#endif
