// Package clientprotocol tests the NATS client protocol of one server, as listed in
// test/repo/checklist/spec/01-client-protocol.md. The tests use raw sockets, unless the checklist line names a client
// library. Most servers run in process, unless TRELLIS_TEST_BINARY is set. The files follow the checklist's headings.
//
// The files named websocket test that listener: the upgrade, frames, and NATS, MQTT and leaf nodes over it. Their
// servers run in process; the clients are nats.go and a raw client that sends any frame.
package clientprotocol
