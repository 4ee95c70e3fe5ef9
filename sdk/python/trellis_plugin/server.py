"""The life of a plugin process: handshake, logging and exit."""

import json
import logging
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import grpc

from .driver import Driver
from .services import Services, manifest

MAX_MESSAGE = 128 << 20  # bytes, as in the broker
THREADS = 64  # concurrent calls, including one for the open driver


class JSONFormatter(logging.Formatter):
    """Formats a record as one line of JSON, whose level the broker keeps."""

    def format(self, record: logging.LogRecord) -> str:
        levels = {logging.ERROR: "ERROR", logging.WARNING: "WARN", logging.INFO: "INFO"}
        level = next((name for least, name in levels.items() if record.levelno >= least), "DEBUG")
        return json.dumps({"level": level, "msg": super().format(record)})


def listen(server: grpc.Server, credentials: grpc.ServerCredentials) -> tuple[str, str]:
    """Returns the network and the address: a Unix socket, or on Windows a loopback port."""
    if sys.platform == "win32":
        port = server.add_secure_port("127.0.0.1:0", credentials)
        return "tcp", f"127.0.0.1:{port}"
    socket = os.path.join(os.environ["PLUGIN_UNIX_SOCKET_DIR"], "python")
    server.add_secure_port("unix:" + socket, credentials)
    return "unix", socket


def serve(driver: type[Driver]) -> None:
    """Serves the broker that started this process, until it closes standard input.

    Records of the `logging` module go to the broker's log, from level INFO unless the driver sets another.
    """
    if "TRELLIS_PLUGIN_KEY" not in os.environ:
        if sys.argv[1:] != ["manifest"]:
            sys.exit("This program is a Trellis plugin, which a broker starts. The argument 'manifest' describes it.")
        print(manifest(driver), file=sys.__stdout__)
        return
    sys.stdout = sys.stderr  # which is line-buffered, so that a crash loses no printed line
    handler = logging.StreamHandler()
    handler.setFormatter(JSONFormatter())
    logging.basicConfig(level=logging.INFO, handlers=[handler])

    server = grpc.server(
        ThreadPoolExecutor(THREADS),
        handlers=Services(driver).handlers(),
        options=[("grpc.max_receive_message_length", MAX_MESSAGE)],
    )
    key, certificate, broker = (
        os.environ[name].encode() for name in ("TRELLIS_PLUGIN_KEY", "TRELLIS_PLUGIN_CERT", "PLUGIN_CLIENT_CERT")
    )
    credentials = grpc.ssl_server_credentials([(key, certificate)], broker, require_client_auth=True)
    network, address = listen(server, credentials)
    server.start()
    print(f"1|1|{network}|{address}|grpc", file=sys.__stdout__, flush=True)
    sys.stdin.read()
    server.stop(grace=None).wait()
