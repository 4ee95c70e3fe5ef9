/* A marker is a message of the protocol without a payload; see package internal/marker. If a script reads that
   payload, its result means nothing, and the host is told so instead. */
#ifndef MARKER_H
#define MARKER_H

#include <ctype.h>

#include "values.h"

static bool is_marker(const trellis_message_t *m) {
    return m->payload.size == 0 && m->reply.size == 1 && m->reply.at[0] == ' ';
}

/* The reason that reports such a read. It lists the parts that the script might have checked or changed afterwards. */
static char marker_reason[80] = " payload";

static bool is_in_name(uint8_t c) { return isalnum(c) || c == '_'; }

/* Reports whether code, which a NUL follows, has a word other than as part of a longer name. */
static bool has_word(trellis_bytes code, const char *word) {
    size_t size = strlen(word);
    const uint8_t *at = memmem(code.at, code.size, word, size);
    while (at && ((at > code.at && is_in_name(at[-1])) || is_in_name(at[size])))
        at = memmem(at + 1, code.at + code.size - (at + 1), word, size);
    return at != NULL;
}

static void inspect_for_markers(trellis_bytes code) {
    static const char *const words[] = {"headers", "subject", "publisher", "subscriber", "account", "connection"};
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (!has_word(code, words[i]))
            continue;
        strlcat(marker_reason, " ", sizeof marker_reason);
        strlcat(marker_reason, words[i], sizeof marker_reason);
    }
}

#endif
