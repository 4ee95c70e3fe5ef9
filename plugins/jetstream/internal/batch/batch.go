package batch

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// maxIDLength is the longest batch id, in bytes.
const maxIDLength = 64

const defaultTimeout = 10 * time.Second

// ErrHandled keeps the engine from storing a message that a batch has consumed: a staged message of an atomic batch, or
// a control message of a fast batch. It is not a failure.
var ErrHandled = errors.New("handled by its batch")

// Limits bound the open batches of each kind. A zero field selects the default of that kind.
type Limits struct {
	PerStream, PerServer int
	Messages             int           // in one atomic batch
	Timeout              time.Duration // between two messages of a batch
}

// Usage counts the open batches of all streams of a server. The zero value is ready.
type Usage struct {
	fast, atomic atomic.Int64
}

// Options are the dependencies of an [AtomicSet] or [FastSet].
type Options struct {
	Env    *env.Stream
	Acks   *wire.PubAcks
	Usage  *Usage
	Limits func() Limits // the current ones
}

// reserve counts one more batch on the server, unless that would exceed the limit.
func reserve(open *atomic.Int64, limit int) bool {
	if open.Add(1) > int64(limit) {
		open.Add(-1)
		return false
	}
	return true
}

// errorResponse returns the publish ack that rejects a message.
func (o *Options) errorResponse(reply []byte, err error) broker.Outgoing {
	return broker.Outgoing{Subject: reply, Body: o.Acks.AppendError(nil, err)}
}
