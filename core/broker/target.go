package broker

import "github.com/trellismq/trellis/core/delivery"

// Kind is the type of connection behind a [Target].
type Kind uint8

// The kinds.
const (
	KindClient  = Kind(delivery.KindClient)
	KindRouter  = Kind(delivery.KindRouter)
	KindGateway = Kind(delivery.KindGateway)
	KindLeaf    = Kind(delivery.KindLeaf)
	KindService = Kind(delivery.KindService) // in this process, such as JetStream or the system services
)

// Transport carries the output of a client. TryWrite and Write are called by one goroutine at a time,
// and must neither keep nor change bufs.
type Transport interface {
	// TryWrite writes as much of bufs as it can without blocking, and returns the number of bytes written. A
	// transport that cannot write without blocking returns zero. An error means that the connection is broken.
	TryWrite(bufs [][]byte) (int, error)
	// Write blocks until all of bufs are written or Interrupt is called, and returns the number of bytes written.
	Write(bufs [][]byte) (int, error)
	// Interrupt makes Write and the transport's reads return soon. Any goroutine may call it, more than once.
	Interrupt()
}

// Target is a client or a service as a receiver of messages.
type Target delivery.Target

// ID returns the connection ID, which is unique in the broker and increases.
func (t *Target) ID() uint64 { return (*delivery.Target)(t).ID() }

// Kind returns the target's kind.
func (t *Target) Kind() Kind { return Kind((*delivery.Target)(t).Kind()) }

// Sent returns the number of messages and payload bytes accepted for the target.
func (t *Target) Sent() (msgs, bytes int64) {
	sent, _ := (*delivery.Target)(t).Outbox().Stats()
	return sent.Messages, sent.Bytes
}

// Pending returns the number of bytes that wait to be written.
func (t *Target) Pending() int64 {
	_, pending := (*delivery.Target)(t).Outbox().Stats()
	return pending
}
