package outbox

import "sync/atomic"

// Traffic counts messages and their payload bytes.
type Traffic struct{ Messages, Bytes int64 }

// Add adds n to t.
func (t *Traffic) Add(n Traffic) { t.Messages, t.Bytes = t.Messages+n.Messages, t.Bytes+n.Bytes }

// Counter is a [Traffic] that is safe for concurrent use.
type Counter struct{ messages, bytes atomic.Int64 }

// Add adds n to the counter.
func (c *Counter) Add(n Traffic) {
	c.messages.Add(n.Messages)
	c.bytes.Add(n.Bytes)
}

// Load returns the current totals.
func (c *Counter) Load() Traffic { return Traffic{c.messages.Load(), c.bytes.Load()} }
