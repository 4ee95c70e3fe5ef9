// Publishes the given messages, then prints what the durable receives, up to the message "last".
// It acknowledges everything except "skipped".
import { once } from "node:events";
import process from "node:process";
import { promisify } from "node:util";
import stan from "node-nats-streaming";

const connection = stan.connect("test-cluster", "node", { url: process.env.NATS_URL, connectTimeout: 30000 });
await once(connection, "connect");
for (const data of process.argv.slice(2)) {
  await promisify(connection.publish.bind(connection))("orders", data);
}
const options = connection.subscriptionOptions().setDurableName("d").setDeliverAllAvailable().setManualAckMode(true);
connection.subscribe("orders", options).on("message", (message) => {
  process.stdout.write(`${message.getSequence()} ${message.getData()} ${message.isRedelivered()}\n`);
  if (message.getData() !== "skipped") {
    message.ack();
  }
  if (message.getData() === "last") {
    connection.close();
  }
});
await once(connection, "close");
