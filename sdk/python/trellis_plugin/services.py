"""The gRPC services of plugin.proto."""

import dataclasses
import itertools
import json
from collections.abc import Iterator
from typing import Any

import grpc

import trellis_plugin.plugin_pb2 as pb

from . import frames, verdicts
from .auth import Authenticator
from .driver import Driver, Settings, describe_error, valid_text
from .host import Broker
from .transform import Transform


def manifest(driver: type[Driver]) -> str:
    def without_none(members: list[tuple[str, Any]]) -> dict[str, Any]:
        return {name: value for name, value in members if value is not None}

    return json.dumps({driver.contract: dataclasses.asdict(driver.description, dict_factory=without_none)}, indent=2)


def read_settings(driver: type[Driver], text: str) -> Settings:
    """Applies the defaults. The broker ignores the case of option names, and passes them on as written."""
    written = {name.lower(): value for name, value in json.loads(text).items()}
    settings = {o.name: written.get(o.name.lower(), o.default) for o in driver.description.options}
    return {name: value for name, value in settings.items() if value is not None}


def instance_id(context: grpc.ServicerContext) -> str:
    return str(dict(context.invocation_metadata()).get("trellis-instance"))


class Services:
    """Opens instances of one driver class, and routes each call to its instance."""

    def __init__(self, driver: type[Driver]) -> None:
        self._driver = driver
        self._instances: dict[str, Driver] = {}
        self._brokers: dict[str, Broker] = {}  # by instance too
        self._ids = itertools.count(1)

    def handlers(self) -> list[grpc.GenericRpcHandler]:
        unary, streaming = grpc.unary_unary_rpc_method_handler, grpc.stream_stream_rpc_method_handler
        services: dict[str, dict[str, Any]] = {
            "Plugin": {
                "Describe": unary(self._describe, pb.DescribeRequest.FromString, pb.DescribeResponse.SerializeToString),
                "Open": streaming(self._open, pb.FromBroker.FromString, pb.ToBroker.SerializeToString),
            },
            "Authenticator": {
                "Authenticate": unary(self._authenticate, pb.Attempt.FromString, pb.Verdict.SerializeToString),
                "Tick": unary(self._tick, pb.TickRequest.FromString, pb.TickResponse.SerializeToString),
            },
            "Authorizer": {
                "Authorize": unary(self._authorize, pb.AuthorizeRequest.FromString, pb.Decision.SerializeToString),
            },
            "Transformer": {"Transform": streaming(self._transform, pb.Frame.FromString, pb.Frame.SerializeToString)},
        }
        return [grpc.method_handlers_generic_handler("trellis.plugin.v1." + name, m) for name, m in services.items()]

    def _describe(self, _request: pb.DescribeRequest, _context: grpc.ServicerContext) -> pb.DescribeResponse:
        return pb.DescribeResponse(manifest=manifest(self._driver))

    def _open(self, requests: Iterator[pb.FromBroker], _context: grpc.ServicerContext) -> Iterator[pb.ToBroker]:
        """Keeps a driver open until the broker closes it or disconnects."""
        settings = next(requests).open.settings
        try:
            driver = self._driver(read_settings(self._driver, settings))
        except Exception as error:  # noqa: BLE001 - reported to the broker
            text = valid_text(str(error)) if type(error) is ValueError else describe_error(error)
            yield pb.ToBroker(opened=pb.Opened(failure=pb.Failure(text=text)))
            return
        instance = next(self._ids)
        broker = Broker()
        self._brokers[str(instance)] = broker
        self._instances[str(instance)] = driver
        failure = None
        try:
            yield pb.ToBroker(opened=pb.Opened(instance=instance))
            yield from broker.serve(requests)
        finally:
            del self._instances[str(instance)]
            del self._brokers[str(instance)]
            try:
                driver.close()
            except Exception as error:  # noqa: BLE001 - reported to the broker
                failure = pb.Failure(text=describe_error(error))
        yield pb.ToBroker(closed=pb.Closed(failure=failure))

    def _instance(self, context: grpc.ServicerContext) -> Driver | None:
        return self._instances.get(instance_id(context))

    def _authenticate(self, attempt: pb.Attempt, context: grpc.ServicerContext) -> pb.Verdict:
        driver = self._instance(context)
        if not isinstance(driver, Authenticator):
            return pb.Verdict(failure=pb.Failure(text="no authenticator is open", kind="CLOSED"))
        return verdicts.authenticate(driver, attempt, self._brokers.get(instance_id(context)))

    def _authorize(self, request: pb.AuthorizeRequest, context: grpc.ServicerContext) -> pb.Decision:
        driver = self._instance(context)
        if not isinstance(driver, Authenticator):
            return pb.Decision(failure=pb.Failure(text="no authenticator is open", kind="CLOSED"))
        return verdicts.authorize(driver, request, self._brokers.get(instance_id(context)))

    def _tick(self, _request: pb.TickRequest, context: grpc.ServicerContext) -> pb.TickResponse:
        driver = self._instance(context)
        try:
            if isinstance(driver, Authenticator):
                driver.tick()
        except Exception as error:  # noqa: BLE001 - reported to the broker
            return pb.TickResponse(failure=pb.Failure(text=describe_error(error)))
        return pb.TickResponse()

    def _transform(self, batches: Iterator[pb.Frame], context: grpc.ServicerContext) -> Iterator[pb.Frame]:
        driver = self._instance(context)
        if not isinstance(driver, Transform):
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "no transform is open")
            return
        broker = self._brokers.get(instance_id(context))
        for batch in batches:
            yield pb.Frame(id=batch.id, frame=frames.transform_batch(driver, batch.frame, broker))
