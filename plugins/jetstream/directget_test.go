package jetstream

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// slowReads is a store that, once it is slow, answers reads when it is released.
type slowReads struct {
	storage.Store
	slow    *atomic.Bool
	release <-chan struct{}
}

func (s slowReads) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if s.slow.Load() {
		select {
		case <-s.release:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.Store.Read(ctx, q, f)
}

// A slow store does not block the connection of a direct get, and the response still arrives.
func TestDirectGetFromSlowStore(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	release := make(chan struct{})
	_, c := startStreamWrapped(t, `{"name": "S", "subjects": ["a"], "storage": "memory", "allow_direct": true}`,
		func(s storage.Store) storage.Store { return slowReads{s, &slow, release} })
	if _, err := c.Request("a", []byte("x"), timeout); err != nil {
		t.Fatal(err)
	}
	slow.Store(true)
	answers := natsgo.Subscribe(t, c.Conn, "answers")
	if err := c.PublishRequest("$JS.API.DIRECT.GET.S.a", "answers", nil); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, c.Conn)
	natsgo.Flush(t, c.Conn)
	close(release)
	natsgo.Expect(t, answers, "answers", "x")
}
