/* Puts a mask in the place of the values of certain members, wherever they are in a JSON payload. */
#include "trellis.h"

TRELLIS_MANIFEST({
    "transform": {
        "name": "redact",
        "summary": "masks members of JSON payloads",
        "hooks": ["publish", "deliver"],
        "reads": ["payload"],
        "writes": ["payload"],
        "options": [
            {"name": "members", "type": "list of strings", "required": true, "doc": "Names of the members whose values are masked."},
            {"name": "mask", "type": "string", "default": "***", "doc": "What stands in their place."}
        ]
    }
})

static uint8_t names[4096]; /* each with its length before it */
static uint32_t names_size;
static uint8_t mask[66] = "\"***\"";
static uint32_t mask_size = 5;

/* Decodes a name, unless it is too long to be one of the names. The next call overwrites the result. */
static trellis_bytes decoded(trellis_bytes name) {
    static uint8_t buffer[6 * 255];
    return name.size <= sizeof buffer && trellis_json_escaped(name) ? trellis_json_decode(name, buffer) : name;
}

static int add_name(trellis_bytes name) {
    if (name.size == 0 || name.size > 255 || names_size + 1 + name.size > sizeof names)
        return 0;
    names[names_size++] = name.size;
    trellis_copy(names + names_size, name.at, name.size);
    names_size += name.size;
    return 1;
}

void trellis_open(trellis_bytes settings) {
    trellis_bytes list = trellis_setting(settings, "members");
    trellis_bytes with = trellis_json_text(trellis_json_member(settings, "mask")); /* it stays JSON */
    trellis_json j = {list.at, list.at + list.size};
    while (trellis_json_next(&j, 0))
        if (!add_name(decoded(trellis_json_text(trellis_json_value(&j)))))
            return trellis_refuse("members: expected names of 1 to 255 bytes, 4,000 bytes in all");
    if (names_size == 0)
        return trellis_refuse("members: expected a name");
    if (with.size == 0)
        return;
    if (with.size > sizeof mask - 2)
        return trellis_refuse("mask: expected at most 64 bytes");
    trellis_copy(mask + 1, with.at, with.size);
    mask[with.size + 1] = '"';
    mask_size = with.size + 2;
}

/* Reports whether the value of a member is masked. */
static int is_masked(trellis_bytes name) {
    for (uint32_t at = 0; at < names_size; at += 1 + names[at]) {
        uint32_t same = 0;
        while (same < name.size && same < names[at] && name.at[same] == names[at + 1 + same])
            same++;
        if (same == name.size && same == names[at])
            return 1;
    }
    return 0;
}

void trellis_message(const trellis_message_t *m) {
    trellis_json j = {m->payload.at, m->payload.at + m->payload.size};
    const uint8_t *copied = 0; /* how far the payload is part of the answer; 0 as long as nothing is masked */
    while (j.at < j.end) {
        if (*j.at != '"') {
            j.at++;
            continue;
        }
        trellis_bytes text = trellis_json_text(trellis_json_value(&j));
        if (trellis_json_peek(&j) != ':' || !is_masked(decoded(text)))
            continue;
        j.at++;
        trellis_json_peek(&j);
        if (!copied) {
            trellis_replace();
            trellis_part(TRELLIS_PAYLOAD);
            copied = m->payload.at;
        }
        trellis_put(copied, j.at - copied);
        trellis_put(mask, mask_size);
        trellis_json_value(&j);
        copied = j.at;
    }
    if (copied)
        trellis_put(copied, j.end - copied);
    else
        trellis_keep();
}
