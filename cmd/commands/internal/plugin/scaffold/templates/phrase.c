/* Accepts any user name with the right passphrase. */
#include "trellis.h"

TRELLIS_MANIFEST({
    "auth": {
        "name": "NAME",
        "summary": "people who know a phrase",
        /* Credentials that are not in "reads" are empty. Add those that you need, such as "token" or "remote". */
        "reads": ["user", "password"],
        "options": [{"name": "phrase", "type": "string", "required": true, "secret": true, "doc": "What they have to know, 8 to 64 bytes."}]
    }
})

static uint8_t phrase[64];
static uint32_t length;

void trellis_open(trellis_bytes settings) {
    trellis_bytes known = trellis_setting(settings, "phrase");
    if (known.size < 8 || known.size > sizeof phrase)
        return trellis_refuse("a phrase has 8 to 64 bytes");
    trellis_copy(phrase, known.at, length = known.size);
}

void trellis_authenticate(trellis_bytes attempt, int64_t now) {
    (void)now;
    trellis_bytes user = trellis_field(attempt, TRELLIS_ATTEMPT_USER), said = trellis_field(attempt, TRELLIS_ATTEMPT_PASSWORD);
    if (user.size == 0)
        return; /* no user name: left to the next authenticator */
    uint32_t different = said.size ^ length;
    for (uint32_t i = 0; i < length && i < said.size; i++)
        different |= said.at[i] ^ phrase[i];
    if (different)
        return trellis_reject_attempt(TRELLIS_BAD_CREDENTIALS, "wrong phrase");
    trellis_accept_full(&(trellis_full_identity){.user = user});
}
