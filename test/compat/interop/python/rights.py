"""Does each job as a user who has only the right to it."""

import asyncio
import os

import nats
from nats.aio.client import Client
from nats.js import JetStreamContext

TIMEOUT = 30
connections: list[Client] = []


def expect(got: object, want: object) -> None:
    if got != want:
        raise AssertionError(f"got {got!r}, want {want!r}")


async def log_in(user: str) -> JetStreamContext:
    nc = await nats.connect(os.environ["NATS_URL"], user=user, password="p")
    connections.append(nc)
    return nc.jetstream(timeout=TIMEOUT)


async def streams() -> None:
    reader = await log_in("reader")
    await reader.account_info()
    expect((await reader.get_msg("ORDERS", 1)).data, b"order")
    expect((await reader.get_last_msg("ORDERS", "orders", direct=True)).data, b"order")
    ordered = await reader.subscribe("orders", ordered_consumer=True)
    expect((await ordered.next_msg(TIMEOUT)).data, b"order")
    await (await (await reader.subscribe("orders")).next_msg(TIMEOUT)).ack_sync(TIMEOUT)
    await (await (await reader.pull_subscribe("orders")).fetch(1, TIMEOUT))[0].ack_sync(TIMEOUT)

    jobs = await (await log_in("worker")).pull_subscribe("jobs", "work")
    await (await jobs.fetch(1, TIMEOUT))[0].ack_sync(TIMEOUT)
    expect((await jobs.consumer_info()).ack_floor.stream_seq, 1)

    manager = await log_in("manager")
    await (await (await manager.subscribe("orders", durable="any")).next_msg(TIMEOUT)).ack_sync(TIMEOUT)
    expect("any" in [info.name for info in await manager.consumers_info("ORDERS")], True)
    await manager.delete_consumer("ORDERS", "any")


async def keys() -> None:
    written = await (await log_in("kv-writer")).key_value("prices")
    await written.put("tea", b"3")
    await written.update("rum", b"9", await written.create("rum", b"8"))
    await written.delete("rum")
    await written.purge("rum")
    await written.purge_deletes(0)

    read = await (await log_in("kv-reader")).key_value("prices")
    expect((await read.get("tea")).value, b"3")
    expect(await read.keys(), ["tea"])
    expect(len(await read.history("tea")), 1)
    watcher = await read.watch("tea")
    expect((await watcher.updates(TIMEOUT)).value, b"3")
    await watcher.stop()


async def objects() -> None:
    large = b"x" * (3 << 20)
    written = await (await log_in("object-writer")).object_store("files")
    await written.put("a", b"first")
    await written.put("a", large)

    read = await (await log_in("object-reader")).object_store("files")
    expect((await read.get("a")).data == large, True)
    expect([info.name for info in await read.list()], ["a"])
    await written.delete("a")


async def main() -> None:
    await streams()
    await keys()
    await objects()
    for nc in connections:
        await nc.flush()
        await nc.close()
    print("done")


asyncio.run(main())
