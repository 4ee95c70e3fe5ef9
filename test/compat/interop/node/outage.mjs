// Connects with the default reconnect settings, and prints a line when it has connected and when it has reconnected.
const { connect } = await import(process.argv[2]);

// After an error that is not about credentials, nats.js waits for its timeout, which is 20 s by default.
const nc = await connect({ servers: process.env.NATS_URL, user: "ann", pass: "secret", timeout: 3000 });
console.log("connected");
nc.closed().then(() => process.exit(1));
for await (const status of nc.status()) {
  if (status.type === "reconnect") {
    await nc.flush();
    console.log("reconnected");
    process.exit(0);
  }
}
