/* A marker is a message of the protocol without a payload; see package internal/marker. If a script reads that
   payload, its result means nothing, and the host is told so instead. */
#ifndef MARKER_H
#define MARKER_H

#include "values.h"

static bool is_marker(const trellis_message_t *m) {
    return m->payload.size == 0 && m->reply.size == 1 && m->reply.at[0] == ' ';
}

/* What the script might have done after the read, judged by the words in its code. */
static struct {
    bool changes_headers, checks_publisher;
} script_might;

static bool mentions(trellis_bytes code, const char *word) { return memmem(code.at, code.size, word, strlen(word)); }

static void inspect_for_markers(trellis_bytes code) {
    script_might.changes_headers = mentions(code, "headers");
    script_might.checks_publisher = mentions(code, "publisher");
}

/* The result of a script that might refuse the publisher stands, or anyone could send a marker past it. */
static bool may_pass_marker(void) {
    enum { ON_PUBLISH = 1, ON_INGEST = 16 };
    return !script_might.checks_publisher || !(current_hook() & (ON_PUBLISH | ON_INGEST));
}

static void report_marker_read(void) { trellis_reject(script_might.changes_headers ? " payload headers" : " payload"); }

#endif
