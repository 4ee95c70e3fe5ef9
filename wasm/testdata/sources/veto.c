/* Rejects every message, on any hook. */
#include "trellis.h"

TRELLIS_MANIFEST({"transform": {"name": "veto", "hooks": ["publish", "import", "export", "deliver", "ingest"]}})

void trellis_open(trellis_bytes settings) { (void)settings; }

void trellis_message(const trellis_message_t *m) {
    (void)m;
    trellis_reject("not\nhere");
}
