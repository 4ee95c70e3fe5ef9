"""Publishes to a stream, and prints the reason why that fails."""

import asyncio
import os

import nats
from nats.js.errors import APIError


async def main() -> None:
    nc = await nats.connect(os.environ["NATS_URL"])
    reply = await nc.request("orders", b"x", timeout=30)
    if (reply.headers or {}).get("Nats-Service-Error-Code") != "403":
        raise AssertionError(f"a rejected request has the headers {reply.headers}")
    try:
        await nc.jetstream().publish("orders", b"x", timeout=30)
    except APIError as error:
        print(error.description)
    await nc.close()


asyncio.run(main())
