"""Does what the user name says."""

from datetime import UTC, datetime, timedelta

from trellis_plugin import Settings, serve
from trellis_plugin.auth import Accept, Attempt, Authenticator, Description, NotMine, Reject, Subjects, Verdict


class Obedient(Authenticator):
    description = Description(name="mine", summary="does as the user name says", reads=["user", "token"], tick="1s")

    def __init__(self, settings: Settings) -> None:
        pass

    def authenticate(self, attempt: Attempt) -> Verdict:
        match attempt.user:
            case "limited":
                return Accept(
                    user="ann",
                    account="SHOP",
                    publish=Subjects(allow=["a.>"], deny=["a.b"]),
                    subscribe=Subjects(allow=[]),
                    expires=attempt.now + timedelta(hours=1),
                    tags=["x"],
                )
            case "revoked":
                return Reject("left the company", reason="REVOKED")
            case "careless":
                return Accept(user="ann", publish=Subjects(allow="a.>"))
            case "without groups":
                earliest = datetime.min.replace(tzinfo=UTC)
                return Accept(user="ann", publish=Subjects(allow=map(str, [])), expires=earliest)
            case "no user":
                return Accept(user=None)
            case "empty user":
                return Accept(user="")
            case "two lines":
                return Accept(user="a\r\nb")
            case "no account":
                return Accept(user="ann", account=None)
            case "fails":
                raise LookupError("no directory has " + attempt.token)
        return NotMine()


def main() -> None:
    serve(Obedient)
