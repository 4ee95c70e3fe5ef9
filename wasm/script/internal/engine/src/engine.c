/* A guest that runs one script in QuickJS. doc.go describes its settings and failures. The guest kit is a header
   with static state, so the parts that use it are headers too. */
#include <malloc.h>
#include <stdlib.h>

#include "login.h"
#include "native.h"
#include "promises.h"
#include "result.h"

/* The module carries the licences of the libraries that it contains. */
__asm__(".section .custom_section.licenses,\"\",@\n"
        ".incbin \"licenses/quickjs-ng/LICENSE\"\n"
        ".incbin \"licenses/wasi-libc/LICENSE\"\n"
        ".text\n");

/* The script's default export, and its second argument. */
static JSValue handler, context;
/* The export authorize of a script in the chain of authenticators. */
static JSValue authorizer;

static void *engine_calloc(void *opaque, size_t count, size_t size) { return checked(calloc(count, size)); }

static void *engine_malloc(void *opaque, size_t size) { return checked(malloc(size)); }

static void engine_free(void *opaque, void *allocated) { free(allocated); }

static void *engine_realloc(void *opaque, void *allocated, size_t size) {
    return size == 0 ? realloc(allocated, size) : checked(realloc(allocated, size));
}

static size_t engine_usable_size(const void *allocated) { return malloc_usable_size((void *)allocated); }

/* At its first call, malloc takes all memory that the module has. That must precede the kit's first memory.grow. */
__attribute__((constructor)) static void start_quickjs(void) {
    static const JSMallocFunctions allocator = {
        engine_calloc, engine_malloc, engine_free, engine_realloc, engine_usable_size,
    };
    enum { UNCHECKED_STACK = 64 << 10 }; /* for the C functions that run between two checks */
    JSRuntime *runtime = checked(JS_NewRuntime2(&allocator, NULL));
    JS_SetMaxStackSize(runtime, STACK_SIZE - UNCHECKED_STACK);
    JS_SetHostPromiseRejectionTracker(runtime, track_rejection, NULL);
    js = checked(JS_NewContext(runtime));
}

/* Returns and clears the stack of the last throw, which QuickJS keeps also for values that are not errors. */
static JSValue take_backtrace(void) {
    enum { ERROR_BACKTRACE = 2 };
    JSValue stack;
    js_std_cmd(ERROR_BACKTRACE, js, &stack);
    return stack;
}

/* Takes the pending exception, and returns its report for free_text. */
static trellis_bytes take_report(void) {
    JSValue report = JS_GetException(js);
    if (JS_IsObject(prelude))
        report = call_prelude("report", 2, (JSValue[]){report, take_backtrace()});
    trellis_bytes text = text_of(report);
    JS_FreeValue(js, report);
    checked((void *)text.at);
    return text;
}

/* Removes the next NUL-terminated text from the settings. */
static trellis_bytes next_setting(trellis_bytes *settings) {
    trellis_bytes text = {settings->at, strlen((const char *)settings->at)};
    settings->at += text.size + 1;
    settings->size -= text.size + 1;
    return text;
}

static bool run_prelude(trellis_bytes code, trellis_bytes options) {
    JSValue function = JS_Eval(js, (const char *)code.at, code.size, "<prelude>", JS_EVAL_FLAG_STRICT);
    if (JS_IsException(function))
        return false;
    JSValue arguments[] = {JS_NewObject(js), define_messages(), new_string(options)};
    JS_SetPropertyFunctionList(js, arguments[0], native_functions, COUNT_OF(native_functions));
    JS_SetPropertyFunctionList(js, arguments[0], login_functions, COUNT_OF(login_functions));
    prelude = JS_Call(js, function, JS_UNDEFINED, COUNT_OF(arguments), arguments);
    if (JS_IsException(prelude))
        return false;
    context = JS_GetPropertyStr(js, prelude, "context");
    json_replacer = JS_GetPropertyStr(js, prelude, "jsonReplacer");
    return true;
}

static JSValue compile(trellis_bytes code) {
    JS_FreeValue(js, call_prelude("watchParser", 1, (JSValue[]){JS_TRUE}));
    int flags = JS_EVAL_TYPE_MODULE | JS_EVAL_FLAG_COMPILE_ONLY;
    JSValue module = JS_Eval(js, (const char *)code.at, code.size, "<bundle>", flags);
    if (!JS_IsException(module))
        JS_FreeValue(js, call_prelude("watchParser", 1, (JSValue[]){JS_FALSE}));
    return module;
}

