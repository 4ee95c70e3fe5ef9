package pacing_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/internal/pacing"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// stall returns how long the read is stalled in all by a receiver that never catches up.
func stall(p *pacing.Pacer, from pacing.Publisher) (total time.Duration) {
	for range 1000 {
		limit, _ := p.StallLimit(outbox.Congestion{Write: outbox.Traffic{Messages: 1}}, from)
		p.NoteWait(max(limit, 0))
		total += max(limit, 0)
	}
	return total
}

func TestHowLongAReadIsStalled(t *testing.T) {
	t.Parallel()
	const large = 640 << 10
	perByte := outbox.StallPerByte(false)
	for name, c := range map[string]struct {
		input                  int
		from                   pacing.Publisher
		called, afterLookahead bool
		want                   time.Duration
	}{
		"a small read":          {want: 10 * time.Millisecond},
		"after a blocking call": {called: true, want: 15 * time.Millisecond},
		"a large read":          {input: large, want: large * perByte},
		"with TLS": {
			input: large, from: pacing.Publisher{Encrypted: true}, want: large * outbox.StallPerByte(true),
		},
		"a route": {
			input: large, from: pacing.Publisher{IsServer: true}, want: 10 * time.Millisecond,
		},
		"a leaf node's lookahead": {
			input: large, from: pacing.Publisher{IsServer: true}, afterLookahead: true, want: large * perByte,
		},
	} {
		var p pacing.Pacer
		for range 2 { // each read has its own allowance
			p.BeginRead(c.afterLookahead, c.from.Encrypted)
			p.AddInput(c.input)
			if c.called {
				p.NoteCall()
			}
			if got := stall(&p, c.from); got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
			p.EndFlush()
		}
	}
}

func TestLateWriteForbidsOneLookahead(t *testing.T) {
	t.Parallel()
	var p pacing.Pacer
	p.NoteCall()
	p.NoteLateWrite()
	for _, want := range []bool{false, true} {
		p.BeginRead(false, false)
		if p.AllowsLookahead() != want || p.Called() || p.LateWrites() != 0 {
			t.Errorf("got %+v, want a lookahead: %v", p, want)
		}
	}
}
