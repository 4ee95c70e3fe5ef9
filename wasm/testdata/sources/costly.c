// costly spends about as much fuel per byte as a JSON parser that builds a tree. A payload that begins with L never
// ends, and one that begins with T traps.
#include "trellis.h"

TRELLIS_MANIFEST({"transform": {"name": "costly", "summary": "works on every byte", "hooks": ["publish"],
                                "reads": ["payload"], "dependence": "message"}})

static volatile uint32_t sum;

void trellis_message(const trellis_message_t *m) {
  uint8_t first = m->payload.size ? m->payload.at[0] : 0;
  if (first == 'T') __builtin_trap();
  while (first == 'L') sum++;
  for (uint32_t i = 0; i < m->payload.size; i++) {
    for (int round = 0; round < 40; round++) sum += m->payload.at[i];
  }
  trellis_keep();
}
