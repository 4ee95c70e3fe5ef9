package passage

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

type renamer struct{ transform.Transformer }

func (renamer) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for range b.Messages {
		a.Replace(transform.Change{}.WithSubject([]byte(b.Account)))
	}
	return nil
}

type unlimited struct{ Owner }

func (unlimited) MaxPayload() int64 { return -1 }

func TestReleasedTypesStillRunTransforms(t *testing.T) {
	t.Parallel()
	released := false
	row := NewRow([]Stage{{
		Hook: transform.OnDeliver, Transformer: renamer{}, Reads: transform.Account, Dependence: transform.OnMessage,
		Concerns: func(string, auth.ConnectionType, []byte) bool { return true },
	}}, func() { released = true })
	p := New(NewWay(row, Place{Hook: transform.OnDeliver, Account: "A"}), unlimited{})
	n := p.Enter(transform.Message{Subject: []byte("in")}, 0, 0, MostMade)
	p.Go(t.Context())
	if got := p.Came(n); len(got) != 1 || string(got[0].Subject) != "A" || got[0].Changed != transform.Subject {
		t.Errorf("outputs: %+v", got)
	}
	p.Release()
	if row.Release(); !released || row.Hold() {
		t.Error("the row outlives its last reference")
	}
}
