"""Encodes batches of messages and their results in the frames of the guest ABI."""

import re
import struct
from collections.abc import Iterator, Mapping

from .driver import describe_error, valid_text
from .host import Broker, Host, encode
from .transform import Drop, Hook, Keep, Message, Publication, Publisher, Reject, Replace, Result, Transform

HEADER = struct.Struct("<IBBHII")  # size, version, item kind, hook, items, 0
LENGTHS = struct.Struct("<4I")  # subject, reply, header, payload
FIELD = struct.Struct("<II")  # number, length
RESULT = struct.Struct("<BBBBI")  # verdict, changed parts, flags, 0, weight

VERSION, RESULTS = 1, 2
UNCHANGED, REPLACED, DROPPED, REJECTED, FAILED = 1, 2, 3, 4, 255
PUBLICATION = 254  # in place of a verdict
MORE = 2  # flag: the next item replaces the same message
MAX_FAILURE = 4096  # characters
HOOKS: dict[int, Hook] = {1: "publish", 2: "import", 4: "export", 8: "deliver", 16: "ingest"}


def transform_batch(driver: Transform, frame: bytes, broker: Broker | None = None) -> bytes:
    """Returns the frame of results for a frame of messages. It ends at the first message that fails."""
    items: list[bytes] = []
    try:
        for index, message in enumerate(read_messages(frame, broker)):
            result = encode_result(driver.transform(message))
            items += [encode_publication(each, index) for each in message.publications] + result
    except Exception as error:  # noqa: BLE001 - reported to the broker
        items.append(encode_item(FAILED, subject=describe_error(error)[:MAX_FAILURE].encode()))
    body = b"".join(items)
    return HEADER.pack(HEADER.size + len(body), VERSION, RESULTS, 0, len(items), 0) + body


def read_messages(frame: bytes, broker: Broker | None = None) -> Iterator[Message]:
    _, _, _, hook, count, _ = HEADER.unpack_from(frame)
    items = read_items(frame, count)
    context = next(items)
    account, connection_type, subscriber = map(decode_text, context[:3])
    publisher = read_publisher(context[3])
    host = Host(broker, account)
    for subject, reply, header, payload in items:
        yield Message(
            subject=decode_text(subject),
            reply=decode_text(reply),
            header=header,
            payload=payload,
            hook=HOOKS[hook],
            account=account,
            connection_type=connection_type,
            subscriber=subscriber,
            publisher=publisher,
            host=host,
        )


def read_publisher(context: bytes) -> Publisher | None:
    encoded = dict(read_fields(context)).get(1)
    if encoded is None:
        return None
    fields = dict(read_fields(encoded))
    return Publisher(
        user=decode_text(fields.get(1, b"")),
        account=decode_text(fields.get(2, b"")),
        tags=tuple(decode_text(value) for number, value in read_fields(encoded) if number == 3),
        address=decode_text(fields.get(4, b"")),
        id=int.from_bytes(fields.get(5, b""), "little"),
        client_id=decode_text(fields.get(6, b"")),
    )


def read_fields(fields: bytes) -> Iterator[tuple[int, bytes]]:
    offset = 0
    while offset < len(fields):
        number, length = FIELD.unpack_from(fields, offset)
        offset += FIELD.size
        yield number, fields[offset : offset + length]
        offset += length


def read_items(frame: bytes, count: int) -> Iterator[list[bytes]]:
    offset = HEADER.size
    for _ in range(count):
        lengths = LENGTHS.unpack_from(frame, offset)
        offset += LENGTHS.size
        parts = []
        for length in lengths:
            parts.append(frame[offset : offset + length])
            offset += length
        yield parts


def encode_result(result: Result) -> list[bytes]:
    match result:
        case Keep():
            return [encode_item(UNCHANGED)]
        case Drop() | []:
            return [encode_item(DROPPED)]
        case Reject(reason):
            return [encode_item(REJECTED, subject=valid_text(reason).encode())]
        case Replace():
            return [encode_replacement(result, 0)]
        case list():
            return [encode_replacement(each, MORE if n < len(result) else 0) for n, each in enumerate(result, 1)]
    raise TypeError(f"transform returned {type(result).__name__}, want Keep, Drop, Reject, Replace or a list")


def encode_replacement(new: Replace, flags: int) -> bytes:
    parts = [encode_text(new.subject), encode_text(new.reply), new.header, new.payload]
    changed = sum(1 << n for n, part in enumerate(parts) if part is not None)
    return RESULT.pack(REPLACED, changed, flags, 0, 0) + encode_parts([part or b"" for part in parts])


def encode_publication(p: Publication, message: int) -> bytes:
    parts = [encode(p.subject), b"", encode_header(p.header), p.payload]
    return RESULT.pack(PUBLICATION, p.qos, bool(p.retain), 0, message) + encode_parts(parts)


def encode_header(header: Mapping[str, str]) -> bytes:
    """Returns the header block. It refuses text that would become further headers."""
    if not header:
        return b""
    for name, value in header.items():
        if not re.fullmatch(r"[!-9;-~]+", name):
            raise ValueError(f"{name!r} is not a valid header name")
        if re.search(r"[\r\n]", value):
            raise ValueError(f"the header {name} has a line break")
    return encode("NATS/1.0\r\n" + "".join(f"{name}: {value}\r\n" for name, value in header.items()) + "\r\n")


def encode_item(verdict: int, subject: bytes = b"") -> bytes:
    return RESULT.pack(verdict, 0, 0, 0, 0) + encode_parts([subject, b"", b"", b""])


def encode_parts(parts: list[bytes]) -> bytes:
    return LENGTHS.pack(*map(len, parts)) + b"".join(parts)


# Clients can publish on subjects that are not UTF-8. Such bytes survive decoding and encoding.
def decode_text(part: bytes) -> str:
    return part.decode(errors="surrogateescape")


def encode_text(part: str | None) -> bytes | None:
    return None if part is None else part.encode(errors="surrogateescape")