static bool run_module(trellis_bytes code) {
    JSValue module = compile(code);
    if (JS_IsException(module))
        return false;
    inspect_for_markers(module);
    JSModuleDef *definition = JS_VALUE_GET_PTR(module);
    if (JS_IsException(settle(JS_EvalFunction(js, module))))
        return false;
    JSValue exports = JS_GetModuleNamespace(js, definition);
    handler = JS_GetPropertyStr(js, exports, "default");
    authorizer = JS_GetPropertyStr(js, exports, "authorize");
    bool only_authorizes = JS_IsUndefined(handler) && JS_IsFunction(js, authorizer) &&
                           !JS_IsUndefined(JS_GetPropertyStr(js, prelude, "beginRequest"));
    if (!JS_IsFunction(js, handler) && !only_authorizes)
        return refuse_type("the default export must be a function, not %s", handler);
    JSValue init = JS_GetPropertyStr(js, exports, "init");
    JSValue config = JS_GetPropertyStr(js, context, "config");
    return !JS_IsFunction(js, init) || !JS_IsException(settle(JS_Call(js, init, JS_UNDEFINED, 1, &config)));
}

/* The values that it creates live as long as the instance, and are not freed. */
void trellis_open(trellis_bytes settings) {
    trellis_bytes prelude_code = next_setting(&settings);
    trellis_bytes options = next_setting(&settings);
    trellis_bytes code = {settings.at, settings.size - 1};
    if (run_prelude(prelude_code, options) && run_module(code)) {
        literals_end_call();
        JS_RunGC(JS_GetRuntime(js));
        if (!JS_IsUndefined(JS_GetPropertyStr(js, prelude, "beginLogin")))
            reserve_login_memory();
        return;
    }
    trellis_fail_call(take_report());
}

void trellis_authenticate(trellis_bytes attempt, int64_t now) {
    if (JS_IsUndefined(handler))
        return;
    JSValue result = begin_login(attempt);
    if (!JS_IsException(result))
        result = settle(JS_Call(js, handler, JS_UNDEFINED, 2, (JSValue[]){result, context}));
    if (!JS_IsException(result))
        result = call_prelude("verdictOf", 1, &result);
    if (JS_IsException(result))
        trellis_fail_call(take_report());
    else
        put_verdict(result);
}

void trellis_authorize(trellis_bytes request, int64_t now) {
    JSValue result = begin_request(request);
    if (!JS_IsException(result))
        result = settle(JS_Call(js, authorizer, JS_UNDEFINED, 2, (JSValue[]){result, context}));
    if (!JS_IsException(result))
        result = call_prelude("decisionOf", 1, &result);
    if (JS_IsException(result))
        trellis_fail_call(take_report());
    else
        put_decision(result);
}

void trellis_message(const trellis_message_t *m) {
    message_index = trellis_state.count == 0 ? 0 : message_index + 1; /* each earlier message has left an item */
    begin_message(m);
    JSValue result = settle(JS_Call(js, handler, JS_UNDEFINED, 2, (JSValue[]){current.object, context}));
    if (JS_IsException(result) && !JS_IsUndefined(current.rejection)) { /* as in: throw ctx.reject(reason) */
        JS_FreeValue(js, take_backtrace());
        result = JS_GetException(js);
    }
    bool written = !JS_IsException(result) && put_result(result);
    if (has_read_marker()) {
        JS_FreeValue(js, take_backtrace());
        JS_FreeValue(js, JS_GetException(js));
        trellis_reject(marker_reason);
    } else if (!written) {
        trellis_bytes report = take_report();
        trellis_fail(report);
        free_text(report);
    }
    JS_FreeValue(js, result);
    end_message();
}

/* Returns the stack of the call that a trap has ended, after its length in four bytes. */
TRELLIS_EXPORT("trellis_backtrace") uint32_t trellis_backtrace(uint32_t unused) {
    trellis_bytes stack = text_of(JS_GetPropertyStr(js, JS_NewError(js), "stack"));
    uint8_t *result = checked(malloc(4 + stack.size));
    trellis_store(result, stack.size);
    trellis_copy(result + 4, stack.at, stack.size);
    return (uint32_t)result;
}
