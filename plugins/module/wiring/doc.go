// Package wiring declares what the core and the built-in modules provide to each other with module.Provide, beyond the
// public contract: control of the start, the connections to other servers, and the calls that the core makes into a
// module if the program has it. It imports no module. Package streamhost does the same for the users of streams.
package wiring
