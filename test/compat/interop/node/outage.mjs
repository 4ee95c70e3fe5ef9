// Connects with the default reconnect settings, and prints a line when it has connected and when it has reconnected.
const { connect } = await import(process.argv[2]);

const nc = await connect({ servers: process.env.NATS_URL, user: "ann", pass: "secret" });
console.log("connected");
nc.closed().then(() => process.exit(1));
for await (const status of nc.status()) {
  if (status.type === "reconnect") {
    await nc.flush();
    console.log("reconnected");
    process.exit(0);
  }
}
