/* Puts the name of a tenant, in upper case, before the subjects of messages. */
#include "trellis.h"

TRELLIS_MANIFEST({
    "transform": {
        "name": "tenant",
        "summary": "subjects that begin with the name of a tenant",
        "hooks": ["publish"],
        /* Parts that are not in "reads" are empty. To read "payload" or "header", add it and remove "dependence". */
        "reads": ["subject"],
        "writes": ["subject"],
        "dependence": "subject",
        "options": [{"name": "tenant", "type": "string", "required": true, "doc": "Name of the tenant, one token of a subject."}]
    }
})

static uint8_t prefix[65];
static uint32_t length;

void trellis_open(trellis_bytes settings) {
    trellis_bytes name = trellis_setting(settings, "tenant");
    if (name.size == 0 || name.size >= sizeof prefix)
        return trellis_refuse("the name of a tenant has 1 to 64 bytes");
    for (uint32_t i = 0; i < name.size; i++) {
        uint8_t c = name.at[i];
        if (c == '.' || c == '*' || c == '>' || c <= ' ')
            return trellis_refuse("the name of a tenant is one token of a subject");
        prefix[i] = c >= 'a' && c <= 'z' ? c - 32 : c;
    }
    prefix[name.size] = '.';
    length = name.size + 1;
}

void trellis_message(const trellis_message_t *m) {
    trellis_replace();
    trellis_part(TRELLIS_SUBJECT);
    trellis_put(prefix, length);
    trellis_put(m->subject.at, m->subject.size);
}
