// Package module is the contract between the core of a server and everything that extends it: protocols, services and
// sets of drivers. JetStream, MQTT and the console are modules, and so can a package of any other Go module be.
//
// A program lists its modules in main:
//
//	func main() { program.Main(streams.Module(), jetstream.Module(), line.Module(), drivers) }
//
// A [Module] describes options, drivers and commands, and makes [Component] values for each server. The server starts,
// reloads and stops those together with its own. A [Host] is a module's access to that server. Modules reach each
// other through [Provide] and [Find]. A [Connector] gives them NATS connections, for a remote caller or an account.
// Package core/codec serves a client protocol, and package moduletest checks the life cycle. See
// docs/plugins/modules.md.
package module
