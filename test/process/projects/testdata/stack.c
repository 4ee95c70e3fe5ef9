/* Fails in the function that the subject names. */
#include "trellis.h"

TRELLIS_MANIFEST({"transform": {"name": "stack", "hooks": ["publish"], "reads": ["subject"],
                                "options": [{"name": "tenant", "type": "string"}]}})

static volatile uint32_t sink;

__attribute__((noinline)) static void read_far(void) { sink = *(volatile uint32_t *)0xfffffff0; }

__attribute__((noinline)) static void spin(void) {
    for (;;)
        sink++;
}

void trellis_message(const trellis_message_t *m) {
    if (trellis_is(m->subject, "orders.read"))
        read_far();
    else
        spin();
    trellis_keep();
}
