// Package wire encodes and decodes the four NATS Streaming messages that occur once per message: PubMsg, PubAck,
// MsgProto and Ack. It allocates nothing, and agrees with github.com/nats-io/stan.go/pb, which serves for all others.
// It also has the control message that servers exchange.
package wire
