"""Does what the last token of the subject says."""

import logging

from trellis_plugin import Option, Settings, serve
from trellis_plugin.transform import Description, Drop, Keep, Message, Reject, Replace, Result, Transform

print("imported")


class Obedient(Transform):
    description = Description(
        name="mine",
        summary="does what the subject says",
        hooks=["publish", "deliver"],
        reads=["subject", "reply", "header", "payload", "account"],
        writes=["subject", "reply", "header", "payload"],
        expansion=2,
        options=[Option("suffix", "string", "Appended to subjects.", default="out")],
    )

    def __init__(self, settings: Settings) -> None:
        self._suffix = settings["suffix"]
        logging.getLogger(__name__).warning("opened with %s", self._suffix)

    def transform(self, message: Message) -> Result:
        match message.subject.rsplit(".", 1)[-1]:
            case "keep":
                return Keep()
            case "drop":
                return Drop()
            case "reject":
                return Reject(f"{message.hook} in {message.account}")
            case "swap":
                return Replace(reply=message.subject, subject=message.reply, header=b"", payload=message.header)
            case "split":
                return [Replace(subject=f"{message.subject}.{self._suffix}"), Replace(payload=message.payload * 2)]
        raise LookupError("no such action")


def main() -> None:
    serve(Obedient)
