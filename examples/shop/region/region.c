/* Replaces the last token of an order's subject with the region of the order's "country". */
#include "trellis.h"

TRELLIS_MANIFEST({
    "transform": {
        "name": "region",
        "summary": "subjects that end with the region of the payload's country",
        "hooks": ["publish"],
        "reads": ["subject", "payload"],
        "writes": ["subject"],
        "options": [
            {"name": "countries", "type": "block", "custom": true, "required": true,
             "doc": "The region of each country, as in { DE: eu }."},
            {"name": "otherwise", "type": "string",
             "doc": "The region of all other countries. Without it, their orders keep their subjects."}
        ]
    }
})

typedef struct {
    uint8_t size; /* 0 if there is none */
    uint8_t name[15];
} region;

static region regions[26][26]; /* by the two letters of a country's code */
static region otherwise;

static int is_between(uint8_t c, uint8_t first, uint8_t last) { return c >= first && c <= last; }

/* Returns the entry of a country that is given as a JSON string, or 0 if that is no code such as DE. */
static region *entry_of(trellis_bytes value) {
    uint8_t buffer[12]; /* two escapes */
    trellis_bytes text = trellis_json_text(value);
    if (text.size > sizeof buffer)
        return 0;
    trellis_bytes code = trellis_json_decode(text, buffer);
    if (code.size != 2 || !is_between(code.at[0], 'A', 'Z') || !is_between(code.at[1], 'A', 'Z'))
        return 0;
    return &regions[code.at[0] - 'A'][code.at[1] - 'A'];
}

/* Reports whether a JSON value is a string that can name a region. */
static int is_region(trellis_bytes value) {
    trellis_bytes name = trellis_json_text(value);
    if (name.size == value.size || name.size == 0 || name.size > sizeof otherwise.name)
        return 0;
    for (uint32_t i = 0; i < name.size; i++)
        if (!is_between(name.at[i], 'a', 'z'))
            return 0;
    return 1;
}

static void set(region *entry, trellis_bytes value) {
    trellis_bytes name = trellis_json_text(value);
    trellis_copy(entry->name, name.at, name.size);
    entry->size = name.size;
}

void trellis_open(trellis_bytes settings) {
    trellis_bytes countries = trellis_json_member(settings, "countries");
    trellis_json j = {countries.at, countries.at + countries.size};
    if (trellis_json_peek(&j) != '{')
        return trellis_refuse("countries: expected a block such as { DE: eu }");
    for (trellis_bytes code; trellis_json_next(&j, &code);) {
        region *entry = entry_of(code);
        trellis_bytes name = trellis_json_value(&j);
        if (!entry)
            return trellis_refuse("countries: a country has two capital letters, such as DE");
        if (!is_region(name))
            return trellis_refuse("countries: a region has 1 to 15 lower-case letters");
        set(entry, name);
    }
    trellis_bytes name = trellis_json_member(settings, "otherwise");
    if (name.size == 0)
        return;
    if (!is_region(name))
        return trellis_refuse("otherwise: a region has 1 to 15 lower-case letters");
    set(&otherwise, name);
}

void trellis_message(const trellis_message_t *m) {
    const region *chosen = entry_of(trellis_json_member(m->payload, "country"));
    if (!chosen || chosen->size == 0)
        chosen = &otherwise;
    if (chosen->size == 0)
        return trellis_keep();
    uint32_t prefix = m->subject.size;
    while (prefix > 0 && m->subject.at[prefix - 1] != '.')
        prefix--;
    trellis_replace();
    trellis_part(TRELLIS_SUBJECT);
    trellis_put(m->subject.at, prefix);
    trellis_put(chosen->name, chosen->size);
}
