"""Accepts any user name with the configured phrase as its password."""

import hmac

from trellis_plugin import Option, Settings, serve
from trellis_plugin.auth import Accept, Attempt, Authenticator, Description, NotMine, Reject, Verdict


class Phrase(Authenticator):
    description = Description(
        name="NAME",
        summary="accepts clients that know a phrase",
        # Credentials that are not in reads are empty. Add those that you need, such as "token" or "remote".
        reads=["user", "password"],
        options=[Option("phrase", "string", "The password, 8 bytes or more.", required=True, secret=True)],
    )

    def __init__(self, settings: Settings) -> None:
        self._phrase: bytes = settings["phrase"].encode()
        if len(self._phrase) < 8:
            raise ValueError("a phrase has 8 bytes or more")

    def authenticate(self, attempt: Attempt) -> Verdict:
        if not attempt.user:
            return NotMine()
        if not hmac.compare_digest(attempt.password.encode(), self._phrase):
            return Reject("wrong phrase")
        return Accept(user=attempt.user)


def main() -> None:
    serve(Phrase)
