// Package interop runs published NATS clients of other languages against the program: Node (nats,
// @nats-io/transport-node), Python (nats-py), Rust (async-nats), Java (jnats), C (cnats). It has tests only; those of
// nats.go are in test/process/clients.
//
// Each client is a small program in a folder of its own that takes the server's URL from NATS_URL, goes through the same steps and prints
// "ok STEP" after each. Before the step "reconnect" it prints "restart"; the test then kills the server and starts it again on the same
// port. Whatever else goes wrong ends the program with a message and an exit code. Node, Python and Rust go on with JetStream: a stream,
// a consumer, a bucket of keys and one of objects.
//
// nats.js, nats-py and the nats tool also do each job of a stream or a bucket as a user who has only the right to it.
//
// nats.js also runs in headless Chromium, over WebSocket, and so does the console, against a cluster under load.
// An EventSource there reads a stream from the HTTP API, directly and behind nginx. The API also has to tell listed
// pages from foreign ones.
//
// The page of examples/shop runs there too, on three servers that are reconfigured, restarted and killed while its
// customers order.
//
// The files and commands of the guides in docs/guides/applications are run as they are printed.
//
// The packages standardwebhooks of Python and npm verify the requests of the module webhooks.
//
// The clients' packages come from the network, so the clients are skipped unless TRELLIS_INTEROP is set; .ci/run sets it. A client whose
// toolchain is missing is skipped too. The tools of NATS, nats and nsc, are run where they are installed. Rust and Java
// run at full size only.
//
// The MQTT tests run mosquitto_pub and mosquitto_sub where they are installed, and the Paho client for Python.
//
// The LDAP tests run the examples of docs/guides/auth/single-sign-on.md against slapd where it is installed.
package interop
