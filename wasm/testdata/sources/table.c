/* Looks up the subject of every message in a table such as "x.0=x.1, y.0=w.a". All subjects have three bytes. */
#include "trellis.h"

TRELLIS_MANIFEST({
    "transform": {
        "name": "table",
        "summary": "renames by a table",
        "hooks": ["publish"],
        "reads": ["subject"],
        "writes": ["subject"],
        "options": [{"name": "table", "type": "string", "required": true, "doc": "The old and new subjects."}]
    }
})

enum { SUBJECT = 3, ENTRY = 9 };

static uint8_t table[8 * ENTRY];
static uint32_t size;

void trellis_open(trellis_bytes settings) {
    trellis_bytes text = trellis_setting(settings, "table");
    if (text.size > sizeof table)
        return trellis_refuse("the table has at most 8 entries");
    for (size = 0; size < text.size; size++)
        table[size] = text.at[size];
}

void trellis_message(const trellis_message_t *m) {
    const uint8_t *name = m->subject.at;
    if (m->subject.size != SUBJECT)
        return;
    for (const uint8_t *entry = table; entry < table + size; entry += ENTRY) {
        if (entry[0] == name[0] && entry[1] == name[1] && entry[2] == name[2]) {
            trellis_replace();
            trellis_part(TRELLIS_SUBJECT);
            trellis_put(entry + SUBJECT + 1, SUBJECT);
            return;
        }
    }
}
