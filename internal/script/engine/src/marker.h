/* A marker is a message of the protocol without a payload; see package internal/marker. If a script reads that
   payload, its result means nothing, and the host is told so instead. */
#ifndef MARKER_H
#define MARKER_H

#include "values.h"

static bool is_marker(const trellis_message_t *m) {
    return m->payload.size == 0 && m->reply.size == 1 && m->reply.at[0] == ' ';
}

/* The reason that reports such a read. It lists the parts that the script might have checked or changed afterwards. */
static char marker_reason[80] = " payload";

static void inspect_for_markers(trellis_bytes code) {
    static const char *const words[] = {"headers", "subject", "publisher", "subscriber", "account", "connection"};
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (!memmem(code.at, code.size, words[i], strlen(words[i])))
            continue;
        strlcat(marker_reason, " ", sizeof marker_reason);
        strlcat(marker_reason, words[i], sizeof marker_reason);
    }
}

#endif
