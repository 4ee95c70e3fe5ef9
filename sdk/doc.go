// Package sdk is the root of the packages from which a Trellis plugin is written.
//
// A plugin is a driver that implements one of three contracts. The same Go source runs in any of three runtimes.
// These commands write a working project, then build it and run its contract's conformance suite:
//
//	trellis plugin new transform --lang go tenant
//	trellis plugin test tenant
//
// # Contracts
//
//   - [github.com/trellismq/trellis/sdk/auth] decides who may connect, to which account, and with what permissions.
//   - [github.com/trellismq/trellis/sdk/transform] rewrites, splits, drops or rejects messages in transit.
//   - [github.com/trellismq/trellis/sdk/storage] stores the logs and documents that streams are made of.
//
// Each package has an example. In each, a Driver has two methods. Describe returns the driver's name, its options, and
// what it reads: the broker clears the parts of a login or a message that Reads does not list. Open takes the settings
// and returns the value that does the work.
//
// [github.com/trellismq/trellis/sdk/option] describes the options, so that the broker validates them before Open. A
// driver without settings leaves Options nil. [github.com/trellismq/trellis/sdk/host] gives an open driver the broker's
// log, clock and services. [github.com/trellismq/trellis/sdk/jsonindex] reads JSON payloads without decoding them.
//
// A driver that connects to a service reads its credentials for each connection, with
// [github.com/trellismq/trellis/sdk/textfile/reread] or [github.com/trellismq/trellis/sdk/httpclient].
//
// # Runtimes
//
// A process has the files and the network of the broker's user, and is restarted if it exits. It uses
// [github.com/trellismq/trellis/sdk/plugin]:
//
//	func main() { plugin.Serve(plugin.Drivers{Transform: Tenant{}}) }
//
// A WASM module runs in a sandbox inside the broker. It has no network, and only the files that the configuration
// grants. It uses [github.com/trellismq/trellis/sdk/guest/go], and is built with
// "GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared":
//
//	var _ = guest.Serve(guest.Drivers{Transform: Tenant{}})
//
//	func main() {}
//
// A compiled-in driver is the fastest, and is not isolated. "trellis build --help" says how to add one to a program.
//
// One key in the configuration chooses the runtime. The driver's settings are in config:
//
//	transforms: [
//	  { name: a, process: "./tenant", on: publish, subjects: "a.>", config: { tenant: acme } }
//	  { name: b, wasm: "tenant.wasm", on: publish, subjects: "b.>", config: { tenant: acme } }
//	  { name: c, driver: tenant,      on: publish, subjects: "c.>", config: { tenant: acme } }
//	]
//
// # Tests, other languages and modules
//
// The packages below [github.com/trellismq/trellis/sdk/conformance] check a driver against its contract in "go test".
// The folders guest and python hold the kits for C, Rust, AssemblyScript, TypeScript and Python. A new protocol or
// service is a module and not a driver: see [github.com/trellismq/trellis/plugins/module].
//
// This package itself holds only [Sources], which "trellis plugin new" copies into a project so that it builds offline.
package sdk
