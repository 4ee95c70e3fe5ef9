package changeover

import (
	"fmt"
	"sync/atomic"
)

// Progress is the state of a running import. It is safe for concurrent use.
type Progress struct{ current atomic.Pointer[phase] }

// phase is one pass over the source.
type phase struct {
	name   string
	total  int64 // bytes
	done   atomic.Int64
	stream atomic.Pointer[sourceStream]
}

func (p *Progress) begin(name string, total int64) *phase {
	next := &phase{name: name, total: total}
	p.current.Store(next)
	return next
}

func (p *phase) add(bytes int64) { p.done.Add(bytes) }

// String describes the state in one line.
func (p *Progress) String() string {
	text := "Importing the streams of nats-server"
	if now := p.current.Load(); now != nil {
		text += fmt.Sprintf(": %s, %d%%", now.name, min(100, 100*now.done.Load()/max(now.total, 1)))
	}
	return text
}

// Stream names the stream that is being read, or returns "".
func (p *Progress) Stream() string {
	if now := p.current.Load(); now != nil && now.stream.Load() != nil {
		return now.stream.Load().String()
	}
	return ""
}

// count returns a number with a noun in the singular or plural.
func count[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
