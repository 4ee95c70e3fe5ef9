// Package websocket holds the black-box tests of the WebSocket listener: the upgrade, frames, the NATS protocol and
// leaf nodes over it. The servers run in process; the clients are nats.go and a raw client that sends any frame.
package websocket
