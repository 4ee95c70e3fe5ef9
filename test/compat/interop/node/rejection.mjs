// Publishes to a stream, and prints the reason why that fails.
const { connect } = await import(process.argv[2]);

const nc = await connect({ servers: process.env.NATS_URL });
const { ServiceError } = await import("nats");
const error = ServiceError.toServiceError(await nc.request("orders", "x", { timeout: 30000 }));
if (error?.code !== 403) throw new Error(`a rejected request gives the service error ${error}`);

const js = nc.jetstream?.() ?? (await import("@nats-io/jetstream")).jetstream(nc);
try {
  await js.publish("orders", "x", { timeout: 30000 });
} catch (e) {
  console.log(e.api_error?.description ?? e.message); // the message of nats.js 2 is only the code
}
await nc.close();
