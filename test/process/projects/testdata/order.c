/* Writes the parts of replacements in the orders that the payload gives; see order_test.go. */
#include "trellis.h"

TRELLIS_MANIFEST({"transform": {"name": "order", "hooks": ["publish"], "reads": ["subject", "payload"],
                                "writes": ["subject", "reply", "header", "payload"], "expansion": 1024}})

void trellis_message(const trellis_message_t *m) {
    uint32_t position = 0;
    for (uint32_t i = 0; i < m->payload.size; i++) {
        const uint8_t *digit = m->payload.at + i;
        if (*digit == ' ') {
            position = 0;
            continue;
        }
        if (position == 0)
            trellis_replace();
        trellis_part(*digit - '0');
        trellis_put(m->subject.at, 3 + 7 * position);
        trellis_put(digit, 1);
        position++;
    }
}
