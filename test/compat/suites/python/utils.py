"""Starts the program under test for the tests of nats-py, which are published without the module that does so.

Each class has the servers that the tests expect of its name. The environment variable TRELLIS_TEST_BINARY names the program.
"""

import asyncio
import functools
import os
import shutil
import ssl
import subprocess
import tempfile
import time
import unittest
from pathlib import Path
from typing import ClassVar

SEED = "nats://127.0.0.1:6223"

JETSTREAM = "jetstream { store_dir: %r }"

LIMITED_JETSTREAM = """
jetstream { store_dir: %r, domain: test-domain }
no_auth_user: js
accounts {
  JS {
    users: [ { user: js, password: js } ]
    jetstream {
      max_mem: 64MB, max_file: 32MB, max_streams: 10, max_consumers: 20, max_ack_pending: 100
      mem_max_stream_bytes: 2048, disk_max_stream_bytes: 4096, max_bytes: true
    }
  }
}
"""

USER_WITHOUT_LOGIN = """
no_auth_user: foo
accounts {
  A {
    users: [
      { user: foo, password: foo }
      { user: bar, password: bar, permissions: { subscribe: { deny: foo } } }
    ]
  }
}
"""


class Server:
    """A process of the program, which can be stopped and started again with what it stored."""

    def __init__(self, port=4222, config="", options=()):
        self.http_port = port + 4000
        self.folder = tempfile.mkdtemp(prefix="trellis-suite-")
        path = os.path.join(self.folder, "server.conf")
        with open(path, "w") as file:
            file.write(config % self.folder if "%r" in config else config)
        self.command = [os.environ["TRELLIS_TEST_BINARY"], "-c", path, "-a", "127.0.0.1", "-p", str(port), "-m", str(self.http_port), *options]
        self.process = None

    def start(self):
        with open(os.path.join(self.folder, "log"), "w+") as log:
            self.process = subprocess.Popen(self.command, stderr=log)
            with open(log.name) as written:
                while "Server is ready" not in written.readline():
                    assert self.process.poll() is None, Path(log.name).read_text()
                    time.sleep(0.01)

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class ServersTestCase(unittest.TestCase):
    """Runs its servers while a test runs."""

    servers = ()  # arguments of Server, for each of them
    started = None  # how many of them run at the beginning; None for all

    def setUp(self):
        self.loop = asyncio.new_event_loop()
        self.server_pool = [Server(**arguments) for arguments in self.servers]
        for server in self.server_pool[: self.started]:
            server.start()

    def tearDown(self):
        for server in self.server_pool:
            server.stop()
            shutil.rmtree(server.folder)
        self.loop.close()


class SingleServerTestCase(ServersTestCase):
    servers: ClassVar = [{}]


class SingleJetStreamServerTestCase(ServersTestCase):
    servers: ClassVar = [{"config": JETSTREAM}]


class SingleJetStreamServerLimitsTestCase(ServersTestCase):
    servers: ClassVar = [{"config": LIMITED_JETSTREAM}]


class NoAuthUserServerTestCase(ServersTestCase):
    servers: ClassVar = [{"port": 4555, "config": USER_WITHOUT_LOGIN}]


class SingleWebSocketServerTestCase(ServersTestCase):
    servers: ClassVar = [{"config": 'websocket { listen: "127.0.0.1:8080", no_tls: true }'}]


class SingleWebSocketTLSServerTestCase(ServersTestCase):
    """Has a self-signed certificate, which the tests trust through ssl_ctx."""

    def setUp(self):
        folder = tempfile.mkdtemp(prefix="trellis-suite-")
        self.addCleanup(shutil.rmtree, folder)
        cert, key = os.path.join(folder, "cert.pem"), os.path.join(folder, "key.pem")
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost"
        options = ["-addext", "subjectAltName=DNS:localhost", "-out", cert, "-keyout", key]
        subprocess.run(request.split() + options, check=True, capture_output=True)
        self.ssl_ctx = ssl.create_default_context(cafile=cert)
        tls = f"tls {{ cert_file: {cert!r}, key_file: {key!r} }}"
        self.servers = [{"config": f'websocket {{ listen: "127.0.0.1:8081", {tls} }}'}]
        super().setUp()


class MultiServerAuthTestCase(ServersTestCase):
    servers: ClassVar = [
        {"port": 4223, "options": ["--user", "foo", "--pass", "bar"]},
        {"port": 4224, "options": ["--user", "hoge", "--pass", "fuga"]},
    ]


class MultiServerAuthTokenTestCase(ServersTestCase):
    servers: ClassVar = [
        {"port": 4223, "options": ["--auth", "token"]},
        {"port": 4224, "options": ["--auth", "token"]},
        {"port": 4225, "options": ["--auth", "secret"]},
    ]


def cluster(*options):
    """The arguments of three servers that join the first one."""
    return [
        {"port": 4223 + i, "options": ["--cluster", f"nats://127.0.0.1:{6223 + i}", "--routes", SEED, *options]}
        for i in range(3)
    ]


class ClusteringTestCase(ServersTestCase):
    servers: ClassVar = cluster("--cluster_name", "C1")
    started = 1


class ClusteringDiscoveryAuthTestCase(ServersTestCase):
    servers: ClassVar = cluster("--cluster_name", "C1", "--user", "foo", "--pass", "bar")


def without(reason):
    """A class whose tests are skipped for a reason."""
    return unittest.skip(reason)(type("Absent", (unittest.TestCase,), {}))


TLSServerTestCase = TLSServerHandshakeFirstTestCase = MultiTLSServerAuthTestCase = without("published without its certificates")
NkeysServerTestCase = TrustedServerTestCase = without("published without its keys")


def get_config_file(path):
    """The path of a file beside the tests."""
    return os.path.join(os.path.dirname(__file__), path)


def async_test(test, timeout=5):
    """Makes an ordinary test of a coroutine, which may take some seconds."""

    @functools.wraps(test)
    def run(self):
        asyncio.set_event_loop(self.loop)
        asyncio.run(asyncio.wait_for(test(self), timeout))

    return run


async_long_test = functools.partial(async_test, timeout=10)
