/* Does what the letters of the payload say; see publish_test.go. */
#include "trellis.h"

TRELLIS_MANIFEST({"transform": {"name": "publish", "hooks": ["publish"], "reads": ["subject", "payload"],
                                "writes": ["payload"], "expansion": 4}})

void trellis_message(const trellis_message_t *m) {
    trellis_publication plain = {.subject = trellis_string("audit.plain"), .payload = m->subject};
    trellis_publication full = {
        .subject = trellis_string("audit.full"), .header = trellis_string("NATS/1.0\r\nA: b\r\n\r\n"),
        .qos = 1, .retain = 1};
    for (uint32_t i = 0; i < m->payload.size; i++) {
        switch (m->payload.at[i]) {
        case 'p':
            trellis_publish(&plain);
            break;
        case 'q':
            trellis_publish(&full);
            break;
        case 'r':
            trellis_replace();
            trellis_part(TRELLIS_PAYLOAD);
            trellis_put("x", 1);
            trellis_publish(&plain);
            trellis_put("y", 1);
            break;
        case 'd':
            trellis_drop();
            break;
        case 'f':
            trellis_fail(trellis_string("as asked"));
            break;
        default:
            trellis_keep();
        }
    }
}
