"""The host services of transforms and authenticators (docs/plugins/services.md)."""

import itertools
import queue
import threading
from collections.abc import Iterator, Mapping
from datetime import timedelta

import grpc

import trellis_plugin.plugin_pb2 as pb


class HostError(Exception):
    """A host service has failed, or is not granted. If the driver does not catch it, its call fails."""


class Broker:
    """The calls of one open driver to the broker, which travel on its Open stream."""

    def __init__(self) -> None:
        self._outgoing: queue.SimpleQueue[pb.ToBroker | None] = queue.SimpleQueue()
        self._lock = threading.Lock()  # guards all below
        self._waiting: dict[int, queue.SimpleQueue[pb.Answer | None]] = {}
        self._ids = itertools.count(1)
        self._closed = False

    def serve(self, incoming: Iterator[pb.FromBroker]) -> Iterator[pb.ToBroker]:
        """Yields the requests until the broker closes the driver or disconnects."""
        threading.Thread(target=self._receive, args=(incoming,), daemon=True).start()
        return iter(self._outgoing.get, None)

    def _receive(self, incoming: Iterator[pb.FromBroker]) -> None:
        try:
            for message in incoming:
                if message.HasField("close"):
                    break
                with self._lock:
                    waiting = self._waiting.pop(message.answer.id, None)
                if waiting:
                    waiting.put(message.answer)
        except grpc.RpcError:
            pass  # the broker has disconnected
        finally:
            self._close()

    def _close(self) -> None:
        with self._lock:
            self._closed = True
            for waiting in self._waiting.values():
                waiting.put(None)
        self._outgoing.put(None)

    def call(self, request: pb.Request) -> pb.Answer:
        answers: queue.SimpleQueue[pb.Answer | None] = queue.SimpleQueue()
        with self._lock:
            if self._closed:
                raise HostError("driver is closed")
            request.id = next(self._ids)
            self._waiting[request.id] = answers
        self._outgoing.put(pb.ToBroker(request=request))
        answer = answers.get()
        if answer is None:
            raise HostError("driver is closed")
        if answer.HasField("failure"):
            raise HostError(answer.failure.text)
        return answer


class Host:
    """The host services for a message or an attempt. They work until the driver returns, and raise HostError.

    A transform's act in the account of the message. An authenticator names a bucket or a subject as "ACCOUNT/name".
    """

    def __init__(self, broker: Broker | None = None, account: str = "", call: int = 0) -> None:
        self._attempt = call
        self._broker = broker
        self._account = account

    def lookup(self, bucket: str, key: str) -> bytes | None:
        """Returns the value of a key in a key-value bucket, or None. It needs the grant `kv`."""
        lookup = pb.Lookup(account=self._account, bucket=encode(bucket), key=encode(key), call=self._attempt)
        answer = self._call(pb.Request(lookup=lookup))
        return answer.data if answer.found else None

    def increment(self, key: str, delta: int = 1, ttl: float = 0) -> int:
        """Atomically adds delta to a counter, and returns its new value. It needs the grant `counters`.

        A new counter is removed after ttl seconds, or never if that is 0.
        """
        increment = pb.Increment(account=self._account, key=encode(key), delta=delta)
        increment.ttl.FromTimedelta(timedelta(seconds=ttl))
        return self._call(pb.Request(increment=increment)).count

    def ask(self, subject: str, body: bytes, header: Mapping[str, str] | None = None, timeout: float = 1) -> bytes:
        """Sends a request, and returns the body of the reply within timeout seconds. It needs the grant `ask`."""
        ask = pb.Ask(account=self._account, subject=subject, header=header, body=body)
        ask.timeout.FromTimedelta(timedelta(seconds=timeout))
        return self._call(pb.Request(ask=ask)).data

    def verify_password(self, stored_hash: str, password: str) -> bool:
        """Checks a password against a bcrypt, Argon2id or PBKDF2 hash. Only authenticators may call it."""
        verify = pb.VerifyPassword(hash=encode(stored_hash), password=encode(password))
        return self._call(pb.Request(verify_password=verify)).found

    def announce(self, account: str = "", key: str = "") -> None:
        """Has the authenticator's connections in an account and with a key checked again. "" matches all."""
        self._call(pb.Request(announce=pb.Announce(account=account, key=key)))

    def _call(self, request: pb.Request) -> pb.Answer:
        if self._broker is None:
            raise HostError("not granted: the call does not come from a broker")
        return self._broker.call(request)


def encode(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
