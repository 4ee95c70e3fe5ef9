"""Behaves like AuthDriver in test/system/plugins/probe."""

import hashlib
import hmac

from trellis_plugin import Settings, serve
from trellis_plugin.auth import Accept, Attempt, Authenticator, Description, NotMine, Reject, Verdict


class Probe(Authenticator):
    description = Description(name="probe", summary="calls host services", reads=["user", "password"])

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
        return Accept(user=attempt.user, account=account.decode())


def main() -> None:
    serve(Probe)
