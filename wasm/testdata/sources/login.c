/* An authenticator that uses every host service, like AuthDriver in test/system/plugins/probe. */
#include "trellis.h"

TRELLIS_MANIFEST({"auth": {"name": "login", "summary": "calls host services", "reads": ["user", "password"],
                           "capabilities": ["authorizes"]}})

/* Fails the call if a host service has, and reports that. */
static int failed(trellis_result r) {
    if (r.error.at)
        trellis_fail_call(r.error);
    return r.error.at != 0;
}

void trellis_authenticate(trellis_bytes attempt, int64_t now) {
    (void)now;
    trellis_bytes user = trellis_field(attempt, TRELLIS_ATTEMPT_USER);
    trellis_result r = trellis_lookup(trellis_string("AUTH/users"), user);
    if (failed(r) || !r.found)
        return;
    r = trellis_verify_password(r.data, trellis_field(attempt, TRELLIS_ATTEMPT_PASSWORD));
    if (failed(r))
        return;
    if (!r.found) {
        trellis_reject_attempt(TRELLIS_BAD_CREDENTIALS, "wrong password");
        return;
    }
    if (trellis_is(user, "announcer") && failed(trellis_announce(trellis_string(""), trellis_string("ann"))))
        return;
    uint8_t digests[64];
    r = trellis_sha256(user);
    trellis_copy(digests, r.data.at, r.data.size);
    r = trellis_hmac(trellis_string("key"), user);
    trellis_copy(digests + 32, r.data.at, r.data.size);
    r = trellis_ask(trellis_string("AUTH/account"), (trellis_bytes){digests, sizeof digests});
    if (failed(r))
        return;
    if (!trellis_is(user, "member")) {
        trellis_accept(&(trellis_identity){.user = user, .account = r.data});
        return;
    }
    static trellis_full_identity member; /* a local one would need memset */
    member.user = user;
    member.account = r.data;
    member.authorize_subscribe = TRELLIS_LIST(trellis_string("room.>"));
    trellis_accept_full(&member);
}

void trellis_authorize(trellis_bytes request, int64_t now) {
    (void)now;
    static const uint32_t fields[] = {TRELLIS_REQUEST_ACTION, TRELLIS_REQUEST_USER, TRELLIS_REQUEST_SUBJECT};
    uint8_t key[256];
    uint32_t size = 0;
    for (uint32_t f = 0; f < 3; f++) {
        trellis_bytes text = trellis_field(request, fields[f]);
        if (size + text.size >= sizeof key)
            return;
        for (uint32_t i = 0; i < text.size; i++)
            key[size + i] = text.at[i] == '*' ? '_' : text.at[i] == '>' ? '=' : text.at[i];
        key[size + text.size] = '.';
        size += text.size + 1;
    }
    trellis_result r = trellis_lookup(trellis_string("AUTH/users"), (trellis_bytes){key, size - 1});
    if (!failed(r) && r.found)
        trellis_decide(trellis_is(r.data, "allow"), "");
}
