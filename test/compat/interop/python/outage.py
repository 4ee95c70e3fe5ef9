"""Connects with the default reconnect settings, and prints a line when it has connected and when it has reconnected."""

import asyncio
import os

import nats


async def main() -> None:
    ended = asyncio.Event()

    async def end() -> None:
        ended.set()

    nc = await nats.connect(os.environ["NATS_URL"], user="ann", password="secret", reconnected_cb=end, closed_cb=end)
    print("connected", flush=True)
    await ended.wait()
    await nc.flush()
    print("reconnected", flush=True)
    await nc.close()


asyncio.run(main())
