"""Stores numbered messages in the stream ORDERS ("write"), or checks the first ones ("read COUNT")."""

import base64
import json
import socket
import sys

server = socket.create_connection(("127.0.0.1", 4222), timeout=60).makefile("rwb")
server.write(b'CONNECT {"verbose":false}\r\nSUB reply 1\r\n')


def request(subject, body):
    server.write(b"PUB %s reply %d\r\n%s\r\n" % (subject, len(body), body))
    server.flush()
    for line in server:
        if line.startswith(b"MSG"):
            return json.loads(server.read(int(line.split()[-1]) + 2))
        if line.startswith(b"PING"):
            server.write(b"PONG\r\n")
    sys.exit("the server has closed the connection")


def payload(number):
    return b"%d " % number * 200


if sys.argv[1] == "write":
    for number in range(1, 100_000):
        ack = request(b"orders.new", payload(number))
        assert ack.get("seq") == number, ack
        print(f"acknowledged {number};", flush=True)
else:
    for number in range(1, int(sys.argv[2]) + 1):
        stored = request(b"$JS.API.STREAM.MSG.GET.ORDERS", b'{"seq":%d}' % number)
        assert "message" in stored and base64.b64decode(stored["message"]["data"]) == payload(number), (number, stored)
    print("found", number)
