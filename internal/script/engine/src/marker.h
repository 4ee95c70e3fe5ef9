/* A marker is a message of the protocol without a payload; see package internal/marker. If a script reads that
   payload, and its result can rest on nothing else, the host is told so instead. */
#ifndef MARKER_H
#define MARKER_H

#include "values.h"

/* Ends the rejection or failure of a marker whose payload was read. It equals engine.MarkerHint. */
static const char marker_hint[] = " (to allow markers such as a deletion, return early if msg.data is empty)";

static bool is_marker(const trellis_message_t *m) {
    return m->payload.size == 0 && m->reply.size == 1 && m->reply.at[0] == ' ';
}

/* What the script might have done after the read, judged by the words in its code. */
static struct {
    bool changes_headers, guards_or_routes, checks_subscriber;
} script_might;

static bool mentions(trellis_bytes code, const char *word) { return memmem(code.at, code.size, word, strlen(word)); }

static void inspect_for_markers(trellis_bytes code) {
    script_might.changes_headers = mentions(code, "headers");
    script_might.checks_subscriber = mentions(code, "subscriber");
    static const char *const words[] = {"publisher", "headers", "subject", "account", "connection"};
    for (size_t i = 0; i < COUNT_OF(words); i++)
        script_might.guards_or_routes |= mentions(code, words[i]);
}

/* The result of a possible guard stands, or anyone could send or receive a marker past it. refused is whether the
   script has dropped or rejected the marker. */
static bool may_pass_marker(bool refused) {
    enum { ON_PUBLISH = 1, ON_INGEST = 16 };
    if (current_hook() & (ON_PUBLISH | ON_INGEST))
        return !script_might.guards_or_routes;
    return !refused || !script_might.checks_subscriber;
}

static void report_marker_read(void) { trellis_reject(script_might.changes_headers ? " payload headers" : " payload"); }

#endif
