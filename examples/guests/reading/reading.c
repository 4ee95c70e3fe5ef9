/* Decodes a sensor's binary reading on devices.ID.raw, and publishes it as JSON on readings.ID. */
#include "trellis.h"

TRELLIS_MANIFEST({
    "transform": {
        "name": "reading",
        "summary": "decodes binary sensor readings to JSON",
        "hooks": ["publish"],
        "reads": ["subject", "payload"],
        "writes": ["subject", "payload"]
    }
})

enum { READING_SIZE = 5 };

static void put_text(const char *text) { trellis_put(text, trellis_length(text)); }

/* Writes value / 10^decimals as a JSON number. */
static void put_fixed(int32_t value, int decimals) {
    char text[16];
    uint32_t start = sizeof text, rest = value < 0 ? -value : value;
    for (int digits = 0; rest > 0 || digits <= decimals; digits++, rest /= 10) {
        if (digits == decimals && digits > 0)
            text[--start] = '.';
        text[--start] = '0' + rest % 10;
    }
    if (value < 0)
        text[--start] = '-';
    trellis_put(text + start, sizeof text - start);
}

/* Returns the second token of a subject, which is empty if there is none. */
static trellis_bytes second_token(trellis_bytes subject) {
    uint32_t start = 0;
    while (start < subject.size && subject.at[start++] != '.') {
    }
    uint32_t end = start;
    while (end < subject.size && subject.at[end] != '.')
        end++;
    return (trellis_bytes){subject.at + start, end - start};
}

void trellis_message(const trellis_message_t *m) {
    const uint8_t *raw = m->payload.at;
    trellis_bytes device = second_token(m->subject);
    if (device.size == 0)
        return trellis_reject("the subject names no device");
    if (m->payload.size != READING_SIZE)
        return trellis_reject("a reading has 5 bytes");
    if (raw[2] > 100)
        return trellis_reject("humidity is above 100 percent");

    trellis_replace();
    trellis_part(TRELLIS_SUBJECT);
    put_text("readings.");
    trellis_put(device.at, device.size);
    trellis_part(TRELLIS_PAYLOAD);
    put_text("{\"celsius\":");
    put_fixed((int16_t)(raw[0] << 8 | raw[1]), 2);
    put_text(",\"humidity\":");
    put_fixed(raw[2], 0);
    put_text(",\"volts\":");
    put_fixed(raw[3] << 8 | raw[4], 3);
    put_text("}");
}
