"""Does what the letters of the payload say; see publish_test.go."""

from trellis_plugin import Settings, serve
from trellis_plugin.transform import Description, Drop, Keep, Message, Replace, Result, Transform


class Publish(Transform):
    description = Description(
        name="publish",
        summary="publishes",
        hooks=["publish"],
        reads=["subject", "payload"],
        writes=["payload"],
        expansion=4,
    )

    def __init__(self, settings: Settings) -> None:
        pass

    def transform(self, message: Message) -> Result:
        letters = message.payload.decode()
        for letter in letters:
            if letter in "pr":
                message.publish("audit.plain", message.subject.encode())
            elif letter == "q":
                message.publish("audit.full", header={"A": "b"}, qos=1, retain=True)
        if "f" in letters:
            message.publish("audit.full", header={"A": "b\r\nC: d"})  # fails, as it would become two headers
        if "d" in letters:
            return Drop()
        return [Replace(payload=b"xy")] * letters.count("r") or Keep()


def main() -> None:
    serve(Publish)
