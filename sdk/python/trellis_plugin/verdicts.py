"""Converts attempts and verdicts between the authentication contract and protocol buffers."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

import trellis_plugin.plugin_pb2 as pb

from .auth import Accept, Attempt, Authenticator, NotMine, Reject, Request, Responses, Subjects, Verdict
from .driver import describe_error, valid_text
from .host import Broker, Host

USER_NAME = re.compile(r"[^\x00-\x1f\x7f-\x9f]+")
# A shorter secret would be found in ordinary words, and be revealed by the gaps.
MIN_HIDDEN_LENGTH = 4
# The broker would take the earliest datetime for "never".
EARLIEST_EXPIRY = datetime(1970, 1, 2, tzinfo=UTC)


def authenticate(driver: Authenticator, attempt: pb.Attempt, broker: Broker | None) -> pb.Verdict:
    verdict: Verdict | None = None
    try:
        verdict = driver.authenticate(decode_attempt(attempt, broker))
        return encode_verdict(verdict)
    except Exception as error:  # noqa: BLE001 - reported to the broker
        text = without_secrets(describe_error(error), attempt)
        if attempt.recheck and isinstance(verdict, Accept | Reject):  # an outage would keep the old rights
            return pb.Verdict(outcome="REJECT", detail=f"malformed verdict: {text}")
        return pb.Verdict(failure=pb.Failure(text=text))


def authorize(driver: Authenticator, request: pb.AuthorizeRequest, broker: Broker | None) -> pb.Decision:
    try:
        answer: object = driver.authorize(decode_request(request, broker))
    except Exception as error:  # noqa: BLE001 - reported to the broker
        return pb.Decision(failure=pb.Failure(text=describe_error(error)))
    if answer is None:
        return pb.Decision(outcome="NOT_MINE")
    if not isinstance(answer, bool):  # Reject(...) would count as true
        detail = f"authorize returned {type(answer).__name__}, want True, False or None"
        return pb.Decision(outcome="REJECT", detail=detail)
    return pb.Decision(outcome="ACCEPT" if answer else "REJECT")


def decode_request(request: pb.AuthorizeRequest, broker: Broker | None) -> Request:
    return Request(
        now=request.now.ToDatetime(UTC),
        action="publish" if request.action == "publish" else "subscribe",
        subject=request.subject,
        wildcard=request.wildcard,
        queue=request.queue,
        user=request.user,
        account=request.account,
        tags=tuple(request.tags),
        topic=request.topic,
        client_id=request.client_id,
        host=Host(broker, call=request.call),
    )


def without_secrets(text: str, attempt: pb.Attempt) -> str:
    for secret in (attempt.password, attempt.token, attempt.jwt):
        if len(secret) >= MIN_HIDDEN_LENGTH:
            text = text.replace(secret, "[REDACTED]")
    return text


def decode_attempt(attempt: pb.Attempt, broker: Broker | None) -> Attempt:
    return Attempt(
        now=attempt.now.ToDatetime(UTC),
        connection_type=attempt.type,
        remote=attempt.remote,
        client_name=attempt.name,
        recheck=attempt.recheck,
        previous_proof=attempt.before.proof,
        user=attempt.user,
        password=attempt.password,
        token=attempt.token,
        jwt=attempt.jwt,
        nkey=attempt.nkey,
        signature=attempt.signature,
        nonce=attempt.nonce,
        certificates=list(attempt.tls.peer_certificates),
        host=Host(broker, call=attempt.call),
    )


def encode_verdict(verdict: Verdict) -> pb.Verdict:
    match verdict:
        case Accept():
            return pb.Verdict(outcome="ACCEPT", identity=encode_identity(verdict))
        case Reject(detail, reason, notice):
            return pb.Verdict(outcome="REJECT", reason=reason, detail=valid_text(detail), notice=valid_text(notice))
        case NotMine():
            return pb.Verdict(outcome="NOT_MINE")
    raise TypeError(f"authenticate returned {type(verdict).__name__}, want Accept, Reject or NotMine")


def encode_identity(accept: Accept) -> pb.Identity:
    # Protocol buffers would take None for a member that is left out.
    if not isinstance(accept.user, str) or not USER_NAME.fullmatch(accept.user):
        raise ValueError("user must be a string that is not empty and has no control character")
    if not isinstance(accept.account, str):
        raise TypeError("account must be a string")
    if accept.display_name and not USER_NAME.fullmatch(accept.display_name):
        raise ValueError("display_name has a control character")
    identity = pb.Identity(
        user=accept.user,
        name=accept.display_name,
        renamed=accept.renamed,
        account=accept.account,
        max_payload=encode_limit("max_payload", accept.max_payload),
        max_subscriptions=encode_limit("max_subscriptions", accept.max_subscriptions),
        tags=accept.tags,
        issuer=accept.issuer,
        bearer=accept.bearer,
        delegated=accept.delegated,
        key=accept.key or accept.user,
        proof=accept.proof,
    )
    if accept.publish is not None:
        identity.permissions.publish.CopyFrom(encode_subjects(accept.publish))
    if accept.subscribe is not None:
        identity.permissions.subscribe.CopyFrom(encode_subjects(accept.subscribe))
    if accept.responses is not None:
        identity.permissions.responses.CopyFrom(encode_responses(accept.responses))
    for kind, rights in (("streams", accept.streams), ("kv", accept.kv), ("objects", accept.objects)):
        if rights is not None:
            add_rights(identity.permissions, kind, rights)
    if accept.expires is not None:
        identity.expires.FromDatetime(max(accept.expires.astimezone(UTC), EARLIEST_EXPIRY))
    return identity


def add_rights(permissions: pb.Permissions, kind: str, rights: Mapping[str, str]) -> None:
    if not isinstance(rights, Mapping):
        raise TypeError(f'{kind} must be a mapping such as {{"NAME": "read"}}, or None')
    permissions.rights.extend(pb.Right(kind=kind, name=name, access=access) for name, access in rights.items())
    for side in (permissions.publish, permissions.subscribe):  # also for a broker that skips the rights
        side.nothing = not side.allow


def encode_limit(name: str, limit: int | None) -> int:
    """Returns a limit as the broker reads it: 0 sets none, and a negative one allows nothing."""
    if limit is None or limit == -1:
        return 0
    if type(limit) is not int or limit < 0:
        raise ValueError(f"{name} must be an integer from 0, or None or -1 for no limit")
    return limit or -1


def encode_responses(responses: Responses) -> pb.Responses:
    if not isinstance(responses, Responses):
        raise TypeError("responses must be Responses(), or None")
    encoded = pb.Responses(max=-1 if responses.max is None else responses.max)
    encoded.expires.FromTimedelta(timedelta(seconds=-1) if responses.expires is None else responses.expires)
    return encoded


def encode_subjects(subjects: Subjects) -> pb.Subjects:
    # A string is a sequence too, of one-letter subjects such as ">".
    if isinstance(subjects.allow, str) or isinstance(subjects.deny, str):
        raise TypeError("allow and deny are lists of subjects")
    if isinstance(subjects.authorize, str):
        raise TypeError("authorize is a list of subjects")
    if isinstance(subjects.allow_topics, str) or isinstance(subjects.deny_topics, str):
        raise TypeError("allow_topics and deny_topics are lists of topic filters")
    encoded = pb.Subjects(
        allow=subjects.allow,
        deny=subjects.deny,
        authorize=subjects.authorize,
        allow_topics=subjects.allow_topics,
        deny_topics=subjects.deny_topics,
    )
    restricts = subjects.allow is not None or subjects.authorize is not None or subjects.allow_topics is not None
    encoded.nothing = restricts and not encoded.allow
    if encoded.deny_topics:
        # A broker that skips the denied topics must deny everything.
        encoded.deny.append(">")
        encoded.deny_fallback = True
    return encoded
