package netio

import (
	"bytes"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
)

// leaving is a handler that consumes all but the last bytes of a read.
type leaving struct {
	Handler
	link Link
	rest int
}

func (h *leaving) Ingest(p []byte) (int, Status) { return len(p) - h.rest, More }
func (h *leaving) Missing([]byte) int            { return h.rest + 1 }
func (h *leaving) Link() *Link                   { return &h.link }
func (*leaving) EndBatch()                       {}

// fill feeds a read that leaves so many bytes of the buffer unused.
func fill(r *Reader, h Handler, unused int) {
	space := r.Space()
	copy(space, bytes.Repeat([]byte{'x'}, len(space)))
	r.Feed(h, len(space)-unused)
}

func TestLargeBufferOfALookaheadIsChargedAndGivenBack(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*Reader, *leaving){
		"short read":   func(r *Reader, h *leaving) { fill(r, h, 1) },
		"wait":         func(r *Reader, _ *leaving) { r.Shrink() },
		"close":        func(r *Reader, _ *leaving) { r.Release() },
		"no lookahead": func(r *Reader, h *leaving) { h.link.Lookahead = nil; fill(r, h, 0) },
	} {
		var r Reader
		memory := new(budget.Server)
		h := &leaving{link: Link{Lookahead: memory}, rest: smallRead}
		fill(&r, h, 0)
		fill(&r, h, 0)
		if cap(r.buf.B) < largeRead || memory.Lookahead() != largeRead {
			t.Fatalf("%s: a buffer of %d bytes, and %d are charged", name, cap(r.buf.B), memory.Lookahead())
		}
		end(&r, h)
		if memory.Lookahead() != 0 {
			t.Errorf("%s: %d bytes stay charged", name, memory.Lookahead())
		}
		if r.buf != nil && (cap(r.buf.B) > normalRead || bytes.Count(r.buf.B, []byte{'x'}) != h.rest) {
			t.Errorf("%s: a buffer of %d bytes stays, and holds %d", name, cap(r.buf.B), len(r.buf.B))
		}
	}
}

func TestReadsStayNormalUnlessALookaheadCanPay(t *testing.T) {
	t.Parallel()
	small := new(budget.Server)
	small.SetLimit(16 << 20)
	for name, test := range map[string]struct {
		reader Reader
		memory *budget.Server
	}{
		"no lookahead":   {},
		"no memory":      {memory: small},
		"blocking reads": {Reader{blocking: true}, new(budget.Server)},
	} {
		h := &leaving{link: Link{Lookahead: test.memory}}
		fill(&test.reader, h, 0)
		if size := len(test.reader.Space()); size != normalRead {
			t.Errorf("%s: the next read has %d bytes", name, size)
		}
	}
}
