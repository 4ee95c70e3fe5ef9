// Package histories generates random histories of JetStream: streams with mirrors, sources, forwards and dead letters,
// their edits, their traffic, and disturbances that should change nothing for clients.
//
// A history is plain data that depends only on its seed. It names no client or protocol. Package
// test/process/model/twins runs it on two sets of servers, and compares them.
//
// [GenerateForClients] makes another kind of history, for MQTT, HTTP and webhook clients. The rest of this comment does
// not concern it.
//
// Clients publish to the origin streams A, B and C. All other streams only get copies. The generator leaves out what
// has several right results. For example, a stream with interest retention has either limits or readers that work in
// the background, because the speed of such a reader decides what a limit removes.
//
// This package's test fails if a field of a configuration, a trellis.* key or a publish header is neither generated
// nor excused with a reason.
package histories
