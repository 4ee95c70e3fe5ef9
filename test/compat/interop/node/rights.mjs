// Does each job as a user who has only the right to it.
import assert from "node:assert/strict";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { Objm } from "@nats-io/obj";
import { connect } from "@nats-io/transport-node";

const connections = [];
const patient = { timeout: 30000 };

async function logIn(user) {
  const nc = await connect({ servers: process.env.NATS_URL, user, pass: "p" });
  connections.push(nc);
  return { js: jetstream(nc, patient), manager: await jetstreamManager(nc, patient) };
}

async function takeOne({ js }, stream, name, text) {
  const message = await (await js.consumers.get(stream, name)).next();
  assert.equal(message.string(), text);
  assert.ok(await message.ackAck());
}

const reader = await logIn("reader");
assert.equal((await reader.manager.streams.getMessage("ORDERS", { seq: 1 })).string(), "order");
assert.equal((await reader.manager.direct.getMessage("ORDERS", { last_by_subj: "orders" })).string(), "order");
assert.equal((await (await reader.js.consumers.get("ORDERS")).next()).string(), "order");
const own = await reader.manager.consumers.add("ORDERS", { ack_policy: "explicit", inactive_threshold: 60e9 });
await takeOne(reader, "ORDERS", own.name, "order");
await reader.manager.consumers.delete("ORDERS", own.name);

const worker = await logIn("worker");
await worker.manager.consumers.add("JOBS", { durable_name: "work", ack_policy: "explicit" });
await worker.manager.consumers.update("JOBS", "work", { max_ack_pending: 7 });
await takeOne(worker, "JOBS", "work", "job");

const manager = await logIn("manager");
await manager.manager.consumers.add("ORDERS", { durable_name: "any", ack_policy: "explicit" });
await takeOne(manager, "ORDERS", "any", "order");
assert.ok((await manager.manager.consumers.list("ORDERS").next()).some((info) => info.name === "any"));
await manager.manager.consumers.delete("ORDERS", "any");

const writtenKeys = await new Kvm((await logIn("kv-writer")).js).open("prices");
await writtenKeys.put("tea", "3");
await writtenKeys.update("rum", "9", await writtenKeys.create("rum", "8"));
await writtenKeys.delete("rum");
await writtenKeys.purge("rum");

const readKeys = await new Kvm((await logIn("kv-reader")).js).open("prices");
assert.equal((await readKeys.get("tea")).string(), "3");
assert.deepEqual(await Array.fromAsync(await readKeys.keys()), ["tea"]);
assert.equal((await Array.fromAsync(await readKeys.history({ key: "tea" }))).length, 1);
for await (const entry of await readKeys.watch({ key: "tea" })) {
  assert.equal(entry.string(), "3");
  break;
}

const large = new Uint8Array(3 << 20);
const writtenFiles = await new Objm((await logIn("object-writer")).js).open("files");
await writtenFiles.putBlob({ name: "a" }, new Uint8Array(1));
await writtenFiles.putBlob({ name: "a" }, large);

const readFiles = await new Objm((await logIn("object-reader")).js).open("files");
assert.equal((await readFiles.getBlob("a")).length, large.length);
assert.deepEqual((await readFiles.list()).map((info) => info.name), ["a"]);
await writtenFiles.delete("a");

for (const nc of connections) {
  await nc.flush();
  await nc.close();
}
console.log("done");
