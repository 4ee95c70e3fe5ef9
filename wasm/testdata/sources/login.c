/* An authenticator that uses every host service, like AuthDriver in test/system/plugins/probe. */
#include "trellis.h"

TRELLIS_MANIFEST({"auth": {"name": "login", "summary": "calls host services", "reads": ["user", "password"]}})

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
    if (!failed(r))
        trellis_accept(&(trellis_identity){.user = user, .account = r.data});
}
