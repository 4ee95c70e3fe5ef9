"""An authenticator in Python. It lets in who is among its settings, and knows nothing of others.

people.conf beside this file has a broker run it; docs/plugins/processes.md explains the steps."""

import json
import os
import sys
from collections.abc import Iterator
from concurrent import futures
from typing import Any

import grpc
import grpc_tools

here = os.path.dirname(os.path.abspath(__file__))
sys.path += [os.path.join(here, "../../sdk/proto"), os.path.join(os.path.dirname(grpc_tools.__file__), "_proto")]
messages, services = grpc.protos_and_services("plugin.proto")

manifest = {"auth": {
    "name": "people",
    "reads": ["user", "password"],
    "options": [{"name": "people", "type": "map of strings", "required": True, "secret": True, "doc": "Passwords by name."}],
}}
people: dict[str, str] = {}


class Plugin(services.PluginServicer):  # type: ignore[name-defined]  # generated at run time
    def Describe(self, request: Any, context: grpc.ServicerContext) -> Any:
        return messages.DescribeResponse(manifest=json.dumps(manifest))

    def Open(self, requests: Iterator[Any], context: grpc.ServicerContext) -> Iterator[Any]:
        people.update(json.loads(next(requests).open.settings)["people"])
        yield messages.ToBroker(opened=messages.Opened())
        for request in requests:
            if request.HasField("close"):
                yield messages.ToBroker(closed=messages.Closed())
                return


class Authenticator(services.AuthenticatorServicer):  # type: ignore[name-defined]
    def Authenticate(self, attempt: Any, context: grpc.ServicerContext) -> Any:
        if attempt.user not in people:
            return messages.Verdict(outcome="NOT_MINE")
        if people[attempt.user] != attempt.password:
            return messages.Verdict(outcome="REJECT", detail="wrong password")
        return messages.Verdict(outcome="ACCEPT", identity=messages.Identity(user=attempt.user, key=attempt.user))


server = grpc.server(futures.ThreadPoolExecutor(max_workers=16))
services.add_PluginServicer_to_server(Plugin(), server)
services.add_AuthenticatorServicer_to_server(Authenticator(), server)

# The broker gives the certificates, and a folder to listen in. It wants to know where.
pem = {name: os.environ[name].encode() for name in ("TRELLIS_PLUGIN_KEY", "TRELLIS_PLUGIN_CERT", "PLUGIN_CLIENT_CERT")}
credentials = grpc.ssl_server_credentials(
    [(pem["TRELLIS_PLUGIN_KEY"], pem["TRELLIS_PLUGIN_CERT"])], pem["PLUGIN_CLIENT_CERT"], require_client_auth=True)
socket = os.path.join(os.environ["PLUGIN_UNIX_SOCKET_DIR"], "python")
server.add_secure_port("unix:" + socket, credentials)
server.start()
print(f"1|1|unix|{socket}|grpc", flush=True)
sys.stdin.read()  # it ends when the broker wants the plugin to end, or has ended itself
server.stop(grace=None)
