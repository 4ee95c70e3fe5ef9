/* A marker is a message of the protocol without a payload; see package internal/marker. If a script reads that
   payload, its result means nothing, and the host is told so instead. */
#ifndef MARKER_H
#define MARKER_H

#include "values.h"

static bool is_marker(const trellis_message_t *m) {
    return m->payload.size == 0 && m->reply.size == 1 && m->reply.at[0] == ' ';
}

/* Returns the reason that reports such a read, and whether the script might have changed headers. */
static const char *marker_reason_of(trellis_bytes code) {
    return memmem(code.at, code.size, "headers", strlen("headers")) ? " payload headers" : " payload";
}

#endif
