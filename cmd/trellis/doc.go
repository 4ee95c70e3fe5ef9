// Command trellis is the broker, and the commands that go with it.
//
//	trellis -c server.conf
//	trellis help
//
// With flags, or without arguments, it is the broker: it takes the flags and
// configuration files of nats-server, and trellis --help lists them. With a word
// it is a command (package cmd/commands).
//
// # Size
//
// No single part explains the size of the binary. Summed by go tool nm -size, Trellis is a third of the machine code.
// The largest libraries are esbuild, SQLite and CEL, with 2 to 2.5 MB each. Function tables, types and constants take
// more than the code. The linker must also keep methods that are never called, because net/rpc (in go-plugin) and
// text/template (in gRPC, rapid and others) look up methods by reflection. A program from `trellis build` without the
// process runtime can avoid both. docs/reference/performance.md has the sizes of such programs.
package main
