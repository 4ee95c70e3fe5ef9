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
// No single part explains the size of the binary. Summed by go tool nm -size, the machine code is 7.1 MB of Trellis,
// 5.8 MB of Go's runtime and standard library, 4.0 MB of SQL drivers, 2.0 MB of gRPC and protobuf, 1.2 MB of wazero,
// 0.6 MB of conformance suites and 2.8 MB of other libraries. Function tables, types and constants take the rest. About
// a tenth of the binary is methods that are never called. The linker must keep them, because net/rpc (in go-plugin) and
// text/template (in rapid and others) look up methods by reflection.
package main
