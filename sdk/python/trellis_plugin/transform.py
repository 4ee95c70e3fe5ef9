"""The transform contract."""

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar, Literal

from . import driver
from .host import Host

Hook = Literal["publish", "import", "export", "deliver", "ingest"]
Part = Literal["subject", "reply", "header", "payload"]


@dataclass(frozen=True, kw_only=True)
class Description(driver.Description):
    hooks: Sequence[Hook]
    reads: Sequence[Part | Literal["account", "connection", "subscriber", "publisher"]]
    """The parts of a message that the driver receives; the others are empty."""
    writes: Sequence[Part] = ()
    dependence: Literal["message", "subject"] = "message"
    """With "subject", the broker caches the result for each subject."""
    stateful: bool = False
    effects: bool = False
    """Calls have side effects, so no message is passed twice."""
    expansion: int = 1
    """The maximum number of messages that replace one."""


@dataclass(frozen=True, kw_only=True)
class Publisher:
    """The client that published a message."""

    user: str = ""
    """The user's name or public nkey; empty without authentication."""
    account: str = ""
    tags: Sequence[str] = ()
    address: str = ""
    id: int = 0
    """Identifies the connection on its server."""
    client_id: str = ""
    """The ID that an MQTT client has chosen for itself."""


@dataclass(frozen=True)
class Publication:
    """A message of the transform's own; see Message.publish."""

    subject: str
    payload: bytes = b""
    header: Mapping[str, str] = field(default_factory=dict)
    qos: Literal[0, 1] = 0
    retain: bool = False


@dataclass(frozen=True, kw_only=True)
class Message:
    subject: str = ""
    reply: str = ""
    header: bytes = b""
    """The whole block, from "NATS/1.0" to the empty line."""
    payload: bytes = b""
    hook: Hook = "publish"
    account: str = ""
    connection_type: str = ""
    subscriber: str = ""
    publisher: Publisher | None = None
    """None if the driver does not read it, or the broker does not know it."""
    host: Host = field(default_factory=Host, compare=False, repr=False)
    """The host services in the message's account."""
    publications: list[Publication] = field(default_factory=list, compare=False, repr=False)
    """What the driver has published so far, for unit tests."""

    def publish(
        self,
        subject: str,
        payload: bytes = b"",
        header: Mapping[str, str] | None = None,
        *,
        qos: Literal[0, 1] = 0,
        retain: bool = False,
    ) -> None:
        """Has the broker publish a message after the call, in this message's account. It needs the grant `publish`.

        It is sent whatever becomes of this message, unless the driver raises. qos and retain are for MQTT subscribers.
        """
        self.publications.append(Publication(subject, bytes(memoryview(payload)), dict(header or {}), qos, retain))


@dataclass(frozen=True)
class Keep:
    """Leaves the message unchanged."""


@dataclass(frozen=True)
class Drop:
    """Drops the message silently."""


@dataclass(frozen=True)
class Reject:
    """Drops the message and sends the reason to its publisher."""

    reason: str


@dataclass(frozen=True, kw_only=True)
class Replace:
    """Replaces the parts that are not None. An empty reply or header removes that part."""

    subject: str | None = None
    reply: str | None = None
    header: bytes | None = None
    payload: bytes | None = None


Result = Keep | Drop | Reject | Replace | list[Replace]
"""A list splits the message, and an empty one drops it."""


class Transform(driver.Driver):
    contract = "transform"
    description: ClassVar[Description]

    @abstractmethod
    def transform(self, message: Message) -> Result:
        """Returns what becomes of a message. After an exception, the pipeline's `on_error` applies to it."""
