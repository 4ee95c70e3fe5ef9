/* Accepts with the row of test/kit/identities that the client's name selects. */
#include "trellis.h"

#pragma clang diagnostic error "-Wmissing-field-initializers"

TRELLIS_MANIFEST({"auth": {"name": "identity", "summary": "sets each field of an identity", "reads": ["user"]}})

#define TEXT trellis_string

static trellis_list tags;

void trellis_open(trellis_bytes settings) {
    (void)settings;
    tags = TRELLIS_LIST(TEXT("Staff"), TEXT("team:a,b"));
}

void trellis_authenticate(trellis_bytes attempt, int64_t now) {
    (void)now;
    trellis_bytes row = trellis_field(attempt, TRELLIS_ATTEMPT_NAME);
    trellis_full_identity id = {.user = TEXT("ann")};
    if (trellis_is(row, "no subject")) {
        trellis_accept(&(trellis_identity){id.user, TEXT(""), TEXT(""), 0, TEXT(""), TEXT("")});
        return;
    } else if (trellis_is(row, "display name")) {
        id.display_name = TEXT("Ann Müller");
    } else if (trellis_is(row, "account")) {
        id.account = TEXT("SHOP");
    } else if (trellis_is(row, "expiry")) {
        id.expires = 4102444800000000000;
    } else if (trellis_is(row, "tags")) {
        id.tags = tags; /* after the lists of other logins */
    } else if (trellis_is(row, "publish")) {
        id.publish.allow = TRELLIS_LIST(TEXT("a.>"), TEXT("b,c"));
        id.publish.deny = TRELLIS_LIST(TEXT("a.x"));
    } else if (trellis_is(row, "subscribe")) {
        id.subscribe.allow = TRELLIS_LIST(TEXT("a.> workers"));
        id.subscribe.deny = TRELLIS_LIST(TEXT("a.x"), TEXT("a.y"));
    } else if (trellis_is(row, "only deny")) {
        id.publish.deny = TRELLIS_LIST(TEXT("a"));
        id.subscribe.deny = TRELLIS_LIST(TEXT("b"));
    } else if (trellis_is(row, "no subscription")) {
        id.subscribe.allow = TRELLIS_EMPTY_LIST;
    } else if (trellis_is(row, "all subjects despite the account's defaults")) {
        id.publish.deny = TRELLIS_EMPTY_LIST;
    } else if (trellis_is(row, "authorize")) {
        id.authorize_publish = TRELLIS_LIST(TEXT("a.>"));
        id.subscribe.allow = TRELLIS_LIST(TEXT("b"));
        id.authorize_subscribe = TRELLIS_LIST(TEXT("c.*"), TEXT("d"));
    } else if (trellis_is(row, "allowed topics")) {
        id.publish_topics.allow = TRELLIS_LIST(TEXT("a/#"), TEXT("b"));
        id.subscribe.allow = TRELLIS_LIST(TEXT("c"));
        id.subscribe_topics.allow = TRELLIS_LIST(TEXT("d"));
    } else if (trellis_is(row, "denied topics")) {
        id.publish_topics.deny = TRELLIS_LIST(TEXT("a/+"));
        id.subscribe.deny = TRELLIS_LIST(TEXT("b"));
        id.subscribe_topics.deny = TRELLIS_LIST(TEXT("c"), TEXT("d/#"));
    } else if (trellis_is(row, "no topic")) {
        id.publish_topics.allow = TRELLIS_EMPTY_LIST;
        id.subscribe_topics.deny = TRELLIS_EMPTY_LIST;
    } else if (trellis_is(row, "rights")) {
        id.streams = (trellis_stream_rights){.read = TRELLIS_LIST(TEXT("A")), .consume = TRELLIS_LIST(TEXT("B/c"))};
        id.kv = (trellis_bucket_rights){.read = TRELLIS_LIST(TEXT("*")), .write = TRELLIS_LIST(TEXT("d"))};
        id.objects = (trellis_bucket_rights){.read = TRELLIS_LIST(TEXT("e")), .write = TRELLIS_LIST(TEXT("f"))};
        id.publish.allow = TRELLIS_LIST(TEXT("g"));
        id.subscribe.deny = TRELLIS_LIST(TEXT("h"));
    } else if (trellis_is(row, "no right")) {
        id.kv.read = TRELLIS_EMPTY_LIST;
    } else if (trellis_is(row, "default responses")) {
        id.responses.allow = 1;
    } else if (trellis_is(row, "responses")) {
        id.responses = (trellis_responses){.max = 5, .expires = 90000000000};
    } else if (trellis_is(row, "unlimited responses")) {
        id.responses = (trellis_responses){.max = -1, .expires = -1};
    } else if (trellis_is(row, "limits")) {
        id.max_payload = 1024;
        id.max_subscriptions = 7;
    } else if (trellis_is(row, "limits that allow nothing")) {
        id.max_payload = TRELLIS_ALLOW_NONE;
        id.max_subscriptions = TRELLIS_ALLOW_NONE;
    } else if (trellis_is(row, "empty values")) {
        id.tags = TRELLIS_EMPTY_LIST;
    } else if (trellis_is(row, "key")) {
        id.key = TEXT("badge 7");
    } else if (trellis_is(row, "proof")) {
        id.proof = TEXT("version 2");
    } else if (trellis_is(row, "previous proof")) {
        id.proof = trellis_previous_proof(attempt);
    } else if (trellis_is(row, "renamed")) {
        id.renamed = 1;
    } else if (trellis_is(row, "bearer")) {
        id.issuer = TEXT("the issuer");
        id.bearer = 1;
    } else if (trellis_is(row, "delegated")) {
        id.delegated = 1;
    } else if (!trellis_is(row, "user")) {
        return;
    }
    trellis_accept_full(&id);
}
