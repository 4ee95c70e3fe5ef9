package unstored

import (
	"bytes"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Publish is one plain publish, after the stream's transforms. Its JSON is part of the protocol between servers.
type Publish struct {
	Parts []Part `json:"parts"` // several if a transform has split it
	// Sequence is that of its last part in the write that has failed, or 0 if it was in no write.
	Sequence uint64 `json:"sequence,omitempty"`
}

// Part is one message of a [Publish].
type Part struct {
	Subject []byte `json:"subject"`
	Header  []byte `json:"header,omitempty"`
	Body    []byte `json:"body,omitempty"`
}

// partOverhead is the approximate size in bytes of a Publish with one part, without its content.
const partOverhead = 128

// Copy returns the publish that consists of some messages. It reports false if the publisher gets a response, or if the
// stream has rejected the publish for a reason of its own.
func Copy(parts []engine.Message) (p Publish, isPlain bool) {
	for i := range parts {
		m := &parts[i]
		if len(m.Reply) > 0 || m.Tag != nil || m.Refusals[engine.OnArrival] != nil {
			return Publish{}, false
		}
		part := Part{Subject: bytes.Clone(m.Subject), Header: bytes.Clone(m.Header)}
		if m.Deriver == nil { // otherwise the body is a counter's total, which the failed write has computed
			part.Body = bytes.Clone(m.Body)
		}
		p.Parts = append(p.Parts, part)
		p.Sequence = engine.FailedOutcome(m).Seq
	}
	return p, true
}

// Size returns the bytes of memory that p takes.
func (p Publish) Size() (size int64) {
	for _, part := range p.Parts {
		size += int64(partOverhead + len(part.Subject) + len(part.Header) + len(part.Body))
	}
	return size
}

// Prefix returns the number and size of the first publishes that have at least some bytes, or of all.
func Prefix(publishes []Publish, bytes int64) (n int, size int64) {
	for n < len(publishes) && size < bytes {
		size += publishes[n].Size()
		n++
	}
	return n, size
}

// IsStored reports whether the failed write was applied, given the last sequence of the stream after it was loaded.
func (p Publish) IsStored(last uint64) bool { return p.Sequence != 0 && p.Sequence <= last }

// Budget is the memory to which a [List] is charged.
type Budget interface {
	// Reserve charges some bytes, and reports false if there is no room for them.
	Reserve(bytes int64) bool
	// Release undoes Reserve.
	Release(bytes int64)
}

// List holds publishes in their order. The zero value is empty. It is not safe for concurrent use.
type List struct {
	publishes []Publish
	size      int64  // of all publishes
	budget    Budget // to which they are charged
}

// Len returns the number of publishes.
func (l *List) Len() int { return len(l.publishes) }

// Size returns the bytes of memory that the publishes take.
func (l *List) Size() int64 { return l.size }

// Add appends a publish, and reports false if the budget has no room. A list that has publishes keeps their budget.
func (l *List) Add(p Publish, budget Budget) bool {
	if l.Len() == 0 {
		l.budget = budget
	}
	hasRoom := l.budget.Reserve(p.Size())
	if hasRoom {
		l.publishes = append(l.publishes, p)
		l.size += p.Size()
	}
	return hasRoom
}

// Take removes the oldest publishes, until they have at least some bytes or none is left.
func (l *List) Take(bytes int64) (taken []Publish, size int64) {
	n, size := Prefix(l.publishes, bytes)
	if n == 0 {
		return nil, 0
	}
	l.budget.Release(size)
	l.size -= size
	taken = l.publishes[:n:n]
	l.publishes = l.publishes[n:]
	if l.Len() == 0 {
		*l = List{}
	}
	return taken, size
}

// TakeAll removes all publishes.
func (l *List) TakeAll() []Publish {
	taken, _ := l.Take(1 << 62)
	return taken
}
