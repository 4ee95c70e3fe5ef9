/* Remembers the values that msg.json() has returned, so that discarded.h can tell whether the script has changed one.
   A snapshot shows much faster than a second parse that it has not. */
#ifndef PARSED_H
#define PARSED_H

#include <stdlib.h>

#include "values.h"

/* The first values of a call are kept, and the latest. A large payload has fewer, to save memory. */
enum { MAX_PARSED = 8, MAX_PARSED_LARGE = 2, LARGE_PAYLOAD = 32 << 10 };

static struct {
    JSValue values[MAX_PARSED];
    uint32_t starts[MAX_PARSED]; /* in the snapshot */
    uint32_t count;
    bool wants_snapshot; /* set by the first check: a script that always replaces the payload needs none */
    uint32_t covered;    /* the values that the snapshot has */
} parsed;

/* For each value: itself, and then, for each object in it breadth first, the number of its values and those. It holds
   references, so that no address is used again and no string is changed in place. */
static struct {
    JSValue *at;
    uint32_t size, room;
} snapshot;

static void add_to_snapshot(JSValue first, const JSValue *rest, int count) {
    if (snapshot.size + 1 + count > snapshot.room) {
        snapshot.room = 2 * snapshot.size + 1 + count;
        snapshot.at = checked(realloc(snapshot.at, snapshot.room * sizeof(JSValue)));
    }
    JSValue *to = snapshot.at + snapshot.size;
    to[0] = first;
    js_copy_values(to + 1, rest, count);
    snapshot.size += 1 + count;
}

static void take_snapshot(JSValueConst value) {
    add_to_snapshot(JS_DupValue(js, value), NULL, 0);
    for (uint32_t i = snapshot.size - 1; i < snapshot.size; i++) {
        if (!JS_IsObject(snapshot.at[i]))
            continue;
        const JSValue *values;
        int count = js_own_values(snapshot.at[i], &values);
        add_to_snapshot(JS_NewInt32(js, count), values, count < 0 ? 0 : count);
    }
    parsed.covered++;
}

/* Reports whether all values are known to be unchanged. */
static bool matches_snapshot(void) {
    const JSValue *next = snapshot.at;
    for (const JSValue *at = snapshot.at; at < snapshot.at + snapshot.size; at++) {
        if (at == next) /* another value of json() begins */
            next++;
        if (!JS_IsObject(*at))
            continue;
        const JSValue *values;
        int count = js_own_values(*at, &values);
        if (count < 0 || count != JS_VALUE_GET_INT(*next))
            return false;
        for (int i = 0; i < count; i++)
            if (values[i] != next[1 + i])
                return false;
        next += 1 + count;
    }
    return parsed.covered == parsed.count;
}

static void forget_latest(void) {
    parsed.count--;
    uint32_t start = parsed.starts[parsed.count];
    parsed.covered -= start < snapshot.size;
    js_free_values(js, snapshot.at + start, snapshot.size - start);
    snapshot.size = start;
    JS_FreeValue(js, parsed.values[parsed.count]);
}

static void make_room_for_parsed(uint32_t payload_size) {
    if (parsed.count == (payload_size > LARGE_PAYLOAD ? MAX_PARSED_LARGE : MAX_PARSED))
        forget_latest();
}

static void remember_parsed(JSValueConst value, uint32_t payload_size) {
    if (!JS_IsObject(value))
        return;
    parsed.values[parsed.count] = JS_DupValue(js, value);
    parsed.starts[parsed.count] = snapshot.size;
    parsed.count++;
    if (parsed.wants_snapshot || payload_size > LARGE_PAYLOAD) /* a second parse might not fit in memory */
        take_snapshot(value);
}

static void forget_parsed(void) {
    while (parsed.count > 0)
        forget_latest();
}

#endif
