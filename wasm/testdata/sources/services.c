/* Calls the host service that the subject's last token names, with the payload as its argument. */
#include "trellis.h"

TRELLIS_MANIFEST({"transform": {"name": "services", "summary": "calls host services",
                                "hooks": ["publish", "ingest", "export", "import", "deliver"],
                                "reads": ["subject", "payload", "publisher"], "writes": ["payload"]}})

static void put_text(const char *text) { trellis_put(text, trellis_length(text)); }

static void put_bytes(trellis_bytes b) { trellis_put(b.at, b.size); }

static void put_number(uint64_t n) {
    if (n >= 10)
        put_number(n / 10);
    trellis_put(&"0123456789"[n % 10], 1);
}

static void put_publisher(void) {
    trellis_publisher_t p;
    if (!trellis_publisher(&p)) {
        put_text("unknown");
        return;
    }
    put_bytes(p.user);
    put_text(" ");
    put_bytes(p.account);
    put_text(" ");
    put_bytes(p.address);
    for (trellis_bytes tag = trellis_next_tag(&p); tag.at; tag = trellis_next_tag(&p)) {
        put_text(" ");
        put_bytes(tag);
    }
}

void trellis_message(const trellis_message_t *m) {
    trellis_result r = {0};
    if (trellis_is(m->subject, "call.lookup"))
        r = trellis_lookup(trellis_string("customers"), m->payload);
    else if (trellis_is(m->subject, "call.increment"))
        r = trellis_increment(m->payload, 1, 0);
    else if (trellis_is(m->subject, "call.ask"))
        r = trellis_ask(m->payload, trellis_string("question"));
    else if (trellis_is(m->subject, "call.level"))
        r = trellis_topic_level(m->payload);
    else if (trellis_is(m->subject, "call.key"))
        r = trellis_key_token(m->payload);
    if (trellis_is(m->subject, "call.fail")) {
        trellis_fail(m->payload);
        return;
    }
    if (r.error.at) {
        trellis_reject("");
        put_bytes(r.error);
        return;
    }
    trellis_replace();
    trellis_part(TRELLIS_PAYLOAD);
    if (trellis_is(m->subject, "call.publisher"))
        put_publisher();
    else if (trellis_is(m->subject, "call.increment"))
        put_number(r.count);
    else if (trellis_is(m->subject, "call.lookup") && !r.found)
        put_text("missing");
    else
        put_bytes(r.data);
}
