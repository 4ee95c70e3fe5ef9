"""Behaves like test/system/plugins/probe."""

from trellis_plugin import Settings, serve
from trellis_plugin.host import HostError
from trellis_plugin.transform import Description, Message, Reject, Replace, Result, Transform


def call(message: Message) -> bytes:
    argument, p = message.payload.decode(), message.publisher
    match message.subject:
        case "call.lookup":
            value = message.host.lookup("customers", argument)
            return b"missing" if value is None else value
        case "call.increment":
            return b"%d" % message.host.increment(argument)
        case "call.ask":
            return message.host.ask(argument, b"question", timeout=60)
        case "call.fail":
            raise RuntimeError(argument)
    return " ".join([p.user, p.account, p.address, *p.tags]).encode() if p else b"unknown"


class Probe(Transform):
    description = Description(
        name="probe",
        summary="calls host services",
        hooks=["publish"],
        reads=["subject", "payload", "publisher"],
        writes=["payload"],
    )

    def __init__(self, settings: Settings) -> None:
        pass

    def transform(self, message: Message) -> Result:
        try:
            return Replace(payload=call(message))
        except HostError as error:
            return Reject(str(error))


def main() -> None:
    serve(Probe)
