"""Behaves like AuthDriver in test/system/plugins/probe."""

import hashlib
import hmac

from trellis_plugin import Settings, serve
from trellis_plugin.auth import Accept, Attempt, Authenticator, Description, NotMine, Reject, Request, Subjects, Verdict


class Probe(Authenticator):
    description = Description(
        name="probe", summary="calls host services", reads=["user", "password"], capabilities=["authorizes"]
    )

    def __init__(self, settings: Settings) -> None:
        pass

    def authenticate(self, attempt: Attempt) -> Verdict:
        stored = attempt.host.lookup("AUTH/users", attempt.user)
        if stored is None:
            return NotMine()
        if not attempt.host.verify_password(stored.decode(), attempt.password):
            return Reject("wrong password")
        name = attempt.user.encode()
        digests = hashlib.sha256(name).digest() + hmac.digest(b"key", name, "sha256")
        account = attempt.host.ask("AUTH/account", digests, timeout=60)
        if attempt.user == "announcer":
            attempt.host.announce(key="ann")
        rooms = Subjects(authorize=["room.>"]) if attempt.user == "member" else None
        return Accept(user=attempt.user, account=account.decode(), subscribe=rooms)

    def authorize(self, request: Request) -> bool | None:
        key = f"{request.action}.{request.user}.{request.subject}".replace("*", "_").replace(">", "=")
        answer = request.host.lookup("AUTH/users", key)
        return None if answer is None else answer == b"allow"


def main() -> None:
    serve(Probe)
