"""Accepts with the row of test/kit/identities that the client's name selects."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

from trellis_plugin import Settings, serve
from trellis_plugin.auth import Accept, Attempt, Authenticator, Description, NotMine, Responses, Subjects, Verdict

ANN = Accept(user="ann")
ROWS = {
    "user": ANN,
    "display name": replace(ANN, display_name="Ann Müller"),
    "account": replace(ANN, account="SHOP"),
    "expiry": replace(ANN, expires=datetime(2100, 1, 1, tzinfo=UTC)),
    "tags": replace(ANN, tags=["Staff", "team:a,b"]),
    "publish": replace(ANN, publish=Subjects(allow=["a.>", "b,c"], deny=["a.x"])),
    "subscribe": replace(ANN, subscribe=Subjects(allow=["a.> workers"], deny=["a.x", "a.y"])),
    "only deny": replace(ANN, publish=Subjects(deny=["a"]), subscribe=Subjects(deny=["b"])),
    "no subject": replace(ANN, publish=Subjects(allow=[]), subscribe=Subjects(allow=[])),
    "no subscription": replace(ANN, subscribe=Subjects(allow=[])),
    "all subjects despite the account's defaults": replace(ANN, publish=Subjects()),
    "authorize": replace(
        ANN, publish=Subjects(authorize=["a.>"]), subscribe=Subjects(allow=["b"], authorize=["c.*", "d"])
    ),
    "allowed topics": replace(
        ANN, publish=Subjects(allow_topics=["a/#", "b"]), subscribe=Subjects(allow=["c"], allow_topics=["d"])
    ),
    "denied topics": replace(
        ANN, publish=Subjects(deny_topics=["a/+"]), subscribe=Subjects(deny=["b"], deny_topics=["c", "d/#"])
    ),
    "no topic": replace(ANN, publish=Subjects(allow_topics=[]), subscribe=Subjects(deny_topics=[])),
    "rights": replace(
        ANN,
        streams={"A": "read", "B/c": "consume"},
        kv={"*": "read", "d": "write"},
        objects={"e": "read", "f": "write"},
        publish=Subjects(allow=["g"]),
        subscribe=Subjects(deny=["h"]),
    ),
    "no right": replace(ANN, kv={}),
    "default responses": replace(ANN, responses=Responses()),
    "responses": replace(ANN, responses=Responses(max=5, expires=timedelta(seconds=90))),
    "unlimited responses": replace(ANN, responses=Responses(max=None, expires=None)),
    "limits": replace(ANN, max_payload=1024, max_subscriptions=7),
    "limits that allow nothing": replace(ANN, max_payload=0, max_subscriptions=0),
    "empty values": replace(ANN, max_payload=-1, max_subscriptions=None, tags=[], display_name=""),
    "key": replace(ANN, key="badge 7"),
    "proof": replace(ANN, proof="version 2"),
    "renamed": replace(ANN, renamed=True),
    "bearer": replace(ANN, issuer="the issuer", bearer=True),
    "delegated": replace(ANN, delegated=True),
}


class Probe(Authenticator):
    description = Description(name="identity", summary="sets each field of an identity", reads=["user"])

    def __init__(self, settings: Settings) -> None:
        pass

    def authenticate(self, attempt: Attempt) -> Verdict:
        if attempt.client_name == "previous proof":
            return replace(ANN, proof=attempt.previous_proof)
        return ROWS.get(attempt.client_name, NotMine())


def main() -> None:
    serve(Probe)
