package jetstream

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// remote is a store whose database goes away.
type remote struct {
	storage.Store
	gone *atomic.Bool
}

var errRemote = errors.New("failed to connect to user=secret")

func (r remote) Submit(b *storage.Batch, done func(error)) error {
	if r.gone.Load() {
		return errRemote
	}
	return r.Store.Submit(b, done)
}

func (r remote) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if r.gone.Load() {
		return errRemote
	}
	return r.Store.Read(ctx, q, f)
}

func TestErrorsDoNotRevealTheDatabase(t *testing.T) {
	t.Parallel()
	var gone atomic.Bool
	_, c := startStreamWrapped(t, `{"name":"S","allow_direct":true}`,
		func(s storage.Store) storage.Store { return remote{s, &gone} })
	ask := func(subject, body, want string) {
		t.Helper()
		m, err := c.Request(subject, []byte(body), natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(m.Header, string(m.Data)); !strings.Contains(got, want) ||
			strings.Contains(got, "secret") {
			t.Errorf("%s: %s, want %q", subject, got, want)
		}
	}
	ask("S", "", `"seq":1`)
	gone.Store(true)
	ask("$JS.API.STREAM.MSG.GET.S", `{"seq":1}`, "cannot be read")
	ask("$JS.API.DIRECT.GET.S", `{"seq":1}`, "cannot be read")
	ask("S", "", "its store cannot be written")
	ask("$JS.API.STREAM.PURGE.S", "", "its store cannot be written")
}
