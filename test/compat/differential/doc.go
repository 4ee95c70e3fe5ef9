// Package differential sends the same requests to Trellis and to nats-server and compares the responses field by field.
//
// It is a module of its own so that the product does not depend on nats-server. Both servers run as child processes.
package differential
