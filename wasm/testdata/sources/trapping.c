/* Traps on every message, or with the setting "picky" on those without a "#", whose payload it cuts off there. */
#include "trellis.h"

TRELLIS_MANIFEST({"transform": {
    "name": "trapping", "hooks": ["publish"], "reads": ["payload"], "writes": ["payload"],
    "options": [{"name": "mode", "type": "string", "required": true}]
}})

static int picky;

void trellis_open(trellis_bytes settings) { picky = trellis_is(trellis_setting(settings, "mode"), "picky"); }

void trellis_message(const trellis_message_t *m) {
    for (uint32_t i = 0; picky && i < m->payload.size; i++) {
        if (m->payload.at[i] != '#')
            continue;
        trellis_replace();
        trellis_part(TRELLIS_PAYLOAD);
        trellis_put(m->payload.at, i);
        return;
    }
    __builtin_trap();
}
