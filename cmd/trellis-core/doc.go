// Command trellis-core is the broker without modules: the NATS protocol with routes, gateways, leaf nodes and
// WebSocket, monitoring, the authenticators of nats-server, and the runtimes of process and WASM plugins.
//
//	trellis-core -c server.conf
//
// It refuses a configuration that needs a module, and names that. `trellis build` makes a program with those that are
// needed.
package main
