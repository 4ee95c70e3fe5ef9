"""The authentication contract."""

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import ClassVar, Literal

from . import driver
from .host import Host

Field = Literal["user", "password", "token", "nkey", "signature", "jwt", "tls", "remote"]

Reason = Literal[
    "BAD_CREDENTIALS", "UNKNOWN_CREDENTIALS", "EXPIRED", "REVOKED",
    "CONNECTION_TYPE_NOT_ALLOWED", "SOURCE_NOT_ALLOWED", "OUTSIDE_HOURS",
]  # fmt: skip


@dataclass(frozen=True, kw_only=True)
class Description(driver.Description):
    reads: Sequence[Field]
    """The fields of an attempt that the driver receives; the others are empty."""
    cache_key: Sequence[Field | Literal["client"]] = ()
    """The fields that determine the verdict. With none, the driver is called for every attempt."""
    capabilities: Sequence[Literal["needs_nonce", "reevaluates", "rereads", "authorizes"]] = ()
    tick: str | None = None
    """The interval at which `Authenticator.tick` is called, such as "30s"."""


@dataclass(frozen=True, kw_only=True)
class Attempt:
    """What a connection presented."""

    now: datetime
    """The broker's time."""
    connection_type: str = "STANDARD"
    remote: str = ""
    client_name: str = ""
    user: str = ""
    password: str = field(default="", repr=False)
    token: str = field(default="", repr=False)
    jwt: str = field(default="", repr=False)
    nkey: str = ""
    signature: str = field(default="", repr=False)
    nonce: bytes = b""
    certificates: Sequence[bytes] = ()
    """The client's verified TLS chain in DER, leaf first."""
    recheck: bool = False
    """A live connection is checked again. That is no further use of a one-time credential."""
    previous_proof: str = ""
    """In a re-check, the `proof` of the identity that this driver has accepted."""
    host: Host = field(default_factory=Host, repr=False, compare=False)
    """The host services. `announce` also works after the call."""


@dataclass(frozen=True, kw_only=True)
class Subjects:
    """Permissions for one direction. `allow=None` allows all subjects that are not denied, and `allow=[]` none."""

    allow: Sequence[str] | None = None
    deny: Sequence[str] = ()
    authorize: Sequence[str] | None = None
    """The subjects that `Authenticator.authorize` decides. Other subjects then need to be in `allow`."""
    allow_topics: Sequence[str] | None = None
    """MQTT topic filters, whose subjects the broker adds to `allow`. With this list, only listed ones are allowed."""
    deny_topics: Sequence[str] = ()
    """MQTT topic filters, whose subjects the broker adds to `deny`."""


@dataclass(frozen=True, kw_only=True)
class Responses:
    """The permission to reply to requests. `None` sets no limit, and a zero stands for the default."""

    max: int | None = 1
    """The most replies to one request."""
    expires: timedelta | None = timedelta(minutes=2)
    """The time for replying."""


@dataclass(frozen=True, kw_only=True)
class Accept:
    """Accepts the connection with this identity. Without permissions it gets the account's default ones."""

    user: str
    key: str = ""
    """Names the credential and is no secret; default: the user."""
    account: str = ""
    publish: Subjects | None = None
    subscribe: Subjects | None = None
    expires: datetime | None = None
    tags: Sequence[str] = ()
    """Labels for monitoring and for transforms."""
    responses: Responses | None = None
    """Permits replies to received requests. Other subjects then need an allow list in `publish`."""
    streams: Mapping[str, Literal["read", "consume"]] | None = None
    """Rights to streams by name. "STREAM/CONSUMER" names one durable consumer, and "*" all streams.

    With `streams`, `kv` or `objects`, a side without an allow list allows nothing more.
    """
    kv: Mapping[str, Literal["read", "write"]] | None = None
    """Rights to key-value buckets by name."""
    objects: Mapping[str, Literal["read", "write"]] | None = None
    """Rights to object stores by name."""
    max_payload: int | None = None
    """The most bytes of a message's headers and payload. `None` and -1 set no limit."""
    max_subscriptions: int | None = None
    """The most subscriptions of a connection. `None` and -1 set no limit."""
    renamed: bool = False
    """Shows `user` in place of what the client has sent, such as a token."""
    display_name: str = ""
    """A further name for people to read."""
    proof: str = ""
    """Names the secret that has matched, and is none itself. A re-check gets it in `Attempt.previous_proof`."""
    issuer: str = ""
    """The key that signed the client's JWT."""
    bearer: bool = False
    """That JWT is enough to log in."""
    delegated: bool = False
    """That JWT does not describe this user, and is never disclosed."""


@dataclass(frozen=True)
class Reject:
    """Refuses the connection."""

    detail: str
    """For the broker's log; the client does not see it."""
    reason: Reason = "BAD_CREDENTIALS"
    notice: str = ""
    """Sent to the client."""


@dataclass(frozen=True)
class NotMine:
    """Leaves the attempt to the next authenticator."""


Verdict = Accept | Reject | NotMine


@dataclass(frozen=True, kw_only=True)
class Request:
    """Asks whether a user may use a subject."""

    now: datetime
    action: Literal["publish", "subscribe"]
    subject: str
    wildcard: bool = False
    """The subject has the token * or >."""
    queue: str = ""
    user: str = ""
    account: str = ""
    tags: Sequence[str] = ()
    topic: str = ""
    """For an MQTT client, the subject as a topic or filter."""
    client_id: str = ""
    host: Host = field(default_factory=Host, repr=False, compare=False)


class Authenticator(driver.Driver):
    contract = "auth"
    description: ClassVar[Description]

    @abstractmethod
    def authenticate(self, attempt: Attempt) -> Verdict:
        """Decides on an attempt. An exception is logged, and counts as an outage: the client tries again."""

    def authorize(self, request: Request) -> bool | None:
        """Decides on a subject, if the description has the capability "authorizes".

        `None` asks the next authenticator. An exception counts as an outage: the client waits.
        """
        raise NotImplementedError('the capability "authorizes" needs the method authorize')

    def tick(self) -> None:
        """Does periodic work, if the description has an interval."""
